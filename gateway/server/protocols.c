/* Encodes a response in the protocol of its request. */
#include "gateway/server/server.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"

static void encode_connect_error(struct response *response) {
    char *text = malloc(TEXT_ESCAPED_MAX(response->body_bytes) + 128);
    if (!text) {
        response->no_memory = true;
        return;
    }
    size_t at = (size_t)snprintf(text, 64, "{\"code\":\"%s\",\"message\":\"",
                                 response->code ? mrn_code_text(response->code) : "unknown");
    at += text_escape(text + at, response->body, response->body_bytes);
    text[at++] = '"';
    text[at++] = '}';
    free(response->body);
    response->body = text;
    response->body_bytes = at;
    response->type = "application/json";
}

bool server_is_duplex(const struct request *r) {
    (void)r;
    return false;
}

void server_encode_response(struct request *r) {
    if (r->response.failed)
        encode_connect_error(&r->response);
}
