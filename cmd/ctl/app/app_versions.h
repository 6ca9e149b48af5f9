/* app_versions: the versions of an application that tests run (docs/how-to/test.md). A test names one by
 * a path relative to the project: "." is the project itself, a file is a module, and a folder holds the
 * files in which a version differs from the project.
 *
 * Threads: one. Processes take turns building the versions of a project.
 * Ownership: versions last until the process exits, and each is built and loaded once.
 * Errors: NULL, with a message in ret_error. Compilers print on stderr. */
#ifndef MAROON_CTL_APP_VERSIONS_H
#define MAROON_CTL_APP_VERSIONS_H

#include "applications/applications.h"
#include "proto/wire.h"

struct app_version {
    const struct mrn_application *application; /* it has a schema */
    const void *file;                          /* the module; NULL for a native build */
    size_t file_bytes;
    struct wire_hash hash;
};

/* Loads the module of the project in `directory`, which must stay valid. Call it first. */
const struct app_version *app_versions_start(const char *directory, const char *module,
                                             char ret_error[APPLICATIONS_ERROR_BYTES]);

const struct app_version *app_versions_named(const char *name,
                                             char ret_error[APPLICATIONS_ERROR_BYTES]);

/* Returns NULL if no version with this hash was loaded. */
const struct app_version *app_versions_find(const struct wire_hash *hash);

#endif
