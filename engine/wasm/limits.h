/* limits: what a WebAssembly file may have, and what a call may take. All nodes of a cluster need
 * the same numbers: they belong to its level (docs/internals/protocol.md), and
 * tests/unit/runtime/test_accepted.c has them as level 5 does.
 *
 * Fuel in ABI 1: each call of a function costs as many units as it has instructions outside of loops, each
 * pass of a loop as many as it has outside of loops in it; whether they run or not. The first store
 * into 256 bytes and what an import does cost more. So nodes stop a call at the same place, whatever
 * compiler they have.
 *
 * Fuel in ABI 2: a basic block costs one unit for each instruction other than `block`, `end` and `nop`,
 * and is charged when it starts (fuel.c). Stores and imports cost the same as in ABI 1.
 *
 * Room: a function takes one unit for each of its parameters, variables and greatest number of
 * values in work, and CALL_ROOM, while it runs. */
#ifndef MAROON_WASM_LIMITS_H
#define MAROON_WASM_LIMITS_H

/* ---- of a call ---- */
#define WASM_CALL_FUEL 2000000 /* about 1 ms */
#define WASM_CALL_ROOM 32768   /* frames.h turns it into bytes of native stack */
#define WASM_FUNCTION_ROOM 8

#define WASM_LINE_FUEL 32 /* the first store into a line */
#define WASM_BULK_BYTES 8 /* of memory.copy and memory.fill for a unit */
#define WASM_READ_FUEL 200
#define WASM_WRITE_FUEL 1000
#define WASM_FACT_FUEL 20
#define WASM_LOG_FUEL 200   /* a log line, plus one unit for each byte that fits in it */
#define WASM_SPAN_FUEL 10   /* to allocate a span; its bytes cost as in memory.copy */
#define WASM_MESSAGE_FUEL 1 /* a byte of a struct that is sent to another call, or comes from one */
#define WASM_SAVED_MAX_BYTES 16384 /* of a call that waits: saved.h */

/* ---- of a file ---- */
#define WASM_FILE_MAX_BYTES (8U << 20)
#define WASM_SECTIONS_MAX 1000U
#define WASM_SCHEMA_MAX_BYTES (128U << 10) /* it is read at the last piece, between two epochs */
#define WASM_LARGE_SCHEMA_MAX_BYTES (1U << 20) /* replaces it with FEATURE_LARGE_SCHEMAS */
#define WASM_PAGE_BYTES 65536U
#define WASM_PAGES_MAX 256U
#define WASM_TYPES_MAX 1000U
#define WASM_PARAMETERS_MAX 100U
#define WASM_FUNCTIONS_MAX 20000U
#define WASM_FUNCTION_MAX_BYTES (256U << 10)
#define WASM_GLOBALS_MAX 64U
#define WASM_IMPORTS_MAX 100U
#define WASM_EXPORTS_MAX 1000U
#define WASM_TABLE_MAX 20000U
#define WASM_VARIABLES_MAX 4000U
#define WASM_STACK_MAX 1000U /* values in work */
#define WASM_NESTING_MAX 1000U

/* ---- ABI 2 replaces these limits ---- */
#define WASM_V2_CALL_FUEL 10000000 /* about 5 ms */
#define WASM_V2_CALL_ROOM 131072
#define WASM_V2_SAVED_MAX_BYTES (5U << 18) /* 1 MiB of data at 9 bytes for 8, and the stack */
#define WASM_V2_PAGES_MAX 1024U
#define WASM_V2_FUNCTIONS_MAX 100000U /* also the limit on data segments */
#define WASM_V2_FUNCTION_MAX_BYTES (1U << 20)
#define WASM_V2_TABLE_MAX 100000U
#define WASM_V2_VARIABLES_MAX 16000U
#define WASM_V2_NESTING_MAX 10000U

/* The limits that depend on a module's ABI. */
struct wasm_limits {
    unsigned fuel, room, saved_bytes;
    unsigned pages, functions, function_bytes, table, variables, nesting;
};

static inline struct wasm_limits wasm_limits_of(unsigned abi) {
    if (abi == 2)
        return (struct wasm_limits){
            WASM_V2_CALL_FUEL, WASM_V2_CALL_ROOM,     WASM_V2_SAVED_MAX_BYTES,
            WASM_V2_PAGES_MAX, WASM_V2_FUNCTIONS_MAX, WASM_V2_FUNCTION_MAX_BYTES,
            WASM_V2_TABLE_MAX, WASM_V2_VARIABLES_MAX, WASM_V2_NESTING_MAX};
    return (struct wasm_limits){WASM_CALL_FUEL, WASM_CALL_ROOM,     WASM_SAVED_MAX_BYTES,
                                WASM_PAGES_MAX, WASM_FUNCTIONS_MAX, WASM_FUNCTION_MAX_BYTES,
                                WASM_TABLE_MAX, WASM_VARIABLES_MAX, WASM_NESTING_MAX};
}

#endif
