/* What reaches the replica from beside the net: the control plane's facts, what execute has done,
 * what the journal made stable. */
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "dataplane/stages/internal.h"
#include "proto/wire_orders.h"

/* Who has executed more than this node and was heard last: not one that is away. */
static uint8_t peer_ahead(const struct stage *s) {
    struct replica_facts f;
    replica_facts(s->gossip.replica, &f);
    uint8_t best = REPLICA_NODE_NONE;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        if (wire_nodes_have(f.peers, i) && f.peer_exec_seq[i] > f.exec_seq &&
            (best == REPLICA_NODE_NONE || f.peer_heard_ns[i] > f.peer_heard_ns[best]))
            best = i;
    return best;
}

void stage_ask_control(struct stage *s, const struct replica_action *a) {
    struct mailbox_up up = {.revision = a->revision,
                            .owner = a->owner,
                            .range = a->range,
                            .end = a->end,
                            .seq = a->seq,
                            .peer = a->peer,
                            .immediately = a->outcome == 1,
                            .for_good = a->outcome == 1};
    up.kind = a->kind == REPLICA_ACTION_CAMPAIGN       ? MAILBOX_UP_CAMPAIGN
              : a->kind == REPLICA_ACTION_RESIGN       ? MAILBOX_UP_RESIGN
              : a->kind == REPLICA_ACTION_RANGE_CHECK  ? MAILBOX_UP_RANGE_CHECK
              : a->kind == REPLICA_ACTION_RANGE_SEALED ? MAILBOX_UP_RANGE_SEALED
                                                       : MAILBOX_UP_NEED_SNAPSHOT;
    if (up.kind == MAILBOX_UP_NEED_SNAPSHOT && up.peer == REPLICA_NODE_NONE)
        up.peer = peer_ahead(s);
    bool asked_again = up.kind == MAILBOX_UP_NEED_SNAPSHOT || up.kind == MAILBOX_UP_RANGE_CHECK;
    if (!(asked_again ? mailbox_offer_up : mailbox_send_up)(s->setup.mailbox, &up))
        return;
    if (asked_again || up.kind == MAILBOX_UP_RANGE_SEALED) /* told again when it expires again */
        port_drop(&s->gossip.port, WIRE_DROP_RING_FULL);
    else
        stage_fail(s, MRN_ERR_FULL, "the control plane does not take messages");
}

void stage_ask_salvage(struct stage *s, const struct replica_action *a) {
    struct mailbox_up up = {.kind = MAILBOX_UP_SALVAGE, .peer = a->peer, .seq = a->seq};
    memcpy(&up.hash, a->tail, sizeof up.hash);
    if (mailbox_send_up(s->setup.mailbox, &up))
        stage_fail(s, MRN_ERR_FULL, "the control plane does not take messages");
}

void stage_tell_verdict(struct stage *s, const struct replica_action *a) {
    struct mailbox_up up = {.kind = MAILBOX_UP_MEMBERS_VERDICT,
                            .nonce = a->token,
                            .peer = a->peer,
                            .verdict = (enum wire_members_verdict)a->outcome};
    (void)mailbox_send_up(s->setup.mailbox, &up); /* if it is lost, the request times out */
}

/* ---- the control plane ---- */

static void answer_grant(struct stage *s, const struct wire_range_grant *grant) {
    struct answer answer = {.kind = ANSWER_GRANT, .gateway = GATEWAY_NONE, .grant = *grant};
    for (uint32_t i = 0; i < s->ingress_count; i++)      /* one of them knows the owner */
        if (!queue_put(&s->ingress[i].answers, &answer)) /* it asks again */
            port_drop(&s->gossip.port, WIRE_DROP_RING_FULL);
}

static void grant(struct stage *s, const struct mailbox_down *down) {
    struct wire_range_grant grant = {down->nonce, down->owner,   down->range,
                                     down->start, down->outcome, down->held_by};
    answer_grant(s, &grant);
}

void stage_refuse_range(struct stage *s, const struct wire_range_request *request) {
    struct wire_range_grant grant = {.nonce = request->nonce,
                                     .owner = request->owner,
                                     .range = request->range,
                                     .outcome = WIRE_RANGE_EXHAUSTED};
    answer_grant(s, &grant);
}

/* "Stops executing, answering, leading, dumping and serving snapshots" (protocol.md §5). */
static bool quarantined(const struct stage *s) {
    struct replica_facts facts;
    replica_facts(s->gossip.replica, &facts);
    return facts.quarantined_seq != 0;
}

static void order_state(struct stage *s, enum order_kind kind, const char *path) {
    struct order order = {.kind = kind};
    struct path of = {""};
    int error = quarantined(s) ? MRN_ERR_MISMATCH : MRN_ERR_FULL;
    snprintf(of.text, sizeof of.text, "%s", path);
    if (error == MRN_ERR_FULL && queue_room(&s->orders) && queue_put(&s->order_paths, &of)) {
        bool taken = queue_put(&s->orders, &order);
        assert(taken);
        (void)taken;
        return;
    }
    struct mailbox_up up = {.kind = kind == ORDER_SNAPSHOT ? MAILBOX_UP_SNAPSHOT_READY
                                                           : MAILBOX_UP_RESTORED,
                            .error = error};
    memcpy(up.text, of.text, sizeof up.text);
    mailbox_send_up(s->setup.mailbox, &up);
}

static void take_down(struct stage *s, const struct mailbox_down *down) {
    struct replica_event event = {0};
    switch (down->kind) {
    case MAILBOX_DOWN_LEADER_KEY:
        event.kind = REPLICA_EVENT_LEADER_KEY;
        event.leader_key.revision = down->revision;
        event.leader_key.term = down->term;
        event.leader_key.node = down->node;
        event.leader_key.ours = down->ours;
        break;
    case MAILBOX_DOWN_CAMPAIGN_RESULT:
        event.kind = REPLICA_EVENT_CAMPAIGN_RESULT;
        event.campaign.revision = down->revision;
        event.campaign.term = down->term;
        event.campaign.token = down->token;
        event.campaign.won = down->campaign != MAILBOX_CAMPAIGN_LOST;
        event.campaign.late = down->campaign == MAILBOX_CAMPAIGN_WON_LATE;
        break;
    case MAILBOX_DOWN_INCARNATIONS:
        event.kind = REPLICA_EVENT_INCARNATIONS;
        memcpy(event.incarnations.newest, down->incarnations, sizeof event.incarnations.newest);
        event.incarnations.removed = down->nodes;
        break;
    case MAILBOX_DOWN_RANGE_GRANT: grant(s, down); return;
    case MAILBOX_DOWN_RANGE_CHECKED:
        event.kind = REPLICA_EVENT_RANGE_CHECKED;
        event.range_checked.range = down->range;
        event.range_checked.owner = down->owner;
        event.range_checked.owned = down->checked;
        event.range_checked.start = down->start;
        break;
    case MAILBOX_DOWN_RANGE_EXPIRED:
        event.kind = REPLICA_EVENT_RANGE_EXPIRED;
        event.range_expired.range = down->range;
        event.range_expired.owner = down->owner;
        event.range_expired.for_good = down->for_good;
        break;
    case MAILBOX_DOWN_SNAPSHOT_TAKE: order_state(s, ORDER_SNAPSHOT, down->text); return;
    case MAILBOX_DOWN_SNAPSHOT_RESTORE: order_state(s, ORDER_RESTORE, down->text); return;
    case MAILBOX_DOWN_DUMPED: s->gossip.dumped_seq = down->revision; return;
    case MAILBOX_DOWN_LEARN: stage_learn_begin(s, down->node, down->text); return;
    case MAILBOX_DOWN_SALVAGE: stage_salvage_begin(s, down); return;
    case MAILBOX_DOWN_PUBLISHED:
        event.kind = REPLICA_EVENT_PUBLISHED;
        event.published.term = down->term;
        event.published.seq = down->revision;
        event.published.hash = down->hash;
        break;
    case MAILBOX_DOWN_EPOCH_WANTED:
        stage_facts_epoch(s);
        s->gossip.epoch_filled = true;
        return;
    case MAILBOX_DOWN_LEVEL:
        event.kind = REPLICA_EVENT_LEVEL;
        event.level.newest = (uint32_t)down->revision;
        break;
    case MAILBOX_DOWN_SETTING:
        event.kind = REPLICA_EVENT_SETTING;
        event.setting.packed = down->revision;
        break;
    case MAILBOX_DOWN_HANDOVER:
        event.kind = REPLICA_EVENT_HANDOVER;
        event.nodes = down->nodes;
        break;
    case MAILBOX_DOWN_MEMBERS:
        event.kind = REPLICA_EVENT_MEMBERS;
        event.members.change = down->change;
        event.members.nonce = down->nonce;
        break;
    case MAILBOX_DOWN_PREFERRED:
        event.kind = REPLICA_EVENT_PREFERRED;
        event.nodes = down->nodes;
        break;
    case MAILBOX_DOWN_ETCD_LATENCY:
        event.kind = REPLICA_EVENT_ETCD_LATENCY;
        event.etcd.latency_ns = down->etcd_latency_us * 1000;
        break;
    case MAILBOX_DOWN_STOP: event.kind = REPLICA_EVENT_HANDOVER; break;
    }
    stage_step(s, &event);
}

/* Of operators. Who does not lead forgets them: their sender looks for the leader. */
static uint32_t take_orders(struct stage *s) {
    struct mailbox_order order;
    uint32_t count = 0;
    for (; mailbox_receive_order(s->setup.mailbox, &order); count++) {
        struct replica_event event = {.kind = REPLICA_EVENT_ORDER};
        event.order.bytes = order.bytes;
        event.order.length_bytes = order.length_bytes;
        stage_step(s, &event);
    }
    return count;
}

static void order_secret(struct stage *s) {
    struct wire_order_secret order = {.head = {.kind = WIRE_ORDER_SECRET}};
    struct replica_event event = {.kind = REPLICA_EVENT_ORDER};
    randombytes_buf(order.key, sizeof order.key);
    event.order.bytes = (const uint8_t *)&order;
    event.order.length_bytes = sizeof order;
    stage_step(s, &event);
}

uint32_t stage_control_poll(struct stage *s) {
    struct mailbox_down down;
    uint32_t count = 0;
    while (count < 32 && mailbox_receive_down(s->setup.mailbox, &down) == 1) {
        take_down(s, &down);
        count++;
    }
    if (replica_wants_secret(s->gossip.replica)) { /* ahead of an activation or a resume */
        order_secret(s);
        count++;
    }
    count += take_orders(s);
    stage_deployed_lead(s);
    if (s->gossip.epoch_filled) {
        struct mailbox_up up = {.kind = MAILBOX_UP_EPOCH};
        if (mailbox_send_up(s->setup.mailbox, &up) == 0)
            s->gossip.epoch_filled = false; /* otherwise at the next pass */
    }
    return count;
}

/* ---- execute ---- */

uint32_t stage_setting_told(const struct stage *s, enum wire_setting setting) {
    const struct wire_setting_spec *spec;
    uint32_t place = 0;
    while ((spec = wire_setting_at(place)) != NULL && spec->setting != setting)
        place++;
    return (uint32_t)atomic_load_explicit(&s->status->settings[place].value, memory_order_relaxed);
}

void stage_make_room(struct stage *s) {
    struct gossip *g = &s->gossip;
    uint32_t ranges_max = stage_setting_told(s, WIRE_SETTING_ranges_max);
    uint32_t retired_max = stage_setting_told(s, WIRE_SETTING_ranges_retired_max);
    size_t bytes = replica_room_bytes(g->replica, ranges_max, retired_max);
    void *memory = NULL;
    if (bytes && g->room_count < ROOMS_MAX)
        memory = aligned_alloc(64, (bytes + 63) & ~(size_t)63);
    if (bytes && !memory) {
        stage_fail(s, MRN_ERR_NO_MEMORY, "no memory for the ranges that the cluster now allows");
        return;
    }
    if (memory)
        g->rooms[g->room_count++] = memory;
    replica_make_room(g->replica, ranges_max, retired_max, memory);
}

static void tell_control(struct stage *s, enum mailbox_up_kind kind, const struct done *done,
                         const struct path *path) {
    struct mailbox_up up = {.kind = kind, .error = done->error, .seq = done->seq};
    memcpy(up.text, path->text, sizeof up.text);
    mailbox_send_up(s->setup.mailbox, &up);
}

static void take_done(struct stage *s, const struct done *done) {
    struct gossip *g = &s->gossip;
    struct replica_event event = {.kind = REPLICA_EVENT_EXECUTED};
    struct replica_facts facts;
    struct order go_on = {.kind = ORDER_CONTINUE};
    struct path path;
    if (done->kind == DONE_SNAPSHOT || done->kind == DONE_RESTORE) {
        uint32_t taken = queue_take(&s->done_paths, &path, 1);
        assert(taken);
        (void)taken;
    }
    switch ((enum done_kind)done->kind) {
    case DONE_EPOCH:
        event.executed.seq = done->seq;
        event.executed.result_hash = done->hash;
        event.executed.keys_held = done->keys_held;
        event.executed.due_us = done->due_us;
        g->imported_ranges = done->imported_ranges;
        if (done->of_cluster)
            stage_make_room(s);
        stage_step(s, &event);
        break;
    case DONE_SNAPSHOT_BEGUN: /* said before the next epoch is: all above seq is still here */
        replica_facts(g->replica, &facts);
        assert(facts.exec_seq == done->seq);
        g->snapshot_mark = storage_mark(g->storage, g->replica);
        break;
    case DONE_SNAPSHOT:
        if (!done->local)
            tell_control(s, MAILBOX_UP_SNAPSHOT_READY, done, &path);
        else if (done->error && done->error != MRN_ERR_CLOSED) /* given up for a newer state */
            stage_fail(s, done->error, "a local snapshot cannot be written");
        else if (!done->error) {
            storage_cut(g->storage, done->seq, g->snapshot_mark, g->worker->now_ns);
            atomic_store(&s->status->snapshot_history_seq, done->seq);
            key_files_collect(s->execute.key_files, done->seq);
            atomic_store(&s->wants_truncation, false);
        }
        g->snapshot_asked &= !done->local;
        break;
    case DONE_RESTORE:
        if (done->local) { /* the runtime is ours until execute may go on */
            stage_tell_restored(s);
            bool taken = queue_put(&s->orders, &go_on);
            assert(taken || atomic_load(&s->failed)); /* execute took nothing but had room */
            (void)taken;
        }
        tell_control(s, MAILBOX_UP_RESTORED, done, &path);
        break;
    case DONE_HASH:
        g->facts.state_hash = done->hash;
        g->facts.state_hash_seq = done->seq;
        break;
    }
}

uint32_t stage_done_poll(struct stage *s) {
    struct done done;
    uint32_t count = 0;
    for (; queue_take(&s->dones, &done, 1); count++)
        take_done(s, &done);
    return count;
}

/* ---- the journal ---- */

uint32_t stage_storage_poll(struct stage *s) {
    struct gossip *g = &s->gossip;
    if (!g->storage)
        return 0;
    struct replica_event event = {.kind = REPLICA_EVENT_STABLE};
    const char *text;
    int news = storage_poll(g->storage, g->worker->now_ns, &event.stable.position, &text);
    if (news > 0)
        stage_step(s, &event);
    else if (news < 0)
        stage_fail(s, news, text);
    bool full = g->snapshot_asked && storage_is_full(g->storage);
    if (full && !atomic_load_explicit(&s->status->log_full, memory_order_relaxed))
        atomic_fetch_add_explicit(&s->status->log_fulls, 1, memory_order_relaxed);
    atomic_store_explicit(&s->status->log_full, full, memory_order_relaxed);
    atomic_store_explicit(&s->pressed, storage_pressed(g->storage) || full, memory_order_relaxed);
    if (!g->snapshot_asked && stage_snapshot_may_truncate(s) && !quarantined(s)) {
        struct order order = {.kind = ORDER_SNAPSHOT};
        struct path local = {""};
        g->snapshot_asked = queue_room(&s->orders) && queue_put(&s->order_paths, &local) &&
                            queue_put(&s->orders, &order);
    }
    return news > 0;
}
