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
#define SEPARATORS " ,;"
#define HEADER_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
#define ID "{id}"
#define TIME "{time}"
#define BODY "{body}"

/* What a sender's headers say. */
struct signed_request {
    const struct webhook_format *format;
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

/* ---- formats ---- */

static const struct webhook_format *format_of(const struct webhook *webhook,
                                              const struct webhook_request *request) {
    static const struct webhook_format STRIPE = {.signature = {"Stripe-Signature", "v1="},
                                                 .time = {"Stripe-Signature", "t="},
                                                 .layout = TIME "." BODY};
    static const struct webhook_format GITHUB = {.signature = {"X-Hub-Signature-256", "sha256="},
                                                 .layout = BODY};
#define STANDARD_WITH(name)                                                                       \
    {                                                                                             \
        .signature = {name "-Signature", "v1,"}, .time = {name "-Timestamp", ""}, .base64 = true, \
        .id_header = name "-Id", .layout = ID "." TIME "." BODY                                   \
    }
    static const struct webhook_format STANDARD = STANDARD_WITH("Webhook"),
                                       SVIX = STANDARD_WITH("Svix");
    switch (webhook->scheme) {
    case WEBHOOK_STRIPE: return &STRIPE;
    case WEBHOOK_GITHUB: return &GITHUB;
    case WEBHOOK_STANDARD:
        return !request->header(request->user, STANDARD.id_header) &&
                       request->header(request->user, SVIX.id_header)
                   ? &SVIX
                   : &STANDARD;
    case WEBHOOK_NONE:
    case WEBHOOK_HMAC: break;
    }
    return &webhook->format;
}

static bool starts_with(const char *text, const char *prefix) {
    return !strncmp(text, prefix, strlen(prefix));
}

/* Reads "Header: prefix{placeholder}". */
static bool take_entry(struct webhook_entry *entry, const char *value, const char *placeholder) {
    const size_t name_bytes = strspn(value, HEADER_CHARACTERS);
    if (!name_bytes || name_bytes >= sizeof entry->header || value[name_bytes] != ':')
        return false;
    const char *prefix = value + name_bytes + 1 + strspn(value + name_bytes + 1, " ");
    const size_t prefix_bytes = strcspn(prefix, "{");
    if (prefix_bytes >= sizeof entry->prefix || strcmp(prefix + prefix_bytes, placeholder) != 0)
        return false;
    snprintf(entry->header, sizeof entry->header, "%.*s", (int)name_bytes, value);
    snprintf(entry->prefix, sizeof entry->prefix, "%.*s", (int)prefix_bytes, prefix);
    return true;
}

const char *webhook_take_signature(struct webhook *webhook, const char *value) {
    struct webhook_format *format = &webhook->format;
    format->base64 = take_entry(&format->signature, value, "{base64}");
    return format->base64 || take_entry(&format->signature, value, "{hex}")
               ? NULL
               : "signature is a header that ends with {hex} or {base64}, such as "
                 "X-Slack-Signature: v0={hex}";
}

const char *webhook_take_time(struct webhook *webhook, const char *value) {
    char whole[3 * WEBHOOK_TEXT_BYTES];
    snprintf(whole, sizeof whole, "%s%s", value, strchr(value, ':') ? "" : ":" TIME);
    return take_entry(&webhook->format.time, whole, TIME)
               ? NULL
               : "time-header is the name of a header, or has the form Paddle-Signature: ts={time}";
}

const char *webhook_take_signed(struct webhook *webhook, const char *value) {
    const char *body = strstr(value, BODY);
    bool valid = strlen(value) < WEBHOOK_TEXT_BYTES && body && !strstr(body + 1, BODY);
    for (const char *at = value; valid && (at = strchr(at, '{')); at++)
        valid = starts_with(at, BODY) || starts_with(at, TIME);
    if (!valid)
        return "signed is a short text with {body} once, and optionally {time}, such as "
               "v0:{time}:{body}";
    memcpy(webhook->format.layout, value, strlen(value) + 1);
    return NULL;
}

const char *webhook_check_format(struct webhook *webhook) {
    struct webhook_format *format = &webhook->format;
    if (webhook->scheme != WEBHOOK_HMAC)
        return *format->signature.header || *format->time.header || *format->layout
                   ? "signature, time-header and signed need scheme = hmac"
                   : NULL;
    if (!*format->layout)
        memcpy(format->layout, BODY, sizeof BODY);
    if (!*format->signature.header)
        return "scheme = hmac needs a signature, such as X-Signature: sha256={hex}";
    if (!*format->time.header != !strstr(format->layout, TIME))
        return "time-header and {time} in `signed` go together, because anyone can change a time "
               "that is not signed";
    return NULL;
}

/* ---- headers ---- */

/* Returns the value of the next entry with this prefix, or NULL. Other entries, such as those of other
 * versions, are skipped. */
static const char *next_entry(const char **list, const char *prefix, size_t *ret_bytes) {
    while (*(*list += strspn(*list, SEPARATORS))) {
        const bool found = starts_with(*list, prefix);
        const char *value = *list + (found ? strlen(prefix) : 0);
        *ret_bytes = strcspn(value, SEPARATORS);
        *list = value + *ret_bytes;
        if (found)
            return value;
    }
    return NULL;
}

/* With a leading zero, a digit could move between the time and a body next to it. */
static bool read_time(struct signed_request *s, const char *list, const char *prefix) {
    size_t length;
    const char *text = next_entry(&list, prefix, &length);
    if (!text || !length || length > TIME_DIGITS_MAX || strspn(text, "0123456789") < length ||
        (*text == '0' && length > 1))
        return false;
    memcpy(s->time, text, length);
    return true;
}

static bool read_signatures(struct signed_request *s, const char *list,
                            const struct webhook_format *format) {
    size_t length, decoded = 0;
    for (const char *text; s->signature_count < SIGNATURES_MAX &&
                           (text = next_entry(&list, format->signature.prefix, &length));) {
        uint8_t *to = s->signatures[s->signature_count];
        int error = format->base64
                        ? sodium_base642bin(to, MAC_BYTES, text, length, NULL, &decoded, NULL,
                                            sodium_base64_VARIANT_ORIGINAL)
                        : sodium_hex2bin(to, MAC_BYTES, text, length, NULL, &decoded, NULL);
        s->signature_count += !error && decoded == MAC_BYTES;
    }
    return s->signature_count > 0;
}

static bool find_header(const struct webhook_request *request, const char *name,
                        const char **ret_value, struct verdict *verdict) {
    *ret_value = *name ? request->header(request->user, name) : NULL;
    return !*name || *ret_value ||
           verdict_refuse(verdict, VERDICT_MISSING, "the request has no %s header", name);
}

static bool read_headers(const struct webhook_request *request, struct signed_request *s,
                         struct verdict *verdict) {
    const struct webhook_format *format = s->format;
    const char *signatures, *time;
    if (!find_header(request, format->signature.header, &signatures, verdict) ||
        !find_header(request, format->time.header, &time, verdict) ||
        !find_header(request, format->id_header, &s->id, verdict))
        return false;
    /* With a period in the id, the signed bytes could be split into another id, time and body. */
    if (s->id && (!*s->id || strchr(s->id, '.')))
        return verdict_refuse(verdict, VERDICT_MALFORMED,
                              "%s must not be empty or contain a period", format->id_header);
    if (time && !read_time(s, time, format->time.prefix))
        return verdict_refuse(verdict, VERDICT_MALFORMED,
                              "%s must contain %sTIME, a Unix time in seconds", format->time.header,
                              format->time.prefix);
    return (signatures && read_signatures(s, signatures, format)) ||
           verdict_refuse(verdict, VERDICT_MALFORMED, "%s must contain %s%s",
                          format->signature.header, format->signature.prefix,
                          format->base64 ? "BASE64" : "HEX");
}

/* ---- the signature ---- */

static void add_signed_bytes(crypto_auth_hmacsha256_state *state, const struct signed_request *s,
                             const char *body, size_t body_bytes) {
    for (const char *at = s->format->layout; *at;) {
        const size_t length = *at == '{' ? strcspn(at, "}") + 1 : strcspn(at, "{");
        const char *value = starts_with(at, TIME) ? s->time : starts_with(at, ID) ? s->id : NULL;
        if (starts_with(at, BODY))
            crypto_auth_hmacsha256_update(state, (const uint8_t *)body, body_bytes);
        else
            crypto_auth_hmacsha256_update(state, (const uint8_t *)(value ? value : at),
                                          value ? strlen(value) : length);
        at += length;
    }
}

static bool is_signed(const struct webhook *webhook, const struct signed_request *s,
                      const char *body, size_t body_bytes) {
    bool found = false;
    for (uint32_t i = 0; i < webhook->secret_count; i++) {
        crypto_auth_hmacsha256_state state;
        uint8_t mac[MAC_BYTES];
        crypto_auth_hmacsha256_init(&state, webhook->secrets[i].bytes,
                                    webhook->secrets[i].length_bytes);
        add_signed_bytes(&state, s, body, body_bytes);
        crypto_auth_hmacsha256_final(&state, mac);
        for (uint32_t j = 0; j < s->signature_count; j++)
            found |= !crypto_verify_32(mac, s->signatures[j]);
    }
    return found;
}

/* The event is the signed id. If the sender signs none, the body's hash takes that place. */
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
    struct signed_request s = {.format = format_of(webhook, request)};
    const char *body = request->body ? request->body : "";
    if (!read_headers(request, &s, ret_verdict))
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
