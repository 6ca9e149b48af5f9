/* The option (maroon.actions). */
#include "schema/build/build.h"
#include "schema/http_rule.h"
#include "schema/route_actions.h"
#include "sdk/generator/plugin.h"

/* Returns whether the action has rules, which it moves to the option of route actions. */
static bool move_rules(Schema__MethodOptions *options) {
    bool found = false;
    for (unsigned i = 0; options != NULL && i < options->base.n_unknown_fields; i++)
        if (options->base.unknown_fields[i].tag == SCHEMA_ACCESS_OPTION) {
            options->base.unknown_fields[i].tag = SCHEMA_ROUTE_ACCESS_OPTION;
            found = true;
        }
    return found;
}

/* With some rules, the schema's own checks name each method that lacks one. */
static bool has_open_method(const Schema__File *file) {
    for (size_t s = 0; s < file->n_service && !build_has_rules(file); s++) {
        const Schema__Service *service = file->service[s];
        if (build_option_number(service->options, OPTION_ACTIONS) != 0 ||
            (service->options != NULL && service->options->external))
            continue;
        for (size_t m = 0; m < service->n_method; m++)
            if (service->method[m]->options == NULL || !service->method[m]->options->internal)
                return true;
    }
    return false;
}

static void mark_action(struct plugin_report *report, const Schema__File *file, const char *service,
                        Schema__Method *method) {
    char name[3 * PLUGIN_NAME_BYTES];
    snprintf(name, sizeof name, "%s.%s", service, method->name);
    bool is_get, has_rules = move_rules(method->options);
    bool has_route = http_rule_is_declared((const void *)method->options, &is_get);
    const char *wrong = NULL;
    if (has_route && !has_rules)
        wrong =
            "an action with a route needs a rule, such as `option (maroon.allow) = \"anyone\";`";
    else if (has_rules && !has_route)
        wrong = "an action with (maroon.allow) needs a route; add `option (google.api.http)`, or "
                "remove the rule if durable methods call it";
    else if (has_route && file != report->files[report->file_count - 1])
        wrong = "a route action must be declared in the application's own file";
    else if (has_route && has_open_method(file))
        wrong =
            "a route action calls methods through the gateway, so they need (maroon.allow) too; "
            "write \"" SCHEMA_ROLE_WORKER "\" for those that only it may call";
    if (wrong != NULL)
        plugin_diagnose(report, PLUGIN_ERROR, name, "%s: %s", name, wrong);
}

static void mark_service(struct plugin_report *report, const Schema__File *file,
                         Schema__Service *service, bool has_worker) {
    char name[2 * PLUGIN_NAME_BYTES];
    snprintf(name, sizeof name, "%s.%s", file->package != NULL ? file->package : "", service->name);
    const char *wrong = NULL;
    if (!has_worker)
        wrong = "actions need an application in TypeScript; use (maroon.external) instead";
    else if (service->options->external)
        wrong = "a service cannot have both (maroon.actions) and (maroon.external); remove one";
    if (wrong != NULL)
        plugin_diagnose(report, PLUGIN_ERROR, name, "%s: %s", name, wrong);
    service->options->has_external = service->options->external = true;
    for (size_t m = 0; m < service->n_method; m++)
        mark_action(report, file, name, service->method[m]);
}

void plugin_mark_actions(struct plugin_report *report, bool has_worker) {
    for (uint32_t f = 0; f < report->file_count; f++) {
        const Schema__File *file = report->files[f];
        for (size_t s = 0; s < file->n_service; s++)
            if (build_option_number(file->service[s]->options, OPTION_ACTIONS) != 0)
                mark_service(report, file, file->service[s], has_worker);
    }
}
