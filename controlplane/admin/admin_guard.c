#include "controlplane/admin/admin_guard.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include "security/certificate.h"

/* Finite-field groups would let a client choose a handshake that takes many times as long. */
#define PRIORITIES "NORMAL:-VERS-ALL:+VERS-TLS1.3:-GROUP-DH-ALL"

/* A client names the cluster that it expects in its server name indication. */
static void note_other_cluster(struct admin_tls *tls) {
    char name[IDENTITY_NAME_BYTES + sizeof IDENTITY_DNS_SUFFIX];
    size_t bytes = sizeof name;
    unsigned type;
    char *dot =
        gnutls_server_name_get(tls->session, name, &bytes, &type, 0) ? NULL : strchr(name, '.');
    if (!dot || strcmp(dot, IDENTITY_DNS_SUFFIX) != 0)
        return;
    *dot = '\0';
    if (certificate_cluster_is_valid(name) &&
        strcmp(name, identity_facts(tls->identity)->cluster) != 0)
        memcpy(tls->other_cluster, name, strlen(name) + 1);
}

static int on_finished(gnutls_session_t session, unsigned type, unsigned when, unsigned incoming,
                       const gnutls_datum_t *message) {
    (void)type, (void)when, (void)message;
    struct admin_tls *tls = gnutls_db_get_ptr(session);
    *(incoming ? &tls->client_finished : &tls->server_finished) = true;
    if (!incoming)
        note_other_cluster(tls);
    return 0;
}

/* OpenSSL rejects a certificate with an alert in plaintext. GnuTLS expects ciphertext at that point and
 * does not report the alert, so we look at the record before it does. */
static ssize_t receive(gnutls_transport_ptr_t context, void *buffer, size_t max_bytes) {
    static const uint8_t fatal_alert[] = {21, 3, 3, 0, 2, GNUTLS_AL_FATAL};
    struct admin_tls *tls = context;
    uint8_t record[sizeof fatal_alert + 1];
    if (tls->server_finished && !tls->client_finished) {
        ssize_t count = recv(tls->socket, record, sizeof record, MSG_PEEK);
        if (count < 0)
            return count;
        if (count == (ssize_t)sizeof record && !memcmp(record, fatal_alert, sizeof fatal_alert))
            tls->alert = record[sizeof fatal_alert];
    }
    return recv(tls->socket, buffer, max_bytes, 0);
}

static int wait_to_receive(gnutls_transport_ptr_t context, unsigned timeout_ms) {
    struct pollfd socket = {.fd = ((struct admin_tls *)context)->socket, .events = POLLIN};
    return poll(&socket, 1, (int)timeout_ms);
}

const char *admin_tls_failure(const struct admin_tls *tls, char ret_text[IDENTITY_ERROR_BYTES]) {
    if (tls->other_cluster[0]) {
        snprintf(ret_text, IDENTITY_ERROR_BYTES,
                 "wrong_cluster: the client expects another cluster, \"%s\"", tls->other_cluster);
        return ret_text;
    }
    if (tls->alert == GNUTLS_A_UNKNOWN_CA)
        return "wrong_ca: the client rejected this node's certificate because it trusts another CA";
    if (tls->alert == GNUTLS_A_CERTIFICATE_EXPIRED)
        return "expired: the client rejected this node's certificate as expired; renew it, or "
               "check the client's clock";
    if (tls->alert) {
        const char *name = gnutls_alert_get_name((gnutls_alert_description_t)tls->alert);
        snprintf(ret_text, IDENTITY_ERROR_BYTES,
                 "the client rejected this node's certificate with TLS alert %u (%s)", tls->alert,
                 name ? name : "unknown");
        return ret_text;
    }
    if (tls->client_finished)
        return "the client left after the handshake; it may expect another name than "
               "CLUSTER" IDENTITY_DNS_SUFFIX;
    if (tls->server_finished)
        return "the client left when it saw this node's certificate; it may trust another CA, "
               "expect another name, or consider the certificate expired";
    return "the client did not offer a valid TLS 1.3 handshake";
}

bool admin_tls_attach(struct admin_tls *ret_tls, struct security *security,
                      gnutls_session_t session) {
    *ret_tls = (struct admin_tls){.session = session, .identity = security_identity(security)};
    if (!ret_tls->identity || gnutls_priority_set_direct(session, PRIORITIES, NULL) ||
        gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE,
                               identity_credentials(ret_tls->identity)))
        return false; /* the session keeps no pointer to *ret_tls */
    gnutls_transport_ptr_t receiver, sender;
    ret_tls->socket = gnutls_transport_get_int(session);
    gnutls_transport_get_ptr2(session, &receiver, &sender);
    gnutls_transport_set_ptr2(session, ret_tls, sender);
    gnutls_transport_set_pull_function(session, receive);
    gnutls_transport_set_pull_timeout_function(session, wait_to_receive);
    gnutls_db_set_ptr(session, ret_tls); /* the session's own pointer is the HTTP server's */
    gnutls_handshake_set_hook_function(session, GNUTLS_HANDSHAKE_FINISHED, GNUTLS_HOOK_POST,
                                       on_finished);
    gnutls_certificate_server_set_request(session, GNUTLS_CERT_REQUEST);
    /* Given a list of CAs, some clients withhold a foreign certificate, and never learn its fault. */
    gnutls_certificate_send_x509_rdn_sequence(session, 1);
    return true;
}

int admin_tls_no_certificate(gnutls_session_t session, const gnutls_datum_t *authorities,
                             int authority_count, const gnutls_pk_algorithm_t *algorithms,
                             int algorithm_count, gnutls_pcert_st **chain, unsigned *chain_length,
                             gnutls_privkey_t *key) {
    (void)session, (void)authorities, (void)authority_count, (void)algorithms;
    (void)algorithm_count, (void)chain, (void)chain_length, (void)key;
    return -1;
}

void admin_tls_detach(struct admin_tls *tls) {
    identity_release(tls->identity);
    *tls = (struct admin_tls){0};
}

bool admin_tls_lapsed(struct admin_tls *tls, struct security *security) {
    if (!tls->verified || tls->refusal)
        return false;
    tls->refusal = security_recheck(security, &tls->peer);
    if (tls->refusal)
        snprintf(tls->why, sizeof tls->why, "the certificate of \"%s\" %s", tls->peer.name,
                 tls->refusal == IDENTITY_REVOKED   ? "has been revoked"
                 : tls->refusal == IDENTITY_EXPIRED ? "has expired"
                                                    : "is from a CA that is no longer trusted");
    return tls->refusal != IDENTITY_ACCEPTED;
}

/* The signatures are verified once for each connection, whatever the outcome. */
static void verify(struct admin_tls *tls, struct security *security) {
    if (tls->verified) {
        (void)admin_tls_lapsed(tls, security);
        return;
    }
    tls->refusal = security_verify(security, tls->session, 0, &tls->peer, tls->why);
    tls->verified = true;
}

static enum admin_need need_of(const struct admin_demand *demand) {
    if (demand->change)
        return ADMIN_NEED_CHANGE;
    return demand->role == ADMIN_ROLE_NONE || demand->role == IDENTITY_ROLE_READ
               ? ADMIN_NEED_NOTHING
               : ADMIN_NEED_DATA;
}

static unsigned check_plain(struct security *security, const struct admin_rules *rules,
                            const struct admin_demand *demand, const struct admin_caller *headers,
                            enum admin_proof *ret_proof, char ret_why[ADMIN_ACCESS_BYTES]) {
    enum security_mode mode = security_mode(security);
    if ((mode == SECURITY_REQUIRED && !demand->open_to_plain) ||
        (mode == SECURITY_PERMISSIVE && demand->role == IDENTITY_ROLE_ADMIN)) {
        snprintf(ret_why, ADMIN_ACCESS_BYTES,
                 "this request needs TLS and an identity: use maroonctl --identity-file FILE, or "
                 "https:// with a certificate from `maroonctl cert issue`");
        return 426;
    }
    enum admin_need need = need_of(demand);
    unsigned status = admin_access_refuses(rules, need, headers, ret_why);
    if (!status && admin_access_needs_token(rules, need))
        *ret_proof = ADMIN_PROOF_TOKEN;
    return status;
}

static unsigned check_token(const struct admin_rules *rules, const struct admin_caller *headers,
                            enum admin_proof *ret_proof, char ret_why[ADMIN_ACCESS_BYTES]) {
    if (!headers->authorization || !rules->token_file[0]) {
        snprintf(ret_why, ADMIN_ACCESS_BYTES,
                 "this request needs a client certificate%s; `maroonctl cert issue` creates one",
                 rules->token_file[0] ? " or the token of admin-token-file" : "");
        return 401;
    }
    unsigned status = admin_access_refuses(rules, ADMIN_NEED_CHANGE, headers, ret_why);
    if (!status)
        *ret_proof = ADMIN_PROOF_TOKEN;
    return status;
}

static unsigned check_role(const struct admin_demand *demand, const struct admin_tls *tls,
                           const struct admin_caller *headers, char ret_why[ADMIN_ACCESS_BYTES]) {
    if (!identity_roles_allow(tls->peer.roles, demand->role)) {
        char needed[IDENTITY_ROLES_TEXT_BYTES], held[IDENTITY_ROLES_TEXT_BYTES];
        identity_roles_format(demand->role, needed);
        identity_roles_format(tls->peer.roles, held);
        snprintf(ret_why, ADMIN_ACCESS_BYTES,
                 "this request needs the role %s, but the certificate of \"%s\" has only %s; use "
                 "another identity, or create one with `maroonctl cert issue DIR NAME --role %s`",
                 needed, tls->peer.name, held, needed);
        return 403;
    }
    /* A browser presents its certificate on behalf of any page. */
    char host[IDENTITY_NAME_BYTES + sizeof IDENTITY_DNS_SUFFIX];
    snprintf(host, sizeof host, "%s" IDENTITY_DNS_SUFFIX, identity_facts(tls->identity)->cluster);
    struct admin_rules browsers = {.token_file = "", .own_address = host};
    return admin_access_refuses(&browsers, need_of(demand), headers, ret_why);
}

unsigned admin_guard_refuses(struct security *security, const struct admin_rules *rules,
                             const struct admin_demand *demand, struct admin_tls *tls,
                             const struct admin_caller *headers, enum admin_proof *ret_proof,
                             char ret_why[ADMIN_ACCESS_BYTES]) {
    *ret_proof = ADMIN_PROOF_NONE;
    if (!tls->session)
        return check_plain(security, rules, demand, headers, ret_proof, ret_why);
    verify(tls, security);
    if (tls->refusal != IDENTITY_NO_CERTIFICATE)
        *ret_proof = tls->refusal ? ADMIN_PROOF_REFUSED : ADMIN_PROOF_CERTIFICATE;
    if (demand->role == ADMIN_ROLE_NONE)
        return 0;
    if (*ret_proof == ADMIN_PROOF_NONE)
        return check_token(rules, headers, ret_proof, ret_why);
    if (*ret_proof == ADMIN_PROOF_CERTIFICATE)
        return check_role(demand, tls, headers, ret_why);
    snprintf(ret_why, ADMIN_ACCESS_BYTES, "the node refuses this certificate (%s): %.440s",
             identity_refusal_name(tls->refusal), tls->why);
    return 401;
}
