#include "applications/applications.h"

#include <string.h>

#include "schema/schema.h"

/* What a name may be wherever it is shown or hashed. */
static bool is_name(const char *name) {
    if (!name || !*name)
        return false;
    for (; *name; name++)
        if (*name <= ' ' || *name > '~')
            return false;
    return true;
}

static const char *check_service(const struct mrn_service *service) {
    const ProtobufCServiceDescriptor *descriptor = service->descriptor;
    if (!descriptor || descriptor->magic != PROTOBUF_C__SERVICE_DESCRIPTOR_MAGIC)
        return "a service without its protobuf-c descriptor";
    if (service->method_count != descriptor->n_methods)
        return "a service of which not each method of the .proto has a handler";
    for (uint32_t i = 0; i < service->method_count; i++)
        if (!service->methods[i].name || !service->methods[i].handler ||
            !protobuf_c_service_descriptor_get_method_by_name(descriptor, service->methods[i].name))
            return "a method without a handler, or one that the .proto does not have";
    return NULL;
}

static const char *check_table(const struct mrn_table_spec *table, const struct schema *schema) {
    if (!is_name(table->name))
        return "a table without a name";
    bool long_keys = schema && schema->abi == 2; /* the schema has checked them */
    if (table->key_bytes < 1 || (table->key_bytes > MRN_TABLE_KEY_MAX_BYTES && !long_keys))
        return "a table whose key_bytes are not 1 to 64";
    if (table->value_bytes < 1 || table->value_bytes > MRN_TABLE_VALUE_MAX_BYTES)
        return "a table whose value_bytes are not 1 to 3072";
    return table->entries_max || table->share ? NULL : "a table with neither entries_max nor share";
}

const char *applications_check(const struct mrn_application *application) {
    if (!application || !is_name(application->name))
        return "an application without a name";
    if (!application->service_count)
        return "an application without services";
    const char *why = NULL;
    for (uint32_t i = 0; i < application->service_count && !why; i++)
        why = check_service(&application->services[i]);
    for (uint32_t i = 0; i < application->table_count && !why; i++)
        why = check_table(&application->tables[i], application->schema);
    return why;
}
