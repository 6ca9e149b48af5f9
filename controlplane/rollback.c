#include "controlplane/rollback.h"

#include <inttypes.h>
#include <jansson.h>
#include <string.h>

#include "common/log.h"
#include "controlplane/dump/dump_history.h"
#include "maroon/error.h"

#define TICK_MS 100
#define RETRY_NS UINT64_C(10000000000)
#define CHECK_DELAY_NS UINT64_C(1000000000) /* for the peers to report their logs */

/* ---- the newest dump ---- */

static void note_pointer(struct loss_epoch *newest, uint64_t seq, const char *pointer) {
    struct wire_hash hash;
    json_t *root = seq > newest->seq ? json_loads(pointer, 0, NULL) : NULL;
    const char *text = json_string_value(json_object_get(root, "epochHash"));
    if (text && dump_name_of_text(text, &hash))
        *newest = (struct loss_epoch){.seq = seq, .hash = hash};
    json_decref(root);
}

static void tell_replica(struct rollback *rollback) {
    const struct loss_epoch *dump = &rollback->dump;
    if (rollback->has_had_leader || dump->seq <= rollback->published.seq ||
        dump->seq == rollback->told_seq)
        return;
    /* The dump's term is at least that of the earlier epoch. */
    const struct mailbox_down message = {.kind = MAILBOX_DOWN_PUBLISHED,
                                         .revision = dump->seq,
                                         .term = rollback->published.term,
                                         .hash = dump->hash};
    rollback->told_seq = dump->seq;
    rollback->send_down(rollback->context, &message);
}

/* Whether a node is known to have held the dump's epoch. */
static bool is_vouched(const struct rollback *rollback, const struct mailbox_facts *facts) {
    const uint64_t seq = rollback->dump.seq;
    bool is_reached = facts->acknowledged_seq >= seq || facts->damage.bound_seq >= seq;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        is_reached |= facts->peer_commit_seq[i] >= seq;
    return is_reached;
}

/* ---- comparing the log with the store ---- */

/* Returns MRN_ERR_MISMATCH if the next stored epoch does not follow the committed one. */
static int read_next_epoch(struct rollback *rollback) {
    const struct control_config *config = rollback->config;
    const struct loss_epoch *committed = &rollback->check.committed;
    char text[DUMP_TEXT_BYTES];
    struct dump_key key = {0};
    struct dump_store store;
    struct dump_history history;
    uint64_t reached;
    if ((config->dump_key_file && *config->dump_key_file &&
         dump_key_load(config->dump_key_file, &key, text)) ||
        dump_store_open(&store, &config->store, &rollback->check.stop))
        return MRN_ERR_INVALID;

    const int error = dump_history_open_until(&history, &store, &key, rollback->cluster_id,
                                              committed->seq, committed->seq + 1, text)
                          ? MRN_ERR_UNAVAILABLE
                          : dump_history_read(&history, committed->seq, &committed->hash,
                                              committed->seq + 1, NULL, NULL, &reached, text);
    if (error)
        mrn_log_warning("log_not_in_dumps", "seq=%" PRIu64 " why=%s", committed->seq,
                        mrn_log_quote(text));
    dump_history_close(&history);
    dump_store_close(&store);
    return error;
}

static void *run_check(void *context) {
    struct rollback *rollback = context;
    const int error = read_next_epoch(rollback);
    rollback->check.result = !error                      ? ROLLBACK_AHEAD
                             : error == MRN_ERR_MISMATCH ? ROLLBACK_DIVERGED
                                                         : ROLLBACK_UNKNOWN;
    atomic_store(&rollback->check.is_done, true);
    return NULL;
}

static void end_check(struct rollback *rollback) {
    if (rollback->check.is_running)
        pthread_join(rollback->check.thread, NULL);
    rollback->check.is_running = false;
}

/* A mismatch is final, because it concerns a committed epoch. */
static void compare(struct rollback *rollback, const struct mailbox_facts *facts, bool is_wanted) {
    const uint64_t now_ns = loop_now_ns(rollback->loop);
    if (rollback->check.is_running && atomic_load(&rollback->check.is_done)) {
        end_check(rollback);
        rollback->check.verdict = rollback->check.result;
        rollback->check_at_ns = now_ns + RETRY_NS;
    }
    if (rollback->check.is_running || rollback->check.verdict == ROLLBACK_DIVERGED)
        return;
    if (!is_wanted) {
        rollback->check.verdict = ROLLBACK_CHECKING;
        rollback->check_at_ns = now_ns + CHECK_DELAY_NS;
        return;
    }
    if (now_ns < rollback->check_at_ns || (rollback->check.verdict == ROLLBACK_AHEAD &&
                                           rollback->check.committed.seq == facts->commit_seq))
        return;
    rollback->check.committed =
        (struct loss_epoch){.seq = facts->commit_seq, .hash = facts->commit_hash};
    atomic_store(&rollback->check.is_done, false);
    rollback->check.is_running =
        !pthread_create(&rollback->check.thread, NULL, run_check, rollback);
}

static enum rollback_dump judge(struct rollback *rollback, const struct mailbox_facts *facts) {
    const uint64_t seq = rollback->dump.seq;
    const bool is_ahead = seq > facts->acknowledged_seq &&
                          seq > mailbox_executing_seq(mailbox_status(rollback->mailbox));
    const bool waits = facts->damage.bound_seq || facts->damage.missing_seq;
    compare(rollback, facts,
            is_ahead && facts->role != MAILBOX_ROLE_STARTING &&
                (waits || !is_vouched(rollback, facts)));

    if (is_ahead || rollback->check.verdict == ROLLBACK_DIVERGED)
        return rollback->check.verdict;
    /* The election has found another epoch in the dump's place. */
    return seq && facts->damage.missing_seq == seq && facts->acknowledged_seq >= seq
               ? ROLLBACK_DIVERGED
               : ROLLBACK_REACHED;
}

/* ---- each tick ---- */

/* Returns whether catch-up may use the store. */
static bool update(struct rollback *rollback) {
    const struct arbiter_dump *named = arbiter_dump(rollback->arbiter);
    const uint64_t now_ns = loop_now_ns(rollback->loop);
    struct dumper_status status;
    struct mailbox_facts facts;
    struct snapshot_bootstrap catchup;
    dumper_status(rollback->dumper, &status);
    if (!status.latest_known && now_ns >= rollback->peek_at_ns && dumper_peek(rollback->dumper))
        rollback->peek_at_ns = now_ns + RETRY_NS;
    rollback->dump = (struct loss_epoch){0};
    note_pointer(&rollback->dump, status.latest_seq, status.pointer);
    note_pointer(&rollback->dump, named->seq, named->text);
    tell_replica(rollback);

    mailbox_facts_read(mailbox_status(rollback->mailbox), &facts);
    /* Nodes that have stopped to accept a loss choose a history by each other's last verdicts. */
    const bool has_stopped = rollback->config->loss && rollback->config->loss->attempt;
    if (!has_stopped)
        rollback->verdict = status.diverged ? ROLLBACK_DIVERGED : judge(rollback, &facts);

    const bool may_load = (status.latest_known || rollback->has_had_leader) &&
                          is_vouched(rollback, &facts) && rollback->verdict != ROLLBACK_DIVERGED;
    snapshot_bootstrap(rollback->snapshot, &catchup);
    if (may_load || catchup.stage == SNAPSHOT_IDLE || catchup.stage == SNAPSHOT_WAITING)
        snapshot_use_store(rollback->snapshot, may_load ? rollback->dumper : NULL);
    return may_load;
}

static void tick(void *context) {
    struct rollback *rollback = context;
    loop_timer_set(rollback->loop, &rollback->timer, TICK_MS, tick, rollback);
    (void)update(rollback);
    if (rollback->need.kind)
        snapshot_needed(rollback->snapshot, &rollback->need);
    rollback->need.kind = 0;
}

/* A node without a journal has no volume that could be rolled back. */
static bool applies(const struct rollback *rollback) {
    return rollback->dumper && rollback->config->durable;
}

bool rollback_has_diverged(const struct rollback *rollback) {
    struct dumper_status status = {0};
    if (rollback->dumper)
        dumper_status(rollback->dumper, &status);
    return status.diverged || rollback->verdict == ROLLBACK_DIVERGED;
}

void rollback_open(struct rollback *rollback) {
    if (applies(rollback))
        (void)dumper_peek(rollback->dumper);
}

bool rollback_is_informed(const struct rollback *rollback) {
    struct dumper_status status;
    if (!applies(rollback))
        return true;
    dumper_status(rollback->dumper, &status);
    return !status.looking &&
           (arbiter_dump(rollback->arbiter)->reads || !arbiter_etcd_client(rollback->arbiter));
}

void rollback_start(struct rollback *rollback, struct mailbox *mailbox) {
    const struct epochs_entry *published = epochs_newest(arbiter_epochs(rollback->arbiter));
    if (!applies(rollback))
        return;
    rollback->mailbox = mailbox;
    rollback->published = published ? *published : (struct epochs_entry){0};
    rollback->check.verdict = ROLLBACK_CHECKING;
    rollback->check_at_ns = loop_now_ns(rollback->loop) + CHECK_DELAY_NS;
    rollback->peek_at_ns = loop_now_ns(rollback->loop) + RETRY_NS;
    tick(rollback);
}

void rollback_stop(struct rollback *rollback) {
    loop_timer_clear(rollback->loop, &rollback->timer);
    atomic_store(&rollback->check.stop, true);
    end_check(rollback);
    rollback->mailbox = NULL;
}

/* An older publication is read again after etcd was restored, and displaces the dump in the replica. */
void rollback_published(struct rollback *rollback, const struct epochs_entry *entry) {
    if (!rollback->mailbox)
        return;
    rollback->has_had_leader |=
        epochs_is_newer(entry, rollback->published.term, rollback->published.seq);
    rollback->told_seq = 0;
    tell_replica(rollback);
}

/* The facts lag behind the message, so the store is given up only after another tick. */
void rollback_snapshot_needed(struct rollback *rollback, const struct mailbox_up *message) {
    if (!rollback->mailbox || update(rollback)) {
        snapshot_needed(rollback->snapshot, message);
        return;
    }
    if (!rollback->need.kind)
        loop_timer_set(rollback->loop, &rollback->timer, TICK_MS, tick, rollback);
    rollback->need = *message;
}
