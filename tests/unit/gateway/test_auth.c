/* The parts of gateway/auth that need no server: the auth-file's errors, token buckets, addresses, the cache, and time limits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>
#include <sodium.h>

#include "gateway/auth/address.h"
#include "gateway/auth/cache.h"
#include "gateway/auth/token.h"
#include "proto/caller.h"
#include "proto/caller_denial.h"

#define SECOND RATES_SECOND_NS
#define HASH \
    "sha256 = 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08\n" /* of "test" */
#define OTHER_HASH "sha256 = 0000000000000000000000000000000000000000000000000000000000000000\n"
#define HMAC "[webhook a]\nscheme = hmac\nsecret = 11111111\n"
#define ISSUER "[issuer a]\nurl = https://a\naudience = b\n"

static char error[INI_TEXT_BYTES];

static struct auth_file *open_text(const char *text) {
    char path[32];
    int fd = memfd_create("auth", MFD_CLOEXEC);
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    struct auth_file *file = auth_file_open(path, error);
    close(fd);
    return file;
}

static void test_file_errors(void **state) {
    (void)state;
    static const char *const cases[][2] = {
        {"url = x", ":1: expected a section first"},
        {"[user a]", ":1: a section is"},
        {"[issuer]", ":1: [issuer ]: the name must have 1 to 18"},
        {"[issuer nineteen-characters]", "must have 1 to 18"},
        {"[key a:b]", "must have 1 to 55"},
        {"[issuer key]", "cannot be named"},
        {"[issuer webhook]", "cannot be named"},
        {"[issuer dev]", "cannot be named"},
        {ISSUER "[issuer a]", ":4: [issuer a] is in line 1"},
        {ISSUER "[issuer b]\nurl = https://a", ":5: the issuer a in line 1 has the same url"},
        {"\n[issuer a]\naudience = b", ":2: the issuer a has no url"},
        {"[issuer a]\nurl = https://a\naudience = ,", "has no audience"},
        {"[issuer a]\nurl = http://127.0.0.1.example\naudience = b", "must be https"},
        {ISSUER "audience = c", ":4: audience is set twice"},
        {ISSUER "roles = staff operator", "separate roles with commas"},
        {ISSUER "roles = staff, webhook:pay", "\"webhook:pay\" is not a role"},
        {ISSUER "claims = a, a", "listed twice"},
        {ISSUER "claims = org plan", ":4: \"org plan\" looks like several entries"},
        {ISSUER "claims = org;plan", "looks like several entries"},
        {ISSUER "claims = \"org\", \"plan\"", "without brackets or quotes"},
        {ISSUER "claims = 'org', 'plan'", "without brackets or quotes"},
        {ISSUER "claims = [org, plan]", "without brackets or quotes"},
        {ISSUER "roles-claim = scope, groups", "the name of one claim"},
        {"[issuer a]\naudience = shop app", "looks like several entries"},
        {"[key a]\nclaims = org=7 plan=pro", "org looks like several claims"},
        {"[key a]\nclaims = org=7; plan=pro", "org looks like several claims"},
        {ISSUER "roles-claim = scope", "but no roles"},
        {ISSUER "scheme = Token, JWT", "expected one word"},
        {ISSUER "cookie = a=b", "expected one name"},
        {ISSUER "roles-format = object", "list, keys or flags"},
        {ISSUER "require = verified", "is not CLAIM=VALUE"},
        {ISSUER "require = plan != free", "is not CLAIM=VALUE"},
        {ISSUER "require = plan!==free", "is not CLAIM=VALUE"},
        {ISSUER "require = plan!=", "is not CLAIM=VALUE"},
        {ISSUER "require = plan!=\"free\"", "without brackets or quotes"},
        {ISSUER "require = plan!=free use=access", "looks like several entries"},
        {ISSUER "jwks-url = http://keys.example", "must be an https:// URL"},
        {"[issuer a]\nurl = https://a/{tid}\naudience = b\ntenants = *\ntenant-claim = org",
         "both `tenants` and a tenant-claim"},
        {ISSUER "tenants = a:b", "is not a tenant's id"},
        {ISSUER "tenants = a", "needs both `tenants` and {tid}"},
        {"[issuer a]\nurl = https://a/{tid}\naudience = b", "needs both `tenants` and {tid}"},
        {"[issuer a]\nurl = https://a/{tid}\naudience = b\ntenants = *", "needs a jwks-url"},
        {ISSUER "rate = 50", "such as 50/s"},
        {ISSUER "rate = -1/s", "such as 50/s"},
        {ISSUER "jwks-file = /dev/null", "is not a JSON Web Key Set"},
        {ISSUER "ca-file = /dev/null/none", ":4: /dev/null/none: "},
        {ISSUER HASH, ":4: unknown key \"sha256\""},
        {"[key a]", "has no sha256"},
        {"[key a]\nsha256 = 9f86", "64 hexadecimal digits"},
        {"[key a]\n" HASH "[key b]\n" HASH, ":4: the key a in line 1 has the same sha256"},
        {"[key a]\nclaims = org", ":2: \"org\" is not NAME=VALUE"},
        {"[key a]\nclaims = =7", "is not NAME=VALUE"},
        {"[key a]\nclaims = org=7, org = 8", "\"org\" is listed twice"},
        {"[webhook a]\nsecret = $HOOK_SECRET", ":2: the value of secret has the form $NAME"},
        {"[webhook a]\nscheme = slack", "stripe, github, standard or hmac"},
        {"[webhook a]\nscheme = hmac\nsecret = 11111111", "needs a signature"},
        {"[webhook a]\nscheme = github\nsecret = 11111111\nsigned = {body}", "need scheme = hmac"},
        {"[webhook a]\nsignature = X-Signature", "ends with {hex} or {base64}"},
        {"[webhook a]\nsignature = X-Signature: {hex}!", "ends with {hex} or {base64}"},
        {"[webhook a]\ntime-header = X Time", "the name of a header"},
        {"[webhook a]\nsigned = {time}", "with {body} once"},
        {"[webhook a]\nsigned = {url}{body}", "with {body} once"},
        {HMAC "signature = S: {hex}\ntime-header = T", "go together"},
        {HMAC "signature = S: {hex}\nsigned = {time}.{body}", "go together"},
        {ISSUER "proxy = egress:3128", "expected proxy = http://"},
        {"[webhook a]\nscheme = github", "needs a scheme and a secret"},
        {"[webhook a]\nsecret = short", "8 to 256 bytes"},
        {"[webhook a]\nsecret = 11111111\nsecret = 22222222\nsecret = 33333333",
         ":4: a webhook has at most two"},
        {"[webhook a]\nscheme = standard\nsecret = whsec_not base64", "in base64"},
        {"[webhook a]\nwhsec_AAAAAAAAAAAAAAAAAAAAAA==", "unknown key \"...\""},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_null(open_text(cases[i][0]));
        if (!strstr(error, cases[i][1]))
            fail_msg("%s: %s", cases[i][0], error);
    }
}

static void test_a_key_may_have_two_hashes(void **state) {
    (void)state;
    struct auth_file *file = open_text("[key a]\n" OTHER_HASH HASH "rate = 600/m # a comment\n");
    const struct auth_section *key = auth_file_find_key(file, "test", 4);
    assert_true(key && key->rate.count == 600 && key->rate.period_s == 60);
    assert_null(auth_file_find_key(file, "test", 3));
    auth_file_release(file);
}

static void test_a_key_may_have_claims(void **state) {
    (void)state;
    char text[1024];
    struct mrn_gateway_caller caller = {0};
    struct auth_file *file = open_text(
        "[key a]\n" HASH "claims = org = 7, query=a=b, name=Ann Lee, none= ; a comment\n" ISSUER
        "claims = \"Given Name, org\"\n"
        "[webhook b]\nscheme = github\nsecret = $not-a-variable");
    assert_true(file && auth_file_key_caller(file->sections, &caller));
    assert_string_equal(caller_claim(caller.bytes, caller.length_bytes, "org"), "7");
    assert_string_equal(caller_claim(caller.bytes, caller.length_bytes, "query"), "a=b");
    assert_string_equal(caller_claim(caller.bytes, caller.length_bytes, "none"), "");
    auth_file_release(file);
    snprintf(text, sizeof text, "[key a]\n" HASH "claims = org=%0501d", 0);
    assert_null(open_text(text));
    assert_non_null(strstr(error, "exceed 512 bytes"));
}

/* Opens a token with these further claims. *ret_why is what jwt_explain_roles says, or "". */
static struct verdict open_with(const struct auth_file *file, const char *more, uint64_t now_s,
                                char ret_why[JWT_EXPLANATION_BYTES]) {
    char claims[1024], encoded[1400], token[1500];
    struct jwt jwt;
    struct verdict verdict = {0};
    snprintf(claims, sizeof claims,
             "{\"iss\":\"https://a\",\"sub\":\"c\",\"nbf\":1000,\"exp\":2000,%s}", more);
    sodium_bin2base64(encoded, sizeof encoded, (const uint8_t *)claims, strlen(claims),
                      sodium_base64_VARIANT_URLSAFE_NO_PADDING);
    snprintf(token, sizeof token, "eyJhbGciOiJFUzI1NiJ9.%s.AAAA", encoded); /* {"alg":"ES256"} */
    if (!jwt_open(&jwt, file, token, strlen(token), now_s, &verdict) ||
        !jwt_explain_roles(&jwt, ret_why))
        *ret_why = '\0';
    jwt_close(&jwt);
    return verdict;
}

static enum verdict_kind open_at(const struct auth_file *file, uint64_t now_s) {
    char why[JWT_EXPLANATION_BYTES];
    return open_with(file, "\"aud\":\"b\"", now_s, why).kind;
}

static void test_a_wrong_audience_is_named(void **state) {
    (void)state;
    char why[JWT_EXPLANATION_BYTES], more[800];
    struct auth_file *file = open_text(ISSUER);
    struct verdict verdict = open_with(file, "\"aud\":[\"x\",7,\"y\\\"\\u001b\"]", 1000, why);
    assert_string_equal(verdict.text,
                        "the token's `aud` must include \"b\", but it has \"x\", \"y\\\"\\u001b\"");
    verdict = open_with(file, "\"aud\":7", 1000, why);
    assert_non_null(strstr(verdict.text, "it has no audience"));
    snprintf(more, sizeof more, "\"aud\":[\"%0300d\",\"%0300d\",\"z\"]", 0, 0);
    verdict = open_with(file, more, 1000, why);
    assert_string_equal(strrchr(verdict.text, '0'), "0...\", ...");
    auth_file_release(file);
}

static void test_ignored_roles_are_explained(void **state) {
    (void)state;
    static const char *const cases[][3] = {
        {ISSUER, "\"roles\":[\"staff\"]", "has \"staff\", but the issuer's section has no `roles`"},
        {ISSUER "roles = staff", "\"groups\":[\"staff\"]", "claim \"roles\" is missing"},
        {ISSUER "roles = staff", "\"roles\":{\"staff\":1}", "neither a string nor an array"},
        {ISSUER "roles = staff", "\"roles\":[{}]", "neither a string nor an array"},
        {ISSUER "roles = staff", "\"roles\":[\"Staff\",\"staff\",\"sta\"]",
         "has \"Staff\", \"sta\", which"},
        {ISSUER "roles = staff", "\"roles\":\"staff,boss\"", "with spaces, not commas"},
        {ISSUER "roles = staff, boss", "\"roles\":\" staff boss\"", ""},
        {ISSUER "roles = staff", "\"roles\":[]", ""},
    };
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char why[JWT_EXPLANATION_BYTES], more[200];
        struct auth_file *file = open_text(cases[i][0]);
        snprintf(more, sizeof more, "\"aud\":\"b\",%s", cases[i][1]);
        assert_int_equal(open_with(file, more, 1000, why).kind, VERDICT_OK);
        if (!strstr(why, cases[i][2]) || (*why && !*cases[i][2]))
            fail_msg("%s: %s", cases[i][1], why);
        auth_file_release(file);
    }
}

static void test_a_denial_shortens_long_lists(void **state) {
    (void)state;
    char names[7][64], text[CALLER_DENIAL_BYTES];
    const char *rules[7];
    struct mrn_gateway_caller caller;
    assert_int_equal(mrn_gateway_caller_init(&caller, "a:b"), 0);
    for (unsigned i = 0; i < 7; i++) {
        snprintf(names[i], sizeof names[i], "%063u", i);
        rules[i] = names[i];
        assert_int_equal(mrn_gateway_caller_add_role(&caller, names[i]), 0);
    }
    caller_describe_denial(caller.bytes, caller.length_bytes, "S", "M", rules, 7, text);
    assert_non_null(strstr(text, "3\" or others, but the caller a:b has the roles \"0"));
    assert_string_equal(strrchr(text, '"'), "\" and others");
}

static void test_tokens_have_a_minute_of_skew(void **state) {
    (void)state;
    struct auth_file *file = open_text(ISSUER);
    assert_int_equal(open_at(file, 939), VERDICT_EXPIRED);
    assert_int_equal(open_at(file, 940), VERDICT_OK);
    assert_int_equal(open_at(file, 2059), VERDICT_OK);
    assert_int_equal(open_at(file, 2060), VERDICT_EXPIRED);
    auth_file_release(file);
}

static void test_buckets(void **state) {
    (void)state;
    static struct rates rates;
    const struct rate slow = {3, 60}, fast = {10, 1};
    for (int i = 0; i < 3; i++)
        assert_int_equal(rates_take(&rates, 1, slow, SECOND), 0);
    assert_int_equal(rates_take(&rates, 1, slow, SECOND), 20);
    assert_int_equal(rates_take(&rates, 1, slow, 21 * SECOND - 1), 1);
    assert_int_equal(rates_take(&rates, 1, slow, 21 * SECOND), 0);
    /* Many new clients do not make the table forget one that has used up its rate. */
    for (uint64_t key = 2; key < UINT64_C(4) * RATES_SETS * RATES_WAYS; key++)
        assert_int_equal(rates_take(&rates, key, slow, 21 * SECOND), 0);
    assert_int_equal(rates_take(&rates, 1, slow, 21 * SECOND), 20);
    /* A higher rate takes effect within its own period. */
    assert_int_equal(rates_take(&rates, 1, fast, 21 * SECOND), 1);
    assert_int_equal(rates_take(&rates, 1, fast, 22 * SECOND), 0);
}

static void test_forwarded_addresses(void **state) {
    (void)state;
    static const char *const cases[][2] = {
        {"198.51.100.1, 192.0.2.1, 10.9.9.9", "192.0.2.1"},
        {"192.0.2.1:4711,::ffff:10.0.0.2", "192.0.2.1"},
        {"[2001:db8:1:2:3::4]:4711", "2001:db8:1:2:3::4"},
        {"2001:db8::1, fd80::1, ::1", "2001:db8::1"},
        {"2001:db8::1, fd00::1", "fd00::1"},
        {"192.0.2.1, unknown", "10.0.0.1"},
        {"unknown, 192.0.2.1", "192.0.2.1"},
        {"10.0.0.2, 192.0.2.7", "10.0.0.1"},
    };
    struct address_proxies proxies;
    char text[INET6_ADDRSTRLEN];
    assert_string_equal(address_read_proxies("10.0.0.0/8, 10.0.0.0/", &proxies), "10.0.0.0/");
    assert_non_null(address_read_proxies("::/129", &proxies));
    assert_non_null(address_read_proxies("10.0.0.0/33", &proxies));
    assert_null(address_read_proxies("10.1.2.3/8, 192.0.2.7, fdff::/9, ::1", &proxies));
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct in6_addr client = address_of_ipv4(0x0a000001);
        address_forwarded(&proxies, cases[i][0], client, &client);
        assert_string_equal(address_format(&client, text), cases[i][1]);
    }
}

static void test_loopback_urls(void **state) {
    (void)state;
    assert_true(address_url_is_loopback("http://localhost:8080/realms/a") &&
                address_url_is_loopback("http://127.0.0.2") &&
                address_url_is_loopback("http://[::1]:80/"));
    assert_false(address_url_is_loopback("http://localhost.example/") ||
                 address_url_is_loopback("http://localhost:1@example/") ||
                 address_url_is_loopback("http://127.0.0.1@example/") ||
                 address_url_is_loopback("http://192.0.2.1/"));
}

static bool is_cached(uint8_t number, uint64_t generation, uint64_t now_s) {
    const uint8_t hash[CACHE_HASH_BYTES] = {[CACHE_HASH_BYTES - 1] = number};
    struct auth_identity *identity = cache_find(hash, generation, now_s);
    bool found = identity != NULL;
    auth_identity_release(identity);
    return found;
}

static void test_cache(void **state) {
    (void)state;
    for (uint8_t number = 0; number <= CACHE_WAYS; number++) { /* all in one set */
        struct auth_identity *identity = calloc(1, sizeof *identity);
        *identity = (struct auth_identity){
            .token_hash[CACHE_HASH_BYTES - 1] = number, .generation = 1, .expires_s = 100 + number};
        cache_add(identity, 2 * (uint64_t)number);
        assert_true(is_cached(0, 1, 2 * (uint64_t)number + 1));
    }
    assert_false(is_cached(1, 1, 99)); /* it was the least recently used */
    assert_true(is_cached(0, 1, 99));
    assert_false(is_cached(0, 1, 100));
    assert_true(is_cached(2, 1, 100));
    assert_false(is_cached(2, 2, 100));
}

struct delivery {
    char names[2][32], values[2][160], body[16];
};

static const char *header_of(const void *user, const char *name) {
    const struct delivery *delivery = user;
    for (size_t i = 0; i < 2; i++)
        if (!strcmp(delivery->names[i], name))
            return delivery->values[i];
    return NULL;
}

static bool delivers(const struct auth_file *file, const struct delivery *delivery,
                     uint64_t now_s) {
    const struct webhook_request request = {header_of, delivery, delivery->body,
                                            strlen(delivery->body)};
    struct mrn_gateway_caller caller;
    struct verdict verdict = {0};
    if (!webhook_verify(&file->sections->webhook, "a", &request, now_s, &caller, &verdict))
        return false;
    assert_string_equal(caller_claim(caller.bytes, caller.length_bytes, "event"),
                        "8e85be58c1c372ac29fe7bfa80d8ddcbd04a4032c7b51c1c026d67c55b1ab23f");
    return true;
}

/* The formats of Slack, Shopify and Paddle. Python's hmac module computed the signatures. */
static void test_hmac_formats(void **state) {
    (void)state;
    static const struct {
        const char *keys;
        struct delivery delivery;
    } rows[] = {
        {HMAC "signature = S: v0={hex}\ntime-header = T\nsigned = v0:{time}:{body}",
         {{"S", "T"},
          {"v0=5b359a15dccd6c25f17bd8f1e28a55d4a2977be761f1f6973f3c902b57d4562b", "1700000000"},
          "a=1&b=2"}},
        {HMAC "signature = S: {base64}",
         {{"S"}, {"Ai4RGjaHmLnmnw/Iw/tIILrHq4pZCTjsTICcqPQ+GV0="}, "a=1&b=2"}},
        {HMAC "signature = S: h1={hex}\ntime-header = S: ts={time}\nsigned = {time}:{body}",
         {{"S"},
          {"ts=1700000000;h1=64f639fe339cc45996ce24d6da56ab4867e26c052e572bd66c14fc9b34bc406d"},
          "a=1&b=2"}}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct auth_file *file = open_text(rows[i].keys);
        struct delivery delivery = rows[i].delivery;
        assert_true(file && delivers(file, &delivery, 1700000300));
        assert_int_equal(delivers(file, &delivery, 1700000301), !strstr(rows[i].keys, "{time}"));
        char *const texts[] = {delivery.values[0], delivery.values[1], delivery.body};
        for (size_t t = 0; t < 3; t++)
            for (char *at = texts[t]; *at; at++) {
                *at ^= 1;
                assert_false(delivers(file, &delivery, 1700000000));
                *at ^= 1;
            }
        auth_file_release(file);
    }
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_hmac_formats),
                                       cmocka_unit_test(test_file_errors),
                                       cmocka_unit_test(test_a_key_may_have_two_hashes),
                                       cmocka_unit_test(test_tokens_have_a_minute_of_skew),
                                       cmocka_unit_test(test_a_key_may_have_claims),
                                       cmocka_unit_test(test_a_wrong_audience_is_named),
                                       cmocka_unit_test(test_ignored_roles_are_explained),
                                       cmocka_unit_test(test_a_denial_shortens_long_lists),
                                       cmocka_unit_test(test_buckets),
                                       cmocka_unit_test(test_forwarded_addresses),
                                       cmocka_unit_test(test_loopback_urls),
                                       cmocka_unit_test(test_cache)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
