#include "ctl/import/import_ids.h"

#include <string.h>
#include <unistd.h>

#include "ctl/ctl_progress.h"
#include "proto/call_ids.h"
#include "proto/wire.h"

#define POLL_US 100000
#define POLLS_MAX 600 /* long enough to seal the range of a gateway that was killed */

static void add_field(struct wire_import_reserve *ids, const struct schema_field *field,
                      const uint8_t *row) {
    uint64_t id;
    if (field->kind != SCHEMA_UINT64 && field->kind != SCHEMA_INT64)
        return;
    memcpy(&id, row + field->offset, sizeof id);
    const uint64_t range = wire_tx_range(id), task = call_id_counter(id);
    if (range < WIRE_IMPORT_RANGES_MAX && range >= ids->ranges)
        ids->ranges = (uint32_t)range + 1;
    if (call_id_is_assigned(id) && task < WIRE_IMPORT_TASK_IDS_MAX && task >= ids->task_ids)
        ids->task_ids = task + 1;
    if (call_ids_cover_range(range) && ids->task_ids == 0)
        ids->task_ids = 1; /* any reservation raises the floor, which covers the higher ids */
}

void import_ids_add(struct wire_import_reserve *ids, const struct schema_table *table,
                    const void *row) {
    for (uint32_t i = 0; i < table->key_count; i++)
        add_field(ids, table->key[i], row);
    for (uint32_t i = 0; i < table->index_count; i++)
        for (uint32_t n = 0; table->indexes[i].unique && n < table->indexes[i].named_count; n++)
            add_field(ids, table->indexes[i].parts[n].field, row);
}

bool import_ids_reserve(struct import_gateway *gateway, const struct wire_import_reserve *ids) {
    struct import_answer answer;
    uint32_t open = 0;
    if (ids->ranges == 0 && ids->task_ids == 0)
        return true;
    for (int i = 0; i < POLLS_MAX; i++) {
        import_gateway_send(gateway, 0, WIRE_IMPORT_RESERVE, ids, sizeof *ids);
        (void)import_gateway_receive(gateway, &answer);
        if (!answer.ok || answer.length_bytes != sizeof open) {
            fprintf(stderr, "maroonctl: cannot reserve the rows' ids: %s\n",
                    answer.ok ? "the gateway's response is malformed" : answer.message);
            return false;
        }
        memcpy(&open, answer.bytes, sizeof open);
        if (open == 0)
            return true;
        ctl_progress("Waiting for new ids at", open, 0, "gateways");
        (void)usleep(POLL_US);
    }
    fprintf(stderr,
            "maroonctl: note: if the application takes its keys from mrn_id, a later call can get "
            "an id that this import uses; restart the gateways whose key range is below %u\n",
            ids->ranges);
    return true;
}
