/* plugin: protoc-gen-maroon: from a .proto file to the header that an author includes and the source
 * that makes the application loadable.
 *
 * Threads: one.
 * Errors: all are collected and returned to protoc, with file and line; the exit status stays 0.
 * Warnings alone go to stderr. Checks that nodes do not make belong here, not in schema/. */
#ifndef MAROON_SCHEMA_PLUGIN_H
#define MAROON_SCHEMA_PLUGIN_H

#include <stdio.h>

#include "schema/descriptor.pb-c.h"
#include "schema/schema.h"

#define PLUGIN_NAME_BYTES SCHEMA_NAME_BYTES

/* ---- report.c: errors and warnings ---- */

struct plugin_report {
    Schema__File **files; /* of the descriptor set; the application's own file is the last */
    uint32_t file_count;
    struct plugin_diagnostic *list;
    size_t count;
    bool failed; /* there is an error */
};

enum plugin_severity { PLUGIN_ERROR, PLUGIN_WARNING };

/* `subject` is the full name of the message, field, enum, value or method whose line is reported; ""
 * stands for the application's file. */
void plugin_diagnose(struct plugin_report *report, enum plugin_severity severity,
                     const char *subject, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Warns of a risk that (maroon.strict) removes, unless the file sets that option to either value. */
void plugin_suggest_strict(struct plugin_report *report, const char *subject, const char *risk);
/* The callback for schema_check; `user` is the report. */
void plugin_schema_error(void *user, const struct schema_error *error, const char *advice);
/* Returns the diagnostics in source order, each after a newline, and empties the list. The caller frees
 * the text. */
char *plugin_report_finish(struct plugin_report *report);
/* The file that declares this full name. */
const Schema__File *plugin_file_of(const struct plugin_report *report, const char *name);
/* Its position and comments in that file, or NULL. */
const Schema__Location *plugin_location_of(const struct plugin_report *report, const char *name);
/* Whether any file of the set declares it. */
bool plugin_declares(const struct plugin_report *report, const char *name);
/* Returns `memory`; exits if it is NULL. */
void *plugin_must(void *memory) __attribute__((returns_nonnull));

/* ---- http_options.c ---- */

struct descriptors;
void plugin_check_http_options(struct plugin_report *report, const struct descriptors *all);

/* ---- rejected.c ---- */

/* For a request that does not unpack: diagnostics for its first faulty file, as plugin_report_finish
 * returns them, or NULL if the input is not from protoc. */
char *plugin_explain_rejected(const uint8_t *request, size_t request_bytes);

/* ---- main.c: what the writer of a language gets ---- */

struct plugin_output {
    /* If report->failed, its layout means nothing and the files are dropped. The writer still runs, so
     * that it can report its own errors. */
    const struct schema *schema;
    const uint8_t *set; /* the content of the module's section "maroon.schema" */
    size_t set_bytes;
    struct plugin_report *report;
    Schema__PluginAnswer *answer;
    const char *prefix; /* of a client's file and C names; the application's name by default */
};
/* `name` is relative to the output directory. Takes `content`, which is from malloc. */
void plugin_add_file(struct plugin_output *output, const char *name, char *content);

/* Each writer also checks every name that it writes. */
void plugin_write_c(struct plugin_output *output);
void plugin_write_c_client(struct plugin_output *output);
void plugin_write_rust(struct plugin_output *output);
void plugin_write_rust_client(struct plugin_output *output);
void plugin_write_typescript(struct plugin_output *output);

/* ---- cron.c, zones.c, proto2.c: checks ---- */

/* Checks each (maroon.every) in the file, and replaces it if nodes need another spelling. */
void plugin_translate_schedules(struct plugin_report *report, Schema__File *file);
/* Checks the method's (maroon.zone), if it has one, and adds the zone's periods. Changes $TZ. */
void plugin_embed_zone(struct plugin_report *report, const char *method,
                       Schema__MethodOptions *options);
void plugin_check_proto2(struct plugin_report *report, const struct schema *schema);

/* ---- actions.c ---- */

/* Checks each service with (maroon.actions), and makes it external, which is how nodes see it. */
void plugin_mark_actions(struct plugin_report *report, bool has_worker);

/* ---- routes.c ---- */

/* Checks the REST routes and webhooks of the descriptor set. */
void plugin_check_routes(struct plugin_report *report, const uint8_t *set, size_t set_bytes);

/* ---- access.c: access rules ---- */

void plugin_check_access(struct plugin_report *report, const struct schema *schema);

/* ---- config.c ---- */

/* Checks the message with (maroon.config), and makes it a table, which is how nodes see it. */
void plugin_expand_config(struct plugin_report *report);
void plugin_check_config(struct plugin_report *report, const struct schema *schema);

/* ---- partitions.c ---- */

void plugin_check_partitions(struct plugin_report *report, const struct schema *schema);

/* ---- queues.c ---- */

void plugin_check_queues(struct plugin_report *report, const struct schema *schema);

/* ---- expand.c: table options that stand for something else ---- */

/* Adds the indexes of `ordered` and `expires`, and default bounds for keys and indexed fields. */
void plugin_expand_tables(struct plugin_report *report);

/* ---- unreadable.c ---- */

/* Removes the fields and methods that gateways cannot read from the files, and returns whether there
 * were any. The files must have passed schema_open, which shows that the application uses none. */
bool plugin_drop_unreadable(struct plugin_report *report);

/* ---- reserved.c: what C allows ---- */

enum plugin_scope {
    PLUGIN_SCOPE_FILE, /* functions and enum values */
    PLUGIN_SCOPE_TAGS, /* structs and enums */
    PLUGIN_SCOPE_STRUCT,
    PLUGIN_SCOPE_PARAMETERS /* only what is reserved here but not in a struct */
};
bool plugin_is_reserved(const char *name, enum plugin_scope scope);
bool plugin_is_unportable(const char *name);
/* A client is compiled as C or C++, together with any headers of the C library. */
bool plugin_is_reserved_in_client(const char *name);
/* Whether the text may continue an identifier. */
bool plugin_fits_identifier(const char *text);

/* ---- names.c: what things are called in C ---- */

/* "shop.v1.Order.Line" is shop_order_line in the application shop. */
void plugin_type_name(const struct schema *schema, const char *full,
                      char ret_name[PLUGIN_NAME_BYTES]);
const char *plugin_last(const char *full);
/* The message's well-known type, provided that it has as many fields as Google's. */
enum well_known plugin_well_known(const struct schema_message *message);
bool plugin_is_map_entry(const struct schema_message *message);

/* The names in one scope. plugin_take reports a name that is taken, reserved or too long. `by` is the
 * full name of the declaration that needs it, after "table " for the functions of a table. */
struct plugin_names {
    struct plugin_taken {
        char *name, *by;
    } *taken;
    size_t count, room;
    enum plugin_scope scope;
    struct plugin_report *report;
    char blamed[2 * PLUGIN_NAME_BYTES]; /* for the last error, so that one cause is reported once */
};
void plugin_take(struct plugin_names *names, const char *name, const char *by);
/* The full name in `by`. */
const char *plugin_subject(const char *by);
bool plugin_is_taken(const struct plugin_names *names, const char *name);
void plugin_names_end(struct plugin_names *names);

/* ---- header.c, rows.c, waits.c, main_source.c: the texts ---- */

struct plugin_text {
    const struct schema *schema;
    FILE *out;
    struct plugin_names functions; /* and values of enums */
    struct plugin_report *report;
};

void plugin_header(struct plugin_text *text, const char *base);
void plugin_rows(struct plugin_text *text, uint32_t table);
/* Comes last, because these functions give way to any other of the same name. */
void plugin_skips(struct plugin_text *text, uint32_t table);
void plugin_write_waits(struct plugin_text *text);
/* Whether a method of it is durable. */
bool plugin_waits(const struct schema *schema);
/* Whether a durable method could move a row of this table ahead of a scan. NULL: of any table. */
bool plugin_tracks_moves(const struct schema *schema, const struct schema_table *table);
/* Identifies the meaning of an index's positions, for page tokens. It is the same in all languages. */
uint32_t plugin_index_signature(const struct schema_table *table, const struct schema_index *index);
/* Whether the part with this number is a string or bytes that orders a scan in C and Rust. */
bool plugin_takes_prefix(const struct schema_table *table, const struct schema_index *index,
                         uint32_t number);
/* Whether a scan that fixes so many parts is ordered by a field that can be unset. */
bool plugin_may_be_first_page(const struct schema_index *index, uint32_t fixed);
void plugin_main_source(struct plugin_text *text, const char *base, const uint8_t *set,
                        size_t set_bytes);

/* "uint64_t " or "const char *", as a parameter. */
const char *plugin_parameter_type(struct plugin_text *text, const struct schema_field *field,
                                  char room[PLUGIN_NAME_BYTES]);

#endif
