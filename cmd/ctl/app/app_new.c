/* app new, app example: the files of an application that works. The examples are built into this
 * program; `new` writes the smallest of them under the author's name. */
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ctl/app/app_examples.h"
#include "ctl/app/app_language.h"
#include "ctl/ctl.h"
#include "ctl/ctl_app.h"

#define NAME_MAX_BYTES 32
#define TEMPLATE "counter"

/* A word in one of its spellings, and what stands instead in the same. */
struct spelling {
    char from[NAME_MAX_BYTES + 1], to[NAME_MAX_BYTES + 1];
};

/* The application has its folder's name without hyphens, which no identifier may contain. */
static void name_of(const char *folder, char ret_name[NAME_MAX_BYTES + 1]) {
    size_t length = 0;
    for (; *folder && length < NAME_MAX_BYTES; folder++)
        if (*folder != '-')
            ret_name[length++] = *folder;
    ret_name[length] = '\0';
}

static void spell(struct spelling spellings[3], const char *from, const char *folder) {
    for (int i = 0; i < 3; i++) {
        snprintf(spellings[i].from, sizeof spellings[i].from, "%s", from);
        name_of(folder, spellings[i].to);
        for (char *c = spellings[i].from; *c && (i == 2 || (i == 1 && c == spellings[i].from)); c++)
            *c = (char)toupper(*c);
        for (char *c = spellings[i].to; *c && (i == 2 || (i == 1 && c == spellings[i].to)); c++)
            *c = (char)toupper(*c);
    }
}

static bool put(FILE *file, const char *text, const struct spelling spellings[3]) {
    while (*text) {
        int i = 0;
        while (i < 3 && strncmp(text, spellings[i].from, strlen(spellings[i].from)) != 0)
            i++;
        if (i < 3 ? fputs(spellings[i].to, file) == EOF : fputc(*text, file) == EOF)
            return false;
        text += i < 3 ? strlen(spellings[i].from) : 1;
    }
    return true;
}

/* NAME/PATH with the application's name in place of the example's. The caller frees it. */
static char *path_of(const struct app_example_file *file, const char *name) {
    struct spelling spellings[3];
    char *path = NULL;
    size_t length_bytes;
    spell(spellings, file->origin, name);
    FILE *text = ctl_must(open_memstream(&path, &length_bytes));
    fprintf(text, "%s/", name);
    (void)put(text, file->path, spellings);
    (void)fclose(text);
    return ctl_must(path);
}

static bool write_file(const struct app_example_file *from, const char *name) {
    struct spelling spellings[3];
    char *path = path_of(from, name);
    spell(spellings, from->origin, name);
    for (char *slash = path; (slash = strchr(slash, '/')); *slash++ = '/') {
        *slash = '\0';
        (void)mkdir(path, 0777); /* fopen reports a failure */
    }
    FILE *file = fopen(path, "wx");
    bool written = file && put(file, from->text, spellings);
    if (file && fclose(file))
        written = false;
    if (!written)
        fprintf(stderr, "maroonctl: %s: %s\n", path, strerror(errno));
    free(path);
    return written;
}

enum role { ROLE_SCHEMA, ROLE_SOURCE, ROLE_TESTS, ROLE_OTHER };

static enum role role_of(const char *path) {
    const char *extension = strrchr(path, '.');
    if (extension && !strcmp(extension, ".proto"))
        return ROLE_SCHEMA;
    if (!extension || !strcmp(path, "build.rs") || !strncmp(path, "client/", strlen("client/")) ||
        (strcmp(extension, ".c") && strcmp(extension, ".ts") && strcmp(extension, ".rs")))
        return ROLE_OTHER;
    return strstr(path, "test") ? ROLE_TESTS : ROLE_SOURCE;
}

static void print_files(const struct app_example *example, const char *name) {
    static const char *const PURPOSES[] = {"its tables and methods", "a function for each method",
                                           "tests: maroonctl app test "};
    for (enum role role = ROLE_SCHEMA; role < ROLE_OTHER; role++)
        for (const struct app_example_file *file = example->files; file->path; file++) {
            char *path = path_of(file, name);
            if (role_of(file->path) == role)
                printf("%s  %s%s\n", path,
                       strcmp(file->path, "src/actions.ts") ? PURPOSES[role]
                                                            : "its actions, which run in Node.js",
                       role == ROLE_TESTS ? name : "");
            free(path);
        }
    for (const struct app_example_file *file = example->files; file->path; file++)
        if (!strcmp(file->path, "README.md"))
            printf("%s/README.md  how to run it\n", name);
    printf("\nNext: maroonctl app dev %s\n", name);
}

static int write_all(const struct app_example *example, const char *name) {
    if (mkdir(name, 0777)) {
        if (errno == EEXIST)
            fprintf(stderr, "maroonctl: %s already exists; nothing was changed\n", name);
        else
            fprintf(stderr, "maroonctl: %s: %s\n", name, strerror(errno));
        return 1;
    }
    for (const struct app_example_file *file = example->files; file->path; file++)
        if (!write_file(file, name))
            return 1;
    /* Git keeps the directory, but not the data. */
    const struct app_example_file data = {APP_DEV_DATA "/.gitignore", "/node/\n", TEMPLATE};
    if (!write_file(&data, name))
        return 1;
    const struct app_language *language = app_language_named(example->language);
    if (language->adapt)
        language->adapt(name);
    print_files(example, name);
    return 0;
}

/* A NULL language finds the first example with the name. */
static const struct app_example *find(const struct app_language *language, const char *name) {
    for (const struct app_example *example = app_examples; example->language; example++)
        if (!strcmp(example->name, name) &&
            (!language || !strcmp(example->language, language->name)))
            return example;
    return NULL;
}

static bool is_reserved(const struct app_language *language, const char *name) {
    for (const char *word = language->reserved_names; word && *word;) {
        size_t length = strcspn(word, " ");
        if (length == strlen(name) && !strncmp(word, name, length))
            return true;
        word += length + strspn(word + length, " ");
    }
    return false;
}

int app_new(const char *name, const struct app_language *language) {
    char application[NAME_MAX_BYTES + 1];
    size_t length = strlen(name);
    if (!islower((unsigned char)*name) || length > NAME_MAX_BYTES ||
        strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-") != length) {
        fprintf(stderr,
                "maroonctl: app new: `%s` is not a valid name: use 1 to %d lowercase letters and "
                "digits, or hyphens, starting with a letter\n",
                name, NAME_MAX_BYTES);
        return 2;
    }
    name_of(name, application);
    if (is_reserved(language, application)) {
        fprintf(stderr,
                "maroonctl: app new: the generated code already uses `%s`; choose another name\n",
                application);
        return 2;
    }
    return write_all(ctl_must((void *)(uintptr_t)find(language, TEMPLATE)), name);
}

/* Without a language, each name appears once, with the languages that have it. */
static void list_examples(const struct app_language *language, FILE *to) {
    for (const struct app_example *example = app_examples; example->language; example++) {
        if (find(language, example->name) != example)
            continue;
        char languages[32] = "";
        for (const struct app_example *other = example; other->language; other++)
            if (!strcmp(other->name, example->name))
                snprintf(languages + strlen(languages), sizeof languages - strlen(languages),
                         "%s%s", *languages ? ", " : "", other->language);
        fprintf(to, "  %-10s  %-11s  %s\n", example->name, languages, example->description);
    }
}

int app_example(const char *name, const struct app_language *language) {
    const struct app_example *example = name ? find(language, name) : NULL;
    if (example)
        return write_all(example, name);
    if (name)
        fprintf(stderr, "maroonctl: there is no example `%s`%s%s; the examples are:\n", name,
                language ? " in " : "", language ? language->title : "");
    list_examples(name ? NULL : language, name ? stderr : stdout);
    return name ? 2 : 0;
}
