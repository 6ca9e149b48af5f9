#include "family_cluster.h"

#include <stdio.h>

#include "runtime/exec/read.h"
#include "runtime/tasks/tasks.h"
#include "wasm/wasm.h"

static struct version versions[2];
static struct wasm_machine *machines[2];
static struct schema *family, *tasks;
static struct runtime_config config;
static uint32_t active;
static uint64_t next_token = 1;
static char directory[] = "/tmp/maroon-test-XXXXXX";

/* ---- the modules ---- */

static void open_version(uint32_t number, const char *path) {
    static uint8_t files[2][1 << 19];
    char error[WASM_ERROR_BYTES] = "";
    FILE *in = fopen(path, "rb");
    assert_non_null(in);
    size_t file_bytes = fread(files[number], 1, sizeof files[0], in);
    assert_int_equal(fclose(in), 0);
    versions[number] = (struct version){.file = files[number],
                                        .file_bytes = (uint32_t)file_bytes,
                                        .code = wire_hash_blake2b(files[number], file_bytes)};
    machines[number] = wasm_open(files[number], file_bytes, directory, error);
    if (machines[number] == NULL)
        fail_msg("%s", error);
}

void cluster_open(const char *path, const char *next_path) {
    struct schema_error error;
    assert_non_null(mkdtemp(directory));
    open_version(0, path);
    open_version(1, next_path);
    family = wasm_schema_open(versions[0].file, versions[0].file_bytes, &error);
    tasks = tasks_schema();
    assert_true(family != NULL && tasks != NULL);
}

void cluster_close(void) {
    char command[64];
    wasm_close(machines[0]);
    wasm_close(machines[1]);
    schema_close(family);
    schema_close(tasks);
    snprintf(command, sizeof command, "rm -r %s", directory);
    assert_int_equal(system(command), 0); /* NOLINT(cert-env33-c) */
}

const struct version *cluster_module(void) {
    return &versions[0];
}

static void *find(void *user, const struct wire_hash *code) {
    (void)user;
    return machines[memcmp(code, &versions[1].code, sizeof *code) == 0];
}

struct feed *cluster_feed(uint64_t state_bytes) {
    config = small_config();
    config.state_bytes = state_bytes;
    config.application_count = 0;
    config.machine = (struct runtime_machine){.find = find,
                                              .call = wasm_call,
                                              .save = wasm_save,
                                              .resume = wasm_resume,
                                              .spent = wasm_spent};
    struct feed *feed = orders_feed_of(&config);
    while (runtime_level(feed->runtime) < level_of(FEATURE_CHILD_CALLS)) {
        feed->controls[feed->control_count++] = (struct wire_control){
            WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, runtime_level(feed->runtime) + 1};
        feed_run(feed);
    }
    active = 0;
    orders_upload(feed, &versions[0]);
    struct runtime_order_outcome outcome = orders_activate(feed, &versions[0], NULL);
    if (outcome.code != MRN_CODE_OK)
        fail_msg("%s", outcome.text);
    return feed;
}

struct feed *cluster_restart(struct feed *feed) {
    struct feed *copy = feed_new(&config);
    orders_copy(feed, copy);
    feed_free(feed);
    return copy;
}

void cluster_switch(struct feed *feed) {
    active = !active;
    orders_upload(feed, &versions[active]);
    assert_int_equal(orders_activate(feed, &versions[active], &versions[!active]).code,
                     MRN_CODE_OK);
}

/* ---- epochs ---- */

void cluster_run(struct feed *feed, uint64_t later_us) {
    feed->time_us += later_us;
    feed_run(feed);
    for (uint32_t i = 0; i < feed->result_count; i++) {
        const struct kept *result = &feed->results[i];
        if (result->code == MRN_CODE_DATA_LOSS || result->code == MRN_CODE_INTERNAL)
            fail_msg("%.*s", (int)result->length_bytes, (const char *)result->bytes);
    }
}

void cluster_settle(struct feed *feed) {
    while (runtime_due_us(feed->runtime) <= feed->time_us)
        cluster_run(feed, 0);
}

/* ---- calls ---- */

static const struct schema_method *method_of(const struct schema *schema, const char *name) {
    uint32_t i = 0;
    while (strcmp(schema->methods[i].name, name) != 0)
        i++;
    return &schema->methods[i];
}

static const uint8_t *encode(const struct schema_method *method, const void *request,
                             size_t *ret_length_bytes) {
    static uint8_t buffer[1 << 17];
    char error[SCHEMA_ERROR_BYTES];
    *ret_length_bytes = schema_encode(method->request, request, buffer, sizeof buffer, error);
    assert_true(*ret_length_bytes <= sizeof buffer);
    return buffer + sizeof buffer - *ret_length_bytes;
}

static void decode(const struct schema_method *method, const uint8_t *bytes, size_t length_bytes,
                   void *ret_response) {
    char error[SCHEMA_ERROR_BYTES];
    memset(ret_response, 0, method->response->bytes);
    assert_true(schema_decode(method->response, bytes, length_bytes, ret_response, error));
}

static uint64_t submit(struct feed *feed, const struct schema_method *method, const void *request) {
    size_t length_bytes;
    const uint8_t *bytes = encode(method, request, &length_bytes);
    return feed_call(feed, method->service, method->name, bytes, length_bytes);
}

static void read_method(struct feed *feed, const struct schema_method *method, const void *request,
                        void *ret_response) {
    struct runtime_result result;
    size_t length_bytes;
    const uint8_t *bytes = encode(method, request, &length_bytes);
    assert_int_equal(runtime_read(feed->runtime,
                                  wire_name_id(method->service, strlen(method->service)),
                                  wire_name_id(method->name, strlen(method->name)), bytes,
                                  length_bytes, &result),
                     0);
    assert_int_equal(result.code, MRN_CODE_OK);
    decode(method, result.bytes, result.length_bytes, ret_response);
}

uint64_t cluster_submit(struct feed *feed, const char *method, struct family_plan plan) {
    plan.token = next_token++;
    return submit(feed, method_of(family, method), &plan);
}

uint64_t cluster_start(struct feed *feed, const char *method, struct family_plan plan) {
    uint64_t id = cluster_submit(feed, method, plan);
    cluster_run(feed, 0);
    const struct kept *result = feed_result(feed, id);
    if (result->code != WIRE_CODE_BEGUN)
        fail_msg("code %u: %.*s", result->code, (int)result->length_bytes, (char *)result->bytes);
    return id;
}

struct family_census cluster_census(struct feed *feed) {
    struct family_census census;
    read_method(feed, method_of(family, "Count"), &(struct family_plan){0}, &census);
    assert_int_equal(census.undone_early, 0);
    return census;
}

uint64_t cluster_living(const struct feed *feed) {
    return tasks_head(feed->runtime)->living;
}

struct family_outcome cluster_outcome(struct feed *feed, uint64_t id) {
    const struct maroon_task_state *state = cluster_look(feed, id);
    struct family_outcome outcome;
    if (state->stage != MAROON_STAGE_ENDED || state->code != MRN_CODE_OK)
        fail_msg("stage %d, code %u: %s", state->stage, state->code, state->message);
    decode(method_of(family, "Run"), state->response, state->response_bytes, &outcome);
    return outcome;
}

/* ---- maroon.v1.Tasks ---- */

void cluster_read(struct feed *feed, const char *method, const void *request, void *ret_response) {
    read_method(feed, method_of(tasks, method), request, ret_response);
}

uint32_t cluster_call(struct feed *feed, const char *name, const void *request,
                      void *ret_response) {
    const struct schema_method *method = method_of(tasks, name);
    feed->system = true;
    uint64_t id = submit(feed, method, request);
    cluster_run(feed, 0);
    const struct kept *result = feed_result(feed, id);
    if (result->code == MRN_CODE_OK)
        decode(method, result->bytes, result->length_bytes, ret_response);
    return result->code;
}

const struct maroon_task_facts *cluster_show(struct feed *feed, uint64_t id) {
    static struct maroon_task_facts facts;
    cluster_read(feed, "Show", &(struct maroon_task_key){.id = id}, &facts);
    return &facts;
}

const struct maroon_task_state *cluster_look(struct feed *feed, uint64_t id) {
    static struct maroon_task_state state;
    cluster_read(feed, "Look", &(struct maroon_task_key){.id = id}, &state);
    return &state;
}

uint32_t cluster_change(struct feed *feed, uint64_t id, enum maroon_change change) {
    struct maroon_change_response response;
    return cluster_call(feed, "Change", &(struct maroon_change_request){.change = change, .id = id},
                        &response);
}
