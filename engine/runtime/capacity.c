#include "runtime/capacity.h"

#include "runtime/tasks/archive.h"
#include "runtime/tasks/tasks.h"

/* Archives share the table of pieces with the calls. */
static uint64_t archives_bytes(const struct runtime *runtime) {
    const struct table *pieces = tasks_table(runtime, TASKS_TABLE_PIECE)->rows.list[0].rows;
    const uint32_t count = runtime_table_count(pieces);
    return count ? runtime_table_owned_bytes(pieces) / count * tasks_archives_pieces(runtime) : 0;
}

static void add_calls(const struct runtime *runtime, struct runtime_capacity *capacity) {
    const struct tasks_head *head = tasks_head(runtime);
    const uint32_t table_count = tasks_application(runtime)->table_count;
    for (uint32_t i = 0; i < table_count; i++)
        if (i != TASKS_TABLE_LARGE_CHUNK && i != TASKS_TABLE_SMALL_CHUNK)
            capacity->calls_bytes +=
                runtime_table_owned_bytes(tasks_table(runtime, i)->rows.list[0].rows);
    capacity->rows_bytes -= capacity->calls_bytes;
    capacity->archives_bytes = archives_bytes(runtime);
    capacity->calls_bytes -= head->finished_bytes + capacity->archives_bytes;
    capacity->finished_bytes = head->finished_bytes;
    capacity->reserved_bytes = head->reserved_bytes;
    capacity->state_used_bytes += head->reserved_bytes;
    capacity->parked_calls = head->parked;
    capacity->histories_bytes = runtime_histories_head(runtime)->bytes;
    capacity->dropped_histories = runtime_histories_head(runtime)->dropped_count;
}

void runtime_capacity(const struct runtime *runtime, struct runtime_capacity *ret_capacity) {
    struct runtime_capacity capacity = {
        .service_time_us = tasks_key_time_us(runtime),
        .state_used_bytes = runtime_growth_used_bytes(runtime),
        .indexes_bytes = runtime_indexes_bytes(runtime),
        .modules_bytes = runtime_catalogue_bytes(runtime),
        .keys = runtime_key_store_count(runtime),
        .keys_bytes = runtime_key_store_bytes(runtime),
        .keys_added = runtime->keys_added.count,
        .keys_added_byte_seconds = runtime->keys_added.byte_seconds,
    };
    capacity.rows_bytes =
        capacity.state_used_bytes - capacity.indexes_bytes - capacity.modules_bytes;
    if (runtime->deployment != NULL)
        add_calls(runtime, &capacity);
    *ret_capacity = capacity;
}

static_assert(RUNTIME_CAPACITY_TABLES == CATALOGUE_TABLES_MAX, "every table has a number");

void runtime_bounded_tables(const struct runtime *runtime,
                            void (*visit)(void *user, const struct runtime_bounded_table *table),
                            void *user) {
    for (uint32_t a = 0; runtime->deployment != NULL && a < CATALOGUE_SYSTEM; a++) {
        const struct row_application *application = &runtime->deployment->applications[a].rows;
        for (uint32_t i = 0; i < application->table_count; i++) {
            const struct row_table *table = &application->tables[i];
            if (table->code != NULL && table->schema->max_rows != 0)
                visit(user, &(struct runtime_bounded_table){
                                .number = (uint32_t)(table->rows.list[0].rows - runtime->tables),
                                .lasting = table->lasting,
                                .rows = runtime_generations_count(&table->rows),
                                .max_rows = table->schema->max_rows,
                                .name = table->code->message->name});
        }
    }
}
