/* Since level 9, a prune of many rows is a job in the state, which every epoch advances by a batch.
 *
 *   CHECK --> SPILL --> INDEX --> DISCARD --> SWITCH
 *
 * Each phase but the last is one pass over the rows (pruned_values.c). Calls continue meanwhile, and
 * only the active version writes: its values fit its own widths, and from SPILL on it stores long
 * ones in blobs. A pass visits the generations of a table from the oldest to the newest, and each from
 * its last row to its first. Rows move only to the newest generation, or from the end of one into a
 * hole, so no row escapes it.
 *
 * A deployment cancels the job, until DISCARD has begun to delete values. */
#include "runtime/internal.h"

#include <string.h>

#include "runtime/replay.h"

#define BATCH_ROWS 250       /* in an epoch with transactions */
#define BATCH_ROWS_IDLE 1000 /* in any other */
#define AT_ONCE_ROWS 2000    /* a prune of no more rows needs no job */

static_assert(SCHEMA_TABLES_MAX <= 128 && RUNTIME_VERSIONS_MAX <= 64, "a bit for each");

const struct prune_job *runtime_prune_job(const struct runtime *runtime, uint32_t application) {
    const struct versions_head *head = runtime_versions_head(runtime);
    return application < RUNTIME_VERSIONS_MAX && (head->pruning >> application & 1)
               ? &head->prunes[application]
               : NULL;
}

bool runtime_replay_is_pruning(const struct runtime *runtime, const char *application) {
    for (uint32_t i = 0; i < RUNTIME_VERSIONS_MAX; i++)
        if (runtime_prune_job(runtime, i) != NULL &&
            strcmp(runtime_catalogue(runtime)->applications[i].name, application) == 0)
            return true;
    return false;
}

static struct prune_job *job_change(struct runtime *runtime, uint32_t application) {
    return &runtime_versions_head_change(runtime)->prunes[application];
}

static void set_narrows(struct prune_job *job, uint32_t table, bool narrows) {
    job->narrowing[table / 64] &= ~(UINT64_C(1) << table % 64);
    job->narrowing[table / 64] |= (uint64_t)narrows << table % 64;
}

void runtime_prune_job_derive(struct runtime *runtime, uint32_t application) {
    const struct prune_job *job = runtime_prune_job(runtime, application);
    const struct row_application *rows = &runtime->deployment->applications[application].rows;
    for (uint32_t i = 0; i < rows->table_count; i++)
        if (rows->tables[i].to_rows != NULL)
            schema_conversion_spill(rows->tables[i].to_rows, job != NULL &&
                                                                 job->phase >= PRUNE_SPILL &&
                                                                 runtime_prune_narrows(job, i));
}

/* ---- starting and ending ---- */

bool runtime_prune_job_start(struct runtime *runtime, uint32_t place, uint64_t nonce) {
    struct deployed_application *application = &runtime->deployment->applications[place];
    struct prune_job job = {.nonce = nonce, .phase = PRUNE_CHECK, .generation = GENERATIONS_MAX};
    uint64_t row_count = 0;
    for (uint32_t i = 0; i < application->rows.table_count; i++) {
        const struct row_table *table = &application->rows.tables[i];
        row_count += runtime_generations_count(&table->rows);
        set_narrows(&job, i, runtime_prune_resizes(table) && runtime_prune_writes_fit(table));
    }
    if (row_count <= AT_ONCE_ROWS)
        return false;
    runtime_staged_close(&runtime->rows, application);
    *job_change(runtime, place) = job;
    runtime_versions_head_change(runtime)->pruning |= UINT64_C(1) << place;
    return true;
}

void runtime_prune_job_end(struct runtime *runtime, uint32_t application) {
    *job_change(runtime, application) = (struct prune_job){0};
    runtime_versions_head_change(runtime)->pruning &= ~(UINT64_C(1) << application);
    runtime_prune_job_derive(runtime, application);
}

static struct runtime_order_outcome outcome_of(const struct runtime *runtime,
                                               const struct prune_job *job) {
    return (struct runtime_order_outcome){
        .nonce = job->nonce, .seq = runtime_exec_seq(runtime) + 1, .kind = WIRE_ORDER_PRUNE};
}

static void abandon(struct runtime *runtime, uint32_t application) {
    runtime_staged_close(&runtime->rows, &runtime->deployment->applications[application]);
    runtime_prune_job_end(runtime, application);
}

static void report_aborted(struct runtime *runtime, const struct prune_job *job, const char *text) {
    struct runtime_order_outcome outcome = outcome_of(runtime, job);
    runtime_order_refuse(&outcome, MRN_CODE_ABORTED, "%s", text);
    runtime_outcome_keep(runtime, &outcome);
}

void runtime_prune_job_adopt(struct runtime *runtime, uint32_t application, uint64_t nonce) {
    const struct prune_job *job = runtime_prune_job(runtime, application);
    if (job->nonce == nonce)
        return;
    report_aborted(runtime, job, "the prune continues under a later command");
    job_change(runtime, application)->nonce = nonce;
}

bool runtime_prune_job_deletes(const struct runtime *runtime, uint32_t application) {
    const struct prune_job *job = runtime_prune_job(runtime, application);
    return job != NULL && job->phase >= PRUNE_DISCARD;
}

void runtime_prune_job_cancel(struct runtime *runtime, uint32_t application) {
    const struct prune_job *job = runtime_prune_job(runtime, application);
    if (job == NULL)
        return;
    report_aborted(runtime, job,
                   "a deployment or removal canceled the prune after it had deleted the inactive "
                   "versions; prune again to delete their tables and fields");
    struct deployed_application *derived = &runtime->deployment->applications[application];
    if (derived->staged.prune)
        runtime_staged_close(&runtime->rows, derived);
    runtime_prune_job_end(runtime, application);
}

/* ---- passes ---- */

static bool builds_index(const struct rows *rows, const struct row_table *staged) {
    for (uint32_t i = 0; staged != NULL && i < staged->schema->index_count; i++)
        if (rows->btrees[staged->first_index + i].key_words > 0)
            return true;
    return false;
}

/* Returns how many rows of the job's current generation its phase must visit. */
static uint32_t rows_to_visit(const struct rows *rows, const struct prune_job *job,
                              const struct row_table *table) {
    if (job->generation >= table->rows.count)
        return 0;
    const bool narrows = table->to_code != NULL && runtime_prune_narrows(job, job->table);
    bool visits = false;
    switch ((enum prune_phase)job->phase) {
    case PRUNE_CHECK: visits = narrows; break;
    case PRUNE_SPILL:
        visits = narrows && job->generation == 0 && table->schema->message->spans;
        break;
    case PRUNE_INDEX: visits = builds_index(rows, table->staged); break;
    case PRUNE_DISCARD: visits = runtime_prune_drops_slots(table, job->generation); break;
    case PRUNE_SWITCH: break;
    }
    return visits ? runtime_table_count(table->rows.list[job->generation].rows) : 0;
}

/* Visits row job->left of the current generation. Returns false if the region has no room. */
static bool visit(struct runtime *runtime, struct prune_job *job, const struct row_table *table) {
    uint64_t nth = job->left;
    for (uint32_t i = 0; i < job->generation; i++)
        nth += runtime_table_count(table->rows.list[i].rows);
    switch ((enum prune_phase)job->phase) {
    case PRUNE_CHECK:
        if (!runtime_prune_row_fits(&runtime->rows, table, nth, &job->estimate)) {
            set_narrows(job, job->table, false);
            job->left = 0;
        }
        break;
    case PRUNE_SPILL: return runtime_prune_spill_row(runtime, table, job->left);
    case PRUNE_DISCARD:
        runtime_prune_discard_row(&runtime->rows, table, job->generation, job->left, nth);
        break;
    case PRUNE_INDEX: /* indexes are local, so this pass only allows each node the time */
    case PRUNE_SWITCH: break;
    }
    return true;
}

static void next_generation(struct prune_job *job) {
    if (job->generation == 0) {
        if (job->estimate.blob_bytes > job->estimate.saved_bytes)
            set_narrows(job, job->table, false);
        job->estimate = (struct prune_estimate){0};
        job->table++;
        job->generation = GENERATIONS_MAX;
    }
    job->generation--;
    job->left = UINT32_MAX;
}

/* Visits up to *budget rows. Returns false if the region has no room. */
static bool advance_pass(struct runtime *runtime, struct prune_job *job,
                         const struct row_application *rows, uint32_t *budget) {
    for (; job->table < rows->table_count; next_generation(job)) {
        const struct row_table *table = &rows->tables[job->table];
        const uint32_t count = rows_to_visit(&runtime->rows, job, table);
        if (job->left > count)
            job->left = count;
        for (; job->left > 0; --*budget, job->visited_rows++) {
            if (*budget == 0)
                return true;
            job->left--;
            if (!visit(runtime, job, table))
                return false;
        }
    }
    return true;
}

/* Returns once the budget is spent, the job has reached SWITCH, or `outcome` has a refusal. */
static int advance(struct runtime *runtime, uint32_t place, uint32_t budget,
                   struct runtime_order_outcome *outcome) {
    struct deployed_application *application = &runtime->deployment->applications[place];
    const uint32_t code = application->rows.code - 1;
    struct prune_job *job = job_change(runtime, place);
    int error = job->phase >= PRUNE_INDEX ? runtime_staged_open(runtime, code, true) : 0;
    while (error == 0 && job->phase != PRUNE_SWITCH && outcome->code == MRN_CODE_OK) {
        const uint32_t before = budget;
        if (!advance_pass(runtime, job, &application->rows, &budget)) {
            runtime_prune_refuse_full(runtime, outcome);
            break;
        }
        if (job->phase == PRUNE_INDEX)
            (void)runtime_staged_step(runtime, application, before - budget);
        if (job->table < application->rows.table_count)
            break;
        job->phase++;
        job->table = 0;
        job->generation = GENERATIONS_MAX;
        runtime_prune_job_derive(runtime, place);
        if (job->phase != PRUNE_INDEX)
            continue;
        error = runtime_staged_open(runtime, code, true);
        if (error == 0) /* the new indexes are still empty, on every node */
            runtime_staged_check(runtime, code, outcome);
    }
    return runtime->state.failed ? MRN_ERR_NO_MEMORY : error;
}

/* ---- in an epoch ---- */

/* Jobs run one at a time. Returns the application, or RUNTIME_VERSIONS_MAX. */
static uint32_t running(const struct runtime *runtime) {
    const uint64_t pruning = runtime_versions_head(runtime)->pruning;
    return pruning != 0 ? (uint32_t)__builtin_ctzll(pruning) : RUNTIME_VERSIONS_MAX;
}

/* An epoch with controls may need another version staged. */
static bool switches(const struct prune_job *job, const struct runtime_epoch *epoch) {
    return job != NULL && job->phase == PRUNE_SWITCH && epoch->control_count == 0;
}

int runtime_prune_job_ready(struct runtime *runtime, const struct runtime_epoch *epoch,
                            uint32_t rows_max) {
    const uint32_t place = running(runtime);
    if (!switches(runtime_prune_job(runtime, place), epoch))
        return 0;
    return runtime_staged_ready(runtime, runtime->deployment->applications[place].rows.code - 1,
                                true, rows_max);
}

int runtime_prune_job_step(struct runtime *runtime, const struct runtime_epoch *epoch) {
    const uint32_t place = running(runtime);
    const struct prune_job *job = runtime_prune_job(runtime, place);
    if (job == NULL)
        return 0;
    struct runtime_order_outcome outcome = outcome_of(runtime, job);
    if (switches(job, epoch)) {
        int error = runtime_prune_schema(runtime, place, &outcome);
        if (error == 0)
            error = runtime_system_upgrade(runtime); /* the prune may have made room */
        runtime_outcome_keep(runtime, &outcome);
        runtime->deployment->pruned_seq = epoch->seq;
        return error != 0 ? error : 1;
    }
    int error = job->phase == PRUNE_SWITCH
                    ? 0
                    : advance(runtime, place, epoch->body_count > 0 ? BATCH_ROWS : BATCH_ROWS_IDLE,
                              &outcome);
    if (error == 0 && outcome.code != MRN_CODE_OK) {
        abandon(runtime, place);
        runtime_outcome_keep(runtime, &outcome);
    }
    return error;
}
