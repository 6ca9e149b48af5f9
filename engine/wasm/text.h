/* text: the import mrn_text_convert (maroon/module.h), for languages whose strings are not UTF-8.
 *
 * Threads: that of the call. Errors: an unknown conversion, or a range that is outside the module's
 * memory or overlaps the other, ends the call as a trap. */
#ifndef MAROON_WASM_TEXT_H
#define MAROON_WASM_TEXT_H

#include "wasm/machine.h"

/* `room` is the call depth that is left, as for every import. The counts are in code units. */
uint32_t machine_convert_text(struct code_run *run, int32_t room, uint32_t conversion,
                              uint32_t from, uint32_t from_count, uint32_t to, uint32_t to_count);

#endif
