/* Enums, structs and oneofs, and their implementations of maroon::Message. */
#include <ctype.h>
#include <string.h>

#include "schema/places.h"
#include "sdk/generator/rust.h"

#define UNRECOGNIZED "Unrecognized"

/* ---- enums ---- */

/* The length of the prefix that all values share with the enum: STAGE_ for Stage. */
static size_t prefix_bytes(const Schema__Enum *declared) {
    char prefix[SCHEMA_NAME_BYTES];
    schema_snake(declared->name, prefix);
    size_t length = strlen(prefix);
    for (size_t i = 0; i < declared->n_value; i++) {
        const char *name = declared->value[i]->name;
        if (strncasecmp(name, prefix, length) != 0 || name[length] != '_' ||
            !isalpha((unsigned char)name[length + 1]))
            return 0;
    }
    return length + 1;
}

/* The position of the first value with this number, or n_value. */
static size_t first_with(const Schema__Enum *declared, int32_t number) {
    size_t i = 0;
    while (i < declared->n_value && declared->value[i]->number != number)
        i++;
    return i;
}

static bool is_alias(const Schema__Enum *declared, size_t position) {
    return first_with(declared, declared->value[position]->number) != position;
}

static const char **name_variants(struct rust *rust, const struct schema_enum *from) {
    const Schema__Enum *declared = from->declared;
    const char **names = plugin_must(places_keep(&rust->strings, declared->n_value, sizeof *names));
    struct rust_scope scope = {0};
    size_t skipped = prefix_bytes(declared);
    int outer_bytes = (int)(plugin_last(from->name) - from->name);
    for (size_t i = 0; i < declared->n_value; i++) {
        names[i] = rust_pascal(rust, declared->value[i]->name + skipped);
        if (strcmp(names[i], UNRECOGNIZED) == 0)
            names[i] = UNRECOGNIZED "_";
        /* An alias may differ only in case, and then needs no name. */
        if (is_alias(declared, i) &&
            strcmp(names[i], names[first_with(declared, declared->value[i]->number)]) == 0)
            names[i] = NULL;
        else
            rust_take(
                rust, &scope, names[i],
                rust_format(rust, "%.*s%s", outer_bytes, from->name, declared->value[i]->name));
    }
    rust_scope_close(&scope);
    return names;
}

static void write_enum_conversions(struct rust *rust, const Schema__Enum *declared,
                                   const char *type, const char **names) {
    rust_print(
        rust,
        "impl Default for %s {\n    fn default() -> Self {\n        Self::from(0)\n    }\n}\n\n"
        "impl From<i32> for %s {\n    fn from(number: i32) -> Self {\n"
        "        match number {\n",
        type, type);
    for (size_t i = 0; i < declared->n_value; i++)
        if (!is_alias(declared, i))
            rust_print(rust, "            %d => Self::%s,\n", declared->value[i]->number, names[i]);
    rust_print(rust,
               "            _ => Self::" UNRECOGNIZED "(number),\n        }\n    }\n}\n\n"
               "impl From<%s> for i32 {\n    fn from(value: %s) -> Self {\n        match value {\n",
               type, type);
    for (size_t i = 0; i < declared->n_value; i++)
        if (!is_alias(declared, i))
            rust_print(rust, "            %s::%s => %d,\n", type, names[i],
                       declared->value[i]->number);
    rust_print(rust, "            %s::" UNRECOGNIZED "(number) => number,\n        }\n    }\n}\n\n",
               type);
}

static void write_enum(struct rust *rust, const struct schema_enum *from) {
    const Schema__Enum *declared = from->declared;
    const char *type = rust_type_name(rust, from->name), **names = name_variants(rust, from);
    rust_write_comment(rust, "", declared);
    rust_print(
        rust,
        "#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]\npub enum %s {\n",
        type);
    for (size_t i = 0; i < declared->n_value; i++)
        if (!is_alias(declared, i)) {
            rust_write_comment(rust, "    ", declared->value[i]);
            rust_print(rust, "    %s,\n", names[i]);
        }
    rust_print(rust, "    /// A number that this version of the schema does not name.\n"
                     "    " UNRECOGNIZED "(i32),\n}\n\n");
    for (size_t i = 0; i < declared->n_value; i++)
        if (is_alias(declared, i) && names[i] != NULL)
            rust_print(rust, "impl %s {\n    pub const %s: Self = Self::%s;\n}\n\n", type, names[i],
                       names[first_with(declared, declared->value[i]->number)]);
    write_enum_conversions(rust, declared, type, names);
}

/* ---- structs ---- */

/* A oneof is one member of the struct, at the place of its first field. */
static bool starts_member(const struct schema_message *message, uint32_t position) {
    for (uint32_t i = 0; message->fields[position].choice != 0 && i < position; i++)
        if (message->fields[i].choice == message->fields[position].choice)
            return false;
    return true;
}

const char *rust_member_name(struct rust *rust, const struct schema_message *message,
                             const struct schema_field *field) {
    return field->choice != 0 ? rust_oneof_name(rust, message, field->choice, NULL) : field->name;
}

const char *rust_oneof_type(struct rust *rust, const struct schema_message *message,
                            const struct schema_field *field) {
    return rust_type_name(
        rust, rust_format(rust, "%s.%s", message->name, rust_member_name(rust, message, field)));
}

static const Schema__Field *declaration(const struct schema_message *message,
                                        const struct schema_field *field) {
    const Schema__Message *declared = message->declared;
    for (size_t i = 0; i < declared->n_field; i++)
        if ((uint32_t)declared->field[i]->number == field->number)
            return declared->field[i];
    return NULL;
}

static void write_oneof(struct rust *rust, const struct schema_message *message,
                        const struct schema_field *first) {
    struct rust_scope scope = {0};
    rust_print(rust, "#[derive(Clone, Debug, PartialEq)]\npub enum %s {\n",
               rust_oneof_type(rust, message, first));
    for (const struct schema_field *f = first; f < message->fields + message->field_count; f++) {
        if (f->choice != first->choice)
            continue;
        const char *name = rust_pascal(rust, f->name);
        rust_take(rust, &scope, name, rust_format(rust, "%s.%s", message->name, f->name));
        rust_write_comment(rust, "    ", declaration(message, f));
        rust_print(rust, "    %s(%s),\n", name, rust_value_type(rust, f));
    }
    rust_print(rust, "}\n\n");
    rust_scope_close(&scope);
}

static void write_struct(struct rust *rust, const struct schema_message *message) {
    struct rust_scope scope = {0};
    bool has_change = message->change_offset != SCHEMA_NOWHERE && !rust->is_client;
    if (has_change)
        rust_take(rust, &scope, "_change", "the row's change number");
    rust_write_comment(rust, "", message->declared);
    rust_print(rust, "#[derive(Clone, Debug, Default, PartialEq)]\npub struct %s {\n",
               rust_message_type(rust, message));
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        if (!starts_member(message, i))
            continue;
        const void *declared = declaration(message, field);
        const char *name = field->name, *type = rust_field_type(rust, field);
        if (field->choice != 0) {
            name = rust_oneof_name(rust, message, field->choice, &declared);
            type = rust_format(rust, "Option<%s>", rust_oneof_type(rust, message, field));
        }
        rust_take(rust, &scope, rust_snake(rust, name),
                  rust_format(rust, "%s.%s", message->name, name));
        rust_write_comment(rust, "    ", declared);
        rust_print(rust, "    pub %s: %s,\n", rust_snake(rust, name), type);
    }
    if (has_change)
        rust_print(rust, "    /// Lets `save` detect a stale copy. A new row has the default.\n"
                         "    pub _change: maroon::Change,\n");
    rust_print(rust, "}\n\n");
    rust_scope_close(&scope);
    for (uint32_t i = 0; i < message->field_count; i++)
        if (message->fields[i].choice != 0 && starts_member(message, i))
            write_oneof(rust, message, &message->fields[i]);
}

/* ---- conversions ---- */

static void write_oneof_load(struct rust *rust, const struct schema_message *message,
                             const struct schema_field *first) {
    for (const struct schema_field *f = first; f < message->fields + message->field_count; f++)
        if (f->choice == first->choice)
            rust_print(
                rust, "if flat::flag(%s) {\n                Some(%s::%s(%s))\n            } else ",
                rust_at(rust, f->has_offset), rust_oneof_type(rust, message, f),
                rust_pascal(rust, f->name), rust_load_value(rust, f, rust_label(rust, message, f)));
    rust_print(rust, "{\n                None\n            },\n");
}

static void write_struct_load(struct rust *rust, const struct schema_message *message) {
    rust_print(rust, "        Self {\n");
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        if (!starts_member(message, i))
            continue;
        rust_print(rust,
                   "            %s: ", rust_snake(rust, rust_member_name(rust, message, field)));
        if (field->choice != 0)
            write_oneof_load(rust, message, field);
        else
            rust_print(rust, "%s,\n",
                       rust_load_field(rust, field, rust_label(rust, message, field)));
    }
    if (message->change_offset != SCHEMA_NOWHERE)
        rust_print(rust, "            _change: flat::number(%s),\n",
                   rust_at(rust, message->change_offset));
    rust_print(rust, "        }\n");
}

static void write_struct_store(struct rust *rust, const struct schema_message *message) {
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        const char *label = rust_label(rust, message, field);
        const char *member =
            rust_format(rust, "&self.%s", rust_snake(rust, rust_member_name(rust, message, field)));
        if (field->choice != 0)
            rust_print(rust, "        if let Some(%s::%s(value)) = %s { %s }\n",
                       rust_oneof_type(rust, message, field), rust_pascal(rust, field->name),
                       member, rust_store_value(rust, field, "value", label));
        else
            rust_print(rust, "        %s\n", rust_store_field(rust, field, member, label));
    }
    if (message->change_offset != SCHEMA_NOWHERE)
        rust_print(rust, "        flat::put_number(%s, &self._change);\n",
                   rust_at(rust, message->change_offset));
}

/* The variants of maroon::Value, in the order of the fields of google.protobuf.Value. */
static const char *const VALUE_VARIANTS[] = {"Null", "Number", "String", "Bool", "Struct", "List"};

static void write_value_load(struct rust *rust, const struct schema_message *message) {
    rust_print(rust, "        ");
    for (uint32_t i = 1; i < sizeof VALUE_VARIANTS / sizeof *VALUE_VARIANTS; i++)
        rust_print(rust, "if flat::flag(%s) {\n            Self::%s(%s)\n        } else ",
                   rust_at(rust, message->fields[i].has_offset), VALUE_VARIANTS[i],
                   rust_load_value(rust, &message->fields[i], "\"Value\""));
    rust_print(rust, "{\n            Self::Null\n        }\n");
}

static void write_value_store(struct rust *rust, const struct schema_message *message) {
    rust_print(rust, "        match self {\n            Self::Null => flat::put_flag(%s),\n",
               rust_at(rust, message->fields[0].has_offset));
    for (uint32_t i = 1; i < sizeof VALUE_VARIANTS / sizeof *VALUE_VARIANTS; i++)
        rust_print(rust, "            Self::%s(value) => { %s }\n", VALUE_VARIANTS[i],
                   rust_store_value(rust, &message->fields[i], "value", "\"Value\""));
    rust_print(rust, "        }\n");
}

static void write_body(struct rust *rust, const struct schema_message *message, bool loads) {
    const enum well_known known = plugin_well_known(message);
    const char *label = rust_format(rust, "\"%s\"", message->name);
    const struct schema_field *fields = message->fields;
    if (rust_has_struct(message)) {
        (loads ? write_struct_load : write_struct_store)(rust, message);
    } else if (known == WELL_KNOWN_VALUE) {
        (loads ? write_value_load : write_value_store)(rust, message);
    } else if (known == WELL_KNOWN_WRAPPER || known == WELL_KNOWN_STRUCT ||
               known == WELL_KNOWN_LIST_VALUE) {
        rust_print(rust, "        %s\n",
                   loads ? rust_load_value(rust, fields, label)
                         : rust_store_value(rust, fields, "self", label));
    } else if (well_known_is_time(known)) {
        const char *timestamp_label = loads ? "" : ", \"a Timestamp\"";
        rust_print(rust, "        flat::%s%s(%s, %s%s%s)\n", loads ? "" : "put_",
                   known == WELL_KNOWN_DURATION ? "duration" : "timestamp",
                   rust_at(rust, fields[0].offset), rust_at(rust, fields[1].offset),
                   loads ? "" : ", self",
                   known == WELL_KNOWN_DURATION ? ", \"a Duration\"" : timestamp_label);
    }
}

static void write_conversions(struct rust *rust, const struct schema_message *message) {
    const char *at = message->field_count > 0 ? "at" : "_";
    rust_print(rust,
               "impl maroon::Message for %s {\n    type Flat = [u64; %u];\n"
               "    const BYTES: usize = %u;\n    const SPANS: bool = %s;\n"
               "    const PLAIN: bool = %s;\n\n"
               "    unsafe fn load(%s: *const u8) -> Self {\n",
               rust_message_type(rust, message), (message->bytes + 7) / 8, message->bytes,
               message->spans ? "true" : "false", message->plain ? "true" : "false", at);
    write_body(rust, message, true);
    rust_print(rust, "    }\n\n    unsafe fn store(&self, %s: *mut u8) {\n", at);
    write_body(rust, message, false);
    rust_print(rust, "    }\n}\n\n");
}

/* ---- for on_failure_of ---- */

static void write_field_names(struct rust *rust, const struct schema_message *message) {
    rust_print(rust, "impl %s {\n", rust_message_type(rust, message));
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *field = &message->fields[i];
        char name[SCHEMA_NAME_BYTES];
        schema_snake(field->name, name);
        for (char *c = name; *c != '\0'; c++)
            *c = (char)toupper((unsigned char)*c);
        rust_print(
            rust, "    pub const FIELD_%s: maroon::Field<Self, %s> = maroon::Field::new(\"%s\");\n",
            name, rust_value_type(rust, field), field->name);
    }
    rust_print(rust, "}\n\n");
}

static bool is_attachable(const struct schema *schema, const struct schema_message *response) {
    for (uint32_t i = 0; i < schema->outside_count; i++)
        if (schema->outside[i].response == response)
            return true;
    for (uint32_t i = 0; i < schema->method_count; i++)
        if (schema->methods[i].response == response && !schema->methods[i].durable)
            return true;
    return false;
}

static void write_attachable(struct rust *rust, const struct schema_message *message) {
    if (rust_has_struct(message) && message->field_count > 0)
        write_field_names(rust, message);
    if (is_attachable(rust->schema, message))
        rust_print(rust, "impl internal::NotFromDurableChild for %s {}\n\n",
                   rust_message_type(rust, message));
}

void rust_write_types(struct rust *rust) {
    const struct schema *schema = rust->schema;
    for (uint32_t i = 0; i < schema->enum_count; i++)
        write_enum(rust, schema->enums[i]);
    for (uint32_t i = 0; i < schema->message_count; i++) {
        const bool has_struct = rust_has_struct(schema->messages[i]);
        if (has_struct)
            write_struct(rust, schema->messages[i]);
        if (has_struct && rust->is_client)
            rust_write_codec(rust, schema->messages[i]);
        if (rust->is_client)
            continue;
        if (!plugin_is_map_entry(schema->messages[i]))
            write_conversions(rust, schema->messages[i]);
        if (plugin_waits(schema))
            write_attachable(rust, schema->messages[i]);
    }
}
