/* code: what the machine code of an application and its machine have in common. Stands at the
 * beginning of the C that translate.c writes, too; so it includes nothing.
 *
 * One piece of memory, and a pointer to its beginning that every function hands on:
 *
 *   struct code_run | marks, a byte for each line of memory | memory of the application | 256 bytes
 *
 * A line is marked when something is stored into it (its last 7 bytes may belong to the next one):
 * the machine puts back what was marked before the next call. */
#ifndef MAROON_WASM_CODE_H
#define MAROON_WASM_CODE_H

enum code_stop {
    CODE_STOP_FUEL,
    CODE_STOP_ROOM,
    CODE_STOP_MEMORY,
    CODE_STOP_ZERO,
    CODE_STOP_OVERFLOW,
    CODE_STOP_POINTER,
    CODE_STOP_UNREACHABLE,
    CODE_STOP_SAVED,
    /* invalid arguments of imports */
    CODE_STOP_TABLE,
    CODE_STOP_INDEX,
    CODE_STOP_METHOD,
    CODE_STOP_ALIGNMENT,
    CODE_STOP_CONVERSION /* of a float to an integer */
};

/* A call that waits leaves all its functions, and later comes back into them: suspend.c. */
enum code_move { CODE_STAYS, CODE_LEAVES, CODE_COMES };

struct code_run {
    long long fuel;
    unsigned *lines; /* those that are marked; saved.c needs twice the space to sort them */
    unsigned line_count;
    void (*stop)(struct code_run *run, unsigned why); /* does not return */
    void (*copy)(struct code_run *run, unsigned to, unsigned from, unsigned length_bytes);
    void (*fill)(struct code_run *run, unsigned to, unsigned value, unsigned length_bytes);
    void (*const *imports)(void); /* in the module's order */
    void *machine;
    unsigned move;     /* enum code_move */
    unsigned function; /* index of the function that called the machine last: where a trap is */
    unsigned long long
        *kept; /* the last value that a function kept while it leaves: they go down */
    /* While it comes: so many of them, until the next call. The last one is first. */
    const unsigned long long *(*take)(struct code_run *run, unsigned count);
    unsigned long long globals[64];
    double (*square_root)(double value); /* tcc cannot emit the processor's instruction */
};

#define CODE_MARKS_AT 4096
#define CODE_LINE_BYTES 256
#define CODE_LINE_FUEL 32 /* WASM_LINE_FUEL */

#endif
