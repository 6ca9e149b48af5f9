/* import: POST /maroon.Import/METHOD, through which `maroonctl import` reaches the nodes
 * (proto/wire_import.h). It is the only route that submits a client's bytes as a system call.
 *
 * Threads: the loop's. */
#ifndef MAROON_SERVER_IMPORT_H
#define MAROON_SERVER_IMPORT_H

#include "gateway/server/server.h"

/* Returns the method that the path names, or NULL. */
const char *import_method(const char *path);

/* Returns true if the request waits, and false if the response is made. */
bool import_start(struct request *r, const char *method);

#endif
