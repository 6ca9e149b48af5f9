/* Comments and the names of oneofs. Nodes need neither, so protobuf-c keeps them as unknown fields. */
#include <stdlib.h>
#include <string.h>

#include "proto/utf8.h"
#include "schema/build/build.h"
#include "sdk/generator/rust.h"
#include "transcode/pb.h"

/* Field numbers in google/protobuf/descriptor.proto. */
enum { FILE_MESSAGE = 4, FILE_ENUM = 5, FILE_SERVICE = 6 };
enum { MESSAGE_FIELD = 2, MESSAGE_NESTED = 3, MESSAGE_ENUM = 4, MESSAGE_ONEOF = 8 };
enum {
    ONEOF_NAME = 1,
    ENUM_VALUE = 2,
    SERVICE_METHOD = 2,
    LEADING_COMMENT = 3,
    TRAILING_COMMENT = 4
};

struct rust_comment {
    const void *declared;
    const ProtobufCMessageUnknownField *texts[2]; /* leading and trailing; either may be NULL */
};

/* The data of a delimited field starts with its length. */
static struct bytes content(const ProtobufCMessageUnknownField *field) {
    struct bytes data = bytes_of(field->data, field->len);
    (void)pb_read_prefix(&data, &(uint64_t){0});
    return data;
}

static const ProtobufCMessageUnknownField *find_oneof(const Schema__Message *message,
                                                      size_t position) {
    for (unsigned i = 0; i < message->base.n_unknown_fields; i++)
        if (message->base.unknown_fields[i].tag == MESSAGE_ONEOF && position-- == 0)
            return &message->base.unknown_fields[i];
    return NULL;
}

const char *rust_oneof_name(struct rust *rust, const struct schema_message *message,
                            uint32_t choice, const void **ret_declared) {
    const ProtobufCMessageUnknownField *oneof = find_oneof(message->declared, choice - 1);
    if (ret_declared != NULL)
        *ret_declared = oneof;
    if (oneof == NULL)
        return rust_format(rust, "oneof_%u", choice);
    const struct bytes name = pb_bytes(pb_last(content(oneof), ONEOF_NAME));
    return rust_format(rust, "%.*s", (int)pb_length(name), (const char *)name.at);
}

/* ---- from a location's path to a declaration ---- */

enum declaration { FILE_DECLARATION, MESSAGE, ENUM, SERVICE, LEAF };

/* Follows one pair of a path: a list, and a position in it. */
static const void *follow(const void *parent, enum declaration *kind, int32_t list, size_t at) {
    const Schema__File *file = parent;
    const Schema__Message *message = parent;
    const Schema__Enum *values = parent;
    const Schema__Service *service = parent;
#define FOLLOW(from, number, owner, member, to)                       \
    if (*kind == (from) && list == (number)) {                        \
        *kind = (to);                                                 \
        return at < (owner)->n_##member ? (owner)->member[at] : NULL; \
    }
    FOLLOW(FILE_DECLARATION, FILE_MESSAGE, file, message_type, MESSAGE)
    FOLLOW(FILE_DECLARATION, FILE_ENUM, file, enum_type, ENUM)
    FOLLOW(FILE_DECLARATION, FILE_SERVICE, file, service, SERVICE)
    FOLLOW(MESSAGE, MESSAGE_FIELD, message, field, LEAF)
    FOLLOW(MESSAGE, MESSAGE_NESTED, message, nested_type, MESSAGE)
    FOLLOW(MESSAGE, MESSAGE_ENUM, message, enum_type, ENUM)
    FOLLOW(ENUM, ENUM_VALUE, values, value, LEAF)
    FOLLOW(SERVICE, SERVICE_METHOD, service, method, LEAF)
#undef FOLLOW
    bool is_oneof = *kind == MESSAGE && list == MESSAGE_ONEOF;
    *kind = LEAF;
    return is_oneof ? find_oneof(message, at) : NULL;
}

static void add_comment(struct rust *rust, const Schema__File *file,
                        const Schema__Location *location) {
    const ProtobufCWireType wire = PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED;
    struct rust_comment comment = {file,
                                   {build_option(location, LEADING_COMMENT, wire),
                                    build_option(location, TRAILING_COMMENT, wire)}};
    enum declaration kind = FILE_DECLARATION;
    if ((comment.texts[0] == NULL && comment.texts[1] == NULL) || location->n_path % 2 != 0)
        return;
    for (size_t i = 0; comment.declared != NULL && i < location->n_path; i += 2)
        comment.declared =
            follow(comment.declared, &kind, location->path[i], (size_t)location->path[i + 1]);
    if (comment.declared == NULL)
        return;
    rust->comments =
        plugin_must(realloc(rust->comments, (rust->comment_count + 1) * sizeof comment));
    rust->comments[rust->comment_count++] = comment;
}

void rust_read_comments(struct rust *rust) {
    /* The schema has its own copy of the files, without their locations. */
    const Schema__FileSet *set = rust->schema->set;
    for (size_t f = 0; f < set->n_file && f < rust->report->file_count; f++) {
        const Schema__SourceInfo *info = rust->report->files[f]->source_code_info;
        for (size_t i = 0; info != NULL && i < info->n_location; i++)
            add_comment(rust, set->file[f], info->location[i]);
    }
}

/* ---- writing ---- */

/* rustc accepts only UTF-8 without carriage returns. */
static void write_line(struct rust *rust, const char *indent, const uint8_t *line,
                       size_t length_bytes) {
    bool is_utf8 = utf8_is_valid(line, length_bytes);
    rust_print(rust, "%s///%s", indent, length_bytes > 0 && *line != ' ' ? " " : "");
    for (size_t i = 0; i < length_bytes; i++)
        (void)fputc(line[i] < ' ' ? ' ' : line[i] < 0x80 || is_utf8 ? line[i] : '?', rust->out);
    rust_print(rust, "\n");
}

static void write_text(struct rust *rust, const char *indent,
                       const ProtobufCMessageUnknownField *field) {
    const uint8_t *at = content(field).at, *end = field->data + field->len;
    while (at < end) {
        const uint8_t *newline = memchr(at, '\n', (size_t)(end - at));
        write_line(rust, indent, at, (size_t)((newline != NULL ? newline : end) - at));
        at = newline != NULL ? newline + 1 : end;
    }
}

void rust_write_comment(struct rust *rust, const char *indent, const void *declared) {
    for (size_t i = 0; i < rust->comment_count; i++)
        for (int t = 0; t < 2 && rust->comments[i].declared == declared; t++)
            if (rust->comments[i].texts[t] != NULL)
                write_text(rust, indent, rust->comments[i].texts[t]);
}
