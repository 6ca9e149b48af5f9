/* The file as a whole: its encoding, its format, its lines, and messages. JSON lines are read here. */
#include <errno.h>
#include <iconv.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"
#include "ctl/ctl.h"
#include "ctl/import_reader.h"
#include "gateway/transcode/json_read.h"
#include "gateway/transcode/number.h"
#include "gateway/transcode/transcode.h"

#define REPORTED_MAX 20
#define SHOWN_BYTES 60 /* of a value */
#define DOS_END_OF_FILE '\x1a'

uint8_t *import_buffer_reserve(struct import_buffer *buffer, size_t more_bytes) {
    if (!buffer->bytes || more_bytes > buffer->capacity_bytes - buffer->length_bytes) {
        buffer->capacity_bytes = 2 * buffer->length_bytes + more_bytes + 64;
        buffer->bytes = ctl_must(realloc(buffer->bytes, buffer->capacity_bytes));
    }
    return buffer->bytes + buffer->length_bytes;
}

void import_buffer_add(struct import_buffer *buffer, const void *bytes, size_t length_bytes) {
    uint8_t *end = import_buffer_reserve(buffer, length_bytes);
    if (length_bytes > 0)
        memcpy(end, bytes, length_bytes);
    buffer->length_bytes += length_bytes;
}

/* ---- messages ---- */

void import_error(struct import_reader *reader, uint64_t line, const char *format, ...) {
    char text[IMPORT_MESSAGE_BYTES];
    va_list arguments;
    reader->errors++;
    if (reader->reported++ >= REPORTED_MAX)
        return;
    const char *joint = strncmp(format, "column ", 7) == 0 ? "," : ":";
    size_t at = line ? (size_t)snprintf(text, sizeof text, "line %" PRIu64 "%s ", line, joint) : 0;
    va_start(arguments, format);
    vsnprintf(text + at, sizeof text - at, format, arguments);
    va_end(arguments);
    reader->sink->message(reader->sink->user, true, text_clean_string(text));
}

void import_note(const struct import_reader *reader, const char *format, ...) {
    char text[IMPORT_MESSAGE_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    reader->sink->message(reader->sink->user, false, text_clean_string(text));
}

const char *import_quote(const char *text, size_t length_bytes, char buffer[IMPORT_QUOTED_BYTES]) {
    char visible[TEXT_VISIBLE_MAX(SHOWN_BYTES)];
    size_t shown_bytes = length_bytes < SHOWN_BYTES ? length_bytes : SHOWN_BYTES;
    while (shown_bytes > 0 && shown_bytes < length_bytes && (text[shown_bytes] & 0xc0) == 0x80)
        shown_bytes--;
    (void)text_visible(visible, text, shown_bytes);
    snprintf(buffer, IMPORT_QUOTED_BYTES, "\"%s%s\"", visible,
             shown_bytes < length_bytes ? "..." : "");
    return buffer;
}

size_t import_next_line(struct import_reader *reader) {
    const char *start = reader->at, *at = start;
    while (at < reader->end && *at != '\n' && *at != '\r')
        at++;
    reader->at = at + (at < reader->end) + (reader->end - at > 1 && at[0] == '\r' && at[1] == '\n');
    reader->line++;
    return (size_t)(at - start);
}

/* ---- the encoding ---- */

static bool starts_with(const struct import_reader *reader, const char *prefix, size_t bytes) {
    return (size_t)(reader->end - reader->at) >= bytes && memcmp(reader->at, prefix, bytes) == 0;
}

/* Skips a byte order mark, which overrides --encoding. Returns NULL for UTF-8. */
static const char *find_encoding(struct import_reader *reader) {
    static const struct {
        const char *mark, *encoding;
        size_t bytes;
    } MARKS[] = {{"\xef\xbb\xbf", NULL, 3},
                 {"\xff\xfe\0\0", "UTF-32LE", 4},
                 {"\0\0\xfe\xff", "UTF-32BE", 4},
                 {"\xff\xfe", "UTF-16LE", 2},
                 {"\xfe\xff", "UTF-16BE", 2}};
    for (size_t i = 0; i < sizeof MARKS / sizeof *MARKS; i++)
        if (starts_with(reader, MARKS[i].mark, MARKS[i].bytes)) {
            reader->at += MARKS[i].bytes;
            return MARKS[i].encoding;
        }
    const char *at = reader->at;
    if (reader->rules->encoding || reader->end - at < 4)
        return reader->rules->encoding;
    if (at[0] && !at[1] && at[2] && !at[3]) /* two ASCII characters */
        return "UTF-16LE";
    return !at[0] && at[1] && !at[2] && at[3] ? "UTF-16BE" : NULL;
}

/* Replaces the reader's text with its UTF-8 form in `out`. */
static bool convert(struct import_reader *reader, const char *encoding, struct import_buffer *out) {
    iconv_t converter = iconv_open("UTF-8", encoding);
    if ((intptr_t)converter == -1) {
        import_error(reader, 0, "the encoding %.60s is unknown; `iconv --list` shows the names",
                     encoding);
        return false;
    }
    char *from = (char *)(uintptr_t)reader->at;
    size_t left_bytes = (size_t)(reader->end - reader->at);
    bool valid = true;
    for (bool flushed = false; valid && !flushed;) {
        size_t room_bytes = left_bytes + 64;
        char *to = (char *)import_buffer_reserve(out, room_bytes);
        flushed = left_bytes == 0;
        valid =
            iconv(converter, flushed ? NULL : &from, &left_bytes, &to, &room_bytes) != (size_t)-1 ||
            errno == E2BIG;
        out->length_bytes = (size_t)((uint8_t *)to - out->bytes);
    }
    (void)iconv_close(converter);
    reader->at = (const char *)out->bytes;
    reader->end = reader->at + out->length_bytes;
    if (valid)
        return true;
    uint64_t line = 1;
    for (size_t i = 0; i < out->length_bytes; i++)
        line += out->bytes[i] == '\n';
    import_error(reader, line, "the text is not valid %.60s; check --encoding", encoding);
    return false;
}

static bool refuse_binary(struct import_reader *reader) {
    if (starts_with(reader, "PK\3\4", 4) || starts_with(reader, "\xd0\xcf\x11\xe0", 4))
        import_error(reader, 0, "this is a workbook or an archive; save the sheet as CSV");
    else if (starts_with(reader, "\x1f\x8b", 2))
        import_error(reader, 0, "this file is compressed; pipe it through `gunzip`");
    return reader->errors > 0;
}

/* ---- JSON lines ---- */

static size_t skip_blanks(const char *text, size_t length_bytes) {
    size_t i = 0;
    while (i < length_bytes && text[i] != '\0' && strchr(" \t\r\n", text[i]))
        i++;
    return i;
}

/* Returns the member for a field, under either of its names. */
static const json_t *member_of(json_t *object, const ProtobufCFieldDescriptor *field) {
    const char *name;
    json_t *value = json_object_get(object, field->name);
    if (!value && field->reserved2) /* its json_name */
        value = json_object_get(object, field->reserved2);
    if (value)
        return value;
    json_object_foreach(object, name, value) {
        if (import_names_alike(name, strlen(name), field->name))
            return value;
    }
    return NULL;
}

/* Reports what protobuf's JSON mapping would accept, but is probably a mistake. */
static bool check_json_keys(struct import_reader *reader, uint64_t line, json_t *object) {
    const struct schema_table *table = reader->table->schema;
    for (uint32_t i = 0; i < table->key_count; i++) {
        char room[JSON_READ_NUMBER_BYTES], quoted[IMPORT_QUOTED_BYTES];
        const struct schema_field *key = table->key[i];
        const json_t *value = member_of(
            object, protobuf_c_message_descriptor_get_field(reader->table->type, key->number));
        if (!value || json_is_null(value)) {
            import_error(reader, line, "the key field %s is missing", key->name);
            return false;
        }
        const char *number = json_read_number(value, room);
        if ((key->kind == SCHEMA_INT64 || key->kind == SCHEMA_UINT64) && number &&
            !reader->rules->exponents && strpbrk(number, "eE") &&
            number_length(number, number + strlen(number)) == strlen(number)) {
            import_error(reader, line, "column %s: %s " IMPORT_EXPONENT, key->name,
                         import_quote(number, strlen(number), quoted));
            return false;
        }
    }
    return true;
}

/* A member of a oneof stands for the others. */
static bool has_field(const struct import_table *table, json_t *object,
                      const struct schema_field *field) {
    const struct schema_message *message = table->schema->message;
    for (uint32_t i = 0; i < message->field_count; i++) {
        const struct schema_field *other = &message->fields[i];
        if ((other == field || (field->choice != 0 && other->choice == field->choice)) &&
            member_of(object, protobuf_c_message_descriptor_get_field(table->type, other->number)))
            return true;
    }
    return false;
}

/* Reports only the first line that lacks fields. */
static void check_json_fields(struct import_reader *reader, uint64_t line, json_t *object) {
    const struct schema_message *message = reader->table->schema->message;
    char missing[IMPORT_PROBLEM_BYTES] = "";
    for (uint32_t i = 0; i < message->field_count; i++)
        if (!has_field(reader->table, object, &message->fields[i]))
            import_list_append(missing, message->fields[i].name);
    reader->lacks_fields = *missing != '\0';
    if (reader->lacks_fields)
        import_error(reader, line, "these fields are missing: %s. " IMPORT_RESETS, missing);
}

static void read_json_row(struct import_reader *reader, uint64_t line, const char *text,
                          size_t length_bytes) {
    char error[SCHEMA_ERROR_BYTES] = "";
    uint8_t *bytes = NULL;
    size_t encoded_bytes = 0;
    if (length_bytes > IMPORT_RECORD_MAX_BYTES) {
        import_error(reader, line, "the line is longer than %u MiB", IMPORT_RECORD_MAX_BYTES >> 20);
        return;
    }
    json_t *object = json_read(text, length_bytes, error, sizeof error);
    if (!object && !text_is_utf8(text, length_bytes))
        import_error(reader, line, "the text " IMPORT_NOT_UTF8);
    else if (!json_is_object(object))
        import_error(reader, line, "each line must be one JSON object, as `jq -c` writes it%s%s",
                     object ? "" : ": ", object ? "" : error);
    else if (gateway_transcode_value(reader->table->type, object, false, &bytes, &encoded_bytes,
                                     error) ||
             (check_json_keys(reader, line, object) &&
              !import_row_add(reader, line, bytes, encoded_bytes, error)))
        import_error(reader, line, "%s", error);
    else if (reader->rules->needs_all_fields && !reader->lacks_fields)
        check_json_fields(reader, line, object);
    json_decref(object);
    free(bytes);
}

static void read_json_lines(struct import_reader *reader) {
    while (reader->at < reader->end) {
        const uint64_t line = reader->line;
        const char *text = reader->at;
        size_t length_bytes = import_next_line(reader);
        if (skip_blanks(text, length_bytes) < length_bytes)
            read_json_row(reader, line, text, length_bytes);
    }
}

/* ---- the file ---- */

static void read_text(struct import_reader *reader) {
    if (reader->end > reader->at && reader->end[-1] == DOS_END_OF_FILE)
        reader->end--;
    reader->text = reader->at;
    const char *first = reader->at + skip_blanks(reader->at, (size_t)(reader->end - reader->at));
    if (first == reader->end) {
        import_error(reader, 0, "the file is empty");
        return;
    }
    const char *second = first + 1 + skip_blanks(first + 1, (size_t)(reader->end - first - 1));
    const enum import_format format = reader->rules->format;
    if (format != IMPORT_FORMAT_CSV && *first == '[' && second < reader->end && *second == '{')
        import_error(reader, 0, "this is a JSON array; turn it into JSON lines with `jq -c '.[]'`");
    else if (format == IMPORT_FORMAT_JSONL || (format == IMPORT_FORMAT_DETECT && *first == '{'))
        read_json_lines(reader);
    else
        import_csv_read(reader);
}

uint64_t import_file_read(const struct import_table *table, const struct import_rules *rules,
                          const char *bytes, size_t length_bytes, const struct import_sink *sink) {
    struct import_buffer converted = {0};
    struct import_reader reader = {.table = table,
                                   .rules = rules,
                                   .sink = sink,
                                   .at = bytes,
                                   .end = bytes + length_bytes,
                                   .line = 1,
                                   .fields = ctl_must(malloc(table->schema->message->bytes))};
    randombytes_buf(reader.hash_key, sizeof reader.hash_key);
    const char *encoding = find_encoding(&reader);
    if (!refuse_binary(&reader) && (!encoding || convert(&reader, encoding, &converted)))
        read_text(&reader);
    const uint64_t shown = reader.reported < REPORTED_MAX ? reader.reported : REPORTED_MAX;
    if (reader.errors > shown)
        import_note(&reader, "errors that are not shown: %" PRIu64, reader.errors - shown);
    free(converted.bytes);
    free(reader.fields);
    free(reader.encoded.bytes);
    free(reader.keys);
    return reader.errors;
}
