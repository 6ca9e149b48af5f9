#include "tests/unit/handshakes/certificates.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <sodium.h>

#define DAY_S 86400
#define OK(call) assert_int_equal(call, 0)

static char directory[] = "/tmp/maroon-handshakes-XXXXXX";
static int saved_stderr;

static struct certificate begin(const struct certificate *issuer, const char *name, int from_s,
                                int until_s) {
    static uint8_t serial;
    struct certificate c = {.issuer = issuer};
    uint8_t serial_bytes[] = {1, ++serial};
    OK(gnutls_x509_privkey_init(&c.key));
    OK(gnutls_x509_privkey_generate(c.key, GNUTLS_PK_ECDSA,
                                    GNUTLS_CURVE_TO_BITS(GNUTLS_ECC_CURVE_SECP256R1), 0));
    OK(gnutls_x509_crt_init(&c.crt));
    OK(gnutls_x509_crt_set_version(c.crt, 3));
    OK(gnutls_x509_crt_set_key(c.crt, c.key));
    OK(gnutls_x509_crt_set_serial(c.crt, serial_bytes, sizeof serial_bytes));
    OK(gnutls_x509_crt_set_dn_by_oid(c.crt, GNUTLS_OID_X520_COMMON_NAME, 0, name,
                                     (unsigned)strlen(name)));
    OK(gnutls_x509_crt_set_activation_time(c.crt, time(NULL) + from_s));
    OK(gnutls_x509_crt_set_expiration_time(c.crt, time(NULL) + until_s));
    return c;
}

static struct certificate sign(struct certificate c) {
    const struct certificate *by = c.issuer ? c.issuer : &c;
    OK(gnutls_x509_crt_sign2(c.crt, by->crt, by->key, GNUTLS_DIG_SHA256, 0));
    return c;
}

struct certificate issue_ca(const struct certificate *issuer, const char *name) {
    struct certificate c = begin(issuer, name, -DAY_S, 365 * DAY_S);
    OK(gnutls_x509_crt_set_basic_constraints(c.crt, 1, -1));
    OK(gnutls_x509_crt_set_key_usage(c.crt, GNUTLS_KEY_KEY_CERT_SIGN));
    return sign(c);
}

struct certificate issue(const struct certificate *issuer, const char *uri, int from_s,
                         int until_s) {
    struct certificate c = begin(issuer, strrchr(uri, '/') + 1, from_s, until_s);
    const char *host = "test" IDENTITY_DNS_SUFFIX;
    OK(gnutls_x509_crt_set_basic_constraints(c.crt, 0, -1));
    OK(gnutls_x509_crt_set_key_usage(c.crt, GNUTLS_KEY_DIGITAL_SIGNATURE));
    OK(gnutls_x509_crt_set_subject_alt_name(c.crt, GNUTLS_SAN_URI, uri, (unsigned)strlen(uri),
                                            GNUTLS_FSAN_APPEND));
    if (strstr(uri, "/node/"))
        OK(gnutls_x509_crt_set_subject_alt_name(c.crt, GNUTLS_SAN_DNSNAME, host,
                                                (unsigned)strlen(host), GNUTLS_FSAN_APPEND));
    return sign(c);
}

void certificate_free(struct certificate *c) {
    gnutls_x509_crt_deinit(c->crt);
    gnutls_x509_privkey_deinit(c->key);
}

static void put(FILE *file, gnutls_datum_t pem) {
    assert_int_equal(fwrite(pem.data, 1, pem.size, file), pem.size);
    gnutls_free(pem.data);
}

static void put_chain(FILE *file, const struct certificate *c) {
    for (gnutls_datum_t pem; c; c = c->issuer) {
        OK(gnutls_x509_crt_export2(c->crt, GNUTLS_X509_FMT_PEM, &pem));
        put(file, pem);
    }
}

static const char *path_of(const char *name) {
    static char path[128];
    snprintf(path, sizeof path, "%s/%s", directory, name);
    return path;
}

const char *identity_write(const char *name, const struct certificate *own,
                           const struct certificate *also_trusted) {
    char temporary[128];
    gnutls_datum_t pem;
    snprintf(temporary, sizeof temporary, "%s/new", directory);
    FILE *file = fdopen(open(temporary, O_WRONLY | O_CREAT | O_TRUNC, 0600), "w");
    assert_non_null(file);
    OK(gnutls_x509_privkey_export2_pkcs8(own->key, GNUTLS_X509_FMT_PEM, NULL, GNUTLS_PKCS_PLAIN,
                                         &pem));
    put(file, pem);
    put_chain(file, own);
    put_chain(file, also_trusted);
    OK(fclose(file));
    OK(rename(temporary, path_of(name)));
    return path_of(name);
}

struct security *security_of(const char *name, enum identity_role role, struct certificate own,
                             const struct certificate *also_trusted) {
    struct security *security;
    char error[IDENTITY_ERROR_BYTES];
    struct security_setup setup = {.identity_path = identity_write(name, &own, also_trusted),
                                   .mode = SECURITY_REQUIRED,
                                   .role = role};
    certificate_free(&own);
    if (security_open(&setup, &security, error))
        fail_msg("%s", error);
    return security;
}

void certificates_begin(void) {
    assert_true(sodium_init() >= 0);
    assert_non_null(mkdtemp(directory));
    int log = open(path_of("log"), O_WRONLY | O_CREAT | O_APPEND, 0600);
    saved_stderr = dup(STDERR_FILENO);
    assert_int_equal(dup2(log, STDERR_FILENO), STDERR_FILENO);
    close(log);
}

void certificates_end(void) {
    char line[2048];
    dup2(saved_stderr, STDERR_FILENO);
    close(saved_stderr);
    FILE *log = fopen(path_of("log"), "r");
    assert_non_null(log);
    while (fgets(line, sizeof line, log))
        fputs(line, stderr);
    fclose(log);
    DIR *files = opendir(directory);
    assert_non_null(files);
    for (struct dirent *entry; (entry = readdir(files));)
        (void)unlinkat(dirfd(files), entry->d_name, 0);
    closedir(files);
    OK(rmdir(directory));
}

uint32_t logged(const char *first, const char *second) {
    char line[2048];
    uint32_t count = 0;
    FILE *log = fopen(path_of("log"), "r");
    assert_non_null(log);
    while (fgets(line, sizeof line, log))
        count += strstr(line, first) && strstr(line, second);
    fclose(log);
    return count;
}
