/* Recognizes a request for a watch, and checks its headers. */
#include "gateway/watch/watch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/grpc/gzip.h"

#define EVENT_STREAM "text/event-stream"
#define CLUSTER_DIGITS 16

/* Only the first type counts, so that a client that also lists events among others gets one response. */
static bool prefers_events(const struct request *r) {
    const char *accept = r->head.values[HEAD_ACCEPT];
    return accept && r->protocol == PROTOCOL_CONNECT &&
           !strncasecmp(accept, EVENT_STREAM, strlen(EVENT_STREAM)) &&
           strchr(",; \t", accept[strlen(EVENT_STREAM)]);
}

bool watch_is_demanded(const struct request *r) {
    return prefers_events(r) && !strchr(r->head.values[HEAD_ACCEPT], ',');
}

bool watch_choose(struct request *r, const struct target *target) {
    const char *type = r->head.values[HEAD_TYPE];
    r->enveloped = false;
    if (!target->stream)
        return target->reads && prefers_events(r) && strcmp(r->method, "HEAD") != 0;
    if (!type || r->get)
        return true;
    bool json = head_type_is(type, "application/connect+json");
    r->enveloped = json || head_type_is(type, "application/connect+proto");
    if (r->enveloped) { /* Connect frames its messages as gRPC does */
        r->json = json;
        r->head.values[HEAD_GRPC_ENCODING] = server_find_header(r, "Connect-Content-Encoding");
    }
    return true;
}

/* Parses "a276ea98f9c855f8-1046". */
static bool parse_cursor(const char *text, struct query_cursor *ret_cursor) {
    if (strspn(text, "0123456789abcdefABCDEF") != CLUSTER_DIGITS || text[CLUSTER_DIGITS] != '-')
        return false;
    const char *epoch = text + CLUSTER_DIGITS + 1;
    size_t digits = strspn(epoch, "0123456789");
    errno = 0;
    *ret_cursor = (struct query_cursor){strtoull(text, NULL, 16), strtoull(epoch, NULL, 10)};
    if (!ret_cursor->cluster)
        ret_cursor->epoch_seq = 0;
    return digits && !errno && !epoch[digits + strspn(epoch + digits, " \t")];
}

static bool read_cursors(struct request *r, const struct target *target,
                         struct query_cursor ret_cursors[QUERY_CURSORS]) {
    const char *last = server_find_header(r, "Last-Event-ID");
    const char *epoch = r->head.values[HEAD_EPOCH], *cluster = r->head.values[HEAD_CLUSTER];
    uint64_t unused;
    if (!server_is_read(r, target, &unused)) /* it validates the two headers */
        return false;
    ret_cursors[0] = (struct query_cursor){cluster ? strtoull(cluster, NULL, 16) : 0,
                                           epoch ? strtoull(epoch, NULL, 10) : 0};
    if (cluster && !ret_cursors[0].cluster)
        ret_cursors[0].epoch_seq = 0;
    ret_cursors[1] = (struct query_cursor){0};
    if (!last || !*last || parse_cursor(last, &ret_cursors[1]))
        return true;
    server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0,
                  "Last-Event-ID must be the id of an event, such as a276ea98f9c855f8-1046");
    return false;
}

bool watch_read_headers(struct request *r, const struct target *target,
                        struct query_cursor ret_cursors[QUERY_CURSORS]) {
    if (r->protocol == PROTOCOL_CONNECT && !r->enveloped &&
        (!prefers_events(r) || !strcmp(r->method, "HEAD")))
        server_refuse(r, MRN_CODE_UNKNOWN, r->get ? 406 : 415,
                      "this method is a stream: call it with gRPC, gRPC-Web or a Connect streaming "
                      "client, or send `Accept: " EVENT_STREAM "`");
    else if (r->enveloped &&
             gzip_coding(r->head.values[HEAD_GRPC_ENCODING]) == CODING_UNSUPPORTED) {
        server_refuse(r, MRN_CODE_UNIMPLEMENTED, 0,
                      "Connect-Content-Encoding must be gzip or identity");
        server_header(r, "Connect-Accept-Encoding", "gzip");
    } else if (r->head.values[HEAD_KEY] || r->head.values[HEAD_READ] || r->respond_async)
        server_refuse(r, MRN_CODE_INVALID_ARGUMENT, 0,
                      "a watch never runs as a transaction; remove Idempotency-Key, Maroon-Read "
                      "and `Prefer: respond-async`");
    else
        return read_cursors(r, target, ret_cursors);
    return false;
}
