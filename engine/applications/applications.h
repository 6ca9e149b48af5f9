/* The applications that node, gateway and maroonctl serve: those built in, or those chosen. Static
 * data; any thread, once chosen. */
#ifndef MAROON_APPLICATIONS_H
#define MAROON_APPLICATIONS_H

#include <stdbool.h>

#include "schema/schema.h"

#define APPLICATIONS_MAX 64
#define APPLICATIONS_ERROR_BYTES 512

extern const struct mrn_application bank_application; /* bank.v1.Bank */
extern const struct mrn_application echo_application; /* echo.v1.Echo */

/* All of them, for runtime_config.applications and mrn_service_find. */
const struct mrn_application *const *applications_list(uint32_t *ret_count);

/* Makes the list of what the key `applications` says: names of built-in ones and paths of
 * WebAssembly files and shared objects, comma-separated; "" leaves all that are built in. At start, before other threads. False
 * with a sentence, of any characters, in ret_error. */
bool applications_choose(const char *words, char ret_error[APPLICATIONS_ERROR_BYTES]);

/* The same for a node or a gateway, which refuse ABI 2 and access rules here: such applications must be deployed. */
bool applications_choose_served(const char *words, char ret_error[APPLICATIONS_ERROR_BYTES]);

/* Makes one WebAssembly file the whole list, for tests. Returns NULL with a message in ret_error. */
const struct mrn_application *applications_choose_module(const char *path,
                                                         char ret_error[APPLICATIONS_ERROR_BYTES]);

/* For who executes transactions, before it does: machine code for those that are WebAssembly files.
 * Takes seconds when it is not yet in the directory; NULL: it is kept nowhere. False with a sentence
 * in ret_error. */
bool applications_prepare(const char *directory, char ret_error[APPLICATIONS_ERROR_BYTES]);

/* Descriptor set `place` (0, 1 ...) of those that describe the applications' messages, or NULL. */
const void *applications_schema(uint32_t place, size_t *ret_bytes);

/* The set that describes this one's messages. */
const void *applications_schema_of(const struct mrn_application *application, size_t *ret_bytes);

/* ---- between the files here ---- */

const struct mrn_application *const *applications_built_in(uint32_t *ret_count);
/* NULL, or what is wrong with an application that comes from outside. */
const char *applications_check(const struct mrn_application *application);

/* The application that a module is, for the life of the program; NULL with a sentence in ret_error.
 */
const struct mrn_application *applications_of_module(const struct mrn_module *module,
                                                     char ret_error[SCHEMA_ERROR_BYTES]);

/* The same of a WebAssembly file; its descriptor set, too. */
const struct mrn_application *applications_of_wasm(const char *path, const void **ret_schema,
                                                   size_t *ret_schema_bytes,
                                                   char ret_error[SCHEMA_ERROR_BYTES]);

#endif
