#include "runtime/leases.h"

#include <string.h>

#include "runtime/exec/read.h"
#include "runtime/tasks/external/offers.h"

#define TASKS_SERVICE "maroon.v1.Tasks"

uint32_t runtime_lease_count(const struct runtime *runtime) {
    return runtime->deployment != NULL ? runtime->deployment->lease_count : 0;
}

/* Returns the length of the response of Asked, or 0 if it does not fit. */
static uint32_t write_ask(struct runtime *runtime, uint64_t id, uint8_t *to, uint32_t room_bytes) {
    uint8_t key[11] = {1 << 3}; /* an AskKey */
    size_t key_bytes = 1;
    for (; id >= 0x80; id >>= 7)
        key[key_bytes++] = (uint8_t)(id | 0x80);
    key[key_bytes++] = (uint8_t)id;
    struct runtime_result external;
    if (runtime_read(runtime, wire_name_id(TASKS_SERVICE, strlen(TASKS_SERVICE)),
                     wire_name_id("Asked", strlen("Asked")), key, key_bytes, &external) != 0 ||
        external.code != MRN_CODE_OK || external.length_bytes > room_bytes)
        return 0;
    memcpy(to, external.bytes, external.length_bytes);
    return external.length_bytes;
}

struct runtime_result runtime_lease(struct runtime *runtime, uint32_t index,
                                    uint8_t buffer[WIRE_LEASE_MAX_BYTES]) {
    const struct epoch_lease *lease = &runtime->deployment->leases[index];
    const struct offer *offer = &tasks_offers(runtime)->list[lease->offer_index];
    const struct wire_lease head = {.ask = lease->external,
                                    .service = offer->service,
                                    .number = lease->number,
                                    .more = tasks_externals_due(runtime, offer->service)};
    const uint32_t room_bytes = WIRE_LEASE_MAX_BYTES - sizeof head;
    const uint32_t ask_bytes =
        lease->request_bytes < room_bytes
            ? write_ask(runtime, lease->external, buffer + sizeof head, room_bytes)
            : 0;
    memcpy(buffer, &head, sizeof head);
    return (struct runtime_result){.id = wire_tx_id(offer->range, 0),
                                   .owner = offer->owner,
                                   .epoch_seq = region(runtime)->exec_seq,
                                   .logical_time_us = region(runtime)->logical_time_us,
                                   .length_bytes = (uint32_t)sizeof head + ask_bytes,
                                   .bytes = buffer};
}
