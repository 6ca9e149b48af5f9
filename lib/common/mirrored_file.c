#include "common/mirrored_file.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/files.h"
#include "common/log.h"
#include "maroon/error.h"

static int read_one(const char *dir, const char *name, size_t max_bytes,
                    bool (*is_intact)(const char *text), char **ret_text) {
    char *text;
    const int error = files_read(dir, name, max_bytes, &text);
    if (error)
        return error;
    if (!is_intact(text)) {
        free(text);
        return MRN_ERR_CORRUPT;
    }
    *ret_text = text;
    return 0;
}

int mirrored_file_read(const char *dir, const char *name, size_t max_bytes,
                       bool (*is_intact)(const char *text), char **ret_text) {
    const int error = read_one(dir, name, max_bytes, is_intact, ret_text);
    const bool is_damaged = error == MRN_ERR_CORRUPT || error == MRN_ERR_TOO_LARGE ||
                            (error == MRN_ERR_IO && errno == EIO);
    if (!is_damaged)
        return error;

    char copy[NAME_MAX];
    snprintf(copy, sizeof copy, "%s" MIRRORED_FILE_SUFFIX, name);
    if (read_one(dir, copy, max_bytes, is_intact, ret_text))
        return error;
    mrn_log_warning("file_damaged", "dir=%s file=%s using=%s do=\"check the disk\"",
                    mrn_log_quote(dir), name, copy);
    return 0;
}

static int write_one(const char *dir, const char *name, const char *text) {
    char *stored = NULL;
    const bool is_current = !files_read(dir, name, strlen(text), &stored) && !strcmp(stored, text);
    free(stored);
    return is_current ? 0 : files_replace(dir, name, text, strlen(text));
}

int mirrored_file_write(const char *dir, const char *name, const char *text) {
    char copy[NAME_MAX];
    snprintf(copy, sizeof copy, "%s" MIRRORED_FILE_SUFFIX, name);
    const int error = write_one(dir, copy, text);
    return error ? error : write_one(dir, name, text);
}
