/* Compares each step of the candidate with the baseline's effects.
 *
 * An effect that only the baseline has may still come in a later step of the epoch, so it is reported at the
 * epoch's end. Its row counts as differing from the moment the candidate passes it. */
#include <stdio.h>

#include "ctl/compare/compare_private.h"
#include "proto/call_ids.h"
#include "proto/reasons.h"

struct judging {
    struct comparison *comparison;
    struct difference difference;      /* its texts are set for each field */
    const struct effect *registration; /* the baseline's, that the step has matched last */
    bool silent;
};

static bool is_new_call(uint64_t id) {
    return call_id_is_assigned(id) && id == call_id_unreachable(id);
}

static bool is_exposed(const struct comparison *comparison, uint64_t id) {
    const struct compared_call *call = compare_map_get(&comparison->calls, id).pointer;
    return call && call->exposed;
}

static bool is_affected(const struct comparison *comparison, uint64_t id) {
    const struct compared_call *call = compare_map_get(&comparison->calls, id).pointer;
    return call && (call->exposed || call->differs);
}

static bool is_shifted(const struct comparison *comparison, uint64_t id) {
    const struct compared_call *call = compare_map_get(&comparison->calls, id).pointer;
    return call && call->shifted;
}

static void mark_ended(struct comparison *comparison, uint64_t id, enum compare_side side) {
    struct compared_call *call = compare_map_get(&comparison->calls, id).pointer;
    if (!call)
        return;
    call->ended[side] = true;
    buffer_add(&comparison->ended, &id, sizeof id);
}

/* ---- differences ---- */

static void differs(void *user, const char *what, const char *before, const char *after) {
    struct judging *judging = user;
    struct difference *difference = &judging->difference;
    if (judging->silent)
        return;
    snprintf(difference->what, sizeof difference->what, "%s", what);
    snprintf(difference->before, sizeof difference->before, "%s", before);
    snprintf(difference->after, sizeof difference->after, "%s", after);
    compare_note(judging->comparison, difference);
}

static void added(void *user, const char *path) {
    compare_note_added(((struct judging *)user)->comparison, "field", path);
}

/* One effect on both sides; either may be NULL. */
struct pair {
    const struct effect *effects[2];
    struct bytes bytes[2];
};

static struct pair pair_of(const struct comparison *comparison, const struct effect *recorded,
                           const struct effect *own, enum compare_side owner) {
    struct pair pair = {{recorded, own}, {bytes_of(NULL, 0), bytes_of(NULL, 0)}};
    if (recorded)
        pair.bytes[0] = effect_bytes(&comparison->sides[COMPARE_BASELINE], recorded);
    if (own)
        pair.bytes[1] = effect_bytes(&comparison->sides[owner], own);
    return pair;
}

/* ---- rows ---- */

static bool is_differing_row(const struct comparison *comparison, uint64_t hash) {
    return compare_map_get(&comparison->rows, hash).pointer != NULL;
}

static void set_differing(struct comparison *comparison, const struct effect *row, bool differing) {
    if (differing == is_differing_row(comparison, row->subject))
        return;
    if (differing && comparison->rows.count == COMPARE_ROWS_MAX) {
        row->table->has_unlisted_rows = true;
        return;
    }
    row->table->differing_rows += differing ? 1 : UINT64_MAX;
    if (differing)
        compare_map_put(&comparison->rows,
                        (struct compare_slot){.key = row->subject, .pointer = row->table});
    else
        (void)compare_map_remove(&comparison->rows, row->subject);
}

static bool judge_row(struct judging *judging, struct pair pair) {
    const struct compare_table *table = pair.effects[0]->table;
    const bool before = pair.effects[0]->value, after = pair.effects[1]->value;
    struct compare_message rows[2];
    judging->difference.rank = RANK_ROW;
    if (before != after)
        differs(judging, table->name, before ? "a row" : "no row", after ? "a row" : "no row");
    if (!before || !after)
        return before != after;
    for (int i = 0; i < 2; i++) {
        rows[i] = (struct compare_message){table->stored[i].stored->message, pair.bytes[i]};
        rows[i].bytes.at += table->stored[COMPARE_CANDIDATE].key_bytes;
    }
    return compare_fields(table->name, rows[0], rows[1],
                          &(struct compare_visitor){differs, added, judging, false});
}

/* A write without a counterpart is compared with the baseline's row, since it may change nothing. */
static void judge_own_row(struct judging *judging, const struct effect *row, uint32_t index) {
    struct comparison *comparison = judging->comparison;
    struct observed_side *baseline = &comparison->sides[COMPARE_BASELINE];
    const size_t effects_bytes = baseline->effects.length_bytes,
                 bytes = baseline->bytes.length_bytes;
    struct judging own = *judging;
    if (index == 0) {
        own.difference.exposed |= is_differing_row(comparison, row->subject);
        index = (uint32_t)compare_map_get(&comparison->latest, row->subject).number;
    }
    if (index == 0)
        index = compare_copy_row(baseline, *row,
                                 effect_bytes(&comparison->sides[COMPARE_CANDIDATE], row).at,
                                 COMPARE_BASELINE);
    const struct effect *recorded = &effects_of(baseline)[index - 1];
    set_differing(comparison, row,
                  judge_row(&own, pair_of(comparison, recorded, row, COMPARE_CANDIDATE)));
    baseline->effects.length_bytes = effects_bytes; /* drops the copy */
    baseline->bytes.length_bytes = bytes;
}

/* Copies the candidate's value of the baseline's row `index`. */
static uint32_t copy_own_row(struct comparison *comparison, size_t index) {
    struct observed_side *baseline = &comparison->sides[COMPARE_BASELINE];
    const struct effect *row = &effects_of(baseline)[index - 1];
    return compare_copy_row(baseline, *row, effect_bytes(baseline, row).at, COMPARE_CANDIDATE);
}

static struct pair missed_row(const struct comparison *comparison, const struct effect *row) {
    return pair_of(comparison, row,
                   &effects_of(&comparison->sides[COMPARE_BASELINE])[row->other_index - 1],
                   COMPARE_BASELINE);
}

/* The candidate should have had the baseline's first `count` effects by now. */
static void pass(struct comparison *comparison, size_t count) {
    const struct observed_side *baseline = &comparison->sides[COMPARE_BASELINE];
    while (comparison->passed_count < count) {
        const size_t index = ++comparison->passed_count;
        struct effect *effect = &effects_of(baseline)[index - 1];
        if (effect->kind == EFFECT_ROW)
            compare_map_put(&comparison->latest,
                            (struct compare_slot){.key = effect->subject, .number = index});
        if (effect->matched)
            continue;
        effect->exposed = is_exposed(comparison, effect->call);
        if (effect->kind != EFFECT_ROW)
            continue;
        const uint32_t other_index = copy_own_row(comparison, index);
        effect = &effects_of(baseline)[index - 1];
        effect->other_index = other_index;
        effect->exposed |= is_differing_row(comparison, effect->subject);
        set_differing(comparison, effect,
                      judge_row(&(struct judging){comparison, .silent = true},
                                missed_row(comparison, effect)));
    }
}

/* ---- results and requests ---- */

static void describe_outcome(const struct effect *effect, struct bytes message, const char *missing,
                             char ret_text[COMPARE_VALUE_BYTES]) {
    struct reason_message reason;
    if (!effect || effect->value == MRN_CODE_OK || effect->value >= MRN_CODE_COUNT) {
        snprintf(ret_text, COMPARE_VALUE_BYTES, "%s",
                 !effect                        ? missing
                 : effect->value == MRN_CODE_OK ? "ok"
                                                : "moved");
        return;
    }
    if (reason_format((uint32_t)effect->value, message.at, pb_length(message), &reason))
        message = bytes_of(reason.text, reason.length_bytes);
    const bool is_long = pb_length(message) > 100;
    snprintf(ret_text, COMPARE_VALUE_BYTES, "%s (%.*s%s)",
             mrn_code_text((enum mrn_code)effect->value), is_long ? 100 : (int)pb_length(message),
             (const char *)message.at, is_long ? "..." : "");
}

static struct compare_message message_of(const struct compare_method *method, struct pair pair,
                                         enum compare_side side, bool response) {
    const struct schema_method *schema =
        method->schema[side] ? method->schema[side] : method->schema[!side];
    return (struct compare_message){!schema    ? NULL
                                    : response ? schema->response
                                               : schema->request,
                                    pair.bytes[side]};
}

static void judge_outcome(struct judging *judging, struct pair pair) {
    const struct effect *before = pair.effects[0], *after = pair.effects[1];
    const struct effect *any = before ? before : after;
    const char *missing = any->kind == EFFECT_FAILURE ? "ok" : "not finished";
    char texts[2][COMPARE_VALUE_BYTES];
    if (((!before || before->repeated) && (!after || after->repeated)) || is_new_call(any->call))
        return;
    if (before && after && before->value == after->value) {
        judging->difference.rank = RANK_RESPONSE;
        if (any->value == MRN_CODE_OK)
            (void)compare_fields("response", message_of(any->method, pair, COMPARE_BASELINE, true),
                                 message_of(any->method, pair, COMPARE_CANDIDATE, true),
                                 &(struct compare_visitor){differs, added, judging, false});
        return;
    }
    judging->difference.rank =
        any->kind == EFFECT_FAILURE || (before && after) ? RANK_CODE : RANK_UNFINISHED;
    describe_outcome(before, pair.bytes[0], missing, texts[0]);
    describe_outcome(after, pair.bytes[1], missing, texts[1]);
    differs(judging, "result", texts[0], texts[1]);
}

/* For an external or a child call. An external service would see a new field, so that is a difference. */
static bool judge_request(struct judging *judging, struct pair pair) {
    const struct effect *any = pair.effects[0] ? pair.effects[0] : pair.effects[1];
    const struct compare_method *target = compare_method(judging->comparison, any->subject);
    judging->difference.rank = RANK_REQUEST;
    if (!target)
        return false;
    if (pair.effects[0] && pair.effects[1])
        return compare_fields(target->name, message_of(target, pair, COMPARE_BASELINE, false),
                              message_of(target, pair, COMPARE_CANDIDATE, false),
                              &(struct compare_visitor){differs,
                                                        any->kind == EFFECT_REQUEST ? NULL : added,
                                                        judging, false});
    differs(judging, target->name, pair.effects[0] ? "called" : "not called",
            pair.effects[1] ? "called" : "not called");
    return true;
}

/* A new call is no difference by itself, but its writes and external calls are. */
static void judge_start(struct judging *judging, struct pair pair) {
    struct comparison *comparison = judging->comparison;
    const struct effect *start = pair.effects[1] ? pair.effects[1] : pair.effects[0];
    const struct compare_method *target = compare_method(comparison, start->subject);
    if (!pair.effects[0] && target)
        compare_note_added(comparison, "calls of", target->name);
    if (pair.effects[0] ? judge_request(judging, pair) : is_affected(comparison, start->call))
        compare_call(comparison, start->value)->exposed = true;
    if (!pair.effects[1])
        mark_ended(comparison, start->value, COMPARE_CANDIDATE);
}

/* ---- what a step arranges for later ---- */

static void describe_registration(const struct effect *effect, char ret_text[COMPARE_VALUE_BYTES]) {
    snprintf(ret_text, COMPARE_VALUE_BYTES, "%s",
             !effect              ? "not registered"
             : effect->value == 0 ? "runs on failure"
             : effect->value == 1 ? "runs at the end"
                                  : "attached to a call");
}

static void judge_registration(struct judging *judging, struct pair pair) {
    const struct effect *any = pair.effects[0] ? pair.effects[0] : pair.effects[1];
    const struct compare_method *target = compare_method(judging->comparison, any->subject);
    char what[COMPARE_PATH_BYTES], texts[2][COMPARE_VALUE_BYTES];
    if (!target)
        return;

    snprintf(what, sizeof what, "compensation.%.200s", target->name);
    if (pair.effects[0] && pair.effects[1] && pair.effects[0]->value == pair.effects[1]->value) {
        if (judging->registration && pair.effects[0] < judging->registration)
            differs(judging, what, "registered earlier", "registered later");
        judging->registration = pair.effects[0];
        (void)compare_fields(
            what, message_of(target, pair, COMPARE_BASELINE, false),
            message_of(target, pair, COMPARE_CANDIDATE, false),
            &(struct compare_visitor){differs, target->own ? added : NULL, judging, false});
        return;
    }
    describe_registration(pair.effects[0], texts[0]);
    describe_registration(pair.effects[1], texts[1]);
    differs(judging, what, texts[0],
            strcmp(texts[0], texts[1]) != 0 ? texts[1] : "another call, or other fields");
}

static void describe_wait(const struct effect *effect, struct bytes text,
                          char ret_text[COMPARE_VALUE_BYTES]) {
    if (!effect)
        snprintf(ret_text, COMPARE_VALUE_BYTES, "none");
    else if (effect->kind == EFFECT_TIMER)
        snprintf(ret_text, COMPARE_VALUE_BYTES, "%.15g s", (double)effect->value / 1e6);
    else
        snprintf(ret_text, COMPARE_VALUE_BYTES, "%.*s",
                 pb_length(text) < 100 ? (int)pb_length(text) : 100, (const char *)text.at);
}

static void judge_wait(struct judging *judging, struct pair pair) {
    const struct effect *any = pair.effects[0] ? pair.effects[0] : pair.effects[1];
    char texts[2][COMPARE_VALUE_BYTES];
    if ((pair.effects[0] && pair.effects[1] && pair.effects[0]->value == pair.effects[1]->value) ||
        is_new_call(any->subject))
        return;

    describe_wait(pair.effects[0], pair.bytes[0], texts[0]);
    describe_wait(pair.effects[1], pair.bytes[1], texts[1]);
    differs(judging,
            any->kind == EFFECT_WATCH ? "wait.rows"
            : any->subject == 0       ? "wait.timer"
                                      : "delay",
            texts[0], texts[1]);
}

static void judge_arrangement(struct judging *judging, struct pair pair) {
    const struct effect *any = pair.effects[0] ? pair.effects[0] : pair.effects[1];
    judging->difference.rank = RANK_LATER;
    if (!is_new_call(any->call))
        (any->kind == EFFECT_REGISTRATION ? judge_registration : judge_wait)(judging, pair);
}

/* For all effects but rows. */
static void judge(struct judging *judging, struct pair pair) {
    const struct effect *any = pair.effects[0] ? pair.effects[0] : pair.effects[1];
    if (!any->method)
        return;
    if (any->kind == EFFECT_RESULT || any->kind == EFFECT_FAILURE)
        judge_outcome(judging, pair);
    else if (any->kind == EFFECT_REQUEST)
        (void)judge_request(judging, pair);
    else if (effect_is_number(any, RUNTIME_CHOICE_CALL))
        judge_start(judging, pair);
    else if (any->kind == EFFECT_REGISTRATION || any->kind == EFFECT_TIMER ||
             any->kind == EFFECT_WATCH)
        judge_arrangement(judging, pair);
}

/* ---- steps and epochs ---- */

static bool has_read_differences(const struct comparison *comparison) {
    const uint64_t *rows = (const void *)comparison->reads.bytes;
    for (size_t i = 0; i < comparison->reads.length_bytes / sizeof *rows; i++)
        if (is_differing_row(comparison, rows[i]))
            return true;
    for (uint32_t i = 0; i < comparison->table_count; i++)
        if (comparison->scanned[i] &&
            (comparison->tables[i].differing_rows > 0 || comparison->tables[i].has_unlisted_rows))
            return true;
    return false;
}

static void judge_own(struct judging *judging, const struct effect *effect) {
    struct comparison *comparison = judging->comparison;
    const uint32_t index =
        effect->kind == EFFECT_NUMBER ? effect->other_index : compare_take(comparison, effect);
    const struct effect *recorded =
        index != 0 ? &effects_of(&comparison->sides[COMPARE_BASELINE])[index - 1] : NULL;
    judging->difference.method = effect->method;
    if (effect->kind == EFFECT_ROW)
        judge_own_row(judging, effect, index);
    else if (effect_is_number(effect, RUNTIME_CHOICE_EXTERNAL) && index == 0)
        compare_keep_loose(comparison, COMPARE_CANDIDATE, effect);
    else
        judge(judging, pair_of(comparison, recorded, effect, COMPARE_CANDIDATE));
}

void compare_judge_step(struct comparison *comparison, uint64_t call) {
    const struct observed_side *candidate = &comparison->sides[COMPARE_CANDIDATE];
    const struct effect *own = effects_of(candidate);
    const size_t count = effect_count(candidate) - (call != 0); /* without the EFFECT_STEP */
    const uint32_t step_index = call != 0 ? compare_take(comparison, &own[count]) : 0;
    if (step_index != 0)
        pass(comparison, effects_of(&comparison->sides[COMPARE_BASELINE])[step_index - 1].value);
    if (call != 0 && has_read_differences(comparison))
        compare_call(comparison, call)->exposed = true;
    struct judging judging;
    judging.comparison = comparison;
    judging.registration = NULL;
    judging.silent = false;
    judging.difference.call = call;
    judging.difference.position = comparison->passed_count;
    judging.difference.exposed = is_exposed(comparison, call);
    if (call != 0 && step_index == 0 && own[count].method && !is_new_call(call))
        compare_call(comparison, call)->shifted = true;
    judging.difference.one_sided = call == 0 || is_shifted(comparison, call);
    for (size_t i = 0; i < count; i++)
        judge_own(&judging, &own[i]);
    pass(comparison, step_index);
    for (size_t i = 0; i < count; i++) {
        if (own[i].kind == EFFECT_CHILD && is_affected(comparison, own[i].subject))
            compare_call(comparison, own[i].call)->exposed = true;
        if (own[i].kind == EFFECT_RESULT)
            buffer_add(&comparison->own_results, &own[i].call, sizeof own[i].call);
    }
}

/* Before its first write in this epoch, a row of the baseline was as the candidate still has it. */
void compare_judge_begin(struct comparison *comparison) {
    for (size_t index = 1; index <= comparison->recorded_count; index++) {
        const struct effect *effect = &effects_of(&comparison->sides[COMPARE_BASELINE])[index - 1];
        const uint64_t hash = effect->subject;
        if (effect->kind == EFFECT_ROW && compare_map_get(&comparison->latest, hash).number == 0)
            compare_map_put(
                &comparison->latest,
                (struct compare_slot){.key = hash, .number = copy_own_row(comparison, index)});
    }
}

static void judge_missed(struct comparison *comparison, const struct effect *effect) {
    const struct effect *all = effects_of(&comparison->sides[COMPARE_BASELINE]);
    const struct effect *step = effect->step_index != 0 ? &all[effect->step_index - 1] : NULL;
    struct judging judging = {
        comparison,
        .difference = {
            .call = effect->call,
            .method = effect->method,
            .position = step ? step->value : (size_t)(effect - all),
            .exposed = effect->exposed ||
                       (!(step && step->matched) && is_exposed(comparison, effect->call)),
            .one_sided = !step || !step->matched || is_shifted(comparison, effect->call)}};
    if (effect->kind == EFFECT_ROW)
        (void)judge_row(&judging, missed_row(comparison, effect));
    else if (effect_is_number(effect, RUNTIME_CHOICE_EXTERNAL))
        compare_keep_loose(comparison, COMPARE_BASELINE, effect);
    else if (effect->kind == EFFECT_STEP && effect->method)
        compare_call(comparison, effect->call)->shifted = true;
    else
        judge(&judging, pair_of(comparison, effect, NULL, COMPARE_CANDIDATE));
}

static void forget_ended(struct comparison *comparison) {
    const struct effect *recorded = effects_of(&comparison->sides[COMPARE_BASELINE]);
    const uint64_t *ids = (const void *)comparison->own_results.bytes;
    for (size_t i = 0; i < comparison->own_results.length_bytes / sizeof *ids; i++)
        mark_ended(comparison, ids[i], COMPARE_CANDIDATE);
    for (size_t i = 0; i < comparison->recorded_count; i++)
        if (recorded[i].kind == EFFECT_RESULT)
            mark_ended(comparison, recorded[i].call, COMPARE_BASELINE);
    ids = (const void *)comparison->ended.bytes;
    for (size_t i = 0; i < comparison->ended.length_bytes / sizeof *ids; i++) {
        const struct compared_call *call = compare_map_get(&comparison->calls, ids[i]).pointer;
        if (call && call->ended[COMPARE_CANDIDATE] &&
            (call->ended[COMPARE_BASELINE] || is_new_call(ids[i])))
            compare_forget_call(comparison, ids[i]);
    }
    compare_forget_call(comparison, 0);
    comparison->ended.length_bytes = comparison->own_results.length_bytes = 0;
}

void compare_judge_end(struct comparison *comparison) {
    pass(comparison, comparison->recorded_count);
    const struct effect *recorded = effects_of(&comparison->sides[COMPARE_BASELINE]);
    for (size_t i = 0; i < comparison->recorded_count; i++) {
        if (recorded[i].kind == EFFECT_ROW)
            (void)compare_map_remove(&comparison->latest, recorded[i].subject);
        if (!recorded[i].matched)
            judge_missed(comparison, &recorded[i]);
    }
    compare_count(comparison);
    forget_ended(comparison);
}
