#include "trace/trace.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/reasons.h"
#include "runtime/observer.h"
#include "trace/decoder.h"
#include "trace/describe.h"

#define NAME_BYTES 200

struct vector {
    uint8_t *bytes;
    size_t used_bytes, capacity_bytes;
};

struct written {
    const struct stored_table *table;
    size_t key_at; /* in trace.keys */
};

/* A frame that waits for the end of its transaction. */
struct pending {
    struct trace_frame frame;
    size_t payload_at; /* in trace.payloads */
};

struct method_name {
    uint32_t key; /* wire_method_key */
    char name[NAME_BYTES];
};

/* The transaction or step that has just ended. */
struct step {
    uint64_t call, waited_us;
    uint8_t flags, code;
    bool idle;
    const char *method, *message;
};

struct trace {
    struct runtime *runtime;
    struct runtime_observer observer;
    trace_callback callback;
    void *user;
    bool failed; /* out of memory */

    struct stored_table tables[STORED_TABLES_MAX];
    uint32_t table_count;
    struct vector methods; /* struct method_name, sorted by key */
    char *schema;
    size_t schema_bytes;

    uint64_t epoch, time_us;
    uint32_t sequence, change_count;

    struct vector written, keys, slots; /* struct written; their keys; a hash set of them */
    struct vector logs, events;         /* struct pending */
    size_t kept_event_bytes;            /* a rollback leaves these */
    struct vector payloads;
    struct stored_buffer encoded;

    bool in_turn; /* of a stored call: `turn` describes its current step */
    struct step turn;
    char turn_method[NAME_BYTES], turn_message[REASON_TEXT_BYTES];
};

const char *trace_frame_string(const struct trace_frame *frame, size_t *at_bytes) {
    if (*at_bytes >= frame->payload_bytes)
        return "";
    const uint8_t *start = frame->payload + *at_bytes;
    const uint8_t *end = memchr(start, 0, frame->payload_bytes - *at_bytes);
    if (!end)
        return "";
    *at_bytes += (size_t)(end - start) + 1;
    return (const char *)start;
}

/* Returns room for `count` more bytes, or NULL. */
static void *extend(struct trace *trace, struct vector *vector, size_t count) {
    if (!vector->bytes || vector->capacity_bytes - vector->used_bytes < count) {
        size_t capacity_bytes = 2 * (vector->used_bytes + count) + 256;
        uint8_t *bytes = realloc(vector->bytes, capacity_bytes);
        trace->failed |= !bytes;
        if (!bytes)
            return NULL;
        vector->bytes = bytes;
        vector->capacity_bytes = capacity_bytes;
    }
    vector->used_bytes += count;
    return vector->bytes + vector->used_bytes - count;
}

static void append(struct trace *trace, struct vector *vector, const void *bytes, size_t count) {
    void *room = extend(trace, vector, count);
    if (room && count > 0)
        memcpy(room, bytes, count);
}

static void emit(struct trace *trace, struct trace_frame frame) {
    frame.epoch = trace->epoch;
    frame.time_us = trace->time_us;
    frame.sequence = trace->sequence++;
    if (!trace->failed)
        trace->callback(trace->user, &frame);
}

/* ---- tables and methods ---- */

static void add_method(void *user, const char *service, const char *method,
                       const struct schema_method *schema) {
    struct trace *trace = user;
    struct method_name entry = {.key = trace_method_key(service, method)};
    (void)schema;
    snprintf(entry.name, sizeof entry.name, "%.120s/%.70s", service, method);
    append(trace, &trace->methods, &entry, sizeof entry);
}

static int compare_keys(const void *left, const void *right) {
    uint32_t a = *(const uint32_t *)left, b = *(const uint32_t *)right;
    return (a > b) - (a < b);
}

static const char *method_name(const struct trace *trace, uint32_t key) {
    size_t count = trace->methods.used_bytes / sizeof(struct method_name);
    const struct method_name *found =
        count > 0 ? bsearch(&key, trace->methods.bytes, count, sizeof *found, compare_keys) : NULL;
    return found ? found->name : "unknown";
}

/* Returns a new description, or NULL. */
static char *load_catalog(struct trace *trace, size_t *ret_bytes) {
    uint32_t count = stored_tables(trace->runtime, trace->tables);
    trace->table_count = 0;
    for (uint32_t i = 0; i < count; i++)
        if (trace->tables[i].stored)
            trace->tables[trace->table_count++] = trace->tables[i];
    trace->methods.used_bytes = 0;
    runtime_visit_methods(trace->runtime, add_method, trace);
    if (trace->methods.used_bytes > 0)
        qsort(trace->methods.bytes, trace->methods.used_bytes / sizeof(struct method_name),
              sizeof(struct method_name), compare_keys);
    char *schema = trace_describe(trace->runtime, trace->tables, trace->table_count, ret_bytes);
    trace->failed |= !schema;
    return schema;
}

/* A client takes the zeros of a field that becomes optional for unset. That is wrong where an earlier
 * version set the field to zero, so these rows are sent again. */
static void emit_set_zeros(struct trace *trace, const struct stored_table *table,
                           const struct decoder *old, const struct decoder *current) {
    const struct value_type *before = decoder_row_type(old, table->lasting_id);
    const struct value_type *after = decoder_row_type(current, table->lasting_id);
    if (!before || !value_may_gain_presence(before, after))
        return;
    uint64_t buffer[STORED_ROW_WORDS], count = stored_row_count(table);
    for (uint64_t i = 0; i < count && !trace->failed; i++) {
        struct trace_frame frame = {.kind = TRACE_PUT, .other = table->lasting_id};
        frame.payload = stored_encode(table, stored_at(table, i, buffer), &trace->encoded,
                                      &frame.payload_bytes);
        trace->failed |= !frame.payload;
        if (frame.payload &&
            value_has_set_zero(before, after, frame.payload, frame.payload_bytes)) {
            frame.number = trace->change_count++;
            emit(trace, frame);
        }
    }
}

static void on_controls(void *user) {
    struct trace *trace = user;
    size_t bytes;
    char *schema = load_catalog(trace, &bytes);
    if (!schema || (bytes == trace->schema_bytes && memcmp(schema, trace->schema, bytes) == 0)) {
        free(schema);
        return;
    }
    bool tables_changed = strcmp(schema, trace->schema) != 0;
    struct trace_frame frame = trace_schema(trace);
    struct decoder *old = decoder_open(&frame, NULL);
    free(trace->schema);
    trace->schema = schema;
    trace->schema_bytes = bytes;
    frame = trace_schema(trace);
    frame.state = tables_changed;
    frame.number = trace->change_count;
    trace->change_count += tables_changed;
    emit(trace, frame);
    struct decoder *current = decoder_open(&frame, NULL);
    trace->failed |= !old || !current;
    for (uint32_t i = 0; i < trace->table_count && !trace->failed; i++)
        emit_set_zeros(trace, &trace->tables[i], old, current);
    decoder_close(old);
    decoder_close(current);
}

struct trace_frame trace_schema(const struct trace *trace) {
    return (struct trace_frame){.kind = TRACE_SCHEMA,
                                .payload = (const uint8_t *)trace->schema,
                                .payload_bytes = trace->schema_bytes};
}

const struct stored_table *trace_tables(const struct trace *trace, uint32_t *ret_count) {
    *ret_count = trace->table_count;
    return trace->tables;
}

/* ---- rows ---- */

static void on_row(void *user, uint32_t lasting_id, const void *key, uint32_t key_bytes) {
    struct trace *trace = user;
    for (uint32_t i = 0; i < trace->table_count; i++) {
        if (trace->tables[i].lasting_id != lasting_id)
            continue;
        const struct written written = {&trace->tables[i], trace->keys.used_bytes};
        append(trace, &trace->keys, key, key_bytes);
        append(trace, &trace->written, &written, sizeof written);
        return;
    }
}

/* Adds written row `index` to the hash set. False: the set has its key already. */
static bool is_first_write(const struct trace *trace, size_t index) {
    const struct written *all = (const void *)trace->written.bytes, *one = &all[index];
    const uint8_t *key = trace->keys.bytes + one->key_at;
    size_t *slots = (void *)trace->slots.bytes;
    size_t mask = trace->slots.used_bytes / sizeof *slots - 1;
    uint64_t hash = wire_hash_packet(one->table->lasting_id, key, one->table->key_bytes);
    size_t at = (size_t)(hash * UINT64_C(0x9e3779b97f4a7c15) >> 32) & mask;
    for (; slots[at] != 0; at = (at + 1) & mask) {
        const struct written *other = &all[slots[at] - 1];
        if (other->table == one->table &&
            memcmp(trace->keys.bytes + other->key_at, key, one->table->key_bytes) == 0)
            return false;
    }
    slots[at] = index + 1;
    return true;
}

static void emit_row(struct trace *trace, const struct written *written, uint64_t call) {
    const struct stored_table *table = written->table;
    uint64_t key[STORED_ROW_WORDS], buffer[STORED_ROW_WORDS];
    memcpy(key, trace->keys.bytes + written->key_at, table->key_bytes);
    const void *row = stored_find(table, key, buffer);
    if (!row)
        memset((uint8_t *)key + table->key_bytes, 0, table->row_bytes - table->key_bytes);
    struct trace_frame frame = {.kind = row ? TRACE_PUT : TRACE_DELETE,
                                .call = call,
                                .other = table->lasting_id,
                                .number = trace->change_count++};
    frame.payload = stored_encode(table, row ? row : key, &trace->encoded, &frame.payload_bytes);
    trace->failed |= !frame.payload;
    emit(trace, frame);
}

static void emit_rows(struct trace *trace, uint64_t call) {
    size_t count = trace->written.used_bytes / sizeof(struct written), slot_count = 4;
    while (slot_count < 2 * count)
        slot_count *= 2;
    trace->slots.used_bytes = 0;
    void *slots = extend(trace, &trace->slots, slot_count * sizeof(size_t));
    if (slots)
        memset(slots, 0, trace->slots.used_bytes);
    for (size_t i = 0; i < count && !trace->failed; i++)
        if (count == 1 || is_first_write(trace, i))
            emit_row(trace, (const struct written *)(const void *)trace->written.bytes + i, call);
}

/* ---- frames that wait for their transaction ---- */

static void append_string(struct trace *trace, const char *text) {
    append(trace, &trace->payloads, text, strlen(text) + 1);
}

/* Appends an error message, with a stored reason turned into its text. */
static void append_message(struct trace *trace, uint32_t code, const void *text, size_t bytes) {
    struct reason_message reason;
    if (bytes > 0 && code != MRN_CODE_OK && reason_format(code, text, bytes, &reason))
        append(trace, &trace->payloads, reason.text, reason.length_bytes);
    else
        append(trace, &trace->payloads, text,
               bytes < TRACE_RESPONSE_MAX_BYTES ? bytes : TRACE_RESPONSE_MAX_BYTES);
}

/* The frame's payload is all that was appended from `payload_at` on. */
static void defer(struct trace *trace, struct vector *list, struct trace_frame frame,
                  size_t payload_at) {
    frame.payload_bytes = trace->payloads.used_bytes - payload_at;
    append(trace, list, &(struct pending){frame, payload_at}, sizeof(struct pending));
}

/* Emits the frames of `list` that belong to the call, or else the others. */
static void emit_pending(struct trace *trace, const struct vector *list, uint64_t call, bool own) {
    const struct pending *all = (const void *)list->bytes;
    for (size_t i = 0; i < list->used_bytes / sizeof *all && !trace->failed; i++) {
        struct trace_frame frame = all[i].frame;
        frame.payload = trace->payloads.bytes + all[i].payload_at;
        if (frame.kind == TRACE_CREATED && own && call != 0) {
            frame.kind = TRACE_STARTED;
            frame.other = frame.call;
            frame.call = call;
        } else if (frame.kind == TRACE_CREATED) {
            frame.other = call;
        } else if (frame.call == 0) {
            frame.call = call;
        }
        if ((frame.call == call) == own)
            emit(trace, frame);
    }
}

static void emit_step(struct trace *trace, const struct step *step) {
    size_t payload_at = trace->payloads.used_bytes;
    append_string(trace, step->method);
    if (step->code != MRN_CODE_OK)
        append(trace, &trace->payloads, step->message, strlen(step->message));
    if (!trace->failed)
        emit(trace, (struct trace_frame){.kind = TRACE_STEP,
                                         .state = step->flags,
                                         .code = step->code,
                                         .call = step->call,
                                         .other = step->waited_us,
                                         .payload = trace->payloads.bytes + payload_at,
                                         .payload_bytes = trace->payloads.used_bytes - payload_at});
}

/* Emits all that is pending. `step` is NULL for a transaction of the runtime's own. */
static void flush(struct trace *trace, const struct step *step) {
    uint64_t call = step && !step->idle ? step->call : 0;
    if (call != 0)
        emit_step(trace, step);
    emit_pending(trace, &trace->logs, call, true);
    if (trace->written.used_bytes > 0)
        emit_rows(trace, call);
    emit_pending(trace, &trace->events, call, true);
    emit_pending(trace, &trace->events, call, false);
    emit_pending(trace, &trace->logs, call, false);
    trace->written.used_bytes = trace->keys.used_bytes = trace->payloads.used_bytes = 0;
    trace->logs.used_bytes = trace->events.used_bytes = trace->kept_event_bytes = 0;
}

/* ---- the runtime's callbacks ---- */

static void set_failure(struct trace *trace, struct step *step, uint32_t code, const void *text,
                        size_t text_bytes) {
    struct reason_message reason;
    if (code == MRN_CODE_OK || code >= MRN_CODE_COUNT) /* it waits, or an operator moves it */
        return;
    if (reason_format(code, text, text_bytes, &reason)) {
        text = reason.text;
        text_bytes = reason.length_bytes;
    }
    snprintf(trace->turn_message, sizeof trace->turn_message, "%.*s", (int)text_bytes,
             (const char *)text);
    step->code = (uint8_t)code;
    step->message = trace->turn_message;
}

static void begin_turn(struct trace *trace, const struct runtime_event *event) {
    bool compensating = event->turn == RUNTIME_TURN_COMPENSATION;
    snprintf(trace->turn_method, sizeof trace->turn_method, "%s", event->name);
    trace->in_turn = true;
    trace->turn = (struct step){.call = event->call,
                                .method = trace->turn_method,
                                .idle = event->turn == RUNTIME_TURN_IDLE,
                                .flags = compensating         ? TRACE_STEP_COMPENSATING
                                         : event->number == 0 ? TRACE_STEP_FIRST
                                                              : 0};
}

static void on_event(void *user, const struct runtime_event *event) {
    struct trace *trace = user;
    if (event->kind == RUNTIME_EVENT_TURN) {
        begin_turn(trace, event);
        return;
    }
    if (event->kind == RUNTIME_EVENT_FAILURE || event->kind == RUNTIME_EVENT_COMPENSATION_ENDED)
        set_failure(trace, &trace->turn, event->code, event->text, event->text_bytes);
    if (event->kind == RUNTIME_EVENT_FAILURE)
        return;
    size_t payload_at = trace->payloads.used_bytes;
    append_string(trace, event->name ? event->name : "");
    append_message(trace, event->code, event->text, event->text_bytes);
    struct trace_frame frame = {
        .kind = event->kind == RUNTIME_EVENT_CREATED ? TRACE_CREATED : TRACE_EVENT,
        .state = (uint8_t)(event->kind | (event->compensation ? TRACE_EVENT_COMPENSATION : 0)),
        .code = (uint8_t)event->code,
        .number = event->number,
        .call = event->call,
        .other = event->other};
    defer(trace, &trace->events, frame, payload_at);
    if (event->kind == RUNTIME_EVENT_EXTERNAL_RESPONDED && event->compensation) {
        frame.state = RUNTIME_EVENT_COMPENSATION_ENDED;
        defer(trace, &trace->events, frame, payload_at);
    }
}

static void on_log(void *user, const struct app_log_line *line) {
    struct trace *trace = user;
    size_t payload_at = trace->payloads.used_bytes;
    /* A compensation runs under an id of its own, but its lines belong to the call that it undoes. */
    bool of_step = line->kind == APP_LOG_MESSAGE || line->kind == APP_LOG_TRAP;
    append_string(trace, line->application);
    append_string(trace, line->method);
    append(trace, &trace->payloads, line->text,
           line->text_bytes < MRN_LOG_MAX_BYTES ? line->text_bytes : MRN_LOG_MAX_BYTES);
    defer(trace, &trace->logs,
          (struct trace_frame){.kind = TRACE_LOG,
                               .state = (uint8_t)line->level,
                               .code = (uint8_t)line->code,
                               .number = line->kind,
                               .call = of_step ? 0 : line->call_id},
          payload_at);
}

static void on_undone(void *user) {
    struct trace *trace = user;
    trace->written.used_bytes = trace->keys.used_bytes = 0;
    trace->events.used_bytes = trace->kept_event_bytes;
}

static void on_kept(void *user) {
    struct trace *trace = user;
    trace->kept_event_bytes = trace->events.used_bytes;
    if (!trace->in_turn)
        flush(trace, NULL);
}

static void on_step(void *user, const struct runtime_step *step) {
    struct trace *trace = user;
    trace->turn.waited_us = step->waited_us;
    flush(trace, &trace->turn);
    /* A call that keeps its turn reports its next step without another RUNTIME_EVENT_TURN. */
    trace->in_turn = step->keeps_turn;
    trace->turn.flags = 0;
}

static void defer_end(struct trace *trace, const struct runtime_result *result) {
    size_t payload_at = trace->payloads.used_bytes;
    if (result->code != MRN_CODE_OK || result->length_bytes <= TRACE_RESPONSE_MAX_BYTES)
        append_message(trace, result->code, result->bytes, result->length_bytes);
    defer(trace, &trace->events,
          (struct trace_frame){.kind = TRACE_END,
                               .code = (uint8_t)result->code,
                               .number = result->method_key,
                               .call = result->id,
                               .other = result->length_bytes},
          payload_at);
    trace->kept_event_bytes = trace->events.used_bytes;
}

void trace_on_result(void *user, const struct runtime_result *result) {
    struct trace *trace = user;
    uint64_t task = result->id;
    if (result->code != WIRE_CODE_BEGUN)
        defer_end(trace, result);
    else if (result->length_bytes == sizeof task)
        memcpy(&task, result->bytes, sizeof task);
    if (result->ended) /* on_step follows */
        return;
    if (task != result->id)
        defer(trace, &trace->events,
              (struct trace_frame){.kind = TRACE_JOINED, .call = result->id, .other = task},
              trace->payloads.used_bytes);
    struct step step = {.call = result->id,
                        .flags = TRACE_STEP_FIRST,
                        .method = method_name(trace, result->method_key)};
    set_failure(trace, &step, result->code, result->bytes, result->length_bytes);
    flush(trace, &step);
}

/* ---- epochs ---- */

void trace_begin_epoch(struct trace *trace, const struct runtime_epoch *epoch) {
    trace->epoch = epoch->seq;
    trace->time_us = epoch->logical_time_us;
    trace->sequence = trace->change_count = 0;
}

int trace_end_epoch(struct trace *trace) {
    flush(trace, NULL);
    return trace->failed ? MRN_ERR_NO_MEMORY : 0;
}

struct trace *trace_open(struct runtime *runtime, trace_callback callback, void *user) {
    struct trace *trace = calloc(1, sizeof *trace);
    if (!trace)
        return NULL;
    trace->runtime = runtime;
    trace->callback = callback;
    trace->user = user;
    trace->observer = (struct runtime_observer){.row = on_row,
                                                .event = on_event,
                                                .log = on_log,
                                                .undone = on_undone,
                                                .kept = on_kept,
                                                .controlled = on_controls,
                                                .user = trace};
    trace->schema = load_catalog(trace, &trace->schema_bytes);
    (void)extend(trace, &trace->payloads, 0); /* so that no payload is NULL */
    if (trace->failed) {
        trace_close(trace);
        return NULL;
    }
    runtime_observe(runtime, &trace->observer);
    runtime_on_step(runtime, on_step, trace);
    return trace;
}

void trace_close(struct trace *trace) {
    if (!trace)
        return;
    runtime_observe(trace->runtime, NULL);
    runtime_on_step(trace->runtime, NULL, NULL);
    free(trace->methods.bytes);
    free(trace->written.bytes);
    free(trace->keys.bytes);
    free(trace->slots.bytes);
    free(trace->logs.bytes);
    free(trace->events.bytes);
    free(trace->payloads.bytes);
    free(trace->encoded.memory);
    free(trace->schema);
    free(trace);
}
