#include <stdlib.h>
#include <string.h>

#include "transcode/from_json.h"
#include "transcode/known.h"
#include "transcode/number.h"
#include <maroon/error.h>

/* Seconds since 1970, up to the end of the year 9999. */
static bool read_unix_time(const struct token *value, int64_t *ret_seconds) {
    return value->kind == TOKEN_NUMBER &&
           strspn(value->text, "0123456789") == value->length_bytes &&
           number_signed(value->text, 0, INT64_C(253402300799), ret_seconds);
}

static void put_unless_zero(struct take *t, uint32_t number, int64_t value) {
    if (!value)
        return;
    pb_put_tag(&t->out, number, PB_VARINT);
    pb_put_varint(&t->out, (uint64_t)value);
}

static int take_time(struct take *t, bool is_duration, const char *name,
                     const struct token *value) {
    struct known_time time = {0};
    const char *text = token_c_string(value);
    if (!(text ? (is_duration ? known_duration_read : known_timestamp_read)(text, &time)
               : t->lenient && !is_duration && read_unix_time(value, &time.seconds)))
        return take_refuse(t, name,
                           is_duration ? "must be a duration like \"1.5s\""
                                       : "must be a time like \"2000-12-31T23:59:59Z\"",
                           value);
    put_unless_zero(t, 1, time.seconds);
    put_unless_zero(t, 2, time.nanos);
    return 0;
}

static int take_mask(struct take *t, const char *name, const struct token *value) {
    if (value->kind != TOKEN_STRING)
        return take_refuse(t, name, "must be a string of field names", value);
    if (!value->length_bytes)
        return 0;
    for (const char *text = value->text, *end = text + value->length_bytes; text <= end; text++) {
        const char *comma = memchr(text, ',', (size_t)(end - text));
        size_t length = (size_t)((comma ? comma : end) - text), path_bytes;
        pb_put_tag(&t->out, 1, PB_DELIMITED);
        const size_t start = take_begin_delimited(t);
        char *path = buffer_reserve(&t->out, 2 * length);
        if (!path)
            return MRN_ERR_NO_MEMORY;
        if (!known_path_read(text, length, (uint8_t *)path, &path_bytes))
            return take_refuse(t, name, "must be names like \"amount,user.displayName\"", value);
        t->out.length_bytes += path_bytes;
        (void)take_end_delimited(t, start);
        text += length;
    }
    return 0;
}

/* Returns the member's value, or NULL. */
static struct token *consume_member(struct token *object, const char *name) {
    for (struct token *key = object + 1; key < token_after(object); key = token_after(key + 1))
        if (!strcmp(key->text, name)) {
            key->consumed = true;
            return key + 1;
        }
    return NULL;
}

/* The message within, from the object that holds its fields beside "@type", or its own form under
 * "value". */
static int take_within(struct take *t, const struct plan_type *type, const char *name,
                       struct token *object) {
    enum { OTHER_TOKENS = 4 }; /* the object, two keys and the URL */
    if (type->kind == PLAN_MESSAGE)
        return take_message(t, type, name, object);
    struct token *value = consume_member(object, "value");
    return value && object->span == value->span + OTHER_TOKENS
               ? take_message(t, type, name, value)
               : take_refuse(t, name, "must have \"value\" beside this \"@type\", and nothing else",
                             NULL);
}

static int take_any(struct take *t, const struct plan_type *any, const char *name,
                    struct token *object) {
    if (object->kind != TOKEN_OBJECT)
        return take_refuse(t, name, "must be an object with \"@type\"", object);
    if (object->span == 1)
        return 0;
    struct token *url = consume_member(object, "@type");
    const char *slash = url && token_c_string(url) ? strrchr(url->text, '/') : NULL;
    if (!slash)
        return take_refuse(t, name, "must have an \"@type\" like \"type.googleapis.com/a.b.C\"",
                           url);
    const struct plan_type *type = plan_find(t->plan, slash + 1);
    if (!type)
        return take_refuse(
            t, name, "must hold a type that the application's schema declares or imports", url);
    int error = take_field(t, any, 0, url);
    if (error)
        return error;
    const size_t url_end = t->out.length_bytes;
    pb_put_tag(&t->out, 2, PB_DELIMITED);
    const size_t start = take_begin_delimited(t);
    error = take_within(t, type, name, object);
    if (!take_end_delimited(t, start))
        t->out.length_bytes = url_end;
    return error;
}

/* Whether the value is an object that has some of the type's own fields, and nothing else. */
static bool is_raw(const struct plan_type *type, struct token *value) {
    if (value->kind != TOKEN_OBJECT || value->span == 1)
        return false;
    for (struct token *key = value + 1; key < token_after(value); key = token_after(key + 1))
        if (plan_field_find(type, key->text) == type->shape.n_fields)
            return false;
    return true;
}

int take_known(struct take *t, const struct plan_type *type, const char *name,
               struct token *value) {
    if (plan_has_raw_known(t->plan) && is_raw(type, value)) {
        struct plan_type raw = *type;
        raw.kind = PLAN_MESSAGE;
        return take_message(t, &raw, name, value);
    }
    switch (type->kind) {
    case PLAN_TIMESTAMP:
    case PLAN_DURATION: return take_time(t, type->kind == PLAN_DURATION, name, value);
    case PLAN_FIELD_MASK: return take_mask(t, name, value);
    case PLAN_ANY: return take_any(t, type, name, value);
    case PLAN_MESSAGE:
    case PLAN_BARE:
    case PLAN_VALUE: break;
    }
    return take_refuse(t, name, "has a type this gateway does not know", NULL);
}
