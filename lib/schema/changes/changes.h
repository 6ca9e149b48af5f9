/* changes: shared by the files that make a plan (plan.h).
 *
 * Errors: a failed allocation sets `failed`; the work continues and schema_plan_open returns NULL. */
#ifndef MAROON_SCHEMA_CHANGES_H
#define MAROON_SCHEMA_CHANGES_H

#include "schema/changes/plan.h"
#include "schema/join.h"
#include "schema/stored.h"

/* Where a message is used. This decides which of its changes matter. */
enum changes_use {
    CHANGES_CLIENT_REQUEST,
    CHANGES_CLIENT_RESPONSE,
    CHANGES_ROW,
    CHANGES_ELEMENT,        /* of a list in a row */
    CHANGES_OLDER_ROW,      /* as the waiting calls of an old version see it */
    CHANGES_STORED_REQUEST, /* written by an old version, read by the next one */
    CHANGES_EXTERNAL_REQUEST,
    CHANGES_EXTERNAL_RESPONSE, /* encoded by gateways as the next version says, read by an old one */
    CHANGES_CHILD_RESPONSE     /* written by the next version, read by a parent in an old one */
};

/* Versions of one message or enum that were compared. */
struct changes_seen {
    const void *old, *active, *next;
    enum changes_use use;
};

struct changes {
    struct schema_plan *plan;
    uint32_t capacity;
    uint32_t *counted; /* for each change and version: how many of its `calls` are that version's */
    bool *keeps_requests; /* for each version: the next one cannot run all its stored requests */
    bool failed;
    const struct schema_plan_basis *basis;
    const struct schema *active, *next;
    const struct schema *before, *after; /* stored schemas; `after` is NULL if there can be none */
    struct schema_stored made;           /* the bytes of `after`, and where its tables came from */
    bool rollback;
    bool clients_wait;     /* the clients being checked are the waiting calls of `old` */
    bool unstarted_matter; /* the check also concerns the calls of `old` that have not started */
    bool workers_stay;     /* a rollback's own calls are being checked against the newest workers */
    const struct schema_plan_version *old; /* the version being compared, or NULL */
    struct changes_seen *seen;
    uint32_t seen_count, seen_capacity;
    uint32_t depth; /* of the messages being compared */
};

/* Comparisons follow recursive types, so this bounds their stack. No value nests that deep. */
#define CHANGES_DEPTH_MAX 600

/* One table in each schema; NULL where the schema lacks it. */
struct changes_table {
    const char *name;
    const struct schema_table *before, *after, *active, *next;
    uint64_t rows, settled_bytes; /* `rows` may be SCHEMA_NO_ROWS */
};

/* ---- changes.c ---- */

/* Adds a change, or merges it into the one with the same subject and text. Returns the change, which
 * is valid until the next call; NULL without memory. */
struct schema_change *changes_add(struct changes *c, uint32_t marks, const char *subject,
                                  const char *note, const char *format, ...)
    __attribute__((format(printf, 5, 6)));

/* Returns whether this comparison was made before, and records it. */
bool changes_seen(struct changes *c, struct changes_seen comparison);

/* Describes the difference between two versions of a field: "sku string 32 -> string 64", or with one
 * of them NULL "+ note string 64" and "- note". `path` ("line.") precedes the name. Returns false if
 * they look the same. */
bool changes_field_text(const char *path, const struct schema_field *old,
                        const struct schema_field *next, char ret_text[SCHEMA_WHAT_BYTES]);

/* "Order" for "shop.v1.Order". */
const char *changes_short_name(const char *full);

/* Describes one value of a field: its element if it is a list, a map or a recursive message, and
 * otherwise the field itself. The rules are the same with and without a bound. */
static inline const struct schema_field *changes_value(const struct schema_field *field) {
    return field->element != NULL ? field->element : field;
}

/* The kind of that value; never SCHEMA_SPAN. */
static inline enum schema_kind changes_kind(const struct schema_field *field) {
    return join_value_kind(changes_value(field));
}

/* Its type; NULL if it is not a message, or if `field` is NULL. */
static inline const struct schema_message *changes_message(const struct schema_field *field) {
    return field != NULL ? changes_value(field)->message : NULL;
}

/* Whether `field` allows as many bytes and elements as `other`. No bound is the largest bound. */
bool changes_holds_lengths(const struct schema_field *field, const struct schema_field *other);
/* Whether both are single values, both lists or both maps. */
bool changes_same_shape(const struct schema_field *a, const struct schema_field *b);
/* Whether `field` can represent every number that `other` can. True for other kinds of one type. */
bool changes_holds_numbers(const struct schema_field *field, const struct schema_field *other);
/* All three of the above. */
bool changes_holds(const struct schema_field *field, const struct schema_field *other);
/* Whether protobuf encodes the values that both can hold in the same way. */
bool changes_same_encoding(const struct schema_field *a, const struct schema_field *b);
/* Whether `next` puts this field of `old` in a oneof with a field that could be set together with it. */
bool changes_joins_oneof(const struct schema_message *old, const struct schema_message *next,
                         const struct schema_field *field);

/* Returns the value's name in JSON, or `preferred` if that is an alias; NULL if there is no such value. */
const char *changes_value_name(const struct schema_enum *values, int32_t number,
                               const char *preferred);

/* Finds the method with the service and name of `like`; NULL if there is none. */
const struct schema_method *changes_find_method(const struct schema_method *methods, uint32_t count,
                                                const struct schema_method *like);

/* Returns the table of `version` whose rows are those of `stored`, a table of c->after; or NULL. */
const struct schema_table *changes_table_in(const struct changes *c, const struct schema *version,
                                            const struct schema_table *stored);

/* Whether both indexes name the same fields, by number. */
bool changes_same_index(const struct schema_index *a, const struct schema_index *b);

/* ---- the checks, one file each ---- */

void changes_tables(struct changes *c, const struct changes_table *t); /* fields and indexes */
void changes_stored_rows(struct changes *c, const struct changes_table *t);
void changes_elements(struct changes *c, const struct changes_table *t);
void changes_stored_requests(struct changes *c);
void changes_waiting(struct changes *c, const struct changes_table *t); /* indexes and limits */
void changes_compensations(struct changes *c);                          /* in changes/waiting.c */
void changes_exclusions(struct changes *c);                             /* in changes/queues.c */
void changes_clients(struct changes *c);
void changes_partners(struct changes *c); /* in changes/clients.c */
void changes_actions(struct changes *c);
void changes_routes(struct changes *c); /* c->active may be NULL */
void changes_access(struct changes *c); /* also for a first version */

/* changes/queues.c: compares the queues of a method's active and next version. */
void changes_queue(struct changes *c, const char *name, const struct schema_method *active,
                   const struct schema_method *next);

/* changes/stored.c: compares the messages of an action of c->next with those that workers have. */
void changes_action_messages(struct changes *c, const struct schema_method *action,
                             const struct schema_method *served);

/* changes/clients.c: "Shop.Cancel" */
void changes_method_name(const struct schema_method *method, char ret_name[SCHEMA_SUBJECT_BYTES]);

/* changes/tables.c: "+ unique index by_email", or "changed ..." if `active` has one of that name. */
void changes_index_text(const struct schema_table *active, const struct schema_index *index,
                        char ret_text[SCHEMA_WHAT_BYTES]);

/* changes/waiting.c: the value of c->keeps_requests for this version. */
bool changes_keeps_requests(const struct changes *c, const struct schema *version);

/* changes/waiting.c: how many calls remain in this version after the deployment. */
uint32_t changes_staying_calls(const struct changes *c, const struct schema_plan_version *version);

/* changes/waiting.c: whether any of them may run the code of c->old. */
bool changes_old_code_runs(const struct changes *c);

/* changes/waiting.c: whether the indexes of `version` stay when c->next becomes active. */
bool changes_keeps_indexes(const struct changes *c, const struct schema *version);

/* changes/size.c. `changed`: the table has other lines in the plan. Returns whether existing rows
 * become larger. */
bool changes_table_size(struct changes *c, const struct changes_table *t, bool changed);
void changes_state_size(struct changes *c, bool rows_grow);

#endif
