/* What clients notice: methods, and the names, types and limits in requests and responses. */
#include <ctype.h>
#include <string.h>

#include "schema/changes/changes.h"
#include "schema/patch.h"
#include "schema/route_actions.h"
#include "schema/watch.h"

/* A message does not name its version, and gateways learn of a deployment late. After a change with these
 * marks, a message of the active version decodes to another value, without an error. */
#define MISREAD (SCHEMA_BREAKS_CLIENTS | SCHEMA_NEEDS_STORED_VALUES)
#define MISREAD_NOTE "calls in flight and protobuf clients get wrong values: "

/* Returns the type's name if it has a JSON form of its own, as a Timestamp has; otherwise "". */
static const char *special_json(const char *type) {
    const enum well_known known = well_known_of(type);
    const bool is_object = known == WELL_KNOWN_NONE || known == WELL_KNOWN_EMPTY;
    return !is_object || strcmp(type, WELL_KNOWN_PACKAGE "NullValue") == 0 ? type : "";
}

static void compare_type_names(struct changes *c, const char *active, const char *next) {
    if (strcmp(special_json(active), special_json(next)) != 0)
        changes_add(c, SCHEMA_BREAKS_CLIENTS, changes_short_name(next),
                    "it looks different in JSON", "%.120s -> %.120s", active, next);
}

/* ---- enums ---- */

static const Schema__EnumValue *value_named(const struct schema_enum *values, const char *name) {
    const Schema__Enum *declared = values->declared;
    for (size_t i = 0; i < declared->n_value; i++)
        if (strcmp(declared->value[i]->name, name) == 0)
            return declared->value[i];
    return NULL;
}

static void compare_enums(struct changes *c, const struct schema_enum *active,
                          const struct schema_enum *next, enum changes_use use) {
    const Schema__Enum *declared = active->declared;
    const char *subject = changes_short_name(next->name);
    bool request = use == CHANGES_CLIENT_REQUEST;
    if (changes_seen(c, (struct changes_seen){active, active, next, use}))
        return;
    compare_type_names(c, active->name, next->name);
    for (size_t i = 0; i < declared->n_value; i++) {
        /* A request may use any alias; a response has the first name. */
        int32_t number = declared->value[i]->number;
        const char *name =
            request ? declared->value[i]->name : changes_value_name(active, number, NULL);
        const char *now = changes_value_name(next, number, request ? name : NULL);
        const Schema__EnumValue *named = value_named(next, name);
        if (named != NULL && named->number != number)
            changes_add(c, MISREAD, subject, MISREAD_NOTE "keep the numbers", "%s = %d -> %d", name,
                        number, named->number);
        else if (now == NULL)
            changes_add(c, SCHEMA_BREAKS_CLIENTS, subject,
                        request ? "requests with it are refused" : "responses do not name it",
                        "- %s", name);
        else if (strcmp(name, now) != 0)
            changes_add(c, SCHEMA_BREAKS_CLIENTS, subject, "JSON has the name", "%s -> %s", name,
                        now);
    }
}

/* ---- messages ---- */

/* What a value is in JSON. */
static uint32_t json_form(enum schema_kind kind) {
    enum { TRUE_OR_FALSE, NUMBER, NUMBER_AS_TEXT, NAME, TEXT, BASE64, OBJECT };
    static const uint8_t FORMS[] = {[SCHEMA_BOOL] = TRUE_OR_FALSE,
                                    [SCHEMA_INT32] = NUMBER,
                                    [SCHEMA_UINT32] = NUMBER,
                                    [SCHEMA_ENUM] = NAME,
                                    [SCHEMA_INT64] = NUMBER_AS_TEXT,
                                    [SCHEMA_UINT64] = NUMBER_AS_TEXT,
                                    [SCHEMA_TEXT] = TEXT,
                                    [SCHEMA_BYTES] = BASE64,
                                    [SCHEMA_MESSAGE] = OBJECT,
                                    [SCHEMA_FLOAT] = NUMBER,
                                    [SCHEMA_DOUBLE] = NUMBER};
    return FORMS[kind];
}

static bool is_number(enum schema_kind kind) {
    return kind == SCHEMA_INT32 || kind == SCHEMA_UINT32 || kind == SCHEMA_INT64 ||
           kind == SCHEMA_UINT64;
}

static bool is_misread(const struct schema_field *a, const struct schema_field *n, bool request) {
    return n != NULL && (!changes_same_encoding(a, n) || (request && !changes_holds_numbers(n, a)));
}

/* Why clients that know `a` cannot work with `n`; NULL: they can. */
static const char *field_breaks(const struct schema_field *a, const struct schema_field *n,
                                bool request) {
    if (n == NULL)
        return request ? "requests with it are refused" : "responses do not have it";
    if (is_misread(a, n, request))
        return MISREAD_NOTE "add a field with a new name and number";
    if (strcmp(a->name, n->name) != 0)
        return "JSON has the name";
    if (request && !changes_holds_lengths(n, a))
        return "longer ones are refused";
    if (request && is_number(changes_kind(a)) && is_number(changes_kind(n)))
        return NULL; /* JSON may give a 64-bit integer as a number or as a string */
    if (json_form(changes_kind(a)) != json_form(changes_kind(n)))
        return "it looks different in JSON";
    if (request)
        return NULL;
    if (!changes_holds_numbers(a, n))
        return "responses may have numbers that clients misread";
    return changes_holds_lengths(a, n) ? NULL : "generated C clients cannot decode longer ones";
}

/* The field's json_name, which defaults to its name in lowerCamelCase. */
static const char *json_name(const struct schema_message *message, const struct schema_field *field,
                             char buffer[SCHEMA_NAME_BYTES]) {
    const Schema__Message *declared = message->declared;
    size_t used = 0;
    for (size_t i = 0; i < declared->n_field; i++)
        if (declared->field[i]->name == field->name && declared->field[i]->json_name != NULL)
            return declared->field[i]->json_name;
    for (const char *at = field->name; *at != '\0' && used + 1 < SCHEMA_NAME_BYTES; at++)
        if (*at != '_')
            buffer[used++] =
                (char)(at > field->name && at[-1] == '_' ? toupper((unsigned char)*at) : *at);
    buffer[used] = '\0';
    return buffer;
}

static void compare_json_names(struct changes *c, const struct schema_message *active,
                               const struct schema_message *next, const struct schema_field *a,
                               bool request) {
    const struct schema_field *n = join_find(next, a->number);
    char buffers[2][SCHEMA_NAME_BYTES];
    if (n == NULL || strcmp(a->name, n->name) != 0)
        return; /* reported as removed or renamed */
    const char *was = json_name(active, a, buffers[0]), *now = json_name(next, n, buffers[1]);
    if (strcmp(was, now) == 0 || (request && strcmp(was, n->name) == 0))
        return; /* requests may always use the field's own name */
    changes_add(c, SCHEMA_BREAKS_CLIENTS, changes_short_name(next->name), "JSON has the name",
                "%.60s json_name %.60s -> %.60s", n->name, was, now);
}

/* Reports a field whose name, in the schema or in JSON, now belongs to another number. */
static void compare_numbers(struct changes *c, const struct schema_message *active,
                            const struct schema_message *next, const struct schema_field *a) {
    char buffers[2][SCHEMA_NAME_BYTES];
    const char *was = json_name(active, a, buffers[0]);
    const struct schema_field *same = join_find(next, a->number);
    if (same != NULL && strcmp(a->name, same->name) == 0 &&
        strcmp(was, json_name(next, same, buffers[1])) == 0)
        return;
    for (uint32_t i = 0; i < next->field_count; i++) {
        const struct schema_field *n = &next->fields[i];
        if (n != same &&
            (strcmp(a->name, n->name) == 0 || strcmp(was, json_name(next, n, buffers[1])) == 0))
            changes_add(c, MISREAD, changes_short_name(next->name),
                        MISREAD_NOTE "keep the number, or use a new name too", "%.60s = %u -> %u",
                        a->name, a->number, n->number);
    }
}

static void compare_messages(struct changes *c, const struct schema_message *active,
                             const struct schema_message *next, enum changes_use use) {
    const char *subject = changes_short_name(next->name);
    bool request = use == CHANGES_CLIENT_REQUEST;
    char text[SCHEMA_WHAT_BYTES];
    if (c->depth == CHANGES_DEPTH_MAX ||
        changes_seen(c, (struct changes_seen){active, active, next, use}))
        return;
    c->depth++;
    compare_type_names(c, active->name, next->name);
    for (uint32_t i = 0; i < active->field_count; i++) {
        const struct schema_field *a = &active->fields[i], *n = join_find(next, a->number);
        if (a->number == PATCH_GIVEN_NUMBER) /* clients do not see it */
            continue;
        const char *why = field_breaks(a, n, request);
        if (why != NULL && changes_field_text("", a, n, text))
            changes_add(c, is_misread(a, n, request) ? MISREAD : SCHEMA_BREAKS_CLIENTS, subject,
                        why, "%s", text);
        compare_numbers(c, active, next, a);
        if (n == NULL)
            continue;
        compare_json_names(c, active, next, a, request);
        if (request && changes_joins_oneof(active, next, a))
            changes_add(c, SCHEMA_BREAKS_CLIENTS, subject,
                        "requests may set only one of its fields", "%.60s joins a oneof", n->name);
        if (!request && changes_joins_oneof(next, active, n))
            changes_add(c, SCHEMA_BREAKS_CLIENTS, subject,
                        "responses may set several of its fields", "%.60s leaves a oneof", n->name);
        if (changes_kind(a) == SCHEMA_ENUM && changes_kind(n) == SCHEMA_ENUM)
            compare_enums(c, changes_value(a)->values, changes_value(n)->values, use);
        if (changes_message(a) != NULL && changes_message(n) != NULL)
            /* NOLINTNEXTLINE(misc-no-recursion): CHANGES_DEPTH_MAX */
            compare_messages(c, changes_message(a), changes_message(n), use);
    }
    c->depth--;
}

/* ---- methods ---- */

void changes_method_name(const struct schema_method *method, char ret_name[SCHEMA_SUBJECT_BYTES]) {
    snprintf(ret_name, SCHEMA_SUBJECT_BYTES, "%.60s.%.60s", changes_short_name(method->service),
             method->name);
}

static void compare_zones(struct changes *c, const char *name, const struct schema_zone *a,
                          const struct schema_zone *n) {
    if (strcmp(a->name, n->name) != 0)
        changes_add(c, 0, name, "", "now in the zone %s", *n->name != '\0' ? n->name : "UTC");
    else if (schema_zone_hash(a) != schema_zone_hash(n))
        changes_add(c, 0, name, "it was built with another release of tzdata",
                    "other rules for the zone %s", n->name);
}

/* What a method may do, and who calls it. */
static void compare_kinds(struct changes *c, const char *name, const struct schema_method *a,
                          const struct schema_method *n) {
    if (a->durable != n->durable)
        changes_add(c, 0, name, n->durable ? "" : "waiting calls continue in their version",
                    "%s durable", n->durable ? "+" : "-");
    if (a->internal != n->internal)
        changes_add(c, n->internal ? SCHEMA_BREAKS_CLIENTS : 0, name,
                    n->internal ? "calls from outside are refused" : "", "%s internal",
                    n->internal ? "+" : "-");
    if (*n->every != '\0')
        compare_zones(c, name, &a->zone, &n->zone);
    if (strcmp(a->every, n->every) == 0)
        return;
    if (*n->every == '\0')
        changes_add(c, 0, name, "", "- every \"%.60s\"", a->every);
    else
        changes_add(c, 0, name, "", "%s every \"%.60s\"", *a->every == '\0' ? "+" : "now",
                    n->every);
}

/* Existing keys may look like those of another partition. Without a key, a misrouted call runs. */
static void compare_partition_keys(struct changes *c, const char *name,
                                   const struct schema_field *a, const struct schema_field *n) {
    if (n == NULL && a != NULL)
        changes_add(c, SCHEMA_BREAKS_CLIENTS, name, "it runs in any partition that a call reaches",
                    "- partition key %.60s", a->name);
    else if (n != NULL && (a == NULL || a->number != n->number))
        changes_add(c, SCHEMA_BREAKS_CLIENTS, name,
                    "values that name another partition are refused, even if rows have them",
                    "%s partition key %.60s", a == NULL ? "+" : "now", n->name);
}

static void compare_methods(struct changes *c, const struct schema_method *a,
                            const struct schema_method *n) {
    char name[SCHEMA_SUBJECT_BYTES];
    changes_method_name(a, name);
    if (n == NULL) {
        const char *note = a->durable
                               ? "calls of it are refused; clients of waiting calls lose this "
                                 "path, and must use GET /v1/tx/ID"
                               : "calls of it are refused";
        changes_add(c, a->internal ? 0 : SCHEMA_BREAKS_CLIENTS, name, a->internal ? "" : note,
                    "- method");
        return;
    }
    compare_kinds(c, name, a, n);
    changes_queue(c, name, a, n);
    if (a->internal || n->internal)
        return; /* no client knows it */
    compare_partition_keys(c, name, a->partition_key, n->partition_key);
    if (a->reads && !n->reads)
        changes_add(c, SCHEMA_BREAKS_CLIENTS, name, "calls by GET are refused", "writes");
    compare_messages(c, a->request, n->request, CHANGES_CLIENT_REQUEST);
    compare_messages(c, a->response, n->response, CHANGES_CLIENT_RESPONSE);
}

/* External services: gateways must know where they are. */
static void compare_outside(struct changes *c) {
    char name[SCHEMA_SUBJECT_BYTES];
    for (uint32_t i = 0; i < c->active->outside_count; i++) {
        const struct schema_method *a = &c->active->outside[i];
        changes_method_name(a, name);
        const struct schema_method *n =
            changes_find_method(c->next->outside, c->next->outside_count, a);
        if (schema_is_route_action(a))
            compare_methods(c, a, n != NULL && schema_is_route_action(n) ? n : NULL);
        else if (n == NULL)
            changes_add(c, 0, name, "", a->action ? "- action" : "- outside call");
    }
    for (uint32_t i = 0; i < c->next->outside_count; i++) {
        const struct schema_method *n = &c->next->outside[i];
        changes_method_name(n, name);
        if (changes_find_method(c->active->outside, c->active->outside_count, n) == NULL)
            changes_add(c, 0, name,
                        schema_is_route_action(n) ? "its requests get 503 until a worker has it"
                        : n->action               ? "its calls wait until a worker has it"
                                                  : "gateways must know where it is",
                        n->action ? "+ action" : "+ outside call");
    }
}

/* ---- calls between partitions ---- */

/* Only the gateways know the name of the receiving service. */
static const struct schema_method *find_keyed(const struct schema_method *methods, uint32_t count,
                                              const char *name) {
    for (uint32_t i = 0; i < count; i++)
        if (methods[i].partition_key != NULL && strcmp(methods[i].name, name) == 0)
            return &methods[i];
    return NULL;
}

static void compare_partner(struct changes *c, const struct schema_method *a,
                            const struct schema_method *n) {
    if (a == NULL || n == NULL)
        return;
    compare_messages(c, a->request, n->request, CHANGES_CLIENT_REQUEST);
    compare_messages(c, a->response, n->response, CHANGES_CLIENT_RESPONSE);
}

/* All partitions get the next version, and the waiting calls of c->old remain their clients. The
 * declaration of the external service stands in for a receiver in another application. */
static void compare_partners(struct changes *c) {
    const struct schema *old = c->old->schema, *active = c->active, *next = c->next;
    char name[SCHEMA_SUBJECT_BYTES];
    for (const struct schema_method *o = old->outside; o < old->outside + old->outside_count; o++) {
        if (o->partition_key == NULL || o->action)
            continue;
        compare_partner(c, changes_find_method(active->outside, active->outside_count, o),
                        changes_find_method(next->outside, next->outside_count, o));

        const struct schema_method *a = find_keyed(active->methods, active->method_count, o->name);
        if (a == NULL)
            continue;
        const struct schema_method *n = changes_find_method(next->methods, next->method_count, a);
        changes_method_name(a, name);
        if (n == NULL || (n->internal && !a->internal))
            changes_add(c, SCHEMA_BREAKS_CLIENTS, name, "", n == NULL ? "- method" : "+ internal");
        compare_partner(c, a, n);
    }
}

void changes_partners(struct changes *c) {
    c->clients_wait = true;
    for (uint32_t i = 0; i < c->basis->version_count; i++) {
        c->old = &c->basis->versions[i];
        c->seen_count = 0;
        if (changes_old_code_runs(c))
            compare_partners(c);
    }
    c->old = NULL;
    c->clients_wait = false;
}

/* ---- declared streams ---- */

/* Returns the method that a version's stream watches, or NULL if it has no stream of this name. */
static const struct schema_method *find_watched(const struct schema *schema,
                                                const struct schema_method *stream) {
    const Schema__FileSet *set = schema->set;
    const Schema__File *file = set->file[set->n_file - 1];
    for (size_t s = 0; schema->abi >= 2 && s < file->n_service; s++) {
        const Schema__Service *service = file->service[s];
        if (strcmp(service->name, changes_short_name(stream->service)) != 0)
            continue;
        for (size_t m = 0; m < service->n_method; m++) {
            int watched = strcmp(service->method[m]->name, stream->name) == 0
                              ? schema_watched_method(service, service->method[m])
                              : -1;
            if (watched >= 0)
                return changes_find_method(
                    schema->methods, schema->method_count,
                    &(struct schema_method){.service = stream->service,
                                            .name = service->method[watched]->name});
        }
    }
    return NULL;
}

/* `of`: the version that declares the stream. One that both have is compared once. */
static void compare_stream(struct changes *c, const struct schema *of,
                           const struct schema_method *stream) {
    char name[SCHEMA_SUBJECT_BYTES];
    const struct schema_method *a = find_watched(c->active, stream);
    const struct schema_method *n = find_watched(c->next, stream);
    changes_method_name(stream, name);
    if (a != NULL && n == NULL)
        changes_add(c, SCHEMA_BREAKS_CLIENTS, name, "calls of it are refused", "- stream");
    else if (a == NULL && n != NULL)
        changes_add(c, 0, name, "", "+ stream of %.60s", n->name);
    else if (a != NULL && of == c->next && strcmp(a->name, n->name) != 0) {
        changes_add(c, 0, name, "it gets the access rules of that method", "now a stream of %.60s",
                    n->name);
        compare_messages(c, a->request, n->request, CHANGES_CLIENT_REQUEST);
        compare_messages(c, a->response, n->response, CHANGES_CLIENT_RESPONSE);
    }
}

static void compare_streams(struct changes *c, const struct schema *of) {
    const Schema__FileSet *set = of->set;
    const Schema__File *file = set->file[set->n_file - 1];
    char service[SCHEMA_NAME_BYTES];
    for (size_t s = 0; of->abi >= 2 && s < file->n_service; s++) {
        snprintf(service, sizeof service, "%s.%s", of->package, file->service[s]->name);
        for (size_t m = 0; m < file->service[s]->n_method; m++) {
            const Schema__Method *method = file->service[s]->method[m];
            if (schema_has_watch_option(method))
                compare_stream(c, of,
                               &(struct schema_method){.service = service, .name = method->name});
        }
    }
}

void changes_clients(struct changes *c) {
    const struct schema *active = c->active, *next = c->next;
    char name[SCHEMA_SUBJECT_BYTES];
    c->seen_count = 0;
    for (uint32_t i = 0; i < active->method_count; i++)
        compare_methods(
            c, &active->methods[i],
            changes_find_method(next->methods, next->method_count, &active->methods[i]));
    for (uint32_t i = 0; i < next->method_count; i++) {
        const struct schema_method *n = &next->methods[i];
        changes_method_name(n, name);
        if (changes_find_method(active->methods, active->method_count, n) != NULL)
            continue;
        changes_add(c, 0, name, "", "+ %smethod",
                    n->internal  ? "internal "
                    : n->durable ? "durable "
                                 : "");
    }
    compare_streams(c, active);
    compare_streams(c, next);
    compare_outside(c);
}
