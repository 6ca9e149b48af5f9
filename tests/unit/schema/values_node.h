/* The node's side of test_values.c, in a file of its own because a source cannot include both the node's
 * headers and an application's. It also defines mrn_call_alloc. Failures abort. */
#ifndef MAROON_TESTS_VALUES_NODE_H
#define MAROON_TESTS_VALUES_NODE_H

#include <stdint.h>

extern uint32_t values_node_allocations; /* calls of mrn_call_alloc */

void values_node_open(void);
void values_node_close(void);
/* Encodes a request of the first method, and decodes it into a struct of zeros. */
void values_node_recode(const void *from, void *ret_struct);

#endif
