#include "sql/comparisons.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sql/params.h"
#include "sql/tokens.h"

#define EQUALITIES "= == != <> is in"
#define COMPARISONS EQUALITIES " < <= > >= between"
#define DEPTH_MAX 40 /* of nested expressions and aliases; deeper ones have no known type */
#define QUOTED_MAX_BYTES 100
#define ENUM_LIST_MAX_BYTES 1500

struct type {
    enum sql_type kind;              /* SQL_EXPRESSION: unknown */
    const struct sql_column *column; /* of an enum */
};
static const struct type UNKNOWN = {SQL_EXPRESSION, NULL};

struct alias {
    const struct token *name;
    const struct token *value; /* NULL once `type` is set */
    struct type type;
    bool is_being_typed;
};

/* What the new statement has around a token. */
struct edit {
    const char *function; /* a call of it opens before the token */
    uint32_t closed_calls;
};

struct pass {
    struct sql_catalog *catalog;
    struct token *tokens;
    struct edit *edits;        /* one for each token */
    const json_t **parameters; /* the same; NULL unless the token is a parameter with a value */
    struct alias *aliases;
    uint32_t alias_count, depth;
    bool has_json_table, is_edited;
    char *error;
};

static bool is_time(struct type type) {
    return type.kind == SQL_TIMESTAMP || type.kind == SQL_DURATION;
}

static bool is_call(const struct token *token, const char *names) {
    return token_is(token, names) && token_is(token + 1, "(");
}

/* ---- the types of operands ---- */

/* NOLINTBEGIN(misc-no-recursion): bounded by DEPTH_MAX */

static struct type operand_type(struct pass *pass, const struct token *first);

/* The type of a list's item, which is unknown if the item is more than one operand. */
static struct type item_type(struct pass *pass, const struct token *first) {
    first += token_is(first, "distinct all");
    const struct token *end = token_after_operand(first);
    const bool is_whole = end->kind == TOKEN_NAME || token_is(end, ", ) as from when else end");
    return is_whole ? operand_type(pass, first) : UNKNOWN;
}

struct meanings {
    struct type type;
    bool is_found;
};

static void add_meaning(struct meanings *meanings, struct type type) {
    const bool is_same = meanings->type.kind == type.kind &&
                         (type.kind != SQL_ENUM || meanings->type.column == type.column);
    meanings->type = !meanings->is_found || is_same ? type : UNKNOWN;
    meanings->is_found = true;
}

static bool is_name_of_table(const struct pass *pass, const struct token *name,
                             const struct sql_table *table) {
    for (uint32_t i = 0; i < pass->alias_count; i++) {
        const struct token *alias = pass->aliases[i].name;
        if (tokens_have_same_name(alias, name) &&
            token_has_name(alias - 1 - token_is(alias - 1, "as"), table->name))
            return true;
    }
    return token_has_name(name, table->name);
}

/* `qualifier` is NULL to look in all tables of the statement. */
static struct meanings column_meanings(const struct pass *pass, const struct token *qualifier,
                                       const struct token *name) {
    struct meanings meanings = {UNKNOWN, false};
    for (uint32_t t = 0; t < pass->catalog->count; t++) {
        const struct sql_table *table = &pass->catalog->tables[t];
        if (!table->is_queried || (qualifier != NULL && !is_name_of_table(pass, qualifier, table)))
            continue;
        for (uint32_t i = 0; i < table->column_count; i++)
            if (token_has_name(name, table->columns[i].name))
                add_meaning(&meanings, (struct type){table->columns[i].type, &table->columns[i]});
    }
    return meanings;
}

static struct type name_type(struct pass *pass, const struct token *name) {
    struct meanings meanings = {UNKNOWN, false};
    if (token_is(name - 1, "."))
        meanings = column_meanings(pass, name - 2, name);
    if (meanings.is_found)
        return meanings.type;
    const struct token bare = token_unquoted(name);
    if (pass->has_json_table && token_is(&bare, "key value type atom id parent fullkey path"))
        return UNKNOWN;
    meanings = column_meanings(pass, NULL, name);
    for (uint32_t i = 0; i < pass->alias_count; i++) {
        struct alias *alias = &pass->aliases[i];
        if (alias->is_being_typed || !tokens_have_same_name(alias->name, name))
            continue;
        if (alias->value != NULL) {
            alias->is_being_typed = true;
            alias->type = item_type(pass, alias->value);
            alias->is_being_typed = false;
            alias->value = NULL;
        }
        add_meaning(&meanings, alias->type);
    }
    return meanings.type;
}

/* The type of the first item that is a time. */
static struct type list_type(struct pass *pass, const struct token *item) {
    for (; item != NULL; item = token_next_item(item)) {
        const struct type type = item_type(pass, item);
        if (is_time(type))
            return type;
    }
    return UNKNOWN;
}

static struct type call_type(struct pass *pass, const struct token *name) {
    const struct token *argument = name + 2;
    if (token_is(name, "timestamp datetime"))
        return (struct type){SQL_TIMESTAMP, NULL};
    if (token_is(name, "duration"))
        return (struct type){SQL_DURATION, NULL};
    if (token_is(name, "min max coalesce ifnull nullif first_value last_value nth_value lag lead"))
        return list_type(pass, argument);
    if (token_is(name, "iif"))
        return list_type(pass, token_next_item(argument));
    if (!token_is(name, "sum total avg abs round"))
        return UNKNOWN;
    const struct type type = item_type(pass, argument);
    return type.kind == SQL_DURATION ? type : UNKNOWN;
}

static struct type case_type(struct pass *pass, const struct token *first) {
    for (const struct token *at = first + 1; at < first + first->group_tokens;
         at += at->group_tokens + 1) {
        const struct type type = token_is(at, "then else") ? item_type(pass, at + 1) : UNKNOWN;
        if (is_time(type))
            return type;
    }
    return UNKNOWN;
}

static struct type term_type(struct pass *pass, const struct token *first) {
    struct type type = UNKNOWN;
    if (pass->depth == DEPTH_MAX)
        return type;
    pass->depth++;
    if (token_is(first, "case"))
        type = case_type(pass, first);
    else if (token_is(first, "(") && token_is(first + 1, "select"))
        type = item_type(pass, first + 2);
    else if (token_is(first, "(") && token_next_item(first + 1) == NULL)
        type = item_type(pass, first + 1);
    else if (first->kind == TOKEN_NAME && token_is(first + 1, "("))
        type = call_type(pass, first);
    else if (first->kind == TOKEN_NAME)
        type = name_type(pass, token_after_term(first) - 1);
    pass->depth--;
    return type;
}

static struct type operand_type(struct pass *pass, const struct token *first) {
    first += token_is(first, "+");
    const struct token *end = token_after_term(first);
    if (end == first)
        return UNKNOWN;
    const struct type type = term_type(pass, first);
    const bool stays_duration = type.kind == SQL_DURATION && token_is(end, "+ - * /");
    return end == token_after_operand(first) || stays_duration ? type : UNKNOWN;
}

/* NOLINTEND(misc-no-recursion) */

/* Finds "value [as] name", which includes the aliases of tables, and "with table(name, ...) as". */
static void collect_aliases(struct pass *pass) {
    for (const struct token *at = pass->tokens + 1; at->kind != TOKEN_NONE; at++) {
        pass->has_json_table |= token_is(at, "json_each json_tree");
        const struct token *after = at + at->group_tokens + 1;
        if (token_is(at, "(") && at[-1].kind == TOKEN_NAME && token_is(after, "as") &&
            token_is(after + 1, "( not materialized")) {
            for (const struct token *name = at + 1; name != NULL; name = token_next_item(name))
                pass->aliases[pass->alias_count++] = (struct alias){.name = name, .type = UNKNOWN};
        }
        if (!token_starts_operand(at))
            continue;
        const struct token *name = token_after_operand(at);
        name += token_is(name, "as");
        const bool is_cast = token_is(at - 1, "(") && token_is(at - 2, "cast");
        if (name->kind == TOKEN_NAME && !is_cast)
            pass->aliases[pass->alias_count++] =
                (struct alias){.name = name,
                               .value = token_is(at - 1, "select distinct all ,") ? at : NULL,
                               .type = UNKNOWN};
    }
}

/* ---- constants ---- */

/* A literal, or a parameter's value: the same rules apply to both. */
struct constant {
    enum { CONSTANT_NONE, CONSTANT_STRING, CONSTANT_NUMBER } kind;
    const char *text;
    size_t length_bytes;
};

#define NUMBER_TEXT_BYTES 32

/* Numbers the parameters as SQLite does. */
static void collect_parameters(struct pass *pass, sqlite3_stmt *statement, const json_t *params) {
    int highest = 0;
    for (const struct token *at = pass->tokens + 1; at->kind != TOKEN_NONE; at++) {
        if (at->kind != TOKEN_VALUE || strchr("xX", *at->text) != NULL)
            continue;
        int position = highest + 1;
        if (*at->text != '?') {
            char *name = sqlite3_mprintf("%.*s", (int)at->length_bytes, at->text);
            position = sqlite3_bind_parameter_index(statement, name);
            sqlite3_free(name);
        } else if (at->length_bytes > 1) {
            position = (int)strtol(at->text + 1, NULL, 10);
        }
        highest = position > highest ? position : highest;
        pass->parameters[at - pass->tokens] = params_value(statement, params, position);
    }
}

static struct constant parameter_constant(const json_t *value, char digits[NUMBER_TEXT_BYTES]) {
    const json_t *signed_text = json_object_get(value, "int64");
    const json_t *text = signed_text != NULL ? signed_text : json_object_get(value, "uint64");
    if (json_is_string(value))
        return (struct constant){CONSTANT_STRING, json_string_value(value),
                                 json_string_length(value)};
    if (json_is_string(text))
        return (struct constant){CONSTANT_NUMBER, json_string_value(text),
                                 json_string_length(text)};
    if (!json_is_number(value))
        return (struct constant){CONSTANT_NONE, "", 0};
    const int length = snprintf(digits, NUMBER_TEXT_BYTES, "%.17g", json_number_value(value));
    return (struct constant){CONSTANT_NUMBER, digits, (size_t)length};
}

/* The value of the operand at `first`. Its text may point into `digits`. */
static struct constant constant_of(const struct pass *pass, const struct token *first,
                                   char digits[NUMBER_TEXT_BYTES]) {
    const struct token *last = token_after_operand(first) - 1;
    const struct token inner = token_unquoted(first);
    if (last == first + token_is(first, "-") && last->kind == TOKEN_NUMBER)
        return (struct constant){CONSTANT_NUMBER, first->text,
                                 (size_t)(last->text - first->text) + last->length_bytes};
    if (last == first && first->kind == TOKEN_STRING)
        return (struct constant){CONSTANT_STRING, inner.text, inner.length_bytes};
    return parameter_constant(last == first ? pass->parameters[first - pass->tokens] : NULL,
                              digits);
}

static bool constant_is(struct constant value, const char *text) {
    return strlen(text) == value.length_bytes && memcmp(text, value.text, value.length_bytes) == 0;
}

/* Returns the length of the message. */
static int refuse_constant(struct pass *pass, struct constant value, const char *why) {
    const char *quote = value.kind == CONSTANT_STRING ? "'" : "";
    const int length =
        value.length_bytes < QUOTED_MAX_BYTES ? (int)value.length_bytes : QUOTED_MAX_BYTES;
    return snprintf(pass->error, SQL_ERROR_BYTES, "%s%.*s%s %s", quote, length, value.text, quote,
                    why);
}

/* ---- conversions ---- */

static int quoted_bytes(const struct token *first, const struct token *end) {
    const ptrdiff_t length = end[-1].text + end[-1].length_bytes - first->text;
    return length < QUOTED_MAX_BYTES ? (int)length : QUOTED_MAX_BYTES;
}

static void wrap(struct pass *pass, const struct token *first, const char *function) {
    struct edit *edit = &pass->edits[first - pass->tokens];
    if (edit->function != NULL)
        return;
    edit->function = function;
    pass->edits[token_after_operand(first) - 1 - pass->tokens].closed_calls++;
    pass->is_edited = true;
}

/* A value without a name is its number, so only such a number can match. */
static void check_enum_value(struct pass *pass, const struct sql_column *column,
                             struct constant value) {
    const ProtobufCEnumDescriptor *names = column->names;
    char *end;
    const long long number = strtoll(value.text, &end, 10);
    if (end > value.text && end == value.text + value.length_bytes && number == (int32_t)number &&
        protobuf_c_enum_descriptor_get_value(names, (int)number) == NULL)
        return;
    for (unsigned i = 0; i < names->n_values; i++)
        if (constant_is(value, names->values[i].name))
            return;
    int used = refuse_constant(pass, value, "is not a value of the enum");
    used +=
        snprintf(pass->error + used, SQL_ERROR_BYTES - (size_t)used, " %.100s; use", column->name);
    for (unsigned i = 0; i < names->n_values && used < ENUM_LIST_MAX_BYTES; i++)
        used += snprintf(pass->error + used, SQL_ERROR_BYTES - (size_t)used, "%s '%.100s'",
                         i > 0 ? "," : "", names->values[i].name);
    if (used >= ENUM_LIST_MAX_BYTES)
        snprintf(pass->error + used, SQL_ERROR_BYTES - (size_t)used, ", ...");
}

/* Prepares the operand at `first` for a comparison with a value of this type. */
static void convert(struct pass *pass, const struct token *first, struct type type,
                    bool is_equality) {
    const struct token *end = token_after_operand(first);
    char digits[NUMBER_TEXT_BYTES];
    uint64_t number;
    if (end == first || token_is(first, "null true false") || token_is(end - 2, "collate"))
        return;
    const struct constant value = constant_of(pass, first, digits);
    if (is_time(type) && operand_type(pass, first).kind != type.kind)
        wrap(pass, first, sql_types[type.kind].name);
    else if (type.kind == SQL_UINT64 && value.kind == CONSTANT_STRING &&
             sql_uint64_parse(value.text, value.length_bytes, &number))
        wrap(pass, first, sql_types[type.kind].name);
    else if (type.kind == SQL_FLOAT && value.kind != CONSTANT_NONE)
        wrap(pass, first, SQL_ROUND_TO_FLOAT);
    else if (type.kind == SQL_BOOL && value.kind == CONSTANT_STRING && !constant_is(value, "0") &&
             !constant_is(value, "1"))
        (void)refuse_constant(pass, value, "is text, not a bool; use true or false without quotes");
    else if (type.kind == SQL_ENUM && is_equality && value.kind != CONSTANT_NONE)
        check_enum_value(pass, type.column, value);
    else if (type.kind == SQL_ENUM && value.kind == CONSTANT_NUMBER)
        (void)refuse_constant(pass, value,
                              "is a number, but an enum sorts by name; list the names with `in`");
}

static bool is_row_value(const struct token *first) {
    return token_is(first, "(") && !token_is(first + 1, "select with values") &&
           token_next_item(first + 1) != NULL;
}

/* Only a column, a cast or a subquery has an affinity. */
static bool may_have_affinity(const struct token *first) {
    const struct token *end = token_after_term(first);
    return (end == token_after_operand(first) || token_is(end, "collate")) &&
           (token_is(first, "( cast") || (first->kind == TOKEN_NAME && !token_is(first + 1, "(") &&
                                          !token_is(first, "null true false")));
}

/* A numeric affinity makes 1 equal to both '1' and '01', whose rows an index orders separately. The
 * statement is then planned again. */
static void check_affinity(struct pass *pass, const struct token *text,
                           const struct token *number) {
    const enum sql_type a = operand_type(pass, text).kind, b = operand_type(pass, number).kind;
    if (may_have_affinity(text) && (a == SQL_STRING || a == SQL_EXPRESSION) &&
        may_have_affinity(number) &&
        ((b < SQL_STRING && b != SQL_UINT64) || b == SQL_DURATION || b == SQL_EXPRESSION))
        pass->catalog->equates_text_and_number = pass->is_edited = true;
}

static bool is_from_json(struct pass *pass, const struct token *first) {
    const struct token *end = token_after_operand(first);
    if (end != token_after_term(first))
        return token_is(end - 2, "->>");
    return is_call(first, "json_extract") ||
           (pass->has_json_table && token_is(end - 1, "value atom") &&
            operand_type(pass, first).kind == SQL_EXPRESSION);
}

/* Clients have 64-bit integers as text, which must equal the number within JSON. The member may also be
 * a string, so both sides are converted. */
static void check_json_equality(struct pass *pass, const struct token *json,
                                const struct token *first, bool is_list) {
    if (!is_from_json(pass, json))
        return;
    for (const struct token *at = first; at != NULL; at = is_list ? token_next_item(at) : NULL)
        if ((at->kind != TOKEN_STRING && at->kind != TOKEN_VALUE) ||
            token_after_operand(at) != at + 1)
            return;
    wrap(pass, json, SQL_UNQUOTE);
    for (const struct token *at = first; at != NULL; at = is_list ? token_next_item(at) : NULL)
        wrap(pass, at, SQL_UNQUOTE);
}

static void compare_values(struct pass *pass, const struct token *a, const struct token *b,
                           bool is_equality) {
    const struct type a_type = operand_type(pass, a), b_type = operand_type(pass, b);
    if (is_equality) {
        check_affinity(pass, a, b);
        check_affinity(pass, b, a);
    }
    if (is_time(a_type) || b_type.kind == SQL_EXPRESSION)
        convert(pass, b, a_type, is_equality);
    else
        convert(pass, a, b_type, is_equality);
}

static void compare(struct pass *pass, const struct token *a, const struct token *b,
                    bool is_equality) {
    if (!is_row_value(a) && !is_row_value(b))
        compare_values(pass, a, b, is_equality);
    else if (is_row_value(a) && is_row_value(b))
        for (a++, b++; a != NULL && b != NULL; a = token_next_item(a), b = token_next_item(b))
            compare_values(pass, a, b, is_equality);
}

static void check_list(struct pass *pass, const struct token *left, const struct token *item) {
    if (!token_is(item, "select")) {
        check_json_equality(pass, left, item, true);
        for (; item != NULL; item = token_next_item(item))
            compare(pass, left, item, true);
        return;
    }
    item += 1 + token_is(item + 1, "distinct all");
    if (token_is(token_after_operand(item), "from )"))
        compare(pass, left, item, true);
}

static void check_comparison(struct pass *pass, const struct token *left) {
    const struct token *sign = token_after_operand(left);
    sign += token_is(sign, "not");
    /* In a chain such as "a < b = 1", the middle operand is not compared with both others. */
    if (!token_is(sign, COMPARISONS) || token_is(left - 1, COMPARISONS))
        return;
    const struct token *right = sign + 1;
    while (token_is(sign, "is") && token_is(right, "not distinct from"))
        right++;
    const struct token *end = token_after_operand(right);
    if (token_is(sign, "in")) {
        if (token_is(right, "("))
            check_list(pass, left, right + 1);
    } else if (!token_is(sign, EQUALITIES) || !token_is(end, "< <= > >=")) {
        compare(pass, left, right, token_is(sign, EQUALITIES));
        if (token_is(sign, EQUALITIES)) {
            check_json_equality(pass, left, right, false);
            check_json_equality(pass, right, left, false);
        }
    }
    if (token_is(sign, "between") && token_is(end, "and"))
        compare(pass, left, end + 1, false);
}

static void check_case(struct pass *pass, const struct token *first) {
    if (!token_is(token_after_operand(first + 1), "when") || token_is(first + 1, "when"))
        return;
    for (const struct token *at = first + 1; at < first + first->group_tokens;
         at += at->group_tokens + 1)
        if (token_is(at, "when"))
            compare(pass, first + 1, at + 1, true);
}

/* The default in coalesce(time, 'never') may be any text, so it is converted only if it is a time. */
static void check_arguments(struct pass *pass, const struct token *name) {
    const struct type type = call_type(pass, name);
    if (!is_time(type) || token_next_item(name + 2) == NULL)
        return;
    for (const struct token *item = name + 2; item != NULL; item = token_next_item(item)) {
        char digits[NUMBER_TEXT_BYTES];
        const struct constant value = constant_of(pass, item, digits);
        struct known_time time;
        if (token_is(name, "min max nullif") ||
            (value.kind == CONSTANT_STRING &&
             sql_time_read(type.kind, value.text, value.length_bytes, &time)))
            convert(pass, item, type, false);
    }
}

/* A result shows a timestamp with a T and a Z, which its value in SQL lacks. */
static void check_pattern(struct pass *pass, const struct token *left) {
    const struct token *sign = token_after_operand(left);
    char digits[NUMBER_TEXT_BYTES];
    sign += token_is(sign, "not");
    if (!token_is(sign, "like glob") || operand_type(pass, left).kind != SQL_TIMESTAMP)
        return;
    const struct constant pattern = constant_of(pass, sign + 1, digits);
    if (strcspn(pattern.text, "TtZz") < pattern.length_bytes)
        (void)refuse_constant(pass, pattern,
                              "matches no timestamp, which is text such as '2026-03-04 09:30:00'");
}

/* SQLite would compute with the year alone. */
static void check_arithmetic(struct pass *pass, const struct token *first) {
    const struct token *end = token_after_operand(first);
    const bool is_summed = token_is(first - 1, "(") && token_is(first - 2, "sum total avg") &&
                           token_is(token_after_term(first), ")");
    for (const struct token *at = first, *next; at < end; at = next + 1) {
        next = token_after_term(at);
        const bool is_computed = is_summed || token_is(next, "+ - * / %") ||
                                 (at > first + 1 && token_is(at - 1, "+ - * / %"));
        if (next == at || !is_computed || term_type(pass, at).kind != SQL_TIMESTAMP)
            continue;
        const int length = quoted_bytes(at, next);
        snprintf(pass->error, SQL_ERROR_BYTES,
                 "cannot compute with the timestamp %.*s; use unixepoch(%.*s) for its seconds, or "
                 "datetime(%.*s, '+1 hour') to shift it",
                 length, at->text, length, at->text, length, at->text);
        return;
    }
}

/* ---- the statement ---- */

/* The FROM of a single SELECT that refers to no result column by its position; otherwise NULL. */
static const struct token *simple_from(const struct token *tokens) {
    const struct token *from = NULL, *group_end = tokens;
    bool has_by = false;
    if (!token_is(tokens + 1, "select"))
        return NULL;
    for (const struct token *at = tokens + 2; at->kind != TOKEN_NONE; at++) {
        if (at > group_end && at->group_tokens > 0)
            group_end = at + at->group_tokens;
        has_by |= at > group_end && token_is(at, "by");
        if (token_is(at, "select values natural") ||
            (has_by && at > group_end && at->kind == TOKEN_NUMBER && token_is(at - 1, "by ,")))
            return NULL;
        if (from == NULL && token_is(at, "from"))
            from = at;
    }
    return from;
}

static bool is_only_output(const struct token *tokens, const struct token *from, const char *name) {
    const struct token *group_end = tokens;
    for (const struct token *at = tokens + 1; at->kind != TOKEN_NONE; at++) {
        if (at > group_end && at->group_tokens > 0)
            group_end = at + at->group_tokens;
        if (token_has_name(at, name) &&
            (at > from || at < group_end || !token_is(at + 1, ", from") ||
             !token_is(token_is(at - 1, ".") ? at - 3 : at - 1, "select ,")))
            return false;
    }
    return true;
}

static void mark_output_columns(const struct pass *pass) {
    const struct token *from = simple_from(pass->tokens);
    for (uint32_t t = 0; from != NULL && t < pass->catalog->stored_count; t++) {
        const struct sql_table *table = &pass->catalog->tables[t];
        struct sql_column *columns = (struct sql_column *)table->columns;
        for (uint32_t i = 0; table->is_queried && i < table->column_count; i++)
            columns[i].is_only_output = columns[i].type == SQL_DURATION &&
                                        is_only_output(pass->tokens, from, columns[i].name);
    }
}

static char *edited_statement(const struct pass *pass, const char *sql) {
    sqlite3_str *text = sqlite3_str_new(NULL);
    for (const struct token *at = pass->tokens + 1; at->kind != TOKEN_NONE; at++) {
        const struct edit *edit = &pass->edits[at - pass->tokens];
        sqlite3_str_append(text, sql, (int)(at->text - sql));
        if (edit->function != NULL)
            sqlite3_str_appendf(text, " %s(", edit->function);
        sqlite3_str_append(text, at->text, (int)at->length_bytes);
        sqlite3_str_appendchar(text, (int)edit->closed_calls, ')');
        sql = at->text + at->length_bytes;
    }
    return sqlite3_str_finish(text);
}

static enum sql_status run_pass(struct pass *pass, sqlite3_stmt *statement,
                                const struct sql_query *query, char **ret_sql) {
    collect_parameters(pass, statement, query->params);
    collect_aliases(pass);
    for (const struct token *at = pass->tokens + 1; at->kind != TOKEN_NONE; at++) {
        if (token_starts_operand(at)) {
            check_comparison(pass, at);
            check_pattern(pass, at);
            check_arithmetic(pass, at);
        }
        if (token_is(at, "case"))
            check_case(pass, at);
        else if (is_call(at, "min max nullif coalesce ifnull iif"))
            check_arguments(pass, at);
        if (pass->error[0] != '\0')
            return SQL_INVALID;
    }
    mark_output_columns(pass);
    if (pass->is_edited && (*ret_sql = edited_statement(pass, query->sql)) == NULL)
        return SQL_OVER_LIMIT;
    return SQL_OK;
}

enum sql_status comparisons_rewrite(struct sql_catalog *catalog, sqlite3_stmt *statement,
                                    const struct sql_query *query, char **ret_sql,
                                    char ret_error[SQL_ERROR_BYTES]) {
    struct pass pass = {.catalog = catalog, .tokens = tokens_split(query->sql), .error = ret_error};
    size_t count = 1;
    *ret_sql = NULL;
    ret_error[0] = '\0';
    while (pass.tokens != NULL && pass.tokens[count].kind != TOKEN_NONE)
        count++;
    pass.edits = calloc(count, sizeof *pass.edits);
    pass.parameters = (const json_t **)calloc(count, sizeof(const json_t *));
    pass.aliases = calloc(2 * count, sizeof *pass.aliases); /* at most two for each token */
    const enum sql_status status =
        pass.tokens != NULL && pass.edits != NULL && pass.parameters != NULL && pass.aliases != NULL
            ? run_pass(&pass, statement, query, ret_sql)
            : SQL_OVER_LIMIT;
    sqlite3_free(pass.tokens);
    free(pass.edits);
    free((void *)pass.parameters);
    free(pass.aliases);
    return status;
}
