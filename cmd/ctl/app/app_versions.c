#include "ctl/app/app_versions.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/io.h"
#include "ctl/app/app_cache.h"
#include "ctl/app/app_language.h"
#include "ctl/app/app_process.h"
#include "ctl/ctl.h"
#include "proto/wire_orders.h"

#define NAMES_MAX APPLICATIONS_MAX
#define COPY ".version"
#define PATH_BYTES (2 * APP_PATH_BYTES)

/* sh -c MAKE_COPY FOLDER, in the project. The copy lies inside the project, so it finds node_modules
 * there. It keeps Cargo's `target`, and its files get new times, so that Cargo notices every change. */
static const char MAKE_COPY[] =
    "set -e; find " COPY " -mindepth 1 -maxdepth 1 ! -name target -exec rm -rf {} +\n"
    "copy() { tar -chC \"$1\" --exclude=./" COPY " --exclude=./.git --exclude=./node_modules "
    "--exclude=./target --exclude=./build --warning=no-file-changed . | tar -xmC " COPY "; }\n"
    "copy .; copy \"$0\"; echo '*' >" COPY "/.gitignore";

static const char *project;
static struct app_version versions[NAMES_MAX];
static char *names[NAMES_MAX]; /* several may have one hash; the first of them counts */
static uint32_t count;

const struct app_version *app_versions_find(const struct wire_hash *hash) {
    for (uint32_t i = 0; i < count; i++)
        if (!memcmp(&versions[i].hash, hash, sizeof *hash))
            return &versions[i];
    return NULL;
}

static const struct app_version *load(const char *name, const char *module,
                                      char ret_error[APPLICATIONS_ERROR_BYTES]) {
    struct app_version version = {.application = app_cache_load(module, ret_error)};
    if (!version.application)
        return NULL;
    version.file = io_load_file(module, &version.file_bytes);
    if (!version.file) {
        snprintf(ret_error, APPLICATIONS_ERROR_BYTES, "%.300s: %s", module, strerror(errno));
        return NULL;
    }
    version.hash = wire_hash_blake2b(version.file, version.file_bytes);
    names[count] = ctl_must(strdup(name));
    versions[count++] = version;
    return app_versions_find(&version.hash);
}

const struct app_version *app_versions_start(const char *directory, const char *module,
                                             char ret_error[APPLICATIONS_ERROR_BYTES]) {
    project = directory;
    return load(".", module, ret_error);
}

static bool build_copy(const char *name, const char *copy, char ret_module[APP_PATH_BYTES]) {
    const char *arguments[] = {"sh", "-c", MAKE_COPY, name, NULL};
    app_export_paths();
    const struct app_language *language =
        app_build_step(project, (char *const *)(uintptr_t)arguments) ? app_language_of(copy) : NULL;
    return language &&
           (language->build_quickly ? language->build_quickly : language->build)(copy, ret_module);
}

static const struct app_version *build(const char *name, char ret_error[APPLICATIONS_ERROR_BYTES]) {
    char copy[PATH_BYTES], module[APP_PATH_BYTES];
    const struct app_version *version = NULL;
    snprintf(copy, sizeof copy, "%s/" COPY, project);
    (void)mkdir(copy, 0777);
    int lock = open(copy, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (lock < 0 || flock(lock, LOCK_EX))
        snprintf(ret_error, APPLICATIONS_ERROR_BYTES, "%.300s: %s", copy, strerror(errno));
    else if (build_copy(name, copy, module))
        version = load(name, module, ret_error);
    else
        snprintf(ret_error, APPLICATIONS_ERROR_BYTES,
                 "the version %.200s does not build; see the errors above", name);
    if (lock >= 0)
        close(lock);
    return version;
}

const struct app_version *app_versions_named(const char *name,
                                             char ret_error[APPLICATIONS_ERROR_BYTES]) {
    char path[PATH_BYTES];
    struct stat status;
    for (uint32_t i = 0; i < count; i++)
        if (!strcmp(names[i], name))
            return app_versions_find(&versions[i].hash);
    snprintf(path, sizeof path, "%s/%s", *name == '/' || !project ? "" : project, name);
    if (!project)
        snprintf(ret_error, APPLICATIONS_ERROR_BYTES,
                 "a native build has no other versions; run this test without --native");
    else if (count == NAMES_MAX)
        snprintf(ret_error, APPLICATIONS_ERROR_BYTES,
                 "one process can load %d versions; move some tests to another file", NAMES_MAX);
    else if (!*name || stat(path, &status))
        snprintf(ret_error, APPLICATIONS_ERROR_BYTES,
                 "there is no version \"%.200s\"; name a module or a folder of changed files, "
                 "relative to the project",
                 name);
    else
        return S_ISDIR(status.st_mode) ? build(name, ret_error) : load(name, path, ret_error);
    return NULL;
}
