/* Histories of an application, drawn at random: fields come, go, get wider and narrower, versions are
 * replaced and come back, are pruned, while thousands of rows move from layout to layout. Each field
 * has what was written to it last, whatever version did it. Two nodes stay equal, one of which is
 * replaced by a snapshot now and then. */
#include "orders.h"

#include <stdio.h>

#include <maroon/module.h>

#include "runtime/internal.h"
#include "schema/descriptor.pb-c.h"
#include "tests/unit/seed.h"

#define HISTORIES 6
#define STEPS 40
#define VERSIONS 8
#define ROWS 4000
#define FILLED 400 /* by one call */
#define NUMBERS 10 /* of fields; 1 is the key */
#define LARGE (UINT64_C(1) << 40)

enum call { CALL_SAVE, CALL_DELETE, CALL_READ, CALL_SCAN };

static struct schema *schemas[VERSIONS]; /* of the history under way */

static uint64_t mix(uint64_t a, uint64_t b) {
    a = (a ^ b) * UINT64_C(0x9e3779b97f4a7c15);
    return a ^ a >> 29;
}

/* ---- a version ---- */

enum { TYPE_INT64 = 3, TYPE_UINT64, TYPE_INT32, TYPE_STRING = 9, TYPE_BYTES = 12, TYPE_UINT32 };

static int32_t draw_type(uint32_t number, uint64_t drawn) {
    if (number % 4 == 0)
        return TYPE_STRING;
    if (number % 4 == 3)
        return TYPE_BYTES;
    return number % 4 == 1 ? drawn % 2 ? TYPE_UINT32 : TYPE_UINT64
           : drawn % 2     ? TYPE_INT32
                           : TYPE_INT64;
}

struct row {
    Schema__Message message;
    Schema__Field fields[NUMBERS], *list[NUMBERS];
    Schema__FieldOptions options[NUMBERS];
    char names[NUMBERS][8];
    char *indexed;
};

static void declare_row(struct row *row, uint64_t seed) {
    schema__message__init(&row->message);
    row->message.name = "Row";
    row->message.field = row->list;
    for (uint32_t i = 0; i < NUMBERS - 1; i++) {
        uint32_t number = i == 0 ? 1 : 2 + (i + (uint32_t)seed) % (NUMBERS - 2);
        uint64_t drawn = mix(seed, number);
        if (number != 1 && drawn % 3 == 0)
            continue;
        size_t at = row->message.n_field++;
        Schema__Field *field = row->list[at] = &row->fields[at];
        schema__field__init(field);
        schema__field_options__init(&row->options[at]);
        snprintf(row->names[at], sizeof row->names[at], "%c%u", "ab"[drawn >> 20 & 1], number);
        field->name = row->names[at];
        field->number = (int32_t)number;
        field->type = draw_type(number, drawn >> 8);
        if (field->type == TYPE_STRING || field->type == TYPE_BYTES) {
            field->options = &row->options[at];
            field->options->has_max_bytes = true;
            field->options->max_bytes = 4 + (uint32_t)(drawn % 20);
        } else if (number != 1 && drawn >> 30 & 1) {
            field->has_proto3_optional = field->proto3_optional = true;
        } else if (number != 1) {
            row->indexed = field->name;
        }
    }
}

static void declare_numbers(Schema__Message *message, char *name, Schema__Field fields[4],
                            Schema__Field *list[4], uint32_t count) {
    static char *const NAMES[] = {"a", "b", "c", "d"};
    schema__message__init(message);
    message->name = name;
    message->field = list;
    for (; message->n_field < count; message->n_field++) {
        Schema__Field *field = list[message->n_field] = &fields[message->n_field];
        schema__field__init(field);
        field->name = NAMES[message->n_field];
        field->number = (int32_t)message->n_field + 1;
        field->type = TYPE_UINT64;
    }
}

static size_t draw_schema(uint64_t seed, uint8_t *ret_bytes) {
    struct row row = {.indexed = NULL};
    Schema__Message request, response, *messages[] = {&row.message, &request, &response};
    Schema__Field fields[2][4], *lists[2][4];
    Schema__MessageOptions options = SCHEMA__MESSAGE_OPTIONS__INIT;
    Schema__Table table = SCHEMA__TABLE__INIT;
    Schema__Index index = SCHEMA__INDEX__INIT, *indexes = &index;
    Schema__Method method = SCHEMA__METHOD__INIT, *methods = &method;
    Schema__Service service = SCHEMA__SERVICE__INIT, *services = &service;
    Schema__File file = SCHEMA__FILE__INIT, *files = &file;
    Schema__FileSet set = SCHEMA__FILE_SET__INIT;
    declare_row(&row, seed);
    declare_numbers(&request, "Request", fields[0], lists[0], 4);
    declare_numbers(&response, "Response", fields[1], lists[1], 2);
    table.n_key = 1;
    table.key = &row.fields[0].name;
    index.name = "by_one";
    index.n_fields = 1;
    index.fields = &row.indexed;
    table.n_index = row.indexed != NULL;
    table.index = &indexes;
    options.table = &table;
    row.message.options = &options;
    method.name = "Do";
    method.input_type = ".shop.v1.Request";
    method.output_type = ".shop.v1.Response";
    service.name = "Things";
    service.n_method = 1;
    service.method = &methods;
    file.name = "shop.proto";
    file.package = "shop.v1";
    file.syntax = "proto3";
    file.n_message_type = 3;
    file.message_type = messages;
    file.n_service = 1;
    file.service = &services;
    set.n_file = 1;
    set.file = &files;
    return schema__file_set__pack(&set, ret_bytes);
}

static struct version *draw_version(uint64_t seed, uint32_t place) {
    uint8_t bytes[4096];
    struct schema_error error;
    size_t length_bytes = draw_schema(mix(mix(seed, 77), place), bytes);
    schemas[place] = schema_open(bytes, length_bytes, &error);
    if (schemas[place] == NULL)
        fail_msg("%s", error.text);
    return version_of("shop", place, bytes, (uint32_t)length_bytes, place);
}

/* ---- its code ---- */

/* From 1 to 9,999, or LARGE and that: whether the field has room for such a number. */
static bool has_room(const struct schema_field *field, uint64_t value) {
    return value < LARGE || field->value_bytes == sizeof value;
}

static uint64_t get_field(const struct schema_field *field, const uint8_t *row) {
    uint64_t value = 0;
    if (field->kind != SCHEMA_TEXT && field->kind != SCHEMA_BYTES)
        memcpy(&value, row + field->offset, field->value_bytes);
    else
        for (const uint8_t *at = row + field->offset; at < row + field->offset + 4 && *at != 0;
             at++)
            value = 10 * value + *at - '0';
    return value;
}

static void set_field(const struct schema_field *field, uint8_t *row, uint64_t value) {
    char digits[8];
    uint32_t length = (uint32_t)snprintf(digits, sizeof digits, "%u", (uint32_t)value);
    if (field->has_offset != SCHEMA_NOWHERE)
        row[field->has_offset] = 1;
    if (field->length_offset != SCHEMA_NOWHERE)
        memcpy(row + field->length_offset, &length, sizeof length);
    memset(row + field->offset, 0, field->value_bytes);
    if (field->kind == SCHEMA_TEXT || field->kind == SCHEMA_BYTES)
        memcpy(row + field->offset, digits, length);
    else
        memcpy(row + field->offset, &value, field->value_bytes);
}

/* What a save with this seed writes to a field; 0: it leaves it as it is. */
static uint64_t drawn_value(const struct schema_field *field, uint64_t seed) {
    uint64_t drawn = mix(seed, field->number);
    uint64_t value = 1 + drawn % 9999;
    if (field->number == 1 || drawn >> 20 & 1)
        return 0;
    return drawn >> 21 & 15 || field->kind == SCHEMA_TEXT || field->kind == SCHEMA_BYTES ||
                   !has_room(field, LARGE)
               ? value
               : LARGE + value;
}

static void save(const struct schema_message *message, uint64_t id, uint64_t seed) {
    uint64_t row[64] = {0};
    memcpy(row, &id, message->fields[0].value_bytes);
    mrn_row_get(0, row, row);
    for (uint32_t i = 0; i < message->field_count; i++) {
        uint64_t value = drawn_value(&message->fields[i], mix(seed, id));
        if (value != 0)
            set_field(&message->fields[i], (uint8_t *)row, value);
    }
    mrn_row_save(0, row);
}

static uint64_t sum_row(const struct schema_message *message, const uint64_t *row) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < message->field_count; i++)
        sum += mix(message->fields[i].number, get_field(&message->fields[i], (const uint8_t *)row));
    return sum;
}

static void scan(const struct schema_table *table, struct version_response *response) {
    uint64_t row[64], scan[16], last = 0;
    if (table->index_count == 0)
        return;
    mrn_scan_begin(0, 0, 0, 0, 0, row, scan);
    while (mrn_scan_next(scan, row)) {
        uint64_t value = get_field(table->indexes[0].parts[0].field, (const uint8_t *)row);
        assert_true(value >= last);
        last = value;
        response->count++;
        response->sum += sum_row(table->message, row);
    }
}

static uint32_t call(void *machine, uint32_t method, const void *request, void *response) {
    const struct version_request *asked = request;
    struct version_response *answer = response;
    const struct schema_table *table = &schemas[((struct version *)machine)->has]->tables[0];
    uint64_t row[64] = {0};
    assert_int_equal(method, 0);
    memcpy(row, &asked->id, table->key_bytes);
    switch ((enum call)asked->call) {
    case CALL_SAVE:
        for (uint64_t i = 0; i < asked->group; i++)
            save(table->message, asked->id + i, asked->rank);
        break;
    case CALL_DELETE: answer->count = mrn_row_delete(0, row); break;
    case CALL_READ:
        answer->count = mrn_row_get(0, row, row);
        answer->sum = sum_row(table->message, row);
        break;
    case CALL_SCAN: scan(table, answer); break;
    }
    return MRN_CODE_OK;
}

/* ---- what is expected ---- */

struct history {
    struct feed *feeds[2];
    struct version *versions[VERSIONS + 1];
    bool uploaded[VERSIONS];
    uint32_t active;
    bool there[ROWS];
    uint64_t values[ROWS][NUMBERS]; /* by the fields' numbers */
    uint64_t random;
    uint32_t misfits, moving;
};

static uint64_t draw(struct history *h, uint64_t below) {
    h->random = h->random * UINT64_C(6364136223846793005) + 1442695040888963407;
    return (h->random >> 33) % below;
}

static const struct schema_table *table_of(const struct history *h) {
    return &schemas[h->active]->tables[0];
}

static bool fits(const struct history *h, uint64_t id) {
    const struct schema_message *message = table_of(h)->message;
    for (uint32_t i = 0; i < message->field_count; i++)
        if (!has_room(&message->fields[i], h->values[id][message->fields[i].number]))
            return false;
    return true;
}

static uint64_t expected_sum(const struct history *h, uint64_t id) {
    const struct schema_message *message = table_of(h)->message;
    uint64_t sum = 0;
    for (uint32_t i = 0; i < message->field_count; i++) {
        uint32_t number = message->fields[i].number;
        sum += mix(number, number == 1 ? id : h->values[id][number]);
    }
    return sum;
}

static uint32_t expect(struct history *h, const struct version_request *request,
                       struct version_response *response) {
    const struct schema_message *message = table_of(h)->message;
    uint64_t id = request->id;
    switch ((enum call)request->call) {
    case CALL_SAVE:
        for (; id < request->id + request->group; id++) {
            if (!fits(h, id))
                return MRN_CODE_FAILED_PRECONDITION; /* only alone */
            h->there[id] = true;
            for (uint32_t i = 0; i < message->field_count; i++) {
                uint64_t value = drawn_value(&message->fields[i], mix(request->rank, id));
                if (value != 0)
                    h->values[id][message->fields[i].number] = value;
            }
        }
        break;
    case CALL_DELETE:
        response->count = h->there[id];
        h->there[id] = false;
        memset(h->values[id], 0, sizeof h->values[id]);
        break;
    case CALL_READ:
        response->count = h->there[id];
        response->sum = expected_sum(h, id);
        return fits(h, id) ? MRN_CODE_OK : MRN_CODE_FAILED_PRECONDITION;
    case CALL_SCAN:
        for (id = 0; id < ROWS && table_of(h)->index_count > 0; id++) {
            if (!fits(h, id))
                return MRN_CODE_FAILED_PRECONDITION;
            response->count += h->there[id];
            response->sum += h->there[id] ? expected_sum(h, id) : 0;
        }
        break;
    }
    return MRN_CODE_OK;
}

static void play_calls(struct history *h, uint32_t count) {
    struct version_response wanted[64] = {{0}};
    uint32_t codes[64];
    uint64_t ids[64];
    for (uint32_t i = 0; i < count; i++) {
        struct version_request request = {draw(h, 40) == 0 ? CALL_SCAN : draw(h, 3), draw(h, ROWS),
                                          1, draw(h, 1000000)};
        codes[i] = expect(h, &request, &wanted[i]);
        h->misfits += codes[i] != MRN_CODE_OK;
        for (uint32_t f = 0; f < 2; f++)
            ids[i] = orders_call(h->feeds[f], "shop", request);
    }
    for (uint32_t f = 0; f < 2; f++) {
        feed_run(h->feeds[f]);
        for (uint32_t i = 0; i < count; i++) {
            const struct kept *result = feed_result(h->feeds[f], ids[i]);
            struct version_response got = {0};
            char error[SCHEMA_ERROR_BYTES];
            assert_int_equal(result->code, codes[i]);
            if (codes[i] != MRN_CODE_OK)
                continue;
            assert_true(schema_decode(schemas[0]->methods[0].response, result->bytes,
                                      result->length_bytes, &got, error));
            assert_memory_equal(&got, &wanted[i], sizeof got);
        }
    }
}

static void fill(struct history *h) {
    for (uint64_t id = 0; id < ROWS; id += FILLED) {
        struct version_request request = {CALL_SAVE, id, FILLED, 7};
        struct version_response none;
        assert_int_equal(expect(h, &request, &none), MRN_CODE_OK);
        for (uint32_t f = 0; f < 2; f++)
            assert_int_equal(orders_answer(h->feeds[f], "shop", request), MRN_CODE_OK);
    }
}

/* Code that is there already is not sent again: rows would have moved before it is active. */
static void play_activation(struct history *h, uint32_t next) {
    uint64_t at = orders_nonce;
    uint32_t code = 0;
    for (uint32_t f = 0; f < 2; f++) {
        orders_nonce = at;
        if (!h->uploaded[next])
            orders_upload(h->feeds[f], h->versions[next]);
        if (f == 0)
            runtime_prepare(h->feeds[0]->runtime, 1000);
        struct runtime_order_outcome outcome = orders_activate(
            h->feeds[f], h->versions[next], h->active < VERSIONS ? h->versions[h->active] : NULL);
        code = outcome.code;
        if (code != MRN_CODE_OK && code != MRN_CODE_UNAVAILABLE)
            fail_msg("%s", outcome.text);
    }
    h->uploaded[next] = true;
    if (code == MRN_CODE_OK) /* else rows lie in as many layouts as there may be */
        h->active = next;
}

static void play_prune(struct history *h) {
    uint64_t at = orders_nonce;
    uint32_t code = 0;
    for (uint32_t f = 0; f < 2; f++) {
        orders_nonce = at;
        code = orders_prune(h->feeds[f], "shop").code;
    }
    if (code == MRN_CODE_UNAVAILABLE)
        return;
    assert_int_equal(code, MRN_CODE_OK);
    memset(h->uploaded, 0, sizeof h->uploaded);
    h->uploaded[h->active] = true;
    const struct schema_message *message = table_of(h)->message;
    for (uint32_t number = 2; number < NUMBERS; number++) {
        bool known = false;
        for (uint32_t i = 0; i < message->field_count; i++)
            known = known || message->fields[i].number == number;
        for (uint32_t id = 0; id < ROWS && !known; id++)
            h->values[id][number] = 0;
    }
}

static void play_step(struct history *h) {
    uint64_t what = draw(h, 10);
    h->moving += !h->feeds[0]->runtime->deployment->settled;
    if (what == 0)
        orders_copy(h->feeds[0], h->feeds[1]);
    else if (what == 1)
        play_prune(h);
    else if (what < 6)
        play_activation(h, (uint32_t)draw(h, VERSIONS));
    else
        play_calls(h, 1 + (uint32_t)draw(h, 60));
    assert_same_hash(result_hash_of(h->feeds[0]->runtime), result_hash_of(h->feeds[1]->runtime));
    assert_same_hash(runtime_state_hash(h->feeds[0]->runtime),
                     runtime_state_hash(h->feeds[1]->runtime));
}

static struct feed *open_feed(struct version **versions) {
    struct runtime_config config = small_config();
    config.machine = versions_machine(versions);
    config.machine.call = call;
    return orders_feed_of(&config);
}

static void test_histories(void **state) {
    (void)state;
    uint32_t misfits = 0, moving = 0;
    for (uint64_t seed = seed_offset() + 1; seed <= seed_offset() + HISTORIES; seed++) {
        struct history *h = calloc(1, sizeof *h);
        assert_non_null(h);
        h->random = seed;
        h->active = VERSIONS;
        for (uint32_t i = 0; i < VERSIONS; i++)
            h->versions[i] = draw_version(seed, i);
        for (uint32_t f = 0; f < 2; f++)
            h->feeds[f] = open_feed(h->versions);
        play_activation(h, 0);
        fill(h);
        for (uint32_t i = 0; i < STEPS; i++)
            play_step(h);
        misfits += h->misfits;
        moving += h->moving;
        feed_free(h->feeds[1]);
        orders_end(h->feeds[0], h->versions);
        for (uint32_t i = 0; i < VERSIONS; i++)
            schema_close(schemas[i]);
        free(h);
    }
    if (seed_offset())
        return;                /* the coverage below is that of the fixed seeds */
    assert_true(moving > 50);  /* steps that began while rows were on their way */
    assert_true(misfits > 20); /* calls that met a value too large for their version */
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_histories)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
