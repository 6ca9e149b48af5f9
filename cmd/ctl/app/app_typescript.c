/* Applications in TypeScript: npm projects (docs/reference/typescript-api.md). This file generates the code,
 * and sdk/typescript/builder/ does the rest. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "ctl/app/app_language.h"
#include "ctl/app/app_process.h"

#define BUILT "build/module.wasm"

static bool run_builder(const char *directory, const char *command, const char *argument,
                        bool (*run)(const char *, char *const[])) {
    static const char INSTALL[] =
        "install the package maroon-typescript, or run `make typescript` in a checkout of maroon";
    char engine[APP_PATH_BYTES], builder[APP_PATH_BYTES];
    const char *arguments[] = {"node", builder, command, argument, NULL};
    return app_require("node", "install Node.js 18 or later, and npm") &&
           app_support_file("typescript/engine.wasm", INSTALL, engine) &&
           app_support_file("typescript/build.mjs", INSTALL, builder) &&
           run(directory, (char *const *)(uintptr_t)arguments);
}

static bool build_module(const char *directory, const char *command,
                         char ret_module[APP_PATH_BYTES]) {
    char name[APP_TARGET_BYTES], built[APP_PATH_BYTES + sizeof BUILT];
    snprintf(built, sizeof built, "%s/" BUILT, directory);
    return app_find_schema(directory, name) &&
           app_generate(&app_language_typescript, directory, name, "gen") &&
           run_builder(directory, command, BUILT, app_build_step) &&
           app_install_module(built, directory, name, ret_module);
}

static bool build(const char *directory, char ret_module[APP_PATH_BYTES]) {
    return build_module(directory, "build", ret_module);
}

static bool build_quickly(const char *directory, char ret_module[APP_PATH_BYTES]) {
    return build_module(directory, "quick", ret_module);
}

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
    .generated = "gen",
    .build = build,
    .build_quickly = build_quickly,
    .test = test,
};
