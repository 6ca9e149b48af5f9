#include "runtime/tasks/repair/misread.h"

#include <stdlib.h>

#include "runtime/exec/module.h"
#include "runtime/tasks/children.h"
#include "runtime/tasks/repair/checkpoints.h"
#include "runtime/tasks/repair/history.h"

/* Returns NULL if its messages are not checked. An application of the configuration has no other versions. */
static const struct schema *version_of(const struct runtime *runtime, uint32_t code) {
    if (code == 0 || !runtime_has(runtime, FEATURE_EXACT_HISTORIES))
        return NULL;
    return runtime->deployment->codes[code - 1];
}

/* ---- requests ---- */

struct stored_request {
    uint64_t owner;
    enum piece_kind kind;
    uint32_t length_bytes;
};

static const struct schema_field *compare_request(struct runtime *runtime,
                                                  struct stored_request request,
                                                  const struct schema_method *writer,
                                                  const struct schema_method *reader) {
    if (writer == NULL || reader == NULL || writer == reader || request.length_bytes == 0)
        return NULL;

    uint8_t *bytes = malloc(request.length_bytes);
    if (bytes == NULL) {
        runtime->state.failed = true;
        return NULL;
    }
    pieces_read(runtime, request.owner, request.kind, 0, bytes, request.length_bytes);
    const struct schema_field *field = history_misread_field(writer->request, reader->request,
                                                             bytes_of(bytes, request.length_bytes));
    free(bytes);
    return field;
}

const struct schema_field *misread_request(struct runtime *runtime, const struct maroon_task *task,
                                           const struct method_entry *target) {
    const struct checkpoint start = tasks_checkpoint_of(runtime, task);
    const struct schema *own = version_of(runtime, call_version(task));
    return compare_request(runtime,
                           (struct stored_request){task->id, PIECE_TASK, task->request_bytes},
                           tasks_method_in(own, start.service, start.method), target->schema);
}

const struct schema_field *misread_compensation(struct runtime *runtime,
                                                const struct maroon_task *task,
                                                const struct maroon_on_failure *compensation,
                                                const struct schema_method *method) {
    const struct schema *own =
        version_of(runtime, tasks_compensation_code(runtime, task, compensation));
    return compare_request(
        runtime,
        (struct stored_request){compensation->text, PIECE_ASK, compensation->request_bytes},
        tasks_method_in(own, compensation->service, compensation->method), method);
}

/* ---- responses ---- */

static const struct schema_field *compare_response(const struct schema_method *writer,
                                                   const struct schema_method *reader) {
    if (writer == NULL || reader == NULL)
        return NULL;
    return history_recoded_type(writer->response, reader->response);
}

static const struct schema_field *compare_externals(const struct maroon_task *task,
                                                    const struct schema *own,
                                                    const struct schema *next) {
    const struct runtime *runtime = module_current->runtime;
    const struct schema_field *field = NULL;
    struct maroon_outside_scan scan = maroon_outside_by_task(task->id);
    struct maroon_outside external;
    while (field == NULL && maroon_outside_next(&scan, &external) &&
           external.place != TASKS_PLACE_DETACHED)
        field = compare_response(tasks_external_named(runtime, own, &external),
                                 tasks_external_named(runtime, next, &external));
    return field;
}

static const struct schema_field *compare_children(const struct maroon_task *task,
                                                   const struct schema *own,
                                                   const struct schema *next) {
    const struct schema_field *field = NULL;
    for (enum child_state state = CHILD_RUNNING; state < CHILD_RELEASED; state++) {
        struct maroon_child_scan scan = maroon_child_by_parent(task->id, state);
        struct maroon_child link;
        while (field == NULL && maroon_child_next(&scan, &link)) {
            const struct maroon_task child = tasks_get(module_current->runtime, link.id);
            field = compare_response(tasks_method_in(own, child.service, child.method),
                                     tasks_method_in(next, child.service, child.method));
        }
    }
    return field;
}

static const struct schema_field *compare_with_parent(const struct maroon_task *task,
                                                      const struct method_entry *target) {
    const struct runtime *runtime = module_current->runtime;
    struct maroon_child link;
    if (!tasks_child_link(runtime, task->id, &link) || link.state >= CHILD_RELEASED)
        return NULL;

    const struct schema *parent = version_of(runtime, tasks_get(runtime, link.parent).code);
    return compare_response(target->schema, tasks_method_in(parent, task->service, task->method));
}

const struct schema_field *misread_response(const struct maroon_task *task,
                                            const struct method_entry *target) {
    const struct schema *own = version_of(module_current->runtime, call_version(task));
    const struct schema *next = target->application->schema;
    if (own == NULL || own == next)
        return NULL;

    const struct schema_field *field = compare_externals(task, own, next);
    if (field == NULL)
        field = compare_children(task, own, next);
    return field != NULL ? field : compare_with_parent(task, target);
}
