#include "controlplane/catchup/salvage_read.h"

#include <stdlib.h>
#include <string.h>

#include "common/mutant.h"
#include "controlplane/dump/dump_bytes.h"
#include "dataplane/journal/journal_follow.h"
#include "dataplane/stages/replay_plan.h"
#include "proto/wire_record.h"

#define EPOCH_COST_BYTES 1024 /* on average, with its bookkeeping */
#define EPOCHS_MIN 4096       /* more than the uncommitted end of any log */
#define AMBIGUOUS_MAX 12      /* bodies of one epoch, whose combinations are tried */
#define NONE UINT32_MAX

struct found_epoch {
    uint64_t seq, term, commit_seq;
    struct wire_hash hash;
    size_t at; /* in epoch_bytes */
    uint32_t length_bytes;
    uint32_t parent; /* its index; its own if it continues the requester's log; NONE: unconnected */
    bool is_current; /* it is the journal's latest connected epoch, or follows that */
};

struct version {
    size_t at;             /* in body_bytes */
    uint32_t length_bytes; /* 0: there is none */
};

struct wanted_body {
    uint64_t id;
    struct version chosen, other; /* a gateway may have sent two bodies under one id */
};

struct salvage {
    const struct salvage_request *request;
    struct dump_bytes epochs, epoch_bytes; /* the first: struct found_epoch */
    struct dump_bytes bodies, body_bytes;  /* the first: struct wanted_body, by id */
    struct dump_bytes chain;               /* indexes of epochs, from the last to the first */
    struct replay_plan *named;             /* by any epoch of the journal */
    struct dump_bytes loose;               /* the other bodies, as in a record */
    struct wire_body_key body_key;
    struct wire_salvage head, offered;
    size_t sent_count; /* of the chain's first epochs */
};

static struct found_epoch *epoch_at(const struct salvage *s, size_t index) {
    return (struct found_epoch *)(void *)s->epochs.at + index;
}

static const uint8_t *bytes_of(const struct salvage *s, const struct found_epoch *epoch) {
    return s->epoch_bytes.at + epoch->at;
}

static bool is_stopped(const struct salvage *s) {
    return s->request->stop && *s->request->stop;
}

/* ---- epochs ---- */

static int add_epoch(struct salvage *s, uint64_t commit_seq, const uint8_t *bytes,
                     uint32_t length_bytes) {
    const struct wire_epoch_head *head = (const void *)bytes;
    if (wire_epoch_check(bytes, length_bytes) != WIRE_DROP_NONE)
        return 0;
    if (replay_plan_epoch(s->named, bytes))
        return MRN_ERR_NO_MEMORY;
    if (head->seq <= s->request->after_seq ||
        head->seq - s->request->after_seq > EPOCHS_MIN + s->request->bytes_max / EPOCH_COST_BYTES)
        return 0;
    const struct found_epoch epoch = {.seq = head->seq,
                                      .term = head->term,
                                      .commit_seq = commit_seq,
                                      .hash = wire_hash_blake2b(bytes, length_bytes),
                                      .at = s->epoch_bytes.count,
                                      .length_bytes = length_bytes,
                                      .parent = NONE};
    return dump_bytes_add(&s->epoch_bytes, bytes, length_bytes) &&
                   dump_bytes_add(&s->epochs, &epoch, sizeof epoch)
               ? 0
               : MRN_ERR_NO_MEMORY;
}

static int find_epoch(void *context, enum journal_kind kind, uint64_t place, const uint8_t *bytes,
                      uint32_t length_bytes) {
    uint64_t commit_seq;
    (void)place;
    if (is_stopped(context))
        return MRN_ERR_CLOSED;
    if (kind != JOURNAL_EPOCH || length_bytes < sizeof commit_seq + sizeof(struct wire_epoch_head))
        return 0;
    memcpy(&commit_seq, bytes, sizeof commit_seq);
    return add_epoch(context, commit_seq, bytes + sizeof commit_seq,
                     length_bytes - (uint32_t)sizeof commit_seq);
}

/* Of the records of one epoch, that with the greatest commit_seq comes first. */
static int by_seq(const void *left, const void *right) {
    const struct found_epoch *a = left, *b = right;
    if (a->seq != b->seq)
        return a->seq < b->seq ? -1 : 1;
    if (a->commit_seq != b->commit_seq)
        return a->commit_seq > b->commit_seq ? -1 : 1;
    return a->at < b->at ? -1 : a->at > b->at;
}

static uint32_t find_parent(const struct salvage *s, uint32_t index) {
    const struct found_epoch *epoch = epoch_at(s, index);
    const uint8_t *previous = ((const struct wire_epoch_head *)bytes_of(s, epoch))->previous_hash;
    uint32_t parent = NONE;
    if (epoch->seq == s->request->after_seq + 1)
        return memcmp(previous, &s->request->after_hash, sizeof epoch->hash) ? NONE : index;
    for (uint32_t i = index; i-- > 0 && epoch_at(s, i)->seq + 1 >= epoch->seq;)
        if (epoch_at(s, i)->parent != NONE &&
            !memcmp(previous, &epoch_at(s, i)->hash, sizeof epoch->hash))
            parent = i;
    return parent;
}

/* Returns the connected epoch that was written last, or NULL. */
static const struct found_epoch *connect_epochs(struct salvage *s, size_t count) {
    const struct found_epoch *latest = NULL;
    if (count)
        qsort(s->epochs.at, count, sizeof(struct found_epoch), by_seq);
    for (uint32_t i = 0; i < count; i++) {
        struct found_epoch *epoch = epoch_at(s, i);
        epoch->parent = find_parent(s, i);
        if (epoch->parent != NONE && (!latest || epoch->at > latest->at))
            latest = epoch;
    }
    return latest;
}

static bool is_above(uint64_t term, uint64_t seq, const struct wire_salvage *chain) {
    return term != chain->last_term ? term > chain->last_term : seq > chain->last_seq;
}

/* Other branches were replaced, even if their terms are greater. A record's commit_seq is about the
 * log that ends in it, so only those of the chain count. */
static int choose_chain(struct salvage *s) {
    const size_t count = s->epochs.count / sizeof(struct found_epoch);
    const struct found_epoch *latest = connect_epochs(s, count);
    uint32_t last = NONE;
    for (uint32_t i = 0; latest && i < count; i++) {
        struct found_epoch *epoch = epoch_at(s, i);
        epoch->is_current =
            epoch->parent != NONE && (!memcmp(&epoch->hash, &latest->hash, sizeof epoch->hash) ||
                                      epoch_at(s, epoch->parent)->is_current);
        if (epoch->is_current && is_above(epoch->term, epoch->seq, &s->head)) {
            last = i;
            s->head = (struct wire_salvage){.last_term = epoch->term, .last_seq = epoch->seq};
        }
    }
    for (uint32_t i = last; i != NONE;
         i = epoch_at(s, i)->parent == i ? NONE : epoch_at(s, i)->parent) {
        if (epoch_at(s, i)->commit_seq > s->head.commit_seq)
            s->head.commit_seq = epoch_at(s, i)->commit_seq;
        if (!dump_bytes_add(&s->chain, &i, sizeof i))
            return MRN_ERR_NO_MEMORY;
    }
    return is_above(s->offered.last_term, s->offered.last_seq, &s->head) ? MRN_ERR_NOT_FOUND : 0;
}

static const struct found_epoch *chain_at(const struct salvage *s, size_t nth) {
    const uint32_t *end = (const uint32_t *)(const void *)(s->chain.at + s->chain.count);
    return epoch_at(s, *(end - 1 - nth));
}

/* ---- bodies ---- */

static int by_id(const void *left, const void *right) {
    const struct wanted_body *a = left, *b = right;
    return a->id < b->id ? -1 : a->id > b->id;
}

static struct wanted_body *find_wanted(const struct salvage *s, uint64_t id) {
    const size_t count = s->bodies.count / sizeof(struct wanted_body);
    return count ? bsearch(&(struct wanted_body){.id = id}, s->bodies.at, count,
                           sizeof(struct wanted_body), by_id)
                 : NULL;
}

/* The uncommitted epochs always come together, because the requester asks from its executed one. */
static int list_bodies(struct salvage *s) {
    size_t count = 0;
    for (; s->sent_count < s->chain.count / sizeof(uint32_t); s->sent_count++) {
        const struct found_epoch *epoch = chain_at(s, s->sent_count);
        const struct wire_epoch_head *head = (const void *)bytes_of(s, epoch);
        const struct wire_interval *intervals = wire_epoch_intervals(bytes_of(s, epoch));
        if (epoch->seq <= s->head.commit_seq && count * WIRE_BODY_MAX_BYTES > s->request->bytes_max)
            break;
        for (uint32_t i = 0; i < head->interval_count; i++)
            for (uint32_t n = 0; n < intervals[i].count; n++, count++)
                if (!dump_bytes_add(&s->bodies,
                                    &(struct wanted_body){.id = intervals[i].first_id + n},
                                    sizeof(struct wanted_body)))
                    return MRN_ERR_NO_MEMORY;
    }
    if (count)
        qsort(s->bodies.at, count, sizeof(struct wanted_body), by_id);
    return 0;
}

static int add_body(struct salvage *s, uint64_t id, const uint8_t *bytes, uint32_t length_bytes) {
    struct wanted_body *body = length_bytes ? find_wanted(s, id) : NULL;
    if (!body || (body->chosen.length_bytes == length_bytes &&
                  !memcmp(s->body_bytes.at + body->chosen.at, bytes, length_bytes)))
        return 0;
    body->other = body->chosen;
    body->chosen = (struct version){s->body_bytes.count, length_bytes};
    return dump_bytes_add(&s->body_bytes, bytes, length_bytes) ? 0 : MRN_ERR_NO_MEMORY;
}

static struct wire_digest digest_of(const struct salvage *s, uint64_t id, struct version version) {
    return wire_digest_body(&s->body_key, id, s->body_bytes.at + version.at, version.length_bytes);
}

/* Takes the versions that match the epoch's digest, or else leaves the last ones. */
static void choose_versions(const struct salvage *s, const struct found_epoch *epoch) {
    const struct wire_epoch_head *head = (const void *)bytes_of(s, epoch);
    const struct wire_interval *intervals = wire_epoch_intervals(bytes_of(s, epoch));
    struct wanted_body *ambiguous[AMBIGUOUS_MAX];
    struct wire_digest rest = {0, 0}, digests[AMBIGUOUS_MAX][2];
    uint32_t count = 0;
    for (uint32_t i = 0; i < head->interval_count; i++)
        for (uint32_t n = 0; n < intervals[i].count; n++) {
            struct wanted_body *body = find_wanted(s, intervals[i].first_id + n);
            if (!body->chosen.length_bytes)
                return;
            const struct wire_digest digest = digest_of(s, body->id, body->chosen);
            if (!body->other.length_bytes || count == AMBIGUOUS_MAX) {
                rest = wire_digest_add(rest, digest);
                continue;
            }
            digests[count][0] = digest;
            digests[count][1] = digest_of(s, body->id, body->other);
            ambiguous[count++] = body;
        }
    for (uint32_t others = 1; others < 1u << count; others++) {
        struct wire_digest sum = rest;
        for (uint32_t i = 0; i < count; i++)
            sum = wire_digest_add(sum, digests[i][others >> i & 1]);
        if (sum.low != head->digest_low || sum.high != head->digest_high)
            continue;
        for (uint32_t i = 0; i < count; i++)
            ambiguous[i]->chosen = others >> i & 1 ? ambiguous[i]->other : ambiguous[i]->chosen;
        return;
    }
}

static int add_loose_body(struct salvage *s, uint64_t id, const uint8_t *bytes,
                          uint32_t length_bytes) {
    const struct wire_record_body head = {id, (uint16_t)length_bytes};
    if (s->request->offer || s->loose.count > s->request->bytes_max ||
        MUTANT(repair_loose_bodies_kept))
        return 0;
    return dump_bytes_add(&s->loose, &head, sizeof head) &&
                   dump_bytes_add(&s->loose, bytes, length_bytes)
               ? 0
               : MRN_ERR_NO_MEMORY;
}

static int find_body(void *context, enum journal_kind kind, uint64_t place, const uint8_t *bytes,
                     uint32_t length_bytes) {
    uint64_t id;
    (void)place;
    if (is_stopped(context))
        return MRN_ERR_CLOSED;
    if (kind != JOURNAL_BODY || length_bytes < sizeof id ||
        length_bytes - sizeof id > WIRE_BODY_MAX_BYTES)
        return 0;
    memcpy(&id, bytes, sizeof id);
    const bool is_named = replay_plan_takes(((struct salvage *)context)->named, 0, id);
    return (is_named ? add_body : add_loose_body)(context, id, bytes + sizeof id,
                                                  length_bytes - (uint32_t)sizeof id);
}

/* ---- the offer ---- */

static int add_offered_epoch(struct salvage *s, const struct wire_record *record) {
    const uint64_t commit_seq = s->offered.commit_seq;
    return add_epoch(s, record->seq < commit_seq ? record->seq : commit_seq, record->epoch,
                     record->epoch_bytes);
}

static int add_offered_bodies(struct salvage *s, const struct wire_record *record) {
    const uint8_t *at = record->bodies;
    int error = 0;
    for (uint32_t i = 0; !error && i < record->body_count; i++) {
        struct wire_record_body body;
        const uint8_t *bytes = wire_record_body_next(&at, &body);
        error = add_body(s, body.id, bytes, body.length_bytes);
    }
    return error;
}

static int read_offer(struct salvage *s, int (*add)(struct salvage *, const struct wire_record *)) {
    const struct salvage_request *request = s->request;
    struct wire_record record;
    int error = 0;
    if (request->offer_bytes < sizeof s->offered)
        return 0;
    memcpy(&s->offered, request->offer, sizeof s->offered);
    if (s->offered.loose_bytes > request->offer_bytes - sizeof s->offered)
        return MRN_ERR_CORRUPT;
    for (size_t at = sizeof s->offered + s->offered.loose_bytes;
         !error && at < request->offer_bytes;) {
        const int64_t length =
            wire_record_next(request->offer + at, request->offer_bytes - at, &record);
        error = length < 0 ? (int)length : add(s, &record);
        at += (size_t)length;
    }
    return error;
}

static int read_offered_loose(struct salvage *s) {
    struct wire_record_body body;
    int error = 0;
    for (size_t at = 0; !error && at < s->offered.loose_bytes;
         at += sizeof body + body.length_bytes) {
        const uint8_t *bytes = s->request->offer + sizeof s->offered + at;
        const size_t left = s->offered.loose_bytes - at;
        if (left < sizeof body)
            return MRN_ERR_CORRUPT;
        memcpy(&body, bytes, sizeof body);
        if (body.length_bytes > left - sizeof body || body.length_bytes > WIRE_BODY_MAX_BYTES)
            return MRN_ERR_CORRUPT;
        error = add_body(s, body.id, bytes + sizeof body, body.length_bytes);
    }
    return error;
}

/* ---- the output ---- */

static int write_record(const struct salvage *s, const struct found_epoch *epoch,
                        struct dump_bytes *record) {
    const struct wire_interval *intervals = wire_epoch_intervals(bytes_of(s, epoch));
    const uint32_t interval_count =
        ((const struct wire_epoch_head *)bytes_of(s, epoch))->interval_count;
    struct wire_record_head head = {.epoch_bytes = (uint16_t)epoch->length_bytes};
    record->count = 0;
    bool fits = dump_bytes_add(record, &head, sizeof head) &&
                dump_bytes_add(record, bytes_of(s, epoch), epoch->length_bytes);
    for (uint32_t i = 0; i < interval_count; i++) {
        const struct wire_interval *interval = &intervals[(epoch->seq + i) % interval_count];
        for (uint32_t n = 0; fits && n < interval->count; n++, head.body_count++) {
            const struct wanted_body *body = find_wanted(s, interval->first_id + n);
            const struct wire_record_body of = {body->id, (uint16_t)body->chosen.length_bytes};
            fits = dump_bytes_add(record, &of, sizeof of) &&
                   (!of.length_bytes ||
                    dump_bytes_add(record, s->body_bytes.at + body->chosen.at, of.length_bytes));
        }
    }
    if (!fits)
        return MRN_ERR_NO_MEMORY;
    head.record_bytes = (uint32_t)record->count;
    memcpy(record->at, &head, sizeof head);
    return s->request->write(s->request->context, record->at, record->count);
}

static int write_all(struct salvage *s) {
    const struct salvage_request *request = s->request;
    struct dump_bytes record = {0};
    if (!s->sent_count && !s->loose.count)
        return MRN_ERR_NOT_FOUND;
    s->head.loose_bytes = s->loose.count;
    int error = request->write(request->context, &s->head, sizeof s->head);
    if (!error && s->loose.count)
        error = request->write(request->context, s->loose.at, s->loose.count);
    for (size_t i = 0; !error && i < s->sent_count; i++) {
        choose_versions(s, chain_at(s, i));
        error = write_record(s, chain_at(s, i), &record);
    }
    dump_bytes_free(&record);
    return error;
}

int salvage_read(const struct salvage_request *request) {
    struct salvage s = {.request = request, .named = replay_plan_new()};
    char text[JOURNAL_TEXT_BYTES];
    wire_body_key_make(&request->digest_key, &s.body_key);
    int error = s.named ? read_offer(&s, add_offered_epoch) : MRN_ERR_NO_MEMORY;
    if (!error)
        error = journal_follow_all(request->directory, find_epoch, &s, text);
    if (!error)
        error = choose_chain(&s);
    if (!error)
        error = list_bodies(&s);
    if (!error)
        error = read_offered_loose(&s);
    if (!error)
        error = journal_follow_all(request->directory, find_body, &s, text);
    if (!error)
        error = read_offer(&s, add_offered_bodies);
    if (!error)
        error = write_all(&s);
    replay_plan_free(s.named);
    dump_bytes_free(&s.loose);
    dump_bytes_free(&s.epochs);
    dump_bytes_free(&s.epoch_bytes);
    dump_bytes_free(&s.bodies);
    dump_bytes_free(&s.body_bytes);
    dump_bytes_free(&s.chain);
    return error;
}
