#include "sdk/generator/plugin.h"

#include <stdlib.h>
#include <string.h>

#define NAME_LIMIT 400 /* generators cut longer names */

/* Of another package: all of it, as google_protobuf_timestamp. */
void plugin_type_name(const struct schema *schema, const char *full,
                      char ret_name[PLUGIN_NAME_BYTES]) {
    size_t length = strlen(schema->package);
    char long_name[PLUGIN_NAME_BYTES];
    if (strncmp(full, schema->package, length) == 0 && full[length] == '.')
        snprintf(long_name, sizeof long_name, "%s.%s", schema->name, full + length + 1);
    else
        snprintf(long_name, sizeof long_name, "%s", full);
    schema_snake(long_name, ret_name);
}

const char *plugin_last(const char *full) {
    const char *dot = strrchr(full, '.');
    return dot != NULL ? dot + 1 : full;
}

enum well_known plugin_well_known(const struct schema_message *message) {
    const bool fits = message->field_count == well_known_find(message->name)->field_count;
    return fits ? message->well_known : WELL_KNOWN_NONE;
}

bool plugin_is_map_entry(const struct schema_message *message) {
    const Schema__Message *declared = message->declared;
    return declared != NULL && declared->options != NULL && declared->options->map_entry;
}

bool plugin_is_taken(const struct plugin_names *names, const char *name) {
    for (size_t i = 0; i < names->count; i++)
        if (strcmp(names->taken[i].name, name) == 0)
            return true;
    return false;
}

const char *plugin_subject(const char *by) {
    const char *space = strchr(by, ' ');
    return space != NULL ? space + 1 : by;
}

/* Returns false if the previous error had the same two causes. */
static bool blame(struct plugin_names *names, const char *by, const char *other) {
    char both[sizeof names->blamed];
    snprintf(both, sizeof both, "%s %s", by, other);
    bool fresh = strcmp(both, names->blamed) != 0;
    memcpy(names->blamed, both, sizeof both);
    return fresh;
}

void plugin_take(struct plugin_names *names, const char *name, const char *by) {
    const char *subject = plugin_subject(by);
    const char *advice = names->scope == PLUGIN_SCOPE_STRUCT
                             ? "; the option [json_name = \"...\"] keeps a field's name in JSON"
                             : "";
    if (strlen(name) >= NAME_LIMIT) {
        if (blame(names, by, ""))
            plugin_diagnose(
                names->report, PLUGIN_ERROR, subject,
                "%.100s...: its name in C must be shorter than %d characters: shorten it", by,
                NAME_LIMIT);
        return;
    }
    if (plugin_is_reserved(name, names->scope))
        plugin_diagnose(names->report, PLUGIN_ERROR, subject,
                        "%s would be `%s` in C, which means something else there: rename it%s", by,
                        name, advice);
    else if (plugin_is_unportable(name))
        plugin_diagnose(names->report, PLUGIN_WARNING, subject,
                        "%s is `%s` in C, which some compilers or headers reserve: rename it%s", by,
                        name, advice);
    for (size_t i = 0; i < names->count; i++)
        if (strcmp(names->taken[i].name, name) == 0) {
            if (blame(names, by, names->taken[i].by))
                plugin_diagnose(names->report, PLUGIN_ERROR, subject,
                                "%s and %s would both be `%s` in C: rename one%s",
                                names->taken[i].by, by, name, advice);
            return;
        }
    if (names->count == names->room) {
        names->room = 2 * names->room + 64;
        names->taken = plugin_must(realloc(names->taken, names->room * sizeof names->taken[0]));
    }
    names->taken[names->count++] =
        (struct plugin_taken){plugin_must(strdup(name)), plugin_must(strdup(by))};
}

void plugin_names_end(struct plugin_names *names) {
    for (size_t i = 0; i < names->count; i++) {
        free(names->taken[i].name);
        free(names->taken[i].by);
    }
    free(names->taken);
    names->taken = NULL;
    names->count = names->room = 0;
}
