/* The plan's checks of REST routes: those that a version adds or removes, and clashes with other applications. */
#include <stdlib.h>
#include <string.h>

#include "schema/build/build.h"
#include "schema/changes/changes.h"
#include "schema/descriptors.h"

struct route {
    const struct http_rule *rule;
    const ProtobufCServiceDescriptor *service;
    const char *method;
};

/* The valid routes that one version serves. */
struct routes {
    struct descriptors *descriptors;
    struct route *list;
    size_t count;
};

static bool declares_routes(const Schema__File *file) {
    for (size_t s = 0; s < file->n_service; s++)
        for (size_t m = 0; m < file->service[s]->n_method; m++)
            if (build_option(file->service[s]->method[m]->options, HTTP_RULE_OPTION,
                             PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED) != NULL)
                return true;
    return false;
}

static void add_service(struct changes *c, struct routes *routes,
                        const struct descriptors_service *service) {
    for (uint32_t m = 0; m < service->descriptor->n_methods; m++) {
        const struct http_rules *rules = &service->routes[m];
        struct route *list =
            realloc(routes->list, (routes->count + rules->count + 1) * sizeof list[0]);
        if (list == NULL) {
            c->failed = true;
            return;
        }
        routes->list = list;
        for (uint32_t i = 0; i < rules->count; i++)
            if (rules->list[i].error == NULL)
                list[routes->count++] = (struct route){&rules->list[i], service->descriptor,
                                                       service->descriptor->methods[m].name};
    }
}

/* `schema` may be NULL. A descriptor set that gateways cannot read has no routes. */
static struct routes routes_open(struct changes *c, const struct schema *schema) {
    struct routes routes = {0};
    const Schema__FileSet *set = schema != NULL ? schema->set : NULL;
    if (set == NULL || !declares_routes(set->file[set->n_file - 1]))
        return routes;
    uint8_t *bytes = malloc(schema__file_set__get_packed_size(set));
    c->failed |= bytes == NULL;
    if (bytes != NULL)
        routes.descriptors = descriptors_open(bytes, schema__file_set__pack(set, bytes), NULL);
    free(bytes);
    for (uint32_t i = 0; routes.descriptors != NULL && i < routes.descriptors->service_count; i++) {
        const struct descriptors_service *service = &routes.descriptors->services[i];
        if (service->last && !service->external)
            add_service(c, &routes, service);
    }
    return routes;
}

static void routes_close(struct routes *routes) {
    free(routes->list);
    descriptors_close(routes->descriptors);
}

/* Returns the route that matches the same requests, or NULL. */
static const struct route *find(const struct routes *routes, const struct route *like) {
    for (size_t i = 0; i < routes->count; i++)
        if (http_rule_clashes(routes->list[i].rule, like->rule))
            return &routes->list[i];
    return NULL;
}

static void add_change(struct changes *c, uint32_t marks, const char *sign,
                       const struct route *route, const char *note) {
    char name[SCHEMA_SUBJECT_BYTES];
    snprintf(name, sizeof name, "%.60s.%.60s", route->service->short_name, route->method);
    changes_add(c, marks, name, note, "%s %s %.200s", sign, http_rule_verb_name(route->rule->verb),
                route->rule->path);
}

static bool same_body(const ProtobufCFieldDescriptor *a, const ProtobufCFieldDescriptor *b) {
    return a == NULL || b == NULL ? a == b : a->id == b->id;
}

static void compare_route(struct changes *c, const struct route *old, const struct route *next) {
    if (old == NULL)
        add_change(c, 0, "+", next, "");
    else if (old->rule->whole_body != next->rule->whole_body ||
             !same_body(old->rule->body, next->rule->body))
        add_change(c, SCHEMA_BREAKS_CLIENTS, "changed", next, "it takes another body");
    else if (!same_body(old->rule->response_body, next->rule->response_body))
        add_change(c, SCHEMA_BREAKS_CLIENTS, "changed", next, "it returns another body");
    else if (strcmp(old->method, next->method) != 0 ||
             strcmp(old->service->short_name, next->service->short_name) != 0)
        add_change(c, 0, "changed", next, "another method served it");
}

static void compare_versions(struct changes *c, const struct routes *next) {
    struct routes active = routes_open(c, c->active);
    for (size_t i = 0; i < active.count; i++)
        if (find(next, &active.list[i]) == NULL)
            add_change(c, SCHEMA_BREAKS_CLIENTS, "-", &active.list[i],
                       "requests to it are refused");
    for (size_t i = 0; i < next->count; i++)
        compare_route(c, find(&active, &next->list[i]), &next->list[i]);
    routes_close(&active);
}

static void check_clashes(struct changes *c, const struct routes *next,
                          const struct schema *application) {
    struct routes others = routes_open(c, application);
    for (size_t i = 0; i < next->count; i++) {
        const struct route *other = find(&others, &next->list[i]);
        char note[SCHEMA_ERROR_BYTES];
        if (other == NULL)
            continue;
        snprintf(note, sizeof note,
                 "%.60s.%.60s of the application %s has this route; change one of them",
                 other->service->short_name, other->method, application->name);
        add_change(c, SCHEMA_REFUSED, "+", &next->list[i], note);
    }
    routes_close(&others);
}

void changes_routes(struct changes *c) {
    struct routes next = routes_open(c, c->next);
    for (uint32_t i = 0; i < c->basis->other_count && next.count > 0; i++)
        check_clashes(c, &next, c->basis->others[i]);
    compare_versions(c, &next);
    routes_close(&next);
}
