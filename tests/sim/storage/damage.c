/* Damage to stable data. Each damage is made, judged by an inventory, and undone if it exceeds the
 * seed's budget, which is one of these:
 *
 *   - any damage, on as many nodes as the quorum can do without;
 *   - damage on all nodes, while each epoch and body keeps a copy or a snapshot that covers it.
 *
 * Under both, a node keeps a copy of its promise and of its identity, and no write vanishes from the
 * end of a journal without a trace. Only a rollback does that, when everything is published. */
#include "tests/sim/storage/inventory.h"

#include <stdlib.h>

#define ATTEMPTS 3

enum kind { FLIP, ZEROS, UNREADABLE, FLAKY, LOST, MISDIRECTED, TRUNCATED, DELETED, KIND_COUNT };

static const struct {
    const char *name;
    enum sim_tally tally;
} kinds[KIND_COUNT] = {{"a flipped bit", SIM_TALLY_damage_flip},
                       {"zeros", SIM_TALLY_damage_zeros},
                       {"a read error", SIM_TALLY_damage_unreadable},
                       {"a transient read error", SIM_TALLY_damage_flaky},
                       {"a lost write", SIM_TALLY_damage_lost},
                       {"a misdirected write", SIM_TALLY_damage_misdirected},
                       {"truncation", SIM_TALLY_damage_truncated},
                       {"deletion", SIM_TALLY_damage_deleted}};

struct target {
    struct sim_name name;
    size_t at_bytes;
    struct sim_file saved; /* as it was, with one copy of the contents in `stable` */
};

struct damage {
    enum kind kind;
    const struct sim_write *write; /* that is lost or misdirected */
    struct target targets[2];      /* the second: where a misdirected write lands */
    uint32_t count;
};

/* ---- choosing ---- */

static bool is_live(const char *path) {
    return !strncmp(path, "snapshots/", 10) ||
           (!strncmp(path, "journal/", 8) && strncmp(path, "journal/spare-", 14));
}

static const struct sim_name *name_of(const struct sim_disk *disk, const struct sim_file *file) {
    for (uint32_t i = 0; i < disk->cached.count; i++)
        if (disk->cached.at[i].file == file && is_live(disk->cached.at[i].path))
            return &disk->cached.at[i];
    return NULL;
}

static const struct sim_write *recent_write(const struct sim_storage *s,
                                            struct sim_random *random) {
    uint64_t back = sim_random_below(random, 1u << sim_random_below(random, 4));
    return &s->recent[(s->write_count - 1 - back) % SIM_RECENT_WRITES];
}

static bool choose_write(const struct sim_storage *s, const struct sim_write *write,
                         struct sim_random *random, struct target *ret_target) {
    const struct sim_name *name = name_of(&s->disk, write->file);
    if (!name || write->at_bytes + write->count > write->file->size_bytes)
        return false;
    ret_target->name = *name;
    ret_target->at_bytes = write->at_bytes + sim_random_below(random, write->count);
    return true;
}

/* Most of a journal's bytes are padding, so half of the places are near the start of a block. */
static bool choose_place(const struct sim_disk *disk, struct sim_random *random,
                         struct target *ret_target) {
    const struct sim_name *name = &disk->cached.at[sim_random_below(random, disk->cached.count)];
    if (!is_live(name->path) || !name->file->size_bytes)
        return false;
    ret_target->name = *name;
    ret_target->at_bytes = sim_random_below(random, name->file->size_bytes);
    if (sim_random_chance(random, 500000))
        ret_target->at_bytes &= ~(size_t)(SIM_BLOCK_BYTES - 64);
    return true;
}

/* A slot of the store would be valid in the promise file, but for one field. */
static bool choose_landing(const struct sim_disk *disk, struct sim_random *random,
                           struct target targets[2]) {
    const struct sim_name *promise = name_of(disk, sim_disk_find(disk, "journal/promise"));
    if (!promise || strcmp(targets[0].name.path, "journal/store") ||
        sim_random_chance(random, 200000))
        return choose_place(disk, random, &targets[1]);
    targets[1].name = *promise;
    targets[1].at_bytes = targets[0].at_bytes;
    return targets[1].at_bytes < promise->file->size_bytes;
}

static bool choose_copy(const struct sim_disk *disk, const struct sim_copy *copy,
                        struct target *ret_target) {
    const struct sim_name *name = name_of(disk, copy->file);
    if (name)
        *ret_target = (struct target){.name = *name, .at_bytes = copy->block * SIM_BLOCK_BYTES};
    return name != NULL;
}

static bool choose(const struct sim_storage *s, const struct sim_inventory *disk, uint64_t aim,
                   struct sim_random *random, struct damage *d) {
    static const enum kind common[] = {FLIP, FLIP, FLAKY, FLAKY, UNREADABLE, ZEROS};
    d->kind = aim > SIM_AIM_RECENT || sim_random_chance(random, 400000)
                  ? common[sim_random_below(random, sizeof common / sizeof *common)]
                  : (enum kind)sim_random_below(random, KIND_COUNT);
    d->write = recent_write(s, random);
    d->count = 1 + (d->kind == MISDIRECTED);
    for (uint32_t i = 0; i < disk->count; i++)
        if (disk->copies[i].key == aim)
            return choose_copy(&s->disk, &disk->copies[i], d->targets);
    if (d->kind == LOST || d->kind == MISDIRECTED)
        return choose_write(s, d->write, random, d->targets) &&
               (d->kind == LOST || choose_landing(&s->disk, random, d->targets));
    if (sim_random_chance(random, 200000))
        return choose_copy(&s->disk, &disk->promise, d->targets);
    return aim || sim_random_chance(random, 400000) ? choose_write(s, d->write, random, d->targets)
                                                    : choose_place(&s->disk, random, d->targets);
}

/* ---- making and undoing ---- */

static void apply(struct sim_storage *s, const struct damage *d, struct sim_random *random) {
    static const uint8_t zeros[3 * SIM_BLOCK_BYTES];
    const struct target *t = d->targets;
    struct sim_file *file = t->name.file;
    uint8_t byte = file->cached[t->at_bytes] ^ (uint8_t)(1 << sim_random_below(random, 8));
    size_t unit = sim_random_chance(random, 500000) ? SIM_SECTOR_BYTES : SIM_BLOCK_BYTES;
    switch (d->kind) {
    case FLIP: sim_file_damage(file, t->at_bytes, &byte, 1); break;
    case ZEROS:
        sim_file_damage(file, t->at_bytes / unit * unit, zeros,
                        unit * sim_random_between(random, 1, 3));
        break;
    case UNREADABLE:
    case FLAKY:
        file->unreadable |= UINT64_C(1) << t->at_bytes / SIM_BLOCK_BYTES;
        file->failures_left = d->kind == FLAKY ? sim_random_u32(random, 1, 8) : 0;
        break;
    case MISDIRECTED:
        sim_file_damage(t[1].name.file, t[1].at_bytes / SIM_BLOCK_BYTES * SIM_BLOCK_BYTES,
                        t->saved.stable + d->write->at_bytes, d->write->count);
        /* fall through */
    case LOST:
        sim_file_damage(file, d->write->at_bytes, d->write->replaced, d->write->count);
        break;
    case TRUNCATED:
        sim_file_resize(file, sim_random_chance(random, 300000) ? 0 : t->at_bytes / unit * unit);
        sim_file_sync(file);
        break;
    case DELETED: sim_disk_set_name(&s->disk, t->name.path, "", file); break;
    case KIND_COUNT: break;
    }
}

static void save(struct target *target) {
    const struct sim_file *file = target->name.file;
    target->saved = *file;
    if (!(target->saved.stable = malloc(file->size_bytes)))
        abort();
    memcpy(target->saved.stable, file->stable, file->size_bytes);
}

static void undo(struct sim_storage *s, const struct target *target) {
    struct sim_file *file = target->name.file;
    sim_file_write(file, 0, target->saved.stable, target->saved.size_bytes);
    sim_file_sync(file);
    file->unreadable = target->saved.unreadable;
    file->failures_left = target->saved.failures_left;
    if (!sim_disk_is_linked(&s->disk, file))
        sim_disk_set_name(&s->disk, "", target->name.path, file);
}

/* ---- judging ---- */

static bool is_open(const struct sim_storage *s, const struct sim_file *file) {
    for (uint32_t i = 0; i < SIM_DESCRIPTORS; i++)
        if (s->descriptors[i].is_open && s->descriptors[i].file == file)
            return true;
    return false;
}

static bool hits_snapshot(const struct damage *d) {
    return d->targets[0].name.path[0] == 's' || d->targets[d->count - 1].name.path[0] == 's';
}

/* An inventory cannot judge what a node has yet to write, or to delete. */
static bool is_foreseeable(const struct sim *sim, const struct sim_node *node,
                           const struct damage *d) {
    const struct sim_storage *s = node->storage;
    for (uint32_t i = 0; i < d->count; i++)
        if (!sim_disk_is_settled(&s->disk, d->targets[i].name.file))
            return false;
    const struct sim_file *store = sim_disk_find(&s->disk, "journal/store");
    if (hits_snapshot(d) && store && !sim_disk_is_settled(&s->disk, store))
        return false; /* it may release the segments that the snapshot covers */
    bool loses_later_writes = d->kind == DELETED && is_open(s, d->targets[0].name.file);
    return !sim->config.storage.damages_all || !node->up ||
           (!loses_later_writes && (!hits_snapshot(d) || sim_loss_allowed(sim, node)));
}

static bool keeps_copies(struct sim *sim, const struct sim_node *node,
                         const struct sim_inventory *before, const struct sim_inventory *after,
                         bool has_bad_snapshot) {
    struct sim_inventory disks[WIRE_NODES_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < sim_nodes(sim); i++) /* such a node truncates what it still needs */
        if (i != node->index && !sim->nodes[i].storage->relies_on_bad_snapshot)
            sim_inventory_take(sim, &sim->nodes[i], &disks[count++]);
    uint32_t taken = count;
    if (!has_bad_snapshot)
        disks[count++] = *after;
    bool keeps = sim_inventory_reaches(sim, disks, count, sim->checks.reference->exec_seq);
    for (uint32_t i = 0; keeps && i < before->count; i++)
        keeps = sim_map_get(&after->keys, before->copies[i].key) ||
                sim_inventory_covers(sim, disks, count, &before->copies[i]);
    while (taken)
        sim_inventory_free(&disks[--taken]);
    return keeps;
}

static bool is_within_budget(struct sim *sim, struct sim_node *node, const struct damage *d,
                             const struct sim_inventory *before) {
    struct sim_inventory after;
    bool has_bad_snapshot = node->storage->relies_on_bad_snapshot || (node->up && hits_snapshot(d));
    sim_inventory_take(sim, node, &after);
    /* A running node's next write can restore the size of a truncated segment, even if it is lost. */
    bool hides_loss = after.hides_loss || (after.is_cut_short && node->up);
    bool fits = after.slot_count && after.promise_serial &&
                after.promise_serial == before->promise_serial && !hides_loss &&
                (!sim->config.storage.damages_all ||
                 keeps_copies(sim, node, before, &after, has_bad_snapshot));
    sim_inventory_free(&after);
    if (fits)
        node->storage->relies_on_bad_snapshot = has_bad_snapshot;
    return fits;
}

static void note(struct sim *sim, struct sim_node *node, const struct damage *d) {
    struct sim_storage *s = node->storage;
    const struct sim_write *last = &s->recent[(s->write_count - 1) % SIM_RECENT_WRITES];
    for (const struct target *t = d->targets; t < d->targets + d->count; t++) {
        SIM_TRACE(sim, sim_name(node->index), "DAMAGE by %s: %s, block %zu + %zu",
                  kinds[d->kind].name, t->name.path, t->at_bytes / SIM_BLOCK_BYTES,
                  t->at_bytes % SIM_BLOCK_BYTES);
        sim->tally[SIM_TALLY_damage_last_write] +=
            !node->up && t->name.file == last->file && t->at_bytes - last->at_bytes < last->count;
        sim->tally[SIM_TALLY_damage_store] += !strcmp(t->name.path, "journal/store");
        sim->tally[SIM_TALLY_damage_promise] += !strcmp(t->name.path, "journal/promise");
    }
    sim->tally[kinds[d->kind].tally]++;
    sim->tally[SIM_TALLY_damage_snapshot] += hits_snapshot(d);
    sim->tally[SIM_TALLY_damage_running] += node->up;
    sim->tally[SIM_TALLY_damage_in_repair] += sim_under_repair(node);
    node->damaged = s->has_latent_damage = s->was_damaged = true;
    s->was_refused |= d->kind == DELETED;
}

static bool try_damage(struct sim *sim, struct sim_node *node, const struct sim_inventory *before,
                       uint64_t aim, struct sim_random *random) {
    struct sim_storage *s = node->storage;
    struct damage d;
    if (!choose(s, before, aim, random, &d) || !is_foreseeable(sim, node, &d))
        return false;
    for (uint32_t i = 0; i < d.count; i++)
        save(&d.targets[i]);
    apply(s, &d, random);
    bool stays = is_within_budget(sim, node, &d, before);
    if (stays)
        note(sim, node, &d);
    for (uint32_t i = 0; i < d.count; i++) {
        if (!stays)
            undo(s, &d.targets[i]);
        free(d.targets[i].saved.stable);
    }
    return stays;
}

void sim_damage(struct sim *sim, struct sim_node *node, uint64_t aim, struct sim_random *random) {
    struct sim_inventory before;
    if (!node->storage->repairs || !node->recovered ||
        (!sim->config.storage.damages_all && !sim_loss_allowed(sim, node)))
        return;
    sim_inventory_take(sim, node, &before);
    for (uint32_t i = 0; i < ATTEMPTS && !try_damage(sim, node, &before, aim, random); i++)
        continue;
    sim_inventory_free(&before);
}
