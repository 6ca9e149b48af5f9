/* Gives each method with a PATCH route a copy of its request type (schema/patch.h). */
#include <stdlib.h>

#include "schema/descriptors.h"
#include "schema/patch.h"
#include "schema/places.h"
#include "sdk/generator/ts.h"

enum { TYPE_STRING = 9, LABEL_OPTIONAL = 1 };

/* Returns the routes of a method that gateways serve, or NULL if none is a PATCH route. */
static const struct http_rules *find_routes(const struct ts *ts, const char *service,
                                            const char *name) {
    for (uint32_t s = 0; ts->descriptors != NULL && s < ts->descriptors->service_count; s++) {
        const struct descriptors_service *found = &ts->descriptors->services[s];
        const ProtobufCMethodDescriptor *method =
            protobuf_c_service_descriptor_get_method_by_name(found->descriptor, name);
        if (found->external || method == NULL || strcmp(found->descriptor->name, service) != 0)
            continue;

        /* A read changes no row, and a stream that watches it must have the same request type. */
        const ptrdiff_t position = method - found->descriptor->methods;
        for (uint32_t i = 0; !found->reads[position] && i < found->routes[position].count; i++)
            if (patch_is_route(&found->routes[position].list[i]))
                return &found->routes[position];
    }
    return NULL;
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
    static const char WELL_KNOWN[] = ".google.protobuf.";
    const char *name =
        ts_format(ts, "%s.%s", scope_of(ts, set->file[set->n_file - 1]), service->name) + 1;
    bool changed = false;
    for (size_t m = 0; m < service->n_method; m++) {
        Schema__Method *method = service->method[m];
        const bool is_scheduled = method->options != NULL && method->options->every != NULL;
        if (is_scheduled || find_routes(ts, name, method->name) == NULL ||
            strncmp(method->input_type, WELL_KNOWN, strlen(WELL_KNOWN)) == 0)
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

static bool is_always_variable(const struct http_rules *routes, const char *path) {
    for (const struct http_rule *rule = routes->list; rule < routes->list + routes->count; rule++)
        if (patch_is_route(rule) && !patch_is_variable(rule, path))
            return false;
    return true;
}

void ts_write_patch(struct ts *ts, const struct schema_method *method) {
    const struct http_rules *routes = find_routes(ts, method->service, method->name);
    if (routes == NULL || !patch_is_copy(method->request->name, strlen(method->request->name)))
        return;

    const ProtobufCMessageDescriptor *request =
        descriptors_method(ts->descriptors, method->service, method->name, NULL)->input;
    const ProtobufCFieldDescriptor *root = patch_mask_root(routes, request);
    ts_print(ts, ", patch: { hasMask: %s, bodyPrefix: \"%s%s\", outsideBody: [",
             patch_mask_field(request) != NULL ? "true" : "false", root != NULL ? root->name : "",
             root != NULL ? "." : "");
    const struct http_rule *rule = routes->list;
    while (!patch_is_route(rule))
        rule++;
    for (uint32_t i = 0; i < rule->variable_count; i++)
        if (is_always_variable(routes, rule->variables[i].name))
            ts_print(ts, "\"%s\", ", rule->variables[i].name);
    for (unsigned i = 0; i < request->n_fields; i++)
        if (descriptors_header(&request->fields[i]) != NULL)
            ts_print(ts, "\"%s\", ", request->fields[i].name);
    ts_print(ts, "] }");
}
