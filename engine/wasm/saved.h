/* saved: what a method needs to go on after a wait, as bytes. For machine.c and imports.c.
 *
 * Words of 64 bits: the format, what the functions keep (suspend.c) from the outermost on, globals,
 * the place of the next mrn_call_alloc, and the memory. Globals and memory are stored as their
 * difference (exclusive or) from what each call finds, so nearly all words are zeros. A word is a
 * byte that says which of its 8 bytes are not 0, then these, the lowest first. A byte 0 stands for a
 * run of zeros, and is followed by their number less 1 (LEB128). Zeros at the end are left out.
 *
 * What lies below the stack's pointer is free, and is left out if the file exports __stack_pointer and
 * has its stack below all else.
 *
 * The bytes are stored for as long as a call waits: what is written may only change with the format,
 * and older ones must be read. */
#ifndef MAROON_WASM_SAVED_H
#define MAROON_WASM_SAVED_H

#include "wasm/limits.h"
#include "wasm/machine.h"

#define SAVED_SPARE_BYTES 128 /* read and written behind what is saved, and not used */

/* What functions keep stands in `words` as it is saved, so the last one first: it ends here. */
#define SAVED_WORDS_KEPT(room) (1 + (room))
#define SAVED_WORDS(room) \
    (SAVED_WORDS_KEPT(room) + 64 + 1 + 4) /* then globals, the place, and what is read behind it */

/* When the functions were left: fills machine->saved, or stops the call if that is too much. */
void saved_make(struct wasm_machine *machine);

/* Begins to go on: the functions take what they kept. */
void saved_begin(struct wasm_machine *machine, const void *saved, uint32_t saved_bytes);

/* They are all there: memory and globals follow. */
void saved_end(struct wasm_machine *machine);

/* For code_run. */
const unsigned long long *saved_take(struct code_run *run, uint32_t count);

#endif
