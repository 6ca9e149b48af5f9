/* Random versions of one table: what rows keep over all conversions. Protobuf's bytes judge: they
 * name fields by their numbers, too. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "schema/descriptor.pb-c.h"
#include "schema/join.h"
#include "schema/slots.h"

#define ROUNDS 1000
#define VERSIONS 4
#define ROWS 12
#define FIELDS_MAX 8
#define ROW_BYTES 4096

static uint64_t seed = 88172645463325252;

static uint32_t draw(uint32_t below) {
    seed ^= seed << 13;
    seed ^= seed >> 7;
    seed ^= seed << 17;
    return (uint32_t)(seed >> 20) % below;
}

/* ---- schemas ---- */

/* A message of protobuf's descriptors, and all that it points to. */
struct declared {
    Schema__Message message;
    Schema__Field fields[FIELDS_MAX], *field_pointers[FIELDS_MAX];
    Schema__FieldOptions options[FIELDS_MAX];
    char names[FIELDS_MAX][16];
};

enum {
    TYPE_INT64 = 3,
    TYPE_UINT64,
    TYPE_INT32,
    TYPE_BOOL = 8,
    TYPE_STRING,
    TYPE_MESSAGE = 11,
    TYPE_BYTES,
    TYPE_UINT32
};

/* A field's number says what family it is of, so that most versions follow each other. */
static void declare_field(struct declared *to, uint32_t number, bool inner) {
    static const int32_t FAMILIES[][4] = {
        {TYPE_UINT32, TYPE_UINT64, TYPE_BOOL, TYPE_UINT32},
        {TYPE_INT32, TYPE_UINT32, TYPE_INT64, TYPE_BOOL},
        {TYPE_STRING, TYPE_STRING, TYPE_STRING, TYPE_STRING},
        {TYPE_BYTES, TYPE_BYTES, TYPE_BYTES, TYPE_BYTES},
        {TYPE_MESSAGE, TYPE_MESSAGE, TYPE_MESSAGE, TYPE_MESSAGE},
    };
    size_t place = to->message.n_field++;
    Schema__Field *field = &to->fields[place];
    schema__field__init(field);
    schema__field_options__init(&to->options[place]);
    snprintf(to->names[place], sizeof to->names[place], "%c%u", 'a' + (int)draw(2), number);
    field->name = to->names[place];
    field->number = (int32_t)number;
    field->type = number == 1 && !inner ? TYPE_STRING : FAMILIES[number % (inner ? 4 : 5)][draw(4)];
    if (field->type == TYPE_MESSAGE)
        field->type_name = ".shop.Inner";
    field->options = &to->options[place];
    if (field->type == TYPE_STRING || field->type == TYPE_BYTES) {
        field->options->has_max_bytes = true;
        field->options->max_bytes = 1 + draw(12);
    }
    field->has_label = true;
    field->label = 1;
    if (number > 5 && field->type != TYPE_BYTES) {
        field->label = 3;
        field->options->has_max_count = true;
        field->options->max_count = 1 + draw(4);
    } else if (number != 1 && field->type != TYPE_MESSAGE && draw(3) == 0) {
        field->has_proto3_optional = field->proto3_optional = true;
    }
    to->field_pointers[place] = field;
}

static void declare(struct declared *to, char *name, bool inner) {
    schema__message__init(&to->message);
    to->message.name = name;
    to->message.field = to->field_pointers;
    if (!inner)
        declare_field(to, 1, inner); /* the key */
    uint32_t first = draw(8);
    for (uint32_t i = 0; i < 8 && to->message.n_field < FIELDS_MAX; i++)
        if (draw(3) > 0)
            declare_field(to, 2 + (first + i) % 8, inner);
}

/* Up to two fields that compare. */
static void declare_index(const struct declared *row, Schema__Index *index, char **fields) {
    schema__index__init(index);
    index->name = "by_some";
    index->fields = fields;
    for (size_t i = 1; i < row->message.n_field && index->n_fields < 2; i++) {
        const Schema__Field *field = &row->fields[i];
        if (field->label == 1 && !field->proto3_optional && field->type != TYPE_MESSAGE &&
            field->type != TYPE_BYTES)
            fields[index->n_fields++] = field->name;
    }
}

static struct schema *draw_schema(void) {
    static uint8_t bytes[1 << 16];
    struct declared row = {0}, inner = {0};
    declare(&row, "Row", false);
    declare(&inner, "Inner", true);
    Schema__MessageOptions options = SCHEMA__MESSAGE_OPTIONS__INIT;
    Schema__Table table = SCHEMA__TABLE__INIT;
    table.n_key = 1;
    table.key = &row.fields[0].name;
    Schema__Index index, *indexes = &index;
    char *indexed[2];
    declare_index(&row, &index, indexed);
    table.n_index = index.n_fields > 0;
    table.index = &indexes;
    options.table = &table;
    row.message.options = &options;
    Schema__Message *messages[] = {&row.message, &inner.message};
    Schema__Method method = SCHEMA__METHOD__INIT, *methods = &method;
    Schema__Service service = SCHEMA__SERVICE__INIT, *services = &service;
    method.name = "Do";
    method.input_type = method.output_type = ".shop.Row";
    service.name = "Shop";
    service.n_method = 1;
    service.method = &methods;
    Schema__File file = SCHEMA__FILE__INIT, *files = &file;
    file.name = "shop.proto";
    file.package = "shop";
    file.syntax = "proto3";
    file.n_message_type = 2;
    file.message_type = messages;
    file.n_service = 1;
    file.service = &services;
    Schema__FileSet set = SCHEMA__FILE_SET__INIT;
    set.n_file = 1;
    set.file = &files;
    struct schema_error error;
    struct schema *schema = schema_open(bytes, schema__file_set__pack(&set, bytes), &error);
    if (schema == NULL)
        fail_msg("%s", error.text);
    return schema;
}

static struct schema *follow(const struct schema *stored, const struct schema *next) {
    struct schema_stored made;
    struct schema_error error;
    if (!schema_stored_next(stored, next, false, &made, &error))
        fail_msg("%s", error.text);
    struct schema *opened = schema_stored_open(made.bytes, made.length_bytes, NULL);
    assert_non_null(opened);
    assert_int_equal(made.table_count, 1);
    free(made.bytes);
    return opened;
}

/* ---- rows ---- */

static void fill(const struct schema_message *message, uint8_t *to);

static void fill_value(const struct schema_field *field, uint8_t *to, uint32_t *length) {
    uint64_t number = (uint64_t)draw(UINT32_MAX) * draw(UINT32_MAX) >> draw(64);
    if (draw(3) == 0)
        number = 0 - number;
    if (field->kind == SCHEMA_BOOL)
        *to = number & 1;
    else if (field->kind == SCHEMA_MESSAGE)
        fill(field->message, to); /* NOLINT(misc-no-recursion) */
    else if (field->kind == SCHEMA_TEXT || field->kind == SCHEMA_BYTES)
        memset(to, 'a' + (int)draw(3), *length = draw(field->max_bytes + 1));
    else
        memcpy(to, &number, field->value_bytes);
}

static void fill(const struct schema_message *message, uint8_t *to) {
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        uint32_t count = field->max_count > 0 ? draw(field->max_count + 1) : 1, length = 0;
        if (field->has_offset != SCHEMA_NOWHERE)
            to[field->has_offset] = draw(2) == 0;
        for (uint32_t n = 0; n < count; n++) /* NOLINTNEXTLINE(misc-no-recursion) */
            fill_value(field, to + field->offset + (size_t)n * field->value_bytes, &length);
        if (field->count_offset != SCHEMA_NOWHERE)
            memcpy(to + field->count_offset, &count, sizeof count);
        if (field->length_offset != SCHEMA_NOWHERE)
            memcpy(to + field->length_offset, &length, sizeof length);
    }
}

static void draw_row(const struct schema_table *table, uint64_t *ret_row) {
    uint64_t any[ROW_BYTES / 8] = {0}, change = draw(1000);
    fill(table->message, (uint8_t *)any);
    memcpy((uint8_t *)any + table->message->change_offset, &change, sizeof change);
    assert_null(schema_copy(table->message, ret_row, any));
}

/* By way of protobuf's bytes. False: `to` has no room for something. */
static bool by_protobuf(const struct schema_message *from, const void *row,
                        const struct schema_message *to, void *ret_row) {
    uint8_t bytes[2 * ROW_BYTES];
    char error[SCHEMA_ERROR_BYTES];
    size_t length = schema_encode(from, row, bytes, sizeof bytes, error);
    assert_int_not_equal(length, SIZE_MAX);
    memset(ret_row, 0, to->bytes);
    if (!schema_decode(to, bytes + sizeof bytes - length, length, ret_row, error))
        return false;
    memcpy((uint8_t *)ret_row + to->change_offset, (const uint8_t *)row + from->change_offset,
           sizeof(uint64_t));
    return true;
}

/* ---- what must hold ---- */

struct history {
    struct schema *versions[VERSIONS], *stored[VERSIONS];
    struct schema_conversion *to_code[VERSIONS], *to_rows[VERSIONS]; /* of the last stored schema */
    uint32_t misfits, refusals;
};

static const struct schema_table *last(const struct history *h) {
    return &h->stored[VERSIONS - 1]->tables[0];
}

static void open_history(struct history *h) {
    for (uint32_t i = 0; i < VERSIONS; i++) {
        h->versions[i] = draw_schema();
        h->stored[i] = follow(i > 0 ? h->stored[i - 1] : NULL, h->versions[i]);
    }
    for (uint32_t i = 0; i < VERSIONS; i++) {
        const struct schema_table *code = &h->versions[i]->tables[0];
        h->to_code[i] = schema_conversion_open(last(h), code);
        h->to_rows[i] = schema_conversion_open(code, last(h));
        assert_true(h->to_code[i] != NULL && h->to_rows[i] != NULL);
        struct schema *again = follow(h->stored[VERSIONS - 1], h->versions[i]);
        assert_true(schema_message_same(again->tables[0].message, last(h)->message));
        schema_close(again); /* going back moves no row */
    }
}

static void close_history(struct history *h) {
    for (uint32_t i = 0; i < VERSIONS; i++) {
        schema_close(h->versions[i]);
        schema_close(h->stored[i]);
        schema_conversion_close(h->to_code[i]);
        schema_conversion_close(h->to_rows[i]);
    }
}

/* The key of an index from code's fields, and from those that are stored. */
static void check_index(const struct schema_table *code, const void *row,
                        const struct schema_table *stored, const void *stored_row) {
    uint64_t key[SCHEMA_INDEX_KEY_MAX_BYTES / 8], wanted[SCHEMA_INDEX_KEY_MAX_BYTES / 8],
        converted[SCHEMA_INDEX_KEY_MAX_BYTES / 8];
    for (uint32_t i = 0; i < code->index_count; i++) {
        const struct schema_index *from = &code->indexes[i], *to = &stored->indexes[i];
        uint32_t given = draw(from->part_count + 1);
        uint8_t rest = draw(2) == 0 ? 0 : UINT8_MAX;
        schema_index_key_over(from, row, given, rest, key);
        schema_index_key(from, row, given, rest, converted);
        assert_memory_equal(key, converted, from->words * sizeof key[0]);
        schema_index_key(to, stored_row, given, rest, wanted);
        schema_index_convert(from, key, given, rest, to, converted);
        assert_memory_equal(converted, wanted, to->words * sizeof wanted[0]);
    }
}

/* A row of version `i` as it is stored, and back. */
static void check_there_and_back(const struct history *h, uint32_t i, uint64_t *ret_stored) {
    const struct schema_table *code = &h->versions[i]->tables[0];
    uint64_t row[ROW_BYTES / 8], other[ROW_BYTES / 8], key[ROW_BYTES / 8];
    draw_row(code, row);
    memset(ret_stored, 0, ROW_BYTES);
    assert_null(schema_convert_values_over(h->to_rows[i], row, ret_stored, NULL));
    assert_true(by_protobuf(code->message, row, last(h)->message, other));
    assert_memory_equal(ret_stored, other, last(h)->message->bytes);
    if (i == VERSIONS - 1)
        check_index(code, row, last(h), ret_stored);
    assert_null(schema_convert_key(h->to_rows[i], row, key));
    assert_memory_equal(key, other, last(h)->key_bytes);
    assert_null(schema_convert(h->to_code[i], ret_stored, other));
    assert_memory_equal(other, row, code->message->bytes);
}

/* An element of a list is as it was or has defaults, whatever the code does not know of it. */
static void check_elements(const struct schema_message *message, const void *before,
                           const void *after, const void *fresh) {
    for (uint32_t f = 0; f < message->field_count; f++) {
        const struct schema_field *field = &message->fields[f];
        uint32_t count = 0;
        if (field->max_count > 0 && field->kind == SCHEMA_MESSAGE)
            memcpy(&count, (const uint8_t *)fresh + field->count_offset, sizeof count);
        for (uint32_t i = 0; i < count; i++) {
            size_t at = field->offset + (size_t)i * field->value_bytes;
            const uint8_t *now = (const uint8_t *)after + at;
            assert_true(memcmp(now, (const uint8_t *)before + at, field->value_bytes) == 0 ||
                        memcmp(now, (const uint8_t *)fresh + at, field->value_bytes) == 0);
        }
    }
}

/* Code of version `i` reads a row and saves it: nothing changes. Then it saves another: what it does
 * not know stays. */
static void check_other_code(struct history *h, uint32_t i, const uint64_t *stored) {
    const struct schema_table *code = &h->versions[i]->tables[0];
    uint64_t row[ROW_BYTES / 8], other[ROW_BYTES / 8];
    memcpy(other, stored, sizeof other);
    if (schema_convert(h->to_code[i], stored, row) != NULL) {
        h->misfits++;
    } else {
        assert_null(schema_convert_values_over(h->to_rows[i], row, other, NULL));
        assert_memory_equal(other, stored, last(h)->message->bytes);
        assert_true(by_protobuf(last(h)->message, stored, code->message, other));
        assert_memory_equal(other, row, code->message->bytes);
    }
    memcpy(other, stored, sizeof other);
    draw_row(code, row);
    assert_null(schema_convert_values_over(h->to_rows[i], row, other, NULL));
    for (uint32_t f = 0; f < last(h)->message->field_count; f++) {
        const struct schema_field *field = &last(h)->message->fields[f];
        bool known = false;
        for (uint32_t c = 0; c < code->message->field_count; c++)
            known = known || code->message->fields[c].number == field->number;
        size_t count = field->max_count > 0 ? field->max_count : 1;
        if (!known)
            assert_memory_equal((uint8_t *)other + field->offset,
                                (const uint8_t *)stored + field->offset,
                                count * field->value_bytes);
    }
    uint64_t fresh[ROW_BYTES / 8];
    assert_true(by_protobuf(code->message, row, last(h)->message, fresh));
    check_elements(last(h)->message, stored, other, fresh);
    assert_null(schema_convert(h->to_code[i], other, other + ROW_BYTES / 16));
    assert_memory_equal(other + ROW_BYTES / 16, row, code->message->bytes);
}

static void swap_elements(const struct schema_field *list, void *row) {
    uint8_t first[ROW_BYTES], *at = (uint8_t *)row + list->offset;
    memcpy(first, at, list->value_bytes);
    memcpy(at, at + list->value_bytes, list->value_bytes);
    memcpy(at + list->value_bytes, first, list->value_bytes);
}

/* Version `i` swaps the two elements of a list, which keep what it does not know. Then it makes them
 * equal, which is refused if the active version would lose a value. An element without values can change. */
static void check_matching(struct history *h, uint32_t i, const uint64_t *stored,
                           const struct schema_field *list) {
    const struct schema_values values = {.matches_elements = true};
    const struct schema_field *theirs = join_find(last(h)->message, list->number);
    const struct schema_field *active =
        join_find(h->versions[VERSIONS - 1]->tables[0].message, list->number);
    uint64_t row[ROW_BYTES / 8], saved[ROW_BYTES / 8];
    uint8_t *first = (uint8_t *)row + list->offset, *second = first + list->value_bytes;
    if (schema_convert(h->to_code[i], stored, row) != NULL ||
        ((const uint8_t *)row)[list->count_offset] != 2 ||
        memcmp(first, second, list->value_bytes) == 0)
        return;

    swap_elements(list, row);
    memcpy(saved, stored, sizeof saved);
    assert_null(schema_convert_values_over(h->to_rows[i], row, saved, &values));
    swap_elements(theirs, saved);
    assert_memory_equal(saved, stored, last(h)->message->bytes);

    uint64_t blank[ROW_BYTES / 8];
    memcpy(blank, stored, sizeof blank);
    memset((uint8_t *)blank + theirs->offset + theirs->value_bytes, 0, theirs->value_bytes);
    swap_elements(list, row);
    assert_null(schema_convert_values_over(h->to_rows[i], row, blank, &values));
    swap_elements(list, row);

    memcpy(second, first, list->value_bytes);
    if (schema_convert_values_over(h->to_rows[i], row, saved, &values) != NULL) {
        assert_true(active != NULL && i != VERSIONS - 1);
        h->refusals++;
        return;
    }
    for (uint32_t f = 0; active != NULL && f < active->message->field_count; f++) {
        static const uint8_t ZEROS[ROW_BYTES];
        const struct schema_field *field =
            join_find(theirs->message, active->message->fields[f].number);
        if (join_find(list->message, field->number) == NULL)
            assert_memory_equal((const uint8_t *)stored + theirs->offset + field->offset, ZEROS,
                                field->value_bytes);
    }
}

/* Rows of an earlier stored schema move to the last one. */
static void check_move(const struct history *h, uint32_t i) {
    const struct schema_table *from = &h->stored[i]->tables[0];
    struct schema_conversion *there = schema_conversion_open(from, last(h));
    struct schema_conversion *back = schema_conversion_open(last(h), from);
    uint64_t row[ROW_BYTES / 8], moved[ROW_BYTES / 8], other[ROW_BYTES / 8];
    assert_true(there != NULL && back != NULL);
    for (uint32_t n = 0; n < ROWS; n++) {
        draw_row(from, row);
        assert_null(schema_convert(there, row, moved));
        assert_true(by_protobuf(from->message, row, last(h)->message, other));
        assert_memory_equal(moved, other, last(h)->message->bytes);
        assert_null(schema_convert(back, moved, other));
        assert_memory_equal(other, row, from->message->bytes);
    }
    schema_conversion_close(there);
    schema_conversion_close(back);
}

static void rows_keep_their_values(void **state) {
    (void)state;
    uint32_t misfits = 0, refusals = 0;
    for (uint32_t round = 0; round < ROUNDS; round++) {
        struct history h = {.misfits = 0};
        open_history(&h);
        for (uint32_t i = 0; i < VERSIONS; i++) {
            uint64_t stored[ROW_BYTES / 8];
            check_move(&h, i);
            for (uint32_t n = 0; n < ROWS; n++) {
                check_there_and_back(&h, i, stored);
                const uint32_t other = draw(VERSIONS);
                const struct schema_field *list =
                    join_find(h.versions[other]->tables[0].message, 9);
                check_other_code(&h, other, stored);
                if (list != NULL) /* of messages */
                    check_matching(&h, other, stored, list);
            }
        }
        misfits += h.misfits;
        refusals += h.refusals;
        close_history(&h);
    }
    assert_true(misfits > ROUNDS); /* values that do not fit were among them */
    assert_true(refusals > 0);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rows_keep_their_values),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
