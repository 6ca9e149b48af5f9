/* pace: how many requests a gateway sends to one service at once, and of which methods
 * (docs/reference/external-calls.md#concurrency).
 *
 *   pace_plan --Claim--> pace_claimed --for each request--> pace_begin --attempt--> pace_end
 *
 * The limit starts at `least`. While requests queue, it grows by one with each success, and by `least`
 * each second. A round is as many successes as the limit was at its start. If a tenth as many attempts
 * show overload within one round, the limit halves, and for a minute grows by only one each round.
 * An outage slows only its method, which gets one request at a time.
 *
 * Purity: memory only. Times are milliseconds of any monotonic clock.
 * Threads: one at a time. Ownership: a struct pace starts zeroed, and owns no memory. */
#ifndef MAROON_OUTSIDE_PACE_H
#define MAROON_OUTSIDE_PACE_H

#include "gateway/outside/outcome.h"

#define PACE_LEAST 16 /* unless `at-once` is set; also the ceiling of unrepeatable requests */
#define PACE_CEILING 1024
#define PACE_METHODS_MAX 64 /* a further method replaces the one that was used longest ago */

struct pace_method {
    uint32_t id;   /* wire_name_id of its name */
    uint32_t line; /* MethodLimit.line */
    bool unrepeatable;
    bool has_cut;           /* it has lowered the limit, and has not succeeded since */
    uint64_t overloaded_ms; /* its first overload since its last success, or its cut; 0: none */
    uint64_t used_ms;
    uint64_t backs_off_until_ms;
    struct outcome_outage outage;
    uint64_t resumes_ms; /* the end of the last Retry-After in its outage */
    uint32_t samples;
    double usual_ms; /* its response time under light load */
};

struct pace {
    uint32_t least, limit, ceiling;
    uint32_t sending, unrepeatable; /* attempts in flight */
    uint32_t peak;                  /* of `sending`, since the limit was last lowered */
    uint32_t round_left, overloads; /* successes until the round ends, and overloads in it */
    bool hangs;                     /* the last attempt that ended has timed out */
    uint64_t used_ms, cut_ms;       /* cut_ms is 0 until the first cut */
    uint32_t line;                  /* ClaimRequest.line */
    uint32_t method_count;
    struct pace_method methods[PACE_METHODS_MAX];
};

/* A configured `at-once` is both bounds. */
void pace_set_bounds(struct pace *pace, uint32_t least, uint32_t ceiling);
/* Call each second while requests wait at the nodes. */
void pace_tick(struct pace *pace, uint64_t now_ms);

/* ---- claims ---- */

struct pace_limit { /* a MethodLimit */
    uint32_t method, max, line, taken;
    bool unrepeatable;
};

struct pace_plan { /* the fields of a ClaimRequest; there is nothing to claim if `max` is 0 */
    uint32_t max, unrepeatable_max, line;
    bool starved;
    uint32_t limit_count;
    struct pace_limit limits[PACE_METHODS_MAX];
};

/* The gateway has `claimed` requests, of which `fetching` have not reached pace_begin. */
void pace_plan(const struct pace *pace, uint32_t claimed, uint32_t fetching, uint64_t now_ms,
               struct pace_plan *ret_plan);
/* Takes one of ClaimResponse.limits. The caller copies ClaimResponse.line to `pace->line`. */
void pace_claimed(struct pace *pace, const struct pace_limit *limit, uint64_t now_ms);

/* Returns how many methods have an outage. An offer cannot leave them out. */
uint32_t pace_outages(const struct pace *pace, uint64_t now_ms);
/* Whether a ceiling stops further requests. */
bool pace_is_at_ceiling(const struct pace *pace, uint32_t claimed);

/* ---- attempts ---- */

struct pace_attempt {
    uint32_t method;
    bool unrepeatable;
    bool crowded; /* it exceeds `least` */
    uint64_t begun_ms;
};

/* Returns false if the request must go back to the nodes unsent, as OUTCOME_LEFT. */
bool pace_begin(struct pace *pace, uint32_t method, bool unrepeatable, uint64_t now_ms,
                struct pace_attempt *ret_attempt);
/* Whether the service has asked for a pause in this method's outage. The request must then go back to the
 * nodes unsent. Claims continue, or the nodes would report that no gateway calls the service. */
bool pace_is_paused(struct pace *pace, const struct pace_attempt *attempt, uint64_t now_ms);
/* Ends an attempt that has no verdict. */
void pace_abandon(struct pace *pace, const struct pace_attempt *attempt);
/* Call before outcome_after_attempt. `queuing`: requests wait at the nodes. Sets `verdict->excused`, and during
 * an outage raises `verdict->retry_after_ms`. */
void pace_end(struct pace *pace, const struct pace_attempt *attempt, const struct policy *policy,
              bool queuing, uint64_t now_ms, struct outcome_verdict *verdict);

#endif
