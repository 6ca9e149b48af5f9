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

#define RESPONSE_INLINE_BYTES 128 /* enough for the headers of a successful call */

struct response {
    unsigned status;  /* 0: there is no response yet */
    const char *type; /* a string constant, or NULL */
    char *body;
    size_t body_bytes;
    /* Of an error. Until server_encode_response, the body is its message. */
    bool failed;
    uint32_t code;
    bool no_memory;
    char *headers; /* name and value of each, zero-terminated */
    uint32_t header_bytes, header_capacity_bytes;
    char inline_headers[RESPONSE_INLINE_BYTES];
};

struct response_header {
    const char *name, *value;
};

void response_add_header(struct response *response, const char *name, const char *value);

/* Moves to the next header, or to the first if header->name is NULL. Returns false after the last. */
bool response_next_header(const struct response *response, struct response_header *header);

/* Frees everything, and leaves an empty response. */
void response_clear(struct response *response);

#endif
