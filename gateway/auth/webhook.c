#include "gateway/auth/webhook.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/caller.h"
#include "transcode/json_tokens.h"

#define MAC_BYTES crypto_auth_hmacsha256_BYTES
#define SIGNATURES_MAX 8
#define TIME_DIGITS_MAX 12
#define EVENT_MAX_BYTES 256
#define SECRET_PREFIX "whsec_"

/* What a sender's headers say. The signed bytes are "ID.TIME.BODY", without the parts that the scheme does not have. */
struct signed_request {
    const char *id;
    char time[TIME_DIGITS_MAX + 1];
    uint8_t signatures[SIGNATURES_MAX][MAC_BYTES];
    uint32_t signature_count;
};

bool webhook_decode_secrets(struct webhook *webhook) {
    bool good = true;
    for (uint32_t i = 0; good && webhook->scheme == WEBHOOK_STANDARD && i < webhook->secret_count;
         i++) {
        struct webhook_secret *secret = &webhook->secrets[i];
        char text[WEBHOOK_SECRET_MAX_BYTES + 1] = "";
        memcpy(text, secret->bytes, secret->length_bytes);
        const char *start = strncmp(text, SECRET_PREFIX, strlen(SECRET_PREFIX))
                                ? text
                                : text + strlen(SECRET_PREFIX);
        good = !sodium_base642bin(secret->bytes, sizeof secret->bytes, start, strcspn(start, "="),
                                  NULL, &secret->length_bytes, NULL,
                                  sodium_base64_VARIANT_ORIGINAL_NO_PADDING) &&
               secret->length_bytes >= WEBHOOK_SECRET_MIN_BYTES;
        explicit_bzero(text, sizeof text);
    }
    return good;
}

/* ---- headers ---- */

static bool take_time(struct signed_request *s, const char *text, size_t length) {
    if (!length || length > TIME_DIGITS_MAX || strspn(text, "0123456789") < length)
        return false;
    memcpy(s->time, text, length);
    s->time[length] = '\0';
    return true;
}

/* Takes the entries of a list that have this prefix. Those of other versions are skipped. */
static void take_signatures(struct signed_request *s, const char *list, const char *separators,
                            const char *prefix, bool base64) {
    size_t prefix_bytes = strlen(prefix);
    for (; *(list += strspn(list, separators)); list += strcspn(list, separators)) {
        if (strncmp(list, prefix, prefix_bytes) != 0 || s->signature_count == SIGNATURES_MAX)
            continue;
        const char *text = list + prefix_bytes;
        size_t length = strcspn(text, separators), decoded = 0;
        uint8_t *to = s->signatures[s->signature_count];
        int error = base64 ? sodium_base642bin(to, MAC_BYTES, text, length, NULL, &decoded, NULL,
                                               sodium_base64_VARIANT_ORIGINAL)
                           : sodium_hex2bin(to, MAC_BYTES, text, length, NULL, &decoded, NULL);
        s->signature_count += !error && decoded == MAC_BYTES;
    }
}

static bool read_stripe(const struct webhook_request *request, struct signed_request *s,
                        struct verdict *verdict) {
    const char *header = request->header(request->user, "Stripe-Signature");
    if (!header)
        return verdict_refuse(verdict, VERDICT_MISSING,
                              "the request has no Stripe-Signature header");
    take_signatures(s, header, ", ", "v1=", false);
    for (; *(header += strspn(header, ", ")); header += strcspn(header, ", "))
        if (!strncmp(header, "t=", 2))
            (void)take_time(s, header + 2, strcspn(header + 2, ", "));
    return (*s->time && s->signature_count) ||
           verdict_refuse(verdict, VERDICT_MALFORMED,
                          "Stripe-Signature must have the form t=TIME,v1=HEX");
}

static bool read_github(const struct webhook_request *request, struct signed_request *s,
                        struct verdict *verdict) {
    const char *header = request->header(request->user, "X-Hub-Signature-256");
    if (!header)
        return verdict_refuse(verdict, VERDICT_MISSING,
                              "the request has no X-Hub-Signature-256 header");
    take_signatures(s, header, " ", "sha256=", false);
    return s->signature_count ||
           verdict_refuse(verdict, VERDICT_MALFORMED,
                          "X-Hub-Signature-256 must have the form sha256=HEX");
}

/* Svix sends the same scheme under its own header names. */
static bool read_standard(const struct webhook_request *request, struct signed_request *s,
                          struct verdict *verdict) {
    bool svix = !request->header(request->user, "Webhook-Id");
    const char *time =
        request->header(request->user, svix ? "Svix-Timestamp" : "Webhook-Timestamp");
    const char *list =
        request->header(request->user, svix ? "Svix-Signature" : "Webhook-Signature");
    s->id = request->header(request->user, svix ? "Svix-Id" : "Webhook-Id");
    if (!s->id || !time || !list)
        return verdict_refuse(
            verdict, VERDICT_MISSING,
            "the request needs the headers Webhook-Id, Webhook-Timestamp and Webhook-Signature");
    /* With a period in the id, the signed bytes could be split into another id, time and body. */
    if (!*s->id || strchr(s->id, '.'))
        return verdict_refuse(verdict, VERDICT_MALFORMED,
                              "Webhook-Id must not be empty or contain a period");
    if (!take_time(s, time, strlen(time)))
        return verdict_refuse(verdict, VERDICT_MALFORMED,
                              "Webhook-Timestamp must be a Unix time in seconds");
    take_signatures(s, list, " ", "v1,", true);
    return s->signature_count || verdict_refuse(verdict, VERDICT_MALFORMED,
                                                "Webhook-Signature must have the form v1,BASE64");
}

/* ---- the signature ---- */

static void add_part(crypto_auth_hmacsha256_state *state, const char *part) {
    if (!part || !*part)
        return;
    crypto_auth_hmacsha256_update(state, (const uint8_t *)part, strlen(part));
    crypto_auth_hmacsha256_update(state, (const uint8_t *)".", 1);
}

static bool is_signed(const struct webhook *webhook, const struct signed_request *s,
                      const char *body, size_t body_bytes) {
    bool found = false;
    for (uint32_t i = 0; i < webhook->secret_count; i++) {
        crypto_auth_hmacsha256_state state;
        uint8_t mac[MAC_BYTES];
        crypto_auth_hmacsha256_init(&state, webhook->secrets[i].bytes,
                                    webhook->secrets[i].length_bytes);
        add_part(&state, s->id);
        add_part(&state, s->time);
        crypto_auth_hmacsha256_update(&state, (const uint8_t *)body, body_bytes);
        crypto_auth_hmacsha256_final(&state, mac);
        for (uint32_t j = 0; j < s->signature_count; j++)
            found |= !crypto_verify_32(mac, s->signatures[j]);
    }
    return found;
}

/* The event is the signed id. GitHub signs none, so its body's hash takes that place. */
static bool make_caller(const struct webhook *webhook, const char *name, const char *event,
                        const char *body, size_t body_bytes,
                        struct mrn_gateway_caller *ret_caller) {
    char id[MRN_CALLER_ID_MAX_BYTES + 1], hex[2 * crypto_hash_sha256_BYTES + 1];
    uint8_t hash[crypto_hash_sha256_BYTES];
    struct json_tokens document;
    bool id_in_body = webhook->scheme == WEBHOOK_STRIPE;
    if (id_in_body && json_tokens_parse(&document, body, body_bytes, JSON_TOKENS_DEPTH_MAX))
        event = token_string(token_member(document.tokens, "id"));
    if (!event || !*event) {
        crypto_hash_sha256(hash, (const uint8_t *)body, body_bytes);
        event = sodium_bin2hex(hex, sizeof hex, hash, sizeof hash);
    }
    snprintf(id, sizeof id, CALLER_WEBHOOK_PREFIX "%s", name);
    bool good = strlen(event) <= EVENT_MAX_BYTES && !mrn_gateway_caller_init(ret_caller, id) &&
                !mrn_gateway_caller_add_claim(ret_caller, "event", event);
    if (id_in_body)
        json_tokens_free(&document);
    return good;
}

bool webhook_verify(const struct webhook *webhook, const char *name,
                    const struct webhook_request *request, uint64_t now_s,
                    struct mrn_gateway_caller *ret_caller, struct verdict *ret_verdict) {
    struct signed_request s = {0};
    const char *body = request->body ? request->body : "";
    if (!(webhook->scheme == WEBHOOK_STRIPE   ? read_stripe(request, &s, ret_verdict)
          : webhook->scheme == WEBHOOK_GITHUB ? read_github(request, &s, ret_verdict)
                                              : read_standard(request, &s, ret_verdict)))
        return false;
    uint64_t sent_s = *s.time ? strtoull(s.time, NULL, 10) : now_s;
    if (sent_s + WEBHOOK_TOLERANCE_S < now_s || sent_s > now_s + WEBHOOK_TOLERANCE_S)
        return verdict_refuse(
            ret_verdict, VERDICT_EXPIRED,
            "the signature's time, %s, is more than %d s from the gateway's clock", s.time,
            WEBHOOK_TOLERANCE_S);
    if (!is_signed(webhook, &s, body, request->body_bytes))
        return verdict_refuse(ret_verdict, VERDICT_SIGNATURE,
                              "the signature matches no secret of the webhook %s; check the "
                              "secret, and that no proxy "
                              "changes the body",
                              name);
    return make_caller(webhook, name, s.id, body, request->body_bytes, ret_caller) ||
           verdict_refuse(ret_verdict, VERDICT_TOO_LARGE,
                          "the event id must be UTF-8 of at most %d bytes", EVENT_MAX_BYTES);
}
