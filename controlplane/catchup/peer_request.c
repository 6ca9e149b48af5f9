#include "controlplane/catchup/peer_request.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/files.h"
#include "common/http/http_handle.h"
#include "common/log.h"
#include "controlplane/admin/admin_access.h"
#include "maroon/error.h"
#include "security/certificate.h"
#include "security/revocations.h"
#include "security/security.h"

#define TLS_CONNECT_TIMEOUT_MS \
    3000 /* includes the handshake, for which a busy peer makes us wait */

static int send_request(struct peer_request *request);

/* libcurl has verified the certificate. */
static bool read_peer(const char *pem, const char *own_cluster, struct peer_identity *ret_peer) {
    gnutls_x509_crt_t certificate;
    char cluster[IDENTITY_NAME_BYTES];
    if (!pem || gnutls_x509_crt_init(&certificate))
        return false;
    gnutls_datum_t text = {(unsigned char *)(uintptr_t)pem, (unsigned)strlen(pem)};
    bool read = !gnutls_x509_crt_import(certificate, &text, GNUTLS_X509_FMT_PEM) &&
                !certificate_read_identity(certificate, ret_peer, cluster) &&
                strcmp(cluster, own_cluster) == 0;
    gnutls_x509_crt_deinit(certificate);
    return read;
}

static bool peer_is_revoked(struct peer_request *request) {
    if (revocations_contain(security_revocations(request->config->security), request->peer.name))
        request->refusal = "its certificate has been revoked";
    return request->refusal != NULL;
}

static bool check_server(void *context, const char *certificate_pem) {
    struct peer_request *request = context;
    if (!read_peer(certificate_pem, identity_facts(request->identity)->cluster, &request->peer) ||
        !(request->peer.roles & IDENTITY_ROLE_NODE))
        request->refusal = "its certificate is not that of a node of this cluster";
    return !request->refusal && !peer_is_revoked(request);
}

static void note_write_error(struct peer_request *request) {
    request->write_errno = errno;
    (void)files_failed(request->file.path, "write");
}

static bool on_data(void *context, const char *bytes, size_t count) {
    struct peer_request *request = context;
    if (request->identity && peer_is_revoked(request))
        return false;
    if (request->file.path && !files_write_bulk(request->fd, bytes, count)) {
        note_write_error(request);
        return false;
    }
    return !request->options.data || request->options.data(request->options.context, bytes, count);
}

static void finish(struct peer_request *request) {
    identity_release(request->identity);
    request->identity = NULL;
    request->call = NULL;
}

static void close_file(struct peer_request *request) {
    if (request->file.path)
        close(request->fd);
    request->file.path = NULL;
}

static void call_done(struct peer_request *request, struct http_answer answer) {
    if (request->file.syncs && !answer.error && answer.status == 200 && fsync(request->fd) != 0)
        note_write_error(request);
    close_file(request);
    if (request->write_errno) {
        answer.error = MRN_ERR_IO;
        answer.text = strerror(request->write_errno);
    } else if (request->refusal &&
               answer.body_bytes > 0) { /* its certificate was revoked meanwhile */
        answer = (struct http_answer){
            .error = MRN_ERR_DENIED, .body = "", .text = request->refusal, .call = answer.call};
    }
    request->options.done(request->options.context, &answer);
}

static void on_done(void *context, const struct http_answer *answer) {
    struct peer_request *request = context;
    if (request->identity && answer->body_bytes > 0) /* on_data has not seen these */
        (void)peer_is_revoked(request);
    bool tls_failed = request->identity && (answer->handshake_failed || answer->status == 401);
    bool falls_back = tls_failed && security_mode(request->config->security) == SECURITY_PERMISSIVE;
    const char *why = request->refusal ? request->refusal
                      : answer->error  ? answer->text
                                       : answer->body;
    finish(request);
    if (falls_back) {
        mrn_log_warning("peer_transfer_plain", "address=%s why=%s", mrn_log_quote(request->address),
                        mrn_log_quote(why));
        if (!send_request(request))
            return;
    } else if (tls_failed || request->refusal || answer->status == 426) {
        mrn_log_warning("peer_transfer_refused",
                        "address=%s why=%s do=\"check identity-file and security on both nodes\"",
                        mrn_log_quote(request->address), mrn_log_quote(why));
    }
    call_done(request, *answer);
}

static int send_request(struct peer_request *request) {
    char url[CONTROL_ADDRESS_MAX + sizeof request->path + 32];
    char token[ADMIN_TOKEN_BYTES], why[ADMIN_ACCESS_BYTES], authorization[ADMIN_TOKEN_BYTES + 32];
    const char *token_file = request->config->admin_token_file;
    struct http_identity tls;
    struct http_options options = request->options;
    options.url = url;
    options.data = options.data || request->file.path ? on_data : NULL;
    options.done = on_done;
    options.context = request;
    if (request->identity) {
        const struct identity_facts *facts = identity_facts(request->identity);
        snprintf(url, sizeof url, "https://%s" IDENTITY_DNS_SUFFIX "%s", facts->cluster,
                 request->path);
        tls = (struct http_identity){facts->key_pem, facts->chain_pem, facts->ca_pem,
                                     request->address};
        options.identity = &tls;
        options.check_server = check_server;
        options.fresh_connection = true;
        options.connect_timeout_ms = TLS_CONNECT_TIMEOUT_MS;
    } else {
        snprintf(url, sizeof url, "http://%s%s", request->address, request->path);
        if (token_file && *token_file && !admin_token_read(token_file, token, why)) {
            snprintf(authorization, sizeof authorization, "Authorization: Bearer %s", token);
            options.headers[0] = authorization;
        }
    }
    int error = http_client_call(request->http, &options, &request->call);
    if (error)
        finish(request);
    return error;
}

int peer_request_download(struct peer_request *request, struct http_client *http,
                          const struct control_config *config, const char *address,
                          const char *path, const struct http_options *options,
                          struct peer_file file) {
    int fd = -1;
    if (file.path) {
        (void)unlink(file.path); /* another thread may still be reading it */
        fd = open(file.path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
        if (fd < 0)
            return files_failed(file.path, "create");
    }

    *request = (struct peer_request){.http = http,
                                     .config = config,
                                     .options = *options,
                                     .identity = security_identity(config->security),
                                     .file = file,
                                     .fd = fd};
    snprintf(request->address, sizeof request->address, "%s", address);
    snprintf(request->path, sizeof request->path, "%s", path);
    const int error = send_request(request);
    if (error)
        close_file(request);
    return error;
}

int peer_request_start(struct peer_request *request, struct http_client *http,
                       const struct control_config *config, const char *address, const char *path,
                       const struct http_options *options) {
    return peer_request_download(request, http, config, address, path, options,
                                 (struct peer_file){0});
}

void peer_request_cancel(struct peer_request *request) {
    if (request->call)
        http_client_cancel(request->http, request->call);
    finish(request);
    close_file(request);
}
