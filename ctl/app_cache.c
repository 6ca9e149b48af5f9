#include "ctl/app_cache.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "wasm/wasm.h"

#define DIRECTORY_MAX_BYTES 700 /* wasm_open appends file names */

bool app_cache_directory(char ret_path[APP_PATH_BYTES]) {
    const char *base = getenv("XDG_CACHE_HOME"), *home = getenv("HOME");
    struct stat status;
    if (base && *base == '/')
        snprintf(ret_path, APP_PATH_BYTES, "%s/maroon/code", base);
    else if (home && *home == '/')
        snprintf(ret_path, APP_PATH_BYTES, "%s/.cache/maroon/code", home);
    else
        return false;
    if (strlen(ret_path) > DIRECTORY_MAX_BYTES)
        return false;
    for (char *slash = ret_path; (slash = strchr(slash + 1, '/')); *slash = '/') {
        *slash = '\0';
        (void)mkdir(ret_path, 0700);
    }
    (void)mkdir(ret_path, 0700);
    return !stat(ret_path, &status) && S_ISDIR(status.st_mode) && status.st_uid == geteuid() &&
           !(status.st_mode & (S_IWGRP | S_IWOTH)) && !access(ret_path, W_OK);
}

/* Parallel tests of one module wait for one compilation instead of repeating it. The lock is only an
 * optimization: wasm_open is safe without it. Returns a descriptor that holds it, or -1. */
static int lock_module(const char *directory, const char *module) {
    char path[APP_PATH_BYTES + 8];
    struct stat status;
    snprintf(path, sizeof path, "%s/lock", directory);
    int fd = stat(module, &status) ? -1 : open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd >= 0)
        (void)fcntl(fd, F_OFD_SETLKW,
                    &(struct flock){.l_type = F_WRLCK, .l_start = status.st_size, .l_len = 1});
    return fd;
}

const struct mrn_application *app_cache_load(const char *module,
                                             char ret_error[APPLICATIONS_ERROR_BYTES]) {
    char directory[APP_PATH_BYTES];
    const struct mrn_application *application = applications_choose_module(module, ret_error);
    if (!application)
        return NULL;
    if (!app_cache_directory(directory))
        return applications_prepare(NULL, ret_error) ? application : NULL;
    int lock = lock_module(directory, module);
    bool prepared = applications_prepare(directory, ret_error);
    if (lock >= 0)
        close(lock);
    if (prepared)
        wasm_clean(directory);
    /* The cache may be full, or on a file system that does not allow execution. */
    return prepared || applications_prepare(NULL, ret_error) ? application : NULL;
}
