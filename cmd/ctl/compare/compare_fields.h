/* compare_fields: compares two versions' encodings of a message by field number. The encodings must have
 * their fields in the order of their numbers, as the runtime writes them.
 *
 * Threads: any. Ownership: the strings of a callback live until it returns. Errors: none; malformed bytes
 * end a message. */
#ifndef MAROON_CTL_COMPARE_FIELDS_H
#define MAROON_CTL_COMPARE_FIELDS_H

#include "schema/codec/pb_reader.h"
#include "schema/schema.h"

#define COMPARE_PATH_BYTES 256
#define COMPARE_VALUE_BYTES 160

struct compare_message {
    const struct schema_message *type; /* may be NULL */
    struct bytes bytes;
};

struct compare_visitor {
    /* `path` is the root and the names of the fields, such as "shop.Order.lines.cents". */
    void (*differs)(void *user, const char *path, const char *before, const char *after);
    /* A field that `before` does not declare has a value. If this is NULL, that is a difference. */
    void (*added)(void *user, const char *path);
    void *user;
    bool in_secret; /* set by compare_fields inside a secret field, whose strings it hides */
};

/* Returns whether any field differs. */
bool compare_fields(const char *root, struct compare_message before, struct compare_message after,
                    const struct compare_visitor *visitor);

#endif
