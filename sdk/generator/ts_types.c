/* types.ts: an interface for each message, and the enums. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "schema/app_config.h"
#include "schema/build/build.h"
#include "sdk/generator/ts.h"

enum { LEADING_COMMENT = 3, TRAILING_COMMENT = 4 }; /* in SourceCodeInfo.Location */

bool ts_has_interface(const struct schema_message *message) {
    const enum well_known known = plugin_well_known(message);
    return !plugin_is_map_entry(message) &&
           (known == WELL_KNOWN_NONE || known == WELL_KNOWN_EMPTY || known == WELL_KNOWN_ANY);
}

/* ---- type expressions ---- */

/* NOLINTBEGIN(misc-no-recursion): elements are not lists, and wrappers hold no wrappers */

static const char *value_type(struct ts *ts, const struct schema_field *field);

static const char *single_type(struct ts *ts, const struct schema_field *field) {
    switch (field->kind) {
    case SCHEMA_BOOL: return "boolean";
    case SCHEMA_INT64:
    case SCHEMA_UINT64: return "bigint";
    case SCHEMA_ENUM: return ts_name_of(ts, field->values->name);
    case SCHEMA_TEXT: return "string";
    case SCHEMA_BYTES: return ts_global(ts, "Uint8Array");
    case SCHEMA_MESSAGE: return ts_message_type(ts, field->message);
    case SCHEMA_INT32:
    case SCHEMA_UINT32:
    case SCHEMA_FLOAT:
    case SCHEMA_DOUBLE: return "number";
    case SCHEMA_SPAN: break;
    }
    switch (field->span) {
    case SCHEMA_SPAN_TEXT: return "string";
    case SCHEMA_SPAN_BYTES: return ts_global(ts, "Uint8Array");
    case SCHEMA_SPAN_LIST: return ts_format(ts, "%s[]", value_type(ts, field->element));
    case SCHEMA_SPAN_MAP:
        return ts_format(ts, "%s<%s, %s>", ts_global(ts, "Map"),
                         value_type(ts, &field->element->message->fields[0]),
                         value_type(ts, &field->element->message->fields[1]));
    case SCHEMA_SPAN_NONE:
    case SCHEMA_SPAN_MESSAGE: break;
    }
    return value_type(ts, field->element);
}

static const char *value_type(struct ts *ts, const struct schema_field *field) {
    const char *type = single_type(ts, field);
    return field->max_count > 0 ? ts_format(ts, "%s[]", type) : type;
}

const char *ts_message_type(struct ts *ts, const struct schema_message *message) {
    switch (plugin_well_known(message)) {
    case WELL_KNOWN_TIMESTAMP: return ts_global(ts, "Date");
    case WELL_KNOWN_DURATION: return "number";
    case WELL_KNOWN_FIELD_MASK:
    case WELL_KNOWN_LIST_VALUE:
    case WELL_KNOWN_WRAPPER: return value_type(ts, message->fields);
    case WELL_KNOWN_STRUCT: return "$.JsonObject";
    case WELL_KNOWN_VALUE: return "$.JsonValue";
    case WELL_KNOWN_NONE:
    case WELL_KNOWN_EMPTY:
    case WELL_KNOWN_ANY: break;
    }
    return ts_name_of(ts, message->name);
}

/* NOLINTEND(misc-no-recursion) */

const char *ts_field_type(struct ts *ts, const struct schema_field *field) {
    return ts_format(ts, "%s%s", value_type(ts, field),
                     field->has_offset != SCHEMA_NOWHERE ? " | undefined" : "");
}

/* ---- comments ---- */

/* Returns "" or text that ends with a newline. */
static const char *comment_text(struct ts *ts, const Schema__Location *location, uint32_t number) {
    const ProtobufCMessageUnknownField *field =
        location != NULL ? build_option(location, number, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED)
                         : NULL;
    size_t start = 0;
    if (field == NULL)
        return "";
    while (field->data[start++] >= 0x80) /* the length */
        continue;
    size_t end = field->len;
    while (end > start && isspace(field->data[end - 1]))
        end--;
    return ts_format(ts, "%.*s%s", (int)(end - start), (const char *)field->data + start,
                     end > start ? "\n" : "");
}

static void write_comment_line(struct ts *ts, const char *line, const char *end) {
    if (line < end && *line != ' ')
        ts_print(ts, " ");
    for (const char *at = line; at < end; at++)
        ts_print(ts, "%s%c", *at == '/' && at > line && at[-1] == '*' ? "\\" : "",
                 (unsigned char)*at < ' ' ? ' ' : *at);
}

void ts_write_comment(struct ts *ts, const char *indent, const char *subject, const char *note) {
    const Schema__Location *location =
        subject != NULL ? plugin_location_of(ts->report, subject) : NULL;
    const char *text = ts_format(ts, "%s%s%s%s", comment_text(ts, location, LEADING_COMMENT),
                                 comment_text(ts, location, TRAILING_COMMENT),
                                 note != NULL ? note : "", note != NULL ? "\n" : "");
    if (*text == '\0')
        return;
    bool one_line = strchr(text, '\n')[1] == '\0';
    ts_print(ts, "%s/**", indent);
    for (const char *line = text, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        if (!one_line)
            ts_print(ts, "\n%s *", indent);
        write_comment_line(ts, line, end);
    }
    ts_print(ts, "%s%s */\n", one_line ? "" : "\n", one_line ? "" : indent);
}

/* ---- declarations ---- */

/* What the type of a field does not tell; NULL if there is nothing. */
static const char *field_note(struct ts *ts, const struct schema_message *message,
                              const struct schema_field *field) {
    bool is_list = field->span == SCHEMA_SPAN_LIST || field->span == SCHEMA_SPAN_MAP;
    const struct schema_field *single = is_list ? field->element : field;
    uint32_t max_count = is_list ? field->limit : field->max_count;
    uint32_t max_bytes = single->kind == SCHEMA_SPAN ? single->limit : single->max_bytes;
    const char *note = "", *separator = " Excludes ";
    if (single->kind == SCHEMA_MESSAGE && plugin_well_known(single->message) == WELL_KNOWN_DURATION)
        note = " In milliseconds.";
    if (max_count > 0)
        note = ts_format(ts, "%s At most %u elements.", note, max_count);
    if (max_bytes > 0)
        note = ts_format(ts, "%s At most %u bytes%s.", note, max_bytes,
                         is_list || max_count > 0 ? " each" : "");
    for (uint32_t i = 0; field->choice != 0 && i < message->field_count; i++)
        if (message->fields[i].choice == field->choice && &message->fields[i] != field) {
            note =
                ts_format(ts, "%s%s`%s`", note, separator, ts_field_name(ts, &message->fields[i]));
            separator = ", ";
        }
    return *note != '\0' ? ts_format(ts, "%s%s", note, *separator == ',' ? "." : "") : NULL;
}

static void write_message(struct ts *ts, const struct schema_message *message) {
    struct ts_scope scope = {0};
    const struct schema_table *config = schema_config(ts->schema);
    const uint32_t hidden = config != NULL && config->message == message ? config->key_count : 0;
    ts_print(ts, "\n");
    ts_write_comment(ts, "", message->name, NULL);
    ts_print(ts, "export interface %s {%s", ts_name_of(ts, message->name),
             message->field_count > 0 ? "\n" : "");
    for (uint32_t i = hidden; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        const char *subject = ts_format(ts, "%s.%s", message->name, field->name);
        ts_take(ts, &scope, ts_field_name(ts, field), subject);
        ts_write_comment(ts, "  ", subject, field_note(ts, message, field));
        ts_print(ts, "  %s%s: %s;\n", ts_field_name(ts, field),
                 field->has_offset != SCHEMA_NOWHERE ? "?" : "", ts_field_type(ts, field));
    }
    ts_print(ts, "}\n");
    free(scope.names);
}

/* STAGE_PAID of the enum Stage is Paid, if all values have that prefix and a letter after it. */
static size_t prefix_bytes(const Schema__Enum *declared) {
    char prefix[SCHEMA_NAME_BYTES];
    schema_snake(declared->name, prefix);
    size_t length = strlen(prefix);
    for (size_t i = 0; i < declared->n_value; i++) {
        const char *name = declared->value[i]->name;
        if (strncasecmp(name, prefix, length) != 0 || name[length] != '_' ||
            !isalpha((unsigned char)name[length + 1]))
            return 0;
    }
    return length + 1;
}

/* Values that differ only in their underscores or case, such as V1_1 and V11, keep their spelling. */
static const char *value_name(struct ts *ts, const struct ts_scope *scope, const char *name) {
    const char *camel = ts_camel(ts, name, true);
    bool taken = ts_is_among(camel, "Infinity");
    for (size_t i = 0; i < scope->count; i++)
        taken |= strcmp(scope->names[i].name, camel) == 0;
    return !taken ? camel : strcmp(name, camel) != 0 ? name : ts_format(ts, "%s_", name);
}

static void write_enum(struct ts *ts, const struct schema_enum *values) {
    const Schema__Enum *declared = values->declared;
    int scope_bytes = (int)(plugin_last(values->name) - values->name);
    size_t skipped_bytes = prefix_bytes(declared);
    struct ts_scope scope = {0};
    ts_print(ts, "\n");
    ts_write_comment(ts, "", values->name, NULL);
    ts_print(ts, "export enum %s {\n", ts_name_of(ts, values->name));
    for (size_t i = 0; i < declared->n_value; i++) {
        const Schema__EnumValue *value = declared->value[i];
        const char *subject = ts_format(ts, "%.*s%s", scope_bytes, values->name, value->name);
        const char *name = value_name(ts, &scope, value->name + skipped_bytes);
        ts_take(ts, &scope, name, subject);
        ts_write_comment(ts, "  ", subject, NULL);
        ts_print(ts, "  %s = %d,\n", name, value->number);
    }
    ts_print(ts, "}\n");
    free(scope.names);
}

void ts_write_types(struct ts *ts) {
    const struct schema *schema = ts->schema;
    ts_print(ts, "import type * as $ from \"./maroon/common\";\n");
    for (uint32_t i = 0; i < schema->enum_count; i++)
        write_enum(ts, schema->enums[i]);
    for (uint32_t i = 0; i < schema->message_count; i++)
        if (ts_has_interface(schema->messages[i]))
            write_message(ts, schema->messages[i]);
}

static void write_type_list(struct ts *ts) {
    const struct schema *schema = ts->schema;
    for (uint32_t i = 0; i < schema->enum_count; i++)
        ts_print(ts, "  %s,\n", ts_name_of(ts, schema->enums[i]->name));
    for (uint32_t i = 0; i < schema->message_count; i++)
        if (ts_has_interface(schema->messages[i]))
            ts_print(ts, "  type %s,\n", ts_name_of(ts, schema->messages[i]->name));
}

void ts_write_type_imports(struct ts *ts) {
    ts_print(ts, "import {\n");
    write_type_list(ts);
    ts_print(ts, "} from \"./types\";\n\nexport {\n");
    write_type_list(ts);
    ts_print(ts, "};\n");
}
