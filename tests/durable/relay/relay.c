#include "relay.h"

enum mrn_code relay_run(struct mrn_task *task, const struct relay_plan *plan,
                        struct relay_nothing *response) {
    enum mrn_code code = relay_leg(task, &plan->first, response);
    if (code != MRN_CODE_OK)
        return code;
    code = relay_leg_call(task, &plan->second, response);
    return code == MRN_CODE_OK && plan->fails ? MRN_CODE_ABORTED : code;
}

enum mrn_code relay_leg(struct mrn_task *task, const struct relay_entry *entry,
                        struct relay_nothing *response) {
    if (entry->reversible)
        peer_reverse_on_failure(task, entry);
    return peer_credit(task, entry, response);
}

enum mrn_code relay_post(struct mrn_task *task, const struct relay_plan *plan,
                         struct relay_nothing *response) {
    (void)response;
    (void)peer_credit_ask(task, &plan->first);
    return MRN_CODE_OK;
}

static enum mrn_code record(uint32_t id, uint32_t effect) {
    struct relay_entry entry;
    relay_entry_get(id, &entry);
    entry.history = 10 * entry.history + effect;
    relay_entry_save(&entry);
    return MRN_CODE_OK;
}

enum mrn_code relay_credit(const struct relay_entry *entry, struct relay_nothing *response) {
    (void)response;
    return entry->refused ? MRN_CODE_FAILED_PRECONDITION : record(entry->id, 1);
}

enum mrn_code relay_reverse(const struct relay_entry *entry, struct relay_nothing *response) {
    (void)response;
    return record(entry->id, 2);
}

enum mrn_code relay_look(const struct relay_entry *entry, struct relay_entry *response) {
    relay_entry_get(entry->id, response);
    return MRN_CODE_OK;
}
