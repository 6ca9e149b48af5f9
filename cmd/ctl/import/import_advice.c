/* After a refusal, looks for queries that would import the file. It pairs columns with fields, finds the
 * readings of each pair, and shows only the combinations that it has run without an error. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "ctl/ctl.h"
#include "ctl/import/import_readings.h"

#define QUERIES_SHOWN_MAX 4
#define QUERIES_TRIED_MAX 16
#define READINGS_SHOWN_MAX 12 /* besides those in the queries */

/* A field of the table. */
struct slot {
    const ProtobufCFieldDescriptor *field;
    enum import_kind kind;
    bool is_key;
    const struct import_column *namesake; /* NULL: no column has its name */
    struct buffer readings;
    const struct import_reading *net; /* the first reading, if it joins debits and credits */
    struct import_reading *chosen;    /* NULL: the field gets its default */
};

struct advice {
    struct import_trials trials;
    struct slot *slots;
    size_t slot_count;
    struct slot **order;           /* in which the slots choose their columns */
    bool *is_taken;                /* for each column */
    enum import_scope scope;       /* of the queries */
    uint64_t header_line;          /* that they need as a flag, or 0 */
    uint32_t tried, failed, shown; /* queries */
    struct buffer text;
};

static size_t reading_count(const struct slot *slot) {
    return slot->readings.length_bytes / sizeof(struct import_reading);
}

static struct import_reading *reading_at(const struct slot *slot, size_t position) {
    return (struct import_reading *)(void *)slot->readings.bytes + position;
}

static bool *taken(const struct advice *advice, const struct import_column *column) {
    return &advice->is_taken[column - advice->trials.source.header.columns];
}

static void set_taken(const struct advice *advice, const struct import_reading *reading,
                      bool is_taken) {
    if (reading->column)
        *taken(advice, reading->column) = is_taken;
    if (reading->partner)
        *taken(advice, reading->partner) = is_taken;
}

static bool is_number(const struct slot *slot) {
    return !slot->is_key && (slot->kind == IMPORT_KIND_INTEGER || slot->kind == IMPORT_KIND_REAL);
}

static const char *line_name(const struct advice *advice) {
    return import_source_find(&advice->trials.source, "line") ? "rowid" : "line";
}

/* ---- the line, and columns that have the name of a field ---- */

static void add_namesake(struct slot *slot) {
    char name[IMPORT_SQL_NAME_BYTES];
    struct import_reading reading = {.column = slot->namesake};
    snprintf(reading.expression, sizeof reading.expression, "%s",
             import_sql_name(slot->namesake->sql_name, name));
    buffer_add(&slot->readings, &reading, sizeof reading);
    slot->chosen = reading_at(slot, 0);
}

static void add_line(const struct advice *advice, struct slot *slot) {
    struct import_reading reading = {0};
    if (slot->kind != IMPORT_KIND_INTEGER && slot->kind != IMPORT_KIND_STRING)
        return;
    const char *line = line_name(advice);
    snprintf(reading.expression, sizeof reading.expression, "%s", line);
    snprintf(reading.assumption, sizeof reading.assumption,
             "the number of the line, so each line is a new row. Another file for this table needs "
             "other "
             "numbers, such as %s + 1000000",
             line);
    buffer_add(&slot->readings, &reading, sizeof reading);
}

static void write_query(const struct advice *advice, struct buffer *sql) {
    const char *joint = "SELECT ";
    for (const struct slot *slot = advice->slots; slot < advice->slots + advice->slot_count;
         slot++) {
        char field[IMPORT_SQL_NAME_BYTES];
        if (!slot->chosen)
            continue;
        buffer_printf(sql, "%s%s", joint, slot->chosen->expression);
        if (strcmp(slot->chosen->expression, import_sql_name(slot->field->name, field)) != 0)
            buffer_printf(sql, " AS %s", field);
        joint = ", ";
    }
    buffer_add_text(sql, " FROM file");
}

/* One pass finds the columns that need a conversion. Returns false if one of them has none. */
static bool read_namesakes(struct advice *advice) {
    struct buffer sql = {0};
    bool *is_refused = ctl_must(calloc(advice->slot_count, sizeof *is_refused)), is_complete = true;
    for (size_t i = 0; i < advice->slot_count; i++)
        if (advice->slots[i].namesake) {
            add_namesake(&advice->slots[i]);
            *taken(advice, advice->slots[i].namesake) = true;
        }
    write_query(advice, &sql);
    (void)import_trials_run(&advice->trials, buffer_text(&sql), IMPORT_SCOPE_ALL, true, is_refused);

    const bool *next = is_refused;
    for (struct slot *slot = advice->slots; slot < advice->slots + advice->slot_count; slot++) {
        if (slot->namesake && *next && is_complete) {
            slot->readings.length_bytes = 0;
            import_readings_find(&advice->trials, slot->namesake, slot->field, false,
                                 &slot->readings);
            /* The file's own ids may not be numbers at all, such as "ch_3Nx". */
            if (reading_count(slot) == 0 && slot->is_key && slot->kind == IMPORT_KIND_INTEGER &&
                !import_readings_has_integer(&advice->trials, slot->namesake))
                add_line(advice, slot);
            is_complete = reading_count(slot) > 0;
        }
        next += slot->namesake ? 1 : 0;
        slot->chosen = NULL;
    }
    free(is_refused);
    buffer_free(&sql);
    return is_complete;
}

/* ---- the other columns ---- */

/* Adds the readings of the free columns whose names are similar to the field's, or else of the others.
 * Marks in `ret_fits` the columns that have one. */
static void pair(struct advice *advice, struct slot *slot, bool is_similar, bool *ret_fits) {
    const struct import_source *source = &advice->trials.source;
    for (size_t i = 0; i < source->header.column_count; i++) {
        const struct import_column *column = &source->header.columns[i];
        const size_t before_bytes = slot->readings.length_bytes;
        if (advice->is_taken[i] || column->ignored ||
            import_names_share_word(column->sql_name, slot->field->name) != is_similar)
            continue;
        import_readings_find(&advice->trials, column, slot->field, true, &slot->readings);
        ret_fits[i] |= slot->readings.length_bytes > before_bytes;
    }
}

/* The types that few columns fit choose first. A key can also take the line, so it chooses last. */
static int turn_of(const struct slot *slot) {
    if (slot->is_key && !slot->namesake && slot->kind != IMPORT_KIND_TIMESTAMP)
        return 3;
    if (slot->kind == IMPORT_KIND_TIMESTAMP)
        return 0;
    return slot->kind == IMPORT_KIND_STRING ? 2 : 1;
}

static void read_others(struct advice *advice) {
    const size_t column_count = advice->trials.source.header.column_count;
    bool *fits = ctl_must(calloc(column_count + 1, sizeof *fits));
    for (size_t i = 0; i < advice->slot_count; i++)
        if (!advice->slots[i].namesake)
            pair(advice, &advice->slots[i], true, fits);

    size_t count = 0;
    for (int turn = 0; turn <= 3; turn++) {
        /* A column that fits a stricter type is not offered to a looser one. Any text may be the key. */
        for (size_t i = 0; i < column_count && turn < 3; i++)
            advice->is_taken[i] |= fits[i];
        for (struct slot *slot = advice->slots; slot < advice->slots + advice->slot_count; slot++) {
            if (turn_of(slot) != turn)
                continue;
            advice->order[count++] = slot;
            if (reading_count(slot) > 0 || slot->kind == IMPORT_KIND_OTHER ||
                slot->kind == IMPORT_KIND_BOOL)
                continue;
            if (slot->is_key)
                add_line(advice, slot);
            pair(advice, slot, false, fits);
        }
    }
    for (struct slot *slot = advice->slots; slot < advice->slots + advice->slot_count; slot++)
        if (is_number(slot) &&
            import_readings_add_net(&advice->trials, slot->field, &slot->readings))
            slot->net = reading_at(slot, 0);
    memset(advice->is_taken, 0, column_count * sizeof *advice->is_taken);
    free(fits);
}

/* ---- queries ---- */

/* Double quotes keep SQL's strings readable, but can't protect a "!" in an interactive shell. */
static void add_shell_word(struct buffer *out, const char *text) {
    const bool is_double = !strchr(text, '!');
    buffer_add_text(out, is_double ? "\"" : "'");
    for (; *text; text++) {
        if (is_double && strchr("\"$`\\", *text))
            buffer_add_text(out, "\\");
        if (!is_double && *text == '\'')
            buffer_add_text(out, "'\\'");
        buffer_add(out, text, 1);
    }
    buffer_add_text(out, is_double ? "\"" : "'");
}

static void add_assumption(struct buffer *out, const struct slot *slot,
                           const struct import_reading *reading) {
    const bool is_renamed =
        reading->column && reading->column != slot->namesake && !reading->partner;
    if (!is_renamed && !*reading->assumption)
        return;
    buffer_printf(out, "    %s: ", slot->field->name);
    if (is_renamed)
        buffer_printf(out, "the column %s%s", reading->column->name,
                      *reading->assumption ? ", where " : "");
    const bool keeps_unit = is_number(slot) && !*reading->assumption;
    buffer_printf(out, "%s\n", keeps_unit ? ", in the same unit" : reading->assumption);
}

/* A line without a time or an amount is often a total or a balance. */
static void add_gaps(struct advice *advice, const struct slot *slot) {
    struct import_reading *reading = slot->chosen;
    char name[IMPORT_SQL_NAME_BYTES], partner[IMPORT_SQL_NAME_BYTES];
    if (!reading->column || !(is_number(slot) || slot->kind == IMPORT_KIND_TIMESTAMP))
        return;
    if (!reading->is_shown)
        reading->gaps = import_trials_count(
            &advice->trials, "trim(coalesce(%s, '') || coalesce(%s, '')) = ''",
            import_sql_name(reading->column->sql_name, name),
            reading->partner ? import_sql_name(reading->partner->sql_name, partner) : "''");
    if (reading->gaps.count == 0)
        return;
    buffer_printf(&advice->text, "    %s: line %" PRIu64, slot->field->name, reading->gaps.first);
    if (reading->gaps.count > 1)
        buffer_printf(&advice->text, " and %" PRIu64 " more have no value, and are",
                      reading->gaps.count - 1);
    else
        buffer_add_text(&advice->text, " has no value, and is");
    buffer_add_text(&advice->text, " imported with the field's default\n");
}

static void show_query(struct advice *advice, const char *sql) {
    const struct import_header *header = &advice->trials.source.header;
    struct buffer *out = &advice->text;
    const uint64_t header_line = advice->header_line;
    char dropped[IMPORT_PROBLEM_BYTES] = "", unset[IMPORT_PROBLEM_BYTES] = "";
    buffer_add_text(out, "\n  ");
    if (header_line > 0)
        buffer_printf(out, "--header-line %" PRIu64 " ", header_line);
    buffer_add_text(out, "--query ");
    add_shell_word(out, sql);
    buffer_add_text(out, "\n");

    bool has_namesake = false;
    for (const struct slot *slot = advice->slots; slot < advice->slots + advice->slot_count;
         slot++) {
        has_namesake |= slot->namesake != NULL;
        if (slot->chosen) {
            add_assumption(out, slot, slot->chosen);
            add_gaps(advice, slot);
            slot->chosen->is_shown = true;
        } else {
            import_list_append(unset, slot->field->name);
        }
    }
    if (header->line > 0 && (header_line > 0 || !has_namesake))
        buffer_printf(out, "    line %" PRIu64 " is the header, and the rows follow it\n",
                      header->line);
    for (size_t i = 0; i < header->column_count; i++)
        if (!advice->is_taken[i])
            import_list_append(dropped, header->columns[i].name);
    if (*dropped)
        buffer_printf(out, "    not imported: %s\n", dropped);
    if (*unset)
        buffer_printf(out, "    fields that get their defaults: %s\n", unset);
    buffer_printf(out,
                  "    a total or a balance becomes a row too; to skip the last line, add WHERE %s "
                  "<> %" PRIu64 "\n",
                  line_name(advice), import_trials_count(&advice->trials, "1").last);
    advice->shown++;
}

/* A query that only repeats the file would not help. */
static bool converts(const struct advice *advice) {
    for (const struct slot *slot = advice->slots; slot < advice->slots + advice->slot_count; slot++)
        if (slot->chosen && (*slot->chosen->assumption || slot->chosen->column != slot->namesake))
            return true;
    for (size_t i = 0; i < advice->trials.source.header.column_count; i++) {
        const struct import_column *column = &advice->trials.source.header.columns[i];
        if (!advice->is_taken[i] && !column->ignored && !column->is_unnamed)
            return true;
    }
    return false;
}

static bool reads_column(const struct advice *advice) {
    for (size_t i = 0; i < advice->trials.source.header.column_count; i++)
        if (advice->is_taken[i])
            return true;
    return false;
}

/* Whether the query would import the debits without the credits, or the reverse. */
static bool splits_net(const struct advice *advice) {
    for (const struct slot *slot = advice->slots; slot < advice->slots + advice->slot_count; slot++)
        if (slot->net && *taken(advice, slot->net->column) != *taken(advice, slot->net->partner))
            return true;
    return false;
}

/* Tries each combination of readings in which no column serves two fields.
 * NOLINTNEXTLINE(misc-no-recursion): once for each field */
static void combine(struct advice *advice, size_t position) {
    if (position == advice->slot_count) {
        struct buffer sql = {0};
        write_query(advice, &sql);
        advice->tried++;
        if (splits_net(advice) ||
            !import_trials_run(&advice->trials, buffer_text(&sql), advice->scope, false, NULL))
            advice->failed++;
        else if (converts(advice) && reads_column(advice))
            show_query(advice, buffer_text(&sql));
        buffer_free(&sql);
        return;
    }

    struct slot *slot = advice->order[position];
    bool has_choice = false;
    for (size_t i = 0; i < reading_count(slot); i++) {
        const struct import_column *column = reading_at(slot, i)->column,
                                   *partner = reading_at(slot, i)->partner;
        if (advice->tried == QUERIES_TRIED_MAX || advice->shown == QUERIES_SHOWN_MAX)
            return;
        /* Where some errors are allowed, almost any column would pass as the key. */
        const bool is_doubtful_key = slot->is_key && i > 0 && advice->scope == IMPORT_SCOPE_MOST;
        if (is_doubtful_key || (column && *taken(advice, column)) ||
            (partner && *taken(advice, partner)))
            continue;
        has_choice = true;
        slot->chosen = reading_at(slot, i);
        set_taken(advice, reading_at(slot, i), true);
        combine(advice, position + 1);
        set_taken(advice, reading_at(slot, i), false);
    }
    slot->chosen = NULL;
    if (!has_choice)
        combine(advice, position + 1);
}

static void show_other_readings(struct advice *advice) {
    uint32_t count = 0;
    for (const struct slot *slot = advice->slots; slot < advice->slots + advice->slot_count; slot++)
        for (size_t i = 0; i < reading_count(slot) && !slot->is_key; i++) {
            char field[IMPORT_SQL_NAME_BYTES];
            const struct import_reading *reading = reading_at(slot, i);
            const bool is_half =
                slot->net && !reading->partner &&
                (reading->column == slot->net->column || reading->column == slot->net->partner);
            if (reading->is_shown || is_half)
                continue;
            if (count == 0)
                buffer_add_text(&advice->text, "\n  These result columns also fit the file:\n");
            if (count < READINGS_SHOWN_MAX)
                buffer_printf(&advice->text, "    %s AS %s%s%s%s\n", reading->expression,
                              import_sql_name(slot->field->name, field),
                              reading->partner       ? ", which is "
                              : *reading->assumption ? ", where "
                                                     : "",
                              reading->assumption,
                              reading->has_errors ? "; some cells don't fit" : "");
            count++;
        }
    if (count > READINGS_SHOWN_MAX)
        buffer_printf(&advice->text, "    and %" PRIu32 " more\n", count - READINGS_SHOWN_MAX);
}

static void try_queries(struct advice *advice, enum import_scope scope) {
    advice->scope = scope;
    advice->tried = advice->failed = 0;
    combine(advice, 0);
}

/* The key's column may have valid values that are not unique. */
static void try_line_as_key(struct advice *advice) {
    struct slot *key = advice->slots;
    while (!key->is_key)
        key++;
    if (advice->trials.reader.table->schema->key_count > 1 || reading_count(key) == 0 ||
        !reading_at(key, 0)->column || reading_at(key, 0)->has_errors)
        return;
    struct buffer readings = key->readings;
    key->readings = (struct buffer){0};
    add_line(advice, key);
    try_queries(advice, IMPORT_SCOPE_ALL);
    buffer_free(&key->readings);
    key->readings = readings;
}

static void search(struct advice *advice) {
    if (!read_namesakes(advice))
        return;
    read_others(advice);
    try_queries(advice, IMPORT_SCOPE_ALL);
    if (advice->failed == advice->tried)
        try_line_as_key(advice);
    /* If some lines are wrong in any reading, a query for the others helps to find them. */
    if (advice->shown == 0)
        try_queries(advice, IMPORT_SCOPE_MOST);
    if (advice->shown > 0)
        show_other_readings(advice);
}

/* ---- the file ---- */

static void add_to_digest(void *user, const struct import_row *row) {
    struct import_trials *trials = user;
    trials->rows++;
    for (uint32_t i = 0; i <= row->length_bytes; i++) /* FNV-1a, with a mark after each row */
        trials->digest = (trials->digest ^ (i < row->length_bytes ? row->bytes[i] : 256U)) *
                         UINT64_C(0x100000001b3);
}

static void drop_message(void *user, bool is_error, const char *text) {
    (void)user, (void)is_error, (void)text;
}

static bool open_source(struct import_trials *trials, bool is_json) {
    trials->reader.at = trials->reader.text;
    trials->reader.line = 1;
    trials->reader.errors = 0;
    return import_source_open(&trials->reader, is_json, &trials->source);
}

static void make_slots(struct advice *advice) {
    const struct import_table *table = advice->trials.reader.table;
    const struct import_header *header = &advice->trials.source.header;
    advice->slot_count = table->schema->message->field_count;
    advice->slots = ctl_must(calloc(advice->slot_count, sizeof *advice->slots));
    advice->order = ctl_must(calloc(advice->slot_count, sizeof(struct slot *)));
    advice->is_taken = ctl_must(calloc(header->column_count + 1, sizeof *advice->is_taken));
    for (size_t i = 0; i < advice->slot_count; i++) {
        struct slot *slot = &advice->slots[i];
        slot->field = protobuf_c_message_descriptor_get_field(
            table->type, table->schema->message->fields[i].number);
        slot->kind = import_field_kind(slot->field);
        for (uint32_t n = 0; n < table->schema->key_count; n++)
            slot->is_key |= table->schema->key[n]->number == slot->field->id;
        for (size_t n = 0; n < header->column_count && !slot->namesake; n++) {
            const struct import_column *column = &header->columns[n];
            if (!column->ignored && import_find_field(table->type, column->sql_name,
                                                      strlen(column->sql_name)) == slot->field)
                slot->namesake = column;
        }
    }
}

static void advise(struct advice *advice, const struct import_sink *sink) {
    struct buffer message = {0};
    make_slots(advice);
    advice->trials.db = import_query_open(&advice->trials.source);
    search(advice);
    if (advice->scope == IMPORT_SCOPE_MOST)
        buffer_add_text(&message, "a query can convert a part of this file, and will then name "
                                  "the lines that need a correction. ");
    else
        buffer_add_text(&message, "a query can convert this file. ");
    buffer_printf(&message, "%s, and add it to the command:\n%s",
                  advice->shown > 1 ? "The file has several readings. Choose the right query"
                                    : "Check what the query assumes",
                  buffer_text(&advice->text));
    if (advice->shown > 0)
        sink->advice(sink->user, buffer_text(&message));

    (void)sqlite3_close(advice->trials.db);
    for (size_t i = 0; i < advice->slot_count; i++)
        buffer_free(&advice->slots[i].readings);
    free(advice->slots);
    free(advice->order);
    free(advice->is_taken);
    buffer_free(&advice->text);
    buffer_free(&message);
}

void import_advice_give(const struct import_reader *refused, bool is_json) {
    struct advice advice = {.trials = {.reader = *refused, .rules = *refused->rules}};
    struct import_trials *trials = &advice.trials;
    trials->rules.query = "";
    trials->sink =
        (struct import_sink){.row = add_to_digest, .message = drop_message, .user = trials};
    trials->reader.rules = &trials->rules;
    trials->reader.sink = &trials->sink;
    trials->reader.keys = NULL;
    trials->reader.encoded = trials->reader.tallies = (struct buffer){0};

    bool is_open = open_source(trials, is_json);
    if (!is_open && trials->source.header.line > 1) { /* the lines above it look like rows */
        advice.header_line = trials->rules.header_line = trials->source.header.line;
        import_source_close(&trials->source);
        is_open = open_source(trials, is_json);
    }
    if (is_open)
        advise(&advice, refused->sink);
    import_source_close(&trials->source);
    free(trials->reader.keys);
    free(trials->reader.encoded.bytes);
    free(trials->reader.tallies.bytes);
}
