/* snapshot: files of the runtime's whole state, taken for peers, fetched from the store or from
 * peers.
 *
 *   for a peer:  its GET /v1/snapshot --snapshot_want--> DOWN_SNAPSHOT_TAKE ...
 *                    UP_SNAPSHOT_READY --> its open chain
 *   for us:      UP_NEED_SNAPSHOT --> one source after the other, until something newer is here
 *
 * Sources (files go into data_dir/tmp)
 *   stretch  GET /v1/log-range: the epochs since, out of a peer's journal, or, without journals, what
 *            it has kept since it gave us its snapshot --> DOWN_LEARN
 *   store    the newest base --> DOWN_SNAPSHOT_RESTORE; the log after it --> DOWN_LEARN
 *   peer     GET /v1/snapshot --> DOWN_SNAPSHOT_RESTORE
 *
 * A snapshot is restored only once this node has all its key files. If copying them outlasts the peers'
 * journals, the node then needs another snapshot, which adds few files.
 *
 * A node that needs the same again after a stretch, because the dataplane could not use it, passes
 * that source over. A peer that does not answer is passed over at once.
 *
 * A node that has nothing begins with the store, which costs the peers nothing; what came after the
 * dump lies in their journals. Every peer is asked before the next source is tried. After the last
 * source, the node backs off and starts over.
 *
 * What a file holds is the dataplane's affair: it writes, checks and loads it.
 * Threads: the loop's. */
#ifndef MAROON_SNAPSHOT_H
#define MAROON_SNAPSHOT_H

#include "common/http/http_client.h"
#include "common/loop.h"
#include "common/mailbox.h"
#include "controlplane/arbiter/arbiter.h"
#include "controlplane/catchup/fetch_costs.h"
#include "controlplane/catchup/key_sources.h"
#include "controlplane/dump/dumper.h"
#include "runtime/snapshot/chain.h"

struct snapshot;

/* Retain `chain` to use it after this call. */
typedef void (*snapshot_ready)(void *context, int error, struct snapshot_chain *chain,
                               uint64_t seq);

struct snapshot_setup {
    struct loop *loop;
    struct http_client *http;
    const struct control_config *config;
    struct arbiter *arbiter; /* for the peers' admin addresses */
    void (*send_down)(void *context, const struct mailbox_down *message);
    /* The time since the node's last packet. NULL: no node is silent. */
    uint64_t (*silence_us)(void *context, uint8_t node);
    struct mailbox_status *(*status)(void *context); /* NULL once the dataplane has stopped */
    void *context;
    struct key_sources *key_sources; /* NULL: snapshots name no key files */
    uint32_t stall_ms;               /* a snapshot may make no progress for this long; 0: 60 s */
};

/* Makes and empties data_dir/tmp. Returns NULL when that fails. */
struct snapshot *snapshot_create(const struct snapshot_setup *setup);
/* Waiting `ready` callbacks are called with MRN_ERR_CLOSED. */
void snapshot_destroy(struct snapshot *snapshot);

/* A recent snapshot with seq > newer_than, taken now if need be. Calls `ready` once, possibly before
 * it returns. It reports NOT_FOUND if the state is not newer, TIMEOUT if the snapshot has stalled,
 * and AGAIN if it is still being written after `wait_ms` (0: no limit).
 *
 * A snapshot is recent for 10 s. */
void snapshot_want(struct snapshot *snapshot, uint64_t newer_than, uint32_t wait_ms,
                   snapshot_ready ready, void *context);

/* The oldest snapshot on disk that the journal continues. NOT_FOUND: there is none, or the journal
 * needs none. Other errors as for snapshot_chain_open. */
int snapshot_open_kept(const struct snapshot *snapshot, struct snapshot_chain **ret_chain);

/* The dumper's store is a source from now on; NULL: no more. */
void snapshot_use_store(struct snapshot *snapshot, struct dumper *dumper);

/* A bootstrap: the node lacks what its peers no longer keep. */
enum snapshot_stage {
    SNAPSHOT_IDLE = 0,
    SNAPSHOT_WAITING,   /* for another try */
    SNAPSHOT_STORE,     /* a dump is being fetched */
    SNAPSHOT_PEER,      /* a peer's snapshot is */
    SNAPSHOT_KEY_FILES, /* that it names are */
    SNAPSHOT_RESTORING,
    SNAPSHOT_STRETCH, /* epochs of a peer's journal are being fetched */
    SNAPSHOT_LEARNING /* and taken */
};
struct snapshot_bootstrap {
    enum snapshot_stage stage;
    uint64_t needed_seq;             /* newer than this */
    struct dump_progress progress;   /* STORE */
    uint64_t loaded_bytes;           /* PEER, STRETCH, KEY_FILES */
    uint64_t since_ns;               /* of the need, monotonic; 0: there was none */
    uint64_t from_store, from_peers; /* restored, of this process */
    uint64_t stretches;              /* learned, of this process */
    uint64_t failures;               /* fetches that came to nothing */
    uint64_t last_seq;               /* restored last */
    struct fetch_costs costs[FETCH_SOURCE_COUNT];
    bool taking; /* a snapshot for a peer or a dump is making progress here */
};
void snapshot_bootstrap(const struct snapshot *snapshot, struct snapshot_bootstrap *ret_bootstrap);
const char *snapshot_stage_name(enum snapshot_stage stage);

/* Messages of the mailbox. */
void snapshot_taken(struct snapshot *snapshot, const struct mailbox_up *message);
void snapshot_needed(struct snapshot *snapshot, const struct mailbox_up *message);
void snapshot_learned(struct snapshot *snapshot, const struct mailbox_up *message);
void snapshot_restored(struct snapshot *snapshot, const struct mailbox_up *message);

#endif
