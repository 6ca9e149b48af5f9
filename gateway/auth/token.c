#include "gateway/auth/token.h"

#include <assert.h>
#include <cjose/jws.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"
#include "schema/access.h"

#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define TIME_MAX_S 1e15
#define QUOTED_VALUE_BYTES 100

static const char *text_of(const json_t *object, const char *name) {
    return json_string_value(json_object_get(object, name));
}

/* Follows a path such as realm_access.roles. A name may itself contain periods, as a URL does. */
static const json_t *find_claim(const json_t *object, const char *path) {
    for (;;) {
        const json_t *value = json_object_get(object, path), *inner = NULL;
        if (value)
            return value;
        const char *period = path;
        while (!json_is_object(inner) && (period = strchr(period, '.')))
            inner = json_object_getn(object, path, (size_t)(period++ - path));
        if (!period)
            return NULL;
        object = inner;
        path = period;
    }
}

/* ---- values in messages ---- */

/* Values from a token, as JSON strings that are separated by commas. "..." stands for what does not fit. */
struct quoted {
    char text[150];
    bool full;
};

static void quote(struct quoted *list, const char *value, size_t length) {
    char escaped[TEXT_ESCAPED_MAX(QUOTED_VALUE_BYTES)];
    if (list->full)
        return;
    bool cut = length > QUOTED_VALUE_BYTES;
    size_t escaped_bytes = text_escape(escaped, value, cut ? QUOTED_VALUE_BYTES : length);
    char *to = list->text + strlen(list->text);
    if (to > list->text)
        to = stpcpy(to, ", ");
    list->full =
        (size_t)(to - list->text) + escaped_bytes + sizeof "\"...\", ..." > sizeof list->text;
    if (!list->full)
        to = stpcpy(stpcpy(stpcpy(to, "\""), escaped), cut ? "...\"" : "\"");
    (void)stpcpy(to, list->full ? "..." : "");
}

/* ---- the parts ---- */

static json_t *decode_object(const char *start, const char *end) {
    uint8_t bytes[TOKEN_MAX_BYTES];
    size_t length = 0;
    if (sodium_base642bin(bytes, sizeof bytes, start, (size_t)(end - start), NULL, &length, NULL,
                          BASE64))
        return NULL;
    json_t *value = json_loadb((const char *)bytes, length, JSON_REJECT_DUPLICATES, NULL);
    if (json_is_object(value))
        return value;
    json_decref(value);
    return NULL;
}

static bool decode_parts(struct jwt *jwt) {
    uint8_t signature[JWKS_RSA_MAX_BITS / 8];
    const char *end = jwt->text + jwt->text_bytes, *first = memchr(jwt->text, '.', jwt->text_bytes);
    const char *second = first ? memchr(first + 1, '.', (size_t)(end - first - 1)) : NULL;
    if (!second ||
        sodium_base642bin(signature, sizeof signature, second + 1, (size_t)(end - second - 1), NULL,
                          &jwt->signature_bytes, NULL, BASE64))
        return false;
    jwt->header = decode_object(jwt->text, first);
    jwt->claims = jwt->header ? decode_object(first + 1, second) : NULL;
    return jwt->claims != NULL;
}

/* Keys and their locations in the header (jwk, jku, x5c, x5u) are never read. */
static bool check_header(struct jwt *jwt, struct verdict *verdict) {
    jwt->algorithm = text_of(jwt->header, "alg");
    jwt->key_id = text_of(jwt->header, "kid");
    if (!jwt->algorithm || !jwks_is_algorithm(jwt->algorithm))
        return verdict_refuse(
            verdict, VERDICT_ALGORITHM,
            "the token's algorithm is \"%.16s\"; it must be RS, PS or ES with 256, 384 or 512",
            jwt->algorithm ? jwt->algorithm : "");
    if (json_object_get(jwt->header, "crit"))
        return verdict_refuse(verdict, VERDICT_MALFORMED,
                              "the token's header has `crit`; no extension is supported");
    if (!jwt->key_id && json_object_get(jwt->header, "kid"))
        return verdict_refuse(verdict, VERDICT_MALFORMED, "the token's `kid` is not a string");
    return true;
}

/* Whether a string, or an array of strings, has this value. */
static bool has_string(const json_t *value, const char *wanted) {
    for (size_t i = 0; i < json_array_size(value); i++) {
        const char *text = json_string_value(json_array_get(value, i));
        if (text && !strcmp(text, wanted))
            return true;
    }
    return json_is_string(value) && !strcmp(json_string_value(value), wanted);
}

/* Whether `url` is `pattern`, with `tenant` in the place of `mark` if the pattern has one. */
static bool url_fits(const char *url, const char *pattern, const char *mark, const char *tenant) {
    const char *at = strstr(pattern, mark);
    if (!at)
        return !strcmp(url, pattern);
    size_t before = (size_t)(at - pattern), length = strlen(tenant);
    return !strncmp(url, pattern, before) && !strncmp(url + before, tenant, length) &&
           !strcmp(url + before + length, at + strlen(mark));
}

static bool lists_tenant(const struct auth_list *tenants, const char *tenant) {
    for (uint32_t i = 0; i < tenants->count; i++)
        if (!strcmp(tenants->items[i], "*") || !strcmp(tenants->items[i], tenant))
            return true;
    return false;
}

/* An issuer with exactly this url precedes one that has tenants. */
static bool find_issuer(struct jwt *jwt, const struct auth_file *file, struct verdict *verdict) {
    const char *url = text_of(jwt->claims, "iss"), *tenant = text_of(jwt->claims, "tid");
    jwt->issuer = url ? auth_file_find_issuer(file, url) : NULL;
    if (jwt->issuer && !jwt->issuer->tenants.count)
        return true;
    bool has_tenant = url && tenant && auth_is_name(tenant, AUTH_NAME_MAX_BYTES);
    for (uint32_t i = 0; has_tenant && i < file->issuer_count; i++) {
        if (!url_fits(url, file->issuers[i]->url, AUTH_TENANT, tenant))
            continue;
        jwt->issuer = file->issuers[i];
        jwt->tenant = tenant;
        return lists_tenant(&jwt->issuer->tenants, tenant) ||
               verdict_refuse(
                   verdict, VERDICT_ISSUER,
                   "the token's tenant, \"%s\", is not in the `tenants` of the issuer %s", tenant,
                   jwt->issuer->name);
    }
    return verdict_refuse(
        verdict, VERDICT_ISSUER,
        "the token's `iss`, \"%.160s\", is not the url of an issuer in the auth-file",
        url ? url : "");
}

/* Cognito's access tokens have no `aud`. */
static const char *audience_claim_of(const struct jwt *jwt) {
    if (jwt->issuer->audience_claim)
        return jwt->issuer->audience_claim;
    return !json_object_get(jwt->claims, "aud") && json_object_get(jwt->claims, "client_id")
               ? "client_id"
               : "aud";
}

static bool check_audience(const struct jwt *jwt, struct verdict *verdict) {
    const struct auth_list *accepted = &jwt->issuer->audiences;
    const char *name = audience_claim_of(jwt);
    const json_t *claim = find_claim(jwt->claims, name);
    for (uint32_t i = 0; i < accepted->count; i++)
        if (has_string(claim, accepted->items[i]))
            return true;
    struct quoted found = {0};
    if (json_is_string(claim))
        quote(&found, json_string_value(claim), json_string_length(claim));
    for (size_t i = 0; i < json_array_size(claim); i++) {
        const json_t *item = json_array_get(claim, i);
        if (json_is_string(item))
            quote(&found, json_string_value(item), json_string_length(item));
    }
    return verdict_refuse(verdict, VERDICT_AUDIENCE,
                          "the token's `%.40s` must include \"%.120s\", but it has %s", name,
                          accepted->items[0], *found.text ? found.text : "no audience");
}

/* Whether a claim is this string, an array with this string, or a number or boolean that is written so. */
static bool has_value(const json_t *claim, const char *wanted) {
    char text[32];
    if (!json_is_number(claim) && !json_is_boolean(claim))
        return has_string(claim, wanted);
    size_t length = json_dumpb(claim, text, sizeof text, JSON_ENCODE_ANY);
    return length <= sizeof text && length == strlen(wanted) && !memcmp(text, wanted, length);
}

static bool check_required(const struct jwt *jwt, struct verdict *verdict) {
    const struct auth_list *required = &jwt->issuer->required;
    for (uint32_t i = 0; i < required->count; i++) {
        const char *rule = required->items[i];
        size_t name_bytes = strcspn(rule, "!=");
        char *name = strndup(rule, name_bytes);
        if (!name)
            return verdict_refuse(verdict, VERDICT_UNAVAILABLE,
                                  "the gateway has no memory to check the credential");
        bool equal = has_value(find_claim(jwt->claims, name), strchr(rule, '=') + 1);
        free(name);
        if (equal != (rule[name_bytes] == '='))
            return verdict_refuse(verdict, VERDICT_CLAIM,
                                  "the issuer %s requires tokens with %.160s", jwt->issuer->name,
                                  rule);
    }
    return true;
}

static bool check_times(struct jwt *jwt, uint64_t now_s, struct verdict *verdict) {
    const json_t *expires = json_object_get(jwt->claims, "exp"),
                 *starts = json_object_get(jwt->claims, "nbf");
    if (!json_is_number(expires) || (starts && !json_is_number(starts)))
        return verdict_refuse(verdict, VERDICT_MALFORMED,
                              "the token needs a number in `exp`, and in `nbf` if it has one");
    double end_s = json_number_value(expires) + JWT_SKEW_S;
    jwt->expires_s = end_s < 0 ? 0 : (uint64_t)(end_s < TIME_MAX_S ? end_s : TIME_MAX_S);
    if (now_s >= jwt->expires_s)
        return verdict_refuse(verdict, VERDICT_EXPIRED, "the token has expired; get a new one");
    if (starts && json_number_value(starts) > (double)(now_s + JWT_SKEW_S))
        return verdict_refuse(verdict, VERDICT_EXPIRED,
                              "the token is not valid yet (`nbf`); check the clocks");
    return true;
}

bool jwt_open(struct jwt *ret_jwt, const struct auth_file *file, const char *text,
              size_t text_bytes, uint64_t now_s, struct verdict *ret_verdict) {
    struct jwt *jwt = ret_jwt;
    *jwt = (struct jwt){.text = text, .text_bytes = text_bytes};
    if (text_bytes > TOKEN_MAX_BYTES || !decode_parts(jwt))
        return verdict_refuse(ret_verdict, VERDICT_MALFORMED,
                              "the token is neither a known API key nor a signed JWT");
    if (!check_header(jwt, ret_verdict))
        return false;
    if (!find_issuer(jwt, file, ret_verdict))
        return false;
    assert(jwt->issuer);
    if (!check_audience(jwt, ret_verdict) || !check_required(jwt, ret_verdict))
        return false;
    const char *subject = text_of(jwt->claims, "sub");
    if (!subject || !*subject)
        return verdict_refuse(ret_verdict, VERDICT_MALFORMED, "the token needs a string in `sub`");
    return check_times(jwt, now_s, ret_verdict);
}

void jwt_close(struct jwt *jwt) {
    json_decref(jwt->header);
    json_decref(jwt->claims);
}

/* ---- the caller ---- */

static int start_caller(struct mrn_gateway_caller *caller, const char *issuer,
                        const char *subject) {
    char id[MRN_CALLER_ID_MAX_BYTES + 1];
    uint8_t hash[crypto_hash_sha256_BYTES];
    int length = snprintf(id, sizeof id, "%s:%s", issuer, subject);
    if (*subject == '#' || length > MRN_CALLER_ID_MAX_BYTES) {
        size_t at = (size_t)snprintf(id, sizeof id, "%.*s:#", AUTH_ISSUER_NAME_MAX_BYTES, issuer);
        crypto_hash_sha256(hash, (const uint8_t *)subject, strlen(subject));
        sodium_bin2base64(id + at, sizeof id - at, hash, sizeof hash, BASE64);
    }
    return mrn_gateway_caller_init(caller, id);
}

/* A string holds roles that are separated by spaces, as the claim `scope` does. */
static bool grants(enum auth_roles_format format, const json_t *claim, const char *role) {
    if (format == AUTH_ROLES_FLAGS)
        return json_is_true(json_object_get(claim, role));
    if (format == AUTH_ROLES_KEYS) {
        const json_t *value = json_object_get(claim, role);
        return value && !json_is_null(value) && !json_is_false(value);
    }
    const char *at = json_string_value(claim);
    if (!at)
        return has_string(claim, role);
    for (; *(at += strspn(at, " ")); at += strcspn(at, " "))
        if (strcspn(at, " ") == strlen(role) && !strncmp(at, role, strlen(role)))
            return true;
    return false;
}

static bool add_claim(struct mrn_gateway_caller *caller, const char *name, const json_t *value) {
    char text[MRN_CALLER_MAX_BYTES];
    if (!value || json_is_null(value))
        return true;
    if (json_is_string(value))
        return !mrn_gateway_caller_add_claim(caller, name, json_string_value(value));
    size_t length = json_dumpb(value, text, sizeof text, JSON_COMPACT | JSON_ENCODE_ANY);
    if (!length || length >= sizeof text)
        return false;
    text[length] = '\0';
    return !mrn_gateway_caller_add_claim(caller, name, text);
}

static const char *roles_claim_of(const struct auth_section *issuer) {
    return issuer->roles_claim ? issuer->roles_claim : "roles";
}

/* Flags are claims of their own, unless roles-claim names the object that holds them. */
static const json_t *roles_of(const struct jwt *jwt) {
    if (jwt->issuer->roles_format == AUTH_ROLES_FLAGS && !jwt->issuer->roles_claim)
        return jwt->claims;
    return find_claim(jwt->claims, roles_claim_of(jwt->issuer));
}

/* A subject is unique only within its tenant, whose id has no colon. */
static int start_jwt_caller(const struct jwt *jwt, struct mrn_gateway_caller *caller) {
    char scoped[TOKEN_MAX_BYTES];
    const char *subject = text_of(jwt->claims, "sub");
    if (jwt->tenant)
        snprintf(scoped, sizeof scoped, "%s:%s", jwt->tenant, subject);
    return start_caller(caller, jwt->issuer->name, jwt->tenant ? scoped : subject);
}

static bool make_caller(const struct jwt *jwt, struct mrn_gateway_caller *caller) {
    const struct auth_section *issuer = jwt->issuer;
    const json_t *roles = roles_of(jwt);
    bool fits = !start_jwt_caller(jwt, caller);
    for (uint32_t i = 0; fits && i < issuer->roles.count; i++)
        fits = !grants(issuer->roles_format, roles, issuer->roles.items[i]) ||
               !mrn_gateway_caller_add_role(caller, issuer->roles.items[i]);
    for (uint32_t i = 0; fits && i < issuer->claims.count; i++)
        fits = add_claim(caller, issuer->claims.items[i],
                         find_claim(jwt->claims, issuer->claims.items[i]));
    return fits;
}

static bool is_signed(const struct jwt *jwt, const struct jwks_key *key) {
    if (jwt->signature_bytes != key->signature_bytes)
        return false;
    cjose_jws_t *jws = cjose_jws_import(jwt->text, jwt->text_bytes, NULL);
    bool good = jws && cjose_jws_verify(jws, key->key, NULL);
    cjose_jws_release(jws);
    return good;
}

bool jwt_verify(const struct jwt *jwt, const struct jwks *keys,
                struct mrn_gateway_caller *ret_caller, struct verdict *ret_verdict) {
    const char *issuer = jwt->issuer->name;
    bool known;
    const struct jwks_key *key = jwks_find(keys, jwt->key_id, jwt->algorithm, &known);
    if (!known)
        return verdict_refuse(ret_verdict, VERDICT_UNKNOWN_KEY,
                              "the issuer %s has no usable key with the `kid` \"%.64s\"", issuer,
                              jwt->key_id);
    if (!key && jwt->key_id)
        return verdict_refuse(ret_verdict, VERDICT_ALGORITHM,
                              "the key \"%.64s\" of the issuer %s is not for %s", jwt->key_id,
                              issuer, jwt->algorithm);
    if (!key)
        return verdict_refuse(
            ret_verdict, VERDICT_ALGORITHM,
            "the token needs a `kid`, unless the issuer %s has exactly one key for %s", issuer,
            jwt->algorithm);
    if (jwt->tenant && key->issuer &&
        !url_fits(text_of(jwt->claims, "iss"), key->issuer, "{tenantid}", jwt->tenant))
        return verdict_refuse(ret_verdict, VERDICT_ISSUER,
                              "the token's key is not for the tenant \"%s\"", jwt->tenant);
    if (!is_signed(jwt, key))
        return verdict_refuse(ret_verdict, VERDICT_SIGNATURE, "the token's signature is invalid");
    return make_caller(jwt, ret_caller) ||
           verdict_refuse(ret_verdict, VERDICT_TOO_LARGE,
                          "the caller's id, roles and claims exceed %d bytes; list fewer `roles` "
                          "or `claims` for the "
                          "issuer %s in the auth-file",
                          MRN_CALLER_MAX_BYTES, issuer);
}

/* ---- roles that are ignored ---- */

static void quote_if_unlisted(struct quoted *list, const struct auth_list *listed, const char *role,
                              size_t length) {
    for (uint32_t i = 0; i < listed->count; i++)
        if (!strncmp(listed->items[i], role, length) && !listed->items[i][length])
            return;
    quote(list, role, length);
}

bool jwt_explain_roles(const struct jwt *jwt, char ret_text[JWT_EXPLANATION_BYTES]) {
    const struct auth_list *listed = &jwt->issuer->roles;
    const char *name = roles_claim_of(jwt->issuer);
    const json_t *claim = roles_of(jwt);
    if (jwt->issuer->roles_format != AUTH_ROLES_LIST) {
        snprintf(ret_text, JWT_EXPLANATION_BYTES,
                 "the token's claim \"%.120s\" is %s, but `roles-format` needs an object", name,
                 claim ? "not an object" : "missing");
        return !json_is_object(claim);
    }
    const char *string = json_string_value(claim);
    bool readable = string || json_is_array(claim);
    struct quoted ignored = {0};
    for (const char *at = string; at && !ignored.full && *(at += strspn(at, " "));
         at += strcspn(at, " "))
        quote_if_unlisted(&ignored, listed, at, strcspn(at, " "));
    for (size_t i = 0; i < json_array_size(claim) && !ignored.full; i++) {
        const char *role = json_string_value(json_array_get(claim, i));
        if (role)
            quote_if_unlisted(&ignored, listed, role, strlen(role));
        else
            readable = false;
    }
    if (*ignored.text)
        snprintf(ret_text, JWT_EXPLANATION_BYTES, "the token's claim \"%.120s\" has %s, %s%s", name,
                 ignored.text,
                 listed->count ? "which the issuer's `roles` do not list"
                               : "but the issuer's section has no `roles`",
                 string && strchr(string, ',')
                     ? "; a string must separate roles with spaces, not commas"
                     : "");
    else if (!readable)
        snprintf(ret_text, JWT_EXPLANATION_BYTES,
                 "the token's claim \"%.120s\" is %s; if another claim has the roles, name it in "
                 "`roles-claim`",
                 name, claim ? "neither a string nor an array of strings" : "missing");
    return *ignored.text || !readable;
}

/* ---- app dev ---- */

bool token_read_dev(const char *text, size_t text_bytes, struct mrn_gateway_caller *ret_caller,
                    struct verdict *ret_verdict) {
    char *copy = strndup(text, text_bytes), *rest = copy;
    (void)strsep(&rest, ":");
    const char *name = strsep(&rest, ":");
    bool good = name && *name && !start_caller(ret_caller, "dev", name);
    for (char *item; good && (item = strsep(&rest, ":,"));) {
        char *value = strchr(item, '=');
        if (value) {
            *value++ = '\0';
            good = !mrn_gateway_caller_add_claim(ret_caller, item, value);
        } else if (*item)
            good = schema_role_is_valid(item) && !mrn_gateway_caller_add_role(ret_caller, item);
    }
    free(copy);
    return good || verdict_refuse(ret_verdict, VERDICT_MALFORMED,
                                  "a development token is dev:NAME[:ROLE,...][:CLAIM=VALUE,...], "
                                  "with at most %d bytes",
                                  MRN_CALLER_MAX_BYTES);
}
