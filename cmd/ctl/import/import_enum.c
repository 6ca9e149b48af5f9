/* Reads an enum value by its name or its number. */
#include <string.h>

#include "ctl/import/import_reader.h"
#include "transcode/number.h"

/* "PAID" for ORDER_STATUS_PAID of the enum OrderStatus. */
static const char *without_prefix(const ProtobufCEnumDescriptor *type, const char *name) {
    const char *dot = strrchr(type->name, '.');
    for (const char *end = name; *end; end++)
        if (*end != '_' &&
            import_names_alike(name, (size_t)(end - name), dot ? dot + 1 : type->name))
            return end;
    return name;
}

/* Returns NULL unless the text is like the names of exactly one number. */
static const ProtobufCEnumValue *find_alike(const ProtobufCEnumDescriptor *type, const char *text) {
    const ProtobufCEnumValue *found = NULL;
    for (unsigned i = 0; i < type->n_values; i++) {
        const ProtobufCEnumValue *value = &type->values[i];
        if (!import_words_alike(text, strlen(text), value->name) &&
            !import_words_alike(text, strlen(text), without_prefix(type, value->name)))
            continue;
        if (found && found->value != value->value)
            return NULL;
        found = value;
    }
    return found;
}

bool import_enum_read(struct import_cell *cell, const char *text,
                      const ProtobufCEnumDescriptor *type, int64_t *ret_number) {
    const enum import_enums form = cell->rules->enums;
    const ProtobufCEnumValue *value = protobuf_c_enum_descriptor_get_value_by_name(type, text);
    if (!value)
        value = find_alike(type, text);
    if (form != IMPORT_ENUMS_NAMES && strspn(text, "-0123456789") == strlen(text) &&
        number_signed(text, INT32_MIN, INT32_MAX, ret_number))
        return form == IMPORT_ENUMS_NUMBERS || !value || value->value == *ret_number ||
               import_cell_refuse(cell,
                                  "could be a number or stand for %s, which is %d; pass --enums "
                                  "numbers or --enums names",
                                  value->name, value->value);
    if (value) {
        *ret_number = value->value;
        return true;
    }
    char names[IMPORT_PROBLEM_BYTES] = "";
    for (unsigned i = 0; i < type->n_values; i++)
        import_list_append(names, type->values[i].name);
    return import_cell_refuse(cell, "is not one of %s", names);
}
