/* deployment: the schemas, tables and methods of deployed applications, which a runtime derives
 * from the catalogue in the state. The next version of an application is prepared alongside the
 * active one (struct staged_version), including any new indexes.
 *
 *   catalogue --open--> applications --stage, build--> indexes ready --switch--> next version
 *   a prune of many rows --a batch in each epoch--> switch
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
    uint32_t keeping; /* the number of versions whose indexes are kept */
    uint32_t level;   /* the level at which it was staged */
    char refused[RUNTIME_OUTCOME_TEXT_BYTES]; /* why it cannot be activated; "": it can */
    struct schema_stored made;
    struct schema *stored;
    struct row_table *tables; /* numbered as in `stored`; a new table has no schema */
    struct staged_rows *left; /* for each table */
    uint64_t indexed_rows;    /* so far */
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

/* What was read from a complete module, besides its schema. */
struct module_facts {
    uint32_t schema_offset, schema_bytes; /* of the descriptor set, in the module's blob */
    bool child_calls, abi_3;
};

/* Upper bounds for one version (tasks/started.h). */
struct started_calls {
    uint64_t most, in_pass;
};

#define STARTED_TABLES 3

struct started_scan {
    uint64_t rows_left[STARTED_TABLES];
    bool is_running, has_passed;
};

#define EPOCH_LEASES_MAX 256 /* belongs to the level */

struct epoch_lease { /* runtime/leases.h */
    uint64_t external;
    uint32_t offer_index, number, request_bytes;
};

struct deployment {
    struct known_turn turns[KNOWN_TURNS];
    struct task_step *step;      /* of the running call, if it is durable (runtime/tasks/) */
    uint64_t refused_call;       /* id + 1 of the last transaction that met a full queue */
    bool task_stuck;             /* tasks_transact_turn has failed in this turn */
    bool ready;                  /* every module that an epoch can run is compiled */
    bool settled;                /* all rows have the newest layouts */
    uint32_t awaited;            /* the module that the next epoch waits for: slot + 1; 0: none */
    struct tasks_legacy *legacy; /* NULL: `maroon` has its current schema (tasks/legacy/legacy.c) */
    uint32_t slot_count;         /* of the next four arrays */
    struct schema **codes;       /* of complete modules; at RUNTIME_VERSION_NONE: the system's */
    struct module_facts *facts;
    struct started_calls *started;
    struct row_application **views; /* older versions that calls still run in */
    bool unused_counted;            /* `unused_count` is current */
    uint32_t unused_count;          /* modules that collection.c may evict */
    uint64_t pruned_seq;            /* the last epoch in which a prune job ended */
    void *joined;                   /* the file of the module `joined_hash` (engines.c), or NULL */
    struct wire_hash joined_hash;
    struct started_scan started_scan;
    struct deployed_application applications[RUNTIME_APPLICATIONS_MAX];
    uint32_t expiring_count;
    struct expiring_table expiring[ROWS_TABLES_MAX];
    uint32_t lease_count; /* of the last epoch */
    struct epoch_lease leases[EPOCH_LEASES_MAX];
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

/* Extends the arrays of modules to runtime_version_slots. Returns false without memory. */
bool runtime_deployment_fit(struct runtime *runtime);
/* Takes ownership of a complete module's schema, and reads its facts. */
void runtime_deployment_add(struct runtime *runtime, uint32_t code, struct schema *schema);

/* ---- loaded_versions.c ---- */

/* Looks up missing machine code. Returns false if the next epoch may need some that is not ready. */
bool runtime_deployment_ready(struct runtime *runtime);
/* As runtime_machine.find. */
void *runtime_version_machine(const struct runtime *runtime, uint32_t code);

/* At the step to level 9: lists the versions that have durable calls. */
void runtime_versions_begin(struct runtime *runtime);
/* Lists a version that this epoch could run so far, if it has durable calls and is not active. */
void runtime_version_keep_loaded(struct runtime *runtime, uint32_t code);
/* Between transactions: returns whether this epoch can run the version. If not, the next one can. */
bool runtime_version_load(struct runtime *runtime, uint32_t code);
/* As runtime_version.loaded. */
bool runtime_version_is_loaded(const struct runtime *runtime, uint32_t code);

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

/* Whether the active version has other widths than the table's rows. */
bool runtime_prune_resizes(const struct row_table *table);
/* Whether rows that the active version writes are sure to fit its widths. They are not if it stores a
 * bounded value in a blob. */
bool runtime_prune_writes_fit(const struct row_table *table);
/* Checks the `nth` row, and adds it to the estimate. Call it for older generations first. */
bool runtime_prune_row_fits(const struct rows *rows, const struct row_table *table, uint64_t nth,
                            struct prune_estimate *estimate);

/* Moves the long values of a row of the newest generation out of slots that are wider than the active
 * version needs. Returns false if the region has no room. */
bool runtime_prune_spill_row(struct runtime *runtime, const struct row_table *table, uint32_t row);

/* With the prune staged: moves values into blobs where slots become narrower. Rows read the same
 * afterwards, also if it returns false because the region has no room. */
bool runtime_prune_spill_values(struct runtime *runtime, uint32_t application);

/* Once the staged prune cannot fail: discards the blobs of the tables and fields that it removes. */
void runtime_prune_discard_values(struct runtime *runtime, uint32_t application);

/* With the prune staged: whether it removes any slot of this generation. */
bool runtime_prune_drops_slots(const struct row_table *table, uint32_t generation);
/* Discards the blobs in those slots of one row, which is the `nth` of all generations. Indexes follow. */
void runtime_prune_discard_row(struct rows *rows, const struct row_table *table,
                               uint32_t generation, uint32_t row, uint64_t nth);

/* ---- prune_job.c ---- */

/* Returns NULL if the application has none. */
const struct prune_job *runtime_prune_job(const struct runtime *runtime, uint32_t application);
static inline bool runtime_prune_narrows(const struct prune_job *job, uint32_t table) {
    return job->narrowing[table / 64] >> table % 64 & 1;
}
/* Whether a job has begun to delete values, so that a deployment must wait for it. */
bool runtime_prune_job_deletes(const struct runtime *runtime, uint32_t application);

/* Returns false, and does nothing, if the application has few enough rows to be pruned at once. */
bool runtime_prune_job_start(struct runtime *runtime, uint32_t application, uint64_t nonce);
/* The running job will report its outcome under this nonce. */
void runtime_prune_job_adopt(struct runtime *runtime, uint32_t application, uint64_t nonce);
/* Ends the job, if there is one, with the outcome ABORTED. */
void runtime_prune_job_cancel(struct runtime *runtime, uint32_t application);
/* Ends the job without an outcome. */
void runtime_prune_job_end(struct runtime *runtime, uint32_t application);
/* Adapts the active version's writes to the job, or to its absence. */
void runtime_prune_job_derive(struct runtime *runtime, uint32_t application);

/* As runtime_staged_ready, if this epoch ends a job. */
int runtime_prune_job_ready(struct runtime *runtime, const struct runtime_epoch *epoch,
                            uint32_t rows_max);
/* Advances a job, if there is one. Returns 1 if it has reached its end, 0 or NO_MEMORY. */
int runtime_prune_job_step(struct runtime *runtime, const struct runtime_epoch *epoch);

/* ---- staged_version.c ---- */

/* Stages this module or, with `prune`, the active one without the leftovers of older versions.
 * Does nothing if it is staged already. Without a job, a prune holds only for the current rows,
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

/* Whether the epoch may have an earlier time than its predecessor. */
bool runtime_order_rewinds(const struct runtime *runtime, const struct runtime_epoch *epoch);

/* Checks whether the epoch can be executed now. AGAIN: a module is not compiled yet, or new
 * indexes are incomplete; each call extends them. NO_MEMORY. */
int runtime_order_check(struct runtime *runtime, const struct runtime_epoch *epoch);

/* Executes a control of kind ORDER. The outcome's `seq` is 0 if a prune job will report it. INVALID: there is none, or not at this level. NO_MEMORY. */
int runtime_order(struct runtime *runtime, const struct runtime_epoch *epoch,
                  struct runtime_order_outcome *ret_outcome);

/* Before an epoch: whether its only control uploads part of a module, and so changes no table or method. */
bool runtime_order_only_uploads(const struct runtime *runtime, const struct runtime_epoch *epoch);

/* Stores an outcome under its nonce. */
void runtime_outcome_keep(struct runtime *runtime, const struct runtime_order_outcome *outcome);

/* After an epoch's controls: evicts an unused module, and advances a prune. Returns 1 if schemas or
 * tables may have changed, 0 or NO_MEMORY. */
int runtime_deployment_work(struct runtime *runtime, const struct runtime_epoch *epoch);
/* Whether there is such work. */
bool runtime_deployment_due(const struct runtime *runtime);

/* For each application: the slot + 1 of the module offered most recently after its active one, or 0. */
void runtime_next_codes(const struct runtime *runtime, uint32_t ret_next[RUNTIME_VERSIONS_MAX]);

/* runtime_machine.refused. */
bool runtime_version_refused(const struct runtime *runtime, const struct wire_hash *code);
#define RUNTIME_NO_APPLICATION                                                                   \
    "the file is no application that this cluster can run: `maroonctl app build` makes one, or " \
    "says "                                                                                      \
    "why not"

/* Records that the command is refused, and why. */
void runtime_order_refuse(struct runtime_order_outcome *outcome, enum mrn_code code,
                          const char *format, ...) __attribute__((format(printf, 3, 4)));

/* ---- compatibility.c ---- */

/* Checks whether the module can be activated in the current state. *ret_code is its index, or
 * RUNTIME_VERSION_NONE if it is refused or already active. Errors as runtime_staged_ready. */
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
bool runtime_system_is_outdated(const struct runtime *runtime);
/* Returns how many table numbers the system takes when this version is activated. */
uint32_t runtime_queue_tables_wanted(const struct runtime *runtime, const struct schema *schema);
/* At the step to level 9: sets up the queues of the configuration's applications. NO_MEMORY. */
int runtime_queues_begin(struct runtime *runtime);
/* Returns how many more free table numbers runtime_system_upgrade needs, at any level. */
uint32_t runtime_system_tables_short(const struct runtime *runtime);

/* At the step to level 8: brings back indexes that waiting calls of older versions have lost. If
 * that is not possible, such a call is paused when it scans the index. NO_MEMORY. */
int runtime_restore_kept_indexes(struct runtime *runtime);

int runtime_activate(struct runtime *runtime, const struct wire_order_activate *order,
                     uint64_t logical_time_us, struct runtime_order_outcome *outcome);
int runtime_prune(struct runtime *runtime, const struct wire_order_prune *order,
                  struct runtime_order_outcome *outcome);

/* Switches to the pruned schema, and ends the application's job if it has one. NO_MEMORY. */
int runtime_prune_schema(struct runtime *runtime, uint32_t application,
                         struct runtime_order_outcome *outcome);
/* Refuses a prune because the region has no room for its values. */
void runtime_prune_refuse_full(const struct runtime *runtime,
                               struct runtime_order_outcome *outcome);

/* Returns the position of the application with this name. If there is none, refuses the command and
 * returns RUNTIME_VERSIONS_MAX. */
uint32_t runtime_application_find(const struct runtime *runtime,
                                  const char name[WIRE_APPLICATION_NAME_BYTES],
                                  struct runtime_order_outcome *outcome);

/* ---- remove.c ---- */

/* O(tables + external calls), and at level 8 O(rows with slots). NO_MEMORY. */
int runtime_remove(struct runtime *runtime, const struct wire_order_prune *order,
                   struct runtime_order_outcome *outcome);

/* ---- collection.c ---- */

/* Evicts modules until an upload fits, and returns a free slot, or RUNTIME_VERSION_NONE. Since level 9,
 * the upload may exceed state-bytes, and the state may move in memory. */
uint32_t runtime_version_make_room(struct runtime *runtime, uint32_t length_bytes);
/* Whether an unused module should go. Usually O(1). */
bool runtime_collection_due(const struct runtime *runtime);
/* Requires runtime_collection_due. Evicts one module. */
void runtime_collect(struct runtime *runtime);

/* ---- engines.c ---- */

/* Moves a large code section out of a complete module. Leaves it whole if the region is full. */
void runtime_engine_share(struct runtime *runtime, uint32_t code);
/* Drops the engine in this slot, unless a module still has it. */
void runtime_engine_release(struct runtime *runtime, uint32_t engine);
/* Returns how many bytes of the module's file its blob lacks. */
uint32_t runtime_engine_bytes(const struct runtime *runtime, const struct code_record *record);
/* Returns the module's whole file, which is valid until the next call. NULL: no memory. */
const void *runtime_engine_join(const struct runtime *runtime, const struct code_record *record);

/* ---- upload.c ---- */

/* Returns a free slot, adding slots if the level allows it, or RUNTIME_VERSION_NONE. */
uint32_t runtime_version_free_slot(struct runtime *runtime);
/* Returns the module's slot, or RUNTIME_VERSION_NONE. */
uint32_t runtime_version_find(const struct runtime *runtime, const struct wire_hash *hash);
void runtime_version_drop(struct runtime *runtime, uint32_t code);
void runtime_version_offer(struct runtime *runtime, const struct wire_order_offer *order,
                           struct runtime_order_outcome *outcome);
/* 0 or NO_MEMORY. */
int runtime_version_piece(struct runtime *runtime, const struct runtime_epoch *epoch,
                          struct runtime_order_outcome *outcome);

#endif
