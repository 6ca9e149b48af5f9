/* ts: the generator for TypeScript. sdk/typescript/README.md lists the files that it writes.
 *
 * A name in a .proto file cannot contain `$`, so the generator's own identifiers start with one.
 *
 * Threads: one.
 * Ownership: every string that a function returns belongs to the `struct ts`.
 * Errors: plugin_diagnose. Writing continues after an error, so that one run reports all of them. */
#ifndef MAROON_SCHEMA_PLUGIN_TS_H
#define MAROON_SCHEMA_PLUGIN_TS_H

#include "common/embedded.h"
#include "sdk/generator/plugin.h"

/* The identifiers of one scope, and the declarations that they stand for. */
struct ts_scope {
    struct ts_name {
        const char *name, *subject;
    } *names;
    size_t count;
};

struct ts {
    const struct schema *schema;
    struct plugin_report *report;
    FILE *out;
    struct ts_scope module;   /* what index.ts exports: types, clients and tables */
    struct ts_scope handlers; /* the functions that the author exports */
    struct ts_scope actions;  /* the same for src/actions.ts; empty without actions */
    /* The schema of the module, with the copies of schema/patch.h. Only the layout and the manifest use it. */
    const struct schema *deployed;
    const uint8_t *set;
    size_t set_bytes;
    struct descriptors *descriptors; /* for the routes; NULL after an error */
    void *strings;                   /* a chain for places_keep */
};

#define ts_print(ts, ...) ((void)fprintf((ts)->out, __VA_ARGS__))

/* sdk/typescript/runtime/, embedded by the build. The last entry is zero. */
extern const struct embedded_file TS_SDK_FILES[];

/* ---- ts_names.c ---- */

const char *ts_format(struct ts *ts, const char *format, ...)
    __attribute__((format(printf, 2, 3), returns_nonnull));
/* `order_id`, `OrderID` and `ORDER_ID` are `orderId`, or with `capital` `OrderId`. */
const char *ts_camel(struct ts *ts, const char *name, bool capital);
/* As in protobuf's JSON: `order_id` is `orderId`, and `orderID` stays. */
const char *ts_field_name(struct ts *ts, const struct schema_field *field);
/* Appends an underscore to a reserved word. */
const char *ts_identifier(struct ts *ts, const char *name);
/* Adds a name to a scope, or reports that `subject`, a full name, collides with another. */
void ts_take(struct ts *ts, struct ts_scope *scope, const char *name, const char *subject);
/* Whether the space-separated list has the word. */
bool ts_is_among(const char *word, const char *list);

/* Fills ts->module, ts->handlers and ts->actions. */
void ts_choose_names(struct ts *ts);
/* The name of a message, an enum or a service, by its full name. */
const char *ts_name_of(const struct ts *ts, const char *full_name);
const char *ts_table_name(struct ts *ts, const struct schema_table *table);
const char *ts_handler_name(struct ts *ts, const struct schema_method *method);
/* "shop.v1.Shop.Buy" */
const char *ts_method_subject(struct ts *ts, const struct schema_method *method);
/* `Date`, or `globalThis.Date` if the schema has a type of that name. */
const char *ts_global(struct ts *ts, const char *name);

/* ---- ts_types.c ---- */

/* Map entries and most well-known types have no interface. */
bool ts_has_interface(const struct schema_message *message);
const char *ts_message_type(struct ts *ts, const struct schema_message *message);
/* Includes `undefined` for a field that can be absent. */
const char *ts_field_type(struct ts *ts, const struct schema_field *field);
/* Writes the comments of a declaration as JSDoc, followed by `note`, which may be NULL. */
void ts_write_comment(struct ts *ts, const char *indent, const char *subject, const char *note);
void ts_write_types(struct ts *ts);
/* Imports all types from types.ts, and exports them again. */
void ts_write_type_imports(struct ts *ts);

/* ---- ts_tables.c, ts_services.c, ts_layout.c ---- */

const char *ts_index_name(struct ts *ts, const struct schema_index *index);
void ts_write_tables(struct ts *ts);
/* The name of the function that the author exports for a table with `check`. */
const char *ts_check_name(struct ts *ts, const struct schema_table *table);
bool ts_has_checks(const struct ts *ts);
void ts_write_checks(struct ts *ts);
void ts_write_clients(struct ts *ts);
void ts_write_handlers(struct ts *ts);
void ts_write_app_client(struct ts *ts);
void ts_write_test_clients(struct ts *ts);
void ts_write_layout(struct ts *ts);

/* ---- ts_patches.c ---- */

/* Sets `deployed`, `set` and `descriptors`. */
void ts_patches_open(struct ts *ts, const struct plugin_output *output);
void ts_patches_close(struct ts *ts);
/* Writes the member `patch` of a method of ts->deployed, if it has one. */
void ts_write_patch(struct ts *ts, const struct schema_method *method);

/* ---- ts_actions.c ---- */

void ts_write_action_types(struct ts *ts);
void ts_write_worker(struct ts *ts);

#endif
