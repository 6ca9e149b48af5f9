/* JSON lines, and JSON in cells. A gateway's transcoder encodes both. Before that, the strings that stand
 * for times, bytes and enum values are read as cells are, so the same flags apply to them. */
#include <stdlib.h>
#include <string.h>

#include "common/csv_guard.h"
#include "ctl/ctl.h"
#include "ctl/import/import_reader.h"
#include "proto/utf8.h"
#include "transcode/base64.h"
#include "transcode/json_read.h"
#include "transcode/number.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

#define LONG_HEX_BYTES 16 /* Base64 of this length hardly ever looks like hexadecimal */

/* ---- hexadecimal or Base64 ---- */

/* Protobuf's JSON has Base64, which may look like hexadecimal by chance if it is short. All values of a
 * field therefore decide together. */
struct tally {
    const ProtobufCFieldDescriptor *field;
    uint64_t hex_count, other_count;
    bool has_sure_base64;
    uint64_t line; /* of the first value that looks like hexadecimal */
    char value[IMPORT_QUOTED_BYTES];
};

static struct tally *tally_of(struct import_reader *reader, const ProtobufCFieldDescriptor *field) {
    for (size_t at = 0;; at += sizeof(struct tally)) {
        if (at == reader->tallies.length_bytes)
            buffer_add(&reader->tallies, &(struct tally){.field = field}, sizeof(struct tally));
        struct tally *tally = (void *)(reader->tallies.bytes + at);
        if (tally->field == field)
            return tally;
    }
}

/* Counts a value. Returns false if it is in doubt whatever the others are. */
static bool tally_add(const struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                      const char *text, size_t length_bytes) {
    const bool is_hex = csv_looks_like_hex(text, length_bytes);
    const bool has_base64_zeros = is_hex && strstr(text, "AAAA");
    if (length_bytes == 0 || *text == '\\' || has_base64_zeros)
        return true;
    if (!cell->reader || (is_hex && length_bytes >= LONG_HEX_BYTES))
        return !is_hex;

    struct tally *tally = tally_of(cell->reader, field);
    tally->has_sure_base64 |= import_is_surely_base64(text, length_bytes);
    tally->other_count += !is_hex;
    if (is_hex && tally->hex_count++ == 0) {
        tally->line = cell->line;
        (void)import_quote(text, length_bytes, tally->value);
    }
    return true;
}

void import_json_check_bytes(struct import_reader *reader) {
    for (size_t at = 0; at < reader->tallies.length_bytes; at += sizeof(struct tally)) {
        const struct tally *tally = (void *)(reader->tallies.bytes + at);
        if (!tally->has_sure_base64 && tally->hex_count >= tally->other_count)
            import_error(reader, tally->line, "field %s: %s " IMPORT_MAY_BE_HEX, tally->field->name,
                         tally->value);
    }
}

/* ---- values: the functions that adapt one return a new reference, or NULL with cell->problem ---- */

static json_t *adapt_bytes(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                           json_t *value, const char *text, size_t length_bytes) {
    const bool follows_flag = cell->rules->bytes != IMPORT_BYTES_UNKNOWN;
    if (!follows_flag && !tally_add(cell, field, text, length_bytes)) {
        (void)import_cell_refuse(cell, IMPORT_MAY_BE_HEX);
        return NULL;
    }
    if (!follows_flag && *text != '\\')
        return json_incref(value);
    struct buffer bytes = {0};
    json_t *adapted = NULL;
    if (import_bytes_read(cell, text, length_bytes, &bytes)) {
        const size_t base64_bytes = (bytes.length_bytes + 2) / 3 * 4;
        char *base64 = buffer_reserve(&bytes, base64_bytes);
        transcode_base64_encode(bytes.bytes, bytes.length_bytes, base64);
        adapted = ctl_must(json_stringn(base64, base64_bytes));
    }
    free(bytes.bytes);
    return adapted;
}

static bool wraps_bytes(const struct plan_field *field) {
    return field->type && !strcmp(field->type->shape.name, "google.protobuf.BytesValue");
}

static json_t *adapt_string(struct import_cell *cell, const struct plan_type *type, unsigned index,
                            json_t *value) {
    const ProtobufCFieldDescriptor *shape = &type->shape.fields[index];
    const struct plan_field *field = &type->fields[index];
    const enum plan_kind kind = field->type ? field->type->kind : PLAN_MESSAGE;
    char written[KNOWN_TIME_BYTES];
    struct known_time time;
    int64_t number;
    size_t length_bytes;
    const char *text = json_read_string(value, &length_bytes);
    if (!text || field->is_text || strlen(text) != length_bytes)
        return json_incref(value);
    if (shape->type == PROTOBUF_C_TYPE_BYTES || wraps_bytes(field))
        return adapt_bytes(cell, shape, value, text, length_bytes);
    if (shape->type == PROTOBUF_C_TYPE_ENUM)
        return import_enum_read(cell, text, shape->descriptor, &number)
                   ? ctl_must(json_integer(number))
                   : NULL;
    if (kind != PLAN_TIMESTAMP && kind != PLAN_DURATION)
        return json_incref(value);
    const bool valid =
        kind == PLAN_TIMESTAMP
            ? import_time_read(cell, text, &time) && known_timestamp_write(time, written)
            : import_duration_read(cell, text, &time) && known_duration_write(time, written);
    return valid ? ctl_must(json_string(written)) : NULL;
}

/* Adapts the value of a field, or an element of it. What has the wrong shape is left for the transcoder
 * to refuse. After an error, *ret_culprit is the string within `value`. */
/* NOLINTNEXTLINE(misc-no-recursion): as deep as json_read allows */
static json_t *adapt(struct import_cell *cell, const struct plan_type *type, unsigned index,
                     json_t *value, const json_t **ret_culprit) {
    const struct plan_field *field = &type->fields[index];
    const char *name;
    json_t *member;
    /* A BytesValue is not unwrapped, because each field of that type needs its own tally. */
    if (field->type && field->type->kind == PLAN_BARE && !wraps_bytes(field))
        return adapt(cell, field->type, 0, value, ret_culprit);
    if (json_is_string(value)) {
        *ret_culprit = value;
        return adapt_string(cell, type, index, value);
    }
    for (size_t i = 0; i < json_array_size(value); i++)
        if (json_array_set_new(value, i,
                               adapt(cell, type, index, json_array_get(value, i), ret_culprit)))
            return NULL;
    if (!field->type || field->type->kind != PLAN_MESSAGE)
        return json_incref(value);
    json_object_foreach(value, name, member) {
        const unsigned inner = field->is_map ? 1 : plan_field_find(field->type, name);
        if (inner < field->type->shape.n_fields &&
            json_object_set_new(value, name, adapt(cell, field->type, inner, member, ret_culprit)))
            return NULL;
    }
    return json_incref(value);
}

static const struct plan_type *plan_type_of(const ProtobufCMessageDescriptor *type) {
    const struct plan *plan = ctl_must((void *)(uintptr_t)plan_of(type));
    return &plan->types[0];
}

/* Adapts one member of a row. */
static bool adapt_member(struct import_cell *cell, json_t *row, const char *name,
                         char ret_error[IMPORT_MESSAGE_BYTES]) {
    char quoted[IMPORT_QUOTED_BYTES];
    const struct plan_type *type = plan_type_of(cell->row_type);
    const json_t *culprit = NULL;
    size_t length_bytes = 0;
    if (!json_object_set_new(
            row, name,
            adapt(cell, type, plan_field_find(type, name), json_object_get(row, name), &culprit)))
        return true;
    const char *text = json_read_string(culprit, &length_bytes);
    snprintf(ret_error, IMPORT_MESSAGE_BYTES, "%s %s", import_quote(text, length_bytes, quoted),
             cell->problem);
    return false;
}

/* ---- a cell ---- */

bool import_json_encode(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                        bool is_element, struct buffer *out) {
    char error[IMPORT_MESSAGE_BYTES] = "";
    uint8_t *bytes = NULL;
    size_t length_bytes = 0;
    const struct plan_type *row_type = plan_type_of(cell->row_type);
    const struct plan_type *type = row_type->fields[plan_field_index(row_type, field->id)].type;
    const bool is_string = type && type->kind == PLAN_FIELD_MASK && !strchr("\"{[", *cell->text);
    json_t *value = is_string ? ctl_must(json_read_make_string(cell->text, cell->length_bytes))
                              : json_read(cell->text, cell->length_bytes, error, sizeof error);
    if (!value)
        return import_cell_refuse(
            cell, "is not JSON, such as %s: %s%s", type ? "{\"a\": 1}" : "[1, 2]", error,
            import_is_postgres(cell->rules) ? "; export the column through to_json()" : "");
    json_t *row = ctl_must(json_pack(is_element ? "{s:[o]}" : "{s:o}", field->name, value));
    struct import_rules inner = *cell->rules; /* bytea_output does not affect stored JSON */
    if (inner.bytes == IMPORT_BYTES_ESCAPE)
        inner.bytes = IMPORT_BYTES_UNKNOWN;
    const bool valid =
        adapt_member(&(struct import_cell){.rules = &inner,
                                           .row_type = cell->row_type,
                                           .reader = cell->reader,
                                           .line = cell->line},
                     row, field->name, error) &&
        !gateway_transcode_value(cell->row_type, row, false, &bytes, &length_bytes, error);
    if (valid)
        buffer_add(out, bytes, length_bytes);
    json_decref(row);
    free(bytes);
    return valid || import_cell_refuse(cell, "is not valid: %s", error);
}

/* ---- JSON lines ---- */

/* Returns the member for a field, under either of its names. */
static const json_t *member_of(json_t *object, const ProtobufCFieldDescriptor *field) {
    const char *name;
    json_t *value = json_object_get(object, field->name);
    if (!value && field->reserved2) /* its json_name */
        value = json_object_get(object, field->reserved2);
    if (value)
        return value;
    json_object_foreach(object, name, value) {
        if (import_names_alike(name, strlen(name), field->name))
            return value;
    }
    return NULL;
}

/* Reports what protobuf's JSON mapping would accept, but is probably a mistake. */
static bool check_json_keys(struct import_reader *reader, uint64_t line, json_t *object) {
    const struct schema_table *table = reader->table->schema;
    for (uint32_t i = 0; i < table->key_count; i++) {
        char room[JSON_READ_NUMBER_BYTES], quoted[IMPORT_QUOTED_BYTES];
        const struct schema_field *key = table->key[i];
        const json_t *value = member_of(
            object, protobuf_c_message_descriptor_get_field(reader->table->type, key->number));
        if (!value || json_is_null(value)) {
            import_error(reader, line, "the key field %s is missing", key->name);
            return false;
        }
        const char *number = json_read_number(value, room);
        if ((key->kind == SCHEMA_INT64 || key->kind == SCHEMA_UINT64) && number &&
            !reader->rules->exponents && strpbrk(number, "eE") &&
            number_length(number, number + strlen(number)) == strlen(number)) {
            import_error(reader, line, "column %s: %s " IMPORT_EXPONENT, key->name,
                         import_quote(number, strlen(number), quoted));
            return false;
        }
    }
    return true;
}

/* A member of a oneof stands for the others. */
static bool has_field(const struct import_table *table, json_t *object,
                      const struct schema_field *field) {
    const struct schema_message *message = table->schema->message;
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *other = &message->fields[i];
        if ((other == field || (field->choice != 0 && other->choice == field->choice)) &&
            member_of(object, protobuf_c_message_descriptor_get_field(table->type, other->number)))
            return true;
    }
    return false;
}

/* Reports only the first line that lacks fields. */
static void check_json_fields(struct import_reader *reader, uint64_t line, json_t *object) {
    const struct schema_message *message = reader->table->schema->message;
    char missing[IMPORT_PROBLEM_BYTES] = "";
    for (uint32_t i = 0; i < message->field_count; i++)
        if (!has_field(reader->table, object, &message->fields[i]))
            import_list_append(missing, message->fields[i].name);
    reader->lacks_fields = *missing != '\0';
    if (reader->lacks_fields)
        import_error(reader, line, "these fields are missing: %s. " IMPORT_RESETS, missing);
}

bool import_json_ignores(const struct import_reader *reader, const char *name, bool *used) {
    char item[IMPORT_QUOTED_BYTES];
    bool ignored = false;
    for (const char *list = reader->rules->ignore; import_list_next(&list, item); used++)
        if (import_item_names(reader->table->type, item, name, strlen(name)))
            ignored = *used = true;
    return ignored;
}

/* Applies the flags to one member, which may remove it. */
static bool read_member(struct import_reader *reader, uint64_t line, json_t *row, const char *name,
                        char ret_error[IMPORT_MESSAGE_BYTES]) {
    const struct import_rules *rules = reader->rules;
    const struct plan_type *type = plan_type_of(reader->table->type);
    const unsigned index = plan_field_find(type, name);
    if (index == type->shape.n_fields) {
        snprintf(ret_error, IMPORT_MESSAGE_BYTES,
                 "the table has no such field; rename the member, or pass it to --ignore-columns");
        return false;
    }
    const struct plan_field *field = &type->fields[index];
    const json_t *value = json_object_get(row, name);
    size_t length_bytes = strlen("null");
    char room[JSON_READ_NUMBER_BYTES];
    const bool holds_null = json_is_null(value) && field->has_presence &&
                            (field->is_null || (field->type && field->type->kind == PLAN_VALUE));
    const char *text = holds_null ? "null" : json_read_string(value, &length_bytes);
    if (!text && rules->null && (text = json_read_number(value, room)) != NULL)
        length_bytes = strlen(text);
    /* --null null means JSON's own word, and no string. */
    if (text && rules->null && strlen(rules->null) == length_bytes && !strcmp(text, rules->null) &&
        (holds_null || strcmp(text, "null") != 0))
        return json_object_del(row, name) == 0;
    if (holds_null && !rules->verbatim) {
        snprintf(ret_error, IMPORT_MESSAGE_BYTES,
                 "null could be this field's value, or leave it unset; pass --verbatim to store "
                 "it, or --null null");
        return false;
    }
    struct import_cell cell = {
        .rules = rules, .row_type = reader->table->type, .reader = reader, .line = line};
    return adapt_member(&cell, row, name, ret_error);
}

static bool read_members(struct import_reader *reader, uint64_t line, json_t *row, bool *used) {
    char error[IMPORT_MESSAGE_BYTES];
    const char *name;
    json_t *value;
    void *next;
    json_object_foreach_safe(row, next, name, value) {
        if (import_json_ignores(reader, name, used))
            (void)json_object_del(row, name);
    }
    if (reader->rules->needs_all_fields && !reader->lacks_fields)
        check_json_fields(reader, line, row);
    json_object_foreach_safe(row, next, name, value) {
        if (!read_member(reader, line, row, name, error)) {
            char quoted[IMPORT_QUOTED_BYTES];
            import_error(reader, line, "column %s: %s", import_quote(name, strlen(name), quoted),
                         error);
            return false;
        }
    }
    return true;
}

json_t *import_json_parse(const char *text, size_t length_bytes,
                          char ret_problem[IMPORT_PROBLEM_BYTES]) {
    char error[SCHEMA_ERROR_BYTES] = "";
    if (length_bytes > IMPORT_RECORD_MAX_BYTES) {
        snprintf(ret_problem, IMPORT_PROBLEM_BYTES, "the line is longer than %u MiB",
                 IMPORT_RECORD_MAX_BYTES >> 20);
        return NULL;
    }
    json_t *object = json_read(text, length_bytes, error, sizeof error);
    if (json_is_object(object))
        return object;
    if (!object && !utf8_is_valid(text, length_bytes))
        snprintf(ret_problem, IMPORT_PROBLEM_BYTES, "the text " IMPORT_NOT_UTF8);
    else
        snprintf(ret_problem, IMPORT_PROBLEM_BYTES,
                 "each line must be one JSON object, as `jq -c` writes it%s%.500s",
                 object ? "" : ": ", object ? "" : error);
    json_decref(object);
    return NULL;
}

static void read_json_row(struct import_reader *reader, bool *used, uint64_t line, const char *text,
                          size_t length_bytes) {
    char error[SCHEMA_ERROR_BYTES] = "";
    uint8_t *bytes = NULL;
    size_t encoded_bytes = 0;
    char problem[IMPORT_PROBLEM_BYTES];
    json_t *object = import_json_parse(text, length_bytes, problem);
    if (!object)
        import_error(reader, line, "%s", problem);
    else if (read_members(reader, line, object, used) &&
             (gateway_transcode_value(reader->table->type, object, false, &bytes, &encoded_bytes,
                                      error) ||
              (check_json_keys(reader, line, object) &&
               !import_row_add(reader, line, bytes, encoded_bytes, error))))
        import_error(reader, line, "%s", error);
    json_decref(object);
    free(bytes);
}

/* Returns a flag that is given but has no meaning in JSON, or NULL. */
static const char *find_inapplicable(const struct import_rules *rules) {
    if (rules->delimiter)
        return "--delimiter";
    if (rules->decimal == ',')
        return "--decimal comma";
    if (rules->quoted_empty == IMPORT_EMPTY_UNSET)
        return "--quoted-empty unset";
    if (rules->header_line)
        return "--header-line";
    return rules->columns ? "--columns" : NULL;
}

/* A misspelled item would let in the field that it was meant to keep out. */
bool import_json_check_ignored(struct import_reader *reader, const bool *used) {
    char item[IMPORT_QUOTED_BYTES];
    for (const char *list = reader->rules->ignore; import_list_next(&list, item); used++)
        if (!*used && !import_find_field(reader->table->type, item, strlen(item)))
            import_error(reader, 0, "no line has a member named \"%s\"; correct --ignore-columns",
                         item);
    return reader->errors == 0;
}

bool import_json_check_flags(struct import_reader *reader) {
    const char *flag = find_inapplicable(reader->rules);
    if (flag)
        import_error(reader, 0, "%s does not apply to JSON lines; remove it, or check --format",
                     flag);
    return !flag;
}

void import_json_read(struct import_reader *reader) {
    bool used[CTL_LIST_BYTES] = {false};
    if (!import_json_check_flags(reader))
        return;
    while (reader->at < reader->end) {
        const uint64_t line = reader->line;
        const char *text = reader->at;
        size_t length_bytes = import_next_line(reader);
        if (import_blank_bytes(text, length_bytes) < length_bytes)
            read_json_row(reader, used, line, text, length_bytes);
    }
    if (reader->errors == 0)
        (void)import_json_check_ignored(reader, used);
}
