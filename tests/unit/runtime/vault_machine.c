#include "tests/unit/runtime/vault_machine.h"

#include <assert.h>
#include <string.h>

#include "proto/wire_orders.h"
#include "runtime/exec/callers.h"
#include "runtime/exec/module.h"

#define PIECE_BYTES 900

uint64_t vault_steps, vault_wrong_callers;

static struct {
    uint8_t bytes[4096];
    uint32_t length_bytes;
    struct wire_hash code;
} file;
static struct runtime_machine inner;

static uint8_t *put_varint(uint8_t *at, uint64_t value) {
    for (; value > 127; value >>= 7)
        *at++ = (uint8_t)(value | 128);
    *at++ = (uint8_t)value;
    return at;
}

const char *vault_check_caller(uint64_t fingerprint) {
    uint32_t length_bytes;
    const char *caller = runtime_caller(module_current->context, &length_bytes);
    vault_steps++;
    vault_wrong_callers += wire_name_id(caller, length_bytes) != fingerprint;
    return caller_id(caller, length_bytes);
}

/* ---- the machine ---- */

/* A module with only a schema, and the export that selects ABI 2. */
static void make_file(void) {
    static const char HEAD[] = "\0asm\1\0\0\0\7\13\1\7call_v2\0\0\0", NAME[] = "\15maroon.schema";
    assert(vault_module.schema_bytes + 64 <= sizeof file.bytes);
    uint8_t *at = mempcpy(file.bytes, HEAD, sizeof HEAD - 1);
    at = put_varint(at, sizeof NAME - 1 + vault_module.schema_bytes);
    at = mempcpy(at, NAME, sizeof NAME - 1);
    at = mempcpy(at, vault_module.schema, vault_module.schema_bytes);
    file.length_bytes = (uint32_t)(at - file.bytes);
    file.code = wire_hash_blake2b(file.bytes, file.length_bytes);
}

static void *find(void *user, const struct wire_hash *code) {
    return memcmp(code, &file.code, sizeof *code) == 0 ? &file : inner.find(user, code);
}

static uint32_t call(void *machine, uint32_t method, const void *request, void *response) {
    return machine == &file ? vault_module.entries[method].call(request, response)
                            : inner.call(machine, method, request, response);
}

static uint32_t save(void *machine, void *buffer, uint32_t room_bytes) {
    if (machine != &file)
        return inner.save(machine, buffer, room_bytes);
    if (sizeof vault_wait <= room_bytes)
        memcpy(buffer, &vault_wait, sizeof vault_wait);
    return sizeof vault_wait;
}

static uint32_t resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                       uint32_t woken, void *response) {
    if (machine != &file)
        return inner.resume(machine, method, saved, saved_bytes, woken, response);
    memcpy(&vault_wait, saved, sizeof vault_wait);
    return vault_resume(response);
}

struct runtime_machine vault_machine(struct runtime_machine others) {
    if (file.length_bytes == 0)
        make_file();
    inner = others;
    others.find = find;
    others.call = call;
    others.save = save;
    others.resume = resume;
    return others;
}

void vault_deploy(void (*run)(void *user, const void *order, uint32_t order_bytes), void *user) {
    struct wire_order_offer offer = {{WIRE_ORDER_OFFER, 1}, file.code, file.length_bytes};
    struct wire_order_activate activate = {{WIRE_ORDER_ACTIVATE, 1}, file.code, {{0}}};
    run(user, &offer, sizeof offer);
    for (uint32_t at = 0; at < file.length_bytes; at += PIECE_BYTES) {
        struct wire_order_piece piece = {{WIRE_ORDER_PIECE, 1}, file.code, at};
        uint8_t bytes[sizeof piece + PIECE_BYTES];
        uint32_t left = file.length_bytes - at, count = left < PIECE_BYTES ? left : PIECE_BYTES;
        memcpy(mempcpy(bytes, &piece, sizeof piece), file.bytes + at, count);
        run(user, bytes, (uint32_t)sizeof piece + count);
    }
    run(user, &activate, sizeof activate);
}

/* ---- messages ---- */

size_t vault_request(const struct mrn_gateway_caller *caller, enum vault_plan plan,
                     uint64_t sleep_us, uint8_t ret_bytes[VAULT_REQUEST_MAX_BYTES]) {
    const uint64_t fields[] = {wire_name_id(caller->bytes, caller->length_bytes), plan, sleep_us};
    uint8_t *at = ret_bytes;
    for (uint32_t i = 0; i < sizeof fields / sizeof fields[0]; i++)
        at = put_varint(put_varint(at, (i + 1) << 3), fields[i]);
    return (size_t)(at - ret_bytes);
}

size_t vault_body_start(const struct mrn_gateway_caller *caller, const char *method, uint32_t key,
                        struct wire_body_header *header, uint8_t *ret_bytes) {
    uint8_t *at = ret_bytes;
    header->service = wire_name_id(VAULT_SERVICE, strlen(VAULT_SERVICE));
    header->method = wire_name_id(method, strlen(method));
    header->flags = caller->length_bytes > 0 ? WIRE_BODY_CALLER : 0;
    if (key != 0) {
        struct wire_body_extension extension = {{0}, {0}};
        memcpy(extension.idempotency_key, &key, sizeof key);
        memcpy(extension.request_hash, &header->method, sizeof header->method);
        header->flags |= WIRE_BODY_EXTENDED;
        at = mempcpy(at, &extension, sizeof extension);
    }
    return (size_t)(at - ret_bytes) + caller_write_prefix(caller, at);
}

bool vault_response_is_for(const uint8_t *bytes, size_t length_bytes, const char *id) {
    const uint8_t *at = bytes, *end = bytes + length_bytes;
    if (at < end && *at == 1 << 3) /* skips the serial */
        for (at++; *at++ > 127;) {
        }
    if (at == end)
        return *id == '\0';
    return (size_t)(end - at) == 2 + strlen(id) && memcmp(at + 2, id, strlen(id)) == 0;
}
