/* When damage strikes, and what must hold afterwards. */
#include "tests/sim/storage/inventory.h"

#define UNDECIDED_NS SIM_SECOND /* after the last fault, until the operator looks */
#define FINALE_WAIT_NS (150 * SIM_MS)
#define FINALE_NS (700 * SIM_MS) /* longer than an election that fails */

/* ---- faults ---- */

static void crash_all(struct sim *sim) {
    for (uint32_t i = 0; i < sim_nodes(sim); i++)
        if (sim->nodes[i].up)
            sim_node_crash(sim, &sim->nodes[i], false);
}

static void damage_all(struct sim *sim, uint64_t aim, struct sim_random *random) {
    uint64_t first = sim_random_below(random, sim_nodes(sim));
    uint32_t damaged = 0;
    crash_all(sim);
    for (uint32_t i = 0; i < sim_nodes(sim); i++) {
        struct sim_node *node = &sim->nodes[(first + i) % sim_nodes(sim)];
        for (uint32_t times = sim_random_u32(random, 1, 2); times; times--)
            sim_damage(sim, node, aim, random);
        damaged += node->storage->has_latent_damage;
    }
    sim->tally[SIM_TALLY_damage_everywhere] += damaged > 1 && damaged == sim_nodes(sim);
}

/* The next write had begun, which harms nothing that was acknowledged. */
static void tear_next_write(struct sim *sim, struct sim_node *node) {
    struct sim_inventory disk;
    sim_inventory_take(sim, node, &disk);
    size_t at = (disk.last_block + 1) * SIM_BLOCK_BYTES;
    if (disk.last_file && at < disk.last_file->size_bytes &&
        sim_disk_is_settled(&node->storage->disk, disk.last_file))
        sim_file_damage(disk.last_file, at, "torn", 4);
    sim_inventory_free(&disk);
}

static void tear_all(struct sim *sim, struct sim_random *random) {
    struct sim_node *lost = &sim->nodes[sim_random_below(random, sim_nodes(sim))];
    if (sim_faulty(sim, SIM_FAULT_WIPE) && lost->up && sim_loss_allowed(sim, lost))
        sim_node_crash(sim, lost, true);
    crash_all(sim);
    for (uint32_t i = 0; i < sim_nodes(sim); i++)
        tear_next_write(sim, &sim->nodes[i]);
}

/* Cuts off as many nodes as a commit can do without, the leader possibly among them. */
static void set_ambush(struct sim *sim, struct sim_random *random) {
    const struct wire_members *members = &sim->members.committed;
    uint8_t left = members->voters, leader = sim_newest_leader(sim);
    if (leader != REPLICA_NODE_NONE && sim_random_chance(random, 700000))
        left &= (uint8_t)~wire_node_bit(leader);
    for (uint32_t count = wire_nodes_count(members->voters); count > members->quorum; count--) {
        uint8_t node = sim_members_pick(random, left);
        left &= (uint8_t)~wire_node_bit(node);
        for (uint32_t peer = 0; peer < sim_nodes(sim); peer++)
            sim->network.cut_until_ns[node][peer] = sim->network.cut_until_ns[peer][node] =
                sim->now_ns + 60 * SIM_MS;
    }
    sim->disasters.ambush_seq =
        sim_random_between(random, 1, 5) +
        (sim->checks.committed > wire_level_newest ? sim->checks.committed : wire_level_newest);
}

/* A record that the same damage may hit on every node, as far as the budget allows. */
static uint64_t recent_key(struct sim *sim, struct sim_random *random) {
    struct sim_inventory disk;
    sim_inventory_take(sim, &sim->nodes[sim->checks.epochs[sim->checks.committed].first], &disk);
    uint64_t back = sim_random_between(random, 1, 12);
    uint64_t key = back <= disk.count ? disk.copies[disk.count - back].key : SIM_AIM_RECENT;
    sim_inventory_free(&disk);
    return key;
}

/* The power fails right after a commit, the last writes are torn or damaged, and one node may stay down. */
void sim_damage_ambush(struct sim *sim) {
    struct sim_random *random = &sim->random[SIM_FAULT_ROT];
    if (!sim->disasters.ambush_seq || sim->checks.committed < sim->disasters.ambush_seq ||
        sim->healed)
        return;
    SIM_COUNT(sim, damage_ambush);
    sim->disasters.ambush_seq = 0;
    if (!sim->config.storage.damages_all && sim_random_chance(random, 300000))
        tear_all(sim, random);
    else
        damage_all(sim,
                   sim_random_chance(random, 600000) ? SIM_AIM_RECENT : recent_key(sim, random),
                   random);
    memset(sim->network.cut_until_ns, 0, sizeof sim->network.cut_until_ns);
    struct sim_node *late = &sim->nodes[sim_random_below(random, sim_nodes(sim))];
    if (!late->absent && late->incarnation && sim_random_chance(random, 600000))
        sim_at(sim, sim->now_ns + 90 * SIM_MS, SIM_EVENT_START, late->index, ++late->life, 0, NULL);
}

void sim_fault_damage(struct sim *sim, struct sim_random *random) {
    struct sim_node *node = &sim->nodes[sim_random_below(random, sim_nodes(sim))];
    uint64_t choice = sim_random_below(random, 10);
    if (choice < 3)
        sim_damage(sim, node, SIM_AIM_ANYWHERE, random);
    else if (choice < 5)
        damage_all(sim, SIM_AIM_ANYWHERE, random);
    else if (!sim->disasters.ambush_seq)
        set_ambush(sim, random);
}

/* The first call copies a disk. A later one cuts the power of all nodes right after a publication, and
 * puts the copy back. */
void sim_fault_rollback(struct sim *sim) {
    struct sim_node *node = &sim->nodes[sim->seed % sim_nodes(sim)];
    struct sim_storage *s = node->storage;
    if (!s->repairs || !node->recovered || node->damaged)
        return;
    if (s->backup_incarnation != node->incarnation) {
        sim_disk_copy(&s->backup, &s->disk);
        s->backup_incarnation = node->incarnation;
        return;
    }
    if (!sim_loss_allowed(sim, node))
        return;
    const struct sim_epoch *newest = &sim->checks.epochs[sim->checks.committed];
    sim->arbiter.store.published = (struct sim_published){
        ((const struct wire_epoch_head *)newest->bytes)->term, sim->checks.committed, newest->hash};
    SIM_TRACE(sim, sim_name(node->index), "ROLLBACK of its disk");
    SIM_COUNT(sim, damage_rollback);
    s->rolled_back_seq = sim->checks.committed;
    node->damaged = true;
    crash_all(sim);
    sim_disk_copy(&s->disk, &s->backup);
    memset(s->recent, 0, sizeof s->recent);
    sim_journal_wipe(&node->journal);
    node->visible_term = 0;
    s->backup_incarnation = s->segment_begin = s->segment_end = s->kept_seq = 0;
}

void sim_damage_review(struct sim_node *node) {
    const struct sim_storage *s = node->storage;
    const struct replica_facts *f = &node->seen.facts;
    if (!s->has_latent_damage && !sim_under_repair(node) && f->commit_seq >= s->rolled_back_seq &&
        f->acknowledged_seq >= s->rolled_back_seq)
        node->damaged = false;
}

/* ---- after the last fault ---- */

static bool is_above(struct wire_damage log, struct wire_damage other) {
    return log.term != other.term ? log.term > other.term : log.seq > other.seq;
}

/* Every committed epoch is held again, but k bounds are above all logs. The nodes cannot tell that
 * from the loss of a committed epoch. */
static bool is_undecidable(const struct sim *sim) {
    struct wire_damage best = {0, 0};
    uint32_t above = 0;
    for (const struct sim_node *node = sim->nodes; node < sim->nodes + sim_nodes(sim); node++) {
        const struct replica_facts *f = &node->seen.facts;
        struct wire_damage log = {f->exec_term, f->acknowledged_seq};
        if (log.seq > f->exec_seq)
            log.term = node->terms[log.seq % SIM_TERMS];
        best = is_above(log, best) ? log : best;
    }
    for (uint32_t i = 0; i < sim_nodes(sim); i++) {
        const struct replica_damage *damage = &sim->nodes[i].seen.facts.damage;
        above += is_above((struct wire_damage){damage->bound_term, damage->bound_seq}, best);
    }
    return best.seq >= sim->checks.committed && above >= sim->members.committed.quorum;
}

bool sim_damage_needs_operator(struct sim *sim) {
    if (!sim->config.storage.damages_all || sim->now_ns < sim->config.fault_ns + UNDECIDED_NS ||
        !is_undecidable(sim))
        return false;
    SIM_TRACE(sim, "--", "ACCEPT-LOSS");
    SIM_COUNT(sim, damage_accepted);
    return true;
}

bool sim_damage_repaired(struct sim *sim, struct sim_node *node) {
    struct sim_inventory own;
    if (!node->storage->was_damaged || sim_under_repair(node))
        return !sim_under_repair(node);
    sim_inventory_take(sim, node, &own);
    bool is_whole = sim_inventory_reaches(sim, &own, 1, node->runtime->exec_seq);
    sim_inventory_free(&own);
    node->storage->was_damaged = !is_whole;
    return is_whole;
}

/* ---- the loss of every copy ---- */

/* If a block takes several epochs with it, a node cannot know how many. */
static bool is_alone_in_block(const struct sim_inventory *disk, uint64_t seq) {
    const struct sim_copy *previous = NULL;
    for (const struct sim_copy *copy = disk->copies; copy < disk->copies + disk->count; copy++) {
        if (!copy->is_epoch)
            continue;
        if (copy->number == seq && previous && previous->file == copy->file &&
            previous->block == copy->block)
            return false;
        previous = copy;
    }
    return true;
}

/* Damages each record of the newest epoch, if every journal shows that it was stable. */
static bool destroy_newest_epoch(struct sim *sim) {
    struct sim_inventory disks[WIRE_NODES_MAX];
    const uint64_t seq = sim->checks.committed;
    bool is_evident = true;
    for (uint32_t i = 0; i < sim_nodes(sim); i++) {
        const struct sim_node *node = &sim->nodes[i];
        sim_inventory_take(sim, &sim->nodes[i], &disks[i]);
        is_evident &= disks[i].ends_with_mark && is_alone_in_block(&disks[i], seq) &&
                      node->runtime->exec_seq == seq && node->seen.facts.last_seq == seq &&
                      disks[i].snapshot_seq < seq && !node->journal.unfinished &&
                      !node->storage->fetched;
    }
    for (uint32_t i = 0; i < sim_nodes(sim); i++) {
        for (uint32_t n = 0; is_evident && n < disks[i].count; n++) {
            const struct sim_copy *copy = &disks[i].copies[n];
            if (copy->is_epoch && copy->number == seq)
                sim_file_damage(copy->file, copy->block * SIM_BLOCK_BYTES, "garbage!", 8);
        }
        sim->nodes[i].damaged |= is_evident;
        sim->nodes[i].storage->has_latent_damage |= is_evident;
        sim_inventory_free(&disks[i]);
    }
    return is_evident;
}

/* A leader would fail the check for completeness. Nothing is published, which would stop it too. */
bool sim_damage_finale(struct sim *sim) {
    struct sim_disasters *d = &sim->disasters;
    if (!sim->config.storage.loses_every_copy || (!d->finale_ns && !sim->nodes[0].storage->repairs))
        return true;
    if (!d->finale_ns)
        d->finale_ns = sim->now_ns + FINALE_WAIT_NS;
    if (!d->has_lost && destroy_newest_epoch(sim)) {
        SIM_TRACE(sim, "--", "DAMAGE to every copy of epoch %llu",
                  (unsigned long long)sim->checks.committed);
        SIM_COUNT(sim, damage_fatal);
        d->has_lost = true;
        d->finale_ns = sim->now_ns + FINALE_NS;
        crash_all(sim);
        sim->arbiter.store.published = (struct sim_published){0};
    }
    return sim->now_ns >= d->finale_ns;
}
