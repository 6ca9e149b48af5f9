/* The option (maroon.actions). */
#include "schema/build.h"
#include "schema/http_rule.h"
#include "sdk/generator/plugin.h"

static bool has_route(const Schema__Service *service) {
    bool is_get;
    for (size_t m = 0; m < service->n_method; m++) {
        const Schema__MethodOptions *options = service->method[m]->options;
        if (options != NULL && http_rule_is_declared(&options->base, &is_get))
            return true;
    }
    return false;
}

static void mark_service(struct plugin_report *report, const Schema__File *file,
                         Schema__Service *service, bool has_worker) {
    char name[2 * PLUGIN_NAME_BYTES];
    snprintf(name, sizeof name, "%s.%s", file->package != NULL ? file->package : "", service->name);
    const char *wrong = NULL;
    if (!has_worker)
        wrong = "actions need an application in TypeScript; use (maroon.external) instead";
    else if (build_semantics(report->files[report->file_count - 1]) < 2)
        wrong = "(maroon.actions) needs `option (maroon.semantics) = 2;` in the application's file";
    else if (service->options->external)
        wrong = "a service cannot have both (maroon.actions) and (maroon.external); remove one";
    else if (has_route(service))
        wrong = "an action cannot have a route; remove its option (google.api.http)";
    if (wrong != NULL)
        plugin_diagnose(report, PLUGIN_ERROR, name, "%s: %s", name, wrong);
    service->options->has_external = service->options->external = true;
}

void plugin_mark_actions(struct plugin_report *report, bool has_worker) {
    for (uint32_t f = 0; f < report->file_count; f++) {
        const Schema__File *file = report->files[f];
        for (size_t s = 0; s < file->n_service; s++)
            if (build_option_number(file->service[s]->options, OPTION_ACTIONS) != 0)
                mark_service(report, file, file->service[s], has_worker);
    }
}
