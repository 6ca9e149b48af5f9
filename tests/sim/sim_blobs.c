#include "tests/sim/sim_blobs.h"

#include <stdio.h>

#include "runtime/deploy/waste.h"
#include "runtime/exec/module.h"
#include "runtime/exec/read.h"
#include "runtime/tables/row_values.h"
#include "tests/sim/sim_calls_app.h"
#include "tests/sim/sim_random.h"

#define NAME "notes"
#define SERVICE "notes.v1.Notes"
#define NOTES 4
#define VALUE_MAX_BYTES 6500
#define PIECE_BYTES 900
#define EPOCHS_OF_ORDER 25 /* on average */

enum { TABLE_NOTE, TABLE_RECORD };
enum { METHOD_WRITE, METHOD_AUDIT };

extern const unsigned char notes_first[], notes_second[];
extern const size_t notes_first_bytes, notes_second_bytes;

static struct version {
    uint8_t file[2048];
    uint32_t file_bytes, field_count; /* of Note and of Record, without the key */
    struct wire_hash code;
} versions[2];
static struct runtime_machine inner;

static void wrong(const char *what) {
    if (!sim_calls_wrong[0])
        snprintf(sim_calls_wrong, sizeof sim_calls_wrong, "notes: %.140s", what);
}

/* ---- the methods ---- */

/* The structs of both versions. The change number follows the last field that the version has. */
struct note {
    uint64_t id;
    struct schema_span fields[2];
    uint64_t change;
};
struct record {
    uint64_t id, fields[2], change;
};

/* The low half of a recorded number is the length. The rest only changes the last byte. */
static uint32_t make_value(uint64_t number, uint8_t *ret_bytes) {
    uint32_t length_bytes = (uint32_t)number;
    for (uint32_t i = 0; i < length_bytes; i++)
        ret_bytes[i] = (uint8_t)(i + (i >> 8) + (i + 1 == length_bytes ? number >> 32 : 0));
    return length_bytes;
}

static uint32_t write_note(const struct version *version, uint64_t chance) {
    static const uint32_t LENGTHS[] = {0, 28, 29, 225, 3040, 3041, VALUE_MAX_BYTES};
    static uint8_t bytes[VALUE_MAX_BYTES];
    const uint64_t id = chance % NOTES, field = (chance >> 8) % version->field_count;
    struct note note;
    struct record record;
    if ((chance >> 12) % 6 == 0) {
        (void)mrn_row_delete(TABLE_NOTE, &id);
        (void)mrn_row_delete(TABLE_RECORD, &id);
    } else {
        (void)mrn_row_get(TABLE_NOTE, &id, &note);
        (void)mrn_row_get(TABLE_RECORD, &id, &record);
        uint32_t length_bytes =
            (chance >> 20) % 3 == 0
                ? (uint32_t)record.fields[field]
                : LENGTHS[(chance >> 24) % (sizeof LENGTHS / sizeof LENGTHS[0])];
        record.fields[field] = (chance >> 32 & 0xff) << 32 | length_bytes;
        note.fields[field] =
            (struct schema_span){(uintptr_t)bytes, make_value(record.fields[field], bytes)};
        mrn_row_save(TABLE_NOTE, &note);
        mrn_row_save(TABLE_RECORD, &record);
    }
    return (chance >> 40) % 4 == 0 ? MRN_CODE_FAILED_PRECONDITION : MRN_CODE_OK;
}

static uint32_t audit(const struct version *version) {
    static uint8_t bytes[VALUE_MAX_BYTES];
    for (uint64_t id = 0; id < NOTES; id++) {
        struct note note;
        struct record record;
        if (mrn_row_get(TABLE_NOTE, &id, &note) != mrn_row_get(TABLE_RECORD, &id, &record))
            wrong("a note and its record do not exist together");
        for (uint32_t i = 0; i < version->field_count; i++) {
            const struct schema_span span = note.fields[i];
            if (span.count != make_value(record.fields[i], bytes) ||
                (span.count > 0 &&
                 memcmp(schema_pointer_at(NULL, span.address, span.count), bytes, span.count) != 0))
                wrong("a value is not the one that was last written");
        }
    }
    return MRN_CODE_OK;
}

/* ---- the machine ---- */

static size_t put_varint(uint8_t *at, uint64_t value) {
    size_t count = 0;
    for (; value > 127; value >>= 7)
        at[count++] = (uint8_t)(value | 128);
    at[count++] = (uint8_t)value;
    return count;
}

/* A module with only a schema, and the export that selects ABI 2. */
static void make_version(struct version *version, const void *set, size_t set_bytes) {
    static const char HEAD[] = "\0asm\1\0\0\0\7\13\1\7call_v2\0\0\0",
                      SECTION[] = "\15maroon.schema";
    uint8_t *at = mempcpy(version->file, HEAD, sizeof HEAD - 1);
    assert(set_bytes + 64 <= sizeof version->file);
    at += put_varint(at, sizeof SECTION - 1 + set_bytes);
    at = mempcpy(mempcpy(at, SECTION, sizeof SECTION - 1), set, set_bytes);
    version->file_bytes = (uint32_t)(at - version->file);
    version->field_count = 1 + (uint32_t)(version - versions);
    version->code = wire_hash_blake2b(version->file, version->file_bytes);
}

static void *find(void *user, const struct wire_hash *code) {
    for (uint32_t i = 0; i < 2; i++)
        if (memcmp(code, &versions[i].code, sizeof *code) == 0)
            return &versions[i];
    return inner.find(user, code);
}

static uint32_t call(void *machine, uint32_t method, const void *request, void *response) {
    if (machine != &versions[0] && machine != &versions[1])
        return inner.call(machine, method, request, response);
    return method == METHOD_AUDIT ? audit(machine)
                                  : write_note(machine, *(const uint64_t *)request);
}

struct runtime_machine sim_blobs_machine(struct runtime_machine others) {
    if (versions[0].file_bytes == 0) {
        make_version(&versions[0], notes_first, notes_first_bytes);
        make_version(&versions[1], notes_second, notes_second_bytes);
    }
    inner = others;
    others.find = find;
    others.call = call;
    return others;
}

/* ---- the operator ---- */

static const struct version *active_version(const struct runtime *runtime) {
    for (uint32_t i = 0; i < 2; i++) {
        uint32_t place = runtime_version_find(runtime, &versions[i].code);
        if (place < RUNTIME_VERSIONS_MAX &&
            runtime_catalogue(runtime)->codes[place].status == RUNTIME_VERSION_ACTIVE)
            return &versions[i];
    }
    return NULL;
}

static void check_outcome(const struct runtime *runtime, uint64_t nonce) {
    struct runtime_order_outcome outcome = {0};
    if (!runtime_order_outcome(runtime, nonce, &outcome) || outcome.code != MRN_CODE_OK)
        wrong(outcome.text);
}

void sim_blobs_operate(struct runtime *runtime, uint64_t chance,
                       void (*run)(void *user, const void *order, uint32_t order_bytes),
                       void *user) {
    const struct version *active = active_version(runtime),
                         *next = &versions[active != &versions[1]];
    const uint64_t nonce = UINT64_C(1) << 62 | runtime_exec_seq(runtime);
    chance = sim_random_mix(chance ^ 0xb10b);
    if (active != NULL && chance % EPOCHS_OF_ORDER != 0)
        return;
    if (active == &versions[0] && chance / EPOCHS_OF_ORDER % 2 == 0) {
        const struct wire_order_prune prune = {{WIRE_ORDER_PRUNE, nonce}, NAME};
        run(user, &prune, sizeof prune);
        check_outcome(runtime, nonce);
        return;
    }
    const struct wire_order_offer offer = {{WIRE_ORDER_OFFER, 1}, next->code, next->file_bytes};
    run(user, &offer, sizeof offer);
    for (uint32_t at = 0; at < next->file_bytes; at += PIECE_BYTES) {
        const struct wire_order_piece piece = {{WIRE_ORDER_PIECE, 1}, next->code, at};
        uint8_t bytes[sizeof piece + PIECE_BYTES];
        uint32_t left = next->file_bytes - at, count = left < PIECE_BYTES ? left : PIECE_BYTES;
        memcpy(mempcpy(bytes, &piece, sizeof piece), next->file + at, count);
        run(user, bytes, (uint32_t)sizeof piece + count);
    }
    struct wire_order_activate activate = {{WIRE_ORDER_ACTIVATE, nonce}, next->code, {{0}}};
    if (active != NULL)
        activate.replaces = active->code;
    run(user, &activate, sizeof activate);
    check_outcome(runtime, nonce);
}

/* ---- clients, and the checks ---- */

size_t sim_blobs_request(uint64_t chance, struct wire_body_header *header, uint8_t *payload) {
    header->service = wire_name_id(SERVICE, strlen(SERVICE));
    header->method = wire_name_id("Write", 5);
    payload[0] = 1 << 3;
    return 1 + put_varint(payload + 1, sim_random_mix(chance));
}

void sim_blobs_check(struct runtime *runtime) {
    struct runtime_result result;
    if (active_version(runtime) == NULL)
        return;
    const char *broken = runtime_row_values_check(runtime, runtime_waste_slots);
    if (broken != NULL)
        wrong(broken);
    else if (runtime_read(runtime, wire_name_id(SERVICE, strlen(SERVICE)), wire_name_id("Audit", 5),
                          NULL, 0, &result) != 0 ||
             result.code != MRN_CODE_OK)
        wrong("the audit failed");
}

uint64_t sim_blobs_freed(const struct runtime *runtime) {
    const struct row_blobs *blobs = &runtime->rows.blobs;
    if (blobs->large == NULL)
        return 0;
    return runtime_row_blobs_head(&runtime->state)->last_number -
           runtime_table_count(blobs->large) - runtime_table_count(blobs->small);
}
