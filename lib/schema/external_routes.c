#include "schema/external_routes.h"

#include "schema/descriptor.pb-c.h"
#include "schema/http_rule.h"

/* Counts in the order in which build_methods fills `outside`. */
static const Schema__Method *find_method(const Schema__FileSet *set, size_t index) {
    for (size_t f = 0; set != NULL && f < set->n_file; f++)
        for (size_t s = 0; s < set->file[f]->n_service; s++) {
            const Schema__Service *service = set->file[f]->service[s];
            if (service->options == NULL || !service->options->external)
                continue;
            if (index < service->n_method)
                return service->method[index];
            index -= service->n_method;
        }
    return NULL;
}

enum schema_route schema_external_route(const struct schema *schema, uint32_t index) {
    const Schema__Method *method = find_method(schema->set, index);
    bool is_get;
    if (schema->abi == 1 || method == NULL || method->options == NULL ||
        !http_rule_is_declared(&method->options->base, &is_get))
        return SCHEMA_ROUTE_NONE;
    return is_get ? SCHEMA_ROUTE_GET : SCHEMA_ROUTE_OTHER;
}
