#include "common/secrets.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#define NAME_MAX_BYTES 128   /* the rest of a longer name is ignored */
#define TOKEN_LEAST_BYTES 16 /* so that "Bearer token required" stays readable */
#define ALPHANUMERIC "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define QUOTES_AND_BLANKS " \t\r\n\"'<>\\"

/* ---- names ---- */

/* From level 10 on, replicated errors depend on these lists (runtime/tables/key_text.h), so a change
 * needs a new level.
 *
 * These are parts of a name in the form "_api_key_$": each word is between underscores. */
static const char *const SECRET_PARTS[] = {
    "password",       "passwd",   "passphrase",       "credential", "cookie",
    "secret_",        "secrets_", "secretkey",        "token_",     "tokens_",
    "apikey",         "api_key",  "private_key",      "access_key", "signing_key",
    "encryption_key", "_jwt_$",   "_authorization_$", NULL};
/* STRIPE_KEY is a secret, but a field such as order_key identifies a row. */
static const char *const VARIABLE_PARTS[] = {"key_", "keys_", "_pass_", "_webhook_url_", NULL};
/* TOKEN_AUDIENCE only describes a secret. */
static const char *const DESCRIBING_PARTS[] = {"_type_$",   "_name_$",     "_file_$",
                                               "_path_$",   "_prefix_$",   "_domain_$",
                                               "_issuer_$", "_audience_$", NULL};

static bool has_part(const char *words, const char *const *parts) {
    while (*parts && !strstr(words, *parts))
        parts++;
    return *parts != NULL;
}

bool secrets_is_name_bytes(const void *name, size_t length_bytes) {
    const unsigned char *letters = name;
    char words[2 * NAME_MAX_BYTES + 4], *end = words;
    bool is_variable = true;

    *end++ = '_';
    for (size_t i = 0; i < length_bytes && i < NAME_MAX_BYTES; i++) {
        if (i > 0 && islower(letters[i - 1]) && isupper(letters[i]))
            *end++ = '_';
        *end++ = (char)(isalpha(letters[i]) ? tolower(letters[i]) : '_');
        is_variable &= !islower(letters[i]);
    }
    memcpy(end, "_$", sizeof "_$");

    return (has_part(words, SECRET_PARTS) || (is_variable && has_part(words, VARIABLE_PARTS))) &&
           !has_part(words, DESCRIBING_PARTS);
}

bool secrets_is_name(const char *name) {
    return secrets_is_name_bytes(name, strlen(name));
}

/* ---- credentials in text ---- */

static void hide_url_users(char *text) {
    for (char *at = text; (at = strstr(at, "://"));) {
        at += strlen("://");
        const char *sign = memrchr(at, '@', strcspn(at, "/?#" QUOTES_AND_BLANKS));
        if (sign)
            memset(at, '*', (size_t)(sign - at));
    }
}

static void hide_tokens(char *text, const char *scheme) {
    for (char *at = text; (at = strstr(at, scheme));) {
        at += strlen(scheme);
        const size_t token_bytes = strspn(at, ALPHANUMERIC "-._~+/=");
        if (token_bytes >= TOKEN_LEAST_BYTES)
            memset(at, '*', token_bytes);
    }
}

static const char *name_before(const char *text, const char *end) {
    while (end > text && strchr(ALPHANUMERIC "-_", end[-1]))
        end--;
    return end;
}

/* As in JSON, also inside a string, and as Node.js prints an object. A value that is cut takes the rest
 * of the text. */
static void hide_properties(char *text) {
    for (char *colon = text; (colon = strchr(colon, ':')); colon++) {
        const char *name_end = colon;
        if (name_end > text && strchr("\"'", name_end[-1]))
            do
                name_end--;
            while (name_end > text && name_end[-1] == '\\');
        const char *name = name_before(text, name_end);
        char *quote = colon + 1 + strspn(colon + 1, " ");
        const size_t quote_bytes = strspn(quote, "\\") + 1;
        char *value = quote + quote_bytes;
        if (!strspn(value - 1, "\"'`") || !strncmp(value, SECRETS_HIDDEN, strlen(SECRETS_HIDDEN)) ||
            !secrets_is_name_bytes(name, (size_t)(name_end - name)))
            continue;

        const char *end = value;
        while (*end && (strncmp(end, quote, quote_bytes) != 0 || end[-1] == '\\'))
            end++;
        memset(value, '*', (size_t)(end - value));
    }
}

static void hide_parameters(char *text) {
    for (char *sign = text; (sign = strchr(sign, '=')); sign++) {
        const char *name = name_before(text, sign);
        const bool is_query_key =
            name > text && strchr("?&", name[-1]) && !strncmp(name, "key=", 4);
        if (is_query_key || secrets_is_name_bytes(name, (size_t)(sign - name)))
            memset(sign + 1, '*', strcspn(sign + 1, "&;" QUOTES_AND_BLANKS));
    }
}

void secrets_hide_credentials(char *text) {
    hide_properties(text);
    hide_url_users(text);
    hide_tokens(text, "Bearer ");
    hide_tokens(text, "Basic ");
    hide_parameters(text);
}

/* ---- known values ---- */

bool secrets_add(struct secrets *s, const char *text) {
    size_t place = 0;
    for (size_t i = 0; i < s->count; i++)
        if (!strcmp(s->texts[i], text))
            return true;
    char **texts = realloc(s->texts, (s->count + 1) * sizeof texts[0]);
    char *copy = texts ? strdup(text) : NULL;
    if (texts)
        s->texts = texts;
    if (!copy)
        return false;
    while (place < s->count && strlen(texts[place]) >= strlen(text))
        place++;
    memmove(texts + place + 1, texts + place, (s->count - place) * sizeof texts[0]);
    texts[place] = copy;
    s->count++;
    return true;
}

void secrets_remove(struct secrets *s, const char *text) {
    for (size_t i = 0; i < s->count; i++) {
        if (strcmp(s->texts[i], text) != 0)
            continue;
        explicit_bzero(s->texts[i], strlen(s->texts[i]));
        free(s->texts[i]);
        memmove(s->texts + i, s->texts + i + 1, (--s->count - i) * sizeof s->texts[0]);
        return;
    }
}

void secrets_end(struct secrets *s) {
    for (size_t i = 0; i < s->count; i++) {
        explicit_bzero(s->texts[i], strlen(s->texts[i]));
        free(s->texts[i]);
    }
    free(s->texts);
    *s = (struct secrets){0};
}

void secrets_hide(const struct secrets *s, char *text) {
    const size_t least = SECRETS_LEAST_BYTES / 2;
    size_t length = strlen(text), hidden = 0;
    for (size_t i = 0; i < s->count; i++) {
        size_t begun = strlen(s->texts[i]);
        begun = begun < length ? begun : length;
        while (begun >= least && memcmp(text + length - begun, s->texts[i], begun) != 0)
            begun--;
        if (begun >= least && begun > hidden)
            hidden = begun;
    }
    memset(text + length - hidden, '*', hidden);
    for (size_t i = 0; i < s->count; i++)
        for (char *at = text; (at = strstr(at, s->texts[i])); at += strlen(s->texts[i]))
            memset(at, '*', strlen(s->texts[i]));
}
