#include <string.h>

#include "proto/wire.h"
#include "proto/wire_members.h"
#include "proto/wire_orders.h"
#include "proto/wire_settings.h"

/* A program that does not know the level, the setting or the order could not go on behind it. */
static int of_cluster_allowed(const struct wire_epoch_head *head,
                              const struct wire_control *control) {
    if (head->control_count != 1 || head->interval_count || control->range != WIRE_RANGE_NONE)
        return 0;
    if (control->kind == WIRE_CONTROL_ORDER)
        return level_has(wire_level_newest, FEATURE_DEPLOYMENTS) &&
               control->value <= WIRE_ORDER_MAX_BYTES &&
               wire_order_allowed(control + 1, control->value);
    if (control->kind == WIRE_CONTROL_MEMBERS)
        return level_has(wire_level_newest, FEATURE_MEMBERSHIP) &&
               control->value == sizeof(struct wire_members) &&
               wire_members_valid((const struct wire_members *)(control + 1));
    if (control->kind == WIRE_CONTROL_LEVEL)
        return control->value > WIRE_LEVEL_FIRST && control->value <= wire_level_newest;
    return control->kind == WIRE_CONTROL_SETTING &&
           level_has(wire_level_newest, FEATURE_SETTINGS) &&
           wire_setting_value_allowed(control->value);
}

static int seal_allowed(uint64_t value) {
    bool for_good = (value & WIRE_SEAL_FOR_GOOD) != 0;
    return wire_seal_end(value) <= WIRE_RANGE_OFFSETS &&
           (!for_good || level_has(wire_level_newest, FEATURE_PERMANENT_SEAL));
}

static int controls_allowed(const struct wire_epoch_head *head,
                            const struct wire_control *controls) {
    if (head->control_count && controls[0].kind >= WIRE_CONTROL_LEVEL)
        return of_cluster_allowed(head, controls);
    for (uint32_t i = 0; i < head->control_count; i++) {
        if (controls[i].range >= WIRE_RANGE_COUNT)
            return 0;
        if (controls[i].kind == WIRE_CONTROL_SEAL
                ? !seal_allowed(controls[i].value)
                : controls[i].kind != WIRE_CONTROL_OPEN || !controls[i].value)
            return 0;
    }
    return 1;
}

static int intervals_allowed(const struct wire_interval *intervals, uint32_t count) {
    uint32_t bodies = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t first = intervals[i].first_id;
        if (!intervals[i].count ||
            (uint64_t)wire_tx_offset(first) + intervals[i].count > WIRE_RANGE_OFFSETS)
            return 0;
        if (i && wire_tx_range(first) <= wire_tx_range(intervals[i - 1].first_id))
            return 0; /* sorted, at most one per range */
        bodies += intervals[i].count;
    }
    return bodies <= WIRE_EPOCH_BODIES_MAX;
}

enum wire_drop wire_epoch_check(const void *epoch, size_t length_bytes) {
    struct wire_epoch_head head;
    if (length_bytes < sizeof head)
        return WIRE_DROP_FRAME_LENGTH;
    memcpy(&head, epoch, sizeof head);
    if (head.control_count > WIRE_EPOCH_CONTROLS_MAX ||
        head.interval_count > WIRE_EPOCH_INTERVALS_MAX)
        return WIRE_DROP_FRAME_VALUE;
    if (length_bytes < wire_epoch_bytes(head.control_count, head.interval_count) ||
        length_bytes != wire_epoch_length(epoch))
        return WIRE_DROP_FRAME_LENGTH;
    if (!head.seq || !head.term || !controls_allowed(&head, wire_epoch_controls(epoch)) ||
        !intervals_allowed(wire_epoch_intervals(epoch), head.interval_count))
        return WIRE_DROP_FRAME_VALUE;
    return WIRE_DROP_NONE;
}
