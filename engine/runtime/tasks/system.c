/* The application `maroon`: its tables are those of durable calls, its code is the node. */
#include <assert.h>
#include <string.h>

#include "runtime/exec/module.h"
#include "runtime/tasks/tasks.h"
#include "runtime/watch/hooks.h"

extern const struct mrn_module runtime_task_module; /* maroon_main.c, which is generated */

struct schema *tasks_schema(void) {
    const struct mrn_module *module = &runtime_task_module;
    struct schema_error error;
    struct schema *schema = schema_open(module->schema, module->schema_bytes, &error);
    if (schema == NULL)
        return NULL;
    assert(schema->table_count == TASKS_TABLES);
    schema->table_count = TASKS_LEVEL_8_TABLES;
    assert(schema->method_count == module->entry_count);
    for (uint32_t i = 0; i < schema->method_count; i++)
        schema->methods[i].call = module->entries[i].call;
    return schema;
}

/* Every step uses the head several times, so this avoids a call to runtime_catalogue. */
static uint64_t head_offset(const struct runtime *runtime) {
    const struct deployed_head *deployed =
        runtime_state_at(&runtime->state, REGION_DEPLOYED_OFFSET);
    return ((uint64_t)deployed->page << STATE_PAGE_SHIFT) + offsetof(struct catalogue, tasks);
}

const struct tasks_head *tasks_head(const struct runtime *runtime) {
    return runtime_state_at(&runtime->state, head_offset(runtime));
}

struct tasks_head *tasks_head_write(struct runtime *runtime) {
    return runtime_state_write(&runtime->state, head_offset(runtime), sizeof(struct tasks_head));
}

uint64_t tasks_service_us(const struct runtime *runtime) {
    return region(runtime)->logical_time_us - tasks_head(runtime)->leaped_us;
}

uint64_t tasks_key_time_us(const struct runtime *runtime) {
    return runtime->deployment != NULL ? tasks_service_us(runtime)
                                       : region(runtime)->logical_time_us;
}

uint64_t tasks_queue(struct runtime *runtime) {
    const uint64_t *queued = &tasks_head(runtime)->queued;
    uint64_t offset = (uint64_t)((const uint8_t *)queued - runtime->state.base);
    return ++*(uint64_t *)runtime_state_write(&runtime->state, offset, sizeof *queued);
}

uint64_t tasks_method_ids(const struct schema_method *method) {
    return (uint64_t)wire_name_id(method->service, strlen(method->service)) << 32 |
           wire_name_id(method->name, strlen(method->name));
}

bool tasks_find(const struct runtime *runtime, uint64_t id, struct maroon_task *ret_task,
                uint64_t *ret_place) {
    const struct row_table *table = tasks_table(runtime, TASKS_TABLE_TASK);
    return runtime_generations_look(&table->rows, &id, ret_task, ret_place);
}

bool tasks_read(const struct runtime *runtime, uint64_t id, struct maroon_task *ret_task) {
    uint64_t place;
    return tasks_find(runtime, id, ret_task, &place);
}

struct maroon_task tasks_get(const struct runtime *runtime, uint64_t id) {
    struct maroon_task task;
    bool there = tasks_read(runtime, id, &task);
    assert(there);
    (void)there;
    return task;
}

static_assert(sizeof(struct maroon_task) == 10 * sizeof(uint64_t) + 18 * sizeof(uint32_t),
              "no holes: rows are stored as they are");

/* Returns its turn before. */
static uint64_t store_at(struct runtime *runtime, const struct maroon_task *task, uint64_t place) {
    const uint32_t key_bytes = sizeof task->id;
    uint64_t before;
    if (transition_observer != NULL) {
        const struct maroon_task stored = tasks_get(runtime, task->id); /* zeros if it is new */
        transition_report(TRANSITION_OF_CALL, call_state_of(&stored), call_state_of(task));
    }
    if (WATCH_ACTIVE(runtime->rows.change_ring))
        change_ring_add_durable_call(runtime->rows.change_ring);
    memcpy(&before, runtime_state_at(&runtime->state, place), sizeof before);
    memcpy(runtime_state_write(&runtime->state, place, sizeof *task - key_bytes),
           (const uint8_t *)task + key_bytes, sizeof *task - key_bytes);
    return before;
}

void tasks_store_at(struct runtime *runtime, const struct maroon_task *task, uint64_t place) {
    if (place == 0) {
        tasks_store(runtime, task);
        return;
    }
    uint64_t before = store_at(runtime, task, place);
    if (before != task->turn)
        tasks_turn_change(runtime, task->id, before, task->turn);
}

void tasks_store(struct runtime *runtime, const struct maroon_task *task) {
    const struct row_table *table = tasks_table(runtime, TASKS_TABLE_TASK);
    uint32_t count = runtime_table_count(table->rows.list[0].rows);
    uint64_t place = runtime_generations_place(&table->rows, &task->id);
    if (place == 0)
        module_stop_full();
    if (runtime_table_count(table->rows.list[0].rows) == count) {
        tasks_store_at(runtime, task, place);
        return;
    }
    const uint64_t turn[2] = {task->turn, task->id};
    (void)store_at(runtime, task, place);
    runtime_index_change(&runtime->rows, table->first_index, turn, true);
    runtime_index_change(&runtime->rows, table->first_index + 1, &task->id, true);
}
