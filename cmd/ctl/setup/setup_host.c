#include <arpa/inet.h>
#include <netdb.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/http/http_handle.h"
#include "ctl/ctl_progress.h"
#include "ctl/setup/setup.h"

#define TIMEOUT_S 3
#define RESPONSE_MAX_BYTES (16u << 20) /* a page of etcd's keys */

/* ---- addresses ---- */

/* Binds or connects a socket. Returns its local address, or NULL. */
static const char *try_socket(const char *host, const char *port, int type, bool binds) {
    const struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = type};
    const struct timeval timeout = {.tv_sec = TIMEOUT_S};
    struct addrinfo *found;
    const char *address = NULL;
    if (getaddrinfo(host, port, &hints, &found) != 0)
        return NULL;
    for (const struct addrinfo *each = found; each && !address; each = each->ai_next) {
        char text[INET_ADDRSTRLEN];
        struct sockaddr_in local = {0};
        socklen_t local_bytes = sizeof local;
        const int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0);
        if (fd < 0)
            break;
        (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
        if ((binds ? bind : connect)(fd, each->ai_addr, each->ai_addrlen) == 0 &&
            getsockname(fd, (struct sockaddr *)&local, &local_bytes) == 0)
            address = setup_format("%s", inet_ntop(AF_INET, &local.sin_addr, text, sizeof text));
        close(fd);
    }
    freeaddrinfo(found);
    return address;
}

const char *setup_own_address(const char *host) {
    return try_socket(host, "0", SOCK_DGRAM, true);
}

const char *setup_address_toward(const char *host) {
    return try_socket(host, SETUP_ETCD_PEER_PORT, SOCK_DGRAM, false);
}

bool setup_accepts_connections(const char *host, const char *port) {
    return try_socket(host, port, SOCK_STREAM, false) != NULL;
}

/* ---- requests ---- */

long setup_request(const char *url, const char *body, const char **ret_text) {
    const bool is_etcd = strstr(url, ":" SETUP_ETCD_CLIENT_PORT "/") != NULL;
    struct http_handle handle = {0};
    CURLcode code = CURLE_FAILED_INIT;
    if (!http_handle_open(&handle, RESPONSE_MAX_BYTES) &&
        !http_handle_trust_only(&handle,
                                is_etcd ? SETUP_ETC "/etcd-ca.crt" : SETUP_ETC "/ca.crt") &&
        !curl_easy_setopt(handle.easy, CURLOPT_URL, url) &&
        !curl_easy_setopt(handle.easy, CURLOPT_TIMEOUT, (long)TIMEOUT_S) &&
        (!is_etcd ||
         !curl_easy_setopt(handle.easy, CURLOPT_SSLCERT, SETUP_ETC "/etcd-client.pem")) &&
        (!body || !curl_easy_setopt(handle.easy, CURLOPT_POSTFIELDS, body)))
        code = curl_easy_perform(handle.easy);

    const long status = code == CURLE_OK ? http_handle_status(&handle) : 0;
    *ret_text =
        setup_format("%s", status ? buffer_text(&handle.body) : http_handle_error(&handle, code));
    http_handle_close(&handle);
    return status;
}

bool setup_responds(const char *url) {
    const char *text;
    return setup_request(url, NULL, &text) == 200;
}
