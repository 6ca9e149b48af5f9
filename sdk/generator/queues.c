/* Reports the errors in (maroon.queue), which nodes ignore. */
#include <string.h>

#include "schema/build/build.h"
#include "schema/queue.h"
#include "sdk/generator/plugin.h"

/* Returns NULL for a method that the application does not serve. */
static const struct schema_method *find_method(const struct schema *schema, const char *subject) {
    char name[2 * PLUGIN_NAME_BYTES];
    for (uint32_t i = 0; i < schema->method_count; i++) {
        snprintf(name, sizeof name, "%s.%s", schema->methods[i].service, schema->methods[i].name);
        if (strcmp(name, subject) == 0)
            return &schema->methods[i];
    }
    return NULL;
}

static void check_queue(struct plugin_report *report, const struct schema *schema,
                        const char *subject, const Schema__Method *declared) {
    const struct schema_method *method = find_method(schema, subject);
    struct schema_queue queue;
    char error[SCHEMA_ERROR_BYTES];
    if (method == NULL)
        plugin_diagnose(report, PLUGIN_ERROR, subject,
                        "%s: (maroon.queue) is for the application's durable methods; move it to "
                        "a durable method that makes this call",
                        subject);
    else if (method->request != NULL &&
             !schema_queue_read(declared->options, method, &queue, error))
        plugin_diagnose(report, PLUGIN_ERROR, subject, "%s: (maroon.queue): %s", subject, error);
    else if (method->request != NULL && queue.concurrency == 1)
        plugin_suggest_strict(report, subject,
                              "later calls overtake one that a bug pauses in its first step");
}

void plugin_check_queues(struct plugin_report *report, const struct schema *schema) {
    char subject[2 * PLUGIN_NAME_BYTES];
    for (uint32_t f = 0; f < report->file_count; f++) {
        const Schema__File *file = report->files[f];
        const bool has_package = file->package != NULL && *file->package != '\0';
        for (size_t s = 0; s < file->n_service; s++) {
            const Schema__Service *service = file->service[s];
            const bool is_used = f + 1 == report->file_count ||
                                 (service->options != NULL && service->options->external);
            for (size_t m = 0; is_used && m < service->n_method; m++) {
                if (build_option(service->method[m]->options, SCHEMA_QUEUE_OPTION,
                                 PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED) == NULL)
                    continue;
                snprintf(subject, sizeof subject, "%s%s%s.%s", has_package ? file->package : "",
                         has_package ? "." : "", service->name, service->method[m]->name);
                check_queue(report, schema, subject, service->method[m]);
            }
        }
    }
}
