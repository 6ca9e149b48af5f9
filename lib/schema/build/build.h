/* build: internals of the schema compiler. In schema_open, the first error aborts the build with
 * a longjmp, and needs no cleanup on the way. In schema_check, most errors are reported and the
 * build continues.
 *
 * Nodes run this code, so the checks, their order and their texts must not change. A stricter check
 * belongs in the plug-in. */
#ifndef MAROON_SCHEMA_BUILD_H
#define MAROON_SCHEMA_BUILD_H

#include <setjmp.h>

#include "schema/check.h"
#include "schema/descriptor.pb-c.h"
#include "schema/schema.h"

/* Where something is declared. */
struct build_place {
    uint32_t file; /* in the set */
    int32_t path[SCHEMA_PATH_MAX];
    uint32_t path_count;
};

struct build_message {
    struct build_place place;
    const Schema__Message *declared;
    char *name;
    struct schema_message *made; /* NULL: not yet */
    bool under_way;              /* being laid out; detects recursion */
    /* ABI 2: messages that would contain one another have the same `cycle`; 0: not yet known. */
    uint32_t cycle, visit;
};

struct build_enum {
    struct build_place place;
    const Schema__Enum *declared;
    struct schema_enum made; /* its name: NULL until it is used */
    char *name;
};

struct build_element; /* layout.c */

struct build {
    struct schema *schema;
    struct schema_error *error;
    jmp_buf out;
    struct build_message *messages; /* all that are declared */
    uint32_t message_count;
    struct build_enum *enums;
    uint32_t enum_count;
    /* Hash tables by name, which hold index + 1. A duplicate name follows the first. */
    uint32_t *named_messages, *named_enums, named_mask;
    size_t field_count; /* in use, and values of enums: counted against SCHEMA_FIELDS_MAX */
    bool stored;        /* a stored schema, which has only tables: stored.h */
    const struct schema_reporter *reporter; /* NULL: stop at the first error */
    struct build_element *elements;         /* whose messages are not laid out yet */
    struct build_message **visited;         /* cycles.c: a stack */
    uint32_t visited_count, visit_count;
};

/* Allocates zeroed memory that lives as long as the schema. */
void *build_keep(struct build *build, size_t count, size_t size);

_Noreturn void build_no_memory(struct build *build);

/* Aborts the build. The error is at index `at` (-1: none) of the repeated descriptor field with
 * the number `list`, within `place`. */
_Noreturn void build_fail(struct build *build, const struct build_place *place, int32_t list,
                          int32_t at, const char *format, ...)
    __attribute__((format(printf, 5, 6)));

/* As build_fail, but returns in schema_check: the caller then continues with a harmless substitute.
 * `advice` is for the reporter only, and may be NULL. */
void build_report(struct build *build, const struct build_place *place, int32_t list, int32_t at,
                  const char *advice, const char *format, ...)
    __attribute__((format(printf, 6, 7)));

/* Counts fields or enum values against SCHEMA_FIELDS_MAX. The input is untrusted, and some
 * passes are quadratic. */
void build_count(struct build *build, size_t more);

/* An option of the fields of a stored schema that have a slot: its size, as a fixed32. */
enum { OPTION_SLOT_BYTES = 50790 };

/* Numbers of lists in descriptors. */
enum { PLACE_MESSAGE_FIELD = 2, PLACE_SERVICE = 6, PLACE_SERVICE_METHOD = 2 };

/* Returns the location of element `at` of a list within `outer`. */
struct build_place build_place_in(struct build *build, const struct build_place *outer,
                                  int32_t list, size_t at);
/* Joins "shop.v1" and "Order" into "shop.v1.Order". The schema owns the result. */
char *build_name_in(struct build *build, const char *scope, const char *name);

/* Lays out a message and those that it contains. `depth` is its nesting depth. */
const struct schema_message *build_message(struct build *build, struct build_message *from,
                                           uint32_t depth);
/* Computes the plan of a message that has been laid out. */
const struct schema_codec_plan *build_codec_plan(struct build *build,
                                                 const struct schema_message *message);
/* Lays out the messages that spans refer to. Until then, their elements have no message. */
void build_elements(struct build *build);
/* Whether two messages would contain each other if no message were a span (cycles.c). */
bool build_in_cycle(struct build *build, struct build_message *outer, struct build_message *inner);
/* An option that descriptor.proto leaves unknown, so that released levels ignore it whatever it holds.
 * Returns the last one with this number and wire type, or NULL. `options` may be NULL. */
const ProtobufCMessageUnknownField *build_option(const void *options, uint32_t number,
                                                 ProtobufCWireType wire);
/* The same for a uint32 option. Returns 0 if it is not set. */
uint32_t build_option_number(const void *options, uint32_t number);
/* The content of a length-delimited option; NULL if it is absent or empty. */
const uint8_t *build_option_bytes(const void *options, uint32_t number, size_t *ret_bytes);
/* Reads the fields below `count` of an option that is a message into `values`, by their numbers. */
struct pb_value;
void build_option_fields(const void *options, uint32_t number, struct pb_value *values,
                         uint32_t count);
/* (maroon.zone), and its periods (clock.h), which the generator adds. */
enum { OPTION_ZONE = 50709, OPTION_ZONE_PERIODS = 50791 };
uint32_t build_semantics(const Schema__File *file); /* 1 or 2 */
enum { OPTION_SEMANTICS = 50703, OPTION_IDEMPOTENCY_SPAN = 50706, OPTION_WORK = 50707 };
enum { OPTION_STRICT = 50705 };  /* of a file */
enum { OPTION_ACTIONS = 50702 }; /* of a service, which the generator also makes external */
struct build_message *build_find_message(struct build *build, const char *type_name);
struct build_message *build_lookup_message(struct build *build,
                                           const char *type_name);              /* or NULL */
struct build_enum *build_find_enum(struct build *build, const char *type_name); /* or NULL */

/* schema_open, and the same for a stored schema. */
struct schema *build_open(const void *set, size_t set_bytes, bool stored,
                          struct schema_error *ret_error);

/* build/library.c */
struct build_use { /* a field or a method */
    const struct build_place *place;
    int32_t list, at;
    const char *scope, *name;
};
/* build_message for the type of a field, a request or a response. */
const struct schema_message *build_used_message(struct build *build, const struct build_use *use,
                                                const char *type_name, uint32_t depth);

/* build/tables.c */
const Schema__Table *build_table_of(const Schema__Message *declared);
void build_tables(struct build *build);
/* Options of a Table, and of an Index in a stored schema: a byte for each field, 1 if the part is
 * optional. Only ABI 2 reads them. */
enum {
    OPTION_ORDERED = 5,
    OPTION_EXPIRES = 6,
    OPTION_ARCHIVE = 7,
    OPTION_CHECK = 8,
    OPTION_OPTIONAL_PARTS = 50701
};
/* Of an Index in a stored schema: a uint16_t for each field, with the bytes that it keeps of a slot. */
enum { OPTION_SLOT_BOUNDS = 50702 };
#define BUILD_BY_KEY "by_key" /* the index that `ordered` stands for */
bool build_is_ordered(const Schema__Table *declared);
bool build_archives(const Schema__Table *declared);
/* The field name in `expires`, which is not terminated; NULL without the option. */
const char *build_expires(const Schema__Table *declared, size_t *ret_bytes);

/* build/access.c */
/* Whether a method that this file serves has an access rule. */
bool build_has_rules(const Schema__File *file);
/* Sets and checks method->allow. */
void build_access(struct build *build, const struct build_place *place, int32_t at,
                  const Schema__Method *declared, bool external, struct schema_method *method);

/* queue.c: sets method->queue if the option is valid. */
void build_queue(struct build *build, const Schema__Method *declared, struct schema_method *method);

/* build/watch.c */
/* Returns whether the rpc at this position of the service is a declared stream, and checks it if so. */
bool build_stream(struct build *build, const struct build_place *place, const char *service_name,
                  const Schema__Service *service, int32_t at);

/* build/methods.c */
void build_methods(struct build *build, const Schema__FileSet *set);

#endif
