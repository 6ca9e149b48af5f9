#include "ctl/replay/replay.h"

#include <inttypes.h>
#include <stdlib.h>

#include "ctl/ctl_history.h"
#include "ctl/ctl_task.h"
#include "ctl/replay/replay_values.h"
#include "proto/call_ids.h"

bool replay_is_of_client(uint64_t call) {
    return !call_id_is_assigned(call);
}

bool replay_has_transaction(const struct runtime_epoch *epoch, uint64_t call) {
    for (uint32_t i = 0; i < epoch->body_count; i++)
        if (epoch->bodies[i].id == call)
            return true;
    return false;
}

/* ---- where the call is ---- */

/* Returns when a durable call started, if the nodes still know it; otherwise 0. */
static uint64_t ask_start_us(const struct ctl_options *options, uint64_t call) {
    char path[64];
    snprintf(path, sizeof path, "/v1/tasks/show?id=%" PRIu64, call);
    json_t *answer = ctl_task_ask(options, path, false);
    const uint64_t begun_us = ctl_number(answer, "begunUs");
    json_decref(answer);
    return begun_us;
}

/* For a command line without a start. Dumps are searched for a client's id, which needs no node. */
static bool find_start(const struct ctl_options *options, struct history_request *request) {
    if (options->reader)
        return ctl_history_first_epoch(options->reader, request->call, &request->epoch);
    if (!replay_is_of_client(request->call) || !history_uses_store(options))
        request->time_us = ask_start_us(options, request->call);
    request->may_start_later = true;
    request->call = replay_is_of_client(request->call) ? request->call : 0;
    return true;
}

struct lookup {
    uint64_t call;
    bool is_found;
};

static int look_for(void *user, const struct history_epoch *epoch) {
    struct lookup *lookup = user;
    lookup->is_found = replay_has_transaction(&epoch->epoch, lookup->call);
    return lookup->is_found;
}

static int refuse_call(const struct ctl_options *options, const struct history *history,
                       uint64_t call) {
    const struct history_span *span = history_span(history);
    char time[CTL_SPAN_BYTES];
    fprintf(stderr, "maroonctl: call %" PRIu64 " is not in the history of %s, ", call,
            span->source);
    if (span->base_epoch == 0)
        fprintf(stderr, "which is complete up to epoch %" PRIu64 "; check the id",
                span->last_epoch);
    else
        fprintf(stderr, "from %s UTC (epoch %" PRIu64 ") to epoch %" PRIu64 "; %s",
                ctl_task_time(span->base_time_us, time), span->base_epoch + 1, span->last_epoch,
                span->older);
    if (history_uses_store(options) && !options->given_nodes)
        fprintf(stderr, "; for a call since the last dump, give --admin");
    fprintf(stderr, ". Read methods are not recorded.\n");
    return 1;
}

/* ---- as it was recorded ---- */

struct recorded {
    struct history *history;
    struct runtime *runtime;
    struct replay_trace *trace;
};

static int run_epoch(void *user, const struct history_epoch *epoch) {
    const struct recorded *run = user;
    replay_trace_begin_epoch(run->trace, &epoch->epoch);
    if (!history_execute(run->history, run->runtime, &epoch->epoch, replay_trace_on_result,
                         run->trace) ||
        !history_verify(run->runtime, epoch))
        return -1;
    return replay_trace_status(run->trace).is_complete;
}

static bool replay_recorded(struct history *history, uint64_t call, bool all,
                            struct replay_trace_status *ret_status) {
    struct recorded run = {.history = history, .runtime = history_runtime(history)};
    if (!run.runtime)
        return false;
    run.trace = replay_trace_open(run.runtime, call, NULL, all);
    runtime_observe(run.runtime, replay_trace_observer(run.trace));
    runtime_on_step(run.runtime, replay_trace_on_step, run.trace);
    const bool good =
        history_each(history, history_span(history)->base_epoch, "Replaying", run_epoch, &run);
    *ret_status = replay_trace_status(run.trace);
    replay_trace_close(run.trace);
    runtime_close(run.runtime);
    return good;
}

/* ---- the command ---- */

/* With `must_be_logged`, the log is searched before the state is downloaded. */
static int replay(const struct ctl_options *options, struct history *history,
                  struct history_version *version, uint64_t call, bool must_be_logged) {
    const struct history_span *span = history_span(history);
    struct replay_trace_status status = {0};
    struct lookup lookup = {.call = call};
    if (must_be_logged && !history_each(history, span->base_epoch, "Searching", look_for, &lookup))
        return 1;
    if (must_be_logged && !lookup.is_found)
        return refuse_call(options, history, call);
    if (!(options->with ? replay_changed(history, version, call, options->all, &status)
                        : replay_recorded(history, call, options->all, &status)))
        return 1;
    if (!status.is_seen)
        return refuse_call(options, history, call);
    if (!status.has_ended)
        printf("%-10s the call has not ended by epoch %" PRIu64 ", the last in %s\n", "open",
               span->last_epoch, span->source);
    if (options->with && !status.ran_changed)
        fprintf(stderr,
                "maroonctl: the changed code did not run for this call: it belongs to another "
                "application, or no method got its request\n");
    return options->with && !status.ran_changed;
}

int ctl_replay(const struct ctl_options *options) {
    struct history_request request = {.runtime_count = options->with ? 2 : 1};
    struct history_version version = {0};
    uint64_t call;
    if (!ctl_task_id(options->words[1], &call) ||
        !history_read_start(options, options->since, &request))
        return 2;
    const bool has_start = request.epoch || request.time_us;
    request.call = call;
    if (options->all)
        replay_reveal_secrets();
    if (!has_start && !find_start(options, &request))
        return 1;
    /* A durable call that the nodes know may have later steps in the history, without its start. */
    const bool must_be_logged =
        replay_is_of_client(call) &&
        (options->with || (!has_start && !request.time_us && !request.epoch));
    struct history *history = !options->with || history_version_build(options->with, &version)
                                  ? history_open(options, &request)
                                  : NULL;
    const int status = history ? replay(options, history, &version, call, must_be_logged) : 1;
    history_close(history);
    history_version_free(&version);
    return status;
}
