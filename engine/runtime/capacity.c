#include "runtime/capacity.h"

#include "runtime/tasks/tasks.h"

static void add_calls(const struct runtime *runtime, struct runtime_capacity *capacity) {
    const struct tasks_head *head = tasks_head(runtime);
    const uint32_t table_count = tasks_application(runtime)->table_count;
    for (uint32_t i = 0; i < table_count && i <= TASKS_TABLE_CHILD; i++)
        capacity->calls_bytes +=
            runtime_table_owned_bytes(tasks_table(runtime, i)->rows.list[0].rows);
    capacity->rows_bytes -= capacity->calls_bytes;
    capacity->calls_bytes -= head->finished_bytes;
    capacity->finished_bytes = head->finished_bytes;
    capacity->reserved_bytes = head->reserved_bytes;
    capacity->state_used_bytes += head->reserved_bytes;
    capacity->parked_calls = head->parked;
}

void runtime_capacity(const struct runtime *runtime, struct runtime_capacity *ret_capacity) {
    struct runtime_capacity capacity = {
        .service_time_us = tasks_key_time_us(runtime),
        .state_limit_bytes = runtime->rules.state_bytes,
        .state_used_bytes = runtime_growth_used_bytes(runtime),
        .indexes_bytes = runtime_indexes_bytes(runtime),
        .modules_bytes = runtime_catalogue_bytes(runtime),
        .keys = runtime_key_store_count(runtime),
        .keys_bytes = runtime_key_store_bytes(runtime),
        .keys_added = runtime->keys_added.count,
        .keys_added_bytes = runtime->keys_added.bytes,
        .keys_added_byte_seconds = runtime->keys_added.byte_seconds,
    };
    capacity.rows_bytes =
        capacity.state_used_bytes - capacity.indexes_bytes - capacity.modules_bytes;
    if (runtime->deployment != NULL)
        add_calls(runtime, &capacity);
    *ret_capacity = capacity;
}
