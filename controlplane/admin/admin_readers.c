#include "controlplane/admin/admin_readers.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/decimal.h"
#include "common/log.h"
#include "controlplane/catchup/reader_log.h"
#include "proto/wire_lineage.h"
#include "proto/wire_record.h"
#include "security/revocations.h"

#define STREAMING_TICK_MS 10
#define TICK_MS 50
#define KEEPALIVE_MS 1000
#define RECHECK_MS 1000
#define CONNECTED_MS 10000
#define BLOCK_BYTES 16384
#define NAME_BYTES 64

struct registration {
    uint64_t id, seen_ms; /* seen_ms 0: the entry is free */
    uint64_t retain_after, lag_ms;
    uint32_t level;
    char name[NAME_BYTES];
};

struct stream {
    struct admin_readers *readers;
    struct stream *next;
    struct admin_request *request; /* valid until the response has ended */
    const struct admin_route *route;
    struct log_chunk *chunk; /* that is being sent, or was last; NULL before the first */
    size_t offset;
    uint64_t after; /* the epochs up to here are sent, or in `chunk` */
    uint64_t sent_ms, checked_ms;
    bool suspended;
};

struct admin_readers {
    struct admin *admin;
    struct epoch_tap *tap; /* NULL once stopped */
    struct loop_timer timer;
    struct recent_log recent;
    struct reader_log *on_disk; /* NULL with a journal, and before the first reader */
    struct registration registrations[ADMIN_READERS_MAX];
    struct stream *streams;
    uint32_t stream_count;
};

/* ---- the timer ---- */

static void resume(struct stream *stream) {
    if (!stream->suspended)
        return;
    stream->suspended = false;
    MHD_resume_connection(stream->request->connection);
    admin_run_soon(stream->readers->admin);
}

/* Without a journal, dumps take their epochs from the readers' log. */
static bool serves_dumps(const struct admin_readers *readers) {
    return readers->admin->setup.dumps && !readers->admin->setup.config->durable;
}

static void open_log(struct admin_readers *readers) {
    const struct control_config *config = readers->admin->setup.config;
    if (!config->durable && !readers->on_disk)
        readers->on_disk =
            reader_log_create(readers->admin->loop, config->data_dir, config->retain_bytes);
}

/* Forgets readers that have been gone too long. Returns whether one is left, or dumps need the log. */
static bool update_retention(struct admin_readers *readers) {
    uint64_t now_ms = clock_now_ms(), retain_after = UINT64_MAX;
    if (serves_dumps(readers))
        retain_after = dump_turns_retain_after(readers->admin->setup.dumps);
    bool any = retain_after != UINT64_MAX;
    for (int i = 0; i < ADMIN_READERS_MAX; i++) {
        struct registration *entry = &readers->registrations[i];
        if (entry->seen_ms && now_ms - entry->seen_ms >= ADMIN_READER_RETAINED_MS) {
            mrn_log_info("reader_gone", "name=%s", mrn_log_quote(entry->name));
            entry->seen_ms = 0;
        }
        any |= entry->seen_ms != 0;
        if (entry->seen_ms && entry->retain_after < retain_after)
            retain_after = entry->retain_after;
    }
    atomic_store(&readers->tap->retain_after, retain_after);
    return any;
}

static void fill(struct admin_readers *readers) {
    bool grew = recent_log_fill(&readers->recent, readers->tap);
    uint64_t now_ms = clock_now_ms();
    for (struct stream *stream = readers->streams; stream; stream = stream->next)
        if (grew || now_ms - stream->sent_ms >= KEEPALIVE_MS)
            resume(stream);
}

static void on_tick(void *context) {
    struct admin_readers *readers = context;
    bool wanted = update_retention(readers) || readers->streams;
    atomic_store(&readers->tap->open, wanted);
    fill(readers);
    if (!wanted)
        recent_log_clear(&readers->recent);
    if (readers->on_disk)
        wanted |= reader_log_update(readers->on_disk, &readers->recent,
                                    atomic_load(&readers->tap->retain_after));
    if (wanted || serves_dumps(readers))
        loop_timer_set(readers->admin->loop, &readers->timer,
                       readers->streams ? STREAMING_TICK_MS : TICK_MS, on_tick, readers);
}

/* Returns an epoch after which the tap passes all. */
static uint64_t open_tap(struct admin_readers *readers) {
    atomic_store(&readers->tap->open, true);
    if (!readers->timer.set)
        loop_timer_set(readers->admin->loop, &readers->timer, STREAMING_TICK_MS, on_tick, readers);
    return mailbox_executing_seq(mailbox_status(readers->admin->setup.mailbox));
}

/* ---- streams ---- */

/* Returns 1 if the stream has bytes to send, 0 if it must wait, or -1 if its next epoch is gone. */
static int advance(struct stream *stream) {
    const struct recent_log *recent = &stream->readers->recent;
    if (stream->chunk && stream->offset < stream->chunk->bytes)
        return 1;
    struct log_chunk *next = stream->chunk && stream->chunk->next
                                 ? stream->chunk->next
                                 : recent_log_find(recent, stream->after + 1);
    if (!next)
        return recent->newest && recent->newest->last_epoch > stream->after ? -1 : 0;
    log_chunk_release(stream->chunk);
    stream->chunk = log_chunk_retain(next);
    stream->offset = log_chunk_offset(next, stream->after + 1);
    stream->after = next->last_epoch;
    return 1;
}

/* Whether an epoch above `after` was executed without reaching the recent log: the tap was full or closed,
 * or the node loaded a snapshot. In an idle cluster, no later epoch would reveal that gap. */
static bool has_missed(const struct admin_readers *readers, const struct mailbox_facts *facts,
                       uint64_t after) {
    return facts->exec_seq > after && !recent_log_find(&readers->recent, after + 1) &&
           atomic_load(&readers->tap->head) == atomic_load(&readers->tap->tail);
}

static bool may_continue(struct stream *stream) {
    struct mailbox_facts facts;
    uint64_t now_ms = clock_now_ms();
    if (!stream->readers->tap)
        return false;
    if (now_ms - stream->checked_ms < RECHECK_MS)
        return true;
    mailbox_facts_read(mailbox_status(stream->readers->admin->setup.mailbox), &facts);
    if (facts.role == MAILBOX_ROLE_QUARANTINED ||
        has_missed(stream->readers, &facts, stream->after) ||
        !admin_request_is_allowed(stream->request, stream->route))
        return false;
    stream->checked_ms = now_ms;
    return true;
}

static ssize_t read_stream(void *context, uint64_t position, char *buffer, size_t capacity_bytes) {
    static const struct wire_record_head keepalive = {.record_bytes = sizeof keepalive};
    (void)position;
    struct stream *stream = context;
    struct admin *admin = stream->readers->admin;
    size_t count = 0;
    int state = may_continue(stream) ? 1 : -1;
    admin->idle_runs = 0;
    while (state > 0 && count < capacity_bytes && (state = advance(stream)) > 0) {
        size_t left = stream->chunk->bytes - stream->offset;
        size_t part = left < capacity_bytes - count ? left : capacity_bytes - count;
        memcpy(buffer + count, stream->chunk->records + stream->offset, part);
        stream->offset += part;
        count += part;
    }
    if (!count && state < 0)
        return MHD_CONTENT_READER_END_OF_STREAM;
    if (!count && clock_now_ms() - stream->sent_ms >= KEEPALIVE_MS &&
        capacity_bytes >= sizeof keepalive) {
        count = sizeof keepalive;
        memcpy(buffer, &keepalive, count);
    }
    if (count) {
        stream->sent_ms = clock_now_ms();
    } else if (!stream->suspended) {
        stream->suspended = true;
        MHD_suspend_connection(stream->request->connection);
    }
    return (ssize_t)count;
}

static void free_stream(void *context) {
    struct stream *stream = context, **link = &stream->readers->streams;
    while (*link != stream)
        link = &(*link)->next;
    *link = stream->next;
    stream->readers->stream_count--;
    log_chunk_release(stream->chunk);
    free(stream);
}

bool admin_readers_stream(struct admin_request *request, uint64_t after,
                          enum MHD_Result *ret_result) {
    struct admin_readers *readers = request->admin->setup.readers;
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(request->admin->setup.mailbox), &facts);
    if (readers->stream_count >= ADMIN_READERS_MAX || after == UINT64_MAX ||
        facts.role == MAILBOX_ROLE_QUARANTINED)
        return false;
    uint64_t executing = open_tap(readers);
    fill(readers);
    const struct recent_log *recent = &readers->recent;
    bool is_next = recent->newest && recent->newest->last_epoch == after && after + 1 >= executing;
    bool is_to_come = facts.exec_seq <= after && (after >= executing || is_next);
    if (!is_to_come && !recent_log_find(recent, after + 1))
        return false;
    *ret_result = MHD_NO;
    struct stream *stream = malloc(sizeof *stream);
    if (!stream)
        return true;
    *stream = (struct stream){.readers = readers,
                              .next = readers->streams,
                              .request = request,
                              .route = request->route,
                              .after = after,
                              .checked_ms = clock_now_ms()};
    readers->streams = stream;
    readers->stream_count++;
    struct MHD_Response *response = MHD_create_response_from_callback(
        MHD_SIZE_UNKNOWN, BLOCK_BYTES, read_stream, stream, free_stream);
    if (!response) {
        free_stream(stream);
        return true;
    }
    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, "application/octet-stream");
    MHD_add_response_header(response, "X-Accel-Buffering", "no"); /* nginx would hold epochs back */
    *ret_result = admin_queue(request->connection, MHD_HTTP_OK, response);
    return true;
}

/* ---- registrations ---- */

/* The entry of this reader, or else a free one, or else that of the reader that has been gone longest.
 * NULL if all readers are connected. */
static struct registration *entry_for(struct admin_readers *readers, uint64_t id) {
    struct registration *oldest = readers->registrations;
    for (int i = 0; i < ADMIN_READERS_MAX; i++) {
        struct registration *entry = &readers->registrations[i];
        if (entry->seen_ms && entry->id == id)
            return entry;
        oldest = entry->seen_ms < oldest->seen_ms ? entry : oldest;
    }
    return !oldest->seen_ms || clock_now_ms() - oldest->seen_ms >= CONNECTED_MS ? oldest : NULL;
}

static bool parse_registration(struct admin_request *request, struct registration *ret_entry) {
    const char *id = admin_request_argument(request, "id");
    const char *name = admin_request_argument(request, "name");
    const char *level = admin_request_argument(request, "level");
    const char *after = admin_request_argument(request, "after");
    const char *lag = admin_request_argument(request, "lag_ms");
    uint64_t number = 0;
    *ret_entry = (struct registration){.seen_ms = clock_now_ms(), .retain_after = UINT64_MAX};
    if (!id || !name || !level || strlen(name) >= NAME_BYTES || !decimal_read(id, &ret_entry->id) ||
        !decimal_read(level, &number) || number > INT32_MAX ||
        (after && !decimal_read(after, &ret_entry->retain_after)) ||
        (lag && !decimal_read(lag, &ret_entry->lag_ms)))
        return false;
    ret_entry->level = (uint32_t)number;
    memcpy(ret_entry->name, name, strlen(name) + 1);
    return true;
}

/* The members have the names that they have in /v1/status. */
static char *describe_node(const struct admin_setup *setup, uint64_t executing) {
    struct mailbox_facts facts;
    char hash[2 * sizeof facts.result_hash.bytes + 1], genesis[sizeof hash];
    mailbox_facts_read(mailbox_status(setup->mailbox), &facts);
    sodium_bin2hex(hash, sizeof hash, facts.result_hash.bytes, sizeof facts.result_hash.bytes);
    sodium_bin2hex(genesis, sizeof genesis, setup->identity->genesis_hash.bytes,
                   sizeof setup->identity->genesis_hash);
    json_t *root =
        json_pack("{ss si ss ss si}", "role", admin_role_name(facts.role), "level",
                  (int)facts.level, "resultHash", hash, "genesisHash", genesis, "revokedNames",
                  (int)revocations_count(security_revocations(setup->config->security)));
    const char *name = setup->config->cluster;
    struct wire_lineage lineage = wire_lineage_make(&setup->identity->origin_hash, name,
                                                    strlen(name), setup->identity->node_count);
    admin_number(root, "clusterId", setup->identity->cluster_id);
    admin_number(root, "origin", lineage.origin);
    admin_number(root, "founding", lineage.founding);
    admin_number(root, "commitSeq", facts.commit_seq);
    admin_number(root, "execSeq", facts.exec_seq);
    admin_number(root, "executingSeq", executing);
    char *text = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return text;
}

enum MHD_Result admin_readers_register(struct admin *admin, struct admin_request *request) {
    struct admin_readers *readers = admin->setup.readers;
    struct registration wanted;
    if (!parse_registration(request, &wanted))
        return admin_reply_message(
            request->connection, MHD_HTTP_BAD_REQUEST,
            "id, level, after and lag_ms must be numbers, and name at most 63 bytes");
    struct registration *entry = entry_for(readers, wanted.id);
    if (!entry)
        return admin_reply_message(request->connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                                   "this node has 32 readers, which is the limit; stop one");
    open_log(readers);
    if (!entry->seen_ms || entry->id != wanted.id)
        mrn_log_info("reader_registered", "name=%s", mrn_log_quote(wanted.name));
    *entry = wanted;
    (void)update_retention(readers);
    return admin_reply(request->connection, MHD_HTTP_OK, "application/json",
                       describe_node(&admin->setup, open_tap(readers)));
}

json_t *admin_readers_json(const struct admin_readers *readers) {
    json_t *array = json_array();
    for (int i = 0; readers && i < ADMIN_READERS_MAX; i++) {
        const struct registration *entry = &readers->registrations[i];
        if (!entry->seen_ms)
            continue;
        json_t *object = json_pack("{so si sb sn}", "name", admin_text(entry->name), "newestLevel",
                                   (int)entry->level, "connected",
                                   clock_now_ms() - entry->seen_ms < CONNECTED_MS, "retainsAfter");
        admin_number(object, "id", entry->id);
        admin_number(object, "lagMs", entry->lag_ms);
        if (entry->retain_after != UINT64_MAX)
            admin_number(object, "retainsAfter", entry->retain_after);
        (void)json_array_append_new(array, object);
    }
    return array;
}

/* ---- starting and stopping ---- */

struct admin_readers *admin_readers_open(struct admin *admin) {
    struct admin_readers *readers = calloc(1, sizeof *readers);
    if (!readers)
        return NULL;
    readers->admin = admin;
    readers->tap = mailbox_epoch_tap(admin->setup.mailbox);
    if (serves_dumps(readers)) {
        open_log(readers);
        (void)open_tap(readers);
    }
    return readers;
}

void admin_readers_stop(struct admin_readers *readers) {
    if (!readers || !readers->tap)
        return;
    atomic_store(&readers->tap->open, false);
    readers->tap = NULL;
    loop_timer_clear(readers->admin->loop, &readers->timer);
    reader_log_destroy(readers->on_disk);
    for (struct stream *stream = readers->streams; stream; stream = stream->next)
        resume(stream);
}

void admin_readers_close(struct admin_readers *readers) {
    if (readers)
        recent_log_clear(&readers->recent);
    free(readers);
}
