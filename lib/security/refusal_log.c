#include "security/refusal_log.h"

#include <stdio.h>
#include <string.h>

#include "common/log.h"
#include "security/security.h"

#define ADDRESS_TEXT_BYTES sizeof "255.255.255.255:65535"

struct advice {
    const char *theirs; /* when we refuse the peer's certificate */
    const char *ours;   /* when the peer refuses ours */
};

static const struct advice advice_for[IDENTITY_REFUSAL_COUNT] = {
    [IDENTITY_NO_CERTIFICATE] = {"the peer sent no certificate: set its identity-file",
                                 "the peer received no certificate from this process: check "
                                 "identity-file"},
    [IDENTITY_WRONG_CA] =
        {"this process does not trust the CA of the peer's certificate: give both "
         "identity files from the same CA",
         "the peer does not trust the CA of this process's certificate: give both "
         "identity files from the same CA"},
    [IDENTITY_WRONG_CLUSTER] =
        {"the peer's certificate is for another cluster than this process's: "
         "compare their identity files, and check the nodes' addresses",
         "this process's certificate is for another cluster than the peer's: "
         "compare their identity files, and check the nodes' addresses"},
    [IDENTITY_WRONG_ROLE] =
        {"the peer's certificate lacks the role for this port: a node needs the "
         "role node, and a gateway the role gateway",
         "this process's certificate lacks the role for the peer's port: a node "
         "needs the role node, and a gateway the role gateway"},
    [IDENTITY_EXPIRED] = {"the peer's certificate has expired: give the peer a renewed one, "
                          "or correct this host's clock",
                          "this process's certificate has expired: renew it and replace the "
                          "identity-file, or correct the peer's clock"},
    [IDENTITY_NOT_YET_VALID] = {"the peer's certificate is not valid yet: check this host's clock",
                                "this process's certificate is not valid yet: check the peer's "
                                "clock"},
    [IDENTITY_REVOKED] =
        {"the name in the peer's certificate is revoked: stop the peer, or issue it "
         "a certificate with a new name",
         "the name in this process's certificate is revoked: issue a certificate "
         "with a new name"},
    [IDENTITY_MALFORMED] =
        {"the peer's certificate has no valid maroon:// name or is unfit for TLS: "
         "replace it",
         "this process's certificate has no valid maroon:// name or is unfit for "
         "TLS: replace it"},
    [IDENTITY_TLS_FAILED] = {"if this repeats, check that the peer is a maroon node or gateway",
                             "the peer's log has the cause, under peer_refused"},
};

static bool is_same(const struct refusal_notice *a, const struct refusal_notice *b) {
    return a->kind == b->kind && a->refusal == b->refusal && a->ipv4 == b->ipv4 &&
           (a->kind != REFUSAL_OF_CHANNEL || strcmp(a->peer.name, b->peer.name) == 0);
}

/* With more addresses than slots, the limit of each log statement still applies (common/log.h). */
static bool is_due(struct refusal_log *log, const struct refusal_notice *notice, uint64_t now_us) {
    uint32_t slot = 0;
    for (uint32_t i = 0; i < REFUSAL_LOG_RECENT_COUNT; i++) {
        if (is_same(&log->recent[i], notice)) {
            if (now_us - log->logged_us[i] < REFUSAL_LOG_QUIET_US)
                return false;
            slot = i;
            break;
        }
        if (log->logged_us[i] < log->logged_us[slot])
            slot = i;
    }
    log->recent[slot] = *notice;
    log->logged_us[slot] = now_us;
    return true;
}

static const char *quote_or_dash(const char *text) {
    return *text ? mrn_log_quote(text) : "-";
}

static void log_refused_by_peer(struct security *security, const char *reason, const char *address,
                                const char *advice) {
    struct identity *identity = security_identity(security);
    const struct identity_facts *facts = identity_facts(identity);
    mrn_log_warning("refused_by_peer",
                    "reason=%s peer=%s own_name=%s own_serial=%s own_cluster=%s do=\"%s\"", reason,
                    address, quote_or_dash(facts->own.name), quote_or_dash(facts->own.serial),
                    quote_or_dash(facts->cluster), advice);
    identity_release(identity);
}

bool refusal_log_write(struct refusal_log *log, struct security *security,
                       const struct refusal_notice *given, const char *why, uint64_t now_us) {
    struct refusal_notice notice = *given;
    if (notice.refusal == IDENTITY_ACCEPTED || notice.refusal >= IDENTITY_REFUSAL_COUNT)
        notice.refusal = IDENTITY_TLS_FAILED;
    if (!is_due(log, &notice, now_us))
        return false;
    const struct advice *advice = &advice_for[notice.refusal];
    const char *reason = identity_refusal_name(notice.refusal);
    char address[ADDRESS_TEXT_BYTES];
    snprintf(address, sizeof address, "%u.%u.%u.%u:%u", notice.ipv4 >> 24, notice.ipv4 >> 16 & 255,
             notice.ipv4 >> 8 & 255, notice.ipv4 & 255, notice.port);
    if (notice.kind == REFUSAL_BY_PEER)
        log_refused_by_peer(security, reason, address, advice->ours);
    else if (notice.kind == REFUSAL_SILENCE)
        mrn_log_warning(
            "handshake_unanswered",
            "peer=%s do=\"the node does not respond to handshakes and may have security "
            "off: check that it is running and reachable, and set its identity-file\"",
            address);
    else if (notice.kind == REFUSAL_OF_CHANNEL)
        mrn_log_warning("channel_closed", "reason=%s peer=%s peer_name=%s peer_serial=%s do=\"%s\"",
                        reason, address, quote_or_dash(notice.peer.name),
                        quote_or_dash(notice.peer.serial), advice->theirs);
    else if (notice.refusal == IDENTITY_TLS_FAILED)
        /* A statement of its own, so that a flood of garbage does not use up the limit of the next. */
        mrn_log_warning("peer_refused", "reason=%s peer=%s why=%s do=\"%s\"", reason, address,
                        quote_or_dash(why), advice->theirs);
    else
        mrn_log_warning("peer_refused",
                        "reason=%s peer=%s peer_name=%s peer_serial=%s why=%s do=\"%s\"", reason,
                        address, quote_or_dash(notice.peer.name), quote_or_dash(notice.peer.serial),
                        quote_or_dash(why), advice->theirs);
    return true;
}
