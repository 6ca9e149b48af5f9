#include "controlplane/arbiter/nodes_differ.h"

#include "common/log.h"
#include "config/config.h"

void nodes_differ_look(struct nodes_differ *state, const struct control_config *config,
                       const struct arbiter_member members[WIRE_NODES_MAX]) {
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        const struct arbiter_member *member = &members[i];
        struct config_difference d;
        if (!config->nodes || !config->nodes[0] || !arbiter_is_registered(member) ||
            i == config->node_index || member->mod_revision == state->seen[i])
            continue;
        state->seen[i] = member->mod_revision;
        /* A node that has joined may have no `nodes`. */
        if (member->nodes[0] && config_nodes_differ(config->nodes, member->nodes, &d))
            mrn_log_warning("nodes_differ",
                            "peer=node-%u entry=%u ours=%s theirs=%s do=\"set `nodes` to the same "
                            "list, in the same order, on every node\"",
                            i, d.entry, mrn_log_quote(d.ours), mrn_log_quote(d.theirs));
    }
}
