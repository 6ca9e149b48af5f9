/* A runtime with the versions of documents.proto, and a model of its rows. */
#ifndef MAROON_TESTS_RUNTIME_DOCUMENTS_H
#define MAROON_TESTS_RUNTIME_DOCUMENTS_H

#include "orders.h"
#include "runtime/exec/module.h"

/* In the order of the program's arguments. Those after NEW cannot follow NEW. */
enum documents_version {
    DOCUMENTS_BOUNDED,
    DOCUMENTS_OLD,
    DOCUMENTS_NEW,
    DOCUMENTS_INDEXED,      /* `text` and `data` have bounds and indexes; may follow at level 9 */
    DOCUMENTS_LIST_BOUND,   /* `items` has a bound */
    DOCUMENTS_ONEOF_ADDED,  /* `score` is in the oneof */
    DOCUMENTS_NUMBER_USED,  /* the number of `note` is a number's */
    DOCUMENTS_ZIGZAG,       /* `count` has another encoding */
    DOCUMENTS_WITHOUT_DATA, /* `data` is gone; it may follow, but cannot save documents */
    DOCUMENTS_VERSIONS
};

/* ---- the model ---- */

struct value { /* letters that follow from the seed */
    uint32_t length_bytes, seed;
};

struct item {
    struct value name, note;
    int64_t count;
};

enum { ITEMS_MAX = 5, NAMED_MAX = 3, NODES_MAX = 3, PARTS_MAX = 2 };

struct document {
    uint64_t id;
    struct value text, data;
    struct item items[ITEMS_MAX], named[NAMED_MAX];
    uint32_t item_count;
    bool has_named[NAMED_MAX];
    struct value labels[NODES_MAX];
    uint32_t weights[NODES_MAX], node_count;
    enum { PAYMENT_NONE, PAYMENT_CASH, PAYMENT_CARD } payment;
    struct value card;
    uint32_t cash;
    double score;
    struct value parts[PARTS_MAX];
    uint32_t part_count;
};

struct encoding {
    uint8_t *bytes; /* the caller frees them */
    size_t length_bytes;
};

/* The canonical protobuf of what this version sees. */
struct encoding document_encode(const struct document *document, enum documents_version version);

/* ---- the runtime ---- */

extern char **documents_sets; /* paths of the descriptor sets */
extern struct feed *documents_feed;
extern enum documents_version documents_active;

void documents_open(enum documents_version version, uint64_t state_bytes);
/* The same with the new version as an application of the configuration, as `maroonctl app test` runs it. */
void documents_open_configured(void);
void documents_close(void);
/* Both run in an epoch with a call, so that few rows move to the new layout at once. */
struct runtime_order_outcome documents_deploy(enum documents_version version);
struct runtime_order_outcome documents_prune(void);
/* Continues in another runtime, from a snapshot. */
void documents_restart(void);

/* Runs a function as a method, in an epoch of its own. */
typedef uint32_t documents_job(const void *user);
const struct kept *documents_run(documents_job *job, const void *user);
/* The same between epochs, as a read. Returns its code. */
uint32_t documents_read(documents_job *job, const void *user);

/* Starts a durable call of the active version, which sleeps. There is one at a time. */
void documents_start_waiting(void);
/* Ends the sleep, and runs the job as the call's last step, with documents_active set to the call's
 * version. Returns the result, or NULL if the call was paused. */
const struct kept *documents_wake(documents_job *job, const void *user);

/* Within a job: saves a document as the active version has it. */
void documents_save(const struct document *document);
/* Within a job: fails the test unless the active version's struct holds this document. */
void documents_assert_row(const void *row, const struct document *document);

#endif
