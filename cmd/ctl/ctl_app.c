#include "ctl/ctl_app.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <dlfcn.h>

#include "ctl/app/app_language.h"
#include "ctl/app/app_logs.h"
#include "ctl/app/app_make.h"
#include "ctl/ctl.h"
#include "ctl/ctl_deploy.h"

#define ALIAS_BYTES 64
/* Characters that make, the shell or protoc interpret even between single quotes. */
#define UNQUOTABLE "'\"`$\\:=\n"
/* Those that are safe in a command without quotes. */
#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._+-"

void app_own_directory(char *ret_path, size_t room_bytes) {
    ssize_t length = readlink("/proc/self/exe", ret_path, room_bytes - 1);
    ret_path[length > 0 ? length : 0] = '\0';
    char *slash = strrchr(ret_path, '/');
    if (slash)
        *slash = '\0';
}

/* Another name for a directory, made of plain characters. It is valid, also in child processes, until
 * this process exits. */
static void make_alias(const char *directory, char ret_alias[ALIAS_BYTES]) {
    char pid[24] = "";
    (void)!readlink("/proc/self", pid, sizeof pid - 1);
    snprintf(ret_alias, ALIAS_BYTES, "/proc/%s/fd/%d", pid, open(directory, O_PATH | O_CLOEXEC));
}

static const char *own_directory_alias(void) {
    static char alias[ALIAS_BYTES];
    char directory[APP_PATH_BYTES];
    app_own_directory(directory, sizeof directory);
    if (!*alias)
        make_alias(directory, alias);
    return alias;
}

const char *app_listable(const char *directory, const char *file, char room[APP_PATH_BYTES]) {
    static char alias[ALIAS_BYTES];
    if (!strchr(file, ','))
        return file;
    if (!*alias)
        make_alias(directory, alias);
    snprintf(room, APP_PATH_BYTES, "%s%s", alias, strrchr(file, '/'));
    return room;
}

void app_program(const char *name, char ret_path[APP_PATH_BYTES]) {
    char directory[APP_PATH_BYTES];
    app_own_directory(directory, sizeof directory);
    if ((size_t)snprintf(ret_path, APP_PATH_BYTES, "%s/%s", directory, name) >= APP_PATH_BYTES ||
        access(ret_path, X_OK))
        snprintf(ret_path, APP_PATH_BYTES, "%s", name);
}

/* As app_program, for a Makefile that uses the path without quotes. */
static void plain_program(const char *name, char ret_path[APP_PATH_BYTES]) {
    app_program(name, ret_path);
    if (ret_path[strspn(ret_path, PLAIN)])
        snprintf(ret_path, APP_PATH_BYTES, "%s/%s", own_directory_alias(), name);
}

void app_headers(char ret_path[APP_PATH_BYTES]) {
    char directory[APP_PATH_BYTES - 16];
    app_own_directory(directory, sizeof directory);
    snprintf(ret_path, APP_PATH_BYTES, "%s/../include",
             strpbrk(directory, UNQUOTABLE) ? own_directory_alias() : directory);
}

void app_export_paths(void) {
    char headers[APP_PATH_BYTES], flags[3 * APP_PATH_BYTES], program[APP_PATH_BYTES];
    app_headers(headers);
    snprintf(flags, sizeof flags, "-isystem '%s'", headers);
    (void)setenv("APP_CFLAGS", flags, 0);
    plain_program("maroonctl", program);
    (void)setenv("MAROONCTL", program, 0);
    plain_program("protoc-gen-maroon", program);
    if (strchr(program, '/'))
        snprintf(flags, sizeof flags, "-I'%s' --plugin=%s", headers, program);
    else /* protoc searches PATH */
        snprintf(flags, sizeof flags, "-I'%s'", headers);
    (void)setenv("APP_PROTOC", flags, 0);
}

bool app_glob(const char *directory, const char *pattern, glob_t *ret_files) {
    char *whole = ctl_must(malloc(2 * strlen(directory) + strlen(pattern) + 2)), *at = whole;
    for (; *directory; *at++ = *directory++)
        if (strchr("*?[\\", *directory))
            *at++ = '\\';
    *at++ = '/';
    strcpy(at, pattern);
    *ret_files = (glob_t){0};
    bool found = glob(whole, 0, NULL, ret_files) == 0;
    free(whole);
    return found;
}

/* Number of the first line with these words, which is in `ret_line` then; 0: there is none. */
static uint32_t find_line(const char *path, const char *words, char ret_line[APP_PATH_BYTES]) {
    FILE *file = fopen(path, "re");
    uint32_t number = 0, found = 0;
    while (file && !found && fgets(ret_line, APP_PATH_BYTES, file)) {
        number++;
        found = strstr(ret_line, words) ? number : 0;
    }
    if (file)
        (void)fclose(file);
    return found;
}

/* Where a header declares the function, or a source file has it that the Makefile does not name. */
static void say_places_of(const char *directory, const char *function) {
    char pattern[APP_PATH_BYTES], wanted[APP_PATH_BYTES], line[APP_PATH_BYTES];
    glob_t files;
    snprintf(wanted, sizeof wanted, " %s(", function);
    (void)app_glob(directory, "*.[ch]", &files);
    snprintf(pattern, sizeof pattern, "%.1000s/Makefile", directory);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        const char *path = files.gl_pathv[i], *name = strrchr(path, '/') + 1;
        bool header = name[strlen(name) - 1] == 'h';
        if (!header && (find_line(pattern, name, line) || strstr(name, "_test.c")))
            continue;
        uint32_t number = find_line(path, wanted, line);
        if (number && header)
            fprintf(stderr, "%s:%u: declared here: %s", path, number, line);
        else if (number)
            fprintf(stderr, "%s:%u: possibly defined here, but %s does not list this file\n", path,
                    number, pattern);
    }
    globfree(&files);
}

/* A shared object is linked also when functions are missing: a node would refuse it. */
static bool is_whole(const char *directory, const char *object) {
    static const char MISSING[] = "undefined symbol: ";
    char *path = realpath(object, NULL);
    void *loaded = path ? dlopen(path, RTLD_NOW | RTLD_LOCAL) : NULL;
    free(path);
    if (loaded)
        return !dlclose(loaded);
    const char *why = dlerror(), *name = why ? strstr(why, MISSING) : NULL;
    if (name) {
        name += strlen(MISSING);
        fprintf(stderr, "maroonctl: no source file defines the function %s\n", name);
        say_places_of(directory, name);
        (void)unlink(object); /* `make` may find it newer than what is missing in it */
    } else {
        fprintf(stderr, "maroonctl: %s\n", why ? why : object);
    }
    return false;
}

void app_target(const char *directory, const char *ending, char ret_name[APP_TARGET_BYTES]) {
    char path[APP_PATH_BYTES], line[1024];
    snprintf(path, sizeof path, "%s/Makefile", directory);
    FILE *file = fopen(path, "re");
    *ret_name = '\0';
    while (file && !*ret_name && fgets(line, sizeof line, file)) {
        size_t length = strcspn(line, " \t:"), end = strlen(ending);
        if (line[length] == ':' && line[length + 1] != '=' && length > end &&
            length < APP_TARGET_BYTES && strncmp(line + length - end, ending, end) == 0)
            snprintf(ret_name, APP_TARGET_BYTES, "%.*s", (int)length, line);
    }
    if (file)
        (void)fclose(file);
}

/* Of a Makefile that says it in another way. */
static bool find_object(const char *directory, char ret_object[APP_PATH_BYTES]) {
    glob_t found;
    bool one = app_glob(directory, "*.so", &found) && found.gl_pathc == 1;
    if (one)
        snprintf(ret_object, APP_PATH_BYTES, "%s", found.gl_pathv[0]);
    else
        fprintf(stderr,
                "maroonctl: %s: `make` must build exactly one shared object (NAME.so) there\n",
                directory);
    globfree(&found);
    return one;
}

static bool build_locked(const char *directory, const char *ending,
                         char ret_object[APP_PATH_BYTES]) {
    char target[APP_TARGET_BYTES];
    app_target(directory, ending, target);
    if (!app_make(directory, target))
        return false;
    snprintf(ret_object, APP_PATH_BYTES, "%.800s/%s", directory, target);
    if (!*target && !find_object(directory, ret_object))
        return false;
    return (*target && strcmp(ending, ".so")) || is_whole(directory, ret_object);
}

bool app_build(const char *directory, const char *ending, char ret_object[APP_PATH_BYTES]) {
    const int lock_fd = app_lock_builds(&app_language_c, directory);
    const bool built = build_locked(directory, ending, ret_object);
    app_unlock_builds(lock_fd);
    return built;
}

/* For C it builds the shared object too, because scripts may use only that. */
static int build(const char *directory) {
    char object[APP_PATH_BYTES];
    const struct app_language *language = app_language_of(directory);
    bool native = language == &app_language_c;
    if (!language || (native && !app_build(directory, ".so", object)) ||
        ((!native || app_wasm_compiles()) && !language->build(directory, object)))
        return 1;
    puts(object);
    return 0;
}

/* The argument at `index` after "app COMMAND", or `otherwise` if there are fewer. */
static const char *argument(const struct ctl_options *options, uint32_t index,
                            const char *otherwise) {
    return options->word_count > 2 + index ? options->words[2 + index] : otherwise;
}

int ctl_app_new(const struct ctl_options *options) {
    const struct app_language *language = app_language_named(options->lang ? options->lang : "c");
    return language ? app_new(options->words[2], language) : 2;
}

int ctl_app_example(const struct ctl_options *options) {
    const struct app_language *language = options->lang ? app_language_named(options->lang) : NULL;
    return options->lang && !language ? 2 : app_example(argument(options, 0, NULL), language);
}

int ctl_app_dev(const struct ctl_options *options) {
    app_export_paths();
    return app_dev(argument(options, 0, "."), options->reset);
}

int ctl_app_test(const struct ctl_options *options) {
    if (options->wasm && options->native) {
        fputs("maroonctl: app test takes --wasm or --native, not both\n", stderr);
        return 2;
    }
    const char *directory = argument(options, 0, "."), *pattern = argument(options, 1, "*");
    if (access(directory, F_OK)) {
        fprintf(stderr,
                "maroonctl: %s does not exist; to run one test of the current directory, use `app "
                "test . NAME`\n",
                directory);
        return 1;
    }
    const struct app_language *language = app_language_of(directory);
    if (!language)
        return 1;
    app_export_paths();
    if (language == &app_language_c && (options->native || options->wasm))
        return app_test(directory, pattern, options->native ? APP_TEST_NATIVE : APP_TEST_WASM);
    if (options->native) {
        fprintf(stderr, "maroonctl: --native is only for C, and %s is in %s; omit the flag\n",
                directory, language->title);
        return 2;
    }
    return language->test(directory, pattern);
}

int ctl_app_build(const struct ctl_options *options) {
    app_export_paths();
    return build(argument(options, 0, "."));
}

int ctl_app_generate(const struct ctl_options *options) {
    char name[APP_TARGET_BYTES];
    const char *directory = argument(options, 0, ".");
    const struct app_language *language = app_language_of(directory);
    if (language && !language->generated)
        fprintf(stderr, "maroonctl: a project in %s generates its code in `maroonctl app build`\n",
                language->title);
    return !(language && language->generated && app_find_schema(directory, name) &&
             app_generate(language, directory, name, language->generated));
}

/* Splits the path of a .proto file, or finds the schema of an application's directory. */
static bool locate_schema(const char *path, char ret_directory[APP_PATH_BYTES],
                          char ret_name[APP_TARGET_BYTES]) {
    struct stat status;
    if (stat(path, &status)) {
        fprintf(stderr, "maroonctl: %s: %s\n", path, strerror(errno));
        return false;
    }
    snprintf(ret_directory, APP_PATH_BYTES, "%s", path);
    if (S_ISDIR(status.st_mode))
        return app_find_schema(path, ret_name);

    const char *slash = strrchr(path, '/'), *file = slash ? slash + 1 : path;
    const char *extension = strrchr(file, '.');
    if (!extension || strcmp(extension, ".proto") != 0) {
        fprintf(stderr, "maroonctl: %s is neither a directory nor a .proto file\n", path);
        return false;
    }
    snprintf(ret_directory, APP_PATH_BYTES, "%.*s.", (int)(file - path), path);
    snprintf(ret_name, APP_TARGET_BYTES, "%.*s", (int)(extension - file), file);
    return true;
}

#define PREFIX_MAX_BYTES 63

static bool is_prefix(const char *text) {
    const size_t length = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789_");
    return *text >= 'a' && text[length] == '\0' && length <= PREFIX_MAX_BYTES;
}

int ctl_app_client(const struct ctl_options *options) {
    char directory[APP_PATH_BYTES], name[APP_TARGET_BYTES];
    const struct app_language *language = app_language_named(options->lang ? options->lang : "c");
    if (!language)
        return 2;
    if (language == &app_language_typescript) {
        fputs("maroonctl: the low-latency client is for C and Rust; a TypeScript client calls a "
              "gateway (docs/how-to/generate-a-client.md)\n",
              stderr);
        return 2;
    }
    if (!options->out || !*options->out) {
        fputs("maroonctl: app client needs a directory for the generated files; add --out DIR\n",
              stderr);
        return 2;
    }
    if (options->prefix && !is_prefix(options->prefix)) {
        fprintf(stderr,
                "maroonctl: invalid --prefix `%s`; use at most %d lowercase letters, digits and "
                "underscores, and start with a letter\n",
                options->prefix, PREFIX_MAX_BYTES);
        return 2;
    }
    const struct app_client_options client = {options->out, options->prefix, options->import_paths};
    return !(locate_schema(argument(options, 0, "."), directory, name) &&
             app_generate_client(language, directory, name, &client));
}

int ctl_app_wasm(const struct ctl_options *options) {
    app_export_paths();
    return app_wasm(options->words[2], options->words + 3, options->word_count - 3);
}

int ctl_app_deploy(const struct ctl_options *options) {
    app_export_paths();
    return ctl_deploy(options, argument(options, 0, "."));
}

int ctl_app_activate(const struct ctl_options *options) {
    return ctl_activate(options, options->words[2], options->words[3]);
}

int ctl_app_prune(const struct ctl_options *options) {
    return ctl_prune(options, options->words[2]);
}

int ctl_app_logs(const struct ctl_options *options) {
    return app_logs(options, argument(options, 0, NULL));
}

int ctl_app_rows(const struct ctl_options *options) {
    return app_rows(options, argument(options, 0, NULL), argument(options, 1, NULL));
}
