/* Fuzzes REST routes: the template parser, matching, and filling a request.
 *
 * The input has five lines: a verb, a path with a query, a template, a `body` option, and the HTTP body. The request goes
 * to the routes of rest.proto, and then to a route made of the template. */
#include <stdio.h>

#include "common/log.h"
#include "gateway/rest/openapi.h"
#include "schema/places.h"
#include "tests/unit/gateway/rest_fixture.h"

struct input {
    const char *verb, *url, *template, *body_option, *body;
    size_t body_bytes;
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

void mrn_log_line(enum mrn_log_level level, const char *event, const char *file, int line,
                  const char *format, ...) {
    (void)level, (void)event, (void)file, (void)line, (void)format;
}

const char *mrn_log_quote(const char *text) {
    return text;
}

/* A request that is accepted must be valid protobuf of its type. */
static void request(const struct rest_table *table, const struct input *input) {
    char *url = strdup(input->url), *query = url, error[TRANSCODE_TEXT_BYTES];
    struct rest_match match;
    uint8_t *bytes = NULL, *checked = NULL;
    size_t length_bytes;
    if (rest_table_find(table, input->verb, strsep(&query, "?"), &match) && match.route &&
        !rest_fixture_fill(&match, query, input->body, input->body_bytes, &bytes, &length_bytes,
                           error) &&
        gateway_transcode_check(match.route->service->descriptor->methods[0].input, bytes,
                                length_bytes, &checked, &length_bytes, error))
        abort();
    free(checked);
    free(bytes);
    free(url);
}

/* Always takes two bytes for the length. */
static size_t put_text(uint8_t *to, uint8_t number, const char *text) {
    size_t length_bytes = strnlen(text, HTTP_RULE_TEMPLATE_MAX_BYTES + 8);
    to[0] = (uint8_t)(number << 3 | PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED);
    to[1] = (uint8_t)(length_bytes | 0x80);
    to[2] = (uint8_t)(length_bytes >> 7);
    memcpy(to + 3, text, length_bytes);
    return 3 + length_bytes;
}

static struct http_rules read_rules(void **memory, uint8_t *option, size_t option_bytes) {
    ProtobufCMessageUnknownField field = {HTTP_RULE_OPTION, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
                                          option_bytes, option};
    const ProtobufCMessage options = {.n_unknown_fields = 1, .unknown_fields = &field};
    const struct http_rule_method method = {.descriptor =
                                                rest_fixture_service()->descriptor->methods,
                                            .options = &options,
                                            .reads = true};
    struct http_rules rules;
    if (!http_rule_read(memory, &method, &rules))
        abort();
    return rules;
}

static void describe(const struct rest_route *route) {
    json_t *schemas = json_object(), *path = rest_openapi_path(route->rule);
    json_t *parameters = rest_openapi_parameters(schemas, route, route->rule);
    if (!path || !parameters || http_rule_compare_paths(route->rule, route->rule) != 0)
        abort();
    json_decref(parameters);
    json_decref(path);
    json_decref(schemas);
}

static void try_template(void **memory, const struct input *input) {
    enum { POST = 4, BODY = 7 };
    uint8_t option[2 * HTTP_RULE_TEMPLATE_MAX_BYTES + 32];
    size_t length_bytes = put_text(option + 2, POST, input->template);
    length_bytes += put_text(option + 2 + length_bytes, BODY, input->body_option);
    option[0] = (uint8_t)(length_bytes | 0x80);
    option[1] = (uint8_t)(length_bytes >> 7);
    const struct http_rules rules = read_rules(memory, option, length_bytes + 2);

    ProtobufCServiceDescriptor first_method = *rest_fixture_service()->descriptor;
    first_method.n_methods = 1;
    const struct catalog_service service = {
        .descriptor = &first_method, .routes = &rules, .allow = rest_fixture_service()->allow};
    struct rest_table *table = rest_table_make(&service, 1);
    request(table, input);
    if (table->count)
        describe(table->routes);
    free(table);
}

static const char *next_line(char **rest) {
    const char *line = strsep(rest, "\n");
    return line ? line : "";
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct rest_table *table;
    if (!table)
        table = rest_table_make(rest_fixture_service(), 1);
    char *text = calloc(1, size + 1), *rest = text;
    void *memory = NULL;
    memcpy(text, data, size);
    (void)read_rules(&memory, (uint8_t *)text, size); /* the option's own encoding */

    struct input input = {.verb = next_line(&rest)};
    input.url = next_line(&rest);
    input.template = next_line(&rest);
    input.body_option = next_line(&rest);
    input.body = rest;
    input.body_bytes = rest ? size - (size_t)(rest - text) : 0;
    request(table, &input);
    try_template(&memory, &input);
    places_free(memory);
    free(text);
    return 0;
}
