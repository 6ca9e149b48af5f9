/* Verifies the signatures of webhooks: Stripe's, GitHub's, and those of Standard Webhooks.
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

enum webhook_scheme { WEBHOOK_NONE = 0, WEBHOOK_STRIPE, WEBHOOK_GITHUB, WEBHOOK_STANDARD };

struct webhook {
    enum webhook_scheme scheme;
    uint32_t secret_count;
    struct webhook_secret {
        uint8_t bytes[WEBHOOK_SECRET_MAX_BYTES];
        size_t length_bytes;
    } secrets[WEBHOOK_SECRETS_MAX];
};

struct webhook_request {
    const char *(*header)(const void *user, const char *name); /* NULL: absent */
    const void *user;
    const char *body;
    size_t body_bytes;
};

/* Turns the secrets from the text that the sender shows into HMAC keys. Returns false if one is invalid. */
bool webhook_decode_secrets(struct webhook *webhook);

/* Builds the caller "webhook:NAME", with the claim `event`. `now_s` is Unix time. */
bool webhook_verify(const struct webhook *webhook, const char *name,
                    const struct webhook_request *request, uint64_t now_s,
                    struct mrn_gateway_caller *ret_caller, struct verdict *ret_verdict);

#endif
