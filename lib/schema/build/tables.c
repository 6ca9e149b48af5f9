/* Tables, their keys and indexes. */
#include <string.h>

#include "schema/build/build.h"
#include "schema/index_extended.h"
#include "schema/join.h"
#include "schema/slots.h"

const Schema__Table *build_table_of(const Schema__Message *declared) {
    return declared->options != NULL ? declared->options->table : NULL;
}

static bool has_flag(const Schema__Table *declared, uint32_t number) {
    const ProtobufCMessageUnknownField *option =
        build_option(declared, number, PROTOBUF_C_WIRE_TYPE_VARINT);
    return option != NULL && option->data[0] != 0;
}

bool build_is_ordered(const Schema__Table *declared) {
    return has_flag(declared, OPTION_ORDERED);
}

bool build_archives(const Schema__Table *declared) {
    return has_flag(declared, OPTION_ARCHIVE);
}

const uint8_t *build_option_bytes(const void *options, uint32_t number, size_t *ret_bytes) {
    const ProtobufCMessageUnknownField *option =
        build_option(options, number, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
    size_t prefix_bytes = 1;
    *ret_bytes = 0;
    if (option == NULL)
        return NULL;
    while (prefix_bytes < option->len && option->data[prefix_bytes - 1] >= 0x80)
        prefix_bytes++;
    *ret_bytes = option->len - prefix_bytes;
    return *ret_bytes > 0 ? option->data + prefix_bytes : NULL;
}

const char *build_expires(const Schema__Table *declared, size_t *ret_bytes) {
    return (const char *)build_option_bytes(declared, OPTION_EXPIRES, ret_bytes);
}

static bool is_single(const struct schema_field *field, enum schema_kind kind) {
    return field != NULL && field->kind == kind && field->max_count == 0;
}

/* Whether the field is a Timestamp or a Duration. A stored schema does not keep the names of types. */
static bool is_time(const struct build *build, const struct schema_field *field) {
    return is_single(field, SCHEMA_MESSAGE) &&
           (build->stored || well_known_is_time(field->message->well_known)) &&
           is_single(join_find(field->message, 1), SCHEMA_INT64) &&
           is_single(join_find(field->message, 2), SCHEMA_INT32);
}

/* ABI 2: reports a field that cannot be part of a key, or of an index. */
static bool check_comparable(struct build *build, const struct build_message *from,
                             const char *whose, const struct schema_field *field, bool in_key,
                             uint32_t slot_bound) {
    const char *is = NULL, *advice = NULL;
    if (field->max_count > 0 || field->span == SCHEMA_SPAN_LIST || field->span == SCHEMA_SPAN_MAP) {
        is = "a list or a map";
        advice = "store the elements as rows of another table";
    } else if (field->span == SCHEMA_SPAN_TEXT || field->span == SCHEMA_SPAN_BYTES) {
        is = slot_bound == 0 ? "unbounded" : NULL;
        advice = "add (maroon.max_bytes)";
    } else if (field->kind == SCHEMA_SPAN || field->kind == SCHEMA_MESSAGE) {
        is = in_key                  ? "a message"
             : is_time(build, field) ? NULL
                                     : "a message other than Timestamp and Duration";
        advice = "copy the value into a number or a string field of the table";
    } else if (in_key && field->kind >= SCHEMA_FLOAT) {
        is = "a floating-point number";
        advice = "use an integer, or put the field in an index";
    } else if (in_key && field->has_offset != SCHEMA_NOWHERE) {
        is = "optional or in a oneof";
        advice = "make it a plain field, or put it in an index";
    }
    if (is != NULL)
        build_report(build, &from->place, 0, -1, advice, "%s: %s has the field %s, which is %s",
                     from->name, whose, field->name, is);
    return is == NULL;
}

/* The field of this name, which must be one that compares. `whose`: who asks for it. NULL after an error. */
static const struct schema_field *find_field(struct build *build, const struct build_message *from,
                                             const char *whose, const char *name, bool in_key,
                                             uint32_t slot_bound) {
    const struct schema_message *message = from->made;
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        if (strcmp(field->name, name) != 0)
            continue;
        if (build->schema->abi == 2)
            return check_comparable(build, from, whose, field, in_key, slot_bound) ? field : NULL;
        bool has = field->has_offset != SCHEMA_NOWHERE; /* of other versions, in a stored schema */
        if (field->max_count > 0 || field->kind == SCHEMA_MESSAGE || field->kind == SCHEMA_BYTES ||
            field->kind >= SCHEMA_FLOAT || (has && !build->stored)) {
            build_report(build, &from->place, 0, -1, "use a plain number, enum, bool or string",
                         "%s: %s has the field %s, which is repeated, optional, a message or bytes",
                         from->name, whose, name);
            return NULL;
        }
        return field;
    }
    build_report(build, &from->place, 0, -1, "use a field name as it is declared in the message",
                 "%s: %s names the field %s, which it does not have", from->name, whose, name);
    return NULL;
}

/* Whether plain integers fill the row from `begin` up to `end`. */
static bool has_only_integers(const struct schema_message *message, uint32_t begin, uint32_t end) {
    uint32_t integer_bytes = 0;
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        if (schema_is_integer(field) && field->offset >= begin && field->offset < end)
            integer_bytes += field->value_bytes;
    }
    return integer_bytes == end - begin;
}

static const uint8_t *make_checked_mask(struct build *build, const struct schema_table *table) {
    const struct schema_message *message = table->message;
    if (!message->plain || message->bytes > SCHEMA_LONG_KEY_MAX_BYTES + MRN_TABLE_VALUE_MAX_BYTES)
        return NULL;
    uint8_t *mask = build_keep(build, message->bytes, 1);
    memset(mask, UINT8_MAX, message->bytes);
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        if (schema_is_integer(field))
            memset(mask + field->offset, 0, field->value_bytes);
    }
    return mask + table->key_bytes;
}

static void build_key(struct build *build, const struct build_message *from,
                      const Schema__Table *declared, struct schema_table *table) {
    if (declared->n_key == 0)
        build_report(build, &from->place, 0, -1, NULL, "%s: a table needs a key: {key: \"field\"}",
                     from->name);
    table->key = build_keep(build, declared->n_key, sizeof(void *));
    for (size_t i = 0; i < declared->n_key; i++) {
        const struct schema_field *field =
            find_field(build, from, "its key", declared->key[i], true, 0);
        for (uint32_t k = 0; field != NULL && k < table->key_count; k++)
            if (table->key[k] == field) {
                build_report(build, &from->place, 0, -1, "name it once",
                             "%s: its key has the field %s twice", from->name, field->name);
                field = NULL;
            }
        if (field == NULL)
            continue;
        table->key[table->key_count++] = field;
        table->key_bytes = field->offset + field->value_bytes;
    }
    table->checked_mask = make_checked_mask(build, table);
    const struct schema_message *message = table->message;
    table->exact_key = has_only_integers(message, 0, table->key_bytes);
    table->exact_value =
        message->plain && has_only_integers(message, table->key_bytes, message->change_offset);
    table->word_key = table->key_count == 1 &&
                      (table->key[0]->kind == SCHEMA_UINT64 || table->key[0]->kind == SCHEMA_INT64);
    table->half_key = table->key_count == 1 &&
                      (table->key[0]->kind == SCHEMA_UINT32 || table->key[0]->kind == SCHEMA_INT32);
    uint32_t max_bytes =
        build->schema->abi == 2 ? SCHEMA_LONG_KEY_MAX_BYTES : MRN_TABLE_KEY_MAX_BYTES;
    if (table->key_bytes > max_bytes)
        build_report(build, &from->place, 0, -1,
                     "lower (maroon.max_bytes), or use a numeric key and a unique index",
                     "%s: its key takes %u bytes, more than %u (a text takes max_bytes + 1)",
                     from->name, table->key_bytes, max_bytes);
    uint32_t row_bytes = schema_stored_bytes(table->message) - table->key_bytes;
    if (table->message->bytes > table->key_bytes && row_bytes > MRN_TABLE_VALUE_MAX_BYTES)
        build_report(
            build, &from->place, 0, -1,
            build->schema->abi == 2
                ? "remove a bound, as an unbounded field takes 32 bytes, or move fields to another "
                  "table"
                : "lower (maroon.max_bytes) or (maroon.max_count), or move fields to another table",
            "%s: a row takes %u bytes without its key, more than %u", from->name, row_bytes,
            MRN_TABLE_VALUE_MAX_BYTES);
}

/* ---- indexes ---- */

static void add_part(struct schema_index *index, const struct schema_field *field, bool optional,
                     uint32_t slot_bound) {
    struct schema_part *part = &index->parts[index->part_count++];
    part->field = field;
    part->offset = field->offset;
    part->text = field->kind == SCHEMA_TEXT;
    part->bytes = part->text ? field->max_bytes : field->value_bytes;
    if (field->kind == SCHEMA_INT32 || field->kind == SCHEMA_INT64 || field->kind == SCHEMA_ENUM)
        part->sign = UINT64_C(1) << (8 * part->bytes - 1);
    if (field->kind == SCHEMA_MESSAGE) {
        part->seconds = join_find(field->message, 1);
        part->nanos = join_find(field->message, 2);
        part->bytes = INDEX_TIME_BYTES;
    }
    if (field->kind == SCHEMA_SPAN)
        part->bytes = slot_bound + INDEX_LENGTH_BYTES;
    part->optional = optional || field->kind == SCHEMA_MESSAGE;
    if (part->optional)
        part->bytes++;
    if (field->kind == SCHEMA_BYTES)
        part->bytes += INDEX_LENGTH_BYTES;
    index->extended |= part->optional || field->kind >= SCHEMA_BYTES;
    if (index->part_count > 1)
        part->at_bytes = part[-1].at_bytes + part[-1].bytes;
}

static const struct schema_part *find_part(const struct schema_index *index,
                                           const struct schema_field *field) {
    for (uint32_t i = 0; i < index->part_count; i++)
        if (index->parts[i].field == field)
            return &index->parts[i];
    return NULL;
}

/* Pieces end where words of the key do. */
static void cut_part(struct schema_index *index, struct schema_part *part, uint32_t *count) {
    for (uint32_t done = 0, some; done < part->bytes; done += some) {
        uint32_t at = part->at_bytes + done, left = part->bytes - done;
        some = 8 - at % 8 < left ? 8 - at % 8 : left;
        uint32_t behind = part->text ? 8 - some : left - some; /* bytes that are read with it */
        index->pieces[(*count)++] = (struct schema_piece){
            .offset = part->offset + (part->text ? done : 0),
            .lies = part->offset + (part->text ? done : left - some),
            .bytes = (uint8_t)some,
            .word = (uint8_t)(at / 8),
            .right = (uint8_t)(8 * behind),
            .left = (uint8_t)(8 * (8 - at % 8 - some)),
            .kind = part->text                         ? SCHEMA_PIECE_TEXT
                    : part->field->kind == SCHEMA_BOOL ? SCHEMA_PIECE_BOOL
                                                       : SCHEMA_PIECE_NUMBER,
            .first = done == 0,
            .shared = at % 8 != 0 ? UINT64_MAX : 0,
            .mask = UINT64_MAX >> (part->bytes < 8 ? 64 - 8 * part->bytes : 0),
            .sign = part->sign};
    }
    part->piece_end = *count;
}

/* An integer of `bytes` at `offset` in the row goes to `at` in the key. */
static void add_terms(struct schema_index *index, uint32_t offset, uint32_t at, uint32_t bytes,
                      uint64_t sign) {
    for (uint32_t some; bytes > 0; at += some, bytes -= some, sign = 0) {
        some = 8 - at % 8 < bytes ? 8 - at % 8 : bytes;
        const uint32_t right = 8 * (bytes - some), left = 8 * (8 - at % 8 - some);
        index->terms[index->term_count++] =
            (struct schema_term){.offset = offset,
                                 .word = (uint8_t)(at / 8),
                                 .rotation = (uint8_t)((left - right) % 64),
                                 .mask = UINT64_MAX >> (64 - 8 * some) << left,
                                 .flip = sign >> right << left,
                                 .shared = at % 8 != 0 ? UINT64_MAX : 0};
    }
}

static bool has_terms(const struct schema_part *part) {
    const enum schema_kind kind = part->field->kind;
    return kind == SCHEMA_INT32 || kind == SCHEMA_UINT32 || kind == SCHEMA_ENUM ||
           kind == SCHEMA_INT64 || kind == SCHEMA_UINT64 ||
           (part->seconds != NULL && part->nanos != NULL);
}

static void plan_terms(struct build *build, struct schema_index *index) {
    for (uint32_t i = 0; i < index->part_count; i++)
        if (!has_terms(&index->parts[i]))
            return;
    index->terms =
        build_keep(build, index->words + 3 * (size_t)index->part_count, sizeof index->terms[0]);
    index->whole_words = !index->extended;
    for (uint32_t i = 0; i < index->part_count; i++) {
        const struct schema_part *part = &index->parts[i];
        const uint32_t at = part->at_bytes + part->optional;
        index->whole_words &= part->bytes == sizeof(uint64_t);
        if (part->optional) { /* a constant 1 */
            add_terms(index, 0, part->at_bytes, 1, 1);
            index->terms[index->term_count - 1].mask = 0;
        }
        if (part->seconds != NULL) {
            add_terms(index, part->offset + part->seconds->offset, at, 8, UINT64_C(1) << 63);
            add_terms(index, part->offset + part->nanos->offset, at + 8, 4, UINT64_C(1) << 31);
        } else {
            add_terms(index, part->offset, at, part->field->value_bytes, part->sign);
        }
    }
}

static void cut_parts(struct build *build, const struct schema_table *table,
                      struct schema_index *index) {
    uint32_t count = 0;
    index->lasting = true;
    index->pieces =
        build_keep(build, index->words + 2 * (size_t)index->part_count, sizeof index->pieces[0]);
    for (uint32_t i = 0; i < index->part_count; i++) {
        if (!index->extended)
            cut_part(index, &index->parts[i], &count);
        index->lasting &= index->parts[i].offset < table->key_bytes;
    }
    plan_terms(build, index);
    index->key_pieces = build_keep(build, count, sizeof index->pieces[0]);
    for (uint32_t i = 0; i < count; i++)
        if (index->pieces[i].offset < table->key_bytes)
            index->key_pieces[index->key_piece_count++] = index->pieces[i];
}

/* Whether the index sorts by the `has` flag of its field number `nth`. */
static bool sorts_by_flag(const struct build *build, const Schema__Index *declared, size_t nth,
                          const struct schema_field *field) {
    if (field->has_offset == SCHEMA_NOWHERE || build->schema->abi == 1)
        return false;
    if (!build->stored)
        return true;
    size_t count;
    const uint8_t *flags = build_option_bytes(declared, OPTION_OPTIONAL_PARTS, &count);
    return nth < count && flags[nth] != 0;
}

/* 0 unless field number `nth` of the index is a slot. */
static uint32_t slot_bound_of(const struct build *build, const Schema__Index *declared,
                              size_t nth) {
    size_t length_bytes;
    uint16_t bound = 0;
    const uint8_t *bounds = build_option_bytes(declared, OPTION_SLOT_BOUNDS, &length_bytes);
    if (build->stored && nth < length_bytes / sizeof bound)
        memcpy(&bound, bounds + nth * sizeof bound, sizeof bound);
    return bound;
}

/* Returns false after an error that leaves the index without a name or fields. */
static bool build_index(struct build *build, const struct build_message *from,
                        const Schema__Index *declared, const struct schema_table *table,
                        struct schema_index *index) {
    if (declared->n_fields == 0 || *declared->name == '\0') {
        build_report(build, &from->place, 0, -1,
                     "for example: index {name: \"by_email\" fields: [\"email\"]}",
                     "%s: an index needs a name and fields", from->name);
        return false;
    }
    index->name = declared->name;
    index->unique = declared->unique;
    index->key_bytes = table->key_bytes;
    index->parts = build_keep(build, declared->n_fields + table->key_count, sizeof index->parts[0]);
    for (size_t i = 0; i < declared->n_fields; i++) {
        const uint32_t slot_bound = slot_bound_of(build, declared, i);
        const struct schema_field *field =
            find_field(build, from, declared->name, declared->fields[i], false, slot_bound);
        if (field != NULL && find_part(index, field) != NULL)
            build_report(build, &from->place, 0, -1, "name it once",
                         "%s: %s has the field %s twice", from->name, declared->name, field->name);
        else if (field != NULL)
            add_part(index, field, sorts_by_flag(build, declared, i, field), slot_bound);
    }
    if (index->part_count == 0)
        return false;
    index->named_count = index->part_count;
    index->named_bytes = schema_index_bytes(index, index->part_count);
    for (uint32_t i = 0; i < table->key_count; i++)
        if (find_part(index, table->key[i]) == NULL)
            add_part(index, table->key[i], false, 0);
    uint32_t bytes = schema_index_bytes(index, index->part_count);
    uint32_t max_bytes =
        build->schema->abi == 2 ? SCHEMA_LONG_INDEX_KEY_MAX_BYTES : SCHEMA_INDEX_KEY_MAX_BYTES;
    if (bytes > max_bytes)
        build_report(build, &from->place, 0, -1, "lower (maroon.max_bytes), or index fewer fields",
                     "%s: the fields of %s and the table's key take %u bytes, more than %u",
                     from->name, declared->name, bytes, max_bytes);
    index->words = (bytes + 7) / 8;
    index->last_mask = UINT64_MAX << 8 * (8 * index->words - bytes);
    if (bytes <= max_bytes)
        cut_parts(build, table, index);
    return true;
}

/* Code of another version could set a field that this one does not know to be in the oneof. */
static void check_choices(struct build *build, const struct build_message *from,
                          const struct schema_message *message) {
    for (uint32_t i = 0; message->chooses && i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        if (field->choice != 0)
            build_report(build, &from->place, 0, -1, NULL,
                         "%s: rows have no oneof, and %s.%s is in one: use optional fields",
                         from->name, message->name, field->name);
        if (field->kind == SCHEMA_MESSAGE) /* NOLINTNEXTLINE(misc-no-recursion) */
            check_choices(build, from, field->message);
    }
}

/* The plug-in has added the index. */
static void find_by_key(struct schema_table *table) {
    for (uint32_t i = 0; i < table->index_count; i++) {
        const struct schema_index *index = &table->indexes[i];
        bool same =
            strcmp(index->name, BUILD_BY_KEY) == 0 && index->named_count == table->key_count;
        for (uint32_t k = 0; same && k < table->key_count; k++)
            same = index->parts[k].field == table->key[k];
        if (same)
            table->by_key = index;
    }
}

static void find_expiry(struct build *build, const struct build_message *from,
                        struct schema_table *table, const char *name, size_t name_bytes) {
    const struct schema_field *field = NULL;
    for (uint32_t i = 0; i < table->message->field_count; i++)
        if (strlen(table->message->fields[i].name) == name_bytes &&
            memcmp(table->message->fields[i].name, name, name_bytes) == 0)
            field = &table->message->fields[i];
    if (field == NULL || !is_time(build, field) ||
        field->message->well_known != WELL_KNOWN_TIMESTAMP) {
        build_report(build, &from->place, 0, -1,
                     "name a field of the type google.protobuf.Timestamp",
                     "%s: `expires` names the field %.*s, which %s", from->name,
                     (int)(name_bytes < 100 ? name_bytes : 100), name,
                     field == NULL ? "it does not have" : "is not a Timestamp");
        return;
    }
    for (uint32_t i = 0; i < table->index_count; i++)
        if (table->indexes[i].named_count == 1 && table->indexes[i].parts[0].field == field) {
            table->expiry = &table->indexes[i];
            table->expires = field;
            return;
        }
    build_report(build, &from->place, 0, -1, "generate the schema with protoc-gen-maroon",
                 "%s: `expires` needs an index on the field %s", from->name, field->name);
}

static void read_table_options(struct build *build, const struct build_message *from,
                               const Schema__Table *declared, struct schema_table *table) {
    size_t name_bytes;
    const char *expires = build_expires(declared, &name_bytes);
    if (build_is_ordered(declared))
        find_by_key(table);
    if (expires != NULL)
        find_expiry(build, from, table, expires, name_bytes);
    table->archives = table->expires != NULL && build_archives(declared);
    table->has_check = has_flag(declared, OPTION_CHECK);
}

static void build_table(struct build *build, struct build_message *from) {
    const Schema__Table *declared = build_table_of(from->declared);
    struct schema_table *table = &build->schema->tables[build->schema->table_count++];
    table->message = build_message(build, from, 0);
    if (build->schema->abi == 1)
        check_choices(build, from, table->message);
    table->max_rows = declared->max_rows;
    table->was = declared->was;
    table->was_count = (uint32_t)declared->n_was;
    build_key(build, from, declared, table);
    if (declared->n_index > SCHEMA_INDEXES_MAX)
        build_report(build, &from->place, 0, -1, "remove an index, or split the table",
                     "%s: %zu indexes are more than %d", from->name, declared->n_index,
                     SCHEMA_INDEXES_MAX);
    table->indexes = build_keep(build, declared->n_index, sizeof table->indexes[0]);
    for (size_t i = 0; i < declared->n_index; i++)
        if (build_index(build, from, declared->index[i], table,
                        &table->indexes[table->index_count]))
            table->index_count++;
    if (build->schema->abi == 2)
        read_table_options(build, from, declared, table);
    table->simple = table->word_key && table->exact_value && table->index_count == 0;
}

/* That each old name is of one table, and no table has it. */
static void check_was(struct build *build, const struct build_message *from,
                      const struct schema_table *table) {
    const struct schema *schema = build->schema;
    for (uint32_t w = 0; w < table->was_count; w++)
        for (uint32_t i = 0; i < schema->table_count; i++) {
            const struct schema_table *other = &schema->tables[i];
            if (strcmp(schema_table_name(schema, other), table->was[w]) == 0)
                build_report(build, &from->place, 0, -1, "remove `was`, or the old table",
                             "%s: it says that it was %s, which is still there", from->name,
                             table->was[w]);
            for (uint32_t o = 0; other < table && o < other->was_count; o++)
                if (strcmp(other->was[o], table->was[w]) == 0)
                    build_report(build, &from->place, 0, -1, "keep `was` on one of them",
                                 "%s: %s says that it was %s, too", from->name,
                                 other->message->name, table->was[w]);
        }
}

void build_tables(struct build *build) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < build->message_count; i++)
        count += build_table_of(build->messages[i].declared) != NULL;
    if (count > SCHEMA_TABLES_MAX)
        build_report(build, NULL, 0, 0, "merge tables, or split the application",
                     "%u tables are more than %d", count, SCHEMA_TABLES_MAX);
    build->schema->tables = build_keep(build, count, sizeof build->schema->tables[0]);
    for (uint32_t i = 0; i < build->message_count; i++)
        if (build_table_of(build->messages[i].declared) != NULL)
            build_table(build, &build->messages[i]);
    const struct schema_table *table = build->schema->tables;
    for (uint32_t i = 0; i < build->message_count; i++)
        if (build_table_of(build->messages[i].declared) != NULL)
            check_was(build, &build->messages[i], table++);
}
