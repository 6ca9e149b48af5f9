#include "controlplane/membership.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/decimal.h"
#include "common/log.h"

#define TICK_MS 250

const char *membership_text(uint8_t nodes, char ret_text[MEMBERSHIP_TEXT_BYTES]) {
    size_t length = 0;
    snprintf(ret_text, MEMBERSHIP_TEXT_BYTES, "none");
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        if (!wire_nodes_have(nodes, i))
            continue;
        if (length)
            ret_text[length++] = ',';
        ret_text[length++] = (char)('0' + i);
        ret_text[length] = '\0';
    }
    return ret_text;
}

struct wire_members membership_newest(const struct arbiter *arbiter,
                                      const struct mailbox_facts *facts) {
    struct wire_members listed = arbiter_listed(arbiter);
    return facts->members.members && facts->members.generation >= listed.generation ? facts->members
                                                                                    : listed;
}

uint8_t membership_crowded(const struct arbiter_member registrations[WIRE_NODES_MAX],
                           uint8_t voters, uint8_t quorum) {
    uint8_t largest = 0;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        uint8_t zone = 0;
        if (!wire_nodes_have(voters, i))
            continue;
        if (!arbiter_is_registered(&registrations[i]))
            return 0;
        for (uint32_t j = 0; j < WIRE_NODES_MAX; j++)
            if (wire_nodes_have(voters, j) && !strcmp(registrations[i].zone, registrations[j].zone))
                zone |= wire_node_bit(j);
        if (wire_nodes_count(zone) > wire_nodes_count(largest))
            largest = zone;
    }
    /* A quorum is a majority, so a zone that holds one also holds more than n - k voters. */
    bool crowded = wire_nodes_count(largest) + quorum > wire_nodes_count(voters);
    return crowded && largest != voters ? largest : 0;
}

bool membership_is_fragile(const struct control_config *config, uint8_t voters, uint8_t quorum) {
    return !config->durable && quorum > 1 && quorum == wire_nodes_count(voters);
}

/* ---- from the arbiter to the dataplane ---- */

/* An address that cannot be parsed stays zero. */
static struct wire_directory_node directory_entry(const struct arbiter_member *registration) {
    struct wire_directory_node entry = {.incarnation = registration->incarnation};
    char host[CONTROL_ADDRESS_MAX];
    struct in_addr ipv4;
    uint64_t port;
    memcpy(entry.zone, registration->zone, strlen(registration->zone));
    memcpy(host, registration->address, sizeof host);
    char *colon = strchr(host, ':');
    if (!colon)
        return entry;
    *colon = '\0';
    if (inet_pton(AF_INET, host, &ipv4) == 1 && decimal_read(colon + 1, &port) &&
        port <= UINT16_MAX) {
        entry.ipv4 = ntohl(ipv4.s_addr);
        entry.port = (uint16_t)port;
    }
    return entry;
}

static bool is_loopback(const char *address) {
    return strncmp(address, "127.", 4) == 0;
}

/* A node that started alone registers loopback addresses unless it is configured otherwise. */
static void warn_of_loopback(struct membership *membership, uint8_t index) {
    const struct arbiter_member *peer = &arbiter_members(membership->arbiter)[index];
    if (!membership->config->joins || index == membership->config->node_index ||
        is_loopback(membership->config->address) ||
        membership->loopback_logged[index] == peer->mod_revision ||
        (!is_loopback(peer->address) && !is_loopback(peer->admin)))
        return;
    membership->loopback_logged[index] = peer->mod_revision;
    mrn_log_warning("peer_on_loopback",
                    "peer=node-%u address=%s admin=%s do=\"other hosts cannot reach a loopback "
                    "address: restart that node with `advertise` and `admin` set\"",
                    index, mrn_log_quote(peer->address), mrn_log_quote(peer->admin));
}

static void leave(struct membership *membership) {
    const struct control_config *config = membership->config;
    membership->removed = true;
    arbiter_note_removal(membership->arbiter);
    mrn_log_warning("node_removed",
                    "node=%u dir=%s do=\"this node was removed from the cluster and exits: delete "
                    "its data-dir when you no longer need it\"",
                    config->node_index, mrn_log_quote(config->data_dir));
    if (config->removed)
        config->removed(config->failed_context);
}

void membership_registered(struct membership *membership) {
    if (!membership->mailbox)
        return;
    const struct arbiter_member *registrations = arbiter_members(membership->arbiter);
    const char *zone = arbiter_leader_zone(membership->arbiter);
    struct wire_directory_node directory[WIRE_NODES_MAX] = {0};
    struct mailbox_down incarnations = {.kind = MAILBOX_DOWN_INCARNATIONS};
    struct mailbox_down preferred = {.kind = MAILBOX_DOWN_PREFERRED};
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        incarnations.incarnations[i] = registrations[i].incarnation;
        incarnations.genesis[i] = arbiter_genesis(membership->arbiter)->incarnations[i];
        if (registrations[i].removed)
            incarnations.nodes |= wire_node_bit(i);
        if (!arbiter_is_registered(&registrations[i]))
            continue;
        directory[i] = directory_entry(&registrations[i]);
        if (zone[0] && strcmp(zone, registrations[i].zone) == 0)
            preferred.nodes |= wire_node_bit(i);
        warn_of_loopback(membership, i);
    }
    mailbox_directory_write(mailbox_status(membership->mailbox), directory);
    membership->send_down(membership->context, &incarnations);
    if (preferred.nodes != membership->preferred)
        membership->send_down(membership->context, &preferred);
    membership->preferred = preferred.nodes;
    if (!membership->removed && arbiter_is_removed(membership->arbiter))
        leave(membership);
}

/* ---- from the dataplane to the arbiter ---- */

static void log_committed(const struct wire_members *committed) {
    char members[MEMBERSHIP_TEXT_BYTES], voters[MEMBERSHIP_TEXT_BYTES], next[MEMBERSHIP_TEXT_BYTES];
    mrn_log_info("members_committed",
                 "generation=%" PRIu64
                 " members=%s voters=%s quorum=%u next_voters=%s next_quorum=%u",
                 committed->generation, membership_text(committed->members, members),
                 membership_text(committed->voters, voters), committed->quorum,
                 membership_text(committed->next_voters, next), committed->next_quorum);
}

static void track(uint64_t *since_ms, bool holds) {
    if (!holds)
        *since_ms = 0;
    else if (!*since_ms)
        *since_ms = clock_now_ms();
}

void membership_committed(struct membership *membership) {
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(membership->mailbox), &facts);
    const struct wire_members *committed = &facts.committed_members;
    if (committed->generation > membership->logged_generation) {
        membership->logged_generation = committed->generation;
        log_committed(committed);
    }
    /* A leader's log has every committed record, but a new leader may not know yet that the newest
     * one is committed. Listing an older one could mark a member as removed. */
    if (facts.role == MAILBOX_ROLE_LEADER &&
        facts.term == arbiter_leader(membership->arbiter)->term &&
        committed->generation == facts.members.generation)
        arbiter_list_members(membership->arbiter, committed);
    struct wire_members newest = membership_newest(membership->arbiter, &facts);
    const struct arbiter_member *registrations = arbiter_members(membership->arbiter);
    track(&membership->joint_since_ms, wire_members_joint(&newest));
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        track(&membership->unstarted_since_ms[i],
              wire_nodes_have(newest.members, i) && !arbiter_is_registered(&registrations[i]));
}

void membership_follow_name(struct control_config *config) {
    char address[CONTROL_ADDRESS_MAX];
    if (!config->moved || !config->moved(config->setting_context, address))
        return;
    mrn_log_info("address_changed", "was=%s address=%s", config->address, address);
    memcpy(config->address, address, sizeof config->address);
}

/* Repeating the check also covers a failed write and an etcd restore. */
static void tick(void *context) {
    struct membership *membership = context;
    membership_follow_name(membership->config);
    membership_committed(membership);
    loop_timer_set(membership->loop, &membership->timer, TICK_MS, tick, membership);
}

static void log_unused_keys(const struct membership *membership) {
    const struct control_config *config = membership->config;
    const struct arbiter_genesis *genesis = arbiter_genesis(membership->arbiter);
    struct wire_members listed = arbiter_listed(membership->arbiter);
    char voters[MEMBERSHIP_TEXT_BYTES];
    if (config->joins ||
        (config->node_count == genesis->node_count && config->quorum == genesis->quorum))
        return;
    mrn_log_warning("bootstrap_keys_differ",
                    "nodes=%u consensus_nodes=%u voters=%s quorum=%u do=\"nodes and "
                    "consensus-nodes only create a cluster: change it with maroonctl member\"",
                    config->node_count, config->quorum, membership_text(listed.voters, voters),
                    listed.quorum);
}

void membership_start(struct membership *membership) {
    log_unused_keys(membership);
    membership_registered(membership);
    loop_timer_set(membership->loop, &membership->timer, TICK_MS, tick, membership);
}

void membership_stop(struct membership *membership) {
    loop_timer_clear(membership->loop, &membership->timer);
    membership->mailbox = NULL;
}
