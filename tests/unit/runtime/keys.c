#include "keys.h"

#include <stdio.h>

extern const struct mrn_module keys_full_module, keys_narrow_module, keys_plain_module,
    keys_other_module;

struct feed *keys_feed;
char **keys_sets;

static struct version *versions[KEYS_VERSIONS + 1], *active;
static struct runtime_config config;
static struct {
    keys_job *job;
    void *user;
} submitted, running;

/* A module with only a schema, and the export that selects ABI 2. */
static struct version *make_version(const void *schema, size_t schema_bytes) {
    static const char HEAD[] = "\0asm\1\0\0\0\7\13\1\7call_v2\0\0\0", NAME[] = "\15maroon.schema";
    const size_t section_bytes = sizeof NAME - 1 + schema_bytes;
    struct version *version = calloc(1, sizeof *version);
    assert_non_null(version);
    assert_true(section_bytes < 1 << 14);
    version->file = malloc(sizeof HEAD + 2 + section_bytes);
    assert_non_null(version->file);
    uint8_t *at = mempcpy(version->file, HEAD, sizeof HEAD - 1);
    *at++ = (uint8_t)(section_bytes | 128);
    *at++ = (uint8_t)(section_bytes >> 7);
    at = mempcpy(mempcpy(at, NAME, sizeof NAME - 1), schema, schema_bytes);
    version->file_bytes = (uint32_t)(at - version->file);
    version->code = wire_hash_blake2b(version->file, version->file_bytes);
    version->ready = true;
    return version;
}

static struct version *load_version(enum keys_version which) {
    static const struct mrn_module *const MODULES[KEYS_VERSIONS] = {
        &keys_full_module, &keys_narrow_module, &keys_plain_module, &keys_other_module};
    static uint8_t set[1 << 14];
    if (keys_sets == NULL)
        return make_version(MODULES[which]->schema, MODULES[which]->schema_bytes);
    FILE *file = fopen(keys_sets[which], "rbe");
    assert_non_null(file);
    size_t set_bytes = fread(set, 1, sizeof set, file);
    fclose(file);
    return make_version(set, set_bytes);
}

static uint32_t call(void *machine, uint32_t method, const void *request, void *response) {
    (void)machine, (void)method, (void)request, (void)response;
    running = submitted;
    return running.job(running.user);
}

static uint32_t save(void *machine, void *buffer, uint32_t room_bytes) {
    (void)machine, (void)room_bytes;
    memcpy(buffer, &running, sizeof running);
    return sizeof running;
}

static uint32_t resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response) {
    (void)machine, (void)method, (void)saved_bytes, (void)woken, (void)response;
    memcpy(&running, saved, sizeof running);
    return running.job(running.user);
}

void keys_open(enum keys_version version, uint64_t state_bytes) {
    for (uint32_t i = 0; i < KEYS_VERSIONS; i++)
        versions[i] = load_version((enum keys_version)i);
    active = NULL;
    config = small_config();
    config.state_bytes = state_bytes;
    config.machine = versions_machine(versions);
    config.machine.call = call;
    config.machine.save = save;
    config.machine.resume = resume;
    keys_feed = orders_feed_of(&config);
    while (runtime_level(keys_feed->runtime) < level_of(FEATURE_ABI_2)) {
        keys_feed->controls[keys_feed->control_count++] = (struct wire_control){
            WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, runtime_level(keys_feed->runtime) + 1};
        feed_run(keys_feed);
    }
    for (uint32_t i = 0; i < KEYS_VERSIONS; i++)
        orders_upload(keys_feed, versions[i]);
    keys_deploy(version);
}

void keys_close(void) {
    orders_end(keys_feed, versions);
}

void keys_offer(enum keys_version version) {
    assert_int_equal(orders_offer(keys_feed, versions[version]).code, MRN_CODE_OK);
}

struct runtime_order_outcome keys_try_deploy(enum keys_version version) {
    struct runtime_order_outcome outcome = orders_activate(keys_feed, versions[version], active);
    if (outcome.code == MRN_CODE_OK)
        active = versions[version];
    return outcome;
}

void keys_deploy(enum keys_version version) {
    struct runtime_order_outcome outcome = keys_try_deploy(version);
    if (outcome.code != MRN_CODE_OK)
        fail_msg("%s", outcome.text);
}

void keys_restart(void) {
    struct feed *restored = feed_new(&config);
    orders_copy(keys_feed, restored);
    assert_same_hash(runtime_state_hash(keys_feed->runtime), runtime_state_hash(restored->runtime));
    feed_free(keys_feed);
    keys_feed = restored;
}

const struct kept *keys_try(keys_job *job, void *user) {
    submitted.job = job;
    submitted.user = user;
    uint64_t id = feed_call(keys_feed, "keys.v1.Jobs", "Run", "", 0);
    feed_run(keys_feed);
    return feed_result(keys_feed, id);
}

void keys_do(keys_job *job, void *user) {
    const struct kept *result = keys_try(job, user);
    if (result->code != MRN_CODE_OK)
        fail_msg("%u: %.*s", result->code, (int)result->length_bytes, (const char *)result->bytes);
}

const struct schema_table *keys_table(uint32_t table) {
    return module_table(table)->code;
}

const struct schema_field *keys_field(const struct schema_table *table, const char *name) {
    const struct schema_field *field = table->message->fields;
    while (strcmp(field->name, name) != 0)
        assert_true(++field < table->message->fields + table->message->field_count);
    return field;
}
