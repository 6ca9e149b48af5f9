/* The port and the Unix socket, ours alone: with SO_REUSEPORT a second gateway would get half of the
 * calls. */
#include "gateway/server/server.h"

#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/hangup.h"
#include "common/log.h"

static const char *advice(int error) {
    switch (error) {
    case EADDRINUSE:
        return "another program listens there, perhaps another gateway: stop it, or give another "
               "http-port";
    case EADDRNOTAVAIL: return "no interface of this machine has this http-address";
    case EACCES: return "ports below 1024 need a privilege: give another http-port";
    default: /* of errno's values */ return "see http-address and http-port";
    }
}

int server_listen(const struct config *config, unsigned *ret_port) {
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(config->http_ipv4),
                                  .sin_port = htons((uint16_t)config->http_port)};
    socklen_t length = sizeof address;
    int on = 1; /* connections of a gateway that ended may still fade away */
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd >= 0 && !setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) &&
        !bind(fd, (struct sockaddr *)&address, sizeof address) && !listen(fd, SOMAXCONN) &&
        !getsockname(fd, (struct sockaddr *)&address, &length)) {
        hangup_keep_alive(fd);
        *ret_port = ntohs(address.sin_port);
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
