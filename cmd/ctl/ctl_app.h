/* ctl_app: `maroonctl app ...`, for authors of applications. One thread; errors are said on stderr
 * and end with status 1, or 2 for a wrong command. */
#ifndef MAROON_CTL_APP_H
#define MAROON_CTL_APP_H

#include <glob.h>
#include <stdbool.h>
#include <stdint.h>

struct app_language;
struct ctl_options;

/* Entry points for the command table. */
int ctl_app_new(const struct ctl_options *options);
int ctl_app_example(const struct ctl_options *options);
int ctl_app_dev(const struct ctl_options *options);
int ctl_app_test(const struct ctl_options *options);
int ctl_app_build(const struct ctl_options *options);
int ctl_app_sandbox(const struct ctl_options *options);
int ctl_app_generate(const struct ctl_options *options);
int ctl_app_client(const struct ctl_options *options);
int ctl_app_wasm(const struct ctl_options *options);
int ctl_app_deploy(const struct ctl_options *options);
int ctl_app_activate(const struct ctl_options *options);
int ctl_app_prune(const struct ctl_options *options);
int ctl_app_remove(const struct ctl_options *options);
int ctl_app_config(const struct ctl_options *options);
int ctl_app_logs(const struct ctl_options *options);
int ctl_app_rows(const struct ctl_options *options);

/* Directory in which this program's includes and other programs lie beside it. */
#define APP_PATH_BYTES 1024

/* Writes a first application `name` into a directory of that name. */
int app_new(const char *name, const struct app_language *language);

/* Writes an example into a directory of its name. Without a name, lists the examples. Without a language,
 * takes the first one that has the example. */
int app_example(const char *name, const struct app_language *language);

/* The directory of this program; "" if it is unknown. */
void app_own_directory(char *ret_path, size_t room_bytes);

/* Runs `make` in the directory for what its Makefile has of this ending, ".so" or ".wasm"; ret_object:
 * its path. Without such a rule it is the shared object that `make` makes. */
bool app_build(const char *directory, const char *ending, char ret_object[APP_PATH_BYTES]);

/* Makes a WebAssembly file of C files, and checks it. Returns an exit status. */
int app_wasm(const char *output, const char *const *sources, uint32_t source_count);

/* Whether this machine has what app_wasm needs; says so if not. */
bool app_wasm_compiles(void);

/* The include directory, which holds maroon/app.h. The path is safe between single quotes. */
void app_headers(char ret_path[APP_PATH_BYTES]);

/* Sets APP_CFLAGS, APP_PROTOC and MAROONCTL, unless they are set: they tell Makefiles where maroon's
 * headers and programs are. */
void app_export_paths(void);

/* A path to `file`, which is in the application's directory, that can be an entry of the comma-separated
 * key `applications`. The directory must be the same in all calls. */
const char *app_listable(const char *directory, const char *file, char room[APP_PATH_BYTES]);

/* The first target in the directory's Makefile with this ending; "" if there is none. */
#define APP_TARGET_BYTES 128
void app_target(const char *directory, const char *ending, char ret_name[APP_TARGET_BYTES]);

/* Finds the files in `directory`, whose name is taken literally, that match the pattern. Returns false if
 * there are none. The caller calls globfree in either case. */
bool app_glob(const char *directory, const char *pattern, glob_t *ret_files);

enum app_test_code {
    APP_TEST_DEFAULT, /* the module, or the native build with a warning if clang is missing */
    APP_TEST_WASM,    /* the module */
    APP_TEST_NATIVE   /* the shared object, for debuggers */
};

/* Builds the application and its tests, and runs those whose names match the pattern (fnmatch)
 * against a runtime in this process. A Makefile without a rule for a module is tested natively. */
int app_test(const char *directory, const char *pattern, enum app_test_code code);

/* Serves the application in the directory here, with each change of its files, until a signal. */
int app_dev(const char *directory, bool reset);

/* If a project has this directory, `app dev` keeps its data there. `reset` deletes that data first. */
#define APP_DEV_DATA ".maroon-dev"

/* Prints the rows that the first node has of an application, or of one of its tables; NULL: of all. It fetches
 * the whole state. */
int app_rows(const struct ctl_options *options, const char *name, const char *table);

struct schema;

/* Schema of a shared object; NULL: it has none. schema_close ends it. */
struct schema *app_schema(const char *object);

/* The same for a WebAssembly file. Prints why if there is none. */
struct schema *app_module_schema(const char *module);

/* Prints what `next` changes for rows and clients of `active`, if anything. Either may be NULL. */
void app_plan_print(const struct schema *active, const struct schema *next);

/* The program `name` beside this one, or the name alone: then PATH has it. */
void app_program(const char *name, char ret_path[APP_PATH_BYTES]);

#endif
