/* The staged version of an application: the one that may be activated next. This file works out
 * its stored schema, and builds its new indexes in the background. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/internal.h"
#include "runtime/tables/key_text.h"

/* ---- indexes ---- */

/* Whether the staged version declares this index, and stored values could exceed its bounds. Indexes
 * that are only kept for older versions accept any value. */
static bool must_fit(const struct runtime *runtime, const struct staged_version *staged,
                     uint32_t table, uint32_t position) {
    const struct schema *next = runtime->deployment->codes[staged->code - 1];
    const struct schema_index *index = &staged->stored->tables[table].indexes[position];
    bool has_slot = false;
    for (uint32_t p = 0; p < index->named_count; p++)
        has_slot |= schema_is_slot(index->parts[p].field);
    for (uint32_t t = 0; has_slot && t < next->table_count; t++)
        if (schema_stored_place(staged->stored, next, t) == table)
            return position < next->tables[t].index_count;
    return false;
}

/* Whether an existing index can be reused. A unique index can replace a non-unique one with the
 * same keys, but not the reverse. `checked`: only an index of the active version will do. */
static bool has_index(const struct row_table *table, const struct schema_index *wanted,
                      bool checked) {
    const struct schema_table *owner = checked ? table->code : table->schema;
    for (uint32_t i = 0; owner != NULL && i < owner->index_count; i++) {
        const struct schema_index *index = &table->schema->indexes[i];
        if (runtime_index_same(index, wanted) && (index->unique || !wanted->unique))
            return true;
    }
    return false;
}

static int index_begin(struct rows *rows, const struct row_table *table, uint32_t place,
                       bool checked) {
    uint32_t number = table->first_index + place;
    const struct schema_index *index = &table->schema->indexes[place];
    runtime_index_declare(rows, number, index, table);
    int error = runtime_btree_open(&rows->btrees[number], index->words);
    if (error == 0 && (index->unique || checked))
        error = runtime_btree_open(&rows->doubles[number - ROWS_STAGED], index->words);
    return error;
}

/* `from` is the same table in the active version. */
static int table_begin(struct runtime *runtime, struct staged_version *staged, uint32_t place,
                       struct row_table *from) {
    struct row_table *table = &staged->tables[place];
    const struct schema_table *schema = &staged->stored->tables[place];
    *table = (struct row_table){.schema = schema, .first_index = ROWS_STAGED + from->first_index};
    if (!runtime_generations_view(&table->rows, &from->rows, schema))
        return MRN_ERR_NO_MEMORY;
    if (!schema_message_same(from->schema->message, schema->message)) {
        table->to_rows = schema_conversion_open(from->schema, schema);
        if (table->to_rows == NULL)
            return MRN_ERR_NO_MEMORY;
    }
    from->staged = table;
    int error = 0;
    for (uint32_t i = 0; i < schema->index_count && error == 0; i++) {
        const bool checked = must_fit(runtime, staged, place, i);
        if (has_index(from, &schema->indexes[i], checked))
            continue;
        error = index_begin(&runtime->rows, table, i, checked);
        for (uint32_t k = 0; k < table->rows.count; k++)
            staged->left[place].left[k] = runtime_table_count(table->rows.list[k].rows);
    }
    return error;
}

/* ---- opening and closing ---- */

static int tables_begin(struct runtime *runtime, struct deployed_application *application) {
    struct staged_version *staged = &application->staged;
    int error = 0;
    for (uint32_t i = 0; i < staged->made.table_count && error == 0; i++)
        if (staged->made.before[i] != SCHEMA_NOWHERE)
            error = table_begin(runtime, staged, i,
                                runtime_deployed_rows(application, staged->made.before[i]));
    return error != 0 ? error : runtime_indexes_fit(runtime);
}

/* These messages are stored in the state, so they can change only with a new level. */
static void refuse(struct staged_version *staged, enum schema_refusal why) {
    static const char *const TEXTS[] = {
        [SCHEMA_REFUSAL_NONE] = "it cannot follow the versions before it",
        [SCHEMA_REFUSAL_KEY] = "a table has another key than before: make a new table of it, and a "
                               "method that copies the rows",
        [SCHEMA_REFUSAL_NUMBER] = "a field has the number that one of another type had: give it a "
                                  "number that was not used",
        [SCHEMA_REFUSAL_NAME] =
            "a table has the name that another one had: take another name, or prune first",
        [SCHEMA_REFUSAL_TABLES] =
            "with tables that are hidden there would be more than 100: prune first",
        [SCHEMA_REFUSAL_ROWS] =
            "with the fields of earlier versions a row or key would be too large: prune first",
    };
    char reason[REASON_STORED_BYTES];
    if (why == SCHEMA_REFUSAL_INDEXES)
        reason_print(reason, REASON_KEPT_INDEXES_LIMIT, "%d|%.200s", SCHEMA_INDEXES_MAX,
                     staged->made.crowded_table);
    else if (why > SCHEMA_REFUSAL_INDEXES)
        reason_print(reason,
                     why == SCHEMA_REFUSAL_UNBOUNDED_INDEX ? REASON_INDEX_UNBOUNDED
                     : why == SCHEMA_REFUSAL_LIST_BOUND    ? REASON_LIST_BOUND_CHANGED
                                                           : REASON_ONEOF_CHANGED,
                     "%s", staged->made.refused_field);
    snprintf(staged->refused, sizeof staged->refused, "%.*s", (int)sizeof staged->refused - 1,
             why >= SCHEMA_REFUSAL_INDEXES ? reason : TEXTS[why]);
}

static bool has_durable_method(const struct schema *schema) {
    for (uint32_t i = 0; i < schema->method_count; i++)
        if (schema->methods[i].durable)
            return true;
    return false;
}

/* Counts the versions that keep their indexes when `code` becomes active, and lists them unless
 * `ret_schemas` is NULL. Until the next activation, their set can only shrink. It does not depend on
 * which calls wait, or indexes that are being built would be discarded again and again. */
static uint32_t versions_keeping(const struct runtime *runtime, uint32_t code,
                                 const struct schema **ret_schemas) {
    const uint32_t application = runtime_version_record(runtime, code)->application;
    uint32_t count = 0;
    if (!runtime_has(runtime, FEATURE_KEPT_INDEXES))
        return 0;
    for (uint32_t i = 0, slots = runtime_version_slots(runtime); i < slots; i++) {
        const struct code_record *record = runtime_version_record(runtime, i);
        if (i == code || record->application != application || record->version == 0 ||
            !has_durable_method(runtime->deployment->codes[i]))
            continue;
        if (ret_schemas != NULL)
            ret_schemas[count] = runtime->deployment->codes[i];
        count++;
    }
    return count;
}

static bool make_pruned(const struct runtime *runtime, uint32_t place,
                        struct schema_stored *ret_made, struct schema_error *ret_error) {
    const struct deployed_application *application = &runtime->deployment->applications[place];
    const struct prune_job *job = runtime_prune_job(runtime, place);
    const struct row_application *rows = &application->rows;
    bool narrowing[SCHEMA_TABLES_MAX] = {false};
    if (runtime_has(runtime, FEATURE_FULL_STATE_RECOVERY))
        for (uint32_t i = 0; i < rows->schema->table_count; i++)
            narrowing[i] = job != NULL ? runtime_prune_narrows(job, i)
                                       : runtime_prune_can_narrow(&runtime->rows, &rows->tables[i]);
    return schema_stored_prune(application->stored, rows->schema, narrowing, ret_made, ret_error);
}

static bool make_stored(const struct runtime *runtime, const struct staged_version *staged,
                        struct schema_stored *ret_made, struct schema_error *ret_error) {
    const uint32_t code = staged->code - 1;
    const uint32_t place = runtime_version_record(runtime, code)->application - 1;
    if (staged->prune)
        return make_pruned(runtime, place, ret_made, ret_error);
    const struct schema **keeping = calloc(runtime_version_slots(runtime), sizeof(struct schema *));
    *ret_error = (struct schema_error){.text = "", .no_memory = true};
    bool made = keeping != NULL &&
                schema_stored_next_keeping(runtime->deployment->applications[place].stored,
                                           runtime->deployment->codes[code], keeping,
                                           versions_keeping(runtime, code, keeping),
                                           runtime_has(runtime, FEATURE_INDEXED_STRINGS), ret_made,
                                           ret_error);
    free((void *)keeping);
    return made;
}

/* Evicting a version seldom changes the stored schema, and should not discard half-built indexes. */
static bool is_unchanged(const struct runtime *runtime, const struct staged_version *staged) {
    struct schema_stored made = {0};
    struct schema_error error;
    bool same = staged->stored != NULL && make_stored(runtime, staged, &made, &error) &&
                made.length_bytes == staged->made.length_bytes &&
                memcmp(made.bytes, staged->made.bytes, made.length_bytes) == 0;
    free(made.bytes);
    return same;
}

static int staged_begin(struct runtime *runtime, struct deployed_application *application) {
    struct staged_version *staged = &application->staged;
    struct schema_error error;
    if (!make_stored(runtime, staged, &staged->made, &error)) {
        refuse(staged, error.refusal);
        return error.no_memory ? MRN_ERR_NO_MEMORY : 0;
    }
    staged->stored = schema_stored_open(staged->made.bytes, staged->made.length_bytes,
                                        NULL); /* already validated */
    staged->tables = calloc(staged->made.table_count + 1, sizeof staged->tables[0]);
    staged->left = calloc(staged->made.table_count + 1, sizeof staged->left[0]);
    if (staged->stored == NULL || staged->tables == NULL || staged->left == NULL)
        return MRN_ERR_NO_MEMORY;
    return tables_begin(runtime, application);
}

int runtime_staged_open(struct runtime *runtime, uint32_t code, bool prune) {
    uint32_t place = runtime_version_record(runtime, code)->application - 1;
    struct deployed_application *application = &runtime->deployment->applications[place];
    struct staged_version *staged = &application->staged;
    uint32_t keeping = prune ? 0 : versions_keeping(runtime, code, NULL);
    if (staged->code == code + 1 && staged->prune == prune &&
        staged->level == runtime_level(runtime) &&
        (staged->keeping == keeping || is_unchanged(runtime, staged))) {
        staged->keeping = keeping;
        return 0;
    }
    runtime_staged_close(&runtime->rows, application);
    staged->code = code + 1;
    staged->prune = prune;
    staged->keeping = keeping;
    staged->level = runtime_level(runtime);
    int error = staged_begin(runtime, application);
    if (error != 0) /* discard partial work; the next call starts over */
        runtime_staged_close(&runtime->rows, application);
    return error;
}

void runtime_staged_close(struct rows *rows, struct deployed_application *application) {
    struct staged_version *staged = &application->staged;
    for (uint32_t i = 0; staged->tables != NULL && i < staged->made.table_count; i++) {
        struct row_table *table = &staged->tables[i];
        for (uint32_t k = 0; table->schema != NULL && k < table->schema->index_count; k++)
            if (rows->indexes[table->first_index + k].table == table)
                runtime_index_drop(rows, table->first_index + k);
        runtime_row_table_close(table);
    }
    for (uint32_t i = 0; i < application->rows.table_count; i++)
        application->rows.tables[i].staged = NULL;
    schema_close(staged->stored);
    free(staged->made.bytes);
    free(staged->tables);
    free(staged->left);
    memset(staged, 0, sizeof *staged);
}

/* ---- building the indexes ---- */

static void row_index(struct rows *rows, const struct row_table *table, uint64_t nth) {
    uint64_t row[ROW_WORDS], key[BTREE_KEY_WORDS_MAX];
    runtime_generations_at(&table->rows, nth, row);
    for (uint32_t i = 0; i < table->schema->index_count; i++) {
        const struct schema_index *index = &table->schema->indexes[i];
        if (rows->btrees[table->first_index + i].key_words == 0)
            continue;
        runtime_index_key(rows, index, row, index->part_count, key);
        runtime_index_change(rows, table->first_index + i, key, true);
    }
}

void runtime_staged_index_before_move(struct rows *rows, const struct row_table *table,
                                      uint32_t count) {
    uint64_t end = runtime_table_count(table->rows.list[0].rows);
    for (uint32_t i = 1; i < table->rows.count; i++) {
        uint32_t row_count = runtime_table_count(table->rows.list[i].rows);
        end += row_count;
        for (uint32_t k = 1; k <= count && k <= row_count; k++)
            row_index(rows, table, end - k);
    }
}

bool runtime_staged_moves_rows(const struct staged_version *staged) {
    for (uint32_t i = 0; i < staged->made.table_count; i++)
        if (staged->tables[i].to_rows != NULL &&
            runtime_generations_count(&staged->tables[i].rows) > 0)
            return true;
    return false;
}

/* Indexes each generation from its last row to its first. An insert appends a row and an erase
 * moves the last row, so any row that changes position is already indexed. */
static void table_step(struct rows *rows, const struct row_table *table, struct staged_rows *of,
                       uint32_t *rows_max) {
    uint64_t before = 0;
    for (uint32_t i = 0; i < table->rows.count; i++) {
        uint32_t count = runtime_table_count(table->rows.list[i].rows);
        if (of->left[i] > count)
            of->left[i] = count;
        for (; of->left[i] > 0 && *rows_max > 0; --*rows_max)
            row_index(rows, table, before + --of->left[i]);
        before += count;
    }
}

bool runtime_staged_complete(const struct staged_version *staged) {
    for (uint32_t i = 0; staged->left != NULL && i < staged->made.table_count; i++)
        for (uint32_t k = 0; k < staged->tables[i].rows.count; k++)
            if (staged->left[i].left[k] > 0)
                return false;
    return true;
}

bool runtime_staged_step(struct runtime *runtime, struct deployed_application *application,
                         uint32_t rows_max) {
    struct staged_version *staged = &application->staged;
    uint32_t budget = rows_max;
    for (uint32_t i = 0; staged->left != NULL && i < staged->made.table_count; i++)
        table_step(&runtime->rows, &staged->tables[i], &staged->left[i], &budget);
    staged->indexed_rows += rows_max - budget;
    return !runtime_staged_complete(staged);
}

static void describe_violation(const struct runtime *runtime, const struct row_table *table,
                               uint32_t place, char text[RUNTIME_OUTCOME_TEXT_BYTES]) {
    static const uint64_t LEAST[BTREE_KEY_WORDS_MAX];
    const struct rows *rows = &runtime->rows;
    uint32_t number = table->first_index + place;
    const struct schema_index *index = &table->schema->indexes[place];
    uint64_t row[ROW_WORDS] = {0}, other[ROW_WORDS] = {0};
    char one[156], two[156];
    const uint64_t *second = runtime_btree_above(&rows->doubles[number - ROWS_STAGED], LEAST, true);
    const struct schema_part *misfit = index_extended_misfit(index, second);
    schema_index_row(index, second, other);
    runtime_row_key_text(runtime, table->schema, other, two, sizeof two);
    if (misfit != NULL) {
        snprintf(
            text, RUNTIME_OUTCOME_TEXT_BYTES,
            "%.60s.%.60s cannot be indexed: the row with %s has more than %u bytes%s in it; raise "
            "(maroon.max_bytes) on the field, or change the row",
            table->schema->message->name, misfit->field->name, two, index_extended_bound(misfit),
            misfit->field->span == SCHEMA_SPAN_TEXT ? " or U+0000" : "");
        return;
    }
    schema_index_row(index, runtime_btree_below(&rows->btrees[number], second, false), row);
    runtime_row_key_text(runtime, table->schema, row, one, sizeof one);
    snprintf(text, RUNTIME_OUTCOME_TEXT_BYTES,
             "%.60s: %s and %s have the same values, and %.60s is to be unique",
             table->schema->message->name, one, two, index->name);
}

bool runtime_staged_allowed(const struct runtime *runtime,
                            const struct deployed_application *application,
                            char ret_text[RUNTIME_OUTCOME_TEXT_BYTES]) {
    const struct staged_version *staged = &application->staged;
    memcpy(ret_text, staged->refused, RUNTIME_OUTCOME_TEXT_BYTES);
    for (uint32_t i = 0; i < staged->made.table_count && *ret_text == '\0'; i++) {
        const struct row_table *table = &staged->tables[i];
        for (uint32_t k = 0; table->schema != NULL && k < table->schema->index_count; k++) {
            const struct btree *doubles =
                &runtime->rows.doubles[table->first_index + k - ROWS_STAGED];
            if (doubles->key_words == 0 || doubles->key_count == 0)
                continue;
            describe_violation(runtime, table, k, ret_text);
            break;
        }
    }
    return *ret_text == '\0';
}
