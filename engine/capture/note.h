/* note: the end of the payload of a CAPTURE_STEP frame. It has the terms by which a
 * search finds the frame, and if the step got a request, that and the caller.
 *
 *   varint count | count terms of 8 bytes | caller, NUL | 1, request
 *
 * The last part, or the last two, may be absent. The frame's `number` is the length of the note.
 *
 * A term is a hash: of a row that the step wrote (stored_row_hash), of the caller's id, of the
 * idempotency key, or of a value in the request. Readers store terms, so these hashes must not change.
 *
 * Pure. Errors: a lack of memory sets the buffer's `failed`. */
#ifndef MAROON_CAPTURE_NOTE_H
#define MAROON_CAPTURE_NOTE_H

#include "capture/frame.h"
#include "transcode/pb.h"

#define NOTE_REQUEST_MAX_BYTES 4096 /* a longer request is not kept */
#define NOTE_VALUES_MAX 16          /* terms for the values of one request */
#define NOTE_KEY_BYTES 16           /* of wire_body_extension.idempotency_key */

struct schema_field;
struct schema_message;

struct note {
    struct bytes terms; /* see note_term_at */
    const char *caller; /* "": anonymous, or unknown */
    bool has_request;
    struct bytes request;
};

enum note_term_kind {
    NOTE_TERM_VALUE, /* a string, or an integer in decimal */
    NOTE_TERM_CALLER,
    NOTE_TERM_KEY
};

uint64_t note_term(enum note_term_kind kind, const void *bytes, size_t length_bytes);

static inline size_t note_term_count(struct bytes terms) {
    return pb_length(terms) / sizeof(uint64_t);
}

static inline uint64_t note_term_at(struct bytes terms, size_t index) {
    uint64_t term;
    memcpy(&term, terms.at + index * sizeof term, sizeof term);
    return term;
}

bool note_has_term(struct bytes terms, uint64_t term);

/* Whether the field's name, or that of the header that it binds, is a secret's (common/secrets.h). */
bool note_is_secret(const struct schema_message *type, const struct schema_field *field);

/* The same for the key of an encoded map entry. */
bool note_has_secret_key(struct bytes entry);

/* Appends the request in the form that capture/values.h reads, and without its secrets: strings in
 * secret fields and map entries become SECRETS_HIDDEN, and bytes and messages there are left out.
 * Appends the terms of its values to `terms`, unless that is NULL.
 * False: the request is too long or malformed, and nothing is appended. */
bool note_copy_request(const struct schema_message *type, struct bytes request, struct buffer *out,
                       struct buffer *terms);

void note_write(const struct note *note, struct buffer *out);

/* Takes the note off the frame's payload. It is empty if the frame has none. It points into the payload. */
struct note note_take(struct capture_frame *frame);

#endif
