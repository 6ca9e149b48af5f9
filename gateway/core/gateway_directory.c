#include "gateway/core/gateway_directory.h"

#include <assert.h>
#include <string.h>

static bool same_entry(const struct wire_directory_node *a, const struct wire_directory_node *b) {
    return memcmp(a, b, sizeof *a) == 0;
}

static bool supersedes(const struct gateway_directory *d, uint64_t now_us,
                       const struct wire_directory *frame, struct gateway_directory_sender sender,
                       uint8_t responding, uint8_t index) {
    const struct wire_directory_node *ours = &d->view.nodes[index], *theirs = &frame->nodes[index];
    if (index == sender.index && theirs->incarnation == sender.incarnation)
        return true;
    if (frame->members.generation < d->view.members.generation)
        return false;
    if (theirs->incarnation > ours->incarnation)
        return true;
    /* A member keeps its address even if etcd loses its registration. */
    if (theirs->incarnation < ours->incarnation &&
        (theirs->incarnation || wire_nodes_have(d->view.members.members, index)))
        return false;
    return same_entry(&d->reported[sender.index][index], ours) ||
           (!wire_nodes_have(responding, index) &&
            now_us - d->adopted_us[index] >= GATEWAY_DIRECTORY_RETRY_US);
}

bool gateway_directory_merge(struct gateway_directory *d, uint64_t now_us,
                             const struct wire_directory *frame,
                             struct gateway_directory_sender sender, uint8_t responding) {
    assert(sender.index < WIRE_NODES_MAX);
    bool changed = !d->known || frame->members.cluster_id != d->view.members.cluster_id;
    if (changed)
        *d = (struct gateway_directory){.known = true};
    if (changed || frame->members.generation > d->view.members.generation) {
        d->view.members = frame->members;
        changed = true;
    }
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        if (!same_entry(&d->view.nodes[i], &frame->nodes[i]) &&
            supersedes(d, now_us, frame, sender, responding, i)) {
            d->view.nodes[i] = frame->nodes[i];
            d->adopted_us[i] = now_us;
            changed = true;
        }
        d->reported[sender.index][i] = frame->nodes[i];
    }
    return changed;
}

/* The core calls no string functions: see tests/style/purity.sh. */
static bool same_zone(const char *a, const char *b) {
    size_t i = 0;
    while (i < WIRE_ZONE_BYTES && a[i] && a[i] == b[i])
        i++;
    return i == WIRE_ZONE_BYTES || a[i] == b[i];
}

uint8_t gateway_directory_in_zone(const struct gateway_directory *d, const char *zone) {
    uint8_t nodes = 0;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        if (same_zone(d->view.nodes[i].zone, zone))
            nodes |= wire_node_bit(i);
    return nodes & d->view.members.members;
}
