/* layout.ts: the offsets of all structs, in the form of sdk/typescript/runtime/layout.ts. */
#include "schema/descriptor.pb-c.h"
#include "schema/patch.h"
#include "schema/route_actions.h"
#include "sdk/generator/ts.h"

static uint32_t position_of(const struct ts *ts, const struct schema_message *message) {
    uint32_t i = 0;
    while (i < ts->deployed->message_count && ts->deployed->messages[i] != message)
        i++;
    return i;
}

static const char *kind_of(const struct schema_field *field) {
    static const char *const KINDS[] = {
        [SCHEMA_BOOL] = "bool",         [SCHEMA_INT32] = "int32",
        [SCHEMA_UINT32] = "uint32",     [SCHEMA_ENUM] = "int32",
        [SCHEMA_INT64] = "int64",       [SCHEMA_UINT64] = "uint64",
        [SCHEMA_TEXT] = "inlineString", [SCHEMA_BYTES] = "inlineBytes",
        [SCHEMA_MESSAGE] = "message",   [SCHEMA_FLOAT] = "float",
        [SCHEMA_DOUBLE] = "double"};
    static const char *const SPANS[] = {[SCHEMA_SPAN_TEXT] = "string",
                                        [SCHEMA_SPAN_BYTES] = "bytes",
                                        [SCHEMA_SPAN_LIST] = "list",
                                        [SCHEMA_SPAN_MAP] = "map",
                                        [SCHEMA_SPAN_MESSAGE] = "boxed"};
    return field->kind == SCHEMA_SPAN ? SPANS[field->span] : KINDS[field->kind];
}

static void write_number(struct ts *ts, const char *name, uint32_t value, uint32_t absent) {
    if (value != absent)
        ts_print(ts, ", %s: %u", name, value);
}

static void write_enum_values(struct ts *ts, const Schema__Enum *declared) {
    ts_print(ts, ", values: {");
    for (size_t i = 0; i < declared->n_value; i++)
        ts_print(ts, " %s: %d,", declared->value[i]->name, declared->value[i]->number);
    ts_print(ts, " }");
}

/* NOLINTNEXTLINE(misc-no-recursion): an element has no elements */
static void write_field(struct ts *ts, const struct schema_field *field) {
    struct schema_field single = *field;
    const struct schema_field *element = field->element;
    bool is_array = field->max_count > 0;
    if (is_array) {
        single.offset = single.max_count = 0;
        element = &single;
    }
    ts_print(ts, "{ name: \"%s\", kind: \"%s\", offset: %u", ts_field_name(ts, field),
             is_array ? "inlineList" : kind_of(field), field->offset);
    write_number(ts, "hasOffset", field->has_offset, SCHEMA_NOWHERE);
    write_number(ts, "countOffset", is_array ? field->count_offset : field->length_offset,
                 SCHEMA_NOWHERE);
    write_number(ts, "limit", is_array ? field->max_count : field->max_bytes + field->limit, 0);
    write_number(ts, "oneof", field->choice, 0);
    const bool has_patches = ts->deployed != ts->schema;
    if (strcmp(field->name, ts_field_name(ts, field)) != 0)
        ts_print(ts, ", protoName: \"%s\"", field->name);
    if (ts->actions.count > 0 || has_patches) { /* nothing else reads them */
        write_number(ts, "number", field->number, 0);
        if (field->coding == SCHEMA_ZIGZAG || field->coding == SCHEMA_FIXED)
            ts_print(ts, ", coding: \"%s\"", field->coding == SCHEMA_FIXED ? "fixed" : "zigzag");
    }
    if (element != NULL) {
        ts_print(ts, ", stride: %u, element: ", element->value_bytes);
        write_field(ts, element);
    } else if (field->kind == SCHEMA_MESSAGE) {
        ts_print(ts, ", message: %u", position_of(ts, field->message));
    } else if (field->kind == SCHEMA_ENUM && ts->actions.count > 0) {
        write_enum_values(ts, field->values->declared);
    }
    ts_print(ts, " }");
}

static void write_message(struct ts *ts, const struct schema_message *message) {
    static const char *const FORMS[] = {
        [WELL_KNOWN_NONE] = "plain",         [WELL_KNOWN_EMPTY] = "plain",
        [WELL_KNOWN_ANY] = "plain",          [WELL_KNOWN_TIMESTAMP] = "timestamp",
        [WELL_KNOWN_DURATION] = "duration",  [WELL_KNOWN_FIELD_MASK] = "wrapper",
        [WELL_KNOWN_VALUE] = "value",        [WELL_KNOWN_STRUCT] = "struct",
        [WELL_KNOWN_LIST_VALUE] = "wrapper", [WELL_KNOWN_WRAPPER] = "wrapper"};
    const char *name = message->name;
    if (patch_is_copy(name, strlen(name)))
        name = ts_format(ts, "%.*s", (int)(strlen(name) - strlen(PATCH_COPY_SUFFIX)), name);
    ts_print(ts, "    { name: \"%s\", form: \"%s\", bytes: %u, spans: %s, fields: [\n",
             ts_has_interface(message) ? ts_name_of(ts, name) : plugin_last(name),
             FORMS[plugin_well_known(message)], message->bytes, message->spans ? "true" : "false");
    for (uint32_t i = 0; i < message->field_count; i++) {
        ts_print(ts, "      ");
        write_field(ts, &message->fields[i]);
        ts_print(ts, ",\n");
    }
    ts_print(ts, "    ] },\n");
}

static void write_table(struct ts *ts, const struct schema_table *table) {
    ts_print(
        ts,
        "    { name: \"%s\", row: %u, keyCount: %u, keyBytes: %u, changeOffset: %u, indexes: [\n",
        ts_table_name(ts, table), position_of(ts, table->message), table->key_count,
        table->key_bytes, table->message->change_offset);
    for (uint32_t i = 0; i < table->index_count; i++) {
        const struct schema_index *index = &table->indexes[i];
        ts_print(ts, "      { name: \"%s\", words: %u, parts: [", ts_index_name(ts, index),
                 index->words);
        for (uint32_t p = 0; p < index->part_count; p++)
            ts_print(ts, "%s%td", p > 0 ? ", " : "",
                     index->parts[p].field - table->message->fields);
        ts_print(ts, "] },\n");
    }
    ts_print(ts, "    ] },\n");
}

static void write_methods(struct ts *ts, const struct schema_method *methods, uint32_t count) {
    for (const struct schema_method *method = methods; method < methods + count; method++) {
        ts_print(ts, "    { name: \"%s.%s\", request: %u, response: %u, durable: %s, readOnly: %s",
                 ts_name_of(ts, method->service), ts_camel(ts, method->name, false),
                 position_of(ts, method->request), position_of(ts, method->response),
                 method->durable ? "true" : "false", method->reads ? "true" : "false");
        ts_write_patch(ts, method);
        for (uint32_t i = 0; schema_is_route_action(method) && i < method->allow.count; i++)
            ts_print(ts, "%s\"%s\"", i == 0 ? ", allow: [" : ", ", method->allow.rules[i]);
        ts_print(ts, "%s },\n", schema_is_route_action(method) ? "]" : "");
    }
}

void ts_write_layout(struct ts *ts) {
    const struct schema *schema = ts->deployed;
    ts_print(ts, "import type { Layout } from \"./maroon/layout\";\n\n"
                 "export const layout: Layout = {\n  messages: [\n");
    for (uint32_t i = 0; i < schema->message_count; i++)
        write_message(ts, schema->messages[i]);
    ts_print(ts, "  ],\n  tables: [\n");
    for (uint32_t i = 0; i < schema->table_count; i++)
        write_table(ts, &schema->tables[i]);
    ts_print(ts, "  ],\n  methods: [\n");
    write_methods(ts, schema->methods, schema->method_count);
    ts_print(ts, "  ],\n  externals: [\n");
    write_methods(ts, schema->outside, schema->outside_count);
    ts_print(ts, "  ],\n};\n");
}
