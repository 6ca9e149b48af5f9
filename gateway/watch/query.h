/* Queries: one repeated read for all watches that have the same method, request and caller.
 *
 *   query_join -> joining --an answer that is new enough--> pending <--> up to date -> query_leave
 *
 * A member is pending while the query's response differs from the one that it took last. A query keeps its response only
 * while some member is pending, so idle watches cost little memory, and a slow client skips to the newest state.
 *
 * Threads: the loop's.
 * Ownership: members belong to the caller. A query is freed when its last member leaves.
 * Errors: a member that fails has left its query when the listener hears of it. */
#ifndef MAROON_WATCH_QUERY_H
#define MAROON_WATCH_QUERY_H

#include <sys/queue.h>

#include "gateway/client_watch.h"
#include "gateway/grpc/bytes.h"
#include "proto/wire_hash.h"
#include <protobuf-c/protobuf-c.h>

#define QUERY_CURSORS 2 /* Last-Event-ID, and Maroon-Epoch */

struct query_cursor {
    uint64_t cluster; /* 0: whichever this gateway serves */
    uint64_t epoch_seq;
};

struct query_member {
    /* Set by the caller: the first response sees at least these epochs, unless they are another cluster's. */
    struct query_cursor cursors[QUERY_CURSORS];
    struct query *query; /* NULL: it is in none */
    LIST_ENTRY(query_member) link;
    uint64_t joined_seq; /* the newest epoch that the gateway knew when it joined */
    struct wire_hash taken;
    struct wire_hash taken_json; /* of the text that query_json returned for that response */
    bool has_taken, pending;
};

/* Neither function may join or leave a query. */
struct query_listener {
    void (*pending)(struct query_member *member);
    /* The answer has an error or a code, and lives until the function returns. */
    void (*failed)(struct query_member *member, const struct mrn_gateway_answer *answer);
};

/* Returns false if there is no memory. */
bool queries_start(struct mrn_gateway *gateway, uint32_t watches_max,
                   const struct query_listener *listener);
void queries_stop(void);
uint32_t queries_count(void);

/* Returns the errors of gateway_watch_open. */
int query_join(struct query_member *member, const struct gateway_watch_request *request);
/* Does nothing if the member is in no query. */
void query_leave(struct query_member *member);
/* Makes the member pending once more, even if the response stays the same. */
void query_repeat(struct query_member *member);

/* ---- for a pending member; results are valid until query_take ---- */

struct query_response {
    struct bytes bytes;
    uint64_t epoch_seq;
    uint64_t since_ms; /* when the gateway first got these bytes */
};
struct query_response query_response(const struct query_member *member);

/* Removes the Set-Cookie fields from that response, for all members. A stream cannot set cookies. */
void query_remove_cookies(const struct query_member *member,
                          const ProtobufCMessageDescriptor *type);

struct query_view { /* how a response is written as JSON */
    const ProtobufCMessageDescriptor *type;
    uint64_t generation; /* of the catalog that owns `type` */
    uint32_t field;      /* a REST route's response_body, or 0 */
    unsigned style;      /* enum transcode_style */
};
/* Returns NULL if the response has no JSON form. *ret_whole is false if it has fields that the type lacks. Members with the
 * same view share the text. */
const char *query_json(const struct query_member *member, const struct query_view *view,
                       bool *ret_whole);

/* Whether the text that query_json has just returned is the one that the member took last. */
bool query_json_is_taken(const struct query_member *member);

/* Records that the member has the response. */
void query_take(struct query_member *member);

#endif
