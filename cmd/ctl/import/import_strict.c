/* Refuses the queries in which SQLite would silently compute a wrong value. It reads '1,234' as 1 and
 * 'true' as false, finds '9' > '10', gives NULL for 1 / 0, and rolls February 30 over into March.
 *
 * SQLite has no hook for conversions, so this follows the kinds that each value may have through the
 * query's bytecode. An operation must be right for all of those kinds. */
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "ctl/ctl.h"
#include "ctl/import/import_query.h"

#define REGISTERS_MAX 65536
#define CURSORS_MAX 256
#define COLUMNS_MAX 256 /* of a temporary table, that are followed */
#define ARGUMENTS_MAX 100
#define PASSES 4
#define CONVERT "convert it with to_integer() or to_real() first"

/* Functions, by their results. Those that are not listed depend on the time or on chance, read text as
 * numbers, or reach outside the query. */
#define GIVE_TEXT                                                                                \
    "char concat concat_ws group_concat hex json json_array json_group_array json_group_object " \
    "json_insert json_object json_patch json_quote json_remove json_replace json_set json_type " \
    "lower ltrim replace rtrim substr substring trim typeof upper ->"
#define GIVE_NUMBERS                                                                       \
    "abs count dense_rank glob instr json_array_length json_valid length like rank round " \
    "row_number sum to_integer to_real unicode"
#define GIVE_ARGUMENTS "coalesce first_value ifnull iif lag last_value lead max min nullif"
#define GIVE_TIMES "to_timestamp"
#define GIVE_JSON "json_extract ->>"
#define READ_TIMES \
    "current_date current_time current_timestamp date datetime julianday strftime time unixepoch"

/* A value has a set of kinds, which is empty for NULL. */
enum kind {
    KIND_ZERO = 1,
    KIND_NONZERO = 2,
    KIND_TEXT = 4,
    KIND_WORD = 8,  /* a string in the query that spells no number or boolean */
    KIND_TIME = 16, /* from to_timestamp(): text that sorts in order, but only among other times */
    KIND_JSON = 32, /* extracted from JSON: text or a number, depending on the file */
    KINDS_NUMBER = KIND_ZERO | KIND_NONZERO,
    KINDS_TEXT = KIND_TEXT | KIND_WORD
};

/* A row of EXPLAIN. */
struct instruction {
    const char *name, *p4;
    int address, p1, p2, p3;
};

struct cursor {
    enum { CURSOR_TEMPORARY, CURSOR_FILE, CURSOR_JSON } type;
    struct cursor *original;    /* that this cursor duplicates, or NULL */
    uint8_t kinds[COLUMNS_MAX]; /* of a sorter or another temporary table */
};

/* The registers of the branches that will meet at one instruction. */
struct junction {
    struct junction *next;
    int label; /* an address, or minus the register of a coroutine */
    uint8_t kinds[REGISTERS_MAX];
};

struct flow {
    const struct import_source *source;
    char table[64];                    /* P4 of the VOpen instructions of the file */
    uint8_t kinds[REGISTERS_MAX];      /* of each register */
    uint8_t aggregates[REGISTERS_MAX]; /* the result of each accumulator */
    struct cursor cursors[CURSORS_MAX];
    struct cursor record; /* the last one that was made */
    struct junction *junctions;
    bool follows_empty_text; /* the last instruction loaded '' */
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
    if (is_in(name, GIVE_TEXT " " GIVE_NUMBERS " " GIVE_ARGUMENTS " " GIVE_TIMES " " GIVE_JSON))
        return NULL;
    return is_in(name, READ_TIMES)
               ? "accepts impossible dates, or depends on the clock; use to_timestamp()"
               : "is not available in an import, whose values must be exact and repeatable";
}

/* ---- kinds ---- */

static unsigned kind_of(const struct flow *flow, int position) {
    return flow->kinds[(unsigned)position % REGISTERS_MAX];
}

static void set_kind(struct flow *flow, int position, unsigned kind) {
    flow->kinds[(unsigned)position % REGISTERS_MAX] = (uint8_t)kind;
}

static bool is_only(unsigned kind, unsigned allowed) {
    return (kind & ~allowed) == 0;
}

static struct cursor *cursor_at(struct flow *flow, int position) {
    struct cursor *cursor = &flow->cursors[(unsigned)position % CURSORS_MAX];
    return cursor->original ? cursor->original : cursor;
}

/* The kinds of all arguments of a call, whose P4 is such as "max(2)". */
static unsigned argument_kinds(const struct flow *flow, const struct instruction *step) {
    const char *parenthesis = strchr(step->p4, '(');
    const long count = parenthesis ? strtol(parenthesis + 1, NULL, 10) : 0;
    unsigned kind = count == 0 ? 0 : kind_of(flow, step->p2);
    for (int i = 1; i < count; i++)
        kind |= kind_of(flow, step->p2 + i);
    return kind;
}

static unsigned result_kind(const struct flow *flow, const struct instruction *step) {
    if (is_in(step->p4, GIVE_TEXT))
        return KIND_TEXT;
    if (is_in(step->p4, GIVE_TIMES))
        return KIND_TIME;
    if (strcmp(step->p4, "count(0)") == 0) /* count(*), and a group has rows */
        return KIND_NONZERO;
    if (is_in(step->p4, GIVE_NUMBERS))
        return KINDS_NUMBER;
    if (is_in(step->p4, "nullif"))
        return kind_of(flow, step->p2) &
               ~(kind_of(flow, step->p2 + 1) == KIND_ZERO ? (unsigned)KIND_ZERO : 0U);
    return is_in(step->p4, GIVE_ARGUMENTS) ? argument_kinds(flow, step) : KIND_JSON;
}

static unsigned literal_kind(const struct instruction *step) {
    char *end;
    const double number = strtod(step->p4, &end);
    if (is_in(step->name, "String8"))
        return (end > step->p4 && !*end) || is_in(step->p4, "true false") ? KIND_TEXT : KIND_WORD;
    const bool is_zero =
        is_in(step->name, "Integer") ? step->p1 == 0 : fpclassify(number) == FP_ZERO;
    return is_zero ? KIND_ZERO : KIND_NONZERO;
}

static unsigned column_kind(const struct flow *flow, const struct cursor *cursor, int position) {
    if (cursor->type == CURSOR_FILE)
        return (size_t)position < flow->source->header.column_count ? KIND_TEXT : KIND_NONZERO;
    return cursor->type == CURSOR_TEMPORARY && position < COLUMNS_MAX ? cursor->kinds[position]
                                                                      : KIND_JSON;
}

/* ---- problems ---- */

static const char *check_comparison(unsigned first, unsigned second, bool is_ordering) {
    const unsigned both = first | second;
    if (first == 0 || second == 0 || is_only(both, KINDS_NUMBER) || both == KIND_TIME)
        return NULL;
    /* A word differs from a number in JSON, however the number is spelled. */
    const bool are_texts =
        is_only(both, KINDS_TEXT) ||
        ((first == KIND_WORD || second == KIND_WORD) && is_only(both, KINDS_TEXT | KIND_JSON));
    if (!is_ordering && (are_texts || first == second))
        return NULL;
    if (both & KIND_TIME)
        return "it compares a time with another kind of value; convert both sides, as in "
               "to_timestamp(x) >= to_timestamp('2026-03-05', 'ymd', 'UTC')";
    if (is_ordering)
        return "it compares text by its order, in which '9' is greater than '10'; convert it "
               "first, as in to_integer(x, 2) > 20000 or to_real(x) > 200, or use to_timestamp() "
               "on both sides";
    if (both & KIND_JSON)
        return "it compares a value from JSON, which may be text or a number; write "
               "to_integer(x ->> 'a') = 5, CAST(x ->> 'a' AS TEXT) = '5', or x -> 'a' = 'true'";
    return "it compares text with a number or a boolean; write to_integer(x) = 5, or x = 'true' "
           "with the word that the file uses";
}

static const char *check_arithmetic(unsigned operands) {
    return is_only(operands, KINDS_NUMBER)
               ? NULL
               : "it computes with text, and SQLite reads '1,234' as 1; " CONVERT;
}

static const char *check_condition(unsigned operands) {
    return is_only(operands, KINDS_NUMBER)
               ? NULL
               : "it uses text as a condition, and SQLite reads 'true' as false; write x = 'true' "
                 "with the word that the file uses, to_integer(x) <> 0, or x IS NOT NULL";
}

static const char *check_call(const struct flow *flow, const struct instruction *step) {
    const unsigned arguments = argument_kinds(flow, step);
    if (is_in(step->p4, "abs round char"))
        return check_arithmetic(arguments);
    if (is_in(step->p4, "max min"))
        return check_comparison(arguments, arguments, true);
    if (is_in(step->p4, "nullif"))
        return check_comparison(kind_of(flow, step->p2), kind_of(flow, step->p2 + 1), false);
    return NULL;
}

/* IN and joins look values up in a temporary index. P4 is their number. */
static const char *check_lookup(struct flow *flow, const struct instruction *step) {
    const char *problem = NULL;
    for (int i = 0; !problem && i < strtol(step->p4, NULL, 10); i++)
        problem = check_comparison(kind_of(flow, step->p3 + i),
                                   column_kind(flow, cursor_at(flow, step->p1), i), false);
    return problem;
}

static const char *find_problem(struct flow *flow, const struct instruction *step) {
    const unsigned first = kind_of(flow, step->p1), second = kind_of(flow, step->p2);
    /* SQLite tests types on its own: IN finds NULL with BitAnd, and a window finds text with >= ''. */
    if ((is_in(step->name, "BitAnd") && (step->p1 == step->p2 || step->p1 == step->p3)) ||
        (is_in(step->name, "Ge") && flow->follows_empty_text))
        return NULL;

    if (is_in(step->name, "Cast") && step->p2 >= 'C') /* NUMERIC, INTEGER or REAL */
        return "a CAST to a number drops digits, and turns other text into 0; use to_integer() or "
               "to_real()";
    if (is_in(step->name, "Divide Remainder") && (first & KIND_ZERO))
        return "it divides by a value that may be zero, which gives NULL and so the field's "
               "default; if you want that, write a / nullif(b, 0)";
    if (is_in(step->name,
              "Add Subtract Multiply Divide Remainder BitAnd BitOr ShiftLeft ShiftRight"))
        return check_arithmetic(first | second);
    if (is_in(step->name, "BitNot"))
        return check_arithmetic(first);
    if (is_in(step->name, "If IfNot Not IsTrue"))
        return check_condition(first);
    if (is_in(step->name, "And Or"))
        return check_condition(first | second);
    if (is_in(step->name, "Lt Le Gt Ge Eq Ne"))
        return check_comparison(first, kind_of(flow, step->p3), !is_in(step->name, "Eq Ne"));
    if (is_in(step->name, "Found NotFound SeekGE"))
        return check_lookup(flow, step);
    return is_in(step->name, "Function AggStep") ? check_call(flow, step) : NULL;
}

/* ---- the flow of values ---- */

static void add_kinds(uint8_t *to, const uint8_t *from, size_t count) {
    for (size_t i = 0; i < count; i++)
        to[i] |= from[i];
}

static struct junction **find_junction(struct flow *flow, int label) {
    struct junction **link = &flow->junctions;
    while (*link && (*link)->label != label)
        link = &(*link)->next;
    return link;
}

static void leave_for(struct flow *flow, int label) {
    struct junction **link = find_junction(flow, label);
    if (!*link)
        *link = ctl_must(calloc(1, sizeof **link));
    (*link)->label = label;
    add_kinds((*link)->kinds, flow->kinds, REGISTERS_MAX);
}

static void arrive_at(struct flow *flow, int label) {
    struct junction **link = find_junction(flow, label), *junction = *link;
    if (!junction)
        return;
    add_kinds(flow->kinds, junction->kinds, REGISTERS_MAX);
    *link = junction->next;
    free(junction);
}

/* A value has the kinds of every branch of a CASE, coalesce(), lag() or UNION ALL. */
static void follow_branches(struct flow *flow, const struct instruction *step) {
    arrive_at(flow, step->address);
    if (is_in(step->name, "Goto NotNull SeekRowid") && step->p2 > step->address)
        leave_for(flow, step->p2);
    else if (is_in(step->name, "Yield") && step->p2 == 0)
        leave_for(flow, -step->p1);
    else if (is_in(step->name, "EndCoroutine"))
        arrive_at(flow, -step->p1);
}

/* Sorts, groups and windows pass values through temporary tables. */
static void follow_cursors(struct flow *flow, const struct instruction *step) {
    if (is_in(step->name, "VOpen")) {
        cursor_at(flow, step->p1)->type =
            strcmp(step->p4, flow->table) == 0 ? CURSOR_FILE : CURSOR_JSON;
    } else if (is_in(step->name, "MakeRecord")) {
        for (int i = 0; i < COLUMNS_MAX; i++)
            flow->record.kinds[i] = (uint8_t)(i < step->p2 ? kind_of(flow, step->p1 + i) : 0);
    } else if (is_in(step->name, "SorterInsert IdxInsert Insert")) {
        add_kinds(cursor_at(flow, step->p1)->kinds, flow->record.kinds, COLUMNS_MAX);
    } else if (is_in(step->name, "SorterData")) {
        *cursor_at(flow, step->p3) = *cursor_at(flow, step->p1);
    } else if (is_in(step->name, "OpenDup")) {
        flow->cursors[(unsigned)step->p1 % CURSORS_MAX].original = cursor_at(flow, step->p2);
    }
}

static void follow_registers(struct flow *flow, const struct instruction *step) {
    const unsigned first = kind_of(flow, step->p1);
    flow->follows_empty_text = is_in(step->name, "String8") && !*step->p4;
    if (is_in(step->name, "VColumn Column"))
        set_kind(flow, step->p3, column_kind(flow, cursor_at(flow, step->p1), step->p2));
    else if (is_in(step->name, "Function"))
        set_kind(flow, step->p3, result_kind(flow, step));
    else if (is_in(step->name, "AggStep"))
        flow->aggregates[(unsigned)step->p3 % REGISTERS_MAX] = (uint8_t)result_kind(flow, step);
    else if (is_in(step->name, "AggValue AggFinal"))
        set_kind(flow, is_in(step->name, "AggValue") ? step->p3 : step->p1,
                 flow->aggregates[(unsigned)step->p1 % REGISTERS_MAX]);
    else if (is_in(step->name, "Concat"))
        set_kind(flow, step->p3, KIND_TEXT);
    else if (is_in(step->name, "Cast"))
        set_kind(flow, step->p1, first == KIND_TIME ? KIND_TIME : KIND_TEXT);
    else if (is_in(step->name, "Multiply"))
        set_kind(flow, step->p3, (first | kind_of(flow, step->p2)) & KINDS_NUMBER);
    else if (is_in(step->name,
                   "Add Subtract Divide Remainder And Or BitAnd BitOr ShiftLeft ShiftRight"))
        set_kind(flow, step->p3, KINDS_NUMBER);
    else if (is_in(step->name, "Rowid IdxRowid NewRowid Sequence Not BitNot IsTrue ZeroOrNull"))
        set_kind(flow, step->p2, KINDS_NUMBER);
    else if (is_in(step->name, "Integer Int64 Real String8"))
        set_kind(flow, step->p2, literal_kind(step));
    else if (is_in(step->name, "Blob"))
        set_kind(flow, step->p2, KIND_TEXT);
    else if (is_in(step->name, "Null Variable RowData"))
        set_kind(flow, step->p2, 0);
    else if (is_in(step->name, "SCopy"))
        set_kind(flow, step->p2, first);
    else if (is_in(step->name, "Copy Move")) /* P3 of a Copy is one less than the count */
        for (int i = 0; i < step->p3 + (is_in(step->name, "Copy") ? 1 : 0); i++)
            set_kind(flow, step->p2 + i, kind_of(flow, step->p1 + i));
}

/* ---- the program ---- */

static struct instruction read_instruction(sqlite3_stmt *explain) {
    const char *name = (const char *)sqlite3_column_text(explain, 1);
    const char *p4 = (const char *)sqlite3_column_text(explain, 5);
    return (struct instruction){name ? name : "",
                                p4 ? p4 : "",
                                sqlite3_column_int(explain, 0),
                                sqlite3_column_int(explain, 2),
                                sqlite3_column_int(explain, 3),
                                sqlite3_column_int(explain, 4)};
}

static sqlite3_stmt *explain(sqlite3 *db, const char *sql) {
    sqlite3_stmt *statement = NULL;
    char *text = ctl_must(sqlite3_mprintf("EXPLAIN %s", sql));
    (void)sqlite3_prepare_v2(db, text, -1, &statement, NULL);
    sqlite3_free(text);
    return statement;
}

static void never_call(sqlite3_context *context, int count, sqlite3_value **arguments) {
    (void)count, (void)arguments;
    sqlite3_result_error(context, "this database only explains queries", -1);
}

/* EXPLAIN shows the number of a call's arguments only if the function takes a fixed number. */
static sqlite3 *open_for_explain(struct import_source *source) {
    sqlite3 *db = import_query_open(source);
    const int flags = SQLITE_UTF8 | SQLITE_DETERMINISTIC;
    for (int count = 2; count <= ARGUMENTS_MAX; count++) {
        (void)sqlite3_create_function(db, "max", count, flags, NULL, never_call, NULL, NULL);
        (void)sqlite3_create_function(db, "min", count, flags, NULL, never_call, NULL, NULL);
    }
    return db;
}

const char *import_strict_query(struct import_source *source, const char *sql) {
    sqlite3 *db = open_for_explain(source);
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
    /* Constants are loaded at the end of the program, and a subroutine may follow its caller, so only
     * a later pass knows the kinds of their values. */
    for (int pass = 0; program && pass < PASSES; pass++) {
        (void)sqlite3_reset(program);
        while (!problem && sqlite3_step(program) == SQLITE_ROW) {
            const struct instruction step = read_instruction(program);
            follow_branches(flow, &step);
            problem = pass == PASSES - 1 ? find_problem(flow, &step) : NULL;
            follow_cursors(flow, &step);
            follow_registers(flow, &step);
        }
    }
    (void)sqlite3_finalize(program);
    (void)sqlite3_close(db);
    while (flow->junctions)
        arrive_at(flow, flow->junctions->label);
    free(flow);
    return problem;
}
