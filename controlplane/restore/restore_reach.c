#include "controlplane/restore/restore_reach.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "controlplane/dump/dump_time.h"
#include "controlplane/restore/restore_directory.h"
#include "maroon/error.h"
#include "proto/minmax.h"

#define WARNING_BYTES (DUMP_TEXT_BYTES + 160)

static bool log_reaches(const struct restore_log *log, uint64_t cluster_id, uint64_t seq) {
    return log->cluster_id == cluster_id && log->last_seq >= seq;
}

struct log_search {
    struct dump_time_search *point;
    char *text;
};

static int visit_logged(void *context, const struct wire_record *record) {
    const struct log_search *search = context;
    return dump_time_visit(search->point, record, search->text);
}

/* For a time that no epoch in the store has passed. Only an epoch at or after that time shows that none is missing: a
 * cluster keeps serving while it writes a dump, and the best surviving log may lack the last epochs. */
static int search_beyond_store(const struct restore_log *log, const struct dump_manifest *newest,
                               struct dump_time_search *point, char *text) {
    char time[DUMP_TIME_BYTES], why[DUMP_TEXT_BYTES] = "";
    struct log_search search = {point, why};
    struct restore_journal_walk walk = {.seq = newest->head.seq,
                                        .hash = newest->head.epoch_hash,
                                        .to_seq = log->last_seq,
                                        .digest_key = newest->digest_key,
                                        .visit = visit_logged,
                                        .context = &search};
    const bool has_log = log_reaches(log, newest->cluster_id, newest->head.seq);
    const int error = has_log ? restore_directory_walk(log->directory, &walk, why) : 0;
    if (error == MRN_ERR_INVALID) {
        memcpy(text, why, sizeof why);
        return error;
    }

    const uint64_t stored_us = newest->head.logical_time_us;
    if (point->passed_seq || point->time_us <= stored_us)
        return 0;
    snprintf(text, DUMP_TEXT_BYTES,
             "epochs before that time may be missing: the backups end at %s, and %.100s; restore "
             "the newest state without --to-time, or epoch %" PRIu64 " with --to-epoch",
             dump_time_text(stored_us, time),
             error     ? why
             : has_log ? "the best log ends before that time"
                       : "no node's log continues them",
             point->seq);
    return MRN_ERR_NOT_FOUND;
}

int restore_reach_open(struct restore_reach *reach, struct loss_target target,
                       struct restore_state *ret_state, char *text) {
    struct dump_time_search point = {.time_us = target.time_us,
                                     .cluster_id = target.cluster_id,
                                     .seq = target.seq ? target.seq : RESTORE_NEWEST};
    *ret_state = (struct restore_state){0};
    int error = target.time_us ? dump_time_find(reach->store, reach->key, &point, text) : 0;
    if (!error)
        error = restore_state_open_until(ret_state, reach->store, reach->key, point.cluster_id,
                                         point.seq, point.seq, &reach->end_seq, text);
    if (!error && target.time_us && !point.passed_seq)
        error = search_beyond_store(&reach->log, ret_state->any, &point, text);
    reach->to_seq = point.seq;
    if (error)
        return error;

    char warning[WARNING_BYTES];
    if (ret_state->history.damaged) {
        snprintf(warning, sizeof warning, "skipped %u manifests that cannot be read: %s",
                 ret_state->history.damaged, ret_state->history.damage);
        reach->warn(reach->hooks.context, warning);
    }
    if (reach->to_seq == RESTORE_NEWEST || reach->to_seq <= reach->end_seq ||
        log_reaches(&reach->log, ret_state->any->cluster_id, reach->to_seq))
        return 0;
    snprintf(text, DUMP_TEXT_BYTES,
             "the store reaches only epoch %" PRIu64 " (from the dump of epoch %" PRIu64 ")",
             reach->end_seq, ret_state->base ? ret_state->base->head.seq : 0);
    return MRN_ERR_NOT_FOUND;
}

static bool is_lost(int error) {
    return dump_is_damage(error) || error == MRN_ERR_DENIED; /* a sealed object that is damaged */
}

/* Continues with an earlier base of the same epoch. Returns false if there is none. */
static bool take_twin(const struct restore_reach *reach, struct restore_state *state, uint64_t to) {
    const struct dump_manifest *base = state->base;
    struct restore_state other;
    uint64_t end;
    char ignored[DUMP_TEXT_BYTES];
    if (!base || !dump_history_twin(&state->history, base->head.seq, base->number))
        return false;
    if (restore_state_open_until(&other, reach->store, reach->key, base->cluster_id, base->head.seq,
                                 to, &end, ignored) ||
        !(other.base = dump_history_twin(&other.history, base->head.seq, base->number))) {
        restore_state_close(&other);
        return false;
    }
    restore_state_close(state);
    *state = other;
    return true;
}

/* Continues with the base before epoch `base`, and lowers *to if the newest epoch is wanted and that base's log ends
 * earlier. Returns false, and changes nothing, if there is none. */
static bool step_back(const struct restore_reach *reach, struct restore_state *state, uint64_t base,
                      uint64_t *to) {
    struct restore_state before;
    uint64_t end;
    char ignored[DUMP_TEXT_BYTES];
    if (base == 0)
        return false;
    if (restore_state_open_until(&before, reach->store, reach->key, state->any->cluster_id,
                                 base - 1, *to, &end, ignored) ||
        (end < *to && reach->to_seq != RESTORE_NEWEST)) {
        restore_state_close(&before);
        return false;
    }
    restore_state_close(state);
    *state = before;
    *to = end < *to ? end : *to;
    return true;
}

/* The base is whole, but the epoch after state->seq is not. */
static int stop_before_damage(const struct restore_reach *reach, struct restore_state *state,
                              uint64_t base, int error, char *text) {
    const uint64_t reached = state->seq, cluster_id = state->any->cluster_id;
    char why[DUMP_TEXT_BYTES], warning[WARNING_BYTES];
    memcpy(why, text, sizeof why);
    snprintf(warning, sizeof warning, "cannot restore epoch %" PRIu64 ": %s", reached + 1, why);
    reach->warn(reach->hooks.context, warning);
    if (reach->to_seq != RESTORE_NEWEST) {
        snprintf(text, DUMP_TEXT_BYTES, "%.200s; epoch %" PRIu64 " can be restored (--to-epoch)",
                 why, reached);
        return error;
    }
    restore_state_close(state);
    return restore_state_open_until(state, reach->store, reach->key, cluster_id, base ? base : 1,
                                    reached, &(uint64_t){0}, text);
}

static int replay_store(struct restore_reach *reach, struct restore_state *state,
                        const char *prefix, char *text) {
    char warning[WARNING_BYTES];
    for (uint64_t to = min_of(reach->to_seq, reach->end_seq);;) {
        const uint64_t base = state->base ? state->base->head.seq : 0;
        snprintf(reach->file, sizeof reach->file, "%.500s.dump-%016" PRIx64, prefix, base);
        reach->replay_starts(reach->hooks.context,
                             (reach->to_seq == RESTORE_NEWEST ? to : reach->to_seq) - base);
        int error = restore_state_run(state, to, reach->file, &reach->hooks, text);
        if (!is_lost(error))
            return error;
        if (state->runtime && state->seq && state->seq >= base && state->seq < to) {
            to = state->seq;
            if ((error = stop_before_damage(reach, state, base, error, text)))
                return error;
            continue;
        }

        if (!take_twin(reach, state, to) && !step_back(reach, state, base, &to))
            return error;
        restore_code_discard(reach->file);
        snprintf(warning, sizeof warning,
                 "cannot use the dump of epoch %" PRIu64
                 ": %s; falling back to the previous dump, up to epoch %" PRIu64,
                 base, text, to);
        reach->warn(reach->hooks.context, warning);
    }
}

int restore_reach_run(struct restore_reach *reach, struct restore_state *state, const char *prefix,
                      char *text) {
    const int error = replay_store(reach, state, prefix, text);
    if (error || reach->to_seq == RESTORE_NEWEST || state->seq == reach->to_seq)
        return error;
    return restore_directory_continue(reach->log.directory, state, reach->to_seq, text);
}
