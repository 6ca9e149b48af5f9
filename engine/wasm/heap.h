/* heap: the part of a module's memory that the node allocates, from behind the response upwards. It
 * holds what mrn_call_alloc returns, and the spans of requests, rows and responses.
 *
 * Threads: that of the call. Errors: the functions stop the call. */
#ifndef MAROON_WASM_HEAP_H
#define MAROON_WASM_HEAP_H

#include "schema/spans.h"
#include "wasm/machine.h"

/* Returns an address that is a multiple of 16. The memory is not touched. */
uint32_t machine_alloc(struct code_run *run, uint64_t length_bytes);

/* Zeroes and frees what was allocated from `at` on. The request and response structs stay. */
void machine_release(struct code_run *run, uint32_t at);

/* For wasm_machine.spans. */
struct schema_memory machine_span_memory(struct code_run *run);

#endif
