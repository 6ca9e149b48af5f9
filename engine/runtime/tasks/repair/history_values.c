/* Encodes and decodes the rows and requests of a history, and compares them with those of another version. */
#include <stdio.h>

#include "runtime/exec/observe.h"
#include "runtime/tables/row_values.h"
#include "runtime/tasks/repair/history.h"
#include "schema/join.h"

#define DEPTH_MAX 600  /* no valid message nests that deep */
#define PAIRS_MAX 4096 /* of types that history_added_field compares */

/* ---- encoding ---- */

struct bytes history_request(struct bytes request, uint8_t room[1 + sizeof(struct wire_hash)]) {
    if (pb_length(request) <= HISTORY_REQUEST_BYTES)
        return request;

    const struct wire_hash hash = wire_hash_blake2b(request.at, pb_length(request));
    room[0] = 0; /* no field starts with it */
    memcpy(room + 1, &hash, sizeof hash);
    return bytes_of(room, 1 + sizeof hash);
}

static bool encode(const struct schema_message *type, const void *row, uint8_t *room,
                   struct bytes *ret_bytes) {
    char error[SCHEMA_ERROR_BYTES];
    const size_t length_bytes =
        type->spans
            ? schema_encode_spans(type, row, &module_scratch_memory, room, HISTORY_MAX_BYTES, error)
            : schema_encode(type, row, room, HISTORY_MAX_BYTES, error);
    if (length_bytes == SIZE_MAX)
        return false;
    *ret_bytes = bytes_of(room + HISTORY_MAX_BYTES - length_bytes, length_bytes);
    return true;
}

bool history_stored_row(const struct row_table *table, const void *row,
                        uint8_t room[HISTORY_MAX_BYTES], struct bytes *ret_bytes) {
    const struct schema_message *type = table->schema->message;
    if (table->to_code == NULL)
        return encode(type, row, room, ret_bytes);

    uint64_t stored[ROW_WORDS];
    const uint64_t mark = module_scratch_mark();
    (void)module_read_stored(table, row, stored);
    const bool is_encoded = (!type->spans || runtime_row_expand(module_current->runtime, type,
                                                                stored, &module_scratch_memory)) &&
                            encode(type, stored, room, ret_bytes);
    module_scratch_release(mark);
    return is_encoded;
}

bool history_key(const struct row_table *table, const void *row, uint8_t room[HISTORY_MAX_BYTES],
                 struct bytes *ret_bytes) {
    uint64_t stored[ROW_WORDS];
    module_stored_key(table, row, stored);
    memset((uint8_t *)stored + table->schema->key_bytes, 0,
           table->schema->message->bytes - table->schema->key_bytes);
    return encode(table->schema->message, stored, room, ret_bytes);
}

/* ---- decoding ---- */

static bool decode(const struct schema_message *type, struct bytes bytes, void *ret_row) {
    char error[SCHEMA_ERROR_BYTES];
    return schema_decode_spans(type, bytes.at, pb_length(bytes), memset(ret_row, 0, type->bytes),
                               &module_scratch_memory, error);
}

/* Reverses runtime_row_expand. The values fill `room` from its end. */
struct collapsing {
    const struct schema_message *type;
    uint8_t *row, *room;
    size_t room_bytes;
    bool failed;
};

static void collapse_slot(void *user, const struct schema_field *field, uint32_t offset) {
    struct collapsing *c = user;
    char error[SCHEMA_ERROR_BYTES];
    struct schema_span span;
    memcpy(&span, c->row + offset, sizeof span);
    if (span.count == 0) /* the slot is all zeros, and so is an empty one */
        return;

    const size_t length_bytes = schema_encode_value(c->type, field, span, &module_scratch_memory,
                                                    c->room, c->room_bytes, error);
    if (length_bytes == SIZE_MAX) {
        c->failed = true;
        return;
    }

    c->room_bytes -= length_bytes;
    schema_slot_write(field, c->row + offset,
                      (struct schema_slot){.length_bytes = (uint32_t)length_bytes,
                                           .flags = SCHEMA_SLOT_PENDING,
                                           .reference = (uintptr_t)(c->room + c->room_bytes)});
}

/* Rebuilds a stored row, with pending values in its slots. */
static bool decode_stored(const struct schema_message *type, struct bytes row,
                          uint64_t ret_stored[ROW_WORDS]) {
    if (!decode(type, row, ret_stored))
        return false;

    struct collapsing collapsing = {type, (uint8_t *)ret_stored, module_scratch(pb_length(row) + 1),
                                    pb_length(row), false};
    schema_slots_each(type, NULL, collapse_slot, &collapsing);
    return !collapsing.failed;
}

bool history_decode_row(const struct row_table *table, struct bytes row,
                        const struct schema_memory *memory, uint64_t ret_row[ROW_WORDS],
                        const struct schema_field **ret_misfit) {
    const struct schema_message *type = table->schema->message;
    uint64_t stored[ROW_WORDS];
    *ret_misfit = history_misfit(type, type, row); /* a prune may have narrowed the stored field */
    if (*ret_misfit != NULL || !decode_stored(type, row, table->to_code != NULL ? stored : ret_row))
        return false;

    const struct row_reader reader = {.memory = memory, .temporary = &module_scratch_memory};
    if (table->to_code != NULL)
        *ret_misfit = runtime_row_values_read(&reader, table->to_code, stored, ret_row);
    return *ret_misfit == NULL;
}

bool history_decode_key(const struct row_table *table, struct bytes key,
                        uint64_t ret_row[ROW_WORDS]) {
    const struct schema_field *misfit;
    return runtime_has(module_current->runtime, FEATURE_EXACT_HISTORIES)
               ? history_decode_row(table, key, &module_scratch_memory, ret_row, &misfit)
               : decode(table->code->message, key, ret_row);
}

bool history_decode_stored_key(const struct row_table *table, struct bytes key,
                               uint64_t ret_row[ROW_WORDS]) {
    return decode(table->schema->message, key, ret_row);
}

/* ---- comparing ---- */

bool history_is_key_field(const struct schema_table *table, uint32_t number) {
    for (uint32_t i = 0; i < table->key_count; i++)
        if (table->key[i]->number == number)
            return true;
    return false;
}

bool history_is_about_row(const struct history_entry *entry, const struct row_table *table,
                          struct bytes key) {
    if (!history_has_row(entry) || entry->subject != table->lasting)
        return false;

    struct bytes row = entry->output;
    for (struct pb_reader field = {.rest = row}; pb_next(&field); row = field.rest) {
        const size_t length_bytes = (size_t)(field.rest.at - row.at);
        if (!history_is_key_field(table->schema, field.number))
            continue;
        if (length_bytes > pb_length(key) || memcmp(row.at, key.at, length_bytes) != 0)
            return false;
        key.at += length_bytes;
    }
    return key.at == key.end;
}

static const struct schema_field *value_of(const struct schema_field *field) {
    return field->element != NULL ? field->element : field;
}

static bool holds_number(const struct schema_field *field, uint64_t bits) {
    if (field->kind == SCHEMA_BOOL)
        return bits <= 1;
    if (field->kind == SCHEMA_UINT32 || field->coding == SCHEMA_ZIGZAG)
        return bits <= UINT32_MAX;
    return (int64_t)bits == (int32_t)bits;
}

/* Decoding would truncate a larger number. It refuses all other values that are too large. */
static bool holds_numbers(const struct schema_field *field, const struct pb_reader *reader) {
    if (field->kind > SCHEMA_ENUM || field->coding == SCHEMA_FIXED)
        return true;
    if (reader->wire_type != PB_DELIMITED)
        return holds_number(field, reader->value.bits);

    uint64_t bits;
    for (struct bytes packed = pb_bytes(reader->value); pb_read_varint(&packed, &bits);)
        if (!holds_number(field, bits))
            return false;
    return true;
}

/* `other` is the field of the same number in the other type, or NULL. `reader` is at a value of `field`. */
typedef bool field_test(const struct schema_field *field, const struct schema_field *other,
                        const struct pb_reader *reader);

static bool is_lacking(const struct schema_field *field, const struct schema_field *other,
                       const struct pb_reader *reader) {
    (void)field, (void)reader;
    return other == NULL;
}

static bool is_misfit(const struct schema_field *field, const struct schema_field *other,
                      const struct pb_reader *reader) {
    return other == NULL || !holds_numbers(value_of(field), reader);
}

static bool is_recoded(const struct schema_field *field, const struct schema_field *other,
                       const struct pb_reader *reader) {
    (void)reader;
    return other != NULL && value_of(field)->coding != value_of(other)->coding;
}

static bool is_misread(const struct schema_field *field, const struct schema_field *other,
                       const struct pb_reader *reader) {
    enum schema_kind kind;
    if (other == NULL)
        return false;

    const struct schema_field *from = value_of(field), *to = value_of(other);
    if (from->coding != to->coding)
        return true;
    if (from->coding == SCHEMA_DELIMITED) /* a string and bytes are alike */
        return (from->message == NULL) != (to->message == NULL);
    if (from->coding == SCHEMA_FIXED)
        return from->kind != to->kind;
    return !join_kinds(from->kind, to->kind, &kind) || !holds_numbers(to, reader);
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static const struct schema_field *find_field(field_test *test, const struct schema_message *type,
                                             const struct schema_message *other_type,
                                             struct bytes bytes, uint32_t depth) {
    for (struct pb_reader reader = {.rest = bytes}; pb_next(&reader);) {
        const struct schema_field *field = join_find(type, reader.number), *found = NULL;
        if (field == NULL)
            continue;

        const struct schema_field *other = join_find(other_type, reader.number);
        if (depth == DEPTH_MAX || test(field, other, &reader))
            return field;
        if (other != NULL && value_of(field)->message != NULL)
            found = find_field(test, value_of(field)->message, value_of(other)->message,
                               pb_bytes(reader.value), depth + 1);
        if (found != NULL)
            return found;
    }
    return NULL;
}

const struct schema_field *history_lacking_field(const struct schema_message *type,
                                                 const struct schema_message *other,
                                                 struct bytes bytes) {
    return find_field(is_lacking, type, other, bytes, 0);
}

const struct schema_field *history_misfit(const struct schema_message *type,
                                          const struct schema_message *other, struct bytes bytes) {
    return find_field(is_misfit, type, other, bytes, 0);
}

const struct schema_field *history_recoded_field(const struct schema_message *type,
                                                 const struct schema_message *other,
                                                 struct bytes bytes) {
    return find_field(is_recoded, type, other, bytes, 0);
}

const struct schema_field *history_misread_field(const struct schema_message *type,
                                                 const struct schema_message *other,
                                                 struct bytes bytes) {
    return find_field(is_misread, type, other, bytes, 0);
}

struct type_pairs {
    uint32_t count;
    struct {
        const struct schema_message *old, *next;
    } list[PAIRS_MAX];
};

/* Returns false if there is no room. */
static bool add_pair(struct type_pairs *pairs, const struct schema_message *old,
                     const struct schema_message *next) {
    for (uint32_t i = 0; i < pairs->count; i++)
        if (pairs->list[i].next == next && pairs->list[i].old == old)
            return true;
    if (pairs->count == PAIRS_MAX)
        return false;
    pairs->list[pairs->count].old = old;
    pairs->list[pairs->count++].next = next;
    return true;
}

/* `was` is the field of the same number in the old type, or NULL. */
typedef bool type_test(const struct schema_field *was, const struct schema_field *field);

static const struct schema_field *find_type(type_test *test, const struct schema_message *old,
                                            const struct schema_message *next) {
    struct type_pairs pairs;
    pairs.count = 0;
    (void)add_pair(&pairs, old, next);
    for (uint32_t i = 0; i < pairs.count; i++)
        for (uint32_t f = 0; f < pairs.list[i].next->field_count; f++) {
            const struct schema_field *field = &pairs.list[i].next->fields[f];
            const struct schema_field *was = join_find(pairs.list[i].old, field->number);
            const struct schema_message *inner = value_of(field)->message;
            if (test(was, field))
                return field;
            if (was != NULL && inner != NULL &&
                (value_of(was)->message == NULL ||
                 !add_pair(&pairs, value_of(was)->message, inner)))
                return field;
        }
    return NULL;
}

static bool is_added(const struct schema_field *was, const struct schema_field *field) {
    return was == NULL || value_of(was)->kind != value_of(field)->kind ||
           value_of(was)->coding != value_of(field)->coding;
}

static bool may_misread(const struct schema_field *was, const struct schema_field *field) {
    if (was == NULL)
        return false;
    const struct schema_field *from = value_of(was), *to = value_of(field);
    if (from->coding != to->coding)
        return true;
    if (from->coding == SCHEMA_DELIMITED || from->kind == to->kind)
        return false;

    /* A varint may only become wider. */
    enum schema_kind joined, own;
    return from->coding == SCHEMA_FIXED || !join_kinds(from->kind, to->kind, &joined) ||
           !join_kinds(to->kind, to->kind, &own) || joined != own;
}

const struct schema_field *history_added_field(const struct schema_message *old,
                                               const struct schema_message *next) {
    return find_type(is_added, old, next);
}

const struct schema_field *history_recoded_type(const struct schema_message *old,
                                                const struct schema_message *next) {
    return find_type(may_misread, old, next);
}

/* Takes the first field of `in` if it has this number. */
static struct pb_reader take_field(struct bytes *in, uint32_t number) {
    struct pb_reader reader = {.rest = *in};
    if (!pb_next(&reader) || reader.number != number)
        return (struct pb_reader){0};
    *in = reader.rest;
    return reader;
}

static uint32_t first_number(struct bytes in) {
    struct pb_reader reader = {.rest = in};
    return pb_next(&reader) ? reader.number : UINT32_MAX;
}

void history_differing_path(const struct schema_message *type, struct bytes a, struct bytes b,
                            char ret_path[HISTORY_PATH_BYTES]) {
    size_t length = 0;
    ret_path[0] = '\0';
    if (first_number(a) == 0 || first_number(b) == 0) /* a digest */
        return;

    while (type != NULL && length + 1 < HISTORY_PATH_BYTES) {
        const uint32_t number =
            first_number(a) < first_number(b) ? first_number(a) : first_number(b);
        if (number == UINT32_MAX)
            return;
        const struct pb_reader left = take_field(&a, number), right = take_field(&b, number);
        if (left.number == right.number && left.value.bits == right.value.bits &&
            left.wire_type == right.wire_type &&
            (left.value.data == NULL || right.value.data == NULL ||
             memcmp(left.value.data, right.value.data, left.value.bits) == 0))
            continue;

        const struct schema_field *field = join_find(type, number);
        if (field != NULL)
            snprintf(ret_path + length, HISTORY_PATH_BYTES - length, ".%s", field->name);
        else
            snprintf(ret_path + length, HISTORY_PATH_BYTES - length, ".#%u", number);
        length = strlen(ret_path);
        type = field != NULL && left.number == right.number ? value_of(field)->message : NULL;
        a = pb_bytes(left.value);
        b = pb_bytes(right.value);
    }
}
