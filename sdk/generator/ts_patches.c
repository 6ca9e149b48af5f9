/* Gives each method that can get a patch a copy of its request type (schema/patch.h). */
#include <stdlib.h>

#include "schema/descriptors.h"
#include "schema/patch.h"
#include "schema/places.h"
#include "sdk/generator/ts.h"

enum { TYPE_STRING = 9, LABEL_OPTIONAL = 1 };

/* As in sdk/typescript/runtime/layout.ts. */
enum role { ROLE_NONE, ROLE_ROUTE, ROLE_CALLEE, ROLE_EXTERNAL };

struct receiver {
    enum role role;
    const ProtobufCMessageDescriptor *request;
    const struct http_rules *routes; /* that define its mask; a callee may have none */
};

/* A read changes no row, and a stream that watches it must have the same request type. */
static bool has_patch_route(const struct descriptors_service *service, unsigned position) {
    for (uint32_t i = 0; !service->reads[position] && i < service->routes[position].count; i++)
        if (patch_is_route(&service->routes[position].list[i]))
            return true;
    return false;
}

static bool is_or_has(const ProtobufCMessageDescriptor *message, const void *type) {
    for (const ProtobufCFieldDescriptor *field = message->fields;
         field < message->fields + message->n_fields; field++)
        if (field->descriptor == type && field->label != PROTOBUF_C_LABEL_REPEATED)
            return true;
    return message == type;
}

/* A method is a callee if its request can hold the request or the body of a PATCH route. */
static struct receiver find_callee(const struct descriptors *descriptors,
                                   const ProtobufCMessageDescriptor *request) {
    struct receiver callee = {.request = request};
    for (const struct descriptors_service *service = descriptors->services;
         service < descriptors->services + descriptors->service_count; service++)
        for (unsigned m = 0; !service->external && m < service->descriptor->n_methods; m++) {
            if (!has_patch_route(service, m))
                continue;
            const ProtobufCMessageDescriptor *input = service->descriptor->methods[m].input;
            if (input == request)
                return (struct receiver){ROLE_CALLEE, request, &service->routes[m]};

            const ProtobufCFieldDescriptor *root = patch_mask_root(&service->routes[m], input);
            const bool has_body = root != NULL && root->type == PROTOBUF_C_TYPE_MESSAGE;
            if (is_or_has(request, input) || (has_body && is_or_has(request, root->descriptor)))
                callee.role = ROLE_CALLEE;
        }
    return callee;
}

static struct receiver find_receiver(const struct ts *ts, const char *service, const char *name) {
    struct receiver receiver = {0};
    for (uint32_t s = 0; ts->descriptors != NULL && s < ts->descriptors->service_count; s++) {
        const struct descriptors_service *found = &ts->descriptors->services[s];
        const ProtobufCMethodDescriptor *method =
            protobuf_c_service_descriptor_get_method_by_name(found->descriptor, name);
        if (method == NULL || strcmp(found->descriptor->name, service) != 0)
            continue;

        const unsigned position = (unsigned)(method - found->descriptor->methods);
        if (has_patch_route(found, position))
            return (struct receiver){found->external ? ROLE_EXTERNAL : ROLE_ROUTE, method->input,
                                     &found->routes[position]};
        if (!found->external && !found->route_actions && !found->reads[position])
            receiver = find_callee(ts->descriptors, method->input);
    }
    return receiver;
}

/* ---- the copy ---- */

static void replace_text(char **text, const char *replacement) {
    free(*text);
    *text = plugin_must(strdup(replacement));
}

static void add_given_field(Schema__Message *message) {
    Schema__Field *field = plugin_must(malloc(sizeof *field));
    schema__field__init(field);
    replace_text(&field->name, PATCH_GIVEN_NAME);
    field->number = PATCH_GIVEN_NUMBER;
    field->type = TYPE_STRING;
    field->has_label = true;
    field->label = LABEL_OPTIONAL;
    message->field = plugin_must(realloc(message->field, (message->n_field + 1) * sizeof(void *)));
    message->field[message->n_field++] = field;
}

/* The copy is no table, and its fields refer to the nested types of the original. */
static Schema__Message *copy_message(struct ts *ts, const Schema__Message *original) {
    Schema__Message bare = *original;
    bare.options = NULL;
    bare.n_nested_type = bare.n_enum_type = 0;
    uint8_t *bytes =
        plugin_must(places_keep(&ts->strings, schema__message__get_packed_size(&bare), 1));
    Schema__Message *copy =
        plugin_must(schema__message__unpack(NULL, schema__message__pack(&bare, bytes), bytes));

    replace_text(&copy->name, ts_format(ts, "%s" PATCH_COPY_SUFFIX, original->name));
    add_given_field(copy);
    return copy;
}

/* Declares the copy of `type` beside it, if `type` is among these messages or inside one of them. */
/* NOLINTNEXTLINE(misc-no-recursion): protoc limits the depth */
static void declare_copy(struct ts *ts, const char *type, const char *scope,
                         Schema__Message ***messages, size_t *count) {
    const char *copy_name = ts_format(ts, "%s" PATCH_COPY_SUFFIX, type);
    const Schema__Message *original = NULL;
    for (size_t i = 0; i < *count; i++) {
        Schema__Message *message = (*messages)[i];
        const char *name = ts_format(ts, "%s.%s", scope, message->name);
        if (strcmp(name, copy_name) == 0) /* another method has the same request */
            return;
        if (strcmp(name, type) == 0)
            original = message;
        declare_copy(ts, type, name, &message->nested_type, &message->n_nested_type);
    }
    if (original == NULL)
        return;

    *messages = plugin_must(realloc(*messages, (*count + 1) * sizeof(void *)));
    (*messages)[(*count)++] = copy_message(ts, original);
}

static const char *scope_of(struct ts *ts, const Schema__File *file) {
    return file->package != NULL ? ts_format(ts, ".%s", file->package) : "";
}

/* Returns whether any method has changed. */
static bool replace_requests(struct ts *ts, Schema__FileSet *set, const Schema__Service *service) {
    const char *name =
        ts_format(ts, "%s.%s", scope_of(ts, set->file[set->n_file - 1]), service->name) + 1;
    bool changed = false;
    for (size_t m = 0; m < service->n_method; m++) {
        Schema__Method *method = service->method[m];
        const bool is_scheduled = method->options != NULL && method->options->every != NULL;
        if (is_scheduled || method->server_streaming ||
            find_receiver(ts, name, method->name).role == ROLE_NONE ||
            well_known_is_in_package(method->input_type + 1))
            continue;

        for (size_t f = 0; f < set->n_file; f++)
            declare_copy(ts, method->input_type, scope_of(ts, set->file[f]),
                         &set->file[f]->message_type, &set->file[f]->n_message_type);
        replace_text(&method->input_type,
                     ts_format(ts, "%s" PATCH_COPY_SUFFIX, method->input_type));
        changed = true;
    }
    return changed;
}

static void use_set(struct ts *ts, const Schema__FileSet *set) {
    struct schema_error error;
    uint8_t *bytes =
        plugin_must(places_keep(&ts->strings, schema__file_set__get_packed_size(set), 1));
    const size_t length_bytes = schema__file_set__pack(set, bytes);
    const struct schema *schema = schema_open(bytes, length_bytes, &error);
    if (schema == NULL) { /* the copies exceed a limit that the author's schema keeps */
        plugin_diagnose(
            ts->report, PLUGIN_WARNING, "",
            "PATCH routes cannot tell omitted fields from null, except by `update_mask`: %s",
            error.text);
        return;
    }
    ts->deployed = schema;
    ts->set = bytes;
    ts->set_bytes = length_bytes;
}

void ts_patches_open(struct ts *ts, const struct plugin_output *output) {
    ts->deployed = output->schema;
    ts->set = output->set;
    ts->set_bytes = output->set_bytes;
    if (output->report->failed)
        return;

    ts->descriptors = descriptors_open(ts->set, ts->set_bytes, NULL);
    Schema__FileSet *set = plugin_must(schema__file_set__unpack(NULL, ts->set_bytes, ts->set));
    const Schema__File *own = set->file[set->n_file - 1];
    bool changed = false;
    for (size_t s = 0; s < own->n_service; s++)
        changed |= replace_requests(ts, set, own->service[s]);
    if (changed)
        use_set(ts, set);
    schema__file_set__free_unpacked(set, NULL);
}

void ts_patches_close(struct ts *ts) {
    if (ts->deployed != ts->schema)
        schema_close((struct schema *)(uintptr_t)ts->deployed);
    descriptors_close(ts->descriptors);
}

/* ---- layout.ts ---- */

static void write_outside_body(struct ts *ts, const struct receiver *receiver) {
    for (uint32_t r = 0; r < receiver->routes->count; r++) {
        const struct http_rule *rule = &receiver->routes->list[r];
        for (uint32_t i = 0; patch_is_route(rule) && i < rule->variable_count; i++)
            ts_print(ts, "\"%s\", ", rule->variables[i].name);
    }
    for (unsigned i = 0; i < receiver->request->n_fields; i++)
        if (descriptors_header(&receiver->request->fields[i]) != NULL)
            ts_print(ts, "\"%s\", ", receiver->request->fields[i].name);
}

/* Whether a patch may have a field that does not tell its default from absence. Any nested message counts. */
static bool may_be_ambiguous(struct ts *ts, const struct receiver *receiver,
                             const ProtobufCFieldDescriptor *root) {
    const bool is_nested = root != NULL && root->type == PROTOBUF_C_TYPE_MESSAGE;
    const ProtobufCMessageDescriptor *type = is_nested ? root->descriptor : receiver->request;
    for (const ProtobufCFieldDescriptor *field = type->fields;
         field < type->fields + type->n_fields; field++) {
        const char *path =
            is_nested ? ts_format(ts, "%s.%s", root->name, field->name) : field->name;
        const bool has_presence = field->label == PROTOBUF_C_LABEL_OPTIONAL ||
                                  (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF);
        if ((!has_presence || field->type == PROTOBUF_C_TYPE_MESSAGE) &&
            field != patch_mask_field(receiver->request) && !descriptors_header(field) &&
            !patch_is_ever_variable(receiver->routes, path))
            return true;
    }
    return false;
}

/* A method cannot tell a whole message by another route, such as PUT, from a patch over Connect. */
static void check_ambiguous(struct ts *ts, const struct receiver *receiver, const char *subject) {
    bool is_mixed = false;
    for (uint32_t i = 0; i < receiver->routes->count; i++)
        is_mixed |= !patch_is_route(&receiver->routes->list[i]);
    if (is_mixed && ts->schema->is_strict)
        plugin_diagnose(ts->report, PLUGIN_ERROR, subject,
                        "%s: with (maroon.strict), a method with a `patch` route can have no other "
                        "kind of route; move that route to its own rpc",
                        subject);
    plugin_suggest_strict(
        ts->report, subject,
        "over Connect or gRPC, a patch without a mask can erase the fields that it omits");
}

void ts_write_patch(struct ts *ts, const struct schema_method *method) {
    static const char *const ROLES[] = {
        [ROLE_ROUTE] = "route", [ROLE_CALLEE] = "callee", [ROLE_EXTERNAL] = "external"};
    const struct receiver receiver = find_receiver(ts, method->service, method->name);
    if (receiver.role == ROLE_NONE ||
        !patch_is_copy(method->request->name, strlen(method->request->name)))
        return;

    const bool has_routes = receiver.routes != NULL;
    const ProtobufCFieldDescriptor *root =
        has_routes ? patch_mask_root(receiver.routes, receiver.request) : NULL;
    ts_print(ts, ", patch: { role: \"%s\", hasMask: %s, bodyPrefix: \"%s%s\", outsideBody: [",
             ROLES[receiver.role],
             has_routes && patch_mask_field(receiver.request) != NULL ? "true" : "false",
             root != NULL ? root->name : "", root != NULL ? "." : "");
    if (has_routes)
        write_outside_body(ts, &receiver);
    const bool needs_mask =
        receiver.role == ROLE_ROUTE && has_routes && may_be_ambiguous(ts, &receiver, root);
    ts_print(ts, "]%s }", needs_mask && ts->schema->is_strict ? ", isStrict: true" : "");
    if (needs_mask)
        check_ambiguous(ts, &receiver, ts_format(ts, "%s.%s", method->service, method->name));
}
