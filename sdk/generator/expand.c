/* Rewrites the tables of a schema before it is packed, so that nodes and generators see
 * only ordinary indexes and bounded fields. schema/build/tables.c reports what is still wrong. */
#include <stdlib.h>
#include <string.h>

#include "schema/build/build.h"
#include "sdk/generator/plugin.h"

#define DEFAULT_MAX_BYTES 64
#define BY_EXPIRY "by_expiry"
enum { TYPE_STRING = 9, TYPE_BYTES = 12, LABEL_REPEATED = 3 };

static Schema__Field *find_field(const Schema__Message *message, const char *name) {
    for (size_t i = 0; i < message->n_field; i++)
        if (strcmp(message->field[i]->name, name) == 0)
            return message->field[i];
    return NULL;
}

static void bound_fields(const Schema__Message *message, char *const *names, size_t count) {
    for (size_t i = 0; i < count; i++) {
        Schema__Field *field = find_field(message, names[i]);
        if (field == NULL || field->label == LABEL_REPEATED ||
            (field->type != TYPE_STRING && field->type != TYPE_BYTES))
            continue;
        if (field->options == NULL) {
            field->options = plugin_must(malloc(sizeof *field->options));
            schema__field_options__init(field->options);
        }
        if (field->options->max_bytes == 0) {
            field->options->has_max_bytes = true;
            field->options->max_bytes = DEFAULT_MAX_BYTES;
        }
    }
}

static void add_index(struct plugin_report *report, const char *message, Schema__Table *table,
                      const char *option, const char *name, char *const *fields, size_t count) {
    for (size_t i = 0; i < table->n_index; i++)
        if (strcmp(table->index[i]->name, name) == 0) {
            plugin_diagnose(report, PLUGIN_ERROR, message,
                            "%s: `%s` adds an index named \"%s\", and the table already has one; "
                            "rename or remove that index",
                            message, option, name);
            return;
        }
    Schema__Index *index = plugin_must(malloc(sizeof *index));
    schema__index__init(index);
    index->name = plugin_must(strdup(name));
    index->fields = plugin_must(calloc(count, sizeof(void *)));
    for (; index->n_fields < count; index->n_fields++)
        index->fields[index->n_fields] = plugin_must(strdup(fields[index->n_fields]));
    table->index = plugin_must(realloc(table->index, (table->n_index + 1) * sizeof(void *)));
    table->index[table->n_index++] = index;
}

static bool needs_expiry_index(const Schema__Message *message, const char *name) {
    const Schema__Table *table = build_table_of(message);
    const Schema__Field *field = find_field(message, name);
    for (size_t i = 0; i < table->n_index; i++)
        if (table->index[i]->n_fields == 1 && strcmp(table->index[i]->fields[0], name) == 0)
            return false;
    return field != NULL && field->label != LABEL_REPEATED && field->type_name != NULL &&
           field->type_name[0] == '.' &&
           well_known_of(field->type_name + 1) == WELL_KNOWN_TIMESTAMP;
}

static void expand_table(struct plugin_report *report, const char *name,
                         const Schema__Message *message) {
    Schema__Table *table = message->options->table;
    size_t expires_bytes;
    const char *expires = build_expires(table, &expires_bytes);
    bound_fields(message, table->key, table->n_key);
    for (size_t i = 0; i < table->n_index; i++)
        bound_fields(message, table->index[i]->fields, table->index[i]->n_fields);
    if (build_is_ordered(table) && table->n_key > 0)
        add_index(report, name, table, "ordered", BUILD_BY_KEY, table->key, table->n_key);
    if (expires == NULL)
        return;
    char *field = plugin_must(strndup(expires, expires_bytes));
    if (needs_expiry_index(message, field))
        add_index(report, name, table, "expires", BY_EXPIRY, &field, 1);
    free(field);
}

static void expand_messages(struct plugin_report *report, const char *scope,
                            Schema__Message *const *messages, size_t count) {
    for (size_t i = 0; i < count; i++) {
        const Schema__Table *table = build_table_of(messages[i]);
        char name[2 * PLUGIN_NAME_BYTES];
        snprintf(name, sizeof name, "%s%s%s", scope, *scope != '\0' ? "." : "", messages[i]->name);
        size_t expires_bytes;
        if (build_archives(table) && build_expires(table, &expires_bytes) == NULL)
            plugin_diagnose(report, PLUGIN_ERROR, name,
                            "%s: `archive` keeps expired rows, so it needs `expires`", name);
        else if (table != NULL)
            expand_table(report, name, messages[i]);
        /* NOLINTNEXTLINE(misc-no-recursion): protoc limits the depth */
        expand_messages(report, name, messages[i]->nested_type, messages[i]->n_nested_type);
    }
}

void plugin_expand_tables(struct plugin_report *report) {
    for (uint32_t i = 0; i < report->file_count; i++) {
        const Schema__File *file = report->files[i];
        expand_messages(report, file->package != NULL ? file->package : "", file->message_type,
                        file->n_message_type);
    }
}
