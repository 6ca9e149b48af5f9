/* Opens a node's storage: surveys the journal, judges its damage (protocol.md §16), and replays it. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/mutant.h"
#include "dataplane/stages/replay_plan.h"
#include "dataplane/stages/storage_state.h"

#define SURVEYS_MAX 4

/* What one reading of the journal has found, given the holes that the one before it found. */
struct survey {
    uint64_t next; /* position that follows the last record */
    uint64_t record_count;
    struct storage_promise promise;
    struct storage_epochs epochs; /* of the records that will be replayed */
    uint64_t base_seq;            /* that those records need */
    struct storage_log_end greatest;
    bool is_open;     /* stable records are lost, and no later one has shown where the log ended */
    bool has_resumed; /* a later process has written since then, whose log began shorter */
    bool is_in_tail;  /* records from here on may never have been stable */
    bool has_unread;  /* an epoch follows the first hole */
};

struct storage_start {
    struct journal_report report;
    struct survey survey;
    struct replay_plan *plan;
    uint64_t replay_below; /* position */
    uint64_t position;     /* of the record being replayed */
    uint64_t next;         /* that follows it */
    uint64_t record_count; /* that the replay has met */
    const struct storage_replay *replay;
    char damage[JOURNAL_TEXT_BYTES];
};

static bool interrupted(const struct storage *s) {
    return s->config.interrupted && *s->config.interrupted;
}

static bool is_replayed(const struct storage *s, uint64_t position) {
    return position < s->start->replay_below &&
           !journal_holes_covers(&s->holes, (struct journal_interval){position, position + 1});
}

/* ---- the survey ---- */

int storage_covered(struct storage *s, uint64_t range, uint32_t position) {
    return replay_plan_covered(s->start->plan, range, position);
}

/* The record's epoch, or NULL when it is none. Records are checksummed: what is wrong here was
 * written wrong, or by another version. */
static const uint8_t *epoch_of(const uint8_t *bytes, uint32_t length_bytes) {
    if (length_bytes < 8 + sizeof(struct wire_epoch_head) ||
        wire_epoch_check(bytes + 8, length_bytes - 8) != WIRE_DROP_NONE)
        return NULL;
    return bytes + 8;
}

static void note_epoch(struct storage_epochs *epochs, const uint8_t *record) {
    const struct wire_epoch_head *head = (const void *)(record + 8);
    uint64_t commit_seq;
    memcpy(&commit_seq, record, sizeof commit_seq);
    if (!epochs->first_seq || head->seq < epochs->first_seq || head->seq > epochs->last_seq + 1)
        epochs->first_seq = head->seq;
    epochs->last_seq = head->seq;
    epochs->commit_seq = commit_seq > epochs->commit_seq ? commit_seq : epochs->commit_seq;
}

struct storage_epochs storage_epochs(const struct storage *s) {
    return s->start->survey.epochs;
}

/* Otherwise one reading suffices, which does not know the journal's first position. */
static bool has_gaps(const struct journal_holes *holes) {
    return holes->hole_count || holes->skip_count;
}

/* The records from survey.next to `to` are lost. */
static void note_hole(struct storage_start *start, uint64_t to) {
    struct survey *survey = &start->survey;
    const bool was_stable = survey->next < start->report.stable_floor;
    survey->is_open |= was_stable;
    survey->has_resumed |= survey->is_open && (to - survey->next) >> 32;
    survey->is_in_tail |= !was_stable;
}

static void note_log_end(struct survey *survey, struct storage_log_end end, bool is_promise) {
    if (!survey->is_in_tail || survey->is_open)
        storage_raise(&survey->greatest, end);
    if (is_promise || !survey->has_resumed)
        survey->is_open = survey->has_resumed = false;
}

static bool read_promise(const uint8_t *bytes, uint32_t length_bytes,
                         struct storage_promise *ret_promise) {
    if (length_bytes != STORAGE_OLD_PROMISE_BYTES && length_bytes != sizeof *ret_promise)
        return false;
    *ret_promise = (struct storage_promise){0};
    memcpy(ret_promise, bytes, length_bytes);
    return true;
}

static void keep_newer(struct storage_promise *newest, const struct storage_promise *promise) {
    if (promise->serial != newest->serial ? promise->serial > newest->serial
                                          : promise->term >= newest->term)
        *newest = *promise;
}

static int survey_promise(struct survey *survey, bool replays, const uint8_t *bytes,
                          uint32_t length_bytes) {
    struct storage_promise promise;
    if (!read_promise(bytes, length_bytes, &promise))
        return MRN_ERR_CORRUPT;
    keep_newer(&survey->promise, &promise);
    if (promise.serial)
        note_log_end(survey, promise.greatest, true);
    if (replays && promise.base_seq > survey->base_seq)
        survey->base_seq = promise.base_seq;
    return 0;
}

static int survey_epoch(struct storage *s, uint64_t position, const uint8_t *bytes,
                        uint32_t length_bytes) {
    struct survey *survey = &s->start->survey;
    const uint8_t *epoch = epoch_of(bytes, length_bytes);
    if (!epoch)
        return MRN_ERR_CORRUPT;
    const struct wire_epoch_head *head = (const void *)epoch;
    note_log_end(survey, (struct storage_log_end){head->term, head->seq}, false);
    survey->has_unread |= position >= s->start->replay_below;
    if (!is_replayed(s, position))
        return 0;
    note_epoch(&survey->epochs, bytes);
    return replay_plan_epoch(s->start->plan, epoch);
}

static int survey_record(void *context, enum journal_kind kind, uint64_t position,
                         const uint8_t *bytes, uint32_t length_bytes) {
    struct storage *s = context;
    struct storage_start *start = s->start;
    const bool replays = is_replayed(s, position);
    struct storage_drop drop;
    uint64_t id;
    if (interrupted(s))
        return MRN_ERR_CLOSED;
    if (position != start->survey.next && has_gaps(&s->holes))
        note_hole(start, position);
    start->survey.next = position + 1;
    start->survey.record_count++;
    switch (kind) {
    case JOURNAL_PROMISE: return survey_promise(&start->survey, replays, bytes, length_bytes);
    case JOURNAL_EPOCH: return survey_epoch(s, position, bytes, length_bytes);
    case JOURNAL_BODY:
        if (length_bytes < sizeof id)
            return MRN_ERR_CORRUPT;
        memcpy(&id, bytes, sizeof id);
        return replays ? replay_plan_body(start->plan, id) : 0;
    case JOURNAL_DROP:
        if (length_bytes != sizeof drop)
            return MRN_ERR_CORRUPT;
        memcpy(&drop, bytes, sizeof drop);
        return replays ? replay_plan_dropped(start->plan, position, drop.range, drop.from) : 0;
    case JOURNAL_COMMIT: return length_bytes == sizeof(uint64_t) ? 0 : MRN_ERR_CORRUPT;
    case JOURNAL_SKIP:
    case JOURNAL_INCARNATIONS:
    case JOURNAL_GENESIS:
    case JOURNAL_RANGE:
    case JOURNAL_BASE: return 0;
    }
    return 0;
}

/* Returns 1 if the journal's holes are not those that the reading assumed. */
static int survey_once(struct storage *s, char *text) {
    struct storage_start *start = s->start;
    struct journal_report report;
    replay_plan_free(start->plan);
    start->plan = replay_plan_new();
    if (!start->plan)
        return MRN_ERR_NO_MEMORY;
    start->survey = (struct survey){.next = start->report.first};
    start->replay_below = journal_holes_first(&s->holes);
    int error = journal_survey(s->directory, survey_record, s, &report, text);
    if (error)
        return error == MRN_ERR_NOT_FOUND ? 0 : error;
    const bool differs =
        memcmp(&report.holes, &s->holes, sizeof s->holes) != 0 ||
        (has_gaps(&report.holes) && report.stable_floor != start->report.stable_floor);
    start->report = report;
    s->holes = report.holes;
    s->level = report.version;
    return differs;
}

static int survey_journal(struct storage *s, char *text) {
    struct storage_start *start = s->start;
    struct storage_promise copy;
    int result = 1;
    for (int i = 0; result > 0 && i < SURVEYS_MAX; i++)
        result = survey_once(s, text);
    if (result > 0)
        snprintf(text, JOURNAL_TEXT_BYTES,
                 "journal %.300s: each reading fails in other places; check the disk",
                 s->directory);
    if (result)
        return result > 0 ? MRN_ERR_IO : result;
    if (s->holes.hole_count)
        memcpy(start->damage, text, sizeof start->damage);
    if (start->survey.next < start->report.stable_floor && has_gaps(&s->holes))
        note_hole(start, start->report.stable_floor);
    s->promise = start->survey.promise;
    if (!MUTANT(repair_promise_copy_ignored) &&
        read_promise(start->report.promise.bytes, start->report.promise.length_bytes, &copy))
        keep_newer(&s->promise, &copy);
    if (!s->promise.term && !s->promise.serial &&
        journal_holes_first(&s->holes) < start->report.stable_floor) {
        snprintf(
            text, JOURNAL_TEXT_BYTES,
            "journal %.300s: every copy of the node's promise is damaged; keep this directory, "
            "and see \"A disk is damaged\" in the runbooks",
            s->directory);
        return MRN_ERR_CORRUPT;
    }
    return 0;
}

int storage_open(const struct storage_config *config, struct storage **ret_storage, char *text) {
    struct storage *s = calloc(1, sizeof *s);
    snprintf(text, JOURNAL_TEXT_BYTES, "no memory");
    if (!s)
        return MRN_ERR_NO_MEMORY;
    s->config = *config;
    s->released = STORAGE_NO_POSITION;
    s->epoch_position = malloc(config->log_epochs * sizeof *s->epoch_position);
    s->queue = malloc(STORAGE_QUEUE_BYTES);
    s->start = calloc(1, sizeof *s->start);
    snprintf(s->directory, sizeof s->directory, "%s/journal", config->data_dir);
    int error = s->epoch_position && s->queue && s->start ? 0 : MRN_ERR_NO_MEMORY;
    for (uint32_t i = 0; !error && i < config->log_epochs; i++)
        s->epoch_position[i] = STORAGE_NO_POSITION;
    if (!error)
        error = survey_journal(s, text);
    if (error)
        storage_close(s);
    else
        *ret_storage = s;
    return error;
}

void storage_start_free(struct storage_start *start) {
    if (start)
        replay_plan_free(start->plan);
    free(start);
}

const char *storage_damage_text(const struct storage *s) {
    return s->start->damage;
}

/* ---- the verdict ---- */

/* Adds what the node may have acknowledged, and no longer replays, to its promise. */
static void add_damage(struct storage *s, bool lacks_snapshot) {
    const struct storage_start *start = s->start;
    const struct journal_holes *holes = &s->holes;
    struct storage_promise *promise = &s->promise;
    const uint64_t floor = start->report.stable_floor;
    const bool was_closed = promise->closed_at && promise->closed_at <= floor;
    const bool is_open = start->survey.is_open && !was_closed;
    const struct journal_interval last =
        holes->holes[holes->hole_count ? holes->hole_count - 1 : 0];
    const bool ends_in_hole =
        holes->hole_count && (last.to > start->report.next || last.from >= floor);
    struct storage_log_end bound = start->survey.greatest;
    if (was_closed || is_open)
        storage_raise(&bound, promise->greatest);
    bound.seq += is_open && !MUTANT(repair_lost_end_ignored);
    if (lacks_snapshot || journal_holes_first(holes) < floor)
        storage_raise(&promise->bound, bound);
    if (is_open || (ends_in_hole && !was_closed))
        promise->torn_term = promise->term;
    promise->has_unread |= start->survey.has_unread;
}

static bool lacks_snapshot(const struct storage *s, uint64_t snapshot_seq) {
    const struct survey *survey = &s->start->survey;
    /* Uncommitted epochs after a gap may belong to a branch that the snapshot replaced. */
    const bool has_gap =
        survey->epochs.first_seq > snapshot_seq + 1 && survey->epochs.commit_seq > snapshot_seq;
    return has_gap || snapshot_seq < survey->base_seq || snapshot_seq < s->promise.base_seq;
}

int storage_begin(struct storage *s, uint64_t snapshot_seq, bool skipped_snapshot,
                  struct replica_event *ret_promise) {
    struct storage_start *start = s->start;
    struct storage_promise *promise = &s->promise;
    const bool lacks = lacks_snapshot(s, snapshot_seq);
    if (!storage_repairs(s) && (lacks || skipped_snapshot))
        return MRN_ERR_CORRUPT;
    if (lacks) {
        start->replay_below = 0;
        start->survey.has_unread |= start->survey.epochs.last_seq != 0;
        start->survey.epochs = (struct storage_epochs){0};
    }
    if (start->replay_below != UINT64_MAX) {
        if (promise->term) /* otherwise it has acknowledged nothing */
            add_damage(s, lacks);
        storage_append_skip(s, (struct journal_interval){start->replay_below, UINT64_MAX}, 0);
        s->counters.damage_count += lacks || start->replay_below < start->report.stable_floor;
        s->counts_repair = s->counters.damage_count > 0;
    }
    if (start->report.may_lack_segments)
        promise->torn_term = promise->term;
    promise->greatest = start->survey.greatest;
    promise->base_seq = snapshot_seq;
    promise->closed_at = 0;
    if (storage_repairs(s))
        storage_append_promise(s, 0);
    *ret_promise = (struct replica_event){.kind = REPLICA_EVENT_REPLAY_PROMISE};
    ret_promise->replay_promise.term = promise->term;
    ret_promise->replay_promise.token = promise->token;
    ret_promise->replay_promise.winner = promise->term ? promise->winner : REPLICA_NODE_NONE;
    ret_promise->replay_promise.damage = (struct replica_damage){
        promise->bound.term, promise->bound.seq, promise->torn_term, promise->has_unread};
    return 0;
}

/* ---- replay ---- */

static int replay_epoch(struct storage *s, const uint8_t *bytes, uint32_t length_bytes) {
    const struct wire_epoch_head *head = (const void *)(bytes + 8);
    struct replica_event event = {.kind = REPLICA_EVENT_REPLAY_EPOCH};
    memcpy(&event.replay_epoch.commit_seq, bytes, 8);
    event.replay_epoch.bytes = bytes + 8;
    event.replay_epoch.length_bytes = length_bytes - 8;
    s->epoch_position[head->seq % s->config.log_epochs] = s->start->position;
    return s->start->replay->step(s->start->replay->context, &event);
}

static int replay_body(struct storage *s, const uint8_t *bytes, uint32_t length_bytes) {
    uint64_t id;
    struct wire_body_header header;
    if (length_bytes < sizeof id + sizeof header || length_bytes - sizeof id > WIRE_BODY_MAX_BYTES)
        return MRN_ERR_CORRUPT;
    memcpy(&id, bytes, sizeof id);
    bytes += sizeof id;
    length_bytes -= (uint32_t)sizeof id;
    if (!replay_plan_takes(s->start->plan, s->start->position, id))
        return 0;
    uint32_t slot = stage_bodies_take(s->config.bodies, id, bytes, length_bytes);
    if (slot == BODIES_SLOT_NONE)
        return MRN_ERR_FULL;
    s->config.bodies->positions[slot] = s->start->position;
    memcpy(&header, bytes, sizeof header);
    struct replica_event event = {.kind = REPLICA_EVENT_REPLAY_BODY};
    event.replay_body = (struct replica_event_body){
        .id = id,
        .digest = wire_digest_body(s->start->replay->body_key, id, bytes, length_bytes),
        .slot = slot,
        .parts_following = header.parts_following,
        .peer = REPLICA_NODE_NONE};
    return s->start->replay->step(s->start->replay->context, &event);
}

static int replay_commit(struct storage *s, const uint8_t *bytes) {
    struct replica_event event = {.kind = REPLICA_EVENT_REPLAY_COMMIT};
    memcpy(&event.replay_commit.commit_seq, bytes, 8);
    return s->start->replay->step(s->start->replay->context, &event);
}

/* Whether the journal still has the records that the survey found below this position. */
static bool is_unchanged(const struct storage *s, uint64_t position) {
    const struct storage_start *start = s->start;
    const uint64_t to = position < start->replay_below ? position : start->replay_below;
    return start->next >= to ||
           journal_holes_covers(&s->holes, (struct journal_interval){start->next, to});
}

static int replay_record(void *context, enum journal_kind kind, uint64_t position,
                         const uint8_t *bytes, uint32_t length_bytes) {
    struct storage *s = context;
    if (interrupted(s))
        return MRN_ERR_CLOSED;
    if (!is_unchanged(s, position))
        return MRN_ERR_IO;
    s->start->position = position;
    s->start->next = position + 1;
    s->start->record_count++;
    if (!is_replayed(s, position))
        return 0;
    switch (kind) {
    case JOURNAL_EPOCH: return replay_epoch(s, bytes, length_bytes);
    case JOURNAL_BODY: return replay_body(s, bytes, length_bytes);
    case JOURNAL_COMMIT: return replay_commit(s, bytes);
    case JOURNAL_PROMISE:
    case JOURNAL_SKIP:
    case JOURNAL_DROP: return 0; /* the survey has seen to them */
    case JOURNAL_INCARNATIONS:
    case JOURNAL_GENESIS:
    case JOURNAL_RANGE:
    case JOURNAL_BASE: return 0; /* written by no version so far */
    }
    return MRN_ERR_CORRUPT;
}

/* What was appended before the journal was open waits in the queue, with positions from 0. */
static void take_positions(struct storage *s) {
    s->base = journal_next(s->journal);
    s->next += s->base;
    for (uint32_t i = 0; i < s->own_count; i++)
        s->own[i] += s->base;
    if (s->start->replay_below != UINT64_MAX)
        journal_holes_skip(&s->holes, (struct journal_interval){s->start->replay_below, s->base});
    s->cut_bytes = journal_offset_bytes(s->journal, journal_first(s->journal));
    /* Most snapshots do not truncate the journal, so frequent restarts must not reset this. */
    s->covered_bytes = s->cut_bytes;
    s->end_bytes = journal_offset_bytes(s->journal, STORAGE_NO_POSITION);
}

int storage_replay(struct storage *s, const struct storage_replay *replay, char *text) {
    struct storage_start *start = s->start;
    struct journal_config config = {.directory = s->directory,
                                    .identity = s->config.identity,
                                    .create = 1,
                                    .segment_bytes = s->config.segment_bytes,
                                    .release_bytes = s->config.snapshot_bytes,
                                    .body_sync_delay_ns = s->config.body_sync_delay_ns,
                                    .busy_never_yields = s->config.caller_yields};
    start->replay = replay;
    start->next = start->report.first;
    replay_plan_begins(start->plan, s->promise.base_seq);
    int error = journal_open(&config, replay_record, s, &s->journal, text);
    if (error)
        return error;
    if (!is_unchanged(s, journal_next(s->journal)) ||
        (start->record_count != start->survey.record_count && !MUTANT(repair_readings_differ))) {
        snprintf(text, JOURNAL_TEXT_BYTES,
                 "journal %.300s: two readings of it differ; check the disk", s->directory);
        s->broken = true;
        return MRN_ERR_IO;
    }
    journal_level(s->journal, s->level);
    take_positions(s);
    storage_start_free(start);
    s->start = NULL;
    return 0;
}
