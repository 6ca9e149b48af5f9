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
#else
#    define rarely(condition) __builtin_expect(!!(condition), 0)
#    define ANYWHERE __attribute__((aligned(1), may_alias))
#    define COLD __attribute__((noinline, cold, noreturn))
#endif
typedef u8 ANYWHERE at_u8;
typedef u16 ANYWHERE at_u16;
typedef u32 ANYWHERE at_u32;
typedef u64 ANYWHERE at_u64;
typedef s8 ANYWHERE at_s8;
typedef s16 ANYWHERE at_s16;
typedef s32 ANYWHERE at_s32;

/* ---- traps ---- */

static COLD void stop_in(M *m, u32 function, u32 why) {
    m->function = function;
    for (;;)
        m->stop(m, why);
}
#define stop_fuel(m) stop_in(m, FUNCTION, CODE_STOP_FUEL)
#define stop_room(m) stop_in(m, FUNCTION, CODE_STOP_ROOM)
#define stop_memory(m) stop_in(m, FUNCTION, CODE_STOP_MEMORY)
#define stop_zero(m) stop_in(m, FUNCTION, CODE_STOP_ZERO)
#define stop_overflow(m) stop_in(m, FUNCTION, CODE_STOP_OVERFLOW)
#define stop_pointer(m) stop_in(m, FUNCTION, CODE_STOP_POINTER)
#define stop_unreachable(m) stop_in(m, FUNCTION, CODE_STOP_UNREACHABLE)
#define stop_saved(m) stop_in(m, FUNCTION, CODE_STOP_SAVED)

/* Precedes every call into the machine, which may trap. */
#define locate() (m->function = FUNCTION)

/* ---- memory ---- */

#define MARKS ((u8 *)m + CODE_MARKS_AT)
#define MEMORY (MARKS + MEMORY_BYTES / CODE_LINE_BYTES)
#define beyond(at, type) rarely(MEMORY_BYTES == 0 || (at) > MEMORY_BYTES - sizeof(type))
#define load(type, address, offset)                                    \
    (beyond((u64)(address) + offset, type) ? stop_memory(m) : (void)0, \
     *(const at_##type *)(MEMORY + ((u64)(address) + offset)))
#define store(type, address, offset, value)             \
    do {                                                \
        at = (u64)(address) + offset;                   \
        if (beyond(at, type))                           \
            stop_memory(m);                             \
        if (rarely(!MARKS[at / CODE_LINE_BYTES]))       \
            locate(), m->mark(m, at / CODE_LINE_BYTES); \
        *(at_##type *)(MEMORY + at) = (type)(value);    \
    } while (0)

/* ---- limits ---- */

/* `spend` charges fuel, and `pay` also checks the balance. ABI 2 charges so often that it matters that
 * gcc -O1 turns the subtraction into a load, a subtraction and a store. */
#if ABI == 2 && defined(__x86_64__) && defined(__GCC_ASM_FLAG_OUTPUTS__) && !defined(__TINYC__)
#    define spend(units) __asm__("subq %1, %0" : "+m"(m->fuel) : "e"(units) : "cc")
#    define pay(units)                                                              \
        do {                                                                        \
            _Bool negative;                                                         \
            __asm__("subq %2, %0" : "+m"(m->fuel), "=@ccs"(negative) : "e"(units)); \
            if (rarely(negative))                                                   \
                stop_fuel(m);                                                       \
        } while (0)
#else
#    define spend(units) m->fuel -= (units)
#    define pay(units)                            \
        do                                        \
            if (rarely((m->fuel -= (units)) < 0)) \
                stop_fuel(m);                     \
        while (0)
#endif
#define enter(units)                       \
    do                                     \
        if (rarely((room -= (units)) < 0)) \
            stop_room(m);                  \
    while (0)

/* ---- numbers ---- */

#define divide_u(a, b) ((b) == 0 ? (stop_zero(m), 0) : (a) / (b))
#define rest_u(a, b) ((b) == 0 ? (stop_zero(m), 0) : (a) % (b))
#define divide_s(s, u, bits, a, b)                                          \
    ((b) == 0                                    ? (stop_zero(m), (u)0)     \
     : (a) == (u)1 << (bits - 1) && (b) == (u)-1 ? (stop_overflow(m), (u)0) \
                                                 : (u)((s)(a) / (s)(b)))
#define rest_s(s, u, a, b) \
    ((b) == 0 ? (stop_zero(m), (u)0) : (b) == (u)-1 ? (u)0 : (u)((s)(a) % (s)(b)))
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
