#include "ctl/app/app_cache.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "ctl/ctl.h"
#include "wasm/wasm.h"

#define DIRECTORY_MAX_BYTES 700 /* wasm_open appends file names */

#define KEPT_OBJECTS 32
#define RENEW_AFTER_S 3600

struct object {
    const char *path;
    struct stat status;
};

static int newest_use_first(const void *a, const void *b) {
    time_t left = ((const struct object *)a)->status.st_atime;
    time_t right = ((const struct object *)b)->status.st_atime;
    return (left < right) - (left > right);
}

/* wasm_clean deletes code a day after it was modified. Renewing that time keeps the code that was used
 * last, such as the TypeScript engine's, over a weekend. */
static void keep_recent_code(const char *directory) {
    glob_t files;
    size_t count = 0;
    (void)app_glob(directory, "*.so", &files);
    struct object *objects = ctl_must(calloc(files.gl_pathc + 1, sizeof *objects));
    for (size_t i = 0; i < files.gl_pathc; i++) {
        objects[count].path = files.gl_pathv[i];
        count += stat(objects[count].path, &objects[count].status) == 0;
    }
    qsort(objects, count, sizeof *objects, newest_use_first);
    for (size_t i = 0; i < count && i < KEPT_OBJECTS; i++)
        if (objects[i].status.st_mtime < time(NULL) - RENEW_AFTER_S)
            (void)utimensat(AT_FDCWD, objects[i].path,
                            (struct timespec[]){{.tv_nsec = UTIME_OMIT}, {.tv_nsec = UTIME_NOW}},
                            0);
    free(objects);
    globfree(&files);
}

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
    if (stat(ret_path, &status) || !S_ISDIR(status.st_mode) || status.st_uid != geteuid() ||
        (status.st_mode & (S_IWGRP | S_IWOTH)) || access(ret_path, W_OK))
        return false;
    keep_recent_code(ret_path);
    return true;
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
        wasm_clean(directory, 0);
    /* The cache may be full, or on a file system that does not allow execution. */
    return prepared || applications_prepare(NULL, ret_error) ? application : NULL;
}
