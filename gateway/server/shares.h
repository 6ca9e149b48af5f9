/* shares: keeps one client from taking all of a limited resource.
 *
 * A holder may have at most SHARES_FACTOR times what remains free. A lone holder therefore gets 89% of a limit, and holders
 * that compete converge on equal shares. A holder that has nothing is never refused here, so that small limits work too.
 *
 * A holder is a caller, or the address of an anonymous client (auth_holder). Holders are hashed into a table of fixed size, so
 * one in 65,535 counts together with any given other. Clients cannot predict which.
 *
 * Threads: the loop's.
 * Ownership: the module that owns a resource applies its total limit, and removes whatever it has added. */
#ifndef MAROON_SERVER_SHARES_H
#define MAROON_SERVER_SHARES_H

#include <stdbool.h>
#include <stdint.h>

#define SHARES_FACTOR 8
#define SHARES_NOBODY 0 /* a holder that is not counted, and never refused */

enum shares_kind { SHARES_CONNECTIONS, SHARES_WATCHES, SHARES_BYTES, SHARES_KINDS };

/* Returns the holder for a hash that clients cannot predict. It is never SHARES_NOBODY. */
uint16_t shares_holder(uint64_t hash);

/* Whether the holder may take `more`, after which `left` would be free. */
bool shares_allow(enum shares_kind kind, uint16_t holder, uint64_t more, uint64_t left);
void shares_add(enum shares_kind kind, uint16_t holder, uint64_t amount);
void shares_remove(enum shares_kind kind, uint16_t holder, uint64_t amount);

#endif
