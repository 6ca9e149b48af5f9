/* Fuzzes what clients send to gateway/auth: tokens, signature headers and X-Forwarded-For; and an issuer's key set. The first
 * byte of the input selects which. Nothing that the harness has not signed may be accepted. */
#include <assert.h>
#include <cjose/jws.h>
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "gateway/auth/address.h"
#include "gateway/auth/token.h"
#include "proto/caller.h"

#define NOW_S 1000
#define CLAIMS "{\"iss\":\"i\",\"aud\":\"a\",\"exp\":2000,"

int LLVMFuzzerInitialize(int *argc, char ***argv);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct auth_section issuer = {.name = "acme",
                                     .url = "i",
                                     .roles_claim = "r.r",
                                     .audiences = {(char *[]){"a"}, 1},
                                     .roles = {(char *[]){"staff"}, 1},
                                     .claims = {(char *[]){"c", "c.d.e"}, 2}};
static struct auth_file file = {.sections = &issuer, .issuers = {&issuer}, .issuer_count = 1};
static cjose_jwk_t *private_key;
static struct jwks *keys;

int LLVMFuzzerInitialize(int *argc, char ***argv) {
    (void)argc, (void)argv;
    char text[512];
    private_key = cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, NULL);
    char *public_key = cjose_jwk_to_json(private_key, false, NULL);
    keys = jwks_parse(text, (size_t)snprintf(text, sizeof text, "{\"keys\":[%s]}", public_key));
    free(public_key);
    assert(sodium_init() >= 0 && keys && keys->count == 1);
    return 0;
}

static bool is_accepted(const char *token, size_t length) {
    struct jwt jwt;
    struct verdict verdict = {0};
    struct mrn_gateway_caller caller;
    bool accepted = jwt_open(&jwt, &file, token, length, NOW_S, &verdict) &&
                    jwt_verify(&jwt, keys, &caller, &verdict);
    jwt_close(&jwt);
    assert(accepted == (verdict.kind == VERDICT_OK));
    if (accepted) {
        assert(caller_is_valid(caller.bytes, caller.length_bytes) &&
               !strncmp(caller.bytes, "acme:", 5));
        assert(!caller_has_role(caller.bytes, caller.length_bytes, "operator"));
    }
    return accepted;
}

static char *append_part(char *to, const char *text, size_t length) {
    to += strlen(sodium_bin2base64(to, 2 * length + 4, (const uint8_t *)text, length,
                                   sodium_base64_VARIANT_URLSAFE_NO_PADDING));
    *to = '.';
    return to + 1;
}

/* The input is the header, and after a zero byte the signature. */
static void fuzz_header(const char *text, size_t length) {
    static const char claims[] = CLAIMS "\"sub\":\"s\"}";
    char *token = malloc(2 * length + 256), *end = append_part(token, text, strlen(text));
    end = append_part(end, claims, strlen(claims));
    end = append_part(end, text + strlen(text), length - strlen(text));
    assert(!is_accepted(token, (size_t)(end - token) - 1));
    free(token);
}

static void fuzz_claims(const char *text) {
    char *claims;
    const char *token;
    int length = asprintf(&claims, CLAIMS "\"sub\":\"%s}", text);
    json_t *header = json_pack("{s:s}", "alg", "ES256");
    cjose_jws_t *jws = cjose_jws_sign(private_key, (cjose_header_t *)header,
                                      (const uint8_t *)claims, (size_t)length, NULL);
    if (jws && cjose_jws_export(jws, &token, NULL))
        (void)is_accepted(token, strlen(token));
    cjose_jws_release(jws);
    json_decref(header);
    free(claims);
}

/* The input is the signature header, and after a zero byte the id. */
static const char *header_of(const void *user, const char *name) {
    const char *text = user;
    if (!strcasecmp(name, "Webhook-Id"))
        return text + strlen(text) + 1;
    return strcasecmp(name, "Webhook-Timestamp") || *text == '1' ? text : "1000";
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    if (!size)
        return 0;
    size_t length = size - 1;
    char *text = calloc(1, length + 2), formatted[INET6_ADDRSTRLEN];
    memcpy(text, data + 1, length);
    struct verdict verdict = {0};
    struct mrn_gateway_caller caller;
    struct address_proxies proxies;
    struct in6_addr client = {0};
    unsigned mode = data[0] % 9;
    if (mode == 0)
        assert(!is_accepted((const char *)data + 1, length));
    else if (mode == 1)
        fuzz_header(text, length);
    else if (mode == 2)
        fuzz_claims(text);
    else if (mode == 3)
        assert(!token_read_dev(text, strlen(text), &caller, &verdict) ||
               (caller_is_valid(caller.bytes, caller.length_bytes) &&
                !strncmp(caller.bytes, "dev:", 4)));
    else if (mode == 4)
        jwks_release(jwks_parse(text, length));
    else if (mode == 5) {
        (void)address_read_proxies(text, &proxies);
        address_forwarded(&proxies, text, address_of_ipv4(1), &client);
        assert(address_format(&client, formatted));
        assert(!address_url_is_https(text) || !address_url_is_loopback(text));
    } else {
        const struct webhook webhook = {.scheme = WEBHOOK_STRIPE + mode - 6,
                                        .secret_count = 1,
                                        .secrets = {{"the secret", 10}}};
        const struct webhook_request request = {header_of, text, text, length};
        assert(!webhook_verify(&webhook, "pay", &request, NOW_S, &caller, &verdict) &&
               verdict.kind);
    }
    free(text);
    return 0;
}
