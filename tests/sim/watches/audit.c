/* Checks the runtime alone: every epoch that changes a read's response must hit its read set. */
#include <inttypes.h>

#include "tests/sim/watches/world.h"

#define PROBES 24

static struct probe {
    struct request request;
    uint64_t response_hash;
    uint8_t read_set[WIRE_WATCH_LIST_MAX_BYTES];
} probes[PROBES];

static struct runtime_result read_tracked(uint32_t service, uint32_t method, const void *request,
                                          size_t length_bytes) {
    struct runtime_result result;
    if (runtime_read_tracked(world.reference, 0, NULL, 0, service, method, request, length_bytes,
                             &result) ||
        result.code != MRN_CODE_OK || !wire_watch_list_of(result.bytes, result.length_bytes))
        fail("read set", "a tracked read failed");
    return result;
}

static void renew(struct probe *probe) {
    const struct request *request = &probe->request;
    struct runtime_result result =
        read_tracked(request->service, request->method, request->bytes, request->length_bytes);
    uint32_t list_bytes = wire_watch_list_bytes((const void *)result.bytes);
    memcpy(probe->read_set, result.bytes, list_bytes);
    probe->response_hash =
        response_hash(result.code, result.bytes + list_bytes, result.length_bytes - list_bytes);
}

/* The rule of proto/wire_watch.h, written independently of the gateway's index. */
static bool hits(const struct wire_watch_list *changes, const struct wire_watch_list *set) {
    bool hit = (changes->flags & WIRE_WATCH_EVERYTHING) || (set->flags & WIRE_WATCH_VOLATILE);
    for (uint32_t i = 0; i < changes->table_count; i++)
        for (uint32_t k = 0; k < set->table_count; k++) {
            uint16_t table = wire_watch_table_at(changes, i), read = wire_watch_table_at(set, k);
            hit |= read == (table | WIRE_WATCH_WHOLE_TABLE) ||
                   (read == table && (changes->flags & WIRE_WATCH_TABLES_ONLY));
        }
    for (uint32_t i = 0; i < changes->hash_count && !hit; i++)
        for (uint32_t k = 0; k < set->hash_count; k++)
            hit |= wire_watch_hash_at(changes, i) == wire_watch_hash_at(set, k);
    return hit;
}

void audit_begin(void) {
    for (uint32_t i = 0; i < PROBES; i++) {
        probes[i].request = random_read();
        renew(&probes[i]);
    }
    world.audits = true;
}

void audit_epoch(void) {
    static uint8_t changes[WIRE_WATCH_ANSWER_MAX_BYTES];
    const uint64_t seq = runtime_exec_seq(world.reference);
    const struct wire_changes_request request = {seq - 1, WIRE_WATCH_CHANGE_HASHES_MAX};
    struct runtime_result result =
        read_tracked(WIRE_WATCH_SERVICE, WIRE_WATCH_CHANGES, &request, sizeof request);
    memcpy(changes, result.bytes, result.length_bytes);
    for (uint32_t i = 0; i < PROBES; i++) {
        struct probe *probe = &probes[i];
        const uint64_t before = probe->response_hash;
        const bool hit = hits((const void *)changes, (const void *)probe->read_set);
        const uint64_t after = cluster_fresh_hash(&probe->request, &(struct mrn_gateway_caller){0});
        world.tallies[TALLY_audited_change] += after != before;
        if (after != before && !hit)
            fail("read set", "epoch %" PRIu64 " changes a read of kind %u, but misses its set", seq,
                 probe->request.bytes[1]);
        if (!hit)
            continue;
        renew(probe);
        if (probe->response_hash != after)
            fail("read set", "a tracked read of kind %u differs from an ordinary one",
                 probe->request.bytes[1]);
    }
}
