/* The Rust type of a field, and the code that converts it (sdk/rust/flat.rs).
 *
 * The recursion follows the elements of spans and Google's wrappers, and is at most four deep. */
/* NOLINTBEGIN(misc-no-recursion) */
#include <string.h>

#include "sdk/generator/rust.h"

bool rust_has_struct(const struct schema_message *message) {
    const enum well_known known = plugin_well_known(message);
    const bool is_placeholder = message->declared == NULL; /* after an error */
    return !is_placeholder && !plugin_is_map_entry(message) &&
           (known == WELL_KNOWN_NONE || known == WELL_KNOWN_ANY || known == WELL_KNOWN_FIELD_MASK);
}

const struct schema_field *rust_entry_field(const struct schema_field *map, uint32_t position) {
    static const struct schema_field AFTER_ERROR = {.kind = SCHEMA_BOOL};
    const struct schema_message *entry = map->element->message;
    return entry != NULL && entry->field_count == 2 ? &entry->fields[entry->by_number[position]]
                                                    : &AFTER_ERROR;
}

const char *rust_at(struct rust *rust, uint32_t offset) {
    return offset == 0 ? "at" : rust_format(rust, "at.add(%u)", offset);
}

const char *rust_label(struct rust *rust, const struct schema_message *message,
                       const struct schema_field *field) {
    return rust_format(rust, "\"%s.%s\"", plugin_last(message->name), field->name);
}

/* One element of an inline array. */
static struct schema_field array_element(const struct schema_field *field) {
    struct schema_field element = *field;
    element.max_count = element.offset = 0;
    return element;
}

/* ---- types ---- */

const char *rust_message_type(struct rust *rust, const struct schema_message *message) {
    if (message == NULL)
        return "()";
    switch (plugin_well_known(message)) {
    case WELL_KNOWN_TIMESTAMP: return "maroon::Timestamp";
    case WELL_KNOWN_DURATION: return "std::time::Duration";
    case WELL_KNOWN_VALUE: return "maroon::Value";
    case WELL_KNOWN_STRUCT:
    case WELL_KNOWN_LIST_VALUE:
    case WELL_KNOWN_WRAPPER: return rust_value_type(rust, &message->fields[0]);
    case WELL_KNOWN_NONE:
    case WELL_KNOWN_EMPTY:
    case WELL_KNOWN_ANY:
    case WELL_KNOWN_FIELD_MASK: break;
    }
    return rust_has_struct(message) ? rust_type_name(rust, message->name) : "()";
}

static const char *span_type(struct rust *rust, const struct schema_field *field) {
    switch (field->span) {
    case SCHEMA_SPAN_LIST:
        return rust_format(rust, "Vec<%s>", rust_value_type(rust, field->element));
    case SCHEMA_SPAN_MESSAGE:
        return rust_format(rust, "Box<%s>", rust_value_type(rust, field->element));
    case SCHEMA_SPAN_MAP:
        return rust_format(rust, "std::collections::BTreeMap<%s, %s>",
                           rust_value_type(rust, rust_entry_field(field, 0)),
                           rust_value_type(rust, rust_entry_field(field, 1)));
    case SCHEMA_SPAN_TEXT: return "String";
    case SCHEMA_SPAN_NONE:
    case SCHEMA_SPAN_BYTES: break;
    }
    return "Vec<u8>";
}

const char *rust_value_type(struct rust *rust, const struct schema_field *field) {
    if (field->max_count > 0) {
        struct schema_field element = array_element(field);
        return rust_format(rust, "Vec<%s>", rust_value_type(rust, &element));
    }
    switch (field->kind) {
    case SCHEMA_BOOL: return "bool";
    case SCHEMA_INT32: return "i32";
    case SCHEMA_UINT32: return "u32";
    case SCHEMA_INT64: return "i64";
    case SCHEMA_UINT64: return "u64";
    case SCHEMA_FLOAT: return "f32";
    case SCHEMA_DOUBLE: return "f64";
    case SCHEMA_TEXT: return "String";
    case SCHEMA_BYTES: return "Vec<u8>";
    case SCHEMA_ENUM: return rust_type_name(rust, field->values->name);
    case SCHEMA_MESSAGE: return rust_message_type(rust, field->message);
    case SCHEMA_SPAN: break;
    }
    return span_type(rust, field);
}

const char *rust_field_type(struct rust *rust, const struct schema_field *field) {
    const char *type = rust_value_type(rust, field);
    return field->has_offset != SCHEMA_NOWHERE ? rust_format(rust, "Option<%s>", type) : type;
}

/* Errors about a Duration or a Timestamp name the field that holds it, so its conversion is written
 * in place. Returns NULL if the field has another type. */
static const char *time_parts(struct rust *rust, const struct schema_field *field,
                              enum well_known type) {
    if (field->message == NULL || plugin_well_known(field->message) != type)
        return NULL;
    return rust_format(rust, "%s, %s",
                       rust_at(rust, field->offset + field->message->fields[0].offset),
                       rust_at(rust, field->offset + field->message->fields[1].offset));
}

/* ---- loading ---- */

static const char *load_span(struct rust *rust, const struct schema_field *field,
                             const char *label) {
    const char *at = rust_at(rust, field->offset);
    switch (field->span) {
    case SCHEMA_SPAN_LIST:
        return rust_format(rust, "flat::list(%s, %u, |at| %s)", at, field->element->value_bytes,
                           rust_load_value(rust, field->element, label));
    case SCHEMA_SPAN_MAP:
        return rust_format(rust, "flat::map(%s, %u, |at| (%s, %s))", at,
                           field->element->value_bytes,
                           rust_load_value(rust, rust_entry_field(field, 0), label),
                           rust_load_value(rust, rust_entry_field(field, 1), label));
    case SCHEMA_SPAN_MESSAGE: return rust_format(rust, "flat::boxed(%s)", at);
    case SCHEMA_SPAN_TEXT: return rust_format(rust, "flat::text_span(%s)", at);
    case SCHEMA_SPAN_NONE:
    case SCHEMA_SPAN_BYTES: break;
    }
    return rust_format(rust, "flat::byte_span(%s)", at);
}

const char *rust_load_value(struct rust *rust, const struct schema_field *field,
                            const char *label) {
    const char *at = rust_at(rust, field->offset);
    const char *duration = time_parts(rust, field, WELL_KNOWN_DURATION);
    if (field->max_count > 0) {
        struct schema_field element = array_element(field);
        return rust_format(rust, "flat::array(%s, %s, %u, |at| %s)", at,
                           rust_at(rust, field->count_offset), field->value_bytes,
                           rust_load_value(rust, &element, label));
    }
    if (duration != NULL)
        return rust_format(rust, "flat::duration(%s, %s)", duration, label);
    if (field->kind == SCHEMA_SPAN)
        return load_span(rust, field, label);
    if (field->kind == SCHEMA_MESSAGE)
        return rust_format(rust, "maroon::Message::load(%s)", at);
    if (field->kind == SCHEMA_TEXT)
        return rust_format(rust, "flat::text::<%u>(%s)", field->max_bytes, at);
    if (field->kind == SCHEMA_BYTES)
        return rust_format(rust, "flat::bytes(%s, %s)", at, rust_at(rust, field->length_offset));
    if (field->kind == SCHEMA_ENUM)
        return rust_format(rust, "flat::number::<i32>(%s).into()", at);
    return rust_format(rust, "flat::%s(%s)", field->kind == SCHEMA_BOOL ? "flag" : "number", at);
}

const char *rust_load_field(struct rust *rust, const struct schema_field *field,
                            const char *label) {
    const char *value = rust_load_value(rust, field, label);
    if (field->has_offset == SCHEMA_NOWHERE)
        return value;
    return rust_format(rust, "flat::flag(%s).then(|| %s)", rust_at(rust, field->has_offset), value);
}

/* ---- storing ---- */

static const char *store_span(struct rust *rust, const struct schema_field *field,
                              const char *value, const char *label) {
    const char *at = rust_at(rust, field->offset);
    switch (field->span) {
    case SCHEMA_SPAN_LIST:
        return rust_format(rust, "flat::put_list(%s, %s, %u, %u, %s, |at, value| { %s });", at,
                           value, field->element->value_bytes, field->limit, label,
                           rust_store_value(rust, field->element, "value", label));
    case SCHEMA_SPAN_MAP:
        return rust_format(rust, "flat::put_map(%s, %s, %u, %u, %s, |at, (key, value)| { %s %s });",
                           at, value, field->element->value_bytes, field->limit, label,
                           rust_store_value(rust, rust_entry_field(field, 0), "key", label),
                           rust_store_value(rust, rust_entry_field(field, 1), "value", label));
    case SCHEMA_SPAN_MESSAGE:
        return rust_format(rust, "flat::put_boxed::<%s>(%s, %s);",
                           rust_value_type(rust, field->element), at, value);
    case SCHEMA_SPAN_NONE:
    case SCHEMA_SPAN_TEXT:
    case SCHEMA_SPAN_BYTES: break;
    }
    return rust_format(rust, "flat::put_%s_span(%s, %s, %u, %s);",
                       field->span == SCHEMA_SPAN_TEXT ? "text" : "byte", at, value, field->limit,
                       label);
}

static const char *store_content(struct rust *rust, const struct schema_field *field,
                                 const char *value, const char *label) {
    const char *at = rust_at(rust, field->offset);
    const char *duration = time_parts(rust, field, WELL_KNOWN_DURATION);
    if (field->max_count > 0) {
        struct schema_field element = array_element(field);
        return rust_format(rust, "flat::put_array(%s, %s, %s, %u, %u, %s, |at, value| { %s });", at,
                           rust_at(rust, field->count_offset), value, field->value_bytes,
                           field->max_count, label, store_content(rust, &element, "value", label));
    }
    if (duration != NULL)
        return rust_format(rust, "flat::put_duration(%s, %s, %s);", duration, value, label);
    const char *timestamp = time_parts(rust, field, WELL_KNOWN_TIMESTAMP);
    if (timestamp != NULL)
        return rust_format(rust, "flat::put_timestamp(%s, %s, %s);", timestamp, value, label);
    if (field->kind == SCHEMA_SPAN)
        return store_span(rust, field, value, label);
    if (field->kind == SCHEMA_MESSAGE)
        return rust_format(rust, "maroon::Message::store(%s, %s);", value, at);
    if (field->kind == SCHEMA_TEXT)
        return rust_format(rust, "flat::put_text(%s, %s, %u, %s);", at, value, field->max_bytes,
                           label);
    if (field->kind == SCHEMA_BYTES)
        return rust_format(rust, "flat::put_bytes(%s, %s, %s, %u, %s);", at,
                           rust_at(rust, field->length_offset), value, field->max_bytes, label);
    return rust_format(rust, "flat::put_%s(%s, %s);",
                       field->kind == SCHEMA_ENUM ? "enum" : "number", at, value);
}

const char *rust_store_value(struct rust *rust, const struct schema_field *field, const char *value,
                             const char *label) {
    const char *content = store_content(rust, field, value, label);
    if (field->has_offset == SCHEMA_NOWHERE)
        return content;
    return rust_format(rust, "flat::put_flag(%s); %s", rust_at(rust, field->has_offset), content);
}

const char *rust_store_field(struct rust *rust, const struct schema_field *field, const char *value,
                             const char *label) {
    if (field->has_offset == SCHEMA_NOWHERE)
        return store_content(rust, field, value, label);
    return rust_format(rust, "if let Some(value) = %s { %s }", value,
                       rust_store_value(rust, field, "value", label));
}
/* NOLINTEND(misc-no-recursion) */
