#include "gateway/ini/ini.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <regex.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <maroon/error.h>

#include "common/config_lines.h"

#define FILE_MAX_BYTES 65536
#define SECRET_MAX_BYTES 8192
#define VALUE_MAX_BYTES 16384
#define KEY_SHOWN_MAX_BYTES 32
#define KEY_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_"
#define BLANKS " \t"
#define NO_BREAK_SPACE "\xc2\xa0"

struct ini_file {
    char path[INI_PATH_BYTES];
    struct timespec changed;
    off_t bytes;
    ino_t inode;
};

bool ini_refuse(struct ini *ini, const char *format, ...) {
    va_list arguments;
    int at = ini->line ? snprintf(ini->error, INI_TEXT_BYTES, "%.200s:%u: ", ini->path, ini->line)
                       : snprintf(ini->error, INI_TEXT_BYTES, "%.200s: ", ini->path);
    va_start(arguments, format);
    vsnprintf(ini->error + at, INI_TEXT_BYTES - (size_t)at, format, arguments);
    va_end(arguments);
    return false;
}

const char *ini_shown_key(const char *key, const char *value) {
    bool is_name = strlen(key) <= KEY_SHOWN_MAX_BYTES && !key[strspn(key, KEY_CHARACTERS)];
    bool has_value = *value != '=' && strpbrk(value, KEY_CHARACTERS);
    return is_name && has_value ? key : "...";
}

/* ---- files ---- */

/* Refuses a file that the INI file names, or before its first line the INI file itself. */
static bool refuse_file(struct ini *ini, const char *path, const char *why) {
    return ini->line ? ini_refuse(ini, "%.200s: %s", path, why) : ini_refuse(ini, "%s", why);
}

static bool refuse_unreadable(struct ini *ini, const char *path, int error) {
    char directory[PATH_MAX], why[INI_TEXT_BYTES];
    if (*path == '/' || !getcwd(directory, sizeof directory))
        return refuse_file(ini, path, strerror(error));
    snprintf(why, sizeof why, "%s (the working directory is %.200s)", strerror(error), directory);
    return refuse_file(ini, path, why);
}

/* Under `maroonctl app dev`, a relative path starts at the project, unless only the working directory
 * has the file. Returns `path` or `buffer`. */
static const char *resolve(const char *path, char buffer[INI_PATH_BYTES]) {
    const char *project = getenv(INI_PROJECT_VARIABLE);
    if (!project || !*path || *path == '/' ||
        (size_t)snprintf(buffer, INI_PATH_BYTES, "%s/%s", project, path) >= INI_PATH_BYTES)
        return path;
    return access(buffer, F_OK) && !access(path, F_OK) ? path : buffer;
}

static void describe(const char *path, struct ini_file *w) {
    struct stat s = {0};
    (void)stat(path, &s); /* a missing file counts as a change */
    snprintf(w->path, sizeof w->path, "%s", path);
    w->changed = s.st_mtim;
    w->bytes = s.st_size;
    w->inode = s.st_ino;
}

static bool watch(struct ini_files *s, const char *path) {
    struct ini_file *more = realloc(s->files, (s->count + 1) * sizeof s->files[0]);
    if (!more)
        return false;
    s->files = more;
    describe(path, &more[s->count++]);
    return true;
}

bool ini_files_changed(const struct ini_files *s) {
    for (uint32_t i = 0; i < s->count; i++) {
        const struct ini_file *before = &s->files[i];
        struct ini_file now;
        describe(before->path, &now);
        if (now.bytes != before->bytes || now.inode != before->inode ||
            now.changed.tv_sec != before->changed.tv_sec ||
            now.changed.tv_nsec != before->changed.tv_nsec)
            return true;
    }
    return false;
}

static void erase_text(char *text) {
    if (text)
        explicit_bzero(text, strlen(text));
    free(text);
}

void ini_files_free(struct ini_files *s) {
    erase_text(s->text);
    free(s->files);
    *s = (struct ini_files){0};
}

static char *read_text(struct ini *ini, const char *path, size_t max_bytes) {
    char *text = malloc(max_bytes + 1), why[CONFIG_LINES_WHY_BYTES];
    if (!text || strlen(path) >= INI_PATH_BYTES || !watch(ini->files, path)) {
        (void)refuse_file(ini, path, "the path is too long, or there is no memory");
        free(text);
        return NULL;
    }
    int error = config_lines_load(path, text, max_bytes, why);
    if (!error)
        return text;
    (void)(error == MRN_ERR_IO ? refuse_unreadable(ini, path, errno) : refuse_file(ini, path, why));
    free(text);
    return NULL;
}

char *ini_read_file(struct ini *ini, const char *path, size_t max_bytes) {
    char buffer[INI_PATH_BYTES];
    return read_text(ini, resolve(path, buffer), max_bytes);
}

/* ---- values ---- */

static bool mask_part(struct ini *ini, const char *text, size_t length) {
    while (length && text[length - 1] == '/')
        length--;
    if (length < SECRETS_LEAST_BYTES)
        return true;
    char *part = strndup(text, length);
    bool added = part && secrets_add(ini->secrets, part);
    free(part);
    return added || ini_refuse(ini, "no memory");
}

/* Error messages quote the host or the path of a URL alone. */
static bool mask_url(struct ini *ini, const char *text) {
    const char *scheme_end = strstr(text, "://"), *host = scheme_end ? scheme_end + 3 : text;
    const char *path = host + strcspn(host, "/");
    return mask_part(ini, host, strlen(host)) && mask_part(ini, path, strlen(path)) &&
           (!scheme_end || mask_part(ini, host, strcspn(host, ":/")));
}

static bool accept_inserted(struct ini *ini, const char *name, const char *text,
                            enum ini_masking masking) {
    if (!*text)
        return ini_refuse(ini, "${%.80s} is empty", name);
    if (masking != INI_SECRET)
        return masking == INI_PLAIN || mask_url(ini, text);
    if (strlen(text) < SECRETS_LEAST_BYTES)
        return ini_refuse(
            ini, "${%.80s}: a secret has at least %d bytes, or it cannot be told from other text",
            name, SECRETS_LEAST_BYTES);
    return secrets_add(ini->secrets, text) || ini_refuse(ini, "no memory");
}

/* Returns the value of ${env:NAME} or ${file:PATH}, which the caller frees, or NULL. */
static char *find_secret(struct ini *ini, const char *name, enum ini_masking masking) {
    char *secret = NULL;
    const char *variable = strlen(name) > 4 ? getenv(name + 4) : NULL;
    if (!strncmp(name, "file:", 5))
        secret = ini_read_file(ini, name + 5, SECRET_MAX_BYTES);
    else if (strncmp(name, "env:", 4) != 0)
        (void)ini_refuse(ini, "${%.80s}: write ${file:PATH} or ${env:NAME}", name);
    else if (!variable)
        (void)ini_refuse(ini, "${%.80s}: this gateway's environment has no such variable", name);
    else if (!(secret = strdup(variable)))
        (void)ini_refuse(ini, "no memory");
    if (!secret)
        return NULL;
    secret[strcspn(secret, "\r\n")] = '\0'; /* editors end a file with a newline */
    if (accept_inserted(ini, name, secret, masking))
        return secret;
    free(secret);
    return NULL;
}

char *ini_expand(struct ini *ini, const char *value, enum ini_masking masking) {
    char *whole = NULL, name[INI_PATH_BYTES + 8];
    size_t length = 0;
    FILE *out = open_memstream(&whole, &length);
    bool good = out != NULL || ini_refuse(ini, "no memory");
    while (good && *value) {
        const char *at = strstr(value, "${"), *end = at ? strchr(at, '}') : NULL;
        size_t plain = at ? (size_t)(at - value) : strlen(value);
        good = fwrite(value, 1, plain, out) == plain &&
               (!at || end || ini_refuse(ini, "${ without }"));
        value += plain;
        if (!good || !end)
            continue;
        snprintf(name, sizeof name, "%.*s", (int)(end - at - 2), at + 2);
        char *secret = find_secret(ini, name, masking);
        good = secret && fputs(secret, out) >= 0;
        free(secret);
        value = end + 1;
    }
    if (out)
        good &= fclose(out) == 0;
    if (good && length < VALUE_MAX_BYTES)
        return whole;
    if (good)
        (void)ini_refuse(ini, "the value is too long");
    free(whole);
    return NULL;
}

bool ini_number(struct ini *ini, const char *key, const char *value, uint32_t least,
                uint32_t greatest, uint32_t *to) {
    char *end;
    unsigned long long number = strtoull(value, &end, 10);
    if (!isdigit((unsigned char)*value) || *end || number < least || number > greatest)
        return ini_refuse(ini, "%s is a number from %u to %u", key, least, greatest);
    *to = (uint32_t)number;
    return true;
}

bool ini_path(struct ini *ini, const char *value, char to[INI_PATH_BYTES]) {
    struct stat s;
    char buffer[INI_PATH_BYTES];
    value = resolve(value, buffer);
    if (strlen(value) >= INI_PATH_BYTES)
        return ini_refuse(ini, "the path is too long");
    if (stat(value, &s))
        return refuse_unreadable(ini, value, errno);
    memcpy(to, value, strlen(value) + 1);
    return true;
}

/* libcurl quotes a URL that it cannot parse, password included, so only a plain one may reach it. */
bool ini_proxy(struct ini *ini, const char *value, char **to) {
    static const char PATTERN[] = "^https?://([-A-Za-z0-9._~%!$&'()*+,;=:]+@)?"
                                  "([-A-Za-z0-9._]+|\\[[0-9A-Fa-f:.]+\\]):[0-9]{1,5}/?$";
    regex_t pattern;
    if (regcomp(&pattern, PATTERN, REG_EXTENDED | REG_NOSUB))
        return ini_refuse(ini, "no memory");
    bool valid = !regexec(&pattern, value, 0, NULL, 0) &&
                 strtoul(strrchr(value, ':') + 1, NULL, 10) - 1 < UINT16_MAX;
    regfree(&pattern);
    if (!valid)
        return ini_refuse(ini, "expected proxy = http://[USER:PASSWORD@]HOST:PORT, or https://; "
                               "percent-encode the user and the password");
    free(*to);
    *to = strdup(value);
    return *to || ini_refuse(ini, "no memory");
}

/* ---- lines ---- */

/* Whether the '#' or ';' at `at` belongs to a header, as in "X-Channel: #sales" or "Cookie: a=1 ; b=2". */
static bool continues_header(const char *header, const char *at) {
    const char *colon = strchr(header, ':'), *word = at + 1 + strspn(at + 1, BLANKS);
    size_t length = strspn(word, KEY_CHARACTERS ".*");
    if (*at == ';' && length && word[length] == '=')
        return true;
    return !strchr(BLANKS, at[1]) && colon && at == colon + 1 + strspn(colon + 1, BLANKS);
}

/* Removes a trailing comment, and quotes around the whole value. */
static char *plain_value(struct ini *ini, const char *key, char *value) {
    value = config_lines_trim(value);
    ini->quoted = config_lines_unquote(value, true);
    if (ini->quoted)
        return value;
    bool header = !strcmp(key, "header");
    char *comment = config_lines_comment(value, header ? continues_header : NULL);
    if (comment && header && (*comment == ';' || !strchr(BLANKS, comment[1])) && ini->warning &&
        !*ini->warning)
        snprintf(ini->warning, INI_TEXT_BYTES,
                 "%.200s:%u: the header ends before the %c, which starts a comment; if the %c "
                 "belongs to it, put quotes around \"Name: value\"",
                 ini->path, ini->line, *comment, *comment);
    if (comment)
        *comment = '\0';
    return config_lines_trim(value);
}

/* Text copied from a web page has no-break spaces. */
static char *without_invisibles(char *line) {
    char *to = line;
    for (const char *from = line; *from; from++) {
        bool space = !strncmp(from, NO_BREAK_SPACE, 2);
        *to++ = space ? ' ' : *from;
        from += space;
    }
    *to = '\0';
    return line;
}

/* Returns the text between the brackets, or "" if the line is malformed. */
static char *section_title(char *line) {
    char *end = strchr(line, ']');
    if (!end || !strchr("#;", end[1 + strspn(end + 1, BLANKS)]))
        end = line + 1;
    *end = '\0';
    return line + 1;
}

static bool take_line(struct ini *ini, char *line, ini_on_section on_section, ini_on_key on_key,
                      void *user) {
    line = without_invisibles(line);
    if (*line == '[')
        return on_section(user, section_title(line));
    char *value = strchr(line, '=');
    if (!value) /* The line may be a secret, so the error does not show it. */
        return ini_refuse(ini, "not of the form key = value");
    *value++ = '\0';
    const char *key = config_lines_trim(line);
    return on_key(user, key, plain_value(ini, key, value));
}

bool ini_read(struct ini *ini, const char *path, ini_on_section on_section, ini_on_key on_key,
              void *user) {
    char *target =
        realpath(path, NULL); /* Errors name the file that must be edited, not a link to it. */
    snprintf(ini->path, sizeof ini->path, "%s", target ? target : path);
    free(target);
    *ini->error = '\0';
    char *text = ini->text ? strdup(ini->text) : read_text(ini, path, FILE_MAX_BYTES);
    if (!text)
        return ini->text && ini_refuse(ini, "no memory");
    size_t length = strlen(text);
    erase_text(ini->files->text);
    ini->files->text = strdup(text);
    bool good = ini->files->text || ini_refuse(ini, "no memory");
    for (char *rest = text, *line; good && (line = config_lines_next(&rest, &ini->line));)
        good = take_line(ini, line, on_section, on_key, user);
    explicit_bzero(text, length);
    free(text);
    return good;
}
