#include "gateway/outside/pace.h"

#include "common/mutant.h"
#include "proto/minmax.h"

#define CLAIM_MAX 100
#define STARVED_MAX 16 /* in one claim, so that a refusal can arrive before the next */
#define CLAIMED_MS 100 /* a request that begins this soon after a cut was claimed before it */
#define BACKOFF_MS 3000
#define OUTAGE_KEPT_MS 10000 /* after its next attempt was due, if there was no request to send */
#define IDLE_MS 60000        /* after which the limit starts over */
#define SAMPLES 16           /* in an average of response times */
#define CAUTIOUS_MS 60000    /* after a cut */
#define OVERLOADS_SHARE 10   /* a round tolerates this fraction of the limit, */
#define OVERLOADS_SPARE 3    /* and so many more, or chance would cut a low limit */

static uint32_t room_below(uint32_t limit, uint32_t used) {
    return limit > used ? limit - used : 0;
}

static void start_round(struct pace *pace) {
    pace->round_left = pace->limit;
    pace->overloads = 0;
}

static void start_over(struct pace *pace) {
    pace->limit = pace->least;
    pace->peak = 0;
    pace->cut_ms = 0;
    pace->hangs = false;
    start_round(pace);
}

void pace_set_bounds(struct pace *pace, uint32_t least, uint32_t ceiling) {
    if (pace->least == least && pace->ceiling == ceiling)
        return;
    pace->least = least;
    pace->ceiling = ceiling;
    start_over(pace);
}

static struct pace_method *method_of(struct pace *pace, uint32_t id) {
    struct pace_method *oldest = pace->methods;
    for (struct pace_method *m = pace->methods; m < pace->methods + pace->method_count; m++) {
        if (m->id == id)
            return m;
        if (m->used_ms < oldest->used_ms)
            oldest = m;
    }

    struct pace_method *fresh =
        pace->method_count < PACE_METHODS_MAX ? &pace->methods[pace->method_count++] : oldest;
    *fresh = (struct pace_method){.id = id};
    return fresh;
}

/* ---- claims ---- */

static bool has_outage(const struct pace_method *method, uint64_t now_ms) {
    return method->outage.probing && (now_ms < method->outage.probe_ms + OUTAGE_KEPT_MS ||
                                      now_ms < method->resumes_ms + OUTAGE_KEPT_MS);
}

uint32_t pace_outages(const struct pace *pace, uint64_t now_ms) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < pace->method_count; i++)
        count += has_outage(&pace->methods[i], now_ms);
    return count;
}

bool pace_is_at_ceiling(const struct pace *pace, uint32_t claimed) {
    return claimed >= pace->ceiling || pace->unrepeatable >= pace->least;
}

/* An outage keeps its one attempt beyond the limit, or hanging requests would keep it from ending. */
static uint32_t method_max(const struct pace_method *method, const struct pace_plan *plan,
                           uint64_t now_ms) {
    if (method->unrepeatable && plan->unrepeatable_max == 0)
        return 0;
    if (has_outage(method, now_ms))
        return now_ms >= method->outage.probe_ms;
    return plan->starved && now_ms < method->backs_off_until_ms ? 0 : CLAIM_MAX;
}

void pace_plan(const struct pace *pace, uint32_t claimed, uint32_t fetching, uint64_t now_ms,
               struct pace_plan *plan) {
    plan->starved = claimed >= pace->limit && !MUTANT(saga_line_starves);
    plan->max = plan->starved ? min_of(room_below(pace->ceiling, claimed), STARVED_MAX)
                              : min_of(room_below(pace->limit, claimed), CLAIM_MAX);
    plan->unrepeatable_max = room_below(pace->least, pace->unrepeatable + fetching);
    plan->line = pace->line ? pace->line : 1;

    plan->limit_count = 0;
    for (const struct pace_method *m = pace->methods; m < pace->methods + pace->method_count; m++) {
        const uint32_t max = method_max(m, plan, now_ms);
        if (max < CLAIM_MAX || (m->unrepeatable && pace->least < pace->ceiling))
            plan->limits[plan->limit_count++] = (struct pace_limit){
                .method = m->id, .max = max, .line = m->line, .unrepeatable = m->unrepeatable};
    }
}

void pace_claimed(struct pace *pace, const struct pace_limit *limit, uint64_t now_ms) {
    struct pace_method *method = method_of(pace, limit->method);
    method->line = limit->line;
    if (limit->taken == 0 || !method->outage.probing)
        return;

    /* An attempt's verdict replaces this time. */
    method->outage.probe_ms = now_ms + OUTCOME_OUTAGE_PAUSE_MAX_MS;
    if (now_ms < method->resumes_ms && method->resumes_ms < method->outage.probe_ms)
        method->outage.probe_ms = method->resumes_ms;
}

/* ---- attempts ---- */

bool pace_begin(struct pace *pace, uint32_t id, bool unrepeatable, uint64_t now_ms,
                struct pace_attempt *ret_attempt) {
    struct pace_method *method = method_of(pace, id);
    if (pace->sending == 0 && now_ms - pace->used_ms > IDLE_MS)
        start_over(pace);
    method->unrepeatable = unrepeatable;
    method->used_ms = pace->used_ms = now_ms;
    if (unrepeatable && pace->unrepeatable >= pace->least)
        return false;

    pace->unrepeatable += unrepeatable;
    if (++pace->sending > pace->peak)
        pace->peak = pace->sending;
    *ret_attempt =
        (struct pace_attempt){.method = id,
                              .unrepeatable = unrepeatable,
                              .crowded = pace->sending > pace->least && pace->least < pace->ceiling,
                              .begun_ms = now_ms};
    return true;
}

bool pace_is_paused(struct pace *pace, const struct pace_attempt *attempt, uint64_t now_ms) {
    const struct pace_method *method = method_of(pace, attempt->method);
    return method->outage.probing && now_ms < method->resumes_ms;
}

void pace_abandon(struct pace *pace, const struct pace_attempt *attempt) {
    pace->sending--;
    pace->unrepeatable -= attempt->unrepeatable;
}

/* An attempt that began before the last cut says nothing about the new limit. */
static bool is_current(const struct pace *pace, const struct pace_attempt *attempt) {
    return pace->cut_ms == 0 || attempt->begun_ms > pace->cut_ms;
}

static bool is_cautious(const struct pace *pace, uint64_t now_ms) {
    return pace->cut_ms != 0 && now_ms - pace->cut_ms < CAUTIOUS_MS;
}

/* Slow requests give no feedback for a long time, so the limit cannot wait for their successes. */
void pace_tick(struct pace *pace, uint64_t now_ms) {
    if (pace->sending >= pace->limit && !pace->hangs && !is_cautious(pace, now_ms))
        pace->limit = min_of(pace->limit + pace->least, pace->ceiling);
}

/* A limit that is far from being used has not been tested, and does not grow. */
static void count_success(struct pace *pace, bool queuing, uint64_t now_ms) {
    const bool ends_round = pace->round_left <= 1;
    if (queuing && pace->limit < min_of(pace->ceiling, 2 * pace->peak) &&
        (ends_round || !is_cautious(pace, now_ms)))
        pace->limit++;
    if (ends_round)
        start_round(pace);
    else
        pace->round_left--;
}

/* A method that fails whatever the load lowers the limit only once, so it slows no other. */
static void count_overload(struct pace *pace, struct pace_method *method, uint64_t now_ms) {
    if (method->has_cut || ++pace->overloads <= pace->limit / OVERLOADS_SHARE + OVERLOADS_SPARE)
        return;

    method->has_cut = true;
    method->overloaded_ms = now_ms;
    if (pace->limit > pace->least) {
        pace->limit = pace->limit / 2 > pace->least ? pace->limit / 2 : pace->least;
        pace->peak = 0;
        pace->cut_ms = now_ms;
    }
    start_round(pace);
}

/* Returns whether the response was so slow that a higher limit would risk timeouts. Slowness alone
 * proves nothing, because one method may take seconds for one request and minutes for the next. */
static bool add_sample(struct pace_method *method, const struct policy *policy, bool crowded,
                       double took_ms) {
    const bool learns = method->samples < SAMPLES;
    method->samples += learns;
    if (learns || !crowded)
        method->usual_ms += (took_ms - method->usual_ms) / method->samples;
    return took_ms > 2 * method->usual_ms && 4 * took_ms > policy->timeout_ms;
}

/* `wait-for-s` ends the pause, as it ends the outage. */
static void pause_outage(struct pace_method *method, const struct policy *policy, uint64_t until_ms,
                         uint64_t now_ms) {
    const uint64_t end_ms = method->outage.since_ms + UINT64_C(1000) * policy->wait_for_s;
    method->resumes_ms = until_ms < end_ms ? until_ms : end_ms;
    if (method->resumes_ms > method->outage.probe_ms) /* see pace_is_paused */
        method->outage.probe_ms = now_ms;
}

void pace_end(struct pace *pace, const struct pace_attempt *attempt, const struct policy *policy,
              bool queuing, uint64_t now_ms, struct outcome_verdict *v) {
    struct pace_method *method = method_of(pace, attempt->method);
    pace_abandon(pace, attempt);
    pace->used_ms = now_ms;
    pace->hangs = v->timed_out;

    const bool served = v->class == OUTCOME_SUCCESS || v->class == OUTCOME_REFUSED;
    bool overloaded = v->throttled || v->timed_out;
    if (served) {
        method->has_cut = false;
        method->overloaded_ms = 0;
        overloaded =
            add_sample(method, policy, attempt->crowded, (double)(now_ms - attempt->begun_ms));
    } else if (overloaded && method->overloaded_ms == 0)
        method->overloaded_ms = now_ms;

    if (overloaded && is_current(pace, attempt))
        count_overload(pace, method, now_ms);
    else if (served && is_current(pace, attempt))
        count_success(pace, queuing, now_ms);

    if (v->throttled)
        method->backs_off_until_ms = now_ms + BACKOFF_MS;
    v->excused =
        v->throttled && attempt->crowded && attempt->begun_ms <= method->overloaded_ms + CLAIMED_MS;
    if (v->excused)
        return;

    /* An outage would stop every key. A throttled key needs none, because its queue limits it. */
    const bool serves_others = v->outdated || v->of_key;
    outcome_outage_add(&method->outage, policy, serves_others ? OUTCOME_TURNED_AWAY : v->class,
                       now_ms);

    if (!method->outage.probing)
        return;
    pause_outage(method, policy, now_ms + v->retry_after_ms, now_ms);

    /* While one request waits out a pause, the nodes know that some gateway calls the service. */
    if (now_ms + v->retry_after_ms < method->outage.probe_ms)
        v->retry_after_ms = method->outage.probe_ms - now_ms;
}
