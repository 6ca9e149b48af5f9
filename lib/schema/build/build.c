/* From a descriptor set to a schema: what is declared, by its names. */
#include "schema/build/build.h"
#include "schema/codec/pb_reader.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void *build_keep(struct build *build, size_t count, size_t size) {
    const size_t head_bytes = 16;
    void **memory = calloc(1, head_bytes + count * size);
    if (memory == NULL)
        build_no_memory(build);
    *memory = build->schema->memory;
    build->schema->memory = memory;
    return (uint8_t *)memory + head_bytes;
}

__attribute__((format(printf, 5, 0))) static void
describe_error(struct build *build, const struct build_place *place, int32_t list, int32_t at,
               const char *format, va_list arguments) {
    struct schema_error *error = build->error;
    const Schema__FileSet *set = build->schema->set;
    vsnprintf(error->text, sizeof error->text, format, arguments);
    error->file = set != NULL ? (uint32_t)set->n_file - 1 : 0; /* a join has no set */
    error->path_count = 0;
    if (place != NULL) {
        error->file = place->file;
        error->path_count = place->path_count;
        memcpy(error->path, place->path, sizeof error->path);
        if (at >= 0 && error->path_count + 2 <= SCHEMA_PATH_MAX) {
            error->path[error->path_count++] = list;
            error->path[error->path_count++] = at;
        }
    }
}

void build_fail(struct build *build, const struct build_place *place, int32_t list, int32_t at,
                const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    describe_error(build, place, list, at, format, arguments);
    va_end(arguments);
    if (build->reporter != NULL)
        build->reporter->report(build->reporter->user, build->error, NULL);
    longjmp(build->out, 1);
}

void build_report(struct build *build, const struct build_place *place, int32_t list, int32_t at,
                  const char *advice, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    describe_error(build, place, list, at, format, arguments);
    va_end(arguments);
    if (build->reporter == NULL)
        longjmp(build->out, 1);
    build->reporter->report(build->reporter->user, build->error, advice);
}

void build_no_memory(struct build *build) {
    build->error->no_memory = true;
    build_fail(build, NULL, 0, 0, "no memory for the schema");
}

void build_count(struct build *build, size_t more) {
    build->field_count += more;
    if (build->field_count > SCHEMA_FIELDS_MAX && build->field_count - more <= SCHEMA_FIELDS_MAX)
        build_report(build, NULL, 0, 0, "remove fields, or split the application",
                     "it uses more than %d fields and values of enums", SCHEMA_FIELDS_MAX);
}

const ProtobufCMessageUnknownField *build_option(const void *options, uint32_t number,
                                                 ProtobufCWireType wire) {
    const ProtobufCMessage *message = options;
    for (unsigned i = message != NULL ? message->n_unknown_fields : 0; i-- > 0;)
        if (message->unknown_fields[i].tag == number &&
            message->unknown_fields[i].wire_type == wire)
            return &message->unknown_fields[i];
    return NULL;
}

uint32_t build_option_number(const void *options, uint32_t number) {
    const ProtobufCMessageUnknownField *option =
        build_option(options, number, PROTOBUF_C_WIRE_TYPE_VARINT);
    uint32_t value = 0;
    for (size_t i = 0; option != NULL && i < option->len && 7 * i < 32; i++)
        value |= (uint32_t)(option->data[i] & 0x7f) << 7 * i;
    return value;
}

/* The option occurs once for each statement such as `option (maroon.queue).rate = "1/s"`. */
void build_option_fields(const void *options, uint32_t number, struct pb_value *values,
                         uint32_t count) {
    const ProtobufCMessage *all = options;
    for (unsigned i = 0; all != NULL && i < all->n_unknown_fields; i++) {
        const ProtobufCMessageUnknownField *option = &all->unknown_fields[i];
        struct bytes in = bytes_of(option->data, option->len);
        struct pb_value message;
        if (option->tag != number || !pb_read_value(&in, option->wire_type, &message))
            continue;
        for (struct pb_reader reader = {.rest = pb_bytes(message)}; pb_next(&reader);)
            if (reader.number < count)
                values[reader.number] = reader.value;
    }
}

uint32_t build_semantics(const Schema__File *file) {
    return build_option_number(file->options, OPTION_SEMANTICS) >= 2 ? 2 : 1;
}

/* ---- what is declared ---- */

char *build_name_in(struct build *build, const char *scope, const char *name) {
    size_t bytes = strlen(scope) + strlen(name) + 2;
    char *full = build_keep(build, 1, bytes);
    snprintf(full, bytes, "%s%s%s", scope, *scope != '\0' ? "." : "", name);
    return full;
}

static void count_message(const Schema__Message *message, uint32_t *messages, uint32_t *enums) {
    ++*messages;
    *enums += (uint32_t)message->n_enum_type;
    for (size_t i = 0; i < message->n_nested_type; i++) /* protoc allows some hundred levels */
        count_message(message->nested_type[i], messages, enums); // NOLINT(misc-no-recursion)
}

struct build_place build_place_in(struct build *build, const struct build_place *outer,
                                  int32_t list, size_t at) {
    struct build_place place = *outer;
    if (place.path_count + 2 > SCHEMA_PATH_MAX)
        build_fail(build, outer, 0, -1, "messages are declared in one another too deep");
    place.path[place.path_count++] = list;
    place.path[place.path_count++] = (int32_t)at;
    return place;
}

static void declare_enums(struct build *build, const struct build_place *outer, int32_t list,
                          const char *scope, Schema__Enum *const *enums, size_t count) {
    for (size_t i = 0; i < count; i++) {
        struct build_enum *to = &build->enums[build->enum_count++];
        to->place = build_place_in(build, outer, list, i);
        to->declared = enums[i];
        to->name = build_name_in(build, scope, enums[i]->name);
    }
}

static void declare_messages(struct build *build, const struct build_place *outer, int32_t list,
                             const char *scope, Schema__Message *const *messages, size_t count) {
    enum { IN_MESSAGE = 3, ENUM_IN_MESSAGE = 4 };
    for (size_t i = 0; i < count; i++) {
        struct build_message *to = &build->messages[build->message_count++];
        to->place = build_place_in(build, outer, list, i);
        to->declared = messages[i];
        to->name = build_name_in(build, scope, messages[i]->name);
        declare_enums(build, &to->place, ENUM_IN_MESSAGE, to->name, messages[i]->enum_type,
                      messages[i]->n_enum_type);
        declare_messages(build, &to->place, IN_MESSAGE, to->name, /* NOLINT(misc-no-recursion) */
                         messages[i]->nested_type, messages[i]->n_nested_type);
    }
}

static void declare(struct build *build, const Schema__FileSet *set) {
    enum { MESSAGE_IN_FILE = 4, ENUM_IN_FILE = 5 };
    uint32_t messages = 0, enums = 0;
    for (size_t f = 0; f < set->n_file; f++) {
        enums += (uint32_t)set->file[f]->n_enum_type;
        for (size_t i = 0; i < set->file[f]->n_message_type; i++)
            count_message(set->file[f]->message_type[i], &messages, &enums);
    }
    if (messages + enums > SCHEMA_DECLARED_MAX)
        build_report(build, NULL, 0, 0, "import fewer files, or split the application",
                     "with the files that it imports it has more than %d messages",
                     SCHEMA_DECLARED_MAX);
    build->messages = build_keep(build, messages, sizeof build->messages[0]);
    build->enums = build_keep(build, enums, sizeof build->enums[0]);
    for (size_t f = 0; f < set->n_file; f++) {
        const Schema__File *file = set->file[f];
        struct build_place place = {.file = (uint32_t)f};
        const char *package = file->package != NULL ? file->package : "";
        declare_enums(build, &place, ENUM_IN_FILE, package, file->enum_type, file->n_enum_type);
        declare_messages(build, &place, MESSAGE_IN_FILE, package, file->message_type,
                         file->n_message_type);
    }
}

/* ---- by name ---- */

static uint32_t name_hash(const char *name) { /* FNV-1a */
    uint32_t hash = 2166136261;
    assert(name != NULL); /* descriptor.proto requires it */
    for (; *name != '\0'; name++)
        hash = (hash ^ (uint8_t)*name) * 16777619;
    return hash ^ hash >> 15;
}

static void index_names(struct build *build) {
    uint32_t mask = 15;
    while (mask < 2 * (build->message_count + build->enum_count))
        mask = 2 * mask + 1;
    build->named_mask = mask;
    build->named_messages = build_keep(build, mask + 1, sizeof build->named_messages[0]);
    build->named_enums = build_keep(build, mask + 1, sizeof build->named_enums[0]);
    for (uint32_t i = 0; i < build->message_count; i++) {
        uint32_t at = name_hash(build->messages[i].name) & mask;
        while (build->named_messages[at] != 0)
            at = (at + 1) & mask;
        build->named_messages[at] = i + 1;
    }
    for (uint32_t i = 0; i < build->enum_count; i++) {
        uint32_t at = name_hash(build->enums[i].name) & mask;
        while (build->named_enums[at] != 0)
            at = (at + 1) & mask;
        build->named_enums[at] = i + 1;
    }
}

/* Type names begin with a dot. */
struct build_message *build_lookup_message(struct build *build, const char *type_name) {
    const char *name = type_name + (*type_name == '.');
    for (uint32_t at = name_hash(name);; at++) {
        uint32_t place = build->named_messages[at & build->named_mask];
        if (place == 0)
            return NULL;
        if (strcmp(build->messages[place - 1].name, name) == 0)
            return &build->messages[place - 1];
    }
}

struct build_message *build_find_message(struct build *build, const char *type_name) {
    struct build_message *found = build_lookup_message(build, type_name);
    if (found == NULL)
        build_fail(build, NULL, 0, 0, "%s: the set does not have it", type_name);
    return found;
}

struct build_enum *build_find_enum(struct build *build, const char *type_name) {
    const char *name = type_name + (*type_name == '.');
    for (uint32_t at = name_hash(name);; at++) {
        uint32_t place = build->named_enums[at & build->named_mask];
        if (place == 0 || strcmp(build->enums[place - 1].name, name) == 0)
            return place != 0 ? &build->enums[place - 1] : NULL;
    }
}

/* ---- all of it ---- */

/* "acme.shop.v1" is the application "shop". */
static void build_name(struct build *build, const Schema__File *file) {
    struct schema *schema = build->schema;
    const char *package = file->package != NULL ? file->package : "", *end = strchr(package, '\0');
    const char *dot = strrchr(package, '.');
    if (dot != NULL && dot[1] == 'v' && dot[2] >= '0' && dot[2] <= '9')
        end = dot;
    const char *from = end;
    while (from > package && from[-1] != '.')
        from--;
    if (from == end || (size_t)(end - from) >= sizeof schema->name) {
        build_report(build, NULL, 0, 0, "for example: package shop.v1;",
                     "it needs a `package` of at most 63 characters: it names the application");
        from = "app";
        end = from + strlen(from);
    }
    memcpy(schema->name, from, (size_t)(end - from));
    schema->file = file->name;
    schema->package = package;
    schema->version =
        file->options != NULL && file->options->version != 0 ? file->options->version : 1;
    schema->semantics = build_semantics(file);
    schema->is_strict =
        schema->semantics >= 2 && build_option_number(file->options, OPTION_STRICT) != 0;
}

static void build_all(struct build *build, const Schema__FileSet *set) {
    const Schema__File *file = set->file[set->n_file - 1];
    build_name(build, file);
    if (file->syntax == NULL || strcmp(file->syntax, "proto3") != 0)
        build_report(build, NULL, 0, 0, NULL, "it must begin with: syntax = \"proto3\";");
    declare(build, set);
    index_names(build);
    struct schema *schema = build->schema;
    schema->messages = build_keep(build, build->message_count, sizeof(void *));
    schema->enums = build_keep(build, build->enum_count, sizeof(void *));
    build_tables(build);
    if (!build->stored)
        build_methods(build, set);
    build_elements(build);
}

/* SCHEMA_ABI_2_MARK */
static uint32_t marked_abi(const Schema__FileSet *set) {
    const ProtobufCMessageUnknownField *mark =
        build_option(set, 50701, PROTOBUF_C_WIRE_TYPE_VARINT);
    return mark != NULL && mark->len == 1 && mark->data[0] == 2 ? 2 : 1;
}

struct schema *schema_open(const void *set, size_t set_bytes, struct schema_error *ret_error) {
    return build_open(set, set_bytes, false, ret_error);
}

static void *allocate(void *no_memory, size_t size) {
    void *memory = malloc(size);
    *(bool *)no_memory |= memory == NULL;
    return memory;
}

static void release(void *no_memory, void *memory) {
    (void)no_memory;
    free(memory);
}

/* `abi`: 0 for the one that the set names. */
static struct schema *run_build(const void *set, size_t set_bytes, bool stored, uint32_t abi,
                                const struct schema_reporter *reporter,
                                struct schema_error *ret_error) {
    *ret_error = (struct schema_error){.text = "no memory for the schema", .no_memory = true};
    struct schema *volatile schema = calloc(1, sizeof *schema);
    if (schema == NULL)
        return NULL;
    ret_error->no_memory = false;
    ProtobufCAllocator allocator = {allocate, release, &ret_error->no_memory};
    Schema__FileSet *read = schema__file_set__unpack(&allocator, set_bytes, set);
    schema->set = read;
    schema->abi = abi != 0 ? abi : marked_abi(read);
    struct build build = {
        .schema = schema, .error = ret_error, .stored = stored, .reporter = reporter};
    if (read != NULL && read->n_file > 0)
        ret_error->file = (uint32_t)read->n_file - 1;
    if (read == NULL || read->n_file == 0) {
        if (!ret_error->no_memory)
            snprintf(ret_error->text, sizeof ret_error->text, "the schema is no descriptor set");
    } else if (setjmp(build.out) == 0) { /* NOLINT(cert-err52-cpp) */
        build_all(&build, read);
        return schema;
    }
    schema_close(schema);
    return NULL;
}

struct schema *build_open(const void *set, size_t set_bytes, bool stored,
                          struct schema_error *ret_error) {
    return run_build(set, set_bytes, stored, 0, NULL, ret_error);
}

struct schema *schema_open_abi(const void *set, size_t set_bytes, uint32_t abi,
                               struct schema_error *ret_error) {
    return run_build(set, set_bytes, false, abi, NULL, ret_error);
}

struct schema *schema_check(const void *set, size_t set_bytes,
                            const struct schema_reporter *reporter) {
    struct schema_error error;
    return run_build(set, set_bytes, false, 0, reporter, &error);
}

void schema_close(struct schema *schema) {
    if (schema == NULL)
        return;
    for (void **memory = schema->memory, **next; memory != NULL; memory = next) {
        next = *memory;
        free(memory);
    }
    if (schema->set != NULL)
        schema__file_set__free_unpacked(schema->set, NULL);
    free(schema);
}
