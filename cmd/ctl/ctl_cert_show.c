/* cert show: describes an identity. */
#include <inttypes.h>
#include <string.h>
#include <time.h>

#include "common/text.h"
#include "ctl/ctl_cert.h"
#include "security/certificate.h"
#include "security/pem.h"
#include "security/security.h"

static json_t *split(char *list) {
    json_t *array = ctl_must(json_array());
    for (char *rest = *list ? list : NULL; rest;)
        json_array_append_new(array, json_string(strsep(&rest, ",")));
    return array;
}

static json_t *id_json(uint64_t id) {
    return id ? json_sprintf("%016" PRIx64, id) : json_null();
}

static json_t *expiry_json(int64_t expires_s) {
    char text[CERTIFICATE_TIME_BYTES];
    return expires_s == IDENTITY_NEVER_EXPIRES
               ? json_null()
               : json_string(certificate_format_time(expires_s, text));
}

static json_t *cas_json(const char *path, const struct identity_facts *facts) {
    char subject[CERTIFICATE_TEXT_BYTES], error[IDENTITY_ERROR_BYTES];
    struct pem_text text = {0};
    struct pem_blocks blocks = {0};
    json_t *array = ctl_must(json_array());
    pem_append(&text, facts->ca_pem);
    if (pem_parse(path, &text, &blocks, error) != 0)
        (void)ctl_must(NULL); /* GnuTLS wrote this text, so only memory can be missing */
    for (unsigned i = 0; i < blocks.certificate_count; i++) {
        gnutls_x509_crt_t ca = blocks.certificates[i];
        json_array_append_new(array, json_pack("{so ss so}", "id", id_json(certificate_key_id(ca)),
                                               "subject", certificate_subject(ca, subject),
                                               "expires", expiry_json(certificate_expires_s(ca))));
    }
    pem_blocks_free(&blocks);
    pem_text_free(&text);
    return array;
}

static bool fits_its_role(const struct identity_facts *facts,
                          char ret_error[IDENTITY_ERROR_BYTES]) {
    struct security_setup setup = {
        .role = facts->own.roles & IDENTITY_ROLE_NODE ? IDENTITY_ROLE_NODE : IDENTITY_ROLE_GATEWAY};
    return !(facts->own.roles & setup.role) || security_check_fit(&setup, facts, ret_error) == 0;
}

static json_t *warnings_json(const struct identity_facts *facts) {
    char text[IDENTITY_ERROR_BYTES];
    json_t *array = ctl_must(json_array());
    if (security_expiry_warning(facts, text))
        json_array_append_new(array, json_string(text));
    if (facts->own.ca_id == 0)
        json_array_append_new(array, json_string(SECURITY_UNTRUSTED_WARNING));
    if (!fits_its_role(facts, text))
        json_array_append_new(array, json_string(text));
    return array;
}

json_t *ctl_cert_describe(const char *path) {
    char error[IDENTITY_ERROR_BYTES], roles[IDENTITY_ROLES_TEXT_BYTES], hosts[IDENTITY_HOSTS_BYTES];
    struct identity *identity;
    if (identity_load(path, &identity, error) != 0) {
        fprintf(stderr, "maroonctl: %s\n", error);
        return NULL;
    }
    const struct identity_facts *facts = identity_facts(identity);
    char *file = text_clean_string(ctl_must(strdup(path)));
    identity_roles_format(facts->own.roles, roles);
    memcpy(hosts, facts->hosts, sizeof hosts);
    json_t *description = ctl_must(json_pack(
        "{ss ss so ss so ss so so so so sb}", "file", file, "name", facts->own.name, "roles",
        split(roles), "cluster", facts->cluster, "hosts", split(hosts), "serial", facts->own.serial,
        "expires", expiry_json(facts->own.expires_s), "ca", id_json(facts->own.ca_id),
        "trusted_cas", cas_json(path, facts), "warnings", warnings_json(facts), "usable",
        time(NULL) <= facts->own.expires_s && fits_its_role(facts, error)));
    free(file);
    identity_release(identity);
    return description;
}

void ctl_cert_print_json(json_t *value) {
    json_dumpf(ctl_must(value), stdout, JSON_COMPACT);
    putchar('\n');
    json_decref(value);
}

static const char *text_or(const json_t *object, const char *key, const char *otherwise) {
    const char *text = json_string_value(json_object_get(object, key));
    return text ? text : otherwise;
}

static void print_list(const json_t *description, const char *key) {
    const json_t *list = json_object_get(description, key);
    for (size_t i = 0; i < json_array_size(list); i++) {
        i == 0 ? printf("%-9s", key) : printf(",");
        printf("%s%s", json_string_value(json_array_get(list, i)),
               i + 1 == json_array_size(list) ? "\n" : "");
    }
}

int ctl_cert_show(const struct ctl_options *options) {
    json_t *description = ctl_cert_describe(options->words[2]), *item;
    size_t i;
    if (!description)
        return 1;
    int status = json_is_true(json_object_get(description, "usable")) ? 0 : 1;
    if (options->json) {
        ctl_cert_print_json(description);
        return status;
    }
    printf("name     %s\n", text_or(description, "name", ""));
    print_list(description, "roles");
    printf("cluster  %s\n", text_or(description, "cluster", ""));
    print_list(description, "hosts");
    printf("serial   %s\nexpires  %s\nca       %s\n", text_or(description, "serial", ""),
           text_or(description, "expires", "never"), text_or(description, "ca", "unknown"));
    json_array_foreach(json_object_get(description, "trusted_cas"), i, item)
        printf("trusts   %s (%s; expires %s)\n", text_or(item, "id", ""),
               text_or(item, "subject", ""), text_or(item, "expires", "never"));
    json_array_foreach(json_object_get(description, "warnings"), i, item)
        printf("warning: %s\n", json_string_value(item));
    json_decref(description);
    if (status != 0) {
        fflush(stdout);
        fprintf(stderr, "maroonctl: %s cannot be used; see the warning above\n", options->words[2]);
    }
    return status;
}
