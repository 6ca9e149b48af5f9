/* What the files of the etcd client share.
 *
 *   etcd.c          calls: out, back, to their owner
 *   etcd_token.c    who we are: user, token
 *   etcd_refusal.c  what an answer other than 200 means, and who is told of it
 *   etcd_watch.c    watches
 *   etcd_members.c  the health of each member */
#ifndef MAROON_ETCD_INTERNAL_H
#define MAROON_ETCD_INTERNAL_H

#include "controlplane/etcd/etcd.h"

/* gRPC codes that etcd uses (google.rpc.Code). */
enum {
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_NOT_FOUND = 5,
    GRPC_ALREADY_EXISTS = 6,
    GRPC_PERMISSION_DENIED = 7,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_OUT_OF_RANGE = 11,
    GRPC_UNAUTHENTICATED = 16
};

/* A client begins without a token; each that it gets, and each that is dropped, has a new number,
 * so that many calls refused with one token fetch one new token. */
struct etcd_token {
    char *header; /* "Authorization: ...", of any length; NULL: none */
    uint32_t number;
    bool not_needed; /* etcd said that authentication is off */
    bool fetching;
    uint32_t endpoint;
    struct http_call *call;
};

/* What a call asks for, in the words of `etcdctl role grant-permission`. */
struct etcd_right {
    bool reads, writes;
    char key[ETCD_KEY_MAX + 1]; /* of several: what they begin with */
};

struct etcd_call;

struct etcd_check { /* of one endpoint */
    struct http_call *call;
    uint32_t failures_in_a_row;
    bool has_passed;
};

struct etcd {
    struct loop *loop;
    struct http_client *http;
    char *endpoints[ETCD_ENDPOINTS_MAX];
    uint32_t endpoint_count, endpoint; /* the one in use */
    struct http_tls tls;
    char *ca_file, *certificate_file, *key_file, *user, *password;
    uint32_t timeout_ms, backoff_max_ms;
    struct etcd_token token;
    struct etcd_call *calls; /* running, or waiting for the token */
    struct etcd_watch *watches;
    uint64_t jitter;
    uint32_t busy_in_a_row; /* writes that etcd had no time or room for */
    struct etcd_right denied;
    uint64_t denied_ns; /* when last */
    struct etcd_metrics metrics;
    struct etcd_check checks[ETCD_ENDPOINTS_MAX];
    uint32_t member_count;
};

/* ---- etcd.c ---- */

/* The connection or the member at `endpoint` failed: use the next one, unless somebody moved on. */
void etcd_endpoint_failed(struct etcd *etcd, uint32_t endpoint, const char *why);
/* An answer came: it is there. */
void etcd_endpoint_answered(struct etcd *etcd);
void etcd_count(struct etcd *etcd, enum etcd_metric_op op, enum etcd_metric_outcome outcome);
const char *etcd_path(enum etcd_metric_op op);
int etcd_post(struct etcd *etcd, const char *path, const char *body, const char *header1,
              const char *header2, uint32_t timeout_ms, size_t answer_max_bytes,
              void (*done)(void *, const struct http_answer *), void *context,
              struct http_call **ret_call);
/* The calls that wait for a token go on, or end with `error` and its words. */
void etcd_calls_go_on(struct etcd *etcd, int error, const char *message);

/* ---- etcd_token.c ---- */

/* True when a call may start now; otherwise a token is fetched, unless there is no memory. */
bool etcd_token_ready(struct etcd *etcd);
/* The token `number` was refused. */
void etcd_token_refused(struct etcd *etcd, uint32_t number);
void etcd_token_free(struct etcd *etcd);

/* ---- etcd_watch.c ---- */

/* Calls to `endpoint` fail: watches there go on elsewhere. */
void etcd_watches_leave(struct etcd *etcd, uint32_t endpoint);
/* An answer told the store's revision: a watch that was silent meanwhile may be dead. */
void etcd_watches_compare(struct etcd *etcd, uint64_t revision);

/* ---- etcd_refusal.c ---- */

enum etcd_refusal {
    ETCD_REFUSES_OTHER = 0,
    ETCD_REFUSES_TOKEN,   /* it is old, or there is none: a new one helps */
    ETCD_REFUSES_RIGHT,   /* the token is good, the user may not do this */
    ETCD_REFUSES_BUSY,    /* "too many requests" */
    ETCD_REFUSES_FULL,    /* its quota is used up */
    ETCD_REFUSES_GATEWAY, /* there is nothing that speaks /v3 */
    ETCD_REFUSES_LEARNER, /* the member is still joining */
    ETCD_REFUSES_LOGIN,   /* authentication is off */
};
/* `status` of HTTP and `code` of gRPC may be 0: not known. */
enum etcd_refusal etcd_refusal_of(long status, int code, const char *message);
/* The whole sentence, with the member, what was asked and etcd's own words. `right` may be NULL. */
void etcd_refusal_words(const struct etcd *etcd, enum etcd_refusal refusal, uint32_t endpoint,
                        const struct etcd_right *right, long status, const char *message,
                        char ret_text[ETCD_MESSAGE_MAX]);
void etcd_right_add(struct etcd_right *right, bool writes, const char *key);
/* Tells people, once, that a right (or, with NULL, every one) is refused; and that it is not any
 * more. */
void etcd_denied(struct etcd *etcd, const struct etcd_right *right, const char *message);
void etcd_permitted(struct etcd *etcd, const struct etcd_right *right);

#endif
