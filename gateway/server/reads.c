/* Calls that change nothing: what a GET carries, and what headers ask for. */
#include "gateway/server/server.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/grpc/gzip.h"
#include "proto/wire_hash.h"

#define GZIP_TAG_END "-gzip\""
#define TAG_BYTES 32

/* ---- GET: Connect's unary request in the query ---- */

/* URL-safe base64; clients leave out the padding, or not. */
static bool decode(struct request *r, const char *text, size_t length) {
    while (length && text[length - 1] == '=')
        length--;
    size_t room = length / 4 * 3 + 3;
    r->body = malloc(room);
    return r->body &&
           !sodium_base642bin((unsigned char *)r->body, room, text, length, NULL, &r->body_bytes,
                              NULL, sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

static bool take_message(struct request *r) {
    const char *base64 = server_argument(r, "base64");
    const struct argument *message = server_find_argument(r, "message");
    if (!message) {
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0, "a GET needs ?message=, the request");
        return false;
    }
    server_body_free(r);
    size_t length = message->value_bytes;
    const char *text = message->value ? message->value : ""; /* "?message": without "=" */
    if (base64 && !strcmp(base64, "1")) {
        if (!decode(r, text, length))
            server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0, "message is no URL-safe base64");
        return !server_has_response(r);
    }
    r->body = malloc(length + 1);
    if (r->body)
        memcpy(r->body, text, length);
    r->body_bytes = r->body ? length : 0;
    return r->body != NULL;
}

bool server_refuse_rebinding(struct request *r) {
    /* A page that an attacker's name leads here has neither our certificate nor a credential. */
    if (r->tls || auth_has_secret(r) ||
        origins_may_get(r->server->config.http_allowed_origins, r->head.values[HEAD_ORIGIN],
                        r->head.values[HEAD_FETCH_SITE], r->head.values[HEAD_HOST]) ||
        auth_proxy_ended_tls(r))
        return false;
    server_refuse(r, MRN_CODE_PERMISSION_DENIED, 0,
                  "a web page could send this GET by DNS rebinding: use TLS, or name this host in "
                  "http-allowed-origins; a proxy that ends TLS must send X-Forwarded-Proto and be "
                  "in http-trusted-proxies");
    return true;
}

bool server_take_query(struct request *r) {
    const char *encoding = server_argument(r, "encoding"),
               *compression = server_argument(r, "compression");
    const char *version = server_argument(r, "connect");
    r->json = encoding && !strcmp(encoding, "json");
    if (version && strcmp(version, "v1") != 0)
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0, "connect must be v1");
    else if (!r->json && (!encoding || strcmp(encoding, "proto") != 0))
        server_refuse(r, MRN_CODE_UNKNOWN, 415, "a GET needs ?encoding=json or proto");
    else if (gzip_coding(compression) == CODING_UNSUPPORTED)
        server_refuse(r, MRN_CODE_UNIMPLEMENTED, 0, "compression must be gzip or identity");
    return !server_has_response(r) && !server_refuse_rebinding(r) && take_message(r) &&
           (gzip_coding(compression) != CODING_GZIP || server_inflate_body(r));
}

/* A compressed response is another representation, and has its own ETag. */
static void write_gzip_tag(const char *tag, char ret_tag[TAG_BYTES]) {
    snprintf(ret_tag, TAG_BYTES, "%.*s" GZIP_TAG_END, (int)strlen(tag) - 1, tag);
}

/* A browser may keep the response, and asks whether it is still current. */
void server_add_tag(struct request *r, bool compressed) {
    char gzip_tag[TAG_BYTES];
    write_gzip_tag(r->tag, gzip_tag);
    server_header(r, "ETag", compressed ? gzip_tag : r->tag);
    if (!response_has_header(&r->response, "Cache-Control"))
        server_header(r, "Cache-Control", "private, no-cache");
    server_header(r, "Vary", "Accept-Encoding");
}

bool server_is_unchanged(struct request *r) {
    char tag[TAG_BYTES], gzip_tag[TAG_BYTES];
    const char *known = r->head.values[HEAD_MATCH];
    if (!r->get)
        return false;
    struct wire_hash hash = wire_hash_blake2b(r->answer.bytes, r->answer.length_bytes);
    uint64_t number;
    memcpy(&number, hash.bytes, sizeof number);
    snprintf(tag, sizeof tag, "\"%016" PRIx64 "%c\"", number, r->json ? 'j' : 'p');
    write_gzip_tag(tag, gzip_tag);
    bool has_gzip =
        known && strstr(known, gzip_tag) && gzip_is_accepted(r->head.values[HEAD_ACCEPT_ENCODING]);
    free(r->tag);
    r->tag = strdup(has_gzip ? gzip_tag : tag);
    if (!has_gzip && (!known || !strstr(known, tag)))
        return false;
    server_respond_text(r, 304, NULL, "");
    return true;
}

/* ---- headers ---- */

static bool take_number(const char *text, int base, uint64_t *ret) {
    char *end;
    text += strspn(text, " \t");
    const char *digits = base == 16 ? "0123456789abcdefABCDEF" : "0123456789";
    size_t count = strspn(text, digits);
    *ret = strtoull(text, &end, base);
    return count && count <= 20 && !end[strspn(end, " \t")];
}

bool server_is_read(struct request *r, const struct target *target, uint64_t *ret_epoch) {
    const char *epoch = r->head.values[HEAD_EPOCH], *cluster = r->head.values[HEAD_CLUSTER];
    const char *how = r->head.values[HEAD_READ];
    uint64_t of = 0;
    *ret_epoch = 0;
    if (!target->reads || r->head.values[HEAD_KEY] || r->respond_async)
        return false; /* it has an id */
    if (epoch && !take_number(epoch, 10, ret_epoch))
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0, "Maroon-Epoch is a number of an answer");
    else if (cluster && !take_number(cluster, 16, &of))
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0, "Maroon-Cluster is as an answer had it");
    else if (how && strcasecmp(how, "latest") != 0)
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0, "Maroon-Read may be: latest");
    if (cluster && of != mrn_gateway_cluster(r->server->gateway))
        *ret_epoch = 0; /* epochs of another cluster say nothing here */
    return !server_has_response(r) && !how;
}
