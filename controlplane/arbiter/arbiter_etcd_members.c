/* The keys `members` and `leader-zone` (protocol.md §15).
 *
 * The leader copies the committed membership to `members`:
 *
 *   read the key and the registrations --> write the key and mark the removed registrations, if
 *   neither they nor the leader key have changed
 *
 * A failed attempt is not retried here, because the caller repeats its request. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "controlplane/arbiter/arbiter_etcd.h"
#include "maroon/error.h"

/* ---- reading ---- */

bool arbiter_etcd_listing_seen(struct arbiter_etcd *arbiter, const struct etcd_kv *kv) {
    struct wire_members members = {0};
    uint64_t revision = kv ? kv->mod_revision : 0;
    bool changed = revision != arbiter->base.listing_revision;
    if (kv && arbiter_decode_members(kv->value, &members) && changed)
        mrn_log_warning("value_unreadable", "key=members"); /* the leader replaces it */
    if (members.cluster_id != arbiter->base.genesis.cluster_id)
        members = (struct wire_members){0};
    arbiter->base.listing = members;
    arbiter->base.listing_revision = revision;
    return changed;
}

bool arbiter_etcd_leader_zone_seen(struct arbiter_etcd *arbiter, const struct etcd_kv *kv) {
    uint64_t revision = kv ? kv->mod_revision : 0;
    bool changed = revision != arbiter->leader_zone_revision;
    arbiter->leader_zone_revision = revision;
    arbiter->base.leader_zone[0] = '\0';
    if (kv && arbiter_decode_zone(kv->value, arbiter->base.leader_zone) && changed)
        mrn_log_warning("value_unreadable", "key=leader-zone");
    return changed;
}

/* ---- writing `members` ---- */

/* A node that registered while its removal was in flight has a newer incarnation than the record
 * names. It is recognized by still being listed. */
static bool needs_mark(const struct arbiter *arbiter, const struct wire_members *wanted,
                       uint8_t index, const struct arbiter_member *registration) {
    return registration->incarnation && !registration->removed &&
           !wire_nodes_have(wanted->members, index) &&
           (registration->incarnation <= wanted->incarnations[index] ||
            wire_nodes_have(arbiter_listed(arbiter).members, index));
}

static void listing_written(void *context, const struct etcd_answer *answer) {
    struct arbiter_etcd *arbiter = context;
    arbiter->listing.running = false;
    if (answer->error)
        mrn_log_warning("members_not_listed", "generation=%" PRIu64 " error=%s message=%s",
                        arbiter->listing.wanted.generation, mrn_error_name(answer->error),
                        mrn_log_quote(answer->message));
}

static const struct etcd_kv *find_key(const struct etcd_response *response, const char *key) {
    for (uint32_t i = 0; i < response->kv_count; i++)
        if (strcmp(response->kvs[i].key, key) == 0)
            return &response->kvs[i];
    return NULL;
}

/* A restored etcd may lack a registration that the running nodes still know. */
static char *mark_forgotten(const struct arbiter_etcd *arbiter, uint8_t index) {
    const struct control_config *config = arbiter->base.setup.config;
    char *known = arbiter_encode_member(index, config->cluster, config->member_keys[index],
                                        &arbiter->base.members[index]);
    char *marked = known ? arbiter_encode_removed(known) : NULL;
    free(known);
    return marked;
}

/* Returns whether a transaction was sent. */
static bool listing_write(struct arbiter_etcd *arbiter, const struct etcd_response *nodes) {
    const struct wire_members *wanted = &arbiter->listing.wanted;
    char leader_key[ETCD_KEY_MAX + 1], key[ETCD_KEY_MAX + 1];
    char node_keys[WIRE_NODES_MAX][ETCD_KEY_MAX + 1], *texts[1 + WIRE_NODES_MAX];
    struct etcd_compare compares[2 + WIRE_NODES_MAX] = {
        {ETCD_MOD, leader_key, arbiter->listing.leader_revision},
        {ETCD_MOD, key, arbiter->base.listing_revision}};
    struct etcd_operation puts[1 + WIRE_NODES_MAX];
    struct etcd_txn txn = {.compares = compares, .compare_count = 2, .success = puts};
    arbiter_etcd_key(arbiter, "leader", leader_key);
    arbiter_etcd_key(arbiter, "members", key);
    if (arbiter->base.listing.generation < wanted->generation) {
        texts[0] = arbiter_encode_members(wanted);
        puts[txn.success_count++] = (struct etcd_operation){.kind = ETCD_OP_PUT, .key = key};
    }
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        struct arbiter_member registration = arbiter->base.members[i];
        if (wire_nodes_have(wanted->members, i))
            continue;
        arbiter_etcd_key_number(arbiter, "nodes/", i, node_keys[i]);
        const struct etcd_kv *kv = find_key(nodes, node_keys[i]);
        compares[txn.compare_count++] =
            (struct etcd_compare){ETCD_MOD, node_keys[i], kv ? kv->mod_revision : 0};
        if ((kv && arbiter_decode_member(kv->value, &registration)) ||
            !needs_mark(&arbiter->base, wanted, i, &registration))
            continue;
        texts[txn.success_count] =
            kv ? arbiter_encode_removed(kv->value) : mark_forgotten(arbiter, i);
        puts[txn.success_count++] =
            (struct etcd_operation){.kind = ETCD_OP_PUT, .key = node_keys[i]};
    }
    bool complete = txn.success_count > 0;
    for (uint32_t i = 0; i < txn.success_count; i++) {
        puts[i].value = texts[i];
        complete = complete && texts[i];
    }
    bool sent = complete && !etcd_transaction(arbiter->etcd, &txn, listing_written, arbiter);
    for (uint32_t i = 0; i < txn.success_count; i++)
        free(texts[i]);
    return sent;
}

/* The watch may lag, and a listing must not be known without the marks before it. */
static void take_newer_registrations(struct arbiter_etcd *arbiter,
                                     const struct etcd_response *nodes) {
    char key[ETCD_KEY_MAX + 1];
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        arbiter_etcd_key_number(arbiter, "nodes/", i, key);
        const struct etcd_kv *kv = find_key(nodes, key);
        if (kv && kv->mod_revision > arbiter->base.members[i].mod_revision)
            arbiter_etcd_member_seen(arbiter, kv);
    }
}

static void listing_was_read(void *context, const struct etcd_answer *answer) {
    struct arbiter_etcd *arbiter = context;
    const struct arbiter_sink *sink = arbiter->base.setup.sink;
    if (answer->error || answer->response_count != 2) {
        listing_written(arbiter, answer);
        return;
    }
    if (arbiter_etcd_listing_seen(arbiter, arbiter_etcd_only_kv(&answer->responses[0]))) {
        take_newer_registrations(arbiter, &answer->responses[1]);
        sink->members(sink->context);
    }
    arbiter->listing.running =
        arbiter->base.listing.generation <= arbiter->listing.wanted.generation &&
        listing_write(arbiter, &answer->responses[1]);
}

bool arbiter_listing_is_outdated(const struct arbiter *arbiter,
                                 const struct wire_members *members) {
    bool outdated = arbiter->listing.generation < members->generation;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        outdated = outdated || needs_mark(arbiter, members, i, &arbiter->members[i]);
    return outdated;
}

void arbiter_list_members(struct arbiter *base, const struct wire_members *committed) {
    struct arbiter_etcd *arbiter = etcd_arbiter(base);
    char key[ETCD_KEY_MAX + 1], nodes[ETCD_KEY_MAX + 1], nodes_end[ETCD_KEY_MAX + 1];
    if (!arbiter_etcd_client(base) || !base->leader.ours || !committed->generation ||
        arbiter->listing.running)
        return;
    arbiter->listing.wanted = *committed;
    arbiter->listing.leader_revision = base->leader.revision;
    if (!arbiter_listing_is_outdated(base, committed))
        return;
    arbiter_etcd_key(arbiter, "members", key);
    arbiter_etcd_key(arbiter, "nodes/", nodes);
    etcd_prefix_end(nodes, nodes_end);
    struct etcd_operation reads[] = {
        {.kind = ETCD_OP_RANGE, .key = key},
        {.kind = ETCD_OP_RANGE, .key = nodes, .range_end = nodes_end, .limit = 64}};
    struct etcd_txn txn = {.success = reads, .success_count = 2};
    arbiter->listing.running = !etcd_transaction(arbiter->etcd, &txn, listing_was_read, arbiter);
}

/* ---- writing `leader-zone` ---- */

/* The key is never deleted, because a late write that expects no key would then succeed. */
int arbiter_prefer_zone(struct arbiter *base, const char *zone, uint64_t revision, etcd_done done,
                        void *context) {
    char key[ETCD_KEY_MAX + 1];
    if (!arbiter_etcd_client(base))
        return MRN_ERR_UNSUPPORTED;
    struct arbiter_etcd *arbiter = etcd_arbiter(base);
    char *text = arbiter_encode_zone(zone);
    arbiter_etcd_key(arbiter, "leader-zone", key);
    struct etcd_operation write = {.kind = ETCD_OP_PUT, .key = key, .value = text};
    struct etcd_operation read = {.kind = ETCD_OP_RANGE, .key = key};
    struct etcd_compare compare = {ETCD_MOD, key, revision};
    struct etcd_txn txn = {.compares = &compare,
                           .compare_count = 1,
                           .success = &write,
                           .success_count = 1,
                           .failure = &read,
                           .failure_count = 1};
    int error = text ? etcd_transaction(arbiter->etcd, &txn, done, context) : MRN_ERR_NO_MEMORY;
    free(text);
    return error;
}
