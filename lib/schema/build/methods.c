/* Methods: those of the application, and those outside that it calls. */
#include <string.h>

#include "schema/build/build.h"
#include "schema/clock.h"
#include "schema/http_options.h"
#include "schema/http_rule.h"
#include "schema/partition.h"

#define EVERY_MAX_BYTES 100 /* schedules are rows, too: runtime/tasks/tables.proto */

static void check_kind(struct build *build, const struct build_place *place, int32_t at,
                       const struct schema_method *method) {
    const char *wrong = NULL;
    if (method->reads && method->durable)
        wrong = "(maroon.durable) is for methods that write: not with NO_SIDE_EFFECTS";
    else if (method->reads && method->internal)
        wrong = "it only reads, and nobody would see what: (maroon.internal) is not for it";
    else if (method->reads && *method->every != '\0')
        wrong = "it only reads, and nobody would see what: (maroon.every) is not for it";
    if (wrong != NULL)
        build_report(build, place, PLACE_SERVICE_METHOD, at, "remove one of the two options",
                     "%s.%s: %s", method->service, method->name, wrong);
    if (*method->every == '\0')
        return;
    struct schema_clock clock;
    wrong = strlen(method->every) > EVERY_MAX_BYTES ? "it has more than 100 characters"
                                                    : schema_clock_parse(method->every, &clock);
    if (wrong != NULL)
        build_report(build, place, PLACE_SERVICE_METHOD, at,
                     "use ranges and steps, or several methods",
                     "%s.%s: (maroon.every) = \"%.60s\": %s", method->service, method->name,
                     method->every, wrong);
    if (method->request->field_count > 0)
        build_report(build, place, PLACE_SERVICE_METHOD, at,
                     "use an empty message, such as google.protobuf.Empty",
                     "%s.%s: the clock calls it without a request: %s must have no fields",
                     method->service, method->name, method->request->name);
}

static struct schema_zone read_zone(const Schema__MethodOptions *options) {
    size_t name_bytes, periods_bytes;
    const uint8_t *name = build_option_bytes(options, OPTION_ZONE, &name_bytes);
    const uint8_t *periods = build_option_bytes(options, OPTION_ZONE_PERIODS, &periods_bytes);
    return schema_zone_read(name, name_bytes, periods, periods_bytes);
}

static const struct http_headers *read_headers(struct build *build, const Schema__Method *method) {
    const struct build_message *response = build_lookup_message(build, method->output_type);
    struct http_headers headers = {0};
    bool is_get;
    if (response == NULL || !http_rule_is_declared((const void *)method->options, &is_get))
        return NULL;
    for (size_t i = 0; i < response->declared->n_field; i++) {
        const Schema__Field *field = response->declared->field[i];
        size_t name_bytes;
        const uint8_t *name = build_option_bytes(field->options, HTTP_OPTION_HEADER, &name_bytes);
        if (name != NULL)
            http_headers_add(&headers, (uint32_t)field->number, (const char *)name, name_bytes);
    }
    return headers.status == 0 && headers.count == 0
               ? NULL
               : memcpy(build_keep(build, 1, sizeof headers), &headers, sizeof headers);
}

static void build_method(struct build *build, const struct build_place *place, const char *service,
                         const Schema__Method *declared, int32_t at, struct schema_method *to) {
    const Schema__MethodOptions *options = declared->options;
    if (declared->client_streaming || declared->server_streaming)
        build_report(build, place, PLACE_SERVICE_METHOD, at,
                     "use a repeated field, and one call for each page; to stream the changes of a "
                     "read method, name it in `option (maroon.watch)`",
                     "%s.%s: a method takes one message and gives one: no `stream`", service,
                     declared->name);
    to->service = service;
    to->name = declared->name;
    to->reads = options != NULL && options->idempotency_level == 1;
    to->idempotent = options != NULL && options->idempotency_level == 2;
    to->durable = options != NULL && options->durable;
    to->internal = options != NULL && options->internal;
    to->every = options != NULL && options->every != NULL ? options->every : "";
    if (build->schema->semantics >= 2)
        to->zone = read_zone(options);
    to->idempotency_span_s = build_option_number(options, OPTION_IDEMPOTENCY_SPAN);
    if (to->idempotency_span_s > SCHEMA_IDEMPOTENCY_SPAN_MAX_S) /* the generator refuses it */
        to->idempotency_span_s = SCHEMA_IDEMPOTENCY_SPAN_MAX_S;
    to->work = build_option_number(options, OPTION_WORK);
    if (to->work < SCHEMA_WORK_DEFAULT)
        to->work = SCHEMA_WORK_DEFAULT;
    const struct build_use use = {place, PLACE_SERVICE_METHOD, at, service, declared->name};
    to->request = build_used_message(build, &use, declared->input_type, 0);
    to->response = build_used_message(build, &use, declared->output_type, 0);
    build_queue(build, declared, to);
    if (build->schema->semantics >= 2)
        to->headers = read_headers(build, declared);
    if (build->schema->semantics >= 2 && to->request != NULL)
        to->partition_key = schema_partition_key(to->request);
}

static bool is_external(const Schema__Service *service) {
    return service->options != NULL && service->options->external;
}

static void build_service(struct build *build, const struct build_place *place, const char *package,
                          const Schema__Service *declared) {
    struct schema *schema = build->schema;
    bool external = is_external(declared);
    char *service = build_name_in(build, package, declared->name);
    for (size_t m = 0; m < declared->n_method; m++) {
        if (build_stream(build, place, service, declared, (int32_t)m))
            continue;
        struct schema_method *to = external ? &schema->outside[schema->outside_count++]
                                            : &schema->methods[schema->method_count++];
        build_method(build, place, service, declared->method[m], (int32_t)m, to);
        to->action = external && schema->semantics >= 2 &&
                     build_option_number(declared->options, OPTION_ACTIONS) != 0;
        if (external && (to->durable || to->internal || *to->every != '\0'))
            build_report(build, place, PLACE_SERVICE_METHOD, (int32_t)m, "remove the option",
                         "%s.%s: its service is external: durable, internal and every are for "
                         "methods that are served here",
                         service, to->name);
        if (!external)
            check_kind(build, place, (int32_t)m, to);
        build_access(build, place, (int32_t)m, declared->method[m], external, to);
    }
}

/* Of files that are imported, those services count that are external. */
void build_methods(struct build *build, const Schema__FileSet *set) {
    size_t last = set->n_file - 1, count = 0, outside = 0;
    for (size_t f = 0; f <= last; f++)
        for (size_t i = 0; i < set->file[f]->n_service; i++) {
            const Schema__Service *service = set->file[f]->service[i];
            if (is_external(service))
                outside += service->n_method;
            else if (f == last)
                count += service->n_method;
        }
    if (count == 0)
        build_report(build, NULL, 0, 0, "declare one in this file, not in an imported one",
                     "a service with a method is missing");
    if (count > SCHEMA_METHODS_MAX || outside > SCHEMA_METHODS_MAX)
        build_report(build, NULL, 0, 0, "split the application", "%zu methods are more than %d",
                     count > outside ? count : outside, SCHEMA_METHODS_MAX);
    build->schema->has_rules = build_has_rules(set->file[last]);
    build->schema->methods = build_keep(build, count, sizeof build->schema->methods[0]);
    build->schema->outside = build_keep(build, outside, sizeof build->schema->outside[0]);
    for (size_t f = 0; f <= last; f++)
        for (size_t i = 0; i < set->file[f]->n_service; i++) {
            const Schema__File *file = set->file[f];
            struct build_place outer = {.file = (uint32_t)f};
            struct build_place place = build_place_in(build, &outer, PLACE_SERVICE, i);
            if (f == last || is_external(file->service[i]))
                build_service(build, &place, file->package != NULL ? file->package : "",
                              file->service[i]);
        }
}
