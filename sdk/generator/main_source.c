/* The source that makes an application: its methods by name or number, and its schema. */
#include "sdk/generator/plugin.h"

#define BYTES_IN_LINE 24
/* A switch becomes one nested WebAssembly block per case, and nodes limit the nesting. */
#define CASES_MAX 512

/* In WebAssembly the schema is a section of the file, which only assembly can write. */
static const char WASM_HEAD[] =
    "\n#ifdef __wasm__\n\n"
    "#define MRN_QUOTE(...) #__VA_ARGS__\n"
    "#define MRN_QUOTE_ALL(...) MRN_QUOTE(__VA_ARGS__)\n"
    "__asm__(\".section .custom_section.maroon.schema,\\\"\\\",@\\n.byte \" "
    "MRN_QUOTE_ALL(MRN_SCHEMA) "
    "\"\\n\");\n\n";

static const char NATIVE_END[] = /* a format, which takes the version */
    "};\n\nstatic const unsigned char mrn_schema[] = {MRN_SCHEMA};\n\n"
    "extern const struct mrn_module mrn_module;\n"
    "__attribute__((visibility(\"default\"))) const struct mrn_module mrn_module = {\n"
    "    %s, sizeof mrn_entries / sizeof mrn_entries[0], mrn_entries, mrn_schema, "
    "sizeof mrn_schema};\n"
    "\n#endif\n";

/* The statements before a method's call. */
static const char *prologue(const struct schema *schema, uint32_t method) {
    return schema->methods[method].durable && plugin_tracks_moves(schema, NULL)
               ? "mrn_scans_enable(); "
               : "";
}

/* Dispatches one group of methods, and passes later ones on. Nodes call the function of group 0. */
static void write_switch(struct plugin_text *text, uint32_t group) {
    static const char PARAMETERS[] = "(uint32_t method, const void *request, void *response)";
    const struct schema *schema = text->schema;
    FILE *out = text->out;
    char name[PLUGIN_NAME_BYTES];
    uint32_t end = (group + 1) * CASES_MAX;
    const char *suffix = schema->abi == 2 ? "_v2" : ""; /* ctl/app/app_wasm.c looks for this name */
    if (group == 0)
        fprintf(out,
                "__attribute__((export_name(\"call%s\"))) uint32_t mrn_call_method%s%s;\n"
                "uint32_t mrn_call_method%s%s {\n",
                suffix, suffix, PARAMETERS, suffix, PARAMETERS);
    else
        fprintf(out, "__attribute__((noinline)) static uint32_t mrn_call_group_%u%s {\n", group,
                PARAMETERS);
    fputs("    switch (method) {\n", out);
    for (uint32_t i = group * CASES_MAX; i < end && i < schema->method_count; i++) {
        schema_method_name(&schema->methods[i], name);
        fprintf(out, "    case %u: %sreturn %s(%srequest, response);\n", i, prologue(schema, i),
                name, schema->methods[i].durable ? "&mrn_the_task, " : "");
    }
    if (end < schema->method_count)
        fprintf(out, "    default: return mrn_call_group_%u(method, request, response);\n",
                group + 1);
    else
        fputs("    default: __builtin_trap();\n", out);
    fputs("    }\n}\n\n", out);
}

void plugin_main_source(struct plugin_text *text, const char *base, const uint8_t *set,
                        size_t set_bytes) {
    const struct schema *schema = text->schema;
    FILE *out = text->out;
    char name[PLUGIN_NAME_BYTES];
    fprintf(out,
            "/* Made from %s by protoc-gen-maroon: changes here are lost. */\n#include \"%s.h\"\n\n"
            "#define MRN_SCHEMA",
            schema->file, base);
    for (size_t i = 0; i < set_bytes; i++)
        fprintf(out, "%s%s%u", i > 0 ? "," : "", i % BYTES_IN_LINE == 0 ? " \\\n    " : "", set[i]);
    if (plugin_waits(schema))
        fputs("\n\nstruct mrn_task {\n    uint8_t flags;\n};", out);
    fprintf(out, "\n%s", WASM_HEAD);
    if (plugin_waits(schema)) /* only in WebAssembly does each call have its own globals */
        fputs("static struct mrn_task mrn_the_task;\n\n", out);
    for (uint32_t group = (schema->method_count + CASES_MAX - 1) / CASES_MAX; group-- > 0;)
        write_switch(text, group);
    if (schema->semantics >= 2)
        fputs("__attribute__((export_name(\"rules_10\"))) uint64_t mrn_module_abi(void);\n"
              "uint64_t mrn_module_abi(void) {\n    return mrn_abi();\n}\n\n",
              out);
    fputs("#else\n\n", out);
    for (uint32_t i = 0; i < schema->method_count; i++) {
        schema_method_name(&schema->methods[i], name);
        fprintf(out,
                "static uint32_t mrn_entry_%u(const void *request, void *response) {\n"
                "    %sreturn %s(%srequest, response);\n}\n",
                i, prologue(schema, i), name,
                schema->methods[i].durable ? "&(struct mrn_task){0}, " : "");
    }
    fputs("\nstatic const struct mrn_entry mrn_entries[] = {\n", out);
    for (uint32_t i = 0; i < schema->method_count; i++)
        fprintf(out, "    {\"%s\", \"%s\", mrn_entry_%u},\n", schema->methods[i].service,
                schema->methods[i].name, i);
    fprintf(out, NATIVE_END,
            schema->has_rules ? "MRN_MODULE_VERSION_WITH_RULES" : "MRN_MODULE_VERSION");
}
