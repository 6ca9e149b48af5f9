/* Returns what it receives, so that rest_headers.py can choose each header of a response. */
#include "web.h"

enum mrn_code web_read(const struct web_ask *ask, struct web_reply *reply) {
    *reply = (struct web_reply){.status = ask->status,
                                .location = ask->location,
                                .cache = ask->cache,
                                .has_total = true,
                                .total = web_note_count(),
                                .has_seen = true,
                                .seen = *ask};
    memcpy(&reply->cookies, &ask->cookies, sizeof reply->cookies);
    return MRN_CODE_OK;
}

enum mrn_code web_write(const struct web_ask *ask, struct web_reply *reply) {
    web_note_insert(&(struct web_note){.id = web_note_count()});
    return web_read(ask, reply);
}

enum mrn_code web_leave(const struct web_ask *ask, struct web_moved *moved) {
    *moved = (struct web_moved){.status = 303, .location = ask->location};
    return MRN_CODE_OK;
}

enum mrn_code web_copy(const struct web_blob *blob, struct web_blob *copy) {
    *copy = *blob;
    return blob->name.length_bytes == 3
               ? MRN_CODE_OK
               : mrn_fail(MRN_CODE_INVALID_ARGUMENT, "a \"name\" has 3 letters, not $code");
}

enum mrn_code web_echo(const struct web_shape *shape, struct web_shape *copy) {
    *copy = *shape;
    return MRN_CODE_OK;
}
