/* A config file as people and their tools save it: `key = value` or `key: value`, with comments,
 * quotes, blanks of any kind, and any end of line. What could mean two things is refused. */
#include "common/config_lines.h"
#include "config/config_internal.h"

#include <string.h>

#include <maroon/error.h>

#define FILE_MAX_BYTES 32768

static bool is_semicolon(const char *value, const char *mark) {
    (void)value;
    return *mark == ';';
}

/* What could be meant otherwise is told, since a wrong password shows late. */
static void secret_value(struct config_reader *reader, const char *name, char *value) {
    char *comment = config_lines_comment(value, is_semicolon);
    if (config_lines_comment(value, NULL) != comment)
        config_note(reader->config, "%s: the ; is part of %s; start a comment with #",
                    reader->where, name);
    if (comment != NULL && comment[1] != ' ' && comment[1] != '\t' && comment[1] != '\0')
        config_note(reader->config,
                    "%s: %s ends before the #; if that belongs to it, put the value in quotes",
                    reader->where, name);
    if (comment != NULL)
        *comment = '\0';
    if (strcmp(config_lines_trim(value), "(set)") == 0)
        config_note(reader->config,
                    "%s: %s = (set) is what --check-config shows in its place: put the value here",
                    reader->where, name);
}

/* Cuts the comment and quotes off. */
static int plain_value(struct config_reader *reader, const struct config_key *key, const char *name,
                       char *value) {
    if (key->form != CONFIG_FORM_SECRET) {
        const char *why = config_lines_value(value, NULL);
        return why == NULL
                   ? 0
                   : config_refuse(reader, MRN_ERR_INVALID, "%s: %s = %.80s: %s", reader->where,
                                   name, strchr(value, '@') ? "..." : value, why);
    }
    if (config_lines_unquote(value, false))
        config_note(reader->config,
                    "%s: %s: the quotes around it are not part of it; if they are, put others "
                    "around them",
                    reader->where, name);
    else
        secret_value(reader, name, value);
    return 0;
}

static int file_line(struct config_reader *reader, char *line, unsigned number) {
    if (*line == '[' || *line == '{')
        return config_refuse(reader, MRN_ERR_INVALID,
                             "%s: \"%.80s\": there are no sections; a line is key = value",
                             reader->where, line);
    char *value = config_lines_split(line);
    if (value == NULL) {
        line[strcspn(line, " \t")] = '\0'; /* what follows may be a password */
        return config_refuse(reader, MRN_ERR_INVALID,
                             "%s: \"%.80s\" is not of the form key = value", reader->where, line);
    }
    const char *name = line;
    int index = config_key_find(name, strlen(name));
    char nearest[80];
    if (index < 0)
        return config_refuse(reader, MRN_ERR_NOT_FOUND, "%s: unknown key \"%.80s\"%s; see --help",
                             reader->where, name, config_key_nearest(name, "", nearest));
    const struct config_key *key = &config_keys[index];
    if (reader->line[index] != 0)
        config_note(reader->config, "%s: %s stands in line %u, too; this one counts", reader->where,
                    name, reader->line[index]);
    reader->line[index] = number;
    reader->key_count++;
    if ((key->programs & reader->config->program) == 0)
        return 0; /* one file may serve node, gateway and operator */
    int error = plain_value(reader, key, name, value);
    return error != 0 ? error : config_reader_set(reader, index, name, value);
}

static int file_text(struct config_reader *reader, const char *path, char *text) {
    char where[300];
    unsigned number = 0;
    for (char *line; (line = config_lines_next(&text, &number)) != NULL;) {
        snprintf(where, sizeof where, "%s:%u", path, number);
        reader->where = where;
        int error = file_line(reader, line, number);
        reader->where = path;
        if (error != 0)
            return error;
    }
    if (reader->key_count == 0)
        config_note(reader->config, "config file %s sets nothing", path);
    return 0;
}

int config_file_read(struct config_reader *reader, const char *path) {
    char text[FILE_MAX_BYTES + 1], why[CONFIG_LINES_WHY_BYTES];
    if (strlen(path) >= sizeof reader->config->config_file)
        return config_refuse(reader, MRN_ERR_INVALID, "config file %.80s...: the path is too long",
                             path);
    int error = config_lines_load(path, text, FILE_MAX_BYTES, why);
    if (error != 0)
        return config_refuse(reader, error, "config file %s: %s", path, why);
    strcpy(reader->config->config_file, path);
    return file_text(reader, path, text);
}
