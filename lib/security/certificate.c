#include "security/certificate.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/text.h"

#define YEAR_9999_S INT64_C(253370764800) /* RFC 5280 writes "no expiry" as the end of that year */
#define NOTICE_MAX_S (INT64_C(30) * 86400)
#define ALT_NAMES_MAX 64
#define ALT_NAME_BYTES 256
#define PURPOSES_MAX 32
#define RSA_BITS_MIN 2048
#define URI_FORM CERTIFICATE_URI_PREFIX "CLUSTER/ROLES/NAME"

/* Times are compared later, so that a wrong CA and an expired certificate can be told apart. */
#define VERIFY_FLAGS                                                                 \
    (GNUTLS_VERIFY_DISABLE_TIME_CHECKS | GNUTLS_VERIFY_DISABLE_TRUSTED_TIME_CHECKS | \
     GNUTLS_VERIFY_DO_NOT_ALLOW_SAME | GNUTLS_VERIFY_DO_NOT_ALLOW_X509_V1_CA_CRT)

bool certificate_cluster_is_valid(const char *cluster) {
    size_t length = strspn(cluster, "abcdefghijklmnopqrstuvwxyz0123456789-");
    return length > 0 && length < IDENTITY_NAME_BYTES && cluster[length] == '\0';
}

bool certificate_is_ca(gnutls_x509_crt_t certificate) {
    return gnutls_x509_crt_get_ca_status(certificate, NULL) > 0;
}

bool certificate_is_self_signed(gnutls_x509_crt_t certificate) {
    return gnutls_x509_crt_check_issuer(certificate, certificate) != 0;
}

bool certificate_has_key(gnutls_x509_crt_t certificate, gnutls_x509_privkey_t key) {
    uint8_t ours[32], theirs[32];
    size_t bytes = sizeof ours;
    return gnutls_x509_crt_get_key_id(certificate, GNUTLS_KEYID_USE_SHA256, ours, &bytes) == 0 &&
           gnutls_x509_privkey_get_key_id(key, GNUTLS_KEYID_USE_SHA256, theirs, &bytes) == 0 &&
           memcmp(ours, theirs, sizeof ours) == 0;
}

uint64_t certificate_key_id(gnutls_x509_crt_t certificate) {
    uint8_t hash[32];
    size_t bytes = sizeof hash;
    uint64_t id = 0;
    if (gnutls_x509_crt_get_key_id(certificate, GNUTLS_KEYID_USE_SHA256, hash, &bytes) < 0)
        return 0;
    for (size_t i = 0; i < sizeof id; i++)
        id = id << 8 | hash[i];
    return id;
}

int64_t certificate_expires_s(gnutls_x509_crt_t certificate) {
    int64_t expires_s = gnutls_x509_crt_get_expiration_time(certificate);
    return expires_s >= YEAR_9999_S ? IDENTITY_NEVER_EXPIRES : expires_s;
}

int64_t certificate_recorded_lifetime_s(gnutls_x509_crt_t certificate) {
    time_t from_s = 0, until_s = 0;
    unsigned critical;
    bool found = gnutls_x509_crt_get_private_key_usage_period(certificate, &from_s, &until_s,
                                                              &critical) >= 0;
    return found && from_s > 0 && until_s > from_s ? until_s - from_s : 0;
}

const char *certificate_format_time(int64_t time_s, char ret_text[CERTIFICATE_TIME_BYTES]) {
    time_t time = (time_t)time_s;
    struct tm parts;
    if (time_s == IDENTITY_NEVER_EXPIRES || !gmtime_r(&time, &parts) ||
        !strftime(ret_text, CERTIFICATE_TIME_BYTES, "%Y-%m-%dT%H:%M:%SZ", &parts))
        snprintf(ret_text, CERTIFICATE_TIME_BYTES, "never");
    return ret_text;
}

static const char *take_name(int error, gnutls_datum_t *name,
                             char ret_text[CERTIFICATE_TEXT_BYTES]) {
    ret_text[0] = '\0';
    if (error < 0 || !name->data)
        return ret_text;
    snprintf(ret_text, CERTIFICATE_TEXT_BYTES, "%.*s", (int)name->size, (const char *)name->data);
    gnutls_free(name->data);
    return text_clean_string(ret_text);
}

const char *certificate_subject(gnutls_x509_crt_t certificate,
                                char ret_text[CERTIFICATE_TEXT_BYTES]) {
    gnutls_datum_t name = {0};
    return take_name(gnutls_x509_crt_get_dn3(certificate, &name, 0), &name, ret_text);
}

const char *certificate_issuer(gnutls_x509_crt_t certificate,
                               char ret_text[CERTIFICATE_TEXT_BYTES]) {
    gnutls_datum_t name = {0};
    return take_name(gnutls_x509_crt_get_issuer_dn3(certificate, &name, 0), &name, ret_text);
}

/* ---- names ---- */

struct alt_name {
    int type; /* gnutls_x509_subject_alt_name_t, or a GnuTLS error */
    size_t bytes;
    char value[ALT_NAME_BYTES]; /* NUL-terminated, but it may also contain NULs */
};

/* Returns false after the last name. */
static bool read_alt_name(gnutls_x509_crt_t certificate, unsigned index,
                          struct alt_name *ret_name) {
    *ret_name = (struct alt_name){.bytes = ALT_NAME_BYTES - 1};
    ret_name->type = gnutls_x509_crt_get_subject_alt_name(certificate, index, ret_name->value,
                                                          &ret_name->bytes, NULL);
    return ret_name->type != GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE;
}

bool certificate_has_node_name(gnutls_x509_crt_t certificate, const char *cluster) {
    char host[IDENTITY_NAME_BYTES + sizeof IDENTITY_DNS_SUFFIX];
    snprintf(host, sizeof host, "%s" IDENTITY_DNS_SUFFIX, cluster);
    return gnutls_x509_crt_check_hostname(certificate, host) != 0;
}

void certificate_hosts(gnutls_x509_crt_t certificate, char ret_hosts[IDENTITY_HOSTS_BYTES]) {
    struct alt_name name;
    size_t at = 0, suffix = strlen(IDENTITY_DNS_SUFFIX);
    ret_hosts[0] = '\0';
    for (unsigned i = 0; i < ALT_NAMES_MAX && read_alt_name(certificate, i, &name); i++) {
        char address[INET6_ADDRSTRLEN];
        const char *host = NULL;
        if (name.type == GNUTLS_SAN_IPADDRESS && (name.bytes == 4 || name.bytes == 16))
            host = inet_ntop(name.bytes == 4 ? AF_INET : AF_INET6, name.value, address,
                             sizeof address);
        else if (name.type == GNUTLS_SAN_DNSNAME &&
                 (name.bytes < suffix ||
                  strcasecmp(name.value + name.bytes - suffix, IDENTITY_DNS_SUFFIX) != 0))
            host = text_clean_string(name.value);
        if (host && at + 1 + strlen(host) < IDENTITY_HOSTS_BYTES)
            at += (size_t)snprintf(ret_hosts + at, IDENTITY_HOSTS_BYTES - at, "%s%s", at ? "," : "",
                                   host);
    }
}

static const char *parse_uri(struct alt_name *uri, struct peer_identity *ret_peer,
                             char ret_cluster[IDENTITY_NAME_BYTES]) {
    bool has_nul = strlen(uri->value) != uri->bytes;
    char *name = uri->value + strlen(CERTIFICATE_URI_PREFIX);
    const char *cluster = strsep(&name, "/"), *roles = strsep(&name, "/");
    if (has_nul || !name || !certificate_cluster_is_valid(cluster))
        return "its URI name does not have the form " URI_FORM;
    if (!identity_name_is_valid(name))
        return "the NAME in " URI_FORM " must have 1 to 63 of a-z, 0-9, '.', '_' and '-', and "
               "start with a letter or digit";
    memcpy(ret_cluster, cluster, strlen(cluster) + 1);
    memcpy(ret_peer->name, name, strlen(name) + 1);
    ret_peer->roles = identity_roles_parse(roles);
    return ret_peer->roles ? NULL
                           : "the ROLES in " URI_FORM " must be among read, data, operate, deploy, "
                             "admin, node and gateway";
}

static const char *read_uri(gnutls_x509_crt_t certificate, struct peer_identity *ret_peer,
                            char ret_cluster[IDENTITY_NAME_BYTES]) {
    struct alt_name name, uri = {0};
    for (unsigned i = 0; read_alt_name(certificate, i, &name); i++) {
        if (i == ALT_NAMES_MAX || name.type < 0)
            return "its subject alternative names are damaged, too long or too many";
        if (name.type != GNUTLS_SAN_URI ||
            strncasecmp(name.value, CERTIFICATE_URI_PREFIX, strlen(CERTIFICATE_URI_PREFIX)) != 0)
            continue;
        if (uri.bytes)
            return "it has more than one maroon:// URI name; list all roles in one, as in "
                   "maroon://main/read,deploy/ci";
        uri = name;
    }
    return uri.bytes ? parse_uri(&uri, ret_peer, ret_cluster)
                     : "it has no URI name; issue it with the subject alternative name " URI_FORM;
}

static void read_serial(gnutls_x509_crt_t certificate, char ret_serial[IDENTITY_SERIAL_BYTES]) {
    uint8_t serial[IDENTITY_SERIAL_BYTES / 2 + 1];
    size_t bytes = sizeof serial;
    if (gnutls_x509_crt_get_serial(certificate, serial, &bytes) < 0)
        return;
    size_t first = bytes > 1 && serial[0] == 0; /* DER's sign byte */
    for (size_t i = 0; first + i < bytes && i < IDENTITY_SERIAL_BYTES / 2; i++)
        snprintf(ret_serial + 2 * i, 3, "%02x", serial[first + i]);
}

/* ---- fitness ---- */

/* A certificate without extended key usages allows every purpose. */
static bool allows_purpose(gnutls_x509_crt_t certificate, const char *wanted) {
    for (unsigned i = 0; i < PURPOSES_MAX; i++) {
        char oid[128];
        size_t bytes = sizeof oid;
        int error = gnutls_x509_crt_get_key_purpose_oid(certificate, i, oid, &bytes, NULL);
        if (error < 0)
            return i == 0 && error == GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE;
        if (strcmp(oid, wanted) == 0)
            return true;
    }
    return false;
}

static const char *check_key(gnutls_x509_crt_t certificate, bool is_node) {
    unsigned bits = 0, usage = 0;
    int algorithm = gnutls_x509_crt_get_pk_algorithm(certificate, &bits);
    bool rsa = algorithm == GNUTLS_PK_RSA || algorithm == GNUTLS_PK_RSA_PSS;
    if (!(rsa && bits >= RSA_BITS_MIN) && !(algorithm == GNUTLS_PK_ECDSA && bits >= 256) &&
        algorithm != GNUTLS_PK_EDDSA_ED25519)
        return "its key is too weak or of an unsupported type; use ECDSA P-256, Ed25519, or RSA "
               "with at least 2048 bits";
    if (gnutls_x509_crt_get_key_usage(certificate, &usage, NULL) >= 0 &&
        !(usage & GNUTLS_KEY_DIGITAL_SIGNATURE))
        return "its key usage lacks digitalSignature";
    if (!allows_purpose(certificate, GNUTLS_KP_TLS_WWW_CLIENT))
        return "its extended key usage lacks clientAuth";
    if (is_node && !allows_purpose(certificate, GNUTLS_KP_TLS_WWW_SERVER))
        return "its extended key usage lacks serverAuth, which a node needs";
    return NULL;
}

const char *certificate_read_identity(gnutls_x509_crt_t certificate, struct peer_identity *ret_peer,
                                      char ret_cluster[IDENTITY_NAME_BYTES]) {
    *ret_peer = (struct peer_identity){.expires_s = certificate_expires_s(certificate)};
    ret_cluster[0] = '\0';
    read_serial(certificate, ret_peer->serial);
    const char *problem = read_uri(certificate, ret_peer, ret_cluster);
    bool is_node = ret_peer->roles & IDENTITY_ROLE_NODE;
    if (certificate_is_ca(certificate))
        return "it may sign other certificates; issue it with basicConstraints CA:FALSE";
    if (problem)
        return problem;
    if (!is_node && certificate_has_node_name(certificate, ret_cluster))
        return "it has the DNS name CLUSTER" IDENTITY_DNS_SUFFIX ", which only nodes may have";
    return check_key(certificate, is_node);
}

/* ---- paths ---- */

/* A CA that was renewed with the same key can be listed twice; the later expiry wins. */
static void find_ca(struct certificate_path *path, struct certificate_list cas) {
    for (unsigned i = 0; i < cas.count; i++) {
        unsigned status = 0;
        if (!gnutls_x509_crt_check_issuer(path->items[path->count - 1], cas.items[i]))
            continue;
        if (gnutls_x509_crt_list_verify(path->items, path->count, &cas.items[i], 1, NULL, 0,
                                        VERIFY_FLAGS, &status) < 0)
            status = GNUTLS_CERT_INVALID;
        if (status != 0)
            path->status = status;
        else if (!path->ca || certificate_expires_s(cas.items[i]) > certificate_expires_s(path->ca))
            path->ca = cas.items[i];
    }
}

static gnutls_x509_crt_t find_issuer(const struct certificate_path *path,
                                     struct certificate_list chain) {
    for (unsigned i = 1; i < chain.count; i++) {
        bool used = false;
        for (unsigned j = 0; j < path->count; j++)
            used |= path->items[j] == chain.items[i];
        if (!used && gnutls_x509_crt_check_issuer(path->items[path->count - 1], chain.items[i]) &&
            !certificate_is_self_signed(chain.items[i]))
            return chain.items[i];
    }
    return NULL;
}

static void narrow_validity(struct certificate_path *path, gnutls_x509_crt_t certificate) {
    int64_t starts_s = gnutls_x509_crt_get_activation_time(certificate);
    int64_t expires_s = certificate_expires_s(certificate);
    path->starts_s = starts_s > path->starts_s ? starts_s : path->starts_s;
    path->expires_s = expires_s < path->expires_s ? expires_s : path->expires_s;
    if (expires_s == IDENTITY_NEVER_EXPIRES)
        return;
    /* Automatic issuers usually renew with a third of the lifetime left, which must raise no alarm. */
    int64_t lifetime_s = certificate_recorded_lifetime_s(certificate);
    int64_t notice_s = (lifetime_s ? lifetime_s : expires_s - starts_s) / 4;
    int64_t renew_s = expires_s - (notice_s < NOTICE_MAX_S ? notice_s : NOTICE_MAX_S);
    path->renew_s = renew_s < path->renew_s ? renew_s : path->renew_s;
}

void certificate_find_path(struct certificate_list chain, struct certificate_list cas,
                           struct certificate_path *ret_path) {
    *ret_path = (struct certificate_path){.expires_s = IDENTITY_NEVER_EXPIRES,
                                          .renew_s = IDENTITY_NEVER_EXPIRES};
    for (gnutls_x509_crt_t next = chain.items[0]; next && ret_path->count < CERTIFICATE_PATH_MAX;
         next = find_issuer(ret_path, chain)) {
        ret_path->items[ret_path->count++] = next;
        narrow_validity(ret_path, next);
        find_ca(ret_path, cas);
        if (ret_path->ca) {
            narrow_validity(ret_path, ret_path->ca);
            return;
        }
    }
}
