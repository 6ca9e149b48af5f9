/* A disk that is slow, hangs, is full or fails, and a crash between two of its operations. */
#include "tests/sim/storage/storage.h"

#include <errno.h>

uint64_t sim_disk_synced_ns(struct sim *sim, struct sim_node *node) {
    uint64_t hung_until_ns = node->storage->hung_until_ns;
    return (hung_until_ns > sim->now_ns ? hung_until_ns : sim->now_ns) +
           sim_journal_sync_ns(sim, node);
}

int sim_disk_admit(struct sim *sim, struct sim_node *node, bool takes_room) {
    struct sim_storage *s = node->storage;
    if (s->crash_in_changes && !s->is_dead && !sim->healed && --s->crash_in_changes == 0) {
        SIM_COUNT(sim, storage_crash_inside);
        s->is_dead = s->was_refused = true;
    }
    if (s->is_dead)
        return EIO;
    if (takes_room && node->full_until_ns > sim->now_ns) {
        SIM_COUNT(sim, storage_full);
        s->was_refused = true;
        return ENOSPC;
    }
    if (s->failing_until_ns > sim->now_ns && !sim->healed &&
        sim_random_chance(&sim->random[SIM_STREAM_DISK], 100000)) {
        SIM_COUNT(sim, storage_write_error);
        s->was_refused = true;
        return EIO;
    }
    return 0;
}

void sim_fault_disk(struct sim *sim, struct sim_node *node, struct sim_random *random) {
    struct sim_storage *s = node->storage;
    uint64_t until_ns = sim->now_ns + sim_random_between(random, 1, 60) * SIM_MS;
    switch (sim_random_below(random, 4)) {
    case 0: node->sync_slow_until_ns = until_ns; break;
    case 1: s->failing_until_ns = until_ns; break;
    case 2: s->crash_in_changes = sim_random_u32(random, 1, 40); break;
    default:
        SIM_TRACE(sim, sim_name(node->index), "DISK hangs until %.3f ms", (double)until_ns / 1e6);
        SIM_COUNT(sim, storage_hang);
        s->hung_until_ns = until_ns;
    }
}
