/* The node's side of maroon/module.h, played for one machine: one row, and waits that are over at once,
 * or suspend the call. */
#ifndef MAROON_TESTS_WASM_NODE_H
#define MAROON_TESTS_WASM_NODE_H

#include <setjmp.h>
#include <stdbool.h>
#include <stdint.h>

#include "tricks.h"

extern jmp_buf node_out;      /* where a call that is stopped goes */
extern uint32_t node_stopped; /* with this code */
extern char node_message[200];
extern struct tricks_row node_row; /* the only one */

extern bool node_suspends;
extern uint32_t node_waits; /* so many were there */
extern uint32_t node_woken; /* the last one returns this, which follows from its limit */

extern uint32_t node_work_limit; /* 0: as below level 9 */
extern uint64_t node_near_limit; /* the fuel that was last reported as close to it */

#endif
