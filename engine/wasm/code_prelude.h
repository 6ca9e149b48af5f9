/* code_prelude: instructions of WebAssembly as C, behind code.h at the beginning of what translate.c
 * writes. For gcc, clang and tcc, without any header. Before it: ABI, MEMORY_BYTES.
 *
 * The macros use three names that each function declares: `m`, its index FUNCTION, and `at`. They
 * declare no variables of their own, because tcc would give each of those a slot in the frame. */
#ifndef MAROON_WASM_CODE_PRELUDE_H
#define MAROON_WASM_CODE_PRELUDE_H

typedef unsigned char u8;
typedef unsigned short u16;
typedef unsigned int u32;
typedef unsigned long long u64;
typedef signed char s8;
typedef short s16;
typedef int s32;
typedef long long s64;
#define M struct code_run

#ifdef __TINYC__
#    define rarely(condition) (condition)
#    define ANYWHERE
#    define COLD
#    define ALWAYS_INLINE static inline
#else
#    define rarely(condition) __builtin_expect(!!(condition), 0)
#    define ANYWHERE __attribute__((aligned(1), may_alias))
#    define COLD __attribute__((noinline, cold, noreturn))
#    define ALWAYS_INLINE static inline __attribute__((always_inline))
#endif
typedef u8 ANYWHERE at_u8;
typedef u16 ANYWHERE at_u16;
typedef u32 ANYWHERE at_u32;
typedef u64 ANYWHERE at_u64;
typedef s8 ANYWHERE at_s8;
typedef s16 ANYWHERE at_s16;
typedef s32 ANYWHERE at_s32;

/* ---- fuel ---- */

/* ABI 2 charges in every basic block. In memory, each charge would wait for the previous store. gcc can
 * reserve a register instead, which is copied to m->fuel whenever the machine runs. `spend` charges fuel,
 * and `overspend` also tells whether the balance is negative. They are assembly because gcc would keep
 * copies of the balance in other registers. */
#if defined(__x86_64__) && defined(__GNUC__) && !defined(__clang__) && !defined(__TINYC__)
register s64 FUEL __asm__("r15");
#    define store_fuel() (m->fuel = FUEL)
#    define load_fuel() (FUEL = m->fuel)
#    define from_machine(call) \
        s64 saved = FUEL;      \
        load_fuel();           \
        call;                  \
        store_fuel();          \
        FUEL = saved
#    define spend(units) __asm__("subq %1, %0" : "+r"(FUEL) : "e"((s64)(units)))
#    define overspend(units)                                                               \
        ({                                                                                 \
            _Bool is_negative;                                                             \
            __asm__("subq %2, %0" : "+r"(FUEL), "=@ccs"(is_negative) : "e"((s64)(units))); \
            is_negative;                                                                   \
        })
#else
#    define FUEL m->fuel
#    define store_fuel() (void)0
#    define load_fuel() (void)0
#    define from_machine(call) call
#    define spend(units) FUEL -= (units)
#    define overspend(units) ((FUEL -= (units)) < 0)
#endif
#define into_machine(call) (store_fuel(), call, load_fuel())

/* Charges fuel, and checks the balance. */
#define pay(units)                    \
    do                                \
        if (rarely(overspend(units))) \
            goto no_fuel;             \
    while (0)

/* ---- traps ---- */

static COLD void stop_in(M *m, u32 function, u32 why) {
    store_fuel();
    m->function = function;
    for (;;)
        m->stop(m, why);
}
#define stop_room(m) stop_in(m, FUNCTION, CODE_STOP_ROOM)
#define stop_zero(m) stop_in(m, FUNCTION, CODE_STOP_ZERO)
#define stop_overflow(m) stop_in(m, FUNCTION, CODE_STOP_OVERFLOW)
#define stop_pointer(m) stop_in(m, FUNCTION, CODE_STOP_POINTER)
#define stop_unreachable(m) stop_in(m, FUNCTION, CODE_STOP_UNREACHABLE)
#define stop_saved(m) stop_in(m, FUNCTION, CODE_STOP_SAVED)

/* Ends each function. The frequent checks share these calls, which keeps the code small. */
#define traps()                           \
no_fuel:                                  \
    stop_in(m, FUNCTION, CODE_STOP_FUEL); \
no_memory:                                \
    stop_in(m, FUNCTION, CODE_STOP_MEMORY)

/* Precedes every call into the machine, which may trap. */
#define locate() (m->function = FUNCTION)

/* ---- memory ---- */

#define MARKS ((u8 *)m + CODE_MARKS_AT)
#define MEMORY (MARKS + MEMORY_BYTES / CODE_LINE_BYTES)

/* The offset is on the constant side, so the check is one comparison, and often follows from an earlier one. */
#define address_of(type, address, offset)                                        \
    at = (address);                                                              \
    if (rarely((s64)at > (s64)MEMORY_BYTES - (s64)sizeof(type) - (s64)(offset))) \
        goto no_memory;                                                          \
    at += (offset)
#define load(type, address, offset, value)         \
    do {                                           \
        address_of(type, address, offset);         \
        value = *(const at_##type *)(MEMORY + at); \
    } while (0)

/* A call here would keep every variable that outlives a store out of half of the registers. */
ALWAYS_INLINE void mark(M *m, u32 function, u64 line) {
#ifndef __TINYC__
    __asm__("" : "+r"(line)); /* otherwise every store keeps its mark's address in a register */
#endif
    m->function = function;
    MARKS[line] = 1;
    m->lines[m->line_count++] = line;
}
#define store(type, address, offset, value)          \
    do {                                             \
        address_of(type, address, offset);           \
        if (rarely(!MARKS[at / CODE_LINE_BYTES])) {  \
            mark(m, FUNCTION, at / CODE_LINE_BYTES); \
            pay(CODE_LINE_FUEL);                     \
        }                                            \
        *(at_##type *)(MEMORY + at) = (type)(value); \
    } while (0)

/* ---- the stack ---- */

#define enter(units)                       \
    do                                     \
        if (rarely((room -= (units)) < 0)) \
            stop_room(m);                  \
    while (0)

/* ---- numbers ---- */

#define divide_u(a, b) ((b) == 0 ? (stop_zero(m), 0) : (a) / (b))
#define rest_u(a, b) ((b) == 0 ? (stop_zero(m), 0) : (a) % (b))
#define divide_s(s, u, bits, a, b)                                            \
    ((b) == 0                                      ? (stop_zero(m), (u)0)     \
     : (a) == (u)1 << (bits - 1) && (b) == (u) - 1 ? (stop_overflow(m), (u)0) \
                                                   : (u)((s)(a) / (s)(b)))
#define rest_s(s, u, a, b) \
    ((b) == 0 ? (stop_zero(m), (u)0) : (b) == (u) - 1 ? (u)0 : (u)((s)(a) % (s)(b)))
#define rotate(a, left, bits) ((a) << ((left) & (bits - 1)) | (a) >> (-(left) & (bits - 1)))

static inline u64 ones(u64 a) {
    a -= a >> 1 & 0x5555555555555555ULL;
    a = (a & 0x3333333333333333ULL) + (a >> 2 & 0x3333333333333333ULL);
    a = (a + (a >> 4)) & 0x0f0f0f0f0f0f0f0fULL;
    return a * 0x0101010101010101ULL >> 56;
}

/* Zeros above the highest one, of 64 bits. */
static inline u64 zeros_above(u64 a) {
    a |= a >> 1;
    a |= a >> 2;
    a |= a >> 4;
    a |= a >> 8;
    a |= a >> 16;
    a |= a >> 32;
    return 64 - ones(a);
}

#define bit_32 (1ULL << 32)

static inline u64 zeros_below(u64 a) {
#ifdef __TINYC__
    return ones(~a & (a - 1));
#else
    return a == 0 ? 64 : __builtin_ctzll(a);
#endif
}

#endif
