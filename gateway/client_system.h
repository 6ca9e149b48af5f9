/* Library functions for maroon-gateway, in addition to gateway.h.
 *
 * Threads, ownership, errors: as gateway.h. */
#ifndef MAROON_GATEWAY_CLIENT_SYSTEM_H
#define MAROON_GATEWAY_CLIENT_SYSTEM_H

#include "gateway/gateway.h"

/* Submits a system transaction (WIRE_BODY_SYSTEM) of maroon.v1.Tasks. Its key is ignored. If `cluster` is not 0,
 * it fails with UNAVAILABLE rather than go to any other than that mrn_gateway_cluster. */
int gateway_submit_system(struct mrn_gateway *gateway, uint64_t cluster,
                          const struct mrn_gateway_request *request, mrn_gateway_callback callback,
                          void *user);

struct wire_trace_context;

struct gateway_submit_options {
    const struct wire_trace_context *trace; /* or NULL */
    /* A keyed retry need not repeat this many bytes at the end of the request. The gateway has added them,
     * so they depend on its release. */
    size_t derived_bytes;
    /* NULL, or the rest of the request as transcode/fingerprint.h gives it. Only on the library's thread. */
    const uint8_t *fingerprint;
    size_t fingerprint_bytes;
    /* A durable call is answered once the cluster has accepted it, with its id and WIRE_TX_PENDING. */
    bool answer_when_accepted;
    bool retries_bugs;         /* a bug is not stored under the key */
    uint64_t first_attempt_us; /* with retries_bugs: see wire_body_caller_at */
    const char *guest_key;     /* the client's key, if a cookie selects its owner; otherwise NULL */
    uint64_t cluster;          /* see gateway_submit_system */
};

/* Before the first call: a formatted error message is followed by a zero and its mark (proto/reasons.h), if it has one. */
void gateway_keep_marks(struct mrn_gateway *gateway);

/* From now on, the work in flight is limited (gateway/schedule/pacer.h), and waiting calls are sent in a fair order instead of
 * that of their submission (gateway/schedule/fair_queue.h). System transactions go first. */
void gateway_schedule_fairly(struct mrn_gateway *gateway);
/* The estimated execution time of the calls in flight. Only from a guest. */
uint64_t gateway_work_us(const struct mrn_gateway *gateway);

/* How often a transaction was sent again because the nodes had no room for its result. Only from a guest. */
uint64_t gateway_deferred_count(const struct mrn_gateway *gateway);

/* Waits for the end of a durable call that mrn_gateway_query_as reported as running. The response
 * is that of a query, or TIMEOUT. The caller and errors are as for mrn_gateway_query_as. */
int gateway_await_as(struct mrn_gateway *gateway, const struct mrn_gateway_caller *caller,
                     uint64_t id, uint64_t timeout_us, mrn_gateway_callback callback, void *user);

/* Makes every unanswered call whose `user` is among `users` time out within milliseconds. A
 * transaction that was sent still executes; one that was not is dropped. Sorts `users`. Only on
 * the library's thread, from a guest. */
void gateway_time_out(struct mrn_gateway *gateway, void **users, uint32_t count);

/* For how long nodes have been responding without any of them being the leader; 0 if there is a
 * leader, or no node responds. */
uint64_t gateway_leaderless_us(struct mrn_gateway *gateway);

/* Whether the leader reports that it commits nothing. Any thread. */
bool gateway_commits_stopped(struct mrn_gateway *gateway);

/* While no node responds: why the handshake with one of them failed, as an enum identity_refusal
 * (proto/peer_identity.h). Otherwise, or if none failed, 0. */
uint32_t gateway_refusal(struct mrn_gateway *gateway);

#define GATEWAY_CAUSE_BYTES 256

/* Whether the gateway serves no cluster because its seeds belong to two, which `ret_text` then names. */
bool gateway_seeds_conflict(struct mrn_gateway *gateway, char ret_text[GATEWAY_CAUSE_BYTES]);

/* Whether the leader is of a release or a level that is too old. Calls then fail, because such nodes may
 * not enforce access rules. */
bool gateway_is_cluster_old(struct mrn_gateway *gateway);

/* How often a node and this gateway disagreed on whether packets may be plaintext, and the last such node. */
struct gateway_plaintext_refusal {
    uint64_t count;
    uint32_t ipv4;
    uint16_t port;
};
struct gateway_plaintext_refusal gateway_plaintext_refusal(struct mrn_gateway *gateway);

/* Returns the number of durable calls that this gateway is waiting for. */
uint32_t gateway_lasting(struct mrn_gateway *gateway);

/* Call once, before the first submission. `begun` runs on the library's thread whenever one of
 * this gateway's durable calls first waits, since it may have made an external call. */
void gateway_on_begun(struct mrn_gateway *gateway, void (*begun)(void *user), void *user);

/* Call once, before the first offer (proto/tasks.proto). `leased` runs on the library's thread for each
 * lease that the nodes send. Of `answer`, it may use the bytes, which start with a wire_lease, and the
 * epoch and its time. The lease did not begin before `since_us`, by gateway_clock_us. */
typedef void (*gateway_lease_callback)(void *user, const struct mrn_gateway_answer *answer,
                                       uint64_t since_us);
void gateway_on_lease(struct mrn_gateway *gateway, gateway_lease_callback leased, void *user);

/* Work that the library's thread runs for the program between its passes, to avoid thread
 * switches. Neither function may block. */
struct gateway_guest {
    int fd;                 /* readable when there is work */
    bool (*run)(void);      /* returns whether there was any */
    bool (*has_work)(void); /* for work that `fd` does not signal */
};

/* Call once. `guest` must stay valid until the gateway has stopped. */
void gateway_host(struct mrn_gateway *gateway, const struct gateway_guest *guest);
/* Call from any thread after making has_work true. */
void gateway_wake(struct mrn_gateway *gateway);
/* Runs one pass, including callbacks. For a guest whose `run` is slow. */
void gateway_pass(struct mrn_gateway *gateway);

/* The library's clock. */
uint64_t gateway_clock_us(void);

#endif
