#include "shelf.h"

#include <stdio.h>

#include "runtime/exec/module.h"
#include "schema/descriptor.pb-c.h"

#define SECOND_US UINT64_C(1000000)
#define VERSIONS_MAX 200

enum { TABLE_ROW, TABLE_COUNTER };
enum { METHOD_NOW, METHOD_LATER };
enum { TYPE_UINT64 = 4, TYPE_STRING = 9, TYPE_UINT32 = 13 }; /* in descriptor.proto */

const char *shelf_schema_path, *shelf_message;
struct feed *shelf_feed;

static struct version *versions[VERSIONS_MAX + 1], *active;
static struct runtime_config config;

/* ---- versions ---- */

static struct {
    _Alignas(16) uint8_t bytes[1 << 18];
    size_t used_bytes;
} arena;

static void *arena_take(void *user, size_t length_bytes) {
    void *memory = arena.bytes + arena.used_bytes;
    (void)user;
    arena.used_bytes += (length_bytes + 15) & ~(size_t)15;
    assert_true(arena.used_bytes <= sizeof arena.bytes);
    return memory;
}

static void arena_keep(void *user, void *memory) {
    (void)user, (void)memory;
}

static void *grown(const void *pointers, size_t count) {
    void **more = arena_take(NULL, (count + 1) * sizeof *more);
    if (count > 0)
        memcpy((void *)more, pointers, count * sizeof *more);
    return (void *)more;
}

static Schema__Field *add_field(Schema__Message *row, int32_t number, int32_t type) {
    Schema__Field *field = arena_take(NULL, sizeof *field);
    schema__field__init(field);
    field->name = arena_take(NULL, 16);
    snprintf(field->name, 16, "f%d", number);
    field->number = number;
    field->type = type;
    row->field = grown((void *)row->field, row->n_field);
    row->field[row->n_field++] = field;
    return field;
}

static void add_index(Schema__Table *table, Schema__Field *field) {
    Schema__Index *index = arena_take(NULL, sizeof *index);
    schema__index__init(index);
    index->name = field->name;
    index->n_fields = 1;
    index->fields = &field->name;
    table->index = grown((void *)table->index, table->n_index);
    table->index[table->n_index++] = index;
}

static void reshape(Schema__File *file, struct shelf_shape shape) {
    Schema__Message *row = file->message_type[0];
    Schema__Table *table = row->options->table;
    row->field[1]->type = shape.wide_value ? TYPE_UINT64 : TYPE_UINT32;
    table->index[0]->has_unique = table->index[0]->unique = shape.unique_value;
    table->has_max_rows = shape.max_rows > 0;
    table->max_rows = shape.max_rows;
    if (shape.without_indexes)
        table->n_index = 0;
    if (shape.renamed_table)
        row->name = "Other";
    if (shape.narrow_job)
        file->message_type[2]->field[4]->options->max_bytes = 4;
    if (shape.not_durable)
        file->service[0]->method[METHOD_LATER]->options = NULL;
    for (uint32_t i = 0; i < shape.extra_indexes; i++)
        add_index(table, add_field(row, 10 + (int32_t)i, TYPE_UINT64));
    if (shape.note_bytes == 0)
        return;
    Schema__Field *note = add_field(row, 4, TYPE_STRING);
    note->options = arena_take(NULL, sizeof *note->options);
    schema__field_options__init(note->options);
    note->options->has_max_bytes = true;
    note->options->max_bytes = shape.note_bytes;
}

struct version *shelf_upload(struct shelf_shape shape) {
    static uint8_t bytes[1 << 14];
    ProtobufCAllocator allocator = {.alloc = arena_take, .free = arena_keep};
    uint32_t count = 0;
    FILE *file = fopen(shelf_schema_path, "rb");
    assert_non_null(file);
    size_t length_bytes = fread(bytes, 1, sizeof bytes, file);
    assert_int_equal(fclose(file), 0);
    arena.used_bytes = 0;
    Schema__FileSet *set = schema__file_set__unpack(&allocator, length_bytes, bytes);
    assert_non_null(set);
    reshape(set->file[set->n_file - 1], shape);
    length_bytes = schema__file_set__pack(set, bytes);
    while (versions[count] != NULL)
        count++;
    assert_true(count < VERSIONS_MAX);
    versions[count] = version_of("shelf", 0, bytes, (uint32_t)length_bytes, 4 * count);
    orders_upload(shelf_feed, versions[count]);
    return versions[count];
}

struct runtime_order_outcome shelf_activate(struct version *version) {
    struct runtime_order_outcome outcome = orders_activate(shelf_feed, version, active);
    if (outcome.code == MRN_CODE_OK)
        active = version;
    return outcome;
}

struct version *shelf_deploy(struct shelf_shape shape) {
    struct runtime_order_outcome outcome = shelf_activate(shelf_upload(shape));
    if (outcome.code != MRN_CODE_OK)
        fail_msg("%s", outcome.text);
    return active;
}

/* ---- methods ---- */

static struct {
    struct shelf_job job;
    uint64_t waits; /* so far */
} running;

static const struct schema_field *value_field(void) {
    return &module_current->application->schema->tables[TABLE_ROW].message->fields[1];
}

static uint64_t get_value(const uint64_t *row) {
    uint64_t value = 0;
    memcpy(&value, (const uint8_t *)row + value_field()->offset, value_field()->value_bytes);
    return value;
}

static void set_value(uint64_t *row, uint64_t value) {
    memcpy((uint8_t *)row + value_field()->offset, &value, value_field()->value_bytes);
}

static uint64_t scan(uint32_t index, uint64_t value) {
    uint64_t row[ROW_WORDS] = {0}, position[8], count = 0;
    set_value(row, value);
    mrn_scan_begin(TABLE_ROW, index, 1, 1, 0, row, position);
    while (mrn_scan_next(position, row))
        count++;
    return count;
}

static uint64_t each_row(const struct shelf_job *job) {
    uint64_t row[ROW_WORDS], sum = 0;
    for (uint64_t id = job->from; id < job->from + job->count; id++) {
        if (job->operation == SHELF_DELETE) {
            sum += mrn_row_delete(TABLE_ROW, &id);
            continue;
        }
        (void)mrn_row_get(TABLE_ROW, &id, row);
        sum += get_value(row);
        if (job->operation == SHELF_PUT || job->operation == SHELF_PUT_FAIL) {
            set_value(row, job->value);
            mrn_row_save(TABLE_ROW, row);
        }
    }
    return sum;
}

static uint32_t work(const struct shelf_job *job, uint64_t *ret_sum) {
    uint64_t counter[3] = {0};
    if (job->operation == SHELF_SAY) {
        mrn_call_stop((uint32_t)job->value, shelf_message);
    } else if (job->operation == SHELF_BY_VALUE || job->operation == SHELF_BY_KIND) {
        *ret_sum = scan(job->operation == SHELF_BY_KIND, job->value);
    } else if (job->operation == SHELF_STEPS) {
        (void)mrn_row_get(TABLE_COUNTER, counter, counter);
        *ret_sum = counter[1];
    } else if (job->operation == SHELF_SUM_LATER) {
        const struct {
            struct shelf_job job;
            char label[24];
        } later = {{SHELF_SUM, job->from, job->count, 0}, "a long label"};
        *ret_sum = mrn_task_begin(METHOD_NOW, &later, SECOND_US);
    } else {
        *ret_sum = each_row(job);
    }
    return job->operation == SHELF_PUT_FAIL ? MRN_CODE_ABORTED : MRN_CODE_OK;
}

static uint32_t later(uint64_t *ret_sum) {
    uint64_t row[ROW_WORDS] = {0};
    uint32_t place;
    if (running.waits++ == 0) {
        bool watches = running.job.operation == SHELF_WATCH_SUM;
        if (watches) {
            (void)mrn_row_get(TABLE_ROW, &running.job.from, row);
            (void)mrn_task_watch(TABLE_ROW, row);
        }
        assert_false(watches ? module_task_wait(UINT64_MAX, 0, &place)
                             : module_task_wait(SECOND_US, MRN_WAIT_SLEEP, &place));
        return RUNTIME_CALL_WAITS;
    }
    if (running.waits == 2 && running.job.operation != SHELF_WATCH_SUM) {
        (void)mrn_row_get(TABLE_COUNTER, row, row);
        row[1]++;
        mrn_row_save(TABLE_COUNTER, row);
        if (!module_task_wait(0, MRN_WAIT_SLEEP, &place))
            return RUNTIME_CALL_WAITS;
    }
    return work(&running.job, ret_sum);
}

static uint32_t call(void *machine, uint32_t method, const void *request, void *response) {
    assert_non_null(machine);
    memset(&running, 0, sizeof running);
    memcpy(&running.job, request, sizeof running.job);
    return method == METHOD_NOW ? work(&running.job, response) : later(response);
}

static uint32_t save(void *machine, void *buffer, uint32_t room_bytes) {
    (void)machine, (void)room_bytes;
    memcpy(buffer, &running, sizeof running);
    return sizeof running;
}

static uint32_t resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response) {
    (void)method;
    assert_non_null(machine);
    assert_int_equal(saved_bytes, sizeof running);
    memcpy(&running, saved, sizeof running);
    assert_int_equal(woken, running.job.operation == SHELF_WATCH_SUM ? 0 : MRN_WAIT_OVER);
    return later(response);
}

/* ---- the runtime ---- */

void shelf_open(uint32_t level, uint64_t state_bytes) {
    memset((void *)versions, 0, sizeof versions);
    active = NULL;
    config = small_config();
    config.state_bytes = state_bytes;
    config.machine = versions_machine(versions);
    config.machine.call = call;
    config.machine.save = save;
    config.machine.resume = resume;
    shelf_feed = orders_feed_of(&config);
    shelf_raise(level);
}

void shelf_close(void) {
    orders_end(shelf_feed, versions);
}

void shelf_raise(uint32_t level) {
    while (runtime_level(shelf_feed->runtime) < level) {
        shelf_feed->controls[shelf_feed->control_count++] = (struct wire_control){
            WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, runtime_level(shelf_feed->runtime) + 1};
        feed_run(shelf_feed);
    }
}

void shelf_restart(void) {
    struct feed *restored = feed_new(&config);
    orders_copy(shelf_feed, restored);
    assert_same_hash(runtime_state_hash(shelf_feed->runtime),
                     runtime_state_hash(restored->runtime));
    assert_int_equal(restored->runtime->state.budget_left_bytes,
                     shelf_feed->runtime->state.budget_left_bytes);
    feed_free(shelf_feed);
    shelf_feed = restored;
}

/* ---- calls ---- */

static const struct kept *submit(const char *method, struct shelf_job job) {
    uint8_t bytes[64];
    size_t count = feed_put_number(bytes, 1, job.operation);
    count += feed_put_number(bytes + count, 2, job.from);
    count += feed_put_number(bytes + count, 3, job.count);
    count += feed_put_number(bytes + count, 4, job.value);
    uint64_t id = feed_call(shelf_feed, "shelf.v1.Shelf", method, bytes, count);
    feed_run(shelf_feed);
    return feed_result(shelf_feed, id);
}

const struct kept *shelf_call(struct shelf_job job) {
    return submit("Now", job);
}

uint64_t shelf_sum(const struct kept *result) {
    uint64_t sum = 0;
    assert_non_null(result);
    if (result->code != MRN_CODE_OK)
        fail_msg("%u: %s", result->code, shelf_stored(result));
    for (uint32_t i = result->length_bytes; i > 1; i--) /* a varint after its tag */
        sum = sum << 7 | (result->bytes[i - 1] & 127);
    return sum;
}

uint64_t shelf_do(struct shelf_job job) {
    return shelf_sum(shelf_call(job));
}

uint64_t shelf_begin(struct shelf_job job) {
    const struct kept *result = submit("Later", job);
    assert_int_equal(result->code, WIRE_CODE_BEGUN);
    return result->id;
}

static const struct kept *ended(uint64_t id) {
    for (uint32_t i = 0; i < shelf_feed->result_count; i++)
        if (shelf_feed->results[i].id == id && shelf_feed->results[i].ended)
            return &shelf_feed->results[i];
    return NULL;
}

const struct kept *shelf_await(uint64_t id) {
    for (int i = 0; i < 2 && ended(id) == NULL; i++) {
        shelf_feed->time_us += SECOND_US;
        feed_run(shelf_feed);
    }
    return ended(id);
}

const struct kept *shelf_change(uint64_t id, enum maroon_change change) {
    uint8_t bytes[32];
    size_t count = feed_put_number(bytes, 1, change);
    count += feed_put_number(bytes + count, 2, id);
    shelf_feed->system = true;
    uint64_t request = feed_call(shelf_feed, "maroon.v1.Tasks", "Change", bytes, count);
    feed_run(shelf_feed);
    assert_int_equal(shelf_sum(feed_result(shelf_feed, request)), 1);
    return shelf_await(id);
}

const char *shelf_stored(const struct kept *result) {
    static char text[REASON_STORED_BYTES];
    assert_non_null(result);
    snprintf(text, sizeof text, "%.*s", (int)result->length_bytes, (const char *)result->bytes);
    return text;
}

const char *shelf_shown(const struct kept *result) {
    static struct reason_message message;
    return reason_text(result->code, shelf_stored(result), &message);
}
