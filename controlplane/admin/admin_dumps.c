#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/metrics.h"
#include "controlplane/admin/admin.h"
#include "controlplane/dump/dump_retention.h"
#include "maroon/error.h"

/* By the clocks of a majority of the voters, because ours may be wrong. */
static uint64_t age_s(const struct admin_setup *setup, const struct dumper_status *status) {
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    const uint64_t offset_us = (uint64_t)facts.time.wall_offset_us[facts.node_index];
    const uint64_t now_ms = (clock_read_us(CLOCK_REALTIME) - offset_us) / 1000;
    return now_ms > status->latest_wall_ms ? (now_ms - status->latest_wall_ms) / 1000 : 0;
}

json_t *admin_dumps_json(const struct admin_setup *setup) {
    struct dumper_status status;
    if (!setup->dumps)
        return json_null();
    dumper_status(setup->dumps->dumper, &status);
    json_t *object = json_object();
    (void)json_object_set_new(object, "store", admin_text(setup->config->store.url));
    (void)json_object_set_new(object, "dumping", json_boolean(status.dumping));
    (void)json_object_set_new(object, "asked", json_boolean(setup->dumps->asked));
    admin_number(object, "snapshotFailures", setup->dumps->snapshot_failures);
    if (setup->dumps->snapshot_failures)
        (void)json_object_set_new(object, "snapshotError",
                                  json_string(mrn_error_text(setup->dumps->snapshot_error)));
    admin_number(object, "latestSeq", status.latest_seq);
    admin_number(object, "latestWallMs", status.latest_wall_ms);
    (void)json_object_set_new(
        object, "latestAgeS",
        status.latest_wall_ms ? json_integer((json_int_t)age_s(setup, &status)) : json_null());
    (void)json_object_set_new(object, "diverged", json_boolean(status.diverged));
    admin_number(object, "pointerSeq", arbiter_dump(setup->arbiter)->seq);
    admin_number(object, "dumps", status.dumps);
    admin_number(object, "failures", status.failures);
    (void)json_object_set_new(object, "turn", json_boolean(setup->dumps->ours));
    admin_number(object, "turnsOthers", setup->dumps->others);
    admin_number(object, "turnsUnfenced", setup->dumps->unfenced);
    admin_number(object, "turnsLost", setup->arbiter->dump_turn_losses);
    admin_number(object, "overtaken", status.overtaken);
    admin_number(object, "lastSeq", status.last_seq);
    admin_number(object, "lastWallMs", status.last_wall_ms);
    admin_number(object, "lastDurationMs", status.last_duration_ms);
    admin_number(object, "lastPages", status.last_pages);
    admin_number(object, "lastSentBytes", status.last_sent_bytes);
    admin_number(object, "lastCheckedBytes", status.last_checked_bytes);
    admin_number(object, "lies", status.lies);
    admin_number(object, "lastEpochs", status.last_epochs);
    (void)json_object_set_new(object, "lastGap", json_boolean(status.last_gap));
    (void)json_object_set_new(
        object, "error", status.error ? json_string(mrn_error_name(status.error)) : json_null());
    (void)json_object_set_new(object, "why", admin_text(status.text));
    return object;
}

void admin_dumps_metrics(const struct admin_setup *setup, FILE *out) {
    struct dumper_status status;
    if (!setup->dumps)
        return;
    dumper_status(setup->dumps->dumper, &status);
#define METRICS_DUMPS
#include "common/metrics.def"
}

void admin_dumps_alarms(const struct admin_setup *setup, struct alarms *alarms) {
    struct dumper_status status;
    if (!setup->dumps)
        return;
    dumper_status(setup->dumps->dumper, &status);
    const uint64_t cut_seq = atomic_load(&mailbox_status(setup->mailbox)->log_cut_seq);
    if (status.error)
        ALARM_RAISE(alarms, dumps_fail, mrn_error_name(status.error), status.text);
    else if (status.last_lie)
        ALARM_RAISE(alarms, object_corrupted, status.lie);
    if (status.latest_known && cut_seq > status.latest_seq)
        ALARM_RAISE(alarms, journal_truncated, status.latest_seq, cut_seq);

    const uint64_t waited_s =
        dump_retention_overdue_s(setup->retention, clock_read_ns(CLOCK_MONOTONIC));
    if (waited_s)
        ALARM_RAISE(alarms, dumps_overdue, waited_s / 60);
    if (setup->retention->error)
        ALARM_RAISE(alarms, dumps_not_pruned, mrn_error_name(setup->retention->error),
                    setup->retention->text);
}
