#include "runtime/exec/scan_visits.h"

#include <string.h>

#include "runtime/upcalls.h"

#define TAG_COUNT ((UINT32_C(1) << SCAN_TAG_BITS) - 1)
/* TAG_COUNT divided by the golden ratio, which keeps the tags of different steps far apart. */
#define TAG_STRIDE UINT64_C(648056)
/* Fuel limits the numbers of scans and of writes, but not their product. */
#define WORK_MAX 1000000

/* A row whose index entry was added or removed during a scan, as a node of a hash trie. */
struct moved_row {
    struct moved_row *children[4];
    uint64_t first_change; /* offset in the undo log */
    bool was_ahead;        /* of the scan, before that change */
    bool passed;
    uint8_t key[];
};

struct scan_record {
    uint64_t log_bytes; /* the part of the undo log that it has seen */
    struct moved_row *moved;
};

struct scan_visits {
    struct scan_record *records;
    uint32_t count, capacity;
    uint32_t first_tag;
    uint32_t work;
};

static struct scan_visits *current_visits(void) {
    struct rows *rows = module_rows();
    if (rows->visits == NULL) {
        const struct task_step *step = module_current->step;
        const uint64_t steps = step != NULL ? tasks_step_count(step) : 0;
        rows->visits = module_scratch(sizeof *rows->visits);
        *rows->visits =
            (struct scan_visits){.first_tag = (uint32_t)(steps * TAG_STRIDE % TAG_COUNT)};
    }
    return rows->visits;
}

static void count_work(struct scan_visits *visits) {
    static_assert(WORK_MAX < TAG_COUNT, "a transaction uses no tag twice");
    if (++visits->work > WORK_MAX)
        module_stop(MRN_CODE_RESOURCE_EXHAUSTED,
                    "the call's scans have met more than 1000000 index changes; keep fewer scans "
                    "open while changing rows");
}

/* ---- records ---- */

static uint32_t add_record(struct scan_visits *visits, struct scan_record record) {
    count_work(visits);
    if (visits->records == NULL || visits->count == visits->capacity) {
        visits->capacity = 2 * visits->capacity + 16;
        struct scan_record *larger = module_scratch(visits->capacity * sizeof *larger);
        if (visits->records != NULL)
            memcpy(larger, visits->records, visits->count * sizeof *larger);
        visits->records = larger;
    }
    visits->records[visits->count] = record;
    return 1 + (visits->first_tag + visits->count++) % TAG_COUNT;
}

/* NULL if the tag is not of this transaction. */
static struct scan_record *record_of(const struct scan_visits *visits, uint32_t tag) {
    uint32_t number = (tag - 1 + TAG_COUNT - visits->first_tag) % TAG_COUNT;
    return tag != 0 && number < visits->count ? &visits->records[number] : NULL;
}

uint32_t scan_visits_begin(void) {
    return add_record(current_visits(),
                      (struct scan_record){.log_bytes = module_rows()->undo_used_bytes});
}

/* ---- moved rows ---- */

/* Finds the row of an index entry. A row that the record lacks is added if `add`, and is otherwise NULL. */
static struct moved_row *find_row(struct scan_record *record, const struct scan_range *range,
                                  const uint64_t *entry, bool add) {
    const struct schema_table *table = range->table->schema;
    uint64_t key[KEY_WORDS] = {0};
    schema_index_row(&table->indexes[range->index], entry, key);
    uint64_t hash =
        wire_hash_body(&module_current->runtime->digest_key, 0, key, table->key_bytes).low;
    struct moved_row **link = &record->moved;
    for (; *link != NULL && memcmp((*link)->key, key, table->key_bytes) != 0; hash <<= 2)
        link = &(*link)->children[hash >> 62];
    if (*link == NULL && add) {
        /* The whole buffer, because a module could copy a tag to a scan of another table. */
        *link = module_scratch(sizeof **link + sizeof key);
        **link = (struct moved_row){.first_change = UINT64_MAX};
        memcpy((*link)->key, key, sizeof key);
    }
    return *link;
}

static bool is_ahead(const struct scan_range *range, const uint64_t *entry) {
    for (uint32_t i = 0; i < range->table->schema->indexes[range->index].words; i++)
        if (entry[i] != range->position[i])
            return (entry[i] < range->position[i]) == range->down;
    return range->inclusive;
}

/* Reads the changes since the scan last advanced, newest first. */
static void read_log(struct scan_visits *visits, struct scan_record *record,
                     const struct scan_range *range) {
    const struct rows *rows = module_rows();
    for (uint64_t at = rows->undo_used_bytes; at > record->log_bytes;) {
        const struct index_change change = runtime_index_change_before(rows, &at);
        if (change.index < ROWS_STAGED)
            count_work(visits);
        if (change.index != range->table->first_index + range->index)
            continue;
        struct moved_row *row = find_row(record, range, change.key, true);
        const bool removed =
            !change.added && schema_index_same(change.key, range->position, range->fixed_bytes);
        row->passed |= removed && !is_ahead(range, change.key);
        if (at < row->first_change) {
            row->first_change = at;
            row->was_ahead = removed && is_ahead(range, change.key);
        }
    }
    record->log_bytes = rows->undo_used_bytes;
}

const uint64_t *scan_visits_next(const struct scan_range *range, uint32_t *tag) {
    struct scan_visits *visits = current_visits();
    struct scan_record *stored = record_of(visits, *tag);
    struct scan_record record = stored != NULL ? *stored : (struct scan_record){0};
    struct btree *btree = &module_rows()->btrees[range->table->first_index + range->index];
    const uint64_t *entry = range->position;
    if (range->fixed_bytes > btree->key_words * sizeof entry[0])
        return NULL;
    read_log(visits, &record, range);
    if (stored == NULL ||
        stored->moved != record.moved) /* earlier copies of the scan keep theirs */
        *tag = add_record(visits, record);
    else
        *stored = record;
    for (bool inclusive = range->inclusive;; inclusive = false) {
        entry = range->down ? runtime_btree_below(btree, entry, inclusive)
                            : runtime_btree_above(btree, entry, inclusive);
        if (entry == NULL || !schema_index_same(entry, range->position, range->fixed_bytes))
            return NULL;
        const struct moved_row *row =
            record.moved != NULL ? find_row(&record, range, entry, false) : NULL;
        if (row == NULL || (row->was_ahead && !row->passed))
            return entry;
        count_work(visits);
    }
}

bool scan_visits_undisturbed(uint32_t tag) {
    return record_of(current_visits(), tag)->moved == NULL;
}
