/* admin_app_config: the routes for an application's configuration.
 *
 *   GET   /v1/applications/config?name=A                    {"values": {...}}
 *   GET   /v1/applications/config/schema?name=A             {"descriptorSet": ..., "type": ...}
 *   POST  /v1/applications/config?name=A&nonce=N&values=J   changes the fields that J names
 *
 * J is a JSON object, in which null unsets a field. A value that is not a string may also be given as a
 * string that holds its JSON. The outcome of a POST appears as admin_deploy.h describes.
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_APP_CONFIG_H
#define MAROON_ADMIN_APP_CONFIG_H

#include "controlplane/admin/admin_tasks.h"

/* Both return the HTTP status and a body that the caller frees (NULL without memory). */
unsigned admin_app_config_schema(const struct admin_setup *setup, const char *name,
                                 char **ret_body);
unsigned admin_app_config_set(const struct admin_setup *setup, admin_argument argument,
                              void *context, char **ret_body);

/* `done` is called once, perhaps at once. */
void admin_app_config_show(const struct admin_setup *setup, struct admin_reads *reads,
                           admin_argument argument, void *context, admin_tasks_done done);

/* Copies J for a log, without the values whose names mark a secret. A long copy is cut. */
void admin_app_config_mask(const char *values, char *ret_text, size_t text_bytes);

#endif
