#include "security/summary.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/metrics.h"
#include "security/revocations.h"

struct security_summary {
    enum security_mode mode;
    int64_t expires_s; /* of our chain; IDENTITY_NEVER_EXPIRES also with security off */
    struct report_counters counters;
    uint32_t plaintext_peers; /* connected nodes and gateways without encryption */
    uint32_t revoked_names;
};

/* The peers that one alarm is about. */
struct affected {
    const struct report_peer *first;
    uint32_t count;
};

const char *security_refusal_text(uint32_t refusal) {
    switch (refusal) {
    case IDENTITY_NO_CERTIFICATE: return "one side has no identity";
    case IDENTITY_WRONG_CA: return "a certificate is from a CA that the other side does not trust";
    case IDENTITY_WRONG_CLUSTER: return "the certificates name different clusters";
    case IDENTITY_WRONG_ROLE: return "a certificate has the wrong role";
    case IDENTITY_EXPIRED: return "a certificate has expired";
    case IDENTITY_NOT_YET_VALID: return "a certificate is not valid yet";
    case IDENTITY_REVOKED: return "a certificate's name is revoked";
    case IDENTITY_MALFORMED: return "a certificate is malformed";
    default: return "the TLS handshake failed"; /* a peer may send any number */
    }
}

static void add_peer(struct affected *affected, const struct report_peer *peer) {
    if (affected->count++ == 0)
        affected->first = peer;
}

static void raise_for(struct alarms *alarms, const struct affected *affected, bool in_plaintext) {
    const struct report_peer *peer = affected->first;
    char address[REPORT_ADDRESS_BYTES], others[32] = "", peers[sizeof address + sizeof others + 16];
    if (peer == NULL)
        return;
    if (affected->count > 1)
        snprintf(others, sizeof others, " and %" PRIu32 " more", affected->count - 1);
    snprintf(peers, sizeof peers, "the %s at %s%s",
             peer->role == WIRE_ROLE_NODE ? "node" : "gateway", report_peer_address(peer, address),
             others);

    const char *reason = security_refusal_text(peer->refusal);
    const char *name = identity_refusal_name(peer->refusal);
    if (in_plaintext)
        ALARM_RAISE(alarms, link_plaintext, peers, reason, name);
    else
        ALARM_RAISE(alarms, handshakes_refused, peers, reason, name);
}

static void summarize_peers(const struct report_snapshot *snapshot, struct alarms *alarms,
                            struct security_summary *summary) {
    struct affected plaintext = {0}, downgraded = {0}, refused = {0};
    for (size_t i = 0; i < snapshot->peer_count; i++) {
        const struct report_peer *peer = &snapshot->peers[i];
        if (peer->stage == WIRE_STAGE_FETCH) /* the gossip record stands for the node */
            continue;
        bool in_plaintext = peer->connected && !peer->encrypted && peer->plaintext_us != 0;
        if (in_plaintext)
            add_peer(&plaintext, peer);
        if (peer->refusal != IDENTITY_ACCEPTED && in_plaintext)
            add_peer(&downgraded, peer);
        else if (peer->refusal != IDENTITY_ACCEPTED && peer->role == WIRE_ROLE_NODE)
            add_peer(&refused, peer);
    }
    summary->plaintext_peers = plaintext.count;
    raise_for(alarms, &downgraded, true);
    raise_for(alarms, &refused, false);
}

static void summarize(struct security *security, struct alarms *alarms,
                      struct security_summary *ret_summary) {
    *ret_summary = (struct security_summary){.mode = security_mode(security),
                                             .expires_s = IDENTITY_NEVER_EXPIRES};
    if (security == NULL)
        return;
    struct identity *identity = security_identity(security);
    ret_summary->expires_s = identity_facts(identity)->own.expires_s;
    identity_release(identity);
    ret_summary->revoked_names = revocations_count(security_revocations(security));
    security_identity_alarms(security, alarms);
    struct report_snapshot snapshot;
    (void)security_report_read(security_report(security), &snapshot); /* else it is empty */
    ret_summary->counters = snapshot.counters;
    summarize_peers(&snapshot, alarms, ret_summary);
    report_snapshot_free(&snapshot);
}

static void expiry(struct metric metric, int64_t expires_s) {
    if (expires_s == IDENTITY_NEVER_EXPIRES)
        fprintf(metric.out, "maroon_%s +Inf\n", metric.name);
    else
        fprintf(metric.out, "maroon_%s %" PRId64 "\n", metric.name,
                expires_s - (int64_t)clock_read(CLOCK_REALTIME).tv_sec);
}

void security_write_metrics(struct security *security, FILE *out) {
    struct security_summary summary;
    struct alarms alarms = {0};
    summarize(security, &alarms, &summary);
#define METRICS_SECURITY
#include "common/metrics.def"
}

void security_alarms(struct security *security, struct alarms *alarms) {
    struct security_summary summary;
    summarize(security, alarms, &summary);
}
