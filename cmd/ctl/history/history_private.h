/* Shared by the files of ctl/history. Errors as in history.h. */
#ifndef MAROON_CTL_HISTORY_PRIVATE_H
#define MAROON_CTL_HISTORY_PRIVATE_H

#include "controlplane/restore/restore_state.h"
#include "ctl/ctl_dump.h"
#include "ctl/history/history.h"

#define HISTORY_PATH_BYTES 480

struct history_node {
    const char *address; /* NULL: none is used */
    uint64_t cluster_id, last_epoch;
    struct wire_hash result_hash; /* after last_epoch */
    struct wire_hash genesis_hash;
    bool is_durable;
    char store_url[256]; /* of its dumps, or "" */
    bool relays_dumps;   /* it has some, and can send them */
    /* Its epochs, as downloaded pages of records in unlinked files. */
    struct history_page {
        uint8_t *bytes;
        size_t length_bytes;
    } *pages;
    uint32_t page_count;
};

struct history {
    struct history_request request;
    struct history_span span;
    struct snapshot_head head; /* of the base; for the empty state, of any later one */
    uint64_t state_bytes;      /* of the largest known snapshot */
    int base_fd;               /* an unlinked file; -1: not downloaded yet */
    char directory[HISTORY_PATH_BYTES - 32], file[HISTORY_PATH_BYTES]; /* temporary */
    uint64_t first_wanted; /* UINT64_MAX: not seen yet */
    bool may_be_dev;       /* the built-in applications are not known yet */
    struct restore_code code;
    struct runtime_body *bodies;
    struct history_node node;
    bool has_store;
    struct dump_command store;
    struct restore_state dumps; /* only its manifests are used */
    uint64_t store_end;         /* the last epoch that the store supplies */
    /* Of history_each. */
    history_visit *visit;
    void *user;
    const char *label;
    uint64_t after_epoch;
};

/* Whether the state after this epoch precedes the requested start. */
bool history_precedes(const struct history_request *request, uint64_t epoch, uint64_t time_us);

/* Refuses a start that is no longer kept. `where` is a subject, and `advice` says what keeps more. */
bool history_refuse_start(const char *where, uint64_t epoch, uint64_t time_us, const char *advice);

/* Whether the runtimes fit in memory, and the base on the disk. Needs `state_bytes`. */
bool history_fits(const struct history *history);

/* Passes an epoch above `after_epoch` to the visitor. Returns as a history_visit does. */
int history_deliver(struct history *history, const struct wire_record *record,
                    const struct wire_hash *result_hash, const struct wire_hash *state_hash);

/* ---- history_node.c ---- */

/* Makes a node the only source: sets the base, and downloads the epochs. */
bool history_node_open(struct history *history, const struct ctl_options *options);
/* Adds the epochs after the store's, if a node of that cluster responds and has them. */
void history_node_extend(struct history *history, const struct ctl_options *options);
/* Both download functions write history->file. */
bool history_node_download(struct history *history);
int history_node_each(struct history *history);
void history_node_close(struct history_node *node);

/* ---- history_relay.c ---- */

/* Opens history->store. `address` must outlive it. */
void history_relay_open(struct history *history, const struct ctl_options *options,
                        const char *address);

/* ---- history_store.c ---- */

bool history_store_open(struct history *history, const struct ctl_options *options);
/* The same, with the dumps that a node of this cluster relays. */
bool history_store_open_relayed(struct history *history, const struct ctl_options *options,
                                const struct history_node *node);
bool history_store_download(struct history *history);
int history_store_each(struct history *history);

#endif
