/* plan: what activating another version of an application would change, and whether that is safe.
 *
 *   basis + next version --schema_plan_open--> changes --schema_plan_print--> text
 *
 * The plan is advice for maroonctl. It is not part of the state, so its rules may become stricter
 * without a new level. docs/reference/schema-changes.md lists them.
 *
 * Purity, threads, ownership: as schema.h. A plan keeps no pointer into its inputs. */
#ifndef MAROON_SCHEMA_CHANGES_PLAN_H
#define MAROON_SCHEMA_CHANGES_PLAN_H

#include <stdio.h>

#include "schema/schema.h"

/* Bits that classify a change. A change without marks is harmless. */
enum schema_mark {
    SCHEMA_BREAKS_CLIENTS = 1, /* some clients of the active version will get errors */
    SCHEMA_NEEDS_PACKAGE = 2,  /* each SCHEMA_NEEDS_ mark needs its --allow flag */
    SCHEMA_NEEDS_STORED_VALUES = 4,
    SCHEMA_NEEDS_WAITING_CALLS = 8,
    SCHEMA_NEEDS_WORKERS = 64,
    SCHEMA_WARNS = 128,       /* the author should check it, but it needs no flag */
    SCHEMA_REFUSED = 16,      /* no flag allows it; the note gives the fix */
    SCHEMA_WIDENS_ACCESS = 32 /* a method admits callers that the active version refuses */
};
#define SCHEMA_NEEDS_ANY                                                              \
    (SCHEMA_NEEDS_PACKAGE | SCHEMA_NEEDS_STORED_VALUES | SCHEMA_NEEDS_WAITING_CALLS | \
     SCHEMA_NEEDS_WORKERS)

/* ---- the cluster, as far as a plan needs it ---- */

#define SCHEMA_PLAN_OTHERS_MAX 64
#define SCHEMA_PLAN_FULL_PERCENT 90 /* of state-bytes, which larger rows may fill */

struct census;

struct schema_plan_version {
    const struct schema *schema;
    uint64_t number;
    uint32_t calls;   /* unfinished calls that belong to it, including those scheduled for later */
    bool child_calls; /* its module can make child calls */
    uint32_t
        unstarted_calls; /* those of `calls` that will start in the active version, if it can run them */
};

struct schema_plan_basis {
    const struct schema *active; /* NULL before the first version */
    const struct schema *stored; /* stored.h. NULL: derived from `active` */

    /* Versions that are or were active. If the next version is one of them (the same pointer), the
     * plan is for a rollback. With none, the plan assumes that nothing is stored. */
    struct schema_plan_version *versions;
    uint32_t version_count;
    /* The active versions of the other applications, whose REST routes must not clash. */
    const struct schema *others[SCHEMA_PLAN_OTHERS_MAX];
    uint32_t other_count;
    uint64_t external_calls; /* unfinished, in the cluster; they can outlive their callers */

    /* Whether an unfinished call has registered the method as a compensation. NULL: none has. */
    const struct census *census;
    bool (*is_registered)(const struct census *census, const struct schema_method *method);
    /* Whether one waits for a row of this table of its own version. NULL: none does. */
    bool (*is_watched)(const struct census *census, const struct schema_table *table);
    bool census_is_partial;
    /* Returns a field of `next` that may misread a stored `old`, so that the request runs in its own version.
     * NULL: the cluster's level does not check that. */
    const struct schema_field *(*find_misread)(const struct schema_message *old,
                                               const struct schema_message *next);

    /* Returns what one row adds to the state. NULL: the plan has no sizes or row counts. */
    uint32_t (*row_bytes)(const struct schema_table *table);
    /* The same for its index entries. NULL: indexes do not count against state-bytes. */
    uint32_t (*indexes_bytes)(const struct schema_table *table);
    struct {
        uint64_t rows, settled_bytes;
    } tables[SCHEMA_TABLES_MAX]; /* by position in `stored` */
    uint64_t state_bytes;        /* the setting */
    uint64_t used_bytes;
    uint64_t settled_bytes; /* in use once the rows of earlier deployments have moved */

    /* Features of the cluster's level. */
    bool keeps_indexes;  /* a version with durable methods keeps its indexes until it is pruned */
    bool charges_caller; /* fields that a call does not know count against none of its limits */
    bool pauses_calls;   /* a value that is too wide pauses a call instead of failing it */
    bool indexes_slots;  /* an indexed field may be unbounded in other versions */
};

/* ---- the plan ---- */

#define SCHEMA_SUBJECT_BYTES 128
#define SCHEMA_WHAT_BYTES 256
#define SCHEMA_NO_ROWS UINT64_MAX

struct schema_change {
    uint32_t marks;
    char subject[SCHEMA_SUBJECT_BYTES]; /* "Order", "Shop.Cancel" */
    char what[SCHEMA_WHAT_BYTES];       /* "+ note string 64" */
    char note[SCHEMA_ERROR_BYTES];      /* the consequence or the fix; may be empty */
    uint64_t rows;                      /* that are moved or read for it, or SCHEMA_NO_ROWS */
    uint64_t versions; /* bit i % 64: it endangers the waiting calls of basis->versions[i] */
    uint64_t calls;    /* their number */
};

struct schema_plan {
    struct schema_change *changes;
    uint32_t count;
    uint32_t marks;       /* of all changes */
    uint64_t after_bytes; /* size of the state once all rows have moved */
};

/* Returns NULL without memory. */
struct schema_plan *schema_plan_open(const struct schema_plan_basis *basis,
                                     const struct schema *next);
void schema_plan_close(struct schema_plan *plan);

/* Prints a line for each change and a last line about clients. */
void schema_plan_print(const struct schema_plan *plan, FILE *out);

/* ---- --allow ---- */

#define SCHEMA_ALLOW_TEXT_BYTES 48

/* Parses a list such as "package,waiting-calls" into SCHEMA_NEEDS_ bits. Returns false if an
 * element is unknown or empty. */
bool schema_allow_parse(const char *list, uint32_t *ret_marks);

/* Formats the SCHEMA_NEEDS_ bits among `marks` as such a list. Returns `ret_text`. */
const char *schema_allow_text(uint32_t marks, char ret_text[SCHEMA_ALLOW_TEXT_BYTES]);

#endif
