/* The virtual tables maroon_*, which docs/reference/sql.md describes. */
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "maroon/code.h"
#include "runtime/stored_calls.h"
#include "runtime/stored_queues.h"
#include "sql/pushdown.h"

#define US_PER_S 1000000
#define ID_COLUMN 0

/* The rows that a query asks for. */
struct selection {
    uint64_t low, high; /* of the id */
    bool descending;
    bool has_owner;
    uint64_t owner;
};

struct cursor {
    sqlite3_vtab_cursor base;
    const struct sql_system_table *system;
    struct sql_catalog *catalog;
    bool at_end;
    uint32_t next, next_column; /* for the tables that are plain lists */
    const struct sql_table *table;
    const struct sql_column *column;
    struct runtime_version code;
    struct stored_call call;
    struct stored_external_call external;
    struct stored_queue queue;
    struct stored_call_scan scan;
};

struct sql_system_table {
    const char *name;
    const struct sql_column *columns;
    uint32_t column_count;
    /* A table with a `start` can find rows by their id, and by the column that names their owner. */
    void (*start)(struct cursor *cursor, const struct selection *selection);
    uint32_t owner_column;
    bool ordered;                       /* it can also scan a range of ids, in both directions */
    int (*next)(struct cursor *cursor); /* SQLITE_ROW, SQLITE_DONE or an error */
    void (*value)(const struct cursor *cursor, sqlite3_context *context, int column);
};

/* ---- values ---- */

/* NULL and "" are both NULL in SQL. */
static void result_text(sqlite3_context *context, const char *text) {
    if (text != NULL && *text != '\0')
        sqlite3_result_text(context, text, -1, SQLITE_TRANSIENT);
}

static void result_nonzero(sqlite3_context *context, uint64_t value) {
    if (value != 0)
        sql_result_uint64(context, value);
}

static void result_time(sqlite3_context *context, uint64_t time_us) {
    const struct known_time time = {(int64_t)(time_us / US_PER_S),
                                    (int32_t)(time_us % US_PER_S * 1000)};
    if (time_us != 0)
        sql_result_time(context, SQL_TIMESTAMP, time);
}

static void result_age(sqlite3_context *context, const struct cursor *cursor, uint64_t time_us) {
    sqlite3_result_double(context,
                          (double)(int64_t)(cursor->catalog->time_us - time_us) / US_PER_S);
}

#define COLUMN(column, sql_type) {.name = (column), .type = SQL_##sql_type}
#define NULLABLE(column, sql_type) {.name = (column), .type = SQL_##sql_type, .nullable = true}
#define KEY(column, sql_type, position) \
    {.name = (column), .type = SQL_##sql_type, .key_position = (position)}

/* ---- maroon_tables ---- */

enum {
    TABLE_NAME,
    TABLE_APPLICATION,
    TABLE_SCHEMA_NAME,
    TABLE_ID,
    TABLE_HIDDEN,
    TABLE_ROWS,
    TABLE_BYTES_PER_ROW,
    TABLE_BYTES,
    TABLE_BLOB_BYTES,
    TABLE_INDEX_BYTES
};

static const struct sql_column TABLE_COLUMNS[] = {
    [TABLE_NAME] = KEY("name", STRING, 1),
    [TABLE_APPLICATION] = COLUMN("application", STRING),
    [TABLE_SCHEMA_NAME] = COLUMN("table_name", STRING),
    [TABLE_ID] = COLUMN("id", UINT32),
    [TABLE_HIDDEN] = COLUMN("hidden", BOOL),
    [TABLE_ROWS] = COLUMN("rows", INT64),
    [TABLE_BYTES_PER_ROW] = COLUMN("bytes_per_row", UINT32),
    [TABLE_BYTES] = COLUMN("table_bytes", INT64),
    [TABLE_BLOB_BYTES] = COLUMN("blob_bytes", INT64),
    [TABLE_INDEX_BYTES] = COLUMN("index_bytes", INT64),
};

static int next_table(struct cursor *cursor) {
    if (cursor->next == cursor->catalog->stored_count)
        return SQLITE_DONE;
    cursor->table = &cursor->catalog->tables[cursor->next++];
    return SQLITE_ROW;
}

static void table_value(const struct cursor *cursor, sqlite3_context *context, int column) {
    const struct stored_table *table = &cursor->table->stored;
    const struct stored_usage usage = stored_usage(table);
    switch (column) {
    case TABLE_NAME: result_text(context, cursor->table->name); break;
    case TABLE_APPLICATION: result_text(context, table->application); break;
    case TABLE_SCHEMA_NAME: result_text(context, table->name); break;
    case TABLE_ID: sql_result_uint64(context, table->lasting_id); break;
    case TABLE_HIDDEN: sqlite3_result_int(context, table->hidden); break;
    case TABLE_ROWS: sql_result_uint64(context, usage.rows); break;
    case TABLE_BYTES_PER_ROW: sql_result_uint64(context, usage.bytes_per_row); break;
    case TABLE_BYTES: sql_result_uint64(context, usage.table_bytes); break;
    case TABLE_BLOB_BYTES: sql_result_uint64(context, stored_blob_bytes(table)); break;
    default: sql_result_uint64(context, usage.index_bytes); break; /* the last column */
    }
}

/* ---- maroon_columns ---- */

enum {
    FIELD_TABLE,
    FIELD_NAME,
    FIELD_NUMBER,
    FIELD_TYPE,
    FIELD_NULLABLE,
    FIELD_HIDDEN,
    FIELD_KEY_POSITION
};

static const struct sql_column FIELD_COLUMNS[] = {
    [FIELD_TABLE] = KEY("table_name", STRING, 1),
    [FIELD_NAME] = KEY("name", STRING, 2),
    [FIELD_NUMBER] = NULLABLE("number", UINT32),
    [FIELD_TYPE] = COLUMN("type", STRING),
    [FIELD_NULLABLE] = COLUMN("nullable", BOOL),
    [FIELD_HIDDEN] = COLUMN("hidden", BOOL),
    [FIELD_KEY_POSITION] = NULLABLE("key_position", UINT32),
};

static int next_field(struct cursor *cursor) {
    for (; cursor->next < cursor->catalog->count; cursor->next++, cursor->next_column = 0) {
        struct sql_table *table = &cursor->catalog->tables[cursor->next];
        if (!sql_table_prepare(table))
            return SQLITE_NOMEM;
        if (cursor->next_column == table->column_count)
            continue;
        cursor->table = table;
        cursor->column = &table->columns[cursor->next_column++];
        return SQLITE_ROW;
    }
    return SQLITE_DONE;
}

static void field_value(const struct cursor *cursor, sqlite3_context *context, int column) {
    const struct sql_column *shown = cursor->column;
    switch (column) {
    case FIELD_TABLE: result_text(context, cursor->table->name); break;
    case FIELD_NAME: result_text(context, shown->name); break;
    case FIELD_NUMBER: result_nonzero(context, shown->field ? shown->field->number : 0); break;
    case FIELD_TYPE: result_text(context, sql_types[shown->type].name); break;
    case FIELD_NULLABLE: sqlite3_result_int(context, shown->nullable); break;
    case FIELD_HIDDEN: sqlite3_result_int(context, shown->hidden); break;
    default: result_nonzero(context, shown->key_position); break; /* the last column */
    }
}

/* ---- maroon_tasks ---- */

enum {
    TASK_ID = ID_COLUMN,
    TASK_METHOD,
    TASK_APPLICATION,
    TASK_VERSION,
    TASK_STAGE,
    TASK_WAITS_FOR,
    TASK_WAKES_AT,
    TASK_STARTED_AT,
    TASK_CHANGED_AT,
    TASK_STARTED_US,
    TASK_CHANGED_US,
    TASK_AGE,
    TASK_IDLE,
    TASK_STEPS,
    TASK_CODE,
    TASK_MESSAGE,
    TASK_BLOCKED,
    TASK_CALLER,
    TASK_PARENT,
    TASK_OPEN_CHILDREN,
    TASK_EXTERNAL_CALLS,
    TASK_COMPENSATIONS,
    TASK_WATCHED_ROWS,
    TASK_QUEUE_KEY,
    TASK_HOLDS_SLOT,
    TASK_SAVED_BYTES
};

static const struct sql_column TASK_COLUMNS[] = {
    [TASK_ID] = KEY("id", UINT64, 1),
    [TASK_METHOD] = COLUMN("method", STRING),
    [TASK_APPLICATION] = NULLABLE("application", STRING),
    [TASK_VERSION] = NULLABLE("version", INT64),
    [TASK_STAGE] = COLUMN("stage", STRING),
    [TASK_WAITS_FOR] = NULLABLE("waits_for", STRING),
    [TASK_WAKES_AT] = NULLABLE("wakes_at", TIMESTAMP),
    [TASK_STARTED_AT] = COLUMN("started_at", TIMESTAMP),
    [TASK_CHANGED_AT] = COLUMN("changed_at", TIMESTAMP),
    [TASK_STARTED_US] = COLUMN("started_us", INT64),
    [TASK_CHANGED_US] = COLUMN("changed_us", INT64),
    [TASK_AGE] = COLUMN("age_s", DOUBLE),
    [TASK_IDLE] = COLUMN("idle_s", DOUBLE),
    [TASK_STEPS] = COLUMN("steps", UINT32),
    [TASK_CODE] = NULLABLE("code", STRING),
    [TASK_MESSAGE] = NULLABLE("message", STRING),
    [TASK_BLOCKED] = COLUMN("blocked", BOOL),
    [TASK_CALLER] = NULLABLE("caller", STRING),
    [TASK_PARENT] = NULLABLE("parent", UINT64),
    [TASK_OPEN_CHILDREN] = COLUMN("open_children", UINT32),
    [TASK_EXTERNAL_CALLS] = COLUMN("external_calls", UINT32),
    [TASK_COMPENSATIONS] = COLUMN("compensations", UINT32),
    [TASK_WATCHED_ROWS] = COLUMN("watched_rows", UINT32),
    [TASK_QUEUE_KEY] = NULLABLE("queue_key", STRING),
    [TASK_HOLDS_SLOT] = NULLABLE("holds_slot", BOOL),
    [TASK_SAVED_BYTES] = COLUMN("saved_bytes", UINT32),
};

static void start_tasks(struct cursor *cursor, const struct selection *selection) {
    const struct runtime *runtime = cursor->catalog->runtime;
    if (selection->has_owner)
        stored_calls_by_parent(&cursor->scan, runtime, selection->owner);
    else
        stored_calls_by_id(&cursor->scan, runtime, selection->low, selection->high,
                           selection->descending);
}

static int next_task(struct cursor *cursor) {
    return stored_calls_next(&cursor->scan, &cursor->call) ? SQLITE_ROW : SQLITE_DONE;
}

static void result_call_text(sqlite3_context *context, const struct cursor *cursor,
                             enum stored_call_text which) {
    char text[STORED_CALL_TEXT_BYTES];
    stored_call_text(&cursor->scan, which, text);
    result_text(context, text);
}

static void result_queue_of_call(sqlite3_context *context, const struct cursor *cursor,
                                 int column) {
    char key[STORED_QUEUE_KEY_BYTES];
    bool holds_slot;
    if (!stored_queue_of_call(cursor->catalog->runtime, cursor->call.id, key, &holds_slot))
        return;
    if (column == TASK_QUEUE_KEY)
        sqlite3_result_text(context, key, -1, SQLITE_TRANSIENT);
    else
        sqlite3_result_int(context, holds_slot);
}

static void task_value(const struct cursor *cursor, sqlite3_context *context, int column) {
    const struct stored_call *call = &cursor->call;
    switch (column) {
    case TASK_ID: sql_result_uint64(context, call->id); break;
    case TASK_METHOD: result_call_text(context, cursor, STORED_CALL_METHOD); break;
    case TASK_APPLICATION: result_text(context, call->application); break;
    case TASK_VERSION: result_nonzero(context, call->version); break;
    case TASK_STAGE: result_text(context, call->stage); break;
    case TASK_WAITS_FOR: result_call_text(context, cursor, STORED_CALL_WAITS_FOR); break;
    case TASK_WAKES_AT: result_time(context, call->wakes_us); break;
    case TASK_STARTED_AT: result_time(context, call->started_us); break;
    case TASK_CHANGED_AT: result_time(context, call->changed_us); break;
    case TASK_STARTED_US: sql_result_uint64(context, call->started_us); break;
    case TASK_CHANGED_US: sql_result_uint64(context, call->changed_us); break;
    case TASK_AGE: result_age(context, cursor, call->started_us); break;
    case TASK_IDLE: result_age(context, cursor, call->changed_us); break;
    case TASK_STEPS: sql_result_uint64(context, call->steps); break;
    case TASK_CODE: result_text(context, call->ended ? mrn_code_text(call->code) : NULL); break;
    case TASK_MESSAGE: result_call_text(context, cursor, STORED_CALL_MESSAGE); break;
    case TASK_BLOCKED: sqlite3_result_int(context, call->blocked); break;
    case TASK_CALLER: result_call_text(context, cursor, STORED_CALL_CALLER); break;
    case TASK_PARENT: result_nonzero(context, stored_call_parent(&cursor->scan)); break;
    case TASK_OPEN_CHILDREN: sql_result_uint64(context, call->open_children); break;
    case TASK_EXTERNAL_CALLS: sql_result_uint64(context, call->external_calls); break;
    case TASK_COMPENSATIONS: sql_result_uint64(context, call->compensations); break;
    case TASK_WATCHED_ROWS: sql_result_uint64(context, call->watched_rows); break;
    case TASK_QUEUE_KEY:
    case TASK_HOLDS_SLOT: result_queue_of_call(context, cursor, column); break;
    default: sql_result_uint64(context, call->saved_bytes); break; /* the last column */
    }
}

/* ---- maroon_external_calls ---- */

enum {
    EXTERNAL_ID = ID_COLUMN,
    EXTERNAL_TASK,
    EXTERNAL_METHOD,
    EXTERNAL_STATE,
    EXTERNAL_KEY,
    EXTERNAL_STARTED_AT,
    EXTERNAL_AGE,
    EXTERNAL_DUE_AT,
    EXTERNAL_ATTEMPTS,
    EXTERNAL_IN_DOUBT,
    EXTERNAL_COMPENSATION,
    EXTERNAL_CODE,
    EXTERNAL_MESSAGE
};

static const struct sql_column EXTERNAL_COLUMNS[] = {
    [EXTERNAL_ID] = KEY("id", UINT64, 1),
    [EXTERNAL_TASK] = COLUMN("task", UINT64),
    [EXTERNAL_METHOD] = COLUMN("method", STRING),
    [EXTERNAL_STATE] = COLUMN("state", STRING),
    [EXTERNAL_KEY] = COLUMN("idempotency_key", STRING),
    [EXTERNAL_STARTED_AT] = COLUMN("started_at", TIMESTAMP),
    [EXTERNAL_AGE] = COLUMN("age_s", DOUBLE),
    [EXTERNAL_DUE_AT] = NULLABLE("due_at", TIMESTAMP),
    [EXTERNAL_ATTEMPTS] = COLUMN("attempts", UINT32),
    [EXTERNAL_IN_DOUBT] = COLUMN("in_doubt", BOOL),
    [EXTERNAL_COMPENSATION] = COLUMN("compensation", BOOL),
    [EXTERNAL_CODE] = NULLABLE("code", STRING),
    [EXTERNAL_MESSAGE] = NULLABLE("message", STRING),
};

static void start_external_calls(struct cursor *cursor, const struct selection *selection) {
    const struct runtime *runtime = cursor->catalog->runtime;
    if (selection->has_owner)
        stored_external_calls_by_task(&cursor->scan, runtime, selection->owner);
    else if (selection->low == selection->high)
        stored_external_calls_by_id(&cursor->scan, runtime, selection->low);
    else
        stored_external_calls_all(&cursor->scan, runtime);
}

static int next_external_call(struct cursor *cursor) {
    return stored_external_calls_next(&cursor->scan, &cursor->external) ? SQLITE_ROW : SQLITE_DONE;
}

static void external_call_value(const struct cursor *cursor, sqlite3_context *context, int column) {
    const struct stored_external_call *call = &cursor->external;
    switch (column) {
    case EXTERNAL_ID: sql_result_uint64(context, call->id); break;
    case EXTERNAL_TASK: sql_result_uint64(context, call->task); break;
    case EXTERNAL_METHOD: result_text(context, call->method); break;
    case EXTERNAL_STATE: result_text(context, call->state); break;
    case EXTERNAL_KEY: result_text(context, call->idempotency_key); break;
    case EXTERNAL_STARTED_AT: result_time(context, call->started_us); break;
    case EXTERNAL_AGE: result_age(context, cursor, call->started_us); break;
    case EXTERNAL_DUE_AT: result_time(context, call->due_us); break;
    case EXTERNAL_ATTEMPTS: sql_result_uint64(context, call->attempts); break;
    case EXTERNAL_IN_DOUBT: sqlite3_result_int(context, call->in_doubt); break;
    case EXTERNAL_COMPENSATION: sqlite3_result_int(context, call->compensation); break;
    case EXTERNAL_CODE:
        result_text(context, call->answered ? mrn_code_text(call->code) : NULL);
        break;
    default: result_text(context, call->message); break; /* the last column */
    }
}

/* ---- maroon_queues, maroon_queue_keys ---- */

enum { QUEUE_METHOD, QUEUE_QUEUED, QUEUE_RUNNING, QUEUE_OLDEST, QUEUE_PERCENT, QUEUE_SHARED };
enum { QUEUE_CONCURRENCY = QUEUE_SHARED, QUEUE_RATE, QUEUE_BACKLOG, QUEUE_TOTAL_BACKLOG };

static const struct sql_column QUEUE_COLUMNS[] = {
    [QUEUE_METHOD] = KEY("method", STRING, 1),
    [QUEUE_QUEUED] = COLUMN("queued", UINT32),
    [QUEUE_RUNNING] = COLUMN("running", UINT32),
    [QUEUE_OLDEST] = COLUMN("oldest_s", DOUBLE),
    [QUEUE_PERCENT] = COLUMN("backlog_percent", UINT32),
    [QUEUE_CONCURRENCY] = NULLABLE("concurrency", UINT32),
    [QUEUE_RATE] = NULLABLE("rate_per_s", DOUBLE),
    [QUEUE_BACKLOG] = NULLABLE("backlog", UINT32),
    [QUEUE_TOTAL_BACKLOG] = NULLABLE("total_backlog", UINT32),
};

static const struct sql_column QUEUE_KEY_COLUMNS[] = {
    [QUEUE_METHOD] = KEY("method", STRING, 1),
    [QUEUE_QUEUED] = COLUMN("queued", UINT32),
    [QUEUE_RUNNING] = COLUMN("running", UINT32),
    [QUEUE_OLDEST] = COLUMN("oldest_s", DOUBLE),
    [QUEUE_PERCENT] = COLUMN("backlog_percent", UINT32),
    [QUEUE_SHARED] = KEY("queue_key", STRING, 2),
};

static int next_queue(struct cursor *cursor) {
    return stored_queue_next(cursor->catalog->runtime, &cursor->next, &cursor->queue) ? SQLITE_ROW
                                                                                      : SQLITE_DONE;
}

static int next_queue_key(struct cursor *cursor) {
    while (stored_queue_key_at(cursor->catalog->runtime, cursor->next++, &cursor->queue))
        if (cursor->queue.queued + cursor->queue.running > 0)
            return SQLITE_ROW;
    return SQLITE_DONE;
}

static void queue_value(const struct cursor *cursor, sqlite3_context *context, int column) {
    const struct stored_queue *queue = &cursor->queue;
    switch (column) {
    case QUEUE_METHOD: result_text(context, queue->method); break;
    case QUEUE_QUEUED: sql_result_uint64(context, queue->queued); break;
    case QUEUE_RUNNING: sql_result_uint64(context, queue->running); break;
    case QUEUE_OLDEST: sqlite3_result_double(context, (double)queue->oldest_us / US_PER_S); break;
    case QUEUE_PERCENT: sql_result_uint64(context, queue->percent); break;
    case QUEUE_CONCURRENCY: result_nonzero(context, queue->concurrency); break;
    case QUEUE_RATE:
        if (queue->interval_us != 0)
            sqlite3_result_double(context, US_PER_S / (double)queue->interval_us);
        break;
    case QUEUE_BACKLOG: result_nonzero(context, queue->backlog); break;
    default: result_nonzero(context, queue->total_backlog); break; /* the last column */
    }
}

static void queue_key_value(const struct cursor *cursor, sqlite3_context *context, int column) {
    if (column < QUEUE_SHARED)
        queue_value(cursor, context, column);
    else
        sqlite3_result_text(context, cursor->queue.key, -1, SQLITE_TRANSIENT);
}

/* ---- maroon_versions ---- */

enum {
    VERSION_APPLICATION,
    VERSION_NUMBER,
    VERSION_STATUS,
    VERSION_HASH,
    VERSION_MODULE_BYTES,
    VERSION_CHANGED_AT,
    VERSION_CALLS
};

static const struct sql_column VERSION_COLUMNS[] = {
    [VERSION_APPLICATION] = NULLABLE("application", STRING),
    [VERSION_NUMBER] = NULLABLE("version", INT64),
    [VERSION_STATUS] = COLUMN("status", STRING),
    [VERSION_HASH] = KEY("hash", STRING, 1),
    [VERSION_MODULE_BYTES] = COLUMN("module_bytes", UINT32),
    [VERSION_CHANGED_AT] = NULLABLE("changed_at", TIMESTAMP),
    [VERSION_CALLS] = COLUMN("calls", UINT32),
};

static int next_version(struct cursor *cursor) {
    while (cursor->next < runtime_version_slots(cursor->catalog->runtime))
        if (runtime_version_at(cursor->catalog->runtime, cursor->next++, &cursor->code))
            return SQLITE_ROW;
    return SQLITE_DONE;
}

static void version_value(const struct cursor *cursor, sqlite3_context *context, int column) {
    static const char *const STATUSES[] = {[RUNTIME_VERSION_OFFERED] = "uploading",
                                           [RUNTIME_VERSION_STORED] = "stored",
                                           [RUNTIME_VERSION_ACTIVE] = "active",
                                           [RUNTIME_VERSION_REPLACED] = "replaced"};
    const struct runtime_version *code = &cursor->code;
    char hash[2 * sizeof code->hash.bytes + 1];
    switch (column) {
    case VERSION_APPLICATION: result_text(context, code->application); break;
    case VERSION_NUMBER: result_nonzero(context, code->version); break;
    case VERSION_STATUS: result_text(context, STATUSES[code->status]); break;
    case VERSION_HASH:
        result_text(context,
                    sodium_bin2hex(hash, sizeof hash, code->hash.bytes, sizeof code->hash.bytes));
        break;
    case VERSION_MODULE_BYTES: sql_result_uint64(context, code->length_bytes); break;
    case VERSION_CHANGED_AT: result_time(context, code->changed_us); break;
    default: sql_result_uint64(context, code->calls); break; /* the last column */
    }
}

/* ---- the module ---- */

#define COLUMNS(array) .columns = (array), .column_count = sizeof(array) / sizeof(array)[0]

static const struct sql_system_table SYSTEM_TABLES[SQL_SYSTEM_TABLES] = {
    {"maroon_tables", COLUMNS(TABLE_COLUMNS), .next = next_table, .value = table_value},
    {"maroon_columns", COLUMNS(FIELD_COLUMNS), .next = next_field, .value = field_value},
    {"maroon_tasks", COLUMNS(TASK_COLUMNS), .start = start_tasks, .owner_column = TASK_PARENT,
     .ordered = true, .next = next_task, .value = task_value},
    {"maroon_external_calls", COLUMNS(EXTERNAL_COLUMNS), .start = start_external_calls,
     .owner_column = EXTERNAL_TASK, .next = next_external_call, .value = external_call_value},
    {"maroon_versions", COLUMNS(VERSION_COLUMNS), .next = next_version, .value = version_value},
    {"maroon_queues", COLUMNS(QUEUE_COLUMNS), .next = next_queue, .value = queue_value},
    {"maroon_queue_keys", COLUMNS(QUEUE_KEY_COLUMNS), .next = next_queue_key,
     .value = queue_key_value}};

void sql_system_table_init(struct sql_table *table, uint32_t index) {
    table->system = &SYSTEM_TABLES[index];
    table->columns = table->system->columns;
    table->column_count = table->system->column_count;
    snprintf(table->name, sizeof table->name, "%s", table->system->name);
}

/* Requests the constraint's value as the next argument of xFilter, if there is such a constraint. */
static bool use_constraint(sqlite3_index_info *info, const struct sql_table *table, uint32_t column,
                           enum pushdown_side side, int *argument_count) {
    const int constraint = pushdown_constraint(info, table, &table->columns[column], side);
    if (constraint >= 0)
        info->aConstraintUsage[constraint].argvIndex = ++*argument_count;
    return constraint >= 0;
}

/* Here `by_index` stands for the owner's column. */
static int best_index(sqlite3_vtab *vtab, sqlite3_index_info *info) {
    const struct sql_table *table = ((struct sql_vtab *)vtab)->table;
    const struct sql_system_table *system = table->system;
    union pushdown_plan plan = {.number = 0};
    int count = 0;
    info->estimatedRows = system->start != NULL ? 10000 : 20;
    if (system->start != NULL && use_constraint(info, table, ID_COLUMN, PUSHDOWN_EQUAL, &count)) {
        plan.by_key = 1;
        info->estimatedRows = 1;
    } else if (system->start != NULL &&
               use_constraint(info, table, system->owner_column, PUSHDOWN_EQUAL, &count)) {
        plan.by_index = 1;
        info->estimatedRows = 5;
    } else if (system->ordered) {
        plan.has_low = use_constraint(info, table, ID_COLUMN, PUSHDOWN_LOW, &count);
        plan.has_high = use_constraint(info, table, ID_COLUMN, PUSHDOWN_HIGH, &count);
        info->estimatedRows >>= count;
        info->orderByConsumed = info->nOrderBy > 0 && info->aOrderBy[0].iColumn == ID_COLUMN;
        plan.descending = info->orderByConsumed && info->aOrderBy[0].desc;
    }
    info->idxNum = plan.number;
    info->estimatedCost = (double)info->estimatedRows;
    return SQLITE_OK;
}

/* False: no row matches. */
static bool select_rows(union pushdown_plan plan, sqlite3_value **values,
                        struct selection *ret_selection) {
    *ret_selection = (struct selection){.high = UINT64_MAX, .descending = plan.descending};
    if (plan.by_key || plan.by_index) {
        uint64_t id = 0;
        const enum pushdown_result result = pushdown_uint64(values[0], PUSHDOWN_EQUAL, &id);
        if (result == PUSHDOWN_BOUND)
            *ret_selection =
                (struct selection){.low = id, .high = id, .has_owner = plan.by_index, .owner = id};
        return result != PUSHDOWN_EMPTY;
    }
    if (plan.has_low &&
        pushdown_uint64(*values++, PUSHDOWN_LOW, &ret_selection->low) == PUSHDOWN_EMPTY)
        return false;
    return !plan.has_high ||
           pushdown_uint64(*values, PUSHDOWN_HIGH, &ret_selection->high) != PUSHDOWN_EMPTY;
}

static int cursor_open(sqlite3_vtab *vtab, sqlite3_vtab_cursor **ret_cursor) {
    const struct sql_table *table = ((struct sql_vtab *)vtab)->table;
    struct cursor *cursor = sqlite3_malloc(sizeof *cursor);
    if (cursor == NULL)
        return SQLITE_NOMEM;
    *cursor = (struct cursor){.system = table->system, .catalog = table->catalog};
    *ret_cursor = &cursor->base;
    return SQLITE_OK;
}

static int cursor_close(sqlite3_vtab_cursor *base) {
    sqlite3_free(base);
    return SQLITE_OK;
}

static int cursor_next(sqlite3_vtab_cursor *base) {
    struct cursor *cursor = (struct cursor *)base;
    const int code = cursor->system->next(cursor);
    cursor->at_end = code != SQLITE_ROW;
    return code == SQLITE_ROW || code == SQLITE_DONE ? SQLITE_OK : code;
}

static int cursor_filter(sqlite3_vtab_cursor *base, int number, const char *description, int count,
                         sqlite3_value **values) {
    struct cursor *cursor = (struct cursor *)base;
    struct selection selection;
    (void)description, (void)count;
    cursor->next = cursor->next_column = 0;
    cursor->at_end = !select_rows((union pushdown_plan){.number = number}, values, &selection);
    if (cursor->at_end)
        return SQLITE_OK;
    if (cursor->system->start != NULL)
        cursor->system->start(cursor, &selection);
    return cursor_next(base);
}

static int cursor_is_at_end(sqlite3_vtab_cursor *base) {
    return ((struct cursor *)base)->at_end;
}

static int cursor_column(sqlite3_vtab_cursor *base, sqlite3_context *context, int column) {
    const struct cursor *cursor = (struct cursor *)base;
    cursor->system->value(cursor, context, column);
    return SQLITE_OK;
}

const sqlite3_module sql_system_module = {.xConnect = sql_vtab_connect,
                                          .xBestIndex = best_index,
                                          .xDisconnect = sql_vtab_disconnect,
                                          .xOpen = cursor_open,
                                          .xClose = cursor_close,
                                          .xFilter = cursor_filter,
                                          .xNext = cursor_next,
                                          .xEof = cursor_is_at_end,
                                          .xColumn = cursor_column};
