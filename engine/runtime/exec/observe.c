#include "runtime/exec/observe.h"

#include "runtime/exec/callers.h"
#include "runtime/replay.h"
#include "runtime/watch/private.h"

/* ---- requests ---- */

void runtime_observe_request(const struct runtime *runtime, const struct method_entry *method,
                             uint64_t id, const void *bytes, size_t length_bytes, bool runs) {
    const struct runtime_observer *observer = runtime->observer;
    if (observer == NULL || observer->request == NULL || method == NULL || method->schema == NULL ||
        method->application->code == CATALOGUE_SYSTEM_CODE)
        return;
    struct runtime_request request = {.call = id,
                                      .schema = method->application->schema,
                                      .method = method->schema,
                                      .bytes = bytes,
                                      .length_bytes = length_bytes,
                                      .runs = runs};
    request.caller = runtime_caller(&runtime->context, &request.caller_bytes);
    observer->request(observer->user, &request);
}

static enum mrn_code call_observed(struct mrn_context *context, const void *bytes,
                                   size_t length_bytes) {
    runtime_observe_request(context->runtime, context->method, context->id, bytes, length_bytes,
                            true);
    return runtime_module_call(context, bytes, length_bytes);
}

void runtime_observe(struct runtime *runtime, const struct runtime_observer *observer) {
    const mrn_handler before = runtime->module_call;
    runtime->observer = observer;
    runtime->module_call =
        observer != NULL && observer->request != NULL ? call_observed : runtime_module_call;
    for (uint32_t i = 0; i <= runtime->method_mask; i++)
        if (runtime->methods[i].handler == before)
            runtime->methods[i].handler = runtime->module_call;
    runtime->rows.read_set =
        observer != NULL && observer->read != NULL ? &runtime->watch->read_set : NULL;
}

struct runtime_listeners runtime_listeners(const struct runtime *runtime) {
    return (struct runtime_listeners){runtime->observer, runtime->stepped, runtime->stepped_user};
}

/* ---- reads ---- */

bool module_observes_reads(void) {
    const struct runtime_observer *observer = module_current->runtime->observer;
    return observer != NULL && observer->read != NULL;
}

void module_observe_read(const struct row_table *table, struct runtime_read read) {
    const struct runtime_observer *observer = module_current->runtime->observer;
    if (module_current->application->code == CATALOGUE_SYSTEM_CODE)
        return;
    read.lasting_id = table->lasting;
    read.key_bytes = table->schema->key_bytes;
    observer->read(observer->user, &read);
}

void module_observe_refused(const struct schema_table *stored, const void *key) {
    const struct row_application *application = module_current->application;
    for (uint32_t i = 0; module_observes_reads() && i < application->table_count; i++)
        if (application->tables[i].schema == stored)
            module_observe_read(&application->tables[i],
                                (struct runtime_read){.kind = RUNTIME_READ_KEY, .key = key});
}
