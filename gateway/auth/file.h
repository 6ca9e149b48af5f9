/* Reads the auth-file (docs/reference/auth-file.md).
 *
 * Threads: a file is immutable once it is open, and any thread may hold or release it.
 * Ownership: a file is freed by its last auth_file_release.
 * Errors: "FILE:LINE: message". */
#ifndef MAROON_AUTH_FILE_H
#define MAROON_AUTH_FILE_H

#include <maroon/caller.h>

#include "gateway/auth/jwks.h"
#include "gateway/auth/names.h"
#include "gateway/auth/rates.h"
#include "gateway/auth/webhook.h"
#include "gateway/ini/ini.h"

#define AUTH_ISSUERS_MAX 16

#define AUTH_TENANT "{tid}" /* in the url of an issuer that has tenants */

enum auth_roles_format {
    AUTH_ROLES_LIST = 0, /* an array, or a string with spaces */
    AUTH_ROLES_KEYS,     /* the keys of an object */
    AUTH_ROLES_FLAGS     /* the keys of an object whose value is true */
};

enum auth_kind { AUTH_ISSUER, AUTH_KEY, AUTH_WEBHOOK };

struct auth_list {
    char **items;
    uint32_t count;
};

struct auth_section {
    struct auth_section *next;
    enum auth_kind kind;
    char name[AUTH_NAME_MAX_BYTES + 1];
    unsigned line;
    uint32_t keys_seen; /* one bit for each key */
    struct rate rate;
    struct auth_list roles;
    struct auth_list claims; /* their names */
    /* Of an issuer */
    uint32_t index; /* in `issuers` */
    char *url, *roles_claim, *ca_file;
    char *scheme, *cookie, *audience_claim, *tenant_claim, *jwks_url, *proxy; /* each may be NULL */
    enum auth_roles_format roles_format;
    struct auth_list audiences, tenants;
    struct auth_list required; /* CLAIM=VALUE or CLAIM!=VALUE */
    struct jwks *jwks;         /* from jwks-file; NULL: the keys are fetched */
    /* Of an API key */
    uint8_t hashes[2][32];
    uint32_t hash_count;
    const char **claim_values; /* each points into the allocation of its name */
    /* Of a webhook */
    struct webhook webhook;
};

struct auth_file {
    _Atomic uint32_t holders;
    struct auth_section *sections;
    struct auth_section *issuers[AUTH_ISSUERS_MAX];
    uint32_t issuer_count, key_count, webhook_count;
    bool has_cookies;
    struct ini_files files;
};

struct auth_file *auth_file_open(const char *path, char ret_error[INI_TEXT_BYTES]);
/* Reads the text of `file` again, with the current contents of the files that it names. NULL on an error. */
struct auth_file *auth_file_reopen(const struct auth_file *file, const char *path);
struct auth_file *auth_file_hold(struct auth_file *file);
void auth_file_release(struct auth_file *file); /* accepts NULL */

/* Each returns NULL if there is no such section. */
const struct auth_section *auth_file_find(const struct auth_file *file, enum auth_kind kind,
                                          const char *name);
const struct auth_section *auth_file_find_issuer(const struct auth_file *file, const char *url);
/* Whether a name is the `scheme`, or the `cookie`, of any issuer. */
bool auth_file_has_scheme(const struct auth_file *file, const char *name, size_t name_bytes);
bool auth_file_has_cookie(const struct auth_file *file, const char *name);
/* Compares with every key, in constant time. */
const struct auth_section *auth_file_find_key(const struct auth_file *file, const char *token,
                                              size_t token_bytes);

/* Builds the caller "key:NAME". Returns false if its roles and claims do not fit. */
bool auth_file_key_caller(const struct auth_section *key, struct mrn_gateway_caller *ret_caller);

#endif
