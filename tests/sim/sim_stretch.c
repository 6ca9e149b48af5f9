/* Epochs with their bodies out of a peer's journal, or, without journals, out of its trail. Who
 * reads it and who takes them are the programs' own (dump_journal.h, learn_take.h); here are the
 * journal, the way, and the replica. */
#include "tests/sim/sim.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include <maroon/error.h>

#include "controlplane/catchup/salvage_read.h"
#include "controlplane/dump/dump_journal.h"
#include "controlplane/dump/dump_stretch.h"
#include "dataplane/journal/journal_follow.h"
#include "dataplane/stages/learn_take.h"
#include "dataplane/stages/trail.h"
#include "runtime/runtime.h"
#include "tests/sim/storage/storage.h"

#define ENOUGH 1 /* what emit returns when the answer is full */
#define STALL_NS (5 * SIM_SECOND)
#define PLACE_SHIFT 5 /* of a record: a mark each 64, of dump_journal's 2,048 */
#define PATIENCE_RECORDS (8 * 64)
#define RECORD_ROOM (sizeof(uint64_t) + WIRE_PACKET_MAX_BYTES)

/* One simulation runs at a time in a thread, one reading at a time in it. */
static _Thread_local const struct sim_journal *reading;

/* ---- what the peer reads ---- */

/* Without real storage: what was written, stable or not. */
SIM_WRAP(int, journal_follow, const char *directory, uint64_t from, journal_follow_fn *each,
         void *context, char text[JOURNAL_TEXT_BYTES]) {
    static const enum journal_kind kinds[] = {[SIM_RECORD_PROMISE] = JOURNAL_PROMISE,
                                              [SIM_RECORD_EPOCH] = JOURNAL_EPOCH,
                                              [SIM_RECORD_BODY] = JOURNAL_BODY,
                                              [SIM_RECORD_DROP] = JOURNAL_DROP,
                                              [SIM_RECORD_COMMIT] = JOURNAL_COMMIT};
    if (sim_storage_running)
        return __real_journal_follow(directory, from, each, context, text);
    uint64_t to = reading->writing > reading->stable ? reading->writing : reading->stable;
    from >>= PLACE_SHIFT;
    for (uint64_t i = from > reading->first ? from : reading->first; i < to; i++) {
        const struct sim_record *record = sim_journal_record(reading, i);
        uint64_t number = record->kind == SIM_RECORD_EPOCH ? record->token : record->id;
        uint8_t bytes[RECORD_ROOM];
        assert(record->length_bytes <= sizeof bytes - sizeof number);
        memcpy(bytes, &number, sizeof number);
        if (record->length_bytes)
            memcpy(bytes + sizeof number, record->bytes, record->length_bytes);
        int error = each(context, kinds[record->kind], i << PLACE_SHIFT, bytes,
                         (uint32_t)sizeof number + record->length_bytes);
        if (error)
            return error;
    }
    return 0;
}

struct answer {
    struct dump_bytes records;
    uint64_t left; /* epochs that fit in */
};

static int answer_add(void *context, uint64_t seq, const struct wire_hash *hash, const void *record,
                      size_t count) {
    struct answer *answer = context;
    (void)seq, (void)hash;
    if (!dump_bytes_add(&answer->records, record, count))
        abort();
    return --answer->left ? 0 : ENOUGH;
}

static void read_from(struct sim *sim, const struct sim_node *from, struct dump_journal *reader,
                      const struct dump_journal_span *span, struct answer *answer) {
    char text[DUMP_TEXT_BYTES];
    reading = &from->journal;
    if (from->storage)
        snprintf(reader->directory, sizeof reader->directory, "%s/journal",
                 from->storage->data_dir);
    int error = dump_journal_read(reader, span, answer_add, answer, text);
    if (from->storage && reader->met_hole)
        journal_hurry_scrub(storage_journal(from->storage->storage));
    reader->met_hole = false;
    if (error == MRN_ERR_CORRUPT && from->storage && from->storage->is_dead)
        return;
    if (error == MRN_ERR_CORRUPT || error == MRN_ERR_NO_MEMORY)
        sim_fail(sim, "stretch", "n%u's journal: %s", from->index, text);
}

/* As stretches.c does it: from the last mark that serves. From there comes what would come from the
 * first record, but for bodies that waited for their epoch for very long. */
static void answer_read(struct sim *sim, struct sim_node *from,
                        const struct dump_journal_span *span, struct answer *answer) {
    struct dump_journal whole = {.place = 0};
    struct answer marked = {.left = answer->left};
    if (!from->reader && !(from->reader = calloc(1, sizeof *from->reader)))
        abort();
    from->reader->place = dump_journal_place(from->reader, span->after_seq);
    read_from(sim, from, from->reader, span, &marked);
    read_from(sim, from, &whole, span, answer);
    bool young = !from->storage && from->journal.next - from->journal.first <= PATIENCE_RECORDS;
    size_t both =
        marked.records.count < answer->records.count ? marked.records.count : answer->records.count;
    if ((young && marked.records.count != answer->records.count) ||
        (both && memcmp(marked.records.at, answer->records.at, both) != 0))
        sim_fail(sim, "stretch",
                 "n%u's journal after %llu: %zu bytes from its mark, %zu from the beginning",
                 from->index, (unsigned long long)span->after_seq, marked.records.count,
                 answer->records.count);
    dump_bytes_free(&marked.records);
}

/* ---- without journals ---- */

struct sim_trail {
    struct dump_bytes records;
    uint64_t left; /* epochs until it is full */
};

void sim_trail_begin(struct sim *sim, struct sim_node *node) {
    if (node->trail)
        return;
    node->trail = calloc(1, sizeof *node->trail);
    if (!node->trail)
        abort();
    node->trail->left = sim_random_exponential(&sim->random[SIM_STREAM_DISK], 1000);
}

void sim_trail_free(struct sim_node *node) {
    if (node->trail)
        dump_bytes_free(&node->trail->records);
    free(node->trail);
    node->trail = NULL;
}

void sim_trail_add(struct sim *sim, struct sim_node *node, const uint8_t *epoch, uint32_t count) {
    struct runtime_body bodies[WIRE_EPOCH_BODIES_MAX];
    if (!node->trail)
        return;
    if (node->trail->left-- == 0) {
        sim_trail_free(node);
        return;
    }
    for (uint32_t i = 0; i < count; i++)
        bodies[i] = (struct runtime_body){sim->bodies[i].id, sim->bodies[i].bytes,
                                          sim->bodies[i].length_bytes};
    struct dump_bytes *records = &node->trail->records;
    size_t bytes = trail_record(NULL, epoch, bodies, count);
    if (!dump_bytes_reserve(records, bytes))
        abort();
    records->count += trail_record(records->at + records->count, epoch, bodies, count);
}

static void trail_read(const struct sim_trail *trail, uint64_t after_seq, struct answer *answer) {
    const struct dump_bytes *records = &trail->records;
    struct wire_record record;
    bool begun = false;
    for (size_t at = 0; at < records->count && answer->left;) {
        int64_t length = wire_record_next(records->at + at, records->count - at, &record);
        assert(length > 0);
        begun |= record.seq == after_seq + 1;
        if (begun)
            (void)answer_add(answer, record.seq, &record.hash, records->at + at, (size_t)length);
        at += (size_t)length;
    }
}

/* Frees `records`. */
static struct sim_stretch *stretch_of(struct dump_bytes *records, const struct sim_node *from) {
    struct sim_stretch *stretch = malloc(sizeof *stretch + records->count);
    if (!stretch)
        abort();
    *stretch = (struct sim_stretch){.count = records->count, .peer = from->index};
    if (records->count)
        memcpy(stretch->bytes, records->at, records->count);
    dump_bytes_free(records);
    return stretch;
}

bool sim_stretch_ask(struct sim *sim, struct sim_node *node, struct sim_node *from,
                     uint64_t after_seq) {
    struct sim_random *random = &sim->random[SIM_STREAM_NODE];
    uint64_t most = sim_random_chance(random, 500000) ? 4 : 200;
    struct answer answer = {.left = 1 + sim_random_below(random, most)};
    struct dump_journal_span span = {.after_seq = after_seq,
                                     .to_seq = from->runtime->exec_seq,
                                     .to_hash = from->runtime->epoch_hash,
                                     .digest_key = sim->body_key.key};
    if (span.to_seq <= after_seq)
        return false;
    if (sim->config.replica.durable)
        answer_read(sim, from, &span, &answer);
    else if (from->trail)
        trail_read(from->trail, after_seq, &answer);
    sim->tally[SIM_TALLY_trail] += answer.records.count && !sim->config.replica.durable;
    if (!answer.records.count) {
        dump_bytes_free(&answer.records);
        return false;
    }
    struct sim_stretch *stretch = stretch_of(&answer.records, from);
    node->stretched_seq = after_seq;
    sim_at(sim, sim->now_ns + sim_random_exponential(random, 5 * SIM_MS), SIM_EVENT_STRETCH,
           node->index, node->life, 0, stretch);
    return true;
}

/* ---- salvage ---- */

void sim_salvage_ask(struct sim *sim, struct sim_node *node, const struct replica_action *action) {
    struct sim_random *random = &sim->random[SIM_STREAM_DISK];
    if (!node->storage)
        sim_fail(sim, "action contract", "n%u salvages, but is not damaged", node->index);
    struct salvage_request *request = malloc(sizeof *request);
    if (!request)
        abort();
    *request = (struct salvage_request){.after_seq = action->seq,
                                        .digest_key = sim->body_key.key,
                                        .bytes_max = 4096u << sim_random_below(random, 10)};
    memcpy(&request->after_hash, action->tail, sizeof request->after_hash);
    sim_at(sim, sim->now_ns + sim_random_exponential(random, SIM_MS), SIM_EVENT_SALVAGE,
           node->index, node->life, action->peer, request);
}

static int salvage_write(void *records, const void *bytes, size_t count) {
    return dump_bytes_add(records, bytes, count) ? 0 : MRN_ERR_NO_MEMORY;
}

static int salvage_from(const struct sim_node *from, struct salvage_request request,
                        struct dump_bytes *records) {
    char directory[SIM_PATH_BYTES];
    snprintf(directory, sizeof directory, "%s/journal", from->storage->data_dir);
    request.directory = directory;
    request.write = salvage_write;
    request.context = records;
    return from->up && !from->storage->is_dead ? salvage_read(&request) : MRN_ERR_UNAVAILABLE;
}

/* Replaces a peer's offer if the node's own journal adds to it. */
static int salvage_join(const struct sim_node *node, struct salvage_request request,
                        struct dump_bytes *offer) {
    struct dump_bytes joined = {0};
    request.offer = offer->at;
    request.offer_bytes = offer->count;
    int error = salvage_from(node, request, &joined);
    dump_bytes_free(error ? &joined : offer);
    if (!error)
        *offer = joined;
    return error == MRN_ERR_NOT_FOUND ? 0 : error;
}

void sim_salvage_read(struct sim *sim, struct sim_node *node, uint8_t source, void *asked) {
    const struct sim_node *from = &sim->nodes[source];
    const struct salvage_request *request = asked;
    struct dump_bytes records = {0};
    bool is_reached = from == node || (sim_network_open(sim, source, node->index) &&
                                       sim_network_open(sim, node->index, source));
    const struct replica_damage *lost = &node->seen.facts.damage;
    const uint64_t term = from->up ? from->seen.facts.promised_term : UINT64_MAX;
    if ((term > lost->torn_term && term > lost->bound_term) || from->amnesiac_start ||
        !node->seen.facts.peers)
        node->storage->searched |= wire_node_bit(source);
    int error = is_reached ? salvage_from(from, *request, &records) : MRN_ERR_UNAVAILABLE;
    if (!error && from != node)
        error = salvage_join(node, *request, &records);
    SIM_TRACE(sim, sim_name(node->index), "SALVAGE after %llu from n%u: %s",
              (unsigned long long)request->after_seq, source,
              error ? mrn_error_name(error) : "found");
    sim->tally[SIM_TALLY_repair_salvaged] += !error;
    records.count = error ? 0 : records.count;
    struct sim_stretch *stretch = stretch_of(&records, from);
    stretch->is_salvage = true;
    stretch->has_failed = error && error != MRN_ERR_NOT_FOUND;
    const struct wire_salvage *head = (const void *)stretch->bytes;
    stretch->at = error ? 0 : sizeof *head + head->loose_bytes;
    sim_at(sim, sim->now_ns + sim_random_exponential(&sim->random[SIM_STREAM_DISK], SIM_MS),
           SIM_EVENT_STRETCH, node->index, node->life, 0, stretch);
}

void sim_salvage_check_searched(struct sim *sim, const struct sim_node *node) {
    uint8_t left = node->seen.facts.members.voters & (uint8_t)~node->storage->searched;
    if (left && !node->grown)
        sim_fail(sim, "salvage", "n%u ends its search without the final journals of %#x",
                 node->index, left);
}

static void tell_salvaged(struct sim *sim, struct sim_node *node, bool has_failed) {
    struct replica_event event = {.kind = REPLICA_EVENT_SALVAGED, .salvaged = {has_failed}};
    sim_node_push(sim, node, SIM_ITEM_EVENT, NULL, &event);
}

/* ---- what is taken of it ---- */

struct taking {
    struct sim *sim;
    struct sim_node *node;
};

static void take_step(void *context, struct replica_event *event) {
    const struct taking *taking = context;
    const struct replica_facts *f = &taking->node->seen.facts;
    const uint64_t term = f->last_term, seq = f->last_seq;
    sim_node_step(taking->sim, taking->node, event);
    if (event->kind == REPLICA_EVENT_LEARN && event->learn.last_seq &&
        (f->last_term != term || f->last_seq != seq) &&
        (event->learn.last_term != term ? event->learn.last_term < term
                                        : event->learn.last_seq <= seq))
        sim_fail(taking->sim, "salvage", "n%u gives up its log for a lesser one",
                 taking->node->index);
}

static bool take_store(void *context, uint64_t id, const uint8_t *bytes, uint32_t length_bytes,
                       struct replica_event_body *ret_body) {
    const struct taking *taking = context;
    return sim_node_store(taking->sim, taking->node, id, bytes, length_bytes, ret_body);
}

static bool take_room(void *context, uint32_t bodies) {
    const struct taking *taking = context;
    return taking->node->free_count > bodies + taking->sim->config.replica.body_slots / 4;
}

/* What was taken and is not executed yet is held. */
static void check_taken(const struct taking *taking, const struct wire_record *record) {
    struct replica_facts facts;
    replica_facts(taking->node->replica, &facts);
    uint32_t bytes;
    struct wire_hash hash;
    const uint8_t *epoch = replica_epoch(taking->node->replica, record->seq, &bytes, &hash);
    bool same = epoch && bytes == record->epoch_bytes && !memcmp(epoch, record->epoch, bytes);
    if (record->seq <= facts.exec_seq || !same)
        return;
    const uint8_t *at = record->bodies;
    for (uint32_t i = 0; i < record->body_count; i++) {
        struct wire_record_body head;
        struct wire_digest digest;
        (void)wire_record_body_next(&at, &head);
        if (head.length_bytes &&
            replica_body(taking->node->replica, head.id, &digest) == REPLICA_SLOT_NONE)
            sim_fail(taking->sim, "stretch", "n%u took epoch %llu and lacks its body %llx",
                     taking->node->index, (unsigned long long)record->seq,
                     (unsigned long long)head.id);
    }
}

void sim_stretch_arrives(struct sim *sim, struct sim_node *node, struct sim_stretch *stretch) {
    if (stretch->is_salvage && (node->stretch || !stretch->count)) {
        tell_salvaged(sim, node, stretch->count || stretch->has_failed);
        free(stretch);
        return;
    }
    if (node->stretch && node->stretch->is_salvage)
        tell_salvaged(sim, node, true);
    free(node->stretch);
    node->stretch = stretch;
    stretch->moved_ns = sim->now_ns;
    struct replica_event tick = {.kind = REPLICA_EVENT_TICK};
    sim_node_push(sim, node, SIM_ITEM_EVENT, NULL, &tick);
}

static void stretch_end(struct sim *sim, struct sim_node *node, int error) {
    SIM_TRACE(sim, sim_name(node->index), "LEARNED to %llu: %s",
              (unsigned long long)node->seen.facts.commit_seq,
              error ? mrn_error_name(error) : "all of it");
    if (node->stretch->is_salvage)
        tell_salvaged(sim, node, false);
    else
        node->snapshot_asked = false;
    free(node->stretch);
    node->stretch = NULL;
    SIM_COUNT(sim, learned);
}

void sim_stretch_poll(struct sim *sim, struct sim_node *node) {
    struct taking taking = {sim, node};
    while (node->stretch) {
        struct sim_stretch *s = node->stretch;
        const struct learn_shell shell = {.context = &taking,
                                          .replica = node->replica,
                                          .log_epochs = sim->config.replica.log_epochs,
                                          .peer = s->peer,
                                          .salvage = s->is_salvage ? (const void *)s->bytes : NULL,
                                          .step = take_step,
                                          .store = take_store,
                                          .room = take_room};
        struct wire_record record;
        if (s->at == s->count) {
            stretch_end(sim, node, 0);
            return;
        }
        int64_t length = wire_record_next(s->bytes + s->at, s->count - s->at, &record);
        int taken = length > 0 ? learn_take(&shell, &record) : (int)length;
        if (taken == 0 && sim->now_ns - s->moved_ns <= STALL_NS)
            return;
        if (taken <= 0) {
            stretch_end(sim, node, taken ? taken : MRN_ERR_TIMEOUT);
            return;
        }
        SIM_TRACE(sim, sim_name(node->index), "LEARN %llu", (unsigned long long)record.seq);
        check_taken(&taking, &record);
        s->moved_ns = sim->now_ns;
        s->at += (size_t)length;
    }
}
