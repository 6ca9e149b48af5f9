/* deployment: the schemas, tables and methods of deployed applications, which a runtime derives
 * from the catalogue in the state. The next version of an application is prepared alongside the
 * active one (struct staged_version), including any new indexes.
 *
 *   catalogue --open--> applications --stage, build--> indexes ready --switch--> next version
 *   rows in an older layout --migrate, some after each epoch--> the newest layout
 *
 * Threads: as the runtime. */
#ifndef MAROON_RUNTIME_DEPLOYMENT_H
#define MAROON_RUNTIME_DEPLOYMENT_H

#include "runtime/deploy/catalogue.h"
#include "runtime/tables/rows.h"
#include "schema/stored.h"

/* For each generation, the number of leading rows that the new indexes may still lack. */
struct staged_rows {
    uint32_t left[GENERATIONS_MAX];
};

/* A version that may be activated next. */
struct staged_version {
    uint32_t code;    /* module slot + 1; 0: none */
    bool prune;       /* the active version, without the leftovers of older ones */
    uint64_t keeping; /* a bit for each module whose indexes are kept */
    uint32_t level;   /* the level at which it was staged */
    char refused[RUNTIME_OUTCOME_TEXT_BYTES]; /* why it cannot be activated; "": it can */
    struct schema_stored made;
    struct schema *stored;
    struct row_table *tables; /* numbered as in `stored`; a new table has no schema */
    struct staged_rows *left; /* for each table */
};

struct deployed_application {
    struct schema *stored;                   /* the newest layout; NULL: no version is active */
    struct schema *layouts[GENERATIONS_MAX]; /* all layouts by slot, including the newest */
    const struct mrn_application *described; /* the newest */
    struct row_application rows;
    struct staged_version staged;
};

struct task_step;
struct tasks_legacy;

/* The cached first turn of one kind, valid until the index changes (runtime/tasks/scheduler.c). */
struct known_turn {
    uint64_t changes; /* of the index */
    uint64_t at, id;
    bool there;
};
#define KNOWN_TURNS 6

/* A table that has `expires` in its active version (runtime/tasks/expiry.c). */
struct expiring_table {
    const struct row_application *application;
    const struct row_table *table;
};

struct deployment {
    struct known_turn turns[KNOWN_TURNS];
    struct row_application *views[RUNTIME_CODES_MAX]; /* older versions that calls still run in */
    struct task_step *step;      /* of the running call, if it is durable (runtime/tasks/) */
    bool task_stuck;             /* tasks_transact_turn has failed in this turn */
    bool ready;                  /* every active module is compiled */
    bool settled;                /* all rows have the newest layouts */
    uint32_t awaited;            /* the module that the next epoch waits for: slot + 1; 0: none */
    struct tasks_legacy *legacy; /* NULL: `maroon` has its current schema (tasks/legacy.c) */
    struct schema *codes[RUNTIME_CODES_MAX + 1]; /* of complete modules; last: the system's */
    struct deployed_application applications[RUNTIME_APPLICATIONS_MAX];
    uint32_t expiring_count;
    struct expiring_table expiring[ROWS_TABLES_MAX];
};

/* ---- deployment.c ---- */

/* Derives the deployment from a validated catalogue. CORRUPT, NO_MEMORY. */
int runtime_deployment_open(struct runtime *runtime);
void runtime_deployment_close(struct rows *rows, struct deployment *deployment);

/* Returns the number of the table at index `place` of the application's newest schema, or
 * REGION_TABLES_MAX if there is none. */
uint32_t runtime_deployed_table(const struct runtime *runtime, uint32_t application, uint32_t place,
                                uint32_t generation);

/* Returns that table's rows. Valid for every table of the newest schema. */
struct row_table *runtime_deployed_rows(const struct deployed_application *application,
                                        uint32_t place);

/* Switches to the staged version, after the catalogue record has been updated. NO_MEMORY. */
int runtime_deployment_switch(struct runtime *runtime, uint32_t application);

/* Looks up missing machine code. Returns false if an active module is not compiled yet. */
bool runtime_deployment_ready(struct runtime *runtime);

/* ---- row_migration.c ---- */

/* After an epoch: migrates up to `rows_max` rows to the newest layouts of their tables. */
void runtime_deployment_move(struct runtime *runtime, uint32_t rows_max);

/* Drops the layouts that no row uses. */
void runtime_layouts_trim(struct runtime *runtime, uint32_t application);

/* ---- pruned_values.c ---- */

/* Whether a prune should give the table the active version's widths: some field is stored wider, every
 * row fits, and values that leave their slots take less room than the slots return. O(rows) if there is
 * such a field. */
bool runtime_prune_can_narrow(const struct rows *rows, const struct row_table *table);

/* With the prune staged: moves values into blobs where slots become narrower. Rows read the same
 * afterwards, also if it returns false because the region has no room. */
bool runtime_prune_spill_values(struct runtime *runtime, uint32_t application);

/* Once the staged prune cannot fail: discards the blobs of the tables and fields that it removes. */
void runtime_prune_discard_values(struct runtime *runtime, uint32_t application);

/* ---- staged_version.c ---- */

/* Stages this module or, with `prune`, the active one without the leftovers of older versions.
 * Does nothing if it is staged already. The result of a prune holds only for the current rows,
 * so it must be applied or closed before the next write. NO_MEMORY. */
int runtime_staged_open(struct runtime *runtime, uint32_t code, bool prune);
void runtime_staged_close(struct rows *rows, struct deployed_application *application);

/* Adds up to `rows_max` rows to the new indexes. Returns whether any rows remain. */
bool runtime_staged_step(struct runtime *runtime, struct deployed_application *application,
                         uint32_t rows_max);
bool runtime_staged_complete(const struct staged_version *staged);

/* Whether rows that exist would have to move to another layout. */
bool runtime_staged_moves_rows(const struct staged_version *staged);

/* The last `count` rows of each older generation may be about to move: adds them to the new indexes. */
void runtime_staged_index_before_move(struct rows *rows, const struct row_table *table,
                                      uint32_t count);

/* Once the indexes are complete: whether the schemas and the current rows allow the activation.
 * If not, `ret_text` has the reason. */
bool runtime_staged_allowed(const struct runtime *runtime,
                            const struct deployed_application *application,
                            char ret_text[RUNTIME_OUTCOME_TEXT_BYTES]);

/* ---- admin_commands.c ---- */

/* Checks whether the epoch can be executed now. AGAIN: a module is not compiled yet, or new
 * indexes are incomplete; each call extends them. NO_MEMORY. */
int runtime_order_check(struct runtime *runtime, const struct runtime_epoch *epoch);

/* Executes a control of kind ORDER. INVALID: there is none, or not at this level. NO_MEMORY. */
int runtime_order(struct runtime *runtime, const struct runtime_epoch *epoch,
                  struct runtime_order_outcome *ret_outcome);

/* runtime_machine.refused. */
bool runtime_code_refused(const struct runtime *runtime, const struct wire_hash *code);
#define RUNTIME_NO_APPLICATION                                                                   \
    "the file is no application that this cluster can run: `maroonctl app build` makes one, or " \
    "says "                                                                                      \
    "why not"

/* Records that the command is refused, and why. */
void runtime_order_refuse(struct runtime_order_outcome *outcome, enum mrn_code code,
                          const char *format, ...) __attribute__((format(printf, 3, 4)));

/* ---- compatibility.c ---- */

/* Checks whether the module can be activated in the current state. *ret_code is its index, or
 * RUNTIME_CODES_MAX if it is refused or already active. Errors as runtime_staged_ready. */
int runtime_activation_check(struct runtime *runtime, const struct wire_order_activate *order,
                             uint32_t rows_max, struct runtime_order_outcome *outcome,
                             uint32_t *ret_code);
/* Stages the module and builds its indexes. AGAIN: `rows_max` rows were indexed, and more
 * remain. NO_MEMORY. */
int runtime_staged_ready(struct runtime *runtime, uint32_t code, bool prune, uint32_t rows_max);
/* After runtime_staged_ready: refuses the command if the staged version cannot be activated. */
void runtime_staged_check(const struct runtime *runtime, uint32_t code,
                          struct runtime_order_outcome *outcome);

/* ---- activate.c ---- */

/* Creates the system application `maroon`, with empty tables. NO_MEMORY. */
int runtime_system_begin(struct runtime *runtime);
/* From level 8 on, gives `maroon` its current schema, unless it has it. The step to a level cannot be
 * refused, so if table numbers are short this does nothing, and is tried again after every order.
 * NO_MEMORY. */
int runtime_system_upgrade(struct runtime *runtime);
/* Returns how many more free table numbers runtime_system_upgrade needs, at any level. */
uint32_t runtime_system_tables_short(const struct runtime *runtime);

/* At the step to level 8: brings back indexes that waiting calls of older versions have lost. If
 * that is not possible, such a call is paused when it scans the index. NO_MEMORY. */
int runtime_restore_kept_indexes(struct runtime *runtime);

int runtime_activate(struct runtime *runtime, const struct wire_order_activate *order,
                     uint64_t logical_time_us, struct runtime_order_outcome *outcome);
int runtime_prune(struct runtime *runtime, const struct wire_order_prune *order,
                  struct runtime_order_outcome *outcome);

/* Returns the position of the application with this name. If there is none, refuses the command and
 * returns RUNTIME_CODES_MAX. */
uint32_t runtime_application_find(const struct runtime *runtime,
                                  const char name[WIRE_APPLICATION_NAME_BYTES],
                                  struct runtime_order_outcome *outcome);

/* ---- remove.c ---- */

/* O(tables + rows with slots + external calls). NO_MEMORY. */
int runtime_remove(struct runtime *runtime, const struct wire_order_prune *order,
                   struct runtime_order_outcome *outcome);

/* ---- upload.c ---- */

/* Returns the module's index, or RUNTIME_CODES_MAX. */
uint32_t runtime_code_find(const struct runtime *runtime, const struct wire_hash *hash);
void runtime_code_drop(struct runtime *runtime, uint32_t code);
void runtime_code_offer(struct runtime *runtime, const struct wire_order_offer *order,
                        struct runtime_order_outcome *outcome);
/* 0 or NO_MEMORY. */
int runtime_code_piece(struct runtime *runtime, const struct runtime_epoch *epoch,
                       struct runtime_order_outcome *outcome);

#endif
