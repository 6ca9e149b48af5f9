/* Rows from one layout to another, by a list of steps that is worked out once. Fields that lie alike
 * in both and follow each other are one copy. */
#include <stdlib.h>
#include <string.h>

#include "proto/minmax.h"
#include "schema/codec/bytes.h"
#include "schema/join.h"
#include "schema/slots.h"

#define ELEMENT_MAX_BYTES (SCHEMA_LONG_KEY_MAX_BYTES + MRN_TABLE_VALUE_MAX_BYTES)

enum step_kind {
    STEP_COPY,
    STEP_INTEGER, /* of another width or sign */
    STEP_TEXT,    /* of another length */
    STEP_LIST,    /* bytes, or elements that lie alike, of another count */
    STEP_EACH,    /* a list whose elements need steps themselves */
    STEP_MESSAGE, /* one that needs steps itself */
    STEP_SLOT,    /* to a slot of another size */
    STEP_GIVE,    /* from a slot to a span, or to a bounded string or bytes */
    STEP_TAKE,    /* the reverse */
    STEP_SAID     /* a value becomes optional: it is there if it is not zero, or was there */
};

struct step {
    enum step_kind kind;
    uint32_t from, to;             /* offsets of the value */
    uint32_t bytes, rest_bytes;    /* so many are copied, and so many behind them cleared */
    uint32_t from_mark, to_mark;   /* offsets of a count, or of what says that it is there */
    uint32_t most;                 /* count, or bytes of a text, that `to` has room for */
    uint32_t from_bytes, to_bytes; /* of an element */
    uint32_t inner;                /* so many steps behind it are for what it holds */
    bool knows_less;               /* `to` has what `from` cannot say */
    bool spills;                   /* schema_conversion_spill */
    const struct schema_field *from_field, *to_field;
    struct schema_value value; /* of STEP_GIVE and STEP_TAKE */
};

struct schema_conversion {
    struct step *steps;
    uint32_t count, room, key_count; /* those of the key come first */
    uint32_t to_bytes, to_key_bytes;
    bool failed;
};

/* ---- the list ---- */

static struct step *add(struct schema_conversion *c, enum step_kind kind) {
    if (c->count == c->room) {
        uint32_t room = 2 * c->room + 8;
        struct step *more = realloc(c->steps, room * sizeof more[0]);
        if (more == NULL) {
            c->failed = true;
            return NULL;
        }
        c->steps = more;
        c->room = room;
    }
    c->steps[c->count] = (struct step){.kind = kind};
    return &c->steps[c->count++];
}

static bool meets(uint32_t at, uint64_t bytes, uint32_t begin, uint32_t end) {
    return at != SCHEMA_NOWHERE && at < end && at + bytes > begin;
}

/* Whether no field has a byte there. */
static bool is_hole(const struct schema_message *message, uint32_t begin, uint32_t end) {
    if (meets(message->change_offset, sizeof(uint64_t), begin, end))
        return false;
    for (uint32_t i = 0; begin < end && i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        uint64_t count = field->max_count > 0 ? field->max_count : 1;
        if (meets(field->has_offset, sizeof(bool), begin, end) ||
            meets(field->count_offset, sizeof(uint32_t), begin, end) ||
            meets(field->length_offset, sizeof(uint32_t), begin, end) ||
            meets(field->offset, count * field->value_bytes, begin, end))
            return false;
    }
    return true;
}

/* Two versions of a message, and the first step that is theirs. */
struct versions {
    const struct schema_message *from, *to;
    uint32_t first;
};

/* One with the copy before it, if both move by the same distance and only holes are between them. */
static void add_copy(struct schema_conversion *c, const struct versions *v, uint32_t from,
                     uint32_t to, uint32_t bytes) {
    if (c->count > v->first) {
        struct step *last = &c->steps[c->count - 1];
        uint32_t from_end = last->from + last->bytes, to_end = last->to + last->bytes;
        if (last->kind == STEP_COPY && from - last->from == to - last->to && from >= from_end &&
            is_hole(v->from, from_end, from) && is_hole(v->to, to_end, to)) {
            last->bytes = to + bytes - last->to;
            return;
        }
    }
    struct step *step = add(c, STEP_COPY);
    if (step == NULL)
        return;
    step->from = from;
    step->to = to;
    step->bytes = bytes;
}

/* Whether `to` has something, at any depth, that `from` cannot say. */
static bool knows_less(const struct schema_message *from, const struct schema_message *to) {
    for (uint32_t i = 0; to != NULL && i < to->field_count; i++) {
        const struct schema_field *f = join_find(from, to->fields[i].number);
        if (f == NULL ||
            (f->has_offset == SCHEMA_NOWHERE && to->fields[i].has_offset != SCHEMA_NOWHERE) ||
            (f->element != NULL &&
             (schema_value_traits(f, &to->fields[i]) & SCHEMA_VALUE_PARTIAL)) ||
            /* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
            (f->kind == SCHEMA_MESSAGE && knows_less(f->message, to->fields[i].message)))
            return true;
    }
    return false;
}

static void add_message(struct schema_conversion *c, const struct schema_message *from,
                        const struct schema_message *to);

/* One value that does not lie alike in both; in a list: the first. */
static void add_value(struct schema_conversion *c, const struct schema_field *f,
                      const struct schema_field *t, bool in_list) {
    struct step *step = add(c, t->kind == SCHEMA_TEXT      ? STEP_TEXT
                               : t->kind == SCHEMA_BYTES   ? STEP_LIST
                               : t->kind == SCHEMA_MESSAGE ? STEP_MESSAGE
                                                           : STEP_INTEGER);
    if (step == NULL)
        return;
    uint32_t place = c->count - 1;
    step->from_field = f;
    step->to_field = t;
    step->from = in_list ? 0 : f->offset;
    step->to = in_list ? 0 : t->offset;
    step->bytes = min_of(f->value_bytes, t->value_bytes);
    step->rest_bytes = t->value_bytes - step->bytes;
    step->most = t->max_bytes;
    step->from_mark = f->kind == SCHEMA_BYTES ? f->length_offset : f->has_offset;
    step->to_mark = t->kind == SCHEMA_BYTES ? t->length_offset : t->has_offset;
    if (t->kind != SCHEMA_MESSAGE)
        return;
    step->bytes = t->value_bytes;
    add_message(c, f->message, t->message); /* NOLINT(misc-no-recursion): SCHEMA_DEPTH_MAX */
    if (!c->failed)
        c->steps[place].inner = c->count - place - 1;
}

static void add_list(struct schema_conversion *c, const struct schema_field *f,
                     const struct schema_field *t) {
    bool alike = join_alike(f, t);
    struct step *step = add(c, alike ? STEP_LIST : STEP_EACH);
    if (step == NULL)
        return;
    uint32_t place = c->count - 1;
    *step = (struct step){.kind = step->kind,
                          .from = f->offset,
                          .to = t->offset,
                          .bytes = min_of(f->max_count, t->max_count) * t->value_bytes,
                          .from_mark = f->count_offset,
                          .to_mark = t->count_offset,
                          .most = t->max_count,
                          .from_bytes = f->value_bytes,
                          .to_bytes = t->value_bytes,
                          .knows_less = knows_less(f->message, t->message),
                          .from_field = f,
                          .to_field = t};
    step->rest_bytes = t->max_count * t->value_bytes - step->bytes;
    if (alike)
        return;
    add_value(c, f, t, true); /* NOLINT(misc-no-recursion): SCHEMA_DEPTH_MAX */
    if (!c->failed)
        c->steps[place].inner = c->count - place - 1;
}

/* At least one of the fields is a slot. */
static void add_slot(struct schema_conversion *c, const struct versions *v,
                     const struct schema_field *f, const struct schema_field *t) {
    bool gives = schema_is_slot(f);
    struct step *step = add(c, !gives ? STEP_TAKE : schema_is_slot(t) ? STEP_SLOT : STEP_GIVE);
    if (step == NULL)
        return;
    step->from_field = f;
    step->to_field = t;
    step->value = gives ? (struct schema_value){v->to, t, f, schema_value_traits(t, f)}
                        : (struct schema_value){v->from, f, t, schema_value_traits(f, t)};
}

static void add_field(struct schema_conversion *c, const struct versions *v,
                      const struct schema_field *f, const struct schema_field *t) {
    if (!join_compatible(f, t))
        return; /* the number was pruned, and is another field now */
    bool alike = join_alike(f, t) && f->max_count == t->max_count;
    bool from_has = f->has_offset != SCHEMA_NOWHERE, has = t->has_offset != SCHEMA_NOWHERE;
    if (has && from_has && (alike || t->kind != SCHEMA_MESSAGE))
        add_copy(c, v, f->has_offset, t->has_offset, sizeof(bool));
    if (alike && t->count_offset != SCHEMA_NOWHERE)
        add_copy(c, v, f->count_offset, t->count_offset, sizeof(uint32_t));
    if (alike && t->length_offset != SCHEMA_NOWHERE)
        add_copy(c, v, f->length_offset, t->length_offset, sizeof(uint32_t));
    if (alike)
        add_copy(c, v, f->offset, t->offset,
                 (t->max_count > 0 ? t->max_count : 1) * t->value_bytes);
    else if (schema_is_slot(f) || schema_is_slot(t))
        add_slot(c, v, f, t);
    else if (t->max_count > 0)
        add_list(c, f, t); /* NOLINT(misc-no-recursion): SCHEMA_DEPTH_MAX */
    else
        add_value(c, f, t, false); /* NOLINT(misc-no-recursion) */
    struct step *said = has && !from_has ? add(c, STEP_SAID) : NULL;
    if (said == NULL)
        return;
    said->from = f->kind == SCHEMA_BYTES ? f->length_offset : f->offset;
    said->bytes = f->kind == SCHEMA_BYTES ? sizeof(uint32_t) : f->value_bytes;
    said->to_mark = t->has_offset;
    if (f->kind == SCHEMA_SPAN) { /* its length */
        said->from += schema_is_slot(f) ? 0 : (uint32_t)offsetof(struct schema_span, count);
        said->bytes = sizeof(uint32_t);
    }
}

static void add_message(struct schema_conversion *c, const struct schema_message *from,
                        const struct schema_message *to) {
    const struct versions v = {from, to, c->count};
    for (uint32_t i = 0; i < to->field_count; i++) {
        const struct schema_field *t = &to->fields[i], *f = join_find(from, t->number);
        if (f != NULL)
            add_field(c, &v, f, t); /* NOLINT(misc-no-recursion): SCHEMA_DEPTH_MAX */
    }
}

/* Tables: the key by itself, so that it can be converted alone, and the number of the last change. */
static void add_table(struct schema_conversion *c, const struct schema_table *from,
                      const struct schema_table *to) {
    struct versions v = {from->message, to->message, 0};
    for (uint32_t i = 0; i < to->message->field_count; i++) {
        const struct schema_field *t = &to->message->fields[i];
        const struct schema_field *f = join_find(from->message, t->number);
        if (i == to->key_count)
            v.first = c->key_count = c->count;
        if (f != NULL)
            add_field(c, &v, f, t);
    }
    if (to->message->field_count == to->key_count)
        v.first = c->key_count = c->count;
    add_copy(c, &v, from->message->change_offset, to->message->change_offset, sizeof(uint64_t));
}

struct schema_conversion *schema_conversion_open(const struct schema_table *from,
                                                 const struct schema_table *to) {
    struct schema_conversion *c = calloc(1, sizeof *c);
    if (c == NULL)
        return NULL;
    c->to_bytes = to->message->bytes;
    c->to_key_bytes = to->key_bytes;
    add_table(c, from, to);
    if (!c->failed)
        return c;
    schema_conversion_close(c);
    return NULL;
}

struct schema_conversion *schema_conversion_open_message(const struct schema_message *from,
                                                         const struct schema_message *to) {
    struct schema_conversion *c = calloc(1, sizeof *c);
    if (c == NULL)
        return NULL;
    c->to_bytes = to->bytes;
    add_message(c, from, to);
    if (!c->failed)
        return c;
    schema_conversion_close(c);
    return NULL;
}

void schema_conversion_close(struct schema_conversion *conversion) {
    if (conversion != NULL)
        free(conversion->steps);
    free(conversion);
}

bool schema_conversion_resizes(const struct schema_conversion *conversion) {
    for (uint32_t i = 0; i < conversion->count; i++) {
        enum step_kind kind = conversion->steps[i].kind;
        const struct schema_value *value = &conversion->steps[i].value;
        if ((kind == STEP_GIVE || kind == STEP_TAKE) &&
            value->stored->value_bytes == SCHEMA_SLOT_BYTES &&
            (value->traits & (SCHEMA_VALUE_NARROW | SCHEMA_VALUE_BOUNDED)) == 0)
            continue;
        if (kind != STEP_COPY && kind != STEP_MESSAGE && kind != STEP_SAID)
            return true;
    }
    return false;
}

void schema_conversion_spill(struct schema_conversion *conversion, bool spills) {
    for (struct step *step = conversion->steps; step < conversion->steps + conversion->count;
         step++)
        step->spills = spills && step->kind == STEP_TAKE && step->value.code->kind == SCHEMA_SPAN;
}

/* ---- rows ---- */

static uint64_t load(enum schema_kind kind, const uint8_t *at) {
    uint32_t half;
    uint64_t value;
    if (kind == SCHEMA_BOOL)
        return *at;
    if (kind == SCHEMA_INT64 || kind == SCHEMA_UINT64) {
        memcpy(&value, at, sizeof value);
        return value;
    }
    memcpy(&half, at, sizeof half);
    return kind == SCHEMA_UINT32 ? half : (uint64_t)(int64_t)(int32_t)half;
}

/* False: it has no room for this number. */
static bool put_integer(enum schema_kind from_kind, const uint8_t *from, enum schema_kind to_kind,
                        uint8_t *to, uint32_t to_bytes) {
    uint64_t value = load(from_kind, from);
    memcpy(to, &value, to_bytes);
    if (to_kind == SCHEMA_BOOL && value > 1)
        return false;
    return load(to_kind, to) == value; /* no uint64 becomes signed: join_kinds */
}

static bool put_text(const struct step *step, const uint8_t *from, uint8_t *to) {
    if (step->rest_bytes == 0 && from[step->from + step->most] != 0)
        return false;
    memcpy(to + step->to, from + step->from, step->bytes);
    memset(to + step->to + step->bytes, 0, step->rest_bytes);
    return true;
}

/* The count, if there is room for so many. */
static bool put_count(const struct step *step, const uint8_t *from, uint8_t *to,
                      uint32_t *ret_count) {
    memcpy(ret_count, from + step->from_mark, sizeof *ret_count);
    memcpy(to + step->to_mark, ret_count, sizeof *ret_count);
    return *ret_count <= step->most;
}

/* ---- slots ---- */

static bool put_slot(const struct schema_field *field, uint8_t *to, struct schema_slot slot) {
    if (slot.flags == 0 && slot.length_bytes > schema_slot_room_bytes(field))
        return false;
    schema_slot_write(field, to + field->offset, slot);
    return true;
}

static bool is_absent(const struct schema_field *field, const uint8_t *whole) {
    return field->has_offset != SCHEMA_NOWHERE && whole[field->has_offset] == 0;
}

/* A bounded string ends at its first zero, so it cannot hold one. */
static bool give_bounded(const struct schema_field *field, struct schema_slot slot, uint8_t *to,
                         const struct schema_values *values) {
    uint8_t *at = to + field->offset;
    if (slot.length_bytes > field->max_bytes ||
        (slot.bytes == NULL && (values == NULL || values->read == NULL)))
        return false;
    memset(at, 0, field->value_bytes);
    if (slot.bytes != NULL)
        memcpy(at, slot.bytes, slot.length_bytes);
    else
        values->read(values->user, slot, at);
    if (field->kind == SCHEMA_TEXT)
        return memchr(at, 0, slot.length_bytes) == NULL;
    memcpy(to + field->length_offset, &slot.length_bytes, sizeof slot.length_bytes);
    return true;
}

static bool give_value(const struct schema_value *value, const uint8_t *from, uint8_t *to,
                       const struct schema_values *values) {
    const struct schema_slot slot = schema_slot_read(from + value->stored->offset);
    struct schema_span span = {0};
    if (value->code->kind != SCHEMA_SPAN)
        return give_bounded(value->code, slot, to, values);
    if (!is_absent(value->stored, from) &&
        (values == NULL || !values->give(values->user, value, slot, &span)))
        return false;
    memcpy(to + value->code->offset, &span, sizeof span);
    return true;
}

static bool take_value(const struct schema_value *value, const uint8_t *from, uint8_t *to,
                       const struct schema_values *values) {
    const struct schema_field *field = value->code;
    struct schema_slot slot = {.bytes = from + field->offset};
    if (is_absent(field, from))
        return put_slot(value->stored, to, slot);
    if (values != NULL) {
        values->take(values->user, value, from, to + value->stored->offset);
        return true;
    }
    if (field->kind == SCHEMA_SPAN)
        return false;
    slot.length_bytes = field->kind == SCHEMA_TEXT
                            ? (uint32_t)strnlen((const char *)slot.bytes, field->max_bytes)
                            : bytes_length(field, from);
    return put_slot(value->stored, to, slot);
}

static bool take_value_narrow(const struct schema_value *value, const uint8_t *from, uint8_t *to,
                              const struct schema_values *values) {
    struct schema_field field = *value->stored;
    struct schema_value narrow = *value;
    field.value_bytes = SCHEMA_SLOT_BYTES;
    narrow.stored = &field;
    const bool taken = take_value(&narrow, from, to, values);
    const struct schema_slot slot = schema_slot_read(to + field.offset);
    if (slot.flags != 0 || slot.length_bytes <= SCHEMA_SLOT_INLINE_BYTES) /* else it is unchanged */
        memset(to + field.offset + SCHEMA_SLOT_BYTES, 0,
               value->stored->value_bytes - SCHEMA_SLOT_BYTES);
    return taken;
}

__attribute__((noinline)) static bool put_value(const struct step *step, const uint8_t *from,
                                                uint8_t *to, const struct schema_values *values) {
    if (step->kind == STEP_SLOT)
        return put_slot(step->to_field, to, schema_slot_read(from + step->from_field->offset));
    if (step->spills)
        return take_value_narrow(&step->value, from, to, values);
    return (step->kind == STEP_GIVE ? give_value : take_value)(&step->value, from, to, values);
}

/* ---- messages and lists ---- */

static const struct schema_field *run(const struct step *step, uint32_t count, const uint8_t *from,
                                      uint8_t *to, bool over, const struct schema_values *values);

static bool is_zero(const uint8_t *at, size_t length_bytes) {
    return length_bytes == 0 || (*at == 0 && memcmp(at, at + 1, length_bytes - 1) == 0);
}

static bool is_set(const struct schema_field *field, const uint8_t *whole) {
    return (field->has_offset != SCHEMA_NOWHERE && whole[field->has_offset] != 0) ||
           (field->count_offset != SCHEMA_NOWHERE &&
            !is_zero(whole + field->count_offset, sizeof(uint32_t))) ||
           (field->length_offset != SCHEMA_NOWHERE && bytes_length(field, whole) != 0) ||
           !is_zero(whole + field->offset, field->value_bytes);
}

/* Whether the stored value at `at` may hold one that the active version sees, and `code` does not. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
static bool has_newer_values(const struct schema_field *code, const struct schema_field *stored,
                             const uint8_t *at) {
    if (stored->kind != SCHEMA_MESSAGE)
        return stored->element != NULL && (schema_value_traits(code, stored) & SCHEMA_VALUE_OLDER);

    for (uint32_t i = 0; i < stored->message->field_count; i++) {
        const struct schema_field *theirs = &stored->message->fields[i];
        const struct schema_field *ours = join_find(code->message, theirs->number);
        if (schema_is_hidden(theirs) || !is_set(theirs, at))
            continue;

        for (size_t e = 0; e == 0 || e < theirs->max_count; e++)
            if (ours == NULL ||
                has_newer_values(ours, theirs, at + theirs->offset + e * theirs->value_bytes))
                return true;
    }
    return false;
}

/* The elements that a bounded list had before a save. */
struct elements {
    uint8_t bytes[ELEMENT_MAX_BYTES];
    uint8_t taken[ELEMENT_MAX_BYTES / 8]; /* a bit for each */
    uint32_t count, taken_count;
    uint32_t next; /* where the next search starts */
};

/* Puts the stored element `index` at `to`. Returns whether `from` is that element, as far as it knows. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
static bool try_element(const struct step *step, const struct elements *before, uint32_t index,
                        const uint8_t *from, uint8_t *to, const struct schema_values *values) {
    const uint8_t *stored = before->bytes + (size_t)index * step->to_bytes;
    memcpy(to, stored, step->to_bytes);
    return run(step + 1, step->inner, from, to, true, values) == NULL &&
           memcmp(stored, to, step->to_bytes) == 0;
}

/* Searches for the stored element that `from` is. One with slots cannot move, because blobs do not. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
static bool take_element(const struct step *step, struct elements *before, const uint8_t *from,
                         uint8_t *to, const struct schema_values *values) {
    const bool moves =
        values != NULL && values->matches_elements && !step->to_field->message->spans;
    const uint32_t first = before->next++;
    for (uint32_t i = 0; i < (moves ? before->count : 1); i++) {
        const uint32_t index = moves ? (first + i) % before->count : first;
        if ((before->taken[index / 8] >> index % 8 & 1) ||
            !try_element(step, before, index, from, to, values))
            continue;
        before->taken[index / 8] |= (uint8_t)(1 << index % 8);
        before->taken_count += index < before->count;
        before->next = index + 1;
        return true;
    }
    return false;
}

/* Whether an element with newer values has left its position in the list at `after`. A changed element may look
 * like another, so a match at another position proves nothing. */
static bool displaces_newer_values(const struct step *step, const struct elements *before,
                                   const uint8_t *after) {
    for (size_t at = 0; at < (size_t)before->count * step->to_bytes; at += step->to_bytes)
        if (memcmp(before->bytes + at, after + at, step->to_bytes) != 0 &&
            has_newer_values(step->from_field, step->to_field, before->bytes + at))
            return true;
    return false;
}

/* An element that is as `from` knows it keeps the rest; one that is not gets defaults. */
/* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
__attribute__((noinline)) static const struct schema_field *
merge_each(const struct step *step, const uint8_t *from, uint8_t *to,
           const struct schema_values *values) {
    struct elements before;
    uint32_t count;
    before.taken_count = before.next = 0;
    memcpy(&before.count, to + step->to_mark, sizeof before.count);
    memcpy(before.bytes, to + step->to, (size_t)step->most * step->to_bytes);
    memset(before.taken, 0, sizeof before.taken);
    if (!put_count(step, from, to, &count))
        return step->to_field;

    memset(to + step->to, 0, (size_t)step->most * step->to_bytes);
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t *written = from + step->from + (size_t)i * step->from_bytes;
        uint8_t *element = to + step->to + (size_t)i * step->to_bytes;
        if (take_element(step, &before, written, element, values))
            continue;
        memset(element, 0, step->to_bytes);
        const struct schema_field *wrong =
            run(step + 1, step->inner, written, element, false, values);
        if (wrong != NULL)
            return wrong;
    }
    const bool replaces = before.taken_count < min_of(count, before.count);
    return replaces && values != NULL && values->matches_elements &&
                   displaces_newer_values(step, &before, to + step->to)
               ? step->to_field
               : NULL;
}

static const struct schema_field *put_each(const struct step *step, const uint8_t *from,
                                           uint8_t *to, bool over,
                                           const struct schema_values *values) {
    uint32_t count;
    if (over && step->knows_less)
        return merge_each(step, from, to, values); /* NOLINT(misc-no-recursion) */
    if (!put_count(step, from, to, &count))
        return step->to_field;
    for (uint32_t i = 0; i < count; i++) {
        const struct schema_field *wrong = /* NOLINTNEXTLINE(misc-no-recursion) */
            run(step + 1, step->inner, from + step->from + (size_t)i * step->from_bytes,
                to + step->to + (size_t)i * step->to_bytes, false, values);
        if (wrong != NULL)
            return wrong;
    }
    memset(to + step->to + (size_t)count * step->to_bytes, 0,
           (size_t)(step->most - count) * step->to_bytes);
    return NULL;
}

static const struct schema_field *put_message(const struct step *step, const uint8_t *from,
                                              uint8_t *to, bool over,
                                              const struct schema_values *values) {
    if (step->from_mark != SCHEMA_NOWHERE) { /* not in a list */
        to[step->to_mark] = from[step->from_mark];
        if (from[step->from_mark] == 0) {
            memset(to + step->to, 0, step->bytes);
            return NULL;
        }
    }
    /* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
    return run(step + 1, step->inner, from + step->from, to + step->to, over, values);
}

static void put_said(const struct step *step, const uint8_t *from, uint8_t *to) {
    for (uint32_t i = 0; i < step->bytes; i++)
        if (from[step->from + i] != 0)
            to[step->to_mark] = 1;
}

static const struct schema_field *run(const struct step *step, uint32_t count, const uint8_t *from,
                                      uint8_t *to, bool over, const struct schema_values *values) {
    const struct schema_field *wrong = NULL;
    uint32_t length;
    for (const struct step *end = step + count; step < end; step += 1 + step->inner) {
        switch (step->kind) {
        case STEP_COPY: memcpy(to + step->to, from + step->from, step->bytes); continue;
        case STEP_INTEGER:
            if (!put_integer(step->from_field->kind, from + step->from, step->to_field->kind,
                             to + step->to, step->to_field->value_bytes))
                wrong = step->to_field;
            break;
        case STEP_TEXT:
            if (!put_text(step, from, to))
                wrong = step->to_field;
            break;
        case STEP_LIST:
            if (!put_count(step, from, to, &length))
                wrong = step->to_field;
            memcpy(to + step->to, from + step->from, step->bytes);
            memset(to + step->to + step->bytes, 0, step->rest_bytes);
            break;
        case STEP_EACH: wrong = put_each(step, from, to, over, values); break;       /* NOLINT */
        case STEP_MESSAGE: wrong = put_message(step, from, to, over, values); break; /* NOLINT */
        case STEP_SLOT:
        case STEP_GIVE:
        case STEP_TAKE:
            if (!put_value(step, from, to, values))
                wrong = step->to_field;
            break;
        case STEP_SAID: put_said(step, from, to); break;
        }
        if (wrong != NULL)
            return wrong;
    }
    return NULL;
}

const struct schema_field *schema_convert(const struct schema_conversion *conversion,
                                          const void *from, void *ret_to) {
    memset(ret_to, 0, conversion->to_bytes);
    return run(conversion->steps, conversion->count, from, ret_to, false, NULL);
}

const struct schema_field *schema_convert_key(const struct schema_conversion *conversion,
                                              const void *from, void *ret_to) {
    memset(ret_to, 0, conversion->to_key_bytes);
    return run(conversion->steps, conversion->key_count, from, ret_to, false, NULL);
}

const struct schema_field *schema_convert_values(const struct schema_conversion *conversion,
                                                 const void *from, void *ret_to,
                                                 const struct schema_values *values) {
    memset(ret_to, 0, conversion->to_bytes);
    return run(conversion->steps, conversion->count, from, ret_to, false, values);
}

const struct schema_field *schema_convert_values_over(const struct schema_conversion *conversion,
                                                      const void *from, void *to,
                                                      const struct schema_values *values) {
    return run(conversion->steps, conversion->count, from, to, true, values);
}
