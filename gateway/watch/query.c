#include "gateway/watch/query.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "gateway/server/cookies.h"
#include "transcode/transcode.h"
#include <maroon/error.h>

/* watches-max bounds the memory of smaller responses. */
#define LARGE_BYTES 65536
#define LARGE_TOTAL_BYTES ((size_t)64 << 20)

LIST_HEAD(members, query_member);
LIST_HEAD(bucket, query);

struct query {
    LIST_ENTRY(query) link;
    struct gateway_watch *watch;
    struct members joining, joined;
    uint32_t pending_count;
    bool answered;
    struct wire_hash hash; /* of the newest response */
    uint64_t epoch_seq, since_ms;
    uint8_t *response; /* NULL while no member is pending */
    size_t response_bytes;
    struct query_view view; /* of `json`; its type is NULL if nothing was converted */
    char *json;
    struct wire_hash json_hash;
    bool whole;
    size_t key_bytes;
    uint8_t key[]; /* service, method, caller and request */
};

static struct {
    struct mrn_gateway *gateway;
    struct query_listener listener;
    struct bucket *buckets;
    uint32_t bucket_mask, count;
    size_t large_bytes;                        /* of the large responses that queries hold */
    uint8_t secret[crypto_shorthash_KEYBYTES]; /* clients choose the keys */
} all;

bool queries_start(struct mrn_gateway *gateway, uint32_t watches_max,
                   const struct query_listener *listener) {
    all.gateway = gateway;
    all.listener = *listener;
    while (all.bucket_mask < watches_max)
        all.bucket_mask = 2 * all.bucket_mask + 1;
    all.buckets = calloc((size_t)all.bucket_mask + 1, sizeof *all.buckets);
    randombytes_buf(all.secret, sizeof all.secret);
    return all.buckets != NULL;
}

void queries_stop(void) {
    free(all.buckets);
    all.buckets = NULL;
}

uint32_t queries_count(void) {
    return all.count;
}

/* ---- members ---- */

static size_t large_bytes(size_t response_bytes) {
    return response_bytes > LARGE_BYTES ? response_bytes : 0;
}

static void drop_response(struct query *query) {
    if (query->response)
        all.large_bytes -= large_bytes(query->response_bytes);
    free(query->response);
    free(query->json);
    query->response = NULL;
    query->json = NULL;
    query->view.type = NULL;
}

static void set_pending(struct query_member *member, bool pending) {
    struct query *query = member->query;
    query->pending_count += (uint32_t)pending - (uint32_t)member->pending;
    member->pending = pending;
    if (pending)
        all.listener.pending(member);
}

static void remove_member(struct query_member *member) {
    set_pending(member, false);
    LIST_REMOVE(member, link);
    member->query = NULL;
}

/* Frees what no member needs, which may be the query itself. */
static void release(struct query *query) {
    if (!query->pending_count)
        drop_response(query);
    if (!LIST_EMPTY(&query->joining) || !LIST_EMPTY(&query->joined))
        return;
    gateway_watch_close(all.gateway, query->watch);
    LIST_REMOVE(query, link);
    all.count--;
    free(query);
}

/* Cursors are compared with the cluster only now: a gateway that has just started does not know its cluster. */
static uint64_t needed_epoch(const struct query_member *member) {
    uint64_t needed_seq = member->joined_seq, cluster = mrn_gateway_cluster(all.gateway);
    for (const struct query_cursor *c = member->cursors; c < member->cursors + QUERY_CURSORS; c++)
        if ((!c->cluster || c->cluster == cluster) && c->epoch_seq > needed_seq)
            needed_seq = c->epoch_seq;
    return needed_seq;
}

/* ---- answers ---- */

/* Moves the members for which this epoch is new enough to `joined`, and asks for another answer for the rest. */
static void admit(struct query *query, const struct mrn_gateway_answer *answer) {
    uint64_t lowest_seq = UINT64_MAX;
    for (struct query_member *member = LIST_FIRST(&query->joining), *next; member; member = next) {
        next = LIST_NEXT(member, link);
        uint64_t needed_seq = needed_epoch(member);
        if (!answer->error && needed_seq > answer->epoch_seq) {
            lowest_seq = needed_seq < lowest_seq ? needed_seq : lowest_seq;
            continue;
        }
        LIST_REMOVE(member, link);
        LIST_INSERT_HEAD(&query->joined, member, link);
        set_pending(member, true);
    }
    if (!LIST_EMPTY(&query->joining))
        gateway_watch_refresh(all.gateway, query->watch, lowest_seq);
}

static void fail_joined(struct query *query, const struct mrn_gateway_answer *answer) {
    for (struct query_member *member; (member = LIST_FIRST(&query->joined)) != NULL;) {
        remove_member(member);
        all.listener.failed(member, answer);
    }
}

/* Returns 0, MRN_ERR_FULL or MRN_ERR_NO_MEMORY. */
static int keep_response(struct query *query, const struct mrn_gateway_answer *answer) {
    struct wire_hash hash = wire_hash_blake2b(answer->bytes, answer->length_bytes);
    query->epoch_seq = answer->epoch_seq;
    if (memcmp(&hash, &query->hash, sizeof hash) != 0) {
        struct query_member *member;
        drop_response(query);
        query->hash = hash;
        query->since_ms = clock_now_ms();
        LIST_FOREACH(member, &query->joined, link) {
            set_pending(member,
                        !member->has_taken || memcmp(&hash, &member->taken, sizeof hash) != 0);
        }
    }
    if (query->response || !query->pending_count)
        return 0;
    if (all.large_bytes + large_bytes(answer->length_bytes) > LARGE_TOTAL_BYTES)
        return MRN_ERR_FULL;
    query->response = malloc(answer->length_bytes + 1);
    if (!query->response)
        return MRN_ERR_NO_MEMORY;
    all.large_bytes += large_bytes(answer->length_bytes);
    query->response_bytes = answer->length_bytes;
    if (answer->length_bytes)
        memcpy(query->response, answer->bytes, answer->length_bytes);
    return 0;
}

static void on_answer(void *user, const struct mrn_gateway_answer *answer) {
    struct query *query = user;
    query->answered = true;
    admit(query, answer);
    if (answer->error || answer->code) {
        fail_joined(query, answer);
    } else {
        int error = keep_response(query, answer);
        if (error)
            fail_joined(query, &(struct mrn_gateway_answer){.error = error});
    }
    release(query);
}

/* ---- joining and leaving ---- */

static struct buffer make_key(const struct gateway_watch_request *request) {
    struct buffer key = {0};
    const struct mrn_gateway_caller *caller = request->caller;
    pb_put_bytes(&key, 1, pb_text(request->service));
    pb_put_bytes(&key, 2, pb_text(request->method));
    pb_put_bytes(&key, 3, caller ? bytes_of(caller->bytes, caller->length_bytes) : pb_text(""));
    pb_put_bytes(&key, 4, bytes_of(request->bytes, request->length_bytes));
    return key;
}

static int find_or_open(struct bytes key, const struct gateway_watch_request *request,
                        struct query **ret_query) {
    uint64_t hash;
    crypto_shorthash((uint8_t *)&hash, key.at, pb_length(key), all.secret);
    struct bucket *bucket = &all.buckets[hash & all.bucket_mask];
    LIST_FOREACH(*ret_query, bucket, link) {
        if (pb_equal(key, bytes_of((*ret_query)->key, (*ret_query)->key_bytes)))
            return 0;
    }
    struct query *query = calloc(1, sizeof *query + pb_length(key));
    int error = query ? gateway_watch_open(all.gateway, request, on_answer, query, &query->watch)
                      : MRN_ERR_NO_MEMORY;
    if (error) {
        free(query);
        return error;
    }
    query->key_bytes = pb_length(key);
    memcpy(query->key, key.at, query->key_bytes);
    LIST_INSERT_HEAD(bucket, query, link);
    all.count++;
    *ret_query = query;
    return 0;
}

int query_join(struct query_member *member, const struct gateway_watch_request *request) {
    struct query *query = NULL;
    struct buffer key = make_key(request);
    int error = key.failed ? MRN_ERR_NO_MEMORY : find_or_open(buffer_bytes(&key), request, &query);
    free(key.bytes);
    if (error)
        return error;
    member->query = query;
    member->joined_seq = gateway_watch_newest_epoch(all.gateway);
    LIST_INSERT_HEAD(&query->joining, member, link);
    if (query->answered) /* otherwise the first answer is still to come */
        gateway_watch_refresh(all.gateway, query->watch, needed_epoch(member));
    return 0;
}

void query_leave(struct query_member *member) {
    struct query *query = member->query;
    if (!query)
        return;
    remove_member(member);
    release(query);
}

void query_repeat(struct query_member *member) {
    struct query *query = member->query;
    const bool is_up_to_date = member->has_taken && !member->pending;
    member->has_taken = false;
    if (!query || !is_up_to_date)
        return;
    LIST_REMOVE(member, link);
    LIST_INSERT_HEAD(&query->joining, member, link);
    gateway_watch_refresh(all.gateway, query->watch, query->epoch_seq);
}

/* ---- responses ---- */

void query_remove_cookies(const struct query_member *member,
                          const ProtobufCMessageDescriptor *type) {
    struct query *query = member->query;
    all.large_bytes -= large_bytes(query->response_bytes);
    query->response_bytes = cookies_remove(type, query->response, query->response_bytes, NULL);
    all.large_bytes += large_bytes(query->response_bytes);
}

struct query_response query_response(const struct query_member *member) {
    const struct query *query = member->query;
    return (struct query_response){bytes_of(query->response, query->response_bytes),
                                   query->epoch_seq, query->since_ms};
}

static void convert(struct query *query, const struct query_view *view) {
    const uint8_t *bytes = query->response;
    size_t length_bytes = query->response_bytes;
    int error;
    free(query->json);
    query->json = NULL;
    query->view = *view;
    if (view->field || view->style) {
        query->whole = gateway_transcode_whole(view->type, bytes, length_bytes);
        error = gateway_transcode_out_styled(view->type, view->field, view->style, bytes,
                                             length_bytes, &query->json);
    } else {
        error = gateway_transcode_out_whole(view->type, bytes, length_bytes, &query->json);
        query->whole = error != MRN_ERR_MISMATCH;
        if (!query->whole)
            error = gateway_transcode_out(view->type, bytes, length_bytes, &query->json);
    }
    if (error)
        query->json = NULL;
    else
        query->json_hash = wire_hash_blake2b(query->json, strlen(query->json));
}

const char *query_json(const struct query_member *member, const struct query_view *view,
                       bool *ret_whole) {
    struct query *query = member->query;
    if (query->view.type != view->type || query->view.generation != view->generation ||
        query->view.field != view->field || query->view.style != view->style)
        convert(query, view);
    *ret_whole = query->whole;
    return query->json;
}

bool query_json_is_taken(const struct query_member *member) {
    return !memcmp(&member->taken_json, &member->query->json_hash, sizeof member->taken_json);
}

void query_take(struct query_member *member) {
    member->taken_json = member->query->json_hash;
    member->taken = member->query->hash;
    member->has_taken = true;
    set_pending(member, false);
    release(member->query);
}
