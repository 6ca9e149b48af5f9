/* stream: a blocking TCP connection for benchmark clients, with optional TLS.
 *
 * An event loop waits until `fd` is readable, and then calls perf_stream_receive until
 * perf_stream_pending is false. With or without TLS, that takes one system call.
 *
 * Threads: one for all streams.
 * Ownership: the caller owns the struct. perf_stream_close releases the socket and the TLS session.
 * Errors: any failure, including a connection that the server closes, prints its cause and exits. */
#ifndef MAROON_PERF_STREAM_H
#define MAROON_PERF_STREAM_H

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>

struct perf_stream {
    int fd;
    struct perf_stream_tls *tls; /* NULL for plain TCP */
};

/* Connects with TCP_NODELAY. Unless `ca_file` is NULL or empty, the stream uses TLS and verifies the
 * server's certificate, but not its name, against that file. `alpn` is a protocol to offer, or NULL. */
void perf_stream_open(struct perf_stream *stream, struct sockaddr_in to, const char *ca_file,
                      const char *alpn);

/* Sends all bytes. */
void perf_stream_send(struct perf_stream *stream, const void *bytes, size_t length_bytes);

/* Waits for input and returns its length. Returns 0 if TLS received no complete data record. */
size_t perf_stream_receive(struct perf_stream *stream, void *bytes, size_t capacity_bytes);

/* Whether the stream holds input that it has already read from the socket. */
bool perf_stream_pending(const struct perf_stream *stream);

void perf_stream_close(struct perf_stream *stream);

#endif
