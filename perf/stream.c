#include "perf/stream.h"

#include <err.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <gnutls/gnutls.h>

#define INPUT_BYTES 32768

/* GnuTLS reads a record's header and body separately, so it reads from this buffer. */
struct perf_stream_tls {
    gnutls_session_t session;
    gnutls_certificate_credentials_t credentials;
    int fd;
    size_t start, end;
    char input[INPUT_BYTES];
};

static size_t socket_receive(int fd, void *bytes, size_t capacity_bytes) {
    ssize_t received = recv(fd, bytes, capacity_bytes, 0);
    if (received < 0)
        err(1, "recv");
    if (received == 0)
        errx(1, "the server closed the connection");
    return (size_t)received;
}

static size_t socket_send(int fd, const void *bytes, size_t length_bytes) {
    ssize_t sent = send(fd, bytes, length_bytes, MSG_NOSIGNAL);
    if (sent < 0)
        err(1, "send");
    return (size_t)sent;
}

static size_t tls_check(ssize_t result, const char *what) {
    if (result < 0)
        errx(1, "TLS: %s: %s", what, gnutls_strerror((int)result));
    return (size_t)result;
}

static void tls_fill(struct perf_stream_tls *tls) {
    tls->start = 0;
    tls->end = socket_receive(tls->fd, tls->input, sizeof tls->input);
}

static ssize_t tls_pull(gnutls_transport_ptr_t context, void *bytes, size_t capacity_bytes) {
    struct perf_stream_tls *tls = context;
    size_t length_bytes = tls->end - tls->start;
    if (length_bytes == 0) {
        errno = EAGAIN;
        return -1;
    }
    if (length_bytes > capacity_bytes)
        length_bytes = capacity_bytes;
    memcpy(bytes, tls->input + tls->start, length_bytes);
    tls->start += length_bytes;
    return (ssize_t)length_bytes;
}

static ssize_t tls_push(gnutls_transport_ptr_t context, const void *bytes, size_t length_bytes) {
    const struct perf_stream_tls *tls = context;
    return (ssize_t)socket_send(tls->fd, bytes, length_bytes);
}

static struct perf_stream_tls *tls_open(int fd, const char *ca_file, const char *alpn) {
    struct perf_stream_tls *tls = calloc(1, sizeof *tls);
    if (!tls)
        err(1, "TLS");
    tls->fd = fd;
    tls_check(gnutls_certificate_allocate_credentials(&tls->credentials), "credentials");
    tls_check(
        gnutls_certificate_set_x509_trust_file(tls->credentials, ca_file, GNUTLS_X509_FMT_PEM),
        ca_file);
    tls_check(gnutls_init(&tls->session, GNUTLS_CLIENT | GNUTLS_NONBLOCK), "session");
    tls_check(gnutls_set_default_priority(tls->session), "priorities");
    tls_check(gnutls_credentials_set(tls->session, GNUTLS_CRD_CERTIFICATE, tls->credentials),
              "credentials");
    gnutls_session_set_verify_cert(tls->session, NULL, 0);
    if (alpn) {
        gnutls_datum_t protocol = {(unsigned char *)alpn, (unsigned)strlen(alpn)};
        tls_check(gnutls_alpn_set_protocols(tls->session, &protocol, 1, 0), "ALPN");
    }
    gnutls_transport_set_ptr(tls->session, tls);
    gnutls_transport_set_pull_function(tls->session, tls_pull);
    gnutls_transport_set_push_function(tls->session, tls_push);
    gnutls_handshake_set_timeout(tls->session, 0);
    int result;
    while ((result = gnutls_handshake(tls->session)) == GNUTLS_E_AGAIN)
        if (tls->start == tls->end)
            tls_fill(tls);
    tls_check(result, "handshake");
    return tls;
}

void perf_stream_open(struct perf_stream *stream, struct sockaddr_in to, const char *ca_file,
                      const char *alpn) {
    int one = 1, fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, (struct sockaddr *)&to, sizeof to) ||
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one))
        err(1, "connect");
    stream->fd = fd;
    stream->tls = ca_file && *ca_file ? tls_open(fd, ca_file, alpn) : NULL;
}

void perf_stream_send(struct perf_stream *stream, const void *bytes, size_t length_bytes) {
    for (const char *at = bytes, *end = at + length_bytes; at < end;) {
        size_t rest_bytes = (size_t)(end - at);
        at += stream->tls
                  ? tls_check(gnutls_record_send(stream->tls->session, at, rest_bytes), "send")
                  : socket_send(stream->fd, at, rest_bytes);
    }
}

size_t perf_stream_receive(struct perf_stream *stream, void *bytes, size_t capacity_bytes) {
    if (capacity_bytes == 0)
        errx(1, "a response is larger than the client's buffer");
    if (!stream->tls)
        return socket_receive(stream->fd, bytes, capacity_bytes);
    if (!perf_stream_pending(stream))
        tls_fill(stream->tls);
    ssize_t received = gnutls_record_recv(stream->tls->session, bytes, capacity_bytes);
    if (received == 0)
        errx(1, "the server closed the connection");
    return received == GNUTLS_E_AGAIN ? 0 : tls_check(received, "receive");
}

bool perf_stream_pending(const struct perf_stream *stream) {
    const struct perf_stream_tls *tls = stream->tls;
    return tls && (tls->start < tls->end || gnutls_record_check_pending(tls->session));
}

void perf_stream_close(struct perf_stream *stream) {
    if (stream->tls) {
        gnutls_deinit(stream->tls->session);
        gnutls_certificate_free_credentials(stream->tls->credentials);
        free(stream->tls);
    }
    close(stream->fd);
}
