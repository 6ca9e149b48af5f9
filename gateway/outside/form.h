/* Writes percent-encoded text, queries and application/x-www-form-urlencoded bodies.
 *
 * Purity: memory only.
 * Threads: any.
 * Errors: a lack of memory is recorded in the output, as in json_write.h. */
#ifndef MAROON_OUTSIDE_FORM_H
#define MAROON_OUTSIDE_FORM_H

#include "gateway/outside/rest.h"
#include "transcode/json_read.h"
#include "transcode/json_write.h"

/* Every pair repeats the names of the messages around it, so a form can be far longer than its message. */
#define FORM_MAX_BYTES (UINT32_C(16) << 20)

/* Encodes every byte except letters, digits and "-._~". */
void form_escape(struct buffer *out, const char *text, size_t length_bytes);

/* Returns a string, number or boolean of a json_read tree as text, and "" for anything else. */
const char *form_text_of(const json_t *value, char room[JSON_READ_NUMBER_BYTES],
                         size_t *ret_length_bytes);

struct form_layout {
    struct rest_style style; /* with `form`: a[b][0]=x; without: a.b=x, repeated for each element */
    bool in_url;             /* brackets are percent-encoded */
};

/* Appends the members of `object` as pairs. `object` is a json_read tree of a message of `type`, or of
 * a map whose entries have that type. Returns NULL, or why it cannot be written. */
const char *form_write(struct buffer *out, struct form_layout layout, json_t *object,
                       const struct plan_type *type, bool is_map);

#endif
