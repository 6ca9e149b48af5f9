#include "controlplane/failure_log.h"

#include <inttypes.h>
#include <time.h>

#include <maroon/code.h>

#include "common/clock.h"
#include "common/log.h"

#define POLL_MS 500
#define CLOCK_SKEW_US UINT64_C(2000000) /* logical time follows the leader's clock, not ours */

static void log_line(void *user, const struct app_log_line *line) {
    struct failure_log *log = user;
    const bool replayed = !line->read && line->time_us < log->replayed_below_us;
    if (line->kind == APP_LOG_WORK) {
        if (!replayed)
            mrn_log_warning("call_near_work_limit",
                            "method=%s call=%" PRIu64 " epoch=%" PRIu64 " suppressed=%" PRIu32
                            " message=%s",
                            mrn_log_quote(line->method), line->call_id, line->epoch,
                            line->suppressed, mrn_log_quote(line->text));
        return;
    }
    if (replayed) {
        log->replayed_count += 1 + (uint64_t)line->suppressed;
        return;
    }
    mrn_log_warning("call_failed",
                    "kind=%s method=%s call=%" PRIu64 " epoch=%" PRIu64
                    " code=%s suppressed=%" PRIu32 " message=%s",
                    app_log_kind_name(line->kind), mrn_log_quote(line->method), line->call_id,
                    line->epoch, mrn_code_text(line->code), line->suppressed,
                    mrn_log_quote(line->text));
}

static void summarize(struct failure_log *log) {
    if (log->replayed_count > 0)
        mrn_log_info("call_failures_replayed", "at_least=%" PRIu64 " see=\"maroonctl app logs\"",
                     log->replayed_count);
    log->replayed_count = 0;
}

/* It is only ever lowered, in case the node started with a clock that was ahead. */
static void limit_replays(struct failure_log *log) {
    uint64_t now_us = clock_read_us(CLOCK_REALTIME);
    uint64_t below_us = now_us > CLOCK_SKEW_US ? now_us - CLOCK_SKEW_US : 0;
    if (below_us < log->replayed_below_us)
        log->replayed_below_us = below_us;
}

static void poll_source(void *context) {
    struct failure_log *log = context;
    limit_replays(log);
    uint64_t replayed_before = log->replayed_count;
    (void)app_log_read(log->source, &log->cursor, log_line, log); /* retried at the next poll */
    if (log->replayed_count == replayed_before)
        summarize(log);
    loop_timer_set(log->loop, &log->timer, POLL_MS, poll_source, log);
}

void failure_log_start(struct failure_log *log, struct loop *loop, const struct app_log *source) {
    *log = (struct failure_log){.loop = loop, .source = source, .replayed_below_us = UINT64_MAX};
    limit_replays(log);
    loop_timer_set(loop, &log->timer, POLL_MS, poll_source, log);
}

void failure_log_stop(struct failure_log *log) {
    loop_timer_clear(log->loop, &log->timer);
    (void)app_log_read(log->source, &log->cursor, log_line, log);
    summarize(log);
}
