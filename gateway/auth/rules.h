/* Compares the access rules of the deployed applications with the auth-file.
 *
 * Threads: any.
 * Ownership: nothing outlives a call. */
#ifndef MAROON_AUTH_RULES_H
#define MAROON_AUTH_RULES_H

#include "gateway/auth/file.h"

struct catalog;

/* Logs each rule that no caller of the file can satisfy, once. `dev`: the gateway accepts development tokens. */
void rules_log_unsatisfiable(const struct catalog *catalog, const struct auth_file *file, bool dev);

#endif
