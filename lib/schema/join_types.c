/* The stored types of the values in slots: lists, maps and recursive messages.
 *
 * Such a value is protobuf that each version writes with its own types, and no deployment rewrites it.
 * So a stored type keeps every field that it ever had, even through a prune, and a field never changes
 * its wire encoding. Stored types have no bounds. They are top-level messages that follow the tables,
 * one for each pair of a stored type and a type of the next version. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "schema/join.h"

#define LABEL_OPTIONAL 1
#define LABEL_REPEATED 3

struct join_type {
    struct join_type *next;
    struct join_pair pair;
    bool is_entry;
    char *name; /* in full, with a leading dot */
    Schema__Message *message;
};

static const struct schema_field *element_of(const struct schema_field *field) {
    return field->element != NULL ? field->element : field;
}

/* Returns the name of the type that joins two messages. join_types fills it in. */
static char *type_name(struct joining *j, struct join_pair pair, bool is_entry) {
    struct join_type **link = &j->types;
    for (; *link != NULL; link = &(*link)->next)
        if ((*link)->pair.stored == pair.stored && (*link)->pair.next == pair.next &&
            (*link)->is_entry == is_entry)
            return (*link)->name;
    if (j->type_count == SCHEMA_DECLARED_MAX)
        JOIN_REFUSE(j, ROWS, "the lists and maps of %s would need more than %d message types",
                    pair.table, SCHEMA_DECLARED_MAX);
    size_t room_bytes = strlen(j->next->name) + 16;
    struct join_type *type = *link = build_keep(&j->build, 1, sizeof *type);
    *type = (struct join_type){
        .pair = pair, .is_entry = is_entry, .name = build_keep(&j->build, 1, room_bytes)};
    snprintf(type->name, room_bytes, ".%s.#%u", j->next->name, ++j->type_count);
    return type->name;
}

/* The type's number in protobuf's descriptors. */
static int32_t wire_type(enum schema_kind kind, enum schema_coding coding) {
    static const int32_t ZIGZAG[] = {[SCHEMA_INT32] = 17, [SCHEMA_INT64] = 18};
    static const int32_t FIXED[] = {
        [SCHEMA_INT32] = 15, [SCHEMA_UINT32] = 7, [SCHEMA_INT64] = 16, [SCHEMA_UINT64] = 6};
    if (kind > SCHEMA_UINT64 || coding == SCHEMA_VARINT)
        return join_type_number(kind);
    return coding == SCHEMA_ZIGZAG ? ZIGZAG[kind] : FIXED[kind];
}

void join_value_type(struct joining *j, const char *table, const struct schema_field *stored,
                     const struct schema_field *next, Schema__Field *to) {
    const struct schema_field *one = next != NULL ? next : stored;
    const struct schema_field *other = stored != NULL ? stored : next;
    assert(one != NULL && other != NULL);
    const struct schema_field *a = element_of(one), *b = element_of(other);
    enum schema_kind kind;
    if (!join_kinds(join_value_kind(a), join_value_kind(b), &kind) ||
        join_is_repeated(one) != join_is_repeated(other) ||
        (one->span == SCHEMA_SPAN_MAP) != (other->span == SCHEMA_SPAN_MAP) ||
        a->coding != b->coding || (a->coding == SCHEMA_FIXED && a->kind != b->kind))
        JOIN_REFUSE(j, NUMBER,
                    "%s: the number %u of %s was stored with another type or encoding, and lists, "
                    "maps and recursive messages keep such values even after a prune: give it a "
                    "number that was not used",
                    table, one->number, one->name);
    to->has_label = true;
    to->label = join_is_repeated(one) ? LABEL_REPEATED : LABEL_OPTIONAL;
    to->type = wire_type(kind, a->coding);
    if (kind != SCHEMA_MESSAGE)
        return;
    const struct join_pair held = {.stored = stored != NULL ? b->message : NULL,
                                   .next = next != NULL ? a->message : NULL,
                                   .table = table};
    to->type_name = type_name(j, held, one->span == SCHEMA_SPAN_MAP);
}

static void add_field(struct joining *j, const struct join_type *type, uint32_t number) {
    const struct schema_field *stored = join_find(type->pair.stored, number);
    const struct schema_field *next = join_find(type->pair.next, number);
    Schema__Field *field = join_new_field(j, &type->pair, stored, next);
    join_value_type(j, type->pair.table, stored, next, field);
    type->message->field[type->message->n_field++] = field;
}

/* Fields are in the order of their numbers, so the same types give the same bytes. */
static void fill_type(struct joining *j, struct join_type *type) {
    const struct schema_message *stored = type->pair.stored, *next = type->pair.next;
    uint32_t stored_count = stored != NULL ? stored->field_count : 0;
    uint32_t next_count = next != NULL ? next->field_count : 0;
    Schema__Message *message = type->message = build_keep(&j->build, 1, sizeof *message);
    schema__message__init(message);
    message->name = strrchr(type->name, '.') + 1;
    message->field = build_keep(&j->build, (size_t)stored_count + next_count, sizeof(void *));
    for (uint32_t s = 0, n = 0; s < stored_count || n < next_count;) {
        uint64_t one = s < stored_count ? stored->fields[stored->by_number[s]].number : UINT64_MAX;
        uint64_t other = n < next_count ? next->fields[next->by_number[n]].number : UINT64_MAX;
        add_field(j, type, (uint32_t)(one < other ? one : other));
        s += one <= other;
        n += other <= one;
    }
    if (!type->is_entry)
        return;
    message->options = build_keep(&j->build, 1, sizeof *message->options);
    schema__message_options__init(message->options);
    message->options->has_map_entry = message->options->map_entry = true;
}

void join_types(struct joining *j, Schema__File *file) {
    size_t field_count = 0;
    for (struct join_type *type = j->types; type != NULL; type = type->next) {
        fill_type(j, type); /* which may append more */
        field_count += type->message->n_field;
        if (field_count > SCHEMA_FIELDS_MAX)
            JOIN_REFUSE(j, ROWS, "the lists and maps of %s would need more than %d fields",
                        type->pair.table, SCHEMA_FIELDS_MAX);
    }
    Schema__Message **all =
        build_keep(&j->build, file->n_message_type + j->type_count, sizeof(void *));
    memcpy(all, file->message_type, file->n_message_type * sizeof(void *));
    file->message_type = all;
    for (const struct join_type *type = j->types; type != NULL; type = type->next)
        all[file->n_message_type++] = type->message;
}
