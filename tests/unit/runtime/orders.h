/* A cluster of one to which tests give orders: they deploy versions, and call them. */
#ifndef MAROON_TESTS_RUNTIME_ORDERS_H
#define MAROON_TESTS_RUNTIME_ORDERS_H

#include "support.h"
#include "versions.h"

extern uint64_t orders_nonce; /* of the last order */

/* Of the newest level, with an open range. */
struct feed *orders_feed(struct version **versions);
struct feed *orders_feed_of(const struct runtime_config *config);
void orders_raise_level(struct feed *feed, uint32_t last);
void orders_end(struct feed *feed, struct version **versions);

/* `to` goes on where `from` is, by a snapshot. */
void orders_copy(struct feed *from, struct feed *to);
/* False: the snapshot is refused. */
bool orders_try_copy(struct feed *from, struct feed *to);

/* An epoch with this order: what the runtime returned. */
int orders_try(struct feed *feed, const void *order, uint32_t length_bytes);
/* The same, again until it is executed, and the invariants hold: what became of it. */
struct runtime_order_outcome orders_run(struct feed *feed, const void *order,
                                        uint32_t length_bytes);

struct runtime_order_outcome orders_offer(struct feed *feed, const struct version *version);
struct runtime_order_outcome orders_piece(struct feed *feed, const struct version *version,
                                          uint32_t from, uint32_t length_bytes);
void orders_upload(struct feed *feed, const struct version *version);
struct wire_order_activate orders_activation(const struct version *version,
                                             const struct version *replaces);
struct runtime_order_outcome orders_activate(struct feed *feed, const struct version *version,
                                             const struct version *replaces);
struct runtime_order_outcome orders_prune(struct feed *feed, const char *name);
struct runtime_order_outcome orders_remove(struct feed *feed, const char *name);

/* Adds a call of the application's method to the next epoch. Returns its id. */
uint64_t orders_call(struct feed *feed, const char *name, struct version_request request);
/* The code that one call gets. */
uint32_t orders_answer(struct feed *feed, const char *name, struct version_request request);
/* Rows that the application has. */
uint64_t orders_count(struct feed *feed, const char *name);

#endif
