/* Turns bearer tokens into callers: JSON Web Tokens, and the unsigned tokens of `maroonctl app dev`.
 *
 * A JWT is checked in two steps, so that the cheap checks come first and the keys can be chosen by the issuer.
 *
 * Threads: any; the functions touch only their arguments.
 * Ownership: a `struct jwt` points into the token and the file. Call jwt_close after jwt_open, also if it failed.
 * Errors: a function that returns false has filled the verdict. */
#ifndef MAROON_AUTH_TOKEN_H
#define MAROON_AUTH_TOKEN_H

#include "gateway/auth/file.h"
#include "gateway/auth/verdict.h"
#include "transcode/json_tokens.h"

#define TOKEN_MAX_BYTES 16384
#define TOKEN_DEV_PREFIX "dev:"
#define JWT_SKEW_S 60
#define JWT_EXPLANATION_BYTES 512

struct jwt {
    const char *text;
    size_t text_bytes, signature_bytes;
    struct json_tokens header_json, claims_json;
    const struct token *header, *claims; /* their roots */
    bool has_surrogates; /* the claims have an escape that may be half a surrogate pair */
    const char *algorithm, *key_id; /* key_id may be NULL */
    const struct auth_section *issuer;
    const char *tenant; /* NULL unless the issuer has tenants or a tenant-claim */
    uint64_t expires_s; /* the first second in which it is refused */
};

/* Checks everything except the signature. `now_s` is Unix time. jwt_verify may also follow VERDICT_EXPIRED. */
bool jwt_open(struct jwt *ret_jwt, const struct auth_file *file, const char *text,
              size_t text_bytes, uint64_t now_s, struct verdict *ret_verdict);
/* VERDICT_UNKNOWN_KEY means that newer keys might help. */
bool jwt_verify(const struct jwt *jwt, const struct jwks *keys,
                struct mrn_gateway_caller *ret_caller, struct verdict *ret_verdict);
/* Says why the caller may have fewer roles than the token's issuer meant. Returns false if it has them all. */
bool jwt_explain_roles(const struct jwt *jwt, char ret_text[JWT_EXPLANATION_BYTES]);
void jwt_close(struct jwt *jwt);

/* "dev:ann:staff,operator:org_id=7" */
bool token_read_dev(const char *text, size_t text_bytes, struct mrn_gateway_caller *ret_caller,
                    struct verdict *ret_verdict);

#endif
