#include "proto/wire_members.h"

struct wire_members wire_members_genesis(uint64_t cluster_id, uint8_t node_count, uint8_t quorum) {
    uint8_t all = (uint8_t)((1u << node_count) - 1);
    return (struct wire_members){
        .cluster_id = cluster_id, .members = all, .voters = all, .quorum = quorum};
}

static bool is_majority(uint8_t voters, uint8_t quorum) {
    return quorum >= wire_nodes_majority(voters) && quorum <= wire_nodes_count(voters);
}

bool wire_members_valid(const struct wire_members *members) {
    bool next = wire_members_joint(members)
                    ? is_majority(members->next_voters, members->next_quorum)
                    : !members->next_quorum;
    return members->generation && !(members->members & ~WIRE_NODES_ALL) &&
           !(wire_members_voting(members) & ~members->members) &&
           is_majority(members->voters, members->quorum) && next &&
           !(members->reserved[0] | members->reserved[1] | members->reserved[2]);
}

bool wire_members_follows(const struct wire_members *before, const struct wire_members *after) {
    if (after->cluster_id != before->cluster_id || after->generation != before->generation + 1)
        return false;
    if (wire_members_joint(before))
        return !wire_members_joint(after) && after->members == before->members &&
               after->voters == before->next_voters && after->quorum == before->next_quorum;
    return after->voters == before->voters && after->quorum == before->quorum &&
           (!wire_members_joint(after) || after->members == before->members);
}

uint64_t wire_members_id(const struct wire_members *members) {
    if (!members->generation)
        return 0;
    struct wire_hash hash = wire_hash_blake2b(members, sizeof *members);
    uint64_t id;
    memcpy(&id, hash.bytes, sizeof id);
    return id | 1;
}
