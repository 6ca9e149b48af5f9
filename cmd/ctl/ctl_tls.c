#include "ctl/ctl_tls.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "security/identity.h"

static const char *identity_file; /* NULL: plain HTTP */
static struct identity *identity;
static bool expects_reader;

void ctl_tls_use(const char *identity_path) {
    identity_release(identity);
    identity = NULL;
    identity_file = identity_path && *identity_path ? identity_path : NULL;
}

bool ctl_tls_is_used(void) {
    return identity_file != NULL;
}

void ctl_tls_expect_reader(bool expect) {
    expects_reader = expect;
}

static const struct identity_facts *load(void) {
    char error[IDENTITY_ERROR_BYTES];
    if (!identity && identity_load(identity_file, &identity, error)) {
        fprintf(stderr, "maroonctl: %s\n", error);
        exit(2);
    }
    return identity_facts(identity);
}

const struct identity_facts *ctl_tls_identity(void) {
    return identity_file ? load() : NULL;
}

CURLcode ctl_tls_direct(struct http_handle *handle, const char *address, const char *path) {
    struct buffer url = {0};
    CURLcode code = CURLE_OK;
    if (identity_file) {
        const struct identity_facts *facts = load();
        struct http_identity tls = {facts->key_pem, facts->chain_pem, facts->ca_pem, address};
        if (expects_reader)
            buffer_printf(&url, "https://%s%s", address, path);
        else
            buffer_printf(&url, "https://%s" IDENTITY_DNS_SUFFIX "%s", facts->cluster, path);
        code = http_handle_use_identity(handle, &tls);
    } else {
        buffer_printf(&url, "http://%s%s", address, path);
    }
    if (!code)
        code = curl_easy_setopt(handle->easy, CURLOPT_URL, buffer_text(&url));
    buffer_free(&url);
    return code;
}

/* libcurl has one code for all faults of a certificate, so the cause comes from its text. */
enum ctl_obstacle ctl_tls_explain(CURLcode code, const char *detail,
                                  char ret_message[CTL_TLS_MESSAGE_BYTES]) {
    if (!identity || (code != CURLE_SSL_CONNECT_ERROR && code != CURLE_PEER_FAILED_VERIFICATION))
        return CTL_OBSTACLE_NONE;
    if (code == CURLE_SSL_CONNECT_ERROR) {
        snprintf(
            ret_message, CTL_TLS_MESSAGE_BYTES,
            "the TLS handshake failed (%s). The node may have no identity-file, or --admin may "
            "not name a node. For a node without TLS, leave out --identity-file and unset "
            "MAROON_IDENTITY_FILE",
            detail);
        return CTL_OBSTACLE_NO_TLS;
    }
    if (strstr(detail, "subject name") && expects_reader) {
        snprintf(ret_message, CTL_TLS_MESSAGE_BYTES,
                 "the server is not a reader with a certificate for this host; check --reader, or "
                 "issue the reader's certificate with `maroonctl cert issue --host`");
        return CTL_OBSTACLE_WRONG_CLUSTER;
    }
    if (strstr(detail, "subject name")) {
        snprintf(ret_message, CTL_TLS_MESSAGE_BYTES,
                 "wrong cluster: %s is for the cluster \"%s\", but the server is not one of its "
                 "nodes; check --admin, --identity-file and the node's identity-file",
                 identity_file, identity_facts(identity)->cluster);
        return CTL_OBSTACLE_WRONG_CLUSTER;
    }
    if (strstr(detail, "expired") || strstr(detail, "not yet valid")) {
        snprintf(
            ret_message, CTL_TLS_MESSAGE_BYTES,
            "the node's certificate is not valid now (%s); check this machine's clock, or give "
            "the node a renewed one",
            detail);
        return CTL_OBSTACLE_NODE_EXPIRED;
    }
    snprintf(ret_message, CTL_TLS_MESSAGE_BYTES,
             "wrong CA: %s does not trust the node's certificate (%s). If other nodes accept this "
             "file, replace that node's identity-file; otherwise use an identity of this "
             "cluster, or the current file if the CA was rotated",
             identity_file, detail);
    return CTL_OBSTACLE_WRONG_CA;
}
