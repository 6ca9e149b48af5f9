/* A request's method, path, query and headers, in one form for both HTTP versions.
 *
 * Pure, any thread.
 * Ownership: names and values are copied. They don't move after fields_finish. The struct itself must not move.
 * Errors: functions return false if there is no memory. Exceeding the size limits sets `too_large`. */
#ifndef MAROON_SERVER_FIELDS_H
#define MAROON_SERVER_FIELDS_H

#include <stdint.h>

#include "gateway/server/transport.h"

#define FIELDS_INLINE_BYTES 448

struct fields {
    char *fields; /* each is a kind, a name and a value */
    char *cookie; /* HTTP/2 may split it */
    uint32_t field_bytes, capacity_bytes, cookie_bytes;
    uint32_t method_at, path_at; /* offsets in `fields`; 0: absent */
    uint32_t count, received_bytes;
    bool has_token; /* an Authorization header has used its own allowance */
    bool too_large; /* fields were dropped */
    char inline_fields[FIELDS_INLINE_BYTES];
};

struct head;

void fields_init(struct fields *head);
/* Takes a header or one of HTTP/2's pseudo-headers, which must come first and only once. Neither string may contain a zero byte. */
bool fields_add(struct fields *head, const char *name, size_t name_bytes, const char *value,
                size_t value_bytes);
bool fields_finish(struct fields *head);
void fields_index(const struct fields *head, struct head *ret_index);
void fields_each(const struct fields *head, enum transport_field kind, transport_visitor visit,
                 void *user);
void fields_free(struct fields *head);

static inline const char *fields_text(const struct fields *head, uint32_t at) {
    return at ? head->fields + at : "";
}

#endif
