#include "ctl/replay/replay_trace.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

#include "common/text.h"
#include "ctl/ctl.h"
#include "ctl/ctl_task.h"
#include "ctl/replay/replay_values.h"
#include "proto/reasons.h"
#include "sql/row_json.h"

#define ACCESSES_MAX 100 /* reads, and writes, that a step shows */
#define LINE_MAX_BYTES 2000
#define NAME_BYTES 200
#define KEY_TEXT_BYTES 400
#define VERSION_BYTES 4 /* of its hash, as `app versions` starts it */

enum step_kind { STEP_METHOD, STEP_COMPENSATION, STEP_ARRIVAL /* no method runs */ };

/* The current step. */
struct step {
    bool is_ours;
    bool has_heading;
    enum step_kind kind;
    uint64_t read_count, write_count;
    bool has_written; /* since the last rollback */
    json_t *rows;     /* the JSON of each row that was shown, or null, by its name */
    /* The scan that the last line belongs to; `scan_index` is NULL if there is none. */
    const struct schema_index *scan_index;
    uint64_t scan_prefix[STORED_INDEX_KEY_WORDS], scan_rows;
};

struct replay_trace {
    const struct runtime *runtime;
    struct runtime_observer observer;
    uint64_t call;
    const struct wire_hash *changed;
    bool shows_all;
    struct replay_trace_status status;

    struct stored_table tables[STORED_TABLES_MAX];
    struct row_json *printers[STORED_TABLES_MAX];
    uint32_t table_count;

    uint64_t epoch, time_us;
    uint64_t running;    /* the call whose transaction or step runs, or 0 */
    uint64_t last_child; /* whose end was just shown; its result follows */
    char method[NAME_BYTES], child_method[NAME_BYTES];
    uint64_t step_number, step_us, open_externals;
    bool has_caller;
    struct step step;
    struct buffer line;
    struct buffer
        pending; /* lines from another call's transaction, which may still be rolled back */
    uint64_t pending_responses;
    bool has_recorded;
    uint32_t recorded_code;
    struct buffer recorded;
};

/* ---- lines ---- */

static void flush(struct replay_trace *trace) {
    trace->status.is_seen |= trace->pending.length_bytes > 0;
    if (trace->pending.length_bytes > 0)
        fputs(buffer_text(&trace->pending), stdout);
    trace->pending.length_bytes = 0;
    trace->open_externals -= trace->pending_responses < trace->open_externals
                                 ? trace->pending_responses
                                 : trace->open_externals;
    trace->pending_responses = 0;
}

/* Moves trace->line to the pending lines, in a form that is safe on a terminal. */
static void end_line(struct replay_trace *trace) {
    const size_t whole = trace->line.length_bytes;
    size_t shown = whole > LINE_MAX_BYTES && !trace->shows_all ? LINE_MAX_BYTES : whole;
    while (shown < whole && (trace->line.bytes[shown] & 0xc0) == 0x80)
        shown--;
    char *room = ctl_must(buffer_reserve(&trace->pending, TEXT_VISIBLE_MAX(shown)));
    trace->pending.length_bytes += text_visible(room, trace->line.text, shown);
    if (shown < whole)
        buffer_printf(&trace->pending, "... (%zu more bytes; --all shows them)", whole - shown);
    buffer_add_text(&trace->pending, "\n");
    trace->line.length_bytes = 0;
    if (trace->step.is_ours)
        flush(trace);
}

static void write_time(struct replay_trace *trace) {
    char time[CTL_SPAN_BYTES];
    buffer_printf(&trace->line, "%s.%03u UTC, epoch %" PRIu64, ctl_task_time(trace->time_us, time),
                  (unsigned)(trace->time_us / 1000 % 1000), trace->epoch);
}

static void print_heading(struct replay_trace *trace) {
    char span[CTL_SPAN_BYTES];
    trace->step.has_heading = true;
    if (trace->step.kind != STEP_METHOD)
        buffer_printf(&trace->line, "%-10s ",
                      trace->step.kind == STEP_ARRIVAL ? "arrival" : "compensate");
    else
        buffer_printf(&trace->line, "step %-5" PRIu64 " ", trace->step_number);
    write_time(trace);
    const uint64_t waited_us = trace->step_us != 0 && trace->time_us > trace->step_us
                                   ? trace->time_us - trace->step_us
                                   : 0;
    if (waited_us >= 1000000)
        buffer_printf(&trace->line, ", after %s", ctl_task_span(waited_us, span));
    else if (waited_us > 0)
        buffer_printf(&trace->line, ", after %.1f ms", (double)waited_us / 1000);
    trace->step_us = trace->time_us;
    end_line(trace);
}

/* Starts a line, which is indented under the heading of the call's own step. */
static struct buffer *begin_line(struct replay_trace *trace, const char *verb) {
    if (trace->step.is_ours && !trace->step.has_heading)
        print_heading(trace);
    trace->step.scan_index = NULL;
    buffer_printf(&trace->line, trace->step.is_ours ? "  %-8s " : "%-10s ", verb);
    return &trace->line;
}

__attribute__((format(printf, 3, 4))) static void
print_line(struct replay_trace *trace, const char *verb, const char *format, ...) {
    char text[3 * NAME_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    buffer_add_text(begin_line(trace, verb), text);
    end_line(trace);
}

/* Appends ": message", with a stored reason turned into its text. */
static void write_reason(struct buffer *line, uint32_t code, const void *text,
                         size_t length_bytes) {
    struct reason_message reason;
    if (length_bytes == 0)
        return;
    buffer_add_text(line, ": ");
    if (reason_format(code, text, length_bytes, &reason))
        buffer_add(line, reason.text, reason.length_bytes);
    else
        buffer_add(line, text, length_bytes);
}

static void write_message(struct replay_trace *trace, struct replay_message message) {
    buffer_add_text(&trace->line, " ");
    replay_write_message(&trace->line, trace->runtime, &message);
}

/* Ends the line with "ok {...}" or "code: message". */
static void end_with_outcome(struct replay_trace *trace, const char *method, uint32_t code,
                             const void *bytes, size_t length_bytes) {
    buffer_add_text(&trace->line, mrn_code_text(code));
    if (code == MRN_CODE_OK)
        write_message(trace, (struct replay_message){method, true, bytes, length_bytes, NULL});
    else
        write_reason(&trace->line, code, bytes, length_bytes);
    end_line(trace);
}

/* ---- steps ---- */

static void begin_step(struct replay_trace *trace, enum step_kind kind) {
    flush(trace);
    json_decref(trace->step.rows);
    trace->step = (struct step){.is_ours = true, .kind = kind, .rows = ctl_must(json_object())};
    trace->step_number += kind == STEP_METHOD;
}

static void end_step(struct replay_trace *trace) {
    const struct step *step = &trace->step;
    flush(trace);
    if (!step->is_ours)
        return;
    if (!trace->shows_all && (step->read_count > ACCESSES_MAX || step->write_count > ACCESSES_MAX))
        print_line(trace, "omitted", "%" PRIu64 " reads and %" PRIu64 " writes; --all shows them",
                   step->read_count > ACCESSES_MAX ? step->read_count - ACCESSES_MAX : 0,
                   step->write_count > ACCESSES_MAX ? step->write_count - ACCESSES_MAX : 0);
    trace->step.is_ours = false;
}

static void write_version(struct replay_trace *trace, const struct schema *schema) {
    struct runtime_version code;
    if (!replay_find_version(trace->runtime, schema, &code))
        return;
    if (trace->changed && !memcmp(&code.hash, trace->changed, sizeof code.hash)) {
        trace->status.ran_changed = true;
        buffer_add_text(&trace->line, ", changed code");
        return;
    }
    buffer_printf(&trace->line, ", version %" PRIu64 " (", code.version);
    for (size_t i = 0; i < VERSION_BYTES; i++)
        buffer_printf(&trace->line, "%02x", code.hash.bytes[i]);
    buffer_add_text(&trace->line, ")");
}

static void on_request(void *user, const struct runtime_request *request) {
    struct replay_trace *trace = user;
    char name[NAME_BYTES];
    trace->running = trace->running != 0 ? trace->running : request->call;
    if (request->call == trace->call && !trace->step.is_ours)
        begin_step(trace, request->runs ? STEP_METHOD : STEP_ARRIVAL);
    if (!trace->step.is_ours)
        return;
    snprintf(name, sizeof name, "%.120s/%.70s", request->method->service, request->method->name);
    if (trace->step.kind != STEP_COMPENSATION)
        memcpy(trace->method, name, sizeof name);
    buffer_add_text(begin_line(trace, "method"), name);
    if (request->runs)
        write_version(trace, request->schema);
    else
        buffer_add_text(&trace->line, ", not run on arrival");
    end_line(trace);
    if (!trace->has_caller && request->caller_bytes > 0) {
        replay_write_caller(begin_line(trace, "caller"), request->caller, request->caller_bytes);
        end_line(trace);
    } else if (!trace->has_caller) {
        print_line(trace, "caller", "anonymous");
    }
    trace->has_caller = true;
    replay_write_message(begin_line(trace, "request"), trace->runtime,
                         &(struct replay_message){name, false, request->bytes,
                                                  request->length_bytes, request->schema});
    end_line(trace);
}

/* ---- rows ---- */

static void close_printers(struct replay_trace *trace) {
    for (uint32_t i = 0; i < trace->table_count; i++) {
        row_json_close(trace->printers[i]);
        trace->printers[i] = NULL;
    }
}

static void on_controls(void *user) {
    struct replay_trace *trace = user;
    close_printers(trace);
    trace->table_count = stored_tables(trace->runtime, trace->tables);
}

static const struct stored_table *find_table(const struct replay_trace *trace,
                                             uint32_t lasting_id) {
    for (uint32_t i = 0; i < trace->table_count; i++)
        if (trace->tables[i].lasting_id == lasting_id && trace->tables[i].stored)
            return &trace->tables[i];
    return NULL;
}

/* A row as the running step sees it. */
struct row {
    const struct stored_table *table;
    char key[KEY_TEXT_BYTES];     /* "sku tea" */
    char id[KEY_TEXT_BYTES + 16]; /* in step.rows */
    char *json;                   /* NULL: there is no such row */
};

static void read_row(struct replay_trace *trace, const struct stored_table *table, const void *key,
                     struct row *ret_row) {
    struct row_json **printer = &trace->printers[table - trace->tables];
    uint64_t buffer[STORED_ROW_WORDS];
    ret_row->table = table;
    schema_key_text(table->stored, key, ret_row->key, sizeof ret_row->key);
    snprintf(ret_row->id, sizeof ret_row->id, "%" PRIu32 " %s", table->lasting_id, ret_row->key);
    if (!*printer)
        *printer = ctl_must(row_json_open(table));
    const void *row = stored_find(table, key, buffer);
    ret_row->json = row ? row_json_row(*printer, row) : NULL;
    if (row && !ret_row->json)
        ret_row->json = ctl_must(strdup("\"(a row without a JSON form)\""));
}

static struct buffer *begin_row(struct replay_trace *trace, const char *verb,
                                const struct row *row) {
    struct buffer *line = begin_line(trace, verb);
    buffer_printf(line, "%s.%s ", row->table->application, row->table->name);
    replay_write_key(line, row->table->stored, row->key);
    return line;
}

/* Ends the line, and keeps the row for the next write. */
static void end_row(struct replay_trace *trace, struct row *row) {
    end_line(trace);
    (void)json_object_set_new_nocheck(trace->step.rows, row->id,
                                      row->json ? json_string_nocheck(row->json) : json_null());
    free(row->json);
}

static void on_row(void *user, uint32_t lasting_id, const void *key, uint32_t key_bytes) {
    struct replay_trace *trace = user;
    const struct stored_table *table = trace->step.is_ours ? find_table(trace, lasting_id) : NULL;
    struct row row;
    (void)key_bytes;
    if (!table)
        return;
    trace->step.has_written = true;
    if (++trace->step.write_count > ACCESSES_MAX && !trace->shows_all)
        return;
    read_row(trace, table, key, &row);
    const char *before = json_string_value(json_object_get(trace->step.rows, row.id));
    struct buffer *line = begin_row(trace, row.json ? "write" : "delete", &row);
    buffer_add_text(line, row.json ? ": " : "");
    if (row.json && before)
        replay_write_changes(line, before, row.json);
    else if (row.json)
        replay_write_row(line, row.json);
    end_row(trace, &row);
}

static bool continues_scan(const struct step *step, const struct runtime_read *read) {
    return step->scan_index == read->index && read->given_parts == read->index->part_count &&
           read->fixed_bytes <= read->index->words * sizeof read->position[0] &&
           schema_index_same(step->scan_prefix, read->position, read->fixed_bytes);
}

static void print_scan(struct replay_trace *trace, const struct stored_table *table,
                       const struct runtime_read *read) {
    struct step *step = &trace->step;
    struct row row;
    if (!continues_scan(step, read)) {
        buffer_printf(begin_line(trace, "scan"), "%s.%s ", table->application, table->name);
        replay_write_scan(&trace->line, read);
        end_line(trace);
        memcpy(step->scan_prefix, read->position, read->index->words * sizeof read->position[0]);
        step->scan_rows = 0;
    }
    step->scan_rows += read->count;
    if (read->kind == RUNTIME_READ_SKIP) {
        print_line(trace, "", "counts or skips %" PRIu64 " rows", read->count);
    } else if (!read->key) {
        print_line(trace, "", step->scan_rows > 0 ? "no more rows" : "no rows");
    } else {
        read_row(trace, table, read->key, &row);
        replay_write_row(begin_line(trace, ""), row.json ? row.json : "null");
        end_row(trace, &row);
    }
    step->scan_index = read->count > 0 ? read->index : NULL;
}

static void on_read(void *user, const struct runtime_read *read) {
    struct replay_trace *trace = user;
    const struct stored_table *table =
        trace->step.is_ours ? find_table(trace, read->lasting_id) : NULL;
    struct row row;
    if (!table || (++trace->step.read_count > ACCESSES_MAX && !trace->shows_all))
        return;
    if (read->kind == RUNTIME_READ_COUNT) {
        print_line(trace, "count", "%s.%s: %" PRIu64 " rows", table->application, table->name,
                   read->count);
    } else if (read->kind == RUNTIME_READ_KEY) {
        read_row(trace, table, read->key, &row);
        buffer_add_text(begin_row(trace, "read", &row), row.json ? ": " : ": no such row");
        if (row.json)
            replay_write_row(&trace->line, row.json);
        end_row(trace, &row);
    } else {
        print_scan(trace, table, read);
    }
}

/* ---- events ---- */

static void on_log(void *user, const struct app_log_line *line) {
    struct replay_trace *trace = user;
    /* The other kinds repeat a failure or a response that has a line of its own. */
    if (!trace->step.is_ours || (line->kind != APP_LOG_MESSAGE && line->kind != APP_LOG_TRAP &&
                                 line->kind != APP_LOG_WORK && line->kind != APP_LOG_BLOCKED))
        return;
    buffer_printf(begin_line(trace, line->kind == APP_LOG_TRAP      ? "trap"
                                    : line->kind == APP_LOG_BLOCKED ? "paused"
                                                                    : "log"),
                  "%s: ", app_log_level_name(line->level));
    buffer_add(&trace->line, line->text, line->text_bytes);
    end_line(trace);
}

/* `name` is followed by the event's request, or else by its text. */
static void print_named(struct replay_trace *trace, const char *verb, const char *name,
                        const struct runtime_event *event) {
    buffer_add_text(begin_line(trace, verb), name);
    if (event->message)
        write_message(trace, (struct replay_message){event->name, false, event->message,
                                                     event->message_bytes, NULL});
    else
        write_reason(&trace->line, event->code, event->text, event->text_bytes);
    end_line(trace);
}

static void print_created(struct replay_trace *trace, const struct runtime_event *event) {
    char name[NAME_BYTES + 32];
    if (event->call != trace->call) {
        snprintf(name, sizeof name, "%" PRIu64 " %s", event->call, event->name);
        print_named(trace, event->number ? "child" : "start", name, event);
        return;
    }
    snprintf(trace->method, sizeof trace->method, "%s", event->name);
    (void)begin_line(trace, "created");
    write_time(trace);
    if (trace->running != 0)
        buffer_printf(&trace->line, ", by call %" PRIu64, trace->running);
    trace->step_us = trace->time_us;
    end_line(trace);
}

static void print_failure(struct replay_trace *trace, uint32_t code, const void *text,
                          size_t length_bytes) {
    if (code == MRN_CODE_OK || code >= MRN_CODE_COUNT) /* an operator moves the call */
        return;
    (void)begin_line(trace, "fail");
    end_with_outcome(trace, NULL, code, text, length_bytes);
}

static void print_event(struct replay_trace *trace, const struct runtime_event *event) {
    static const char *const ACTIONS[] = {"none", "cancel", "retry",   "pause",     "resume",
                                          "move", "skip",   "resolve", "reconcile", "repair"};
    const bool is_ok = event->code == MRN_CODE_OK;
    switch (event->kind) {
    case RUNTIME_EVENT_TURN: break;
    case RUNTIME_EVENT_CREATED: print_created(trace, event); break;
    case RUNTIME_EVENT_FAILURE:
    case RUNTIME_EVENT_COMPENSATION_ENDED:
        print_failure(trace, event->code, event->text, event->text_bytes);
        break;
    case RUNTIME_EVENT_WAIT:
        print_line(trace, "wait", "%.*s", event->text_bytes ? (int)event->text_bytes : NAME_BYTES,
                   event->text_bytes ? (const char *)event->text : "for its next turn");
        break;
    case RUNTIME_EVENT_EXTERNAL_REQUESTED:
        trace->open_externals++;
        print_named(trace, "call", event->name, event);
        break;
    case RUNTIME_EVENT_EXTERNAL_ATTEMPT:
        if (event->number > 1)
            print_line(trace, "retry", "%s, attempt %" PRIu32, event->name, event->number);
        break;
    case RUNTIME_EVENT_EXTERNAL_RESPONDED:
        trace->pending_responses++;
        buffer_printf(begin_line(trace, "response"), "%s -> ", event->name);
        end_with_outcome(trace, event->name, event->code, is_ok ? event->message : event->text,
                         is_ok ? event->message_bytes : event->text_bytes);
        break;
    case RUNTIME_EVENT_EXTERNAL_UNKNOWN: print_named(trace, "unknown", event->name, event); break;
    case RUNTIME_EVENT_EXTERNAL_DUE: print_named(trace, "due", event->name, event); break;
    case RUNTIME_EVENT_EXTERNAL_HELD: print_named(trace, "held", event->name, event); break;
    case RUNTIME_EVENT_CHILD_ENDED:
        trace->last_child = event->other;
        snprintf(trace->child_method, sizeof trace->child_method, "%s", event->name);
        print_line(trace, "child", "%" PRIu64 " %s -> %s", event->other, event->name,
                   mrn_code_text(event->code));
        break;
    case RUNTIME_EVENT_COMPENSATION_REGISTERED:
        print_named(trace, "register", event->name, event);
        break;
    case RUNTIME_EVENT_OPERATOR:
        print_line(trace, "operator", "task %s",
                   ACTIONS[event->number < sizeof ACTIONS / sizeof *ACTIONS ? event->number : 0]);
        break;
    }
}

static void begin_turn(struct replay_trace *trace, const struct runtime_event *event) {
    trace->running = event->turn == RUNTIME_TURN_IDLE ? 0 : event->call;
    if (trace->running != trace->call)
        return;
    snprintf(trace->method, sizeof trace->method, "%s", event->name);
    if (trace->step_number == 0 && event->number > 0) {
        trace->step_number = event->number;
        print_line(trace, "earlier",
                   "%s had %" PRIu32
                   " steps before this history starts; see --since and --store-url",
                   event->name, event->number);
    }
    begin_step(trace, event->turn == RUNTIME_TURN_COMPENSATION ? STEP_COMPENSATION : STEP_METHOD);
    if (trace->step.kind == STEP_METHOD)
        print_heading(trace);
}

static void on_event(void *user, const struct runtime_event *event) {
    struct replay_trace *trace = user;
    if (event->kind == RUNTIME_EVENT_TURN)
        begin_turn(trace, event);
    else if (event->call == trace->call ||
             (trace->step.is_ours && event->kind == RUNTIME_EVENT_CREATED))
        print_event(trace, event);
}

static void on_undone(void *user) {
    struct replay_trace *trace = user;
    trace->pending.length_bytes = trace->pending_responses = 0;
    if (trace->step.is_ours && trace->step.has_written)
        print_line(trace, "rollback", "the writes of this step are undone");
    trace->step.has_written = false;
}

static void on_kept(void *user) {
    flush(user);
}

/* ---- ends ---- */

void replay_trace_on_step(void *user, const struct runtime_step *step) {
    struct replay_trace *trace = user;
    end_step(trace);
    trace->running = step->keeps_turn ? trace->running : 0;
    if (step->keeps_turn && step->id == trace->call) /* its next step has no RUNTIME_EVENT_TURN */
        begin_step(trace, STEP_METHOD);
}

void replay_trace_on_result(void *user, const struct runtime_result *result) {
    struct replay_trace *trace = user;
    uint64_t joined = result->id;
    if (result->id == trace->last_child) {
        trace->last_child = 0;
        buffer_printf(&trace->line, "%-10s ", "");
        end_with_outcome(trace, trace->child_method, result->code, result->bytes,
                         result->length_bytes);
    }
    trace->running = result->ended ? trace->running : 0;
    if (result->id != trace->call) {
        flush(trace);
        return;
    }
    end_step(trace);
    if (result->code == WIRE_CODE_BEGUN && result->length_bytes == sizeof joined)
        memcpy(&joined, result->bytes, sizeof joined);
    if (joined != result->id) {
        print_line(trace, "joined",
                   "call %" PRIu64 " has the same idempotency key; replay that one", joined);
    } else if (result->code != WIRE_CODE_BEGUN) {
        (void)begin_line(trace, "end");
        end_with_outcome(trace, trace->method, result->code, result->bytes, result->length_bytes);
    }
    flush(trace);
    trace->status.has_ended = joined != result->id || result->code != WIRE_CODE_BEGUN;
    if (trace->status.has_ended && result->code != MRN_CODE_OK)
        trace->open_externals = 0;
}

void replay_trace_keep_recorded(struct replay_trace *trace, const struct runtime_result *result) {
    trace->has_recorded = true;
    trace->recorded_code = result->code;
    buffer_add(&trace->recorded, result->bytes, result->length_bytes);
}

void replay_trace_print_recorded(struct replay_trace *trace) {
    if (!trace->has_recorded || !trace->status.is_seen)
        return;
    (void)begin_line(trace, "recorded");
    end_with_outcome(trace, trace->method, trace->recorded_code, trace->recorded.bytes,
                     trace->recorded.length_bytes);
    flush(trace);
}

/* ---- the trace ---- */

struct replay_trace *replay_trace_open(const struct runtime *runtime, uint64_t call,
                                       const struct wire_hash *changed, bool all) {
    struct replay_trace *trace = ctl_must(calloc(1, sizeof *trace));
    trace->runtime = runtime;
    trace->call = call;
    trace->changed = changed;
    trace->shows_all = all;
    trace->observer = (struct runtime_observer){.row = on_row,
                                                .event = on_event,
                                                .log = on_log,
                                                .undone = on_undone,
                                                .kept = on_kept,
                                                .controlled = on_controls,
                                                .read = on_read,
                                                .request = on_request,
                                                .user = trace};
    on_controls(trace);
    return trace;
}

void replay_trace_close(struct replay_trace *trace) {
    if (!trace)
        return;
    close_printers(trace);
    json_decref(trace->step.rows);
    buffer_free(&trace->line);
    buffer_free(&trace->pending);
    buffer_free(&trace->recorded);
    free(trace);
}

const struct runtime_observer *replay_trace_observer(const struct replay_trace *trace) {
    return &trace->observer;
}

void replay_trace_begin_epoch(struct replay_trace *trace, const struct runtime_epoch *epoch) {
    trace->epoch = epoch->seq;
    trace->time_us = epoch->logical_time_us;
}

struct replay_trace_status replay_trace_status(const struct replay_trace *trace) {
    struct replay_trace_status status = trace->status;
    status.is_complete = status.has_ended && trace->open_externals == 0;
    return status;
}
