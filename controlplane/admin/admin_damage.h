/* admin_damage: status and alarms for damaged or rolled-back storage (protocol.md §16).
 *
 * Threads: the loop's. */
#ifndef MAROON_ADMIN_DAMAGE_H
#define MAROON_ADMIN_DAMAGE_H

#include "controlplane/admin/admin_request.h"

static inline bool admin_is_under_repair(const struct mailbox_facts *facts) {
    return facts->damage.bound_seq || facts->damage.is_torn;
}

/* Returns a text that names what this node waits for, or null. */
json_t *admin_damage_json(const struct mailbox_facts *facts);
/* Returns the newest dump and how it relates to the log, or null. */
json_t *admin_damage_dump_json(const struct admin_setup *setup);
void admin_damage_alarms(const struct admin_setup *setup, const struct mailbox_facts *facts,
                         struct alarms *alarms);

#endif
