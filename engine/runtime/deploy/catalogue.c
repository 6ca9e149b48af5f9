#include "runtime/deploy/catalogue.h"

#include <string.h>

#include "runtime/internal.h"
#include "wasm/wasm.h"

#define CATALOGUE_ORDER 3 /* pages, as an order */
#define VERSIONS_HEAD_OFFSET ((STATE_PAGE_BYTES << CATALOGUE_ORDER) - sizeof(struct versions_head))
#define OFFERS_OFFSET (VERSIONS_HEAD_OFFSET - sizeof(struct offers))
#define ARCHIVES_HEAD_OFFSET (OFFERS_OFFSET - sizeof(struct archives_head))
#define HISTORIES_HEAD_OFFSET (ARCHIVES_HEAD_OFFSET - sizeof(struct histories_head))
#define TICKS_END_OFFSET (HISTORIES_HEAD_OFFSET - sizeof(uint64_t))
#define LATER_FIRST (RUNTIME_VERSION_NONE + 1) /* slot */
static_assert(sizeof(struct catalogue) <= TICKS_END_OFFSET, "all six fit their pages");
static_assert(CATALOGUE_TABLES_MAX == REGION_TABLES_MAX, "each table has a record");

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

static uint64_t versions_head_offset(const struct runtime *runtime) {
    return ((uint64_t)head_of(runtime)->page << STATE_PAGE_SHIFT) + VERSIONS_HEAD_OFFSET;
}

const struct versions_head *runtime_versions_head(const struct runtime *runtime) {
    return runtime_state_at(&runtime->state, versions_head_offset(runtime));
}

struct versions_head *runtime_versions_head_change(struct runtime *runtime) {
    return runtime_state_change(&runtime->state, versions_head_offset(runtime),
                                sizeof(struct versions_head));
}

static uint64_t archives_head_offset(const struct runtime *runtime) {
    return ((uint64_t)head_of(runtime)->page << STATE_PAGE_SHIFT) + ARCHIVES_HEAD_OFFSET;
}

const struct archives_head *runtime_archives_head(const struct runtime *runtime) {
    return runtime_state_at(&runtime->state, archives_head_offset(runtime));
}

struct archives_head *runtime_archives_head_change(struct runtime *runtime) {
    return runtime_state_change(&runtime->state, archives_head_offset(runtime),
                                sizeof(struct archives_head));
}

static uint64_t histories_head_offset(const struct runtime *runtime) {
    return ((uint64_t)head_of(runtime)->page << STATE_PAGE_SHIFT) + HISTORIES_HEAD_OFFSET;
}

const struct histories_head *runtime_histories_head(const struct runtime *runtime) {
    return runtime_state_at(&runtime->state, histories_head_offset(runtime));
}

struct histories_head *runtime_histories_head_write(struct runtime *runtime) {
    return runtime_state_write(&runtime->state, histories_head_offset(runtime),
                               sizeof(struct histories_head));
}

static uint64_t ticks_end_offset(const struct runtime *runtime) {
    return ((uint64_t)head_of(runtime)->page << STATE_PAGE_SHIFT) + TICKS_END_OFFSET;
}

uint64_t runtime_ticks_end_us(const struct runtime *runtime) {
    return *(const uint64_t *)runtime_state_at(&runtime->state, ticks_end_offset(runtime));
}

void runtime_ticks_extend(struct runtime *runtime, uint64_t end_us) {
    if (end_us > runtime_ticks_end_us(runtime))
        *(uint64_t *)runtime_state_write(&runtime->state, ticks_end_offset(runtime),
                                         sizeof end_us) = end_us;
}

uint32_t runtime_prune_count(const struct runtime *runtime, uint32_t code) {
    const uint32_t application = runtime_version_record(runtime, code)->application - 1;
    return runtime_catalogue(runtime)->applications[application].prunes;
}

uint64_t runtime_offers_offset(const struct runtime *runtime) {
    return ((uint64_t)head_of(runtime)->page << STATE_PAGE_SHIFT) + OFFERS_OFFSET;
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

/* ---- modules ---- */

static uint32_t later_count(const struct runtime *runtime) {
    return runtime_versions_head(runtime)->later.length_bytes / sizeof(struct later_code);
}

static uint64_t later_offset(const struct runtime *runtime, uint32_t code) {
    assert(code - LATER_FIRST < later_count(runtime));
    return ((uint64_t)runtime_versions_head(runtime)->later.page << STATE_PAGE_SHIFT) +
           (code - LATER_FIRST) * sizeof(struct later_code);
}

static const struct later_code *later_at(const struct runtime *runtime, uint32_t code) {
    static const struct later_code NONE;
    return code == RUNTIME_VERSION_NONE
               ? &NONE
               : runtime_state_at(&runtime->state, later_offset(runtime, code));
}

uint32_t runtime_version_slots(const struct runtime *runtime) {
    if (head_of(runtime)->page == 0)
        return 0;
    return later_count(runtime) > 0 ? LATER_FIRST + later_count(runtime) : RUNTIME_VERSIONS_MAX;
}

const struct code_record *runtime_version_record(const struct runtime *runtime, uint32_t code) {
    return code < RUNTIME_VERSIONS_MAX ? &runtime_catalogue(runtime)->codes[code]
                                       : &later_at(runtime, code)->record;
}

struct code_record *runtime_version_record_change(struct runtime *runtime, uint32_t code) {
    runtime->deployment->unused_counted = false;
    if (code < RUNTIME_VERSIONS_MAX)
        return &runtime_catalogue_change(runtime)->codes[code];
    return runtime_state_change(&runtime->state, later_offset(runtime, code),
                                sizeof(struct code_record));
}

bool runtime_version_slots_add(struct runtime *runtime) {
    const struct blob old = runtime_versions_head(runtime)->later;
    struct blob larger;
    if (!runtime_blob_take(runtime, old.page != 0 ? 2 * old.length_bytes : STATE_PAGE_BYTES,
                           &larger))
        return false;
    memcpy(runtime_blob_change(runtime, &larger), runtime_blob_at(runtime, &old), old.length_bytes);
    runtime_blob_drop(runtime, &old, old.length_bytes);
    runtime_versions_head_change(runtime)->later = larger;
    return true;
}

bool runtime_version_number_valid(const struct runtime *runtime, uint32_t number) {
    return number <= runtime_version_slots(runtime) && number != CATALOGUE_SYSTEM_CODE;
}

uint32_t runtime_version_calls(const struct runtime *runtime, uint32_t code) {
    return code < RUNTIME_VERSIONS_MAX ? runtime_catalogue(runtime)->tasks.codes[code]
                                       : later_at(runtime, code)->calls;
}

void runtime_version_calls_add(struct runtime *runtime, struct tasks_head *head, uint32_t code,
                               int32_t more) {
    uint32_t *calls =
        code < RUNTIME_VERSIONS_MAX
            ? &head->codes[code]
            : runtime_state_write(&runtime->state,
                                  later_offset(runtime, code) + offsetof(struct later_code, calls),
                                  sizeof *calls);
    *calls += (uint32_t)more;
    if (*calls == 0 && runtime_version_record(runtime, code)->status != RUNTIME_VERSION_ACTIVE)
        runtime->deployment->unused_counted = false;
}

/* Nonlinear, so that moving calls between modules changes the sum. */
uint64_t runtime_version_digest(uint32_t code) {
    uint64_t digest = (code + UINT64_C(1)) * UINT64_C(0x9e3779b97f4a7c15);
    return (digest ^ digest >> 29) * UINT64_C(0xbf58476d1ce4e5b9);
}

uint64_t runtime_version_calls_digest(const struct runtime *runtime) {
    uint64_t sum = 0;
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++)
        sum += runtime_version_calls(runtime, i) * runtime_version_digest(i);
    return sum;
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

void *runtime_blob_change(struct runtime *runtime, const struct blob *blob) {
    return runtime_state_change(&runtime->state, (uint64_t)blob->page << STATE_PAGE_SHIFT,
                                blob->length_bytes);
}

void runtime_table_clear(struct runtime *runtime, uint32_t number) {
    struct table *table = &runtime->tables[number];
    struct table_head *head =
        runtime_state_change(&runtime->state, table->head_offset, sizeof *head);
    runtime->state.budget_left_bytes += (int64_t)runtime_table_owned_bytes(table);
    runtime_waste_segments(runtime, &table->entries, head->count);
    runtime_waste_segments(runtime, &table->buckets, head->bucket_count);
    *head = (struct table_head){0};
    for (uint32_t i = 0; i < SCHEMA_INDEXES_MAX; i++) {
        runtime_index_drop(&runtime->rows, number * SCHEMA_INDEXES_MAX + i);
        runtime_index_drop(&runtime->rows, ROWS_STAGED + number * SCHEMA_INDEXES_MAX + i);
    }
    *table = (struct table){0};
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

static bool engine_holds(const struct runtime *runtime, const struct code_record *code) {
    if (code->application == 0 || !runtime_version_number_valid(runtime, code->engine))
        return false;
    const struct code_record *engine = runtime_version_record(runtime, code->engine - 1);
    return engine->file.page != 0 && engine->status == CATALOGUE_ENGINE &&
           wasm_code_section(runtime_blob_at(runtime, &code->file), code->file.length_bytes)
                   .length_bytes == WASM_EMPTY_SECTION_BYTES;
}

static bool code_holds(const struct runtime *runtime, const struct code_record *code) {
    bool complete = code->application != 0;
    if (code->file.page == 0)
        return !complete && code->status == RUNTIME_VERSION_OFFERED && code->engine == 0;
    if (!blob_fits(runtime, &code->file, code->received_bytes) ||
        (code->engine != 0 && !engine_holds(runtime, code)))
        return false;
    if (code->status == CATALOGUE_ENGINE)
        return !complete && code->file.length_bytes >= WASM_EMPTY_SECTION_BYTES;
    return code->application <= RUNTIME_VERSIONS_MAX && code->status <= RUNTIME_VERSION_REPLACED &&
           complete == (code->received_bytes == code->file.length_bytes) &&
           complete == (code->status != RUNTIME_VERSION_OFFERED);
}

static bool versions_head_holds(const struct runtime *runtime) {
    const struct versions_head *head = runtime_versions_head(runtime);
    bool holds = (head->later.page != 0) == (later_count(runtime) > 0) &&
                 run_fits(runtime, head->later.page, runtime_pages_order(head->later.length_bytes));
    holds &= head->later.page == 0 || runtime_has(runtime, FEATURE_MANY_VERSIONS);
    for (uint32_t i = 0; holds && i < CATALOGUE_LOADED_MAX; i++)
        holds = runtime_version_number_valid(runtime, head->loaded[i].code);
    for (uint32_t i = 0; holds && i < RUNTIME_VERSIONS_MAX; i++)
        holds =
            !(head->pruning >> i & 1) || (runtime_catalogue(runtime)->applications[i].active != 0 &&
                                          head->prunes[i].phase <= PRUNE_SWITCH &&
                                          head->prunes[i].generation <= GENERATIONS_MAX);
    return holds;
}

/* 0, or of code that this application has. */
static bool version_holds(const struct runtime *runtime, uint32_t application, uint32_t code) {
    if (application == CATALOGUE_SYSTEM)
        return code == 0 || code == CATALOGUE_SYSTEM_CODE;
    return code == 0 || (runtime_version_number_valid(runtime, code) &&
                         runtime_version_record(runtime, code - 1)->application == application + 1);
}

static bool application_holds(const struct runtime *runtime, const struct catalogue *catalogue,
                              uint32_t place) {
    const struct application_record *application = &catalogue->applications[place];
    uint32_t codes = 0;
    for (uint32_t i = 0; i < runtime_version_slots(runtime); i++)
        codes += runtime_version_record(runtime, i)->application == place + 1;
    bool blobs_fit = application->newest < GENERATIONS_MAX;
    for (uint32_t i = 0; i < GENERATIONS_MAX; i++)
        blobs_fit &= blob_fits(runtime, &application->layouts[i], 0);
    codes += place == CATALOGUE_SYSTEM;
    return blobs_fit && (codes > 0) == (application->name[0] != '\0') &&
           memchr(application->name, '\0', sizeof application->name) != NULL &&
           version_holds(runtime, place, application->active) &&
           version_holds(runtime, place, application->before) &&
           (application->active != 0) == (application->layouts[application->newest].page != 0);
}

bool runtime_catalogue_holds(const struct runtime *runtime) {
    bool deploys = runtime_has(runtime, FEATURE_DEPLOYMENTS);
    if (!deploys || !run_fits(runtime, head_of(runtime)->page, CATALOGUE_ORDER))
        return !deploys && head_of(runtime)->page == 0;
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    bool holds = catalogue != NULL && runtime_waste_holds(runtime) && versions_head_holds(runtime);
    const struct offers *offers = runtime_state_at(&runtime->state, runtime_offers_offset(runtime));
    holds &= offers->count <= (runtime_has(runtime, FEATURE_OFFERS) ? CATALOGUE_OFFERS_MAX : 0);
    for (uint32_t i = 0; holds && i < runtime_version_slots(runtime); i++)
        holds = code_holds(runtime, runtime_version_record(runtime, i));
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
static void blobs_each(const struct runtime *runtime,
                       void (*callback)(void *user, const struct blob *blob), void *user) {
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    if (catalogue == NULL)
        return;
    if (later_count(runtime) > 0)
        callback(user, &runtime_versions_head(runtime)->later);
    for (uint32_t i = 0, slots = runtime_version_slots(runtime); i < slots; i++)
        if (runtime_version_record(runtime, i)->file.page != 0)
            callback(user, &runtime_version_record(runtime, i)->file);
    for (uint32_t i = 0; i < RUNTIME_APPLICATIONS_MAX; i++)
        for (uint32_t k = 0; k < GENERATIONS_MAX; k++)
            if (catalogue->applications[i].layouts[k].page != 0)
                callback(user, &catalogue->applications[i].layouts[k]);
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
    blobs_each(runtime, take_blob, &taking);
    runtime_waste_runs(runtime, take, user);
}

static void add_bytes(void *user, const struct blob *blob) {
    *(uint64_t *)user += runtime_blob_bytes(blob->length_bytes);
}

uint64_t runtime_catalogue_bytes(const struct runtime *runtime) {
    uint64_t bytes = 0;
    blobs_each(runtime, add_bytes, &bytes);
    return bytes;
}
