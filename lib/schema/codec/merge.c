/* Compares and merges stored values as protobuf bytes, for versions whose types differ from the stored
 * ones. Both inputs are canonical, so their records are sorted by field number. The stored schema never
 * changes the wire encoding of a field (join_types.c), so records are copied as they are. */
#include "schema/codec/bytes.h"
#include "schema/codec/varint.h"
#include "schema/join.h"
#include "schema/slots.h"

#define RECORD_FUEL 8
#define HASHED_BYTES_PER_FUEL 2
#define DEPTH_MAX ((SCHEMA_SPAN_DEPTH_MAX + 1) * (SCHEMA_DEPTH_MAX + 1)) /* of encoded messages */
#define LENGTH_BYTES 3 /* of the varint before a nested message, at most */
#define PAIRS_MAX 256
static_assert(DEPTH_MAX * LENGTH_BYTES <= SCHEMA_MERGE_SPARE_BYTES, "each depth reserves a length");
static_assert(SCHEMA_VALUE_MAX_BYTES + SCHEMA_MERGE_SPARE_BYTES < 1 << 7 * LENGTH_BYTES, "it fits");

/* The field itself, or the element of its span. */
static const struct schema_field *element_of(const struct schema_field *field) {
    return field->element != NULL ? field->element : field;
}

/* ---- how two types differ ---- */

struct comparison {
    const struct schema_message *pairs[PAIRS_MAX][2]; /* that have been visited */
    uint32_t pair_count, traits;
};

static void compare_messages(struct comparison *c, const struct schema_message *code,
                             const struct schema_message *stored);

/* NOLINTNEXTLINE(misc-no-recursion): PAIRS_MAX */
static void compare_elements(struct comparison *c, const struct schema_field *code,
                             const struct schema_field *stored) {
    const struct schema_field *ours = element_of(code), *theirs = element_of(stored);
    if (code->limit != 0 || code->max_count != 0 || ours->limit != 0 || ours->max_bytes != 0)
        c->traits |= SCHEMA_VALUE_BOUNDED;
    if (ours->kind <= SCHEMA_UINT64 && !join_alike(ours, theirs))
        c->traits |= SCHEMA_VALUE_NARROW;
    if (ours->message != NULL && theirs->message != NULL)
        compare_messages(c, ours->message, theirs->message);
}

/* NOLINTNEXTLINE(misc-no-recursion): PAIRS_MAX */
static void compare_messages(struct comparison *c, const struct schema_message *code,
                             const struct schema_message *stored) {
    for (uint32_t i = 0; i < c->pair_count; i++)
        if (c->pairs[i][0] == code && c->pairs[i][1] == stored)
            return;
    if (c->pair_count == PAIRS_MAX) { /* every trait is safe to assume */
        c->traits =
            SCHEMA_VALUE_PARTIAL | SCHEMA_VALUE_NARROW | SCHEMA_VALUE_BOUNDED | SCHEMA_VALUE_OLDER;
        return;
    }
    c->pairs[c->pair_count][0] = code;
    c->pairs[c->pair_count++][1] = stored;
    for (uint32_t i = 0; i < stored->field_count; i++) {
        const struct schema_field *theirs = &stored->fields[i];
        const struct schema_field *ours = join_find(code, theirs->number);
        if (ours == NULL ||
            (ours->has_offset == SCHEMA_NOWHERE && theirs->has_offset != SCHEMA_NOWHERE))
            c->traits |= SCHEMA_VALUE_PARTIAL;
        if (ours != NULL)
            compare_elements(c, ours, theirs);
        else if (!schema_is_hidden(theirs))
            c->traits |= SCHEMA_VALUE_OLDER;
    }
}

uint32_t schema_value_traits(const struct schema_field *code, const struct schema_field *stored) {
    struct comparison c = {.pair_count = 0};
    compare_elements(&c, code, stored);
    return c.traits;
}

/* ---- records ---- */

struct walk {
    const struct schema_memory *memory;
    uint32_t depth;
    uint8_t *at, *end; /* the output of a merge */
    bool failed;
    bool *erases; /* NULL: not checked */
};

struct record {
    uint32_t number;
    struct bytes whole, payload; /* a varint's payload is its own bytes */
    bool is_zero;                /* or empty */
};

static void charge(const struct walk *w, uint64_t units) {
    if (w->memory->charge != NULL)
        w->memory->charge(w->memory->user, units);
}

static size_t length_of(struct bytes bytes) {
    return (size_t)(bytes.end - bytes.at);
}

/* Returns false at the end of the input. */
static bool next_record(const struct walk *w, struct bytes *in, struct record *ret_record) {
    struct bytes rest = *in;
    uint64_t tag, value = 0, skipped_bytes = 0;
    if (!varint_take(&rest, &tag))
        return false;
    const uint8_t *payload = rest.at;
    if ((tag & 7) == WIRE_FIXED32 || (tag & 7) == WIRE_FIXED64) {
        skipped_bytes = (tag & 7) == WIRE_FIXED32 ? sizeof(uint32_t) : sizeof(uint64_t);
        if (skipped_bytes <= length_of(rest))
            memcpy(&value, rest.at, skipped_bytes);
    } else if (!varint_take(&rest, &value)) {
        return false;
    } else if ((tag & 7) == WIRE_DELIMITED) {
        skipped_bytes = value;
        payload = rest.at;
    }
    if (skipped_bytes > length_of(rest))
        return false;
    rest.at += skipped_bytes;
    *ret_record =
        (struct record){(uint32_t)(tag >> 3), {in->at, rest.at}, {payload, rest.at}, value == 0};
    *in = rest;
    charge(w, RECORD_FUEL);
    return true;
}

/* Without presence, a version cannot tell a default from an absent value. */
static bool is_visible(const struct schema_field *field, const struct record *record) {
    return field != NULL &&
           (!record->is_zero || field->has_offset != SCHEMA_NOWHERE || join_is_repeated(field));
}

/* Returns the field of the next record that the version sees; NULL at the end. */
static const struct schema_field *next_visible(const struct walk *w,
                                               const struct schema_message *code, struct bytes *in,
                                               struct record *ret_record) {
    while (next_record(w, in, ret_record)) {
        const struct schema_field *field = join_find(code, ret_record->number);
        if (is_visible(field, ret_record))
            return field;
    }
    return NULL;
}

/* A message type with one field. It is the type of a stored list or map, and of an entry's key. */
static struct schema_message message_around(const struct schema_field *field) {
    static const uint32_t FIRST = 0;
    return (struct schema_message){
        .fields = (struct schema_field *)field, .by_number = (uint32_t *)&FIRST, .field_count = 1};
}

static struct schema_message type_of(const struct schema_field *field) {
    return field->span == SCHEMA_SPAN_MESSAGE ? *field->element->message : message_around(field);
}

static struct bytes range_of(struct schema_bytes bytes) {
    return (struct bytes){bytes.at, bytes.at + bytes.length_bytes};
}

/* ---- integers that are too wide ---- */

static bool numbers_fit(const struct walk *w, const struct schema_field *field, struct bytes in) {
    bool is_signed = field->coding == SCHEMA_VARINT &&
                     (field->kind == SCHEMA_INT32 || field->kind == SCHEMA_ENUM);
    uint64_t most = field->kind == SCHEMA_BOOL ? 1 : UINT32_MAX;
    charge(w, length_of(in));
    for (uint64_t value; varint_take(&in, &value);)
        if (value + (is_signed ? UINT64_C(1) << 31 : 0) > most)
            return false;
    return true;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static bool fits(struct walk *w, const struct schema_message *code, struct bytes in) {
    struct record record;
    bool fit = ++w->depth <= DEPTH_MAX;
    for (const struct schema_field *field; fit && (field = next_visible(w, code, &in, &record));) {
        field = element_of(field);
        if (field->message != NULL)
            fit = fits(w, field->message, record.payload);
        else if (field->kind <= SCHEMA_ENUM && field->coding != SCHEMA_FIXED)
            fit = numbers_fit(w, field, record.payload);
    }
    w->depth--;
    return fit;
}

bool schema_value_fits(const struct schema_value *value, struct schema_bytes stored,
                       const struct schema_memory *memory) {
    const struct schema_message code = type_of(value->code);
    return fits(&(struct walk){.memory = memory}, &code, range_of(stored));
}

/* ---- equality as a version sees it ---- */

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static bool looks_same(struct walk *w, const struct schema_message *code, struct bytes a,
                       struct bytes b) {
    struct record one, other;
    bool same = ++w->depth <= DEPTH_MAX;
    while (same) {
        const struct schema_field *field = next_visible(w, code, &a, &one);
        same = field == next_visible(w, code, &b, &other);
        if (!same || field == NULL)
            break;
        if (element_of(field)->message != NULL)
            same = looks_same(w, element_of(field)->message, one.payload, other.payload);
        else
            same = length_of(one.payload) == length_of(other.payload) &&
                   memcmp(one.payload.at, other.payload.at, length_of(one.payload)) == 0;
    }
    w->depth--;
    return same;
}

bool schema_value_unchanged(const struct schema_value *value, struct schema_bytes stored,
                            struct schema_bytes written, const struct schema_memory *memory) {
    const struct schema_message code = type_of(value->code);
    return looks_same(&(struct walk){.memory = memory}, &code, range_of(stored), range_of(written));
}

bool schema_differs_invisibly(const struct schema_message *code, struct schema_bytes a,
                              struct schema_bytes b) {
    static const struct schema_memory UNCHARGED;
    return (a.length_bytes != b.length_bytes || memcmp(a.at, b.at, a.length_bytes) != 0) &&
           looks_same(&(struct walk){.memory = &UNCHARGED}, code, range_of(a), range_of(b));
}

/* FNV-1a. Messages that look the same have the same hash. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static uint32_t hash_visible(struct walk *w, const struct schema_message *code, struct bytes in) {
    const uint32_t prime = 16777619;
    uint32_t hash = 2166136261;
    struct record record;
    w->depth++;
    for (const struct schema_field *field;
         w->depth <= DEPTH_MAX && (field = next_visible(w, code, &in, &record));) {
        hash = (hash ^ record.number) * prime;
        if (element_of(field)->message != NULL) {
            hash = (hash ^ hash_visible(w, element_of(field)->message, record.payload)) * prime;
            continue;
        }
        charge(w, length_of(record.payload) / HASHED_BYTES_PER_FUEL);
        for (const uint8_t *at = record.payload.at; at < record.payload.end; at++)
            hash = (hash ^ *at) * prime;
    }
    w->depth--;
    return hash ^ hash >> 15;
}

/* ---- merging ---- */

/* Both versions of a message type, or of a field, with the stored and the written records. */
struct merging {
    const struct schema_message *code, *stored;
    struct bytes before, written;
};

static void put(struct walk *w, struct bytes bytes) {
    w->failed |= length_of(bytes) > (size_t)(w->end - w->at);
    if (w->failed || length_of(bytes) == 0)
        return;
    memcpy(w->at, bytes.at, length_of(bytes));
    w->at += length_of(bytes);
}

static void merge_message(struct walk *w, struct merging m);

/* Writes one record that holds a message. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static void merge_nested(struct walk *w, const struct merging *types, const struct record *before,
                         const struct record *written) {
    static const uint8_t RESERVED[LENGTH_BYTES];
    struct bytes rest = written->whole;
    uint64_t tag;
    (void)varint_take(&rest, &tag);
    put(w, (struct bytes){written->whole.at, rest.at});
    uint8_t *length_at = w->at;
    put(w, (struct bytes){RESERVED, RESERVED + LENGTH_BYTES});
    const uint8_t *body = w->at;
    merge_message(w,
                  (struct merging){types->code, types->stored, before->payload, written->payload});
    if (w->failed)
        return;
    size_t length_bytes = (size_t)(w->at - body), left = length_bytes;
    for (; left >= 0x80; left >>= 7)
        *length_at++ = (uint8_t)(left | 0x80);
    *length_at++ = (uint8_t)left;
    if (length_at != body)
        memmove(length_at, body, length_bytes);
    w->at = length_at + length_bytes;
}

/* A hash table of the stored elements of a list. Links are positions + 1. */
struct element {
    uint32_t offset, hash, next;
};
struct elements {
    const struct schema_message *identity; /* the fields by which elements are matched */
    struct bytes records;
    struct element *list;
    uint32_t *buckets, mask, unmatched_count;
};

static bool index_elements(struct walk *w, struct elements *e) {
    struct record record;
    uint32_t count = 0;
    uint64_t address;
    for (struct bytes in = e->records; next_record(w, &in, &record);)
        count++;
    e->unmatched_count = count;
    while (e->mask < count)
        e->mask = 2 * e->mask + 1;
    e->list = w->memory->alloc(w->memory->user, count * sizeof e->list[0], &address);
    e->buckets = w->memory->alloc(w->memory->user, (e->mask + 1) * sizeof e->buckets[0], &address);
    if (e->list == NULL || e->buckets == NULL)
        return false;
    count = 0;
    for (struct bytes in = e->records; next_record(w, &in, &record);)
        e->list[count++] = (struct element){(uint32_t)(record.whole.at - e->records.at),
                                            hash_visible(w, e->identity, record.payload), 0};
    for (; count > 0; count--) { /* so that equal elements match in their order */
        uint32_t *bucket = &e->buckets[e->list[count - 1].hash & e->mask];
        e->list[count - 1].next = *bucket;
        *bucket = count;
    }
    return true;
}

/* Removes the first element that matches. Returns false if there is none. */
static bool take_match(struct walk *w, struct elements *e, struct bytes wanted,
                       struct record *ret_record) {
    uint32_t hash = hash_visible(w, e->identity, wanted);
    for (uint32_t *link = &e->buckets[hash & e->mask]; *link != 0;) {
        struct element *element = &e->list[*link - 1];
        struct bytes in = {e->records.at + element->offset, e->records.end};
        charge(w, 1);
        if (element->hash == hash && next_record(w, &in, ret_record) &&
            looks_same(w, e->identity, ret_record->payload, wanted)) {
            *link = element->next;
            e->unmatched_count--;
            return true;
        }
        link = &element->next;
    }
    return false;
}

/* Whether one of these records holds a message with a value that the active version sees, and this one
 * does not. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static bool has_newer_values(struct walk *w, const struct schema_message *code,
                             const struct schema_message *stored, struct bytes records) {
    struct record outer, record;
    bool found = ++w->depth > DEPTH_MAX;
    while (!found && next_record(w, &records, &outer))
        while (!found && next_record(w, &outer.payload, &record)) {
            const struct schema_field *ours = join_find(code, record.number);
            const struct schema_field *theirs = join_find(stored, record.number);
            if (theirs == NULL || schema_is_hidden(theirs))
                continue;
            found = ours == NULL || (element_of(ours)->message != NULL &&
                                     has_newer_values(w, element_of(ours)->message,
                                                      element_of(theirs)->message, record.whole));
        }
    w->depth--;
    return found;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static void merge_elements(struct walk *w, const struct merging *m, bool is_map) {
    const struct schema_message key =
        is_map ? message_around(&m->code->fields[m->code->by_number[0]]) : *m->code;
    struct elements elements = {.identity = &key, .records = m->before};
    const bool is_checked = w->erases != NULL && !is_map;
    struct record before, written, peer;
    struct bytes peers = m->before;
    bool adds = false, displaces = false; /* an element with newer values leaves its position */
    w->failed |= !index_elements(w, &elements);
    for (struct bytes in = m->written; !w->failed && next_record(w, &in, &written);) {
        const bool matches = take_match(w, &elements, written.payload, &before);
        adds |= !matches;
        if (matches && is_map)
            merge_nested(w, m, &before, &written);
        else
            put(w, matches ? before.whole : written.whole);
        if (is_checked && !displaces && next_record(w, &peers, &peer) &&
            (!matches || before.whole.at != peer.whole.at))
            displaces = has_newer_values(w, m->code, m->stored, peer.whole);
    }

    /* A changed element may look like another, so a match at another position proves nothing. */
    if (is_checked && adds && elements.unmatched_count > 0)
        *w->erases |= displaces || has_newer_values(w, m->code, m->stored, peers);
}

/* Whether the version has set a member of this oneof. */
static bool sets_member(const struct walk *w, const struct merging *m, uint32_t choice) {
    struct record record;
    for (struct bytes in = m->written; next_record(w, &in, &record);) {
        const struct schema_field *field = join_find(m->stored, record.number);
        if (field != NULL && field->choice == choice)
            return true;
    }
    return false;
}

/* `before` and `written` are the records of one field. Either may be empty. */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static void merge_field(struct walk *w, const struct merging *m, uint32_t number,
                        struct bytes before, struct bytes written) {
    const struct schema_field *code = join_find(m->code, number);
    const struct schema_field *stored = join_find(m->stored, number);
    struct record old, fresh;
    if (stored == NULL || !next_record(w, &(struct bytes){before.at, before.end}, &old)) {
        put(w, written);
    } else if (!next_record(w, &(struct bytes){written.at, written.end}, &fresh)) {
        if (!is_visible(code, &old) && (stored->choice == 0 || !sets_member(w, m, stored->choice)))
            put(w, before);
    } else if (code != NULL && element_of(code)->message != NULL) {
        const struct merging inner = {element_of(code)->message, element_of(stored)->message,
                                      before, written};
        if (join_is_repeated(code))
            merge_elements(w, &inner, code->span == SCHEMA_SPAN_MAP);
        else
            merge_nested(w, &inner, &old, &fresh);
    } else {
        put(w, written);
    }
}

/* UINT32_MAX at the end. */
static uint32_t first_number(const struct walk *w, struct bytes in) {
    struct record record;
    return next_record(w, &in, &record) ? record.number : UINT32_MAX;
}

/* Removes the leading records with this number, and returns them. */
static struct bytes take_records(const struct walk *w, struct bytes *in, uint32_t number) {
    struct bytes taken = {in->at, in->at}, rest = *in;
    for (struct record record; next_record(w, &rest, &record) && record.number == number;)
        in->at = taken.end = rest.at;
    return taken;
}

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX */
static void merge_message(struct walk *w, struct merging m) {
    struct bytes before = m.before, written = m.written;
    w->failed |= ++w->depth > DEPTH_MAX;
    while (!w->failed) {
        uint32_t one = first_number(w, before), other = first_number(w, written);
        uint32_t number = one < other ? one : other;
        if (number == UINT32_MAX)
            break;
        struct bytes old = take_records(w, &before, number);
        merge_field(w, &m, number, old, take_records(w, &written, number));
    }
    w->depth--;
}

size_t schema_value_merge(const struct schema_value *value, struct schema_bytes stored,
                          struct schema_bytes written, const struct schema_memory *memory,
                          uint8_t *buffer, size_t room_bytes, bool *ret_erases) {
    const struct schema_message code = type_of(value->code), type = type_of(value->stored);
    struct walk w = {.memory = memory, .at = buffer, .end = buffer + room_bytes};
    w.erases = value->traits & SCHEMA_VALUE_OLDER ? ret_erases : NULL;
    merge_message(&w, (struct merging){&code, &type, range_of(stored), range_of(written)});
    return w.failed ? SIZE_MAX : (size_t)(w.at - buffer);
}
