#include "ctl/app/app_make.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ctl/app/app_process.h"
#include "ctl/ctl.h"
#include "ctl/ctl_app.h"

#define FIXED_ARGUMENTS_MAX 16

/* Runs make in the C locale and returns its standard output, which the caller frees. */
static char *capture(char *const arguments[]) {
    int ends[2];
    char *text = NULL;
    size_t capacity = 0;
    if (pipe2(ends, O_CLOEXEC))
        return ctl_must(strdup(""));
    pid_t pid = app_fork();
    if (pid == 0) {
        (void)dup2(ends[1], STDOUT_FILENO);
        (void)dup2(open("/dev/null", O_WRONLY | O_CLOEXEC), STDERR_FILENO);
        (void)setenv("LC_ALL", "C", 1);
        app_exec(arguments);
    }
    close(ends[1]);
    FILE *output = ctl_must(fdopen(ends[0], "r"));
    bool any = getdelim(&text, &capacity, '\0', output) > 0;
    (void)fclose(output);
    (void)app_wait(pid);
    if (any)
        return text;
    free(text);
    return ctl_must(strdup(""));
}

/* The command line of make with these options. It treats each of `sources` that is a file as new, and
 * points into them. The caller frees the array. */
static char **command_line(const char *directory, const char *target, const char *options,
                           json_t *sources) {
    const char **words =
        ctl_must(calloc(FIXED_ARGUMENTS_MAX + 2 * json_object_size(sources), sizeof *words));
    size_t count = 0;
    words[count++] = "make";
    words[count++] = "--no-print-directory";
    words[count++] = options;
    words[count++] = "-C";
    words[count++] = directory;
    int base = open(directory, O_PATH | O_CLOEXEC);
    for (void *at = json_object_iter(sources); at; at = json_object_iter_next(sources, at)) {
        struct stat file;
        if (fstatat(base, json_object_iter_key(at), &file, 0) || !S_ISREG(file.st_mode))
            continue;
        words[count++] = "-W";
        words[count++] = json_object_iter_key(at);
    }
    if (base >= 0)
        close(base);
    if (*target)
        words[count] = target;
    return (char **)(uintptr_t)words;
}

/* One entry of the database's "Files" section: comments, "NAME: PREREQUISITES", and the recipe. */
static void read_entry(char *entry, struct app_make_plan *plan) {
    bool has_recipe = strstr(entry, "\n#  recipe to execute") != NULL;
    if (strstr(entry, "\n#  Phony target") || strstr(entry, "\n#  Builtin rule"))
        return;
    for (char *line; (line = strsep(&entry, "\n"));) {
        char *colon = strchr(line, ':');
        if (*line == '#' || *line == '\t' || !colon)
            continue;
        *colon = '\0';
        (void)json_object_set_nocheck(has_recipe ? plan->outputs : plan->sources, line,
                                      json_true());
        return;
    }
}

/* Reads `make --print-data-base`. A recursive make prints its own database earlier than ours. */
static void read_files(const char *directory, const char *target, struct app_make_plan *ret_plan) {
    static const char FILES[] = "\n# Files\n";
    char **arguments = command_line(directory, target, "-nkp", NULL);
    char *database = capture(arguments), *entry = NULL;
    *ret_plan = (struct app_make_plan){ctl_must(json_object()), ctl_must(json_object()), NULL};
    for (char *found = database; (found = strstr(found, FILES));)
        entry = found += strlen(FILES);
    char *end = entry ? strstr(entry, "\n# files hash-table stats") : NULL;
    if (end)
        *end = '\0';
    while (entry) {
        char *next = strstr(entry, "\n\n");
        if (next)
            *next++ = '\0';
        read_entry(entry, ret_plan);
        entry = next;
    }
    free(database);
    free(arguments);
}

bool app_make(const char *directory, const char *target) {
    struct app_make_plan plan;
    read_files(directory, target, &plan);
    /* Without a readable database, rebuild every target. */
    const char *options = json_object_size(plan.sources) ? "-s" : "-sB";
    char **arguments = command_line(directory, target, options, plan.sources);
    bool built = app_run(arguments);
    free(arguments);
    app_make_plan_free(&plan);
    return built;
}

void app_make_plan(const char *directory, const char *target, struct app_make_plan *ret_plan) {
    read_files(directory, target, ret_plan);
    char **arguments = command_line(directory, target, "-nk", ret_plan->sources);
    ret_plan->commands = capture(arguments);
    free(arguments);
}

void app_make_plan_free(struct app_make_plan *plan) {
    json_decref(plan->sources);
    json_decref(plan->outputs);
    free(plan->commands);
}
