#include "ctl/app/app_language.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/buffer.h"
#include "common/io.h"
#include "ctl/app/app_admin.h"
#include "ctl/app/app_process.h"
#include "ctl/ctl.h"
#include "wasm/wasm.h"

#define LONG_PATH_BYTES (4 * APP_PATH_BYTES)

/* In the order of detection. */
static const struct app_language *const LANGUAGES[] = {
    &app_language_rust,
    &app_language_typescript,
    &app_language_c,
};
#define LANGUAGE_COUNT (sizeof LANGUAGES / sizeof LANGUAGES[0])

/* ---- choosing a language ---- */

const struct app_language *app_language_named(const char *name) {
    for (size_t i = 0; i < LANGUAGE_COUNT; i++)
        if (!strcasecmp(name, LANGUAGES[i]->name) || !strcasecmp(name, LANGUAGES[i]->title))
            return LANGUAGES[i];
    fprintf(stderr, "maroonctl: unknown language `%s`; use ts, rust or c\n", name);
    return NULL;
}

static bool has_file(const char *directory, const char *name) {
    char path[LONG_PATH_BYTES];
    snprintf(path, sizeof path, "%s/%s", directory, name);
    return access(path, F_OK) == 0;
}

/* A C project may have a package.json for its clients, and any project may have a Makefile. */
static bool makefile_builds_c(const char *directory) {
    char target[APP_TARGET_BYTES];
    glob_t sources;
    bool has_sources = app_glob(directory, "*.c", &sources);
    globfree(&sources);
    app_target(directory, ".so", target);
    return has_file(directory, "Makefile") && (has_sources || *target);
}

const struct app_language *app_language_of(const char *directory) {
    if (makefile_builds_c(directory))
        return &app_language_c;
    for (size_t i = 0; i < LANGUAGE_COUNT; i++)
        if (has_file(directory, LANGUAGES[i]->manifest))
            return LANGUAGES[i];
    fprintf(stderr, "maroonctl: %s is not an application directory: %s\n", directory,
            access(directory, F_OK) ? "it does not exist"
                                    : "it has no Makefile, package.json or Cargo.toml (`maroonctl "
                                      "app new NAME` creates one)");
    return NULL;
}

/* ---- programs and installed files ---- */

bool app_require(const char *program, const char *advice) {
    const char *search = getenv("PATH");
    char *list = ctl_must(strdup(search ? search : "/usr/bin:/bin")), path[LONG_PATH_BYTES];
    bool found = false;
    for (char *next = list, *directory; !found && (directory = strsep(&next, ":"));) {
        snprintf(path, sizeof path, "%s/%s", *directory ? directory : ".", program);
        found = access(path, X_OK) == 0;
    }
    free(list);
    if (!found)
        fprintf(stderr, "maroonctl: cannot find %s; %s\n", program, advice);
    return found;
}

static bool find_in(const char *base, const char *folder, const char *name,
                    char ret_path[APP_PATH_BYTES]) {
    char path[LONG_PATH_BYTES];
    snprintf(path, sizeof path, "%s%s/%s", base, folder, name);
    char *whole = realpath(path, NULL);
    bool found = whole && (size_t)snprintf(ret_path, APP_PATH_BYTES, "%s", whole) < APP_PATH_BYTES;
    free(whole);
    return found;
}

bool app_support_file(const char *name, const char *advice, char ret_path[APP_PATH_BYTES]) {
    char own[APP_PATH_BYTES];
    const char *chosen = getenv("APP_SUPPORT_DIR");
    app_own_directory(own, sizeof own);
    bool found = chosen && *chosen ? find_in(chosen, "", name, ret_path)
                                   : find_in(own, "", name, ret_path) ||
                                         find_in(own, "/../build", name, ret_path) ||
                                         find_in(own, "/../share/maroon", name, ret_path) ||
                                         find_in("", "/usr/share/maroon", name, ret_path);
    if (!found)
        fprintf(stderr, "maroonctl: cannot find %s; %s\n", name, advice);
    return found;
}

void app_export_module(const char *module) {
    char *whole = realpath(module, NULL);
    (void)setenv("APP_MODULE", whole ? whole : module, 1);
    free(whole);
}

/* ---- the schema ---- */

static bool imports(const char *path, const char *name) {
    char *line = NULL, quoted[APP_PATH_BYTES];
    size_t capacity = 0;
    bool found = false;
    FILE *file = fopen(path, "re");
    while (file && !found && getline(&line, &capacity, file) > 0) {
        if (strncmp(line + strspn(line, " \t"), "import", strlen("import")) != 0)
            continue;
        for (const char *quote = "\"'"; *quote && !found; quote++) {
            snprintf(quoted, sizeof quoted, "%c%s%c", *quote, name, *quote);
            found = strstr(line, quoted) != NULL;
        }
    }
    free(line);
    if (file)
        (void)fclose(file);
    return found;
}

bool app_find_schema(const char *directory, char ret_name[APP_TARGET_BYTES]) {
    glob_t files;
    const char *roots[2] = {NULL, NULL};
    (void)app_glob(directory, "*.proto", &files);
    for (size_t i = 0; i < files.gl_pathc; i++) {
        const char *name = strrchr(files.gl_pathv[i], '/') + 1;
        bool imported = false;
        for (size_t other = 0; other < files.gl_pathc && !imported; other++)
            imported = other != i && imports(files.gl_pathv[other], name);
        if (!imported)
            roots[roots[0] != NULL] = name;
    }
    bool found = roots[0] && !roots[1] && strlen(roots[0]) < APP_TARGET_BYTES;
    if (found)
        snprintf(ret_name, APP_TARGET_BYTES, "%.*s", (int)(strlen(roots[0]) - strlen(".proto")),
                 roots[0]);
    else if (roots[1])
        fprintf(stderr,
                "maroonctl: %s has two schemas, %s and %s; import one from the other, or move it "
                "to a subdirectory\n",
                directory, roots[0], roots[1]);
    else
        fprintf(stderr, "maroonctl: %s has no schema; add a file NAME.proto\n", directory);
    globfree(&files);
    return found;
}

/* The lock is on the manifest, so it leaves no file behind. On a file system without locks, builds still
 * work one at a time. */
int app_lock_builds(const struct app_language *language, const char *directory) {
    char path[LONG_PATH_BYTES];
    snprintf(path, sizeof path, "%s/%s", directory, language->manifest);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    while (fd >= 0 && flock(fd, LOCK_EX) && errno == EINTR)
        continue;
    return fd;
}

void app_unlock_builds(int lock_fd) {
    if (lock_fd >= 0)
        close(lock_fd);
}

/* ---- generated files ---- */

static bool same_content(const char *first_path, const char *second_path) {
    size_t first_bytes, second_bytes;
    void *first = io_load_file(first_path, &first_bytes);
    void *second = io_load_file(second_path, &second_bytes);
    bool same =
        first && second && first_bytes == second_bytes && !memcmp(first, second, first_bytes);
    free(first);
    free(second);
    return same;
}

/* Returns "" if the file is empty or cannot be read. */
static void read_first_line(const char *path, char ret_line[LONG_PATH_BYTES]) {
    FILE *file = fopen(path, "re");
    if (!file || !fgets(ret_line, LONG_PATH_BYTES, file))
        *ret_line = '\0';
    ret_line[strcspn(ret_line, "\r\n")] = '\0';
    if (file)
        (void)fclose(file);
}

/* The first line of a client names its package. Several packages can have the same file name. */
static bool may_replace_client(const char *fresh, const char *existing) {
    char fresh_line[LONG_PATH_BYTES], existing_line[LONG_PATH_BYTES];
    read_first_line(fresh, fresh_line);
    read_first_line(existing, existing_line);
    if (!*existing_line || !strcmp(fresh_line, existing_line))
        return true;
    fprintf(stderr,
            "maroonctl: %s exists, and is not a client of this package; choose another name with "
            "--prefix, or delete the file\n",
            existing);
    return false;
}

/* Moves the files that differ from `from` to `to`, and removes `from`. */
/* NOLINTNEXTLINE(misc-no-recursion): as deep as the generated tree */
static bool merge_tree(const char *from, const char *to, bool is_client) {
    DIR *entries = opendir(from);
    bool merged = entries && (!mkdir(to, 0777) || errno == EEXIST);
    if (!merged)
        fprintf(stderr, "maroonctl: %s: %s\n", to, strerror(errno));
    for (const struct dirent *entry; entries && (entry = readdir(entries));) {
        char source[LONG_PATH_BYTES], target[LONG_PATH_BYTES];
        struct stat status;
        if (!strcmp(entry->d_name, ".") || !strcmp(entry->d_name, ".."))
            continue;
        snprintf(source, sizeof source, "%s/%s", from, entry->d_name);
        snprintf(target, sizeof target, "%s/%s", to, entry->d_name);
        if (!stat(source, &status) && S_ISDIR(status.st_mode)) {
            merged &= merge_tree(source, target, is_client);
        } else if (is_client && !may_replace_client(source, target)) {
            merged = false;
        } else if (!same_content(source, target) && rename(source, target)) {
            fprintf(stderr, "maroonctl: %s: %s\n", target, strerror(errno));
            merged = false;
        }
        (void)unlink(source);
    }
    if (entries)
        (void)closedir(entries);
    (void)rmdir(from);
    return merged;
}

struct generation {
    const char *variant;     /* the plug-in's parameter, after `lang=` */
    const char *import_path; /* as for protoc, which runs in the schema's directory */
    const char *target;
    const char *scratch; /* the files are first written below it, on the same file system */
    bool is_client;
};

/* Creates the target, and merges into it what the plug-in writes. */
static bool generate(const char *directory, const char *name, const struct generation *job) {
    /* $APP_PROTOC holds quoted options, as for a Makefile. */
    static char PROTOC[] = "eval \"protoc $APP_PROTOC\" "
                           "'-I\"$3\" --maroon_out=lang=\"$0\":\"$1\" \"$2.proto\"'";
    char fresh[LONG_PATH_BYTES];
    if (!app_require("protoc", "run `apt install protobuf-compiler libprotobuf-dev`"))
        return false;
    app_export_paths();
    const char *make_target[] = {"mkdir", "-p", "--", job->target, NULL};
    if (!app_run((char *const *)(uintptr_t)make_target))
        return false;

    snprintf(fresh, sizeof fresh, "%s/.generated.XXXXXX", job->scratch);
    char *absolute = mkdtemp(fresh) ? realpath(fresh, NULL) : NULL;
    if (!absolute) {
        fprintf(stderr, "maroonctl: cannot write to %s: %s\n", job->scratch, strerror(errno));
        return false;
    }
    const char *arguments[] = {"sh",     "-c", PROTOC,           job->variant,
                               absolute, name, job->import_path, NULL};
    bool generated = app_build_step(directory, (char *const *)(uintptr_t)arguments);
    free(absolute);
    return merge_tree(fresh, job->target, job->is_client) && generated;
}

bool app_generate(const struct app_language *language, const char *directory, const char *name,
                  const char *output) {
    char target[LONG_PATH_BYTES];
    snprintf(target, sizeof target, "%s/%s", directory, output);
    return generate(
        directory, name,
        &(struct generation){
            .variant = language->name, .import_path = ".", .target = target, .scratch = directory});
}

static bool add_import_directory(struct buffer *import_path, const char *directory) {
    char *absolute = realpath(directory, NULL);
    if (!absolute) {
        fprintf(stderr, "maroonctl: cannot search `%s` for imports: %s\n", directory,
                strerror(errno));
        return false;
    }
    buffer_add_text(import_path, ":");
    buffer_add_text(import_path, absolute);
    free(absolute);
    return true;
}

bool app_generate_client(const struct app_language *language, const char *directory,
                         const char *name, const struct app_client_options *options) {
    char variant[APP_TARGET_BYTES];
    snprintf(variant, sizeof variant, "%s-client%s%s", language->name,
             options->prefix ? ",prefix=" : "", options->prefix ? options->prefix : "");

    struct buffer import_path = {0};
    char *list = ctl_must(strdup(options->import_paths));
    bool succeeded = true;
    buffer_add_text(&import_path, ".");
    for (char *rest, *one = strtok_r(list, ",", &rest); one; one = strtok_r(NULL, ",", &rest))
        succeeded &= add_import_directory(&import_path, one);
    free(list);

    succeeded = succeeded && add_import_directory(&import_path, ".") &&
                generate(directory, name,
                         &(struct generation){.variant = variant,
                                              .import_path = buffer_text(&import_path),
                                              .target = options->output,
                                              .scratch = options->output,
                                              .is_client = true});
    buffer_free(&import_path);
    return succeeded;
}

/* ---- the module ---- */

static bool replace_file(const char *path, const void *bytes, size_t length_bytes) {
    char fresh[LONG_PATH_BYTES];
    snprintf(fresh, sizeof fresh, "%s.%d.new", path, (int)getpid());
    int fd = open(fresh, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666);
    bool written = fd >= 0 && io_write_all(fd, bytes, length_bytes);
    written = fd >= 0 && !close(fd) && written && !rename(fresh, path);
    if (!written) {
        fprintf(stderr, "maroonctl: %s: %s\n", path, strerror(errno));
        (void)unlink(fresh);
    }
    return written;
}

/* Returns the file `built` if a cluster would accept it. Otherwise prints why, and returns NULL. */
static void *load_checked(const char *built, const char *module, size_t *ret_length_bytes) {
    char error[WASM_ERROR_BYTES] = "the build did not produce it";
    void *bytes = io_load_file(built, ret_length_bytes);
    if (bytes && app_admin_check(bytes, *ret_length_bytes, error))
        return bytes;
    fprintf(stderr, "maroonctl: %s: %s\n", basename(module), error);
    free(bytes);
    return NULL;
}

bool app_check_module(const char *module) {
    size_t length_bytes;
    void *bytes = load_checked(module, module, &length_bytes);
    const bool is_accepted = bytes != NULL;
    free(bytes);
    return is_accepted;
}

bool app_install_module(const char *built, const char *directory, const char *name,
                        char ret_module[APP_PATH_BYTES]) {
    size_t length_bytes = 0;
    snprintf(ret_module, APP_PATH_BYTES, "%.800s/%.200s.wasm", directory, name);
    void *bytes = load_checked(built, ret_module, &length_bytes);
    bool installed = bytes && replace_file(ret_module, bytes, length_bytes);
    free(bytes);
    return installed;
}
