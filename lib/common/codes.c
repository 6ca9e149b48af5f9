#include "common/codes.h"

#include <pthread.h>
#include <stdlib.h>

struct codes {
    pthread_mutex_t lock;
    struct codes_page page;
    struct codes_schema schemas[CODES_MAX]; /* copies, by place on the page */
};

static const void *duplicate(const void *bytes, size_t length_bytes) {
    void *copy = bytes ? malloc(length_bytes ? length_bytes : 1) : NULL;
    return copy ? memcpy(copy, bytes, length_bytes) : NULL;
}

static void schema_free(struct codes_schema *schema) {
    free((void *)schema->bytes);
    free((void *)schema->stored);
    *schema = (struct codes_schema){0};
}

static struct codes_schema schema_duplicate(const struct codes_schema *from) {
    return (struct codes_schema){duplicate(from->bytes, from->length_bytes), from->length_bytes,
                                 duplicate(from->stored, from->stored_bytes), from->stored_bytes};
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
    for (uint32_t i = 0; i < CODES_MAX; i++)
        schema_free(&codes->schemas[i]);
    pthread_mutex_destroy(&codes->lock);
    free(codes);
}

static bool same(const struct wire_hash *a, const struct wire_hash *b) {
    return memcmp(a, b, sizeof *a) == 0;
}

/* A code's own schema never changes; the stored schema changes with a prune, too. */
static bool is_current(const struct codes_schema *kept, const struct codes_schema *schema) {
    if (!kept->bytes || !kept->stored != !schema->stored)
        return false;
    return !kept->stored || (kept->stored_bytes == schema->stored_bytes &&
                             memcmp(kept->stored, schema->stored, kept->stored_bytes) == 0);
}

bool codes_write(struct codes *codes, const struct codes_page *page,
                 const struct codes_schema *schemas) {
    if (pthread_mutex_trylock(&codes->lock))
        return false;
    for (uint32_t i = 0; i < CODES_MAX; i++) {
        if (i < page->count && same(&codes->page.entries[i].hash, &page->entries[i].hash) &&
            is_current(&codes->schemas[i], &schemas[i]))
            continue;
        schema_free(&codes->schemas[i]);
        if (i < page->count)
            codes->schemas[i] = schema_duplicate(&schemas[i]);
    }
    codes->page = *page;
    pthread_mutex_unlock(&codes->lock);
    return true;
}

void codes_read(struct codes *codes, struct codes_page *ret_page) {
    pthread_mutex_lock(&codes->lock);
    *ret_page = codes->page;
    pthread_mutex_unlock(&codes->lock);
}

const struct codes_entry *codes_find(const struct codes_page *page, const struct wire_hash *code) {
    for (uint32_t i = 0; i < page->count; i++)
        if (same(&page->entries[i].hash, code))
            return &page->entries[i];
    return NULL;
}

void codes_copy_open(struct codes *codes, const struct wire_hash *code,
                     struct codes_copy *ret_copy) {
    memset(ret_copy->schemas, 0, sizeof ret_copy->schemas);
    pthread_mutex_lock(&codes->lock);
    ret_copy->page = codes->page;
    const struct codes_entry *entry = codes_find(&codes->page, code);
    for (uint32_t i = 0; entry && i < codes->page.count; i++)
        if (strcmp(codes->page.entries[i].application, entry->application) == 0 ||
            codes->page.entries[i].status == CODES_ACTIVE)
            ret_copy->schemas[i] = schema_duplicate(&codes->schemas[i]);
    pthread_mutex_unlock(&codes->lock);
}

void codes_copy_close(struct codes_copy *copy) {
    for (uint32_t i = 0; i < CODES_MAX; i++)
        schema_free(&copy->schemas[i]);
}
