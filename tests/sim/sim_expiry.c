#include "tests/sim/sim_expiry.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "proto/wire_orders.h"
#include "runtime/exec/read.h"
#include "tests/sim/sim_calls_app.h"
#include "tests/sim/sim_expiry_app.h"

#define SERVICE "leases.v1.Leases"
#define PIECE_BYTES 900
#define SPAN_MAX_US 200000

static struct {
    uint8_t bytes[4096];
    uint32_t length_bytes;
    struct wire_hash code;
} file;
static struct runtime_machine inner;

static size_t put_varint(uint8_t *at, uint64_t value) {
    size_t count = 0;
    for (; value > 127; value >>= 7)
        at[count++] = (uint8_t)(value | 128);
    at[count++] = (uint8_t)value;
    return count;
}

/* A module with only a schema, and the export that selects ABI 2. */
static void make_file(void) {
    static const char HEAD[] = "\0asm\1\0\0\0\7\13\1\7call_v2\0\0\0", NAME[] = "\15maroon.schema";
    const size_t schema_bytes = sim_leases_module.schema_bytes;
    uint8_t *at = mempcpy(file.bytes, HEAD, sizeof HEAD - 1);
    assert(schema_bytes + 64 <= sizeof file.bytes);
    at += put_varint(at, sizeof NAME - 1 + schema_bytes);
    at = mempcpy(at, NAME, sizeof NAME - 1);
    at = mempcpy(at, sim_leases_module.schema, schema_bytes);
    file.length_bytes = (uint32_t)(at - file.bytes);
    file.code = wire_hash_blake2b(file.bytes, file.length_bytes);
}

/* ---- the machine ---- */

static void *find(void *user, const struct wire_hash *code) {
    return memcmp(code, &file.code, sizeof *code) == 0 ? &file : inner.find(user, code);
}

static uint32_t call(void *machine, uint32_t method, const void *request, void *response) {
    return machine == &file ? sim_leases_module.entries[method].call(request, response)
                            : inner.call(machine, method, request, response);
}

static uint32_t save(void *machine, void *buffer, uint32_t room_bytes) {
    if (machine != &file)
        return inner.save(machine, buffer, room_bytes);
    if (sizeof sim_lease_wait <= room_bytes)
        memcpy(buffer, &sim_lease_wait, sizeof sim_lease_wait);
    return sizeof sim_lease_wait;
}

static uint32_t resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response) {
    if (machine != &file)
        return inner.resume(machine, method, saved, saved_bytes, woken, response);
    memcpy(&sim_lease_wait, saved, sizeof sim_lease_wait);
    return sim_lease_resume();
}

struct runtime_machine sim_expiry_machine(struct runtime_machine others) {
    if (file.length_bytes == 0)
        make_file();
    inner = others;
    others.find = find;
    others.call = call;
    others.save = save;
    others.resume = resume;
    return others;
}

/* ---- work ---- */

void sim_expiry_deploy(struct runtime *runtime,
                       void (*run)(void *user, const void *order, uint32_t order_bytes),
                       void *user) {
    struct wire_order_offer offer = {{WIRE_ORDER_OFFER, 1}, file.code, file.length_bytes};
    struct runtime_order_outcome outcome = {0};
    run(user, &offer, sizeof offer);
    for (uint32_t at = 0; at < file.length_bytes; at += PIECE_BYTES) {
        struct wire_order_piece piece = {{WIRE_ORDER_PIECE, 1}, file.code, at};
        uint8_t bytes[sizeof piece + PIECE_BYTES];
        uint32_t left = file.length_bytes - at, count = left < PIECE_BYTES ? left : PIECE_BYTES;
        memcpy(mempcpy(bytes, &piece, sizeof piece), file.bytes + at, count);
        run(user, bytes, (uint32_t)sizeof piece + count);
    }
    struct wire_order_activate activate = {
        {WIRE_ORDER_ACTIVATE, runtime_exec_seq(runtime) + 1}, file.code, {{0}}};
    run(user, &activate, sizeof activate);
    if (!runtime_order_outcome(runtime, activate.head.nonce, &outcome) || outcome.code != 0)
        snprintf(sim_calls_wrong, sizeof sim_calls_wrong, "leases: %.140s", outcome.text);
}

size_t sim_expiry_request(uint64_t chance, struct wire_body_header *header, uint8_t *payload) {
    const uint64_t fields[] = {chance % SIM_LEASES, chance / 16 % SIM_LEASE_KINDS,
                               1 + chance / 256 % SPAN_MAX_US};
    size_t count = 0;
    for (uint32_t i = 0; i < sizeof fields / sizeof fields[0]; i++) {
        payload[count++] = (uint8_t)((i + 1) << 3);
        count += put_varint(payload + count, fields[i]);
    }
    header->service = wire_name_id(SERVICE, strlen(SERVICE));
    header->method = wire_name_id("Write", 5);
    return count;
}

void sim_expiry_check(struct runtime *runtime) {
    struct runtime_result result;
    struct runtime_facts facts;
    const char *wrong = NULL;
    if (!level_has(runtime_level(runtime), FEATURE_ABI_2))
        return;
    int error = runtime_read(runtime, wire_name_id(SERVICE, strlen(SERVICE)),
                             wire_name_id("Audit", 5), NULL, 0, &result);
    runtime_facts(runtime, &facts);
    uint64_t due_us = runtime_due_us(runtime);
    if (error != 0 || result.code != MRN_CODE_OK)
        wrong = "the audit of the leases failed";
    else if (due_us > sim_leases_first_us && due_us > facts.logical_time_us)
        wrong = "no epoch is due when a lease expires";
    if (wrong != NULL && !sim_calls_wrong[0])
        snprintf(sim_calls_wrong, sizeof sim_calls_wrong, "%s", wrong);
}
