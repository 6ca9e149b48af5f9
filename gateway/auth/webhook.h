/* Verifies the signatures of webhooks. Every scheme is HMAC-SHA256, in a format that is built in or
 * comes from the auth-file.
 *
 * Threads: any; the functions touch only their arguments.
 * Ownership: nothing outlives a call.
 * Errors: a function that returns false has filled the verdict. */
#ifndef MAROON_AUTH_WEBHOOK_H
#define MAROON_AUTH_WEBHOOK_H

#include <stddef.h>
#include <stdint.h>

#include <maroon/caller.h>

#include "gateway/auth/verdict.h"

#define WEBHOOK_SECRETS_MAX 2
#define WEBHOOK_SECRET_MIN_BYTES 8
#define WEBHOOK_SECRET_MAX_BYTES 256
#define WEBHOOK_TOLERANCE_S 300
#define WEBHOOK_TEXT_BYTES 64

enum webhook_scheme {
    WEBHOOK_NONE = 0,
    WEBHOOK_STRIPE,
    WEBHOOK_GITHUB,
    WEBHOOK_STANDARD,
    WEBHOOK_HMAC
};

/* The entries of a header that start with a prefix. Spaces, commas and semicolons separate entries. */
struct webhook_entry {
    char header[WEBHOOK_TEXT_BYTES], prefix[WEBHOOK_TEXT_BYTES];
};

struct webhook_format { /* "" for what the sender lacks */
    struct webhook_entry signature, time;
    bool base64; /* otherwise hexadecimal */
    char id_header[WEBHOOK_TEXT_BYTES];
    char layout[WEBHOOK_TEXT_BYTES]; /* of the signed bytes, with {id}, {time} and {body} */
};

struct webhook {
    enum webhook_scheme scheme;
    uint32_t secret_count;
    struct webhook_secret {
        uint8_t bytes[WEBHOOK_SECRET_MAX_BYTES];
        size_t length_bytes;
    } secrets[WEBHOOK_SECRETS_MAX];
    struct webhook_format format; /* of WEBHOOK_HMAC */
};

struct webhook_request {
    const char *(*header)(const void *user, const char *name); /* NULL: absent */
    const void *user;
    const char *body;
    size_t body_bytes;
};

/* These take the keys `signature`, `time-header` and `signed`. Like webhook_check_format, which follows
 * the section's last key, they return NULL or what is wrong. */
const char *webhook_take_signature(struct webhook *webhook, const char *value);
const char *webhook_take_time(struct webhook *webhook, const char *value);
const char *webhook_take_signed(struct webhook *webhook, const char *value);
const char *webhook_check_format(struct webhook *webhook);

/* Turns the secrets from the text that the sender shows into HMAC keys. Returns false if one is invalid. */
bool webhook_decode_secrets(struct webhook *webhook);

/* Builds the caller "webhook:NAME", with the claim `event`. `now_s` is Unix time. */
bool webhook_verify(const struct webhook *webhook, const char *name,
                    const struct webhook_request *request, uint64_t now_s,
                    struct mrn_gateway_caller *ret_caller, struct verdict *ret_verdict);

#endif
