/* body: the state of a function during validation and translation, shared by function.c,
 * control.c and instruction.c. */
#ifndef MAROON_WASM_BODY_H
#define MAROON_WASM_BODY_H

#include "wasm/function.h"

#define ANY 0 /* the type of a value in code that is never reached */

struct frame { /* a block, loop, if, or the function */
    uint8_t opcode, result;
    bool dead;        /* the following code is unreachable, and is not emitted */
    bool dead_around; /* the whole block is unreachable */
    bool gives;       /* after a jump: the stack yields values of any type */
    bool targeted;    /* a reachable branch leads to its label */
    uint32_t height;  /* of the operand stack at its start */
    uint32_t label;
    uint32_t cost; /* the index in `costs` to which it is charged */
};

struct body {
    struct module *module;
    struct reader reader;
    FILE *out; /* NULL: it is only checked */
    uint32_t place, opcode;
    const struct module_type *type;
    uint32_t variable_count;
    uint32_t height, highest[2]; /* highest: C variables needed for 32 and 64 bits */
    uint32_t most;
    uint32_t depth, labels;
    bool waits;     /* the function can be suspended and resumed */
    FILE *coming;   /* if so, the C code that resumes at each call */
    uint32_t calls; /* seen so far */
    uint32_t *costs;
    uint32_t cost_count, cost_room;
    bool in_block; /* ABI 2: the last cost belongs to the current basic block */
    /* The arrays come last, and are not cleared. */
    uint8_t variables[WASM_V2_VARIABLES_MAX];
    uint8_t stack[WASM_STACK_MAX];
    struct frame frames[WASM_V2_NESTING_MAX];
};

/* Records the first error, with the function's name. */
void body_fail(struct body *body, const char *wrong);

static inline struct frame *body_frame(struct body *body) {
    return &body->frames[body->depth - 1];
}

/* Emits C, unless the code is unreachable or `out` is NULL. */
void body_say(struct body *body, const char *format, ...) __attribute__((format(printf, 2, 3)));

void body_push(struct body *body, uint8_t type);
/* Returns the type: `expected`, unless that is ANY. */
uint8_t body_pop(struct body *body, uint8_t expected);

static inline char body_letter(uint8_t type) {
    return module_is_wide(type) ? 'l' : 'i';
}

/* Fuel (fuel.c). fuel_count precedes each instruction. fuel_open follows the start of every frame, and
 * fuel_label every jump and every label that a forward branch leads to. fuel_return precedes the
 * function's return. */
void fuel_count(struct body *body);
void fuel_open(struct body *body);
void fuel_label(struct body *body);
void fuel_return(struct body *body);

/* Marks the code after a jump as unreachable. */
void body_unreachable(struct body *body);

/* Blocks and jumps. False: it is none of these. */
bool control_write(struct body *body);
void control_open(struct body *body, uint8_t opcode, uint8_t result);
/* For functions that can wait (suspend.c). The first pair brackets a call that may suspend, and
 * the second the function's instructions. `pointer` is the operand stack position of an indirect
 * call's target, or NOWHERE. */
#define NOWHERE UINT32_MAX
void suspend_before_call(struct body *body, uint32_t pointer);
void suspend_behind_call(struct body *body, uint32_t pointer);
void suspend_begin(FILE *out);
void suspend_end(const struct body *body, uint32_t room, const char *coming, FILE *out);
/* Everything else. */
void instruction_write(struct body *body);

/* Writes an instruction with `operands` values of type `from` and a result of type `to`. In `form`, A
 * and B stand for the operands, W for their width in bits, and U and S for the unsigned and signed
 * integer types of that width. */
void instruction_write_number(struct body *body, const char *form, int operands, uint8_t from,
                              uint8_t to);

/* Constants, arithmetic and conversions of floats (floats.c). False: the opcode is none of these. */
bool floats_write(struct body *body);
void floats_write_saturating(struct body *body, uint32_t opcode); /* 0 to 7, after the prefix */

#endif
