/* Reports the errors in (maroon.partition_key), which nodes ignore. */
#include "schema/build/build.h"
#include "schema/partition.h"
#include "sdk/generator/plugin.h"

static void check_message(struct plugin_report *report, const struct schema_message *message) {
    const Schema__Message *declared = message->declared;
    const struct schema_field *key = schema_partition_key(message);
    char subject[2 * PLUGIN_NAME_BYTES];
    for (size_t i = 0; i < declared->n_field; i++) {
        const Schema__Field *field = declared->field[i];
        if (build_option_number(field->options, SCHEMA_PARTITION_OPTION) == 0)
            continue;
        snprintf(subject, sizeof subject, "%s.%s", message->name, field->name);
        if (key == NULL)
            plugin_diagnose(report, PLUGIN_ERROR, subject,
                            "%s: a partition key must be a single string or uint32, outside any "
                            "oneof",
                            subject);
        else if (key->number != (uint32_t)field->number)
            plugin_diagnose(report, PLUGIN_ERROR, subject,
                            "%s: a message can have only one partition key, and %s is one; remove "
                            "an option",
                            subject, key->name);
    }
}

static void warn_of_nested_key(struct plugin_report *report, const struct schema_method *method) {
    char subject[2 * PLUGIN_NAME_BYTES];
    if (method->request == NULL || method->partition_key != NULL || method->internal)
        return;
    for (uint32_t i = 0; i < method->request->field_count; i++) {
        const struct schema_field *field = &method->request->fields[i];
        const struct schema_message *nested =
            field->element != NULL ? field->element->message : field->message;
        if (nested == NULL || schema_partition_key(nested) == NULL)
            continue;
        snprintf(subject, sizeof subject, "%s.%s", method->service, method->name);
        plugin_diagnose(report, PLUGIN_WARNING, subject,
                        "%s runs in any partition, because the partition key within `%s` is not at "
                        "the top level; give %s its own",
                        subject, field->name, method->request->name);
        return;
    }
}

void plugin_check_partitions(struct plugin_report *report, const struct schema *schema) {
    for (uint32_t i = 0; i < schema->message_count; i++)
        check_message(report, schema->messages[i]);
    for (uint32_t i = 0; i < schema->method_count; i++)
        warn_of_nested_key(report, &schema->methods[i]);
}
