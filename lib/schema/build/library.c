/* The types of fields, requests and responses, which may be missing from the set that the plug-in checks. */
#include "schema/build/build.h"

const struct schema_message *build_used_message(struct build *build, const struct build_use *use,
                                                const char *type_name, uint32_t depth) {
    static const Schema__Message NO_FIELDS = SCHEMA__MESSAGE__INIT;
    static const struct schema_message PLACEHOLDER = {.name = "Placeholder",
                                                      .declared = &NO_FIELDS,
                                                      .bytes = 1,
                                                      .align = 1,
                                                      .change_offset = SCHEMA_NOWHERE};
    if (build->reporter == NULL)
        return build_message(build, build_find_message(build, type_name), depth);
    /* The plug-in leaves descriptor.proto and maroon/options.proto out of the set. */
    struct build_message *used = build_lookup_message(build, type_name);
    if (used != NULL)
        return build_message(build, used, depth);
    type_name += *type_name == '.';
    build_report(build, use->place, use->list, use->at,
                 "declare your own message with the same field numbers, or pass it as bytes",
                 "%s.%s: the type %s is not supported", use->scope, use->name, type_name);
    return &PLACEHOLDER;
}
