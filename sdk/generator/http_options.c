/* Reports the errors in (maroon.rest) and (maroon.header). */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "schema/build/build.h"
#include "schema/descriptors.h"
#include "sdk/generator/plugin.h"
#include "transcode/json_tokens.h"

#define TOKEN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789!#$%&'*+-.^_`|~"
#define ERROR_BODY_DEPTH_MAX 32

/* ---- (maroon.rest) ---- */

static void make_strings(char *text, const char *variable) {
    for (char *at; (at = strstr(text, variable)) != NULL;)
        at[0] = at[strlen(variable) - 1] = '"';
}

static bool is_error_body(const char *template) {
    char *text = plugin_must(strdup(template));
    struct json_tokens tokens;
    make_strings(text, "$code");
    make_strings(text, "$message");
    const bool valid = json_tokens_parse(&tokens, text, strlen(text), ERROR_BODY_DEPTH_MAX);
    json_tokens_free(&tokens);
    free(text);
    return valid;
}

static void check_style(struct plugin_report *report, const struct http_style *style) {
    if (style->invalid_status != 0 && (style->invalid_status < 400 || style->invalid_status > 499))
        plugin_diagnose(report, PLUGIN_ERROR, "",
                        "(maroon.rest): invalid_status is %u, but must be 400 to 499",
                        style->invalid_status);
    if (style->error_body != NULL && !is_error_body(style->error_body))
        plugin_diagnose(report, PLUGIN_ERROR, "",
                        "(maroon.rest): error_body is not JSON; write $code and $message without "
                        "quotes, as in '{\"error\":$message}'");
}

/* ---- (maroon.header) ---- */

/* A name that ends with a hyphen is a prefix. */
static bool is_among(const char *header, const char *const *names) {
    for (; *names != NULL; names++) {
        const size_t length = strlen(*names);
        if (strncasecmp(header, *names, length + ((*names)[length - 1] != '-')) == 0)
            return true;
    }
    return false;
}

static bool is_integer(ProtobufCType type) {
    return type == PROTOBUF_C_TYPE_INT32 || type == PROTOBUF_C_TYPE_UINT32 ||
           type == PROTOBUF_C_TYPE_INT64 || type == PROTOBUF_C_TYPE_UINT64;
}

/* Returns what is wrong with the field wherever it is used, or NULL. */
static const char *field_error(const ProtobufCMessageDescriptor *type,
                               const ProtobufCFieldDescriptor *field) {
    static const char *const RESERVED[] = {
        "Access-Control-", "Maroon-",           "Connection", "Content-Encoding", "Content-Length",
        "Expect",          "Transfer-Encoding", "Keep-Alive", "Proxy-Connection", "TE",
        "Trailer",         "Upgrade",           NULL};
    const char *header = descriptors_header(field), *cookie = http_header_cookie(header);
    const char *name = cookie != NULL ? cookie : header;
    const bool is_list = field->label == PROTOBUF_C_LABEL_REPEATED;
    if (descriptors_header_field(type, header) != field)
        return "another field has this header; use one repeated field";
    if (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF)
        return "a header cannot be in a oneof";
    if (strcmp(header, HTTP_HEADER_STATUS) == 0)
        return is_integer(field->type) && !is_list ? NULL : "the status must be a uint32";
    if (*name == '\0' || name[strspn(name, TOKEN)] != '\0')
        return "this is not the name of a header, \":status\" or \"Cookie:NAME\"";
    if (is_among(header, RESERVED))
        return "the gateway handles this header itself; remove the option";
    if (strcasecmp(header, "Content-Type") == 0 &&
        (is_list || field->type != PROTOBUF_C_TYPE_STRING))
        return "the content type must be one string";
    if (field->type != PROTOBUF_C_TYPE_STRING && (is_list || !is_integer(field->type)))
        return "a header must be a string, a repeated string, or an int32, uint32, int64 or uint64";
    return NULL;
}

static void report_field(struct plugin_report *report, const ProtobufCMessageDescriptor *type,
                         const ProtobufCFieldDescriptor *field, const char *error) {
    char subject[2 * PLUGIN_NAME_BYTES];
    snprintf(subject, sizeof subject, "%s.%s", type->name, field->name);
    if (error != NULL)
        plugin_diagnose(report, PLUGIN_ERROR, subject, "%s: (maroon.header) = \"%.80s\": %s",
                        subject, descriptors_header(field), error);
}

static void check_message(struct plugin_report *report, const ProtobufCMessageDescriptor *type) {
    for (unsigned i = 0, count = 0; i < type->n_fields; i++)
        if (descriptors_header(&type->fields[i]) != NULL)
            report_field(report, type, &type->fields[i],
                         count++ == HTTP_HEADER_FIELDS_MAX ? "a message can have at most 16 headers"
                                                           : field_error(type, &type->fields[i]));
}

static bool fills(const struct http_rule *rule, const ProtobufCFieldDescriptor *field) {
    for (uint32_t i = 0; i < rule->variable_count; i++)
        if (rule->variables[i].fields[0] == field)
            return true;
    return rule->body == field;
}

static const char *request_error(const struct descriptors_service *service, uint32_t method,
                                 const ProtobufCFieldDescriptor *field) {
    static const char *const SECRET[] = {"Authorization", "Proxy-Authorization", "Cookie", NULL};
    static const char *const ANSWERED[] = {HTTP_HEADER_STATUS, "Set-Cookie", NULL};
    const struct http_rules *routes = &service->routes[method];
    if (is_among(descriptors_header(field), ANSWERED))
        return "only a response can have this; use another message for the request";
    for (uint32_t i = 0; i < routes->count; i++)
        if (fills(&routes->list[i], field))
            return "the route also fills this field from the path or the body";
    if (!service->external && !service->route_actions &&
        is_among(descriptors_header(field), SECRET))
        return "requests are journaled, so a method cannot read credentials; use the caller, "
               "\"Cookie:NAME\" for another cookie, or a route action";
    if (service->external && http_header_cookie(descriptors_header(field)) != NULL)
        return "an external call sends all its cookies in one field; use \"Cookie\"";
    if (http_rule_webhook(&service->allow[method]) != NULL)
        return "a webhook's headers are not signed, so they cannot fill its request";
    return NULL;
}

static const char *response_error(const struct descriptors_service *service, uint32_t method,
                                  const ProtobufCFieldDescriptor *field) {
    const char *header = descriptors_header(field);
    const struct http_rules *routes = &service->routes[method];
    if (http_header_cookie(header) != NULL)
        return "a response sets cookies with \"Set-Cookie\"";
    if (!service->external && strcasecmp(header, "Date") == 0)
        return "the gateway handles this header itself; remove the option";
    for (uint32_t i = 0; i < routes->count; i++)
        if (routes->list[i].response_body == field)
            return "this field is also the route's response_body";
    return NULL;
}

static void check_method(struct plugin_report *report, const struct descriptors_service *service,
                         uint32_t index) {
    const ProtobufCMethodDescriptor *method = &service->descriptor->methods[index];
    for (unsigned i = 0; i < method->input->n_fields; i++)
        if (descriptors_header(&method->input->fields[i]) != NULL)
            report_field(report, method->input, &method->input->fields[i],
                         request_error(service, index, &method->input->fields[i]));
    for (unsigned i = 0; i < method->output->n_fields; i++)
        if (descriptors_header(&method->output->fields[i]) != NULL)
            report_field(report, method->output, &method->output->fields[i],
                         response_error(service, index, &method->output->fields[i]));
}

void plugin_check_http_options(struct plugin_report *report, const struct descriptors *all) {
    check_style(report, &all->style);
    for (uint32_t i = 0; i < all->message_count; i++)
        check_message(report, &all->messages[i]);
    for (uint32_t s = 0; s < all->service_count; s++) {
        const struct descriptors_service *service = &all->services[s];
        for (uint32_t m = 0; m < service->descriptor->n_methods; m++)
            if ((service->last || service->external) && service->routes[m].count > 0)
                check_method(report, service, m);
    }
}
