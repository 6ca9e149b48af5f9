/* The option (maroon.config). */
#include <stdlib.h>
#include <string.h>

#include "schema/app_config.h"
#include "schema/build/build.h"
#include "sdk/generator/plugin.h"

enum { TYPE_BOOL = 8, TYPE_MESSAGE = 11, LABEL_OPTIONAL = 1, LABEL_REPEATED = 3 };

static bool can_be_unset(const Schema__Field *field) {
    return field->proto3_optional || field->label == LABEL_REPEATED ||
           (field->type == TYPE_MESSAGE && !field->has_oneof_index);
}

static void check_fields(struct plugin_report *report, const char *name,
                         const Schema__Message *message) {
    char subject[3 * PLUGIN_NAME_BYTES];
    for (size_t i = 0; i < message->n_field; i++) {
        const Schema__Field *field = message->field[i];
        snprintf(subject, sizeof subject, "%s.%s", name, field->name);
        if (!can_be_unset(field))
            plugin_diagnose(report, PLUGIN_ERROR, subject,
                            "%s: a field of the configuration is unset until an operator sets it; "
                            "declare it `optional`, outside any oneof",
                            subject);
        else if (strcmp(field->name, SCHEMA_CONFIG_KEY) == 0)
            plugin_diagnose(report, PLUGIN_ERROR, subject,
                            "%s: the configuration's key has this name; rename the field", subject);
    }
}

static void add_key(Schema__Message *message) {
    Schema__Field *key = plugin_must(malloc(sizeof *key));
    schema__field__init(key);
    key->name = plugin_must(strdup(SCHEMA_CONFIG_KEY));
    key->json_name = plugin_must(strdup(SCHEMA_CONFIG_KEY));
    key->number = SCHEMA_CONFIG_KEY_NUMBER;
    key->type = TYPE_BOOL;
    key->has_label = true;
    key->label = LABEL_OPTIONAL;
    message->field = plugin_must(realloc(message->field, (message->n_field + 1) * sizeof(void *)));
    message->field[message->n_field++] = key;

    Schema__Table *table = message->options->table;
    if (table == NULL) {
        table = message->options->table = plugin_must(malloc(sizeof *table));
        schema__table__init(table);
    }
    table->key = plugin_must(malloc(sizeof(void *)));
    table->key[table->n_key++] = plugin_must(strdup(SCHEMA_CONFIG_KEY));
}

/* `ret_found` tells whether a message before this one is the configuration. */
static void expand(struct plugin_report *report, const char *name, Schema__Message *message,
                   bool *ret_found) {
    const Schema__File *own = report->files[report->file_count - 1];
    const Schema__Table *table = build_table_of(message);
    const char *wrong = NULL;
    if (plugin_file_of(report, name) != own)
        wrong = "(maroon.config) belongs in the application's own file, not in an import";
    else if (*ret_found)
        wrong = "an application has only one message with (maroon.config); merge them";
    else if (table != NULL && table->n_key + table->n_index + table->base.n_unknown_fields > 0)
        wrong = "with (maroon.config), the option (maroon.table) may only have `was`";
    if (wrong != NULL) {
        plugin_diagnose(report, PLUGIN_ERROR, name, "%s: %s", name, wrong);
        return;
    }
    *ret_found = true;
    check_fields(report, name, message);
    add_key(message);
}

static void expand_messages(struct plugin_report *report, const char *scope,
                            Schema__Message *const *messages, size_t count, bool *ret_found) {
    for (size_t i = 0; i < count; i++) {
        char name[2 * PLUGIN_NAME_BYTES];
        snprintf(name, sizeof name, "%s%s%s", scope, *scope != '\0' ? "." : "", messages[i]->name);
        if (build_option_number(messages[i]->options, SCHEMA_CONFIG_OPTION) != 0)
            expand(report, name, messages[i], ret_found);
        /* NOLINTNEXTLINE(misc-no-recursion): protoc limits the depth */
        expand_messages(report, name, messages[i]->nested_type, messages[i]->n_nested_type,
                        ret_found);
    }
}

void plugin_expand_config(struct plugin_report *report) {
    bool found = false;
    for (uint32_t i = 0; i < report->file_count; i++) {
        const Schema__File *file = report->files[i];
        expand_messages(report, file->package != NULL ? file->package : "", file->message_type,
                        file->n_message_type, &found);
    }
}

static bool uses(const struct schema_method *methods, uint32_t count,
                 const struct schema_message *message) {
    for (uint32_t i = 0; i < count; i++)
        if (methods[i].request == message || methods[i].response == message)
            return true;
    return false;
}

/* Clients would see the key, which their copy of the .proto file lacks. */
void plugin_check_config(struct plugin_report *report, const struct schema *schema) {
    const struct schema_table *table = schema_config(schema);
    if (table == NULL)
        return;
    const struct schema_message *config = table->message;
    bool used = uses(schema->methods, schema->method_count, config) ||
                uses(schema->outside, schema->outside_count, config);
    for (uint32_t m = 0; m < schema->message_count; m++)
        for (uint32_t f = 0; f < schema->messages[m]->field_count; f++) {
            const struct schema_field *field = &schema->messages[m]->fields[f];
            used |= (field->element != NULL ? field->element : field)->message == config;
        }
    if (used)
        plugin_diagnose(report, PLUGIN_ERROR, config->name,
                        "%s: the configuration cannot be a request, a response or the type of a "
                        "field; copy the values that you need into another message",
                        config->name);
}
