/* machines: compiles deployed modules on a background thread, within the node's CPU share.
 *
 *   machines_want --thread--> machines_find        machines_keep_only --thread--> closed
 *
 * Threads: the execute stage calls every function except machines_open and machines_close, and
 * never blocks here.
 * Errors: a failed compilation is retried every 10 s, since a compiler or disk space may become
 * available. A refusal is permanent. */
#ifndef MAROON_STAGES_MACHINES_H
#define MAROON_STAGES_MACHINES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "proto/wire_hash.h"

#define MACHINES_MAX 384
#define MACHINES_ERROR_BYTES 512

enum machines_verdict {
    MACHINES_RIGHT,
    MACHINES_REFUSED, /* permanently, by every node */
    MACHINES_LATER    /* it could not be checked */
};

/* The compiler's interface; see wasm/wasm.h. `open` fails for an invalid module, and `check` tells
 * that from other failures. It leaves the error of a valid module alone. */
struct machines_maker {
    enum machines_verdict (*check)(const void *file, size_t file_bytes,
                                   char ret_error[MACHINES_ERROR_BYTES]);
    void *(*open)(const void *file, size_t file_bytes, const char *directory,
                  char ret_error[MACHINES_ERROR_BYTES]);
    void (*close)(void *machine);
    void (*clean)(const char *directory, uint64_t extra_s);
};

struct machines;

/* `directory` caches machine code across restarts. Returns 0 or MRN_ERR_NO_MEMORY. */
int machines_open(const struct machines_maker *maker, const char *directory,
                  struct machines **ret_machines);
/* Waits for the current compilation. Accepts NULL. */
void machines_close(struct machines *machines);

/* Queues a copy of the module for compilation, unless it is already known. */
void machines_want(struct machines *machines, const struct wire_hash *code, const void *file,
                   uint32_t file_bytes);
/* As runtime_machine.find, with struct machines for `user`. */
void *machines_find(void *user, const struct wire_hash *code);
/* As runtime_machine.refused. */
bool machines_refused(void *user, const struct wire_hash *code);
/* Returns why the module has failed to compile, or "". */
const char *machines_error(const struct machines *machines, const struct wire_hash *code);
/* Whether the module is queued, or is being compiled. */
bool machines_busy(const struct machines *machines, const struct wire_hash *code);
/* Closes every machine that is not listed, and that machines_find has not looked up since the last
 * call. Those must no longer be in use. */
void machines_keep_only(struct machines *machines, const struct wire_hash *codes, uint32_t count);
/* From now on, unused cache files are kept this much longer, for versions that may be loaded again. */
void machines_keep_files(struct machines *machines, uint64_t extra_s);
/* Deletes unused cache files, at most once an hour. Call when every wanted module is ready. */
void machines_clean(struct machines *machines);
/* Returns a counter that increases whenever a compilation succeeds or fails. */
uint32_t machines_news(const struct machines *machines);

#endif
