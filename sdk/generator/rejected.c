/* Explains why protoc's request cannot be unpacked. protoc has validated everything except what
 * schema/descriptor.proto assumes about options, so the cause is an option. Nodes share that file,
 * and must go on rejecting such options. */
#include <stdlib.h>
#include <string.h>

#include "sdk/generator/plugin.h"
#include "transcode/pb.h"

enum { REQUEST_FILE = 15, FILE_NAME = 1, FILE_SOURCE_INFO = 9 };

static ProtobufCMessage *unpack(const ProtobufCMessageDescriptor *type, struct bytes wire) {
    return protobuf_c_message_unpack(type, NULL, (size_t)(wire.end - wire.at), wire.at);
}

static bool unpacks(const ProtobufCMessageDescriptor *type, struct bytes wire) {
    ProtobufCMessage *message = unpack(type, wire);
    protobuf_c_message_free_unpacked(message, NULL);
    return message != NULL;
}

static struct schema_error descend(struct schema_error error, size_t element) {
    if (error.path_count < SCHEMA_PATH_MAX)
        error.path[error.path_count++] = (int32_t)element;
    return error;
}

/* Reports the innermost messages that do not unpack, at the declarations that they belong to. */
/* NOLINTNEXTLINE(misc-no-recursion): protoc limits the depth */
static void report_causes(struct plugin_report *report, const ProtobufCMessageDescriptor *type,
                          struct bytes message, struct schema_error error, bool in_options) {
    size_t reported = report->count;
    for (const ProtobufCFieldDescriptor *f = type->fields; f < type->fields + type->n_fields; f++) {
        struct bytes rest = message, value;
        bool inside = in_options || strcmp(f->name, "options") == 0;
        if (f->type != PROTOBUF_C_TYPE_MESSAGE)
            continue;
        for (size_t i = 0; pb_next_of(&rest, f->id, &value); i++)
            if (!unpacks(f->descriptor, value))
                report_causes(report, f->descriptor, value,
                              inside ? error : descend(descend(error, f->id), i), inside);
    }
    if (report->count > reported)
        return;
    bool is_index = type == &schema__index__descriptor;
    snprintf(error.text, sizeof error.text, "%s",
             is_index ? "an index of this table has no name"
                      : "an option here is a group, or has the number of an option in "
                        "maroon/options.proto and another type");
    plugin_schema_error(report, &error,
                        is_index ? "add one, as in index {name: \"by_email\" fields: [\"email\"]}"
                                 : "remove the option, or change its declaration");
}

/* Returns the diagnostics for one file of the request. */
static char *explain_file(struct bytes bytes) {
    Schema__File file = SCHEMA__FILE__INIT, *files[] = {&file};
    struct plugin_report report = {.files = files, .file_count = 1};
    struct bytes rest = bytes, value;
    if (!pb_next_of(&rest, FILE_NAME, &value))
        return NULL;
    file.name = plugin_must(strndup((const char *)value.at, (size_t)(value.end - value.at)));
    if (pb_next_of(&rest, FILE_SOURCE_INFO, &value))
        file.source_code_info =
            (Schema__SourceInfo *)unpack(&schema__source_info__descriptor, value);
    report_causes(&report, &schema__file__descriptor, bytes, (struct schema_error){0}, false);
    char *diagnostics = plugin_report_finish(&report);
    schema__source_info__free_unpacked(file.source_code_info, NULL);
    free(file.name);
    return diagnostics;
}

char *plugin_explain_rejected(const uint8_t *request, size_t request_bytes) {
    struct bytes rest = {request, request + request_bytes}, file;
    while (pb_next_of(&rest, REQUEST_FILE, &file))
        if (!unpacks(&schema__file__descriptor, file))
            return explain_file(file);
    return NULL;
}
