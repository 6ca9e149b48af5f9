/* JSON over HTTP/1.1, with one connection for each terminal. */
#include <arpa/inet.h>
#include <err.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "perf/stream.h"
#include "perf/tpcc/transport.h"

#define HEAD_MAX_BYTES 256
#define RESPONSE_MAX_BYTES 4096
#define STATUS_OK "HTTP/1.1 200"
#define LENGTH_HEADER "\r\nContent-Length:"

struct connection {
    struct perf_stream stream;
    size_t received_bytes;
    char response[RESPONSE_MAX_BYTES + 1];
};

static const struct tpcc_target *target;
static struct connection connections[TPCC_TERMINALS_MAX];
static struct pollfd sockets[TPCC_TERMINALS_MAX];
static char heads[TPCC_KINDS][HEAD_MAX_BYTES]; /* up to the value of Content-Length */

static void http_open(const struct tpcc_target *wanted) {
    const char *const *arguments = wanted->arguments;
    struct sockaddr_in to = {.sin_family = AF_INET};
    target = wanted;
    if (!arguments[1] || inet_pton(AF_INET, arguments[0], &to.sin_addr) != 1)
        errx(2, "the transport http needs an IPv4 address and a port");
    to.sin_port = htons((uint16_t)strtoul(arguments[1], NULL, 10));
    for (uint32_t kind = 0; kind < TPCC_KINDS; kind++)
        snprintf(heads[kind], sizeof heads[kind],
                 "POST /%s/%s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json%s ",
                 TPCC_SERVICE, TPCC_METHODS[kind], arguments[0], LENGTH_HEADER);
    for (uint32_t i = 0; i < target->terminals; i++) {
        perf_stream_open(&connections[i].stream, to, arguments[2], NULL);
        sockets[i] = (struct pollfd){.fd = connections[i].stream.fd, .events = POLLIN};
    }
}

static void http_send(uint32_t terminal, const struct tpcc_input *input) {
    char body[TPCC_ENCODED_MAX_BYTES], request[HEAD_MAX_BYTES + sizeof body];
    uint32_t body_bytes = tpcc_record_json(&input->request, body);
    char *at = tpcc_put_decimal(stpcpy(request, heads[input->kind]), body_bytes);
    at = mempcpy(stpcpy(at, "\r\n\r\n"), body, body_bytes);
    perf_stream_send(&connections[terminal].stream, request, (size_t)(at - request));
}

/* Returns the body, or NULL while the response is incomplete. */
static const char *read_response(struct connection *c) {
    do {
        if (c->received_bytes == RESPONSE_MAX_BYTES)
            errx(1, "a response exceeds %d bytes", RESPONSE_MAX_BYTES);
        c->received_bytes += perf_stream_receive(&c->stream, c->response + c->received_bytes,
                                                 RESPONSE_MAX_BYTES - c->received_bytes);
    } while (perf_stream_pending(&c->stream));
    c->response[c->received_bytes] = '\0';
    const char *body = strstr(c->response, "\r\n\r\n");
    if (!body)
        return NULL;
    body += 4;
    const char *length = strcasestr(c->response, LENGTH_HEADER);
    if (!length)
        errx(1, "a response has no Content-Length: %s", c->response);
    if (strlen(body) < strtoul(length + strlen(LENGTH_HEADER), NULL, 10))
        return NULL;
    c->received_bytes = 0;
    return body;
}

static bool http_receive(void) {
    if (poll(sockets, target->terminals, TPCC_TIMEOUT_MS) <= 0)
        return false;
    for (uint32_t i = 0; i < target->terminals; i++) {
        const char *body = sockets[i].revents ? read_response(&connections[i]) : NULL;
        if (!body)
            continue;
        bool committed = strncmp(connections[i].response, STATUS_OK, strlen(STATUS_OK)) == 0;
        if (!committed && !strstr(body, TPCC_ROLLBACK_MESSAGE))
            errx(1, "a transaction failed: %s", connections[i].response);
        if (committed && target->print)
            printf("%.*s\n", (int)strcspn(body, "\n"), body);
        target->done(i, committed);
    }
    return true;
}

static void http_close(void) {
    for (uint32_t i = 0; i < target->terminals; i++)
        perf_stream_close(&connections[i].stream);
}

const struct tpcc_transport TPCC_HTTP = {http_open, http_send, http_receive, http_close};
