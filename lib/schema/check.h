/* check: finds all errors in a schema in one pass, for protoc-gen-maroon. It applies the same rules as
 * schema_open, which stops at the first error and whose texts nodes must not change.
 *
 * Purity, threads: as schema.h. */
#ifndef MAROON_SCHEMA_CHECK_H
#define MAROON_SCHEMA_CHECK_H

#include "schema/schema.h"

struct schema_reporter {
    /* `advice` says what to write instead; it is NULL if the error's text already does. */
    void (*report)(void *user, const struct schema_error *error, const char *advice);
    void *user;
};

/* Reports each error. An error inside one of Google's types is reported at the field or method that
 * uses the type.
 *
 * Returns NULL if an error makes further checks impossible. Otherwise the caller closes the result.
 * Invalid parts are left out of it or replaced, so it is good for checking names, but its layout is
 * meaningless: use schema_open for that. */
struct schema *schema_check(const void *set, size_t set_bytes,
                            const struct schema_reporter *reporter);

#endif
