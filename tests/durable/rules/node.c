#include "node.h"

#include <limits.h>
#include <stdio.h>

#include "clock.h"
#include "history.h"
#include "proto/minmax.h"
#include "proto/tasks.pb-c.h"
#include "runtime/exec/read.h"
#include "runtime/leases.h"
#include "runtime/observer.h"
#include "runtime/tasks/repair/history.h"
#include "runtime/wasm_machine.h"
#include "tests/unit/runtime/orders.h"
#include "wasm/limits.h"

#define MESSAGE_BYTES 1100
#define MODULE_BYTES (8 << 20)
#define STATE_BYTES (64 << 20)
#define RANGES_MAX 64
#define UPLOAD_BYTES 900
#define PENDING_MAX 512
#define SCHEDULE_ROWS 2

#define TWIN 2

enum node_twins node_twins;
uint64_t node_moved_count;

static struct version versions[3];
static struct wasm_machine *machines[3];
static uint32_t active; /* an index of those two */
static struct feed *feed;
static struct loop_timer epoch_timer;
static uint32_t down_until_ms;

/* Who waits for leases in a range, with its next id, or for the result of a transaction. */
static struct listener {
    uint64_t id;
    node_callback callback;
    void *context;
} ranges[RANGES_MAX], pending[PENDING_MAX];
static uint32_t range_count = 2, pending_count; /* orders_feed_of opens range 1 */

/* ---- observing ---- */

static void on_log(void *user, const struct app_log_line *line) {
    (void)user;
    history_add_line(line);
}

/* Only learns the routine of each id, because a child may end without having run. */
static void on_event(void *user, const struct runtime_event *event) {
    (void)user;
    if (event->kind != RUNTIME_EVENT_CREATED)
        return;
    Job *job = job__unpack(NULL, event->message_bytes, event->message);
    history_name(job ? job->routine : history_unnamed_child(), event->call);
    job__free_unpacked(job, NULL);
}

static void ignore(void *user) {
    (void)user;
}

static void ignore_row(void *user, uint32_t table, const void *key, uint32_t key_bytes) {
    (void)user, (void)table, (void)key, (void)key_bytes;
}

static void ignore_request(void *user, const struct runtime_request *request) {
    (void)user, (void)request;
}

static const struct runtime_observer OBSERVER = {.row = ignore_row,
                                                 .event = on_event,
                                                 .log = on_log,
                                                 .undone = ignore,
                                                 .kept = ignore,
                                                 .controlled = ignore,
                                                 .request = ignore_request};

/* ---- the first state ---- */

static void open_version(const char *directory, enum dialect dialect, uint32_t index) {
    static const char *const NAMES[DIALECT_COUNT] = {"c", "c9", "ts"};
    char path[PATH_MAX], error[WASM_ERROR_BYTES] = "";
    struct version *version = &versions[index];
    snprintf(path, sizeof path, "%s/%s_%u.wasm", directory, NAMES[dialect], index + 1);
    FILE *file = fopen(path, "rbe");
    assert_non_null(file);
    version->file = allocate(MODULE_BYTES);
    /* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): asserted above */
    version->file_bytes = (uint32_t)fread(version->file, 1, MODULE_BYTES, file);
    version->code = wire_hash_blake2b(version->file, version->file_bytes);
    assert_int_equal(fclose(file), 0);

    snprintf(path, sizeof path, "%s/cache", directory);
    machines[index] = wasm_open(version->file, version->file_bytes, path, error);
    if (!machines[index])
        fail_msg("%s", error);
}

static void *find_machine(void *user, const struct wire_hash *code) {
    (void)user;
    if (memcmp(code, &versions[TWIN].code, sizeof *code) == 0)
        return machines[TWIN];
    return machines[memcmp(code, &versions[1].code, sizeof *code) == 0];
}

void node_create(const char *directory, enum dialect dialect) {
    struct runtime_config config = small_config();
    config.application_count = 0;
    config.state_bytes = STATE_BYTES;
    config.ranges_max = RANGES_MAX;
    config.idempotency_slots = 1024;
    config.idempotency_span_us = 1000000; /* results are forgotten while related calls run */
    config.machine = runtime_wasm_machine(find_machine, NULL, NULL);
    feed = orders_feed_of(&config);
    orders_raise_level(feed, dialect == DIALECT_C_LEVEL_9 ? 9 : wire_level_newest);
    active = node_twins ? 1 : 0;
    for (uint32_t i = active; i < active + 2; i++) {
        open_version(directory, dialect, i);
        orders_upload(feed, &versions[i]);
    }
    if (node_twins)
        assert_int_equal(orders_activate(feed, &versions[TWIN], NULL).code, MRN_CODE_OK);
    assert_int_equal(
        orders_activate(feed, &versions[active], node_twins ? &versions[TWIN] : NULL).code,
        MRN_CODE_OK);
    (void)runtime_state_hash(feed->runtime); /* so that no seed has to hash the modules */
    runtime_observe(feed->runtime, &OBSERVER);
}

void node_destroy(void) {
    feed_free(feed);
    for (uint32_t i = active; i < active + 2; i++) {
        wasm_close(machines[i]);
        free(versions[i].file);
    }
}

/* ---- moves ---- */

static uint32_t id_of(const char *name) {
    return wire_name_id(name, strlen(name));
}

static void order_now(const void *order, size_t order_bytes) {
    struct runtime_order_outcome outcome;
    assert_int_equal(runtime_order_now(feed->runtime, order, (uint32_t)order_bytes, &outcome), 0);
    if (outcome.code != MRN_CODE_OK)
        fail_msg("%s", outcome.text);
}

/* Moving a blocked call would also run its failed step again. */
static void move_calls(void) {
    Maroon__V1__ListRequest list = MAROON__V1__LIST_REQUEST__INIT;
    list.dry_run = true;
    do {
        Maroon__V1__ListResponse *page =
            node_query(TASKS, "List", &list, &maroon__v1__list_response__descriptor);
        for (size_t i = 0; i < page->n_tasks; i++) {
            const Maroon__V1__TaskLine *line = page->tasks[i];
            if (*line->waits_for)
                fail_msg("routine %d cannot move: %s", history_routine(line->id), line->waits_for);
            if (line->repair != MAROON__V1__REPAIR__REPAIR_MOVES || line->blocked)
                continue;

            Maroon__V1__ChangeRequest request = MAROON__V1__CHANGE_REQUEST__INIT;
            struct {
                struct wire_order_call head;
                uint8_t request[32];
            } order = {{{WIRE_ORDER_CALL, ++orders_nonce}, id_of(TASKS), id_of("Change")}, {0}};
            request.change = MAROON__V1__CHANGE__CHANGE_REPAIR;
            request.id = line->id;
            order_now(&order,
                      sizeof order.head + protobuf_c_message_pack(&request.base, order.request));

            const struct maroon_task task = tasks_get(feed->runtime, line->id);
            assert_int_equal(runtime_version_record(feed->runtime, task.code - 1)->status,
                             RUNTIME_VERSION_ACTIVE);
            node_moved_count++;
        }
        list.after = page->after;
        maroon__v1__list_response__free_unpacked(page, NULL);
    } while (list.after != 0);
}

static void swap_twins(void) {
    const uint32_t next = active == TWIN ? 1 : TWIN;
    const struct wire_order_activate order = orders_activation(&versions[next], &versions[active]);
    order_now(&order, sizeof order);
    active = next;
}

/* Returns a hash of the memories of all calls that have a history. */
static uint64_t sum_memories(void) {
    static uint8_t memory[WASM_V2_SAVED_MAX_BYTES];
    const struct generations *rows = &tasks_table(feed->runtime, TASKS_TABLE_TASK)->rows;
    uint64_t sum = 0;
    for (uint64_t i = 0; i < runtime_generations_count(rows); i++) {
        struct maroon_task task;
        runtime_generations_at(rows, i, &task);
        if (history_bytes(&task) == 0)
            continue;
        pieces_read(feed->runtime, task.id, PIECE_TASK, task.request_bytes, memory,
                    task.saved_bytes);
        sum += wire_hash_packet(task.id, memory, task.saved_bytes);
    }
    return sum;
}

/* A call that moves there and back has the memory that it had, to the bit. Its next step runs in the other twin. */
static void move_between_twins(void) {
    if (node_twins == TWINS_AND_MOVES)
        move_calls(); /* a child starts in the version that its parent had */
    const uint64_t before = sum_memories();
    for (uint32_t i = 0; i < 3; i++) {
        swap_twins();
        if (node_twins == TWINS_AND_MOVES)
            move_calls();
        if (i == 1 && sum_memories() != before)
            fail_msg("a playback has not reproduced the memory of a call");
    }
}

/* ---- epochs ---- */

static struct mrn_gateway_answer answer_of(uint32_t code, const uint8_t *bytes,
                                           size_t length_bytes) {
    return (struct mrn_gateway_answer){.epoch_seq = feed->seq,
                                       .logical_time_us = feed->time_us,
                                       .code = code,
                                       .bytes = bytes,
                                       .length_bytes = length_bytes};
}

static void deliver_results(void) {
    const struct listener *next = pending;
    for (const struct kept *r = feed->results; r < feed->results + feed->result_count; r++) {
        history_add_result(r->id, r->code);
        if (r->ended)
            continue;
        const struct mrn_gateway_answer answer = answer_of(r->code, r->bytes, r->length_bytes);
        assert_int_equal(next->id, r->id);
        next->callback(next->context, &answer);
        next++;
    }
    pending_count = 0;

    for (uint32_t i = 0; i < runtime_lease_count(feed->runtime); i++) {
        uint8_t buffer[WIRE_LEASE_MAX_BYTES];
        const struct runtime_result lease = runtime_lease(feed->runtime, i, buffer);
        const struct mrn_gateway_answer answer = answer_of(0, lease.bytes, lease.length_bytes);
        ranges[lease.owner].callback(ranges[lease.owner].context, &answer);
    }
}

static void on_due(void *context);

static void schedule_epoch(void) {
    const uint64_t due_us = pending_count ? 0 : runtime_due_us(feed->runtime);
    const uint64_t due_ms =
        max_of(max_of(now_ms, down_until_ms), min_of(due_us / 1000, UINT32_MAX));
    loop_timer_set(NULL, &epoch_timer, due_ms - now_ms, on_due, NULL);
}

static void run_epoch(const void *order, size_t order_bytes) {
    const uint64_t step_count = feed->step_count;
    feed->time_us = ++now_ms * UINT64_C(1000) - 1;
    assert_int_equal(order ? orders_try(feed, order, (uint32_t)order_bytes) : feed_try(feed), 0);
    const bool has_run = feed->step_count != step_count || feed->result_count > 0;
    deliver_results();
    if (node_twins && has_run && !order && !node_is_down() && tasks_head(feed->runtime)->living > 0)
        move_between_twins();
    if (scenario.checks_state || clock_traces)
        node_check_state();
    schedule_epoch();
}

static void on_due(void *context) {
    (void)context;
    run_epoch(NULL, 0);
}

/* ---- clients ---- */

static size_t pack(const void *message, uint8_t ret_bytes[MESSAGE_BYTES]) {
    assert_true(protobuf_c_message_get_packed_size(message) <= MESSAGE_BYTES);
    return protobuf_c_message_pack(message, ret_bytes);
}

uint32_t node_connect(node_callback leased, void *context) {
    assert_true(range_count < RANGES_MAX);
    ranges[range_count] = (struct listener){wire_tx_id(range_count, 0), leased, context};
    feed_open(feed, range_count, range_count);
    return range_count++;
}

uint64_t node_submit(uint32_t range, const char *service, const char *method, const void *request,
                     node_callback done, void *context) {
    uint8_t bytes[MESSAGE_BYTES];
    feed->next_id = ranges[range].id;
    feed->low_water = wire_tx_offset(feed->next_id);
    feed->system = !strcmp(service, TASKS);
    const uint64_t id = feed_call(feed, service, method, bytes, pack(request, bytes));
    ranges[range].id = feed->next_id;
    assert_true(pending_count < PENDING_MAX);
    pending[pending_count++] = (struct listener){id, done, context};
    schedule_epoch();
    return id;
}

struct mrn_gateway_answer node_read(const char *service, const char *method, const void *request) {
    uint8_t bytes[MESSAGE_BYTES];
    struct runtime_result result;
    if (node_is_down())
        return (struct mrn_gateway_answer){.error = MRN_ERR_TIMEOUT};
    assert_int_equal(runtime_read(feed->runtime, id_of(service), id_of(method), bytes,
                                  pack(request, bytes), &result),
                     0);
    return answer_of(result.code, result.bytes, result.length_bytes);
}

void *node_query(const char *service, const char *method, const void *request,
                 const ProtobufCMessageDescriptor *type) {
    const struct mrn_gateway_answer answer = node_read(service, method, request);
    if (answer.error || answer.code)
        return NULL;
    return protobuf_c_message_unpack(type, NULL, answer.length_bytes, answer.bytes);
}

/* ---- admin commands ---- */

/* `message` follows the head, unless it is NULL. */
static struct runtime_order_outcome command(const void *head, size_t head_bytes,
                                            const void *message) {
    uint8_t bytes[2 * MESSAGE_BYTES];
    struct runtime_order_outcome outcome;
    memcpy(bytes, head, head_bytes);
    run_epoch(bytes, head_bytes + (message ? pack(message, bytes + head_bytes) : 0));
    assert_true(runtime_order_outcome(feed->runtime, orders_nonce, &outcome));
    if (outcome.code)
        trace("the command is refused: %s", outcome.text);
    return outcome;
}

bool node_change(const void *request) {
    const struct wire_order_call order = {
        {WIRE_ORDER_CALL, ++orders_nonce}, id_of(TASKS), id_of("Change")};
    const struct runtime_order_outcome outcome = command(&order, sizeof order, request);
    return outcome.code == MRN_CODE_OK && !strstr(outcome.text, "\"count\":\"0\"");
}

static void upload(const struct version *version) {
    const struct wire_order_offer offer = {
        {WIRE_ORDER_OFFER, ++orders_nonce}, version->code, version->file_bytes};
    uint32_t code = command(&offer, sizeof offer, NULL).code;
    if (!code) /* no gateway runs meanwhile */
        history_disturb(NODE_DOWN, version->file_bytes / UPLOAD_BYTES);
    for (uint32_t at = 0; !code && at < version->file_bytes; at += UPLOAD_BYTES) {
        const struct wire_order_piece piece = {
            {WIRE_ORDER_PIECE, ++orders_nonce}, version->code, at};
        const size_t length_bytes = min_of(UPLOAD_BYTES, version->file_bytes - at);
        uint8_t bytes[sizeof piece + UPLOAD_BYTES];
        memcpy(mempcpy(bytes, &piece, sizeof piece), version->file + at, length_bytes);
        code = command(bytes, sizeof piece + length_bytes, NULL).code;
    }
}

/* A full state drops unused versions. The deployment then fails, and the next one can succeed. */
void node_deploy(uint32_t version) {
    if (version == active + 1 || node_twins)
        return;
    const struct wire_order_activate order =
        orders_activation(&versions[!active], &versions[active]);
    if (command(&order, sizeof order, NULL).code == MRN_CODE_OK)
        active = !active;
    else
        upload(&versions[!active]);
}

void node_configure(bool flag) {
    const struct __attribute__((packed)) {
        struct wire_order_configure order;
        uint32_t field;
    } head = {{{WIRE_ORDER_CONFIGURE, ++orders_nonce}, versions[active].code, 1}, 1};
    Config config = CONFIG__INIT;
    config.flag = flag;
    assert_int_equal(command(&head, sizeof head, &config).code, MRN_CODE_OK);
}

static void control(uint8_t kind, uint64_t value) {
    feed->controls[feed->control_count++] = (struct wire_control){kind, WIRE_RANGE_NONE, value};
    run_epoch(NULL, 0);
}

uint32_t node_level(void) {
    return runtime_level(feed->runtime);
}

void node_upgrade(void) {
    for (uint32_t level = runtime_level(feed->runtime); level < wire_level_newest; level++)
        control(WIRE_CONTROL_LEVEL, level + 1);
}

void node_limit_state(bool tight) {
    struct wire_setting_fact fact;
    runtime_setting_fact(feed->runtime, WIRE_SETTING_state_bytes, &fact);
    control(WIRE_CONTROL_SETTING, wire_setting_pack(WIRE_SETTING_state_bytes,
                                                    tight ? fact.least + (1 << 20) : STATE_BYTES));
}

/* ---- the state ---- */

void node_crash(uint32_t down_ms) {
    orders_copy(feed, feed);
    runtime_observe(feed->runtime, &OBSERVER);
    down_until_ms = now_ms + down_ms;
    schedule_epoch();
}

static struct feed *dump;
static uint32_t dump_active;

static struct feed *copy_of(struct feed *from) {
    struct feed *copy = feed_new(&from->runtime->config);
    orders_copy(from, copy);
    return copy;
}

void node_dump(void) {
    run_epoch(NULL, 0);
    dump = copy_of(feed);
    dump_active = active;
}

void node_restore(void) {
    const struct wire_hash genesis = wire_hash_blake2b(&now_ms, sizeof now_ms);
    run_epoch(NULL, 0);
    feed = copy_of(dump);
    active = dump_active;
    assert_int_equal(runtime_found(feed->runtime, now_ms, &genesis), 0);
    runtime_observe(feed->runtime, &OBSERVER);
}

bool node_is_down(void) {
    return now_ms < down_until_ms;
}

static uint64_t count_rows(uint32_t table) {
    return runtime_generations_count(&tasks_table(feed->runtime, table)->rows);
}

/* Settlements last a day, and have no durable call. */
static bool has_external_calls(void) {
    const struct generations *rows = &tasks_table(feed->runtime, TASKS_TABLE_OUTSIDE)->rows;
    for (uint64_t i = 0; i < runtime_generations_count(rows); i++) {
        struct maroon_outside external;
        runtime_generations_at(rows, i, &external);
        if (external_state_of(&external) != EXTERNAL_DISCARDED)
            return true;
    }
    return false;
}

bool node_is_idle(void) {
    struct runtime_calls_facts facts;
    runtime_calls_facts(feed->runtime, &facts);
    return !pending_count && !facts.living && !has_external_calls();
}

bool node_forgets_all(void) {
    const uint32_t end_ms = now_ms + 25 * 3600 * 1000;
    for (uint32_t i = 0; i < 3 || (count_rows(TASKS_TABLE_OUTSIDE) > 0 && now_ms < end_ms); i++) {
        now_ms += i < 3 ? 10000 : 29000; /* a longer gap would count as an outage */
        run_epoch(NULL, 0);
    }
    if (scenario.checks_state) {
        const struct wire_order_prune order = {{WIRE_ORDER_REMOVE, ++orders_nonce}, "rules"};
        (void)command(&order, sizeof order, NULL);
    }

    uint64_t count = 0;
    for (uint32_t table = TASKS_TABLE_TASK; table <= TASKS_TABLE_QUEUE_CALL; table++)
        if (table <= TASKS_TABLE_CHILD || table >= TASKS_TABLE_QUEUE_KEY)
            count += count_rows(table);
    return count == (scenario.checks_state ? 0 : SCHEDULE_ROWS);
}

void node_check_state(void) {
    const char *broken = runtime_check(feed->runtime);
    if (broken)
        fail_msg("%s", broken);
}
