/* outcome: the outcome table of external calls (docs/reference/external-calls.md).
 *
 * Applications treat every error as "not done" and compensate, so a method may get an error only if
 * the service has certainly not done the work. A call is in doubt once an attempt has ended with an
 * unknown outcome.
 *
 *   outcome_before_attempt --send--> outcome_classify --class--> outcome_after_attempt
 *     --> retry, report or hold
 *
 * Purity: memory only.
 * Threads: any. */
#ifndef MAROON_OUTSIDE_OUTCOME_H
#define MAROON_OUTSIDE_OUTCOME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "gateway/outside/policy.h"

#define OUTCOME_MESSAGE_BYTES 512
#define OUTCOME_OUTAGE_PAUSE_MAX_MS 3000 /* between the attempts during an outage */

/* ---- one attempt ---- */

enum outcome_class {
    OUTCOME_UNKNOWN,     /* the service may have done the work */
    OUTCOME_SUCCESS,     /* it has done the work */
    OUTCOME_REFUSED,     /* it has refused the call, and would refuse every retry */
    OUTCOME_UNUSABLE,    /* it reports success, but the method cannot be given the response */
    OUTCOME_NOT_STARTED, /* this attempt did nothing, and a later one may succeed */
    OUTCOME_TURNED_AWAY, /* this attempt did nothing; that says nothing about earlier ones */
};

struct outcome_reply {
    int error; /* as in struct http_answer */
    long status;
    /* Content-Type, Content-Encoding, Retry-After, Date, Location, Maroon-Outcome and Maroon-Tx-Id.
     * NULL if absent. */
    const char *type, *encoding, *retry_after, *date, *location, *outcome, *transaction;
    const char *remaining, *reset; /* X-RateLimit-Remaining and X-RateLimit-Reset, or NULL */
    const char *replayed;          /* Idempotent-Replayed, or NULL */
    const char *body;
    size_t body_bytes;
    bool ended_by_close;     /* nothing but the end of the connection marked the end of the body */
    const char *text;        /* the HTTP client's description of `error` */
    const char *wanted_type; /* application/json or application/proto */
    uint32_t body_max_bytes; /* the limit behind MRN_ERR_TOO_LARGE */
    int64_t now_s;           /* Unix time, for a Retry-After date that comes without Date */
    bool rest;               /* the service has protocol = rest */
    bool unread;             /* the method has no use for the body of a success */
    bool raw;                /* the method takes a body of any type */
    bool conditional;        /* the request can have a header to which 304 is a success */
    bool keyless;            /* the request had no idempotency key */
    bool action;             /* the request went to a worker */
    bool partition;          /* the request went to a partition */
    bool has_queue_key;      /* as in Ask */
    bool withheld;           /* its body was never sent */
};

struct outcome_verdict {
    enum outcome_class class;
    uint32_t code;  /* enum mrn_code; OK only with SUCCESS */
    bool has_body;  /* SUCCESS: the body is the response; otherwise it is empty */
    bool outdated;  /* NOT_STARTED: the worker runs, but cannot serve this call */
    bool throttled; /* it has failed with 429 or 503 */
    bool of_key;    /* NOT_STARTED: the service is up, and may admit other queue keys */
    bool timed_out;
    bool may_be_resent;      /* NOT_STARTED: a proxy may have delivered the request before */
    bool crashed;            /* UNKNOWN: the connection to the worker broke during the attempt */
    bool unknowable;         /* UNKNOWN: no retry would reveal the outcome */
    bool unsendable;         /* TURNED_AWAY: the gateway cannot make this request */
    bool excused;            /* a raised limit got it throttled, so the attempt does not count */
    uint64_t retry_after_ms; /* 0 if the service asked for no delay */
    char message[OUTCOME_MESSAGE_BYTES]; /* printable UTF-8 */
};

/* Classifies an attempt. The caller still has to decode the body of a success, and turns the verdict
 * into UNUSABLE if that fails. */
void outcome_classify(const struct outcome_reply *reply, const struct policy *policy,
                      struct outcome_verdict *ret_verdict);

/* Classifies the reply to a probe. Returns true if a worker is ready; otherwise the verdict is
 * NOT_STARTED. */
bool outcome_classify_probe(const struct outcome_reply *reply, struct outcome_verdict *ret_verdict);

/* ---- the call ---- */

enum outcome_hold {
    OUTCOME_NOT_HELD,
    OUTCOME_HELD_UNUSABLE, /* the service reported success */
    OUTCOME_HELD_IN_DOUBT, /* nobody knows the outcome, and a retry could do the work twice */
};

struct outcome_call {
    uint64_t id;  /* seeds the jitter of its pauses */
    bool reads;   /* the method is NO_SIDE_EFFECTS, or a GET */
    bool keyless; /* a retry has no idempotency key, and is neither a PUT nor a DELETE */
    bool action;
    bool in_doubt;
    bool may_be_done;       /* by an attempt under this claim */
    enum outcome_hold held; /* as the nodes handed the call out */
    bool forced;            /* an operator has asked for one more attempt */
    uint32_t attempts;      /* made so far */
    uint64_t age_s;         /* since the service may have seen its key */
    uint64_t waited_s;      /* since the method made the call */
};

enum outcome_action {
    OUTCOME_SEND,          /* make an attempt; after another attempt, pause first */
    OUTCOME_DELIVER,       /* the method gets the verdict's response or error */
    OUTCOME_DELIVER_EMPTY, /* the method gets OK and an empty response */
    OUTCOME_FAIL_IF_UNSENT, /* it gets the error, unless the nodes know of another gateway's attempt */
    OUTCOME_RETURN,         /* the nodes hand the call out again later, in doubt */
    OUTCOME_HOLD_UNUSABLE,
    OUTCOME_HOLD_EXPIRED,    /* in doubt, and the service may have forgotten the key */
    OUTCOME_HOLD_KEYLESS,    /* in doubt, and the service cannot recognize a retry */
    OUTCOME_HOLD_UNKNOWABLE, /* the service has the key for another request, or has forgotten it */
    OUTCOME_KEEP_HELD,
};

/* Decides whether the next attempt may be made: SEND, DELIVER_EMPTY, or one of the holds. */
enum outcome_action outcome_before_attempt(const struct outcome_call *call,
                                           const struct policy *policy);

/* Decides what follows an attempt, which `call->attempts` already counts, and updates the call. */
enum outcome_action outcome_after_attempt(struct outcome_call *call, const struct policy *policy,
                                          enum outcome_class class);

/* Returns the pause that follows `attempts` attempts: exponential backoff, or a longer Retry-After. */
uint64_t outcome_pause_ms(const struct outcome_verdict *verdict, uint32_t attempts,
                          const struct policy *policy);

static inline bool outcome_is_unrepeatable(const struct outcome_call *call) {
    return call->keyless && !call->reads;
}

/* Whether a worker must answer a probe first. A proxy's 502 would leave a write in doubt, and use up
 * the attempts of a read. */
bool outcome_needs_probe(const struct outcome_call *call);

/* ---- the report ---- */

enum outcome_wire { /* enum Outcome of proto/tasks.proto */
                    OUTCOME_WIRE_UNKNOWN,
                    OUTCOME_WIRE_ANSWERED,
                    OUTCOME_WIRE_NOT_DONE,
                    OUTCOME_WIRE_LEFT,
                    OUTCOME_WIRE_FAULT,
                    OUTCOME_WIRE_CRASHED
};

struct outcome_report {
    enum outcome_action action;
    bool counts;        /* toward `attempts` */
    bool awaits_worker; /* the message starts with ACTIONS_NO_WORKER */
    uint64_t retry_after_ms;
};

/* Decides all that follows an attempt, which `call->attempts` already counts, and updates the call. */
struct outcome_report outcome_conclude(struct outcome_call *call, const struct policy *policy,
                                       const struct outcome_verdict *verdict);

/* Returns what the nodes are told; SEND returns the call to them. `verdict` may be NULL after
 * outcome_before_attempt. */
enum outcome_wire outcome_to_wire(const struct outcome_call *call, enum outcome_action action,
                                  const struct outcome_verdict *verdict);

/* ---- outages ---- */

/* A series of attempts that did not start. All zeros: the last attempt started. */
struct outcome_outage {
    uint64_t attempts, since_ms;
    bool probing;      /* calls stay at the nodes, except for one probe at a time */
    uint64_t probe_ms; /* the earliest time for the next probe */
};

/* Records an attempt. A few in a row that do not start begin the probing. It ends with any attempt that
 * starts, or after `wait-for-s`: from then on calls must use up their attempts, so that they can fail. */
void outcome_outage_add(struct outcome_outage *outage, const struct policy *policy,
                        enum outcome_class class, uint64_t now_ms);

#endif
