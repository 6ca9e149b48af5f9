/* app_language: what `maroonctl app` needs to know about a language, and helpers for its implementations.
 *
 * `app build`, `app deploy` and `app dev` call `build`; `app test` calls `test`. Before either, they set
 * $MAROONCTL to this program (app_export_paths), so that a project's own scripts can call it.
 *
 * Threads: one. Errors: printed on stderr, in the form "maroonctl: what failed; the fix". */
#ifndef MAROON_CTL_APP_LANGUAGE_H
#define MAROON_CTL_APP_LANGUAGE_H

#include <stdbool.h>

#include "ctl/ctl_app.h"

struct app_language {
    const char *name;     /* for --lang, the plug-in's `lang` option and examples/index.txt */
    const char *title;    /* for messages: "TypeScript" */
    const char *manifest; /* the file that marks a project: "package.json" */
    /* Names that `app new` refuses because the template would not build, separated by spaces. */
    const char *reserved_names;

    /* `app dev` rebuilds when a file in or below the project changes that matches `watched` and not
     * `ignored`. Both are NULL-terminated lists of fnmatch patterns for the path relative to the project,
     * in which `*` also matches a slash. `ignored` must cover all that a build writes, and also applies to
     * directories ("target"). Hidden files and node_modules are always ignored. */
    const char *const *watched, *const *ignored;
    /* Files in which `build_quickly` or its checks list further inputs, a path on each line. These
     * inputs are watched wherever they are. NULL-terminated, or NULL. */
    const char *const *input_lists;
    /* Whether the last build depended on such a file. NULL: it may depend on all of them. */
    bool (*is_input)(const char *directory, const char *name);

    /* The directory into which `app generate` writes, relative to the project. NULL: only `build`
     * generates code. */
    const char *generated;

    /* Adapts a new project to the installed toolchain. May be NULL. */
    void (*adapt)(const char *directory);

    /* Generates code and builds the module. Returns its path, which starts with `directory`. Must notice
     * every change, and must not print on stdout. */
    bool (*build)(const char *directory, char ret_module[APP_PATH_BYTES]);
    /* The same for `app dev`, without slow checks or optimizations. May be NULL. */
    bool (*build_quickly)(const char *directory, char ret_module[APP_PATH_BYTES]);
    /* Starts the checks that `build_quickly` left out. They report on stderr. May be NULL. */
    void (*check_in_background)(const char *directory);

    /* Builds the application and runs the tests whose names match a shell pattern; "*" selects all.
     * Returns the exit status, which is 1 if a test fails or none matches. */
    int (*test)(const char *directory, const char *pattern);
};

extern const struct app_language app_language_c;          /* app_c.c */
extern const struct app_language app_language_rust;       /* app_rust.c */
extern const struct app_language app_language_typescript; /* app_typescript.c */

/* The language with this name; "typescript" is accepted for "ts". NULL after an error. */
const struct app_language *app_language_named(const char *name);

/* The language of the project in `directory`. NULL after an error. */
const struct app_language *app_language_of(const char *directory);

/* ---- for implementations ---- */

/* Waits until no other process builds the project, as `app dev` may while `app test` starts. Builds share
 * their intermediate files. Returns the argument of app_unlock_builds. */
int app_lock_builds(const struct app_language *language, const char *directory);
void app_unlock_builds(int lock_fd);

/* Finds the project's schema: the .proto file in `directory` that no other one there imports. Returns its
 * name without ".proto", which is also the name of the module. */
bool app_find_schema(const char *directory, char ret_name[APP_TARGET_BYTES]);

/* Runs protoc with protoc-gen-maroon on NAME.proto, and writes the generated code into `output`, a path
 * relative to `directory`, which it creates. A file whose content is the same keeps its modification time,
 * so that incremental compilers skip it. */
bool app_generate(const struct app_language *language, const char *directory, const char *name,
                  const char *output);

/* Paths are relative to the current directory. */
struct app_client_options {
    const char *output;
    const char *prefix;       /* NULL: the application's name */
    const char *import_paths; /* separated by commas; the current directory follows them */
};

/* The same for the application's client. It replaces only a client of the same package. */
bool app_generate_client(const struct app_language *language, const char *directory,
                         const char *name, const struct app_client_options *options);

/* Whether $PATH has the program. If not, prints "maroonctl: cannot find PROGRAM; ADVICE". */
bool app_require(const char *program, const char *advice);

/* Finds an installed file, such as "typescript/engine.wasm", and returns its absolute path. It looks in
 * $APP_SUPPORT_DIR, beside this program (a build directory), in ../build (from another build directory),
 * in ../share/maroon and in /usr/share/maroon. If there is none, prints "maroonctl: cannot find NAME;
 * ADVICE". */
bool app_support_file(const char *name, const char *advice, char ret_path[APP_PATH_BYTES]);

/* Whether an empty cluster of the newest level would accept the module. If not, prints why. */
bool app_check_module(const char *module);

/* Checks the file `built` in the same way, and copies it to DIRECTORY/NAME.wasm atomically.
 * Returns that path. */
bool app_install_module(const char *built, const char *directory, const char *name,
                        char ret_module[APP_PATH_BYTES]);

/* Sets $APP_MODULE to the module's absolute path, for a test library (docs/internals/sandbox.md). */
void app_export_module(const char *module);

#endif
