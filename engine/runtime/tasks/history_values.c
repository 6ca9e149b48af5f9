/* Encodes the rows and requests of a history, and compares them with those of another version. */
#include <stdio.h>

#include "runtime/exec/observe.h"
#include "runtime/tables/row_values.h"
#include "runtime/tasks/history.h"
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

bool history_decode_key(const struct schema_table *layout, struct bytes key, void *ret_row) {
    char error[SCHEMA_ERROR_BYTES];
    return schema_decode_spans(layout->message, key.at, pb_length(key),
                               memset(ret_row, 0, layout->message->bytes), &module_scratch_memory,
                               error);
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

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static const struct schema_field *find_misfit(const struct schema_message *type,
                                              const struct schema_message *known,
                                              struct bytes bytes, uint32_t depth) {
    for (struct pb_reader reader = {.rest = bytes}; pb_next(&reader);) {
        const struct schema_field *field = join_find(type, reader.number), *found = NULL;
        if (field == NULL)
            continue;

        const struct schema_field *other = known != NULL ? join_find(known, reader.number) : NULL;
        if (other == NULL || depth == DEPTH_MAX || !holds_numbers(value_of(field), &reader))
            return field;
        if (value_of(field)->message != NULL)
            found = find_misfit(value_of(field)->message, value_of(other)->message,
                                pb_bytes(reader.value), depth + 1);
        if (found != NULL)
            return found;
    }
    return NULL;
}

const struct schema_field *history_misfit(const struct schema_message *type,
                                          const struct schema_message *known, struct bytes bytes) {
    return find_misfit(type, known, bytes, 0);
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

const struct schema_field *history_added_field(const struct schema_message *old,
                                               const struct schema_message *next) {
    struct type_pairs pairs;
    pairs.count = 0;
    (void)add_pair(&pairs, old, next);
    for (uint32_t i = 0; i < pairs.count; i++)
        for (uint32_t f = 0; f < pairs.list[i].next->field_count; f++) {
            const struct schema_field *field = &pairs.list[i].next->fields[f];
            const struct schema_field *was = join_find(pairs.list[i].old, field->number);
            const struct schema_message *inner = value_of(field)->message;
            if (was == NULL || value_of(was)->kind != value_of(field)->kind ||
                value_of(was)->coding != value_of(field)->coding ||
                (inner != NULL && (value_of(was)->message == NULL ||
                                   !add_pair(&pairs, value_of(was)->message, inner))))
                return field;
        }
    return NULL;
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
