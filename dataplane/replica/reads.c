/* How recent this node's knowledge of the log is, for reads (protocol.md §8).
 *
 * A frame's arrival proves nothing about its age: it may have waited in a socket while this process
 * was paused. A PONG echoes the time of our PING, so it describes its sender after that time. Every
 * committed epoch is acknowledged by a quorum, so the most up-to-date log among any quorum of such
 * PONGs includes everything that was committed before the oldest of their PINGs. As in an election,
 * the quorum must be one under the membership of that log. */
#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

/* When the PING was sent that this node last answered; 0: its log proves nothing. */
static uint64_t asked_ns(const struct replica *r, uint32_t node) {
    const struct peer *p = &r->peers[node];
    if (node == r->config.index)
        return r->amnesiac || r->loading || replica_damaged(r) ? 0 : r->now_ns;
    if (!is_peer(r, node) || !p->pong_ns || p->pong_amnesiac ||
        (p->pong_flags & WIRE_PONG_DAMAGED && !MUTANT(repair_confirms_reads)))
        return 0;
    return MUTANT(read_dated_by_arrival) ? p->pong_ns : p->ping_ns;
}

/* The latest time since which a quorum has reported its logs; 0: none has. */
static uint64_t quorum_asked_ns(const struct replica *r) {
    uint64_t latest_ns = 0, asked[WIRE_NODES_MAX];
    for (uint32_t i = 0; i < peers_count(r); i++)
        asked[i] = asked_ns(r, i);
    for (uint32_t i = 0; i < peers_count(r); i++) {
        uint8_t nodes = 0;
        if (asked[i] <= latest_ns)
            continue;
        for (uint32_t j = 0; j < peers_count(r); j++)
            if (asked[j] >= asked[i])
                nodes |= wire_node_bit(j);
        if (wire_members_is_quorum(&r->members.now, nodes))
            latest_ns = asked[i];
    }
    return latest_ns;
}

void replica_reads(const struct replica *r, struct replica_reads *ret_reads) {
    uint64_t confirmed_ns = quorum_asked_ns(r);
    uint64_t seq = r->amnesiac ? 0 : r->acked_seq;
    uint64_t term = r->amnesiac ? 0 : replica_log_term(r, seq);
    uint64_t members_id = r->amnesiac ? 0 : replica_members_id(r, seq);
    for (uint32_t i = 0; i < peers_count(r); i++) {
        const struct peer *p = &r->peers[i];
        if (!is_peer(r, i) || !confirmed_ns || asked_ns(r, i) < confirmed_ns)
            continue;
        if (p->pong_last_term > term || (p->pong_last_term == term && p->pong_last_seq > seq)) {
            term = p->pong_last_term;
            seq = p->pong_last_seq;
            members_id = p->pong_members_id;
        }
    }
    if (seq < r->published.seq) { /* the PONGs are older, or volumes were rolled back */
        seq = r->published.seq;
        term = max_of(term, r->published.term);
    }
    if (members_id != r->members.id && !MUTANT(members_read_stale_quorum))
        confirmed_ns = 0;
    *ret_reads = (struct replica_reads){.allowed = !replica_quarantined(r) && !r->stopped,
                                        .exec_seq = r->exec_seq,
                                        .confirmed_ns = confirmed_ns,
                                        .newest_term = term,
                                        .newest_seq = max_of(seq, r->commit_seq)};
}
