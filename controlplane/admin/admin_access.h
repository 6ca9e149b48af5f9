/* admin_access: who may do what on a node's admin port over plain HTTP. admin_guard.h adds TLS and roles.
 *
 *   changes (POST)            the token, if there is one; without: nobody that a browser speaks for
 *   data (snapshots, epochs)  the token, if admin-token-for = data; else no page in a browser
 *   all else                  everybody who reaches the port
 *
 * A browser sends what any page on the web tells it to, also to addresses that only its machine
 * reaches, and a name of that page may lead here (DNS rebinding). It says so in headers that a page
 * cannot take away.
 * Threads: any. All is pure but admin_token_read, which reads a small file. */
#ifndef MAROON_ADMIN_ACCESS_H
#define MAROON_ADMIN_ACCESS_H

#include <stdbool.h>

#define ADMIN_TOKEN_BYTES 513  /* the longest token, and its end */
#define ADMIN_TOKEN_LEAST 16   /* characters */
#define ADMIN_ACCESS_BYTES 512 /* of a sentence that says why not */

enum admin_need { ADMIN_NEED_NOTHING, ADMIN_NEED_DATA, ADMIN_NEED_CHANGE };

/* Headers of a request; NULL: not there. */
struct admin_caller {
    const char *authorization, *host, *origin, *fetch_site, *language, *agent;
};

struct admin_rules {
    const char *token_file; /* "": no token */
    bool token_for_data;
    const char *own_address; /* "HOST:PORT" where peers reach us */
};

bool admin_access_needs_token(const struct admin_rules *rules, enum admin_need need);

/* Returns the HTTP status to refuse with, and why in ret_why; 0: go on. */
unsigned admin_access_refuses(const struct admin_rules *rules, enum admin_need need,
                              const struct admin_caller *caller, char ret_why[ADMIN_ACCESS_BYTES]);

/* Reads the token: one line, 16 to 512 characters without blanks. Returns 0, MRN_ERR_IO or
 * MRN_ERR_INVALID, and why in ret_why. Read anew for each use, so that it can be changed. */
int admin_token_read(const char *path, char ret_token[ADMIN_TOKEN_BYTES],
                     char ret_why[ADMIN_ACCESS_BYTES]);

/* Whether "HOST:PORT" is this machine's loopback. */
bool admin_address_is_local(const char *address);

#endif
