/* Shared by outside.c (the thread and the file), claims.c (which calls to take), offers.c (getting
 * them without a Claim), leases.c (keeping them), attempts.c (one call, from its claim to the end of its
 * attempt), requests.c (the HTTP request of an attempt), reports.c (what the nodes are told) and
 * destinations.c (calls to partitions).
 *
 * A gateway may have many thousands of calls. Only the renewal of leases and the shutdown visit them all.
 *
 * Threads: the loop's, except for `counts`. */
#ifndef MAROON_OUTSIDE_INTERNAL_H
#define MAROON_OUTSIDE_INTERNAL_H

#include <stdatomic.h>
#include <sys/queue.h>

#include "common/http/http_client.h"
#include "common/http/otlp.h"
#include "common/loop.h"
#include "gateway/outside/messages.h"
#include "gateway/outside/nodes.h"
#include "gateway/outside/oauth.h"
#include "gateway/outside/outcome.h"
#include "gateway/outside/outside.h"
#include "gateway/outside/pace.h"
#include "gateway/outside/services.h"
#include "proto/destinations.h"
#include "proto/tasks.pb-c.h"

#define OUTSIDE_BATCH_CALLS 100    /* as many as one Claim can take or renew */
#define OUTSIDE_ROUNDS_PER_LEASE 3 /* of renewals */
#define OUTSIDE_BUCKET_BITS 14
#define OUTSIDE_NS_PER_MS UINT64_C(1000000)
#define OUTSIDE_CONNECT_MS 5000 /* for an action, until the worker asks for the request's body */
#define OUTSIDE_RESEND_MS 100   /* after a node failed to respond */
/* Escapes, names and indentation make JSON many times longer than the message that it encodes. */
#define OUTSIDE_BODY_MAX_BYTES (UINT32_C(16) << 20)

struct outside_report { /* the fields of an AnswerRequest */
    Maroon__V1__Outcome outcome;
    uint32_t code;
    uint64_t retry_after_ms;
    bool held;
    bool again; /* it was sent before, and may have arrived */
    char message[OUTCOME_MESSAGE_BYTES + 100];
};

enum outside_stage {
    OUTSIDE_FETCHING, /* its request or its types are being read from the nodes */
    OUTSIDE_SENDING,  /* an attempt is in flight, or waits for a pause or a token */
    OUTSIDE_DECIDED,  /* `report` and `response` are being sent to the nodes */
    /* The whole report is in flight to the nodes, ahead of any later claim. The call no longer counts
     * against its service's limit, so that the claim for its successor can share an epoch with it. */
    OUTSIDE_SETTLING,
    OUTSIDE_STAGE_COUNT
};

struct outside_offer { /* lease numbers wrap around */
    bool made;         /* and not withdrawn */
    bool claiming;     /* the Claim in flight lists leases from `claimed_lease` on */
    uint32_t claimed_lease;
    uint32_t next_lease; /* the first that this gateway has not received */
    uint32_t end;        /* of those that it has offered to take */
    uint32_t known_end;  /* of those that the nodes are known to have given */
    uint64_t stands_ns;  /* ClaimResponse.offer_us */
    uint64_t leased_ns;  /* when the last lease arrived without a Claim */
};

/* This gateway's view of the calls of one service to one destination. It outlives reloads of the file. */
struct outside_queue {
    SLIST_ENTRY(outside_queue) link;
    struct outside *of;
    char service[SERVICES_NAME_BYTES], name[DESTINATION_NAME_BYTES];
    uint32_t destination, id; /* proto/destinations.h */
    uint32_t limit; /* at-once, or what the descriptors allow; 0: the service is no longer listed */
    bool adapts;    /* `pace` may go beyond that */
    struct pace pace;
    bool keyless;
    bool has_unrepeatable_actions; /* some version has declared one */
    uint32_t calls[OUTSIDE_STAGE_COUNT];
    struct outside_offer offer;

    bool asking;                    /* a Waiting or a Claim is in flight */
    uint64_t asked_ns;              /* when the last one was sent */
    uint32_t asked_for;             /* by the last Claim */
    uint64_t waiting;               /* calls that Waiting reported, less those claimed since */
    bool asked_starved;             /* the last Waiting or Claim was for starved lines */
    bool starving;                  /* that Waiting has found some */
    uint64_t counted_ns, active_ns; /* when Waiting last responded, and last reported any */
    uint32_t pause_ms;              /* after the next Claim that returns nothing */
    uint64_t paused_until_ns;
    uint64_t backlog_ns; /* since when more calls have waited than may be claimed; 0: they don't */
    bool backlog_logged;
    bool away;               /* its last attempt failed, and the log says so */
    uint64_t quiet_until_ns; /* until then, the log omits failed requests */
};

struct outside_call {
    LIST_ENTRY(outside_call) link, bucket_link;
    TAILQ_ENTRY(outside_call) report_link;
    struct outside *of;
    struct outside_queue *queue;
    uint64_t id;
    enum outside_stage stage;
    uint64_t claimed_ns; /* its lease began no earlier; 0: another gateway may have had it since */
    bool renewed;        /* a renewal has named it */
    Maroon__V1__Ask *external;       /* NULL: not fetched yet */
    uint64_t fetched_us, fetched_ns; /* when it was, by the cluster's clock and by the loop's */
    struct messages messages;
    uint64_t lookup_ns;              /* when the first lookup of `messages` failed; 0: none has */
    struct nodes_question *question; /* in flight */
    struct http_call *http;          /* in flight */
    struct http_call *worker_probe;  /* in flight; it runs nothing */
    bool worker_is_ready;
    bool is_paced; /* `paced` has begun, and not ended */
    struct pace_attempt paced;
    struct otlp_span *span; /* of that attempt; NULL: it is not traced here */
    struct loop_timer timer;
    struct policy
        policy; /* of the last attempt, like the fields below it: the file may change meanwhile */
    struct messages_format format;
    bool sent_key;
    char *token; /* NULL without OAuth2 */
    struct oauth_waiter token_waiter;
    bool
        token_rejected; /* the last attempt got a 401, and the token was replaced for that reason */
    struct outcome_call state;
    char last_failure[OUTCOME_MESSAGE_BYTES]; /* under this claim or an earlier one */
    uint32_t attempts;                        /* under this claim */
    struct outside_report report;
    uint8_t *response;
    size_t response_bytes;
    uint32_t stored_bytes; /* of a long response: the nodes have so much */
    uint64_t checksum;     /* of it; 0: not computed yet */
    bool waits_for_room;   /* in the state, for it */
};

struct outside {
    struct loop *loop;
    struct http_client *http;
    struct nodes *nodes;
    struct services *services; /* NULL: none is listed */
    struct catalog *checked;   /* the catalog that `services` was last compared with */
    char file[SERVICES_PATH_BYTES];
    uint64_t number; /* identifies this gateway to the nodes */
    uint64_t other_descriptors;
    bool draining;
    uint64_t withdrawn_by_ns; /* until when a stopping gateway waits to withdraw its offers */
    struct loop_timer look_timer, renew_timer, tick_timer, batch_timer;

    SLIST_HEAD(, outside_queue) queues;
    bool scanning;        /* a Waiting for the idle services is in flight */
    uint64_t scanned_ns;  /* when it was sent */
    uint64_t active_ns;   /* when there last was a reason to expect new calls */
    uint32_t claim_count; /* in flight, for new calls */

    LIST_HEAD(outside_calls, outside_call) calls;
    struct outside_calls buckets[1 << OUTSIDE_BUCKET_BITS]; /* by id */
    uint64_t lease_ns;                                      /* the length of a lease */
    uint64_t leased_ns;                                     /* no call's lease began earlier */
    uint64_t renewing_ns;   /* what `leased_ns` becomes if the renewals in flight succeed */
    uint64_t lapsed_ns;     /* when a lease was last found overdue */
    uint32_t renewal_count; /* in flight */
    bool renewal_failed;

    TAILQ_HEAD(, outside_call) reports; /* waiting to be sent */
    uint32_t report_count;              /* in flight */

    uint32_t idempotency_span_s;       /* the cluster's */
    char untaken[SERVICES_NAME_BYTES]; /* a service whose calls no gateway claims */
    struct {
        _Atomic uint64_t calls, attempts, answered, not_done, unknown, held, late, services, away;
    } counts;
};

/* Sets one of the timers of `o`, unless it is due sooner. Steady traffic thus cannot keep postponing it. */
static inline void outside_run_within(struct outside *o, struct loop_timer *timer, uint64_t ms,
                                      loop_timer_handler handler) {
    if (!timer->set || timer->due_ns > loop_now_ns(o->loop) + ms * OUTSIDE_NS_PER_MS)
        loop_timer_set(o->loop, timer, ms, handler, o);
}

static inline uint64_t outside_now_ms(const struct outside *o) {
    return loop_now_ns(o->loop) / OUTSIDE_NS_PER_MS;
}

/* Returns the logical time from which the service may have seen the call's key. A first claim that precedes the
 * call has the time of a gateway's clock. */
static inline uint64_t outside_first_attempt_us(const struct outside_call *call) {
    const Maroon__V1__Ask *external = call->external;
    return external->first_claimed_us > external->begun_us ? external->first_claimed_us
                                                           : external->begun_us;
}

/* ---- attempts.c ---- */

/* Starts work on a call whose lease began at `claimed_ns` or later, or returns it unless the service
 * `has_room`. `external` is the response of Asked, or NULL if that is still to be read. */
void outside_call_begin(struct outside_queue *queue, uint64_t id, uint64_t claimed_ns,
                        bool has_room, const struct mrn_gateway_answer *external);
void outside_call_set_stage(struct outside_call *call, enum outside_stage stage);
/* Cancels whatever the call is waiting for. */
void outside_call_abort(struct outside_call *call);
/* Frees the call without a report. */
void outside_call_end(struct outside_call *call);

/* ---- requests.c ---- */

struct outside_request {
    const char *verb; /* NULL: POST */
    char *url, *body;
    size_t body_bytes;
    char *field_headers;    /* NULL, or as in struct rest_request */
    const char *headers[3]; /* those of the protocol */
    size_t header_count;
    char timeout[48], action[64]; /* among `headers` */
};

/* Returns MRN_ERR_NOT_FOUND if no known type encodes the request, MRN_ERR_INVALID if its route cannot
 * carry its values, or MRN_ERR_NO_MEMORY. */
int outside_request_make(const struct outside_call *call, const struct services_entry *service,
                         struct outside_request *ret_request, char ret_error[TRANSCODE_TEXT_BYTES]);
/* Sets `call->http`. Errors are those of http_client_call. */
int outside_request_send(struct outside_call *call, const struct services_entry *service,
                         const struct outside_request *request,
                         void (*done)(void *context, const struct http_answer *answer));
/* Sends the probe for an action's request, and sets `call->worker_probe`. Errors as above. */
int outside_request_probe(struct outside_call *call, const struct services_entry *service,
                          const struct outside_request *request,
                          void (*done)(void *context, const struct http_answer *answer));
/* Exports the span of the attempt that outside_request_send has started, if there is one. */
void outside_request_end_span(struct outside_call *call, uint32_t code, long status);
void outside_request_free(struct outside_request *request);

/* ---- reports.c ---- */

/* Returns the hold that the message of a claimed call records. */
enum outcome_hold outside_hold_of(const Maroon__V1__Ask *external);
/* Reports an action until the nodes have it, and then ends the call. `verdict` is that of the last
 * attempt, or NULL if the action comes from outcome_before_attempt. SEND and RETURN leave the call with the nodes
 * for `retry_after_ms`. */
void outside_call_report(struct outside_call *call, enum outcome_action action,
                         const struct outcome_verdict *verdict, uint64_t retry_after_ms);
/* Aborts an undecided call and returns it to the nodes, so that no gateway waits for its lease. Like
 * the function above, it ends the call only later. */
void outside_call_give_back(struct outside_call *call);

/* ---- claims.c ---- */

/* Returns the queue, which is created at first. NULL: no memory. */
struct outside_queue *outside_queue_of(struct outside *o, const char *service,
                                       uint32_t destination);
/* Returns how many calls count against the service's limit, and that limit. */
uint32_t outside_queue_calls(const struct outside_queue *queue);
uint32_t outside_queue_limit(const struct outside_queue *queue);
/* Returns how many more calls the service may have, and how many of them to ask for now. */
uint32_t outside_queue_room(const struct outside_queue *queue);
uint32_t outside_queue_claimable(const struct outside_queue *queue);
/* Returns for how long the service has had a backlog. */
uint64_t outside_queue_backlog_s(const struct outside_queue *queue);
/* Looks for waiting calls soon, and from then on periodically. */
void outside_claims_look(struct outside *o);
/* The same when new calls are likely, so it looks often for a while. `context` is the struct outside. */
void outside_claims_wake(void *context);

/* ---- destinations.c ---- */

/* Creates the queues of the listed services that go to partitions. False: memory was short. */
bool outside_destinations_add(struct outside *o, const struct catalog *catalog);
/* Replaces "{partition}" in the first `base_bytes` of `url`, which are the service's url. Without a
 * destination, the number is the cluster's own. */
void outside_destination_fill(char *url, size_t base_bytes, uint32_t destination);
/* Adds the header Prefer to a request for a partition. Returns 0 or MRN_ERR_NO_MEMORY. */
int outside_destination_add_preferences(const struct outside_call *call,
                                        struct outside_request *request);
/* Lowers the call's `retry-for-s`, so that no retry arrives after a partition has forgotten the key. */
void outside_destination_limit_retries(struct outside_call *call,
                                       const struct services_entry *service);

/* ---- offers.c ---- */

bool outside_offer_wanted(const struct outside_queue *queue);
/* Returns the end of the offer, which the caller is about to send to the nodes. */
uint32_t outside_offer_update(struct outside_queue *queue);
/* Returns whether leases were missed, or the offer must be withdrawn. */
bool outside_offer_needs_claim(const struct outside_queue *queue);
/* Returns whether the nodes would send a new call that the gateway has room for. */
bool outside_offer_stands(const struct outside_queue *queue);
/* The same for all listed services. */
bool outside_offers_stand(const struct outside *o);
/* Returns whether the nodes may have any offer of this gateway. */
bool outside_offers_remain(const struct outside *o);
/* Looks for missed leases. */
void outside_offers_compare(struct outside *o, const Maroon__V1__WaitingResponse *response);
/* Counts a lease as received. Returns false, and does nothing, unless it is the next one. */
bool outside_offer_accept(struct outside_queue *queue, uint32_t number);
/* The nodes_lease_callback; `context` is the struct outside. */
void outside_offers_take(void *context, const struct mrn_gateway_answer *a, uint64_t leased_ns);

/* ---- leases.c ---- */

/* Returns NULL unless this gateway has the call. */
struct outside_call *outside_leases_find(struct outside *o, uint64_t id);
/* The lease is renewed from now until outside_leases_remove. */
void outside_leases_add(struct outside_call *call);
void outside_leases_remove(struct outside_call *call);
/* Returns whether other gateways may have claimed some of this gateway's calls by now. */
bool outside_leases_overdue(const struct outside *o);
/* Returns whether the call has certainly been this gateway's ever since its claim. */
bool outside_call_is_leased(const struct outside_call *call);

#endif
