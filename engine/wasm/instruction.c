/* Instructions that take values and leave one. */
#include <string.h>

#include "wasm/body.h"

/* ---- variables ---- */

static void write_variable(struct body *body) {
    enum { GET = 0x20, SET, TEE };
    uint32_t place = reader_u32(&body->reader);
    if (place >= body->variable_count) {
        body_fail(body, "it has no such variable");
        return;
    }
    uint8_t type = body->variables[place];
    char letter = body_letter(type);
    if (body->opcode == GET) {
        body_say(body, "%c%u = v%u;\n", letter, body->height, place);
    } else {
        body_pop(body, type);
        body_say(body, "v%u = %c%u;\n", place, letter, body->height);
    }
    if (body->opcode != SET)
        body_push(body, type);
}

static void write_global(struct body *body) {
    enum { GET = 0x23, SET };
    uint32_t place = reader_u32(&body->reader);
    if (place >= body->module->global_count) {
        body_fail(body, "there is no such global");
        return;
    }
    const struct module_global *global = &body->module->globals[place];
    char letter = body_letter(global->type);
    if (body->opcode == GET) {
        body_say(body, "%c%u = m->globals[%u];\n", letter, body->height, place);
        body_push(body, global->type);
        return;
    }
    if (!global->changes)
        body_fail(body, "it writes to a constant");
    body_pop(body, global->type);
    body_say(body, "m->globals[%u] = %c%u;\n", place, letter, body->height);
}

/* ---- memory ---- */

struct access {
    char type[4];
    uint8_t value; /* in work */
    uint8_t align; /* at most: a power of 2 */
};

#define I32 MODULE_I32
#define I64 MODULE_I64
#define F32 MODULE_F32
#define F64 MODULE_F64

static const struct access LOADS[] = {
    {"u32", I32, 2}, {"u64", I64, 3}, {"u32", F32, 2}, {"u64", F64, 3}, {"s8", I32, 0},
    {"u8", I32, 0},  {"s16", I32, 1}, {"u16", I32, 1}, {"s8", I64, 0},  {"u8", I64, 0},
    {"s16", I64, 1}, {"u16", I64, 1}, {"s32", I64, 2}, {"u32", I64, 2}, /* from 0x28 on */
};
static const struct access STORES[] = {
    {"u32", I32, 2}, {"u64", I64, 3}, {"u32", F32, 2}, {"u64", F64, 3}, {"u8", I32, 0},
    {"u16", I32, 1}, {"u8", I64, 0},  {"u16", I64, 1}, {"u32", I64, 2}, /* from 0x36 on */
};

static void need_memory(struct body *body) {
    if (!body->module->has_memory)
        body_fail(body, "it uses a memory that is not there");
}

static void write_access(struct body *body) {
    bool is_store = body->opcode >= 0x36;
    const struct access *access =
        is_store ? &STORES[body->opcode - 0x36] : &LOADS[body->opcode - 0x28];
    uint32_t align = reader_u32(&body->reader), offset = reader_u32(&body->reader);
    need_memory(body);
    if (align > access->align)
        body_fail(body, "an access is aligned to more than its size");
    char letter = body_letter(access->value);
    if (is_store)
        body_pop(body, access->value);
    uint32_t value = body->height;
    body_pop(body, MODULE_I32);
    body_say(body, "%s(%s, i%u, %uU, %c%u);\n", is_store ? "store" : "load", access->type,
             body->height, offset, letter, is_store ? value : body->height);
    if (!is_store)
        body_push(body, access->value);
}

/* memory.size and memory.grow: it never does. */
static void write_size(struct body *body) {
    bool grows = body->opcode == 0x40;
    need_memory(body);
    if (reader_byte(&body->reader) != 0)
        body_fail(body, "it uses a second memory");
    if (grows)
        body_pop(body, MODULE_I32);
    uint32_t height = body->height;
    if (grows)
        body_say(body, "i%u = i%u == 0 ? %uU : ~0U;\n", height, height, body->module->pages);
    else
        body_say(body, "i%u = %uU;\n", height, body->module->pages);
    body_push(body, MODULE_I32);
}

static void write_bulk(struct body *body) {
    enum { MEMORY_COPY = 10, MEMORY_FILL };
    uint32_t opcode = reader_u32(&body->reader);
    if (opcode < 8 && body->module->abi == 2) {
        floats_write_saturating(body, opcode);
        return;
    }
    if (opcode != MEMORY_COPY && opcode != MEMORY_FILL) {
        body_fail(body, opcode < 8 ? "it uses floating point, which is not the same on all machines"
                                   : "it uses an instruction that is not supported");
        return;
    }
    need_memory(body);
    if (reader_byte(&body->reader) != 0 ||
        (opcode == MEMORY_COPY && reader_byte(&body->reader) != 0))
        body_fail(body, "it uses a second memory");
    for (int i = 0; i < 3; i++)
        body_pop(body, MODULE_I32);
    uint32_t height = body->height;
    body_say(body, "locate();\ninto_machine(m->%s(m, i%u, i%u, i%u));\n",
             opcode == MEMORY_COPY ? "copy" : "fill", height, height + 1, height + 2);
}

/* ---- numbers ---- */

/* In the forms A and B are the operands; U, S and W their type without and with a sign, and its
 * bits. */
static const char *const COMPARISONS[] = {"A == B",       "A != B", "(S)A < (S)B",  "A < B",
                                          "(S)A > (S)B",  "A > B",  "(S)A <= (S)B", "A <= B",
                                          "(S)A >= (S)B", "A >= B"};

static const char *const UNARY[] = {"W == 64 ? zeros_above(A) : zeros_above(A) - 32",
                                    "W == 64 ? zeros_below(A) : zeros_below(A | bit_32)",
                                    "ones(A)"};

static const char *const BINARY[] = {"A + B",
                                     "A - B",
                                     "A * B",
                                     "divide_s(S, U, W, A, B)",
                                     "divide_u(A, B)",
                                     "rest_s(S, U, A, B)",
                                     "rest_u(A, B)",
                                     "A & B",
                                     "A | B",
                                     "A ^ B",
                                     "A << (B & (W - 1))",
                                     "(S)A >> (B & (W - 1))",
                                     "A >> (B & (W - 1))",
                                     "rotate(A, B, W)",
                                     "rotate(A, -B, W)"};

static void write_form(struct body *body, const char *form, uint8_t type) {
    char letter = body_letter(type);
    bool wide = module_is_wide(type);
    for (; *form != '\0'; form++) {
        switch (*form) {
        case 'A': body_say(body, "%c%u", letter, body->height); break;
        case 'B': body_say(body, "%c%u", letter, body->height + 1); break;
        case 'U': body_say(body, wide ? "u64" : "u32"); break;
        case 'S': body_say(body, wide ? "s64" : "s32"); break;
        case 'W': body_say(body, wide ? "64" : "32"); break;
        default: { /* C as it is */
            int length = (int)strcspn(form, "ABUSW");
            body_say(body, "%.*s", length, form);
            form += length - 1;
        }
        }
    }
}

void instruction_write_number(struct body *body, const char *form, int operands, uint8_t from,
                              uint8_t to) {
    for (int i = 0; i < operands; i++)
        body_pop(body, from);
    body_say(body, "%c%u = ", body_letter(to), body->height);
    write_form(body, form, from);
    body_say(body, ";\n");
    body_push(body, to);
}

static void write_constant(struct body *body) {
    if (body->opcode == 0x41)
        body_say(body, "i%u = %uU;\n", body->height, (uint32_t)reader_s32(&body->reader));
    else
        body_say(body, "l%u = %lluULL;\n", body->height,
                 (unsigned long long)reader_s64(&body->reader));
    body_push(body, body->opcode == 0x41 ? MODULE_I32 : MODULE_I64);
}

/* The type that follows the opcode of a typed `select`. */
static uint8_t select_type(struct body *body) {
    uint32_t count = reader_u32(&body->reader);
    uint8_t type = reader_byte(&body->reader);
    if (count != 1)
        body_fail(body, "a select must have exactly one type");
    else if (!module_has_type(body->module, type))
        body_fail(body, MODULE_UNSUPPORTED_TYPE);
    return type;
}

static void write_select(struct body *body, uint8_t expected) {
    body_pop(body, MODULE_I32);
    uint8_t type = body_pop(body, expected);
    type = body_pop(body, type);
    char letter = body_letter(type);
    uint32_t height = body->height;
    body_say(body, "if (!i%u) %c%u = %c%u;\n", height + 2, letter, height, letter, height + 1);
    body_push(body, type);
}

/* Of one operand: another size. */
static bool write_conversion(struct body *body) {
    switch (body->opcode) {
    case 0xa7: instruction_write_number(body, "(u32)A", 1, I64, I32); return true;
    case 0xac: instruction_write_number(body, "(u64)(s64)(s32)A", 1, I32, I64); return true;
    case 0xad: instruction_write_number(body, "A", 1, I32, I64); return true;
    case 0xc0: instruction_write_number(body, "(u32)(s8)A", 1, I32, I32); return true;
    case 0xc1: instruction_write_number(body, "(u32)(s16)A", 1, I32, I32); return true;
    case 0xc2: instruction_write_number(body, "(u64)(s8)A", 1, I64, I64); return true;
    case 0xc3: instruction_write_number(body, "(u64)(s16)A", 1, I64, I64); return true;
    case 0xc4: instruction_write_number(body, "(u64)(s32)A", 1, I64, I64); return true;
    default: return false; /* opcodes are numbers */
    }
}

static bool within(uint32_t opcode, uint32_t first, uint32_t last) {
    return first <= opcode && opcode <= last;
}

void instruction_write(struct body *body) {
    uint32_t opcode = body->opcode;
    bool abi_2 = body->module->abi == 2;
    if (abi_2 && floats_write(body))
        return;
    if (opcode == 0x1a)
        body_pop(body, ANY);
    else if (opcode == 0x1b)
        write_select(body, ANY);
    else if (opcode == 0x1c && abi_2)
        write_select(body, select_type(body));
    else if (within(opcode, 0x20, 0x22))
        write_variable(body);
    else if (within(opcode, 0x23, 0x24))
        write_global(body);
    else if (within(opcode, 0x28, 0x3e) &&
             (abi_2 || (!within(opcode, 0x2a, 0x2b) && !within(opcode, 0x38, 0x39))))
        write_access(body);
    else if (within(opcode, 0x3f, 0x40))
        write_size(body);
    else if (within(opcode, 0x41, 0x42))
        write_constant(body);
    else if (opcode == 0x45 || opcode == 0x50)
        instruction_write_number(body, "!A", 1, opcode == 0x45 ? I32 : I64, I32);
    else if (within(opcode, 0x46, 0x4f))
        instruction_write_number(body, COMPARISONS[opcode - 0x46], 2, I32, I32);
    else if (within(opcode, 0x51, 0x5a))
        instruction_write_number(body, COMPARISONS[opcode - 0x51], 2, I64, I32);
    else if (within(opcode, 0x67, 0x69) || within(opcode, 0x79, 0x7b))
        instruction_write_number(body, UNARY[(opcode - 0x67) % 18], 1, opcode < 0x79 ? I32 : I64,
                                 opcode < 0x79 ? I32 : I64);
    else if (within(opcode, 0x6a, 0x78) || within(opcode, 0x7c, 0x8a))
        instruction_write_number(body, BINARY[(opcode - 0x6a) % 18], 2, opcode < 0x79 ? I32 : I64,
                                 opcode < 0x79 ? I32 : I64);
    else if (opcode == 0xfc)
        write_bulk(body);
    else if (within(opcode, 0x2a, 0xbf) && opcode != 0xa7 && opcode != 0xac && opcode != 0xad)
        body_fail(body, "it uses floating point, which is not the same on all machines");
    else if (!write_conversion(body))
        body_fail(body, "it uses an instruction that is not supported");
}
