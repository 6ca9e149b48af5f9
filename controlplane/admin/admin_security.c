#include "controlplane/admin/admin_security.h"

#include <inttypes.h>

#include "common/clock.h"
#include "controlplane/admin/admin_members.h"
#include "controlplane/membership.h"
#include "proto/packet_cipher.h"
#include "security/revocations.h"
#include "security/summary.h"

/* Collects the response. One that lacks a member is not sent: it could hide plaintext from a check. */
struct page {
    uint64_t now_us, published_us;
    bool failed;
};

static void set(struct page *page, json_t *object, const char *name, json_t *value) {
    page->failed |= json_object_set_new(object, name, value) != 0;
}

static void append(struct page *page, json_t *array, json_t *value) {
    page->failed |= json_array_append_new(array, value) != 0;
}

static json_t *ca_json(uint64_t ca_id) {
    return ca_id != 0 ? json_sprintf("%016" PRIx64, ca_id) : json_null();
}

static json_t *cas_json(struct page *page, const uint64_t ca_ids[WIRE_TRUSTED_CAS_MAX]) {
    json_t *array = json_array();
    for (size_t i = 0; i < WIRE_TRUSTED_CAS_MAX && ca_ids[i] != 0; i++)
        append(page, array, ca_json(ca_ids[i]));
    return array;
}

static void set_certificate(struct page *page, json_t *object, const struct peer_identity *holder) {
    set(page, object, "name", admin_text(holder->name));
    set(page, object, "serial", admin_text(holder->serial));
    set(page, object, "issuer", ca_json(holder->ca_id));
    set(page, object, "expires",
        holder->expires_s == IDENTITY_NEVER_EXPIRES ? json_null()
                                                    : json_integer(holder->expires_s));
}

static json_t *identity_json(struct page *page, struct security *security) {
    struct identity *identity = security_identity(security);
    if (identity == NULL)
        return json_null();
    json_t *object = json_object();
    set_certificate(page, object, &identity_facts(identity)->own);
    set(page, object, "trustedCas", cas_json(page, identity_facts(identity)->ca_ids));
    identity_release(identity);
    return object;
}

static json_t *peer_json(struct page *page, const struct report_peer *peer) {
    char address[REPORT_ADDRESS_BYTES];
    json_t *object = json_object();
    if (peer->role == WIRE_ROLE_NODE) {
        set(page, object, "node", json_integer(peer->index));
        set(page, object, "port",
            json_string(peer->stage == WIRE_STAGE_FETCH ? "fetch" : "gossip"));
    }
    set(page, object, "address", json_string(report_peer_address(peer, address)));
    set(page, object, "connected", json_boolean(peer->connected));
    /* Counted up to the publication, so that an old record does not look like a silent peer. */
    uint64_t silent_us =
        page->published_us > peer->heard_us ? page->published_us - peer->heard_us : 0;
    set(page, object, "silentMs",
        peer->heard_us != 0 ? json_integer((json_int_t)(silent_us / 1000)) : json_null());
    set(page, object, "encrypted", json_boolean(peer->encrypted));
    set(page, object, "refusal",
        peer->refusal != IDENTITY_ACCEPTED ? json_string(identity_refusal_name(peer->refusal))
                                           : json_null());
    if (peer->encrypted) {
        set_certificate(page, object, &peer->identity);
        set(page, object, "cipher", json_string(packet_suite_name((enum packet_suite)peer->suite)));
    }
    if (peer->mode != SECURITY_OFF) {
        set(page, object, "mode", json_string(security_mode_name((enum security_mode)peer->mode)));
        set(page, object, "trustedCas", cas_json(page, peer->ca_ids));
        set(page, object, "nodeIssuer", ca_json(peer->our_ca_id));
        set(page, object, "revoked", json_integer(peer->revoked_received));
    }
    return object;
}

static json_t *plaintext_json(struct page *page, const char *protocol, const char *address,
                              json_t *source, uint64_t last_us) {
    json_t *object = json_object();
    set(page, object, "protocol", json_string(protocol));
    set(page, object, "address", json_string(address));
    set(page, object, "source", source);
    set(page, object, "ageMs",
        json_integer(last_us < page->now_us ? (json_int_t)((page->now_us - last_us) / 1000) : 0));
    return object;
}

static void set_peers(struct page *page, json_t *root, const struct report_snapshot *snapshot) {
    json_t *nodes = json_array(), *gateways = json_array(), *plaintext = json_array();
    for (size_t i = 0; i < snapshot->peer_count; i++) {
        const struct report_peer *peer = &snapshot->peers[i];
        char address[REPORT_ADDRESS_BYTES];
        bool is_node = peer->role == WIRE_ROLE_NODE;
        if (is_node || peer->connected)
            append(page, is_node ? nodes : gateways, peer_json(page, peer));
        if (peer->plaintext_us == 0)
            continue;
        json_t *source = is_node ? json_sprintf("node %u", peer->index) : json_string("gateway");
        json_t *entry = plaintext_json(page, "udp", report_peer_address(peer, address), source,
                                       peer->plaintext_us);
        set(page, entry, "connected", json_boolean(peer->connected));
        append(page, plaintext, entry);
    }
    for (size_t i = 0; i < snapshot->http_count; i++) {
        const struct report_http_client *client = &snapshot->http[i];
        append(page, plaintext,
               plaintext_json(page, "http", client->address, json_string(client->path),
                              client->last_us));
    }
    set(page, root, "nodes", nodes);
    set(page, root, "gateways", gateways);
    set(page, root, "plaintext", plaintext);
}

/* The text of the response; NULL without memory. */
static char *security_json(const struct admin_setup *setup) {
    struct security *security = setup->config->security;
    struct report_snapshot snapshot;
    if (security_report_read(security_report(security), &snapshot) != 0)
        return NULL;
    struct page page = {.now_us = clock_read_us(CLOCK_MONOTONIC),
                        .published_us = snapshot.counters.published_us};
    const struct report_counters *counters = &snapshot.counters;
    enum packet_suite suite =
        packet_cipher_has_aes() ? PACKET_AES_256_GCM : PACKET_CHACHA20_POLY1305;
    json_t *root = json_object(), *alarms = json_array();
    set(&page, root, "node", json_integer(setup->config->node_index));
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    uint8_t members = membership_newest(setup->arbiter, &facts).members;
    set(&page, root, "nodeCount", json_integer(wire_nodes_count(members)));
    set(&page, root, "membership", admin_members_json(setup, &facts));
    set(&page, root, "cluster", admin_text(setup->config->cluster));
    set(&page, root, "mode", json_string(security_mode_name(security_mode(security))));
    set(&page, root, "identity", identity_json(&page, security));
    set(&page, root, "cipher",
        security != NULL ? json_string(packet_suite_name(suite)) : json_null());
    set(&page, root, "aesLibrary",
        security != NULL && suite == PACKET_AES_256_GCM ? json_string(packet_cipher_aes_library())
                                                        : json_null());
    set(&page, root, "revoked", json_integer(revocations_count(security_revocations(security))));
    set(&page, root, "reporting",
        json_boolean(counters->published_us != 0 &&
                     page.now_us < counters->published_us + REPORT_CONNECTED_US));
    set(&page, root, "handshakes", json_integer((json_int_t)counters->handshakes));
    set(&page, root, "handshakesFailed", json_integer((json_int_t)counters->handshakes_failed));
    set(&page, root, "channels", json_integer(counters->channels));
    set_peers(&page, root, &snapshot);
    struct alarms raised = admin_alarms_into(alarms);
    security_alarms(security, &raised);
    set(&page, root, "alarms", alarms);
    char *text = page.failed ? NULL : json_dumps(root, JSON_COMPACT);
    json_decref(root);
    report_snapshot_free(&snapshot);
    return text;
}

enum MHD_Result admin_security_get(struct admin *admin, struct admin_request *request) {
    return admin_reply(request->connection, MHD_HTTP_OK, "application/json",
                       security_json(&admin->setup));
}
