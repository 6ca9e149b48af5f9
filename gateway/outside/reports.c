/* Tasks/Answer: tells the nodes how an external call ended at this gateway. */
#include "gateway/outside/internal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "common/text.h"
#include "proto/parts.h"
#include <maroon/code.h>

/* The nodes store these prefixes, and gateways of other releases read them. */
#define HELD "unusable: "
#define HELD_IN_DOUBT HELD "outcome unknown"

#define NO_ROOM_PAUSE_MS 1000
#define BATCH_MS 1
/* In flight. Renewals of leases queue behind reports, so a burst of responses must not delay them for long. */
#define REPORTS_MAX 256

static_assert((int)OUTCOME_WIRE_CRASHED == MAROON__V1__OUTCOME__OUTCOME_CRASHED, "the same enum");

static void resend_report(void *context);
static void flush_reports(void *context);

static bool starts_with(const char *text, const char *prefix) {
    return !strncmp(text, prefix, strlen(prefix));
}

enum outcome_hold outside_hold_of(const Maroon__V1__Ask *external) {
    if (!starts_with(external->message, HELD))
        return OUTCOME_NOT_HELD;
    return starts_with(external->message, HELD_IN_DOUBT) ? OUTCOME_HELD_IN_DOUBT
                                                         : OUTCOME_HELD_UNUSABLE;
}

/* ---- filling in the report ---- */

static void describe(struct outside_call *call, Maroon__V1__Outcome outcome, uint32_t code,
                     const char *prefix, const char *message) {
    struct outside_report *report = &call->report;
    *report = (struct outside_report){.outcome = outcome, .code = code};
    snprintf(report->message, sizeof report->message, "%s%s", prefix, message);
    if (code == MRN_CODE_OK)
        return;
    free(call->response);
    call->response = NULL;
    call->response_bytes = 0;
}

/* A service's own message must not pass for a hold: `on-unusable = empty` would report success. */
static void describe_retry(struct outside_call *call, Maroon__V1__Outcome outcome,
                           const struct outcome_verdict *v) {
    describe(call, outcome, v->code, starts_with(v->message, HELD) ? "the service reported " : "",
             v->message);
}

static void describe_hold(struct outside_call *call, const char *prefix, const char *message) {
    describe(call, MAROON__V1__OUTCOME__OUTCOME_UNKNOWN, MRN_CODE_UNKNOWN, prefix, message);
    call->report.held = true;
    mrn_log_warning("outside_held",
                    "service=%s method=%s call=%" PRIu64
                    " key=%s why=%s do=\"see maroonctl task show %" PRIu64 "\"",
                    call->queue->name, call->external->method, call->external->task,
                    call->external->key, mrn_log_quote(call->report.message), call->external->task);
}

/* ---- sending it ---- */

static void count_end(const struct outside_call *call) {
    struct outside *o = call->of;
    Maroon__V1__Outcome outcome = call->report.outcome;
    if (call->report.held)
        atomic_fetch_add(&o->counts.held, 1);
    else if (outcome == MAROON__V1__OUTCOME__OUTCOME_ANSWERED)
        atomic_fetch_add(&o->counts.answered, 1);
    else if (outcome == MAROON__V1__OUTCOME__OUTCOME_NOT_DONE ||
             outcome == MAROON__V1__OUTCOME__OUTCOME_FAULT)
        atomic_fetch_add(&o->counts.not_done, 1);
    else if (outcome != MAROON__V1__OUTCOME__OUTCOME_LEFT)
        atomic_fetch_add(&o->counts.unknown, 1);
}

/* Another gateway's report counted, or the call ended without one. */
static void count_late(const struct outside_call *call) {
    atomic_fetch_add(&call->of->counts.late, 1);
    mrn_log_warning("outside_late",
                    "service=%s method=%s call=%" PRIu64
                    " key=%s answer=%s do=\"maroonctl task show %" PRIu64
                    " reports whether the call continued without it\"",
                    call->external->service, call->external->method, call->external->task,
                    call->external->key, mrn_code_text(call->report.code), call->external->task);
}

/* A response that the nodes refuse is held. An error that they refuse leaves the call in doubt, so
 * that a retry fetches it again: held as unusable, it could be released as a success. */
static void on_refused(struct outside_call *call, const char *why) {
    struct outside_report *report = &call->report;
    mrn_log_warning("outside_answer_refused", "call=%" PRIu64 " service=%s why=%s",
                    call->external ? call->external->task : 0, call->queue->name,
                    mrn_log_quote(why));
    if (report->outcome != MAROON__V1__OUTCOME__OUTCOME_ANSWERED) {
        outside_call_end(call); /* its lease expires */
        return;
    }
    if (report->code == MRN_CODE_OK)
        describe_hold(call, HELD "the nodes refused the response: ", why);
    else
        describe(call, MAROON__V1__OUTCOME__OUTCOME_UNKNOWN, MRN_CODE_UNKNOWN,
                 "the nodes refused the service's error: ", why);
    resend_report(call);
}

/* The gateway keeps the response and the claim until the state has room, so that the service is not
 * called again. */
static void send_next_part(struct outside_call *call, const Maroon__V1__AnswerResponse *response) {
    call->stored_bytes = response->stored_bytes < call->response_bytes ? response->stored_bytes : 0;
    if (response->no_room && !call->waits_for_room)
        mrn_log_warning("outside_no_room",
                        "service=%s method=%s call=%" PRIu64
                        " bytes=%zu do=\"delete rows, or raise state-bytes\"",
                        call->external->service, call->external->method, call->external->task,
                        call->response_bytes);
    call->waits_for_room |= response->no_room;
    if (response->no_room)
        loop_timer_set(call->of->loop, &call->timer, NO_ROOM_PAUSE_MS, resend_report, call);
    else
        resend_report(call);
}

static void take_response(struct outside_call *call, const struct mrn_gateway_answer *a) {
    if (a->error || a->code == UINT32_MAX || (a->code == MRN_CODE_UNKNOWN && !a->epoch_seq)) {
        call->report.again = true; /* the nodes accept only one copy */
        loop_timer_set(call->of->loop, &call->timer, OUTSIDE_RESEND_MS, resend_report, call);
        return;
    }
    if (a->code) {
        char why[200];
        snprintf(why, sizeof why, "%.*s", (int)a->length_bytes, (const char *)a->bytes);
        on_refused(call, text_clean_string(why));
        return;
    }
    Maroon__V1__AnswerResponse *response =
        maroon__v1__answer_response__unpack(NULL, a->length_bytes, a->bytes);
    bool incomplete = response && response->incomplete;
    if (incomplete)
        send_next_part(call, response);
    else if (response && response->late)
        count_late(call);
    else
        count_end(call);
    if (response)
        maroon__v1__answer_response__free_unpacked(response, NULL);
    if (!incomplete)
        outside_call_end(call);
}

static void on_reported(void *context, const struct mrn_gateway_answer *a) {
    struct outside_call *call = context;
    struct outside *o = call->of;
    call->question = NULL;
    outside_call_set_stage(call, OUTSIDE_DECIDED);
    if (o->report_count-- == REPORTS_MAX)
        outside_run_within(o, &o->batch_timer, 0, flush_reports);
    take_response(call, a);
}

static void select_part(struct outside_call *call, uint32_t part_bytes,
                        Maroon__V1__AnswerRequest *request) {
    size_t left_bytes = call->response_bytes - call->stored_bytes;
    if (!call->checksum)
        call->checksum = parts_checksum(call->response, call->response_bytes);
    request->total_bytes = (uint32_t)call->response_bytes;
    request->offset_bytes = call->stored_bytes;
    request->checksum = call->checksum;
    request->response.data = call->response + call->stored_bytes;
    request->response.len = left_bytes < part_bytes ? left_bytes : part_bytes;
}

static struct nodes_question *submit(struct outside_call *call) {
    struct outside_report *report = &call->report;
    Maroon__V1__AnswerRequest request = MAROON__V1__ANSWER_REQUEST__INIT;
    /* The nodes take these outcomes as proof that this claim had no effect. */
    assert(!call->state.may_be_done || (report->outcome != MAROON__V1__OUTCOME__OUTCOME_NOT_DONE &&
                                        report->outcome != MAROON__V1__OUTCOME__OUTCOME_FAULT &&
                                        report->outcome != MAROON__V1__OUTCOME__OUTCOME_LEFT));
    request.ask = call->id;
    request.gateway = call->of->number;
    request.outcome = report->outcome;
    request.code = report->code;
    request.message = report->message;
    request.response.data = call->response;
    request.response.len = call->response_bytes;
    uint32_t part_bytes = nodes_limits(call->of->nodes).part_bytes;
    if (call->response_bytes > part_bytes)
        select_part(call, part_bytes, &request);
    request.task = call->external ? call->external->task : 0;
    request.again = report->again || call->state.reads; /* a read that timed out is not late */
    request.offer_end = outside_offer_update(call->queue);
    request.retry_after_us = report->retry_after_ms * 1000;
    request.attempts = call->attempts;
    return nodes_call(call->of->nodes, "Answer", &request, on_reported, call);
}

/* Whether the report ends the claim, and the next Claim cannot return the same call. */
static bool settles(const struct outside_call *call) {
    return call->report.outcome == MAROON__V1__OUTCOME__OUTCOME_ANSWERED
               ? call->response_bytes <= nodes_limits(call->of->nodes).part_bytes
               : call->report.retry_after_ms > 0;
}

static void send_report(struct outside_call *call) {
    struct outside *o = call->of;
    assert(!call->http && !call->question); /* no attempt or earlier report is in flight */
    if (call->response_bytes > nodes_limits(o->nodes).response_bytes) {
        on_refused(call, "max-transaction-bytes was lowered");
        return;
    }
    if (settles(call))
        outside_call_set_stage(call, OUTSIDE_SETTLING);
    call->question = submit(call);
    if (!call->question) {
        outside_call_set_stage(call, OUTSIDE_DECIDED);
        loop_timer_set(o->loop, &call->timer, OUTSIDE_RESEND_MS, resend_report, call);
        return;
    }
    o->report_count++;
    if (call->stage == OUTSIDE_SETTLING && call->queue->waiting)
        outside_claims_wake(o);
}

/* ---- the queue of reports ---- */

static void flush_reports(void *context) {
    struct outside *o = context;
    while (!TAILQ_EMPTY(&o->reports) && o->report_count < REPORTS_MAX) {
        struct outside_call *call = TAILQ_FIRST(&o->reports);
        TAILQ_REMOVE(&o->reports, call, report_link);
        send_report(call);
    }
}

/* It goes first, so that few long responses are partly stored at any time. */
static void resend_report(void *context) {
    struct outside_call *call = context;
    struct outside *o = call->of;
    TAILQ_INSERT_HEAD(&o->reports, call, report_link);
    outside_run_within(o, &o->batch_timer, 0, flush_reports);
}

/* Reports that are sent one by one each cost an epoch, and a disk sync on every node. While calls
 * are queuing, a report therefore waits briefly for those of the service's other calls in flight. */
static void queue_report(struct outside_call *call) {
    struct outside *o = call->of;
    const struct outside_queue *queue = call->queue;
    assert(call->stage < OUTSIDE_DECIDED);
    outside_call_set_stage(call, OUTSIDE_DECIDED);
    TAILQ_INSERT_TAIL(&o->reports, call, report_link);
    bool waits =
        queue->waiting && (queue->calls[OUTSIDE_FETCHING] || queue->calls[OUTSIDE_SENDING]);
    outside_run_within(o, &o->batch_timer, waits ? BATCH_MS : 0, flush_reports);
}

/* ---- the interface ---- */

void outside_call_report(struct outside_call *call, enum outcome_action action,
                         const struct outcome_verdict *v, uint64_t retry_after_ms) {
    const Maroon__V1__Outcome outcome =
        (Maroon__V1__Outcome)outcome_to_wire(&call->state, action, v);
    const char *last = *call->last_failure ? call->last_failure : "no result was recorded";
    switch (action) {
    case OUTCOME_DELIVER: describe(call, outcome, v->code, "", v->message); break;
    case OUTCOME_DELIVER_EMPTY: describe(call, outcome, MRN_CODE_OK, "", ""); break;
    case OUTCOME_SEND:
    case OUTCOME_RETURN:
    case OUTCOME_FAIL_IF_UNSENT: describe_retry(call, outcome, v); break;
    case OUTCOME_HOLD_UNUSABLE: describe_hold(call, HELD, last); break;
    case OUTCOME_HOLD_EXPIRED:
        describe_hold(call, HELD_IN_DOUBT " for longer than retry-for-s; last attempt: ", last);
        break;
    case OUTCOME_HOLD_KEYLESS:
        describe_hold(call,
                      call->messages.action
                          ? HELD_IN_DOUBT ", and the action is not IDEMPOTENT; last attempt: "
                          : HELD_IN_DOUBT ", and idempotency-header is none; last attempt: ",
                      last);
        break;
    case OUTCOME_HOLD_UNKNOWABLE: describe_hold(call, HELD_IN_DOUBT ": ", last); break;
    case OUTCOME_KEEP_HELD: describe_hold(call, "", call->external->message); break;
    }
    call->report.retry_after_ms = retry_after_ms;
    queue_report(call);
}

void outside_call_give_back(struct outside_call *call) {
    call->state.may_be_done |= call->http && !call->state.reads;
    outside_call_abort(call);
    if (call->state.may_be_done)
        describe(call, MAROON__V1__OUTCOME__OUTCOME_UNKNOWN, MRN_CODE_UNAVAILABLE, "",
                 "the gateway stopped working on the call");
    else
        describe(call, MAROON__V1__OUTCOME__OUTCOME_LEFT, MRN_CODE_UNAVAILABLE, "", "");
    queue_report(call);
}
