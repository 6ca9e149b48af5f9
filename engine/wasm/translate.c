#include "wasm/translate.h"

#include "wasm/frames.h"
#include "wasm/function.h"
#include "wasm/reach.h"

extern const unsigned char wasm_code[], wasm_code_prelude[]; /* code.h, code_prelude.h */
extern const unsigned char wasm_code_floats[];

/* So that one is called as the module's own ones are. */
static void write_import(const struct module *module, uint32_t place, FILE *out) {
    const struct module_function *function = &module->functions[place];
    const struct module_type *type = &module->types[function->type];
    function_head(module, place, out);
    const bool returns = type->result != MODULE_NOTHING;
    fprintf(out, " { u64 result; into_machine(%s((", returns ? "result = " : "");
    function_pointer(type, out);
    fprintf(out, ")m->imports[%u])(m, room", place);
    for (uint32_t i = 0; i < type->parameter_count; i++)
        fprintf(out, ", v%u", i);
    fputs(returns ? ")); return result; }\n" : ")); }\n", out);
}

static void write_table(const struct module *module, FILE *out) {
    fprintf(out,
            "enum { TABLE_SIZE = %u };\n"
            "static const struct { u32 type; void (*code)(void); } TABLE[%u] = {\n",
            module->table_size, module->table_size + 1);
    for (uint32_t i = 0; i < module->table_size; i++) {
        uint32_t place = module->table[i];
        if (place == 0)
            fputs("{0, 0},\n", out);
        else
            fprintf(out, "{%u, (void (*)(void))f%u},\n",
                    module->types[module->functions[place - 1].type].number, place - 1);
    }
    fputs("{0, 0}};\n", out);
}

static void write_head(const struct module *module, FILE *out) {
    fprintf(out, "%s\n#define ABI %u\nenum { MEMORY_BYTES = %u };\n%s\n", (const char *)wasm_code,
            module->abi, module->pages * WASM_PAGE_BYTES, (const char *)wasm_code_prelude);
    if (module->abi == 2)
        fputs((const char *)wasm_code_floats, out);
    for (uint32_t i = 0; i < module->function_count; i++) {
        function_head(module, i, out);
        fputs(";\n", out);
    }
    write_table(module, out);
}

/* tcc reports no frame sizes, so frames.c calls each function to measure its frame. */
static void write_function_list(const struct module *module, FILE *out) {
    fputs("#ifdef __TINYC__\nvoid (*const " FRAMES_FUNCTION_LIST "[])(void) = {\n", out);
    for (uint32_t i = 0; i < module->function_count; i++)
        fprintf(out, "(void (*)(void))f%u,\n", i);
    fputs("0};\n#endif\n", out);
}

bool translate(struct module *module, FILE *out) {
    if (out != NULL && !reach_find(module))
        return false;
    if (out != NULL)
        write_head(module, out);
    for (uint32_t i = 0; i < module->function_count && module->error[0] == '\0'; i++) {
        if (i >= module->import_count)
            (void)function_write(module, i, out);
        else if (out != NULL)
            write_import(module, i, out);
    }
    if (out != NULL)
        write_function_list(module, out);
    return module->error[0] == '\0';
}
