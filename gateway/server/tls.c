#include "gateway/server/tls.h"

#include <errno.h>
#include <fcntl.h>
#include <gnutls/x509.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/log.h"
#include "gateway/server/loop.h"

/* TLS 1.2 and 1.3, with ephemeral elliptic-curve key exchange and AEAD ciphers, as HTTP/2 requires. */
#define PRIORITIES                                                                      \
    "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2:-CIPHER-ALL:+AES-128-GCM:+AES-256-GCM:" \
    "+CHACHA20-POLY1305:-KX-ALL:+ECDHE-ECDSA:+ECDHE-RSA:-GROUP-DH-ALL"
#define FILE_MAX_BYTES 262144
#define RELOAD_MS 500
#define DIGEST_BYTES 32

struct certificate {
    gnutls_certificate_credentials_t credentials;
    uint32_t references;
};

struct file {
    const char *key, *path; /* key: of the configuration */
    gnutls_datum_t content;
    int error;
};

struct files {
    struct file chain, key;
    uint8_t digest[DIGEST_BYTES];
};

static struct {
    const struct config *config; /* NULL: TLS is off */
    gnutls_priority_t priorities;
    gnutls_datum_t ticket_key;
    struct certificate *current;        /* the loop's */
    _Atomic(struct certificate *) next; /* loaded, and not yet taken by the loop */
    uint8_t tried[DIGEST_BYTES], seen[DIGEST_BYTES];
    uint64_t seen_ms;
    bool warned; /* that the newest certificate has expired */
    _Atomic uint64_t expiry_s;
} tls;

/* ---- loading ---- */

static int read_content(int fd, gnutls_datum_t *content) {
    content->data = malloc(FILE_MAX_BYTES);
    if (!content->data)
        return ENOMEM;
    ssize_t count;
    while ((count = read(fd, content->data + content->size, FILE_MAX_BYTES - content->size)) > 0)
        content->size += (unsigned)count;
    return count < 0 ? errno : content->size == FILE_MAX_BYTES ? EFBIG : 0;
}

static void read_file(struct file *file, const char *key, const char *path,
                      crypto_generichash_state *hash) {
    *file = (struct file){.key = key, .path = path};
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    file->error = fd < 0 ? errno : read_content(fd, &file->content);
    if (fd >= 0)
        close(fd);
    crypto_generichash_update(hash, (const uint8_t *)&file->error, sizeof file->error);
    if (!file->error)
        crypto_generichash_update(hash, file->content.data, file->content.size);
}

static void read_files(struct files *ret_files) {
    const char *chain = tls.config->http_certificate_file, *key = tls.config->http_key_file;
    crypto_generichash_state hash;
    crypto_generichash_init(&hash, NULL, 0, DIGEST_BYTES);
    read_file(&ret_files->chain, "http-certificate-file", chain, &hash);
    read_file(&ret_files->key, *key ? "http-key-file" : "http-certificate-file", *key ? key : chain,
              &hash);
    crypto_generichash_final(&hash, ret_files->digest, DIGEST_BYTES);
}

static void free_file(struct file *file) {
    if (file->content.data)
        sodium_memzero(file->content.data, file->content.size);
    free(file->content.data);
}

static void free_files(struct files *files) {
    free_file(&files->chain);
    free_file(&files->key);
}

static bool fail(const struct file *file, const char *why, char ret_error[CONFIG_ERROR_BYTES]) {
    snprintf(ret_error, CONFIG_ERROR_BYTES, "%s: %s: %s", file->key, file->path, why);
    return false;
}

static bool has_text(const struct file *file, const char *text) {
    return memmem(file->content.data, file->content.size, text, strlen(text)) != NULL;
}

/* Finds the usual mistakes, for which GnuTLS has only general messages. */
static bool check_files(const struct files *files, char ret_error[CONFIG_ERROR_BYTES]) {
    const struct file *chain = &files->chain, *key = &files->key;
    if (chain->error || key->error)
        return fail(chain->error ? chain : key, strerror(chain->error ? chain->error : key->error),
                    ret_error);
    if (!has_text(chain, "BEGIN CERTIFICATE-"))
        return fail(chain, "the file contains no certificate in PEM format", ret_error);
    if (!has_text(key, "PRIVATE KEY-"))
        return fail(key,
                    "the file contains no private key in PEM format; set http-key-file to the "
                    "key's file",
                    ret_error);
    if (has_text(key, "ENCRYPTED PRIVATE KEY-") || has_text(key, "4,ENCRYPTED"))
        return fail(key, "the private key is encrypted; remove its passphrase with `openssl pkey`",
                    ret_error);
    return true;
}

static time_t read_expiry_s(gnutls_certificate_credentials_t credentials) {
    gnutls_datum_t leaf;
    gnutls_x509_crt_t parsed;
    if (gnutls_certificate_get_crt_raw(credentials, 0, 0, &leaf) || gnutls_x509_crt_init(&parsed))
        return 0;
    time_t expiry_s = gnutls_x509_crt_import(parsed, &leaf, GNUTLS_X509_FMT_DER)
                          ? 0
                          : gnutls_x509_crt_get_expiration_time(parsed);
    gnutls_x509_crt_deinit(parsed);
    return expiry_s > 0 ? expiry_s : 0;
}

static bool load(const struct files *files, char ret_error[CONFIG_ERROR_BYTES]) {
    memcpy(tls.tried, files->digest, DIGEST_BYTES);
    if (!check_files(files, ret_error))
        return false;
    struct certificate *certificate = calloc(1, sizeof *certificate);
    if (!certificate || gnutls_certificate_allocate_credentials(&certificate->credentials)) {
        free(certificate);
        return fail(&files->chain, strerror(ENOMEM), ret_error);
    }
    certificate->references = 1;
    int error = gnutls_certificate_set_x509_key_mem(certificate->credentials, &files->chain.content,
                                                    &files->key.content, GNUTLS_X509_FMT_PEM);
    if (error < 0) {
        tls_detach(certificate);
        if (error == GNUTLS_E_CERTIFICATE_KEY_MISMATCH)
            return fail(&files->key,
                        "the private key does not belong to the first certificate in "
                        "http-certificate-file",
                        ret_error);
        char why[160];
        snprintf(why, sizeof why, "the certificate or its key is damaged: %s",
                 gnutls_strerror(error));
        return fail(&files->chain, why, ret_error);
    }
    time_t expiry_s = read_expiry_s(certificate->credentials);
    tls_detach(atomic_exchange(&tls.next, certificate));
    atomic_store(&tls.expiry_s, (uint64_t)expiry_s);
    tls.warned = false;
    return true;
}

bool tls_start(const struct config *config, char ret_error[CONFIG_ERROR_BYTES]) {
    if (!*config->http_certificate_file) {
        snprintf(ret_error, CONFIG_ERROR_BYTES,
                 "http-key-file is set, but http-certificate-file is not; set both to use TLS");
        return !*config->http_key_file;
    }
    int error = gnutls_priority_init(&tls.priorities, PRIORITIES, NULL);
    if (!error)
        error = gnutls_session_ticket_key_generate(&tls.ticket_key);
    if (error || sodium_init() < 0) {
        snprintf(ret_error, CONFIG_ERROR_BYTES, "cannot initialize TLS: %s",
                 error ? gnutls_strerror(error) : "libsodium failed");
        return false;
    }
    tls.config = config;
    struct files files;
    read_files(&files);
    bool loaded = load(&files, ret_error);
    free_files(&files);
    return loaded;
}

static const char *format_expiry(char text[32]) {
    time_t expiry_s = (time_t)tls_expiry_s();
    struct tm parts;
    strftime(text, 32, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&expiry_s, &parts));
    return text;
}

void tls_reload(void) {
    if (!tls.config || clock_now_ms() - tls.seen_ms < RELOAD_MS)
        return;
    tls.seen_ms = clock_now_ms();
    char error[CONFIG_ERROR_BYTES], expiry[32];
    struct files files;
    read_files(&files);
    /* A renewal writes two files, so wait until they have stopped changing. */
    if (!memcmp(files.digest, tls.seen, DIGEST_BYTES) &&
        memcmp(files.digest, tls.tried, DIGEST_BYTES)) {
        if (load(&files, error))
            mrn_log_info("certificate_reloaded", "expires=%s", format_expiry(expiry));
        else
            mrn_log_warning("certificate_refused",
                            "why=%s do=\"fix the files; the previous certificate stays in use\"",
                            mrn_log_quote(error));
    }
    memcpy(tls.seen, files.digest, DIGEST_BYTES);
    free_files(&files);
    if (!tls.warned && (uint64_t)time(NULL) > tls_expiry_s()) {
        tls.warned = true;
        mrn_log_warning("certificate_expired", "expired=%s do=\"renew http-certificate-file\"",
                        format_expiry(expiry));
    }
}

void tls_stop(void) {
    if (!tls.config)
        return;
    tls_detach(atomic_exchange(&tls.next, NULL));
    tls_detach(tls.current);
    gnutls_priority_deinit(tls.priorities);
    sodium_memzero(tls.ticket_key.data, tls.ticket_key.size);
    gnutls_free(tls.ticket_key.data);
    tls.config = NULL;
}

bool tls_is_enabled(void) {
    return tls.config != NULL;
}

uint64_t tls_expiry_s(void) {
    return atomic_load(&tls.expiry_s);
}

/* ---- sessions ---- */

/* A handshake takes as long as a hundred calls, so packets get a turn before each. */
static int on_client_hello(gnutls_session_t session, unsigned type, unsigned when,
                           unsigned incoming, const gnutls_datum_t *message) {
    (void)session, (void)type, (void)when, (void)incoming, (void)message;
    loop_count(LOOP_TURN_BYTES);
    loop_take_turns();
    return 0;
}

struct certificate *tls_attach(gnutls_session_t session) {
    struct certificate *next = atomic_exchange(&tls.next, NULL);
    if (next) {
        tls_detach(tls.current);
        tls.current = next;
    }
    if (gnutls_priority_set(session, tls.priorities) ||
        gnutls_session_ticket_enable_server(session, &tls.ticket_key) ||
        gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, tls.current->credentials))
        return NULL;
    gnutls_handshake_set_hook_function(session, GNUTLS_HANDSHAKE_CLIENT_HELLO, GNUTLS_HOOK_PRE,
                                       on_client_hello);
    tls.current->references++;
    return tls.current;
}

void tls_detach(struct certificate *certificate) {
    if (!certificate || --certificate->references)
        return;
    gnutls_certificate_free_credentials(certificate->credentials);
    free(certificate);
}
