/* Imported files often declare more than an application uses. A gateway reads the whole descriptor set,
 * and one of an earlier release stops learning about deployments if it cannot. So fields and methods
 * that no gateway can read are left out of the set: groups, and uses of descriptor.proto. */
#include "sdk/generator/plugin.h"

#define TYPE_GROUP 10

/* Whether the type is declared in a file that is not part of the set. */
static bool is_missing(const struct plugin_report *report, const char *type_name) {
    return type_name != NULL && !plugin_declares(report, type_name + (*type_name == '.'));
}

/* NOLINTNEXTLINE(misc-no-recursion): schema_open has limited the nesting */
static bool drop_fields(const struct plugin_report *report, Schema__Message *message) {
    size_t kept = 0;
    for (size_t i = 0; i < message->n_field; i++) {
        Schema__Field *field = message->field[i];
        if (field->type == TYPE_GROUP || is_missing(report, field->type_name))
            protobuf_c_message_free_unpacked(&field->base, NULL);
        else
            message->field[kept++] = field;
    }
    bool dropped = kept < message->n_field;
    message->n_field = kept;
    for (size_t i = 0; i < message->n_nested_type; i++)
        dropped |= drop_fields(report, message->nested_type[i]);
    return dropped;
}

static bool drop_methods(const struct plugin_report *report, Schema__Service *service) {
    size_t kept = 0;
    for (size_t i = 0; i < service->n_method; i++) {
        Schema__Method *method = service->method[i];
        if (is_missing(report, method->input_type) || is_missing(report, method->output_type))
            protobuf_c_message_free_unpacked(&method->base, NULL);
        else
            service->method[kept++] = method;
    }
    bool dropped = kept < service->n_method;
    service->n_method = kept;
    return dropped;
}

bool plugin_drop_unreadable(struct plugin_report *report) {
    bool dropped = false;
    for (uint32_t f = 0; f < report->file_count; f++) {
        const Schema__File *file = report->files[f];
        for (size_t i = 0; i < file->n_message_type; i++)
            dropped |= drop_fields(report, file->message_type[i]);
        for (size_t i = 0; i < file->n_service; i++)
            dropped |= drop_methods(report, file->service[i]);
    }
    return dropped;
}
