/* A response, before a transport sends it.
 *
 * Threads: the loop's.
 * Ownership: the response owns its body and copies its headers.
 * Errors: a header for which there is no memory sets `no_memory`, and the response must not be sent. */
#ifndef MAROON_SERVER_RESPONSE_H
#define MAROON_SERVER_RESPONSE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RESPONSE_INLINE_BYTES 160 /* enough for the headers of a successful call */

struct request;

/* Produces a response piece by piece. HTTP/1.1 supports it only for watches. The transport first sends the headers, and
 * the body that the response already has. */
struct response_stream {
    /* The transport calls this when it has sent r->response.body, when more of the request has arrived, when the gateway
     * stops, and several times a second while the stream waits; for a watch, after `wake` instead. To send something, set r->response.body (from malloc) and
     * body_bytes. Return false to end the response after that body, with the trailers. It must not hold or suspend.
     *
     * A duplex request (server_is_duplex) collects its input in r->body: remove what you have handled with
     * server_body_consume. r->body_ended tells that no more will come. The client may send more only after a call that
     * produced nothing, so a client that does not read is not read from. */
    bool (*next)(struct request *r);
    /* Releases r->response.stream_state, also if the client has gone. May be NULL. */
    void (*free)(void *state);
};

struct response {
    unsigned status;  /* 0: there is no response yet */
    const char *type; /* a string constant, or NULL */
    char *body;
    size_t body_bytes;
    /* Of an error. Until server_encode_response, the body is its message. */
    bool failed;
    uint32_t code;
    bool no_memory;
    bool has_trailers;
    const struct response_stream *stream; /* NULL: `body` is the whole body */
    void *stream_state;
    char *headers; /* name and value of each header and trailer, zero-terminated */
    uint32_t header_bytes, header_capacity_bytes;
    char inline_headers[RESPONSE_INLINE_BYTES];
};

struct response_header {
    const char *name, *value;
};

void response_add_header(struct response *response, const char *name, const char *value);

bool response_has_header(const struct response *response, const char *name);

/* Moves to the next header, or to the first if header->name is NULL. Returns false after the last. */
bool response_next_header(const struct response *response, struct response_header *header);

/* Trailers follow the body. Only HTTP/2 sends them. A response that has no body, trailers or stream is sent as one HEADERS
 * frame, so gRPC's "trailers-only" response is made with response_add_header. */
void response_add_trailer(struct response *response, const char *name, const char *value);
bool response_next_trailer(const struct response *response, struct response_header *trailer);

/* Whether HTTP forbids a body with this status. */
static inline bool response_is_bodiless(const struct response *response) {
    return response->status == 101 || response->status == 204 || response->status == 304;
}

/* Header values: a decimal number, which ends at the end of `text`; and the current date. */
#define RESPONSE_NUMBER_BYTES 24
const char *response_number(uint64_t number, char text[RESPONSE_NUMBER_BYTES]);
const char *response_date(void);

/* Frees everything, and leaves an empty response. */
void response_clear(struct response *response);

#endif
