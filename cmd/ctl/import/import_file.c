/* The file as a whole: its encoding, its format, its lines, and messages. */
#include <errno.h>
#include <iconv.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"
#include "ctl/ctl.h"
#include "ctl/import/import_reader.h"

#define REPORTED_MAX 20
#define SHOWN_BYTES 60 /* of a value */
#define DOS_END_OF_FILE '\x1a'

/* ---- messages ---- */

void import_error(struct import_reader *reader, uint64_t line, const char *format, ...) {
    char text[IMPORT_MESSAGE_BYTES];
    va_list arguments;
    reader->errors++;
    reader->error_line = line;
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

size_t import_blank_bytes(const char *text, size_t length_bytes) {
    size_t i = 0;
    while (i < length_bytes && text[i] != '\0' && strchr(" \t\r\n", text[i]))
        i++;
    return i;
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
static bool convert(struct import_reader *reader, const char *encoding, struct buffer *out) {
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
        char *to = buffer_reserve(out, room_bytes);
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
    else if (starts_with(reader, "PGCOPY\n\xff", 8) || starts_with(reader, "PGDMP\1", 6))
        import_error(reader, 0,
                     "this is one of PostgreSQL's binary formats; use COPY with FORMAT csv");
    return reader->errors > 0;
}

/* ---- the file ---- */

/* Finds the format. Returns false after reporting that the file has no rows in any format. */
static bool detect_json(struct import_reader *reader, bool *ret_is_json) {
    const enum import_format format = reader->rules->format;
    if (reader->end > reader->at && reader->end[-1] == DOS_END_OF_FILE)
        reader->end--;
    reader->text = reader->at;
    *ret_is_json = false;
    if (reader->rules->columns && format != IMPORT_FORMAT_JSONL)
        return true; /* without a header, an empty file has no rows */
    const char *first =
        reader->at + import_blank_bytes(reader->at, (size_t)(reader->end - reader->at));
    if (first == reader->end) {
        import_error(reader, 0, "the file is empty");
        return false;
    }
    const char *second =
        first + 1 + import_blank_bytes(first + 1, (size_t)(reader->end - first - 1));
    if ((format == IMPORT_FORMAT_DETECT || format == IMPORT_FORMAT_JSONL) && *first == '[' &&
        second < reader->end && *second == '{') {
        import_error(reader, 0, "this is a JSON array; turn it into JSON lines with `jq -c '.[]'`");
        return false;
    }
    *ret_is_json =
        format == IMPORT_FORMAT_JSONL || (format == IMPORT_FORMAT_DETECT && *first == '{');
    return true;
}

static void read_text(struct import_reader *reader) {
    bool is_json;
    if (!detect_json(reader, &is_json))
        return;
    if (reader->rules->query)
        import_query_read(reader, is_json);
    else if (is_json)
        import_json_read(reader);
    else
        import_csv_read(reader);
    import_json_check_bytes(reader);

    const uint64_t shown = reader->reported < REPORTED_MAX ? reader->reported : REPORTED_MAX;
    if (reader->errors > shown)
        import_note(reader, "errors that are not shown: %" PRIu64, reader->errors - shown);
    if (reader->errors > 0 && !reader->rules->query && reader->sink->advice)
        import_advice_give(reader, is_json);
}

uint64_t import_file_read(const struct import_table *table, const struct import_rules *rules,
                          const char *bytes, size_t length_bytes, const struct import_sink *sink) {
    struct buffer converted = {0};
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
    free(converted.bytes);
    free(reader.fields);
    free(reader.encoded.bytes);
    free(reader.tallies.bytes);
    free(reader.keys);
    return reader.errors;
}
