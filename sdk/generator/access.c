/* Checks of access rules that nodes do not make: misspelled keywords, and rules without effect. */
#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "proto/minmax.h"
#include "schema/build/build.h"
#include "sdk/generator/plugin.h"

#define KEYWORD_MAX_BYTES 16

/* The number of insertions, deletions, substitutions and swaps that turn the text into the keyword, ignoring
 * case. */
static size_t edit_distance(const char *text, size_t text_bytes, const char *keyword) {
    size_t rows[3][KEYWORD_MAX_BYTES + 1] = {{0}}, keyword_bytes = strlen(keyword);
    for (size_t k = 0; k <= keyword_bytes; k++)
        rows[0][k] = k;
    for (size_t t = 1; t <= text_bytes; t++) {
        size_t *row = rows[t % 3], *above = rows[(t + 2) % 3], *second_above = rows[(t + 1) % 3];
        int letter = tolower((unsigned char)text[t - 1]);
        row[0] = t;
        for (size_t k = 1; k <= keyword_bytes; k++) {
            row[k] =
                min_of(min_of(above[k], row[k - 1]) + 1, above[k - 1] + (letter != keyword[k - 1]));
            if (t > 1 && k > 1 && letter == keyword[k - 2] &&
                tolower((unsigned char)text[t - 2]) == keyword[k - 1])
                row[k] = min_of(row[k], second_above[k - 2] + 1);
        }
    }
    return rows[text_bytes % 3][keyword_bytes];
}

/* Returns the rule that this role is probably a misspelling of, or NULL. */
static const char *intended_rule(const char *role) {
    if (edit_distance(role, strlen(role), SCHEMA_ALLOW_ANYONE) <= 1 ||
        strcasecmp(role, "unauthenticated") == 0)
        return SCHEMA_ALLOW_ANYONE;
    if (edit_distance(role, strlen(role), SCHEMA_ALLOW_AUTHENTICATED) <= 2)
        return SCHEMA_ALLOW_AUTHENTICATED;
    return edit_distance(role, strcspn(role, ":"), "webhook") <= 1 ? "webhook:NAME" : NULL;
}

/* Identity providers do have roles with these names, so they cause only a warning. */
static bool sounds_public(const char *role) {
    static const char *const WORDS[] = {"all",      "any",       "anybody", "anonymous",
                                        "everyone", "everybody", "public"};
    for (size_t i = 0; i < sizeof WORDS / sizeof WORDS[0]; i++)
        if (strcmp(role, WORDS[i]) == 0)
            return true;
    return false;
}

static void check_rule(struct plugin_report *report, const char *name,
                       const struct schema_access *allow, const char *rule) {
    bool is_role = schema_role_is_valid(rule);
    const char *intended = is_role ? intended_rule(rule) : NULL, *wider = NULL;
    if (schema_access_has(allow, SCHEMA_ALLOW_ANYONE) &&
        (is_role || strcmp(rule, SCHEMA_ALLOW_AUTHENTICATED) == 0))
        wider = SCHEMA_ALLOW_ANYONE;
    else if (schema_access_has(allow, SCHEMA_ALLOW_AUTHENTICATED) && is_role)
        wider = SCHEMA_ALLOW_AUTHENTICATED;

    if (intended != NULL)
        plugin_diagnose(report, PLUGIN_ERROR, name,
                        "%s: (maroon.allow) = \"%s\" names a role, and looks like a misspelling; "
                        "write \"%s\", or rename the role",
                        name, rule, intended);
    else if (wider != NULL)
        plugin_diagnose(report, PLUGIN_WARNING, name,
                        "%s: (maroon.allow) = \"%.80s\" restricts nothing, because any one rule "
                        "admits a caller; remove it or \"%s\"",
                        name, rule, wider);
    else if (sounds_public(rule))
        plugin_diagnose(report, PLUGIN_WARNING, name,
                        "%s: (maroon.allow) = \"%s\" admits only callers with a role of that name; "
                        "to admit all callers, write \"anyone\"",
                        name, rule);
}

void plugin_check_access(struct plugin_report *report, const struct schema *schema) {
    char name[2 * PLUGIN_NAME_BYTES];
    for (uint32_t i = 0; i < schema->method_count + schema->outside_count; i++) {
        const struct schema_method *method = i < schema->method_count
                                                 ? &schema->methods[i]
                                                 : &schema->outside[i - schema->method_count];
        snprintf(name, sizeof name, "%s.%s", method->service, method->name);
        for (uint32_t r = 0; r < method->allow.count && r < SCHEMA_ACCESS_RULES_MAX; r++)
            check_rule(report, name, &method->allow, method->allow.rules[r]);
    }
}
