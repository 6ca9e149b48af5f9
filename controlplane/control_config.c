#include "controlplane/control_config.h"

#include <stdio.h>
#include <string.h>

#include "common/log.h"
#include "controlplane/admin/admin_access.h"
#include "maroon/error.h"

static int refuse(const char *what) {
    mrn_log_error("configuration_invalid", "what=%s", mrn_log_quote(what));
    return MRN_ERR_INVALID;
}

static bool cluster_name_allowed(const char *name) {
    size_t length = strlen(name);
    return length > 0 && strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-") == length;
}

static int check_token(const struct control_config *config) {
    char token[ADMIN_TOKEN_BYTES], why[ADMIN_ACCESS_BYTES];
    if (!config->admin_token_file || !config->admin_token_file[0])
        return 0;
    return admin_token_read(config->admin_token_file, token, why) ? refuse(why) : 0;
}

int control_config_check(const struct control_config *config) {
    if (!cluster_name_allowed(config->cluster))
        return refuse("cluster: a-z, 0-9 and - only, not empty");
    if (config->node_count == 0 || config->node_count > WIRE_NODES_MAX)
        return refuse("node_count: 1 to 7");
    if (config->node_index >= config->node_count)
        return refuse("node_index: below node_count");
    if (config->quorum > config->node_count || 2 * config->quorum <= config->node_count)
        return refuse("quorum: more than half of node_count, at most all");
    if (!config->data_dir[0])
        return refuse("data_dir: not set");
    if (config->arbiter == CONTROL_ARBITER_EMBEDDED && config->node_count != 1)
        return refuse("arbiter: embedded is for one node; a cluster needs etcd");
    if (config->arbiter == CONTROL_ARBITER_ETCD &&
        (!config->etcd.endpoints || !config->etcd.endpoints[0]))
        return refuse("etcd_endpoints: not set");
    if (config->arbiter != CONTROL_ARBITER_EMBEDDED && config->arbiter != CONTROL_ARBITER_ETCD)
        return refuse("arbiter: embedded or etcd");
    if (config->lease_ttl_s && (config->lease_ttl_s < 2 || config->lease_ttl_s > 3600))
        return refuse("lease_ttl_s: 2 to 3600");
    if (config->range_ttl_s && (config->range_ttl_s < 2 || config->range_ttl_s > 86400))
        return refuse("range_ttl_s: 2 to 86400");
    return check_token(config);
}

/* Members without a key of their own get one from the cluster's name and their index: it tells
 * them apart and places them on the ring; it seals nothing. */
void control_derive_keys(struct control_config *config) {
    static const uint8_t none[CONTROL_KEY_BYTES];
    for (int i = 0; i < WIRE_NODES_MAX; i++) {
        char text[CONTROL_NAME_MAX + 32];
        if (memcmp(config->member_keys[i], none, sizeof none) != 0)
            continue;
        int length = snprintf(text, sizeof text, "maroon member %s %d", config->cluster, i);
        struct wire_hash hash = wire_hash_blake2b(text, (size_t)length);
        memcpy(config->member_keys[i], hash.bytes, CONTROL_KEY_BYTES);
    }
}

static int compare_ring(const struct wire_hash hashes[WIRE_NODES_MAX], uint8_t a, uint8_t b) {
    int order = memcmp(hashes[a].bytes, hashes[b].bytes, sizeof hashes[a].bytes);
    return order ? order : (int)a - (int)b;
}

static void founding_ring(const struct arbiter_genesis *genesis, uint8_t ret_ring[WIRE_NODES_MAX]) {
    struct wire_hash hashes[WIRE_NODES_MAX];
    for (uint8_t i = 0; i < genesis->node_count; i++) {
        hashes[i] = wire_hash_blake2b(genesis->member_keys[i], CONTROL_KEY_BYTES);
        uint8_t place = i;
        while (place > 0 && compare_ring(hashes, ret_ring[place - 1], i) > 0) {
            ret_ring[place] = ret_ring[place - 1];
            place--;
        }
        ret_ring[place] = i;
    }
}

void control_config_identity(const struct control_config *config, const struct arbiter *arbiter,
                             struct control_identity *identity) {
    const struct arbiter_genesis *genesis = arbiter_genesis(arbiter);
    const struct arbiter_member *members = arbiter_members(arbiter);
    identity->cluster_id = genesis->cluster_id;
    identity->configuration_id = arbiter_configuration_id(genesis);
    identity->digest_key = genesis->digest_key;
    identity->genesis_hash = arbiter_genesis_hash(genesis);
    identity->restored_seq = genesis->restored.seq;
    identity->first_own_range = genesis->restored.first_range;
    identity->origin_hash =
        genesis->restored.seq ? genesis->restored.origin : identity->genesis_hash;
    identity->incarnation = arbiter_incarnation(arbiter);
    identity->in_genesis = genesis->incarnations[config->node_index] == identity->incarnation;
    identity->node_index = config->node_index;
    identity->node_count = genesis->node_count;
    identity->quorum = genesis->quorum;
    identity->grown = arbiter_has_grown(arbiter);
    founding_ring(genesis, identity->ring);
    for (int i = 0; i < WIRE_NODES_MAX; i++) {
        struct control_member *member = &identity->members[i];
        member->genesis = genesis->incarnations[i];
        if (members[i].removed)
            continue;
        member->incarnation = members[i].incarnation;
        memcpy(member->address, members[i].address, sizeof member->address);
        memcpy(member->admin, members[i].admin, sizeof member->admin);
    }
}
