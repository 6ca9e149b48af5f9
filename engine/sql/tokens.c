#include "sql/tokens.h"

#include <ctype.h>
#include <sqlite3.h>
#include <string.h>
#include <strings.h>

#define OPERATORS "+ - * / % || -> ->> & | << >>"
#define KEYWORDS                                                                                  \
    "all and as between by collate distinct else escape except from glob group having in "        \
    "intersect is isnull join like limit not notnull on or order regexp select then union using " \
    "values when where with"

bool token_is(const struct token *token, const char *choices) {
    for (size_t length; *choices != '\0'; choices += length + (choices[length] == ' ')) {
        length = strcspn(choices, " ");
        if (length == token->length_bytes && strncasecmp(token->text, choices, length) == 0)
            return true;
    }
    return false;
}

struct token token_unquoted(const struct token *token) {
    struct token inner = *token;
    if (inner.length_bytes >= 2 && strchr("'\"`[", *inner.text) != NULL) {
        inner.text++;
        inner.length_bytes -= 2;
    }
    return inner;
}

bool tokens_have_same_name(const struct token *a, const struct token *b) {
    const struct token x = token_unquoted(a), y = token_unquoted(b);
    return a->kind == TOKEN_NAME && b->kind == TOKEN_NAME && x.length_bytes == y.length_bytes &&
           strncasecmp(x.text, y.text, x.length_bytes) == 0;
}

bool token_has_name(const struct token *token, const char *name) {
    return tokens_have_same_name(token,
                                 &(struct token){name, (uint32_t)strlen(name), TOKEN_NAME, 0});
}

/* ---- splitting ---- */

static bool is_word_character(char c) {
    return isalnum((unsigned char)c) || c == '_' || c == '$' || (c & 0x80) != 0;
}

static const char *skip_past(const char *text, const char *end) {
    const char *found = strstr(text, end);
    return found != NULL ? found + strlen(end) : text + strlen(text);
}

static const char *skip_blanks(const char *at) {
    for (;;) {
        if (isspace((unsigned char)*at))
            at++;
        else if (strncmp(at, "--", 2) == 0 || strncmp(at, "/*", 2) == 0)
            at = skip_past(at + 2, *at == '-' ? "\n" : "*/");
        else
            return at;
    }
}

static const char *skip_quoted(const char *at) {
    const char end[] = {*at == '[' ? ']' : *at, '\0'};
    do
        at = skip_past(at + 1, end);
    while (*at == *end && *end != ']');
    return at;
}

static struct token read_token(const char *start) {
    struct token token = {.text = start, .kind = TOKEN_SYMBOL};
    const char *at = start + 1;
    if (strchr("'\"`[", *start) != NULL) {
        token.kind = *start == '\'' ? TOKEN_STRING : TOKEN_NAME;
        at = skip_quoted(start);
    } else if (tolower((unsigned char)*start) == 'x' && *at == '\'') {
        token.kind = TOKEN_VALUE;
        at = skip_quoted(at);
    } else if (isdigit((unsigned char)start[*start == '.'])) {
        token.kind = TOKEN_NUMBER;
        while (is_word_character(*at) || *at == '.' ||
               ((*at == '+' || *at == '-') && tolower((unsigned char)at[-1]) == 'e'))
            at++;
    } else if (is_word_character(*start) || strchr("?:@#", *start) != NULL) {
        token.kind = strchr("?:@#$", *start) != NULL ? TOKEN_VALUE : TOKEN_NAME;
        while (*start == '?' ? isdigit((unsigned char)*at) : is_word_character(*at))
            at++;
    } else {
        while (*at != '\0' && token_is(&(struct token){start, (uint32_t)(at + 1 - start), 0, 0},
                                       OPERATORS " <= >= <> != =="))
            at++;
    }
    token.length_bytes = (uint32_t)(at - start);
    if (token.kind == TOKEN_NAME && token_is(&token, KEYWORDS))
        token.kind = TOKEN_KEYWORD;
    return token;
}

/* While a group is open, its group_tokens holds the index of the enclosing group. */
static void match_groups(struct token *tokens) {
    uint32_t open = 0, i = 1;
    for (; tokens[i].kind != TOKEN_NONE; i++) {
        /* A column can be called "end". */
        const bool ends_case = token_is(&tokens[i], "end") && token_is(&tokens[open], "case") &&
                               (token_is(&tokens[i - 1], ") end isnull notnull") ||
                                (tokens[i - 1].kind != TOKEN_KEYWORD &&
                                 tokens[i - 1].kind != TOKEN_SYMBOL && open != i - 1));
        if (token_is(&tokens[i], "( case")) {
            tokens[i].group_tokens = open;
            open = i;
        } else if (open != 0 && (ends_case || token_is(&tokens[i], ")"))) {
            const uint32_t outer = tokens[open].group_tokens;
            tokens[open].group_tokens = i - open;
            tokens[i].kind = TOKEN_SYMBOL;
            open = outer;
        }
    }
    for (uint32_t outer; open != 0; open = outer) { /* only if this lexer differs from SQLite's */
        outer = tokens[open].group_tokens;
        tokens[open].group_tokens = i - 1 - open;
    }
}

struct token *tokens_split(const char *sql) {
    size_t count = 0;
    for (const char *at = sql; *(at = skip_blanks(at)) != '\0'; count++)
        at += read_token(at).length_bytes;
    struct token *tokens = sqlite3_malloc64((count + 3) * sizeof *tokens);
    if (tokens == NULL)
        return NULL;
    tokens[0] = tokens[count + 1] = tokens[count + 2] = (struct token){.text = ""};
    for (size_t i = 1; i <= count; i++) {
        tokens[i] = read_token(skip_blanks(sql));
        sql = tokens[i].text + tokens[i].length_bytes;
    }
    match_groups(tokens);
    return tokens;
}

/* ---- expressions ---- */

static const struct token *after_group(const struct token *token) {
    return token + token->group_tokens + 1;
}

const struct token *token_after_term(const struct token *first) {
    if (first->group_tokens > 0)
        return after_group(first);
    if (first->kind == TOKEN_NONE || first->kind == TOKEN_KEYWORD || first->kind == TOKEN_SYMBOL)
        return first;
    const struct token *at = first + 1;
    while (token_is(at, ".") && at[1].kind != TOKEN_NONE)
        at += 2;
    if (first->kind != TOKEN_NAME || !token_is(at, "("))
        return at;
    at = after_group(at);
    if (token_is(at, "filter") && token_is(at + 1, "("))
        at = after_group(at + 1);
    if (token_is(at, "over") && (token_is(at + 1, "(") || at[1].kind == TOKEN_NAME))
        at = after_group(at + 1);
    return at;
}

const struct token *token_after_operand(const struct token *first) {
    for (const struct token *at = first;; at++) {
        while (token_is(at, "+ - ~"))
            at++;
        const struct token *end = token_after_term(at);
        if (end == at)
            return first;
        for (at = end; token_is(at, "collate") && at[1].kind != TOKEN_NONE;)
            at += 2;
        if (!token_is(at, OPERATORS))
            return at;
    }
}

const struct token *token_next_item(const struct token *item) {
    while (item->kind != TOKEN_NONE && !token_is(item, ", )"))
        item = after_group(item);
    return token_is(item, ",") ? item + 1 : NULL;
}

bool token_starts_operand(const struct token *token) {
    const struct token *before = token - 1;
    const bool is_expected = before->kind == TOKEN_KEYWORD
                                 ? !token_is(before, "as collate in using")
                                 : token_is(before, "( , = == != <> < <= > >= case");
    return is_expected && token_after_operand(token) != token;
}
