#include "gateway/server/members.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "dataplane/net/address.h"

#define SEEDLESS_AFTER_MS \
    5000 /* a name or a NAT address may respond later than the registered one */
#define SEEDLESS_REPEAT_MS 3600000
#define INDEXES_BYTES (2 * MRN_GATEWAY_NODES_MAX + 1)

static const char *indexes(const struct mrn_gateway_members *m, bool votes,
                           char ret_text[INDEXES_BYTES]) {
    char *end = ret_text;
    for (uint32_t i = 0; i < m->count; i++) {
        if (m->members[i].votes != votes)
            continue;
        *end++ = ',';
        *end++ = (char)('0' + m->members[i].index);
    }
    *end = '\0';
    return end == ret_text ? "none" : ret_text + 1;
}

static void log_seeds(const struct mrn_gateway_members *m, const char *node_urls) {
    static uint64_t warn_at_ms;
    bool has_seed = false;
    for (uint32_t i = 0; i < m->count; i++)
        has_seed |= m->members[i].is_seed;
    if (has_seed || !warn_at_ms)
        warn_at_ms = clock_now_ms() + SEEDLESS_AFTER_MS;
    if (clock_now_ms() < warn_at_ms)
        return;
    warn_at_ms = clock_now_ms() + SEEDLESS_REPEAT_MS;
    mrn_log_warning("no_seed_is_member",
                    "node_urls=%s do=\"this gateway would not find the cluster after a restart: "
                    "set node-urls to current members (maroonctl member list)\"",
                    mrn_log_quote(node_urls));
}

void members_log(const struct mrn_gateway_members *m, const char *node_urls) {
    static uint64_t logged_generation;
    char voters[INDEXES_BYTES], non_voters[INDEXES_BYTES];
    if (!m->from_cluster)
        return;
    if (m->generation != logged_generation)
        mrn_log_info("members_changed", "generation=%" PRIu64 " voters=%s non_voters=%s",
                     m->generation, indexes(m, true, voters), indexes(m, false, non_voters));
    logged_generation = m->generation;
    log_seeds(m, node_urls);
}

static json_t *member_json(const struct mrn_gateway_member *member) {
    char address[NET_ADDRESS_TEXT_BYTES] = "";
    if (net_ipv4_unicast(member->ipv4))
        (void)net_address_format((struct net_address){.ipv4 = member->ipv4, .port = member->port},
                                 address);
    return json_pack("{s:i,s:s,s:s,s:s,s:b,s:b}", "index", member->index, "role",
                     member->votes ? "voter" : "non-voter", "zone", member->zone, "address",
                     address, "heard", member->heard, "seed", member->is_seed);
}

size_t members_json(const struct mrn_gateway_members *m, char *ret_text) {
    char generation[24] = "null";
    if (m->from_cluster)
        snprintf(generation, sizeof generation, "\"%" PRIu64 "\"", m->generation);
    size_t at = (size_t)snprintf(ret_text, MEMBERS_JSON_BYTES,
                                 ",\"generation\":%s,\"members\":", generation);
    json_t *list = json_array();
    for (uint32_t i = 0; i < m->count; i++)
        (void)json_array_append_new(list, member_json(&m->members[i]));
    size_t room = MEMBERS_JSON_BYTES - at,
           bytes = json_dumpb(list, ret_text + at, room, JSON_COMPACT);
    json_decref(list);
    return bytes && bytes <= room ? at + bytes : 0;
}
