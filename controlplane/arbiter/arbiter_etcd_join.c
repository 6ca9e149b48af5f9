/* The membership checks of a starting node (protocol.md §15). A new node registers only once it is
 * listed, and the data directory of a removed node is refused. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "controlplane/arbiter/arbiter_etcd.h"
#include "controlplane/arbiter/json_file.h"
#include "maroon/error.h"

#define POLL_MS 200
#define LOG_EVERY_POLLS 50
#define REMOVED_FILE "removed.json"
#define REMOVED_FILE_MAX_BYTES 4096

/* Polls again. Returns whether it is time to log why. */
static bool keep_waiting(struct arbiter_etcd *arbiter) {
    arbiter->base.health.unlisted = true;
    arbiter_etcd_enter_again(arbiter, POLL_MS);
    return arbiter->unlisted_polls++ % LOG_EVERY_POLLS == 0;
}

void arbiter_etcd_await_cluster(struct arbiter_etcd *arbiter) {
    if (keep_waiting(arbiter))
        mrn_log_warning("waiting_for_cluster",
                        "cluster=%s do=\"etcd has no cluster of this name, and a node that is not "
                        "in `nodes` never creates one: start the founding nodes, or correct "
                        "cluster and etcd-endpoints; to move a single node to etcd, set "
                        "arbiter-import = on\"",
                        arbiter->base.setup.config->cluster);
}

void arbiter_etcd_follow_durability(struct arbiter_etcd *arbiter, const char *genesis_text,
                                    const char *config_text) {
    const struct control_config *config = arbiter->base.setup.config;
    const struct arbiter_sink *sink = arbiter->base.setup.sink;
    struct arbiter_genesis genesis;
    if (!config->durability_auto || arbiter->store_looked ||
        arbiter_decode_genesis(genesis_text, config_text, &genesis))
        return;
    bool resized = config->node_count != genesis.node_count &&
                   level_has(genesis.protocol_version, FEATURE_MEMBERSHIP);
    if (config->joins || resized)
        sink->durability(sink->context, genesis.durable);
}

/* The file keeps a removed node out even after etcd is restored from an older snapshot. */
void arbiter_note_removal(const struct arbiter *arbiter) {
    const struct control_config *config = arbiter->setup.config;
    char *text =
        config->durable ? arbiter_encode_number("incarnation", arbiter->incarnation) : NULL;
    if (text)
        (void)json_file_write(config->data_dir, REMOVED_FILE, text); /* logs errors */
    free(text);
}

static bool removal_is_noted(const struct arbiter *arbiter) {
    const struct control_config *config = arbiter->setup.config;
    uint64_t incarnation = 0;
    char *text;
    if (!config->durable ||
        json_file_read(config->data_dir, REMOVED_FILE, REMOVED_FILE_MAX_BYTES, &text))
        return false;
    (void)arbiter_decode_number(text, "incarnation", &incarnation);
    free(text);
    return incarnation && incarnation == arbiter->incarnation;
}

bool arbiter_etcd_may_join(struct arbiter_etcd *arbiter) {
    struct arbiter *base = &arbiter->base;
    const struct control_config *config = base->setup.config;
    if (!arbiter->genesis_known)
        return true;
    if (arbiter_is_removed(base) || removal_is_noted(base)) {
        arbiter_note_removal(base);
        mrn_log_error("store_removed",
                      "dir=%s node=%u incarnation=%" PRIu64
                      " do=\"this node was removed from the cluster: to use its index again, run "
                      "`maroonctl member add %u` and start the node with an empty data-dir\"",
                      mrn_log_quote(config->data_dir), config->node_index, base->incarnation,
                      config->node_index);
        arbiter_etcd_enter_end(arbiter, MRN_ERR_DENIED);
        return false;
    }
    /* A node with a journal has joined before. A restored etcd may not list it, and the leader that
     * would repair the key may need its vote. */
    if (arbiter->store_loaded || wire_nodes_have(arbiter_listed(base).members, config->node_index))
        return true;
    if (keep_waiting(arbiter))
        mrn_log_warning("waiting_for_membership",
                        "cluster=%s node=%u do=\"this node is not a member: run `maroonctl "
                        "member add %u`, or correct index\"",
                        config->cluster, config->node_index, config->node_index);
    return false;
}
