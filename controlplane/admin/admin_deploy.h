/* admin_deploy: the routes under /v1/applications.
 *
 *   GET   /v1/applications                         modules, and the outcomes of admin commands
 *         /v1/applications/plan?code=H&allow=A,B   the changes that activation would make;
 *                                                  `refused` if it is `impossible`, or `needs`
 *                                                  flags that `allow` lacks
 *         /v1/applications/contents?name=A         tables and their row counts
 *   POST  /v1/applications/upload                  uploads a module; 202: see receivedBytes
 *         /v1/applications/prepare?code=H&nonce=N  builds its indexes before activation
 *         /v1/applications/activate?code=H&replaces=H&nonce=N
 *                                                  `replaces` is the active module, if any
 *         /v1/applications/prune?name=A&nonce=N
 *         /v1/applications/remove?name=A&nonce=N
 *
 * H is a module's hash, in 64 hex digits. The client chooses the nonce. The outcome is stored
 * under it and survives a failover, so a retry changes nothing. Only the leader accepts POSTs.
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_DEPLOY_H
#define MAROON_ADMIN_DEPLOY_H

#include "controlplane/admin/admin.h"

/* Returns the value of a request argument, or NULL if it is absent. */
typedef const char *(*admin_argument)(void *context, const char *name);

/* Each returns the HTTP status and a body that the caller frees (NULL without memory). */
unsigned admin_deploy_list(const struct admin_setup *setup, bool with_errors, char **ret_body);
unsigned admin_deploy_schema(const struct admin_setup *setup, const char *code, char **ret_body);
unsigned admin_deploy_plan(const struct admin_setup *setup, const char *code, const char *allow,
                           char **ret_body); /* admin_plan.c */
unsigned admin_deploy_contents(const struct admin_setup *setup, const char *name,
                               char **ret_body); /* admin_contents.c */
/* Takes ownership of `file`, which must come from malloc. */
unsigned admin_deploy_upload(const struct admin_setup *setup, void *file, size_t file_bytes,
                             char **ret_body);
/* `what` is the last segment of the path. */
unsigned admin_deploy_order(const struct admin_setup *setup, const char *what,
                            admin_argument argument, void *context, char **ret_body);

/* {"descriptorSet": Base64}; NULL if `set` is NULL, or without memory. */
json_t *admin_descriptor_set_json(const void *set, size_t set_bytes);

/* Returns why this node refuses admin commands, with an HTTP status, or NULL if it accepts them. */
const char *admin_orders_refused(const struct admin_setup *setup, unsigned *ret_status);
/* Submits an admin command (proto/wire_orders.h). Returns the HTTP status. */
unsigned admin_orders_give(const struct admin_setup *setup, const void *bytes, size_t length_bytes,
                           char **ret_body);
/* Returns the argument retry_after: the epoch after which the client first sent this command. It is 0 for a first
 * attempt. A malformed value counts as the oldest epoch. */
uint64_t admin_orders_retry_after(admin_argument argument, void *context);
/* Submits a command that runs once per nonce, as a retry unless `retry_after_seq` is 0. Returns the HTTP status. */
unsigned admin_orders_give_once(const struct admin_setup *setup, uint64_t retry_after_seq,
                                const void *bytes, size_t length_bytes, char **ret_body);
/* Builds a body with this message. Returns `status`. */
unsigned admin_say(unsigned status, const char *message, char **ret_body);

void admin_deploy_alarms(const struct admin_setup *setup, struct alarms *alarms);

#endif
