#include "controlplane/arbiter/nodes_differ.h"

#include <stdio.h>
#include <string.h>

#include "common/log.h"
#include "config/config.h"

#define LOOPBACK 127u

/* Of an earlier version: its own place in our list against the address that it registered. A host
 * that knows itself as 127.0.0.1 only is no difference. */
static bool address_differs(const char *nodes, uint32_t index, const char *address,
                            struct config_difference *ret_difference) {
    char theirs[CONFIG_ENTRY_BYTES], ours[CONFIG_ENTRY_BYTES];
    const char *port = strrchr(address, ':');
    struct config_url a, b;
    config_list_entry(nodes, index, ours);
    if (!port || port - address > 15)
        return false;
    snprintf(theirs, sizeof theirs, "/ip4/%.*s/udp/%.5s", (int)(port - address), address, port + 1);
    if (config_url_parse(ours, &a) || config_url_parse(theirs, &b) ||
        (a.port == b.port && (!a.ipv4 || (a.ipv4 >> 24 == LOOPBACK) != (b.ipv4 >> 24 == LOOPBACK))))
        return false;
    if (!config_nodes_differ(ours, theirs, ret_difference))
        return false;
    ret_difference->entry = index;
    return true;
}

void nodes_differ_look(struct nodes_differ *state, const struct control_config *config,
                       const struct arbiter_member members[WIRE_NODES_MAX]) {
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        const struct arbiter_member *member = &members[i];
        struct config_difference d;
        if (!config->nodes || !config->nodes[0] || !arbiter_is_registered(member) ||
            i == config->node_index || member->mod_revision == state->seen[i])
            continue;
        state->seen[i] = member->mod_revision;
        if (!member->nodes[0] && level_has(member->level, FEATURE_MEMBERSHIP))
            continue; /* it joined without `nodes` */
        if (member->nodes[0] ? config_nodes_differ(config->nodes, member->nodes, &d)
                             : address_differs(config->nodes, i, member->address, &d))
            mrn_log_warning("nodes_differ",
                            "peer=node-%u entry=%u ours=%s theirs=%s do=\"set `nodes` to the same "
                            "list, in the same order, on every node\"",
                            i, d.entry, mrn_log_quote(d.ours), mrn_log_quote(d.theirs));
    }
}
