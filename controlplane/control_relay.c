#include "controlplane/control_relay.h"

#include <assert.h>
#include <inttypes.h>

#include "common/log.h"
#include "controlplane/admin/admin_members_change.h"
#include "controlplane/control_directory.h"
#include "controlplane/control_log.h"
#include "maroon/error.h"

#define UPS_PER_PASS 256 /* messages of the dataplane taken before others have their turn */

/* ---- down to the dataplane ---- */

void control_relay_down(void *context, const struct mailbox_down *message) {
    struct control *control = context;
    if (!control->mailbox)
        return; /* before control_start; the first facts are told there */
    outbox_send(&control->outbox, control->loop, control->mailbox, message);
}

/* ---- what the arbiter says ---- */

static void on_ready(void *context, int error) {
    struct control *control = context;
    control->ready = true;
    control->ready_error = error;
}

static void on_leader(void *context, const struct arbiter_leader *leader) {
    struct mailbox_down message = {
        .kind = MAILBOX_DOWN_LEADER_KEY,
        .ours = leader->ours,
        .node = leader->node,
        .revision = leader->revision,
        .term = leader->term,
        .token = leader->token,
    };
    control_relay_down(context, &message);
}

static void on_campaign(void *context, enum mailbox_campaign result,
                        const struct arbiter_leader *leader) {
    struct mailbox_down message = {
        .kind = MAILBOX_DOWN_CAMPAIGN_RESULT,
        .campaign = result,
        .ours = result != MAILBOX_CAMPAIGN_LOST,
        .node = leader->node,
        .revision = leader->revision,
        .term = leader->term,
        .token = leader->token,
    };
    control_relay_down(context, &message);
}

static void on_members(void *context) {
    struct control *control = context;
    membership_registered(&control->membership);
    key_sources_set_peers(&control->key_sources, arbiter_members(control->arbiter));
    nodes_differ_look(&control->nodes_differ, &control->config, arbiter_members(control->arbiter));
}

static void on_durability(void *context, bool durable) {
    struct control *control = context;
    control->config.durable = durable;
    control_directory_check_journal(&control->config);
}

static void on_range_granted(void *context, const struct arbiter_grant *grant) {
    struct mailbox_down message = {
        .kind = MAILBOX_DOWN_RANGE_GRANT,
        .nonce = grant->nonce,
        .owner = grant->owner,
        .range = grant->range,
        .start = grant->start,
        .outcome = grant->outcome,
        .held_by = grant->held_by,
    };
    control_relay_down(context, &message);
}

static void on_range_checked(void *context, uint64_t range, uint64_t owner, bool owned,
                             uint32_t start) {
    struct mailbox_down message = {.kind = MAILBOX_DOWN_RANGE_CHECKED,
                                   .range = range,
                                   .owner = owner,
                                   .checked = owned,
                                   .start = start};
    control_relay_down(context, &message);
}

static void on_range_expired(void *context, uint64_t range, uint64_t owner, bool for_good) {
    struct mailbox_down message = {
        .kind = MAILBOX_DOWN_RANGE_EXPIRED, .range = range, .owner = owner, .for_good = for_good};
    control_relay_down(context, &message);
}

static void on_latency(void *context, uint64_t smoothed_us) {
    struct mailbox_down message = {.kind = MAILBOX_DOWN_ETCD_LATENCY,
                                   .etcd_latency_us = smoothed_us};
    control_relay_down(context, &message);
}

/* A state of a later level than etcd says: etcd was restored from before the step. */
static void on_fence(void *context, uint32_t level) {
    struct control *control = context;
    struct mailbox_down message = {.kind = MAILBOX_DOWN_LEVEL, .revision = level};
    struct mailbox_facts facts;
    if (!control->mailbox)
        return;
    mailbox_facts_read(mailbox_status(control->mailbox), &facts);
    if (facts.level > level)
        arbiter_fence(control->arbiter, facts.level, true);
    else if (facts.level < level && facts.level)
        control_relay_down(control, &message);
}

static void fail(struct control *control, int error, const char *reason) {
    mrn_log_error("failed", "error=%s reason=%s", mrn_error_name(error), mrn_log_quote(reason));
    if (!control->failed_told && control->config.failed)
        control->config.failed(control->config.failed_context, error, reason);
    control->failed_told = true;
}

static void tell_published(struct control *control, const struct epochs_entry *entry) {
    const struct mailbox_down message = {.kind = MAILBOX_DOWN_PUBLISHED,
                                         .revision = entry->seq,
                                         .term = entry->term,
                                         .hash = entry->hash};
    control_relay_down(control, &message);
}

static void on_published(void *context, const struct epochs_entry *entry) {
    struct control *control = context;
    tell_published(control, entry);
    rollback_published(&control->rollback, entry);
    if (control->admin)
        admin_published(control->admin);
}

static void on_publish_done(void *context, int error) {
    struct control *control = context;
    publisher_done(&control->publisher, error);
}

static void on_index_lost(void *context, const struct arbiter_member *other) {
    char reason[256];
    snprintf(reason, sizeof reason,
             "another store took this node's index: incarnation %" PRIu64 " at %s",
             other->incarnation, other->address);
    fail(context, MRN_ERR_EXISTS, reason);
}

/* The next start switches to the new cluster, or refuses the data directory. */
static void on_replaced(void *context) {
    const struct control *control = context;
    mrn_log_warning("cluster_replaced", "cluster=%s cluster_id=%016" PRIx64,
                    control->config.cluster, control->identity.cluster_id);
    if (control->config.loss)
        control->config.loss->wake(LOSS_RESTART);
}

struct arbiter_sink control_relay_sink(struct control *control) {
    return (struct arbiter_sink){
        .ready = on_ready,
        .leader = on_leader,
        .campaign = on_campaign,
        .members = on_members,
        .range_granted = on_range_granted,
        .range_checked = on_range_checked,
        .range_expired = on_range_expired,
        .latency = on_latency,
        .fence = on_fence,
        .published = on_published,
        .publish_done = on_publish_done,
        .index_lost = on_index_lost,
        .replaced = on_replaced,
        .durability = on_durability,
        .context = control,
    };
}

void control_relay_start(struct control *control) {
    const struct epochs_entry *published = epochs_newest(arbiter_epochs(control->arbiter));
    if (published)
        tell_published(control, published);
    rollback_start(&control->rollback, control->mailbox);
    on_leader(control, arbiter_leader(control->arbiter));
}

/* ---- what the dataplane asks ---- */

static void on_damage(struct control *control, const struct mailbox_up *message) {
    if (message->error) {
        mrn_log_warning("journal_damaged", "dir=%s/journal do=\"check the disk of data-dir\"",
                        mrn_log_quote(control->config.data_dir));
        return;
    }
    mrn_log_info("storage_repaired", "last_seq=%" PRIu64, message->seq);
    salvage_drop_file(&control->salvage);
}

static void handle_up(struct control *control, const struct mailbox_up *message) {
    struct arbiter *arbiter = control->arbiter;
    switch (message->kind) {
    case MAILBOX_UP_CAMPAIGN: arbiter_campaign(arbiter, message->revision); return;
    case MAILBOX_UP_RESIGN: arbiter_resign(arbiter, message->revision); return;
    case MAILBOX_UP_RANGE_REQUEST:
        arbiter_range_request(arbiter, message->owner, message->nonce, message->range,
                              message->seq);
        return;
    case MAILBOX_UP_RANGE_RENEW:
        arbiter_range_renew(arbiter, message->owner, message->range);
        return;
    case MAILBOX_UP_RANGE_CLOSE:
        arbiter_range_close(arbiter, message->owner, message->range);
        return;
    case MAILBOX_UP_RANGE_CHECK:
        arbiter_range_check(arbiter, message->owner, message->range);
        return;
    case MAILBOX_UP_RANGE_SEALED:
        arbiter_range_sealed(arbiter, message->owner, message->range, message->end,
                             message->for_good);
        return;
    case MAILBOX_UP_SNAPSHOT_READY: snapshot_taken(control->snapshot, message); return;
    case MAILBOX_UP_NEED_SNAPSHOT: rollback_snapshot_needed(&control->rollback, message); return;
    case MAILBOX_UP_SALVAGE: salvage_begin(&control->salvage, message); return;
    case MAILBOX_UP_DAMAGE: on_damage(control, message); return;
    case MAILBOX_UP_LEARNED: snapshot_learned(control->snapshot, message); return;
    case MAILBOX_UP_RESTORED: snapshot_restored(control->snapshot, message); return;
    case MAILBOX_UP_DIFFERS: control_log_difference(message); return;
    case MAILBOX_UP_RANGES_FULL: control_log_ranges_full(message); return;
    case MAILBOX_UP_PATH: control_log_path(message); return;
    case MAILBOX_UP_TRAIL_LOST: stretches_lost(message->error); return;
    case MAILBOX_UP_TAKEOVER: control_log_takeover(&message->takeover); return;
    case MAILBOX_UP_HANDOVER: control_log_handover((enum handover_reason)message->end); return;
    case MAILBOX_UP_EPOCH: publisher_epoch(&control->publisher); return;
    case MAILBOX_UP_REFUSED: control_log_refused(&control->config, message); return;
    case MAILBOX_UP_MEMBERS_VERDICT: admin_members_verdict(control->admin, message); return;
    case MAILBOX_UP_MEMBERS: membership_committed(&control->membership); return;
    case MAILBOX_UP_FAILED: fail(control, message->error, message->text); return;
    }
    assert(!"a kind of message that does not exist");
}

void control_relay_wake(void *context, int fd, uint32_t events) {
    struct control *control = context;
    (void)fd;
    (void)events;
    struct mailbox_up message;
    for (int i = 0; i < UPS_PER_PASS && mailbox_receive_up(control->mailbox, &message); i++) {
        message.text[sizeof message.text - 1] = '\0';
        handle_up(control, &message);
    }
    /* What is left keeps the eventfd readable: it is cleared only when the ring is empty. */
}

/* A dataplane that fails says why and ends, and then we are stopped: perhaps before its turn came.
 * All else that it still asked for is asked again, or no longer of use. */
void control_relay_finish(struct control *control) {
    struct mailbox_up message;
    while (mailbox_receive_up(control->mailbox, &message)) {
        message.text[sizeof message.text - 1] = '\0';
        if (message.kind == MAILBOX_UP_FAILED)
            handle_up(control, &message);
    }
}
