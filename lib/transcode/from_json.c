#include "transcode/from_json.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/secrets.h"
#include "transcode/number.h"
#include "transcode/transcode.h"
#include "transcode/unpack.h"
#include <maroon/error.h>

#define QUOTED_MAX 40
#define INLINE_FIELDS_MAX 32

/* Where a text of at most `max` bytes ends that cuts no character. */
static int cut(const char *text, size_t bytes, size_t max) {
    if (bytes > max)
        for (bytes = max; bytes && ((unsigned char)text[bytes] & 0xc0) == 0x80;)
            bytes--;
    return (int)bytes;
}

int take_refuse(struct take *t, const char *field, const char *why, const struct token *value) {
    char shown[QUOTED_MAX + 16] = "";
    const size_t bytes = value ? value->length_bytes : 0;
    const char *text = value ? value->text : NULL;
    const char *mark = value && value->kind == TOKEN_STRING ? "\"" : "";
    if (text && !t->lenient && !secrets_is_name(field))
        snprintf(shown, sizeof shown, ", not %s%.*s%s%s", mark, cut(text, bytes, QUOTED_MAX), text,
                 bytes > QUOTED_MAX ? "..." : "", mark);
    snprintf(t->error, TRANSCODE_TEXT_BYTES, "field \"%.*s\": %s%s", cut(field, strlen(field), 80),
             field, why, shown);
    return MRN_ERR_MALFORMED;
}

void take_widen_length(struct take *t, size_t start) {
    const size_t length_bytes = t->out.length_bytes - start,
                 extra_bytes = (size_t)(63 - __builtin_clzll(length_bytes)) / 7;
    if (!buffer_reserve(&t->out, extra_bytes))
        return;
    uint8_t *value = t->out.bytes + start;
    memmove(value + extra_bytes, value, length_bytes);
    t->out.length_bytes += extra_bytes;
    (void)pb_write_varint(value - 1, length_bytes);
}

/* ---- fields ---- */

/* One value, without a tag. */
static inline int take_value(struct take *t, const ProtobufCFieldDescriptor *f,
                             const struct plan_field *field, struct token *value) {
    if (!field->type)
        return take_scalar(t, f, field, value);
    const size_t start = take_begin_delimited(t);
    int error = take_message(t, field->type, f->name, value);
    (void)take_end_delimited(t, start);
    return error;
}

/* Is it a null that means absence, and not a value of the field? */
static bool is_absent(const struct plan_field *field, const struct token *value) {
    return value->kind == TOKEN_NULL && !field->is_null &&
           !(field->type && field->type->kind == PLAN_VALUE);
}

/* Lenient conversion skips nulls, and enum names that the schema lacks. */
static inline bool is_skipped(const struct take *t, const ProtobufCFieldDescriptor *f,
                              const struct plan_field *field, const struct token *value) {
    return t->lenient &&
           (is_absent(field, value) ||
            (f->type == PROTOBUF_C_TYPE_ENUM && value->kind == TOKEN_STRING &&
             !protobuf_c_enum_descriptor_get_value_by_name(f->descriptor, value->text)));
}

__attribute__((noinline)) static int take_array(struct take *t, const ProtobufCFieldDescriptor *f,
                                                const struct plan_field *field,
                                                struct token *array) {
    if (array->kind != TOKEN_ARRAY)
        return take_refuse(t, f->name, "must be an array", array);
    const bool packed = f->flags & PROTOBUF_C_FIELD_FLAG_PACKED;
    size_t packed_start = 0;
    for (struct token *value = array + 1; value < token_after(array); value = token_after(value)) {
        if (is_skipped(t, f, field, value))
            continue;
        if (is_absent(field, value))
            return take_refuse(t, f->name, "null is no element", NULL);
        if (!packed)
            pb_put_tag(&t->out, f->id, field->wire_type);
        else if (!packed_start) {
            pb_put_tag(&t->out, f->id, PB_DELIMITED);
            packed_start = take_begin_delimited(t);
        }
        int error = take_value(t, f, field, value);
        if (error)
            return error;
    }
    if (packed_start)
        (void)take_end_delimited(t, packed_start);
    return 0;
}

/* The key's text into the entry: as it would be a value, but for numbers in one form only. */
static int take_key(struct take *t, const struct plan_type *entry, const char *name,
                    struct token token) {
    const char *key = token.text;
    bool is_bool = entry->shape.fields[0].type == PROTOBUF_C_TYPE_BOOL,
         yes = is_bool && !strcmp(key, "true");
    if (is_bool
            ? !yes && strcmp(key, "false") != 0
            : !entry->fields[0].is_text && (key[strspn(key, "-0123456789")] || !strcmp(key, "-0") ||
                                            (key[*key == '-'] == '0' && strlen(key) > 1)))
        return take_refuse(
            t, name, is_bool ? "keys must be \"true\" or \"false\"" : "keys must be whole numbers",
            NULL);
    if (is_bool)
        token = (struct token){.kind = yes ? TOKEN_TRUE : TOKEN_FALSE, .span = 1};
    if (!strchr(key, 1))
        return take_field(t, entry, 0, &token);
    char digits[JSON_READ_NUMBER_BYTES];
    json_t *unescaped = json_read_key(key);
    token = token_from_tree(unescaped, digits);
    int error = unescaped ? take_field(t, entry, 0, &token) : MRN_ERR_NO_MEMORY;
    json_decref(unescaped);
    return error;
}

__attribute__((noinline)) static int take_map(struct take *t, const ProtobufCFieldDescriptor *f,
                                              const struct plan_type *entry, struct token *object) {
    if (object->kind != TOKEN_OBJECT)
        return take_refuse(t, f->name, "must be an object", object);
    for (struct token *key = object + 1; key < token_after(object); key = token_after(key + 1)) {
        if (is_skipped(t, &entry->shape.fields[1], &entry->fields[1], key + 1))
            continue;
        pb_put_tag(&t->out, f->id, PB_DELIMITED);
        const size_t start = take_begin_delimited(t);
        int error = take_key(t, entry, f->name, *key);
        if (!error)
            error = is_absent(&entry->fields[1], key + 1)
                        ? take_refuse(t, f->name, "null is no value of a map", NULL)
                        : take_field(t, entry, 1, key + 1);
        if (error)
            return error;
        (void)take_end_delimited(t, start);
    }
    return 0;
}

__attribute__((always_inline)) static inline int
encode_field(struct take *t, const struct plan_type *type, unsigned index, struct token *value) {
    const ProtobufCFieldDescriptor *f = &type->shape.fields[index];
    const struct plan_field *field = &type->fields[index];
    if (f->label == PROTOBUF_C_LABEL_REPEATED)
        return field->is_map ? take_map(t, f, field->type, value) : take_array(t, f, field, value);
    const size_t start = t->out.length_bytes;
    pb_put_tag(&t->out, f->id, field->wire_type);
    size_t at = t->out.length_bytes;
    int error = take_value(t, f, field, value);
    if (field->has_presence)
        return error;
    while (at < t->out.length_bytes && !t->out.text[at]) /* only a default value is all zeros */
        at++;
    if (at == t->out.length_bytes)
        t->out.length_bytes = start;
    return error;
}

int take_field(struct take *t, const struct plan_type *type, unsigned index, struct token *value) {
    return encode_field(t, type, index, value);
}

/* ---- messages ---- */

/* The encoding of one field. */
struct extent {
    unsigned index;
    size_t start, length_bytes;
};

/* The fields of an object are encoded in document order, so that the first error is reported. */
struct given {
    struct extent *extents; /* sorted by index */
    unsigned count;
    bool out_of_order;
};

/* Returns NULL if the field was given before. */
static struct extent *given_insert(struct given *given, unsigned index) {
    unsigned at = given->count++;
    for (; at && given->extents[at - 1].index >= index; at--) {
        if (given->extents[at - 1].index == index)
            return NULL;
        given->extents[at] = given->extents[at - 1];
        given->out_of_order = true;
    }
    given->extents[at].index = index;
    return &given->extents[at];
}

static bool has_oneof_conflict(const struct plan_type *type, const struct given *given,
                               const ProtobufCFieldDescriptor *f) {
    for (unsigned i = 0; f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF && i < given->count; i++) {
        const ProtobufCFieldDescriptor *other = &type->shape.fields[given->extents[i].index];
        if (other != f && other->quantifier_offset == f->quantifier_offset)
            return true;
    }
    return false;
}

static int check_required(struct take *t, const struct plan_type *type, const struct given *given) {
    for (unsigned i = 0, next = 0; type->required_count && i < type->shape.n_fields; i++)
        if (next < given->count && given->extents[next].index == i)
            next++;
        else if (type->shape.fields[i].label == PROTOBUF_C_LABEL_REQUIRED)
            return take_refuse(t, type->shape.fields[i].name, "is required", NULL);
    return 0;
}

static void sort_fields(struct take *t, size_t start, const struct given *given) {
    char *sorted = buffer_reserve(&t->out, t->out.length_bytes - start), *to = sorted;
    if (!sorted)
        return;
    for (unsigned i = 0; i < given->count; i++)
        to = mempcpy(to, t->out.text + given->extents[i].start, given->extents[i].length_bytes);
    memcpy(t->out.text + start, sorted, t->out.length_bytes - start);
}

static int take_members(struct take *t, const struct plan_type *type, struct token *object,
                        struct given *given) {
    for (struct token *key = object + 1; key < token_after(object); key = token_after(key + 1)) {
        const unsigned index = plan_field_match(type, key->text, key->length_bytes);
        if (key->consumed || (index == type->shape.n_fields && t->skips_unknown))
            continue;
        if (index == type->shape.n_fields)
            return take_refuse(t, key->text, "is unknown", NULL);
        const ProtobufCFieldDescriptor *f = &type->shape.fields[index];
        struct token *value = key + 1;
        if (value->kind == TOKEN_NULL
                ? f->label == PROTOBUF_C_LABEL_REPEATED || is_absent(&type->fields[index], value)
                : is_skipped(t, f, &type->fields[index], value))
            continue;
        struct extent *extent = given_insert(given, index);
        if (!extent)
            return take_refuse(t, key->text, "is given twice, in both spellings", NULL);
        if (has_oneof_conflict(type, given, f))
            return take_refuse(t, f->name, "another field of its oneof is given too", NULL);
        extent->start = t->out.length_bytes;
        int error = encode_field(t, type, index, value);
        if (error)
            return error;
        extent->length_bytes = t->out.length_bytes - extent->start;
    }
    return check_required(t, type, given);
}

static int take_object(struct take *t, const struct plan_type *type, const char *name,
                       struct token *object) {
    if (object->kind != TOKEN_OBJECT)
        return take_refuse(t, name, "must be an object", object);
    struct extent inline_extents[INLINE_FIELDS_MAX + 1]; /* one more, to detect a duplicate */
    struct given given = {.extents = inline_extents};
    if (type->shape.n_fields > INLINE_FIELDS_MAX)
        given.extents = reallocarray(NULL, type->shape.n_fields + 1, sizeof *given.extents);
    const size_t start = t->out.length_bytes;
    int error = given.extents ? take_members(t, type, object, &given) : MRN_ERR_NO_MEMORY;
    if (!error && given.out_of_order)
        sort_fields(t, start, &given);
    if (given.extents != inline_extents)
        free(given.extents);
    return error;
}

int take_message(struct take *t, const struct plan_type *type, const char *name,
                 struct token *value) {
    /* Which field of a Value holds it. */
    static const uint8_t VALUE_INDEX[] = {[TOKEN_NULL] = 0,  [TOKEN_NUMBER] = 1, [TOKEN_STRING] = 2,
                                          [TOKEN_FALSE] = 3, [TOKEN_TRUE] = 3,   [TOKEN_OBJECT] = 4,
                                          [TOKEN_ARRAY] = 5};
    if (t->depth >= UNPACK_DEPTH_MAX)
        return take_refuse(t, name, "is nested too deep", NULL);
    int error = 0, level = type->kind != PLAN_VALUE; /* the Struct or ListValue in it is one */
    t->depth += level;
    switch (type->kind) {
    case PLAN_MESSAGE: error = take_object(t, type, name, value); break;
    case PLAN_BARE: error = take_field(t, type, 0, value); break;
    case PLAN_VALUE:
        error = value->kind == TOKEN_NUMBER && plan_has_raw_known(t->plan) &&
                        number_is_rounded(value->text)
                    ? take_refuse(t, name,
                                  "has an integer that a double would round; write it as a string",
                                  value)
                    : take_field(t, type, VALUE_INDEX[value->kind], value);
        break;
    case PLAN_TIMESTAMP:
    case PLAN_DURATION:
    case PLAN_FIELD_MASK:
    case PLAN_ANY: error = take_known(t, type, name, value); break;
    }
    t->depth -= level;
    return error;
}

int take_document(const struct plan *plan, const struct plan_type *type, struct token *value,
                  enum take_mode mode, uint8_t **ret_bytes, size_t *ret_length_bytes,
                  char *ret_error) {
    struct take take = {.plan = plan,
                        .error = ret_error,
                        .lenient = mode == TAKE_LENIENT,
                        .skips_unknown = mode != TAKE_STRICT};
    json_write_begin(&take.out);
    int error = take_message(&take, type, type->shape.short_name, value);
    if (error || take.out.failed) {
        free(take.out.text);
        return error ? error : MRN_ERR_NO_MEMORY;
    }
    *ret_bytes = take.out.bytes;
    *ret_length_bytes = take.out.length_bytes;
    return 0;
}
