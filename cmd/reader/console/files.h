/* files: serves the console's page and its files, which embed_web.py compiles into the reader.
 *
 * Threads: any; the files are constant. */
#ifndef MAROON_READER_CONSOLE_FILES_H
#define MAROON_READER_CONSOLE_FILES_H

#include "reader/request.h"

struct console_file {
    const char *path; /* relative to web/ */
    const char *content_type;
    const char *etag;
    const unsigned char *bytes;
    size_t length_bytes;
};

extern const struct console_file console_files[]; /* ends with a NULL path */

/* Serves /console/static/PATH, and the page at every other URL of the console. */
void console_serve_file(struct reader *reader, struct request *request);

#endif
