/* Applications in TypeScript: npm projects (docs/reference/typescript-api.md). This file generates the code,
 * and sdk/typescript/builder/ does the rest. */
#include <fnmatch.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "ctl/app/app_language.h"
#include "ctl/app/app_process.h"

#define BUILT "build/module.wasm"
#define INPUTS "build/inputs.txt" /* exists only after a build has succeeded */
#define CHECKED_INPUTS "build/checked-inputs.txt"
#define OTHER_INPUTS "build/other-inputs.txt" /* the worker's packages, or the causes of errors */

static const char INSTALL[] =
    "install the package maroon-typescript, or run `make typescript` in a checkout of maroon";

static bool run_builder(const char *directory, const char *command, const char *argument,
                        bool (*run)(const char *, char *const[])) {
    char engine[APP_PATH_BYTES], builder[APP_PATH_BYTES];
    const char *arguments[] = {"node", builder, command, argument, NULL};
    return app_require("node", "install Node.js 26 or later, and npm") &&
           app_support_file("typescript/engine.wasm", INSTALL, engine) &&
           app_support_file("typescript/build.mjs", INSTALL, builder) &&
           run(directory, (char *const *)(uintptr_t)arguments);
}

static bool build_module(const char *directory, const char *command,
                         char ret_module[APP_PATH_BYTES]) {
    char name[APP_TARGET_BYTES], built[APP_PATH_BYTES + sizeof BUILT];
    snprintf(built, sizeof built, "%s/" BUILT, directory);
    const int lock_fd = app_lock_builds(&app_language_typescript, directory);
    const bool installed = app_find_schema(directory, name) &&
                           app_generate(&app_language_typescript, directory, name, "gen") &&
                           run_builder(directory, command, BUILT, app_build_step) &&
                           app_install_module(built, directory, name, ret_module);
    app_unlock_builds(lock_fd);
    return installed;
}

static bool build(const char *directory, char ret_module[APP_PATH_BYTES]) {
    return build_module(directory, "build", ret_module);
}

/* ---- app dev ---- */

static bool build_quickly(const char *directory, char ret_module[APP_PATH_BYTES]) {
    char inputs[APP_PATH_BYTES + sizeof INPUTS];
    snprintf(inputs, sizeof inputs, "%s/" INPUTS, directory);
    (void)unlink(inputs);
    return build_module(directory, "quick", ret_module);
}

/* The checker keeps running, so that checks never overlap. Each line asks for one. */
static void check_in_background(const char *directory) {
    static int requests_fd = -1;
    static pid_t checker;
    char script[APP_PATH_BYTES];
    int fds[2];
    if (checker > 0 && send(requests_fd, "\n", 1, MSG_NOSIGNAL) == 1)
        return;
    if (checker > 0) {
        close(requests_fd);
        (void)app_wait(checker);
    }

    checker = 0;
    if (!app_support_file("typescript/check.mjs", INSTALL, script) ||
        socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds))
        return;
    if ((checker = app_fork()) == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (dup2(fds[1], STDIN_FILENO) < 0 || chdir(directory))
            _exit(1);
        app_exec((char *[]){"node", script, "--follow", NULL});
    }
    close(fds[1]);
    requests_fd = fds[0];
    (void)send(requests_fd, "\n", 1, MSG_NOSIGNAL);
}

/* Returns `otherwise` if the list does not exist. */
static bool is_listed(const char *directory, const char *list, const char *name, bool otherwise) {
    char line[2 * APP_PATH_BYTES];
    snprintf(line, sizeof line, "%s/%s", directory, list);
    FILE *file = fopen(line, "re");
    if (!file)
        return otherwise;

    bool found = false;
    while (!found && fgets(line, sizeof line, file)) {
        line[strcspn(line, "\n")] = '\0';
        found = !strcmp(line, name);
    }
    (void)fclose(file);
    return found;
}

static bool is_input(const char *directory, const char *name) {
    return !fnmatch("@(*.proto|.env|package.json|tsconfig*.json)", name, FNM_EXTMATCH) ||
           is_listed(directory, INPUTS, name, true) ||
           is_listed(directory, CHECKED_INPUTS, name, false) ||
           is_listed(directory, OTHER_INPUTS, name, false);
}

/* ---- the language ---- */

static int test(const char *directory, const char *pattern) {
    char module[APP_PATH_BYTES];
    if (!build(directory, module))
        return 1;
    app_export_module(module);
    return run_builder(directory, "test", pattern, app_run_in) ? 0 : 1;
}

static const char *const WATCHED[] = {"*.proto", "*.ts",   "*.mts", "*.js", "*.mjs",
                                      "*.cjs",   "*.json", ".env",  NULL};
static const char *const IGNORED[] = {
    "gen", "build", "test", "dist/worker.mjs", "package-lock.json", NULL};

const struct app_language app_language_typescript = {
    .name = "ts",
    .title = "TypeScript",
    .manifest = "package.json",
    /* The template's service must keep its name as a variable, beside those of the template. */
    .reserved_names =
        "add arguments assert await break case catch class const continue debugger default delete "
        "do "
        "else enum eval export extends false finally for function if implements import in "
        "instanceof "
        "interface let new null package private protected public return sandbox start static super "
        "switch t tallies tally test then this throw true try typeof undefined var void while with "
        "yield",
    .watched = WATCHED,
    .ignored = IGNORED,
    .input_lists = (const char *const[]){INPUTS, CHECKED_INPUTS, OTHER_INPUTS, NULL},
    .is_input = is_input,
    .generated = "gen",
    .build = build,
    .build_quickly = build_quickly,
    .check_in_background = check_in_background,
    .test = test,
};
