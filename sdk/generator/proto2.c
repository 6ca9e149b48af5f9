/* Messages from imported proto2 files. Nodes read every message by the rules of proto3: an absent field
 * is zero, and a zero is not sent. */
#include <string.h>

#include "sdk/generator/plugin.h"

enum { LABEL_OPTIONAL = 1, LABEL_REQUIRED = 2 };
enum { FIELD_DEFAULT_VALUE = 7 };

/* The text of `[default = ...]`, or "". schema/descriptor.proto does not declare this field, because
 * that would change which descriptor sets a node accepts. */
static void declared_default(const Schema__Field *field, char ret_text[PLUGIN_NAME_BYTES]) {
    *ret_text = '\0';
    for (unsigned i = 0; i < field->base.n_unknown_fields; i++) {
        const ProtobufCMessageUnknownField *unknown = &field->base.unknown_fields[i];
        if (unknown->tag != FIELD_DEFAULT_VALUE)
            continue;
        size_t start = 0; /* after the length, a varint */
        while (start < unknown->len && unknown->data[start++] >= 0x80)
            ;
        size_t length = unknown->len - start;
        length = length < PLUGIN_NAME_BYTES ? length : PLUGIN_NAME_BYTES - 1;
        for (size_t c = 0; c < length; c++)
            ret_text[c] = unknown->data[start + c] < ' ' ? '?' : (char)unknown->data[start + c];
        ret_text[length] = '\0';
    }
}

/* Returns true if the field's default is zero or empty. ret_text is the default. */
static bool defaults_to_zero(const Schema__Field *declared, const struct schema_field *field,
                             char ret_text[PLUGIN_NAME_BYTES]) {
    declared_default(declared, ret_text);
    if (field->kind == SCHEMA_TEXT || field->kind == SCHEMA_BYTES || field->kind == SCHEMA_SPAN)
        return *ret_text == '\0';
    if (field->kind != SCHEMA_ENUM)
        return *ret_text == '\0' || strcmp(ret_text, "0") == 0 || strcmp(ret_text, "false") == 0;
    const Schema__Enum *values = field->values->declared;
    if (*ret_text == '\0' && declared->label == LABEL_OPTIONAL && field->choice == 0 &&
        values->n_value > 0)
        snprintf(ret_text, PLUGIN_NAME_BYTES, "%s", values->value[0]->name);
    for (size_t i = 0; i < values->n_value; i++)
        if (strcmp(values->value[i]->name, ret_text) == 0)
            return values->value[i]->number == 0;
    return true;
}

static const Schema__Field *declaration(const struct schema_message *message, uint32_t number) {
    const Schema__Message *declared = message->declared;
    size_t i = 0;
    while ((uint32_t)declared->field[i]->number != number)
        i++;
    return declared->field[i];
}

static void check_message(struct plugin_report *report, const struct schema_message *message) {
    bool loses_presence = false;
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        const Schema__Field *declared = declaration(message, field->number);
        char name[2 * PLUGIN_NAME_BYTES], value[PLUGIN_NAME_BYTES];
        snprintf(name, sizeof name, "%s.%s", message->name, field->name);
        if (!defaults_to_zero(declared, field, value))
            plugin_diagnose(report, PLUGIN_ERROR, name,
                            "%s: the proto2 default `%s` is not supported: methods would see zero "
                            "instead; declare the message in a proto3 file, make the field "
                            "`optional`, and apply the default when has_%s is false",
                            name, value, field->name);
        else if (declared->label == LABEL_REQUIRED)
            plugin_diagnose(report, PLUGIN_WARNING, name,
                            "%s: proto2 `required` is not supported: a zero value is not sent, so "
                            "receivers reject the message; use `optional` in a proto3 file",
                            name);
        else
            loses_presence |=
                declared->label == LABEL_OPTIONAL && field->has_offset == SCHEMA_NOWHERE;
    }
    const Schema__MessageOptions *options = ((const Schema__Message *)message->declared)->options;
    if (loses_presence && (options == NULL || !options->map_entry))
        plugin_diagnose(report, PLUGIN_WARNING, message->name,
                        "%s: this proto2 message has no has_ members, so methods cannot tell an "
                        "absent field from zero; for that, use `optional` in a proto3 file",
                        message->name);
}

void plugin_check_proto2(struct plugin_report *report, const struct schema *schema) {
    for (uint32_t i = 0; i < schema->message_count; i++) {
        const Schema__File *file = plugin_file_of(report, schema->messages[i]->name);
        bool own = file == report->files[report->file_count - 1]; /* refused as a whole */
        if (!own && (file->syntax == NULL || strcmp(file->syntax, "proto3") != 0))
            check_message(report, schema->messages[i]);
    }
}
