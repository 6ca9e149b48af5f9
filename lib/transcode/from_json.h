/* from_json: encodes JSON tokens as a message of a plan's type.
 *
 * The encoding is canonical, and must not change: idempotency keys compare its hash across gateway
 * versions. It is what protobuf-c packs: fields in order of their numbers, without zeros that have no
 * presence, and map entries in the order of the document.
 *
 * Threads: any.
 * Errors: MALFORMED with a sentence for the client, NO_MEMORY. Check out.failed after a success. */
#ifndef MAROON_TRANSCODE_FROM_JSON_H
#define MAROON_TRANSCODE_FROM_JSON_H

#include "transcode/json_read.h"
#include "transcode/json_write.h"
#include "transcode/pb.h"
#include "transcode/plan.h"

struct take {
    const struct plan *plan;
    char *error; /* TRANSCODE_TEXT_BYTES */
    int depth;
    bool
        lenient; /* what is not known is skipped; no value is quoted: it may be a secret's beginning */
    bool skips_unknown; /* fields */
    struct buffer out;  /* the encoding; the caller frees out.text, also after an error */
};

enum take_mode { TAKE_STRICT, TAKE_LENIENT, TAKE_SKIP_UNKNOWN };

/* Encodes a whole message of `type`. The caller frees *ret_bytes. */
int take_document(const struct plan *plan, const struct plan_type *type, struct token *value,
                  enum take_mode mode, uint8_t **ret_bytes, size_t *ret_length_bytes,
                  char *ret_error);

/* Appends the message's fields. `name` is for refusals. */
int take_message(struct take *t, const struct plan_type *type, const char *name,
                 struct token *value);

/* Appends one scalar, without a tag. */
int take_scalar(struct take *t, const ProtobufCFieldDescriptor *f, const struct plan_field *field,
                const struct token *value);

/* ---- among the files of take ---- */

/* `value` is quoted when there is one. Returns MALFORMED. */
__attribute__((cold)) int take_refuse(struct take *t, const char *field, const char *why,
                                      const struct token *value);

/* Appends field number `index` with its tags, unless the encoding omits it. */
int take_field(struct take *t, const struct plan_type *type, unsigned index, struct token *value);

/* Timestamp, Duration, FieldMask, Any. */
int take_known(struct take *t, const struct plan_type *type, const char *name, struct token *value);

/* Starts a value whose length is not known yet. Returns its offset, for take_end_delimited. */
static inline size_t take_begin_delimited(struct take *t) {
    pb_put_varint(&t->out, 0);
    return t->out.length_bytes;
}

/* The part of take_end_delimited for a length that needs several bytes. */
void take_widen_length(struct take *t, size_t start);

/* Fills in the length, and returns it. */
static inline size_t take_end_delimited(struct take *t, size_t start) {
    const size_t length_bytes = t->out.length_bytes - start;
    if (t->out.failed)
        return 0;
    if (length_bytes > 127)
        take_widen_length(t, start);
    else
        t->out.text[start - 1] = (char)length_bytes;
    return length_bytes;
}

#endif
