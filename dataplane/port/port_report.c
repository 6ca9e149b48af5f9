#include "dataplane/port/port_report.h"

#include <stdlib.h>
#include <string.h>

#include "dataplane/net/channels.h"
#include "security/report.h"
#include "security/revocations.h"
#include "security/security.h"

#define NODE_PUBLISH_US 500000
#define GATEWAY_PUBLISH_US 100000 /* it has few peers, and this is when it notices a new channel */
#define RECORDS_PER_PASS 256
#define PUBLISHED_PER_PASS 32
#define RESEND_US 100000
#define TRUST_REFRESH_US 5000000 /* repairs the loss of a TRUST that the node did not ask for */
#define NAMES_PER_FRAME_MIN (WIRE_REVOKED_NAMES_MAX_BYTES / IDENTITY_NAME_BYTES)
#define NEVER UINT64_MAX

/* The exchange with one peer. It starts again when the record stands for another process. */
struct exchange {
    uint64_t process_token;
    struct wire_trust trust; /* the last one received or sent; its mode is 0 before the first */
    uint32_t received;       /* the gateway has this many names from the start of the node's list */
    uint32_t sent_total;     /* node: the length of its list at sent_us */
    uint64_t sent_us;
};

/* A walk through all peer records that is spread over several passes. */
struct sweep {
    uint64_t due_us;
    uint32_t next; /* 0: none is in progress */
};

struct port_report {
    struct security *security;
    struct revocations *revocations;
    struct report_port *published;
    struct outbox *outbox;
    struct net_sessions *sessions;
    uint64_t process_token;
    uint32_t peer_max;
    uint8_t role, stage;
    struct sweep publishing;

    /* Of a node's ingress port. */
    struct sweep sending;
    uint32_t revoked_seen, frames_sent; /* frames_sent: in this pass */

    /* Of a gateway. */
    uint32_t identity_version, trust_sequence;
    uint64_t ca_ids[WIRE_TRUSTED_CAS_MAX];

    struct exchange exchanges[]; /* by peer number */
};

static void load_ca_ids(struct port_report *report) {
    report->identity_version = security_identity_version(report->security);
    struct identity *identity = security_identity(report->security);
    memcpy(report->ca_ids, identity_facts(identity)->ca_ids, sizeof report->ca_ids);
    identity_release(identity);
}

struct port_report *port_report_open(struct security *security, struct outbox *outbox,
                                     const struct net_session_config *config) {
    uint32_t peer_max = net_session_peer_max(outbox->sessions);
    struct port_report *report = calloc(1, sizeof *report + peer_max * sizeof(struct exchange));
    if (report == NULL)
        return NULL;
    report->published = report_port_open(security_report(security), peer_max);
    if (report->published == NULL) {
        free(report);
        return NULL;
    }
    report->security = security;
    report->revocations = security_revocations(security);
    report->outbox = outbox;
    report->sessions = outbox->sessions;
    report->process_token = config->process_token;
    report->peer_max = peer_max;
    report->role = config->role;
    report->stage = config->stage;
    report->sending.due_us = NEVER;
    load_ca_ids(report);
    return report;
}

void port_report_close(struct port_report *report) {
    if (report != NULL)
        report_port_close(report->published);
    free(report);
}

static struct exchange *exchange_with(struct port_report *report, const struct net_peer *peer) {
    struct exchange *exchange = &report->exchanges[net_session_number(report->sessions, peer)];
    if (exchange->process_token != peer->process_token)
        *exchange = (struct exchange){.process_token = peer->process_token};
    return exchange;
}

static bool is_connected(const struct net_peer *peer, uint64_t now_us) {
    return peer->heard_us != 0 && now_us < peer->heard_us + REPORT_CONNECTED_US;
}

static void schedule(struct sweep *sweep, uint64_t at_us) {
    if (at_us < sweep->due_us)
        sweep->due_us = at_us;
}

/* ---- a node sends REVOKED and receives TRUST ---- */

/* Sends as many names from `first` on as fit in one frame, and returns the index after them. The frame
 * asks for a reply if it is the `last` of its burst or ends the list. */
static uint32_t send_names(struct port_report *report, struct net_peer *peer, uint32_t first,
                           uint32_t total, bool last, uint64_t now_us) {
    char names[WIRE_REVOKED_NAMES_MAX_BYTES];
    uint32_t end = first, names_bytes = 0;
    for (; end < total; end++) {
        const char *name = revocations_name(report->revocations, end);
        uint32_t name_bytes = (uint32_t)strlen(name) + 1;
        if (names_bytes + name_bytes > sizeof names)
            break;
        memcpy(names + names_bytes, name, name_bytes);
        names_bytes += name_bytes;
    }
    struct wire_revoked head = {
        .first = first, .total = total, .acknowledged = exchange_with(report, peer)->received};
    uint8_t *payload =
        outbox_room(report->outbox, peer, now_us, WIRE_REVOKED,
                    last || end == total ? WIRE_REVOKED_WANT_REPLY : 0, sizeof head + names_bytes);
    if (payload != NULL) {
        memcpy(payload, &head, sizeof head);
        memcpy(payload + sizeof head, names, names_bytes);
    }
    report->frames_sent++;
    return end;
}

/* Sends the next names that the gateway lacks, and returns the index after them. */
static uint32_t send_burst(struct port_report *report, struct net_peer *peer,
                           struct exchange *exchange, uint64_t now_us) {
    uint32_t next = exchange->received, total = report->revoked_seen;
    for (uint32_t frames = 1; frames <= PORT_REPORT_BURST_FRAMES && next < total; frames++)
        next = send_names(report, peer, next, total, frames == PORT_REPORT_BURST_FRAMES, now_us);
    exchange->sent_us = now_us;
    return next;
}

static bool lags(const struct port_report *report, const struct exchange *exchange) {
    return exchange->trust.mode == SECURITY_OFF || exchange->received < report->revoked_seen;
}

static void resend(struct port_report *report, struct net_peer *peer, uint64_t now_us) {
    struct exchange *exchange = exchange_with(report, peer);
    uint32_t total = report->revoked_seen;
    if (!lags(report, exchange) || net_channel_facts(report->sessions, peer).identity == NULL)
        return;
    schedule(&report->sending, now_us + RESEND_US);
    if (exchange->sent_total == total && now_us < exchange->sent_us + RESEND_US)
        return;
    exchange->sent_us = now_us;
    exchange->sent_total = total;
    /* The newest names do not wait behind a long list. Before the first TRUST this frame is the only
     * one, because the gateway may have the list from another node or queue. */
    if (exchange->trust.mode == SECURITY_OFF || send_burst(report, peer, exchange, now_us) < total)
        (void)send_names(report, peer,
                         total > NAMES_PER_FRAME_MIN ? total - NAMES_PER_FRAME_MIN : 0, total, true,
                         now_us);
}

static void send_some(struct port_report *report, uint64_t now_us) {
    struct sweep *sweep = &report->sending;
    if (sweep->next == 0)
        sweep->due_us = NEVER; /* until a gateway is found to lag */
    uint32_t end = sweep->next + RECORDS_PER_PASS;
    while (sweep->next < end && sweep->next < report->peer_max &&
           report->frames_sent < PORT_REPORT_FRAMES_PER_PASS) {
        struct net_peer *peer = net_session_peer(report->sessions, sweep->next++);
        if (peer->role == WIRE_ROLE_GATEWAY && is_connected(peer, now_us))
            resend(report, peer, now_us);
    }
    if (sweep->next == report->peer_max)
        sweep->next = 0;
}

/* How many names from the start of our list a TRUST acknowledges. */
static uint32_t acknowledged(const struct port_report *report, const struct wire_trust *trust) {
    uint32_t total = report->revoked_seen, count = 0;
    if (trust->node_token == report->process_token && trust->revoked_next <= total)
        count = trust->revoked_next;
    if (trust->revoked_count > count && trust->revoked_count <= total &&
        trust->revoked_digest == revocations_digest(report->revocations, trust->revoked_count))
        count = trust->revoked_count;
    return count;
}

static enum wire_drop take_trust(struct port_report *report, struct net_peer *peer,
                                 const struct wire_frame *frame, uint64_t now_us) {
    struct exchange *exchange = exchange_with(report, peer);
    struct wire_trust trust;
    memcpy(&trust, frame->payload, sizeof trust);
    bool is_first = exchange->trust.mode == SECURITY_OFF;
    if (!is_first && (int32_t)(trust.sequence - exchange->trust.sequence) <= 0)
        return WIRE_DROP_STALE;
    exchange->trust = trust;
    uint32_t count = acknowledged(report, &trust);
    if (count <= exchange->received && !is_first)
        return WIRE_DROP_NONE;
    exchange->received = count;
    if (!lags(report, exchange))
        return WIRE_DROP_NONE;
    if (report->frames_sent < PORT_REPORT_FRAMES_PER_PASS)
        (void)send_burst(report, peer, exchange, now_us);
    schedule(&report->sending, now_us + RESEND_US);
    return WIRE_DROP_NONE;
}

/* ---- a gateway receives REVOKED and sends TRUST ---- */

/* Unless the node has `asked`, sends only if a CA has changed or the refresh is due. */
static void send_trust(struct port_report *report, struct net_peer *peer,
                       const struct peer_identity *node, bool asked, uint64_t now_us) {
    struct exchange *exchange = exchange_with(report, peer);
    if (report->identity_version != security_identity_version(report->security))
        load_ca_ids(report);
    if (!asked && exchange->trust.mode != SECURITY_OFF &&
        now_us < exchange->sent_us + TRUST_REFRESH_US &&
        exchange->trust.node_ca_id == node->ca_id &&
        memcmp(exchange->trust.ca_ids, report->ca_ids, sizeof report->ca_ids) == 0)
        return;
    uint32_t count = revocations_count(report->revocations);
    struct wire_trust trust = {.node_ca_id = node->ca_id,
                               .node_token = peer->process_token,
                               .revoked_digest = revocations_digest(report->revocations, count),
                               .revoked_count = count,
                               .revoked_next = exchange->received,
                               .sequence = ++report->trust_sequence,
                               .mode = (uint8_t)security_mode(report->security)};
    memcpy(trust.ca_ids, report->ca_ids, sizeof trust.ca_ids);
    uint8_t *payload = outbox_room(report->outbox, peer, now_us, WIRE_TRUST, 0, sizeof trust);
    if (payload == NULL)
        return;
    memcpy(payload, &trust, sizeof trust);
    exchange->trust = trust;
    exchange->sent_us = now_us;
}

static enum wire_drop take_revoked(struct port_report *report, struct net_peer *peer,
                                   const struct peer_identity *node, const struct wire_frame *frame,
                                   uint64_t now_us) {
    struct wire_revoked head;
    memcpy(&head, frame->payload, sizeof head);
    /* wire_frame_next has checked that the last name is terminated. */
    const char *names = (const char *)frame->payload + sizeof head;
    const char *names_end = (const char *)frame->payload + frame->length_bytes;
    uint32_t count = 0;
    for (const char *name = names; name < names_end; name += strlen(name) + 1, count++)
        if (!identity_name_is_valid(name))
            return WIRE_DROP_FRAME_VALUE;
    if (head.total > REVOCATIONS_MAX || head.first + count > head.total ||
        head.acknowledged > head.total)
        return WIRE_DROP_FRAME_VALUE;

    /* A name counts at once, even if earlier ones are missing. */
    for (const char *name = names; name < names_end; name += strlen(name) + 1)
        if (!revocations_contain(report->revocations, name))
            (void)revocations_add(report->revocations, name);
    struct exchange *exchange = exchange_with(report, peer);
    if (head.acknowledged > exchange->received) /* by our digest, from another node's frames */
        exchange->received = head.acknowledged;
    if (head.first <= exchange->received && head.first + count > exchange->received)
        exchange->received = head.first + count;
    if (frame->flags & WIRE_REVOKED_WANT_REPLY)
        send_trust(report, peer, node, true, now_us);
    return WIRE_DROP_NONE;
}

enum wire_drop port_report_frame(struct port_report *report, struct net_peer *peer,
                                 const struct wire_frame *frame, uint64_t now_us) {
    const struct peer_identity *identity = net_channel_facts(report->sessions, peer).identity;
    if (identity == NULL)
        return WIRE_DROP_PLAINTEXT;
    if (frame->kind == WIRE_TRUST && report->role == WIRE_ROLE_NODE &&
        peer->role == WIRE_ROLE_GATEWAY)
        return take_trust(report, peer, frame, now_us);
    if (frame->kind == WIRE_REVOKED && report->role == WIRE_ROLE_GATEWAY &&
        peer->role == WIRE_ROLE_NODE && (identity->roles & IDENTITY_ROLE_NODE))
        return take_revoked(report, peer, identity, frame, now_us);
    return WIRE_DROP_FRAME_ROLE;
}

/* ---- publishing ---- */

/* Also starts the exchange with a peer that has a new channel. */
static void publish_peer(struct port_report *report, uint32_t number, struct net_peer *peer,
                         uint64_t now_us) {
    struct net_channel_facts channel = net_channel_facts(report->sessions, peer);
    struct report_peer record = {.ipv4 = peer->address.ipv4,
                                 .port = peer->address.port,
                                 .role = peer->role,
                                 .index = peer->index,
                                 .stage = report->stage,
                                 .connected = is_connected(peer, now_us),
                                 .encrypted = channel.identity != NULL,
                                 .securable = channel.securable,
                                 .suite = channel.suite,
                                 .refusal = channel.refusal,
                                 .process_token = peer->process_token,
                                 .heard_us = peer->heard_us,
                                 .plaintext_us = channel.plaintext_us};
    if (channel.identity != NULL) {
        record.identity = *channel.identity;
        if (report->role == WIRE_ROLE_GATEWAY && record.connected)
            send_trust(report, peer, channel.identity, false, now_us);
    }
    if (channel.identity != NULL && peer->role == WIRE_ROLE_GATEWAY) {
        const struct exchange *exchange = exchange_with(report, peer);
        record.mode = exchange->trust.mode;
        record.revoked_received = exchange->received;
        record.our_ca_id = exchange->trust.node_ca_id;
        memcpy(record.ca_ids, exchange->trust.ca_ids, sizeof record.ca_ids);
        if (record.connected && lags(report, exchange))
            schedule(&report->sending, now_us);
    }
    report_port_set_peer(report->published, number, &record);
}

static void publish_some(struct port_report *report, uint64_t now_us) {
    struct sweep *sweep = &report->publishing;
    if (!report_port_try_lock(report->published))
        return;
    uint32_t end = sweep->next + RECORDS_PER_PASS, published = 0;
    for (; sweep->next < end && sweep->next < report->peer_max && published < PUBLISHED_PER_PASS;
         sweep->next++) {
        struct net_peer *peer = net_session_peer(report->sessions, sweep->next);
        if (peer->role != 0) {
            publish_peer(report, sweep->next, peer, now_us);
            published++;
        } else {
            report_port_set_peer(report->published, sweep->next, NULL);
        }
    }
    if (sweep->next == report->peer_max) {
        const struct net_channel_counters *counters = net_channel_counters(report->sessions);
        report_port_set_counters(
            report->published,
            &(struct report_counters){.handshakes = counters->handshakes,
                                      .handshakes_failed = counters->handshakes_failed,
                                      .channels = counters->channels,
                                      .pending = counters->pending,
                                      .published_us = now_us});
        sweep->next = 0;
        sweep->due_us =
            now_us + (report->role == WIRE_ROLE_NODE ? NODE_PUBLISH_US : GATEWAY_PUBLISH_US);
    }
    report_port_unlock(report->published);
}

void port_report_pass(struct port_report *report, uint64_t now_us) {
    if (now_us >= report->publishing.due_us)
        publish_some(report, now_us);
    if (report->role != WIRE_ROLE_NODE || report->stage != WIRE_STAGE_INGRESS)
        return;
    report->frames_sent = 0;
    uint32_t count = revocations_count(report->revocations);
    if (count != report->revoked_seen) {
        report->revoked_seen = count;
        schedule(&report->sending, now_us);
    }
    if (report->sending.next != 0 || now_us >= report->sending.due_us)
        send_some(report, now_us);
}
