#include "runtime/snapshot/key_names.h"

#include <stdio.h>
#include <stdlib.h>

#include "runtime/internal.h"

#define TABLE_PAGES (1 << SEALED_TABLE_ORDER)

/* Searches `count` sorted items that start with a page number. Returns 1 with the item's offset, 0 if
 * there is none, or an error. */
static int search(struct snapshot_chain *chain, uint32_t file, uint64_t start_bytes,
                  uint64_t item_bytes, uint64_t count, uint64_t page, uint64_t *ret_offset) {
    for (uint64_t low = 0, high = count, number; low < high;) {
        const uint64_t middle = (low + high) / 2;
        *ret_offset = start_bytes + middle * item_bytes;
        if (snapshot_chain_read(chain, file, *ret_offset, &number, sizeof number))
            return MRN_ERR_CORRUPT;
        if (number == page)
            return 1;
        if (number < page)
            low = middle + 1;
        else
            high = middle;
    }
    return 0;
}

/* `ret_bytes` is zeroed. A plain file has no hashes, but a wrong name matches no key file. */
static int read_page(struct snapshot_chain *chain, uint64_t page, void *ret_bytes) {
    for (uint32_t file = chain->file_count; file-- > 0;) {
        const struct snapshot_footer *footer = &chain->files[file].footer;
        struct snapshot_entry entry = {0};
        uint64_t offset = 0;
        int found = !chain->is_indexed
                        ? 1
                        : search(chain, file, snapshot_stream_bytes(footer->record_count),
                                 sizeof entry, footer->entry_count, page, &offset);
        if (found == 0)
            continue;
        if (found < 0 ||
            (chain->is_indexed && snapshot_chain_read(chain, file, offset, &entry, sizeof entry)))
            return MRN_ERR_CORRUPT;

        found = search(chain, file, snapshot_record_at(0), SNAPSHOT_RECORD_BYTES,
                       footer->record_count, page, &offset);
        if (found < 0 || (found && snapshot_chain_read(chain, file, offset + sizeof page, ret_bytes,
                                                       SNAPSHOT_PAGE_BYTES)))
            return MRN_ERR_CORRUPT;
        const struct wire_hash hash =
            found ? wire_hash_blake2b(ret_bytes, SNAPSHOT_PAGE_BYTES) : (struct wire_hash){{0}};
        return chain->is_indexed && memcmp(&hash, &entry.hash, sizeof hash) != 0
                   ? snapshot_chain_blame(chain, file)
                   : 0;
    }
    return 0;
}

static int compare_times(const void *left, const void *right) {
    const struct key_descriptor *a = left, *b = right;
    return (a->last_us > b->last_us) - (a->last_us < b->last_us);
}

/* Moves the descriptors to the start of the table, in order of expiry. */
static int sort_table(const struct growth *growth, struct key_descriptor *table) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < KEY_LOCATOR_FILES; i++) {
        struct key_descriptor file = table[i];
        if (file.name.length_bytes == 0)
            continue;
        if (!key_file_name_is_valid(&file.name) || file.log >= KEY_STORE_LOGS)
            return MRN_ERR_CORRUPT;
        file.last_us +=
            UINT64_C(1000000) * (file.log == 0 ? growth->settings[WIRE_SETTING_idempotency_span_s]
                                               : growth->key_store.spans_s[file.log]);
        table[count++] = file;
    }
    qsort(table, count, sizeof *table, compare_times);
    return count == growth->sealed_keys.file_count ? 0 : MRN_ERR_CORRUPT;
}

int snapshot_key_names(struct snapshot_chain *chain, struct key_file_name **ret_names,
                       uint32_t *ret_count) {
    uint8_t first_page[SNAPSHOT_PAGE_BYTES] = {0};
    struct growth growth;
    *ret_names = NULL;
    *ret_count = 0;
    int error = level_has(snapshot_chain_tip(chain)->head.format_version, FEATURE_KEY_FILES)
                    ? read_page(chain, 0, first_page)
                    : 0;
    memcpy(&growth, first_page + REGION_GROWTH_OFFSET, sizeof growth);
    const uint32_t count = growth.sealed_keys.file_count;
    if (error || count == 0)
        return error;

    struct key_descriptor *table = calloc(KEY_LOCATOR_FILES, sizeof *table);
    struct key_file_name *names = malloc(count * sizeof *names);
    error = table != NULL && names != NULL ? 0 : MRN_ERR_NO_MEMORY;
    for (size_t i = 0; !error && i < TABLE_PAGES; i++)
        error = read_page(chain, growth.sealed_keys.table_page + i,
                          (uint8_t *)table + i * SNAPSHOT_PAGE_BYTES);
    if (!error)
        error = sort_table(&growth, table);
    for (uint32_t i = 0; !error && i < count; i++)
        names[i] = table[i].name;
    free(table);

    if (error) {
        free(names);
        return error;
    }
    *ret_names = names;
    *ret_count = count;
    return 0;
}

void snapshot_key_directory(const char *path, char ret_directory[KEY_FILE_PATH_BYTES]) {
    const char *slash = strrchr(path, '/');
    snprintf(ret_directory, KEY_FILE_PATH_BYTES, "%.*s" KEY_FILE_FOLDER,
             slash != NULL ? (int)(slash + 1 - path) : 0, path);
}
