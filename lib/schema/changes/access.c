/* Who may call each method: changes of (maroon.allow). */
#include <string.h>

#include "schema/changes/changes.h"
#include "schema/route_actions.h"

#define LIST_BYTES 116
#define METHODS_PER_LINE_BYTES 72

static const char *const ANYONE[] = {SCHEMA_ALLOW_ANYONE};
static const char *const AUTHENTICATED[] = {SCHEMA_ALLOW_AUTHENTICATED};

/* Returns the methods, then the route actions, and then NULL. `method` is NULL at first. */
static const struct schema_method *following(const struct schema *schema,
                                             const struct schema_method *method) {
    if (method == NULL)
        return schema->method_count > 0 ? schema->methods : NULL;
    if (!method->action && method + 1 < schema->methods + schema->method_count)
        return method + 1;
    for (method = method->action ? method + 1 : schema->outside;
         method < schema->outside + schema->outside_count; method++)
        if (schema_is_route_action(method))
            return method;
    return NULL;
}

static bool is_unrestricted(const struct schema_method *method) {
    return method->allow.count == 0 && !method->internal;
}

/* A method without a rule admits anyone, unless the gateway has an auth-file. The plan does not know the
 * gateways, so it compares the most that one version may admit with the least that the other does. */
static struct schema_access admitted(const struct schema_method *method, bool at_most) {
    if (method->internal)
        return (struct schema_access){0};
    if (method->allow.count == 0)
        return (struct schema_access){at_most ? ANYONE : AUTHENTICATED, 1};
    return method->allow;
}

static bool covers(const struct schema_access *access, const char *rule) {
    return *rule == '\0' || schema_access_has(access, rule) ||
           schema_access_has(access, SCHEMA_ALLOW_ANYONE) ||
           (schema_role_is_valid(rule) && schema_access_has(access, SCHEMA_ALLOW_AUTHENTICATED));
}

/* Appends to a comma-separated list, which ends in "..." once it is full. */
static void append(char list[LIST_BYTES], const char *rule) {
    size_t used = strlen(list);
    if (snprintf(list + used, LIST_BYTES - used, "%s%s", used > 0 ? ", " : "",
                 *rule != '\0' ? rule : "nobody") >= (int)(LIST_BYTES - used))
        memcpy(list + LIST_BYTES - sizeof "...", "...", sizeof "...");
}

static void list_rules(const struct schema_method *method, char ret_list[LIST_BYTES]) {
    snprintf(ret_list, LIST_BYTES, "%s",
             method->internal          ? "(internal)"
             : is_unrestricted(method) ? "(no rule)"
                                       : "");
    for (uint32_t i = 0; i < method->allow.count && !method->internal; i++)
        append(ret_list, method->allow.rules[i]);
}

/* Lists the rules of `method` that admit callers whom `other` refuses. Returns whether there are any. */
static bool list_extra(const struct schema_method *method, const struct schema_method *other,
                       char ret_list[LIST_BYTES]) {
    struct schema_access most = admitted(method, true), least = admitted(other, false);
    *ret_list = '\0';
    for (uint32_t i = 0; i < most.count; i++)
        if (!covers(&least, most.rules[i]))
            append(ret_list, most.rules[i]);
    return *ret_list != '\0';
}

static void compare_access(struct changes *c, const char *name, const struct schema_method *active,
                           const struct schema_method *next) {
    char before[LIST_BYTES], after[LIST_BYTES], extra[LIST_BYTES], note[SCHEMA_ERROR_BYTES] = "";
    uint32_t marks = 0;
    int used = 0;
    if (next->internal)
        return; /* the plan has the line "+ internal" */
    if (list_extra(next, active, extra)) {
        marks |= SCHEMA_WIDENS_ACCESS;
        used = snprintf(note, sizeof note, "WIDER ACCESS: now admits %s",
                        is_unrestricted(next) ? "every caller that a gateway accepts" : extra);
    }
    if (list_extra(active, next, extra)) {
        marks |= SCHEMA_BREAKS_CLIENTS;
        snprintf(note + used, sizeof note - (size_t)used, "%sno longer admits %s",
                 used > 0 ? "; " : "",
                 is_unrestricted(active) || is_unrestricted(next) ? "some callers" : extra);
    }
    list_rules(active, before);
    list_rules(next, after);
    if (marks != 0)
        changes_add(c, marks, name, note, "allow %s -> %s", before, after);
}

static void add_access(struct changes *c, const char *name, const struct schema_method *next) {
    char rules[LIST_BYTES];
    struct schema_access most = admitted(next, true);
    bool is_open = schema_access_has(&most, SCHEMA_ALLOW_ANYONE);
    list_rules(next, rules);
    if (!next->internal)
        changes_add(c, is_open ? SCHEMA_WIDENS_ACCESS : 0, name,
                    is_open ? "WIDER ACCESS: a new method that may admit anonymous callers" : "",
                    "allow %s", rules);
}

static bool has_all_rules(const struct schema_method *method, const struct schema_method *other) {
    for (uint32_t i = 0; i < other->allow.count; i++)
        if (!schema_access_has(&method->allow, other->allow.rules[i]))
            return false;
    return true;
}

static bool same_access(const struct schema_method *a, const struct schema_method *b) {
    return !a->internal && !b->internal && has_all_rules(a, b) && has_all_rules(b, a);
}

/* Lists `first` and the later methods that have its rules, on as many lines as they need. */
static void list_group(struct changes *c, const struct schema_method *first) {
    char rules[LIST_BYTES], name[SCHEMA_SUBJECT_BYTES], names[SCHEMA_SUBJECT_BYTES] = "";
    list_rules(first, rules);
    for (const struct schema_method *m = first; m != NULL; m = following(c->next, m)) {
        if (!same_access(first, m))
            continue;
        changes_method_name(m, name);
        size_t used = strlen(names);
        if (used > 0 && used + strlen(name) > METHODS_PER_LINE_BYTES) {
            changes_add(c, 0, "access", "", "allow %s: %s", rules, names);
            used = 0;
        }
        char *end = stpcpy(names + used, used > 0 ? ", " : "");
        memcpy(end, name, strlen(name) + 1);
    }
    changes_add(c, 0, "access", "", "allow %s: %s", rules, names);
}

static void list_first_version(struct changes *c) {
    for (const struct schema_method *m = NULL; (m = following(c->next, m)) != NULL;) {
        const struct schema_method *first = c->next->methods;
        while (first != m && !same_access(first, m))
            first = following(c->next, first);
        if (first == m && !m->internal)
            list_group(c, m);
    }
}

/* A method is still compared with its predecessor if the package has changed. */
static const struct schema_method *find_predecessor(const struct schema *active,
                                                    const struct schema_method *next) {
    for (const struct schema_method *m = NULL; (m = following(active, m)) != NULL;)
        if (strcmp(m->name, next->name) == 0 &&
            strcmp(changes_short_name(m->service), changes_short_name(next->service)) == 0)
            return m;
    return NULL;
}

void changes_access(struct changes *c) {
    char name[SCHEMA_SUBJECT_BYTES];
    if (c->next->has_rules && c->next->abi == 1)
        changes_add(c, SCHEMA_REFUSED, "access",
                    "older nodes would ignore them; build the module again with the current tools",
                    "rules in ABI 1");
    if (c->active == NULL && c->next->has_rules)
        list_first_version(c);
    if (c->active == NULL || (!c->active->has_rules && !c->next->has_rules))
        return;
    for (const struct schema_method *next = NULL; (next = following(c->next, next)) != NULL;) {
        const struct schema_method *active = find_predecessor(c->active, next);
        changes_method_name(next, name);
        if (active != NULL)
            compare_access(c, name, active, next);
        else
            add_access(c, name, next);
    }
}
