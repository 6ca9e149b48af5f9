/* wasm: runs applications that are WebAssembly modules. A module is fully validated, and then
 * compiled to machine code with the local C compiler. Every call starts with the same memory.
 *
 *   NAME.wasm --wasm_check--> verdict
 *             --wasm_open---> machine --wasm_call--> response, or the call is stopped
 *
 * A module may use integer WebAssembly 1.0, sign extension, memory.copy and memory.fill. It has
 * one memory of fixed size, and imports only the functions of maroon/module.h, from "maroon". It
 * exports its memory, __heap_base and call(method, request, response) -> code. Its section
 * "maroon.schema" holds the descriptor set, like mrn_module.schema. An ABI 2 module exports
 * call_v2 instead, and may also use floats, saturating truncations and typed select
 * (docs/internals/abi.md).
 *
 * Determinism: a call's behavior, including where a limit stops it, depends on the module and
 * never on the compiler (limits.h). Methods run on the machine's own stack, which is large
 * enough for the deepest call that the limits allow.
 *
 * Threads: any thread may call wasm_schema and wasm_check. wasm_open is thread-safe too, but can
 * take seconds, so the thread that executes transactions must not call it. A machine runs one
 * call at a time.
 * Ownership: the caller owns the file's bytes, and may free them after wasm_open.
 * Errors: a message in ret_error. */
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

/* Returns a pointer to the descriptor set within the file, for schema_open. Returns NULL if the
 * file is not a module or has no schema. Validates nothing else. */
const void *wasm_schema(const void *file, size_t file_bytes, size_t *ret_schema_bytes,
                        char ret_error[WASM_ERROR_BYTES]);

struct wasm_extent {
    uint32_t offset_bytes, length_bytes;
};
#define WASM_EMPTY_SECTION_BYTES 2 /* its id, and the length 0 */

/* Returns the file's first code section, including its id and length, or zeros if it has none. */
struct wasm_extent wasm_code_section(const void *file, size_t file_bytes);

/* 2 if the file exports the function call_v2 and no function call, otherwise 1. Reads only the export
 * section. */
uint32_t wasm_abi(const void *file, size_t file_bytes);

/* Opens the file's schema by the rules of its ABI. The caller closes it. NULL on failure. */
struct schema *wasm_schema_open(const void *file, size_t file_bytes,
                                struct schema_error *ret_error);

enum wasm_verdict {
    WASM_RIGHT,
    WASM_WRONG,    /* invalid on every node of the level: limits.h, imports.def */
    WASM_NO_MEMORY /* the file may or may not be valid */
};

/* Validates the file as wasm_open does, without compiling it. Takes about 10 ms per MB, so avoid
 * it on latency-sensitive threads. */
enum wasm_verdict wasm_check(const void *file, size_t file_bytes, char ret_error[WASM_ERROR_BYTES]);

/* Whether the file uses an ABI or an import that `level` lacks. A cluster at that level must
 * refuse the file, even if wasm_check accepts it. Reads only imports and exports; any thread. */
bool wasm_needs_upgrade(const void *file, size_t file_bytes, uint32_t level);
/* Whether the module has an import of ABI 3. In all other respects, such a module is of ABI 2. */
bool wasm_uses_abi_3(const void *file, size_t file_bytes);
/* Whether the module imports mrn_task_call. */
bool wasm_calls_children(const void *file, size_t file_bytes);

/* Compiles the module, or loads it from the cache in `directory`, which is created if necessary.
 * Several processes may share the directory. Returns NULL on failure, for example if the module
 * is invalid, no C compiler is installed, or the disk is full. */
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

/* Like wasm_open, with a choice of compiler. Closing the last machine that waits for optimized
 * code kills the compiler. */
struct wasm_machine *wasm_open_as(const void *file, size_t file_bytes, const char *directory,
                                  enum wasm_start start, char ret_error[WASM_ERROR_BYTES]);

void wasm_close(struct wasm_machine *machine); /* accepts NULL */

/* Deletes cached files that have not been used for a day, and machine code `extra_s` later. Code
 * counts as used when it is compiled, and whenever this function finds it loaded. Any thread. */
void wasm_clean(const char *directory, uint64_t extra_s);

/* Runs the method with this index in the schema. `request` and `response` are its structs, and
 * the response must be zeroed. A stop (mrn_call_stop, or another function of maroon/module.h)
 * jumps out of this function, and leaves the machine usable. For runtime_machine.call. */
uint32_t wasm_call(void *machine, uint32_t method, const void *request, void *response);

/* wasm_call in two steps, for a request with spans. For runtime_machine.span_calls. */
extern const struct schema_span_calls wasm_span_calls;

/* The function in which the machine's last wasm_call or wasm_resume trapped, or NULL if it did not.
 * A trap is a stop by the machine itself: a limit, an invalid memory access or division, `unreachable`,
 * or an invalid argument of an import. The result is the name from the module's name section, as
 * printable ASCII, or "function 17" if there is none, or the module's own text (work.h). It depends only on the module and the call, never
 * on the compiler, and is valid until the machine is used again. For runtime_machine.trap_location. */
#define WASM_TRAP_LOCATION_BYTES 96 /* at most, with the terminating zero */
const char *wasm_trap_location(void *machine);

/* ---- methods that wait: mrn_task_wait ---- */

#define WASM_CALL_WAITS UINT32_MAX /* a pseudo result code: the method is suspended */

/* Serializes a suspended method, before the machine's next call. Any machine of the same module
 * can resume it, regardless of the compiler. A method is stopped if it would need more than
 * WASM_SAVED_MAX_BYTES, or WASM_V2_SAVED_MAX_BYTES in ABI 2 (limits.h). Returns the length, and
 * writes nothing if that exceeds `room_bytes`. For runtime_machine.save. */
uint32_t wasm_save(void *machine, void *buffer, uint32_t room_bytes);

/* Resumes a saved method with full fuel; its mrn_task_wait returns `woken`. Otherwise like
 * wasm_call. Corrupt saved bytes are safe, and usually stop the call. For
 * runtime_machine.resume. */
uint32_t wasm_resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                     uint32_t woken, void *response);

/* Returns the fuel that the last call or resume used, even if it was stopped. For
 * runtime_machine.spent. */
uint64_t wasm_spent(void *machine);

#endif
