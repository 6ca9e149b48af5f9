/* files: serves the console's page and its files, which the build compiles into the reader.
 *
 * Threads: any; the files are constant. */
#ifndef MAROON_READER_CONSOLE_FILES_H
#define MAROON_READER_CONSOLE_FILES_H

#include "reader/request.h"

/* Serves /console/static/PATH, and the page at every other URL of the console. */
void console_serve_file(struct reader *reader, struct request *request);

#endif
