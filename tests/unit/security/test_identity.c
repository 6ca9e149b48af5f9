/* Verifying a peer's chain, and reloading an identity. tests/deploy/test_certificates.py covers the
 * file formats and the commands. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/alarms.h"
#include "security/issuer.h"
#include "security/pem.h"
#include "security/revocations.h"
#include "security/security.h"

#define DAY_S INT64_C(86400)
#define NODE .name = "n", .roles = IDENTITY_ROLE_NODE
#define REQUEST(...) (&(struct issuer_request){__VA_ARGS__})
#define WAIT_UNTIL(condition)                          \
    for (int tries = 0; !(condition); usleep(10000)) { \
        assert_true(++tries < 6000);                   \
    }

static char directory[] = "/tmp/maroon-identity-XXXXXX", error[IDENTITY_ERROR_BYTES];
static struct issuer *ours, *theirs;
static struct peer_identity peer;

static struct identity *issue(const struct issuer *issuer, const struct issuer_request *request,
                              const char *path) {
    struct identity *identity;
    assert_int_equal(issuer_issue(issuer, request, path, error), 0);
    assert_int_equal(identity_load(path, &identity, error), 0);
    return identity;
}

static enum identity_refusal verify_blocks(const struct identity *own,
                                           const struct pem_blocks *blocks, uint32_t roles) {
    gnutls_datum_t chain[PEM_CERTIFICATES_MAX] = {0};
    unsigned count = blocks->certificate_count;
    for (unsigned i = 0; i < count; i++)
        assert_int_equal(
            gnutls_x509_crt_export2(blocks->certificates[i], GNUTLS_X509_FMT_DER, &chain[i]), 0);
    enum identity_refusal refusal = identity_verify_chain(own, chain, count, roles, &peer, error);
    for (unsigned i = 0; i < count; i++)
        gnutls_free(chain[i].data);
    return refusal;
}

/* The peer sends every certificate of its file, as curl does. */
static enum identity_refusal verify(const struct identity *own, const struct issuer *issuer,
                                    const struct issuer_request *request) {
    struct pem_blocks blocks = {0};
    assert_int_equal(issuer_issue(issuer, request, "peer.pem", error), 0);
    assert_int_equal(pem_load("peer.pem", &blocks, error), 0);
    enum identity_refusal refusal = verify_blocks(own, &blocks, IDENTITY_ROLE_NODE);
    pem_blocks_free(&blocks);
    return refusal;
}

static void refusals_name_their_cause(void **state) {
    (void)state;
    struct identity *own = issue(ours, REQUEST(NODE), "own.pem");
    int64_t now_s = time(NULL);
    assert_int_equal(verify(own, ours, REQUEST(NODE, .expires_s = now_s + DAY_S)),
                     IDENTITY_ACCEPTED);
    assert_string_equal(peer.name, "n");
    assert_int_equal(peer.expires_s, now_s + DAY_S);
    assert_int_equal(peer.ca_id, identity_facts(own)->ca_ids[0]);
    assert_int_equal(verify(own, theirs, REQUEST(NODE)), IDENTITY_WRONG_CA);
    assert_string_equal(peer.name, "n");
    assert_int_equal(peer.ca_id, 0);
    assert_int_equal(verify(own, ours, REQUEST(NODE, .cluster = "other")), IDENTITY_WRONG_CLUSTER);
    assert_non_null(strstr(error, "cluster other"));
    assert_int_equal(verify(own, ours, REQUEST(.name = "a", .roles = IDENTITY_ROLE_ADMIN)),
                     IDENTITY_WRONG_ROLE);
    assert_int_equal(verify(own, ours, REQUEST(NODE, .expires_s = 1000)), IDENTITY_EXPIRED);
    assert_non_null(strstr(error, "1970-01-01T00:16:40Z"));
    assert_int_equal(verify(own, ours, REQUEST(NODE, .starts_s = now_s + DAY_S)),
                     IDENTITY_NOT_YET_VALID);
    assert_int_equal(identity_verify_chain(own, NULL, 0, 0, &peer, error), IDENTITY_NO_CERTIFICATE);
    gnutls_datum_t garbage = {(unsigned char *)directory, sizeof directory};
    assert_int_equal(identity_verify_chain(own, &garbage, 1, 0, &peer, error), IDENTITY_MALFORMED);
    identity_release(own);
}

/* Processes share a file, so its key must not be able to create another identity. */
static void only_a_ca_signs(void **state) {
    (void)state;
    struct identity *own = issue(ours, REQUEST(NODE), "own.pem");
    struct pem_blocks chain = {0}, ca = {0};
    identity_release(issue(ours, REQUEST(.name = "a", .roles = IDENTITY_ROLE_ADMIN), "peer.pem"));
    assert_int_equal(pem_load("peer.pem", &chain, error), 0);
    assert_int_equal(pem_load("own.pem", &chain, error), 0);
    gnutls_x509_crt_t forged = chain.certificates[0], signer = chain.certificates[2];
    assert_int_equal(verify_blocks(own, &chain, 0), IDENTITY_ACCEPTED);

    /* It names the CA as its issuer, but has another key's signature. */
    assert_int_equal(
        gnutls_x509_crt_sign2(forged, chain.certificates[1], chain.keys[1], GNUTLS_DIG_SHA256, 0),
        0);
    assert_int_equal(verify_blocks(own, &chain, 0), IDENTITY_WRONG_CA);
    assert_non_null(strstr(error, "signature does not match"));

    /* It names our own certificate as its issuer. GnuTLS replaces an authority key ID only as DER. */
    uint8_t authority[24] = {0x30, 22, 0x80, 20};
    size_t bytes = 20;
    assert_int_equal(gnutls_x509_crt_get_subject_key_id(signer, authority + 4, &bytes, NULL), 0);
    assert_int_equal(gnutls_x509_crt_set_extension_by_oid(forged,
                                                          GNUTLS_X509EXT_OID_AUTHORITY_KEY_ID,
                                                          authority, sizeof authority, 0),
                     0);
    assert_int_equal(gnutls_x509_crt_sign2(forged, signer, chain.keys[1], GNUTLS_DIG_SHA256, 0), 0);
    assert_int_equal(verify_blocks(own, &chain, 0), IDENTITY_WRONG_CA);
    assert_non_null(strstr(error, "violates a CA's constraints"));

    assert_int_equal(issuer_save(ours, "ca.key", error), 0);
    assert_int_equal(pem_load("ca.key", &ca, error), 0);
    assert_int_not_equal(verify_blocks(own, &ca, 0), IDENTITY_ACCEPTED);
    pem_blocks_free(&ca);
    pem_blocks_free(&chain);
    identity_release(own);
}

static void write_text(const char *path, const char *text, size_t bytes) {
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_int_equal(fwrite(text, 1, bytes, file), bytes);
    assert_int_equal(fclose(file), 0);
}

static void a_truncated_file_never_loads(void **state) {
    (void)state;
    struct pem_text text;
    struct identity *identity = issue(ours, REQUEST(NODE), "own.pem");
    identity_release(identity);
    assert_int_equal(pem_read("own.pem", &text), 0);
    for (size_t bytes = text.bytes - 1; bytes-- > 0;) {
        assert_int_equal(truncate("own.pem", (off_t)bytes), 0);
        assert_int_not_equal(identity_load("own.pem", &identity, error), 0);
    }
    pem_text_free(&text);
}

/* Updates the directory "." as the kubelet updates a Secret. */
static void publish(const char *version, const struct issuer *issuer,
                    const struct issuer_request *request) {
    struct identity *identity = issue(issuer, request, "own.pem");
    const struct identity_facts *facts = identity_facts(identity);
    const char *files[][2] = {
        {"tls.key", facts->key_pem}, {"tls.crt", facts->chain_pem}, {"ca.crt", facts->ca_pem}};
    assert_int_equal(mkdir(version, 0700), 0);
    for (size_t i = 0; i < 3; i++) {
        char path[64];
        snprintf(path, sizeof path, "%s/%s", version, files[i][0]);
        write_text(path, files[i][1], strlen(files[i][1]));
        snprintf(path, sizeof path, "..data/%s", files[i][0]);
        assert_true(symlink(path, files[i][0]) == 0 || access(files[i][0], F_OK) == 0);
    }
    assert_int_equal(symlink(version, "..next"), 0);
    assert_int_equal(rename("..next", "..data"), 0);
    identity_release(identity);
}

/* Sets the string that `context` points to to NULL if the text contains it. */
static void find_part(void *context, const char *text) {
    const char **part = context;
    if (*part && strstr(text, *part))
        *part = NULL;
}

static bool has_alarm(struct security *security, enum alarm alarm, const char *part) {
    struct alarms alarms = {.on_text = find_part, .context = &part};
    security_identity_alarms(security, &alarms);
    return alarms.raised[alarm] && !part;
}

static bool warns(const struct issuer_request *request) {
    struct identity *identity;
    assert_int_equal(issuer_issue(ours, request, "short.pem", error), 0);
    assert_int_equal(identity_load("short.pem", &identity, error), 0);
    bool warning = security_expiry_warning(identity_facts(identity), error);
    identity_release(identity);
    return warning;
}

static void a_short_certificate_warns_in_its_last_quarter(void **state) {
    (void)state;
    for (int days = 1; days <= 7; days++) {
        int64_t end_s = time(NULL) + days * DAY_S;
        assert_int_equal(warns(REQUEST(NODE, .expires_s = end_s, .lifetime_s = 7 * DAY_S)),
                         days == 1);
        assert_int_equal(warns(REQUEST(NODE, .expires_s = end_s, .starts_s = end_s - 7 * DAY_S)),
                         days == 1);
    }
}

static void changes_are_loaded_and_mistakes_raise_alarms(void **state) {
    (void)state;
    struct security *security;
    struct security_setup setup = {
        .identity_path = ".", .mode = SECURITY_REQUIRED, .role = IDENTITY_ROLE_NODE};
    publish("v1", ours, REQUEST(NODE, .expires_s = time(NULL) + 31 * DAY_S));
    assert_int_equal(security_open(&setup, &security, error), 0);
    assert_false(has_alarm(security, ALARM_certificate_expires, ""));
    uint32_t version = security_identity_version(security);
    struct identity *first = security_identity(security);
    struct peer_identity known = identity_facts(first)->own;

    assert_int_equal(truncate("tls.crt", 100), 0);
    WAIT_UNTIL(has_alarm(security, ALARM_identity_file_unusable, "tls.crt: line 1"));
    write_text("tls.crt", identity_facts(first)->chain_pem,
               strlen(identity_facts(first)->chain_pem));
    WAIT_UNTIL(!has_alarm(security, ALARM_identity_file_unusable, ""));
    publish("v2", ours, REQUEST(NODE, .cluster = "other"));
    WAIT_UNTIL(has_alarm(security, ALARM_identity_file_unusable, "cluster other"));
    assert_int_equal(security_identity_version(security), version);
    assert_int_equal(security_recheck(security, &known), IDENTITY_ACCEPTED);

    publish("expired", ours, REQUEST(NODE, .expires_s = 1000));
    WAIT_UNTIL(has_alarm(security, ALARM_identity_file_unusable, "expired at 1970"));
    assert_int_equal(revocations_add(security_revocations(security), "gone"), 0);
    publish("revoked", ours, REQUEST(.name = "gone", .roles = IDENTITY_ROLE_NODE));
    WAIT_UNTIL(has_alarm(security, ALARM_identity_file_unusable, "\"gone\" is revoked"));
    publish("early", ours, REQUEST(NODE, .starts_s = time(NULL) + DAY_S));
    WAIT_UNTIL(has_alarm(security, ALARM_identity_file_unusable, "not valid before"));
    assert_int_equal(security_identity_version(security), version);
    int64_t starts_s = time(NULL) + 2;
    publish("soon", ours,
            REQUEST(.name = "soon", .roles = IDENTITY_ROLE_NODE, .starts_s = starts_s));
    WAIT_UNTIL(security_identity_version(security) == version + 1);
    assert_true(time(NULL) >= starts_s);

    /* An unrelated CA is accepted only once the current identity is of no use. */
    publish("v3", theirs, REQUEST(NODE, .expires_s = time(NULL) + 29 * DAY_S));
    WAIT_UNTIL(has_alarm(security, ALARM_identity_file_unusable, "restart the process"));
    assert_int_equal(security_recheck(security, &known), IDENTITY_ACCEPTED);
    assert_int_equal(revocations_add(security_revocations(security), "soon"), 0);
    WAIT_UNTIL(has_alarm(security, ALARM_certificate_expires, "renew"));
    assert_false(has_alarm(security, ALARM_identity_file_unusable, ""));
    assert_int_equal(security_identity_version(security), version + 2);
    assert_int_equal(security_recheck(security, &known), IDENTITY_WRONG_CA);
    known.expires_s = 1;
    assert_int_equal(security_recheck(security, &known), IDENTITY_EXPIRED);
    assert_int_equal(revocations_add(security_revocations(security), "n"), 0);
    assert_int_equal(security_recheck(security, &known), IDENTITY_REVOKED);
    security_close(security);
    assert_int_equal(verify(first, ours, REQUEST(NODE)), IDENTITY_ACCEPTED); /* still referenced */
    identity_release(first);
}

static int set_up(void **state) {
    (void)state;
    return !mkdtemp(directory) || chdir(directory) || issuer_create("main", &ours, error) ||
           issuer_create("main", &theirs, error);
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk) {
    (void)status, (void)type, (void)walk;
    return remove(path);
}

static int tear_down(void **state) {
    (void)state;
    issuer_destroy(ours);
    issuer_destroy(theirs);
    return nftw(directory, remove_entry, 4, FTW_DEPTH | FTW_PHYS);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(refusals_name_their_cause),
        cmocka_unit_test(only_a_ca_signs),
        cmocka_unit_test(a_truncated_file_never_loads),
        cmocka_unit_test(a_short_certificate_warns_in_its_last_quarter),
        cmocka_unit_test(changes_are_loaded_and_mistakes_raise_alarms),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
