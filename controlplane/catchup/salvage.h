/* salvage: gets the dataplane what one journal can add to its log (protocol.md §16): this node's own,
 * or a peer's through GET /v1/salvage, joined with what this node's journal has beyond it.
 *
 *   UP_SALVAGE --> data_dir/tmp/restore-salvage --> DOWN_SALVAGE, exactly once
 *
 * Threads: the loop's. Ownership: what the fields point to outlives the struct. */
#ifndef MAROON_SALVAGE_H
#define MAROON_SALVAGE_H

#include "common/mailbox.h"
#include "controlplane/arbiter/arbiter.h"
#include "controlplane/catchup/peer_request.h"
#include "controlplane/catchup/stretches.h"

struct salvage {
    const struct control_config *config;
    struct http_client *http;
    struct arbiter *arbiter;
    struct stretches *stretches;
    void (*send_down)(void *context, const struct mailbox_down *message);
    void *context;

    struct peer_request request;
    uint64_t after_seq;
    struct wire_hash after_hash;
    struct mailbox_down answer; /* its text is the path */
};

/* The fields above the blank line are set, and the others are zero at first. */
void salvage_begin(struct salvage *salvage, const struct mailbox_up *message);
/* Deletes the last file, unless it is still being made. */
void salvage_drop_file(struct salvage *salvage);
/* Cancels a download, and deletes the last file. */
void salvage_end(struct salvage *salvage);

#endif
