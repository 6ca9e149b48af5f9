/* Blocks, jumps and calls. A block's result is the value at the height where the block began: who
 * jumps there puts it there first. */
#include <assert.h>

#include "wasm/body.h"
#include "wasm/reach.h"

enum {
    UNREACHABLE,
    NOP,
    BLOCK,
    LOOP,
    IF,
    ELSE,
    END = 0x0b,
    BR,
    BR_IF,
    BR_TABLE,
    RETURN,
    CALL,
    CALL_INDIRECT
};

void control_open(struct body *body, uint8_t opcode, uint8_t result) {
    assert(body->depth <= body->module->limits.nesting);
    if (body->depth == body->module->limits.nesting) {
        body_fail(body, "its blocks are nested too deep");
        return;
    }
    const struct frame *around = body->depth > 0 ? body_frame(body) : NULL;
    struct frame *frame = &body->frames[body->depth];
    *frame = (struct frame){.opcode = opcode,
                            .result = result,
                            .dead = around != NULL && around->dead,
                            .dead_around = around != NULL && around->dead,
                            .height = body->height,
                            .label = body->labels++};
    body->depth++;
    if (opcode == LOOP)
        body_say(body, "L%u: ", frame->label);
    fuel_open(body);
}

static uint8_t block_type(struct body *body) {
    uint8_t type = reader_byte(&body->reader);
    if (type != MODULE_NOTHING && !module_has_type(body->module, type))
        body_fail(body, module_is_float(type)
                            ? "it uses floating point, which is not the same on all machines"
                            : "a block has parameters or several results");
    return type;
}

/* The values that a frame's end has are its result and nothing else. */
static void check_end(struct body *body) {
    const struct frame *frame = body_frame(body);
    if (frame->result != MODULE_NOTHING)
        body_pop(body, frame->result);
    if (body->height != frame->height)
        body_fail(body, "a block leaves values behind");
}

static void write_else(struct body *body) {
    struct frame *frame = body_frame(body);
    if (frame->opcode != IF) {
        body_fail(body, "an else has no if");
        return;
    }
    check_end(body);
    body->height = frame->height;
    body_say(body, "goto L%u;\n", frame->label);
    frame->dead = frame->dead_around;
    frame->gives = false;
    frame->opcode = ELSE;
    body_say(body, "E%u:;\n", frame->label);
    fuel_label(body);
}

static void write_end(struct body *body) {
    struct frame frame = *body_frame(body);
    check_end(body);
    if (frame.opcode == IF && frame.result != MODULE_NOTHING)
        body_fail(body, "an if with a result has no else");
    body_frame(body)->dead = frame.dead_around;
    if (frame.opcode == IF)
        body_say(body, "E%u:;\n", frame.label);
    if (frame.opcode != LOOP)
        body_say(body, "L%u:;\n", frame.label);
    if (frame.opcode == IF || frame.opcode == ELSE || (frame.opcode != LOOP && frame.targeted))
        fuel_label(body);
    if (body->depth == 1)
        fuel_return(body);
    body->height = frame.height;
    if (frame.result != MODULE_NOTHING)
        body_push(body, frame.result);
    if (body->depth == 1 && frame.result != MODULE_NOTHING && body->out != NULL)
        fprintf(body->out, "return %c0;\n", body_letter(frame.result));
    body->depth--;
}

/* ---- jumps ---- */

/* The frame that a jump leads to, and the type of what it takes along. */
static struct frame *target(struct body *body, uint32_t depth, uint8_t *ret_type) {
    if (depth >= body->depth) {
        body_fail(body, "a jump leads to no block");
        depth = 0;
    }
    struct frame *frame = &body->frames[body->depth - 1 - depth];
    *ret_type = frame->opcode == LOOP ? MODULE_NOTHING : frame->result;
    return frame;
}

/* With the value on top. */
static void jump(struct body *body, struct frame *to, uint8_t type) {
    char letter = body_letter(type);
    to->targeted = true;
    if (type != MODULE_NOTHING && to->height != body->height - 1)
        body_say(body, "%c%u = %c%u; ", letter, to->height, letter, body->height - 1);
    body_say(body, "goto L%u;\n", to->label);
}

/* The value that is taken along stays in work. */
static uint8_t write_branch(struct body *body, uint32_t depth) {
    uint8_t type;
    struct frame *to = target(body, depth, &type);
    uint32_t height = body->height;
    if (type != MODULE_NOTHING)
        body_pop(body, type);
    body->height = height;
    if (body->reader.wrong == NULL && !body_frame(body)->dead)
        jump(body, to, type);
    return type;
}

static void write_branch_if(struct body *body) {
    uint32_t depth = reader_u32(&body->reader);
    body_pop(body, MODULE_I32);
    body_say(body, "if (i%u) { ", body->height);
    uint8_t type = write_branch(body, depth);
    body_say(body, "}\n");
    if (type != MODULE_NOTHING) {
        body_pop(body, type);
        body_push(body, type);
    }
}

static void write_branch_table(struct body *body) {
    uint32_t count = reader_u32(&body->reader);
    bool first = false;
    body_pop(body, MODULE_I32);
    body_say(body, "switch (i%u) {\n", body->height);
    for (uint32_t i = 0; i <= count && !body->reader.wrong; i++) {
        if (i < count)
            body_say(body, "case %u: ", i);
        else
            body_say(body, "default: ");
        bool takes = write_branch(body, reader_u32(&body->reader)) != MODULE_NOTHING;
        if (i > 0 && takes != first)
            body_fail(body, "the jumps of a table take different values along");
        first = takes;
    }
    body_say(body, "}\n");
    body_unreachable(body);
}

/* ---- calls ---- */

/* Behind the arguments: the call and its result. `pointer`: where the function's number is, or
 * NOWHERE. `name` of that in C. */
static void write_values(struct body *body, const struct module_type *type, uint32_t function,
                         uint32_t pointer, const char *name) {
    if (pointer != NOWHERE)
        body_say(body, "if (%s >= TABLE_SIZE || TABLE[%s].type != %u) stop_pointer(m);\n", name,
                 name, type->number);
    if (pointer != NOWHERE || function < body->module->import_count)
        body_say(body, "locate();\n");
    if (type->result != MODULE_NOTHING)
        body_say(body, "%c%u = ", body_letter(type->result), body->height);
    if (pointer == NOWHERE) {
        body_say(body, "f%u(m, room", function);
    } else {
        body_say(body, "((");
        if (body->out != NULL)
            function_pointer(type, body->out);
        body_say(body, ")TABLE[%s].code)(m, room", name);
    }
    for (uint32_t i = 0; i < type->parameter_count; i++)
        body_say(body, ", %c%u", body_letter(type->parameters[i]), body->height + i);
    body_say(body, ");\n");
}

/* Takes the arguments, writes the call, and leaves its result. */
static void write_call(struct body *body, const struct module_type *type, uint32_t function,
                       uint32_t pointer) {
    const struct module *module = body->module;
    uint32_t called = pointer == NOWHERE ? function : reach_type(module, type);
    char name[16] = "pointer";
    for (uint32_t i = type->parameter_count; i > 0; i--)
        body_pop(body, type->parameters[i - 1]);
    body->calls++;
    if (body->reader.wrong == NULL && !body_frame(body)->dead) {
        bool waits = module->waits != NULL && module->waits[called];
        if (module->calls != NULL)
            reach_add(body->module, body->place, called);
        if (waits)
            suspend_before_call(body, pointer);
        else
            snprintf(name, sizeof name, "i%u", pointer);
        write_values(body, type, function, pointer, name);
        if (waits)
            suspend_behind_call(body, pointer);
    }
    if (type->result != MODULE_NOTHING)
        body_push(body, type->result);
}

static void write_direct(struct body *body) {
    uint32_t function = reader_u32(&body->reader);
    if (function >= body->module->function_count)
        body_fail(body, "it calls a function that is not there");
    else
        write_call(body, &body->module->types[body->module->functions[function].type], function,
                   NOWHERE);
}

static void write_indirect(struct body *body) {
    uint32_t place = reader_u32(&body->reader), table = reader_u32(&body->reader);
    if (place >= body->module->type_count || table != 0 || !body->module->has_table) {
        body_fail(body, "it calls through a table or type that is not there");
        return;
    }
    const struct module_type *type = &body->module->types[place];
    body_pop(body, MODULE_I32);
    write_call(body, type, 0, body->height);
}

bool control_write(struct body *body) {
    switch (body->opcode) {
    case UNREACHABLE:
        body_say(body, "stop_unreachable(m);\n");
        body_unreachable(body);
        return true;
    case NOP: return true;
    case IF:
        body_pop(body, MODULE_I32);
        body_say(body, "if (!i%u) goto E%u;\n", body->height, body->labels);
        control_open(body, IF, block_type(body));
        return true;
    case BLOCK:
    case LOOP: control_open(body, (uint8_t)body->opcode, block_type(body)); return true;
    case ELSE: write_else(body); return true;
    case END: write_end(body); return true;
    case BR:
        write_branch(body, reader_u32(&body->reader));
        body_unreachable(body);
        return true;
    case BR_IF: write_branch_if(body); return true;
    case BR_TABLE: write_branch_table(body); return true;
    case RETURN:
        write_branch(body, body->depth - 1);
        body_unreachable(body);
        return true;
    case CALL: write_direct(body); return true;
    case CALL_INDIRECT: write_indirect(body); return true;
    default: return false; /* opcodes are numbers */
    }
}
