/* initial_settings: has the leader of a new cluster propose the settings that its genesis lists.
 *
 * Every node waits until its state has them, so whichever node leads finishes the job. A repeated
 * proposal is harmless, because the state ignores an initial value for a setting that has been set
 * before (WIRE_SETTING_INITIAL).
 *
 * Threads: the loop's. Ownership: the arbiter and the mailbox outlive it. */
#ifndef MAROON_INITIAL_SETTINGS_H
#define MAROON_INITIAL_SETTINGS_H

#include "controlplane/arbiter/arbiter.h"

struct initial_settings {
    struct loop *loop;
    const struct arbiter_genesis *genesis;
    struct mailbox *mailbox;
    struct loop_timer timer;
    uint64_t sent, sent_ns; /* the last proposal, as wire_setting_pack */
};

void initial_settings_start(struct initial_settings *settings, const struct arbiter *arbiter,
                            struct mailbox *mailbox);
void initial_settings_stop(struct initial_settings *settings);

/* Returns the next one that this node's state lacks, as wire_setting_pack, or 0 if there is none. */
uint64_t initial_settings_next(const struct arbiter_genesis *genesis,
                               const struct mailbox_status *status);

#endif
