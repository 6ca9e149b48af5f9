/* Checks the access rules of methods. Only ABI 2 is checked, because levels 5 to 7 ignore the option. */
#include <string.h>

#include <maroon/caller.h>

#include "schema/build/build.h"
#include "schema/route_actions.h"

#define WEBHOOK_NAME_MAX_BYTES (MRN_CALLER_ID_MAX_BYTES - (sizeof SCHEMA_ALLOW_WEBHOOK - 1))

static bool is_webhook_name(const char *name) {
    size_t length_bytes =
        strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-.");
    return length_bytes > 0 && length_bytes <= WEBHOOK_NAME_MAX_BYTES && name[length_bytes] == '\0';
}

static void check_rule(struct build *build, const struct build_place *place, int32_t at,
                       const struct schema_method *method, const char *rule) {
    const char *webhook = schema_rule_webhook(rule), *wrong = NULL, *advice = NULL;
    if (webhook != NULL && !is_webhook_name(webhook)) {
        wrong = "the name of the webhook is invalid";
        advice = "use 1 to 55 letters, digits and characters of \"_-.\"";
    } else if (webhook != NULL && method->durable) {
        wrong = "a webhook cannot call a durable method";
        advice = "let a method that is not durable store the event and begin this one";
    } else if (webhook == NULL && strpbrk(rule, ", |") != NULL) {
        wrong = "a rule names one role, without spaces";
        advice = "repeat the option for each role";
    } else if (webhook == NULL && !schema_role_is_valid(rule) &&
               strcmp(rule, SCHEMA_ALLOW_ANYONE) != 0 &&
               strcmp(rule, SCHEMA_ALLOW_AUTHENTICATED) != 0) {
        wrong = "this is not a rule";
        advice = "use \"anyone\", \"authenticated\", \"webhook:NAME\", or a role of 1 to 63 "
                 "letters, digits and characters of \"_-.:/\"";
    }
    if (wrong != NULL)
        build_report(build, place, PLACE_SERVICE_METHOD, at, advice,
                     "%s.%s: (maroon.allow) = \"%.80s\": %s", method->service, method->name, rule,
                     wrong);
}

static void check_access(struct build *build, const struct build_place *place, int32_t at,
                         const struct schema_method *method, bool external) {
    const struct schema_access *allow = &method->allow;
    if (allow->count == 0 && build->schema->has_rules && !external && !method->internal)
        build_report(build, place, PLACE_SERVICE_METHOD, at,
                     *method->every != '\0'
                         ? "add one, or add `option (maroon.internal) = true;` if only the "
                           "schedule calls the method"
                         : "add one, such as `option (maroon.allow) = \"authenticated\";`",
                     "%s.%s: the method has no (maroon.allow), but other methods do, so every "
                     "public method needs a rule",
                     method->service, method->name);
    else if (allow->count > 0 && (external || method->internal))
        build_report(
            build, place, PLACE_SERVICE_METHOD, at, "remove the option",
            "%s.%s: (maroon.allow) has no effect, because %s", method->service, method->name,
            external ? "the service is external" : "clients cannot call an internal method");
    else if (allow->count > SCHEMA_ACCESS_RULES_MAX)
        build_report(build, place, PLACE_SERVICE_METHOD, at,
                     "allow \"authenticated\", and check the roles in the method",
                     "%s.%s: the method has %u rules, and the limit is %d", method->service,
                     method->name, allow->count, SCHEMA_ACCESS_RULES_MAX);
    else
        for (uint32_t i = 0; i < allow->count; i++)
            check_rule(build, place, at, method, allow->rules[i]);
}

void build_access(struct build *build, const struct build_place *place, int32_t at,
                  const Schema__Method *declared, bool external, struct schema_method *method) {
    static const char *const NOBODY[] = {""};
    struct schema *schema = build->schema;
    if (!schema_access_read(&schema->memory, declared->options, &method->allow))
        build_no_memory(build);
    if (schema->abi >= 2)
        check_access(build, place, at, method, external);
    else if (schema->has_rules && method->allow.count == 0 && !external && !method->internal)
        method->allow = (struct schema_access){NOBODY, 1};
    if (method->action &&
        !schema_route_access_read(&schema->memory, declared->options, &method->allow))
        build_no_memory(build);
    if (schema_is_route_action(method) && build->reporter != NULL) /* only in the generator */
        check_access(build, place, at, method, false);
}

bool build_has_rules(const Schema__File *file) {
    for (size_t s = 0; s < file->n_service; s++) {
        const Schema__Service *service = file->service[s];
        if (service->options != NULL && service->options->external)
            continue;
        for (size_t m = 0; m < service->n_method; m++)
            if (build_option(service->method[m]->options, SCHEMA_ACCESS_OPTION,
                             PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED) != NULL)
                return true;
    }
    return false;
}
