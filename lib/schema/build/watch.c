/* Checks declared streams (watch.h). */
#include "schema/watch.h"
#include "schema/build/build.h"
#include "schema/http_rule.h"

#define NO_SIDE_EFFECTS 1
#define NAME_SHOWN_BYTES 80

static bool has_option(const Schema__Method *method, uint32_t number) {
    return build_option(method->options, number, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED) != NULL;
}

/* Returns an option that a stream cannot have, or NULL. */
static const char *misplaced_option(const Schema__Method *stream) {
    const Schema__MethodOptions *options = stream->options;
    return options->durable                           ? "(maroon.durable)"
           : options->internal                        ? "(maroon.internal)"
           : options->every != NULL                   ? "(maroon.every)"
           : has_option(stream, SCHEMA_ACCESS_OPTION) ? "(maroon.allow)"
           : has_option(stream, HTTP_RULE_OPTION)     ? "(google.api.http)"
                                                      : NULL;
}

static bool is_webhook(struct build *build, const Schema__Method *method) {
    struct schema_access allow;
    if (!schema_access_read(&build->schema->memory, method->options, &allow))
        build_no_memory(build);
    return http_rule_webhook(&allow) != NULL;
}

/* Returns what is wrong with the stream, or NULL. */
static const char *find_fault(struct build *build, const Schema__Service *service,
                              const Schema__Method *stream, const char **ret_advice) {
    int position = schema_watched_method(service, stream);
    const Schema__Method *method = position >= 0 ? service->method[position] : NULL;
    if (service->options != NULL && service->options->external) {
        *ret_advice = "remove the rpc";
        return "an external service cannot have streams";
    }
    if (stream->client_streaming || !stream->server_streaming) {
        *ret_advice = "declare it as `rpc Name(Request) returns (stream Response)`";
        return "the rpc must take one request and return a stream";
    }
    *ret_advice = "name a read method of the same service, without the service's name";
    if (method == NULL)
        return "the service has no such method";
    if (method->server_streaming || method->client_streaming)
        return "that is a stream, not a method";
    if (is_webhook(build, method))
        return "that method is a webhook";
    *ret_advice = "add `option idempotency_level = NO_SIDE_EFFECTS;` to it, if it only reads";
    if (method->options == NULL || method->options->idempotency_level != NO_SIDE_EFFECTS)
        return "that method may write, and only reads can be watched";
    *ret_advice = "use the same messages in both";
    if (strcmp(method->input_type, stream->input_type) != 0)
        return "that method takes another request type";
    if (strcmp(method->output_type, stream->output_type) != 0)
        return "that method returns another response type";
    return NULL;
}

bool build_stream(struct build *build, const struct build_place *place, const char *service_name,
                  const Schema__Service *service, int32_t at) {
    const Schema__Method *stream = service->method[at];
    size_t name_bytes;
    const char *name = schema_watch_option(stream, &name_bytes), *advice;
    if (build->schema->abi < 2 || name == NULL)
        return false;
    const char *fault = find_fault(build, service, stream, &advice);
    const char *option = misplaced_option(stream);
    if (fault != NULL)
        build_report(build, place, PLACE_SERVICE_METHOD, at, advice,
                     "%s.%s: (maroon.watch) = \"%.*s\": %s", service_name, stream->name,
                     (int)(name_bytes < NAME_SHOWN_BYTES ? name_bytes : NAME_SHOWN_BYTES), name,
                     fault);
    else if (option != NULL)
        build_report(build, place, PLACE_SERVICE_METHOD, at, "remove the option",
                     "%s.%s: a stream cannot have %s, because it uses the code, the access rules "
                     "and the routes of the method that it watches",
                     service_name, stream->name, option);
    return true;
}
