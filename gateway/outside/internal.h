/* Shared by outside.c (which calls this gateway has claimed), attempts.c (one call, from its claim to
 * its last attempt), requests.c (the HTTP request of an attempt) and reports.c (what the nodes are told).
 *
 * Threads: the loop's, except for `counts`. */
#ifndef MAROON_OUTSIDE_INTERNAL_H
#define MAROON_OUTSIDE_INTERNAL_H

#include <stdatomic.h>

#include "common/http/http_client.h"
#include "common/loop.h"
#include "gateway/outside/judge.h"
#include "gateway/outside/messages.h"
#include "gateway/outside/nodes.h"
#include "gateway/outside/oauth.h"
#include "gateway/outside/outside.h"
#include "gateway/outside/services.h"
#include "proto/tasks.pb-c.h"

#define OUTSIDE_CALLS_MAX 100 /* in flight; as many as a ClaimRequest can name */
#define OUTSIDE_RESEND_MS 100 /* after a node failed to respond */
/* Escapes, names and indentation make JSON many times longer than the message that it encodes. */
#define OUTSIDE_BODY_MAX_BYTES (UINT32_C(16) << 20)

struct outside_report { /* the fields of an AnswerRequest */
    Maroon__V1__Outcome outcome;
    uint32_t code;
    uint64_t retry_after_ms;
    bool held;
    bool again; /* it was sent before, and may have arrived */
    char message[JUDGE_MESSAGE_BYTES + 100];
};

struct outside_call {
    struct outside_call *next, *previous;
    struct outside *of;
    uint64_t id;
    Maroon__V1__Ask *ask;            /* NULL: not fetched yet */
    uint64_t fetched_us, fetched_ns; /* when it was, by the cluster's clock and by the loop's */
    struct messages messages;
    uint64_t lookup_ns;              /* when the first lookup of `messages` failed; 0: none has */
    struct nodes_question *question; /* in flight */
    struct http_call *http;          /* in flight */
    struct loop_timer timer;
    struct policy
        policy; /* of the last attempt, like the fields below it: the file may change meanwhile */
    struct messages_format format;
    bool sent_key;
    char *token; /* NULL without OAuth2 */
    struct oauth_waiter token_waiter;
    bool
        token_rejected; /* the last attempt got a 401, and the token was replaced for that reason */
    struct judge_call state;
    char last_failure[JUDGE_MESSAGE_BYTES]; /* under this claim or an earlier one */
    uint32_t attempts;                      /* under this claim */
    bool may_be_done;                       /* by an attempt under this claim */
    bool decided;  /* `report` and `response` are being sent to the nodes */
    bool batched;  /* decided, but waiting for outside_reports_flush */
    bool settling; /* the whole result is in flight to the nodes, ahead of any later claim */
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
    struct outside_call *calls;
    uint32_t call_count;
    struct loop_timer look_timer, renew_timer, file_timer, batch_timer;
    struct nodes_question *asks; /* Waiting or Claim, in flight */
    uint64_t lease_us, active_ns;
    uint64_t asked_ns, claimed_ns; /* when the last Claim was sent, and the last successful one */
    uint32_t asked_for;            /* by the last claim */
    uint64_t backlog;              /* calls that Waiting reported, less those claimed since */
    uint32_t pause_ms;             /* after claims that returned nothing */
    bool short_of_room;            /* the last claim was filled, so more calls may be waiting */
    bool woken;                    /* there was a reason to look while `asks` was in flight */
    bool nodes_track_doubt;        /* the cluster's level reports every call that is in doubt */
    char untaken[SERVICES_NAME_BYTES]; /* a service whose calls no gateway claims */
    struct {
        _Atomic uint64_t calls, attempts, answered, not_done, unknown, held, late, services, away;
    } counts;
};

/* ---- attempts.c ---- */

/* Starts work on a call that this gateway has claimed. */
void outside_call_begin(struct outside *o, uint64_t id);
/* Frees the call without a report. */
void outside_call_end(struct outside_call *call);

/* ---- requests.c ---- */

struct outside_request {
    const char *verb; /* NULL: POST */
    char *url, *body;
    size_t body_bytes;
    const char *headers[3]; /* those of the protocol */
    size_t header_count;
    char timeout[48]; /* one of `headers` */
};

/* Returns MRN_ERR_NOT_FOUND if no known type encodes the request, MRN_ERR_INVALID if its route cannot
 * carry its values, or MRN_ERR_NO_MEMORY. */
int outside_request_make(const struct outside_call *call, const struct services_entry *service,
                         struct outside_request *ret_request, char ret_error[TRANSCODE_TEXT_BYTES]);
/* Sets `call->http`. Errors are those of http_client_call. */
int outside_request_send(struct outside_call *call, const struct services_entry *service,
                         const struct outside_request *request,
                         void (*done)(void *context, const struct http_answer *answer));
void outside_request_free(struct outside_request *request);

/* ---- reports.c ---- */

/* Returns the hold that the message of a claimed call records. */
enum judge_hold outside_hold_of(const Maroon__V1__Ask *ask);
/* Reports an action other than JUDGE_SEND until the nodes have it, and then ends the call. `verdict`
 * is that of the last attempt, or NULL if the action comes from judge_before. */
void outside_call_report(struct outside_call *call, enum judge_action action,
                         const struct judge_verdict *verdict);
/* Sends the reports that wait for others to join them. `context` is the struct outside. */
void outside_reports_flush(void *context);
/* Returns the call to the nodes for the length of a pause. Needs `nodes_track_doubt`. */
void outside_call_postpone(struct outside_call *call, const struct judge_verdict *verdict);
/* Ends the call at once, and tries to spare the next gateway the wait for its lease. */
void outside_call_give_back(struct outside_call *call);

/* ---- outside.c ---- */

/* Returns whether calls of this service are safe only from level 8 on. */
bool outside_needs_level(const struct services_entry *service);
/* A call has started `settling`, which makes room for another. */
void outside_call_settling(struct outside *o);
/* There is room for another call, and the method that resumed may have made one. */
void outside_call_ended(struct outside *o);
/* Returns whether other gateways may have claimed this gateway's calls by now. */
bool outside_leases_expired(const struct outside *o);

#endif
