#include <stdlib.h>

#include "applications/applications.h"
#include "proto/wire_orders.h"
#include "runtime/exec/read.h"
#include "tests/sim/watches/world.h"
#include <maroon/error.h>

#define RANGE 1
#define PIECE_BYTES 900
#define RESULT_PIECE_BYTES 1168

uint64_t board_sleeper;

/* ---- the application, as two modules that have only a schema ---- */

static struct version {
    const struct mrn_module *module;
    void (*wake)(void);
    uint8_t bytes[8192];
    uint32_t length_bytes;
    struct wire_hash code;
} versions[2] = {{.module = &board_module_1, .wake = board_wake_1},
                 {.module = &board_module_2, .wake = board_wake_2}};

static uint8_t *put_varint(uint8_t *at, uint64_t value) {
    for (; value > 127; value >>= 7)
        *at++ = (uint8_t)(value | 128);
    *at++ = (uint8_t)value;
    return at;
}

static void make_module(struct version *version) {
    static const char HEAD[] = "\0asm\1\0\0\0\7\13\1\7call_v2\0\0\0", NAME[] = "\15maroon.schema";
    const size_t schema_bytes = version->module->schema_bytes;
    assert(schema_bytes + 64 <= sizeof version->bytes);
    uint8_t *at = mempcpy(version->bytes, HEAD, sizeof HEAD - 1);
    at = mempcpy(put_varint(at, sizeof NAME - 1 + schema_bytes), NAME, sizeof NAME - 1);
    at = mempcpy(at, version->module->schema, schema_bytes);
    version->length_bytes = (uint32_t)(at - version->bytes);
    version->code = wire_hash_blake2b(version->bytes, version->length_bytes);
}

static void *find(void *user, const struct wire_hash *code) {
    (void)user;
    return &versions[memcmp(code, &versions[0].code, sizeof *code) != 0];
}

static uint32_t call(void *machine, uint32_t method, const void *request, void *response) {
    return ((const struct version *)machine)->module->entries[method].call(request, response);
}

static uint32_t save(void *machine, void *buffer, uint32_t room_bytes) {
    (void)machine;
    if (sizeof board_sleeper <= room_bytes)
        memcpy(buffer, &board_sleeper, sizeof board_sleeper);
    return sizeof board_sleeper;
}

static uint32_t resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response) {
    (void)method, (void)saved_bytes, (void)woken, (void)response;
    memcpy(&board_sleeper, saved, sizeof board_sleeper);
    ((const struct version *)machine)->wake();
    return MRN_CODE_OK;
}

struct request make_request(const char *service, const char *method, uint64_t first,
                            uint64_t second) {
    struct request request = {.service = wire_name_id(service, strlen(service)),
                              .method = wire_name_id(method, strlen(method)),
                              .bytes = {1 << 3}};
    uint8_t *at = put_varint(request.bytes + 1, first);
    *at++ = 2 << 3;
    request.length_bytes = (uint32_t)(put_varint(at, second) - request.bytes);
    return request;
}

/* ---- runtimes ---- */

struct runtime *open_runtime(void) {
    static const struct mrn_application *const APPLICATIONS[] = {&bank_application};
    struct runtime_config config;
    struct runtime *runtime;
    runtime_config_defaults(&config);
    config.applications = APPLICATIONS;
    config.application_count = 1;
    config.state_bytes = 16 << 20;
    config.ranges_max = config.retired_max = 16;
    config.max_transaction_bytes = config.max_result_bytes = 65536;
    config.result_bytes = config.undo_bytes = 1 << 20;
    config.idempotency_slots = 64;
    config.idempotency_bytes = 65536;
    config.configuration_id = 1;
    config.machine =
        (struct runtime_machine){.find = find, .call = call, .save = save, .resume = resume};
    int error = runtime_open(&config, &runtime);
    if (error)
        fail("runtime", "it does not open: %s", mrn_error_text(error));
    return runtime;
}

struct snapshot {
    uint8_t *bytes;
    size_t length_bytes;
};

static int append(void *user, const void *bytes, size_t length_bytes) {
    struct snapshot *snapshot = user;
    uint8_t *grown = realloc(snapshot->bytes, snapshot->length_bytes + length_bytes);
    if (!grown)
        return MRN_ERR_NO_MEMORY;
    memcpy(grown + snapshot->length_bytes, bytes, length_bytes);
    *snapshot = (struct snapshot){grown, snapshot->length_bytes + length_bytes};
    return 0;
}

static int64_t read_at(void *user, uint64_t at_bytes, void *bytes, size_t room_bytes) {
    const struct snapshot *snapshot = user;
    size_t left = at_bytes < snapshot->length_bytes ? snapshot->length_bytes - at_bytes : 0;
    size_t count = left < room_bytes ? left : room_bytes;
    if (count)
        memcpy(bytes, snapshot->bytes + at_bytes, count);
    return (int64_t)count;
}

static struct snapshot take_snapshot(void) {
    struct snapshot snapshot = {0};
    struct runtime_snapshot_info info;
    if (runtime_snapshot_write(world.reference, append, &snapshot, &info))
        fail("runtime", "it writes no snapshot");
    return snapshot;
}

static void restore(struct runtime *runtime, struct snapshot *snapshot) {
    const struct runtime_source source = {read_at, snapshot, snapshot->length_bytes};
    struct runtime_snapshot_info info;
    if (runtime_restore(runtime, &source, NULL, &info))
        fail("runtime", "it refuses a snapshot");
}

void cluster_restore(struct node *node) {
    struct snapshot snapshot = take_snapshot();
    restore(node->runtime, &snapshot);
    free(snapshot.bytes);
}

/* ---- the log ---- */

struct entry {
    struct runtime_epoch epoch;
    struct wire_control control;
    uint8_t order[WIRE_ORDER_MAX_BYTES];
    struct runtime_body *bodies;
    struct body {
        struct wire_body_header header;
        uint8_t payload[sizeof((struct request *)NULL)->bytes];
    } *contents;
};

static struct {
    struct entry **entries; /* of the epochs after first_seq */
    size_t count, capacity;
    uint64_t first_seq, time_us;
    uint32_t offset, active;
    struct snapshot genesis;
} history;

static void execute(struct runtime *runtime, const struct runtime_epoch *epoch) {
    int error;
    while ((error = runtime_execute_epoch(runtime, epoch, NULL, NULL)) == MRN_ERR_AGAIN)
        (void)runtime_prepare(runtime, 1000);
    if (error)
        fail("runtime", "it stopped: %s", mrn_error_text(error));
}

static void *zeros(size_t count, size_t bytes) {
    void *memory = calloc(count + 1, bytes);
    if (!memory)
        fail("memory", "out of memory");
    return memory;
}

static void commit(struct entry *entry) {
    if (history.count == history.capacity) {
        struct entry **entries = zeros(history.capacity += 4096, sizeof(struct entry *));
        for (size_t i = 0; i < history.count; i++)
            entries[i] = history.entries[i];
        free((void *)history.entries);
        history.entries = entries;
    }
    history.entries[history.count++] = entry;
    history.time_us = world.now_us > history.time_us ? world.now_us : history.time_us + 1;
    entry->epoch.seq = history.first_seq + history.count;
    entry->epoch.term = 1;
    entry->epoch.logical_time_us = history.time_us;
    entry->epoch.hash = wire_hash_blake2b(&entry->epoch.seq, sizeof entry->epoch.seq);
    execute(world.reference, &entry->epoch);
    if (world.audits)
        audit_epoch();
}

static void commit_control(uint8_t kind, uint64_t range, uint64_t value, const void *order) {
    struct entry *entry = zeros(0, sizeof *entry);
    entry->control = (struct wire_control){kind, range, value};
    entry->epoch = (struct runtime_epoch){.controls = &entry->control, .control_count = 1};
    if (order) {
        entry->epoch.order = memcpy(entry->order, order, value);
        entry->epoch.order_bytes = (uint32_t)value;
    }
    commit(entry);
}

void cluster_write(const struct request *requests, uint32_t count) {
    struct entry *entry = zeros(0, sizeof *entry);
    entry->bodies = zeros(count, sizeof *entry->bodies);
    entry->contents = zeros(count, sizeof *entry->contents);
    for (uint32_t i = 0; i < count; i++, history.offset++) {
        struct body *body = &entry->contents[i];
        body->header = (struct wire_body_header){.service = requests[i].service,
                                                 .method = requests[i].method,
                                                 .low_water = history.offset};
        memcpy(body->payload, requests[i].bytes, requests[i].length_bytes);
        entry->bodies[i] = (struct runtime_body){.id = wire_tx_id(RANGE, history.offset),
                                                 .bytes = body,
                                                 .length_bytes = (uint32_t)sizeof body->header +
                                                                 requests[i].length_bytes};
    }
    entry->epoch = (struct runtime_epoch){.bodies = entry->bodies, .body_count = count};
    commit(entry);
}

static void upload(const struct version *version) {
    struct wire_order_offer offer = {{WIRE_ORDER_OFFER, 1}, version->code, version->length_bytes};
    commit_control(WIRE_CONTROL_ORDER, WIRE_RANGE_NONE, sizeof offer, &offer);
    for (uint32_t at = 0; at < version->length_bytes; at += PIECE_BYTES) {
        struct wire_order_piece piece = {{WIRE_ORDER_PIECE, 1}, version->code, at};
        uint8_t bytes[sizeof piece + PIECE_BYTES];
        uint32_t left = version->length_bytes - at, count = left < PIECE_BYTES ? left : PIECE_BYTES;
        memcpy(mempcpy(bytes, &piece, sizeof piece), version->bytes + at, count);
        commit_control(WIRE_CONTROL_ORDER, WIRE_RANGE_NONE, sizeof piece + count, bytes);
    }
}

static void activate(uint32_t version, struct wire_hash replaces) {
    const struct wire_order_activate order = {
        {WIRE_ORDER_ACTIVATE, runtime_exec_seq(world.reference) + 1},
        versions[version].code,
        replaces};
    struct runtime_order_outcome outcome = {0};
    commit_control(WIRE_CONTROL_ORDER, WIRE_RANGE_NONE, sizeof order, &order);
    if (!runtime_order_outcome(world.reference, order.head.nonce, &outcome) || outcome.code)
        fail("runtime", "it refuses version %u: %s", version + 1, outcome.text);
    history.active = version;
}

void cluster_activate_other_version(void) {
    activate(!history.active, versions[history.active].code);
    world.tallies[TALLY_activation]++;
}

static void clear_log(void) {
    for (size_t i = 0; i < history.count; i++) {
        free(history.entries[i]->bodies);
        free(history.entries[i]->contents);
        free(history.entries[i]);
    }
    history.count = history.offset = history.active = 0;
    history.time_us = 0;
}

static void create(void) {
    world.reference = open_runtime();
    for (uint32_t i = 0; i < NODES_MAX; i++)
        world.nodes[i].runtime = open_runtime();
    commit_control(WIRE_CONTROL_OPEN, RANGE, 1, NULL);
    for (uint64_t level = WIRE_LEVEL_FIRST + 1; level <= wire_level_newest; level++)
        commit_control(WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, level, NULL);
    for (uint32_t i = 0; i < 2; i++) {
        make_module(&versions[i]);
        upload(&versions[i]);
    }
    activate(0, (struct wire_hash){{0}});
    history.genesis = take_snapshot();
    history.first_seq = runtime_exec_seq(world.reference);
}

void cluster_begin(void) {
    if (!world.reference)
        create();
    clear_log();
    restore(world.reference, &history.genesis);
    for (uint32_t i = 0; i < world.node_count; i++) {
        world.nodes[i] = (struct node){.runtime = world.nodes[i].runtime};
        restore(world.nodes[i].runtime, &history.genesis);
    }
    world.now_us += SECOND; /* later than the epochs of the genesis */
}

void cluster_close(void) {
    clear_log();
    free((void *)history.entries);
    free(history.genesis.bytes);
    runtime_close(world.reference);
    for (uint32_t i = 0; i < NODES_MAX; i++)
        runtime_close(world.nodes[i].runtime);
}

static uint64_t rows_expired(void) {
    struct runtime_facts facts;
    runtime_facts(world.reference, &facts);
    return facts.rows_expired;
}

void cluster_step(void) {
    if (runtime_due_us(world.reference) <= world.now_us) {
        uint64_t before = rows_expired();
        cluster_write(NULL, 0);
        world.tallies[TALLY_row_expired] += rows_expired() - before;
    }
    for (uint32_t i = 0; i < world.node_count; i++) {
        const struct node *node = &world.nodes[i];
        if (world.now_us < node->stalled_until_us || world.now_us < node->down_until_us)
            continue;
        for (size_t at = runtime_exec_seq(node->runtime) - history.first_seq; at < history.count;
             at++)
            execute(node->runtime, &history.entries[at]->epoch);
    }
}

/* ---- reads, as in dataplane/stages/reads.c ---- */

static void count_list(const struct wire_watch_list *list) {
    world.tallies[TALLY_long_list] += wire_watch_list_bytes(list) > RESULT_PIECE_BYTES;
    world.tallies[TALLY_tables_only] += (list->flags & WIRE_WATCH_TABLES_ONLY) != 0;
    world.tallies[TALLY_everything] += list->flags == WIRE_WATCH_EVERYTHING;
    world.tallies[TALLY_unrecorded] += (list->flags & WIRE_WATCH_UNRECORDED) != 0;
}

static int read_state(struct runtime *runtime, const struct wire_frame *frame, bool tracked,
                      struct runtime_result *ret_result) {
    const struct wire_read *read = (const void *)frame->payload;
    const uint8_t *request = frame->payload + sizeof *read;
    const size_t length_bytes = frame->length_bytes - sizeof *read;
    const char *caller = NULL;
    uint32_t caller_bytes = 0, prefix_bytes = 0;
    if (read->from_seq > runtime_exec_seq(runtime))
        return MRN_ERR_AGAIN;
    if (frame->kind == WIRE_READ_AS)
        prefix_bytes = caller_read_prefix(request, length_bytes, &caller, &caller_bytes);
    int error = (tracked ? runtime_read_tracked : runtime_read_as)(
        runtime, 0, caller, caller_bytes, read->service, read->method, request + prefix_bytes,
        length_bytes - prefix_bytes, ret_result);
    if (!error && read->service == WIRE_WATCH_SERVICE)
        count_list((const void *)ret_result->bytes);
    return error;
}

void cluster_receive(uint8_t index, const struct wire_frame *frame) {
    const struct node *node = &world.nodes[index];
    const bool tracked = frame->flags & WIRE_READ_TRACKED;
    struct runtime_result result = {0};
    if (frame->kind != WIRE_READ && frame->kind != WIRE_READ_AS)
        fail("frames", "a watch caused a %s", wire_kind_name(frame->kind));
    if (world.now_us < node->down_until_us)
        return;
    int error = read_state(node->runtime, frame, tracked, &result);
    struct wire_read_result head = {.nonce = ((const struct wire_read *)frame->payload)->nonce,
                                    .epoch_seq = runtime_exec_seq(node->runtime),
                                    .tracked = tracked};
    world.tallies[TALLY_node_behind] += error == MRN_ERR_AGAIN;
    if (error) {
        head.outcome = error == MRN_ERR_AGAIN ? WIRE_READ_BEHIND : WIRE_READ_ORDERED;
        network_send(true, index, WIRE_READ_RESULT, 0, &head, sizeof head, NULL, 0);
        return;
    }
    head.code = (uint8_t)result.code;
    head.total_bytes = result.length_bytes;
    do {
        uint32_t piece = head.total_bytes - head.offset_bytes;
        piece = piece < RESULT_PIECE_BYTES ? piece : RESULT_PIECE_BYTES;
        network_send(true, index, WIRE_READ_RESULT, 0, &head, sizeof head,
                     result.bytes + head.offset_bytes, piece);
        head.offset_bytes += piece;
    } while (head.offset_bytes < head.total_bytes);
}

static uint64_t tracked_hash(struct runtime *runtime, const struct request *request) {
    struct runtime_result result;
    if (runtime_read_tracked(runtime, 0, NULL, 0, request->service, request->method, request->bytes,
                             request->length_bytes, &result))
        fail("runtime", "it refuses a tracked read");
    return response_hash(result.code, result.bytes, result.length_bytes);
}

uint64_t cluster_fresh_hash(const struct request *request,
                            const struct mrn_gateway_caller *caller) {
    struct runtime_result result;
    if (runtime_read_as(world.reference, 0, (const char *)caller->bytes, caller->length_bytes,
                        request->service, request->method, request->bytes, request->length_bytes,
                        &result))
        fail("runtime", "it refuses a read");
    return response_hash(result.code, result.bytes, result.length_bytes);
}

void cluster_compare(void) {
    const struct wire_hash expected = runtime_state_hash(world.reference);
    for (uint32_t i = 0; i < world.node_count; i++) {
        struct runtime *runtime = world.nodes[i].runtime;
        const struct wire_hash hash = runtime_state_hash(runtime);
        if (memcmp(&hash, &expected, sizeof hash) != 0)
            fail("state", "node %u differs from the reference", i);
        for (uint32_t n = 0; n < 10; n++) {
            const struct request request = random_read();
            if (tracked_hash(runtime, &request) != tracked_hash(world.reference, &request))
                fail("read set", "node %u returns another one than the reference", i);
        }
    }
}
