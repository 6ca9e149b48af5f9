#include "runtime/deploy/catalogue.h"

#include <string.h>

#include "runtime/internal.h"

#define CLEANED_PAGES 256 /* in one epoch */
#define CATALOGUE_ORDER 3 /* pages, as an order */
static_assert(sizeof(struct catalogue) <= STATE_PAGE_BYTES << CATALOGUE_ORDER, "it fits its pages");
static_assert(CATALOGUE_TABLES_MAX == REGION_TABLES_MAX, "each table has a record");

/* In the first bytes of a run that is waste. */
struct waste {
    uint32_t next; /* run; 0: none */
    uint32_t order;
    uint32_t left; /* pages from the first on that may hold anything */
};

static const struct deployed_head *head_of(const struct runtime *runtime) {
    return runtime_state_at(&runtime->state, REGION_DEPLOYED_OFFSET);
}
static struct deployed_head *head_change(struct runtime *runtime) {
    return runtime_state_change(&runtime->state, REGION_DEPLOYED_OFFSET,
                                sizeof(struct deployed_head));
}

const struct catalogue *runtime_catalogue(const struct runtime *runtime) {
    uint64_t page = head_of(runtime)->page;
    return page == 0 ? NULL : runtime_state_at(&runtime->state, page << STATE_PAGE_SHIFT);
}

struct catalogue *runtime_catalogue_change(struct runtime *runtime) {
    uint64_t page = head_of(runtime)->page;
    return runtime_state_change(&runtime->state, page << STATE_PAGE_SHIFT,
                                sizeof(struct catalogue));
}

int runtime_catalogue_begin(struct runtime *runtime) {
    /* Behind what the others may take, which stays theirs: now there can be all tables. */
    uint64_t room = region_growth(runtime)->pages.page_limit - runtime->state.page_count;
    runtime_growth_allow(runtime, room + (1 << CATALOGUE_ORDER) +
                                      RUNTIME_TABLE_PAGES_LEAST * REGION_TABLES_MAX);
    uint32_t page = runtime_pages_take(&runtime->state, REGION_GROWTH_OFFSET, CATALOGUE_ORDER);
    if (page == 0)
        return MRN_ERR_NO_MEMORY;
    head_change(runtime)->page = page;
    return 0;
}

/* ---- blobs ---- */

bool runtime_blob_take(struct runtime *runtime, uint32_t length_bytes, struct blob *ret_blob) {
    uint32_t order = runtime_pages_order(length_bytes);
    uint32_t page = runtime_pages_take(&runtime->state, REGION_GROWTH_OFFSET, order);
    *ret_blob = (struct blob){page, length_bytes};
    if (page != 0)
        runtime->state.budget_left_bytes -= (int64_t)runtime_blob_bytes(length_bytes);
    return page != 0;
}

void runtime_blob_drop(struct runtime *runtime, const struct blob *blob, uint32_t used_bytes) {
    if (blob->page == 0)
        return;
    runtime->state.budget_left_bytes += (int64_t)runtime_blob_bytes(blob->length_bytes);
    runtime_waste(runtime, blob->page, runtime_pages_order(blob->length_bytes),
                  runtime_blob_bytes(used_bytes) >> STATE_PAGE_SHIFT);
}

const void *runtime_blob_at(const struct runtime *runtime, const struct blob *blob) {
    return runtime_state_at(&runtime->state, (uint64_t)blob->page << STATE_PAGE_SHIFT);
}

/* ---- waste ---- */

static struct waste *waste_change(struct runtime *runtime, uint32_t page) {
    return runtime_state_change(&runtime->state, (uint64_t)page << STATE_PAGE_SHIFT,
                                sizeof(struct waste));
}

void runtime_waste(struct runtime *runtime, uint32_t page, uint32_t order, uint64_t used_pages) {
    struct deployed_head *head = head_change(runtime);
    *waste_change(runtime, page) =
        (struct waste){head->waste, order, used_pages == 0 ? 1 : (uint32_t)used_pages};
    head->waste = page;
}

/* `used_count`: elements behind them were never used, or are zeros again. */
static void segments_waste(struct runtime *runtime, struct segments *segments,
                           uint64_t used_count) {
    struct segment_list *list =
        runtime_state_change(&runtime->state, segments->list_offset, sizeof *list);
    while (segments->more_count > 0) {
        uint64_t before = runtime_segments_room_without(segments, 1);
        uint64_t used = used_count > before ? used_count - before : 0;
        uint32_t nth = --segments->more_count, order = runtime_segments_order(segments, nth);
        uint64_t pages = (used * segments->element_bytes + STATE_PAGE_BYTES - 1) / STATE_PAGE_BYTES;
        runtime_waste(runtime, list->pages[nth], order,
                      pages < UINT64_C(1) << order ? pages : UINT64_C(1) << order);
        list->pages[nth] = 0;
    }
}

void runtime_table_clear(struct runtime *runtime, uint32_t number) {
    struct table *table = &runtime->tables[number];
    struct table_head *head =
        runtime_state_change(&runtime->state, table->head_offset, sizeof *head);
    runtime->state.budget_left_bytes += (int64_t)runtime_table_owned_bytes(table);
    segments_waste(runtime, &table->entries, head->count);
    segments_waste(runtime, &table->buckets, head->bucket_count);
    *head = (struct table_head){0};
    for (uint32_t i = 0; i < SCHEMA_INDEXES_MAX; i++) {
        runtime_index_drop(&runtime->rows, number * SCHEMA_INDEXES_MAX + i);
        runtime_index_drop(&runtime->rows, ROWS_STAGED + number * SCHEMA_INDEXES_MAX + i);
    }
    *table = (struct table){0};
}

static void clean(struct runtime *runtime, uint64_t page) {
    if (runtime->state.flags[page] & STATE_PAGE_TOUCHED)
        memset(runtime_state_change(&runtime->state, page << STATE_PAGE_SHIFT, STATE_PAGE_BYTES), 0,
               STATE_PAGE_BYTES);
}

/* From the last page to the first, which says how far it is. */
void runtime_waste_clean(struct runtime *runtime) {
    uint32_t page = head_of(runtime)->waste;
    for (uint32_t cleaned = 0; page != 0 && cleaned < CLEANED_PAGES; cleaned++) {
        struct waste *waste = waste_change(runtime, page);
        if (--waste->left > 0) {
            clean(runtime, (uint64_t)page + waste->left);
            continue;
        }
        struct waste last = *waste;
        clean(runtime, page);
        runtime_pages_give_back(&runtime->state, REGION_GROWTH_OFFSET, page, last.order);
        head_change(runtime)->waste = page = last.next;
    }
}

bool runtime_waste_remains(const struct runtime *runtime) {
    return head_of(runtime)->waste != 0;
}

/* ---- the check ---- */

static bool run_fits(const struct runtime *runtime, uint32_t page, uint32_t order) {
    return order < PAGES_ORDERS &&
           (uint64_t)page + (UINT64_C(1) << order) <= runtime->state.page_count;
}

static bool blob_fits(const struct runtime *runtime, const struct blob *blob, uint32_t used_bytes) {
    return used_bytes <= blob->length_bytes && blob->length_bytes <= WIRE_CODE_MAX_BYTES &&
           run_fits(runtime, blob->page, runtime_pages_order(blob->length_bytes));
}

static bool code_holds(const struct runtime *runtime, const struct code_record *code) {
    bool complete = code->application != 0;
    return code->file.page == 0 ||
           (blob_fits(runtime, &code->file, code->received_bytes) &&
            code->application <= RUNTIME_CODES_MAX && code->status <= RUNTIME_CODE_REPLACED &&
            complete == (code->received_bytes == code->file.length_bytes) &&
            complete == (code->status != RUNTIME_CODE_OFFERED));
}

/* 0, or of code that this application has. */
static bool version_holds(const struct catalogue *catalogue, uint32_t application, uint32_t code) {
    if (application == CATALOGUE_SYSTEM)
        return code == 0 || code == CATALOGUE_SYSTEM_CODE;
    return code == 0 ||
           (code <= RUNTIME_CODES_MAX && catalogue->codes[code - 1].application == application + 1);
}

static bool application_holds(const struct runtime *runtime, const struct catalogue *catalogue,
                              uint32_t place) {
    const struct application_record *application = &catalogue->applications[place];
    uint32_t codes = 0;
    for (uint32_t i = 0; i < RUNTIME_CODES_MAX; i++)
        codes += catalogue->codes[i].application == place + 1;
    bool blobs_fit = application->newest < GENERATIONS_MAX;
    for (uint32_t i = 0; i < GENERATIONS_MAX; i++)
        blobs_fit &= blob_fits(runtime, &application->layouts[i], 0);
    codes += place == CATALOGUE_SYSTEM;
    return blobs_fit && (codes > 0) == (application->name[0] != '\0') &&
           memchr(application->name, '\0', sizeof application->name) != NULL &&
           version_holds(catalogue, place, application->active) &&
           version_holds(catalogue, place, application->before) &&
           (application->active != 0) == (application->layouts[application->newest].page != 0);
}

static bool waste_holds(const struct runtime *runtime) {
    uint32_t page = head_of(runtime)->waste;
    for (uint64_t runs = 0; page != 0; runs++) {
        if (runs > runtime->state.page_count || !run_fits(runtime, page, 0))
            return false;
        const struct waste *waste =
            runtime_state_at(&runtime->state, (uint64_t)page << STATE_PAGE_SHIFT);
        if (!run_fits(runtime, page, waste->order) || waste->left == 0 ||
            waste->left > UINT64_C(1) << waste->order)
            return false;
        page = waste->next;
    }
    return true;
}

bool runtime_catalogue_holds(const struct runtime *runtime) {
    bool deploys = runtime_has(runtime, FEATURE_DEPLOYMENTS);
    if (!deploys || !run_fits(runtime, head_of(runtime)->page, CATALOGUE_ORDER))
        return !deploys && head_of(runtime)->page == 0;
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    bool holds = catalogue != NULL && waste_holds(runtime);
    for (uint32_t i = 0; holds && i < RUNTIME_CODES_MAX; i++)
        holds = code_holds(runtime, &catalogue->codes[i]);
    for (uint32_t i = 0; holds && i < RUNTIME_APPLICATIONS_MAX; i++)
        holds = application_holds(runtime, catalogue, i);
    for (uint32_t i = 0; holds && i < REGION_TABLES_MAX; i++)
        holds = catalogue->tables[i].application <= RUNTIME_APPLICATIONS_MAX &&
                catalogue->tables[i].generation < GENERATIONS_MAX &&
                catalogue->tables[i].layout < GENERATIONS_MAX &&
                (i >= runtime->table_count || catalogue->tables[i].application == 0);
    for (uint32_t i = 0; holds && i < CATALOGUE_OUTCOMES; i++)
        holds = memchr(catalogue->outcomes[i].text, '\0', RUNTIME_OUTCOME_TEXT_BYTES) != NULL;
    return holds;
}

/* Each blob that there is. */
static void blobs_each(const struct catalogue *catalogue,
                       void (*callback)(void *user, const struct blob *blob), void *user) {
    for (uint32_t i = 0; catalogue != NULL && i < RUNTIME_APPLICATIONS_MAX; i++) {
        if (i < RUNTIME_CODES_MAX && catalogue->codes[i].file.page != 0)
            callback(user, &catalogue->codes[i].file);
        for (uint32_t k = 0; k < GENERATIONS_MAX; k++)
            if (catalogue->applications[i].layouts[k].page != 0)
                callback(user, &catalogue->applications[i].layouts[k]);
    }
}

struct taking {
    void (*take)(void *user, uint32_t page, uint32_t order);
    void *user;
};

static void take_blob(void *user, const struct blob *blob) {
    const struct taking *taking = user;
    taking->take(taking->user, blob->page, runtime_pages_order(blob->length_bytes));
}

void runtime_catalogue_runs(const struct runtime *runtime,
                            void (*take)(void *user, uint32_t page, uint32_t order), void *user) {
    struct taking taking = {take, user};
    if (runtime_catalogue(runtime) == NULL)
        return;
    take(user, head_of(runtime)->page, CATALOGUE_ORDER);
    blobs_each(runtime_catalogue(runtime), take_blob, &taking);
    for (uint32_t page = head_of(runtime)->waste; page != 0;) {
        const struct waste *waste =
            runtime_state_at(&runtime->state, (uint64_t)page << STATE_PAGE_SHIFT);
        take(user, page, waste->order);
        page = waste->next;
    }
}

static void add_bytes(void *user, const struct blob *blob) {
    *(uint64_t *)user += runtime_blob_bytes(blob->length_bytes);
}

uint64_t runtime_catalogue_bytes(const struct runtime *runtime) {
    uint64_t bytes = 0;
    blobs_each(runtime_catalogue(runtime), add_bytes, &bytes);
    return bytes;
}
