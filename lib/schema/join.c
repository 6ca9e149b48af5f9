/* Two versions of a message as one. */
#include "schema/join.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "proto/minmax.h"
#include "schema/slots.h"

/* ---- kinds ---- */

static enum schema_kind plain(enum schema_kind kind) {
    return kind == SCHEMA_ENUM ? SCHEMA_INT32 : kind; /* values that have no name here are kept */
}

bool join_kinds(enum schema_kind a, enum schema_kind b, enum schema_kind *ret_kind) {
    a = plain(a);
    b = plain(b);
    if (a > b) {
        enum schema_kind other = a;
        a = b;
        b = other;
    }
    *ret_kind = b;
    if (a == b)
        return true;
    if (b >= SCHEMA_TEXT)
        return false;
    if (a == SCHEMA_INT32 && b == SCHEMA_UINT32)
        *ret_kind = SCHEMA_INT64;
    return a == SCHEMA_BOOL || a == SCHEMA_UINT32 || b != SCHEMA_UINT64;
}

const char *join_kind_name(const struct schema_field *field) {
    static const char *const NAMES[] = {
        [SCHEMA_BOOL] = "a bool",   [SCHEMA_INT32] = "an int32", [SCHEMA_UINT32] = "a uint32",
        [SCHEMA_ENUM] = "an enum",  [SCHEMA_INT64] = "an int64", [SCHEMA_UINT64] = "a uint64",
        [SCHEMA_TEXT] = "a string", [SCHEMA_BYTES] = "bytes",    [SCHEMA_MESSAGE] = "a message",
        [SCHEMA_FLOAT] = "a float", [SCHEMA_DOUBLE] = "a double"};
    if (field->span == SCHEMA_SPAN_MAP)
        return "a map";
    return join_is_repeated(field) ? "a list" : NAMES[join_value_kind(field)];
}

enum schema_kind join_value_kind(const struct schema_field *field) {
    switch (field->span) {
    case SCHEMA_SPAN_TEXT: return SCHEMA_TEXT;
    case SCHEMA_SPAN_BYTES: return SCHEMA_BYTES;
    case SCHEMA_SPAN_MESSAGE: return SCHEMA_MESSAGE;
    case SCHEMA_SPAN_NONE:
    case SCHEMA_SPAN_LIST:
    case SCHEMA_SPAN_MAP: break;
    }
    return field->kind;
}

bool join_compatible(const struct schema_field *a, const struct schema_field *b) {
    enum schema_kind kind;
    if (a->element != NULL || b->element != NULL)
        return a->span == b->span;
    return join_kinds(join_value_kind(a), join_value_kind(b), &kind) &&
           !a->max_count == !b->max_count;
}

int32_t join_type_number(enum schema_kind kind) {
    static const int32_t TYPES[] = {[SCHEMA_BOOL] = 8,  [SCHEMA_INT32] = 5,  [SCHEMA_UINT32] = 13,
                                    [SCHEMA_ENUM] = 5,  [SCHEMA_INT64] = 3,  [SCHEMA_UINT64] = 4,
                                    [SCHEMA_TEXT] = 9,  [SCHEMA_BYTES] = 12, [SCHEMA_MESSAGE] = 11,
                                    [SCHEMA_FLOAT] = 2, [SCHEMA_DOUBLE] = 1};
    return TYPES[kind];
}

/* ---- fields ---- */

static char *numbered(struct joining *j, const char *before, const char *between, uint32_t number) {
    size_t room_bytes = strlen(before) + 16;
    char *text = build_keep(&j->build, 1, room_bytes);
    snprintf(text, room_bytes, "%s%s%u", before, between, number);
    return text;
}

const struct schema_field *join_find(const struct schema_message *message, uint32_t number) {
    uint32_t from = 0, to = message != NULL ? message->field_count : 0;
    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        const struct schema_field *field = &message->fields[message->by_number[middle]];
        if (field->number == number)
            return field;
        if (field->number < number)
            from = middle + 1;
        else
            to = middle;
    }
    return NULL;
}

static bool is_optional(const struct schema_field *field) {
    return field->has_offset != SCHEMA_NOWHERE && join_value_kind(field) != SCHEMA_MESSAGE;
}

/* Whether each value of `next` lies in the stored message as that is. */
static bool covers(const struct schema_message *stored, const struct schema_message *next) {
    for (uint32_t i = 0; i < next->field_count; i++) {
        const struct schema_field *n = &next->fields[i], *s = join_find(stored, n->number);
        enum schema_kind kind;
        if (s != NULL && s->kind == SCHEMA_SPAN && is_optional(n) <= is_optional(s))
            continue;
        if (s == NULL || !join_kinds(s->kind, n->kind, &kind) || kind != plain(s->kind) ||
            n->max_bytes > s->max_bytes || n->max_count > s->max_count ||
            is_optional(n) > is_optional(s))
            return false;
        if (kind == SCHEMA_MESSAGE &&
            !covers(s->message, n->message)) /* NOLINT(misc-no-recursion) */
            return false;
    }
    return true;
}

static void set_options(struct joining *j, Schema__Field *to, uint32_t max_bytes,
                        uint32_t max_count) {
    enum { LABEL_OPTIONAL = 1, LABEL_REPEATED = 3 };
    to->has_label = true;
    to->label = max_count > 0 ? LABEL_REPEATED : LABEL_OPTIONAL;
    if (max_bytes == 0 && max_count == 0)
        return;
    to->options = build_keep(&j->build, 1, sizeof *to->options);
    schema__field_options__init(to->options);
    to->options->has_max_bytes = max_bytes > 0;
    to->options->max_bytes = max_bytes;
    to->options->has_max_count = max_count > 0;
    to->options->max_count = max_count;
}

/* ---- oneofs ---- */

/* Whether two fields are members of one oneof. */
static bool are_members(const struct schema_field *a, const struct schema_field *b) {
    return a->choice != 0 && a->choice == b->choice;
}

/* Rows may hold any combination of stored fields that are not in one oneof, so those cannot become one.
 * The reverse is refused as well, or the version before could not come back. */
static void check_oneof(struct joining *j, const struct join_pair *pair,
                        const struct schema_field *s, const struct schema_field *n) {
    bool same = !s->choice == !n->choice;
    for (uint32_t i = 0; same && n->choice != 0 && i < pair->next->field_count; i++) {
        const struct schema_field *other = &pair->next->fields[i];
        const struct schema_field *stored = join_find(pair->stored, other->number);
        same = stored == NULL || are_members(n, other) == are_members(s, stored);
    }
    if (!same)
        JOIN_REFUSE_FIELD(j, ONEOF, pair->table, n,
                          "is stored already, so it cannot join or leave a oneof: give it a number "
                          "that was not used");
}

/* Returns the stored oneof of a field that only the next version has: that of another member, or else
 * a new one. */
static uint32_t oneof_of_new(const struct join_pair *pair, const struct schema_field *n) {
    uint32_t last = 0, first_member = UINT32_MAX;
    for (uint32_t i = 0; i < pair->next->field_count; i++) {
        const struct schema_field *other = &pair->next->fields[i];
        if (!are_members(n, other))
            continue;
        const struct schema_field *stored = join_find(pair->stored, other->number);
        if (stored != NULL && stored->choice != 0)
            return stored->choice;
        first_member = first_member < i ? first_member : i;
    }
    for (uint32_t i = 0; pair->stored != NULL && i < pair->stored->field_count; i++)
        last = max_of(last, pair->stored->fields[i].choice);
    return last + 1 + first_member;
}

/* ---- one field ---- */

Schema__Field *join_new_field(struct joining *j, const struct join_pair *pair,
                              const struct schema_field *s, const struct schema_field *n) {
    const struct schema_field *one = n != NULL ? n : s, *other = s != NULL ? s : n;
    assert(one != NULL && other != NULL);
    Schema__Field *to = build_keep(&j->build, 1, sizeof *to);
    schema__field__init(to);
    to->name = (char *)one->name;
    if (n == NULL && strchr(s->name, '#') == NULL) /* no author's field is called so */
        to->name = numbered(j, s->name, "#", s->number);
    to->number = (int32_t)one->number;
    if (s != NULL && n != NULL)
        check_oneof(j, pair, s, n);
    to->has_oneof_index = one->choice != 0;
    if (to->has_oneof_index)
        to->oneof_index = (int32_t)((s != NULL ? s->choice : oneof_of_new(pair, n)) - 1);
    else
        to->has_proto3_optional = to->proto3_optional = is_optional(one) || is_optional(other);
    return to;
}

/* A field that is unbounded in some version. If its rows were stored with a bound, the slot has room for
 * their values. */
static void set_slot(struct joining *j, const struct join_pair *pair, const struct schema_field *s,
                     const struct schema_field *n, Schema__Field *to) {
    uint32_t *bytes = build_keep(&j->build, 1, sizeof *bytes);
    *bytes = SCHEMA_SLOT_BYTES;
    if (s != NULL && s->kind == SCHEMA_SPAN)
        *bytes = s->value_bytes;
    else if (s != NULL)
        *bytes = max_of(*bytes, (SCHEMA_SLOT_HEAD_BYTES + s->max_bytes + 7) / 8 * 8);
    join_value_type(j, pair->table, join_find(pair->history, (uint32_t)to->number), n, to);
    to->options = build_keep(&j->build, 1, sizeof *to->options);
    schema__field_options__init(to->options);
    to->options->base.n_unknown_fields = 1;
    to->options->base.unknown_fields =
        build_keep(&j->build, 1, sizeof(ProtobufCMessageUnknownField));
    to->options->base.unknown_fields[0] = (ProtobufCMessageUnknownField){
        OPTION_SLOT_BYTES, PROTOBUF_C_WIRE_TYPE_32BIT, sizeof *bytes, (uint8_t *)bytes};
}

/* A bounded list or a message lies in the row, and no move encodes it for a slot. */
static void check_same_place(struct joining *j, const char *table, const struct schema_field *one,
                             const struct schema_field *other) {
    if ((one->element == NULL) == (other->element == NULL))
        return;
    if (join_is_repeated(one) && join_is_repeated(other))
        JOIN_REFUSE_FIELD(j, LIST_BOUND, table, one,
                          "is a list with a bound in one version and without one in another: keep "
                          "its bounds as they are stored, or give it a number that was not used");
    if (!join_is_repeated(one) && !join_is_repeated(other) &&
        join_value_kind(one) == join_value_kind(other))
        JOIN_REFUSE_FIELD(j, LIST_BOUND, table, one,
                          "is a recursive message in one version and has a fixed size in another: "
                          "give it a number that was not used");
}

/* `s` or `n` may be NULL. Messages in it are declared in `outer`. */
static Schema__Field *join_fields(struct joining *j, const struct join_pair *pair,
                                  const struct schema_field *s, const struct schema_field *n) {
    const struct schema_field *one = n != NULL ? n : s, *other = s != NULL ? s : n;
    enum schema_kind kind;
    assert(one != NULL && other != NULL);
    check_same_place(j, pair->table, one, other);
    if (!join_compatible(one, other))
        JOIN_REFUSE(
            j, NUMBER, "%s.%s is %s, and its number %u was %s: give it a number that was not used",
            pair->table, one->name, join_kind_name(one), one->number, join_kind_name(other));
    Schema__Field *to = join_new_field(j, pair, s, n);
    if (one->kind == SCHEMA_SPAN || other->kind == SCHEMA_SPAN) {
        set_slot(j, pair, s, n, to);
        return to;
    }
    (void)join_kinds(one->kind, other->kind, &kind);
    to->type = join_type_number(kind);
    set_options(j, to, max_of(one->max_bytes, other->max_bytes),
                max_of(one->max_count, other->max_count));
    return to;
}

/* The message that the field `to` holds, declared in the message around it. */
static void join_held(struct joining *j, const struct join_pair *pair, Schema__Field *to,
                      Schema__Message *outer, const char *outer_name) {
    const struct schema_field *s = join_find(pair->stored, (uint32_t)to->number);
    const struct schema_field *n = join_find(pair->next, (uint32_t)to->number);
    const struct schema_field *h = join_find(pair->history, (uint32_t)to->number);
    struct join_pair held = {s != NULL ? s->message : NULL, n != NULL ? n->message : NULL,
                             pair->table, h != NULL ? h->message : NULL};
    to->type_name = numbered(j, outer_name, ".#", (uint32_t)to->number);
    Schema__Message *message = /* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
        join_messages(j, held, to->type_name);
    message->name = strrchr(to->type_name, '.') + 1;
    outer->nested_type[outer->n_nested_type++] = message;
}

/* In the order of the version that adds something, so that its rows need no conversion; what only
 * others have is behind that. */
Schema__Message *join_messages(struct joining *j, struct join_pair pair, char *name) {
    const struct schema_message *first = pair.next, *behind = pair.stored;
    if (first == NULL || (behind != NULL && !j->prune && covers(behind, first))) {
        first = pair.stored;
        behind = pair.next;
    }
    assert(first != NULL);
    size_t most = first->field_count + (behind != NULL ? behind->field_count : 0);
    Schema__Message *to = build_keep(&j->build, 1, sizeof *to);
    schema__message__init(to);
    to->field = build_keep(&j->build, most, sizeof(void *));
    to->nested_type = build_keep(&j->build, most, sizeof(void *));
    for (const struct schema_message *from = first; from != NULL;
         from = from == first ? behind : NULL)
        for (uint32_t i = 0; i < from->field_count; i++) {
            uint32_t number = from->fields[i].number;
            const struct schema_field *s = join_find(pair.stored, number);
            const struct schema_field *n = join_find(pair.next, number);
            if ((from == behind && join_find(first, number) != NULL) || (n == NULL && j->prune))
                continue;
            Schema__Field *field = to->field[to->n_field++] = join_fields(j, &pair, s, n);
            if (field->type == join_type_number(SCHEMA_MESSAGE) && field->type_name == NULL)
                join_held(j, &pair, field, to, name); /* NOLINT(misc-no-recursion) */
        }
    return to;
}

char *join_field_name(const Schema__Message *message, const struct schema_field *field) {
    for (size_t i = 0; i < message->n_field; i++)
        if (message->field[i]->number == (int32_t)field->number)
            return message->field[i]->name;
    return NULL;
}

bool join_alike(const struct schema_field *a, const struct schema_field *b) {
    return plain(a->kind) == plain(b->kind) && a->value_bytes == b->value_bytes &&
           a->span == b->span &&
           (a->kind != SCHEMA_MESSAGE || /* NOLINTNEXTLINE(misc-no-recursion): SCHEMA_DEPTH_MAX */
            schema_message_same(a->message, b->message));
}

bool schema_message_same(const struct schema_message *a, const struct schema_message *b) {
    if (a->field_count != b->field_count || a->bytes != b->bytes)
        return false;
    for (uint32_t i = 0; i < a->field_count; i++) {
        const struct schema_field *f = &a->fields[i], *g = &b->fields[i];
        if (f->number != g->number || f->offset != g->offset || f->max_count != g->max_count ||
            f->has_offset != g->has_offset || !join_alike(f, g)) /* NOLINT(misc-no-recursion) */
            return false;
    }
    return true;
}
