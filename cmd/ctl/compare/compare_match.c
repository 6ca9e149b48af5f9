/* Gives the candidate the baseline's numbers and external responses.
 *
 * An external call with the baseline's id is claimed and answered by the recorded transactions, as they are.
 * What remains are the responses that they fail to deliver, because the claims or keys differ, or because the
 * candidate makes its request in another epoch. */
#include <stdlib.h>

#include "ctl/compare/compare_private.h"
#include "ctl/ctl.h"
#include "proto/call_ids.h"

#define LOOSE_MAX 1000 /* for one call; as many as it can have at once */

/* ---- the baseline's effects ---- */

static uint32_t *bucket_of(const struct comparison *comparison, const struct effect *effect) {
    const size_t mask = comparison->buckets.length_bytes / sizeof(uint32_t) - 1;
    uint64_t hash = (effect->call * UINT64_C(0xbf58476d1ce4e5b9) ^ effect->subject) + effect->kind;
    hash = (hash ^ hash >> 32) * UINT64_C(0x9e3779b97f4a7c15);
    return (uint32_t *)(void *)comparison->buckets.bytes + (hash >> 32 & mask);
}

static void link_first(struct comparison *comparison, uint32_t index) {
    struct effect *effect = &effects_of(&comparison->sides[COMPARE_BASELINE])[index - 1];
    uint32_t *bucket = bucket_of(comparison, effect);
    effect->matched = false;
    effect->next_index = *bucket;
    *bucket = index;
}

void compare_index(struct comparison *comparison) {
    size_t bytes = sizeof(uint32_t);
    comparison->recorded_count = effect_count(&comparison->sides[COMPARE_BASELINE]);
    while (bytes < 2 * comparison->recorded_count * sizeof(uint32_t))
        bytes *= 2;
    comparison->buckets.length_bytes = 0;
    memset(buffer_reserve(&comparison->buckets, bytes), 0, bytes);
    comparison->buckets.length_bytes = bytes;
    for (size_t index = comparison->recorded_count; index > 0; index--)
        link_first(comparison, (uint32_t)index);
}

uint32_t compare_take(struct comparison *comparison, const struct effect *like) {
    struct effect *all = effects_of(&comparison->sides[COMPARE_BASELINE]);
    for (uint32_t *link = bucket_of(comparison, like); *link != 0;
         link = &all[*link - 1].next_index) {
        const uint32_t index = *link;
        struct effect *effect = &all[index - 1];
        if (effect->call != like->call || effect->kind != like->kind ||
            effect->subject != like->subject)
            continue;
        *link = effect->next_index;
        effect->matched = true;
        return index;
    }
    return 0;
}

/* ---- calls ---- */

struct compared_call *compare_call(struct comparison *comparison, uint64_t id) {
    struct compared_call *call = compare_map_get(&comparison->calls, id).pointer;
    if (call)
        return call;
    call = ctl_must(calloc(1, sizeof *call));
    compare_map_put(&comparison->calls, (struct compare_slot){.key = id, .pointer = call});
    return call;
}

static void free_first(struct comparison *comparison, struct loose_call **link) {
    struct loose_call *loose = *link;
    *link = loose->next;
    comparison->loose_bytes -= sizeof *loose + loose->length_bytes;
    free(loose->response);
    free(loose);
}

void compare_forget_call(struct comparison *comparison, uint64_t id) {
    struct compared_call *call = compare_map_remove(&comparison->calls, id).pointer;
    while (call && call->loose)
        free_first(comparison, &call->loose);
    free(call);
}

/* ---- numbers ---- */

/* Finds the oldest loose call of this method that `side` has not made. */
static struct loose_call *find_missing(const struct comparison *comparison, enum compare_side side,
                                       const struct effect *number) {
    const struct compared_call *call = compare_map_get(&comparison->calls, number->call).pointer;
    struct loose_call *loose = call ? call->loose : NULL;
    while (loose && (loose->ids[side] != 0 || loose->method != (uint32_t)number->subject))
        loose = loose->next;
    return loose;
}

static uint64_t unmatched_value(struct comparison *comparison, const struct effect *number) {
    switch ((enum runtime_choice_kind)(number->subject >> 32)) {
    case RUNTIME_CHOICE_CALL:
    case RUNTIME_CHOICE_SCHEDULE:
    case RUNTIME_CHOICE_COMPENSATION: return call_id_unreachable(number->value);
    case RUNTIME_CHOICE_REGISTRATION:
    case RUNTIME_CHOICE_EXTERNAL:
    case RUNTIME_CHOICE_NONCE: return number->value + RUNTIME_FRESH_NUMBER;
    case RUNTIME_CHOICE_TURN_WORK: break;
    case RUNTIME_CHOICE_STEP_WORK:
        if (comparison->free_steps == 0)
            break;
        comparison->free_steps--;
        return RUNTIME_STEP_FREE;
    }
    return number->value;
}

void compare_choose(struct comparison *comparison, struct effect *number) {
    if (effect_is_number(number, RUNTIME_CHOICE_EXTERNAL))
        number->loose = find_missing(comparison, COMPARE_CANDIDATE, number);
    if (number->loose) {
        number->value = number->loose->ids[COMPARE_CANDIDATE] =
            number->loose->ids[COMPARE_BASELINE];
        return;
    }
    number->other_index = compare_take(comparison, number);
    number->value =
        number->other_index != 0
            ? effects_of(&comparison->sides[COMPARE_BASELINE])[number->other_index - 1].value
            : unmatched_value(comparison, number);
}

void compare_unchoose(struct comparison *comparison, const struct effect *number) {
    if (number->loose)
        number->loose->ids[COMPARE_CANDIDATE] = 0;
    else if (number->other_index != 0)
        link_first(comparison, number->other_index);
}

/* ---- external responses ---- */

/* Returns the link to the loose call with the baseline's id, or NULL. */
static struct loose_call **find_recorded(const struct comparison *comparison, uint64_t call_id,
                                         uint64_t id) {
    struct compared_call *call = compare_map_get(&comparison->calls, call_id).pointer;
    for (struct loose_call **link = call ? &call->loose : NULL; link && *link;
         link = &(*link)->next)
        if ((*link)->ids[COMPARE_BASELINE] == id)
            return link;
    return NULL;
}

static void make_ready(struct comparison *comparison, const struct effect *number) {
    struct loose_call *loose = number->loose, **end = &comparison->ready;
    *find_recorded(comparison, number->call, number->value) = loose->next;
    while (*end)
        end = &(*end)->next;
    loose->next = NULL;
    *end = loose;
}

void compare_keep_loose(struct comparison *comparison, enum compare_side side,
                        const struct effect *number) {
    if (number->loose) {
        if (number->loose->responded)
            make_ready(comparison, number);
        return;
    }
    struct loose_call *loose = find_missing(comparison, side, number);
    if (!loose) {
        struct compared_call *call = compare_call(comparison, number->call);
        struct loose_call **end = &call->loose;
        uint32_t count = 0;
        for (; *end; end = &(*end)->next)
            count++;
        if (count == LOOSE_MAX || call->ended[!side])
            return;
        loose = *end = ctl_must(calloc(1, sizeof *loose));
        loose->method = (uint32_t)number->subject;
        comparison->loose_bytes += sizeof *loose;
    }
    loose->ids[side] = number->value;
}

static void deliver(struct comparison *comparison, const struct effect *response) {
    const struct bytes bytes = effect_bytes(&comparison->sides[COMPARE_BASELINE], response);
    struct loose_call **link = find_recorded(comparison, response->call, response->subject);
    const uint64_t id = link ? (*link)->ids[COMPARE_CANDIDATE] : response->subject;
    if (link && id == 0) {
        struct loose_call *loose = *link;
        comparison->loose_bytes += (uint64_t)response->length_bytes - loose->length_bytes;
        loose->responded = true;
        loose->code = (uint32_t)response->value;
        loose->length_bytes = response->length_bytes;
        loose->response = ctl_must(realloc(loose->response, loose->length_bytes + 1));
        memcpy(loose->response, bytes.at, loose->length_bytes);
        return;
    }
    if (link)
        free_first(comparison, link);
    if (!response->matched)
        runtime_replay_respond(comparison->sides[COMPARE_CANDIDATE].runtime, id,
                               (uint32_t)response->value, bytes.at, response->length_bytes);
}

/* A step settles an external call only at its timeout, which the candidate must find for itself. */
void compare_deliver(struct comparison *comparison, size_t count) {
    while (comparison->delivered_count < count) {
        const struct effect effect =
            effects_of(&comparison->sides[COMPARE_BASELINE])[comparison->delivered_count++];
        if (effect.kind == EFFECT_RESPONSE && !effect.in_turn)
            deliver(comparison, &effect);
    }
}

void compare_deliver_ready(struct comparison *comparison) {
    for (; comparison->ready; free_first(comparison, &comparison->ready))
        runtime_replay_respond(comparison->sides[COMPARE_CANDIDATE].runtime,
                               comparison->ready->ids[COMPARE_CANDIDATE], comparison->ready->code,
                               comparison->ready->response, comparison->ready->length_bytes);
}
