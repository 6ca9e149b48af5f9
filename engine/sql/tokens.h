/* tokens: splits a statement that SQLite has accepted into tokens, and finds where its operands end.
 *
 * Internal to sql/. Threads: any. Ownership: tokens point into the statement. */
#ifndef MAROON_SQL_TOKENS_H
#define MAROON_SQL_TOKENS_H

#include <stdbool.h>
#include <stdint.h>

enum token_kind {
    TOKEN_NONE,    /* before the first token and after the last one */
    TOKEN_KEYWORD, /* one that cannot start an operand; other keywords count as names */
    TOKEN_NAME,
    TOKEN_STRING,
    TOKEN_NUMBER,
    TOKEN_VALUE, /* a parameter or a blob */
    TOKEN_SYMBOL
};

struct token {
    const char *text;
    uint32_t length_bytes;
    enum token_kind kind;
    uint32_t group_tokens; /* of "(" and CASE: the distance to the ")" or END; otherwise 0 */
};

/* The first token is at index 1, and two TOKEN_NONE follow the last. Release the array with
 * sqlite3_free. NULL: no memory. */
struct token *tokens_split(const char *sql);

/* Whether the token is one of these words or symbols, which are separated by spaces. Ignores case. */
bool token_is(const struct token *token, const char *choices);

/* The text of a name or a string without its quotes. */
struct token token_unquoted(const struct token *token);
bool token_has_name(const struct token *token, const char *name);
bool tokens_have_same_name(const struct token *a, const struct token *b);

/* These return the token after the expression at `first`, or `first` if none starts there. A term is a
 * literal, a column, a call, a CASE or something in parentheses. An operand is what a comparison can
 * have on one side: terms, and the operators that bind more tightly. */
const struct token *token_after_term(const struct token *first);
const struct token *token_after_operand(const struct token *first);

/* The start of the next item of a list, or NULL after the last one. */
const struct token *token_next_item(const struct token *item);

/* False within an operand, as after an operator or the name of a function. */
bool token_starts_operand(const struct token *token);

#endif
