#include <libgen.h>
#include <sodium.h>
#include <stdarg.h>
#include <string.h>

#include "common/io.h"
#include "ctl/ctl_progress.h"
#include "ctl/setup/setup.h"

static const char *keep(json_t *string) {
    static json_t *strings;
    if (!strings)
        strings = ctl_must(json_array());
    json_array_append_new(strings, string);
    return json_string_value(string);
}

const char *setup_format(const char *format, ...) {
    char *text;
    va_list arguments;
    va_start(arguments, format);
    const int length = vasprintf(&text, format, arguments);
    va_end(arguments);
    const char *kept = keep(ctl_must(length < 0 ? NULL : json_string_nocheck(text)));
    free(text);
    return ctl_must((void *)(uintptr_t)kept);
}

const char *setup_item(const json_t *array, size_t index) {
    const char *text = json_string_value(json_array_get(array, index));
    return text ? text : "";
}

bool setup_exists(const char *path) {
    struct stat status;
    return lstat(path, &status) == 0 || errno != ENOENT;
}

const char *setup_read(const char *path) {
    struct stat status;
    size_t length_bytes = 0;
    if (stat(path, &status) == 0 && !S_ISREG(status.st_mode)) {
        ctl_fail("%s is not a regular file", path);
        return NULL;
    }
    char *bytes = io_load_file(path, &length_bytes);
    if (!bytes && errno != 0) {
        ctl_fail("cannot read %s: %s", path, strerror(errno));
        return NULL;
    }

    json_t *string = !bytes                           ? json_string("")
                     : memchr(bytes, 0, length_bytes) ? NULL
                                                      : json_stringn(bytes, length_bytes);
    free(bytes);
    if (!string)
        ctl_fail("%s is not text in UTF-8", path);
    return string ? keep(string) : NULL;
}

bool setup_write(const char *path, const char *text, mode_t mode, gid_t group) {
    char *copy = ctl_must(strdup(path));
    const char *directory = dirname(copy), *fresh = setup_format("%s.partial", path);
    if (mkdir(directory, 0700) == 0 && mode & 0044)
        (void)chmod(directory, 0755);
    (void)unlink(fresh);
    const int directory_fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int fd = open(fresh, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    free(copy);

    const bool written = fd >= 0 && io_write_all(fd, text, strlen(text)) &&
                         !fchown(fd, (uid_t)-1, group) && !fchmod(fd, mode) && !fsync(fd) &&
                         !rename(fresh, path);
    if (!written) {
        ctl_fail("cannot write %s: %s", path, strerror(errno));
        (void)unlink(fresh);
    }
    if (fd >= 0)
        close(fd);
    if (directory_fd >= 0) {
        (void)fsync(directory_fd);
        close(directory_fd);
    }
    return written;
}

bool setup_write_json(const char *path, const json_t *value) {
    char *text = ctl_must(json_dumps(value, JSON_INDENT(2)));
    const bool written = setup_write(path, setup_format("%s\n", text), 0600, (gid_t)-1);
    free(text);
    return written;
}

const char *setup_sha256(const char *text) {
    uint8_t hash[crypto_hash_sha256_BYTES];
    char hex[2 * sizeof hash + 1];
    crypto_hash_sha256(hash, (const uint8_t *)text, strlen(text));
    return setup_format("%s", sodium_bin2hex(hex, sizeof hex, hash, sizeof hash));
}

bool setup_update(json_t *written, const char *path, const char *text, mode_t mode, gid_t group) {
    const bool exists = setup_exists(path);
    const char *current = exists ? setup_read(path) : "", *before = ctl_said(written, path);
    const char *hash = setup_sha256(text);
    if (!current)
        return false;

    const char *fresh = setup_format("%s.new", path);
    if (exists && strcmp(current, text) != 0 && strcmp(setup_sha256(current), before) != 0) {
        if (strcmp(hash, before) != 0 && !setup_write(fresh, text, mode, group))
            return false;
        if (setup_exists(fresh))
            fprintf(stderr,
                    "maroonctl: warning: %s was edited, and stays as it is; merge %s into it, and "
                    "delete that\n",
                    path, fresh);
    } else {
        if ((!exists || strcmp(current, text) != 0) && !setup_write(path, text, mode, group))
            return false;
        (void)unlink(fresh);
    }
    return json_object_set_new_nocheck(written, path, json_string(hash)) == 0;
}
