/* Finds the header of a CSV file and its delimiter: among the first lines, the combination that names
 * the most fields of the table. A query may rename every column, so other words then count too. */
#include <csv.h>
#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/text.h"
#include "ctl/ctl.h"
#include "ctl/import/import_reader.h"

#define SEARCHED_LINES 50
#define HEADER_MAX_BYTES 65536
#define DELIMITERS ",;\t|"

/* ---- names ---- */

/* Returns the next byte that counts in a name, in lowercase, or 0. */
static int next_letter(const char **at, const char *end) {
    while (*at < end) {
        const unsigned char c = (unsigned char)*(*at)++;
        if (c == 0xc2 && *at < end && **at == '\xa0') /* a no-break space */
            ++*at;
        else if (c == 0xef && end - *at >= 2 && !memcmp(*at, "\xbb\xbf", 2)) /* a byte order mark */
            *at += 2;
        else if (c >= 'A' && c <= 'Z')
            return c - 'A' + 'a';
        else if ((c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c >= 0x80)
            return c;
    }
    return 0;
}

bool import_names_alike(const char *a, size_t a_bytes, const char *b) {
    const char *a_end = a + a_bytes, *b_end = b + strlen(b);
    for (;;) {
        const int letter = next_letter(&a, a_end);
        if (letter != next_letter(&b, b_end))
            return false;
        if (letter == 0)
            return true;
    }
}

static bool is_word_byte(char c) {
    return isalnum((unsigned char)c) || (c & 0x80) != 0;
}

/* Returns the next byte in lowercase, or -1. A separator is dropped, except between digits. */
static int next_in_word(const char *text, size_t length_bytes, size_t *at) {
    if (*at == length_bytes)
        return -1;
    const char *c = text + (*at)++;
    const bool separates = (*c == ' ' || *c == '-' || *c == '_') && c > text &&
                           *at < length_bytes && is_word_byte(c[-1]) && is_word_byte(c[1]);
    if (separates && isdigit((unsigned char)c[-1]) && isdigit((unsigned char)c[1]))
        return '_';
    *at += separates;
    return tolower((unsigned char)c[separates]);
}

bool import_words_alike(const char *a, size_t a_bytes, const char *b) {
    const size_t b_bytes = strlen(b);
    for (size_t a_at = 0, b_at = 0; a_at < a_bytes || b_at < b_bytes;)
        if (next_in_word(a, a_bytes, &a_at) != next_in_word(b, b_bytes, &b_at))
            return false;
    return true;
}

const ProtobufCFieldDescriptor *import_find_field(const ProtobufCMessageDescriptor *type,
                                                  const char *name, size_t name_bytes) {
    const ProtobufCFieldDescriptor *found = NULL;
    unsigned count = 0;
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if (strlen(field->name) == name_bytes && memcmp(field->name, name, name_bytes) == 0)
            return field;
        if (import_names_alike(name, name_bytes, field->name) ||
            (field->reserved2 && import_names_alike(name, name_bytes, field->reserved2))) {
            found = field;
            count++;
        }
    }
    return count == 1 ? found : NULL;
}

bool import_list_next(const char **list, char ret_item[IMPORT_QUOTED_BYTES]) {
    if (*list)
        *list += strspn(*list, ", ");
    if (!*list || !**list)
        return false;
    const size_t length = strcspn(*list, ",");
    snprintf(ret_item, IMPORT_QUOTED_BYTES, "%.*s", (int)length, *list);
    *list += length;
    return true;
}

/* "price %" does not name the column "price", but "total" names "Total ($)". */
bool import_item_names(const ProtobufCMessageDescriptor *type, const char *item, const char *name,
                       size_t name_bytes) {
    if (name_bytes == 0)
        return false;
    const ProtobufCFieldDescriptor *field = import_find_field(type, name, name_bytes);
    if (!field)
        return import_names_alike(name, name_bytes, item);
    return field == import_find_field(type, item, strlen(item)) &&
           (import_words_alike(name, name_bytes, item) ||
            import_words_alike(item, strlen(item), field->name) ||
            (field->reserved2 && !strcmp(item, field->reserved2)));
}

void import_list_append(char list[IMPORT_PROBLEM_BYTES], const char *name) {
    const size_t at = strlen(list), room_bytes = IMPORT_PROBLEM_BYTES - at;
    if ((size_t)snprintf(list + at, room_bytes, "%s%s", at ? ", " : "", name) >= room_bytes)
        memcpy(list + IMPORT_PROBLEM_BYTES - 4, "...", 4);
}

static const char *field_names(const struct import_table *table, char list[IMPORT_PROBLEM_BYTES]) {
    *list = '\0';
    for (uint32_t i = 0; i < table->schema->message->field_count; i++)
        import_list_append(list, table->schema->message->fields[i].name);
    return list;
}

/* ---- one line ---- */

struct candidate {
    struct import_reader *reader;
    const char *text;
    size_t length_bytes;
    uint64_t line;
    char delimiter;
    size_t score, fields, words, numbers; /* the last three count cells */
    struct import_header *header;
    bool *used; /* for each item of --ignore-columns */
};

static void split(struct candidate *candidate, void (*on_cell)(void *, size_t, void *)) {
    struct csv_parser parser;
    (void)csv_init(&parser, 0);
    csv_set_delim(&parser, (unsigned char)candidate->delimiter);
    (void)csv_parse(&parser, candidate->text, candidate->length_bytes, on_cell, NULL, candidate);
    (void)csv_fini(&parser, on_cell, NULL, candidate);
    csv_free(&parser);
}

/* "sku;name" is not a name if the delimiter is a comma, although "sku_name" may be one. */
static void score_cell(void *bytes, size_t length_bytes, void *user) {
    struct candidate *candidate = user;
    for (const char *delimiter = DELIMITERS; length_bytes > 0 && *delimiter; delimiter++)
        if (memchr(bytes, *delimiter, length_bytes))
            return;
    if (length_bytes == 0)
        return;
    bool has_letter = false, has_digit = false;
    for (const unsigned char *at = bytes; at < (unsigned char *)bytes + length_bytes; at++) {
        has_letter |= isalpha(*at) || *at >= 0x80;
        has_digit |= isdigit(*at) != 0;
    }
    if (import_find_field(candidate->reader->table->type, bytes, length_bytes))
        candidate->fields++;
    else if (has_letter)
        candidate->words++;
    else if (has_digit)
        candidate->numbers++;
}

static size_t score_line(struct candidate *line) {
    const struct import_rules *rules = line->reader->rules;
    line->fields = line->words = line->numbers = 0;
    split(line, score_cell);
    if (!rules->query)
        return line->fields;
    if (rules->header_line != 0)
        return 3 * line->fields + line->words + line->numbers;
    /* A row may hold a field's name by chance, as in "1,2026-03-04,card". */
    const bool looks_like_row = line->numbers > 0 && line->numbers >= line->fields;
    return looks_like_row ? 0 : 3 * line->fields + line->words;
}

static void bind_column(const struct schema_table *table, struct import_column *column) {
    for (uint32_t i = 0; i < table->message->field_count; i++)
        if (table->message->fields[i].number == column->type->id)
            column->field = &table->message->fields[i];
    for (uint32_t i = 0; i < table->key_count; i++)
        column->is_key |= table->key[i]->number == column->type->id;
}

static const struct import_column *column_of(const struct import_header *header, uint32_t number) {
    for (size_t i = 0; i < header->column_count; i++)
        if (header->columns[i].field && header->columns[i].field->number == number)
            return &header->columns[i];
    return NULL;
}

static bool is_ignored(const struct candidate *candidate, const char *name, size_t name_bytes,
                       size_t number) {
    char item[IMPORT_QUOTED_BYTES], digits[24];
    const struct import_reader *reader = candidate->reader;
    bool ignored = false, *used = candidate->used;
    snprintf(digits, sizeof digits, "%zu", number);
    for (const char *list = reader->rules->ignore; import_list_next(&list, item); used++)
        if (!strcmp(item, digits) || import_item_names(reader->table->type, item, name, name_bytes))
            ignored = *used = true;
    return ignored;
}

static bool is_sql_name_free(const struct import_header *header, const char *name) {
    for (size_t i = 0; i < header->column_count; i++)
        if (strcasecmp(header->columns[i].sql_name, name) == 0)
            return false;
    return strcasecmp(name, "rowid") != 0;
}

void import_header_add_name(struct import_header *header, const char *name, size_t name_bytes) {
    char visible[TEXT_VISIBLE_MAX(IMPORT_QUOTED_BYTES)];
    struct import_column *column = &header->columns[header->column_count];
    (void)import_quote(name, name_bytes, column->name);
    column->is_unnamed = name_bytes == 0;
    /* A name must be safe to print in a query, and must not be taken. */
    const bool is_printable = name_bytes > 0 && name_bytes < IMPORT_QUOTED_BYTES &&
                              text_visible(visible, name, name_bytes) == name_bytes &&
                              memcmp(visible, name, name_bytes) == 0;
    if (is_printable)
        memcpy(column->sql_name, visible, name_bytes + 1);
    for (size_t number = header->column_count + 1;
         !*column->sql_name || !is_sql_name_free(header, column->sql_name); number++)
        snprintf(column->sql_name, sizeof column->sql_name, "column%zu", number);
    header->column_count++;
}

void import_header_add_result(struct import_reader *reader, struct import_header *header,
                              const char *name, bool is_field) {
    char list[IMPORT_PROBLEM_BYTES], quoted[IMPORT_QUOTED_BYTES];
    struct import_column *column = &header->columns[header->column_count];
    snprintf(column->name, sizeof column->name, "%.230s in the result",
             import_quote(name, strlen(name), quoted));
    column->type = is_field ? import_find_field(reader->table->type, name, strlen(name)) : NULL;
    if (is_field && !column->type)
        import_error(reader, 0,
                     "--query: the result column %s is not a field; name it with AS, or leave it "
                     "out. The fields are %s",
                     quoted, field_names(reader->table, list));
    else if (is_field && column_of(header, column->type->id))
        import_error(reader, 0, "--query: two result columns are the field %s; leave one out",
                     column->type->name);
    else if (is_field)
        bind_column(reader->table->schema, column);
    header->column_count++;
}

size_t import_header_width(const struct import_header *header) {
    size_t width = header->column_count;
    while (width > 1 && header->columns[width - 1].is_unnamed &&
           !header->columns[width - 1].ignored)
        width--;
    return width;
}

static void add_column(void *bytes, size_t length_bytes, void *user) {
    char list[IMPORT_PROBLEM_BYTES];
    const struct candidate *candidate = user;
    struct import_reader *reader = candidate->reader;
    struct import_header *header = candidate->header;
    const size_t number = header->column_count + 1;
    struct import_column *column = &header->columns[header->column_count];
    column->ignored = is_ignored(candidate, bytes, length_bytes, number);
    if (reader->rules->query) {
        import_header_add_name(header, length_bytes ? bytes : "", length_bytes);
        return;
    }
    (void)import_quote(length_bytes ? bytes : "", length_bytes, column->name);
    column->is_unnamed = length_bytes == 0;
    if (length_bytes > 0 && !column->ignored) {
        column->type = import_find_field(reader->table->type, bytes, length_bytes);
        const struct import_column *other =
            column->type ? column_of(header, column->type->id) : NULL;
        if (!column->type)
            import_error(reader, candidate->line,
                         "column %zu (%s): the table has no such field; rename the column, or pass "
                         "--ignore-columns %zu. The fields are %s",
                         number, column->name, number, field_names(reader->table, list));
        else if (other)
            import_error(reader, candidate->line,
                         "column %zu (%s): column %zu has the same field; delete one, or pass "
                         "--ignore-columns %zu",
                         number, column->name, (size_t)(other - header->columns) + 1, number);
        else
            bind_column(reader->table->schema, column);
        if (column->field && strpbrk(column->name, "+%$#<>"))
            import_note(reader, "column %zu (%s) is imported as the field %s", number, column->name,
                        column->field->name);
    }
    header->column_count++;
}

/* ---- the header ---- */

/* The delimiters to try. The first is that of a file with one column, or without a header. */
static const char *delimiters_of(enum import_format format) {
    return import_has_no_quotes(format) ? "\t,;|" : DELIMITERS;
}

/* Leaves the reader behind the best candidate. Its score is 0 if there is none. */
static struct candidate find_header(struct import_reader *reader, uint64_t *ret_titles) {
    const char given[2] = {reader->rules->delimiter, '\0'};
    struct candidate best = {.text = reader->at, .line = reader->line};
    const uint64_t searched = import_is_postgres(reader->rules) ? 1 : SEARCHED_LINES;
    for (uint64_t seen = 0; seen < searched && reader->at < reader->end;) {
        struct candidate line = {.reader = reader, .text = reader->at, .line = reader->line};
        line.length_bytes = import_next_line(reader);
        if (import_names_alike(line.text, line.length_bytes, "") ||
            (reader->rules->header_line != 0 && line.line != reader->rules->header_line))
            continue;
        for (const char *delimiter = *given ? given : delimiters_of(reader->rules->format);
             *delimiter && line.length_bytes <= HEADER_MAX_BYTES; delimiter++) {
            line.delimiter = *delimiter;
            line.score = score_line(&line);
            if (line.score > best.score) {
                best = line;
                *ret_titles = seen;
            }
        }
        seen++;
    }
    reader->at = best.text;
    reader->line = best.line;
    (void)import_next_line(reader);
    return best;
}

/* A title is one cell of text, a sentence with commas, or a label such as "Date:" and its value. */
static bool could_be_data(const char *text, size_t length_bytes, const struct import_header *header,
                          char delimiter) {
    size_t cells = 0, digits = 0, letters = 0;
    bool in_quotes = false, starts_cell = true;
    for (size_t i = 0; i < length_bytes; i++) {
        const char c = text[i];
        const bool is_prose =
            c != '\t' && !header->padded && i + 1 < length_bytes && text[i + 1] == ' ';
        const bool ends_label = cells == 1 && i > 0 && text[i - 1] == ':';
        if (c == '"') {
            in_quotes = !in_quotes;
        } else if (c == delimiter && !in_quotes) {
            starts_cell |= !((is_prose || ends_label) && letters > 0);
        } else if (c != ' ') {
            cells += starts_cell;
            starts_cell = false;
            digits += c >= '0' && c <= '9';
            letters += ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || (c & 0x80) != 0;
        }
    }
    return cells > 1 || (digits > 0 && letters == 0);
}

/* Reports the first line between `start` and the header that may be a row, such as one of another sheet. */
static void check_titles(struct import_reader *reader, const char *start, uint64_t start_line,
                         const struct candidate *found) {
    const struct import_header *header = found->header;
    const bool any_text_is_a_row =
        header->column_count == 1 &&
        (reader->rules->query ||
         (header->columns[0].field && import_field_is_text(header->columns[0].type)));
    struct import_reader above = {.at = start, .end = found->text, .line = start_line};
    while (above.at < above.end) {
        char quoted[IMPORT_QUOTED_BYTES];
        const char *text = above.at;
        const size_t length_bytes = import_next_line(&above);
        if (import_names_alike(text, length_bytes, "") ||
            (length_bytes == 5 && memcmp(text, "sep=", 4) == 0))
            continue;
        bool is_data =
            any_text_is_a_row || could_be_data(text, length_bytes, header, header->delimiter);
        for (const char *delimiter = DELIMITERS; *delimiter && !is_data; delimiter++)
            is_data = !memchr(text, header->delimiter, length_bytes) &&
                      could_be_data(text, length_bytes, header, *delimiter);
        if (is_data) {
            import_error(reader, above.line - 1,
                         "%s could be data, but the header seems to be on line %" PRIu64
                         "; correct the file, or pass --header-line %" PRIu64
                         " to skip all lines above that one",
                         import_quote(text, length_bytes, quoted), found->line, found->line);
            return;
        }
    }
}

void import_header_check_fields(struct import_reader *reader, const struct import_header *header,
                                uint64_t line) {
    const struct schema_table *table = reader->table->schema;
    char missing[IMPORT_PROBLEM_BYTES] = "";
    for (uint32_t i = 0; i < table->key_count; i++)
        if (!column_of(header, table->key[i]->number))
            import_error(reader, line, "the %s has no column for the key field %s",
                         reader->rules->query ? "query's result" : "header", table->key[i]->name);
    for (uint32_t i = 0; i < table->message->field_count; i++)
        if (!column_of(header, table->message->fields[i].number))
            import_list_append(missing, table->message->fields[i].name);
    if (*missing && reader->errors == 0 && reader->rules->needs_all_fields)
        import_error(reader, line, "these fields have no column: %s. " IMPORT_RESETS, missing);
    else if (*missing && reader->errors == 0)
        import_note(reader, "these fields have no column, and get their defaults: %s", missing);
}

static bool is_absent_field(const struct candidate *found, const char *name) {
    const ProtobufCFieldDescriptor *field =
        import_find_field(found->reader->table->type, name, strlen(name));
    return field && !column_of(found->header, field->id);
}

static void bind_columns(struct candidate *found, struct import_header *header) {
    char item[IMPORT_QUOTED_BYTES];
    bool used[CTL_LIST_BYTES] = {false};
    struct import_reader *reader = found->reader;
    size_t cells = 1;
    for (size_t i = 0; i < found->length_bytes; i++)
        cells += found->text[i] == found->delimiter;
    header->columns = ctl_must(calloc(cells, sizeof *header->columns));
    found->header = header;
    found->used = used;
    split(found, add_column);
    found->used = NULL;
    /* A misspelled item would let in the column that it was meant to keep out. */
    const char *list = reader->rules->ignore;
    for (size_t i = 0; import_list_next(&list, item); i++)
        if (!used[i] && !is_absent_field(found, item))
            import_error(reader, found->line, "there is no column \"%s\"; correct --ignore-columns",
                         item);
}

static bool read_columns_flag(struct import_reader *reader, struct import_header *ret_header) {
    const struct import_rules *rules = reader->rules;
    struct candidate names = {.reader = reader,
                              .text = rules->columns,
                              .length_bytes = strcspn(rules->columns, "\r\n"),
                              .delimiter = ','};
    *ret_header = (struct import_header){
        .delimiter = *(rules->delimiter ? &rules->delimiter : delimiters_of(rules->format))};
    bind_columns(&names, ret_header);
    if (!rules->query)
        import_header_check_fields(reader, ret_header, 0);
    return reader->errors == 0;
}

bool import_header_read(struct import_reader *reader, struct import_header *ret_header) {
    if (reader->rules->columns)
        return read_columns_flag(reader, ret_header);
    char list[IMPORT_PROBLEM_BYTES];
    uint64_t titles = 0;
    const char *start = reader->at;
    const uint64_t start_line = reader->line;
    struct candidate found = find_header(reader, &titles);
    *ret_header = (struct import_header){.line = found.score > 0 ? found.line : 0,
                                         .delimiter = found.delimiter};
    if (found.score == 0 && reader->rules->header_line != 0) {
        import_error(reader, reader->rules->header_line,
                     "this is not a header; check --header-line. The fields are %s",
                     field_names(reader->table, list));
        return false;
    }
    if (found.score == 0) {
        import_error(reader, 0,
                     "none of the first lines is a header that names a field; name the columns "
                     "with --columns, or "
                     "check --delimiter and --encoding. The fields are %s",
                     field_names(reader->table, list));
        return false;
    }
    size_t cells = 1, padded = 0;
    for (size_t i = 0; i < found.length_bytes; i++) {
        cells += found.text[i] == found.delimiter;
        padded += found.text[i] == found.delimiter && i + 1 < found.length_bytes &&
                  found.text[i + 1] == ' ';
    }
    ret_header->padded = padded > 0 && padded == cells - 1;
    ret_header->quoted = !import_is_exact(reader->rules) && found.text[0] == '"';
    ret_header->crlf = reader->at - found.text == (ptrdiff_t)found.length_bytes + 2;
    bind_columns(&found, ret_header);
    if (titles > 0)
        check_titles(reader, start, start_line, &found);
    if (!reader->rules->query)
        import_header_check_fields(reader, ret_header, found.line);
    if (titles > 0 && reader->errors == 0)
        import_note(reader, "the header is on line %" PRIu64 "; the text above it is skipped",
                    found.line);
    return reader->errors == 0;
}
