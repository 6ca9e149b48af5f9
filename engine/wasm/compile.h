/* compile: runs a local C compiler in a child process, with resource limits and the calling
 * thread's priority. The machine code is cached in a directory, under the hash of the source. */
#ifndef MAROON_WASM_COMPILE_H
#define MAROON_WASM_COMPILE_H

#include <stddef.h>

#include "proto/wire_hash.h"
#include "wasm/module.h"

struct compiler {
    const char *name;
    const char *const *arguments; /* argv, NULL-terminated */
    uint32_t cpu_limit_s;
};

/* The best first; a name of NULL ends them. The unoptimized ones at the end are for modules on which an
 * optimizer crashes, or runs out of time or memory. */
extern const struct compiler COMPILERS[];

/* The same compilers, fastest first. */
extern const struct compiler QUICK_COMPILERS[];

#define COMPILERS_COUNT 5

/* Parses a list of names such as "clang,tcc". On failure, returns false with a message in
 * ret_error. */
bool compile_parse_names(const char *names, struct compiler ret_compilers[COMPILERS_COUNT + 1],
                         char ret_error[WASM_ERROR_BYTES]);

struct compile_source {
    const struct module *module;
    const char *text; /* its translation */
    size_t text_bytes;
    struct wire_hash key; /* in the cache */
};

/* The result refers to its arguments. */
struct compile_source compile_source_of(const struct module *module, const char *text,
                                        size_t text_bytes);

/* Loads the code of the first compiler that succeeds, for dlsym and dlclose, and returns the stack that
 * it needs (frames.h). Code that needs an unusually large stack is used only if no later compiler does
 * better. A compiler whose last attempt failed after a long time is tried last. At most 64 compilers.
 * On failure, returns NULL with a message in ret_error. */
void *compile(const struct compile_source *source, const struct compiler *compilers,
              const char *directory, size_t *ret_frames_bytes, char ret_error[WASM_ERROR_BYTES]);

/* Like compile, but only loads optimized code that is cached or shipped. NULL: there is none. */
void *compile_find_optimized(const struct compile_source *source, const char *directory,
                             size_t *ret_frames_bytes);

/* Whether an optimizing compiler is installed. */
bool compile_can_optimize(void);

/* Like compile, with the optimizing compilers, at the lowest priority and with more CPU time.
 * `lifeline_fd` is the read end of a pipe: the compiler is killed when the write end is closed. A
 * compiler with a recorded failure is not tried. */
void *compile_in_background(const struct compile_source *source, const char *directory,
                            int lifeline_fd, size_t *ret_frames_bytes,
                            char ret_error[WASM_ERROR_BYTES]);

#endif
