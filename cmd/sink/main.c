/* maroon-sink: runs sessions, and decides after each whether to retry, fail over or stop. */
#include <curl/curl.h>
#include <inttypes.h>
#include <jansson.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/buffer.h"
#include "common/clock.h"
#include "common/log.h"
#include "sink/memory.h"
#include "sink/session.h"
#include "sink/status.h"

#define BACKOFF_MIN_MS 100
#define BACKOFF_MAX_MS 5000
#define STANDBY_MS 1000

static volatile sig_atomic_t status_at_signal;

/* There is nothing to finish: PostgreSQL rolls the open transaction back. */
static void on_signal(int number) {
    (void)number;
    _exit(status_at_signal);
}

static void sleep_ms(uint64_t delay_ms) {
    struct timespec until = clock_deadline(delay_ms * 1000);
    clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &until, NULL);
}

static enum sink_exit needs_resync(const char *why, const char *alternative) {
    mrn_log_error("resync_needed", "why=%s do=\"%srun once with --resync to load all rows again\"",
                  mrn_log_quote(why), alternative);
    return SINK_EXIT_NEEDS_RESYNC;
}

static enum sink_exit run(const struct sink_options *options) {
    bool resync = options->resync, is_standby = false;
    size_t reader = 0, failed_count = 0, gone_count = 0; /* readers in a row */
    uint64_t backoff_ms = BACKOFF_MIN_MS;
    for (;;) {
        struct session_result result;
        session_run(options, options->readers[reader], resync, &result);
        if (result.progressed) {
            resync = false;
            failed_count = gone_count = 0;
            backoff_ms = BACKOFF_MIN_MS;
        }
        gone_count = result.end == SESSION_CURSOR_GONE ? gone_count + 1 : 0;
        switch (result.end) {
        case SESSION_CAUGHT_UP:
            mrn_log_info("caught_up", "epoch=%" PRIu64, (uint64_t)sink_status.epoch);
            return SINK_EXIT_OK;
        case SESSION_OTHER_TABLES: return needs_resync(result.error, "restore the option, or ");
        case SESSION_WRONG_NAMES:
            mrn_log_error("options_invalid", "why=%s do=\"correct the name in name_unmatched\"",
                          mrn_log_quote(result.error));
            return SINK_EXIT_USAGE;
        case SESSION_STANDSTILL: reader = (reader + 1) % options->reader_count; continue;
        case SESSION_CONFLICT:
            sink_status.conflicts++;
            if (!is_standby)
                mrn_log_info("second_sink", "why=%s", mrn_log_quote(result.error));
            is_standby = true;
            sleep_ms(STANDBY_MS);
            continue;
        case SESSION_POSTGRES_FAILED:
            sink_status.postgres_errors++;
            mrn_log_warning("postgres_failed", "why=%s", mrn_log_quote(result.error));
            if (options->once)
                return SINK_EXIT_FAILED;
            break;
        case SESSION_CURSOR_GONE:
        case SESSION_FEED_FAILED:
            sink_status.feed_errors++;
            mrn_log_warning("feed_failed", "reader=%s why=%s", options->readers[reader],
                            mrn_log_quote(result.error));
            /* A reader that does not respond may still have the cursor. */
            if (gone_count == options->reader_count)
                return needs_resync("no reader has the changes after the cursor: it is too old, "
                                    "or belongs to another cluster",
                                    "");
            reader = (reader + 1) % options->reader_count;
            if (++failed_count % options->reader_count != 0)
                continue;
            if (options->once)
                return SINK_EXIT_FAILED;
            break;
        }
        sleep_ms(backoff_ms);
        backoff_ms = 2 * backoff_ms < BACKOFF_MAX_MS ? 2 * backoff_ms : BACKOFF_MAX_MS;
    }
}

int main(int argc, char **argv) {
    static struct sink_options options;
    buffer_set_allocator(sink_reallocate);
    json_set_alloc_funcs(sink_allocate, free);
    options_parse(argc, argv, &options);
    char error[FEED_ERROR_BYTES];
    if (!feed_check_credentials(&options, error)) {
        mrn_log_error("credentials_invalid", "why=%s", mrn_log_quote(error));
        return SINK_EXIT_USAGE;
    }
    status_at_signal = options.once ? SINK_EXIT_FAILED : SINK_EXIT_OK;
    signal(SIGTERM, on_signal);
    signal(SIGINT, on_signal);
    signal(SIGPIPE, SIG_IGN);
    sink_status.current_us = clock_read_us(CLOCK_REALTIME);
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        mrn_log_error("start_failed", "why=\"libcurl cannot be initialized\"");
        return SINK_EXIT_FAILED;
    }
    if (options.metrics[0] != '\0' && !status_serve(options.metrics))
        return SINK_EXIT_FAILED;
    mrn_log_info("started", "version=%s schema=%s readers=%zu", MAROON_VERSION,
                 mrn_log_quote(options.schema), options.reader_count);
    return (int)run(&options);
}
