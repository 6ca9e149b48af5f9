/* The author's header: enums, structs, methods; rows.c adds the functions of tables. */
#include "sdk/generator/plugin.h"

#include <ctype.h>
#include <string.h>

static void upper(char *name) {
    for (; *name != '\0'; name++)
        *name = (char)toupper((unsigned char)*name);
}

/* Values of an enum stand beside it, as protobuf has them: shop.v1.Stage has shop.v1.STAGE_OPEN. */
static void write_enum(struct plugin_text *text, const struct schema_enum *from) {
    const Schema__Enum *declared = from->declared;
    char name[PLUGIN_NAME_BYTES], by[2 * PLUGIN_NAME_BYTES];
    plugin_type_name(text->schema, from->name, name);
    fprintf(text->out, "enum %s {\n", name);
    for (size_t i = 0; i < declared->n_value; i++) {
        snprintf(by, sizeof by, "%.*s%s", (int)(plugin_last(from->name) - from->name), from->name,
                 declared->value[i]->name);
        plugin_type_name(text->schema, by, name);
        upper(name);
        plugin_take(&text->functions, name, by);
        fprintf(text->out, "    %s = %d,\n", name, declared->value[i]->number);
    }
    fputs("};\n\n", text->out);
}

/* The last part of the name of a list or map: "int64" in struct mrn_list_int64. */
static const char *element_name(struct plugin_text *text, const struct schema_field *element,
                                char room[PLUGIN_NAME_BYTES]) {
    static const char *const NUMBERS[] = {[SCHEMA_BOOL] = "bool",     [SCHEMA_INT32] = "int32",
                                          [SCHEMA_UINT32] = "uint32", [SCHEMA_INT64] = "int64",
                                          [SCHEMA_UINT64] = "uint64", [SCHEMA_FLOAT] = "float",
                                          [SCHEMA_DOUBLE] = "double"};
    if (element->kind == SCHEMA_SPAN)
        return element->span == SCHEMA_SPAN_TEXT ? "string" : "bytes";
    if (element->kind != SCHEMA_ENUM && element->kind != SCHEMA_MESSAGE)
        return NUMBERS[element->kind];
    plugin_type_name(text->schema,
                     element->kind == SCHEMA_ENUM ? element->values->name : element->message->name,
                     room);
    return room;
}

/* For a recursive message, the type that the member points to. */
static const char *span_type(struct plugin_text *text, const struct schema_field *field,
                             char room[PLUGIN_NAME_BYTES]) {
    char name[PLUGIN_NAME_BYTES];
    if (field->element == NULL)
        return field->span == SCHEMA_SPAN_TEXT ? "struct mrn_string" : "struct mrn_bytes";
    const char *prefix = field->span == SCHEMA_SPAN_LIST  ? "mrn_list_"
                         : field->span == SCHEMA_SPAN_MAP ? "mrn_map_"
                                                          : "";
    snprintf(room, PLUGIN_NAME_BYTES, "struct %s%.480s", prefix,
             element_name(text, field->element, name));
    return room;
}

static const char *type_of(struct plugin_text *text, const struct schema_field *field,
                           char room[PLUGIN_NAME_BYTES]) {
    char name[PLUGIN_NAME_BYTES - 8];
    char full[PLUGIN_NAME_BYTES];
    switch (field->kind) {
    case SCHEMA_BOOL: return "bool";
    case SCHEMA_INT32: return "int32_t";
    case SCHEMA_UINT32: return "uint32_t";
    case SCHEMA_INT64: return "int64_t";
    case SCHEMA_UINT64: return "uint64_t";
    case SCHEMA_TEXT: return "char";
    case SCHEMA_BYTES: return "uint8_t";
    case SCHEMA_FLOAT: return "float";
    case SCHEMA_DOUBLE: return "double";
    case SCHEMA_SPAN: return span_type(text, field, room);
    case SCHEMA_ENUM:
    case SCHEMA_MESSAGE: break;
    }
    bool is_enum = field->kind == SCHEMA_ENUM;
    plugin_type_name(text->schema, is_enum ? field->values->name : field->message->name, full);
    snprintf(name, sizeof name, "%.*s", (int)sizeof name - 1, full);
    snprintf(room, PLUGIN_NAME_BYTES, "%s %s", is_enum ? "enum" : "struct", name);
    return room;
}

const char *plugin_parameter_type(struct plugin_text *text, const struct schema_field *field,
                                  char room[PLUGIN_NAME_BYTES]) {
    if (field->kind == SCHEMA_TEXT)
        return "const char *";
    char type[PLUGIN_NAME_BYTES];
    snprintf(room, PLUGIN_NAME_BYTES, "%.*s ", PLUGIN_NAME_BYTES - 2, type_of(text, field, type));
    return room;
}

/* A member, and its name in the scope of the struct. */
static void member(struct plugin_text *text, struct plugin_names *names, const char *type,
                   const char *before, const struct schema_field *field, const char *behind,
                   const char *by) {
    char name[PLUGIN_NAME_BYTES];
    snprintf(name, sizeof name, "%s%.400s%s", before, field->name, behind);
    plugin_take(names, name, by);
    fprintf(text->out, "    %s %s", type, name);
}

static void write_field(struct plugin_text *text, struct plugin_names *names,
                        const struct schema_message *message, const struct schema_field *field) {
    char room[PLUGIN_NAME_BYTES], by[4 * PLUGIN_NAME_BYTES];
    snprintf(by, sizeof by, "%s.%s", message->name, field->name);
    if (field->has_offset != SCHEMA_NOWHERE) {
        member(text, names, "bool", "has_", field, "", by);
        fputs(";\n", text->out);
    }
    if (field->count_offset != SCHEMA_NOWHERE) {
        member(text, names, "uint32_t", "", field, "_count", by);
        fputs(";\n", text->out);
    }
    if (field->length_offset != SCHEMA_NOWHERE) {
        member(text, names, "uint32_t", "", field, "_bytes", by);
        fputs(";\n", text->out);
    }
    if (field->span == SCHEMA_SPAN_MESSAGE) {
        plugin_take(names, field->name, by);
        fprintf(text->out, "    _Alignas(8) %s *%s;\n    uint64_t mrn_unused_%u;\n",
                type_of(text, field, room), field->name, field->number);
        return;
    }
    member(text, names, type_of(text, field, room), "", field, "", by);
    if (field->max_count > 0)
        fprintf(text->out, "[%u]", field->max_count);
    if (field->kind == SCHEMA_TEXT || field->kind == SCHEMA_BYTES)
        fprintf(text->out, "[%u]", field->value_bytes);
    fputs(";\n", text->out);
}

static void write_message(struct plugin_text *text, const struct schema_message *message) {
    char name[PLUGIN_NAME_BYTES];
    struct plugin_names names = {.scope = PLUGIN_SCOPE_STRUCT, .report = text->report};
    plugin_type_name(text->schema, message->name, name);
    fprintf(text->out, "/* %s */\nstruct %s {\n", message->name, name);
    for (uint32_t i = 0; i < message->field_count; i++)
        write_field(text, &names, message, &message->fields[i]);
    if (message->change_offset != SCHEMA_NOWHERE)
        fputs("    uint64_t mrn_change; /* of the row when it was read; 0: there was none */\n",
              text->out);
    else if (message->field_count == 0)
        fputs("    uint8_t mrn_nothing;\n", text->out);
    fprintf(text->out, "};\n_Static_assert(sizeof(struct %s) == %u", name, message->bytes);
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        if (field->kind == SCHEMA_SPAN || i + 1 == message->field_count)
            fprintf(text->out, " &&%soffsetof(struct %s, %s) == %u",
                    message->spans ? "\n               " : " ", name, field->name, field->offset);
    }
    fputs(", \"laid out as the node has it\");\n\n", text->out);
    plugin_names_end(&names);
}

/* Declares each list of messages or enums, and each map, once. maroon/values.h has the other lists. */
static void write_span_types(struct plugin_text *text) {
    const struct schema *schema = text->schema;
    struct plugin_names written = {.scope = PLUGIN_SCOPE_PARAMETERS, .report = text->report};
    for (uint32_t m = 0; m < schema->message_count; m++)
        for (uint32_t f = 0; f < schema->messages[m]->field_count; f++) {
            const struct schema_field *field = &schema->messages[m]->fields[f];
            char type[PLUGIN_NAME_BYTES], element[PLUGIN_NAME_BYTES];
            if (field->element == NULL || field->span == SCHEMA_SPAN_MESSAGE ||
                (field->element->kind != SCHEMA_MESSAGE && field->element->kind != SCHEMA_ENUM) ||
                plugin_is_taken(&written, span_type(text, field, type)))
                continue;
            plugin_take(&written, type, schema->messages[m]->name);
            fprintf(text->out, "%s %s(%s);\n", type,
                    field->span == SCHEMA_SPAN_MAP ? "MRN_MAP_OF" : "MRN_LIST_OF",
                    type_of(text, field->element, element));
        }
    if (written.count > 0)
        fputc('\n', text->out);
    plugin_names_end(&written);
}

static void take_types(struct plugin_text *text) {
    const struct schema *schema = text->schema;
    char name[PLUGIN_NAME_BYTES];
    struct plugin_names types = {.scope = PLUGIN_SCOPE_TAGS, .report = text->report};
    for (uint32_t i = 0; i < schema->message_count; i++) {
        plugin_type_name(schema, schema->messages[i]->name, name);
        plugin_take(&types, name, schema->messages[i]->name);
    }
    for (uint32_t i = 0; i < schema->enum_count; i++) {
        plugin_type_name(schema, schema->enums[i]->name, name);
        plugin_take(&types, name, schema->enums[i]->name);
    }
    for (uint32_t i = 0; i < schema->table_count; i++) { /* of its scans */
        char scan[PLUGIN_NAME_BYTES + 8];
        plugin_type_name(schema, schema->tables[i].message->name, name);
        snprintf(scan, sizeof scan, "%s_scan", name);
        if (schema->tables[i].index_count > 0)
            plugin_take(&types, scan, schema->tables[i].message->name);
    }
    plugin_names_end(&types);
}

static void write_method(struct plugin_text *text, const struct schema_method *method) {
    char name[PLUGIN_NAME_BYTES], request[PLUGIN_NAME_BYTES], response[PLUGIN_NAME_BYTES];
    char by[PLUGIN_NAME_BYTES];
    schema_method_name(method, name);
    snprintf(by, sizeof by, "%.250s.%.250s", method->service, method->name);
    plugin_take(&text->functions, name, by);
    plugin_type_name(text->schema, method->request->name, request);
    plugin_type_name(text->schema, method->response->name, response);
    fprintf(text->out, "enum mrn_code %s(%sconst struct %s *request, struct %s *response);\n", name,
            method->durable ? "struct mrn_task *task, " : "", request, response);
}

void plugin_header(struct plugin_text *text, const char *base) {
    const struct schema *schema = text->schema;
    char guard[PLUGIN_NAME_BYTES];
    schema_snake(schema->package, guard);
    upper(guard);
    take_types(text);
    char macro[PLUGIN_NAME_BYTES + 16];
    snprintf(macro, sizeof macro, "%s_MAROON_H", guard);
    plugin_take(&text->functions, macro, "the header's include guard");
    fprintf(text->out,
            "/* Made from %s by protoc-gen-maroon: changes here are lost. */\n"
            "#ifndef %s_MAROON_H\n#define %s_MAROON_H\n\n%s#include <maroon/app.h>\n",
            schema->file, guard, guard, schema->semantics < 2 ? "#define MRN_SEMANTICS_1\n" : "");
    fputs("#include <maroon/pages.h>\n\n", text->out);
    if (plugin_tracks_moves(schema, NULL))
        fprintf(text->out, "%s#include <maroon/scans.h>\n\n",
                schema->abi < 2 ? "#define MRN_ABI_1\n" : "");
    for (uint32_t i = 0; i < schema->enum_count; i++)
        write_enum(text, schema->enums[i]);
    write_span_types(text);
    for (uint32_t i = 0; i < schema->message_count; i++)
        write_message(text, schema->messages[i]);
    for (uint32_t i = 0; i < schema->table_count; i++)
        plugin_rows(text, i);
    fprintf(text->out,
            "/* ---- methods: yours, in %s.c or wherever you like. The response is zeros "
            "at first ---- */\n\n",
            base);
    for (uint32_t i = 0; i < schema->method_count; i++)
        write_method(text, &schema->methods[i]);
    plugin_write_waits(text);
    fputc('\n', text->out);
    for (uint32_t i = 0; i < schema->table_count; i++)
        plugin_skips(text, i);
    fputs("#endif\n", text->out);
}
