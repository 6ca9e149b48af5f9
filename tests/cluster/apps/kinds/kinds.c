/* The application of every_type.py, whose schema is in lib/every_type/schema.py. lib.rs and index.ts do the same. */
#include "kinds.h"

#include <inttypes.h>
#include <string.h>

#define COPY_ID 1000 /* added to the id of the rows that Remember writes */
#define KEY(row)                                                                              \
    (row).one_int32, (row).one_int64, (row).one_sint32, (row).one_sint64, (row).one_sfixed32, \
        (row).one_sfixed64, (row).one_uint32, (row).one_uint64, (row).one_fixed32,            \
        (row).one_fixed64, (row).one_bool, (row).one_string, (row).one_bytes,                 \
        (row).one_bytes_bytes, (row).one_color

enum mrn_code kinds_put(const struct kinds_rows *request, struct kinds_gate *response) {
    struct kinds_rows rows = *request;
    kinds_single_delete(rows.id);
    kinds_plural_delete(rows.id);
    kinds_keyed_delete(KEY(rows.keyed));
    kinds_single_insert(&rows.single);
    kinds_plural_insert(&rows.plural);
    kinds_keyed_insert(&rows.keyed);
    return MRN_CODE_OK;
}

enum mrn_code kinds_get(const struct kinds_rows *request, struct kinds_rows *rows) {
    rows->has_single = kinds_single_get(request->id, &rows->single);
    rows->has_plural = kinds_plural_get(request->id, &rows->plural);
    rows->has_keyed = kinds_keyed_get(KEY(request->keyed), &rows->keyed);
    return MRN_CODE_OK;
}

/* Changes only the time at which the rows expire. */
enum mrn_code kinds_touch(const struct kinds_rows *request, struct kinds_gate *response) {
    struct kinds_rows rows;
    kinds_get(request, &rows);
    rows.single.has_until = rows.plural.has_until = true;
    rows.single.until = rows.plural.until = request->single.until;
    kinds_single_save(&rows.single);
    kinds_plural_save(&rows.plural);
    return MRN_CODE_OK;
}

/* Lists the ids in each index from the request's value on, followed by 0. */
#define LIST(table, field, ...)                                                            \
    do {                                                                                   \
        struct kinds_##table row;                                                          \
        struct kinds_##table##_scan scan = kinds_##table##_by_##field##_from(__VA_ARGS__); \
        for (struct mrn_mark mark = mrn_mark(); kinds_##table##_next(&scan, &row);         \
             mark = mrn_mark()) {                                                          \
            mrn_release(mark);                                                             \
            mrn_append(&report->ids, row.id);                                              \
        }                                                                                  \
        mrn_append(&report->ids, 0);                                                       \
    } while (0)
#define LIST_KEYED(field) LIST(keyed, field, request->keyed.field)
#define LIST_OPTIONAL(field) LIST(single, field, request->single.has_##field, request->single.field)

enum mrn_code kinds_order(const struct kinds_rows *request, struct kinds_report *report) {
    LIST_KEYED(one_int32);
    LIST_KEYED(one_int64);
    LIST_KEYED(one_sint32);
    LIST_KEYED(one_sint64);
    LIST_KEYED(one_sfixed32);
    LIST_KEYED(one_sfixed64);
    LIST_KEYED(one_uint32);
    LIST_KEYED(one_uint64);
    LIST_KEYED(one_fixed32);
    LIST_KEYED(one_fixed64);
    LIST_KEYED(one_bool);
    LIST_KEYED(one_string);
    LIST(keyed, one_bytes, request->keyed.one_bytes, request->keyed.one_bytes_bytes);
    LIST_KEYED(one_color);
    LIST(single, one_float, request->single.one_float);
    LIST(single, one_double, request->single.one_double);
    LIST_OPTIONAL(one_timestamp);
    LIST_OPTIONAL(one_duration);
    LIST_OPTIONAL(maybe_sint64);
    LIST_OPTIONAL(maybe_double);
    LIST_OPTIONAL(pick_sfixed32);
    return MRN_CODE_OK;
}

#define SHOW(...) mrn_append(&report->texts, mrn_format(__VA_ARGS__))

static void show_bytes(struct kinds_report *report, const void *data, size_t length_bytes) {
    char *text = mrn_alloc(2 * length_bytes + 1);
    for (size_t i = 0; i < 2 * length_bytes; i++)
        text[i] = "0123456789abcdef"[((const uint8_t *)data)[i / 2] >> (i % 2 ? 0 : 4) & 15];
    SHOW("%s", text);
}

/* Shows the values as the language sees them. An echo would hide an error that the encoder reverses. */
enum mrn_code kinds_describe(const struct kinds_part *part, struct kinds_report *report) {
    const int64_t integers[] = {part->one_int32,  part->one_int64,    part->one_sint32,
                                part->one_sint64, part->one_sfixed32, part->one_sfixed64,
                                part->one_uint32, part->one_fixed32,  part->one_bool,
                                part->one_color};
    for (size_t i = 0; i < sizeof integers / sizeof *integers; i++)
        SHOW("%" PRId64, integers[i]);
    SHOW("%" PRIu64, part->one_uint64);
    SHOW("%" PRIu64, part->one_fixed64);
    SHOW("%" PRId64, part->one_timestamp.seconds);
    show_bytes(report, &part->one_float, sizeof part->one_float);
    show_bytes(report, &part->one_double, sizeof part->one_double);
    show_bytes(report, part->one_string.data, part->one_string.length_bytes);
    show_bytes(report, part->one_bytes.data, part->one_bytes.length_bytes);
    return MRN_CODE_OK;
}

#define COPY(field) memcpy(&report->config.field, &from.field, sizeof from.field)

enum mrn_code kinds_settings(const struct kinds_gate *request, struct kinds_report *report) {
    const struct kinds_config from = kinds_config();
    report->has_config = true;
    (void)from; /* each field of Config */
    return MRN_CODE_OK;
}

enum mrn_code kinds_echo(const struct kinds_job *job, struct kinds_job *response) {
    *response = *job;
    return MRN_CODE_OK;
}

enum mrn_code kinds_record(const struct kinds_job *job, struct kinds_gate *response) {
    struct kinds_note note;
    kinds_note_get(job->id, &note);
    mrn_append(&note.parts, job->every);
    kinds_note_save(&note);
    return MRN_CODE_OK;
}

enum mrn_code kinds_recorded(const struct kinds_gate *request, struct kinds_note *note) {
    kinds_note_get(request->id, note);
    return MRN_CODE_OK;
}

enum mrn_code kinds_open(const struct kinds_gate *request, struct kinds_gate *response) {
    kinds_gate_insert(&(struct kinds_gate){.id = request->id});
    return MRN_CODE_OK;
}

static void pass_gate(struct mrn_task *task, uint32_t id) {
    struct kinds_gate gate;
    if (!kinds_gate_get(id, &gate))
        kinds_gate_wait(task, &gate, MRN_FOREVER);
}

/* Reads from every source and writes copies, waits, and then reports what it has read. */
enum mrn_code kinds_remember(struct mrn_task *task, const struct kinds_job *job,
                             struct kinds_report *report) {
    struct kinds_rows rows = {.id = job->id};
    struct kinds_keyed_scan scan = kinds_keyed_by_id_from(job->id);
    kinds_keyed_next(&scan, &rows.keyed);
    mrn_append(&report->scanned, rows.keyed);
    kinds_get(&rows, &report->rows);
    kinds_settings(NULL, report);

    rows = report->rows;
    rows.single.id = rows.plural.id = job->id + COPY_ID;
    kinds_single_insert(&rows.single);
    kinds_plural_insert(&rows.plural);
    kinds_keyed_delete(KEY(rows.keyed));

    struct kinds_job external, child;
    enum mrn_code code = mirror_reflect(task, job, &external);
    if (code == MRN_CODE_OK)
        code = kinds_echo_call(task, &external, &child);
    if (code != MRN_CODE_OK)
        return code;
    pass_gate(task, job->id);

    report->has_request = report->has_rows = report->has_external = report->has_child = true;
    report->request = job->every;
    report->external = external.every;
    report->child = child.every;
    return MRN_CODE_OK;
}

/* Leaves two responses for Finish to inherit. */
enum mrn_code kinds_relay(struct mrn_task *task, const struct kinds_job *job,
                          struct kinds_report *report) {
    mirror_reflect_ask(task, job);
    kinds_echo_ask(task, job);
    pass_gate(task, job->id);
    return kinds_finish_continue_with(task, job);
}

enum mrn_code kinds_finish(struct mrn_task *task, const struct kinds_job *job,
                           struct kinds_report *report) {
    pass_gate(task, job->id);
    struct kinds_job external = {0}, child = {0};
    uint32_t place;
    if (mirror_reflect_inherited(task, &place, 1) > 0)
        report->has_external = mirror_reflect_answer(task, place, &external) == MRN_CODE_OK;
    if (kinds_echo_inherited(task, &place, 1) > 0)
        report->has_child = kinds_echo_answer(task, place, &child) == MRN_CODE_OK;

    report->has_request = true;
    report->request = job->every;
    report->external = external.every;
    report->child = child.every;
    return MRN_CODE_OK;
}

/* Registers each kind of compensation and cleanup, waits, and fails. */
enum mrn_code kinds_fail(struct mrn_task *task, const struct kinds_job *job,
                         struct kinds_report *report) {
    kinds_record_begin(job);
    kinds_record_on_failure(task, job);
    kinds_record_on_end(task, job);
    mirror_undo_on_failure(task, job);
    mirror_close_on_end(task, job);

    const uint32_t call = mirror_reflect_ask(task, job);
    const struct kinds_part *part = &job->every.part;
    mrn_on_failure_of(task, mirror_reflect, call, mirror_refund, part, one_int32,
                      every.part.one_int32, one_int64, every.part.one_int64, one_sint32,
                      every.part.one_sint32, one_sint64, every.part.one_sint64, one_sfixed32,
                      every.part.one_sfixed32, one_sfixed64, every.part.one_sfixed64);
    mrn_on_failure_of(task, mirror_reflect, call, mirror_refund, part, one_uint32,
                      every.part.one_uint32, one_uint64, every.part.one_uint64, one_fixed32,
                      every.part.one_fixed32, one_fixed64, every.part.one_fixed64, one_bool,
                      every.part.one_bool, one_float, every.part.one_float);
    mrn_on_failure_of(task, mirror_reflect, call, mirror_refund, part, one_double,
                      every.part.one_double, one_string, every.part.one_string, one_bytes,
                      every.part.one_bytes, one_color, every.part.one_color, one_timestamp,
                      every.part.one_timestamp, one_duration, every.part.one_duration);
    struct kinds_job response;
    mirror_reflect_answer(task, call, &response);
    pass_gate(task, job->id);
    return mrn_fail(MRN_CODE_ABORTED, "as planned");
}

enum mrn_code kinds_store(const struct kinds_parcel *request, struct kinds_gate *response) {
    struct kinds_parcel parcel = *request;
    kinds_parcel_delete(parcel.id);
    kinds_parcel_insert(&parcel);
    return MRN_CODE_OK;
}

enum mrn_code kinds_hold(struct mrn_task *task, const struct kinds_parcel *parcel,
                         struct kinds_parcel *response) {
    pass_gate(task, 0);
    *response = *parcel;
    return kinds_store(parcel, NULL);
}

/* Takes the parcel past a checkpoint: as its request, in a compensation, or as a response. */
enum mrn_code kinds_carry(struct mrn_task *task, const struct kinds_parcel *parcel,
                          struct kinds_gate *response) {
    const struct kinds_parcel empty = {.id = parcel->id};
    if (parcel->id % 3 == 1)
        kinds_store_on_failure(task, parcel);
    if (parcel->id % 3 == 2)
        mirror_weigh_ask(task, &(struct kinds_gate){.id = parcel->id});
    pass_gate(task, parcel->id);
    return kinds_deliver_continue_with(task, parcel->id % 3 == 0 ? parcel : &empty);
}

enum mrn_code kinds_deliver(struct mrn_task *task, const struct kinds_parcel *request,
                            struct kinds_gate *response) {
    struct kinds_parcel parcel = *request;
    uint32_t place;
    if (mirror_weigh_inherited(task, &place, 1) > 0)
        mirror_weigh_answer(task, place, &parcel);
    if (parcel.id % 3 == 1)
        pass_gate(task, 0);
    return kinds_store(&parcel, response);
}

enum mrn_code kinds_version1(const struct kinds_gate *request, struct kinds_gate *response) {
    return MRN_CODE_OK;
}
