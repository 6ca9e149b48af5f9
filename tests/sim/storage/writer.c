/* Replaces dataplane/journal/journal_writer.c. A write reaches the cache at once. An event makes it
 * stable, so writes complete in any order. */
#include "tests/sim/storage/storage.h"

#include <errno.h>

int journal_writer_init(struct journal_writer *writer, int mode,
                        const struct journal_faults *faults) {
    (void)mode, (void)faults;
    memset(writer, 0, sizeof *writer);
    writer->uses_thread = 1; /* the journal then asks nothing of io_uring or the scheduler */
    return 0;
}

void journal_writer_end(struct journal_writer *writer) {
    (void)writer;
}

static void finish(struct journal_writer *writer, uint32_t slot, int result) {
    writer->writes[slot].result = result;
    writer->done.slots[writer->done.tail++ % JOURNAL_WRITES_MAX] = (uint8_t)slot;
}

int journal_writer_reap(struct journal_writer *writer, uint32_t *ret_slot) {
    if (writer->done.head == writer->done.tail)
        return 0;
    *ret_slot = writer->done.slots[writer->done.head++ % JOURNAL_WRITES_MAX];
    return 1;
}

void journal_writer_start(struct journal_writer *writer, uint32_t slot,
                          const struct journal_write *write) {
    struct sim *sim = sim_storage_running;
    struct sim_node *node;
    struct sim_file *file = sim_files_descriptor(write->fd, &node)->file;
    writer->writes[slot] = *write;
    int number = sim_disk_admit(sim, node, false);
    if (number) {
        finish(writer, slot, -number);
        sim_node_wake(sim, node, sim->now_ns);
        return;
    }
    SIM_TRACE(sim, sim_name(node->index), "  write segment %llx block %llu, %u blocks",
              (unsigned long long)write->segment,
              (unsigned long long)write->offset / SIM_BLOCK_BYTES,
              write->length_bytes / SIM_BLOCK_BYTES);
    sim_file_write(file, write->offset, write->bytes, write->length_bytes);
    node->storage->writer = writer;
    node->storage->writing |= UINT64_C(1) << slot;
    if (node->up) /* otherwise journal_writer_wait completes it */
        sim_at(sim, sim_disk_synced_ns(sim, node), SIM_EVENT_SYNC, node->index, node->life, slot,
               NULL);
}

static void complete(struct sim *sim, struct sim_node *node, uint32_t slot) {
    struct sim_storage *s = node->storage;
    const struct journal_write *write = &s->writer->writes[slot];
    struct sim_file *file = sim_files_descriptor(write->fd, &node)->file;
    int number = sim_disk_admit(sim, node, false);
    if (!number) {
        sim_files_note_write(s, file, write->offset, write->length_bytes);
        sim_file_sync_range(file, write->offset, write->length_bytes);
    }
    s->writing &= ~(UINT64_C(1) << slot);
    finish(s->writer, slot, number ? -number : (int)write->length_bytes);
}

void sim_writer_event(struct sim *sim, struct sim_node *node, uint32_t slot) {
    if (node->storage->hung_until_ns > sim->now_ns) {
        sim_at(sim, sim_disk_synced_ns(sim, node), SIM_EVENT_SYNC, node->index, node->life, slot,
               NULL);
        return;
    }
    complete(sim, node, slot);
    sim_node_wake(sim, node, sim->now_ns);
}

/* The journal is being closed, which takes no virtual time. */
void journal_writer_wait(struct journal_writer *writer) {
    struct sim *sim = sim_storage_running;
    for (struct sim_node *node = sim->nodes; node < sim->nodes + sim_nodes(sim); node++)
        if (node->storage->writer == writer && node->storage->writing)
            complete(sim, node, (uint32_t)__builtin_ctzll(node->storage->writing));
}

void sim_writer_abandon(struct sim *sim, struct sim_node *node) {
    struct sim_storage *s = node->storage;
    for (; s->writing; s->writing &= s->writing - 1) {
        uint32_t slot = (uint32_t)__builtin_ctzll(s->writing);
        const struct journal_write *write = &s->writer->writes[slot];
        struct sim_file *file = sim_files_descriptor(write->fd, &node)->file;
        if (sim_random_chance(&sim->random[SIM_STREAM_DISK], 300000))
            sim_file_write(file, write->offset, file->stable + write->offset, write->length_bytes);
        finish(s->writer, slot, -EIO);
    }
}
