/* app_cache: the user's cache of machine code, which `app test`, `app sandbox` and `app dev` share. It is
 * $XDG_CACHE_HOME/maroon/code, or ~/.cache/maroon/code. Deleting it is always safe.
 *
 * Threads: one; any number of processes may use the cache at once. */
#ifndef MAROON_CTL_APP_CACHE_H
#define MAROON_CTL_APP_CACHE_H

#include "applications/applications.h"
#include "ctl/ctl_app.h"

/* Creates the directory if necessary. Returns false if it cannot be written, or if another user could
 * place code in it. */
bool app_cache_directory(char ret_path[APP_PATH_BYTES]);

/* Loads a module of any ABI as the only application of this process, and gives it machine code. Works
 * without a cache too. Returns NULL with a message. */
const struct mrn_application *app_cache_load(const char *module,
                                             char ret_error[APPLICATIONS_ERROR_BYTES]);

#endif
