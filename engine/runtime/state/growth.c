#include <string.h>

#include "proto/minmax.h"
#include "runtime/internal.h"

#define TABLES_FIXED 3 /* ranges, retired, keys; then the applications' */
#define LISTS_BYTES (2 * sizeof(struct segment_list))
#define LISTS_ORDER 4 /* pages, as an order: for 256 tables */
static_assert((TABLES_FIXED + REGION_TABLES_ALL) * LISTS_BYTES <= STATE_PAGE_BYTES << LISTS_ORDER,
              "each table has its lists");

#define PAGES_MAX (UINT32_MAX - 1)
#define EPOCH_RESULTS_MAX_BYTES (UINT64_C(32) << 30) /* more than one epoch can store under keys */

static struct table *table_at(struct runtime *runtime, uint32_t number) {
    struct table *fixed[TABLES_FIXED] = {&runtime->ranges, &runtime->retired, &runtime->keys};
    return number < TABLES_FIXED ? fixed[number] : &runtime->tables[number - TABLES_FIXED];
}
/* There can be so many; a number without a table has none of its state. */
static uint32_t tables_count(const struct runtime *runtime) {
    if (runtime_has(runtime, FEATURE_DENSE_ROWS))
        return TABLES_FIXED + REGION_TABLES_ALL;
    return TABLES_FIXED +
           (runtime_catalogue(runtime) != NULL ? REGION_TABLES_MAX : runtime->table_count);
}

/* ---- room in the region ---- */

/* A table's room is at most three times what it was when it was full, and a run of pages up to twice
 * its segment. The rest is for runs that were given back and are too short for whoever asks. */
uint64_t runtime_growth_pages(const struct runtime *runtime, uint64_t state_bytes) {
    return 8 * (state_bytes >> STATE_PAGE_SHIFT) +
           RUNTIME_TABLE_PAGES_LEAST * (uint64_t)tables_count(runtime);
}

/* All that the region may come to use; who cannot have so much address space (ulimit -v) has what an
 * epoch can need, and asks again after it. */
static void prepare(struct runtime *runtime) {
    struct state *state = &runtime->state;
    uint64_t limit = region_growth(runtime)->pages.page_limit;
    uint64_t enough = 2 * (uint64_t)state->page_count;
    if (runtime_state_prepare(state, limit) != 0 && enough < limit)
        (void)runtime_state_prepare(state, enough); /* else the next page says so */
}

static void prepare_again(struct runtime *runtime) {
    const struct state *state = &runtime->state;
    uint64_t limit_bytes = (uint64_t)region_growth(runtime)->pages.page_limit << STATE_PAGE_SHIFT;
    uint64_t room_bytes = state->base_span.reserved_bytes;
    if (room_bytes < limit_bytes && room_bytes - state->length_bytes < state->length_bytes / 2)
        prepare(runtime);
}

void runtime_growth_allow(struct runtime *runtime, uint64_t pages) {
    uint64_t limit = runtime->state.page_count + pages;
    if (limit > PAGES_MAX)
        limit = PAGES_MAX;
    if (limit <= region_growth(runtime)->pages.page_limit)
        return;
    region_growth_change(runtime)->pages.page_limit = (uint32_t)limit;
    prepare(runtime);
}

void runtime_growth_allow_entries(struct runtime *runtime, const struct table *table,
                                  uint64_t entries) {
    uint64_t bytes =
        runtime_table_buckets_bytes(table, entries) + runtime_table_entries_bytes(table, entries);
    /* Behind what the others may take, which stays theirs. */
    uint64_t room = region_growth(runtime)->pages.page_limit - runtime->state.page_count;
    if (entries > table->entries_max)
        runtime_growth_allow(runtime, room + 8 * (bytes >> STATE_PAGE_SHIFT) + 16);
}

void runtime_growth_stay_ahead(struct runtime *runtime) {
    const struct runtime_rules *rules = &runtime->rules;
    if (!runtime->admits)
        return;
    const uint64_t state_bytes = rules->state_bytes +
                                 2 * runtime_headroom_bytes(rules->state_bytes) +
                                 STATE_UNDO_SLACK_BYTES;
    uint64_t keys_bytes =
        rules->idempotency_bytes + 2 * runtime_headroom_bytes(rules->idempotency_bytes);
    if (keys_bytes > EPOCH_RESULTS_MAX_BYTES && runtime_has(runtime, FEATURE_KEY_FILES))
        keys_bytes = EPOCH_RESULTS_MAX_BYTES;
    const uint64_t pages =
        runtime_growth_pages(runtime, state_bytes) + 2 * (keys_bytes >> STATE_PAGE_SHIFT);
    if (region_growth(runtime)->pages.page_limit - runtime->state.page_count < pages / 2)
        runtime_growth_allow(runtime, pages);
}

/* ---- deriving ---- */

static uint32_t entries_most(const struct runtime *runtime, uint32_t number) {
    if (number == 0)
        return (uint32_t)runtime->rules.ranges_max;
    if (number == 1) /* and the last of those that are over */
        return (uint32_t)runtime->rules.ranges_retired_max + region_growth(runtime)->expired.length;
    if (number == 2)
        return (uint32_t)min_of(runtime->rules.idempotency_keys, WIRE_KEYS_UNCAPPED);
    uint32_t nth = number - TABLES_FIXED, a = 0;
    if (nth >= runtime->table_count)
        return runtime->tables[nth].entries_max; /* as its schema says */
    while (nth >= runtime->config.applications[a]->table_count)
        nth -= runtime->config.applications[a++]->table_count;
    uint32_t most = runtime->config.applications[a]->tables[nth].entries_max;
    return most != 0 ? most : RUNTIME_ENTRIES_MAX;
}

uint64_t runtime_growth_used_bytes(const struct runtime *runtime) {
    uint64_t used_bytes = runtime_catalogue_bytes(runtime) + runtime_indexes_bytes(runtime);
    for (uint32_t i = 0; i < REGION_TABLES_ALL; i++)
        if (runtime->tables[i].state != NULL)
            used_bytes += runtime_table_owned_bytes(&runtime->tables[i]);
    return used_bytes;
}

static bool tables_load(struct runtime *runtime) {
    uint64_t lists = (uint64_t)region_growth(runtime)->lists_page << STATE_PAGE_SHIFT;
    bool fit = true;
    for (uint32_t i = 0; i < tables_count(runtime); i++) {
        struct table *table = table_at(runtime, i);
        if (table->state == NULL)
            continue;
        if (lists == 0) {
            runtime_table_stays(table);
            continue;
        }
        table->budgeted = i >= TABLES_FIXED;
        fit &= runtime_table_grows(table, lists + i * LISTS_BYTES, REGION_GROWTH_OFFSET,
                                   entries_most(runtime, i));
    }
    runtime->state.budget_left_bytes =
        (int64_t)runtime->rules.state_bytes - (int64_t)runtime_growth_used_bytes(runtime);
    if (runtime_catalogue(runtime) != NULL)
        runtime->state.budget_left_bytes -=
            (int64_t)runtime_catalogue(runtime)->tasks.reserved_bytes;
    return fit;
}

bool runtime_growth_holds(const struct runtime *runtime) {
    const struct growth *growth = region_growth(runtime);
    uint32_t page_count = runtime->state.page_count;
    if (!runtime_grows(runtime))
        return runtime->state.length_bytes == runtime->layout.length_bytes;
    return growth->pages.page_count == page_count && growth->pages.page_limit >= page_count &&
           growth->pages.page_limit <= PAGES_MAX &&
           (uint64_t)growth->lists_page + (1 << LISTS_ORDER) <= page_count &&
           runtime_settings_hold(runtime) && runtime_rings_hold(runtime) &&
           runtime_expired_valid(runtime) && runtime_catalogue_holds(runtime);
}

int runtime_growth_load(struct runtime *runtime) {
    if (!runtime_growth_holds(runtime))
        return MRN_ERR_CORRUPT;
    if (runtime_grows(runtime))
        prepare(runtime);
    runtime->bookmarks = (struct result_bookmarks){0};
    runtime_settings_load(runtime);
    runtime_rings_load(runtime);
    if (!tables_load(runtime))
        return MRN_ERR_CORRUPT;
    return runtime_context_fit(runtime);
}

/* ---- the step, and after each epoch ---- */

int runtime_growth_begin(struct runtime *runtime) {
    struct state *state = &runtime->state;
    uint64_t pages = runtime_growth_pages(runtime, runtime->config.state_bytes);
    pages += (UINT64_C(1) << LISTS_ORDER) + (UINT64_C(1) << runtime_expired_order(runtime));
    runtime_growth_allow(runtime, pages);
    runtime_growth_allow_entries(runtime, &runtime->retired,
                                 (uint64_t)runtime->config.retired_max + RETIRED_LAST_MAX);
    struct growth *growth = region_growth_change(runtime);
    growth->pages.page_count = state->page_count;
    growth->lists_page = runtime_pages_take(state, REGION_GROWTH_OFFSET, LISTS_ORDER);
    if (growth->lists_page == 0 || !runtime_expired_begin(runtime)) /* a region of 16 TiB */
        return MRN_ERR_NO_MEMORY;
    runtime_settings_begin(runtime);
    runtime_rings_begin(runtime);
    return runtime_growth_load(runtime);
}

void runtime_growth_trim(struct runtime *runtime) {
    if (!runtime_grows(runtime))
        return;
    runtime_growth_stay_ahead(runtime);
    prepare_again(runtime);
    runtime_rings_trim(runtime);
    if (runtime_catalogue(runtime) != NULL)
        runtime_waste_clean(runtime);
    (void)runtime_indexes_trim(&runtime->rows);
    if (!runtime->state.spare)
        return;
    runtime->state.spare = false;
    for (uint32_t i = 0; i < tables_count(runtime); i++)
        if (table_at(runtime, i)->state != NULL)
            runtime_table_trim(table_at(runtime, i));
}

/* ---- the check ---- */

struct claims {
    const struct runtime *runtime;
    uint8_t *taken; /* a bit for each page of the region */
    uint64_t count;
    bool broken;
};

static void claim(void *user, uint32_t page, uint32_t order) {
    struct claims *claims = user;
    uint64_t end = page + (UINT64_C(1) << order);
    if (page < claims->runtime->layout.length_bytes >> STATE_PAGE_SHIFT ||
        end > claims->runtime->state.page_count || claims->broken) {
        claims->broken = true;
        return;
    }
    claims->count += end - page;
    for (uint64_t i = page; i < end; i++) {
        uint8_t bit = (uint8_t)(1 << i % 8);
        claims->broken |= (claims->taken[i / 8] & bit) != 0;
        claims->taken[i / 8] |= bit;
    }
}

static void claim_segments(struct claims *claims, const struct segments *segments) {
    const struct segment_list *list =
        runtime_state_at(&claims->runtime->state, segments->list_offset);
    for (uint32_t i = 0; i < segments->more_count; i++)
        claim(claims, list->pages[i], runtime_segments_order(segments, i));
}

/* Whoever takes the run relies on it. */
static bool free_run_zero(const struct state *state, uint32_t first, uint32_t order) {
    static const uint8_t ZEROS[STATE_PAGE_BYTES];
    uint64_t link_bytes = sizeof(uint32_t);
    for (uint64_t page = first; page < first + (UINT64_C(1) << order); page++, link_bytes = 0)
        if (state->flags[page] & STATE_PAGE_TOUCHED &&
            memcmp(state->base + (page << STATE_PAGE_SHIFT) + link_bytes, ZEROS,
                   STATE_PAGE_BYTES - link_bytes) != 0)
            return false;
    return true;
}

/* A list that is a circle claims a run twice. */
static void claim_free(struct claims *claims) {
    const struct state *state = &claims->runtime->state;
    for (uint32_t order = 0; order < PAGES_ORDERS; order++) {
        uint32_t page = region_growth(claims->runtime)->pages.free[order];
        while (page != 0 && !claims->broken) {
            claim(claims, page, order);
            if (!claims->broken)
                claims->broken = !free_run_zero(state, page, order);
            if (!claims->broken)
                memcpy(&page, runtime_state_at(state, (uint64_t)page << STATE_PAGE_SHIFT),
                       sizeof page);
        }
    }
}

const char *runtime_growth_check(const struct runtime *runtime) {
    if (!runtime_grows(runtime))
        return NULL;
    uint64_t room_bytes = runtime->state.page_count / 8 + 1;
    struct claims claims = {.runtime = runtime, .taken = runtime_state_reserve(room_bytes)};
    if (claims.taken == NULL)
        return "growth: no memory for the check";
    claim(&claims, region_growth(runtime)->lists_page, LISTS_ORDER);
    for (uint32_t i = 0; i < tables_count(runtime); i++) {
        const struct table *table = table_at((struct runtime *)(uintptr_t)runtime, i);
        claim_segments(&claims, &table->buckets);
        claim_segments(&claims, &table->entries);
    }
    runtime_rings_runs(runtime, claim, &claims);
    for (uint32_t i = 0; i < KEY_STORE_LOGS; i++) {
        const struct page_log *log = &region_growth(runtime)->key_store.logs[i];
        uint64_t length_bytes;
        claims.broken |= !runtime_page_log_valid(&runtime->state, log, &length_bytes);
        if (!claims.broken)
            runtime_page_log_runs(&runtime->state, log, claim, &claims);
    }
    if (region_growth(runtime)->sealed_keys.table_page != 0)
        claim(&claims, region_growth(runtime)->sealed_keys.table_page, SEALED_TABLE_ORDER);
    runtime_catalogue_runs(runtime, claim, &claims);
    claim(&claims, region_growth(runtime)->expired.page, runtime_expired_order(runtime));
    claim_free(&claims);
    runtime_state_release(claims.taken, room_bytes);
    uint64_t behind =
        runtime->state.page_count - (runtime->layout.length_bytes >> STATE_PAGE_SHIFT);
    if (claims.broken || claims.count != behind)
        return "growth: a page is nobody's, or held twice, or free and not empty";
    return NULL;
}
