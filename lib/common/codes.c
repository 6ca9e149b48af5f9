#include "common/codes.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

#include "common/census.h"

struct copy {
    void *bytes;
    size_t length_bytes;
};

struct slot { /* the copies for one codes_entry.place */
    struct wire_hash hash;
    struct copy schema, stored;
    bool listed;
};

struct codes {
    pthread_mutex_t lock;
    struct codes_page page;
    struct census census;
    uint32_t slot_count; /* and the capacity of page.entries */
    struct slot *slots;
};

static void slot_clear(struct slot *slot) {
    free(slot->schema.bytes);
    free(slot->stored.bytes);
    *slot = (struct slot){0};
}

struct codes *codes_create(void) {
    struct codes *codes = calloc(1, sizeof *codes);
    if (codes)
        pthread_mutex_init(&codes->lock, NULL);
    return codes;
}

void codes_destroy(struct codes *codes) {
    if (!codes)
        return;
    for (uint32_t i = 0; i < codes->slot_count; i++)
        slot_clear(&codes->slots[i]);
    free(codes->slots);
    free(codes->page.entries);
    pthread_mutex_destroy(&codes->lock);
    free(codes);
}

struct census *codes_census(struct codes *codes) {
    return &codes->census;
}

static bool same(const struct wire_hash *a, const struct wire_hash *b) {
    return memcmp(a, b, sizeof *a) == 0;
}

/* ---- writing ---- */

static bool grow(struct codes *codes, uint32_t count) {
    struct codes_entry *entries = realloc(codes->page.entries, count * sizeof *entries);
    if (!entries)
        return false;
    codes->page.entries = entries;
    struct slot *slots = realloc(codes->slots, count * sizeof *slots);
    if (!slots)
        return false;
    memset(slots + codes->slot_count, 0, (count - codes->slot_count) * sizeof *slots);
    codes->slots = slots;
    codes->slot_count = count;
    return true;
}

struct codes_page *codes_write_begin(struct codes *codes, uint32_t slot_count) {
    if (pthread_mutex_trylock(&codes->lock))
        return NULL;
    if (slot_count > codes->slot_count && !grow(codes, slot_count)) {
        pthread_mutex_unlock(&codes->lock);
        return NULL;
    }
    codes->page.count = 0;
    return &codes->page;
}

static void copy_set(struct copy *copy, const void *bytes, size_t length_bytes) {
    free(copy->bytes);
    *copy = (struct copy){bytes ? malloc(length_bytes + 1) : NULL, length_bytes};
    if (copy->bytes)
        memcpy(copy->bytes, bytes, length_bytes);
}

void codes_write_entry(struct codes *codes, const struct codes_entry *entry) {
    assert(entry->place < codes->slot_count && !codes->slots[entry->place].listed);
    const struct codes_schema *from = &entry->schema;
    struct slot *slot = &codes->slots[entry->place];
    /* A module's own schema never changes; the stored schema changes with a prune, too. */
    if (!slot->schema.bytes || !same(&slot->hash, &entry->hash))
        copy_set(&slot->schema, from->bytes, from->length_bytes);
    if (!slot->stored.bytes || !from->stored || slot->stored.length_bytes != from->stored_bytes ||
        memcmp(slot->stored.bytes, from->stored, from->stored_bytes) != 0)
        copy_set(&slot->stored, from->stored, from->stored_bytes);
    slot->hash = entry->hash;
    slot->listed = true;
    struct codes_entry *to = &codes->page.entries[codes->page.count++];
    *to = *entry;
    to->schema.bytes = slot->schema.bytes;
    to->schema.stored = slot->stored.bytes;
}

void codes_write_end(struct codes *codes) {
    for (uint32_t i = 0; i < codes->slot_count; i++) {
        if (!codes->slots[i].listed)
            slot_clear(&codes->slots[i]);
        codes->slots[i].listed = false;
    }
    pthread_mutex_unlock(&codes->lock);
}

/* ---- reading ---- */

const struct codes_page *codes_lock(struct codes *codes) {
    pthread_mutex_lock(&codes->lock);
    return &codes->page;
}

void codes_unlock(struct codes *codes) {
    pthread_mutex_unlock(&codes->lock);
}

const struct codes_entry *codes_find(const struct codes_page *page, const struct wire_hash *code) {
    for (uint32_t i = 0; i < page->count; i++)
        if (same(&page->entries[i].hash, code))
            return &page->entries[i];
    return NULL;
}
