/* Reads the INI files of a gateway, outside-file and auth-file: their syntax, the secrets that they refer to, and whether
 * any of these files has changed. The caller interprets sections and keys.
 *
 * Threads: one at a time for each reader.
 * Ownership: the caller owns everything that `struct ini` points to, and frees returned strings.
 * Errors: a function that returns false or NULL has written "FILE:LINE: message" to `error`. */
#ifndef MAROON_GATEWAY_INI_H
#define MAROON_GATEWAY_INI_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/secrets.h"

#define INI_TEXT_BYTES 512
#define INI_PATH_BYTES 512
/* `maroonctl app dev` sets this environment variable to the project's directory, where relative paths
 * in the files then start. */
#define INI_PROJECT_VARIABLE "MAROONCTL_PROJECT_DIRECTORY"

/* The files that were read, each with its size and time. */
struct ini_files {
    struct ini_file *files;
    uint32_t count;
    char *text; /* of the INI file that was read last */
};

bool ini_files_changed(const struct ini_files *files);
void ini_files_free(struct ini_files *files);

struct ini {
    struct ini_files *files; /* receives each file that is read */
    struct secrets *secrets; /* receives the values to mask; may be NULL with INI_PLAIN */
    char *error;             /* INI_TEXT_BYTES */
    char *
        warning; /* NULL, or INI_TEXT_BYTES for the first `header` value that a comment may have cut */
    const char *text; /* NULL, or what ini_read takes in place of the file's text */
    char path[INI_PATH_BYTES];
    unsigned line; /* that errors name; 0: none */
    bool quoted;   /* the value in this line was in quotes */
};

/* `title` is the text between the brackets, or "" if the line is malformed. The callback may modify it. */
typedef bool (*ini_on_section)(void *user, char *title);
/* `value` has no comment and no surrounding quotes, and is not expanded. */
typedef bool (*ini_on_key)(void *user, const char *key, const char *value);

/* Calls back for each line, and stops when a callback returns false. */
bool ini_read(struct ini *ini, const char *path, ini_on_section on_section, ini_on_key on_key,
              void *user);

/* Writes the error, and returns false. */
__attribute__((format(printf, 2, 3))) bool ini_refuse(struct ini *ini, const char *format, ...);

/* Returns an unknown key as an error may show it: "..." if the line could be a pasted secret, whose
 * base64 padding was taken for the equals sign. */
const char *ini_shown_key(const char *key, const char *value);

/* Which inserted values are added to `secrets`. */
enum ini_masking {
    INI_PLAIN,  /* none */
    INI_URL,    /* those that are long enough, unlike a port */
    INI_SECRET, /* all; a short one is an error */
};

/* Returns the value with each ${file:PATH} and ${env:NAME} replaced. */
char *ini_expand(struct ini *ini, const char *value, enum ini_masking masking);
/* Returns the contents of a text file, and adds it to `files`. */
char *ini_read_file(struct ini *ini, const char *path, size_t max_bytes);
bool ini_number(struct ini *ini, const char *key, const char *value, uint32_t least,
                uint32_t greatest, uint32_t *to);
/* Checks the URL of an HTTP proxy, and replaces *to with a copy. */
bool ini_proxy(struct ini *ini, const char *value, char **to);
/* Copies the path of a file that must exist. */
bool ini_path(struct ini *ini, const char *value, char to[INI_PATH_BYTES]);

#endif
