/* census: the methods that unfinished calls have registered as compensations, and the tables whose rows they wait
 * for. Deployment plans use it.
 *
 * There may be millions of registrations, so runtime_census_advance (runtime/deploy/usage.h) reads them in
 * passes of many short steps. A method stays listed until a whole pass has not seen it. All zeros is a census
 * that has not started.
 *
 * Threads: that of `struct codes` is guarded like its page (codes.h). */
#ifndef MAROON_CENSUS_H
#define MAROON_CENSUS_H

#include <stdbool.h>
#include <stdint.h>

#define CENSUS_METHODS_MAX 256

struct census {
    uint64_t rows_left, watches_left; /* of this pass */
    bool has_passed;                  /* a pass has ended */
    uint32_t method_count;
    struct census_method {
        uint32_t service, method; /* wire_name_id; for a table, that of its message and 0 */
        bool seen;                /* in this pass */
    } methods[CENSUS_METHODS_MAX];
};

struct codes;

struct census *codes_census(struct codes *codes);

#endif
