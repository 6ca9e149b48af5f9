#include "tests/sim/sim_calls.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/wire_orders.h"
#include "runtime/exec/read.h"
#include "runtime/runtime.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_blobs.h"
#include "tests/sim/sim_callers.h"
#include "tests/sim/sim_calls_app.h"
#include "tests/sim/sim_calls_outside.h"
#include "tests/sim/sim_expiry.h"
#include "tests/unit/runtime/vault_machine.h"

#define TASKS "maroon.v1.Tasks"
#define CALLS "calls.v1.Calls"
#define FILE_BYTES 4096
#define PIECE_BYTES 900
#define PAYLOAD_BYTES 512
#define ROWS 4
#define TIME_MAX_US 200000
#define SPAN_US 2000000      /* for which ends are remembered */
#define EPOCHS_OF_VERSION 50 /* so many on average */
#define EPOCHS_OF_LEVEL 60   /* before each step from level 7 on, on average */

struct saved { /* part of what a snapshot has */
    struct sim_outside outside;
    uint64_t inserted; /* epochs that are not in the log: the level, and the operator's orders */
    uint64_t term, time_us; /* of the last epoch */
};

struct sim_calls {
    struct runtime *runtime;
    struct saved saved;
    struct sim_calls_counts counts;
    const struct runtime_epoch *epoch; /* while it is executed */
};

static uint8_t *first_state;
static size_t first_bytes;

static _Noreturn void give_up(const char *what, int error) {
    fprintf(stderr, "sim_calls: %s: %d\n", what, error);
    abort();
}

/* ---- the application, as a file ---- */

struct file { /* of a version */
    uint8_t bytes[FILE_BYTES];
    uint32_t length_bytes;
    struct wire_hash code;
};
static struct file files[SIM_CALLS_VERSIONS];

/* A WebAssembly file that has a schema and nothing else: its machine code is here. */
static void make_file(uint32_t version) {
    struct file *file = &files[version];
    static const uint8_t head[] = {0, 'a', 's', 'm', 1, 0, 0, 0};
    static const char name[] = "maroon.schema";
    size_t schema_bytes;
    const void *schema = sim_calls_schema(version, &schema_bytes);
    uint32_t left = (uint32_t)(sizeof name + schema_bytes), at = sizeof head;
    if (sizeof head + 8 + left > sizeof file->bytes)
        give_up("the schema is too long", 0);
    memcpy(file->bytes, head, sizeof head);
    file->bytes[at++] = 0; /* a custom section */
    for (; left > 127; left >>= 7)
        file->bytes[at++] = (uint8_t)(left | 128);
    file->bytes[at++] = (uint8_t)left;
    file->bytes[at++] = sizeof name - 1;
    memcpy(file->bytes + at, name, sizeof name - 1);
    memcpy(file->bytes + at + sizeof name - 1, schema, schema_bytes);
    file->length_bytes = at + (uint32_t)(sizeof name - 1 + schema_bytes);
    file->code = wire_hash_blake2b(file->bytes, file->length_bytes);
}

static void *find(void *user, const struct wire_hash *wanted) {
    (void)user;
    for (uint32_t i = 0; i < SIM_CALLS_VERSIONS; i++)
        if (!memcmp(wanted, &files[i].code, sizeof *wanted))
            return &files[i];
    return NULL;
}

/* ---- epochs of the runtime ---- */

static void tell_outside(struct sim_calls *calls, const struct runtime_result *result) {
    struct wire_body_header header;
    const struct runtime_body *body = calls->epoch->bodies;
    while (body->id != result->id)
        body++;
    memcpy(&header, body->bytes, sizeof header);
    const uint8_t *payload = (const uint8_t *)body->bytes + sizeof header;
    size_t payload_bytes = body->length_bytes - sizeof header;
    if (header.method == wire_name_id("Claim", 5))
        sim_outside_claimed(&calls->saved.outside, payload, payload_bytes, result);
    if (header.method == wire_name_id("Answer", 6))
        calls->counts.held +=
            sim_outside_answered(&calls->saved.outside, calls->runtime, payload, payload_bytes);
}

static void executed(void *user, const struct runtime_result *result) {
    struct sim_calls *calls = user;
    calls->counts.ended += result->ended;
    calls->counts.undone += result->ended && result->code == MRN_CODE_ABORTED;
    if (!result->ended)
        calls->counts.refused += sim_callers_executed(calls->epoch, result);
    if (!result->ended && result->code == MRN_CODE_OK)
        tell_outside(calls, result);
}

static void run(struct sim_calls *calls, const struct runtime_epoch *epoch) {
    calls->epoch = epoch;
    calls->saved.term = epoch->term;
    calls->saved.time_us = epoch->logical_time_us;
    int error = runtime_execute_epoch(calls->runtime, epoch, executed, calls);
    while (error == MRN_ERR_AGAIN) { /* indexes of what is deployed */
        (void)runtime_prepare(calls->runtime, 1000);
        error = runtime_execute_epoch(calls->runtime, epoch, executed, calls);
    }
    if (error)
        give_up("the runtime stopped", error);
}

static void run_control(struct sim_calls *calls, uint8_t kind, uint64_t value, const void *order) {
    struct wire_control control = {kind, WIRE_RANGE_NONE, value};
    calls->saved.inserted++;
    struct runtime_epoch epoch = {.seq = runtime_exec_seq(calls->runtime) + 1,
                                  .term = calls->saved.term,
                                  .logical_time_us = calls->saved.time_us + 1,
                                  .controls = &control,
                                  .control_count = 1,
                                  .order = order,
                                  .order_bytes = order ? (uint32_t)value : 0};
    run(calls, &epoch);
}

static void upload(struct sim_calls *calls, const struct file *file) {
    struct wire_order_offer offer = {{WIRE_ORDER_OFFER, 1}, file->code, file->length_bytes};
    run_control(calls, WIRE_CONTROL_ORDER, sizeof offer, &offer);
    for (uint32_t at = 0; at < file->length_bytes; at += PIECE_BYTES) {
        uint8_t bytes[sizeof(struct wire_order_piece) + PIECE_BYTES];
        struct wire_order_piece piece = {{WIRE_ORDER_PIECE, 1}, file->code, at};
        uint32_t left = file->length_bytes - at, count = left < PIECE_BYTES ? left : PIECE_BYTES;
        memcpy(bytes, &piece, sizeof piece);
        memcpy(bytes + sizeof piece, file->bytes + at, count);
        run_control(calls, WIRE_CONTROL_ORDER, sizeof piece + count, bytes);
    }
}

/* Nothing speaks against it: both versions have the same rows. */
static void check_activated(struct sim_calls *calls, uint64_t nonce) {
    struct runtime_order_outcome outcome;
    if (!runtime_order_outcome(calls->runtime, nonce, &outcome) || outcome.code)
        give_up(outcome.text, (int)outcome.code);
}

static void deploy(struct sim_calls *calls) {
    struct wire_order_activate activate = {{WIRE_ORDER_ACTIVATE, 2}, files[0].code, {{0}}};
    for (uint64_t level = WIRE_LEVEL_FIRST + 1; level < level_of(FEATURE_SYSTEM_TABLES); level++)
        run_control(calls, WIRE_CONTROL_LEVEL, level, NULL);
    for (uint32_t i = 0; i < SIM_CALLS_VERSIONS; i++)
        upload(calls, &files[i]);
    run_control(calls, WIRE_CONTROL_ORDER, sizeof activate, &activate);
    check_activated(calls, activate.head.nonce);
}

/* ---- life ---- */

struct sim_calls *sim_calls_open(void) {
    struct sim_calls *calls = calloc(1, sizeof *calls);
    struct runtime_config config;
    runtime_config_defaults(&config);
    config.state_bytes = 4 << 20;
    config.ranges_max = SIM_RANGES_MAX;
    config.retired_max = 4 * SIM_RANGES_MAX;
    config.results_kept = SIM_RESULTS_KEPT;
    config.max_transaction_bytes = config.max_result_bytes = 65536;
    config.result_bytes = 1 << 20;
    config.idempotency_slots = 64;
    config.idempotency_bytes = 65536;
    config.idempotency_span_us = SPAN_US;
    config.undo_bytes = 1 << 20;
    config.configuration_id = 1;
    config.machine = (struct runtime_machine){
        .find = find, .call = sim_calls_call, .save = sim_calls_save, .resume = sim_calls_resume};
    config.machine = vault_machine(sim_blobs_machine(sim_expiry_machine(config.machine)));
    int error = calls ? runtime_open(&config, &calls->runtime) : MRN_ERR_NO_MEMORY;
    if (error)
        give_up("no runtime", error);
    if (first_state) {
        sim_calls_begin(calls);
        return calls;
    }
    for (uint32_t i = 0; i < SIM_CALLS_VERSIONS; i++)
        make_file(i);
    deploy(calls);
    first_state = sim_calls_write(calls, &first_bytes);
    return calls;
}

void sim_calls_close(struct sim_calls *calls) {
    if (calls)
        runtime_close(calls->runtime);
    free(calls);
}

void sim_calls_begin(struct sim_calls *calls) {
    sim_calls_read(calls, first_state, first_bytes);
}

/* ---- what a client's work means here ---- */

static void set_method(struct wire_body_header *header, const char *service, const char *method) {
    header->service = wire_name_id(service, strlen(service));
    header->method = wire_name_id(method, strlen(method));
    if (!strcmp(service, TASKS))
        header->flags = WIRE_BODY_SYSTEM;
}

static size_t put_number(uint8_t *at, uint8_t field, uint64_t value) {
    size_t count = 0;
    at[count++] = (uint8_t)(field << 3);
    for (; value > 127; value >>= 7)
        at[count++] = (uint8_t)(value | 128);
    at[count++] = (uint8_t)value;
    return count;
}

static size_t plan(uint32_t level, uint64_t operation, uint64_t chance,
                   struct wire_body_header *header, uint8_t *payload) {
    uint32_t kind = (uint32_t)(chance % (SIM_CALL_KINDS + 2));
    bool runs = kind < SIM_CALL_KINDS;
    if (runs && (chance >> 40) % 8 == 0 && level_has(level, FEATURE_CHILD_CALLS))
        kind = SIM_CALL_PARENT;
    size_t count = put_number(payload, 1, operation * 4); /* and the next ones, for what it asks */
    count += put_number(payload + count, 2, kind);
    count += put_number(payload + count, 3, chance / 16 % ROWS);
    count += put_number(payload + count, 4, 1 + chance / 64 % TIME_MAX_US);
    set_method(header, CALLS, runs ? "Run" : "Change");
    return count;
}

/* Returns the length of the body in `ret_bytes`. Others than those of sim_runtime.c are malformed here,
 * too. */
static uint32_t body_of(struct sim_calls *calls, const struct sim_body *body, uint8_t *ret_bytes) {
    struct wire_body_header header = {0}, first;
    struct sim_payload work;
    size_t count = 0;
    /* The scripted gateways use id 0, which gateway/core gives to no caller. */
    if (body->id == 0 || body->length_bytes < sizeof first + sizeof work)
        return 0;
    memcpy(&first, body->bytes, sizeof first);
    memcpy(&work, body->bytes + sizeof first, sizeof work);
    header.low_water = first.low_water;
    uint64_t chance = sim_random_mix(work.operation ^ 0xca11);
    uint8_t *payload = ret_bytes + sizeof header;
    if (chance % 8 == 0) {
        count = sim_outside_claim(chance / 8, payload);
        set_method(&header, TASKS, "Claim");
    } else if (chance % 8 < 3) {
        count = sim_outside_answer(&calls->saved.outside, calls->runtime, chance / 8, payload);
        set_method(&header, TASKS, "Answer");
    } else if (chance % 8 == 7 && level_has(runtime_level(calls->runtime), FEATURE_ABI_2)) {
        count = sim_expiry_request(chance / 8, &header, payload);
    } else if (chance % 16 == 6 && level_has(runtime_level(calls->runtime), FEATURE_ABI_2)) {
        count = sim_blobs_request(chance / 16, &header, payload);
    } else if (chance % 16 == 5 && level_has(runtime_level(calls->runtime), FEATURE_CALLERS)) {
        count = sim_callers_request(chance / 16, &header, payload);
    } else {
        count = plan(runtime_level(calls->runtime), work.operation, chance / 8, &header, payload);
    }
    memcpy(ret_bytes, &header, sizeof header);
    return (uint32_t)(sizeof header + count);
}

/* Now and then an epoch makes the other version the active one. */
struct activation {
    struct wire_control controls[WIRE_EPOCH_CONTROLS_MAX + 1];
    struct wire_order_activate order;
};

static bool activate_other(const struct sim_calls *calls, struct runtime_epoch *epoch,
                           struct activation *activation) {
    struct runtime_version code;
    uint32_t place = 0;
    if (sim_random_mix(epoch->seq) % EPOCHS_OF_VERSION)
        return false;
    while (runtime_version_at(calls->runtime, place, &code) &&
           code.status != RUNTIME_VERSION_ACTIVE)
        place++;
    bool second = !memcmp(&code.hash, &files[1].code, sizeof code.hash);
    activation->order = (struct wire_order_activate){
        {WIRE_ORDER_ACTIVATE, epoch->seq}, files[!second].code, code.hash};
    memcpy(activation->controls, epoch->controls, epoch->control_count * sizeof *epoch->controls);
    activation->controls[epoch->control_count++] =
        (struct wire_control){WIRE_CONTROL_ORDER, WIRE_RANGE_NONE, sizeof activation->order};
    epoch->controls = activation->controls;
    epoch->order = &activation->order;
    epoch->order_bytes = sizeof activation->order;
    return true;
}

static uint32_t give_order(void *user, const uint8_t *request, size_t request_bytes) {
    struct sim_calls *calls = user;
    struct runtime_order_outcome outcome;
    uint64_t nonce = runtime_exec_seq(calls->runtime) + 1;
    struct wire_order_call call = {
        {WIRE_ORDER_CALL, nonce}, wire_name_id(TASKS, strlen(TASKS)), wire_name_id("Change", 6)};
    uint8_t order[sizeof call + SIM_OUTSIDE_ORDER_BYTES];
    memcpy(order, &call, sizeof call);
    memcpy(order + sizeof call, request, request_bytes);
    run_control(calls, WIRE_CONTROL_ORDER, sizeof call + request_bytes, order);
    if (!runtime_order_outcome(calls->runtime, nonce, &outcome))
        give_up("an order has no outcome", 0);
    return outcome.code;
}

static void run_order(void *user, const void *order, uint32_t order_bytes) {
    run_control(user, WIRE_CONTROL_ORDER, order_bytes, order);
}

/* Before an epoch of the log, an operator may raise the level or deal with a held call. */
static void operate(struct sim_calls *calls, uint64_t chance) {
    struct sim_outside *outside = &calls->saved.outside;
    if (level_has(runtime_level(calls->runtime), FEATURE_SYSTEM_TABLES)) {
        calls->counts.resolved +=
            sim_outside_operate(outside, calls->runtime, chance, give_order, calls);
        sim_blobs_operate(calls->runtime, chance, run_order, calls);
        if (runtime_level(calls->runtime) < wire_level_newest && chance % EPOCHS_OF_LEVEL == 0)
            run_control(calls, WIRE_CONTROL_LEVEL, runtime_level(calls->runtime) + 1, NULL);
    } else if (chance % EPOCHS_OF_LEVEL == 0) {
        run_control(calls, WIRE_CONTROL_LEVEL, level_of(FEATURE_SYSTEM_TABLES), NULL);
        sim_outside_upgraded(outside);
        sim_expiry_deploy(calls->runtime, run_order, calls);
        vault_deploy(run_order, calls);
    }
    sim_outside_check(outside, calls->runtime);
}

struct wire_hash sim_calls_execute(struct sim_calls *calls, const uint8_t *bytes,
                                   const struct sim_body *bodies, uint32_t count) {
    struct runtime_epoch epoch = runtime_epoch_of(bytes, (struct wire_hash){{0}});
    struct runtime_body *own = calloc(count + 1, sizeof *own);
    uint8_t *room = malloc((size_t)(count + 1) * PAYLOAD_BYTES);
    if (!own || !room)
        abort();
    sim_calls_seq = epoch.seq;
    sim_calls_answers = 0;
    operate(calls, sim_random_mix(epoch.logical_time_us));
    for (uint32_t i = 0; i < count; i++) {
        uint8_t *at = room + (size_t)i * PAYLOAD_BYTES;
        own[i] = (struct runtime_body){bodies[i].id, at, body_of(calls, &bodies[i], at)};
    }
    if (wire_epoch_of_cluster(bytes)) /* levels, settings and orders are of the other runtime */
        epoch.control_count = 0;
    epoch.order = NULL;
    epoch.order_bytes = 0;
    epoch.seq += calls->saved.inserted;
    if (epoch.logical_time_us <= calls->saved.time_us) /* an inserted epoch took this time */
        epoch.logical_time_us = calls->saved.time_us + 1;
    epoch.bodies = own;
    epoch.body_count = count;
    struct activation activation;
    bool activates = activate_other(calls, &epoch, &activation);
    run(calls, &epoch);
    if (activates)
        check_activated(calls, epoch.seq);
    sim_outside_check(&calls->saved.outside, calls->runtime);
    sim_expiry_check(calls->runtime);
    sim_blobs_check(calls->runtime);
    sim_callers_check(calls->runtime, &epoch);
    calls->counts.activations += activates;
    calls->counts.answers += sim_calls_answers;
    free(own);
    free(room);
    return runtime_result_hash(calls->runtime);
}

struct sim_calls_counts sim_calls_counts(const struct sim_calls *calls) {
    struct sim_calls_counts counts = calls->counts;
    struct runtime_facts facts;
    runtime_facts(calls->runtime, &facts);
    counts.expired = facts.rows_expired;
    counts.chunks_freed = sim_blobs_freed(calls->runtime);
    return counts;
}

uint64_t sim_calls_due_us(const struct sim_calls *calls) {
    return runtime_due_us(calls->runtime);
}

uint64_t sim_calls_living(struct sim_calls *calls) {
    struct runtime_calls_facts facts;
    struct runtime_result result;
    runtime_calls_facts(calls->runtime, &facts);
    if (facts.living)
        return facts.living;
    int error = runtime_read(calls->runtime, wire_name_id(CALLS, strlen(CALLS)),
                             wire_name_id("Undone", 6), NULL, 0, &result);
    const char *broken = runtime_check(calls->runtime);
    if (error || result.code != MRN_CODE_OK || result.length_bytes)
        snprintf(sim_calls_wrong, sizeof sim_calls_wrong, "a call failed and was not undone");
    if (broken)
        snprintf(sim_calls_wrong, sizeof sim_calls_wrong, "%s", broken);
    return 0;
}

/* ---- as bytes ---- */

struct buffer {
    uint8_t *bytes;
    size_t count, room;
};

static int add(void *user, const void *bytes, size_t count) {
    struct buffer *buffer = user;
    while (buffer->count + count > buffer->room) {
        buffer->room = 2 * buffer->room + 65536;
        buffer->bytes = realloc(buffer->bytes, buffer->room);
        if (!buffer->bytes)
            abort();
    }
    memcpy(buffer->bytes + buffer->count, bytes, count);
    buffer->count += count;
    return 0;
}

static int64_t take(void *user, uint64_t at, void *bytes, size_t room) {
    const struct buffer *buffer = user;
    size_t left = at < buffer->count ? buffer->count - at : 0;
    size_t count = left < room ? left : room;
    if (count)
        memcpy(bytes, buffer->bytes + at, count);
    return (int64_t)count;
}

uint8_t *sim_calls_write(struct sim_calls *calls, size_t *ret_bytes) {
    struct buffer buffer = {0};
    struct runtime_snapshot_info info;
    (void)add(&buffer, &calls->saved, sizeof calls->saved);
    int error = runtime_snapshot_write(calls->runtime, add, &buffer, &info);
    if (error)
        give_up("no snapshot", error);
    *ret_bytes = buffer.count;
    return buffer.bytes;
}

void sim_calls_read(struct sim_calls *calls, const uint8_t *bytes, size_t count) {
    struct buffer buffer = {.bytes = (uint8_t *)(uintptr_t)bytes + sizeof calls->saved,
                            .count = count - sizeof calls->saved};
    struct runtime_source source = {take, &buffer, buffer.count};
    struct runtime_snapshot_info info;
    memcpy(&calls->saved, bytes, sizeof calls->saved);
    int error = runtime_restore(calls->runtime, &source, NULL, &info);
    if (error)
        give_up("no restore", error);
}
