#include "documents.h"

#include <stdio.h>

#include "runtime/exec/read.h"
#include "wasm/wasm.h"

#define SERVICE "documents.v1.Jobs"
#define ENCODED_MAX_BYTES (8 << 20)
#define SLEEP_US UINT64_C(3600000000)

char **documents_sets;
struct feed *documents_feed;
enum documents_version documents_active;

/* ---- protobuf, independently of the codec ---- */

static void put_bytes(struct encoding *to, const void *bytes, size_t length_bytes) {
    to->bytes = realloc(to->bytes, to->length_bytes + length_bytes + 1);
    assert_non_null(to->bytes);
    if (length_bytes > 0)
        memcpy(to->bytes + to->length_bytes, bytes, length_bytes);
    to->length_bytes += length_bytes;
}

static void put_number(struct encoding *to, uint8_t field, uint64_t value, bool always) {
    uint8_t bytes[16];
    if (value != 0 || always)
        put_bytes(to, bytes, feed_put_number(bytes, field, value));
}

/* Frees the content. */
static void put_delimited(struct encoding *to, uint8_t field, struct encoding content) {
    uint8_t head[16];
    size_t head_bytes = feed_put_number(head, field, content.length_bytes);
    head[0] |= 2;
    put_bytes(to, head, head_bytes);
    put_bytes(to, content.bytes, content.length_bytes);
    free(content.bytes);
}

/* Values of one length differ only near their ends, so a comparison has to read every chunk. */
static void put_value(struct encoding *to, uint8_t field, struct value value, bool always) {
    if (value.length_bytes == 0 && !always)
        return;
    struct encoding content = {malloc(value.length_bytes + 1), value.length_bytes};
    assert_non_null(content.bytes);
    for (uint32_t i = 0; i < value.length_bytes; i++)
        content.bytes[i] = (uint8_t)('a' + (i + (i >> 7) + value.length_bytes) % 23);
    if (value.length_bytes > 0)
        content.bytes[value.length_bytes - 1] = (uint8_t)('A' + value.seed);
    put_delimited(to, field, content);
}

static struct encoding encode_item(const struct item *item, bool is_new) {
    struct encoding to = {0};
    put_value(&to, 1, item->name, false);
    put_number(&to, 2, (uint64_t)item->count, false);
    if (is_new)
        put_value(&to, 3, item->note, false);
    return to;
}

static struct encoding encode_tree(const struct document *document, bool is_new) {
    struct encoding inner = {0};
    for (uint32_t i = document->node_count; i-- > 0;) {
        struct encoding node = {0};
        put_value(&node, 1, document->labels[i], false);
        if (i + 1 < document->node_count)
            put_delimited(&node, 2, inner);
        else
            free(inner.bytes);
        put_number(&node, 3, is_new ? document->weights[i] : 0, false);
        inner = node;
    }
    return inner;
}

struct encoding document_encode(const struct document *document, enum documents_version version) {
    const bool is_new = version == DOCUMENTS_NEW;
    struct encoding to = {0};
    put_bytes(&to, NULL, 0);
    put_number(&to, 1, document->id, false);
    put_value(&to, 2, document->text, false);
    put_value(&to, 3, document->data, false);
    if (version == DOCUMENTS_BOUNDED)
        return to;
    for (uint32_t i = 0; i < document->item_count; i++)
        put_delimited(&to, 4, encode_item(&document->items[i], is_new));
    for (uint32_t key = 0; key < NAMED_MAX; key++) {
        struct encoding entry = {0};
        if (!document->has_named[key])
            continue;
        put_number(&entry, 1, key, false);
        put_delimited(&entry, 2, encode_item(&document->named[key], is_new));
        put_delimited(&to, 5, entry);
    }
    if (document->node_count > 0)
        put_delimited(&to, 6, encode_tree(document, is_new));
    if (document->payment == PAYMENT_CASH)
        put_number(&to, 7, document->cash, true);
    if (document->payment == PAYMENT_CARD && is_new)
        put_value(&to, 8, document->card, true);
    if (document->score != 0) {
        put_bytes(&to, &(uint8_t){9 << 3 | 1}, 1);
        put_bytes(&to, &document->score, sizeof document->score);
    }
    for (uint32_t i = 0; is_new && i < document->part_count; i++) {
        struct encoding part = {0};
        put_value(&part, 1, document->parts[i], false);
        put_delimited(&to, 10, part);
    }
    return to;
}

/* ---- within a job ---- */

void documents_save(const struct document *document) {
    char error[SCHEMA_ERROR_BYTES];
    const struct schema_message *type = module_table(0)->code->message;
    struct encoding encoded = document_encode(document, documents_active);
    uint64_t row[ROW_WORDS] = {0}, stored[ROW_WORDS];
    bool decoded = schema_decode_spans(type, encoded.bytes, encoded.length_bytes, row,
                                       &module_scratch_memory, error);
    free(encoded.bytes);
    if (!decoded)
        fail_msg("%s", error);
    (void)module_read_stored(module_table(0), row, stored);
    row[type->change_offset / sizeof row[0]] = module_change_of(module_table(0)->schema, stored);
    mrn_row_save(0, row);
}

void documents_assert_row(const void *row, const struct document *document) {
    static uint8_t buffer[ENCODED_MAX_BYTES];
    char error[SCHEMA_ERROR_BYTES];
    size_t length_bytes = schema_encode_spans(module_table(0)->code->message, row,
                                              &module_scratch_memory, buffer, sizeof buffer, error);
    struct encoding expected = document_encode(document, documents_active);
    if (length_bytes != expected.length_bytes ||
        memcmp(buffer + sizeof buffer - length_bytes, expected.bytes, length_bytes) != 0)
        fail_msg("document %d differs in version %d: %zu bytes, and %zu in the model %s",
                 (int)document->id, documents_active, length_bytes, expected.length_bytes, error);
    free(expected.bytes);
}

/* ---- the runtime ---- */

static struct version *versions[DOCUMENTS_VERSIONS + 1], *active;
static struct runtime_config config;
static struct schema *configured;
static documents_job *current_job;
static const void *current_user;
static uint64_t waiting_id;
static enum documents_version waiting_version;

/* A module with only a schema, and the export that selects ABI 2 unless the version is bounded. */
static struct version *make_version(enum documents_version which) {
    static const char ABI_1[] = "\4call\0\0\13__heap_base", ABI_2[] = "\7call_v2\0\0\10not_used";
    static uint8_t set[1 << 16];
    FILE *file = fopen(documents_sets[which], "rb");
    assert_non_null(file);
    size_t set_bytes = fread(set, 1, sizeof set, file);
    assert_true(feof(file));
    fclose(file);
    struct version *version = version_of("documents", 0, set, (uint32_t)set_bytes, 0);
    if (which != DOCUMENTS_BOUNDED) {
        void *exports = memmem(version->file, version->file_bytes, ABI_1, sizeof ABI_1 - 1);
        assert_non_null(exports);
        memcpy(exports, ABI_2, sizeof ABI_2 - 1);
    }
    version->code = wire_hash_blake2b(version->file, version->file_bytes);
    return version;
}

static uint32_t call(void *machine, uint32_t method, const void *request, void *response) {
    (void)machine, (void)method, (void)request, (void)response;
    return current_job != NULL ? current_job(current_user) : MRN_CODE_OK;
}

static uint32_t save(void *machine, void *buffer, uint32_t room_bytes) {
    (void)machine, (void)buffer, (void)room_bytes;
    return 0;
}

static uint32_t resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response) {
    (void)saved, (void)saved_bytes, (void)woken;
    return call(machine, method, NULL, response);
}

static void make_versions(void) {
    for (uint32_t i = 0; i < DOCUMENTS_VERSIONS; i++)
        versions[i] = make_version((enum documents_version)i);
    active = NULL;
}

/* `application` may be NULL. */
static void start(const struct mrn_application *application, uint64_t state_bytes) {
    static const struct mrn_application *applications[1];
    applications[0] = application;
    config = small_config();
    config.applications = applications;
    config.application_count = application != NULL;
    config.state_bytes = state_bytes;
    config.idempotency_slots = 64;
    config.machine = versions_machine(versions);
    config.machine.call = call;
    config.machine.save = save;
    config.machine.resume = resume;
    documents_feed = orders_feed_of(&config);
    while (runtime_level(documents_feed->runtime) < level_of(FEATURE_ABI_2)) {
        documents_feed->controls[documents_feed->control_count++] = (struct wire_control){
            WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, runtime_level(documents_feed->runtime) + 1};
        feed_run(documents_feed);
    }
}

void documents_open(enum documents_version version, uint64_t state_bytes) {
    make_versions();
    start(NULL, state_bytes);
    assert_int_equal(documents_deploy(version).code, MRN_CODE_OK);
}

void documents_open_configured(void) {
    struct schema_error error;
    make_versions();
    documents_active = DOCUMENTS_NEW;
    configured = wasm_schema_open(versions[DOCUMENTS_NEW]->file,
                                  versions[DOCUMENTS_NEW]->file_bytes, &error);
    assert_non_null(configured);
    configured->call = call;
    start(schema_application(configured), 16 << 20);
}

void documents_close(void) {
    orders_end(documents_feed, versions);
    schema_close(configured);
    configured = NULL;
}

static void add_empty_call(void) {
    current_job = NULL;
    if (active != NULL)
        (void)feed_call(documents_feed, SERVICE, "Write", "", 0);
}

struct runtime_order_outcome documents_deploy(enum documents_version version) {
    if (runtime_version_find(documents_feed->runtime, &versions[version]->code) ==
        RUNTIME_VERSIONS_MAX)
        orders_upload(documents_feed, versions[version]);
    assert_int_equal(orders_offer(documents_feed, versions[version]).code, MRN_CODE_OK);
    while (runtime_prepare(documents_feed->runtime, 1000) > 0)
        ;
    add_empty_call();
    struct runtime_order_outcome outcome =
        orders_activate(documents_feed, versions[version], active);
    if (outcome.code == MRN_CODE_OK) {
        active = versions[version];
        documents_active = version;
    }
    return outcome;
}

struct runtime_order_outcome documents_prune(void) {
    add_empty_call();
    return orders_prune(documents_feed, "documents");
}

void documents_restart(void) {
    struct feed *restored = feed_new(&config);
    orders_copy(documents_feed, restored);
    assert_same_hash(runtime_state_hash(documents_feed->runtime),
                     runtime_state_hash(restored->runtime));
    feed_free(documents_feed);
    documents_feed = restored;
}

const struct kept *documents_run(documents_job *job, const void *user) {
    current_job = job;
    current_user = user;
    uint64_t id = feed_call(documents_feed, SERVICE, "Write", "", 0);
    feed_run(documents_feed);
    return feed_result(documents_feed, id);
}

uint32_t documents_read(documents_job *job, const void *user) {
    struct runtime_result result;
    current_job = job;
    current_user = user;
    assert_int_equal(runtime_read(documents_feed->runtime, wire_name_id(SERVICE, strlen(SERVICE)),
                                  wire_name_id("Read", 4), NULL, 0, &result),
                     0);
    return result.code;
}

static uint32_t sleep_job(const void *user) {
    uint32_t place;
    (void)user;
    assert_false(module_task_wait(SLEEP_US, MRN_WAIT_SLEEP, &place));
    return RUNTIME_CALL_WAITS;
}

void documents_start_waiting(void) {
    current_job = sleep_job;
    waiting_version = documents_active;
    waiting_id = feed_call(documents_feed, SERVICE, "Wait", "", 0);
    feed_run(documents_feed);
    assert_int_equal(feed_result(documents_feed, waiting_id)->code, WIRE_CODE_BEGUN);
}

const struct kept *documents_wake(documents_job *job, const void *user) {
    const enum documents_version newest = documents_active;
    current_job = job;
    current_user = user;
    documents_active = waiting_version;
    documents_feed->time_us += SLEEP_US;
    feed_run(documents_feed);
    documents_active = newest;
    return documents_feed->result_count > 0 ? feed_result(documents_feed, waiting_id) : NULL;
}
