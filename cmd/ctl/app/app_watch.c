#include "ctl/app/app_watch.h"

#include <ctype.h>
#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/app/app_language.h"
#include "ctl/app/app_make.h"
#include "ctl/ctl.h"
#include "ctl/ctl_app.h"

#define IDLE_PER_SCAN 10 /* scanning a large tree takes at most a tenth of a core */

/* Sets and maps are JSON objects whose keys are paths, absolute or relative to `directory`. */
struct app_watch {
    const char *directory;
    const struct app_language *language;
    json_t *inputs;    /* listed by a build, named by the Makefile, included or imported */
    json_t *outputs;   /* written by a recipe, so not watched */
    json_t *built;     /* the status of each file when the last build started */
    json_t *previous;  /* the same at the previous scan */
    json_t *rewritten; /* the content hash of each file that changed during a build */
    struct timespec build_start; /* by the clock that stamps files */
    uint64_t next_scan_ms;
};

static bool ends_with(const char *name, const char *end) {
    size_t length = strlen(name), wanted = strlen(end);
    return length >= wanted && strcmp(name + length - wanted, end) == 0;
}

static bool matches(const char *const *patterns, const char *name) {
    for (; *patterns; patterns++)
        if (fnmatch(*patterns, name, 0) == 0)
            return true;
    return false;
}

/* The caller frees the result. */
static char *join(const char *directory, const char *name) {
    char *path = NULL;
    while (!strncmp(name, "./", 2))
        name += 2;
    if (*name == '/' || !strcmp(directory, "."))
        return ctl_must(strdup(name));
    return ctl_must(asprintf(&path, "%s/%s", directory, name) < 0 ? NULL : path);
}

static void add(json_t *set, const char *directory, const char *name) {
    char *path = join(directory, name);
    (void)json_object_set_nocheck(set, path, json_true());
    free(path);
}

/* Opens a regular file; NULL for anything else. */
static FILE *open_input(const struct app_watch *watch, const char *name, struct stat *ret_status) {
    char *path = join(watch->directory, name);
    FILE *file = !stat(path, ret_status) && S_ISREG(ret_status->st_mode) ? fopen(path, "re") : NULL;
    free(path);
    return file;
}

/* ---- finding the inputs ---- */

/* Removes the quotes from the next word of a shell command, in place. NULL at the end. */
static char *next_word(char **at) {
    char *from = *at + strspn(*at, " \t\n;"), *word = from, *to = from, quote = 0;
    if (!*from)
        return NULL;
    for (; *from && *from != '\n' && (quote || !strchr(" \t;", *from)); from++) {
        if (*from == quote)
            quote = 0;
        else if (!quote && (*from == '\'' || *from == '"'))
            quote = *from;
        else if (*from == '\\' && quote != '\'' && from[1] && from[1] != '\n')
            *to++ = *++from;
        else
            *to++ = *from;
    }
    *at = *from ? from + 1 : from;
    *to = '\0';
    return word;
}

/* Collects the source files and the search path of the compiler and protoc. */
static void read_commands(char *commands, json_t *inputs, json_t *search_path) {
    static const char *const OPTIONS[] = {"-I",         "-isystem",      "-iquote",
                                          "-idirafter", "--proto_path=", "--proto_path"};
    for (char *word; (word = next_word(&commands));) {
        char *list = NULL;
        for (size_t i = 0; i < sizeof OPTIONS / sizeof *OPTIONS && !list; i++)
            if (!strncmp(word, OPTIONS[i], strlen(OPTIONS[i])))
                list = word + strlen(OPTIONS[i]);
        if (list && !*list)
            list = next_word(&commands);
        if (!list && matches(app_language_c.watched, word))
            add(inputs, ".", word);
        for (const char *directory; (directory = strsep(&list, ":"));)
            add(search_path, ".", *directory ? directory : ".");
    }
}

/* The file name in an #include or import directive that starts at or after *at; NULL if there is none.
 * A match in a comment or in disabled code only adds a needless input. */
static const char *next_reference(char **at, bool proto) {
    const char *keyword = proto ? "import" : "include";
    for (char *found; (found = strstr(*at, keyword));) {
        char *name = *at = found + strlen(keyword);
        while (isspace((unsigned char)*name) || (proto && islower((unsigned char)*name)))
            name++; /* also "public" and "weak" */
        if (*name != '"' && *name != (proto ? '\'' : '<'))
            continue;
        char *end = strchr(name + 1, *name == '<' ? '>' : *name);
        if (!end || memchr(name, '\n', (size_t)(end - name)))
            continue;
        *end = '\0';
        *at = end + 1;
        return name + 1;
    }
    return NULL;
}

/* Adds every path at which the tools may look for the files that `path` includes or imports. `seen`
 * holds inodes, because a cycle of includes can reach one file by ever longer paths. */
static void add_references(struct app_watch *watch, const char *path, json_t *search_path,
                           json_t *seen) {
    struct stat status;
    char inode[48], *text = NULL;
    size_t capacity = 0;
    FILE *file = open_input(watch, path, &status);
    if (!file)
        return;
    snprintf(inode, sizeof inode, "%ju %ju", (uintmax_t)status.st_dev, (uintmax_t)status.st_ino);
    bool fresh = !json_object_get(seen, inode) && getdelim(&text, &capacity, '\0', file) > 0;
    (void)json_object_set(seen, inode, json_true());
    (void)fclose(file);
    const char *slash = strrchr(path, '/'), *name;
    char *beside = ctl_must(slash ? strndup(path, (size_t)(slash - path)) : strdup("."));
    for (char *at = text; fresh && (name = next_reference(&at, ends_with(path, ".proto")));) {
        add(watch->inputs, beside, name);
        for (void *i = json_object_iter(search_path); i; i = json_object_iter_next(search_path, i))
            add(watch->inputs, json_object_iter_key(i), name);
    }
    free(beside);
    free(text);
}

static void read_makefile(struct app_watch *watch, json_t *search_path) {
    static const char *const ENDINGS[] = {".so", ".wasm"};
    json_object_clear(watch->inputs);
    json_object_clear(watch->outputs);
    for (size_t i = 0; i < sizeof ENDINGS / sizeof *ENDINGS; i++) {
        struct app_make_plan plan;
        char target[APP_TARGET_BYTES];
        app_target(watch->directory, ENDINGS[i], target);
        app_make_plan(watch->directory, target, &plan);
        (void)json_object_update(watch->inputs, plan.sources);
        (void)json_object_update(watch->outputs, plan.outputs);
        read_commands(plan.commands, watch->inputs, search_path);
        app_make_plan_free(&plan);
    }
}

/* Adds the schema, and the search path with which app_generate runs protoc. */
static void add_schema(struct app_watch *watch, json_t *search_path) {
    const char *options = getenv("APP_PROTOC");
    char *command = ctl_must(strdup(options ? options : ""));
    read_commands(command, watch->inputs, search_path);
    add(search_path, ".", ".");
    free(command);

    glob_t files;
    (void)app_glob(watch->directory, "*.proto", &files);
    for (size_t i = 0; i < files.gl_pathc; i++)
        add(watch->inputs, ".", strrchr(files.gl_pathv[i], '/') + 1);
    globfree(&files);
}

static void find_inputs(struct app_watch *watch) {
    json_t *search_path = ctl_must(json_object()), *seen = ctl_must(json_object());
    const bool is_c = watch->language == &app_language_c;
    if (is_c)
        read_makefile(watch, search_path);
    else
        add_schema(watch, search_path);

    /* jansson iterates in insertion order, so this loop also visits the files that it adds. */
    for (void *at = json_object_iter(watch->inputs); at;
         at = json_object_iter_next(watch->inputs, at)) {
        if (is_c || ends_with(json_object_iter_key(at), ".proto"))
            add_references(watch, json_object_iter_key(at), search_path, seen);
    }
    json_decref(search_path);
    json_decref(seen);
}

/* ---- scanning ---- */

/* A file that does not exist gets no entry. */
static void record_status(const struct app_watch *watch, const char *name, json_t *statuses) {
    struct stat file;
    char text[128], *path = join(watch->directory, name);
    if (!json_object_get(watch->outputs, name) && !stat(path, &file) && S_ISREG(file.st_mode)) {
        snprintf(text, sizeof text, "%ju %jd %jd.%ld %jd.%ld", (uintmax_t)file.st_ino,
                 (intmax_t)file.st_size, (intmax_t)file.st_mtim.tv_sec, file.st_mtim.tv_nsec,
                 (intmax_t)file.st_ctim.tv_sec, file.st_ctim.tv_nsec);
        (void)json_object_set_new_nocheck(statuses, name, json_string(text));
    }
    free(path);
}

/* Finds files that a wildcard or a computed #include may pick up. Does not follow links to directories. */
/* NOLINTNEXTLINE(misc-no-recursion): as deep as the directory tree */
static void scan_tree(const struct app_watch *watch, const char *folder, json_t *statuses) {
    char *path = join(watch->directory, folder);
    DIR *entries = opendir(path);
    free(path);
    for (const struct dirent *entry; entries && (entry = readdir(entries));) {
        struct stat file;
        const bool hidden = *entry->d_name == '.' && strcmp(entry->d_name, ".env") != 0;
        if (hidden || !strcmp(entry->d_name, "node_modules"))
            continue;
        char *name = join(folder, entry->d_name);
        bool ignored = matches(watch->language->ignored, name);
        bool is_directory = entry->d_type == DT_DIR ||
                            (entry->d_type == DT_UNKNOWN &&
                             !fstatat(dirfd(entries), entry->d_name, &file, AT_SYMLINK_NOFOLLOW) &&
                             S_ISDIR(file.st_mode));
        if (!ignored && is_directory)
            scan_tree(watch, name, statuses);
        else if (!ignored && matches(watch->language->watched, name))
            record_status(watch, name, statuses);
        free(name);
    }
    if (entries)
        (void)closedir(entries);
}

static json_t *scan(const struct app_watch *watch) {
    json_t *statuses = ctl_must(json_object());
    scan_tree(watch, ".", statuses);
    for (void *at = json_object_iter(watch->inputs); at;
         at = json_object_iter_next(watch->inputs, at))
        record_status(watch, json_object_iter_key(at), statuses);
    return statuses;
}

static bool is_older_than_build(const struct app_watch *watch, const char *name) {
    struct stat file;
    char *path = join(watch->directory, name);
    const bool exists = stat(path, &file) == 0;
    free(path);
    const struct timespec *start = &watch->build_start;
    if (!exists || file.st_ctim.tv_sec > start->tv_sec)
        return false;
    return file.st_ctim.tv_sec < start->tv_sec || file.st_ctim.tv_nsec < start->tv_nsec;
}

/* A build names its inputs only after it has read them. A new input that was saved since the build
 * started gets no status, and so causes another build. Earlier inputs stay, because a build that fails
 * may list only some. */
static void read_input_lists(struct app_watch *watch) {
    char *name = NULL;
    size_t capacity = 0;
    for (const char *const *list = watch->language->input_lists; list && *list; list++) {
        struct stat status;
        FILE *file = open_input(watch, *list, &status);
        while (file && getline(&name, &capacity, file) > 0) {
            name[strcspn(name, "\n")] = '\0';
            if (json_object_get(watch->inputs, name))
                continue;
            add(watch->inputs, ".", name);
            if (!json_object_get(watch->built, name) && is_older_than_build(watch, name))
                record_status(watch, name, watch->built);
        }
        if (file)
            (void)fclose(file);
    }
    free(name);
}

static json_t *content_hash(const struct app_watch *watch, const char *name) {
    struct stat status;
    crypto_generichash_state state;
    uint8_t block[4096], hash[crypto_generichash_BYTES];
    FILE *file = open_input(watch, name, &status);
    if (!file)
        return json_null();
    (void)crypto_generichash_init(&state, NULL, 0, sizeof hash);
    for (size_t count;
         !feof(file) && !ferror(file) && (count = fread(block, 1, sizeof block, file));)
        (void)crypto_generichash_update(&state, block, count);
    (void)crypto_generichash_final(&state, hash, sizeof hash);
    (void)fclose(file);
    return json_stringn_nocheck((const char *)hash, sizeof hash);
}

/* ---- the interface ---- */

struct app_watch *app_watch_open(const char *directory, const struct app_language *language) {
    struct app_watch *watch = ctl_must(calloc(1, sizeof *watch));
    watch->directory = directory;
    watch->language = language;
    watch->inputs = ctl_must(json_object());
    watch->outputs = ctl_must(json_object());
    watch->rewritten = ctl_must(json_object());
    return watch;
}

void app_watch_close(struct app_watch *watch) {
    json_decref(watch->inputs);
    json_decref(watch->outputs);
    json_decref(watch->built);
    json_decref(watch->previous);
    json_decref(watch->rewritten);
    free(watch);
}

void app_watch_before_build(struct app_watch *watch) {
    /* A file that is saved while the inputs are collected may refer to further files. So the earlier
     * status counts for files that were already known, and such a save causes another build. */
    json_t *earlier = scan(watch), *status;
    const char *name;
    (void)clock_gettime(CLOCK_REALTIME_COARSE, &watch->build_start);
    find_inputs(watch);
    json_decref(watch->built);
    watch->built = scan(watch);
    json_object_foreach(earlier, name, status) {
        if (json_object_get(watch->built, name))
            (void)json_object_set_nocheck(watch->built, name, status);
    }
    json_decref(earlier);
}

/* A file that changed during the build was either saved by the author or is an undeclared output. It
 * counts as an output once two builds have left it with the same content. */
void app_watch_after_build(struct app_watch *watch) {
    read_input_lists(watch);
    json_t *now = scan(watch), *status, *rewritten = ctl_must(json_object());
    const char *name;
    json_object_foreach(now, name, status) {
        if (json_equal(status, json_object_get(watch->built, name)))
            continue;
        json_t *hash = content_hash(watch, name);
        if (json_equal(hash, json_object_get(watch->rewritten, name)))
            (void)json_object_set_nocheck(watch->built, name, status);
        (void)json_object_set_new_nocheck(rewritten, name, hash);
    }
    json_decref(watch->rewritten);
    watch->rewritten = rewritten;
    json_decref(now);
}

/* Whether `first` has an input that `second` lacks, or for which it has another status. */
static bool has_other_input(const struct app_watch *watch, json_t *first, const json_t *second) {
    const char *name;
    json_t *status;
    json_object_foreach(first, name, status) {
        if (!json_equal(status, json_object_get(second, name)) &&
            (!watch->language->is_input || watch->language->is_input(watch->directory, name)))
            return true;
    }
    return false;
}

static bool inputs_differ(const struct app_watch *watch, json_t *first, json_t *second) {
    return has_other_input(watch, first, second) || has_other_input(watch, second, first);
}

bool app_watch_changed(struct app_watch *watch) {
    uint64_t start_ms = clock_now_ms();
    if (start_ms < watch->next_scan_ms)
        return false;
    read_input_lists(watch); /* checks in the background add to them */
    json_t *now = scan(watch);
    bool changed =
        inputs_differ(watch, now, watch->built) && !inputs_differ(watch, now, watch->previous);
    json_decref(watch->previous);
    watch->previous = now;
    uint64_t idle_ms = IDLE_PER_SCAN * (clock_now_ms() - start_ms);
    watch->next_scan_ms =
        start_ms + (idle_ms > APP_WATCH_POLL_MS / 2 ? idle_ms : APP_WATCH_POLL_MS / 2);
    return changed;
}
