#include "gateway/outside/services.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <maroon/code.h>

#define BLANKS " \t"
#define TOKEN_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_."
#define KEY_HEADER "Idempotency-Key"
#define POLICY_KEYS "timeout-ms, attempts, pause-ms, pause-max-ms, retry-for-s, on-unusable, status"

struct reading {
    struct services *services;
    struct ini ini;
    struct services_entry *service;
    struct services_method *method; /* of a section that names one */
};

#define refuse(r, ...) ini_refuse(&(r)->ini, __VA_ARGS__)

/* ---- values ---- */

static bool is_own_header(const char *name, size_t length) {
    static const char *const ours[] = {"Content-Type",    "Content-Length", "Content-Encoding",
                                       "Accept-Encoding", "Host",           "Transfer-Encoding"};
    for (size_t i = 0; i < sizeof ours / sizeof ours[0]; i++)
        if (strlen(ours[i]) == length && !strncasecmp(name, ours[i], length))
            return true;
    return !strncasecmp(name, "Connect-", 8);
}

static bool take_header(struct reading *r, const char *value) {
    size_t name = strcspn(value, ":"), count = 0;
    while (r->service->headers[count])
        count++;
    if (!value[name] || !name || strcspn(value, " \t\"(),/;<=>?@[\\]{}") < name)
        return refuse(r, "expected header = Name: value, with no blank before the colon");
    if (is_own_header(value, name) || !strncasecmp(value, KEY_HEADER ":", sizeof KEY_HEADER))
        return refuse(r, "header %.*s is the gateway's own", (int)name, value);
    if (count == SERVICES_HEADERS_MAX)
        return refuse(r, "more than %d headers", SERVICES_HEADERS_MAX);
    r->service->headers[count] = ini_expand(&r->ini, value);
    return r->service->headers[count] != NULL;
}

static bool take_url(struct reading *r, const char *value) {
    size_t scheme = !strncmp(value, "http://", 7) ? 7 : !strncmp(value, "https://", 8) ? 8 : 0;
    size_t length = strlen(value);
    if (!scheme || !value[scheme] || value[scheme] == '/')
        return refuse(r, "url = https://HOST[:PORT][/PATH], or http://");
    if (strcspn(value + scheme, "@?# \t") < length - scheme)
        return refuse(r, "a url has no user, no query and no blanks: secrets belong in a header");
    while (length && value[length - 1] == '/')
        length--;
    free(r->service->url);
    r->service->url = strndup(value, length);
    return r->service->url || refuse(r, "no memory");
}

static bool take_name(struct reading *r, const char *value) {
    size_t length = strlen(value);
    if (!length || length >= SERVICES_NAME_BYTES || strcspn(value, "/?#% \t") < length)
        return refuse(r, "service = package.Service, as it is called there");
    memcpy(r->service->there, value, length + 1);
    return true;
}

static bool take_key_header(struct reading *r, const char *value) {
    size_t length = strlen(value);
    if (!length || length >= SERVICES_NAME_BYTES || strspn(value, TOKEN_CHARACTERS) < length ||
        is_own_header(value, length))
        return refuse(r, "idempotency-header is none, or a header name such as X-Request-Id");
    snprintf(r->service->key_header, sizeof r->service->key_header, "%s",
             strcasecmp(value, "none") ? value : "");
    return true;
}

/* ---- keys ---- */

static const struct number {
    const char *key;
    size_t offset; /* in struct policy */
    uint32_t least, greatest;
} numbers[] = {
    {"timeout-ms", offsetof(struct policy, timeout_ms), 10, 600000},
    {"attempts", offsetof(struct policy, attempts), 1, 1000},
    {"pause-ms", offsetof(struct policy, pause_ms), 1, 3600000},
    {"pause-max-ms", offsetof(struct policy, pause_max_ms), 1, 3600000},
    {"retry-for-s", offsetof(struct policy, retry_for_s), 1, 1000000000},
};

static bool take_on_unusable(struct reading *r, const char *value, struct policy *policy) {
    policy->on_unusable = !strcmp(value, "hold")    ? POLICY_UNUSABLE_HOLD
                          : !strcmp(value, "empty") ? POLICY_UNUSABLE_EMPTY
                          : !strcmp(value, "retry") ? POLICY_UNUSABLE_RETRY
                                                    : 0;
    return policy->on_unusable || refuse(r, "on-unusable is hold, empty or retry");
}

/* "404 ok, 409 already_exists" */
static bool take_statuses(struct reading *r, const char *value, struct policy *policy) {
    for (const char *at = value;; at++) {
        char *end;
        unsigned long index = strtoul(at, &end, 10) - POLICY_STATUS_FIRST;
        const char *name = end + strspn(end, BLANKS);
        size_t length = strcspn(name, BLANKS ",");
        uint32_t code = 0;
        while (code < MRN_CODE_COUNT && (strlen(mrn_code_text(code)) != length ||
                                         strncmp(mrn_code_text(code), name, length) != 0))
            code++;
        at = name + length + strspn(name + length, BLANKS);
        if (index >= POLICY_STATUS_COUNT || code == MRN_CODE_COUNT || (*at && *at != ','))
            return refuse(r,
                          "status = %.80s: expected pairs of a 4xx status and a code, such as "
                          "\"404 ok, 409 already_exists\"",
                          value);
        policy->statuses[index] = (uint8_t)(code + 1);
        if (!*at)
            return true;
    }
}

static bool take_policy(struct reading *r, const char *key, const char *value, bool *ret_known) {
    struct policy *policy = r->method ? &r->method->policy : &r->service->policy;
    *ret_known = true;
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        if (!strcmp(numbers[i].key, key))
            return ini_number(&r->ini, key, value, numbers[i].least, numbers[i].greatest,
                              (uint32_t *)((char *)policy + numbers[i].offset));
    if (!strcmp(key, "on-unusable"))
        return take_on_unusable(r, value, policy);
    if (!strcmp(key, "status"))
        return take_statuses(r, value, policy);
    *ret_known = false;
    return true;
}

static bool take_key(void *user, const char *key, const char *value) {
    struct reading *r = user;
    bool known = false;
    if (!r->service)
        return refuse(r, "first a line [package.Service], then what holds for it");
    bool taken = take_policy(r, key, value, &known);
    if (known)
        return taken;
    if (r->method)
        return refuse(r, "\"%.60s\" is not a key of a method's section; those are " POLICY_KEYS,
                      key);
    if (!strcmp(key, "url"))
        return take_url(r, value);
    if (!strcmp(key, "header"))
        return take_header(r, value);
    if (!strcmp(key, "service"))
        return take_name(r, value);
    if (!strcmp(key, "idempotency-header"))
        return take_key_header(r, value);
    if (!strcmp(key, "at-once"))
        return ini_number(&r->ini, key, value, 1, 100, &r->service->at_once);
    if (!strcmp(key, "ca-file"))
        return ini_path(&r->ini, value, r->service->ca_file);
    if (!strcmp(key, "certificate-file"))
        return ini_path(&r->ini, value, r->service->certificate_file);
    if (!strcmp(key, "key-file"))
        return ini_path(&r->ini, value, r->service->key_file);
    if (strcmp(key, "encoding") != 0)
        return refuse(
            r,
            "unknown key \"%.60s\": there are url, service, header, encoding, at-once, ca-file, "
            "certificate-file, key-file, idempotency-header, " POLICY_KEYS,
            key);
    r->service->proto = !strcmp(value, "proto");
    return r->service->proto || !strcmp(value, "json") || refuse(r, "encoding is json or proto");
}

/* ---- lines ---- */

static bool begin_service(struct reading *r, const char *name) {
    if (r->services->count == SERVICES_MAX)
        return refuse(r, "more than %d services", SERVICES_MAX);
    r->service = calloc(1, sizeof *r->service);
    if (!r->service)
        return refuse(r, "no memory");
    r->services->entries[r->services->count++] = r->service;
    snprintf(r->service->name, sizeof r->service->name, "%s", name);
    snprintf(r->service->there, sizeof r->service->there, "%s", name);
    r->service->line = r->ini.line;
    r->service->at_once = 16;
    memcpy(r->service->key_header, KEY_HEADER, sizeof KEY_HEADER);
    return true;
}

static struct services_method *find_method(const struct services_entry *service, const char *name) {
    struct services_method *method = service->methods;
    while (method && strcmp(method->name, name) != 0)
        method = method->next;
    return method;
}

/* A second section for the same method adds to the first. */
static bool begin_method(struct reading *r, const char *name) {
    r->method = find_method(r->service, name);
    if (r->method)
        return true;
    r->method = calloc(1, sizeof *r->method);
    if (!r->method)
        return refuse(r, "no memory");
    snprintf(r->method->name, sizeof r->method->name, "%s", name);
    r->method->line = r->ini.line;
    r->method->next = r->service->methods;
    r->service->methods = r->method;
    return true;
}

/* [package.Service] or [package.Service/Method] */
static bool take_section(void *user, char *title) {
    struct reading *r = user;
    if (!*title || strlen(title) + 1 >= SERVICES_NAME_BYTES)
        return refuse(r, "a section is [package.Service] or [package.Service/Method]");
    char *slash = strchr(title, '/');
    if (slash)
        *slash = '\0';
    const char *name = ini_trim(title);
    r->method = NULL;
    r->service = services_find(r->services, name);
    if (r->service && !slash)
        return refuse(r, "%s is in line %u already", name, r->service->line);
    if (!slash)
        return begin_service(r, name);
    if (!r->service)
        return refuse(r, "first the section [%s], then those of its methods", name);
    return begin_method(r, ini_trim(slash + 1));
}

static bool has_header(const struct services_entry *service, const char *name) {
    size_t length = strlen(name);
    for (size_t i = 0; service->headers[i]; i++)
        if (!strncasecmp(service->headers[i], name, length) && service->headers[i][length] == ':')
            return true;
    return false;
}

static bool check_services(struct reading *r) {
    for (uint32_t i = 0; i < r->services->count; i++) {
        const struct services_entry *service = r->services->entries[i];
        r->ini.line = service->line;
        if (!service->url)
            return refuse(r, "%s has no url", service->name);
        if (has_header(service, service->key_header))
            return refuse(r, "%s: %s is its idempotency-header, and cannot be set with `header`",
                          service->name, service->key_header);
        if (!*service->certificate_file != !*service->key_file)
            return refuse(r, "%s: certificate-file and key-file go together", service->name);
    }
    return true;
}

/* ---- the interface ---- */

struct services *services_open(const char *path, char ret_text[SERVICES_TEXT_BYTES]) {
    struct services *services = calloc(1, sizeof *services);
    if (!services) {
        snprintf(ret_text, SERVICES_TEXT_BYTES, "%.200s: no memory", path);
        return NULL;
    }
    struct reading r = {.services = services,
                        .ini = {.files = &services->files,
                                .secrets = &services->secrets,
                                .error = ret_text,
                                .warning = services->warning}};
    if (ini_read(&r.ini, path, take_section, take_key, &r) && check_services(&r))
        return services;
    services_close(services);
    return NULL;
}

bool services_changed(const struct services *s) {
    return ini_files_changed(&s->files);
}

static void entry_free(struct services_entry *service) {
    for (struct services_method *m = service->methods, *next; m; m = next) {
        next = m->next;
        free(m);
    }
    for (size_t i = 0; service->headers[i]; i++) {
        explicit_bzero(service->headers[i], strlen(service->headers[i]));
        free(service->headers[i]);
    }
    free(service->url);
    free(service);
}

void services_close(struct services *s) {
    if (!s)
        return;
    for (uint32_t i = 0; i < s->count; i++)
        entry_free(s->entries[i]);
    secrets_end(&s->secrets);
    ini_files_free(&s->files);
    free(s);
}

struct services_entry *services_find(const struct services *s, const char *name) {
    for (uint32_t i = 0; s && i < s->count; i++)
        if (!strcmp(s->entries[i]->name, name))
            return s->entries[i];
    return NULL;
}

static void fill_unset(struct policy *policy, const struct policy *from) {
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        uint32_t *to = (uint32_t *)((char *)policy + numbers[i].offset);
        if (!*to)
            memcpy(to, (const char *)from + numbers[i].offset, sizeof *to);
    }
    if (!policy->on_unusable)
        policy->on_unusable = from->on_unusable;
    for (size_t i = 0; i < POLICY_STATUS_COUNT; i++)
        if (!policy->statuses[i])
            policy->statuses[i] = from->statuses[i];
}

struct policy services_policy_of(const struct services_entry *service, const char *method) {
    static const struct policy defaults = {.timeout_ms = 30000,
                                           .attempts = 5,
                                           .pause_ms = 500,
                                           .pause_max_ms = 60000,
                                           .retry_for_s = 23 * 3600,
                                           .on_unusable = POLICY_UNUSABLE_HOLD};
    const struct services_method *section = find_method(service, method);
    struct policy policy = section ? section->policy : service->policy;
    fill_unset(&policy, &service->policy);
    fill_unset(&policy, &defaults);
    return policy;
}
