/* admin_access: access control for a node's admin port over plain HTTP. admin_guard.h adds TLS
 * and roles.
 *
 *   changes (POST)            need the token if one is set; otherwise browsers are refused
 *   data (snapshots, epochs)  need the token if admin-token-for = data; otherwise web pages
 *                             are refused
 *   everything else           is open
 *
 * Any web page can make a browser send requests to private addresses, even under the page's own
 * host name (DNS rebinding). We recognize such requests by headers that a page cannot remove.
 *
 * Threads: any. All functions are pure, apart from reading the token file. */
#ifndef MAROON_ADMIN_ACCESS_H
#define MAROON_ADMIN_ACCESS_H

#include <stdbool.h>

#define ADMIN_TOKEN_BYTES 513  /* the longest token and its NUL */
#define ADMIN_TOKEN_LEAST 16   /* characters */
#define ADMIN_ACCESS_BYTES 512 /* for a refusal's message */

enum admin_need { ADMIN_NEED_NOTHING, ADMIN_NEED_DATA, ADMIN_NEED_CHANGE };

/* Request headers; NULL if absent. */
struct admin_caller {
    const char *authorization, *host, *origin, *fetch_site, *language, *agent;
};

struct admin_rules {
    const char *token_file; /* "": no token */
    bool token_for_data;
    const char *own_address; /* "HOST:PORT" where peers reach us */
};

bool admin_access_needs_token(const struct admin_rules *rules, enum admin_need need);

/* Returns 0 to allow the request, or an HTTP status with the reason in ret_why. */
unsigned admin_access_refuses(const struct admin_rules *rules, enum admin_need need,
                              const struct admin_caller *caller, char ret_why[ADMIN_ACCESS_BYTES]);

/* Reads the token: one line of 16 to 512 characters without blanks. Returns 0, or MRN_ERR_IO or
 * MRN_ERR_INVALID with the reason in ret_why. The file is read on each use, so that the token
 * can be rotated. */
int admin_token_read(const char *path, char ret_token[ADMIN_TOKEN_BYTES],
                     char ret_why[ADMIN_ACCESS_BYTES]);

/* Whether "HOST:PORT" is this machine's loopback. */
bool admin_address_is_local(const char *address);

#endif
