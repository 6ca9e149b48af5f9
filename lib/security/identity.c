#include "security/identity.h"

#include <assert.h>
#include <errno.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include <maroon/error.h>

#include "security/certificate.h"
#include "security/identity_files.h"

/* The rest of a server's flight, without the signature: ServerHello, EncryptedExtensions,
 * CertificateRequest, Finished, and the headers of records and certificates. */
#define FLIGHT_OVERHEAD_BYTES 500
#define ECC_SIGNATURE_MAX_BYTES 140
#define READ_TRIES 4

enum { KEY_FILE, CHAIN_FILE, CA_FILE };

struct identity {
    _Atomic uint32_t references;
    struct identity_facts facts;
    gnutls_certificate_credentials_t credentials;
    struct pem_blocks blocks; /* owns the key and every certificate */
    gnutls_x509_crt_t cas[WIRE_TRUSTED_CAS_MAX];
    unsigned ca_count;
    struct pem_text key_pem, chain_pem, ca_pem;
};

/* ---- reading ---- */

void identity_files_read(const char *path, struct identity_files *ret_files) {
    static const char *const names[] = {"/tls.key", "/tls.crt", "/ca.crt"};
    struct stat status;
    bool is_directory = stat(path, &status) == 0 && S_ISDIR(status.st_mode);
    crypto_hash_sha256_state hash;
    crypto_hash_sha256_init(&hash);
    const unsigned count = is_directory ? 3 : 1;
    ret_files->count = count;
    for (unsigned i = 0; i < count; i++) {
        struct identity_file *file = &ret_files->file[i];
        snprintf(file->path, sizeof file->path, "%s%s", path, is_directory ? names[i] : "");
        file->error = pem_read(file->path, &file->text);
        uint64_t header[] = {(uint64_t)file->error, file->text.bytes};
        crypto_hash_sha256_update(&hash, (const uint8_t *)header, sizeof header);
        if (!file->error)
            crypto_hash_sha256_update(&hash, (const uint8_t *)file->text.data, file->text.bytes);
    }
    crypto_hash_sha256_final(&hash, ret_files->digest);
}

void identity_files_free(struct identity_files *files) {
    for (unsigned i = 0; i < files->count; i++)
        pem_text_free(&files->file[i].text);
}

/* ---- parsing ---- */

struct parser {
    struct identity *identity;
    const char *key_path, *chain_path, *ca_path;
    bool is_directory;
    unsigned chain_count; /* in a directory, the certificates after these came from ca.crt */
    char *error;
};

#define INVALID(parser, path, ...) \
    pem_fail(MRN_ERR_INVALID, (parser)->error, (parser)->path, __VA_ARGS__)

static int parse_files(struct parser *parser, const struct identity_files *files) {
    struct pem_blocks *blocks = &parser->identity->blocks;
    for (unsigned i = 0; i < files->count; i++) {
        const struct identity_file *file = &files->file[i];
        if (file->error == ENOENT && parser->is_directory)
            return pem_fail(MRN_ERR_IO, parser->error, file->path,
                            "%s; an identity is a PEM file, or a directory with tls.key, tls.crt "
                            "and ca.crt",
                            strerror(ENOENT));
        int error = file->error ? pem_fail_to_read(file->error, parser->error, file->path)
                                : pem_parse(file->path, &file->text, blocks, parser->error);
        if (error)
            return error;
        if (i != CA_FILE)
            parser->chain_count = blocks->certificate_count;
    }
    return 0;
}

/* Moves the key's certificate to the front, and reads it. */
static int find_leaf(struct parser *parser) {
    struct pem_blocks *blocks = &parser->identity->blocks;
    struct identity_facts *facts = &parser->identity->facts;
    if (blocks->key_count == 0)
        return INVALID(
            parser, key_path,
            "there is no private key; an identity has a key, its certificate and the CA");
    if (parser->chain_count == 0)
        return INVALID(
            parser, chain_path,
            "there is no certificate; an identity has a key, its certificate and the CA. "
            "If this is a CA's key, keep it off the servers");
    unsigned at = 0;
    while (at < parser->chain_count &&
           !certificate_has_key(blocks->certificates[at], blocks->keys[0]))
        at++;
    if (at == parser->chain_count)
        return INVALID(parser, key_path,
                       "the private key does not belong to the certificate; use the key that the "
                       "certificate was issued for");
    gnutls_x509_crt_t leaf = blocks->certificates[at];
    blocks->certificates[at] = blocks->certificates[0];
    blocks->certificates[0] = leaf;
    const char *problem = certificate_read_identity(leaf, &facts->own, facts->cluster);
    if (certificate_is_ca(leaf) && !facts->own.name[0])
        return INVALID(parser, key_path,
                       "this is the key of a CA, which must stay off the servers; use a file that "
                       "it issued, such as node.pem");
    if (blocks->key_count > 1)
        return INVALID(parser, key_path, "there is more than one private key; keep only one");
    return problem ? INVALID(parser, chain_path, "the certificate cannot be used: %s", problem) : 0;
}

/* In one file, the top of each chain is trusted. In a directory, ca.crt is. */
static bool is_trusted(const struct parser *parser, unsigned index) {
    const struct pem_blocks *blocks = &parser->identity->blocks;
    gnutls_x509_crt_t certificate = blocks->certificates[index];
    if (parser->is_directory)
        return index >= parser->chain_count;
    if (certificate_is_self_signed(certificate))
        return true;
    for (unsigned i = 1; i < blocks->certificate_count; i++)
        if (gnutls_x509_crt_check_issuer(certificate, blocks->certificates[i]))
            return false;
    return true;
}

static int add_ca(struct parser *parser, gnutls_x509_crt_t ca) {
    struct identity *identity = parser->identity;
    for (unsigned i = 0; i < identity->ca_count; i++)
        if (gnutls_x509_crt_equals(identity->cas[i], ca))
            return 0;
    if (identity->ca_count == WIRE_TRUSTED_CAS_MAX)
        return INVALID(parser, ca_path,
                       "there are more than %d trusted CAs; keep only those of this cluster",
                       WIRE_TRUSTED_CAS_MAX);
    identity->cas[identity->ca_count++] = ca;
    pem_append_certificate(&identity->ca_pem, ca);
    uint64_t id = certificate_key_id(ca), *slot = identity->facts.ca_ids;
    while (*slot != 0 && *slot != id)
        slot++;
    *slot = id;
    return 0;
}

static int find_cas(struct parser *parser) {
    const struct pem_blocks *blocks = &parser->identity->blocks;
    char name[CERTIFICATE_TEXT_BYTES];
    for (unsigned i = 1; i < blocks->certificate_count; i++) {
        gnutls_x509_crt_t certificate = blocks->certificates[i];
        if (gnutls_x509_crt_equals(certificate, blocks->certificates[0]))
            continue;
        if (!certificate_is_ca(certificate))
            return pem_fail(MRN_ERR_INVALID, parser->error,
                            i < parser->chain_count ? parser->chain_path : parser->ca_path,
                            "the certificate \"%s\" is not a CA, so it cannot sign others; remove "
                            "it, or issue it with basicConstraints CA:TRUE",
                            certificate_subject(certificate, name));
        int error = is_trusted(parser, i) ? add_ca(parser, certificate) : 0;
        if (error)
            return error;
    }
    if (parser->identity->ca_count == 0)
        return INVALID(parser, ca_path,
                       "there is no CA certificate; add that of the issuer, \"%s\"",
                       certificate_issuer(blocks->certificates[0], name));
    return 0;
}

static const char *explain_status(unsigned status) {
    return status & GNUTLS_CERT_INSECURE_ALGORITHM
               ? "a signature uses a weak algorithm such as SHA-1"
           : status & GNUTLS_CERT_SIGNER_NOT_CA ? "a signer is not allowed to sign certificates"
           : status & GNUTLS_CERT_SIGNER_CONSTRAINTS_FAILURE ? "it violates a CA's constraints"
           : status & GNUTLS_CERT_UNKNOWN_CRIT_EXTENSIONS ? "it has an unknown critical extension"
                                                          : "a signature does not match";
}

static uint32_t der_bytes(gnutls_x509_crt_t certificate) {
    size_t bytes = 0;
    (void)gnutls_x509_crt_export(certificate, GNUTLS_X509_FMT_DER, NULL, &bytes);
    return (uint32_t)bytes;
}

static int build_credentials(struct parser *parser) {
    struct identity *identity = parser->identity;
    struct identity_facts *facts = &identity->facts;
    struct certificate_list all = {identity->blocks.certificates,
                                   identity->blocks.certificate_count};
    struct certificate_path path;
    certificate_find_path(all, (struct certificate_list){identity->cas, identity->ca_count}, &path);
    if (!path.ca && path.status)
        return INVALID(parser, chain_path, "the certificate chain is invalid: %s; issue it again",
                       explain_status(path.status));
    facts->own.ca_id = path.ca ? certificate_key_id(path.ca) : 0;
    facts->own.expires_s = path.expires_s;
    facts->starts_s = path.starts_s;
    facts->renew_s = path.renew_s;
    facts->has_node_name = certificate_has_node_name(all.items[0], facts->cluster);
    certificate_hosts(all.items[0], facts->hosts);

    /* Send every intermediate CA, even a trusted one: the peer may trust only the root. */
    certificate_find_path(all, (struct certificate_list){0}, &path);
    for (unsigned i = 0; i < path.count; i++) {
        pem_append_certificate(&identity->chain_pem, path.items[i]);
        facts->chain_bytes += der_bytes(path.items[i]);
    }
    unsigned bits = 0;
    (void)gnutls_x509_crt_get_pk_algorithm(all.items[0], &bits);
    facts->flight_bytes = facts->chain_bytes + FLIGHT_OVERHEAD_BYTES +
                          (bits / 8 > ECC_SIGNATURE_MAX_BYTES ? bits / 8 : ECC_SIGNATURE_MAX_BYTES);
    pem_append_key(&identity->key_pem, identity->blocks.keys[0]);
    facts->key_pem = identity->key_pem.data;
    facts->chain_pem = identity->chain_pem.data;
    facts->ca_pem = identity->ca_pem.data;
    if (identity->key_pem.failed || identity->chain_pem.failed || identity->ca_pem.failed ||
        gnutls_certificate_allocate_credentials(&identity->credentials) < 0)
        return pem_fail(MRN_ERR_NO_MEMORY, parser->error, parser->key_path, "%s", strerror(ENOMEM));
    int error = gnutls_certificate_set_x509_key(identity->credentials, path.items, (int)path.count,
                                                identity->blocks.keys[0]);
    if (error >= 0)
        error = gnutls_certificate_set_x509_trust(identity->credentials, identity->cas,
                                                  (int)identity->ca_count);
    return error < 0
               ? INVALID(parser, key_path, "TLS cannot use the key: %s", gnutls_strerror(error))
               : 0;
}

int identity_parse(const struct identity_files *files, struct identity **ret_identity,
                   char ret_error[IDENTITY_ERROR_BYTES]) {
    bool is_directory = files->count > 1;
    struct parser parser = {.identity = calloc(1, sizeof *parser.identity),
                            .key_path = files->file[KEY_FILE].path,
                            .chain_path = files->file[is_directory ? CHAIN_FILE : KEY_FILE].path,
                            .ca_path = files->file[is_directory ? CA_FILE : KEY_FILE].path,
                            .is_directory = is_directory,
                            .error = ret_error};
    *ret_identity = NULL;
    if (!parser.identity)
        return pem_fail(MRN_ERR_NO_MEMORY, ret_error, parser.key_path, "%s", strerror(ENOMEM));
    atomic_init(&parser.identity->references, 1);
    int error;
    if ((error = parse_files(&parser, files)) || (error = find_leaf(&parser)) ||
        (error = find_cas(&parser)) || (error = build_credentials(&parser))) {
        identity_release(parser.identity);
        return error;
    }
    *ret_identity = parser.identity;
    return 0;
}

int identity_load(const char *path, struct identity **ret_identity,
                  char ret_error[IDENTITY_ERROR_BYTES]) {
    struct identity_files files;
    identity_files_read(path, &files);
    /* A directory can be swapped between two of its files, so read until two passes agree. */
    for (unsigned i = 1; files.count > 1 && i < READ_TRIES; i++) {
        uint8_t before[IDENTITY_DIGEST_BYTES];
        memcpy(before, files.digest, sizeof before);
        identity_files_free(&files);
        identity_files_read(path, &files);
        if (memcmp(before, files.digest, sizeof before) == 0)
            break;
    }
    int error = identity_parse(&files, ret_identity, ret_error);
    identity_files_free(&files);
    return error;
}

struct identity *identity_retain(struct identity *identity) {
    uint32_t before = atomic_fetch_add(&identity->references, 1);
    assert(before > 0); /* a reload must not free an identity that is being retained */
    return identity;
}

void identity_release(struct identity *identity) {
    if (!identity || atomic_fetch_sub(&identity->references, 1) != 1)
        return;
    if (identity->credentials)
        gnutls_certificate_free_credentials(identity->credentials);
    pem_blocks_free(&identity->blocks);
    pem_text_free(&identity->key_pem);
    pem_text_free(&identity->chain_pem);
    pem_text_free(&identity->ca_pem);
    free(identity);
}

const struct identity_facts *identity_facts(const struct identity *identity) {
    return &identity->facts;
}

gnutls_certificate_credentials_t identity_credentials(const struct identity *identity) {
    return identity->credentials;
}

/* ---- verifying ---- */

#define REFUSE(refusal, ...) \
    ((enum identity_refusal)pem_fail((refusal), ret_error, NULL, __VA_ARGS__))

static enum identity_refusal verify_chain(const struct identity *identity,
                                          struct certificate_list chain, uint32_t roles,
                                          struct peer_identity *ret_peer,
                                          char ret_error[IDENTITY_ERROR_BYTES]) {
    char cluster[IDENTITY_NAME_BYTES], subject[CERTIFICATE_TEXT_BYTES],
        text[CERTIFICATE_TEXT_BYTES];
    const char *problem = certificate_read_identity(chain.items[0], ret_peer, cluster);
    const char *name =
        ret_peer->name[0] ? ret_peer->name : certificate_subject(chain.items[0], subject);
    struct certificate_path path;
    certificate_find_path(chain, (struct certificate_list){identity->cas, identity->ca_count},
                          &path);
    ret_peer->expires_s = path.expires_s;
    if (!path.ca && path.status)
        return REFUSE(IDENTITY_WRONG_CA, "the chain of certificate \"%s\" is invalid: %s", name,
                      explain_status(path.status));
    if (!path.ca)
        return REFUSE(IDENTITY_WRONG_CA,
                      "certificate \"%s\" is from the CA \"%s\", which this process does not "
                      "trust; it trusts \"%s\"%s",
                      name, certificate_issuer(path.items[path.count - 1], text),
                      certificate_subject(identity->cas[0], (char[CERTIFICATE_TEXT_BYTES]){0}),
                      identity->ca_count > 1 ? " and others" : "");
    ret_peer->ca_id = certificate_key_id(path.ca);
    if (problem)
        return REFUSE(IDENTITY_MALFORMED, "certificate \"%s\" cannot be used: %s", name, problem);
    if (strcmp(cluster, identity->facts.cluster) != 0)
        return REFUSE(IDENTITY_WRONG_CLUSTER, "certificate \"%s\" is for cluster %s, not for %s",
                      name, cluster, identity->facts.cluster);
    int64_t now_s = time(NULL);
    if (now_s > path.expires_s)
        return REFUSE(IDENTITY_EXPIRED, "certificate \"%s\" or its CA expired at %s; renew it",
                      name, certificate_format_time(path.expires_s, text));
    if (now_s < path.starts_s)
        return REFUSE(IDENTITY_NOT_YET_VALID,
                      "certificate \"%s\" or its CA is not valid before %s; check the clocks", name,
                      certificate_format_time(path.starts_s, text));
    if (roles && !(ret_peer->roles & roles)) {
        char listed[IDENTITY_ROLES_TEXT_BYTES], needed[IDENTITY_ROLES_TEXT_BYTES];
        identity_roles_format(ret_peer->roles, listed);
        identity_roles_format(roles, needed);
        return REFUSE(IDENTITY_WRONG_ROLE, "certificate \"%s\" has the role %s, but needs %s%s",
                      name, listed, strchr(needed, ',') ? "one of " : "", needed);
    }
    ret_error[0] = '\0';
    return IDENTITY_ACCEPTED;
}

enum identity_refusal identity_verify_chain(const struct identity *identity,
                                            const gnutls_datum_t *chain, unsigned count,
                                            uint32_t roles, struct peer_identity *ret_peer,
                                            char ret_error[IDENTITY_ERROR_BYTES]) {
    *ret_peer = (struct peer_identity){0};
    if (!chain || count == 0)
        return REFUSE(IDENTITY_NO_CERTIFICATE, "the peer sent no certificate");
    struct pem_blocks parsed = {0};
    bool readable = count <= PEM_CERTIFICATES_MAX;
    for (unsigned i = 0; readable && i < count; i++) {
        readable = gnutls_x509_crt_init(&parsed.certificates[i]) == 0;
        parsed.certificate_count += readable;
        readable = readable && gnutls_x509_crt_import(parsed.certificates[i], &chain[i],
                                                      GNUTLS_X509_FMT_DER) == 0;
    }
    enum identity_refusal refusal =
        readable ? verify_chain(identity, (struct certificate_list){parsed.certificates, count},
                                roles, ret_peer, ret_error)
                 : REFUSE(IDENTITY_MALFORMED,
                          "the peer sent a damaged certificate, or more than %d certificates",
                          PEM_CERTIFICATES_MAX);
    pem_blocks_free(&parsed);
    return refusal;
}

enum identity_refusal identity_verify(const struct identity *identity, gnutls_session_t session,
                                      uint32_t roles, struct peer_identity *ret_peer,
                                      char ret_error[IDENTITY_ERROR_BYTES]) {
    unsigned count = 0;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(session, &count);
    return identity_verify_chain(identity, chain, count, roles, ret_peer, ret_error);
}
