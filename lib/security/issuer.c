#include "security/issuer.h"

#include <arpa/inet.h>
#include <errno.h>
#include <gnutls/crypto.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <maroon/error.h>

#include "security/certificate.h"
#include "security/pem.h"

#define SERIAL_BYTES 16
#define HOST_BYTES 254
#define LABEL_MAX_BYTES 63
#define SECRET_MODE 0600
#define PUBLIC_MODE 0644

/* The first certificate and key sign. A second certificate is the other trusted CA, which has a key only
 * while it is the new one. */
struct issuer {
    struct pem_blocks cas;
    char cluster[IDENTITY_NAME_BYTES];
};

/* ---- certificates ---- */

/* These return a GnuTLS error, which is negative. */
static int set_name_part(gnutls_x509_crt_t certificate, const char *oid, const char *text) {
    return gnutls_x509_crt_set_dn_by_oid(certificate, oid, 0, text, (unsigned)strlen(text));
}

static int add_alt_name(gnutls_x509_crt_t certificate, gnutls_x509_subject_alt_name_t type,
                        const void *value, size_t bytes) {
    return gnutls_x509_crt_set_subject_alt_name(certificate, type, value, (unsigned)bytes,
                                                GNUTLS_FSAN_APPEND);
}

/* Adds a new key and its unsigned certificate to empty `blocks`. */
static int begin_certificate(struct pem_blocks *blocks, const char *cluster, int64_t starts_s,
                             int64_t expires_s) {
    int error = gnutls_x509_privkey_init(&blocks->keys[0]);
    if (error < 0)
        return error;
    blocks->key_count = 1;
    if ((error = gnutls_x509_crt_init(&blocks->certificates[0])) < 0)
        return error;
    blocks->certificate_count = 1;
    gnutls_x509_privkey_t key = blocks->keys[0];
    gnutls_x509_crt_t certificate = blocks->certificates[0];
    uint8_t serial[SERIAL_BYTES], key_id[20];
    size_t id_bytes = sizeof key_id;
    if ((error = gnutls_rnd(GNUTLS_RND_RANDOM, serial, sizeof serial)) < 0)
        return error;
    serial[0] = (serial[0] & 0x3f) | 0x40; /* positive, and without a leading zero */
    bool expires = expires_s != 0 && expires_s != IDENTITY_NEVER_EXPIRES;
    unsigned curve = GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1);
    if ((error = gnutls_x509_privkey_generate(key, GNUTLS_PK_ECDSA, curve, 0)) < 0 ||
        (error = gnutls_x509_crt_set_version(certificate, 3)) < 0 ||
        (error = gnutls_x509_crt_set_key(certificate, key)) < 0 ||
        (error = gnutls_x509_crt_set_serial(certificate, serial, sizeof serial)) < 0 ||
        (error = gnutls_x509_crt_set_activation_time(certificate, starts_s)) < 0 ||
        (error = gnutls_x509_crt_set_expiration_time(certificate, expires ? expires_s : -1)) < 0 ||
        (error = gnutls_x509_crt_get_key_id(certificate, 0, key_id, &id_bytes)) < 0 ||
        (error = gnutls_x509_crt_set_subject_key_id(certificate, key_id, id_bytes)) < 0)
        return error;
    return set_name_part(certificate, GNUTLS_OID_X520_ORGANIZATION_NAME, cluster);
}

static int sign(gnutls_x509_crt_t certificate, const struct pem_blocks *signer) {
    uint8_t id[64];
    size_t bytes = sizeof id;
    int error = gnutls_x509_crt_get_subject_key_id(signer->certificates[0], id, &bytes, NULL);
    if (error < 0 || (error = gnutls_x509_crt_set_authority_key_id(certificate, id, bytes)) < 0)
        return error;
    return gnutls_x509_crt_sign2(certificate, signer->certificates[0], signer->keys[0],
                                 GNUTLS_DIG_SHA256, 0);
}

/* The subject includes the key's ID, because clients look a CA up by name and a rotation has two. */
static int make_ca(struct pem_blocks *blocks, const char *cluster) {
    int error = begin_certificate(blocks, cluster, 0, IDENTITY_NEVER_EXPIRES);
    if (error < 0)
        return error;
    gnutls_x509_crt_t ca = blocks->certificates[0];
    char name[32];
    snprintf(name, sizeof name, "maroon CA %016" PRIx64, certificate_key_id(ca));
    if ((error = set_name_part(ca, GNUTLS_OID_X520_COMMON_NAME, name)) < 0 ||
        (error = gnutls_x509_crt_set_basic_constraints(ca, 1, 0)) < 0 ||
        (error = gnutls_x509_crt_set_key_usage(ca, GNUTLS_KEY_KEY_CERT_SIGN)) < 0)
        return error;
    return sign(ca, blocks);
}

/* Copies the next entry of a list, and returns the rest: NULL after the last entry. An entry that is
 * too long becomes empty. */
static const char *next_host(const char *list, char ret_host[HOST_BYTES]) {
    size_t length = strcspn(list, ",");
    snprintf(ret_host, HOST_BYTES, "%.*s", length < HOST_BYTES ? (int)length : 0, list);
    return list[length] ? list + length + 1 : NULL;
}

/* Returns the length of the address, or 0 if the host is not one. */
static size_t parse_address(const char *host, uint8_t ret_address[16]) {
    return inet_pton(AF_INET, host, ret_address) == 1    ? 4
           : inet_pton(AF_INET6, host, ret_address) == 1 ? 16
                                                         : 0;
}

static int add_names(gnutls_x509_crt_t leaf, const struct issuer_request *request) {
    char text[HOST_BYTES], roles[IDENTITY_ROLES_TEXT_BYTES];
    /* Clients fall back to the common name as a host name, so it must never be one. */
    snprintf(text, sizeof text, "%.55s (maroon)", request->name);
    int error = set_name_part(leaf, GNUTLS_OID_X520_COMMON_NAME, text);
    identity_roles_format(request->roles, roles);
    snprintf(text, sizeof text, CERTIFICATE_URI_PREFIX "%s/%s/%s", request->cluster, roles,
             request->name);
    if (error >= 0)
        error = add_alt_name(leaf, GNUTLS_SAN_URI, text, strlen(text));
    snprintf(text, sizeof text, "%s" IDENTITY_DNS_SUFFIX, request->cluster);
    if (error >= 0 && request->roles & IDENTITY_ROLE_NODE)
        error = add_alt_name(leaf, GNUTLS_SAN_DNSNAME, text, strlen(text));
    for (const char *rest = request->hosts; error >= 0 && rest;) {
        uint8_t address[16];
        rest = next_host(rest, text);
        size_t bytes = parse_address(text, address);
        error = bytes ? add_alt_name(leaf, GNUTLS_SAN_IPADDRESS, address, bytes)
                      : add_alt_name(leaf, GNUTLS_SAN_DNSNAME, text, strlen(text));
    }
    return error;
}

/* `curl --cacert` trusts every certificate in the file, so the leaf says twice that it cannot sign. */
static int make_leaf(struct pem_blocks *blocks, const struct issuer *issuer,
                     const struct issuer_request *request) {
    int error = begin_certificate(blocks, request->cluster, request->starts_s, request->expires_s);
    if (error >= 0 && request->lifetime_s != 0)
        error = gnutls_x509_crt_set_private_key_usage_period(
            blocks->certificates[0], request->expires_s - request->lifetime_s, request->expires_s);
    if (error < 0)
        return error;
    gnutls_x509_crt_t leaf = blocks->certificates[0];
    bool serves = request->hosts || request->roles & IDENTITY_ROLE_NODE;
    if ((error = add_names(leaf, request)) < 0 ||
        (error = gnutls_x509_crt_set_basic_constraints(leaf, 0, -1)) < 0 ||
        (error = gnutls_x509_crt_set_key_usage(leaf, GNUTLS_KEY_DIGITAL_SIGNATURE)) < 0 ||
        (error = gnutls_x509_crt_set_key_purpose_oid(leaf, GNUTLS_KP_TLS_WWW_CLIENT, 0)) < 0 ||
        (serves &&
         (error = gnutls_x509_crt_set_key_purpose_oid(leaf, GNUTLS_KP_TLS_WWW_SERVER, 0)) < 0))
        return error;
    return sign(leaf, &issuer->cas);
}

static int fail_to_make(int error, char ret_error[IDENTITY_ERROR_BYTES]) {
    return pem_fail(MRN_ERR_IO, ret_error, NULL, "cannot create a certificate: %s",
                    gnutls_strerror(error));
}

/* ---- requests ---- */

static bool is_dns_name(const char *host) {
    do {
        size_t length =
            strspn(host, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-");
        if (length == 0 || length > LABEL_MAX_BYTES)
            return false;
        host += length;
    } while (*host++ == '.');
    return host[-1] == '\0';
}

static bool is_reserved(const char *host) {
    size_t length = strlen(host), suffix = strlen(IDENTITY_DNS_SUFFIX);
    return length >= suffix && strcasecmp(host + length - suffix, IDENTITY_DNS_SUFFIX) == 0;
}

#define INVALID(...) pem_fail(MRN_ERR_INVALID, ret_error, NULL, __VA_ARGS__)

static int check_cluster(const char *cluster, char ret_error[IDENTITY_ERROR_BYTES]) {
    return certificate_cluster_is_valid(cluster)
               ? 0
               : INVALID("\"%.80s\" cannot name a cluster; use 1 to 63 of a-z, 0-9 and '-'",
                         cluster);
}

static int check_request(const struct issuer_request *request,
                         char ret_error[IDENTITY_ERROR_BYTES]) {
    if (!identity_name_is_valid(request->name))
        return INVALID("\"%.80s\" cannot name a certificate; use 1 to 63 of a-z, 0-9, '.', '_' and "
                       "'-', starting with a letter or digit",
                       request->name);
    if (request->roles == 0)
        return INVALID("a certificate needs at least one role");
    unsigned count = 0;
    for (const char *rest = request->hosts; rest;) {
        char host[HOST_BYTES];
        uint8_t address[16];
        rest = next_host(rest, host);
        if (++count > ISSUER_HOSTS_MAX || strlen(request->hosts) >= IDENTITY_HOSTS_BYTES)
            return INVALID("a certificate can have at most %d hosts, in %d bytes", ISSUER_HOSTS_MAX,
                           IDENTITY_HOSTS_BYTES - 1);
        if (!parse_address(host, address) && !is_dns_name(host))
            return INVALID("the host \"%s\" is not a DNS name or an IP address; leave out ports, "
                           "wildcards and a final dot",
                           host);
        if (is_reserved(host))
            return INVALID("the host \"%s\" is reserved: clients recognize nodes by names that end "
                           "in " IDENTITY_DNS_SUFFIX ", and the role node adds that name",
                           host);
    }
    return check_cluster(request->cluster, ret_error);
}

/* ---- the issuer ---- */

int issuer_create(const char *cluster, struct issuer **ret_issuer,
                  char ret_error[IDENTITY_ERROR_BYTES]) {
    *ret_issuer = NULL;
    int error = check_cluster(cluster, ret_error);
    if (error)
        return error;
    struct issuer *issuer = calloc(1, sizeof *issuer);
    if (!issuer)
        return fail_to_make(GNUTLS_E_MEMORY_ERROR, ret_error);
    snprintf(issuer->cluster, sizeof issuer->cluster, "%s", cluster);
    if ((error = make_ca(&issuer->cas, cluster)) < 0) {
        issuer_destroy(issuer);
        return fail_to_make(error, ret_error);
    }
    *ret_issuer = issuer;
    return 0;
}

void issuer_destroy(struct issuer *issuer) {
    if (issuer)
        pem_blocks_free(&issuer->cas);
    free(issuer);
}

static bool read_state(struct issuer *issuer) {
    const struct pem_blocks *cas = &issuer->cas;
    size_t bytes = sizeof issuer->cluster;
    if (cas->key_count == 0 || cas->key_count > cas->certificate_count ||
        cas->certificate_count > 2)
        return false;
    for (unsigned i = 0; i < cas->certificate_count; i++)
        if (!certificate_is_ca(cas->certificates[i]) ||
            (i < cas->key_count && !certificate_has_key(cas->certificates[i], cas->keys[i])))
            return false;
    return gnutls_x509_crt_get_dn_by_oid(cas->certificates[0], GNUTLS_OID_X520_ORGANIZATION_NAME, 0,
                                         0, issuer->cluster, &bytes) == 0 &&
           certificate_cluster_is_valid(issuer->cluster);
}

int issuer_load(const char *path, struct issuer **ret_issuer,
                char ret_error[IDENTITY_ERROR_BYTES]) {
    struct issuer *issuer = calloc(1, sizeof *issuer);
    *ret_issuer = NULL;
    if (!issuer)
        return pem_fail(MRN_ERR_NO_MEMORY, ret_error, path, "%s", strerror(ENOMEM));
    int error = pem_load(path, &issuer->cas, ret_error);
    if (!error && !read_state(issuer))
        error = pem_fail(MRN_ERR_INVALID, ret_error, path,
                         "this is not a CA from `maroonctl cert init`; issue the certificates of "
                         "another CA with its own tools");
    if (error)
        issuer_destroy(issuer);
    else
        *ret_issuer = issuer;
    return error;
}

/* The old CA comes first: `maroonctl security` tells the steps of a rotation apart by this order. */
static gnutls_x509_crt_t trusted_ca(const struct issuer *issuer, unsigned index) {
    return issuer->cas.certificates[issuer_stage(issuer) == ISSUER_SWITCHED ? 1 - index : index];
}

static void append_cas(struct pem_text *text, const struct issuer *issuer) {
    for (unsigned i = 0; i < issuer->cas.certificate_count; i++)
        pem_append_certificate(text, trusted_ca(issuer, i));
}

static int write_and_free(struct pem_text *text, const char *path, unsigned mode,
                          char ret_error[IDENTITY_ERROR_BYTES]) {
    int error = pem_write(path, text, mode, ret_error);
    pem_text_free(text);
    return error;
}

int issuer_save(const struct issuer *issuer, const char *path,
                char ret_error[IDENTITY_ERROR_BYTES]) {
    struct pem_text text = {0};
    for (unsigned i = 0; i < issuer->cas.certificate_count; i++)
        pem_append_certificate(&text, issuer->cas.certificates[i]);
    for (unsigned i = 0; i < issuer->cas.key_count; i++)
        pem_append_key(&text, issuer->cas.keys[i]);
    return write_and_free(&text, path, SECRET_MODE, ret_error);
}

int issuer_save_cas(const struct issuer *issuer, const char *path,
                    char ret_error[IDENTITY_ERROR_BYTES]) {
    struct pem_text text = {0};
    append_cas(&text, issuer);
    return write_and_free(&text, path, PUBLIC_MODE, ret_error);
}

int issuer_issue(const struct issuer *issuer, const struct issuer_request *request,
                 const char *path, char ret_error[IDENTITY_ERROR_BYTES]) {
    struct issuer_request complete = *request;
    complete.cluster = request->cluster ? request->cluster : issuer->cluster;
    complete.hosts = request->hosts && *request->hosts ? request->hosts : NULL;
    int error = check_request(&complete, ret_error);
    if (error)
        return error;
    struct pem_blocks leaf = {0};
    struct pem_text text = {0};
    if ((error = make_leaf(&leaf, issuer, &complete)) >= 0) {
        pem_append_certificate(&text, leaf.certificates[0]);
        append_cas(&text, issuer);
        pem_append_key(&text, leaf.keys[0]);
    }
    pem_blocks_free(&leaf);
    return error < 0 ? fail_to_make(error, ret_error)
                     : write_and_free(&text, path, SECRET_MODE, ret_error);
}

int64_t issuer_lifetime_s(const struct identity *identity) {
    const char *chain = identity_facts(identity)->chain_pem;
    gnutls_datum_t pem = {(unsigned char *)chain, (unsigned)strlen(chain)};
    gnutls_x509_crt_t leaf;
    if (gnutls_x509_crt_init(&leaf) < 0)
        return 0;
    int64_t lifetime_s = gnutls_x509_crt_import(leaf, &pem, GNUTLS_X509_FMT_PEM) >= 0
                             ? certificate_recorded_lifetime_s(leaf)
                             : 0;
    gnutls_x509_crt_deinit(leaf);
    return lifetime_s;
}

const char *issuer_cluster(const struct issuer *issuer) {
    return issuer->cluster;
}

/* ---- rotation ---- */

enum issuer_stage issuer_stage(const struct issuer *issuer) {
    return issuer->cas.certificate_count == 1 ? ISSUER_STABLE
           : issuer->cas.key_count == 2       ? ISSUER_TRUSTING
                                              : ISSUER_SWITCHED;
}

int issuer_advance(struct issuer *issuer, char ret_error[IDENTITY_ERROR_BYTES]) {
    struct pem_blocks *cas = &issuer->cas, old = *cas, new = {0};
    int error = 0;
    switch (issuer_stage(issuer)) {
    case ISSUER_STABLE:
        if ((error = make_ca(&new, issuer->cluster)) < 0) {
            pem_blocks_free(&new);
            return fail_to_make(error, ret_error);
        }
        cas->keys[cas->key_count++] = new.keys[0];
        cas->certificates[cas->certificate_count++] = new.certificates[0];
        break;
    case ISSUER_TRUSTING:
        gnutls_x509_privkey_deinit(old.keys[0]);
        *cas = (struct pem_blocks){.keys = {old.keys[1]},
                                   .certificates = {old.certificates[1], old.certificates[0]},
                                   .key_count = 1,
                                   .certificate_count = 2};
        break;
    case ISSUER_SWITCHED:
        gnutls_x509_crt_deinit(cas->certificates[--cas->certificate_count]);
        break;
    }
    return 0;
}

static uint64_t ca_id(const struct issuer *issuer, unsigned index) {
    return index < issuer->cas.certificate_count
               ? certificate_key_id(issuer->cas.certificates[index])
               : 0;
}

bool issuer_has_signed(const struct issuer *issuer, const struct identity *identity) {
    uint64_t id = identity_facts(identity)->own.ca_id;
    return id != 0 && (id == ca_id(issuer, 0) || id == ca_id(issuer, 1));
}

bool issuer_is_signer(const struct issuer *issuer, const struct identity *identity) {
    return identity_facts(identity)->own.ca_id == ca_id(issuer, 0);
}

bool issuer_is_current(const struct issuer *issuer, const struct identity *identity) {
    for (unsigned i = 0; i < WIRE_TRUSTED_CAS_MAX; i++)
        if (identity_facts(identity)->ca_ids[i] !=
            (i < issuer->cas.certificate_count ? certificate_key_id(trusted_ca(issuer, i)) : 0))
            return false;
    return issuer_is_signer(issuer, identity);
}

int issuer_update(const struct issuer *issuer, const struct identity *identity, const char *path,
                  char ret_error[IDENTITY_ERROR_BYTES]) {
    const struct identity_facts *facts = identity_facts(identity);
    if (!issuer_is_signer(issuer, identity)) {
        struct issuer_request request = {.name = facts->own.name,
                                         .roles = facts->own.roles,
                                         .hosts = facts->hosts,
                                         .cluster = facts->cluster,
                                         .starts_s = facts->starts_s,
                                         .expires_s = facts->own.expires_s,
                                         .lifetime_s = issuer_lifetime_s(identity)};
        return issuer_issue(issuer, &request, path, ret_error);
    }
    struct pem_text text = {0};
    pem_append(&text, facts->chain_pem);
    append_cas(&text, issuer);
    pem_append(&text, facts->key_pem);
    return write_and_free(&text, path, SECRET_MODE, ret_error);
}
