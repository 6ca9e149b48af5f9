#include "ctl/app/app_config_values.h"

#include <stdlib.h>
#include <string.h>

#include "capture/values.h"
#include "common/text.h"
#include "ctl/ctl.h"
#include "ctl/ctl_deploy.h"
#include "ctl/import/import_reader.h"
#include "schema/descriptors.h"
#include "transcode/base64.h"
#include "transcode/json_read.h"
#include "transcode/pb.h"
#include "transcode/plan.h"
#include "transcode/transcode.h"

/* `json` is the cell's text as JSON, or NULL if it is not. */
static bool encode(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                   const json_t *json, struct buffer *out) {
    const bool is_text = import_field_is_text(field),
               is_string = is_text && !import_field_is_bytes(field);
    if (!is_text && (cell->length_bytes == 0 || json_is_null(json)))
        return import_cell_refuse(cell,
                                  "is not a value; to clear the field, use `app config unset`");
    if (!is_string && json && *cell->text == '"') /* as `show` prints it */
        return import_json_encode(cell, field, false, out);
    return import_cell_encode(cell, field, out) &&
           (!cell->may_be_hex || import_cell_refuse(cell, IMPORT_MAY_BE_HEX));
}

static bool encodes_to(const ProtobufCMessageDescriptor *type, const char *name, json_t *json,
                       struct bytes encoded) {
    char unused[TRANSCODE_TEXT_BYTES];
    uint8_t *bytes = NULL;
    size_t length_bytes = 0;
    json_t *message = ctl_must(json_pack("{sO}", name, json));
    const bool is_same =
        !gateway_transcode_value(type, message, false, &bytes, &length_bytes, unused) &&
        length_bytes == pb_length(encoded) &&
        (!length_bytes || !memcmp(bytes, encoded.at, length_bytes));
    json_decref(message);
    free(bytes);
    return is_same;
}

/* Prefers the text as it was typed: the full form lists every default, and a command has little room. */
static bool write_value(struct import_cell *cell, const ProtobufCFieldDescriptor *field,
                        json_t *json, struct buffer *out) {
    struct buffer encoded = {0};
    char *full = NULL;
    bool valid = encode(cell, field, json, &encoded);
    const bool is_exact =
        valid && json && encodes_to(cell->row_type, field->name, json, buffer_bytes(&encoded));
    if (valid && !is_exact &&
        gateway_transcode_out_styled(cell->row_type, field->id, 0, buffer_bytes(&encoded).at,
                                     encoded.length_bytes, &full))
        valid = import_cell_refuse(cell, "has no JSON form");

    if (valid)
        buffer_add_text(out, is_exact ? cell->text : full);
    buffer_free(&encoded);
    free(full);
    return valid;
}

static bool write_member(const ProtobufCMessageDescriptor *type, const struct import_rules *rules,
                         const char *name, const char *text, struct buffer *out) {
    char quoted[IMPORT_QUOTED_BYTES], unused[TRANSCODE_TEXT_BYTES];
    const struct plan_type *plan = plan_of(type)->types;
    const unsigned index = plan_field_find(plan, name);
    if (index == type->n_fields) {
        fprintf(stderr, "maroonctl: nothing was changed: %s has no field %s\n", type->name,
                import_quote(name, strlen(name), quoted));
        return false;
    }
    value_write_string(out, name, strlen(name));
    buffer_add_text(out, ":");

    struct import_cell cell = {
        .rules = rules, .row_type = type, .text = text, .length_bytes = strlen(text)};
    json_t *json = json_read(text, cell.length_bytes, unused, sizeof unused);
    const struct plan_type *inner = plan->fields[index].type;
    if (!json && inner && inner->kind == PLAN_VALUE) { /* its strings need no quotes */
        value_write_string(out, text, strlen(text));
        return true;
    }

    const bool valid = write_value(&cell, &type->fields[index], json, out);
    if (!valid)
        fprintf(stderr, "maroonctl: nothing was changed: field %s: %s %s\n", name,
                import_quote(text, cell.length_bytes, quoted), text_clean_string(cell.problem));
    json_decref(json);
    return valid;
}

static bool write_object(const ProtobufCMessageDescriptor *type, const struct import_rules *rules,
                         json_t *texts, struct buffer *out) {
    const char *name, *separator = "";
    json_t *text;
    buffer_add_text(out, "{");
    json_object_foreach(texts, name, text) {
        buffer_add_text(out, separator);
        separator = ",";
        if (!write_member(type, rules, name, json_string_value(text), out))
            return false;
    }
    buffer_add_text(out, "}");
    return true;
}

bool app_config_values_write(const json_t *schema, const struct import_rules *rules, json_t *texts,
                             struct buffer *out) {
    const char *base64 = ctl_said(schema, "descriptorSet");
    uint8_t *set = ctl_must(malloc(strlen(base64) + 1));
    size_t set_bytes = 0;
    struct plan_owner plans = {.raw_known = true};
    struct descriptors *types = transcode_base64_decode(base64, strlen(base64), set, &set_bytes)
                                    ? descriptors_open(set, set_bytes, &plans)
                                    : NULL;
    plans.declared = types;
    const ProtobufCMessageDescriptor *type =
        types ? descriptors_message(types, ctl_said(schema, "type")) : NULL;

    bool valid = false;
    if (type && plan_of(type))
        valid = write_object(type, rules, texts, out);
    else
        fputs("maroonctl: cannot read the application's schema; use the maroonctl of the nodes' "
              "release\n",
              stderr);

    plan_owner_end(&plans);
    descriptors_close(types);
    free(set);
    return valid;
}
