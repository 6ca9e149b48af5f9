/* join: merges two versions of a message into one with the fields of both, for stored schemas. */
#ifndef MAROON_SCHEMA_JOIN_H
#define MAROON_SCHEMA_JOIN_H

#include "schema/build/build.h"

struct join_type; /* join_types.c */

struct joining {
    struct build build; /* for allocation and errors */
    const struct schema *stored, *next;
    bool prune;            /* what only the stored version has is left out */
    const bool *narrowing; /* NULL, or for each table of `next`: it gets that table's widths */
    const struct schema *const *keeping; /* older versions whose indexes stay */
    uint32_t keeping_count;
    bool indexes_slots;        /* an indexed field may be unbounded in another version */
    const char *crowded_table; /* set before a refusal for too many indexes */
    char *refused_field;       /* schema_stored.refused_field */
    struct join_type *types;
    uint32_t type_count;
};

#define JOIN_REFUSE(j, why, format, ...)               \
    ((j)->build.error->refusal = SCHEMA_REFUSAL_##why, \
     build_fail(&(j)->build, NULL, 0, -1, format, ##__VA_ARGS__))

/* Two versions of a message; either may be NULL. */
struct join_pair {
    const struct schema_message *stored, *next;
    const char *table; /* the containing table, for messages */
    /* The stored message also if `stored` is NULL because a prune narrows the table. */
    const struct schema_message *history;
};

/* As JOIN_REFUSE, and records the field. */
#define JOIN_REFUSE_FIELD(j, why, table, field, format, ...)                                    \
    (snprintf((j)->refused_field, sizeof(struct schema_stored){0}.refused_field, "%.70s.%.70s", \
              table, (field)->name),                                                            \
     JOIN_REFUSE(j, why, "%s " format, (j)->refused_field, ##__VA_ARGS__))

/* `name` is fully qualified, with a leading dot. */
Schema__Message *join_messages(struct joining *j, struct join_pair pair, char *name);

/* Returns the field's name in a joined message. */
char *join_field_name(const Schema__Message *message, const struct schema_field *field);

/* The narrowest kind that holds the values of both. False: none does. */
bool join_kinds(enum schema_kind a, enum schema_kind b, enum schema_kind *ret_kind);

/* Returns the field with this number, or NULL. `message` may be NULL. */
const struct schema_field *join_find(const struct schema_message *message, uint32_t number);

/* Whether both fields represent a value by the same bytes. */
bool join_alike(const struct schema_field *a, const struct schema_field *b);

/* "a string", "a list" */
const char *join_kind_name(const struct schema_field *field);

/* The field's kind, with that of a bounded string, bytes or message in place of SCHEMA_SPAN. */
enum schema_kind join_value_kind(const struct schema_field *field);

static inline bool join_is_repeated(const struct schema_field *field) {
    return field->max_count > 0 || field->span == SCHEMA_SPAN_LIST ||
           field->span == SCHEMA_SPAN_MAP;
}

/* Whether one field of a row can hold the values of both. */
bool join_compatible(const struct schema_field *a, const struct schema_field *b);

/* The number of a type in protobuf's descriptors. */
int32_t join_type_number(enum schema_kind kind);

/* A field with its name, number, presence and oneof, but no type yet. `s` or `n` may be NULL. */
Schema__Field *join_new_field(struct joining *j, const struct join_pair *pair,
                              const struct schema_field *s, const struct schema_field *n);

/* ---- join_types.c ---- */

/* Sets the label and type of a slot's field, or of a field within its value. Either may be NULL. */
void join_value_type(struct joining *j, const char *table, const struct schema_field *stored,
                     const struct schema_field *next, Schema__Field *to);

/* After the tables: appends the message types that their slots refer to. */
void join_types(struct joining *j, Schema__File *file);

#endif
