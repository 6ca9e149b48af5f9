#include "controlplane/admin/admin_damage.h"

#include <inttypes.h>

#include "common/text.h"
#include "controlplane/rollback.h"

static json_t *lacking_text(const struct mailbox_facts *facts) {
    const uint64_t first_seq = facts->acknowledged_seq + 1, last_seq = facts->damage.bound_seq;
    if (!admin_is_under_repair(facts))
        return NULL;
    if (!last_seq)
        return json_sprintf("its last write is unreadable, and may have held epoch %" PRIu64,
                            first_seq);
    if (first_seq >= last_seq)
        return json_sprintf("it lacks epoch %" PRIu64, last_seq);
    return json_sprintf("it lacks epoch %" PRIu64 ", and needs the log up to epoch %" PRIu64,
                        first_seq, last_seq);
}

static json_t *missing_text(const struct mailbox_facts *facts) {
    return facts->damage.missing_seq
               ? json_sprintf("epoch %" PRIu64 " was committed, and no voter that responds has it",
                              facts->damage.missing_seq)
               : NULL;
}

json_t *admin_damage_json(const struct mailbox_facts *facts) {
    json_t *text = lacking_text(facts);
    text = text ? text : missing_text(facts);
    return text ? text : json_null();
}

json_t *admin_damage_dump_json(const struct admin_setup *setup) {
    static const char *const verdicts[] = {[ROLLBACK_REACHED] = "reached",
                                           [ROLLBACK_CHECKING] = "checking",
                                           [ROLLBACK_AHEAD] = "ahead",
                                           [ROLLBACK_UNKNOWN] = "unknown",
                                           [ROLLBACK_DIVERGED] = "diverged"};
    const struct rollback *rollback = setup->rollback;
    char hash[2 * sizeof(struct wire_hash) + 1];
    if (!rollback || !rollback->dump.seq)
        return json_null();
    dump_name_text(&rollback->dump.hash, hash);
    json_t *object =
        json_pack("{s:s, s:s}", "epochHash", hash, "state", verdicts[rollback->verdict]);
    admin_number(object, "seq", rollback->dump.seq);
    return object;
}

static bool is_unrepaired(const struct mailbox_damage *counts) {
    return atomic_load(&counts->found) > atomic_load(&counts->repaired);
}

void admin_damage_alarms(const struct admin_setup *setup, const struct mailbox_facts *facts,
                         struct alarms *alarms) {
    const struct mailbox_status *status = mailbox_status(setup->mailbox);
    const bool in_journal = is_unrepaired(&status->storage.journal);
    if (!admin_is_under_repair(facts) && (in_journal || is_unrepaired(&status->storage.snapshots)))
        ALARM_RAISE(alarms, disk_damaged, in_journal ? "journal" : "snapshot");

    const uint32_t damaged_files = atomic_load(&status->key_files.damaged);
    if (damaged_files)
        ALARM_RAISE(alarms, key_file_damaged, damaged_files);
    char problem[MAILBOX_KEY_PROBLEM_BYTES];
    if (mailbox_text_load(status->key_files.problem, problem, sizeof problem))
        ALARM_RAISE(alarms, key_file_unavailable, text_clean_string(problem));

    json_t *lacking = lacking_text(facts), *missing = missing_text(facts);
    if (lacking)
        ALARM_RAISE(alarms, node_under_repair, json_string_value(lacking));
    if (missing)
        ALARM_RAISE(alarms, published_epoch_missing, json_string_value(missing));
    if (setup->rollback && rollback_has_diverged(setup->rollback))
        ALARM_RAISE(alarms, history_diverged);
    const struct loss *loss = setup->config->loss;
    if (loss && loss->attempt)
        ALARM_RAISE(alarms, commits_stopped,
                    loss->has_target ? "maroonctl restore has stopped it"
                                     : "maroonctl accept-loss has stopped it",
                    "if that command has ended, repeat it, or restart the node");
    json_decref(lacking);
    json_decref(missing);
}
