/* Google's types, such as the well-known ones. An author cannot add the sizes that ABI 1 needs to them,
 * so schema_check reports their errors where they are used. */
#include <string.h>

#include "schema/build/build.h"

bool build_is_library(const struct build *build, uint32_t file) {
    const Schema__FileSet *set = build->schema->set;
    return build->schema->abi == 1 && file + 1 < set->n_file &&
           strncmp(set->file[file]->name, "google/", 7) == 0;
}

static const char *alternative(const char *type) {
    static const char FLOAT[] = "use an optional integer that counts small units, such as cents";
    static const char JSON[] = "declare a message with the fields that you need, or pass JSON "
                               "text in a string with (maroon.max_bytes)";
    static const char *const TYPES[][2] = {
        {"google.protobuf.StringValue", "use `optional string` with (maroon.max_bytes)"},
        {"google.protobuf.BytesValue", "use `optional bytes` with (maroon.max_bytes)"},
        {"google.protobuf.FloatValue", FLOAT},
        {"google.protobuf.DoubleValue", FLOAT},
        {"google.protobuf.Struct", JSON},
        {"google.protobuf.Value", JSON},
        {"google.protobuf.ListValue", JSON},
        {"google.protobuf.Any", "use a oneof of the possible types, or bytes with "
                                "(maroon.max_bytes)"},
        {"google.protobuf.FieldMask", "use optional fields, or a repeated string with "
                                      "(maroon.max_bytes) and (maroon.max_count)"}};
    for (size_t i = 0; i < sizeof TYPES / sizeof TYPES[0]; i++)
        if (strcmp(type, TYPES[i][0]) == 0)
            return TYPES[i][1];
    return "declare your own message with the same field numbers, with sizes and without floats";
}

const struct schema_message *build_used_message(struct build *build, const struct build_use *use,
                                                const char *type_name, uint32_t depth) {
    static const struct schema_message PLACEHOLDER = {
        .name = "Placeholder", .bytes = 1, .align = 1, .change_offset = SCHEMA_NOWHERE};
    if (build->reporter == NULL)
        return build_message(build, build_find_message(build, type_name), depth);
    /* The plug-in leaves descriptor.proto and maroon/options.proto out of the set. */
    struct build_message *used = build_lookup_message(build, type_name);
    if (used != NULL) {
        uint32_t errors_before = build->library_errors;
        const struct schema_message *made = build_message(build, used, depth);
        used->unusable |=
            build_is_library(build, used->place.file) && build->library_errors != errors_before;
        if (!used->unusable)
            return made;
    }
    type_name += *type_name == '.';
    build_report(build, use->place, use->list, use->at,
                 used != NULL
                     ? alternative(type_name)
                     : "declare your own message with the same field numbers, or pass it as bytes",
                 "%s.%s: the type %s is not supported", use->scope, use->name, type_name);
    return &PLACEHOLDER;
}
