#include "gateway/auth/rules.h"

#include <stdio.h>
#include <string.h>

#include "common/log.h"
#include "gateway/server/catalog.h"
#include "schema/access.h"
#include "schema/route_actions.h"

#define LOGGED_MAX 32

struct logged {
    const char *rules[LOGGED_MAX];
    uint32_t count;
};

static bool is_granted(const struct auth_file *file, const char *role) {
    for (const struct auth_section *section = file->sections; section; section = section->next)
        for (uint32_t i = 0; i < section->roles.count; i++)
            if (!strcmp(section->roles.items[i], role))
                return true;
    return false;
}

/* Returns why no caller can satisfy the rule, or NULL. */
static const char *find_obstacle(const struct auth_file *file, bool dev, const char *rule) {
    const char *webhook = schema_rule_webhook(rule);
    bool has_callers = file->issuer_count + file->key_count > 0;
    if (webhook)
        return auth_file_find(file, AUTH_WEBHOOK, webhook)
                   ? NULL
                   : "the auth-file has no webhook of this name";
    /* A project that uses only development tokens has not chosen who grants its roles yet. */
    if (!strcmp(rule, SCHEMA_ALLOW_ANYONE) ||
        (dev && (!has_callers || !strcmp(rule, SCHEMA_ROLE_WORKER))))
        return NULL;
    if (!strcmp(rule, SCHEMA_ALLOW_AUTHENTICATED))
        return has_callers ? NULL : "the auth-file has no issuer and no key";
    return is_granted(file, rule) ? NULL : "no issuer or key in the auth-file lists this role";
}

static bool is_new(struct logged *logged, const char *rule) {
    for (uint32_t i = 0; i < logged->count; i++)
        if (!strcmp(logged->rules[i], rule))
            return false;
    if (logged->count == LOGGED_MAX)
        return false;
    logged->rules[logged->count++] = rule;
    return true;
}

static void check_method(const struct catalog_service *service, uint32_t method,
                         const struct auth_file *file, bool dev, struct logged *logged) {
    const struct schema_access *allow = &service->allow[method];
    for (uint32_t i = 0; i < allow->count; i++) {
        const char *why = find_obstacle(file, dev, allow->rules[i]);
        if (!why || !is_new(logged, allow->rules[i]))
            continue;
        char name[200];
        snprintf(name, sizeof name, "%.120s/%.70s", service->descriptor->name,
                 service->descriptor->methods[method].name);
        mrn_log_warning("access_rule_unsatisfiable",
                        "rule=%s method=%s why=%s do=\"correct the rule or the auth-file\"",
                        mrn_log_quote(allow->rules[i]), mrn_log_quote(name), mrn_log_quote(why));
    }
}

void rules_log_unsatisfiable(const struct catalog *catalog, const struct auth_file *file,
                             bool dev) {
    struct logged logged = {0};
    for (uint32_t s = 0; s < catalog->service_count; s++)
        for (uint32_t m = 0; m < catalog->services[s].descriptor->n_methods; m++)
            check_method(&catalog->services[s], m, file, dev, &logged);
}
