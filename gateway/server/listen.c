/* The port and the Unix socket, ours alone: with SO_REUSEPORT a second gateway would get half of the
 * calls. */
#include "gateway/server/server.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/hangup.h"
#include "common/log.h"
#include "gateway/server/accept.h"

static const char *advice(int error) {
    switch (error) {
    case EADDRINUSE:
        return "another program listens there, perhaps another gateway: stop it, or give another "
               "http-port";
    case EADDRNOTAVAIL: return "no interface of this machine has this http-address";
    case EAFNOSUPPORT: return "this machine has no IPv6: give another http-address";
    case EACCES: return "ports below 1024 need a privilege: give another http-port";
    default: /* of errno's values */ return "see http-address and http-port";
    }
}

/* Returns a socket for http-address, or -1 with errno. */
static int open_socket(const struct config *config, union socket_address *ret_address) {
    const int type = SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK;
    const uint16_t port = htons((uint16_t)config->http_port);
    struct sockaddr_in6 ipv6 = {.sin6_family = AF_INET6, .sin6_port = port};
    struct sockaddr_in ipv4 = {.sin_family = AF_INET, .sin_port = port};
    if (inet_pton(AF_INET6, config->http_address, &ipv6.sin6_addr) == 1) {
        int fd = socket(AF_INET6, type, 0);
        if (fd >= 0) /* whatever net.ipv6.bindv6only says */
            (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &(int){0}, sizeof(int));
        ret_address->ipv6 = ipv6;
        if (fd >= 0 || errno != EAFNOSUPPORT || !IN6_IS_ADDR_UNSPECIFIED(&ipv6.sin6_addr))
            return fd;
    } else
        (void)inet_pton(AF_INET, config->http_address, &ipv4.sin_addr);
    ret_address->ipv4 = ipv4;
    return socket(AF_INET, type, 0);
}

int server_listen(const struct config *config, unsigned *ret_port) {
    union socket_address address;
    socklen_t length = sizeof address;
    int on = 1; /* connections of a gateway that ended may still fade away */
    int fd = open_socket(config, &address);
    if (fd >= 0 && !setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) &&
        !bind(fd, &address.any, length) && !listen(fd, SOMAXCONN) &&
        !getsockname(fd, &address.any, &length)) {
        hangup_keep_alive(fd);
        *ret_port = ntohs(address.any.sa_family == AF_INET ? address.ipv4.sin_port
                                                           : address.ipv6.sin6_port);
        return fd;
    }
    int error = errno;
    mrn_log_error("http_refused", "address=%s port=%u why=%s do=%s", config->http_address,
                  config->http_port, mrn_log_quote(strerror(error)), mrn_log_quote(advice(error)));
    if (fd >= 0)
        close(fd);
    return -1;
}

/* ---- the Unix socket ---- */

static bool local_address(const char *path, struct sockaddr_un *ret_address) {
    *ret_address = (struct sockaddr_un){.sun_family = AF_UNIX};
    size_t length = strlen(path);
    if (length >= sizeof ret_address->sun_path)
        return false;
    memcpy(ret_address->sun_path, path, length + 1);
    return true;
}

/* Takes away what a gateway that was killed left behind. Returns why the path can't be had, or
 * NULL. */
static const char *clear_path(const struct sockaddr_un *address) {
    struct stat file;
    if (lstat(address->sun_path, &file))
        return errno == ENOENT ? NULL : strerror(errno);
    if (!S_ISSOCK(file.st_mode))
        return "there is a file that is no socket";
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    bool answered = fd >= 0 && (!connect(fd, (const struct sockaddr *)address, sizeof *address) ||
                                errno != ECONNREFUSED);
    if (fd >= 0)
        close(fd);
    if (answered)
        return "another program listens there, perhaps another gateway";
    return unlink(address->sun_path) ? strerror(errno) : NULL;
}

int server_listen_local(const struct config *config) {
    struct sockaddr_un address;
    const char *why = local_address(config->http_socket, &address) ? clear_path(&address)
                                                                   : "the path is too long";
    int fd = why ? -1 : socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    /* Nobody can connect before listen. */
    if (fd >= 0 && !bind(fd, (struct sockaddr *)&address, sizeof address) &&
        !chmod(address.sun_path, S_IRUSR | S_IWUSR | S_IRGRP | S_IWGRP) && !listen(fd, SOMAXCONN))
        return fd;
    why = why ? why : strerror(errno);
    mrn_log_error("http_refused", "socket=%s why=%s do=\"see http-socket\"",
                  mrn_log_quote(config->http_socket), mrn_log_quote(why));
    if (fd >= 0)
        close(fd);
    return -1;
}

void server_close_local(const struct config *config, int listener) {
    if (listener < 0)
        return;
    (void)unlink(config->http_socket);
    (void)shutdown(listener, SHUT_RDWR); /* the loop may still use the descriptor */
}
