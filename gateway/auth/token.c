#include "gateway/auth/token.h"

#include <assert.h>
#include <cjose/jws.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/text.h"
#include "schema/access.h"
#include "transcode/json_write.h"

#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING
#define TIME_MAX_S 1e15
#define QUOTED_VALUE_BYTES 100
#define REPLACEMENT_CHARACTER "\xef\xbf\xbd"

/* ---- JSON values, which are NULL if absent ---- */

static bool is_kind(const struct token *value, enum token_kind kind) {
    return value && value->kind == kind;
}

/* Returns NULL unless the value is a string without U+0000. */
static const char *string_of(const struct token *value) {
    return value ? token_c_string(value) : NULL;
}

/* Returns the element after `item`, or the first if that is NULL. Returns NULL at the end, or if this is no array. */
static const struct token *next_item(const struct token *array, const struct token *item) {
    if (!is_kind(array, TOKEN_ARRAY))
        return NULL;
    item = item ? item + item->span : array + 1;
    return item < array + array->span ? item : NULL;
}

static const struct token *member_sized(const struct token *object, const char *name,
                                        size_t name_bytes) {
    if (!is_kind(object, TOKEN_OBJECT))
        return NULL;
    for (const struct token *key = object + 1; key < object + object->span; key += 1 + key[1].span)
        if (key->length_bytes == name_bytes && !memcmp(key->text, name, name_bytes))
            return key + 1;
    return NULL;
}

static const struct token *member(const struct token *object, const char *name) {
    return member_sized(object, name, strlen(name));
}

static const char *text_of(const struct token *object, const char *name) {
    return string_of(member(object, name));
}

/* Follows a path such as realm_access.roles. A name may itself contain periods, as a URL does. */
static const struct token *find_claim(const struct token *object, const char *path) {
    for (;;) {
        const struct token *value = member(object, path), *inner = NULL;
        if (value)
            return value;
        const char *period = path;
        while (!is_kind(inner, TOKEN_OBJECT) && (period = strchr(period, '.')))
            inner = member_sized(object, path, (size_t)(period++ - path));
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

static const struct token *decode_object(struct json_tokens *ret_json, const char *start,
                                         const char *end, bool *ret_has_surrogates) {
    char text[TOKEN_MAX_BYTES + 1];
    size_t length = 0;
    if (sodium_base642bin((uint8_t *)text, TOKEN_MAX_BYTES, start, (size_t)(end - start), NULL,
                          &length, NULL, BASE64))
        return NULL;
    text[length] = '\0';
    if (ret_has_surrogates)
        *ret_has_surrogates = strcasestr(text, "\\ud") != NULL;
    bool good =
        json_tokens_parse(ret_json, text, length, JSON_TOKENS_DEPTH_MAX) && !ret_json->duplicate;
    return good && is_kind(ret_json->tokens, TOKEN_OBJECT) ? ret_json->tokens : NULL;
}

static bool decode_parts(struct jwt *jwt) {
    uint8_t signature[JWKS_RSA_MAX_BITS / 8];
    const char *end = jwt->text + jwt->text_bytes, *first = memchr(jwt->text, '.', jwt->text_bytes);
    const char *second = first ? memchr(first + 1, '.', (size_t)(end - first - 1)) : NULL;
    if (!second ||
        sodium_base642bin(signature, sizeof signature, second + 1, (size_t)(end - second - 1), NULL,
                          &jwt->signature_bytes, NULL, BASE64))
        return false;
    jwt->header = decode_object(&jwt->header_json, jwt->text, first, NULL);
    jwt->claims = jwt->header
                      ? decode_object(&jwt->claims_json, first + 1, second, &jwt->has_surrogates)
                      : NULL;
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
    if (member(jwt->header, "crit"))
        return verdict_refuse(verdict, VERDICT_MALFORMED,
                              "the token's header has `crit`; no extension is supported");
    if (!jwt->key_id && member(jwt->header, "kid"))
        return verdict_refuse(verdict, VERDICT_MALFORMED, "the token's `kid` is not a string");
    return true;
}

static bool is_string(const struct token *value, const char *wanted) {
    const char *text = string_of(value);
    return text && !strcmp(text, wanted);
}

/* Whether a string, or an array of strings, has this value. */
static bool has_string(const struct token *value, const char *wanted) {
    for (const struct token *item = NULL; (item = next_item(value, item));)
        if (is_string(item, wanted))
            return true;
    return is_string(value, wanted);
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
    return !member(jwt->claims, "aud") && member(jwt->claims, "client_id") ? "client_id" : "aud";
}

static bool check_audience(const struct jwt *jwt, struct verdict *verdict) {
    const struct auth_list *accepted = &jwt->issuer->audiences;
    const char *name = audience_claim_of(jwt);
    const struct token *claim = find_claim(jwt->claims, name);
    for (uint32_t i = 0; i < accepted->count; i++)
        if (has_string(claim, accepted->items[i]))
            return true;
    struct quoted found = {0};
    if (is_kind(claim, TOKEN_STRING))
        quote(&found, claim->text, claim->length_bytes);
    for (const struct token *item = NULL; (item = next_item(claim, item));)
        if (item->kind == TOKEN_STRING)
            quote(&found, item->text, item->length_bytes);
    return verdict_refuse(verdict, VERDICT_AUDIENCE,
                          "the token's `%.40s` must include \"%.120s\", but it has %s", name,
                          accepted->items[0], *found.text ? found.text : "no audience");
}

/* Whether a claim is this string, an array with this string, or a number or boolean that is written so. */
static bool has_value(const struct token *claim, const char *wanted) {
    if (is_kind(claim, TOKEN_TRUE) || is_kind(claim, TOKEN_FALSE))
        return !strcmp(wanted, claim->kind == TOKEN_TRUE ? "true" : "false");
    return is_kind(claim, TOKEN_NUMBER) ? !strcmp(claim->text, wanted) : has_string(claim, wanted);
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

/* A caller cannot hold U+0000. Half a surrogate pair is read as U+FFFD, which would give two subjects one id. */
static bool check_caller(const struct jwt *jwt, struct verdict *verdict) {
    const char *subject = text_of(jwt->claims, "sub");
    if (!subject || !*subject || (jwt->has_surrogates && strstr(subject, REPLACEMENT_CHARACTER)))
        return verdict_refuse(
            verdict, VERDICT_MALFORMED,
            "the token needs a string in `sub`, without U+0000 or a lone surrogate");
    const struct auth_list *listed = &jwt->issuer->claims;
    for (uint32_t i = 0; i < listed->count; i++) {
        const struct token *claim = find_claim(jwt->claims, listed->items[i]);
        if (is_kind(claim, TOKEN_STRING) && claim->has_nul)
            return verdict_refuse(verdict, VERDICT_MALFORMED,
                                  "the token's claim \"%.120s\" contains U+0000", listed->items[i]);
    }
    return true;
}

/* A user outside any organization has the empty tenant. */
static bool read_tenant(struct jwt *jwt, struct verdict *verdict) {
    const char *name = jwt->issuer->tenant_claim;
    if (!name)
        return true;

    const struct token *claim = find_claim(jwt->claims, name);
    if (!claim || claim->kind == TOKEN_NULL)
        jwt->tenant = "";
    else
        jwt->tenant = claim->kind == TOKEN_NUMBER ? claim->text : string_of(claim);
    return (jwt->tenant && !strchr(jwt->tenant, ':')) ||
           verdict_refuse(
               verdict, VERDICT_MALFORMED,
               "the token's tenant, \"%.120s\", must be a number, or a string without a colon",
               name);
}

static bool check_times(struct jwt *jwt, uint64_t now_s, struct verdict *verdict) {
    const struct token *expires = member(jwt->claims, "exp"), *starts = member(jwt->claims, "nbf");
    if (!is_kind(expires, TOKEN_NUMBER) || (starts && !is_kind(starts, TOKEN_NUMBER)))
        return verdict_refuse(verdict, VERDICT_MALFORMED,
                              "the token needs a number in `exp`, and in `nbf` if it has one");
    double end_s = strtod(expires->text, NULL) + JWT_SKEW_S;
    jwt->expires_s = end_s < 0 ? 0 : (uint64_t)(end_s < TIME_MAX_S ? end_s : TIME_MAX_S);
    if (now_s >= jwt->expires_s)
        return verdict_refuse(verdict, VERDICT_EXPIRED, "the token has expired; get a new one");
    if (starts && strtod(starts->text, NULL) > (double)(now_s + JWT_SKEW_S))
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
    return check_caller(jwt, ret_verdict) && read_tenant(jwt, ret_verdict) &&
           check_times(jwt, now_s, ret_verdict);
}

void jwt_close(struct jwt *jwt) {
    json_tokens_free(&jwt->header_json);
    json_tokens_free(&jwt->claims_json);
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
static bool grants(enum auth_roles_format format, const struct token *claim, const char *role) {
    if (format == AUTH_ROLES_FLAGS)
        return is_kind(member(claim, role), TOKEN_TRUE);
    if (format == AUTH_ROLES_KEYS) {
        const struct token *value = member(claim, role);
        return value && value->kind != TOKEN_NULL && value->kind != TOKEN_FALSE;
    }
    const char *at = string_of(claim);
    if (!at)
        return has_string(claim, role);
    for (; *(at += strspn(at, " ")); at += strcspn(at, " "))
        if (strcspn(at, " ") == strlen(role) && !strncmp(at, role, strlen(role)))
            return true;
    return false;
}

static bool add_claim(struct mrn_gateway_caller *caller, const char *name,
                      const struct token *value) {
    if (!value || value->kind == TOKEN_NULL)
        return true;
    if (value->kind == TOKEN_STRING)
        return !mrn_gateway_caller_add_claim(caller, name, value->text);
    struct buffer json = {0};
    json_write_tokens(&json, value);
    char *text = json_write_end(&json);
    bool added = text && !mrn_gateway_caller_add_claim(caller, name, text);
    free(text);
    return added;
}

static const char *roles_claim_of(const struct auth_section *issuer) {
    return issuer->roles_claim ? issuer->roles_claim : "roles";
}

/* Flags are claims of their own, unless roles-claim names the object that holds them. */
static const struct token *roles_of(const struct jwt *jwt) {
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
    const struct token *roles = roles_of(jwt);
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
    if (jwt->issuer->tenants.count && key->issuer &&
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
    const struct token *claim = roles_of(jwt);
    if (jwt->issuer->roles_format != AUTH_ROLES_LIST) {
        snprintf(ret_text, JWT_EXPLANATION_BYTES,
                 "the token's claim \"%.120s\" is %s, but `roles-format` needs an object", name,
                 claim ? "not an object" : "missing");
        return !is_kind(claim, TOKEN_OBJECT);
    }
    const char *string = string_of(claim);
    bool readable = string || is_kind(claim, TOKEN_ARRAY);
    struct quoted ignored = {0};
    for (const char *at = string; at && !ignored.full && *(at += strspn(at, " "));
         at += strcspn(at, " "))
        quote_if_unlisted(&ignored, listed, at, strcspn(at, " "));
    for (const struct token *item = NULL; !ignored.full && (item = next_item(claim, item));) {
        const char *role = string_of(item);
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
