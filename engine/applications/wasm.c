/* Applications that are WebAssembly files. Who only calls them needs the schema, not machine code. */
#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "applications/applications.h"
#include "applications/stacks.h"
#include "common/io.h"
#include "wasm/wasm.h"

static struct {
    char *path;
    void *file;
    size_t file_bytes;
    struct schema *schema;
} files[APPLICATIONS_MAX]; /* for the life of the program */
static uint32_t file_count;

const struct mrn_application *applications_of_wasm(const char *path, const void **ret_schema,
                                                   size_t *ret_schema_bytes,
                                                   char ret_error[SCHEMA_ERROR_BYTES]) {
    struct schema_error error = {.text = ""};
    size_t file_bytes;
    void *file = io_load_file(path, &file_bytes);
    snprintf(ret_error, SCHEMA_ERROR_BYTES, "%s",
             !file && errno ? strerror(errno) : "it is empty, or not a regular file");
    if (!file || wasm_check(file, file_bytes, ret_error) != WASM_RIGHT) {
        free(file);
        return NULL;
    }
    *ret_schema = wasm_schema(file, file_bytes, ret_schema_bytes, ret_error);
    struct schema *schema =
        schema_open_abi(*ret_schema, *ret_schema_bytes, wasm_abi(file, file_bytes), &error);
    const struct mrn_application *application = schema ? schema_application(schema) : NULL;
    if (!application) {
        snprintf(ret_error, SCHEMA_ERROR_BYTES, "%s", schema ? "no memory" : error.text);
        return NULL;
    }
    files[file_count].path = strdup(path);
    files[file_count].file = file;
    files[file_count].file_bytes = file_bytes;
    files[file_count++].schema = schema;
    return application;
}

static bool prepare(const char *directory, char ret_error[APPLICATIONS_ERROR_BYTES]) {
    char error[WASM_ERROR_BYTES];
    for (uint32_t i = 0; i < file_count; i++) {
        struct schema *schema = files[i].schema;
        if (!schema->machine)
            schema->machine = wasm_open_as(files[i].file, files[i].file_bytes, directory,
                                           WASM_START_QUICK, error);
        if (!schema->machine) {
            snprintf(ret_error, APPLICATIONS_ERROR_BYTES, "applications: %.200s: %.250s",
                     files[i].path, error);
            return false;
        }
        schema->call = wasm_call;
        schema->save = wasm_save;
        schema->resume = wasm_resume;
        schema->spent = wasm_spent;
        schema->trap_location = wasm_trap_location;
        schema->span_calls = &wasm_span_calls;
    }
    return true;
}

/* What is loaded stays so. */
static void remove_all(const char *directory) {
    char path[1024];
    glob_t found;
    snprintf(path, sizeof path, "%s/*", directory);
    if (glob(path, 0, NULL, &found) == 0) {
        for (size_t i = 0; i < found.gl_pathc; i++)
            (void)unlink(found.gl_pathv[i]);
        globfree(&found);
    }
    (void)rmdir(directory);
}

/* What waits on a stack of this process would be lost with it. */
static bool can_wait(char ret_error[APPLICATIONS_ERROR_BYTES]) {
    uint32_t count;
    const struct mrn_application *const *list = applications_list(&count);
    for (uint32_t i = 0; i < count; i++)
        if (list[i]->schema && stacks_has(list[i]->schema)) {
            snprintf(
                ret_error, APPLICATIONS_ERROR_BYTES,
                "applications: %.64s has durable methods: a node takes its %.64s.wasm, not its "
                "shared object",
                list[i]->name, list[i]->name);
            return false;
        }
    return true;
}

bool applications_prepare(const char *directory, char ret_error[APPLICATIONS_ERROR_BYTES]) {
    if (!can_wait(ret_error))
        return false;
    if (directory || !file_count)
        return prepare(directory, ret_error);
    char own[512];
    const char *room = getenv("TMPDIR");
    snprintf(own, sizeof own, "%.400s/maroon-code.XXXXXX", room && *room ? room : "/tmp");
    if (!mkdtemp(own)) {
        snprintf(ret_error, APPLICATIONS_ERROR_BYTES, "%.400s: %s", own, strerror(errno));
        return false;
    }
    bool prepared = prepare(own, ret_error);
    remove_all(own);
    return prepared;
}
