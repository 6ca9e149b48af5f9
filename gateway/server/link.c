/* GnuTLS reads from and writes to memory, so that one system call carries many records. */
#include "gateway/server/link.h"

#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "gateway/server/connections.h"

#define RECORD_BYTES 16384
#define OUTPUT_MIN_BYTES 8192

/* All links share these, because each call leaves them empty. */
static struct {
    uint8_t bytes[LINK_READ_BYTES];
    size_t length, taken;
} input;
static struct {
    uint8_t bytes[RECORD_BYTES];
    size_t length;
} record;
/* An unused output buffer of OUTPUT_MIN_BYTES. Most responses go through this one, so it stays in the CPU's cache. */
static uint8_t *spare;

static bool add_output(struct link *link, const void *bytes, size_t length) {
    size_t needed_bytes = link->output_bytes + length;
    if (!link->output && spare) {
        link->output = spare;
        link->output_capacity_bytes = OUTPUT_MIN_BYTES;
        spare = NULL;
    }
    if (!link->output || needed_bytes > link->output_capacity_bytes) {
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
    struct link *link = user;
    if (link->detached)
        return send(link->socket, bytes, length, MSG_NOSIGNAL);
    if (add_output(link, bytes, length))
        return (ssize_t)length;
    gnutls_transport_set_errno(link->tls, ENOMEM);
    return -1;
}

static ssize_t pull(gnutls_transport_ptr_t user, void *bytes, size_t capacity) {
    const struct link *link = user;
    if (link->detached)
        return recv(link->socket, bytes, capacity, 0);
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

bool link_open(struct link *link, const struct accepted *accepted, bool http_2) {
    static unsigned char h2[] = "h2", http_1_1[] = "http/1.1", http_1_0[] = "http/1.0";
    static const gnutls_datum_t protocols[] = {{h2, 2}, {http_1_1, 8}, {http_1_0, 8}};
    *link = (struct link){.socket = accepted->socket, .established = !accepted->tls};
    if (accepted->tcp)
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
           !gnutls_alpn_set_protocols(link->tls, protocols + !http_2, http_2 ? 1 : 2, 0);
}

/* GnuTLS also returns GNUTLS_E_AGAIN after a message that it handles itself, such as a key update. */
static bool decrypt(struct link *link, link_consumer consume, void *user) {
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

bool link_read(struct link *link, size_t max_bytes, link_consumer consume, void *user) {
    ssize_t count = recv(link->socket, input.bytes, max_bytes, 0);
    if (count <= 0)
        return count && (errno == EAGAIN || errno == EINTR);
    if (!link->tls)
        return consume(user, input.bytes, (size_t)count);
    input.length = (size_t)count;
    bool open = decrypt(link, consume, user);
    input.length = input.taken = 0;
    return open;
}

bool link_seal(struct link *link) {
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

bool link_append(struct link *link, const void *bytes, size_t length) {
    if (!link->tls)
        return !length || add_output(link, bytes, length);
    while (length) {
        size_t part = RECORD_BYTES - record.length < length ? RECORD_BYTES - record.length : length;
        memcpy(record.bytes + record.length, bytes, part);
        record.length += part;
        bytes = (const uint8_t *)bytes + part;
        length -= part;
        if (record.length == RECORD_BYTES && !link_seal(link))
            return false;
    }
    return true;
}

bool link_write(struct link *link) {
    if (!link->output_bytes)
        return true;
    ssize_t count = send(link->socket, link->output + link->written_bytes,
                         link->output_bytes - link->written_bytes, MSG_NOSIGNAL);
    if (count < 0)
        return errno == EAGAIN || errno == EINTR;
    link->written_bytes += (size_t)count;
    if (link->written_bytes == link->output_bytes) {
        if (!spare && link->output_capacity_bytes == OUTPUT_MIN_BYTES)
            spare = link->output;
        else
            free(link->output);
        link->output = NULL;
        link->output_bytes = link->output_capacity_bytes = link->written_bytes = 0;
    }
    return true;
}

void link_close(struct link *link) {
    if (link->tls && link->established)
        (void)gnutls_bye(link->tls, GNUTLS_SHUT_WR);
    (void)link_write(link);
    if (link->tls)
        gnutls_deinit(link->tls);
    tls_detach(link->certificate);
    free(link->output);
}

void link_detach(struct link *link) {
    link->detached = true;
}

static ssize_t set_errno(ssize_t result) {
    if (result >= 0)
        return result;
    errno = result == GNUTLS_E_AGAIN ? EAGAIN : result == GNUTLS_E_INTERRUPTED ? EINTR : EIO;
    return -1;
}

ssize_t link_receive(struct link *link, void *bytes, size_t capacity_bytes) {
    return link->tls ? set_errno(gnutls_record_recv(link->tls, bytes, capacity_bytes))
                     : pull(link, bytes, capacity_bytes);
}

ssize_t link_send(struct link *link, const void *bytes, size_t length) {
    return link->tls ? set_errno(gnutls_record_send(link->tls, bytes, length))
                     : push(link, bytes, length);
}
