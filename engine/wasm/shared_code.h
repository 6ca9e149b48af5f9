/* shared_code: lets a large module use the machine code of an open machine with the same functions,
 * without validating or translating them again. All TypeScript versions of one release have the same
 * functions, so a node can load an old one quickly.
 *
 * Threads: any but the one that executes calls. Errors: none; without a match, the caller compiles. */
#ifndef MAROON_WASM_SHARED_CODE_H
#define MAROON_WASM_SHARED_CODE_H

#include "wasm/optimizer.h"

struct application;

/* Part of a machine, initially all zeros. */
struct shared_code {
    void *object; /* for dlsym; the machine closes it */
    size_t frames_bytes;
    struct wire_hash key;
    const struct optimizer_subscriber *optimized; /* not NULL: it is listed */
    struct shared_code *next;
};

/* Hashes all that the validation and translation of a module's functions depend on, and how they are
 * compiled. With an omission, a node that has a match would accept a module that the others refuse. */
struct wire_hash shared_code_key(const struct application *application,
                                 const struct compiler *compilers, const char *directory,
                                 enum wasm_start start);

/* Fills in `object` and `frames_bytes` from a listed machine with this key, and subscribes to that
 * machine's optimized code. Returns false if there is none. */
bool shared_code_take(const struct wire_hash *key, struct shared_code *code,
                      struct optimizer_subscriber *optimized);

/* Lists a machine until shared_code_withdraw, which must precede the closing of both arguments. */
void shared_code_offer(const struct wire_hash *key, struct shared_code *code,
                       const struct optimizer_subscriber *optimized);
/* Also accepts a machine that is not listed. */
void shared_code_withdraw(struct shared_code *code);

#endif
