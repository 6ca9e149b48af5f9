/* Validates and writes the floating-point instructions of ABI 2, as calls of code_floats.h. */
#include "wasm/body.h"

enum {
    I32 = MODULE_I32,
    I64 = MODULE_I64,
    F32 = MODULE_F32,
    F64 = MODULE_F64,
    F32_CONST = 0x43,
    F64_CONST = 0x44,
    F32_EQ = 0x5b,
    F32_ABS = 0x8b,
    I32_TRUNC_F32_S = 0xa8,
    UNARY_COUNT = 7
};

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

/* Each list is in the order of the opcodes: first for f32, then for f64. */
static const char *const COMPARISONS[] = {"realW(A) == realW(B)", "realW(A) != realW(B)",
                                          "realW(A) < realW(B)",  "realW(A) > realW(B)",
                                          "realW(A) <= realW(B)", "realW(A) >= realW(B)"};

static const char *const ARITHMETIC[] = {"A & ~signW",
                                         "A ^ signW",
                                         "bitsW(round_up(realW(A)))",
                                         "bitsW(round_down(realW(A)))",
                                         "bitsW(round_to_zero(realW(A)))",
                                         "bitsW(round_to_even(realW(A)))",
                                         "bitsW(m->square_root(realW(A)))",
                                         "bitsW(realW(A) + realW(B))",
                                         "bitsW(realW(A) - realW(B))",
                                         "bitsW(realW(A) * realW(B))",
                                         "bitsW(realW(A) / realW(B))",
                                         "minimumW(A, B)",
                                         "maximumW(A, B)",
                                         "(A & ~signW) | (B & signW)"};

struct conversion {
    const char *form;
    uint8_t from, to;
};

static const struct conversion CONVERSIONS[] = {
    {"truncate(s32, realW(A))", F32, I32},
    {"truncate(u32, realW(A))", F32, I32},
    {"truncate(s32, realW(A))", F64, I32},
    {"truncate(u32, realW(A))", F64, I32},
    {NULL, 0, 0}, /* i64.extend_i32_s */
    {NULL, 0, 0}, /* i64.extend_i32_u */
    {"truncate(s64, realW(A))", F32, I64},
    {"truncate(u64, realW(A))", F32, I64},
    {"truncate(s64, realW(A))", F64, I64},
    {"truncate(u64, realW(A))", F64, I64},
    {"raw32((float)(s32)A)", I32, F32},
    {"raw32(unsigned_to_real32(A))", I32, F32},
    {"raw32((float)(s64)A)", I64, F32},
    {"raw32(unsigned_to_real32(A))", I64, F32},
    {"bits32((float)real64(A))", F64, F32},
    {"raw64((double)(s32)A)", I32, F64},
    {"raw64(unsigned_to_real64(A))", I32, F64},
    {"raw64((double)(s64)A)", I64, F64},
    {"raw64(unsigned_to_real64(A))", I64, F64},
    {"bits64((double)real32(A))", F32, F64},
    {"A", F32, I32},
    {"A", F64, I64},
    {"A", I32, F32},
    {"A", I64, F64},
};

static const struct conversion SATURATING[] = {
    {"saturate_s32(realW(A))", F32, I32}, {"saturate_u32(realW(A))", F32, I32},
    {"saturate_s32(realW(A))", F64, I32}, {"saturate_u32(realW(A))", F64, I32},
    {"saturate_s64(realW(A))", F32, I64}, {"saturate_u64(realW(A))", F32, I64},
    {"saturate_s64(realW(A))", F64, I64}, {"saturate_u64(realW(A))", F64, I64},
};

static void write_constant(struct body *body, uint8_t type) {
    unsigned long long bits = reader_fixed(&body->reader, type == F64 ? 8 : 4);
    body_say(body, "%c%u = %lluULL;\n", body_letter(type), body->height, bits);
    body_push(body, type);
}

static void write_conversion(struct body *body, const struct conversion *conversion) {
    instruction_write_number(body, conversion->form, 1, conversion->from, conversion->to);
}

bool floats_write(struct body *body) {
    uint32_t comparison = body->opcode - F32_EQ, operation = body->opcode - F32_ABS;
    uint32_t conversion = body->opcode - I32_TRUNC_F32_S;
    if (body->opcode == F32_CONST || body->opcode == F64_CONST) {
        write_constant(body, body->opcode == F32_CONST ? F32 : F64);
    } else if (comparison < 2 * COUNT(COMPARISONS)) {
        instruction_write_number(body, COMPARISONS[comparison % COUNT(COMPARISONS)], 2,
                                 comparison < COUNT(COMPARISONS) ? F32 : F64, I32);
    } else if (operation < 2 * COUNT(ARITHMETIC)) {
        uint8_t type = operation < COUNT(ARITHMETIC) ? F32 : F64;
        operation %= COUNT(ARITHMETIC);
        instruction_write_number(body, ARITHMETIC[operation], operation < UNARY_COUNT ? 1 : 2, type,
                                 type);
    } else if (conversion < COUNT(CONVERSIONS) && CONVERSIONS[conversion].form != NULL) {
        write_conversion(body, &CONVERSIONS[conversion]);
    } else {
        return false;
    }
    return true;
}

void floats_write_saturating(struct body *body, uint32_t opcode) {
    write_conversion(body, &SATURATING[opcode]);
}
