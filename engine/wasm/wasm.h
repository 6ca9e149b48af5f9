/* wasm: applications as WebAssembly files. A file is checked wholly, translated to machine code by
 * this machine's C compiler, and its methods run with memory that begins alike in each call.
 *
 *   NAME.wasm --wasm_check--> is it one?
 *             --wasm_open---> machine --wasm_call--> answer, or the call is stopped
 *
 * What a file may be: integer WebAssembly 1.0 with sign extension, memory.copy and memory.fill; one
 * memory of a fixed size; imports are the functions of maroon/module.h, from "maroon". It exports
 * call(method, request, response) -> code, __heap_base, and its memory. Its section "maroon.schema"
 * is the descriptor set, as mrn_module.schema. A module of ABI 2 exports call_v2 instead, and may also
 * use floats, saturating truncations and typed select (docs/internals/abi.md).
 *
 * Same on all nodes: what a call does, and where a limit stops it, is defined on the file, never on
 * what a compiler makes of it (limits.h). Methods run on a stack of the machine's own, which is large
 * enough for the deepest call that those limits allow.
 *
 * Threads: wasm_schema and wasm_check any thread. wasm_open any, several at once, but for seconds: never
 * that which executes transactions. A machine: one call at a time.
 * Ownership: the file's bytes are the caller's, and not needed after wasm_open.
 * Errors: a sentence in ret_error. */
#ifndef MAROON_WASM_H
#define MAROON_WASM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define WASM_ERROR_BYTES 512

struct schema;
struct schema_error;
struct schema_span_calls;
struct wasm_machine;

/* The descriptor set, which lies in the file; for schema_open. NULL: no such file, or it has none.
 * Looks at nothing else. */
const void *wasm_schema(const void *file, size_t file_bytes, size_t *ret_schema_bytes,
                        char ret_error[WASM_ERROR_BYTES]);

/* 2 if the file exports the function call_v2 and no function call, otherwise 1. Reads only the export
 * section. */
uint32_t wasm_abi(const void *file, size_t file_bytes);

/* The file's schema, by the rules of its ABI; the caller closes it. NULL: ret_error says why. */
struct schema *wasm_schema_open(const void *file, size_t file_bytes,
                                struct schema_error *ret_error);

enum wasm_verdict {
    WASM_RIGHT,
    WASM_WRONG,    /* for all nodes of the level: limits.h, imports.def */
    WASM_NO_MEMORY /* it says nothing of the file */
};

/* Whether wasm_open would take it, without making anything. Takes some 10 ms for each MB, so not on a
 * thread that others wait for. */
enum wasm_verdict wasm_check(const void *file, size_t file_bytes, char ret_error[WASM_ERROR_BYTES]);

/* Whether the file has an ABI or imports a function that a cluster at `level` does not have yet. Such a cluster must
 * refuse the file, whatever wasm_check says. Reads only imports and exports; any thread. */
bool wasm_needs_upgrade(const void *file, size_t file_bytes, uint32_t level);
/* Whether the module imports mrn_task_call. */
bool wasm_calls_children(const void *file, size_t file_bytes);
#define WASM_UPGRADE_ADVICE                                                                       \
    "the application needs cluster level 8, because it uses ABI 2, child calls or mrn_log: once " \
    "all "                                                                                        \
    "nodes run this release, run `maroonctl upgrade`"

/* Makes machine code, or takes it from the directory, where it stays for the next time; makes the
 * directory if there is none. Several processes may share it. NULL: the file is none, there is no C
 * compiler, no room ... */
struct wasm_machine *wasm_open(const void *file, size_t file_bytes, const char *directory,
                               char ret_error[WASM_ERROR_BYTES]);

/* An ABI 2 module with more code than this is large: an optimizing compiler needs seconds or minutes. */
#define WASM_LARGE_CODE_BYTES (12U << 10)

/* Which code a large module starts with, unless optimized code is already in the directory. */
enum wasm_start {
    WASM_START_OPTIMIZED,          /* waits for the best compiler, as wasm_open does */
    WASM_START_QUICK,              /* uses the quickest compiler */
    WASM_START_QUICK_THEN_OPTIMIZE /* and switches to optimized code between two calls */
};

/* If this environment variable lists compilers, such as "tcc" or "clang,gcc-O0", every module waits for
 * the first of them that succeeds, and nothing is compiled in the background. */
#define WASM_COMPILERS_VARIABLE "MAROON_COMPILERS"

/* wasm_open with a choice. Closing the last machine that waits for optimized code kills the compiler. */
struct wasm_machine *wasm_open_as(const void *file, size_t file_bytes, const char *directory,
                                  enum wasm_start start, char ret_error[WASM_ERROR_BYTES]);

void wasm_close(struct wasm_machine *machine); /* or NULL */

/* Deletes what wasm_open left in the directory more than a day ago, and no machine of this process
 * uses. Any thread. */
void wasm_clean(const char *directory);

/* Method `method` of the schema, as schema_method.call: the structs are those of its request and
 * response, the response all zeros. For runtime_machine.call. What stops a call (mrn_call_stop and
 * what else is in maroon/module.h) leaves by a jump: the next call works. */
uint32_t wasm_call(void *machine, uint32_t method, const void *request, void *response);

/* wasm_call in two steps, for a request with spans. For runtime_machine.span_calls. */
extern const struct schema_span_calls wasm_span_calls;

/* The function in which the machine's last wasm_call or wasm_resume trapped, or NULL if it did not.
 * A trap is a stop by the machine itself: a limit, an invalid memory access or division, `unreachable`,
 * or an invalid argument of an import. The result is the name from the module's name section, as
 * printable ASCII, or "function 17" if there is none. It depends only on the module and the call, never
 * on the compiler, and is valid until the machine is used again. For runtime_machine.trap_location. */
#define WASM_TRAP_LOCATION_BYTES 96 /* at most, with the terminating zero */
const char *wasm_trap_location(void *machine);

/* ---- methods that wait: mrn_task_wait ---- */

#define WASM_CALL_WAITS UINT32_MAX /* in place of a code: the method is to go on later */

/* After that, before the next call: what it needs to go on, with any machine of the same file, made by
 * any compiler. No more than WASM_SAVED_MAX_BYTES, or WASM_V2_SAVED_MAX_BYTES in ABI 2 (limits.h): a
 * method that would need more is stopped.
 * Returns the length; above `room_bytes` nothing was written. For runtime_machine.save. */
uint32_t wasm_save(void *machine, void *buffer, uint32_t room_bytes);

/* Goes on there: mrn_task_wait returns `woken`. Then as wasm_call, with fuel as at the beginning. Bytes
 * that wasm_save did not write do no harm; mostly they stop the call. For runtime_machine.resume. */
uint32_t wasm_resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                     uint32_t woken, void *response);

/* Fuel that the last of these calls took, also one that was stopped. For runtime_machine.spent. */
uint64_t wasm_spent(void *machine);

#endif
