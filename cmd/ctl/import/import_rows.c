/* Checks a row with the codec that the nodes use, and finds duplicate keys and unique values. */
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/ctl.h"
#include "ctl/import/import_reader.h"
#include "schema/index_extended.h"
#include "schema/spans.h"

#define SPANS_MAX_BYTES (UINT64_C(64) << 20) /* what a node lets a row's spans take */
#define INDEX_KEY_WORDS (SCHEMA_LONG_INDEX_KEY_MAX_BYTES / sizeof(uint64_t))

/* A keyed hash of 96 bits stands for the key: a billion keys collide with a probability of 2^-37. */
struct import_key {
    uint64_t hash;
    uint32_t more_hash;
    uint32_t line; /* 0: the slot is free */
};

static struct import_key *find_slot(const struct import_reader *reader, struct import_key key) {
    const size_t mask = reader->key_capacity - 1;
    size_t i = key.hash & mask;
    while (reader->keys[i].line != 0 &&
           (reader->keys[i].hash != key.hash || reader->keys[i].more_hash != key.more_hash))
        i = (i + 1) & mask;
    return &reader->keys[i];
}

static void grow_keys(struct import_reader *reader) {
    struct import_key *old = reader->keys;
    const size_t old_capacity = reader->key_capacity;
    reader->key_capacity = old_capacity ? 2 * old_capacity : 64;
    reader->keys = ctl_must(calloc(reader->key_capacity, sizeof *old));
    for (size_t i = 0; i < old_capacity; i++)
        if (old[i].line != 0)
            *find_slot(reader, old[i]) = old[i];
    free(old);
}

/* `kind` tells the table's key from its indexes. Returns the line that first had this key, or 0 if the key is new.
 * A query can make several rows of one line. */
static uint64_t remember(struct import_reader *reader, uint32_t kind, const void *bytes,
                         size_t length_bytes, uint64_t line) {
    uint64_t hash[2];
    if (4 * reader->key_count >= 3 * reader->key_capacity)
        grow_keys(reader);
    (void)crypto_shorthash_siphashx24((uint8_t *)hash, bytes, length_bytes, reader->hash_key);
    const struct import_key key = {hash[0], (uint32_t)hash[1] + kind, (uint32_t)line};
    struct import_key *slot = find_slot(reader, key);
    if (slot->line != 0)
        return slot->line;
    *slot = key;
    reader->key_count++;
    return 0;
}

static bool is_unique(struct import_reader *reader, uint64_t line) {
    const struct schema_table *table = reader->table->schema;
    uint64_t key[INDEX_KEY_WORDS];
    schema_copy_key(table, key, reader->fields);
    uint64_t first = remember(reader, 0, key, table->key_bytes, line);
    if (first != 0) {
        char text[IMPORT_QUOTED_BYTES];
        schema_key_text(table, reader->fields, text, sizeof text);
        import_error(reader, line, "duplicate key: line %" PRIu64 " also has %s", first, text);
        return false;
    }
    for (uint32_t i = 0; i < table->index_count; i++) {
        const struct schema_index *index = &table->indexes[i];
        if (!index->unique)
            continue;
        schema_index_key(index, reader->fields, index->named_count, 0, key);
        if (index_extended_has_unset(index, key))
            continue;
        first = remember(reader, i + 1, key, index->words * sizeof *key, line);
        if (first != 0) {
            import_error(reader, line,
                         "line %" PRIu64 " has the same %s%s, and the index %s is unique", first,
                         index->parts[0].field->name,
                         index->named_count > 1 ? " and further fields" : "", index->name);
            return false;
        }
    }
    return true;
}

static bool decode(struct import_reader *reader, const uint8_t *bytes, size_t length_bytes,
                   const struct schema_heap *heap, char ret_error[SCHEMA_ERROR_BYTES]) {
    const struct schema_message *message = reader->table->schema->message;
    memset(reader->fields, 0, message->bytes);
    return schema_decode_spans(message, bytes, length_bytes, reader->fields, &heap->memory,
                               ret_error);
}

bool import_row_decodes(struct import_reader *reader, const uint8_t *bytes, size_t length_bytes,
                        char ret_error[SCHEMA_ERROR_BYTES]) {
    struct schema_heap heap;
    schema_heap_open(&heap, SPANS_MAX_BYTES);
    bool decoded = decode(reader, bytes, length_bytes, &heap, ret_error);
    schema_heap_close(&heap);
    return decoded;
}

static void emit(struct import_reader *reader, uint64_t line, const struct schema_heap *heap) {
    char error[SCHEMA_ERROR_BYTES] = "";
    const size_t room_bytes = reader->table->row_max_bytes;
    uint8_t *buffer = buffer_reserve(&reader->encoded, room_bytes);
    size_t length_bytes = schema_encode_spans(reader->table->schema->message, reader->fields,
                                              &heap->memory, buffer, room_bytes, error);
    if (length_bytes == SIZE_MAX && *error)
        import_error(reader, line, "%s", error);
    else if (length_bytes == SIZE_MAX)
        import_error(reader, line,
                     "the row takes more than %zu bytes, and must fit in one transaction; raise "
                     "the limit with `maroonctl set max-transaction-bytes`",
                     room_bytes);
    else if (line > UINT32_MAX)
        import_error(reader, line, "the file has too many lines; split it");
    else if (reader->is_partial || is_unique(reader, line))
        reader->sink->row(reader->sink->user,
                          &(struct import_row){line, buffer + room_bytes - length_bytes,
                                               (uint32_t)length_bytes, reader->fields,
                                               (size_t)(reader->at - reader->text),
                                               (size_t)(reader->end - reader->text)});
}

bool import_row_add(struct import_reader *reader, uint64_t line, const uint8_t *bytes,
                    size_t length_bytes, char ret_error[SCHEMA_ERROR_BYTES]) {
    struct schema_heap heap;
    schema_heap_open(&heap, SPANS_MAX_BYTES);
    bool decoded = decode(reader, bytes, length_bytes, &heap, ret_error);
    if (decoded)
        emit(reader, line, &heap);
    schema_heap_close(&heap);
    return decoded;
}
