/* GnuTLS never touches the socket here. It reads from and writes to memory, so that one system call carries many records. */
#include "gateway/server/http2_internal.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define READ_BYTES 65536
#define RECORD_BYTES 16384
#define OUTPUT_MIN_BYTES 8192

/* All links share these, because each call leaves them empty. */
static struct {
    uint8_t bytes[READ_BYTES];
    size_t length, taken;
} input;
static struct {
    uint8_t bytes[RECORD_BYTES];
    size_t length;
} record;

static bool add_output(struct http2_link *link, const void *bytes, size_t length) {
    size_t needed_bytes = link->output_bytes + length;
    if (needed_bytes > link->output_capacity_bytes) {
        size_t capacity = 2 * needed_bytes > OUTPUT_MIN_BYTES ? 2 * needed_bytes : OUTPUT_MIN_BYTES;
        uint8_t *grown = realloc(link->output, capacity);
        if (!grown)
            return false;
        link->output = grown;
        link->output_capacity_bytes = capacity;
    }
    memcpy(link->output + link->output_bytes, bytes, length);
    link->output_bytes = needed_bytes;
    return true;
}

static ssize_t push(gnutls_transport_ptr_t user, const void *bytes, size_t length) {
    struct http2_link *link = user;
    if (add_output(link, bytes, length))
        return (ssize_t)length;
    gnutls_transport_set_errno(link->tls, ENOMEM);
    return -1;
}

static ssize_t pull(gnutls_transport_ptr_t user, void *bytes, size_t capacity) {
    const struct http2_link *link = user;
    size_t length = input.length - input.taken;
    if (!length) {
        gnutls_transport_set_errno(link->tls, EAGAIN);
        return -1;
    }
    length = length < capacity ? length : capacity;
    memcpy(bytes, input.bytes + input.taken, length);
    input.taken += length;
    return (ssize_t)length;
}

bool http2_link_open(struct http2_link *link, const struct accepted *accepted) {
    static unsigned char h2[] = "h2";
    *link = (struct http2_link){.socket = accepted->socket, .established = !accepted->tls};
    if (accepted->address.sin_family == AF_INET)
        (void)setsockopt(link->socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (!accepted->tls)
        return true;
    if (gnutls_init(&link->tls, GNUTLS_SERVER | GNUTLS_NONBLOCK)) {
        link->tls = NULL;
        return false;
    }
    gnutls_transport_set_ptr(link->tls, link);
    gnutls_transport_set_push_function(link->tls, push);
    gnutls_transport_set_pull_function(link->tls, pull);
    gnutls_handshake_set_timeout(link->tls, 0);
    link->certificate = tls_attach(link->tls);
    return link->certificate &&
           !gnutls_alpn_set_protocols(link->tls, &(gnutls_datum_t){h2, 2}, 1, 0);
}

/* GnuTLS also returns GNUTLS_E_AGAIN after a message that it handles itself, such as a key update. */
static bool decrypt(struct http2_link *link, http2_link_consumer consume, void *user) {
    while (!link->established) {
        int error = gnutls_handshake(link->tls);
        if (error == GNUTLS_E_AGAIN && input.taken == input.length)
            return true;
        if (error && error != GNUTLS_E_AGAIN) {
            connections_count_refusal(CONNECTIONS_HANDSHAKE_FAILED);
            (void)gnutls_alert_send_appropriate(link->tls, error);
            return false;
        }
        link->established = !error;
    }
    while (input.taken < input.length || gnutls_record_check_pending(link->tls)) {
        ssize_t count = gnutls_record_recv(link->tls, record.bytes, sizeof record.bytes);
        if (count != GNUTLS_E_AGAIN && (count <= 0 || !consume(user, record.bytes, (size_t)count)))
            return false;
    }
    return true;
}

bool http2_link_read(struct http2_link *link, http2_link_consumer consume, void *user) {
    ssize_t count = recv(link->socket, input.bytes, sizeof input.bytes, 0);
    if (count <= 0)
        return count && (errno == EAGAIN || errno == EINTR);
    if (!link->tls)
        return consume(user, input.bytes, (size_t)count);
    input.length = (size_t)count;
    bool open = decrypt(link, consume, user);
    input.length = input.taken = 0;
    return open;
}

bool http2_link_seal(struct http2_link *link) {
    size_t length = record.length;
    record.length = 0;
    for (size_t at = 0; at < length;) { /* the client may have asked for shorter records */
        ssize_t count = gnutls_record_send(link->tls, record.bytes + at, length - at);
        if (count <= 0)
            return false;
        at += (size_t)count;
    }
    return true;
}

bool http2_link_append(struct http2_link *link, const uint8_t *bytes, size_t length) {
    if (!link->tls)
        return add_output(link, bytes, length);
    while (length) {
        size_t part = RECORD_BYTES - record.length < length ? RECORD_BYTES - record.length : length;
        memcpy(record.bytes + record.length, bytes, part);
        record.length += part;
        bytes += part;
        length -= part;
        if (record.length == RECORD_BYTES && !http2_link_seal(link))
            return false;
    }
    return true;
}

bool http2_link_write(struct http2_link *link) {
    if (!link->output_bytes)
        return true;
    ssize_t count = send(link->socket, link->output + link->written_bytes,
                         link->output_bytes - link->written_bytes, MSG_NOSIGNAL);
    if (count < 0)
        return errno == EAGAIN || errno == EINTR;
    link->written_bytes += (size_t)count;
    if (link->written_bytes == link->output_bytes) {
        free(link->output);
        link->output = NULL;
        link->output_bytes = link->output_capacity_bytes = link->written_bytes = 0;
    }
    return true;
}

void http2_link_close(struct http2_link *link) {
    if (link->tls && link->established)
        (void)gnutls_bye(link->tls, GNUTLS_SHUT_WR);
    (void)http2_link_write(link);
    if (link->tls)
        gnutls_deinit(link->tls);
    tls_detach(link->certificate);
    free(link->output);
}
