#include "gateway/auth/file.h"

#include <ctype.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/config_lines.h"
#include "gateway/auth/address.h"
#include "proto/utf8.h"
#include "schema/access.h"

#define BLANKS " \t"
#define LIST_MAX 256
#define URL_MAX_BYTES 1024
#define RATE_MAX 10000000
#define LEFT_QUOTE "\xe2\x80\x9c" /* as word processors write it */
#define SEPARATE_THEM "separate them with commas, or put quotes around the whole value if it is one"

struct reading {
    struct ini ini;
    struct auth_file *file;
    struct auth_section *section, **end;
};

#define refuse(r, ...) ini_refuse(&(r)->ini, __VA_ARGS__)

static const struct {
    const char *name, *keys;
} kinds[] = {
    [AUTH_ISSUER] =
        {"issuer",
         "url, audience, audience-claim, require, tenants, tenant-claim, roles, roles-claim, "
         "roles-format, claims, scheme, cookie, jwks-file, jwks-url, ca-file, proxy, rate"},
    [AUTH_KEY] = {"key", "sha256, roles, claims, rate"},
    [AUTH_WEBHOOK] = {"webhook", "scheme, secret, signature, time-header, signed, rate"},
};

/* ---- values ---- */

static bool take_text(struct reading *r, const char *value, char **to) {
    *to = strdup(value);
    return *to || refuse(r, "no memory");
}

static bool take_list(struct reading *r, const char *value, struct auth_list *list) {
    list->items = calloc(LIST_MAX, sizeof *list->items);
    if (!list->items)
        return refuse(r, "no memory");
    for (; *(value += strspn(value, "," BLANKS)); value += strcspn(value, ",")) {
        if (list->count == LIST_MAX)
            return refuse(r, "the list has more than %d entries", LIST_MAX);
        char *item = strndup(value, strcspn(value, ","));
        if (!item)
            return refuse(r, "no memory");
        list->items[list->count++] = item;
        config_lines_trim(item);
        for (uint32_t i = 0; i + 1 < list->count; i++)
            if (!strcmp(list->items[i], item))
                return refuse(r, "\"%.60s\" is listed twice", item);
    }
    return true;
}

static bool take_roles(struct reading *r, const char *value) {
    struct auth_list *roles = &r->section->roles;
    if (!take_list(r, value, roles))
        return false;
    for (uint32_t i = 0; i < roles->count; i++)
        if (!schema_role_is_valid(roles->items[i]))
            return refuse(r,
                          "\"%.70s\" is not a role: separate roles with commas, and use up to %d "
                          "letters, digits and "
                          "characters of _-.:/, but not anyone, authenticated or webhook:NAME",
                          roles->items[i], SCHEMA_ROLE_MAX_BYTES);
    return true;
}

/* Refuses a list in another syntax, whose entries would pass for names that no token has. Quotes around the value allow `separators`. */
static bool check_names(struct reading *r, const struct auth_list *list, const char *separators) {
    for (uint32_t i = 0; i < list->count; i++) {
        const char *name = list->items[i];
        if (strchr("[{'", *name) || strchr(name, '"') || strstr(name, "' '") ||
            strstr(name, LEFT_QUOTE))
            return refuse(
                r, "%.60s: write a list as a, b, without brackets or quotes around its entries",
                name);
        if (!r->ini.quoted && strpbrk(name, separators))
            return refuse(r, "\"%.60s\" looks like several entries: " SEPARATE_THEM, name);
    }
    return true;
}

static bool take_audience(struct reading *r, const char *value) {
    return take_list(r, value, &r->section->audiences) &&
           check_names(r, &r->section->audiences, BLANKS ";");
}

/* Splits each NAME=VALUE in place. */
static bool split_claims(struct reading *r, struct auth_section *key) {
    key->claim_values = calloc(key->claims.count + 1, sizeof *key->claim_values);
    if (!key->claim_values)
        return refuse(r, "no memory");
    for (uint32_t i = 0; i < key->claims.count; i++) {
        char *name = key->claims.items[i], *equals = strchr(name, '=');
        if (!equals || equals == name)
            return refuse(
                r, "\"%.60s\" is not NAME=VALUE; a key's claims look like org_id=7, plan=pro",
                name);
        *equals = '\0';
        config_lines_trim(name);
        key->claim_values[i] = config_lines_trim(equals + 1);
        const char *gap = strpbrk(key->claim_values[i], BLANKS ";");
        if (!r->ini.quoted && gap && strchr(gap, '='))
            return refuse(r, "the claim %.60s looks like several claims: " SEPARATE_THEM, name);
        for (uint32_t k = 0; k < i; k++)
            if (!strcmp(key->claims.items[k], name))
                return refuse(r, "\"%.60s\" is listed twice", name);
    }
    return true;
}

static bool take_claims(struct reading *r, const char *value) {
    return take_list(r, value, &r->section->claims) &&
           (r->section->kind != AUTH_KEY || split_claims(r, r->section)) &&
           check_names(r, &r->section->claims, BLANKS ";|");
}

static bool take_claim_name(struct reading *r, const char *key, const char *value, char **to) {
    if (!*value || (!r->ini.quoted && strpbrk(value, BLANKS ",;")))
        return refuse(r,
                      "%s = %.60s: expected the name of one claim; if this is one, put "
                      "quotes around it",
                      key, value);
    return take_text(r, value, to);
}

static bool take_roles_claim(struct reading *r, const char *value) {
    return take_claim_name(r, "roles-claim", value, &r->section->roles_claim);
}

static bool take_audience_claim(struct reading *r, const char *value) {
    return take_claim_name(r, "audience-claim", value, &r->section->audience_claim);
}

static bool take_tenant_claim(struct reading *r, const char *value) {
    return take_claim_name(r, "tenant-claim", value, &r->section->tenant_claim);
}

static bool take_roles_format(struct reading *r, const char *value) {
    r->section->roles_format = !strcmp(value, "keys")    ? AUTH_ROLES_KEYS
                               : !strcmp(value, "flags") ? AUTH_ROLES_FLAGS
                                                         : AUTH_ROLES_LIST;
    return r->section->roles_format || !strcmp(value, "list") ||
           refuse(r, "roles-format = %.40s: expected list, keys or flags", value);
}

/* A misspelled CLAIM!=VALUE would admit every token, so the syntax is strict. */
static bool take_require(struct reading *r, const char *value) {
    struct auth_list *required = &r->section->required;
    if (!take_list(r, value, required))
        return false;
    for (uint32_t i = 0; i < required->count; i++) {
        const char *item = required->items[i], *sign = item + strcspn(item, "!=" BLANKS);
        const char *equals = sign + (*sign == '!');
        if (sign == item || *equals != '=' || strchr("='" BLANKS, equals[1]))
            return refuse(
                r, "\"%.60s\" is not CLAIM=VALUE or CLAIM!=VALUE, without blanks or quotes", item);
    }
    return check_names(r, required, BLANKS ";");
}

static bool take_tenants(struct reading *r, const char *value) {
    return take_list(r, value, &r->section->tenants);
}

static bool take_issuer_scheme(struct reading *r, const char *value) {
    if (!auth_is_name(value, AUTH_NAME_MAX_BYTES))
        return refuse(r, "scheme = %.40s: expected one word, such as Token", value);
    return take_text(r, value, &r->section->scheme);
}

static bool take_cookie(struct reading *r, const char *value) {
    if (!auth_is_name(value, SIZE_MAX))
        return refuse(r, "cookie = %.60s: expected one name of " AUTH_NAME_RULE, value);
    r->file->has_cookies = true;
    return take_text(r, value, &r->section->cookie);
}

static bool take_jwks_url(struct reading *r, const char *value) {
    if (strlen(value) > URL_MAX_BYTES || strpbrk(value, BLANKS) ||
        (!address_url_is_https(value) && !address_url_is_loopback(value)))
        return refuse(r,
                      "jwks-url must be an https:// URL of at most %d bytes; http:// is allowed "
                      "only for a loopback address",
                      URL_MAX_BYTES);
    return take_text(r, value, &r->section->jwks_url);
}

static bool take_url(struct reading *r, const char *value) {
    const struct auth_section *other = auth_file_find_issuer(r->file, value);
    if (other)
        return refuse(r, "the issuer %s in line %u has the same url", other->name, other->line);
    if (strlen(value) > URL_MAX_BYTES || strpbrk(value, BLANKS))
        return refuse(r, "a url has no blanks, and at most %d bytes", URL_MAX_BYTES);
    return take_text(r, value, &r->section->url);
}

static bool take_ca_file(struct reading *r, const char *value) {
    char path[INI_PATH_BYTES];
    return ini_path(&r->ini, value, path) && take_text(r, path, &r->section->ca_file);
}

static bool take_proxy(struct reading *r, const char *value) {
    return ini_proxy(&r->ini, value, &r->section->proxy);
}

static bool take_jwks_file(struct reading *r, const char *value) {
    char *text = ini_read_file(&r->ini, value, JWKS_MAX_BYTES);
    if (!text)
        return false;
    const struct jwks *set = r->section->jwks = jwks_parse(text, strlen(text));
    free(text);
    if (!set)
        return refuse(r, "%.200s is not a JSON Web Key Set: expected {\"keys\": [...]}", value);
    if (!set->count && set->skipped)
        return refuse(r,
                      "%.120s has no usable key: a key must be for signatures, and be RSA with %d "
                      "to %d bits, "
                      "or EC with P-256, P-384 or P-521",
                      value, JWKS_RSA_MIN_BITS, JWKS_RSA_MAX_BITS);
    return true;
}

static bool take_rate(struct reading *r, const char *value) {
    char *unit;
    unsigned long count = strtoul(value, &unit, 10);
    uint32_t period_s = !strcmp(unit, "/s")   ? 1
                        : !strcmp(unit, "/m") ? 60
                        : !strcmp(unit, "/h") ? 3600
                                              : 0;
    if (!period_s || !count || count > RATE_MAX)
        return refuse(
            r,
            "rate = %.40s: expected 1 to %d requests per second, minute or hour, such as 50/s, "
            "600/m or 1000/h",
            value, RATE_MAX);
    r->section->rate = (struct rate){(uint32_t)count, period_s};
    return true;
}

static const struct auth_section *find_hash(const struct auth_file *file, const uint8_t hash[32]) {
    const struct auth_section *found = NULL;
    for (const struct auth_section *section = file->sections; section; section = section->next)
        for (uint32_t i = 0; i < section->hash_count; i++)
            if (!crypto_verify_32(section->hashes[i], hash))
                found = section;
    return found;
}

static bool take_sha256(struct reading *r, const char *value) {
    struct auth_section *key = r->section;
    uint8_t hash[32];
    size_t length = 0;
    if (sodium_hex2bin(hash, sizeof hash, value, strlen(value), NULL, &length, NULL) ||
        length != sizeof hash)
        return refuse(r,
                      "sha256 is the hash of the key, as 64 hexadecimal digits; `maroonctl key new "
                      "%s` prints one",
                      key->name);
    const struct auth_section *other = find_hash(r->file, hash);
    if (other)
        return refuse(r, "the key %s in line %u has the same sha256", other->name, other->line);
    if (key->hash_count == sizeof key->hashes / sizeof *key->hashes)
        return refuse(r, "a key has at most two sha256 lines: the old one and the new one");
    memcpy(key->hashes[key->hash_count++], hash, sizeof hash);
    return true;
}

static bool take_scheme(struct reading *r, const char *value) {
    r->section->webhook.scheme = !strcmp(value, "stripe")     ? WEBHOOK_STRIPE
                                 : !strcmp(value, "github")   ? WEBHOOK_GITHUB
                                 : !strcmp(value, "standard") ? WEBHOOK_STANDARD
                                 : !strcmp(value, "hmac")     ? WEBHOOK_HMAC
                                                              : WEBHOOK_NONE;
    return r->section->webhook.scheme || refuse(r, "scheme is stripe, github, standard or hmac");
}

/* `error` is NULL if there is none. */
static bool passes(struct reading *r, const char *error) {
    return !error || refuse(r, "%s", error);
}

static bool take_signature(struct reading *r, const char *value) {
    return passes(r, webhook_take_signature(&r->section->webhook, value));
}

static bool take_time_header(struct reading *r, const char *value) {
    return passes(r, webhook_take_time(&r->section->webhook, value));
}

static bool take_signed(struct reading *r, const char *value) {
    return passes(r, webhook_take_signed(&r->section->webhook, value));
}

static bool take_secret(struct reading *r, const char *value) {
    struct webhook *webhook = &r->section->webhook;
    size_t length = strlen(value);
    if (webhook->secret_count == WEBHOOK_SECRETS_MAX)
        return refuse(r, "a webhook has at most two secrets: the old one and the new one");
    if (length < SECRETS_LEAST_BYTES || length > WEBHOOK_SECRET_MAX_BYTES)
        return refuse(r, "a secret has %d to %d bytes", SECRETS_LEAST_BYTES,
                      WEBHOOK_SECRET_MAX_BYTES);
    struct webhook_secret *secret = &webhook->secrets[webhook->secret_count++];
    memcpy(secret->bytes, value, length);
    secret->length_bytes = length;
    return true;
}

/* ---- lines ---- */

#define ISSUER (1u << AUTH_ISSUER)
#define KEY (1u << AUTH_KEY)
#define WEBHOOK (1u << AUTH_WEBHOOK)

static const struct key {
    const char *name;
    bool (*take)(struct reading *r, const char *value);
    unsigned kinds;
    bool repeats;
} keys[] = {
    {"url", take_url, ISSUER, false},
    {"audience", take_audience, ISSUER, false},
    {"audience-claim", take_audience_claim, ISSUER, false},
    {"require", take_require, ISSUER, false},
    {"tenants", take_tenants, ISSUER, false},
    {"tenant-claim", take_tenant_claim, ISSUER, false},
    {"scheme", take_issuer_scheme, ISSUER, false},
    {"cookie", take_cookie, ISSUER, false},
    {"jwks-url", take_jwks_url, ISSUER, false},
    {"roles-format", take_roles_format, ISSUER, false},
    {"roles", take_roles, ISSUER | KEY, false},
    {"roles-claim", take_roles_claim, ISSUER, false},
    {"claims", take_claims, ISSUER | KEY, false},
    {"jwks-file", take_jwks_file, ISSUER, false},
    {"ca-file", take_ca_file, ISSUER, false},
    {"rate", take_rate, ISSUER | KEY | WEBHOOK, false},
    {"sha256", take_sha256, KEY, true},
    {"scheme", take_scheme, WEBHOOK, false},
    {"secret", take_secret, WEBHOOK, true},
    {"signature", take_signature, WEBHOOK, false},
    {"time-header", take_time_header, WEBHOOK, false},
    {"signed", take_signed, WEBHOOK, false},
    {"proxy", take_proxy, ISSUER, false},
};

/* Whether the whole value is $NAME, which a shell would expand. */
static bool is_shell_variable(const char *value) {
    static const char letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_0123456789";
    return value[0] == '$' && value[1] && !isdigit((unsigned char)value[1]) &&
           !value[1 + strspn(value + 1, letters)];
}

static bool take_value(struct reading *r, const struct key *key, const char *value) {
    if (is_shell_variable(value)) /* It may be a secret after all, so the error does not show it. */
        return refuse(r,
                      "the value of %s has the form $NAME, which is not expanded; write "
                      "${env:NAME} or ${file:PATH}",
                      key->name);
    char *expanded = ini_expand(&r->ini, value, INI_PLAIN);
    if (!expanded)
        return false;
    size_t length = strlen(expanded);
    bool good = utf8_is_valid(expanded, length)
                    ? key->take(r, expanded)
                    : refuse(r, "the value of %s is not UTF-8", key->name);
    explicit_bzero(expanded, length);
    free(expanded);
    return good;
}

static bool take_key(void *user, const char *name, const char *value) {
    struct reading *r = user;
    struct auth_section *section = r->section;
    if (!section)
        return refuse(r, "expected a section first: [issuer NAME], [key NAME] or [webhook NAME]");
    for (unsigned i = 0; i < sizeof keys / sizeof *keys; i++) {
        if (strcmp(keys[i].name, name) != 0 || !(keys[i].kinds >> section->kind & 1))
            continue;
        if (!keys[i].repeats && section->keys_seen >> i & 1)
            return refuse(r, "%s is set twice in this section", name);
        section->keys_seen |= 1u << i;
        return take_value(r, &keys[i], value);
    }
    return refuse(r, "unknown key \"%s\"; the keys of [%s NAME] are %s", ini_shown_key(name, value),
                  kinds[section->kind].name, kinds[section->kind].keys);
}

static bool check_name(struct reading *r, enum auth_kind kind, const char *name) {
    size_t max_bytes = kind == AUTH_ISSUER ? AUTH_ISSUER_NAME_MAX_BYTES : AUTH_NAME_MAX_BYTES;
    const struct auth_section *other = auth_file_find(r->file, kind, name);
    if (!auth_is_name(name, max_bytes))
        return refuse(r, "[%s %.60s]: the name must have 1 to %zu " AUTH_NAME_RULE,
                      kinds[kind].name, name, max_bytes);
    if (other)
        return refuse(r, "[%s %s] is in line %u already", kinds[kind].name, name, other->line);
    if (kind != AUTH_ISSUER)
        return true;
    if (!strcmp(name, "key") || !strcmp(name, "webhook") || !strcmp(name, "dev"))
        return refuse(r, "an issuer cannot be named key, webhook or dev, because other callers' "
                         "ids start with these");
    return r->file->issuer_count < AUTH_ISSUERS_MAX ||
           refuse(r, "more than %d issuers", AUTH_ISSUERS_MAX);
}

static bool take_section(void *user, char *title) {
    struct reading *r = user;
    struct auth_file *file = r->file;
    title = config_lines_trim(title);
    size_t length = strcspn(title, BLANKS);
    const char *name = title + length + strspn(title + length, BLANKS);
    title[length] = '\0';
    enum auth_kind kind = !strcmp(title, "issuer") ? AUTH_ISSUER
                          : !strcmp(title, "key")  ? AUTH_KEY
                                                   : AUTH_WEBHOOK;
    if (strcmp(title, kinds[kind].name) != 0)
        return refuse(r, "a section is [issuer NAME], [key NAME] or [webhook NAME]");
    if (!check_name(r, kind, name))
        return false;
    struct auth_section *section = calloc(1, sizeof *section);
    if (!section)
        return refuse(r, "no memory");
    section->kind = kind;
    section->line = r->ini.line;
    snprintf(section->name, sizeof section->name, "%s", name);
    r->section = *r->end = section;
    r->end = &section->next;
    file->key_count += kind == AUTH_KEY;
    file->webhook_count += kind == AUTH_WEBHOOK;
    if (kind == AUTH_ISSUER) {
        section->index = file->issuer_count++;
        file->issuers[section->index] = section;
    }
    return true;
}

/* ---- whole sections ---- */

static bool check_issuer(struct reading *r, const struct auth_section *issuer) {
    if (!issuer->url || !*issuer->url)
        return refuse(r, "the issuer %s has no url; set it to the `iss` of its tokens",
                      issuer->name);
    if (!issuer->audiences.count)
        return refuse(r, "the issuer %s has no audience; set it to the `aud` of its tokens",
                      issuer->name);
    if (issuer->roles_claim && !issuer->roles.count)
        return refuse(r,
                      "the issuer %s has a roles-claim, but no roles; list those that it may grant",
                      issuer->name);
    for (uint32_t i = 0; i < issuer->tenants.count; i++) {
        const char *tenant = issuer->tenants.items[i];
        if (strcmp(tenant, "*") != 0 && !auth_is_name(tenant, AUTH_NAME_MAX_BYTES))
            return refuse(
                r, "\"%.60s\" is not a tenant's id: use " AUTH_NAME_RULE ", or * for all tenants",
                tenant);
    }
    if (!strstr(issuer->url, AUTH_TENANT) != !issuer->tenants.count)
        return refuse(
            r, "the issuer %s needs both `tenants` and " AUTH_TENANT " in its url, or neither",
            issuer->name);
    if (issuer->tenants.count && issuer->tenant_claim)
        return refuse(r, "the issuer %s has both `tenants` and a tenant-claim; remove one",
                      issuer->name);
    if (issuer->jwks && issuer->jwks_url)
        return refuse(r, "the issuer %s has both a jwks-file and a jwks-url; remove one",
                      issuer->name);
    if (issuer->jwks || issuer->jwks_url)
        return true;
    if (issuer->tenants.count)
        return refuse(r, "the issuer %s has tenants, so it needs a jwks-url or a jwks-file",
                      issuer->name);
    if ((!address_url_is_https(issuer->url) && !address_url_is_loopback(issuer->url)) ||
        strpbrk(issuer->url, "?#"))
        return refuse(r,
                      "the url of the issuer %s must be https://HOST[:PORT][/PATH]; http:// is "
                      "allowed only for a "
                      "loopback address, or with a jwks-file",
                      issuer->name);
    return true;
}

static bool check_section(struct reading *r, struct auth_section *section) {
    struct mrn_gateway_caller caller;
    r->ini.line = section->line;
    if (section->kind == AUTH_ISSUER)
        return check_issuer(r, section);
    if (section->kind == AUTH_KEY) {
        if (!section->hash_count)
            return refuse(r, "the key %s has no sha256", section->name);
        return auth_file_key_caller(section, &caller) ||
               refuse(r, "the id, roles and claims of the key %s exceed %d bytes", section->name,
                      MRN_CALLER_MAX_BYTES);
    }
    if (!section->webhook.scheme || !section->webhook.secret_count)
        return refuse(r, "the webhook %s needs a scheme and a secret", section->name);
    if (!passes(r, webhook_check_format(&section->webhook)))
        return false;
    return webhook_decode_secrets(&section->webhook) ||
           refuse(
               r,
               "a secret of the webhook %s is not whsec_ followed by at least %d bytes in base64",
               section->name, WEBHOOK_SECRET_MIN_BYTES);
}

/* ---- the interface ---- */

static struct auth_file *open_text(const char *path, const char *text,
                                   char ret_error[INI_TEXT_BYTES]) {
    struct auth_file *file = calloc(1, sizeof *file);
    if (!file) {
        snprintf(ret_error, INI_TEXT_BYTES, "%.200s: no memory", path);
        return NULL;
    }
    struct reading r = {.ini = {.files = &file->files, .error = ret_error, .text = text},
                        .file = auth_file_hold(file),
                        .end = &file->sections};
    bool good = ini_read(&r.ini, path, take_section, take_key, &r);
    for (struct auth_section *section = file->sections; good && section; section = section->next)
        good = check_section(&r, section);
    if (good)
        return file;
    auth_file_release(file);
    return NULL;
}

struct auth_file *auth_file_open(const char *path, char ret_error[INI_TEXT_BYTES]) {
    return open_text(path, NULL, ret_error);
}

struct auth_file *auth_file_reopen(const struct auth_file *file, const char *path) {
    char error[INI_TEXT_BYTES];
    return open_text(path, file->files.text, error);
}

struct auth_file *auth_file_hold(struct auth_file *file) {
    atomic_fetch_add(&file->holders, 1);
    return file;
}

static void list_free(struct auth_list *list) {
    for (uint32_t i = 0; i < list->count; i++)
        free(list->items[i]);
    free(list->items);
}

void auth_file_release(struct auth_file *file) {
    if (!file || atomic_fetch_sub(&file->holders, 1) > 1)
        return;
    for (struct auth_section *section = file->sections, *next; section; section = next) {
        next = section->next;
        list_free(&section->roles);
        list_free(&section->audiences);
        list_free(&section->claims);
        list_free(&section->tenants);
        list_free(&section->required);
        free(section->scheme);
        free(section->cookie);
        free(section->audience_claim);
        free(section->tenant_claim);
        free(section->jwks_url);
        free(section->claim_values);
        free(section->url);
        free(section->roles_claim);
        free(section->ca_file);
        free(section->proxy);
        jwks_release(section->jwks);
        explicit_bzero(&section->webhook, sizeof section->webhook);
        free(section);
    }
    ini_files_free(&file->files);
    free(file);
}

const struct auth_section *auth_file_find(const struct auth_file *file, enum auth_kind kind,
                                          const char *name) {
    const struct auth_section *section = file->sections;
    while (section && (section->kind != kind || strcmp(section->name, name) != 0))
        section = section->next;
    return section;
}

const struct auth_section *auth_file_find_issuer(const struct auth_file *file, const char *url) {
    for (uint32_t i = 0; i < file->issuer_count; i++)
        if (file->issuers[i]->url && !strcmp(file->issuers[i]->url, url))
            return file->issuers[i];
    return NULL;
}

bool auth_file_has_scheme(const struct auth_file *file, const char *name, size_t name_bytes) {
    for (uint32_t i = 0; i < file->issuer_count; i++) {
        const char *scheme = file->issuers[i]->scheme;
        if (scheme && !strncasecmp(scheme, name, name_bytes) && !scheme[name_bytes])
            return true;
    }
    return false;
}

bool auth_file_has_cookie(const struct auth_file *file, const char *name) {
    for (uint32_t i = 0; i < file->issuer_count; i++) {
        const char *cookie = file->issuers[i]->cookie;
        if (cookie && !strcmp(cookie, name))
            return true;
    }
    return false;
}

const struct auth_section *auth_file_find_key(const struct auth_file *file, const char *token,
                                              size_t token_bytes) {
    uint8_t hash[crypto_hash_sha256_BYTES];
    if (!file->key_count)
        return NULL;
    crypto_hash_sha256(hash, (const uint8_t *)token, token_bytes);
    return find_hash(file, hash);
}

bool auth_file_key_caller(const struct auth_section *key, struct mrn_gateway_caller *ret_caller) {
    char id[MRN_CALLER_ID_MAX_BYTES + 1];
    snprintf(id, sizeof id, "key:%s", key->name);
    int error = mrn_gateway_caller_init(ret_caller, id);
    for (uint32_t i = 0; !error && i < key->roles.count; i++)
        error = mrn_gateway_caller_add_role(ret_caller, key->roles.items[i]);
    for (uint32_t i = 0; !error && i < key->claims.count; i++)
        error =
            mrn_gateway_caller_add_claim(ret_caller, key->claims.items[i], key->claim_values[i]);
    return !error;
}
