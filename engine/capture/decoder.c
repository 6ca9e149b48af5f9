#include "capture/decoder.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/observer.h"

#define HISTORY_ROW_MAX_BYTES 16384

struct decoder_table {
    uint64_t id;
    const char *name;
    const struct value_type *type;
    bool selected;
};

struct decoder {
    json_t *rows, *responses; /* the two objects of the description */
    struct value_types *row_types, *response_types;
    size_t table_count;
    struct decoder_table tables[];
};

/* ---- the schema ---- */

static bool is_listed(const char *filter, const json_t *name) {
    size_t name_bytes = json_string_length(name);
    for (const char *at = filter; name_bytes > 0; at++) {
        size_t length = strcspn(at, ",");
        if (length == name_bytes && memcmp(at, json_string_value(name), length) == 0)
            return true;
        at += length;
        if (*at == '\0')
            break;
    }
    return false;
}

static bool matches(const char *filter, const json_t *table) {
    const json_t *was = json_object_get(table, "was");
    bool found = !filter || is_listed(filter, json_object_get(table, "name")) ||
                 is_listed(filter, json_object_get(table, "application"));
    for (size_t i = 0; !found && i < json_array_size(was); i++)
        found = is_listed(filter, json_array_get(was, i));
    return found;
}

struct decoder *decoder_open(const struct capture_frame *schema, const char *filter) {
    size_t at = 0;
    json_t *rows = json_loads(capture_frame_string(schema, &at), 0, NULL);
    const json_t *tables = json_object_get(rows, "tables");
    const json_t *messages = json_object_get(rows, "messages");
    size_t count = json_array_size(tables);
    struct decoder *decoder =
        rows ? calloc(1, sizeof *decoder + count * sizeof decoder->tables[0]) : NULL;
    if (!decoder) {
        json_decref(rows);
        return NULL;
    }
    decoder->rows = rows;
    decoder->responses =
        json_loadb((const char *)schema->payload + at, schema->payload_bytes - at, 0, NULL);
    decoder->row_types = value_types_open(messages, tables);
    decoder->response_types =
        value_types_open(json_object_get(decoder->responses, "messages"), NULL);
    bool good = decoder->responses && decoder->row_types && decoder->response_types;
    for (size_t i = 0; good && i < count; i++) {
        const json_t *table = json_array_get(tables, i);
        decoder->tables[decoder->table_count++] = (struct decoder_table){
            .id = (uint64_t)json_integer_value(json_object_get(table, "id")),
            .name = json_string_value(json_object_get(table, "name")),
            .type = value_types_at(decoder->row_types, json_array_size(messages) + i),
            .selected = matches(filter, table)};
        good = decoder->tables[i].name != NULL;
    }
    if (good)
        return decoder;
    decoder_close(decoder);
    return NULL;
}

void decoder_close(struct decoder *decoder) {
    if (!decoder)
        return;
    value_types_close(decoder->row_types);
    value_types_close(decoder->response_types);
    json_decref(decoder->rows);
    json_decref(decoder->responses);
    free(decoder);
}

static const struct decoder_table *find_table(const struct decoder *decoder, uint64_t id) {
    for (size_t i = 0; i < decoder->table_count; i++)
        if (decoder->tables[i].id == id)
            return &decoder->tables[i];
    return NULL;
}

bool decoder_selects(const struct decoder *decoder, uint64_t lasting_id) {
    const struct decoder_table *table = find_table(decoder, lasting_id);
    return table && table->selected;
}

const struct value_type *decoder_row_type(const struct decoder *decoder, uint64_t lasting_id) {
    const struct decoder_table *table = find_table(decoder, lasting_id);
    return table ? table->type : NULL;
}

bool decoder_same_tables(const struct decoder *a, const struct decoder *b) {
    return json_equal(a->rows, b->rows);
}

static int write_dumped(const char *text, size_t length_bytes, void *out) {
    buffer_add(out, text, length_bytes);
    return 0;
}

static void write_json(struct buffer *out, const json_t *json) {
    if (json_dump_callback(json, write_dumped, out, JSON_COMPACT) != 0)
        out->failed = true;
}

void decoder_write_schema(const struct decoder *decoder, struct buffer *out) {
    const json_t *tables = json_object_get(decoder->rows, "tables");
    const char *separator = "";
    buffer_add_text(out, "\"tables\":[");
    for (size_t i = 0; i < decoder->table_count; i++) {
        if (!decoder->tables[i].selected)
            continue;
        buffer_add_text(out, separator);
        write_json(out, json_array_get(tables, i));
        separator = ",";
    }
    buffer_add_text(out, "],\"messages\":");
    write_json(out, json_object_get(decoder->rows, "messages"));
}

/* ---- rows ---- */

static void write_member(struct buffer *out, const char *before, const char *text) {
    buffer_add_text(out, before);
    value_write_string(out, text, strlen(text));
}

static void write_flag(struct buffer *out, const char *before, bool value) {
    buffer_add_text(out, before);
    buffer_add_text(out, value ? "true" : "false");
}

static void write_operation(struct buffer *out, const struct capture_frame *frame,
                            const struct decoder_table *table) {
    static const char *const starts[] = {[CAPTURE_PUT] = "\"op\":\"put\",\"table\":",
                                         [CAPTURE_DELETE] = "\"op\":\"delete\",\"table\":",
                                         [CAPTURE_ARCHIVE] = "\"op\":\"archive\",\"table\":",
                                         [CAPTURE_CONFIRMED] = "\"op\":\"confirmed\",\"table\":"};
    write_member(out, starts[frame->kind], table->name);
}

static bool write_row(struct buffer *out, const struct capture_frame *frame,
                      const struct decoder_table *table, bool key_only,
                      enum value_masking masking) {
    buffer_add_text(out, key_only ? ",\"key\":" : ",\"row\":");
    return value_write(out, table->type, frame->payload, frame->payload_bytes, key_only, masking);
}

bool decoder_write_change(const struct decoder *decoder, const struct capture_frame *frame,
                          bool in_snapshot, struct buffer *out) {
    const struct decoder_table *table = find_table(decoder, frame->other);
    if (!table)
        return false;
    buffer_add_text(out, "{");
    write_operation(out, frame, table);
    value_write_number(out, ",\"epoch\":", frame->epoch, true);
    if (!in_snapshot)
        value_write_number(out, ",\"n\":", frame->number, false);
    if (frame->call != 0)
        value_write_number(out, ",\"tx\":", frame->call, true);
    bool good = frame->kind == CAPTURE_CONFIRMED ||
                write_row(out, frame, table, frame->kind == CAPTURE_DELETE, VALUE_MASK_NOTHING);
    buffer_add_text(out, "}");
    return good;
}

/* ---- events ---- */

static void begin_event(struct buffer *out, const char *type, const struct capture_frame *frame) {
    write_member(out, "{\"type\":", type);
    value_write_number(out, ",\"epoch\":", frame->epoch, true);
    value_write_number(out, ",\"timeUs\":", frame->time_us, true);
}

/* The rest of the payload. */
static void write_rest(struct buffer *out, const char *before, const struct capture_frame *frame,
                       size_t at) {
    buffer_add_text(out, before);
    value_write_string(out, frame->payload + at, frame->payload_bytes - at);
}

static void write_message(struct buffer *out, const struct capture_frame *frame, size_t at) {
    if (at < frame->payload_bytes)
        write_rest(out, ",\"message\":", frame, at);
}

static void write_code(struct buffer *out, const struct capture_frame *frame) {
    write_member(out, ",\"code\":", mrn_code_text(frame->code));
}

static bool write_row_event(const struct decoder *decoder, const struct capture_frame *frame,
                            struct buffer *out) {
    const struct decoder_table *table = find_table(decoder, frame->other);
    bool is_long = frame->payload_bytes > HISTORY_ROW_MAX_BYTES;
    if (!table)
        return false;
    begin_event(out, "row", frame);
    buffer_add_text(out, ",");
    write_operation(out, frame, table);
    if (is_long)
        value_write_number(out, ",\"rowBytes\":", frame->payload_bytes, false);
    return write_row(out, frame, table, is_long || frame->kind == CAPTURE_DELETE,
                     VALUE_MASK_SECRETS);
}

/* `list` is "requests" or "responses". */
static void write_typed(const struct decoder *decoder, const char *list, const char *key,
                        const char *before, struct bytes bytes, struct buffer *out) {
    const json_t *index = json_object_get(json_object_get(decoder->responses, list), key);
    const struct value_type *type =
        index ? value_types_at(decoder->response_types, (size_t)json_integer_value(index)) : NULL;
    size_t before_bytes = out->length_bytes;
    buffer_add_text(out, before);
    if (!type || !value_write(out, type, bytes.at, pb_length(bytes), false, VALUE_MASK_SECRETS))
        out->length_bytes = before_bytes; /* an older version gave the message another type */
}

void decoder_write_note(const struct decoder *decoder, const char *method, const struct note *note,
                        struct buffer *out) {
    if (*note->caller)
        write_member(out, ",\"caller\":", note->caller);
    if (note->has_request)
        write_typed(decoder, "requests", method, ",\"request\":", note->request, out);
}

static void write_step(const struct decoder *decoder, struct capture_frame step,
                       struct buffer *out) {
    const struct capture_frame *frame = &step;
    size_t at = 0;
    begin_event(out, "step", frame);
    const struct note note = note_take(&step);
    const char *method = capture_frame_string(frame, &at);
    write_member(out, ",\"method\":", method);
    decoder_write_note(decoder, method, &note, out);
    write_flag(out, ",\"first\":", frame->state & CAPTURE_STEP_FIRST);
    value_write_number(out, ",\"waitedUs\":", frame->other, true);
    write_flag(out, ",\"compensating\":", frame->state & CAPTURE_STEP_COMPENSATING);
    write_flag(out, ",\"failed\":", frame->code != MRN_CODE_OK);
    if (frame->code != MRN_CODE_OK)
        write_code(out, frame);
    write_message(out, frame, at);
}

static bool write_log(const struct capture_frame *frame, struct buffer *out) {
    size_t at = 0;
    if (frame->state > MRN_LOG_ERROR || frame->number >= APP_LOG_KIND_COUNT)
        return false;
    begin_event(out, "log", frame);
    value_write_number(out, ",\"call\":", frame->call, true);
    write_member(out, ",\"application\":", capture_frame_string(frame, &at));
    write_member(out, ",\"method\":", capture_frame_string(frame, &at));
    write_member(out, ",\"level\":", app_log_level_name((enum mrn_log_level)frame->state));
    write_member(out, ",\"kind\":", app_log_kind_name((enum app_log_kind)frame->number));
    if (frame->code != MRN_CODE_OK)
        write_code(out, frame);
    write_rest(out, ",\"text\":", frame, at);
    return true;
}

static void write_end(const struct decoder *decoder, const struct capture_frame *frame,
                      struct buffer *out) {
    char key[16];
    begin_event(out, "end", frame);
    write_code(out, frame);
    if (frame->code != MRN_CODE_OK) {
        write_message(out, frame, 0);
        return;
    }
    value_write_number(out, ",\"responseBytes\":", frame->other, false);
    snprintf(key, sizeof key, "%" PRIu32, frame->number);
    if (frame->other == frame->payload_bytes)
        write_typed(decoder, "responses", key,
                    ",\"response\":", bytes_of(frame->payload, frame->payload_bytes), out);
}

static void write_child(const struct capture_frame *frame, const char *state, struct buffer *out) {
    size_t at = 0;
    begin_event(out, "child", frame);
    value_write_number(out, ",\"id\":", frame->other, true);
    write_member(out, ",\"method\":", capture_frame_string(frame, &at));
    write_member(out, ",\"state\":", state);
}

static void write_external(const struct capture_frame *frame, const char *state,
                           struct buffer *out) {
    size_t at = 0;
    begin_event(out, "external", frame);
    value_write_number(out, ",\"id\":", frame->other, true);
    write_member(out, ",\"name\":", capture_frame_string(frame, &at));
    write_member(out, ",\"state\":", state);
    value_write_number(out, ",\"attempt\":", frame->number, false);
    write_flag(out, ",\"compensation\":", frame->state & CAPTURE_EVENT_COMPENSATION);
    write_message(out, frame, at);
}

static void write_compensation(const struct capture_frame *frame, const char *state,
                               struct buffer *out) {
    size_t at = 0;
    begin_event(out, "compensation", frame);
    write_member(out, ",\"name\":", capture_frame_string(frame, &at));
    write_member(out, ",\"state\":", state);
    write_message(out, frame, at);
}

static bool write_runtime_event(const struct capture_frame *frame, struct buffer *out) {
    static const char *const ACTIONS[] = {"none", "cancel", "retry",   "pause",     "resume",
                                          "move", "skip",   "resolve", "reconcile", "repair"};
    switch ((enum runtime_event_kind)(frame->state & ~CAPTURE_EVENT_COMPENSATION)) {
    case RUNTIME_EVENT_WAIT:
        begin_event(out, "wait", frame);
        write_rest(out, ",\"for\":", frame, frame->payload_bytes > 0); /* after its empty name */
        return true;
    case RUNTIME_EVENT_EXTERNAL_REQUESTED: write_external(frame, "requested", out); return true;
    case RUNTIME_EVENT_EXTERNAL_ATTEMPT: write_external(frame, "attempt", out); return true;
    case RUNTIME_EVENT_EXTERNAL_UNKNOWN: write_external(frame, "unknown", out); return true;
    case RUNTIME_EVENT_EXTERNAL_DUE: write_external(frame, "due", out); return true;
    case RUNTIME_EVENT_EXTERNAL_HELD: write_external(frame, "held", out); return true;
    case RUNTIME_EVENT_EXTERNAL_RESPONDED:
        write_external(frame, "responded", out);
        write_code(out, frame);
        return true;
    case RUNTIME_EVENT_CHILD_ENDED:
        write_child(frame, "ended", out);
        write_code(out, frame);
        return true;
    case RUNTIME_EVENT_COMPENSATION_REGISTERED:
        write_compensation(frame, "registered", out);
        return true;
    case RUNTIME_EVENT_COMPENSATION_ENDED:
        write_compensation(frame, frame->code == MRN_CODE_OK ? "succeeded" : "failed", out);
        write_code(out, frame);
        return true;
    case RUNTIME_EVENT_OPERATOR:
        begin_event(out, "operator", frame);
        write_member(out, ",\"action\":",
                     ACTIONS[frame->number < sizeof ACTIONS / sizeof *ACTIONS ? frame->number : 0]);
        return true;
    case RUNTIME_EVENT_TURN:
    case RUNTIME_EVENT_FAILURE:
    case RUNTIME_EVENT_CREATED: break; /* a capture turns these into other frames */
    }
    return false;
}

bool decoder_write_event(const struct decoder *decoder, const struct capture_frame *frame,
                         struct buffer *out) {
    size_t at = 0;
    bool good = true;
    switch (frame->kind) {
    case CAPTURE_SEGMENT:
    case CAPTURE_COMMIT:
    case CAPTURE_ARCHIVE:
    case CAPTURE_CONFIRMED:
    case CAPTURE_SCHEMA: return false;
    case CAPTURE_PUT:
    case CAPTURE_DELETE: good = write_row_event(decoder, frame, out); break;
    case CAPTURE_STEP: write_step(decoder, *frame, out); break;
    case CAPTURE_LOG: good = write_log(frame, out); break;
    case CAPTURE_END: write_end(decoder, frame, out); break;
    case CAPTURE_STARTED: write_child(frame, "started", out); break;
    case CAPTURE_EVENT: good = write_runtime_event(frame, out); break;
    case CAPTURE_JOINED:
        begin_event(out, "joined", frame);
        value_write_number(out, ",\"id\":", frame->other, true);
        break;
    case CAPTURE_CREATED:
        begin_event(out, "created", frame);
        write_member(out, ",\"method\":", capture_frame_string(frame, &at));
        if (frame->other != 0)
            value_write_number(out, ",\"parent\":", frame->other, true);
        break;
    }
    buffer_add_text(out, "}");
    return good;
}
