/* The C client of an application: one header, whose functions call maroon/stub.h. Its structs have the
 * layout of lib/schema, so libmaroon encodes and decodes them with the nodes' codec.
 *
 * The application may be in another language, and the client's author may be unable to change its
 * schema. A name that C or C++ cannot use therefore gets a trailing underscore, and is not an error. */
#include <ctype.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "sdk/generator/plugin.h"

#define BYTES_IN_LINE 24
#define NAME_BYTES (2 * PLUGIN_NAME_BYTES)

struct writer {
    const struct schema *schema;
    struct plugin_report *report;
    struct plugin_names tags, globals;
    FILE *out;         /* what users read: types and prototypes */
    FILE *definitions; /* the end of the header */
    const char *prefix;
};

/* ---- Names ---- */

/* Takes the first free name that starts with the formatted text. It lasts as long as `names`. */
__attribute__((format(printf, 3, 4))) static const char *
take(struct plugin_names *names, const char *by, const char *format, ...) {
    char name[NAME_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(name, PLUGIN_NAME_BYTES, format, arguments);
    va_end(arguments);

    size_t length = strlen(name);
    for (bool is_reserved = plugin_is_reserved_in_client(name);
         (is_reserved || plugin_is_taken(names, name)) && length + 1 < sizeof name;
         is_reserved = false) {
        name[length++] = '_';
        name[length] = '\0';
    }
    const size_t count = names->count;
    plugin_take(names, name, by);
    return names->count > count ? names->taken[count].name : "too_long";
}

/* The name that was taken first for a declaration. */
static const char *name_of(const struct plugin_names *names, const char *by) {
    for (size_t i = 0; i < names->count; i++)
        if (strcmp(names->taken[i].by, by) == 0)
            return names->taken[i].name;
    return "too_long";
}

/* Returns the name without its package, or NULL if it is from another package. */
static const char *own_name(const struct writer *writer, const char *full) {
    const size_t length = strlen(writer->schema->package);
    const bool is_own = strncmp(full, writer->schema->package, length) == 0 && full[length] == '.';
    return is_own ? full + length + 1 : NULL;
}

/* As plugin_type_name, with the client's prefix. */
static void type_name(const struct writer *writer, const char *full,
                      char ret_name[PLUGIN_NAME_BYTES]) {
    const char *own = own_name(writer, full);
    char prefixed[PLUGIN_NAME_BYTES];
    if (own != NULL)
        snprintf(prefixed, sizeof prefixed, "%s.%s", writer->prefix, own);
    schema_snake(own != NULL ? prefixed : full, ret_name);
}

static void take_tag(struct writer *writer, const char *full) {
    char name[PLUGIN_NAME_BYTES];
    type_name(writer, full, name);
    (void)take(&writer->tags, full, "%s", name);
}

static void method_subject(const struct schema_method *method, char ret_name[NAME_BYTES]) {
    snprintf(ret_name, NAME_BYTES, "%.500s.%.500s", method->service, method->name);
}

/* ledger_post for Ledger.Post in the application ledger, and ledger_admin_freeze for Admin.Freeze. */
static void take_method(struct writer *writer, const struct schema_method *method) {
    char by[NAME_BYTES], application[PLUGIN_NAME_BYTES], service[PLUGIN_NAME_BYTES];
    char name[PLUGIN_NAME_BYTES];
    method_subject(method, by);
    schema_snake(plugin_last(writer->schema->name), application);
    schema_snake(plugin_last(method->service), service);
    schema_snake(method->name, name);
    if (strcmp(application, service) == 0)
        (void)take(&writer->globals, by, "%s_%s", writer->prefix, name);
    else
        (void)take(&writer->globals, by, "%s_%s_%s", writer->prefix, service, name);
}

/* ---- Types ---- */

/* The clients of two applications may both define an imported type. */
static bool open_guard(struct writer *writer, const char *full) {
    const char *tag = name_of(&writer->tags, full);
    if (own_name(writer, full) != NULL)
        return false;
    fprintf(writer->out, "#ifndef MRN_HAS_%s\n#define MRN_HAS_%s\n", tag, tag);
    return true;
}

static void write_enum(struct writer *writer, const struct schema_enum *from) {
    const Schema__Enum *declared = from->declared;
    const bool is_guarded = open_guard(writer, from->name);
    fprintf(writer->out, "/* %s */\nMRN_OPEN_ENUM(%s) {\n", from->name,
            name_of(&writer->tags, from->name));
    for (size_t i = 0; i < declared->n_value; i++) {
        char name[PLUGIN_NAME_BYTES], by[NAME_BYTES];
        snprintf(by, sizeof by, "%.*s%s", (int)(plugin_last(from->name) - from->name), from->name,
                 declared->value[i]->name);
        type_name(writer, by, name);
        for (char *letter = name; *letter != '\0'; letter++)
            *letter = (char)toupper((unsigned char)*letter);
        fprintf(writer->out, "    %s = %d,\n", take(&writer->globals, by, "%s", name),
                declared->value[i]->number);
    }
    fputs(is_guarded ? "};\n#endif\n\n" : "};\n\n", writer->out);
}

/* NOLINTNEXTLINE(misc-no-recursion): an element has no elements */
static void write_type(struct writer *writer, const struct schema_field *field) {
    static const char *const SCALARS[] = {
        [SCHEMA_BOOL] = "bool",     [SCHEMA_INT32] = "int32_t",   [SCHEMA_UINT32] = "uint32_t",
        [SCHEMA_INT64] = "int64_t", [SCHEMA_UINT64] = "uint64_t", [SCHEMA_TEXT] = "char",
        [SCHEMA_BYTES] = "uint8_t", [SCHEMA_FLOAT] = "float",     [SCHEMA_DOUBLE] = "double"};
    FILE *out = writer->out;
    switch (field->span) {
    case SCHEMA_SPAN_TEXT: fputs("struct mrn_string", out); break;
    case SCHEMA_SPAN_BYTES: fputs("struct mrn_bytes", out); break;
    case SCHEMA_SPAN_MESSAGE: write_type(writer, field->element); break;
    case SCHEMA_SPAN_LIST:
    case SCHEMA_SPAN_MAP:
        fputs(field->span == SCHEMA_SPAN_MAP ? "MRN_MAP(" : "MRN_LIST(", out);
        write_type(writer, field->element);
        fputc(')', out);
        break;
    case SCHEMA_SPAN_NONE:
        if (field->kind == SCHEMA_ENUM)
            fprintf(out, "enum %s", name_of(&writer->tags, field->values->name));
        else if (field->kind == SCHEMA_MESSAGE)
            fprintf(out, "struct %s", name_of(&writer->tags, field->message->name));
        else
            fputs(SCALARS[field->kind], out);
        break;
    }
}

static void write_field(struct writer *writer, struct plugin_names *members, const char *by,
                        const struct schema_field *field, const char *name) {
    FILE *out = writer->out;
    if (field->has_offset != SCHEMA_NOWHERE)
        fprintf(out, "    bool %s;\n", take(members, by, "has_%s", field->name));
    if (field->count_offset != SCHEMA_NOWHERE)
        fprintf(out, "    uint32_t %s;\n", take(members, by, "%s_count", field->name));
    if (field->length_offset != SCHEMA_NOWHERE)
        fprintf(out, "    uint32_t %s;\n", take(members, by, "%s_bytes", field->name));
    fputs("    ", out);
    write_type(writer, field);
    fprintf(out, field->span == SCHEMA_SPAN_MESSAGE ? " *%s" : " %s", name);
    if (field->max_count > 0)
        fprintf(out, "[%u]", field->max_count);
    if (field->kind == SCHEMA_TEXT || field->kind == SCHEMA_BYTES)
        fprintf(out, "[%u]", field->value_bytes);
    fputs(";\n", out);
    if (field->span == SCHEMA_SPAN_MESSAGE)
        fprintf(out, "    uint64_t mrn_unused_%u;\n", field->number);
}

static void write_message(struct writer *writer, const struct schema_message *message) {
    const char *tag = name_of(&writer->tags, message->name);
    struct plugin_names members = {.scope = PLUGIN_SCOPE_PARAMETERS, .report = writer->report};
    const char **names = plugin_must(calloc(message->field_count + 1, sizeof(char *)));
    for (uint32_t i = 0; i < message->field_count; i++) /* before `has_` members and counts */
        names[i] = take(&members, message->name, "%s", message->fields[i].name);

    const bool is_guarded = open_guard(writer, message->name);
    fprintf(writer->out, "/* %s */\nstruct %s {\n", message->name, tag);
    for (uint32_t i = 0; i < message->field_count; i++)
        write_field(writer, &members, message->name, &message->fields[i], names[i]);
    if (message->change_offset != SCHEMA_NOWHERE)
        fputs("    uint64_t mrn_unused;\n", writer->out);
    else if (message->field_count == 0)
        fputs("    uint8_t mrn_unused;\n", writer->out);
    fputs(is_guarded ? "};\n#endif\n\n" : "};\n\n", writer->out);

    fprintf(writer->definitions, "static_assert(sizeof(struct %s) == %u", tag, message->bytes);
    for (uint32_t i = 0; i < message->field_count; i++)
        fprintf(writer->definitions, "\n    && offsetof(struct %s, %s) == %u", tag, names[i],
                message->fields[i].offset);
    fputs(",\n    \"the layout differs from libmaroon's\");\n", writer->definitions);
    free(names);
    plugin_names_end(&members);
}

/* ---- Methods ---- */

enum { READS = 1, TRANSACTIONS = 2, DURABLE = 4 };

/* Each is a blocking function, and a pipelined one that adds _submit. */
static const struct variant {
    uint32_t methods;
    const char *suffix, *kind;
} VARIANTS[] = {
    {READS, "", "READ"},
    {TRANSACTIONS | DURABLE, "", "CALL"},
    {READS, "_linearizable", "CALL"},
    {DURABLE, "_start", "START"},
    {TRANSACTIONS | DURABLE, "_await", "AWAIT"},
};

/* The names that the functions of one method share. */
struct method_names {
    const char *by, *base, *request, *response, *callback, *stub;
};

/* Declares a function, and starts its definition up to the `return`. */
static void open_function(struct writer *writer, const struct method_names *names, const char *type,
                          const char *name, bool awaits, const char *rest) {
    for (int pass = 0; pass < 2; pass++) {
        FILE *out = pass == 0 ? writer->out : writer->definitions;
        fprintf(out, "static inline %s %s(\n    struct mrn_client *client, ", type, name);
        if (awaits)
            fputs("struct mrn_client_id id", out);
        else
            fprintf(out, "const struct %s *request", names->request);
        fprintf(out, ",\n    const struct mrn_client_options *options, %s)%s", rest,
                pass == 0 ? ";\n" : " {\n    return ");
    }
}

static void write_variant(struct writer *writer, const struct method_names *names,
                          const struct variant *variant) {
    const bool awaits = strcmp(variant->kind, "AWAIT") == 0;
    const char *argument = awaits ? "&id" : "request";
    const char *name = names->base;
    char rest[NAME_BYTES];
    if (*variant->suffix != '\0')
        name = take(&writer->globals, names->by, "%s%s", names->base, variant->suffix);
    snprintf(rest, sizeof rest, "struct %s *ret_response", names->response);
    open_function(writer, names, "struct mrn_client_result", name, awaits, rest);
    fprintf(writer->definitions,
            "mrn_client_stub_call(client, %s(), MRN_CLIENT_%s, %s, options, ret_response);\n}\n\n",
            names->stub, variant->kind, argument);

    name = take(&writer->globals, names->by, "%s%s_submit", names->base, variant->suffix);
    snprintf(rest, sizeof rest, "%s callback, void *user", names->callback);
    open_function(writer, names, "int", name, awaits, rest);
    fprintf(writer->definitions,
            "mrn_client_stub_submit(client, %s(), MRN_CLIENT_%s, %s, options,\n"
            "        (mrn_client_stub_callback)callback, user);\n}\n\n",
            names->stub, variant->kind, argument);
}

static void write_watch(struct writer *writer, const struct method_names *names) {
    char rest[NAME_BYTES];
    snprintf(rest, sizeof rest, "%s callback, void *user,\n    struct mrn_client_watch **ret_watch",
             names->callback);
    open_function(writer, names, "int", take(&writer->globals, names->by, "%s_watch", names->base),
                  false, rest);
    fprintf(writer->definitions,
            "mrn_client_stub_watch(client, %s(), request, options,\n"
            "        (mrn_client_stub_callback)callback, user, ret_watch);\n}\n\n",
            names->stub);
}

/* FNV-1a, as in mrn_client_method_of. */
static uint32_t hash_of(const void *bytes, size_t length_bytes) {
    uint32_t hash = UINT32_C(2166136261);
    for (size_t i = 0; i < length_bytes; i++)
        hash = (hash ^ ((const uint8_t *)bytes)[i]) * UINT32_C(16777619);
    return hash;
}

static uint32_t name_id(const char *name) {
    return hash_of(name, strlen(name));
}

static void write_stub(struct writer *writer, const struct method_names *names, uint32_t index) {
    const struct schema_method *method = &writer->schema->methods[index];
    const char *id = take(&writer->globals, names->by, "%s_method", names->base);
    fprintf(writer->out,
            "static const struct mrn_client_method %s = {0x%08xU, 0x%08xU};\n"
            "typedef void (*%s)(\n    void *user, const struct mrn_client_result *result, "
            "const struct %s *response);\n",
            id, name_id(method->service), name_id(method->name), names->callback, names->response);
    fprintf(writer->definitions,
            "static inline void %s_invoke(mrn_client_stub_callback callback, void *user,\n"
            "    const struct mrn_client_result *result, const void *response) {\n"
            "    ((%s)callback)(user, result, (const struct %s *)response);\n}\n\n",
            names->stub, names->callback, names->response);
    fprintf(writer->definitions,
            "static inline const struct mrn_client_stub *%s(void) {\n"
            "    static const struct mrn_client_stub stub = {\n"
            "        &mrn_schema_%s, %u, &%s, sizeof(struct %s), %s_invoke};\n"
            "    return &stub;\n}\n\n",
            names->stub, writer->prefix, index, id, names->response, names->stub);
}

/* In C++, a typedef must also differ from every tag. */
static const char *take_callback(struct writer *writer, const char *by, const char *base) {
    const char *name = take(&writer->globals, by, "%s_callback", base);
    while (plugin_is_taken(&writer->tags, name) && !writer->report->failed)
        name = take(&writer->globals, by, "%s", name);
    return name;
}

static void write_method(struct writer *writer, uint32_t index) {
    const struct schema_method *method = &writer->schema->methods[index];
    const uint32_t category = method->reads ? READS : method->durable ? DURABLE : TRANSACTIONS;
    char by[NAME_BYTES], stub[NAME_BYTES];
    method_subject(method, by);
    snprintf(stub, sizeof stub, "mrn_stub_%s_%u", writer->prefix, index);
    struct method_names names = {.by = by,
                                 .base = name_of(&writer->globals, by),
                                 .request = name_of(&writer->tags, method->request->name),
                                 .response = name_of(&writer->tags, method->response->name),
                                 .stub = stub};
    names.callback = take_callback(writer, by, names.base);

    fprintf(writer->out, "/* ---- %s ---- */\n\n", by);
    write_stub(writer, &names, index);
    for (size_t i = 0; i < sizeof VARIANTS / sizeof VARIANTS[0]; i++)
        if (VARIANTS[i].methods & category)
            write_variant(writer, &names, &VARIANTS[i]);
    if (method->reads)
        write_watch(writer, &names);
    fputc('\n', writer->out);
}

/* ---- The header ---- */

static void write_schema(struct writer *writer, const struct plugin_output *output) {
    FILE *out = writer->definitions;
    fprintf(out, "\nstatic const uint8_t mrn_set_%s[] = {", writer->prefix);
    for (size_t i = 0; i < output->set_bytes; i++)
        fprintf(out, "%s%u,", i % BYTES_IN_LINE == 0 ? "\n    " : "", output->set[i]);
    fprintf(out,
            "\n};\nstatic struct mrn_client_schema mrn_schema_%s = {mrn_set_%s, %zu, NULL};\n\n",
            writer->prefix, writer->prefix, output->set_bytes);
}

static void write_declarations(struct writer *writer, const struct plugin_output *output) {
    const struct schema *schema = writer->schema;
    for (uint32_t i = 0; i < schema->message_count; i++)
        take_tag(writer, schema->messages[i]->name);
    for (uint32_t i = 0; i < schema->enum_count; i++)
        take_tag(writer, schema->enums[i]->name);
    for (uint32_t i = 0; i < schema->method_count; i++) /* before the names with a suffix */
        if (!schema->methods[i].internal)
            take_method(writer, &schema->methods[i]);

    for (uint32_t i = 0; i < schema->enum_count; i++)
        write_enum(writer, schema->enums[i]);
    for (uint32_t i = 0; i < schema->message_count; i++)
        write_message(writer, schema->messages[i]);
    write_schema(writer, output);
    for (uint32_t i = 0; i < schema->method_count; i++)
        if (!schema->methods[i].internal)
            write_method(writer, i);
}

void plugin_write_c_client(struct plugin_output *output) {
    const struct schema *schema = output->schema;
    const struct plugin_names no_names = {.scope = PLUGIN_SCOPE_PARAMETERS,
                                          .report = output->report};
    char *header = NULL, *definitions = NULL, file[NAME_BYTES];
    size_t header_bytes, definitions_bytes;
    struct writer writer = {.schema = schema,
                            .report = output->report,
                            .tags = no_names,
                            .globals = no_names,
                            .prefix = output->prefix,
                            .out = plugin_must(open_memstream(&header, &header_bytes)),
                            .definitions =
                                plugin_must(open_memstream(&definitions, &definitions_bytes))};

    /* The guard's value tells a second copy of this header from another client with the same names. */
    const uint32_t guard = hash_of(output->set, output->set_bytes);
    fprintf(
        writer.out,
        "/* The client of %s, generated by `maroonctl app client`. Do not edit.\n"
        " * maroon/client.h and maroon/stub.h state the rules. `options` and `ret_response` may "
        "be NULL. */\n"
        "#ifndef MRN_CLIENT_OF_%s\n#define MRN_CLIENT_OF_%s 0x%08xU\n\n#include "
        "<maroon/stub.h>\n\n",
        schema->package, writer.prefix, writer.prefix, guard);
    write_declarations(&writer, output);
    (void)plugin_must(fclose(writer.definitions) == 0 ? definitions : NULL);
    fprintf(writer.out,
            "/* ---- Implementation ---- */\n\n%s#elif MRN_CLIENT_OF_%s + 0 != 0x%08xU\n"
            "#error \"the client of %s has the same prefix as the client of another schema; "
            "generate one with --prefix\"\n#endif\n",
            definitions, writer.prefix, guard, schema->package);
    (void)plugin_must(fclose(writer.out) == 0 ? header : NULL);

    snprintf(file, sizeof file, "%s_client.h", writer.prefix);
    plugin_add_file(output, file, header);
    free(definitions);
    plugin_names_end(&writer.tags);
    plugin_names_end(&writer.globals);
}
