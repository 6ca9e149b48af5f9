#include "common/config_lines.h"

#include <stdio.h>
#include <string.h>

#include <maroon/error.h>

#include "common/io.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* ---- lines ---- */

/* The length of the blank at `text`, or 0. */
static size_t blank_bytes(const char *text) {
    static const char *const blanks[] = {
        " ",           "\t", "\r", "\n", "\f", "\v", "\xc2\xa0", "\xe2\x80\x8b", BYTE_ORDER_MARK,
        "\xe3\x80\x80"};
    for (size_t i = 0; i < sizeof blanks / sizeof *blanks; i++)
        if (strncmp(text, blanks[i], strlen(blanks[i])) == 0)
            return strlen(blanks[i]);
    return 0;
}

static char *skip_blanks(char *text) {
    while (blank_bytes(text) > 0)
        text += blank_bytes(text);
    return text;
}

char *config_lines_trim(char *text) {
    size_t blank;
    text = skip_blanks(text);
    char *end = text;
    for (char *at = text; *at != '\0'; at += blank > 0 ? blank : 1) {
        blank = blank_bytes(at);
        if (blank == 0)
            end = at + 1;
    }
    *end = '\0';
    return text;
}

char *config_lines_next(char **rest, unsigned *number) {
    while (*rest != NULL) {
        char *line = *rest, *end = line + strcspn(line, "\r\n");
        *rest = *end != '\0' ? end + 1 + (end[0] == '\r' && end[1] == '\n') : NULL;
        *end = '\0';
        ++*number;
        line = config_lines_trim(line);
        if (*line != '\0' && *line != '#' && *line != ';')
            return line;
    }
    return NULL;
}

char *config_lines_split(char *line) {
    char *sign = strpbrk(line, "=:");
    const char *comment = config_lines_comment(line, NULL);
    if (sign == NULL || (comment != NULL && comment < sign))
        return NULL;
    *sign = '\0';
    (void)config_lines_trim(line);
    return config_lines_trim(sign + 1);
}

/* ---- values ---- */

bool config_lines_unquote(char *value, bool nests) {
    char *end = *value == '"' || *value == '\'' ? strchr(value + 1, *value) : NULL;
    for (; end != NULL; end = nests ? strchr(end + 1, *value) : NULL) {
        const char *next = skip_blanks(end + 1);
        /* The first semicolon of "a="1"; b="2"" starts no comment. */
        if (*next == '\0' || *next == '#' ||
            (*next == ';' && (next > end + 1 || strchr(next, *value) == NULL))) {
            *end = '\0';
            memmove(value, value + 1, (size_t)(end - value));
            return true;
        }
    }
    return false;
}

char *config_lines_comment(char *value, bool (*belongs)(const char *value, const char *mark)) {
    for (char *at = value; *at != '\0'; at++) {
        char *mark = at + blank_bytes(at);
        const bool starts =
            mark > at ? *mark == '#' || *mark == ';'
                      : at == value && (*at == '#' ||
                                        (*at == ';' && (at[1] == '\0' || blank_bytes(at + 1) > 0)));
        if (starts && (belongs == NULL || !belongs(value, mark)))
            return mark;
    }
    return NULL;
}

const char *config_lines_value(char *value, bool (*belongs)(const char *value, const char *mark)) {
    if (config_lines_unquote(value, false))
        return NULL;
    char *comment = config_lines_comment(value, belongs);
    if (comment != NULL && *comment == ';') /* it may separate the items of a list */
        return "start a comment with #, separate items with commas, or put quotes around a value "
               "that has a ;";
    if (comment != NULL)
        *comment = '\0';
    (void)config_lines_trim(value);
    return *value == '"' || *value == '\'' ? "quotes go around the whole value" : NULL;
}

/* ---- files ---- */

/* NULL if the text may be UTF-8. */
static const char *other_encoding(const char *text, size_t length) {
    const char *zero = memchr(text, '\0', length);
    if (length >= 4 &&
        (memcmp(text, "\xff\xfe\0\0", 4) == 0 || memcmp(text, "\0\0\xfe\xff", 4) == 0))
        return "UTF-32";
    if (length >= 2 && (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0 ||
                        (zero != NULL && zero - text < 2 && memchr(text, '\n', length) != NULL)))
        return "UTF-16";
    return zero != NULL ? "not text" : NULL;
}

int config_lines_load(const char *path, char *ret_text, size_t max_bytes,
                      char ret_why[CONFIG_LINES_WHY_BYTES]) {
    const ssize_t got = io_read_file(path, ret_text, max_bytes + 1);
    if (got < 0) {
        const int error = errno;
        snprintf(ret_why, CONFIG_LINES_WHY_BYTES, "%s", strerror(error));
        errno = error;
        return MRN_ERR_IO;
    }
    const size_t length = (size_t)got, mark_bytes = strlen(BYTE_ORDER_MARK);
    if (length > max_bytes) {
        snprintf(ret_why, CONFIG_LINES_WHY_BYTES, "longer than %zu bytes", max_bytes);
        return MRN_ERR_INVALID;
    }
    const char *encoding = other_encoding(ret_text, length);
    if (encoding != NULL) {
        snprintf(ret_why, CONFIG_LINES_WHY_BYTES, "%s; save it as UTF-8", encoding);
        return MRN_ERR_INVALID;
    }
    ret_text[length] = '\0';
    if (strncmp(ret_text, BYTE_ORDER_MARK, mark_bytes) == 0)
        memmove(ret_text, ret_text + mark_bytes, length - mark_bytes + 1);
    return 0;
}

int config_lines_load_token(const char *path, char *ret_token, size_t max_bytes,
                            char ret_why[CONFIG_LINES_WHY_BYTES]) {
    char text[CONFIG_LINES_TOKEN_MAX_BYTES + 1];
    int error = config_lines_load(path, text, CONFIG_LINES_TOKEN_MAX_BYTES, ret_why);
    const char *token = error == 0 ? config_lines_trim(text) : "";
    size_t length = 0;
    while (token[length] >= ' ' && token[length] <= '~')
        length++;
    if (error == 0 && (length == 0 || length > max_bytes || token[length] != '\0')) {
        snprintf(ret_why, CONFIG_LINES_WHY_BYTES,
                 "it must hold one token: one line of up to %zu letters, digits and signs",
                 max_bytes);
        error = MRN_ERR_INVALID;
    }
    snprintf(ret_token, max_bytes + 1, "%s", error == 0 ? token : "");
    explicit_bzero(text, sizeof text);
    return error;
}
