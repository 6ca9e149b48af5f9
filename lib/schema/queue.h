/* queue: the option (maroon.queue) of a durable method (docs/reference/schema.md).
 *
 * schema_open ignores an invalid option, because released levels ignore it whatever it holds. The
 * generator reports it.
 *
 * Purity, threads: as schema.h. */
#ifndef MAROON_SCHEMA_QUEUE_H
#define MAROON_SCHEMA_QUEUE_H

#include "schema/schema.h"

#define SCHEMA_QUEUE_OPTION 50708
#define SCHEMA_QUEUE_BACKLOG 10000 /* the default; at level 9, also of total_backlog */

struct schema_queue {
    const struct schema_field *key;              /* of the request; NULL: all calls have one key */
    uint32_t concurrency;                        /* 0: no limit */
    uint32_t backlog, total_backlog;             /* with the defaults of level 9 */
    bool has_default_total, has_default_backlog; /* the second: neither is declared */
    uint64_t interval_us;                        /* between starts; 0: no limit */
    char rate[16];                               /* as declared */
};

static inline uint32_t schema_queue_key_number(const struct schema_queue *queue) {
    return queue->key != NULL ? queue->key->number : 0;
}

/* Reads the option from a method's descriptor `options`. The method's other members must be set.
 * Returns false, and writes the reason and the fix, if the option is invalid. */
bool schema_queue_read(const void *options, const struct schema_method *method,
                       struct schema_queue *ret_queue, char ret_error[SCHEMA_ERROR_BYTES]);

/* Whether any of its methods has a queue. */
bool schema_has_queues(const struct schema *schema);

#endif
