/* Checks REST routes. Nodes ignore them, and a gateway skips those that are invalid. */
#include <stdarg.h>
#include <string.h>

#include "schema/descriptors.h"
#include "sdk/generator/plugin.h"

struct method {
    struct plugin_report *report;
    const struct descriptors *all;
    const struct descriptors_service *service;
    uint32_t index;
};

static bool is_served(const struct descriptors_service *service) {
    return service->last && !service->external;
}

/* `rule` may be NULL. */
__attribute__((format(printf, 3, 4))) static void
report_error(const struct method *method, const struct http_rule *rule, const char *format, ...) {
    const ProtobufCServiceDescriptor *service = method->service->descriptor;
    char subject[2 * PLUGIN_NAME_BYTES], text[2 * PLUGIN_NAME_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    snprintf(subject, sizeof subject, "%s.%s", service->name, service->methods[method->index].name);
    if (rule != NULL && *rule->path != '\0')
        plugin_diagnose(method->report, PLUGIN_ERROR, subject, "%s: route %s %s: %s", subject,
                        http_rule_verb_name(rule->verb), rule->path, text);
    else
        plugin_diagnose(method->report, PLUGIN_ERROR, subject, "%s: %s", subject, text);
}

/* Compares the route with those that are declared before it. */
static void check_clashes(const struct method *method, const struct http_rule *rule) {
    for (const struct descriptors_service *s = method->all->services; s <= method->service; s++)
        for (uint32_t m = 0; is_served(s) && m < s->descriptor->n_methods; m++)
            for (uint32_t i = 0; i < s->routes[m].count; i++) {
                const struct http_rule *other = &s->routes[m].list[i];
                if (other == rule)
                    return;
                if (other->error != NULL || !http_rule_clashes(rule, other))
                    continue;
                report_error(method, rule, "it clashes with %s of %s.%s; change one of them",
                             other->path, s->descriptor->short_name,
                             s->descriptor->methods[m].name);
                return;
            }
}

/* Paths such as /shop.v1.Shop/Buy belong to Connect and gRPC. */
static void check_service_path(const struct method *method, const struct http_rule *rule) {
    if (rule->segments[0].kind != HTTP_RULE_LITERAL)
        return;
    for (uint32_t i = 0; i < method->all->service_count; i++) {
        const struct descriptors_service *service = &method->all->services[i];
        if (is_served(service) && strcmp(service->descriptor->name, rule->segments[0].text) == 0)
            report_error(method, rule,
                         "paths that start with a service's name are for Connect and gRPC calls; "
                         "choose another path");
    }
}

static void check_webhook(const struct method *method) {
    const struct http_rules *routes = &method->service->routes[method->index];
    if (method->service->allow[method->index].count > 1)
        report_error(method, NULL,
                     "a webhook rule must be the method's only rule; add a method for each other "
                     "kind of caller");
    if (routes->count == 0)
        report_error(
            method, NULL,
            "a webhook needs a POST route; import \"google/api/annotations.proto\" and add "
            "`option (google.api.http) = {post: \"/hooks/NAME\" body: \"*\"}`");
    for (uint32_t i = 0; i < routes->count; i++) {
        const struct http_rule *rule = &routes->list[i];
        if (rule->error != NULL)
            continue;
        if (rule->verb != HTTP_RULE_POST)
            report_error(method, rule, "a webhook needs a POST route; use `post`");
        else if (rule->variable_count > 0)
            report_error(method, rule,
                         "the path of a webhook is not signed, so it cannot fill `%s`; remove the "
                         "variable, or write `*`",
                         rule->variables[0].name);
        else if (!rule->whole_body && rule->body == NULL)
            report_error(method, rule,
                         "only the body fills the request of a webhook; add `body: \"*\"`");
    }
}

static void check_method(const struct method *method) {
    const struct http_rules *routes = &method->service->routes[method->index];
    bool served = is_served(method->service);
    for (uint32_t i = 0; i < routes->count; i++) {
        const struct http_rule *rule = &routes->list[i];
        if (rule->error != NULL) {
            report_error(method, rule, "%s", rule->error);
        } else if (served) {
            check_clashes(method, rule);
            check_service_path(method, rule);
        }
    }
    if (served && http_rule_webhook(&method->service->allow[method->index]) != NULL)
        check_webhook(method);
}

void plugin_check_routes(struct plugin_report *report, const uint8_t *set, size_t set_bytes) {
    struct descriptors *all = descriptors_open(set, set_bytes, NULL);
    if (all == NULL) /* the schema has other errors */
        return;
    for (uint32_t s = 0; s < all->service_count; s++) {
        const struct descriptors_service *service = &all->services[s];
        if (!service->last && !service->external) /* imported, and neither served nor called */
            continue;
        for (uint32_t m = 0; m < service->descriptor->n_methods; m++)
            check_method(&(struct method){report, all, service, m});
    }
    plugin_check_http_options(report, all);
    descriptors_close(all);
}
