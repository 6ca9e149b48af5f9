/* rust: the generator for Rust. For an application, it writes mod.rs and schema.rs, and the SDK
 * (sdk/rust/) into maroon/. For a client, it writes one file that uses sdk/rust-client/.
 *
 * Threads: one.
 * Ownership: every string that a function returns belongs to the `struct rust`, until its writer returns.
 * Errors: plugin_diagnose. Writing continues after an error, so that one run reports all of them. */
#ifndef MAROON_SCHEMA_PLUGIN_RUST_H
#define MAROON_SCHEMA_PLUGIN_RUST_H

#include "sdk/generator/plugin.h"

/* The identifiers of one Rust namespace, and the declarations that they stand for. */
struct rust_scope {
    struct rust_name {
        const char *name, *subject;
    } *names;
    size_t count;
};

struct rust {
    const struct schema *schema;
    struct plugin_report *report;
    FILE *out;
    bool is_client;
    struct rust_scope types; /* messages, enums, oneofs and services, by their full names */
    struct rust_comment *comments;
    size_t comment_count;
    void *strings; /* a chain for places_keep */
};

#define rust_print(rust, ...) ((void)fprintf((rust)->out, __VA_ARGS__))

/* ---- rust_names.c ---- */

const char *rust_format(struct rust *rust, const char *format, ...)
    __attribute__((format(printf, 2, 3), returns_nonnull));
/* A field, function or module: `OrderId` is `order_id`, and `type` is `r#type`. */
const char *rust_snake(struct rust *rust, const char *name);
/* A type or variant: `order_id` and `ORDER_ID` are `OrderId`. */
const char *rust_pascal(struct rust *rust, const char *name);
/* Adds a name to a scope, or reports that `subject`, a full name, collides with another. */
void rust_take(struct rust *rust, struct rust_scope *scope, const char *name, const char *subject);
void rust_scope_close(struct rust_scope *scope);
/* Chooses a distinct name for every type. */
void rust_name_types(struct rust *rust);
const char *rust_type_name(const struct rust *rust, const char *full_name);

/* ---- rust_comments.c: parts of descriptors that schema/descriptor.proto leaves unparsed ---- */

void rust_read_comments(struct rust *rust);
/* Writes the comment of a declaration, such as a Schema__Field, as a doc comment. */
void rust_write_comment(struct rust *rust, const char *indent, const void *declared);
/* `choice` is as in schema_field. `ret_declared` is for rust_write_comment, and may be NULL. */
const char *rust_oneof_name(struct rust *rust, const struct schema_message *message,
                            uint32_t choice, const void **ret_declared);

/* ---- rust_fields.c: the type and the conversions of one field ---- */

/* Whether the message gets a type of its own. Map entries and most well-known types don't. */
bool rust_has_struct(const struct schema_message *message);
/* 0 is the key of a map, and 1 its value. */
const struct schema_field *rust_entry_field(const struct schema_field *map, uint32_t position);
const char *rust_message_type(struct rust *rust, const struct schema_message *message);

/* The `value` functions ignore the field's `has` flag, and the `field` functions use an Option for it.
 * The code that they return finds the struct at the pointer `at`. `label` names the field in errors, and
 * `value` is an expression for a reference. */
const char *rust_value_type(struct rust *rust, const struct schema_field *field);
const char *rust_field_type(struct rust *rust, const struct schema_field *field);
const char *rust_load_value(struct rust *rust, const struct schema_field *field, const char *label);
const char *rust_load_field(struct rust *rust, const struct schema_field *field, const char *label);
/* These return statements. rust_store_value also sets the flag. */
const char *rust_store_value(struct rust *rust, const struct schema_field *field, const char *value,
                             const char *label);
const char *rust_store_field(struct rust *rust, const struct schema_field *field, const char *value,
                             const char *label);
/* The pointer to an offset in the struct. */
const char *rust_at(struct rust *rust, uint32_t offset);
const char *rust_label(struct rust *rust, const struct schema_message *message,
                       const struct schema_field *field);

/* ---- rust_types.c, rust_tables.c, rust_services.c, rust_client.c ---- */

/* The struct member that holds a field, which is its oneof if it has one, and the oneof's enum. */
const char *rust_member_name(struct rust *rust, const struct schema_message *message,
                             const struct schema_field *field);
const char *rust_oneof_type(struct rust *rust, const struct schema_message *message,
                            const struct schema_field *field);
/* Writes a client's implementation of maroon::Message for a message that has a struct. */
void rust_write_codec(struct rust *rust, const struct schema_message *message);
void rust_write_client_method(struct rust *rust, const struct schema_method *method,
                              const char *constant);
void rust_write_types(struct rust *rust);
void rust_write_table(struct rust *rust, uint32_t position);
void rust_write_services(struct rust *rust);
void rust_write_entry_point(struct rust *rust);

#endif
