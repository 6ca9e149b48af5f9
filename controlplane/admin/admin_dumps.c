#include <inttypes.h>
#include <stdio.h>

#include "common/clock.h"
#include "common/metrics.h"
#include "common/text.h"
#include "controlplane/admin/admin.h"
#include "controlplane/dump/dump_retention.h"
#include "maroon/error.h"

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
    admin_number(object, "lastChangedPages", status.last_changed_pages);
    admin_number(object, "lastSentBytes", status.last_sent_bytes);
    admin_number(object, "lastSkippedBytes", status.last_skipped_bytes);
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

bool admin_dumps_alarm(const struct admin_setup *setup, char ret_text[ADMIN_ALARM_BYTES]) {
    struct dumper_status status;
    if (!setup->dumps)
        return false;
    dumper_status(setup->dumps->dumper, &status);
    if (status.error)
        snprintf(
            ret_text, ADMIN_ALARM_BYTES,
            "dumps fail (%s): %.320s; this stops no commit, but the journal is retained longer",
            mrn_error_name(status.error), status.text);
    uint64_t cut_seq = atomic_load(&mailbox_status(setup->mailbox)->log_cut_seq);
    bool hole = !status.error && status.latest_known && cut_seq > status.latest_seq;
    if (hole)
        snprintf(ret_text, ADMIN_ALARM_BYTES,
                 "the journal was truncated past the newest dump (epoch %" PRIu64
                 ") because it reached retain-bytes: this node cannot add the epochs up to %" PRIu64
                 " to a dump",
                 status.latest_seq, cut_seq);
    bool lie = !status.error && !hole && status.last_lie;
    if (lie)
        snprintf(
            ret_text, ADMIN_ALARM_BYTES,
            "the object store lost or corrupted an object: %.300s; the last dump uploaded it again",
            status.lie);
    if (status.error || hole || lie)
        text_clean_string(ret_text); /* JSON has no half characters */
    return status.error || hole || lie;
}

bool admin_dumps_overdue_alarm(const struct admin_setup *setup, char ret_text[ADMIN_ALARM_BYTES]) {
    uint64_t waited_s =
        setup->dumps ? dump_retention_overdue_s(setup->retention, clock_read_ns(CLOCK_MONOTONIC))
                     : 0;
    if (waited_s)
        snprintf(ret_text, ADMIN_ALARM_BYTES,
                 "dumps are overdue: no dump has finished for %" PRIu64
                 " min; run maroonctl dump now to see why",
                 waited_s / 60);
    return waited_s != 0;
}

bool admin_dumps_prune_alarm(const struct admin_setup *setup, char ret_text[ADMIN_ALARM_BYTES]) {
    if (!setup->dumps || !setup->retention->error)
        return false;
    snprintf(ret_text, ADMIN_ALARM_BYTES,
             "old dumps cannot be pruned (%s): %.320s; fix the cause, or keep all dumps with "
             "maroonctl set dump-keep 0",
             mrn_error_name(setup->retention->error), setup->retention->text);
    text_clean_string(ret_text);
    return true;
}
