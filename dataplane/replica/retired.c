#include "dataplane/replica/internal.h"
#include "proto/minmax.h"

/* ---- a table: open addressing, linear probing, nothing is taken out but all of it ---- */

static struct retired *table_probe(const struct retired_table *table, uint64_t range) {
    uint32_t at = (uint32_t)((replica_mix(range) >> 32) * table->places >> 32);
    while (retired_end(&table->records[at]) != RETIRED_END_NONE &&
           retired_range(&table->records[at]) != range)
        at = at + 1 == table->places ? 0 : at + 1;
    return &table->records[at];
}

static void table_clear(struct retired_table *table) {
    table->places = retired_places(table->room);
    for (uint32_t i = 0; i < table->places; i++)
        table->records[i] = retired_pack(0, RETIRED_END_NONE, 0);
    table->count = 0;
}

/* NULL when it has none; `table` may have no places yet. */
static struct retired *table_find(const struct retired_table *table, uint64_t range) {
    struct retired *record = table->places ? table_probe(table, range) : NULL;
    return record && retired_end(record) != RETIRED_END_NONE ? record : NULL;
}

static void table_add(struct retired_table *table, uint64_t range, uint32_t end, uint32_t mark) {
    assert(table->count < table->room);
    *table_probe(table, range) = retired_pack(range, end, mark);
    if (table->count++ == 0 || retired_ahead(table->newest, range) < WIRE_RANGE_COUNT / 2)
        table->newest = range;
}

void replica_retired_layout(struct retired_table *table, uint8_t *base, size_t *at, uint32_t room) {
    table->room = room;
    table->records = take_memory(base, at, (size_t)retired_places(room) * sizeof *table->records);
}

void replica_retired_add(struct replica *r, const struct retired_table *table) {
    assert(r->retired_tables < RETIRED_TABLES_MAX);
    struct retired_table *next = &r->retired[r->retired_tables++];
    *next = *table;
    table_clear(next);
}

/* ---- what is remembered for ever, and the last of what is over for good ---- */

void replica_retired_reset(struct replica *r) {
    for (uint32_t i = 0; i < r->retired_tables; i++)
        table_clear(&r->retired[i]);
    r->over[0].places = r->over[1].places = 0; /* not touched before there is one */
    r->over[0].count = r->over[1].count = 0;
    r->retired_count = 0;
    r->over_below = 0;
}

static struct retired *find_over(const struct replica *r, uint64_t range) {
    struct retired *record = table_find(&r->over[0], range);
    return record ? record : table_find(&r->over[1], range);
}

static struct retired *find_any(const struct replica *r, uint64_t range) {
    struct retired *record = NULL;
    for (uint32_t i = 0; i < r->retired_tables && !record; i++)
        record = table_find(&r->retired[i], range);
    return record ? record : find_over(r, range);
}

const struct retired *replica_retired_find(const struct replica *r, uint64_t range) {
    return find_any(r, range);
}

bool replica_range_over(const struct replica *r, uint64_t range) {
    const struct range *g = replica_range_find(r, range);
    if (g && g->state != RANGE_UNOPENED)
        return g->for_good;
    return find_over(r, range) || (retired_older(r->over_below, range) && !find_any(r, range));
}

/* A number that somebody chose far ahead uses up none of those before it. */
void replica_ranges_known(struct replica *r, uint64_t range) {
    if (retired_ahead(r->over_below, range) < WIRE_RANGE_COUNT / 4)
        r->range_floor = max_of(r->range_floor, retired_above(r->over_below, range));
}

void replica_ranges_over_below(struct replica *r, uint64_t below) {
    r->over_below = max_of(r->over_below, below);
    r->range_floor = max_of(r->range_floor, r->over_below);
    for (uint32_t i = 0; i < 2; i++)
        if (r->over[i].count)
            replica_ranges_known(r, r->over[i].newest);
    for (uint32_t i = 0; i < r->range_count; i++)
        if (r->ranges[i].in_use)
            replica_ranges_known(r, r->ranges[i].range);
}

/* Two generations: when the younger is full, the older is forgotten as a whole. */
static void put_over(struct replica *r, uint64_t range, uint32_t end, uint32_t mark) {
    if (r->over[0].count == r->over[0].room) {
        struct retired_table old = r->over[1];
        if (!MUTANT(over_forgotten))
            r->over_below = retired_above(r->over_below, old.newest);
        r->over[1] = r->over[0];
        r->over[0] = old;
        r->over[0].places = 0;
    }
    if (!r->over[0].places)
        table_clear(&r->over[0]);
    table_add(&r->over[0], range, end, mark);
}

/* Remembers it, or that it ended again further on. */
bool replica_retired_put(struct replica *r, uint64_t range, uint32_t end, uint32_t mark,
                         bool for_good) {
    struct retired *record = find_any(r, range);
    uint32_t table = 0;
    if (record) {
        if (end < retired_end(record))
            return true; /* of an older snapshot */
        if (end == retired_end(record) && !mark)
            mark = retired_owner_mark(record);
        *record = retired_pack(range, end, mark);
        return true;
    }
    if (for_good) {
        put_over(r, range, end, mark);
    } else {
        if (r->retired_count >= r->config.retired_max)
            return false;
        while (r->retired[table].count == r->retired[table].room) {
            table++;
            assert(table < r->retired_tables); /* retired_max is their room */
        }
        table_add(&r->retired[table], range, end, mark);
        r->retired_count++;
    }
    replica_ranges_known(r, range);
    return true;
}

/* ---- giving back places of ranges that are over ---- */

static bool waits_for_control(const struct replica *r, uint64_t range) {
    for (uint64_t seq = r->exec_seq + 1; seq <= r->last_seq; seq++) {
        const struct epoch *e = epoch_at(r, seq);
        const struct wire_control *controls = wire_epoch_controls(e->bytes);
        for (uint32_t i = 0; i < head_of(e)->control_count; i++)
            if (controls[i].range == range)
                return true;
    }
    return false;
}

/* Nothing is held, awaited or on its way out. */
static bool range_rests(const struct replica *r, const struct range *g) {
    return !g->behind && !g->purging && !g->open_waiting && !g->seal_waiting && !g->restored &&
           g->below_from == g->below_to && g->highest <= g->logged && g->named <= g->logged &&
           g->executed == g->logged && g->released == g->logged && !waits_for_control(r, g->range);
}

/* Who left is not waited for, but the arbiter's word on his claim is: he may have to be told. */
bool replica_range_silent(const struct replica *r, const struct range *g) {
    if (!g->hello_ns)
        return !g->hello_owner || r->now_ns >= g->check_at_ns;
    return r->now_ns - g->hello_ns >= r->config.seal_after_ns;
}

/* A sealed range that rests becomes a record of 12 bytes, one that was never opened and is not
 * spoken of any more is forgotten. Returns whether its place is free now. */
bool replica_range_retire(struct replica *r, struct range *g) {
    bool denies = g->denied_mark && r->now_ns < g->check_at_ns;
    switch ((enum range_state)g->state) {
    case RANGE_OPEN: return false;
    case RANGE_SEALED:
        if (g->sealed_executed && g->released < g->logged)
            r->sealed_kept = r->sealed_kept_now = true;
        if (denies || !g->sealed_executed || (g->hello_owner && !replica_range_silent(r, g)) ||
            !range_rests(r, g) ||
            !replica_retired_put(r, g->range, g->logged, retired_mark(g->owner), g->for_good))
            return false;
        break;
    case RANGE_UNOPENED:
        if (denies || g->logged || g->received || !replica_range_silent(r, g) || !range_rests(r, g))
            return false;
        break;
    }
    replica_range_drop(r, g);
    return true;
}

/* When all places are taken: gives back one of those that may go. A few are looked at, all when an
 * epoch of the log needs it. */
bool replica_range_make_room(struct replica *r, bool for_log) {
    uint32_t looks = for_log ? r->range_count : min_of(r->range_count, ROTATE_RANGES);
    for (uint32_t i = 0; i < looks; i++) {
        if (r->retire_place >= r->range_count)
            r->retire_place = 0;
        struct range *g = &r->ranges[r->retire_place++];
        if (g->in_use && replica_range_retire(r, g))
            return true;
    }
    if (!for_log)
        return false;
    /* What was opened goes before what was only announced: those bodies come again. */
    for (uint32_t i = 0; i < r->range_count; i++) {
        struct range *g = &r->ranges[i];
        if (g->state != RANGE_UNOPENED || g->logged || g->named || g->open_waiting)
            continue;
        replica_range_purge(r, g);
        g->hello_owner = g->hello_ns = 0;
        return replica_range_retire(r, g); /* else when its bodies are gone */
    }
    return false;
}

bool replica_ranges_short(const struct replica *r) {
    return r->ranges_used > r->config.ranges_max / 4 * 3 && (r->loading || r->sealed_kept);
}

/* Each range that was ever opened may end as a record that stays. Counted with some room to spare:
 * unopened ranges and those retired before are counted too. */
bool replica_ranges_exhausted(const struct replica *r) {
    return r->retired_count + r->ranges_used >= r->config.retired_max;
}

/* May the leader open it? What is opened has a place everywhere, and a record when it ends. */
bool replica_range_openable(const struct replica *r, const struct range *g) {
    if (replica_range_over(r, g->range))
        return false;
    if (g->state != RANGE_UNOPENED || replica_retired_find(r, g->range))
        return true;
    if (r->retired_count + r->ranges_used > r->config.retired_max)
        return false;
    if (r->ranges_used <= r->config.ranges_max)
        return true;
    uint32_t opened = 0;
    for (uint32_t i = 0; i < r->range_count; i++)
        opened += r->ranges[i].state != RANGE_UNOPENED;
    return opened < r->config.ranges_max;
}
