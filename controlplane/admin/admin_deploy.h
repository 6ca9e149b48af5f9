/* admin_deploy: the pages under /v1/applications: what is deployed, the plan of a version, and orders.
 *
 *   GET   /v1/applications                              what this node has, and what became of orders
 *         /v1/applications/plan?code=H&allow=A,B        what activating that code changes; `refused`: it is
 *                                                       `impossible`, or `needs` flags that `allow` lacks
 *         /v1/applications/contents?name=A              its tables with their row counts
 *   POST  /v1/applications/upload                       the file; 202: see receivedBytes
 *         /v1/applications/prepare?code=H&nonce=N       its indexes are made: it is activated next
 *         /v1/applications/activate?code=H&replaces=H&nonce=N   `replaces`: the active one; absent: none
 *         /v1/applications/prune?name=A&nonce=N
 *         /v1/applications/remove?name=A&nonce=N
 *
 * Codes are 64 hex digits, nonces are drawn by who asks: the outcome stands under it, also after a
 * change of leader, and a repeat changes nothing. The leader takes POSTs.
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_DEPLOY_H
#define MAROON_ADMIN_DEPLOY_H

#include "controlplane/admin/admin.h"

/* What an argument of the request says; NULL: it has none of that name. */
typedef const char *(*admin_argument)(void *context, const char *name);

/* Each returns the HTTP status and a body that the caller frees (NULL without memory). */
unsigned admin_deploy_list(const struct admin_setup *setup, char **ret_body);
unsigned admin_deploy_schema(const struct admin_setup *setup, const char *code, char **ret_body);
unsigned admin_deploy_plan(const struct admin_setup *setup, const char *code, const char *allow,
                           char **ret_body); /* admin_plan.c */
unsigned admin_deploy_contents(const struct admin_setup *setup, const char *name,
                               char **ret_body); /* admin_contents.c */
/* `file` is malloc'ed and this function's. */
unsigned admin_deploy_upload(const struct admin_setup *setup, void *file, size_t file_bytes,
                             char **ret_body);
/* `what`: the path's last word. */
unsigned admin_deploy_order(const struct admin_setup *setup, const char *what,
                            admin_argument argument, void *context, char **ret_body);

/* {"descriptorSet": Base64}; NULL if `set` is NULL, or without memory. */
json_t *admin_descriptor_set_json(const void *set, size_t set_bytes);

/* Why this node takes no orders, with an HTTP status; NULL: it does. */
const char *admin_orders_refused(const struct admin_setup *setup, unsigned *ret_status);
/* An order (proto/wire_orders.h) on its way. Returns the HTTP status, as below. */
unsigned admin_orders_give(const struct admin_setup *setup, const void *bytes, size_t length_bytes,
                           char **ret_body);
/* A body that says this. Returns `status`. */
unsigned admin_say(unsigned status, const char *message, char **ret_body);

/* Whether execution has waited for machine code for long; in words. */
bool admin_deploy_alarm(const struct admin_setup *setup, char ret_text[ADMIN_ALARM_BYTES]);

#endif
