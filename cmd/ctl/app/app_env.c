#include "ctl/app/app_env.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/buffer.h"
#include "common/config_lines.h"

#define FILE_MAX_BYTES 65536
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-"

struct variable {
    char *name, *value;
};

static void normalize_line_ends(char *text) {
    char *to = text;
    for (const char *from = text; *from; from++)
        if (from[0] != '\r' || from[1] != '\n')
            *to++ = (char)(*from == '\r' ? '\n' : *from);
    *to = '\0';
}

static void expand_line_breaks(char *text) {
    char *to = text;
    for (const char *from = text; *from; from++)
        if (from[0] == '\\' && (from[1] == 'n' || from[1] == 'r'))
            *to++ = *++from == 'n' ? '\n' : '\r';
        else
            *to++ = *from;
    *to = '\0';
}

static bool is_quote(char character) {
    return character == '"' || character == '\'' || character == '`';
}

/* Returns the quote that closes the one at `open`, or NULL. Only a comment may follow it. */
static char *closing_quote(char *open) {
    char *at = strchr(open + 1, *open);
    while (at && at[-1] == '\\')
        at = strchr(at + 1, *open);
    return at && strchr("#\n", at[1 + strspn(at + 1, " \t")]) ? at : NULL;
}

/* Returns the end of the line, or of a later one if a quoted value continues there. */
static char *entry_end(char *line) {
    char *sign = line + strcspn(line, "=:#;\n");
    if (*sign != '=' && *sign != ':')
        return strchrnul(line, '\n');
    char *value = sign + 1 + strspn(sign + 1, " \t");
    char *close = is_quote(*value) ? closing_quote(value) : NULL;
    return strchrnul(close ? close : value, '\n');
}

static bool is_semicolon(const char *value, const char *mark) {
    (void)value;
    return *mark == ';';
}

/* Returns NULL or a warning. Sets *ret_value unless the text is unusable. */
static const char *parse_value(char *text, char **ret_value) {
    char *close = is_quote(*text) ? closing_quote(text) : NULL;
    if (!close) {
        char *comment = config_lines_comment(text, is_semicolon);
        if (comment)
            *comment = '\0';
        text = config_lines_trim(text);
        if (!is_quote(*text)) {
            *ret_value = text;
            return strchr(text, '#') ? "the value includes its #, where dotenv would start a "
                                       "comment; put quotes around the value"
                                     : NULL;
        }

        close = text + strlen(text) - 1; /* as in "{"a":1}" or "C:\" */
        if (close == text || *close != *text)
            return "the value must end with the quote that starts it";
    }

    *close = '\0';
    *ret_value = text + 1;
    if (*text == '"')
        expand_line_breaks(*ret_value);
    return NULL;
}

/* Returns NULL or a warning. The variable gets a value only if the entry defines one. */
static const char *parse_entry(char *entry, struct variable *ret_variable) {
    if (*entry == '\0' || *entry == '#' || *entry == ';')
        return NULL;
    char *sign = strpbrk(entry, "=:");
    if (!sign)
        return "expected NAME=VALUE";

    *sign = '\0';
    const bool is_exported = !strncmp(entry, "export ", 7) || !strncmp(entry, "export\t", 7);
    char *name = ret_variable->name = config_lines_trim(entry + (is_exported ? 7 : 0));
    if (*name == '\0' || name[strspn(name, NAME_CHARACTERS)] != '\0')
        return "expected NAME=VALUE, with a name of letters, digits and underscores";
    return parse_value(config_lines_trim(sign + 1), &ret_variable->value);
}

void app_env_load(const char *path) {
    static char text[FILE_MAX_BYTES + 1];
    char why[CONFIG_LINES_WHY_BYTES];
    if (access(path, F_OK))
        return;
    if (config_lines_load(path, text, FILE_MAX_BYTES, why)) {
        fprintf(stderr, "maroonctl: %s: %s\n", path, why);
        return;
    }
    normalize_line_ends(text);

    struct buffer variables = {0};
    unsigned line = 1;
    for (char *entry = text, *next; *entry; entry = next) {
        const unsigned first_line = line;
        char *end = entry_end(entry);
        next = end + (*end == '\n');
        for (const char *at = entry; at < next; at++)
            line += *at == '\n';
        *end = '\0';

        struct variable variable = {0};
        const char *warning = parse_entry(config_lines_trim(entry), &variable);
        if (warning)
            fprintf(stderr, "maroonctl: %s:%u: %s\n", path, first_line, warning);
        if (variable.value)
            buffer_add(&variables, &variable, sizeof variable);
    }

    /* Backwards, because the last definition of a name counts. */
    const struct variable *all = (const void *)variables.bytes;
    for (size_t i = variables.length_bytes / sizeof *all; i-- > 0;)
        (void)setenv(all[i].name, all[i].value, 0);
    buffer_free(&variables);
}
