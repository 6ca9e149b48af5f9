#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

/* ---- what grows with the ranges in use ---- */

static uint32_t chunk_count(const struct replica_config *c) {
    return c->body_slots / (CHUNK_BODIES / 4) + min_of(c->ranges_max, c->body_slots) + 64;
}

static uint32_t table_size(uint32_t count) { /* at most half full */
    uint32_t size = 16;
    while (size < 2 * count)
        size *= 2;
    return size;
}

/* A follower may have retired less than the leader had when it made room for an OPEN: what was
 * sealed in epochs that no stable record of the follower's journal calls committed yet. */
static uint32_t range_places(const struct replica_config *c) {
    return c->ranges_max + WIRE_EPOCH_CONTROLS_MAX * (c->epochs_in_flight + 2);
}

void replica_ranges_layout(struct replica *r, uint8_t *base, size_t *at,
                           const struct replica_config *c) {
    r->chunk_count = chunk_count(c);
    r->range_places = range_places(c);
    r->range_index_mask = table_size(r->range_places - r->range_places / 3) - 1;
    r->range_index_shift = (uint32_t)__builtin_clzll(r->range_index_mask);
    r->chunk_index_mask = table_size(r->chunk_count) - 1;
    r->ranges = take_memory(base, at, r->range_places * sizeof *r->ranges);
    r->peers_received =
        take_memory(base, at, (size_t)r->range_places * WIRE_NODES_MAX * sizeof(uint32_t));
    r->range_index = take_memory(base, at, (r->range_index_mask + 1) * sizeof *r->range_index);
    r->chunks = take_memory(base, at, r->chunk_count * sizeof *r->chunks);
    r->chunk_index = take_memory(base, at, (r->chunk_index_mask + 1) * sizeof *r->chunk_index);
    struct queue *queues[] = {&r->waiting, &r->vector_dirty, &r->progress_dirty, &r->behind};
    for (uint32_t i = 0; i < 4; i++) {
        queues[i]->items = take_memory(base, at, r->range_places * sizeof(uint32_t));
        queues[i]->size = r->range_places;
        queues[i]->head = queues[i]->count = 0;
    }
}

/* ---- more of it ---- */

struct room { /* to be laid out; 0: there is enough */
    uint32_t ranges, retired;
};

/* At least twice as much as before, whose memory is not used again. */
static struct room room_wanted(const struct replica *r, uint32_t ranges_max, uint32_t retired_max) {
    struct room room = {0};
    struct replica_config config = r->config;
    uint32_t retired = 0;
    config.ranges_max = ranges_max;
    if (range_places(&config) > r->range_places)
        room.ranges = max_of(ranges_max, 2 * r->config.ranges_max);
    for (uint32_t i = 0; i < r->retired_tables; i++)
        retired += r->retired[i].room;
    if (retired_max > retired)
        room.retired = max_of(retired_max - retired, retired);
    return room;
}

/* Changes nothing but what it is given; `memory` NULL: only adds up. */
static size_t room_layout(const struct room *room, uint8_t *memory, struct replica *ranges,
                          struct retired_table *retired) {
    struct replica_config config = ranges->config;
    size_t at = 0;
    config.ranges_max = room->ranges;
    if (room->ranges)
        replica_ranges_layout(ranges, memory, &at, &config);
    if (room->retired)
        replica_retired_layout(retired, memory, &at, room->retired);
    return at;
}

size_t replica_room_bytes(const struct replica *replica, uint32_t ranges_max,
                          uint32_t retired_max) {
    struct room room = room_wanted(replica, ranges_max, retired_max);
    struct replica scratch = {.config = replica->config};
    struct retired_table table;
    return room_layout(&room, NULL, &scratch, &table);
}

static void queue_move(struct queue *to, const struct queue *from) {
    assert(from->count <= to->size);
    for (uint32_t i = 0; i < from->count; i++)
        to->items[i] = from->items[(from->head + i) % from->size];
    to->count = from->count;
}

static void ranges_move(struct replica *r, const struct replica *before) {
    assert(r->range_count <= r->range_places);
    memcpy(r->ranges, before->ranges, r->range_count * sizeof *r->ranges);
    memcpy(r->peers_received, before->peers_received,
           (size_t)r->range_count * WIRE_NODES_MAX * sizeof(uint32_t));
    for (uint32_t i = 0; i <= r->range_index_mask; i++)
        r->range_index[i] = INDEX_NONE;
    for (uint32_t i = 0; i < r->range_count; i++)
        if (r->ranges[i].in_use)
            r->range_index[range_probe(r, r->ranges[i].range)] = i;
    queue_move(&r->waiting, &before->waiting);
    queue_move(&r->vector_dirty, &before->vector_dirty);
    queue_move(&r->progress_dirty, &before->progress_dirty);
    queue_move(&r->behind, &before->behind);
}

void replica_make_room(struct replica *r, uint32_t ranges_max, uint32_t retired_max, void *memory) {
    struct room room = room_wanted(r, ranges_max, retired_max);
    struct replica before = *r;
    struct retired_table table;
    assert(memory || (!room.ranges && !room.retired));
    room_layout(&room, memory, r, &table);
    if (room.ranges) {
        ranges_move(r, &before);
        replica_chunks_move(r, before.chunks, before.chunk_count);
    }
    if (room.retired)
        replica_retired_add(r, &table);
    r->config.ranges_max = ranges_max;
    r->config.retired_max = retired_max;
}
