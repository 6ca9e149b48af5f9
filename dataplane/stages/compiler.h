/* compiler: compiles deployed modules on a background thread, within the node's CPU share.
 *
 *   compiler_want --thread--> compiler_find        compiler_keep_only --thread--> closed
 *
 * Threads: the execute stage calls every function except compiler_open and compiler_close, and
 * never blocks here.
 * Errors: a failed compilation is retried every 10 s, since a compiler or disk space may become
 * available. A refusal is permanent. */
#ifndef MAROON_STAGES_COMPILER_H
#define MAROON_STAGES_COMPILER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/wire_hash.h"

#define COMPILER_MODULES_MAX 384
#define COMPILER_ERROR_BYTES 512

enum compiler_verdict {
    COMPILER_RIGHT,
    COMPILER_REFUSED, /* permanently, by every node */
    COMPILER_LATER    /* it could not be checked */
};

/* The compiler's interface; see wasm/wasm.h. `open` fails for an invalid module, and `check` tells
 * that from other failures. It leaves the error of a valid module alone. */
struct compiler_maker {
    enum compiler_verdict (*check)(const void *file, size_t file_bytes,
                                   char ret_error[COMPILER_ERROR_BYTES]);
    void *(*open)(const void *file, size_t file_bytes, const char *directory,
                  char ret_error[COMPILER_ERROR_BYTES]);
    void (*close)(void *machine);
    void (*clean)(const char *directory, uint64_t extra_s);
};

struct compiler_thread;

/* `directory` caches machine code across restarts. Returns 0 or MRN_ERR_NO_MEMORY. */
int compiler_open(const struct compiler_maker *maker, const char *directory,
                  struct compiler_thread **ret_compiler);
/* Waits for the current compilation. Accepts NULL. */
void compiler_close(struct compiler_thread *compiler);

/* Queues a copy of the module for compilation, unless it is already known. */
void compiler_want(struct compiler_thread *compiler, const struct wire_hash *code, const void *file,
                   uint32_t file_bytes);
/* As runtime_machine.find, with struct compiler_thread for `user`. */
void *compiler_find(void *user, const struct wire_hash *code);
/* As runtime_machine.refused. */
bool compiler_refused(void *user, const struct wire_hash *code);
/* Returns why the module has failed to compile, or "". */
const char *compiler_error(const struct compiler_thread *compiler, const struct wire_hash *code);
/* Whether the module is queued, or is being compiled. */
bool compiler_busy(const struct compiler_thread *compiler, const struct wire_hash *code);
/* Closes every machine that is not listed, and that compiler_find has not looked up since the last
 * call. Those must no longer be in use. */
void compiler_keep_only(struct compiler_thread *compiler, const struct wire_hash *codes,
                        uint32_t count);
/* From now on, unused cache files are kept this much longer, for versions that may be loaded again. */
void compiler_keep_files(struct compiler_thread *compiler, uint64_t extra_s);
/* Deletes unused cache files, at most once an hour. Call when every wanted module is ready. */
void compiler_clean(struct compiler_thread *compiler);
/* Returns a counter that increases whenever a compilation succeeds or fails. */
uint32_t compiler_news(const struct compiler_thread *compiler);

#endif
