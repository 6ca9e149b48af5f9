/* Refuses the queries in which SQLite would silently compute a wrong value. It reads '1,234' as 1 and
 * 'abc' as 0 in arithmetic and in a CAST, finds '9' > 10, and rolls February 30 over into March.
 *
 * SQLite has no hook for conversions, so this follows text through the query's bytecode. A value of
 * unknown kind passes. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "ctl/ctl.h"
#include "ctl/import/import_query.h"

#define REGISTERS_MAX 65536
#define CURSORS_MAX 256
#define COLUMNS_MAX 256 /* of a temporary table, that are followed */
#define CONVERT "convert it with to_integer() or to_real() first"

/* Functions, by their results. Those that are not listed depend on the time or on chance, read text as
 * numbers, or reach outside the query. */
#define GIVE_TEXT                                                                                \
    "char concat concat_ws group_concat hex json json_array json_group_array json_group_object " \
    "json_insert json_object json_patch json_quote json_remove json_replace json_set json_type " \
    "lower ltrim replace rtrim substr substring to_timestamp trim typeof upper ->"
#define GIVE_NUMBERS                                                                       \
    "abs count dense_rank glob instr json_array_length json_valid length like rank round " \
    "row_number sum to_integer to_real unicode"
#define GIVE_ARGUMENTS "coalesce first_value ifnull iif lag last_value lead max min nullif"
#define GIVE_ANYTHING "json_extract ->>"
#define READ_TIMES \
    "current_date current_time current_timestamp date datetime julianday strftime time unixepoch"

enum kind { KIND_UNKNOWN, KIND_TEXT, KIND_NUMBER };

/* A row of EXPLAIN. */
struct instruction {
    const char *name, *p4;
    int p1, p2, p3;
};

struct cursor {
    bool reads_file;
    uint8_t kinds[COLUMNS_MAX]; /* of a sorter or another temporary table */
};

struct flow {
    const struct import_source *source;
    char table[64];               /* P4 of the VOpen instructions of the file */
    uint8_t kinds[REGISTERS_MAX]; /* of each register */
    struct cursor cursors[CURSORS_MAX];
    struct cursor record; /* the last one that was made */
    int written;          /* the register that the last instruction wrote, or 0 */
    int branched;         /* the register that a CASE or coalesce() is about to write again, or 0 */
};

/* `word` ends at a parenthesis. `list` has words with spaces between them. */
static bool is_in(const char *word, const char *list) {
    const size_t word_bytes = strcspn(word, "(");
    while (*list) {
        const size_t item_bytes = strcspn(list, " ");
        if (item_bytes == word_bytes && strncasecmp(word, list, word_bytes) == 0)
            return true;
        list += item_bytes + strspn(list + item_bytes, " ");
    }
    return false;
}

const char *import_strict_function(const char *name) {
    if (is_in(name, GIVE_TEXT " " GIVE_NUMBERS " " GIVE_ARGUMENTS " " GIVE_ANYTHING))
        return NULL;
    return is_in(name, READ_TIMES)
               ? "accepts impossible dates, or depends on the clock; use to_timestamp()"
               : "is not available in an import, whose values must be exact and repeatable";
}

static enum kind kind_of(const struct flow *flow, int position) {
    return (enum kind)flow->kinds[(unsigned)position % REGISTERS_MAX];
}

static void set_kind(struct flow *flow, int position, enum kind kind) {
    flow->kinds[(unsigned)position % REGISTERS_MAX] = (uint8_t)kind;
    flow->written = position;
}

static const char *find_problem(const struct flow *flow, const struct instruction *step) {
    const bool is_arithmetic = is_in(
        step->name, "Add Subtract Multiply Divide Remainder BitAnd BitOr ShiftLeft ShiftRight");
    const enum kind first = kind_of(flow, step->p1), second = kind_of(flow, step->p2),
                    third = kind_of(flow, step->p3);
    if (is_in(step->name, "Cast") && step->p2 >= 'C') /* NUMERIC, INTEGER or REAL */
        return "a CAST to a number drops digits, and turns other text into 0; use to_integer() or "
               "to_real()";
    if ((is_arithmetic && (first == KIND_TEXT || second == KIND_TEXT)) ||
        (is_in(step->name, "Function") && is_in(step->p4, "abs round") && second == KIND_TEXT))
        return "it computes with text, and SQLite reads '1,234' as 1; " CONVERT;
    if (is_in(step->name, "Lt Le Gt Ge Eq Ne") && first != third && first != KIND_UNKNOWN &&
        third != KIND_UNKNOWN)
        return "it compares text with a number, and SQLite finds that '9' > 10; " CONVERT
               ", or put the number in quotes";
    return NULL;
}

static enum kind result_kind(const struct flow *flow, const struct instruction *step) {
    if (is_in(step->p4, GIVE_TEXT))
        return KIND_TEXT;
    if (is_in(step->p4, GIVE_NUMBERS))
        return KIND_NUMBER;
    return is_in(step->p4, GIVE_ARGUMENTS) ? kind_of(flow, step->p2) : KIND_UNKNOWN;
}

static struct cursor *cursor_at(struct flow *flow, int position) {
    return &flow->cursors[(unsigned)position % CURSORS_MAX];
}

/* Sorts, groups and windows pass values through temporary tables. */
static void follow_cursors(struct flow *flow, const struct instruction *step) {
    if (is_in(step->name, "VOpen")) {
        cursor_at(flow, step->p1)->reads_file = strcmp(step->p4, flow->table) == 0;
    } else if (is_in(step->name, "MakeRecord")) {
        for (int i = 0; i < COLUMNS_MAX; i++)
            flow->record.kinds[i] =
                (uint8_t)(i < step->p2 ? kind_of(flow, step->p1 + i) : KIND_UNKNOWN);
    } else if (is_in(step->name, "SorterInsert IdxInsert Insert")) {
        *cursor_at(flow, step->p1) = flow->record;
    } else if (is_in(step->name, "SorterData")) {
        *cursor_at(flow, step->p3) = *cursor_at(flow, step->p1);
    } else if (is_in(step->name, "OpenDup")) {
        *cursor_at(flow, step->p1) = *cursor_at(flow, step->p2);
    }
}

static void follow_registers(struct flow *flow, const struct instruction *step) {
    const struct cursor *cursor = cursor_at(flow, step->p1);
    const bool is_cell = cursor->reads_file && (size_t)step->p2 < flow->source->header.column_count;
    /* coalesce(cell, 0) is still text, and so is CASE ... THEN cell ELSE 0 END. */
    const bool is_default = flow->branched == step->p2 && kind_of(flow, step->p2) == KIND_TEXT &&
                            is_in(step->name, "Integer Int64 Real String8 Null SCopy Copy");
    flow->branched = is_in(step->name, "NotNull Goto") ? flow->written : 0;
    flow->written = 0;
    if (is_default)
        return;

    if (is_in(step->name, "VColumn"))
        set_kind(flow, step->p3, is_cell ? KIND_TEXT : KIND_UNKNOWN);
    else if (is_in(step->name, "Column"))
        set_kind(flow, step->p3,
                 step->p2 < COLUMNS_MAX ? (enum kind)cursor->kinds[step->p2] : KIND_UNKNOWN);
    else if (is_in(step->name, "Function"))
        set_kind(flow, step->p3, result_kind(flow, step));
    else if (is_in(step->name, "Concat"))
        set_kind(flow, step->p3, KIND_TEXT);
    else if (is_in(step->name, "Add Subtract Multiply Divide Remainder"))
        set_kind(flow, step->p3, KIND_NUMBER);
    else if (is_in(step->name, "AggValue MakeRecord And Or BitAnd BitOr ShiftLeft ShiftRight"))
        set_kind(flow, step->p3, KIND_UNKNOWN);
    else if (is_in(step->name, "Integer Int64 Real"))
        set_kind(flow, step->p2, KIND_NUMBER);
    else if (is_in(step->name,
                   "String8")) /* a window compares '' with numbers to check their type */
        set_kind(flow, step->p2, *step->p4 ? KIND_TEXT : KIND_UNKNOWN);
    else if (is_in(step->name, "Null Blob Variable RowData Rowid IdxRowid NewRowid Sequence Not "
                               "BitNot IsTrue ZeroOrNull"))
        set_kind(flow, step->p2, KIND_UNKNOWN);
    else if (is_in(step->name, "SCopy Move"))
        set_kind(flow, step->p2, kind_of(flow, step->p1));
    else if (is_in(step->name, "Copy"))
        for (int i = 0; i <= step->p3; i++)
            set_kind(flow, step->p2 + i, kind_of(flow, step->p1 + i));
}

static struct instruction read_instruction(sqlite3_stmt *explain) {
    const char *name = (const char *)sqlite3_column_text(explain, 1);
    const char *p4 = (const char *)sqlite3_column_text(explain, 5);
    return (struct instruction){name ? name : "", p4 ? p4 : "", sqlite3_column_int(explain, 2),
                                sqlite3_column_int(explain, 3), sqlite3_column_int(explain, 4)};
}

static sqlite3_stmt *explain(sqlite3 *db, const char *sql) {
    sqlite3_stmt *statement = NULL;
    char *text = ctl_must(sqlite3_mprintf("EXPLAIN %s", sql));
    (void)sqlite3_prepare_v2(db, text, -1, &statement, NULL);
    sqlite3_free(text);
    return statement;
}

const char *import_strict_query(const struct import_source *source, sqlite3 *db, const char *sql) {
    struct flow *flow = ctl_must(calloc(1, sizeof *flow));
    flow->source = source;
    sqlite3_stmt *program = explain(db, "SELECT 1 FROM file");
    while (program && sqlite3_step(program) == SQLITE_ROW) {
        const struct instruction step = read_instruction(program);
        if (is_in(step.name, "VOpen"))
            snprintf(flow->table, sizeof flow->table, "%s", step.p4);
    }
    (void)sqlite3_finalize(program);

    program = explain(db, sql);
    const char *problem = program ? NULL : "it must start with SELECT or WITH";
    /* Constants are loaded at the end of the program, so only a second pass knows their kinds. */
    for (int pass = 0; program && pass < 2; pass++) {
        (void)sqlite3_reset(program);
        while (!problem && sqlite3_step(program) == SQLITE_ROW) {
            const struct instruction step = read_instruction(program);
            problem = pass == 1 ? find_problem(flow, &step) : NULL;
            follow_cursors(flow, &step);
            follow_registers(flow, &step);
        }
    }
    (void)sqlite3_finalize(program);
    free(flow);
    return problem;
}
