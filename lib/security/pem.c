#include "security/pem.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <maroon/error.h>

#include "common/text.h"

#define BEGIN "-----BEGIN "
#define END "-----END "
#define DASHES "-----"
#define PATH_SHOWN_BYTES 200

int pem_fail(int code, char ret_error[IDENTITY_ERROR_BYTES], const char *path, const char *format,
             ...) {
    int at = path ? snprintf(ret_error, IDENTITY_ERROR_BYTES, "%.*s: ", PATH_SHOWN_BYTES, path) : 0;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(ret_error + at, IDENTITY_ERROR_BYTES - (size_t)at, format, arguments);
    va_end(arguments);
    text_clean_string(ret_error);
    return code;
}

/* ---- text ---- */

void pem_text_free(struct pem_text *text) {
    if (text->data)
        explicit_bzero(text->data, text->bytes);
    free(text->data);
    *text = (struct pem_text){0};
}

/* Does not use realloc, which could leave a copy of a key behind. */
static void append(struct pem_text *text, const void *more, size_t bytes) {
    struct pem_text longer = {.bytes = text->bytes + bytes};
    if (text->failed || !(longer.data = malloc(longer.bytes + 1))) {
        text->failed = true;
        return;
    }
    if (text->data)
        memcpy(longer.data, text->data, text->bytes);
    memcpy(longer.data + text->bytes, more, bytes);
    longer.data[longer.bytes] = '\0';
    pem_text_free(text);
    *text = longer;
}

void pem_append(struct pem_text *text, const char *more) {
    append(text, more, strlen(more));
}

static void append_exported(struct pem_text *text, int error, gnutls_datum_t *exported) {
    if (error < 0) {
        text->failed = true;
        return;
    }
    append(text, exported->data, exported->size);
    explicit_bzero(exported->data, exported->size);
    gnutls_free(exported->data);
}

void pem_append_certificate(struct pem_text *text, gnutls_x509_crt_t certificate) {
    gnutls_datum_t pem;
    append_exported(text, gnutls_x509_crt_export2(certificate, GNUTLS_X509_FMT_PEM, &pem), &pem);
}

void pem_append_key(struct pem_text *text, gnutls_x509_privkey_t key) {
    gnutls_datum_t pem;
    int error =
        gnutls_x509_privkey_export2_pkcs8(key, GNUTLS_X509_FMT_PEM, NULL, GNUTLS_PKCS_PLAIN, &pem);
    append_exported(text, error, &pem);
}

/* ---- files ---- */

static int read_all(int fd, struct pem_text *text) {
    struct stat status;
    if (fstat(fd, &status) != 0)
        return errno;
    if (!S_ISREG(status.st_mode))
        return S_ISDIR(status.st_mode) ? EISDIR : ESPIPE;
    char buffer[4096];
    ssize_t count = 0;
    pem_append(text, "");
    while (!text->failed && text->bytes <= PEM_FILE_MAX_BYTES &&
           (count = read(fd, buffer, sizeof buffer)) > 0)
        append(text, buffer, (size_t)count);
    explicit_bzero(buffer, sizeof buffer);
    return count < 0 ? errno : text->failed ? ENOMEM : count > 0 ? EFBIG : 0;
}

int pem_read(const char *path, struct pem_text *ret_text) {
    *ret_text = (struct pem_text){0};
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    if (fd < 0)
        return errno;
    int error = read_all(fd, ret_text);
    close(fd);
    if (error)
        pem_text_free(ret_text);
    return error;
}

/* The packaged units set ProtectHome and PrivateTmp. */
static bool may_be_hidden(const char *path) {
    static const char *const hidden[] = {"/home/", "/root/", "/tmp/", "/var/tmp/"};
    for (size_t i = 0; i < sizeof hidden / sizeof *hidden; i++)
        if (strncmp(path, hidden[i], strlen(hidden[i])) == 0)
            return getenv("INVOCATION_ID") != NULL;
    return false;
}

int pem_fail_to_read(int errno_value, char ret_error[IDENTITY_ERROR_BYTES], const char *path) {
    if ((errno_value == ENOENT || errno_value == EACCES) && may_be_hidden(path))
        return pem_fail(MRN_ERR_IO, ret_error, path,
                        "%s; systemd can hide this directory from a service, so keep the file in "
                        "/etc/maroon",
                        strerror(errno_value));
    if (errno_value == EFBIG)
        return pem_fail(MRN_ERR_IO, ret_error, path,
                        "the file has more than %d bytes; keep only the key, its certificates and "
                        "the cluster's CAs",
                        PEM_FILE_MAX_BYTES);
    if (errno_value == EACCES)
        return pem_fail(MRN_ERR_IO, ret_error, path,
                        "%s; make user %u the file's owner, and let it enter the directory",
                        strerror(errno_value), geteuid());
    return pem_fail(MRN_ERR_IO, ret_error, path, "%s",
                    errno_value == ESPIPE ? "not a regular file" : strerror(errno_value));
}

static bool fill(int fd, const char *path, const struct pem_text *text, unsigned mode) {
    struct stat old;
    if (stat(path, &old) == 0) /* if the owner cannot be kept, the group must not gain access */
        mode = old.st_mode & (fchown(fd, old.st_uid, old.st_gid) == 0 ? 0777 : mode);
    for (size_t at = 0; at < text->bytes;) {
        ssize_t count = write(fd, text->data + at, text->bytes - at);
        if (count < 0)
            return false;
        at += (size_t)count;
    }
    return fchmod(fd, mode) == 0 && fsync(fd) == 0;
}

static bool sync_directory_of(char *path) {
    int fd = open(dirname(path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool synced = fd >= 0 && (fsync(fd) == 0 || errno == EINVAL);
    if (fd >= 0)
        close(fd);
    return synced;
}

int pem_write(const char *path, const struct pem_text *text, unsigned mode,
              char ret_error[IDENTITY_ERROR_BYTES]) {
    char temporary[PATH_MAX];
    if (text->failed)
        return pem_fail(MRN_ERR_NO_MEMORY, ret_error, path, "%s", strerror(ENOMEM));
    if (snprintf(temporary, sizeof temporary, "%s.tmp", path) >= (int)sizeof temporary)
        return pem_fail(MRN_ERR_IO, ret_error, path, "%s", strerror(ENAMETOOLONG));
    (void)unlink(temporary); /* left by an interrupted write */
    int fd = open(temporary, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    bool renamed = fd >= 0 && fill(fd, path, text, mode) && rename(temporary, path) == 0;
    int error = renamed && sync_directory_of(temporary) ? 0 : errno;
    if (fd >= 0)
        close(fd);
    if (fd >= 0 && !renamed)
        (void)unlink(temporary);
    return error ? pem_fail(MRN_ERR_IO, ret_error, path, "cannot write: %s", strerror(error)) : 0;
}

/* ---- blocks ---- */

static bool contains(const gnutls_datum_t *block, const char *text) {
    return memmem(block->data, block->size, text, strlen(text)) != NULL;
}

/* These two return NULL, or what is wrong with the block. */
static const char *add_certificate(struct pem_blocks *blocks, const gnutls_datum_t *block) {
    if (blocks->certificate_count == PEM_CERTIFICATES_MAX)
        return "there are too many certificates; keep only the chain and the cluster's CAs";
    gnutls_x509_crt_t *certificate = &blocks->certificates[blocks->certificate_count];
    if (gnutls_x509_crt_init(certificate) < 0)
        return strerror(ENOMEM);
    blocks->certificate_count++;
    return gnutls_x509_crt_import(*certificate, block, GNUTLS_X509_FMT_PEM) < 0
               ? "the certificate is damaged; copy the file again"
               : NULL;
}

static const char *add_key(struct pem_blocks *blocks, const gnutls_datum_t *block) {
    if (contains(block, BEGIN "ENCRYPTED") || contains(block, "4,ENCRYPTED"))
        return "the private key is encrypted; remove its passphrase with `openssl pkey`";
    if (blocks->key_count == PEM_KEYS_MAX)
        return "there are too many private keys; keep only one";
    gnutls_x509_privkey_t *key = &blocks->keys[blocks->key_count];
    if (gnutls_x509_privkey_init(key) < 0)
        return strerror(ENOMEM);
    blocks->key_count++;
    return gnutls_x509_privkey_import2(*key, block, GNUTLS_X509_FMT_PEM, NULL, GNUTLS_PKCS_PLAIN) <
                   0
               ? "the private key is damaged, or is not an RSA, ECDSA or Ed25519 key"
               : NULL;
}

/* Reads the block at `begin`, and sets *ret_end to what follows it. */
static const char *add_block(struct pem_blocks *blocks, const char *begin, const char **ret_end) {
    const char *end = strstr(begin, END), *next = strstr(begin + 1, BEGIN);
    end = end ? strstr(end + strlen(END), DASHES) : NULL;
    if (!end || (next && next < end + strlen(DASHES)))
        return "the PEM block has no END line; copy the complete file again";
    *ret_end = end + strlen(DASHES);
    gnutls_datum_t block = {(unsigned char *)begin, (unsigned)(*ret_end - begin)};
    if (contains(&block, BEGIN "CERTIFICATE" DASHES))
        return add_certificate(blocks, &block);
    return contains(&block, "PRIVATE KEY" DASHES) ? add_key(blocks, &block) : NULL;
}

int pem_parse(const char *path, const struct pem_text *text, struct pem_blocks *blocks,
              char ret_error[IDENTITY_ERROR_BYTES]) {
    if (text->bytes == 0)
        return pem_fail(MRN_ERR_INVALID, ret_error, path, "the file is empty");
    if (!strncmp(text->data, "\xff\xfe", 2) || !strncmp(text->data, "\xfe\xff", 2))
        return pem_fail(MRN_ERR_INVALID, ret_error, path,
                        "the file is in UTF-16; save it as ASCII or UTF-8");
    if (strlen(text->data) != text->bytes || !strstr(text->data, BEGIN))
        return pem_fail(MRN_ERR_INVALID, ret_error, path,
                        "the file is not in PEM format; convert DER or PKCS #12 with `openssl`");
    for (const char *begin, *end = text->data; (begin = strstr(end, BEGIN));) {
        const char *problem = add_block(blocks, begin, &end);
        if (!problem)
            continue;
        unsigned line = 1;
        for (const char *at = text->data; at < begin; at++)
            line += *at == '\n';
        return pem_fail(MRN_ERR_INVALID, ret_error, path, "line %u: %s", line, problem);
    }
    return 0;
}

int pem_load(const char *path, struct pem_blocks *blocks, char ret_error[IDENTITY_ERROR_BYTES]) {
    struct pem_text text;
    int error = pem_read(path, &text);
    error = error ? pem_fail_to_read(error, ret_error, path)
                  : pem_parse(path, &text, blocks, ret_error);
    pem_text_free(&text);
    return error;
}

void pem_blocks_free(struct pem_blocks *blocks) {
    while (blocks->key_count > 0)
        gnutls_x509_privkey_deinit(blocks->keys[--blocks->key_count]);
    while (blocks->certificate_count > 0)
        gnutls_x509_crt_deinit(blocks->certificates[--blocks->certificate_count]);
}
