#include "controlplane/revocation/revocation_etcd.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "common/mutant.h"
#include "maroon/error.h"

#define PAGE_KEYS 500
#define POLL_MS 1000
#define RETRY_MS 200
#define POLLS_PER_READ 60
#define PREFIX_BYTES 96

/* One request is in flight at a time; step() chooses the next. */
struct revocation_etcd {
    struct revocation_etcd_setup setup;
    struct revocation_etcd_status status;
    char prefix[PREFIX_BYTES], prefix_end[ETCD_KEY_MAX + 1];
    struct etcd_watch *watch;
    struct loop_timer timer;
    bool busy;  /* a request is in flight, or the pause after a failure lasts */
    bool stale; /* all keys must be read again */
    uint32_t polls;

    struct revocations *held; /* the subset of setup.names that etcd is known to hold */
    uint64_t key_count;       /* under the prefix, including keys that are not names */
    uint64_t read_revision;   /* of the first page */
    uint64_t polled_revision; /* of the last count or first page */

    const char *batch[ETCD_OPERATIONS_MAX]; /* names being written */
    uint32_t batch_count;
};

static void step(void *context);

static void notify(const struct revocation_etcd *keys) {
    if (keys->setup.changed)
        keys->setup.changed(keys->setup.context);
}

static void step_soon(struct revocation_etcd *keys) {
    if (!keys->busy)
        loop_timer_set(keys->setup.loop, &keys->timer, 0, step, keys);
}

static bool has_missing(const struct revocation_etcd *keys) {
    return revocations_count(keys->held) < revocations_count(keys->setup.names);
}

static bool must_write(const struct revocation_etcd *keys) {
    return !keys->setup.read_only && has_missing(keys);
}

static void succeeded(struct revocation_etcd *keys) {
    keys->busy = false;
    keys->status.failure[0] = '\0';
    bool more = keys->stale || must_write(keys);
    loop_timer_set(keys->setup.loop, &keys->timer, more ? 0 : POLL_MS, step, keys);
}

static void failed(struct revocation_etcd *keys, const char *message) {
    if (!keys->status.failure[0])
        mrn_log_warning("etcd_unavailable", "doing=revocations message=%s", mrn_log_quote(message));
    snprintf(keys->status.failure, sizeof keys->status.failure, "%s",
             message[0] ? message : "unexpected response");
    loop_timer_set(keys->setup.loop, &keys->timer, RETRY_MS + etcd_retry_delay_ms(keys->setup.etcd),
                   step, keys);
}

static void key_seen(struct revocation_etcd *keys, const char *key) {
    size_t prefix_bytes = strlen(keys->prefix);
    if (strncmp(key, keys->prefix, prefix_bytes) != 0)
        return;
    int error = revocations_add(keys->setup.names, key + prefix_bytes);
    if (!error || error == MRN_ERR_EXISTS)
        (void)revocations_add(keys->held, key + prefix_bytes);
    keys->status.overflow |= error == MRN_ERR_FULL;
}

/* ---- watching ---- */

static void on_change(void *context, const struct etcd_change *change) {
    struct revocation_etcd *keys = context;
    keys->stale |= change->kind == ETCD_CHANGE_COMPACTED;
    for (uint32_t i = 0; change->kind == ETCD_CHANGE_EVENTS && i < change->event_count; i++) {
        const struct etcd_event *event = &change->events[i];
        keys->stale |= event->deleted;
        keys->key_count += !event->deleted && event->kv.version == 1;
        if (!event->deleted)
            key_seen(keys, event->kv.key);
    }
    if (keys->stale)
        step_soon(keys);
    notify(keys);
}

/* ---- reading ---- */

static void read_page(struct revocation_etcd *keys, const char *from);

static void read_failed(struct revocation_etcd *keys, const char *message) {
    keys->stale = true;
    failed(keys, message);
}

static void on_page(void *context, const struct etcd_answer *answer) {
    struct revocation_etcd *keys = context;
    if (answer->error || answer->response_count != 1) {
        read_failed(keys, answer->message);
        return;
    }
    const struct etcd_response *page = &answer->responses[0];
    if (!keys->read_revision) {
        keys->read_revision = keys->polled_revision = answer->revision;
        keys->key_count = page->count;
    }
    for (uint32_t i = 0; i < page->kv_count; i++)
        key_seen(keys, page->kvs[i].key);
    if (page->more && page->kv_count > 0) {
        char from[ETCD_KEY_MAX + 1]; /* a blank sorts before every character of a name */
        snprintf(from, sizeof from, "%.254s ", page->kvs[page->kv_count - 1].key);
        read_page(keys, from);
    } else {
        keys->watch = etcd_watch_start(keys->setup.etcd, keys->prefix, keys->prefix_end,
                                       keys->read_revision + 1, on_change, keys);
        keys->stale = !keys->watch;
        keys->status.read = true;
        if (MUTANT(revocation_lost_in_etcd_restore))
            for (uint32_t i = 0; i < revocations_count(keys->setup.names); i++)
                (void)revocations_add(keys->held, revocations_name(keys->setup.names, i));
        if (has_missing(keys) && !keys->setup.read_only)
            mrn_log_info("revocations_missing", "in_etcd=%u known=%u",
                         revocations_count(keys->held), revocations_count(keys->setup.names));
        succeeded(keys);
    }
    notify(keys);
}

static void read_page(struct revocation_etcd *keys, const char *from) {
    if (etcd_range(keys->setup.etcd, from, keys->prefix_end, PAGE_KEYS, on_page, keys))
        read_failed(keys, "out of memory");
}

static void read_all(struct revocation_etcd *keys) {
    etcd_watch_stop(keys->watch);
    keys->watch = NULL;
    revocations_destroy(keys->held);
    keys->held = revocations_create();
    keys->read_revision = 0;
    keys->polls = 0;
    keys->status.overflow = false;
    if (keys->held)
        read_page(keys, keys->prefix);
    else
        read_failed(keys, "out of memory");
}

static void on_count(void *context, const struct etcd_answer *answer) {
    struct revocation_etcd *keys = context;
    if (answer->error || answer->response_count != 1) {
        read_failed(keys, answer->message);
        return;
    }
    keys->stale |= answer->responses[0].count != keys->key_count ||
                   answer->revision < keys->polled_revision || ++keys->polls == POLLS_PER_READ;
    keys->polled_revision = answer->revision;
    succeeded(keys);
}

/* ---- writing ---- */

static void on_written(void *context, const struct etcd_answer *answer) {
    struct revocation_etcd *keys = context;
    if (answer->error) {
        failed(keys, answer->message);
        return;
    }
    for (uint32_t i = 0; i < keys->batch_count; i++)
        (void)revocations_add(keys->held, keys->batch[i]);
    succeeded(keys);
    notify(keys);
}

static void fill_batch(struct revocation_etcd *keys) {
    uint32_t count = revocations_count(keys->setup.names);
    keys->batch_count = 0;
    for (uint32_t i = 0; i < count && keys->batch_count < ETCD_OPERATIONS_MAX; i++) {
        const char *name = revocations_name(keys->setup.names, i);
        if (!revocations_contain(keys->held, name))
            keys->batch[keys->batch_count++] = name;
    }
}

/* A second put of the same key changes nothing, so the transaction needs no comparison. */
static void write_batch(struct revocation_etcd *keys) {
    char paths[ETCD_OPERATIONS_MAX][PREFIX_BYTES + IDENTITY_NAME_BYTES];
    struct etcd_operation puts[ETCD_OPERATIONS_MAX];
    fill_batch(keys);
    for (uint32_t i = 0; i < keys->batch_count; i++) {
        snprintf(paths[i], sizeof paths[i], "%s%.63s", keys->prefix, keys->batch[i]);
        puts[i] = (struct etcd_operation){.kind = ETCD_OP_PUT, .key = paths[i], .value = "{}"};
    }
    struct etcd_txn txn = {.success = puts, .success_count = keys->batch_count};
    if (etcd_transaction(keys->setup.etcd, &txn, on_written, keys))
        failed(keys, "out of memory");
}

static void step(void *context) {
    struct revocation_etcd *keys = context;
    keys->busy = true;
    if (keys->stale)
        read_all(keys);
    else if (must_write(keys))
        write_batch(keys);
    else if (etcd_range(keys->setup.etcd, keys->prefix, keys->prefix_end, 1, on_count, keys))
        failed(keys, "out of memory");
}

struct revocation_etcd *revocation_etcd_open(const struct revocation_etcd_setup *setup) {
    struct revocation_etcd *keys = calloc(1, sizeof *keys);
    if (!keys)
        return NULL;
    keys->setup = *setup;
    keys->stale = true;
    snprintf(keys->prefix, sizeof keys->prefix, "/maroon/%.63s/revoked/", setup->cluster);
    etcd_prefix_end(keys->prefix, keys->prefix_end);
    step_soon(keys);
    return keys;
}

void revocation_etcd_close(struct revocation_etcd *keys) {
    if (!keys)
        return;
    etcd_watch_stop(keys->watch);
    etcd_forget(keys->setup.etcd, keys);
    loop_timer_clear(keys->setup.loop, &keys->timer);
    revocations_destroy(keys->held);
    free(keys);
}

void revocation_etcd_write(struct revocation_etcd *keys) {
    step_soon(keys);
}

bool revocation_etcd_holds(const struct revocation_etcd *keys, const char *name) {
    return !keys->stale && revocations_contain(keys->held, name);
}

struct revocation_etcd_status revocation_etcd_status(const struct revocation_etcd *keys) {
    struct revocation_etcd_status status = keys->status;
    status.complete = !keys->stale && !has_missing(keys);
    return status;
}
