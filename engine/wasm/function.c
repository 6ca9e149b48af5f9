#include "wasm/function.h"

#include <assert.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "wasm/body.h"

static const char *c_type(uint8_t type) {
    return module_is_wide(type) ? "u64" : "u32";
}

const char *function_result(const struct module_type *type) {
    return type->result == MODULE_NOTHING ? "void" : c_type(type->result);
}

void function_head(const struct module *module, uint32_t place, FILE *out) {
    const struct module_type *type = &module->types[module->functions[place].type];
    fprintf(out, "static %s f%u(M *m, s32 room", function_result(type), place);
    for (uint32_t i = 0; i < type->parameter_count; i++)
        fprintf(out, ", %s v%u", c_type(type->parameters[i]), i);
    fputc(')', out);
}

void function_pointer(const struct module_type *type, FILE *out) {
    fprintf(out, "%s (*)(M *, s32", function_result(type));
    for (uint32_t i = 0; i < type->parameter_count; i++)
        fprintf(out, ", %s", c_type(type->parameters[i]));
    fputc(')', out);
}

/* ---- for control.c and instruction.c ---- */

void body_fail(struct body *body, const char *wrong) {
    char name[128];
    module_function_name(body->module, body->place, name);
    module_fail(body->module, *name != '\0' ? "function %u (%s): %s" : "function %u%s: %s",
                body->place, name, wrong);
    reader_fail(&body->reader, wrong);
}

void body_say(struct body *body, const char *format, ...) {
    if (body->out == NULL || (body->depth > 0 && body_frame(body)->dead))
        return;
    va_list values;
    va_start(values, format);
    vfprintf(body->out, format, values);
    va_end(values);
}

void body_push(struct body *body, uint8_t type) {
    assert(body->height <= WASM_STACK_MAX);
    if (body->height == WASM_STACK_MAX) {
        body_fail(body, "it has too many values in work");
        return;
    }
    uint32_t *highest = &body->highest[module_is_wide(type)];
    body->stack[body->height++] = type;
    if (body->height > *highest)
        *highest = body->height;
    if (body->height > body->most)
        body->most = body->height;
}

uint8_t body_pop(struct body *body, uint8_t expected) {
    const struct frame *frame = body_frame(body);
    if (body->height == frame->height) {
        if (!frame->gives)
            body_fail(body, "an instruction lacks a value");
        return expected;
    }
    uint8_t type = body->stack[--body->height];
    if (type != expected && type != ANY && expected != ANY)
        body_fail(body, "an instruction gets a value of another type");
    return type == ANY ? expected : type;
}

void body_unreachable(struct body *body) {
    body->height = body_frame(body)->height;
    body_frame(body)->dead = true;
    body_frame(body)->gives = true;
    fuel_label(body);
}

/* ---- a function ---- */

static void read_variables(struct body *body) {
    body->variable_count = body->type->parameter_count;
    memcpy(body->variables, body->type->parameters, body->variable_count);
    for (uint32_t groups = reader_u32(&body->reader); groups > 0 && !body->reader.wrong; groups--) {
        uint32_t count = reader_u32(&body->reader);
        uint8_t type = reader_byte(&body->reader);
        bool known = module_has_type(body->module, type);
        if (!known && body->module->abi == 2)
            body_fail(body, MODULE_UNSUPPORTED_TYPE);
        else if (!known && module_is_float(type))
            body_fail(body, "it uses floating point, which is not the same on all machines");
        else if (!known)
            body_fail(body, "a variable is no integer");
        else if (count > body->module->limits.variables - body->variable_count)
            body_fail(body, "it has too many variables");
        else
            memset(body->variables + body->variable_count, type, count);
        body->variable_count += body->reader.wrong ? 0 : count;
    }
}

static uint32_t room_of(const struct body *body) {
    return WASM_FUNCTION_ROOM + body->variable_count + body->most;
}

static void write_declarations(const struct body *body, FILE *out) {
    const char *begins = body->waits ? " = 0" : ""; /* those that a call made again gets */
    function_head(body->module, body->place, out);
    fprintf(out, " {\nenum { FUNCTION = %u };\nu64 at;\n", body->place);
    for (uint32_t i = 0; i < body->cost_count; i++)
        fprintf(out, "enum { c%u = %u };\n", i, body->costs[i]);
    for (uint32_t i = body->type->parameter_count; i < body->variable_count; i++)
        fprintf(out, "%s v%u = 0;\n", c_type(body->variables[i]), i);
    for (uint32_t i = 0; i < body->highest[0]; i++)
        fprintf(out, "u32 i%u%s;\n", i, begins);
    for (uint32_t i = 0; i < body->highest[1]; i++)
        fprintf(out, "u64 l%u%s;\n", i, begins);
    if (body->waits)
        suspend_begin(out);
    fprintf(out, "pay(c0);\nenter(%u);\n", room_of(body));
}

static void write_instructions(struct body *body) {
    control_open(body, 0, body->type->result);
    while (body->depth > 0 && !body->reader.wrong) {
        body->opcode = reader_byte(&body->reader);
        fuel_count(body);
        if (!body->reader.wrong && !control_write(body))
            instruction_write(body);
    }
    if (body->reader.wrong == NULL && body->reader.at != body->reader.end)
        body_fail(body, "it goes on behind its end");
    if (body->reader.wrong != NULL)
        body_fail(body, body->reader.wrong);
}

static void check_body(struct body *body) {
    if (body->reader.end - body->reader.at > body->module->limits.function_bytes)
        body_fail(body, "it is too long: divide it");
    read_variables(body);
    write_instructions(body);
}

/* Text that grows in memory. */
struct text {
    char *bytes;
    size_t length_bytes;
};

static void text_end(struct body *body, FILE *file) {
    bool cut = file == NULL || ferror(file) != 0;
    if ((file != NULL && fclose(file) != 0) || cut)
        module_no_memory(body->module);
}

static void write_body(struct body *body, FILE *out) {
    struct text text = {0}, coming = {0};
    body->waits = body->module->waits != NULL && body->module->waits[body->place];
    body->out = open_memstream(&text.bytes, &text.length_bytes);
    body->coming = body->waits ? open_memstream(&coming.bytes, &coming.length_bytes) : NULL;
    if (body->out != NULL && (body->coming != NULL || !body->waits))
        check_body(body);
    text_end(body, body->out);
    if (body->waits)
        text_end(body, body->coming);
    if (body->module->error[0] == '\0') {
        write_declarations(body, out);
        fwrite(text.bytes, 1, text.length_bytes, out);
        if (body->waits)
            suspend_end(body, room_of(body), coming.bytes, out);
        fputs(body->type->result == MODULE_NOTHING ? "return;\ntraps();\n}\n" : "traps();\n}\n",
              out);
    }
    free(text.bytes);
    free(coming.bytes);
}

bool function_write(struct module *module, uint32_t place, FILE *out) {
    const struct module_function *function = &module->functions[place];
    struct body *body = malloc(sizeof *body);
    if (body == NULL)
        return module_no_memory(module);
    memset(body, 0, offsetof(struct body, variables));
    body->module = module;
    body->place = place;
    body->reader = function->body;
    body->type = &module->types[function->type];
    if (out != NULL)
        write_body(body, out);
    else
        check_body(body);
    module->functions[place].room = room_of(body);
    free(body->costs);
    free(body);
    return module->error[0] == '\0';
}
