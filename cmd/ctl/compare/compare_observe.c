/* Turns what each runtime does into effects. capture/capture.c reads the same callbacks for readers. */
#include <stdlib.h>

#include "capture/describe.h"
#include "ctl/compare/compare_private.h"
#include "ctl/ctl.h"

/* Steps without a counterpart that an epoch runs for free, and how many more for each recorded step. */
#define FREE_STEPS_MIN 64
#define FREE_STEPS_PER_STEP 4

/* ---- methods and tables ---- */

static struct compare_method *add_method(struct observed_side *side,
                                         const struct schema_method *schema) {
    const uint32_t key = capture_method_key(schema->service, schema->name);
    struct compare_method *method = compare_method(side->comparison, key);
    if (!method) {
        const char *dot = strrchr(schema->service, '.');
        method = ctl_must(calloc(1, sizeof *method));
        snprintf(method->name, sizeof method->name, "%.120s/%.70s", dot ? dot + 1 : schema->service,
                 schema->name);
        compare_map_put(&side->comparison->methods,
                        (struct compare_slot){.key = key, .pointer = method});
    }
    if (!method->schema[side->which])
        method->schema[side->which] = schema;
    return method;
}

static void load_methods(struct observed_side *side) {
    const struct compare_map *methods = &side->comparison->methods;
    const struct schema *schemas[RUNTIME_VERSIONS_MAX];
    const uint32_t count =
        runtime_version_schemas(side->runtime, side->comparison->application, schemas);
    for (size_t i = 0; i < methods->capacity; i++)
        if (methods->slots[i].pointer)
            ((struct compare_method *)methods->slots[i].pointer)->schema[side->which] = NULL;
    for (uint32_t version = 0; version < count; version++) {
        for (uint32_t i = 0; i < schemas[version]->method_count; i++) {
            struct compare_method *method = add_method(side, &schemas[version]->methods[i]);
            method->own = true;
            method->declared |= version == 0 && side->which == COMPARE_CANDIDATE;
        }
        for (uint32_t i = 0; i < schemas[version]->outside_count; i++)
            (void)add_method(side, &schemas[version]->outside[i]);
    }
}

static struct compare_table *find_table(struct comparison *comparison, uint32_t lasting_id) {
    for (uint32_t i = 0; i < comparison->table_count; i++)
        if (comparison->tables[i].lasting_id == lasting_id)
            return &comparison->tables[i];
    return NULL;
}

/* The baseline may give the id of the candidate's new table to a table of another application. */
static struct compare_table *own_table(const struct observed_side *side, uint32_t lasting_id) {
    struct compare_table *table = find_table(side->comparison, lasting_id);
    return table && table->stored[side->which].stored ? table : NULL;
}

static void load_tables(struct observed_side *side) {
    struct comparison *comparison = side->comparison;
    struct stored_table all[STORED_TABLES_MAX];
    const uint32_t count = stored_tables(side->runtime, all);
    for (uint32_t i = 0; i < comparison->table_count; i++)
        comparison->tables[i].stored[side->which].stored = NULL;
    for (const struct stored_table *stored = all; stored < all + count; stored++) {
        if (!stored->stored || strcmp(stored->application, comparison->application) != 0)
            continue;
        struct compare_table *table = find_table(comparison, stored->lasting_id);
        table = table ? table : &comparison->tables[comparison->table_count++];
        table->lasting_id = stored->lasting_id;
        table->stored[side->which] = *stored;
        snprintf(table->name, sizeof table->name, "%s.%s", stored->application, stored->name);
    }
}

static struct compare_method *own_method(const struct comparison *comparison, uint32_t key) {
    struct compare_method *method = compare_method(comparison, key);
    return method && method->own ? method : NULL;
}

/* `name` is "shop.v1.Shop/Buy". */
static uint32_t key_of_name(const char *name) {
    const size_t length = strcspn(name, "/");
    const char *method = name + length + (name[length] == '/');
    return wire_method_key(wire_name_id(name, length), wire_name_id(method, strlen(method)));
}

/* ---- rows ---- */

/* Effects have keys in the candidate's layout, whose fields may be wider. */
static void convert_key(const struct compare_table *table, enum compare_side from,
                        const uint8_t *key, uint8_t *ret_key) {
    const struct schema_table *old = table->stored[from].stored,
                              *next = table->stored[!from].stored;
    memset(ret_key, 0, next->key_bytes);
    for (uint32_t i = 0; i < old->key_count; i++) {
        const struct schema_field *a = old->key[i], *b = next->key[i];
        if (a->kind == SCHEMA_INT32 && (key[a->offset + 3] & 0x80))
            memset(ret_key + b->offset, 0xff, b->value_bytes);
        memcpy(ret_key + b->offset, key + a->offset,
               a->value_bytes < b->value_bytes ? a->value_bytes : b->value_bytes);
        if (a->length_offset != SCHEMA_NOWHERE && b->length_offset != SCHEMA_NOWHERE)
            memcpy(ret_key + b->length_offset, key + a->length_offset, sizeof(uint32_t));
    }
}

static uint32_t key_bytes_of(const struct compare_table *table) {
    return table->stored[COMPARE_CANDIDATE].key_bytes;
}

static uint64_t row_hash(const struct compare_table *table, const void *key) {
    return wire_hash_packet(table->lasting_id, key, key_bytes_of(table));
}

static const void *find_row(const struct compare_table *table, enum compare_side side,
                            const uint8_t *key, uint64_t buffer[STORED_ROW_WORDS]) {
    uint64_t narrow[STORED_INDEX_KEY_WORDS], wide[STORED_INDEX_KEY_WORDS];
    if (side == COMPARE_CANDIDATE)
        return stored_find(&table->stored[side], key, buffer);
    convert_key(table, COMPARE_CANDIDATE, key, (uint8_t *)narrow);
    convert_key(table, COMPARE_BASELINE, (const uint8_t *)narrow, (uint8_t *)wide);
    return memcmp(wide, key, key_bytes_of(table)) == 0
               ? stored_find(&table->stored[side], narrow, buffer)
               : NULL;
}

uint32_t compare_copy_row(struct observed_side *to, struct effect row, const uint8_t *key,
                          enum compare_side from) {
    uint64_t copy[STORED_INDEX_KEY_WORDS], buffer[STORED_ROW_WORDS];
    memcpy(copy, key, key_bytes_of(row.table));
    const void *found = find_row(row.table, from, (const uint8_t *)copy, buffer);
    row.value = found != NULL;
    row.at_bytes = to->bytes.length_bytes;
    buffer_add(&to->bytes, copy, key_bytes_of(row.table));
    if (found) {
        size_t length_bytes = 0;
        const uint8_t *bytes =
            stored_encode(&row.table->stored[from], found, &to->comparison->encoded, &length_bytes);
        buffer_add(&to->bytes, ctl_must((void *)bytes), length_bytes);
    }
    row.length_bytes = (uint32_t)(to->bytes.length_bytes - row.at_bytes);
    buffer_add(&to->effects, &row, sizeof row);
    return (uint32_t)effect_count(to);
}

/* Only the baseline's last epoch before a deployment can write a table that the candidate lacks. */
static void on_row(void *user, uint32_t lasting_id, const void *key, uint32_t key_bytes) {
    struct observed_side *side = user;
    struct written_row row = {.table = own_table(side, lasting_id)};
    if (!row.table || !row.table->stored[COMPARE_CANDIDATE].stored)
        return;
    if (!row.table->stored[COMPARE_BASELINE].stored) {
        compare_note_added(side->comparison, "table", row.table->name);
        return;
    }
    if (side->which == COMPARE_BASELINE)
        convert_key(row.table, COMPARE_BASELINE, key, row.key);
    else
        memcpy(row.key, key, key_bytes);
    row.hash = row_hash(row.table, row.key);
    buffer_add(&side->written, &row, sizeof row);
}

/* A row that the step has written several times is one effect. */
static void add_rows(struct observed_side *side, uint64_t call) {
    struct compare_map *pending = &side->comparison->step_rows;
    const struct written_row *rows = (const void *)side->written.bytes;
    const size_t count = side->written.length_bytes / sizeof *rows;
    for (size_t i = 0; i < count; i++)
        compare_map_put(pending, (struct compare_slot){.key = rows[i].hash, .number = 1});
    for (size_t i = 0; i < count; i++)
        if (compare_map_remove(pending, rows[i].hash).number != 0)
            (void)compare_copy_row(side,
                                   (struct effect){.kind = EFFECT_ROW,
                                                   .call = call,
                                                   .subject = rows[i].hash,
                                                   .table = rows[i].table},
                                   rows[i].key, side->which);
    side->written.length_bytes = side->kept_written = 0;
}

static void on_read(void *user, const struct runtime_read *read) {
    struct observed_side *side = user;
    struct comparison *comparison = side->comparison;
    const struct compare_table *table = own_table(side, read->lasting_id);
    if (!table)
        return;
    if (read->kind != RUNTIME_READ_KEY || table->has_unlisted_rows) {
        comparison->scanned[table - comparison->tables] = true;
        return;
    }
    const uint64_t hash = row_hash(table, read->key);
    buffer_add(&comparison->reads, &hash, sizeof hash);
}

/* ---- other effects ---- */

static void add_effect(struct observed_side *side, struct effect effect, const void *bytes,
                       size_t length_bytes) {
    effect.at_bytes = side->bytes.length_bytes;
    effect.length_bytes = (uint32_t)length_bytes;
    effect.in_turn = side->in_turn;
    buffer_add(&side->bytes, bytes, length_bytes);
    buffer_add(&side->effects, &effect, sizeof effect);
}

static uint64_t on_choice(void *user, const struct runtime_choice *choice) {
    struct observed_side *side = user;
    struct effect number = {.kind = EFFECT_NUMBER,
                            .call = choice->kind == RUNTIME_CHOICE_SCHEDULE ? 0
                                    : side->in_turn ? side->turn_call
                                                    : runtime_replay_running(side->runtime),
                            .subject = compare_subject(choice->kind, choice->method),
                            .value = choice->proposed};
    if (side->which == COMPARE_CANDIDATE)
        compare_choose(side->comparison, &number);
    add_effect(side, number, choice->request, choice->request_bytes);
    return number.value;
}

/* What a step arranges for later. */
static void add_arrangements(struct observed_side *side, const struct runtime_event *event) {
    struct effect effect = {.kind = EFFECT_TIMER, .call = event->call, .value = event->delay_us};
    if (event->kind == RUNTIME_EVENT_CREATED) {
        effect.call = side->in_turn ? side->turn_call : runtime_replay_running(side->runtime);
        effect.subject = event->call;
    }
    if (event->delay_us != 0)
        add_effect(side, effect, NULL, 0);

    effect.value = event->detail;
    if (event->kind == RUNTIME_EVENT_WAIT && event->detail != 0) {
        effect.kind = EFFECT_WATCH;
        add_effect(side, effect, event->text, event->text_bytes);
    } else if (event->kind == RUNTIME_EVENT_COMPENSATION_REGISTERED) {
        effect.kind = EFFECT_REGISTRATION;
        effect.subject = key_of_name(event->name);
        add_effect(side, effect, event->message, event->message_bytes);
    }
}

static void on_event(void *user, const struct runtime_event *event) {
    struct observed_side *side = user;
    struct effect effect = {.call = event->call, .value = event->code};
    add_arrangements(side, event);
    if (side->which == COMPARE_BASELINE)
        compare_note_waiting(side->comparison, event);
    if (event->kind == RUNTIME_EVENT_TURN) {
        side->in_turn = true;
        side->turn_call = event->call;
    }
    if (event->kind == RUNTIME_EVENT_COMPENSATION_ENDED)
        side->compensation = own_method(side->comparison, key_of_name(event->name));
    if (event->kind == RUNTIME_EVENT_FAILURE ||
        (event->kind == RUNTIME_EVENT_COMPENSATION_ENDED && event->code != MRN_CODE_OK)) {
        effect.kind = EFFECT_FAILURE;
        add_effect(side, effect, event->text, event->text_bytes);
    } else if (event->kind == RUNTIME_EVENT_EXTERNAL_REQUESTED) {
        effect.kind = EFFECT_REQUEST;
        effect.subject = key_of_name(event->name);
        add_effect(side, effect, event->message, event->message_bytes);
    } else if (event->kind == RUNTIME_EVENT_EXTERNAL_RESPONDED) {
        effect.kind = EFFECT_RESPONSE;
        effect.subject = event->other;
        add_effect(side, effect, event->code == MRN_CODE_OK ? event->message : event->text,
                   event->code == MRN_CODE_OK ? event->message_bytes : event->text_bytes);
    } else if (event->kind == RUNTIME_EVENT_CHILD_ENDED) {
        effect.kind = EFFECT_CHILD;
        effect.subject = event->other;
        add_effect(side, effect, NULL, 0);
    }
}

static void on_request(void *user, const struct runtime_request *request) {
    struct observed_side *side = user;
    if (side->which == COMPARE_BASELINE || !request->runs)
        return;
    struct compare_method *method = own_method(
        side->comparison, capture_method_key(request->method->service, request->method->name));
    if (method && method->schema[COMPARE_CANDIDATE] == request->method)
        method->exercised = true;
}

static void on_log(void *user, const struct app_log_line *line) {
    struct observed_side *side = user;
    side->near_limit |= line->kind == APP_LOG_WORK && side->which == COMPARE_CANDIDATE;
}

/* ---- transactions ---- */

/* A counter that is rolled back gives its numbers to other calls. */
static bool is_rolled_back(const struct effect *effect) {
    return effect->kind == EFFECT_NUMBER
               ? effect->subject >> 32 != RUNTIME_CHOICE_NONCE &&
                     effect->subject >> 32 != RUNTIME_CHOICE_COMPENSATION &&
                     effect->subject >> 32 != RUNTIME_CHOICE_TURN_WORK
               : effect->kind != EFFECT_FAILURE;
}

static void on_undone(void *user) {
    struct observed_side *side = user;
    struct effect *all = effects_of(side);
    size_t count = side->kept_count;
    for (size_t i = effect_count(side); i-- > side->kept_count;)
        if (all[i].kind == EFFECT_NUMBER && is_rolled_back(&all[i]))
            compare_unchoose(side->comparison, &all[i]);
    for (size_t i = side->kept_count; i < effect_count(side); i++)
        if (!is_rolled_back(&all[i]))
            all[count++] = all[i];
    side->effects.length_bytes = count * sizeof *all;
    side->written.length_bytes = side->kept_written;
}

static void keep(struct observed_side *side) {
    side->kept_count = effect_count(side);
    side->kept_written = side->written.length_bytes;
}

static void clear(struct observed_side *side) {
    side->effects.length_bytes = side->bytes.length_bytes = side->step_from = side->kept_count = 0;
}

/* `call` is 0 for a transaction of the runtime's own. */
static void end_step(struct observed_side *side, uint64_t call, struct compare_method *method) {
    struct comparison *comparison = side->comparison;
    add_rows(side, call);
    if (call != 0)
        add_effect(side,
                   (struct effect){.kind = EFFECT_STEP,
                                   .call = call,
                                   .subject = side->had_transaction,
                                   .value = side->step_from},
                   NULL, 0);
    for (size_t i = side->step_from; i < effect_count(side); i++) {
        struct effect *effect = &effects_of(side)[i];
        effect->method = effect->method ? effect->method : method;
        effect->step_index = call != 0 ? (uint32_t)effect_count(side) : 0;
        comparison->call_count += side->which == COMPARE_BASELINE && method &&
                                  effect_is_number(effect, RUNTIME_CHOICE_CALL);
    }
    if (method)
        method->near_limit |= side->near_limit;
    side->near_limit = false;
    side->step_from = side->kept_count = effect_count(side);
    if (side->which == COMPARE_BASELINE) {
        comparison->free_steps += FREE_STEPS_PER_STEP;
        return;
    }
    compare_judge_step(comparison, call);
    clear(side);
    comparison->reads.length_bytes = 0;
    memset(comparison->scanned, 0, comparison->table_count * sizeof *comparison->scanned);
}

static void on_kept(void *user) {
    struct observed_side *side = user;
    keep(side);
    if (!side->in_turn)
        end_step(side, 0, NULL);
}

static void on_step(void *user, const struct runtime_step *step) {
    struct observed_side *side = user;
    end_step(side, step->id,
             side->compensation
                 ? side->compensation
                 : own_method(side->comparison, wire_method_key(step->service, step->method)));
    side->in_turn = step->keeps_turn;
    side->compensation = NULL;
}

void compare_result(struct comparison *comparison, enum compare_side which,
                    const struct runtime_result *result) {
    struct observed_side *side = &comparison->sides[which];
    struct compare_method *method = own_method(comparison, result->method_key);
    const bool repeated = !result->ended && runtime_replay_running(side->runtime) != result->id;
    if (result->code != WIRE_CODE_BEGUN)
        add_effect(side,
                   (struct effect){.kind = EFFECT_RESULT,
                                   .call = result->id,
                                   .value = result->code,
                                   .method = method,
                                   .repeated = repeated},
                   result->bytes, method ? result->length_bytes : 0);
    keep(side);
    if (result->ended) /* on_step follows */
        return;
    comparison->call_count += which == COMPARE_BASELINE && method && !repeated;
    side->had_transaction = true;
    end_step(side, result->id, method);
    if (which == COMPARE_CANDIDATE)
        compare_deliver(comparison, comparison->passed_count);
}

static void on_controls(void *user) {
    struct observed_side *side = user;
    load_methods(side);
    load_tables(side);
    if (side->which == COMPARE_BASELINE)
        side->comparison->controls_count = effect_count(side);
    else
        compare_deliver(side->comparison, side->comparison->controls_count);
}

/* ---- epochs ---- */

void compare_begin_epoch(struct comparison *comparison) {
    end_step(&comparison->sides[COMPARE_BASELINE], 0, NULL);
    compare_move_waiting(comparison);
    compare_index(comparison);
    compare_judge_begin(comparison);
}

static uint64_t kept_bytes(const struct comparison *comparison) {
    return comparison->calls.capacity * sizeof(struct compare_slot) +
           comparison->calls.count * 2 * sizeof(struct compared_call) + comparison->loose_bytes +
           comparison->groups.capacity_bytes;
}

static void forget_epoch(struct comparison *comparison) {
    clear(&comparison->sides[COMPARE_BASELINE]);
    compare_index(comparison);
    comparison->passed_count = comparison->delivered_count = comparison->controls_count = 0;
    comparison->free_steps = FREE_STEPS_MIN;
    comparison->sides[0].had_transaction = comparison->sides[1].had_transaction = false;
}

bool compare_end_epoch(struct comparison *comparison) {
    end_step(&comparison->sides[COMPARE_CANDIDATE], 0, NULL);
    compare_deliver_ready(comparison);
    compare_judge_end(comparison);
    forget_epoch(comparison);
    return kept_bytes(comparison) <= COMPARE_KEPT_MAX_BYTES;
}

/* ---- opening ---- */

static void observe(struct comparison *comparison, enum compare_side which,
                    struct runtime *runtime) {
    struct observed_side *side = &comparison->sides[which];
    *side = (struct observed_side){.comparison = comparison,
                                   .runtime = runtime,
                                   .which = which,
                                   .observer = {.row = on_row,
                                                .event = on_event,
                                                .log = on_log,
                                                .undone = on_undone,
                                                .kept = on_kept,
                                                .controlled = on_controls,
                                                .choose = on_choice,
                                                .read = which == COMPARE_CANDIDATE ? on_read : NULL,
                                                .request = on_request,
                                                .user = side}};
    (void)buffer_reserve(&side->bytes, 0); /* so that no effect's bytes are NULL */
    runtime_observe(runtime, &side->observer);
    runtime_on_step(runtime, on_step, side);
}

struct comparison *compare_open(struct runtime *baseline, struct runtime *candidate,
                                const char *application, const char *ignored) {
    struct comparison *comparison = ctl_must(calloc(1, sizeof *comparison));
    comparison->application = application;
    comparison->ignored = ignored;
    comparison->added = ctl_must(json_object());
    observe(comparison, COMPARE_BASELINE, baseline);
    observe(comparison, COMPARE_CANDIDATE, candidate);
    forget_epoch(comparison);
    return comparison;
}

/* Until now, the candidate's active version was the recorded one. */
void compare_start(struct comparison *comparison, struct compare_window window) {
    comparison->window = window;
    for (size_t i = 0; i < comparison->methods.capacity; i++)
        if (comparison->methods.slots[i].pointer)
            ((struct compare_method *)comparison->methods.slots[i].pointer)->declared = false;
    on_controls(&comparison->sides[COMPARE_BASELINE]);
    on_controls(&comparison->sides[COMPARE_CANDIDATE]);
}

void compare_close(struct comparison *comparison) {
    if (!comparison)
        return;
    for (struct observed_side *side = comparison->sides; side < comparison->sides + 2; side++) {
        runtime_observe(side->runtime, NULL);
        runtime_on_step(side->runtime, NULL, NULL);
        buffer_free(&side->effects);
        buffer_free(&side->bytes);
        buffer_free(&side->written);
    }
    for (size_t i = 0; i < comparison->calls.capacity; i++)
        while (comparison->calls.slots[i].pointer) /* a removal may move another call here */
            compare_forget_call(comparison, comparison->calls.slots[i].key);
    for (size_t i = 0; i < comparison->methods.capacity; i++)
        free(comparison->methods.slots[i].pointer);
    compare_map_free(&comparison->methods);
    compare_map_free(&comparison->latest);
    compare_map_free(&comparison->step_rows);
    compare_map_free(&comparison->rows);
    compare_map_free(&comparison->calls);
    compare_map_free(&comparison->repaired);
    compare_map_free(&comparison->unmoved);
    buffer_free(&comparison->due);
    buffer_free(&comparison->buckets);
    buffer_free(&comparison->reads);
    buffer_free(&comparison->differences);
    buffer_free(&comparison->own_results);
    buffer_free(&comparison->ended);
    buffer_free(&comparison->groups);
    free(comparison->encoded.memory);
    json_decref(comparison->added);
    free(comparison);
}
