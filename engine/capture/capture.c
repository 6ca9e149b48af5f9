#include "capture/capture.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "capture/decoder.h"
#include "capture/describe.h"
#include "common/buffer.h"
#include "proto/caller.h"
#include "proto/reasons.h"
#include "runtime/observer.h"
#include "runtime/stored_calls.h"

#define NAME_BYTES 200

struct written {
    const struct stored_table *table; /* NULL: an earlier write has the same key */
    size_t key_at;                    /* in capture.keys */
};

/* A frame that waits for the end of its transaction. */
struct pending {
    struct capture_frame frame;
    size_t payload_at; /* in capture.payloads */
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
    const uint8_t *key; /* a transaction's idempotency key, or NULL */
};

/* The last request that a method got. */
struct received {
    uint64_t call; /* 0: its step has been emitted */
    const struct schema_method *method;
    char caller[MRN_CALLER_ID_MAX_BYTES + 1];
    size_t length_bytes;
    uint8_t bytes[NOTE_REQUEST_MAX_BYTES]; /* unset if the request is longer */
};

struct capture {
    struct runtime *runtime;
    struct runtime_observer observer;
    capture_callback callback;
    void *user;
    bool failed; /* out of memory */

    struct stored_table tables[STORED_TABLES_MAX];
    uint32_t table_count;
    struct buffer methods; /* struct method_name, sorted by key */
    char *schema;
    size_t schema_bytes;

    uint64_t epoch, time_us;
    uint32_t sequence, change_count;
    const struct runtime_body *bodies; /* of the transactions that have no result yet */
    uint32_t body_count;

    struct received received;
    struct buffer terms, request; /* of the next note */

    struct buffer written, keys, slots; /* struct written; their keys; a hash set of them */
    struct buffer logs, events;         /* struct pending */
    size_t kept_event_bytes;            /* a rollback leaves these */
    struct buffer payloads;
    struct stored_buffer encoded;

    bool in_turn; /* of a stored call: `turn` describes its current step */
    struct step turn;
    char turn_method[NAME_BYTES], turn_message[REASON_TEXT_BYTES];
};

const char *capture_frame_string(const struct capture_frame *frame, size_t *at_bytes) {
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
static void *extend(struct capture *capture, struct buffer *buffer, size_t count) {
    void *room = buffer_reserve(buffer, count);
    capture->failed |= !room;
    buffer->length_bytes += room ? count : 0;
    return room;
}

static void append(struct capture *capture, struct buffer *buffer, const void *bytes,
                   size_t count) {
    buffer_add(buffer, bytes, count);
    capture->failed |= buffer->failed;
}

static void emit(struct capture *capture, struct capture_frame frame) {
    frame.epoch = capture->epoch;
    frame.time_us = capture->time_us;
    frame.sequence = capture->sequence++;
    assert(capture->change_count <= capture->sequence); /* every numbered change is emitted */
    if (!capture->failed)
        capture->callback(capture->user, &frame);
}

/* ---- tables and methods ---- */

static void add_method(void *user, const char *service, const char *method,
                       const struct schema_method *schema) {
    struct capture *capture = user;
    struct method_name entry = {.key = capture_method_key(service, method)};
    (void)schema;
    snprintf(entry.name, sizeof entry.name, "%.120s/%.70s", service, method);
    append(capture, &capture->methods, &entry, sizeof entry);
}

static int compare_keys(const void *left, const void *right) {
    uint32_t a = *(const uint32_t *)left, b = *(const uint32_t *)right;
    return (a > b) - (a < b);
}

static const char *method_name(const struct capture *capture, uint32_t key) {
    size_t count = capture->methods.length_bytes / sizeof(struct method_name);
    const struct method_name *found =
        count > 0 ? bsearch(&key, capture->methods.bytes, count, sizeof *found, compare_keys)
                  : NULL;
    return found ? found->name : "unknown";
}

/* Returns a new description, or NULL. */
static char *load_catalog(struct capture *capture, size_t *ret_bytes) {
    uint32_t count = stored_tables(capture->runtime, capture->tables);
    capture->table_count = 0;
    for (uint32_t i = 0; i < count; i++)
        if (capture->tables[i].stored)
            capture->tables[capture->table_count++] = capture->tables[i];
    capture->methods.length_bytes = 0;
    runtime_visit_methods(capture->runtime, add_method, capture);
    if (capture->methods.length_bytes > 0)
        qsort(capture->methods.bytes, capture->methods.length_bytes / sizeof(struct method_name),
              sizeof(struct method_name), compare_keys);
    char *schema =
        capture_describe(capture->runtime, capture->tables, capture->table_count, ret_bytes);
    capture->failed |= !schema;
    return schema;
}

/* A client takes the zeros of a field that becomes optional for unset. That is wrong where an earlier
 * version set the field to zero, so these rows are sent again. */
static void emit_set_zeros(struct capture *capture, const struct stored_table *table,
                           const struct decoder *old, const struct decoder *current) {
    const struct value_type *before = decoder_row_type(old, table->lasting_id);
    const struct value_type *after = decoder_row_type(current, table->lasting_id);
    if (!before || !value_may_gain_presence(before, after))
        return;
    uint64_t buffer[STORED_ROW_WORDS], count = stored_row_count(table);
    for (uint64_t i = 0; i < count && !capture->failed; i++) {
        struct capture_frame frame = {.kind = CAPTURE_PUT, .other = table->lasting_id};
        frame.payload = stored_encode(table, stored_at(table, i, buffer), &capture->encoded,
                                      &frame.payload_bytes);
        capture->failed |= !frame.payload;
        if (frame.payload &&
            value_has_set_zero(before, after, frame.payload, frame.payload_bytes)) {
            frame.number = capture->change_count++;
            emit(capture, frame);
        }
    }
}

static void on_controls(void *user) {
    struct capture *capture = user;
    size_t bytes;
    char *schema = load_catalog(capture, &bytes);
    if (!schema ||
        (bytes == capture->schema_bytes && memcmp(schema, capture->schema, bytes) == 0)) {
        free(schema);
        return;
    }
    bool tables_changed = strcmp(schema, capture->schema) != 0;
    struct capture_frame frame = capture_schema(capture);
    struct decoder *old = decoder_open(&frame, NULL);
    free(capture->schema);
    capture->schema = schema;
    capture->schema_bytes = bytes;
    frame = capture_schema(capture);
    frame.state = tables_changed;
    frame.number = capture->change_count;
    capture->change_count += tables_changed;
    emit(capture, frame);
    struct decoder *current = decoder_open(&frame, NULL);
    capture->failed |= !old || !current;
    for (uint32_t i = 0; i < capture->table_count && !capture->failed; i++)
        emit_set_zeros(capture, &capture->tables[i], old, current);
    decoder_close(old);
    decoder_close(current);
}

struct capture_frame capture_schema(const struct capture *capture) {
    return (struct capture_frame){.kind = CAPTURE_SCHEMA,
                                  .code = CAPTURE_SCHEMA_NOTES,
                                  .payload = (const uint8_t *)capture->schema,
                                  .payload_bytes = capture->schema_bytes};
}

const struct stored_table *capture_tables(const struct capture *capture, uint32_t *ret_count) {
    *ret_count = capture->table_count;
    return capture->tables;
}

/* ---- rows ---- */

static void on_row(void *user, uint32_t lasting_id, const void *key, uint32_t key_bytes) {
    struct capture *capture = user;
    for (uint32_t i = 0; i < capture->table_count; i++) {
        if (capture->tables[i].lasting_id != lasting_id)
            continue;
        const struct written written = {&capture->tables[i], capture->keys.length_bytes};
        append(capture, &capture->keys, key, key_bytes);
        append(capture, &capture->written, &written, sizeof written);
        return;
    }
}

static void on_archived(void *user, uint32_t lasting_id, const uint8_t *row, size_t length_bytes) {
    struct capture *capture = user;
    emit(capture, (struct capture_frame){.kind = CAPTURE_ARCHIVE,
                                         .other = lasting_id,
                                         .number = capture->change_count++,
                                         .payload = row,
                                         .payload_bytes = length_bytes});
}

/* Adds written row `index` to the hash set. False: the set has its key already. */
static bool is_first_write(const struct capture *capture, size_t index) {
    const struct written *all = (const void *)capture->written.bytes, *one = &all[index];
    const uint8_t *key = capture->keys.bytes + one->key_at;
    size_t *slots = (void *)capture->slots.bytes;
    size_t mask = capture->slots.length_bytes / sizeof *slots - 1;
    uint64_t hash = wire_hash_packet(one->table->lasting_id, key, one->table->key_bytes);
    size_t at = (size_t)(hash * UINT64_C(0x9e3779b97f4a7c15) >> 32) & mask;
    assert(index < mask); /* a slot stays empty, so the probe ends */
    for (; slots[at] != 0; at = (at + 1) & mask) {
        const struct written *other = &all[slots[at] - 1];
        if (other->table == one->table &&
            memcmp(capture->keys.bytes + other->key_at, key, one->table->key_bytes) == 0)
            return false;
    }
    slots[at] = index + 1;
    return true;
}

static void emit_row(struct capture *capture, const struct written *written, uint64_t call) {
    const struct stored_table *table = written->table;
    uint64_t key[STORED_ROW_WORDS], buffer[STORED_ROW_WORDS];
    memcpy(key, capture->keys.bytes + written->key_at, table->key_bytes);
    const void *row = stored_find(table, key, buffer);
    if (!row)
        memset((uint8_t *)key + table->key_bytes, 0, table->row_bytes - table->key_bytes);
    struct capture_frame frame = {.kind = row ? CAPTURE_PUT : CAPTURE_DELETE,
                                  .call = call,
                                  .other = table->lasting_id,
                                  .number = capture->change_count++};
    frame.payload = stored_encode(table, row ? row : key, &capture->encoded, &frame.payload_bytes);
    capture->failed |= !frame.payload;
    emit(capture, frame);
}

static void drop_repeated_writes(struct capture *capture) {
    struct written *all = (void *)capture->written.bytes;
    size_t count = capture->written.length_bytes / sizeof(struct written), slot_count = 4;
    while (slot_count < 2 * count)
        slot_count *= 2;
    capture->slots.length_bytes = 0;
    void *slots = extend(capture, &capture->slots, slot_count * sizeof(size_t));
    if (slots)
        memset(slots, 0, capture->slots.length_bytes);
    for (size_t i = 0; i < count && !capture->failed; i++)
        if (!is_first_write(capture, i))
            all[i].table = NULL;
}

static void emit_rows(struct capture *capture, uint64_t call) {
    const struct written *all = (const void *)capture->written.bytes;
    for (size_t i = 0; i < capture->written.length_bytes / sizeof *all && !capture->failed; i++)
        if (all[i].table)
            emit_row(capture, &all[i], call);
}

/* ---- notes ---- */

static void on_request(void *user, const struct runtime_request *request) {
    struct received *received = &((struct capture *)user)->received;
    const char *caller =
        request->caller_bytes > 0 ? caller_id(request->caller, request->caller_bytes) : "";
    received->call = request->call;
    received->method = request->method;
    received->length_bytes = request->length_bytes;
    *(char *)mempcpy(received->caller, caller, strnlen(caller, MRN_CALLER_ID_MAX_BYTES)) = '\0';
    if (request->length_bytes > 0 && request->length_bytes <= sizeof received->bytes)
        memcpy(received->bytes, request->bytes, request->length_bytes);
}

/* Returns the transaction's idempotency key before the runtime scopes it to the caller, or NULL. Results
 * come in the order of the bodies. */
static const uint8_t *take_key(struct capture *capture, uint64_t id) {
    static const uint8_t NONE[NOTE_KEY_BYTES];
    struct wire_body_header header;
    for (; capture->body_count > 0 && capture->bodies->id != id; capture->body_count--)
        capture->bodies++;
    if (capture->body_count == 0 ||
        capture->bodies->length_bytes < sizeof header + sizeof(struct wire_body_extension))
        return NULL;
    memcpy(&header, capture->bodies->bytes, sizeof header);
    const uint8_t *key = (const uint8_t *)capture->bodies->bytes + sizeof header +
                         offsetof(struct wire_body_extension, idempotency_key);
    return (header.flags & WIRE_BODY_EXTENDED) && memcmp(key, NONE, sizeof NONE) != 0 ? key : NULL;
}

static void add_term(struct capture *capture, uint64_t term) {
    append(capture, &capture->terms, &term, sizeof term);
}

/* A transaction that succeeds is found by its rows, so only other calls pay for terms of their values. */
static void append_note(struct capture *capture, const struct step *step) {
    const struct written *all = (const void *)capture->written.bytes;
    struct received *received = &capture->received;
    struct note note = {.caller = ""};
    capture->terms.length_bytes = capture->request.length_bytes = 0;
    for (size_t i = 0; i < capture->written.length_bytes / sizeof *all && !capture->failed; i++)
        if (all[i].table)
            add_term(capture, stored_row_hash(all[i].table, capture->keys.bytes + all[i].key_at));
    if (step->key)
        add_term(capture, note_term(NOTE_TERM_KEY, step->key, NOTE_KEY_BYTES));
    if (received->call == step->call) {
        bool has_values =
            received->method->durable || capture->in_turn || step->code != MRN_CODE_OK;
        note.caller = received->caller;
        if (*note.caller)
            add_term(capture, note_term(NOTE_TERM_CALLER, note.caller, strlen(note.caller)));
        /* Decoders have only the types of the active version, and only a stored call can run in another. */
        note.has_request =
            received->length_bytes <= sizeof received->bytes &&
            !(capture->in_turn &&
              stored_call_request_is_misread(capture->runtime, received->method, received->bytes,
                                             received->length_bytes)) &&
            note_copy_request(received->method->request,
                              bytes_of(received->bytes, received->length_bytes), &capture->request,
                              has_values ? &capture->terms : NULL);
    }
    received->call = 0;
    note.terms = buffer_bytes(&capture->terms);
    note.request = buffer_bytes(&capture->request);
    note_write(&note, &capture->payloads);
    capture->failed |= capture->terms.failed || capture->request.failed || capture->payloads.failed;
}

/* ---- frames that wait for their transaction ---- */

static void append_string(struct capture *capture, const char *text) {
    append(capture, &capture->payloads, text, strlen(text) + 1);
}

/* Appends an error message, with a stored reason turned into its text. */
static void append_message(struct capture *capture, uint32_t code, const void *text, size_t bytes) {
    struct reason_message reason;
    if (bytes > 0 && code != MRN_CODE_OK && reason_format(code, text, bytes, &reason))
        append(capture, &capture->payloads, reason.text, reason.length_bytes);
    else
        append(capture, &capture->payloads, text,
               bytes < CAPTURE_RESPONSE_MAX_BYTES ? bytes : CAPTURE_RESPONSE_MAX_BYTES);
}

/* The frame's payload is all that was appended from `payload_at` on. */
static void defer(struct capture *capture, struct buffer *list, struct capture_frame frame,
                  size_t payload_at) {
    frame.payload_bytes = capture->payloads.length_bytes - payload_at;
    append(capture, list, &(struct pending){frame, payload_at}, sizeof(struct pending));
}

/* Emits the frames of `list` that belong to the call, or else the others. */
static void emit_pending(struct capture *capture, const struct buffer *list, uint64_t call,
                         bool own) {
    const struct pending *all = (const void *)list->bytes;
    for (size_t i = 0; i < list->length_bytes / sizeof *all && !capture->failed; i++) {
        struct capture_frame frame = all[i].frame;
        assert(all[i].payload_at + frame.payload_bytes <= capture->payloads.length_bytes);
        frame.payload = capture->payloads.bytes + all[i].payload_at;
        if (frame.kind == CAPTURE_CREATED && own && call != 0) {
            frame.kind = CAPTURE_STARTED;
            frame.other = frame.call;
            frame.call = call;
        } else if (frame.kind == CAPTURE_CREATED) {
            frame.other = call;
        } else if (frame.call == 0) {
            frame.call = call;
        }
        if ((frame.call == call) == own)
            emit(capture, frame);
    }
}

static void emit_step(struct capture *capture, const struct step *step) {
    size_t payload_at = capture->payloads.length_bytes;
    append_string(capture, step->method);
    if (step->code != MRN_CODE_OK)
        append(capture, &capture->payloads, step->message, strlen(step->message));
    size_t note_at = capture->payloads.length_bytes;
    append_note(capture, step);
    if (!capture->failed)
        emit(capture,
             (struct capture_frame){.kind = CAPTURE_STEP,
                                    .state = step->flags,
                                    .code = step->code,
                                    .number = (uint32_t)(capture->payloads.length_bytes - note_at),
                                    .call = step->call,
                                    .other = step->waited_us,
                                    .payload = capture->payloads.bytes + payload_at,
                                    .payload_bytes = capture->payloads.length_bytes - payload_at});
}

/* Emits all that is pending. `step` is NULL for a transaction of the runtime's own. */
static void flush(struct capture *capture, const struct step *step) {
    uint64_t call = step && !step->idle ? step->call : 0;
    if (capture->written.length_bytes > sizeof(struct written))
        drop_repeated_writes(capture);
    if (call != 0)
        emit_step(capture, step);
    emit_pending(capture, &capture->logs, call, true);
    emit_rows(capture, call);
    emit_pending(capture, &capture->events, call, true);
    emit_pending(capture, &capture->events, call, false);
    emit_pending(capture, &capture->logs, call, false);
    capture->written.length_bytes = capture->keys.length_bytes = capture->payloads.length_bytes = 0;
    capture->logs.length_bytes = capture->events.length_bytes = capture->kept_event_bytes = 0;
}

/* ---- the runtime's callbacks ---- */

static void set_failure(struct capture *capture, struct step *step, uint32_t code, const void *text,
                        size_t text_bytes) {
    struct reason_message reason;
    if (code == MRN_CODE_OK || code >= MRN_CODE_COUNT) /* it waits, or an operator moves it */
        return;
    if (reason_format(code, text, text_bytes, &reason)) {
        text = reason.text;
        text_bytes = reason.length_bytes;
    }
    snprintf(capture->turn_message, sizeof capture->turn_message, "%.*s", (int)text_bytes,
             (const char *)text);
    step->code = (uint8_t)code;
    step->message = capture->turn_message;
}

static void begin_turn(struct capture *capture, const struct runtime_event *event) {
    bool compensating = event->turn == RUNTIME_TURN_COMPENSATION;
    snprintf(capture->turn_method, sizeof capture->turn_method, "%s", event->name);
    capture->in_turn = true;
    capture->turn = (struct step){.call = event->call,
                                  .method = capture->turn_method,
                                  .idle = event->turn == RUNTIME_TURN_IDLE,
                                  .flags = compensating         ? CAPTURE_STEP_COMPENSATING
                                           : event->number == 0 ? CAPTURE_STEP_FIRST
                                                                : 0};
}

static void on_event(void *user, const struct runtime_event *event) {
    struct capture *capture = user;
    if (event->kind == RUNTIME_EVENT_TURN) {
        begin_turn(capture, event);
        return;
    }
    if (event->kind == RUNTIME_EVENT_FAILURE || event->kind == RUNTIME_EVENT_COMPENSATION_ENDED)
        set_failure(capture, &capture->turn, event->code, event->text, event->text_bytes);
    if (event->kind == RUNTIME_EVENT_FAILURE)
        return;
    size_t payload_at = capture->payloads.length_bytes;
    append_string(capture, event->name ? event->name : "");
    append_message(capture, event->code, event->text, event->text_bytes);
    struct capture_frame frame = {
        .kind = event->kind == RUNTIME_EVENT_CREATED ? CAPTURE_CREATED : CAPTURE_EVENT,
        .state = (uint8_t)(event->kind | (event->compensation ? CAPTURE_EVENT_COMPENSATION : 0)),
        .code = (uint8_t)event->code,
        .number = event->number,
        .call = event->call,
        .other = event->other};
    defer(capture, &capture->events, frame, payload_at);
    if (event->kind == RUNTIME_EVENT_EXTERNAL_RESPONDED && event->compensation) {
        frame.state = RUNTIME_EVENT_COMPENSATION_ENDED;
        defer(capture, &capture->events, frame, payload_at);
    }
}

static void on_log(void *user, const struct app_log_line *line) {
    struct capture *capture = user;
    size_t payload_at = capture->payloads.length_bytes;
    /* A compensation runs under an id of its own, but its lines belong to the call that it undoes. */
    bool of_step = line->kind == APP_LOG_MESSAGE || line->kind == APP_LOG_TRAP ||
                   line->kind == APP_LOG_WORK || line->kind == APP_LOG_ERROR;
    append_string(capture, line->application);
    append_string(capture, line->method);
    append(capture, &capture->payloads, line->text,
           line->text_bytes < MRN_LOG_MAX_BYTES ? line->text_bytes : MRN_LOG_MAX_BYTES);
    defer(capture, &capture->logs,
          (struct capture_frame){.kind = CAPTURE_LOG,
                                 .state = (uint8_t)line->level,
                                 .code = (uint8_t)line->code,
                                 .number = line->kind,
                                 .call = of_step ? 0 : line->call_id},
          payload_at);
}

static void on_undone(void *user) {
    struct capture *capture = user;
    capture->written.length_bytes = capture->keys.length_bytes = 0;
    /* A rollback must not bring back events that were already emitted. */
    assert(capture->kept_event_bytes <= capture->events.length_bytes);
    capture->events.length_bytes = capture->kept_event_bytes;
}

static void on_kept(void *user) {
    struct capture *capture = user;
    capture->kept_event_bytes = capture->events.length_bytes;
    if (!capture->in_turn)
        flush(capture, NULL);
}

static void on_step(void *user, const struct runtime_step *step) {
    struct capture *capture = user;
    capture->turn.waited_us = step->waited_us;
    flush(capture, &capture->turn);
    /* A call that keeps its turn reports its next step without another RUNTIME_EVENT_TURN. */
    capture->in_turn = step->keeps_turn;
    capture->turn.flags = 0;
}

static bool is_response_kept(const struct capture *capture, const struct runtime_result *result) {
    if (result->length_bytes > CAPTURE_RESPONSE_MAX_BYTES)
        return false;
    return !result->ended || !stored_call_response_is_misread(capture->runtime, result->id,
                                                              result->bytes, result->length_bytes);
}

static void defer_end(struct capture *capture, const struct runtime_result *result) {
    size_t payload_at = capture->payloads.length_bytes;
    if (result->code != MRN_CODE_OK || is_response_kept(capture, result))
        append_message(capture, result->code, result->bytes, result->length_bytes);
    defer(capture, &capture->events,
          (struct capture_frame){.kind = CAPTURE_END,
                                 .code = (uint8_t)result->code,
                                 .number = result->method_key,
                                 .call = result->id,
                                 .other = result->length_bytes},
          payload_at);
    capture->kept_event_bytes = capture->events.length_bytes;
}

void capture_on_result(void *user, const struct runtime_result *result) {
    struct capture *capture = user;
    uint64_t task = result->id;
    if (runtime_result_is_filler(result))
        return;
    if (result->code != WIRE_CODE_BEGUN)
        defer_end(capture, result);
    else if (result->length_bytes == sizeof task)
        memcpy(&task, result->bytes, sizeof task);
    if (result->ended) /* on_step follows */
        return;
    if (task != result->id)
        defer(capture, &capture->events,
              (struct capture_frame){.kind = CAPTURE_JOINED, .call = result->id, .other = task},
              capture->payloads.length_bytes);
    struct step step = {.call = result->id,
                        .flags = CAPTURE_STEP_FIRST,
                        .key = take_key(capture, result->id),
                        .method = method_name(capture, result->method_key)};
    set_failure(capture, &step, result->code, result->bytes, result->length_bytes);
    flush(capture, &step);
}

/* ---- epochs ---- */

void capture_begin_epoch(struct capture *capture, const struct runtime_epoch *epoch) {
    capture->epoch = epoch->seq;
    capture->time_us = epoch->logical_time_us;
    capture->sequence = capture->change_count = 0;
    capture->bodies = epoch->bodies;
    capture->body_count = epoch->body_count;
}

int capture_end_epoch(struct capture *capture) {
    flush(capture, NULL);
    return capture->failed ? MRN_ERR_NO_MEMORY : 0;
}

struct capture *capture_open(struct runtime *runtime, capture_callback callback, void *user) {
    struct capture *capture = calloc(1, sizeof *capture);
    if (!capture)
        return NULL;
    capture->runtime = runtime;
    capture->callback = callback;
    capture->user = user;
    capture->observer = (struct runtime_observer){.row = on_row,
                                                  .event = on_event,
                                                  .log = on_log,
                                                  .undone = on_undone,
                                                  .kept = on_kept,
                                                  .controlled = on_controls,
                                                  .request = on_request,
                                                  .archived = on_archived,
                                                  .user = capture};
    capture->schema = load_catalog(capture, &capture->schema_bytes);
    (void)extend(capture, &capture->payloads, 0); /* so that no payload is NULL */
    if (capture->failed) {
        capture_close(capture);
        return NULL;
    }
    runtime_observe(runtime, &capture->observer);
    runtime_on_step(runtime, on_step, capture);
    return capture;
}

void capture_close(struct capture *capture) {
    if (!capture)
        return;
    runtime_observe(capture->runtime, NULL);
    runtime_on_step(capture->runtime, NULL, NULL);
    free(capture->methods.bytes);
    free(capture->written.bytes);
    free(capture->keys.bytes);
    free(capture->slots.bytes);
    free(capture->terms.bytes);
    free(capture->request.bytes);
    free(capture->logs.bytes);
    free(capture->events.bytes);
    free(capture->payloads.bytes);
    free(capture->encoded.memory);
    free(capture->schema);
    free(capture);
}
