#include "runtime/state/key_file.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <maroon/error.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/io.h"
#include "common/mutant.h"
#include "proto/minmax.h"

#define BLOCK_BYTES 4096
#define BLOCK_ROOM (BLOCK_BYTES - (uint32_t)sizeof(uint64_t))
#define BLOCK_ENTRIES (BLOCK_ROOM / (uint32_t)sizeof(struct entry))
#define HASH_PAGES 8 /* at once */
#define HASH_GROUP_BYTES (HASH_PAGES * BLOCK_BYTES)
#define SYNC_STEP_BYTES ((size_t)2 << 20) /* the journal's syncs wait behind a large one */

/* Most entries are this close to their likely block. Reading more ahead saturates the disk. */
#define NEAR_BLOCKS 1

struct __attribute__((packed)) entry {
    uint64_t hash;
    uint32_t offset_bytes; /* of the record, in the payload */
};

struct block {
    union {
        uint8_t bytes[BLOCK_ROOM];
        struct entry entries[BLOCK_ENTRIES];
    };
    uint64_t checksum;
};
static_assert(sizeof(struct block) == BLOCK_BYTES, "no padding");

/* ---- names ---- */

void key_file_hash_some(struct key_file_hasher *hasher, const uint8_t *payload,
                        uint32_t length_bytes) {
    for (; length_bytes - hasher->hashed_bytes >= HASH_GROUP_BYTES;
         hasher->hashed_bytes += HASH_GROUP_BYTES) {
        const void *pages[HASH_PAGES];
        struct wire_hash hashes[HASH_PAGES];
        for (size_t i = 0; i < HASH_PAGES; i++)
            pages[i] = payload + hasher->hashed_bytes + i * BLOCK_BYTES;
        wire_hash_blake2b_many(pages, BLOCK_BYTES, HASH_PAGES, hashes);
        hasher->hash =
            wire_hash_blake2b_pair(&hasher->hash, sizeof hasher->hash, hashes, sizeof hashes);
    }
}

struct key_file_name key_file_hash_end(struct key_file_hasher *hasher, const uint8_t *payload,
                                       uint32_t length_bytes, uint32_t entry_count) {
    struct key_file_name name = {.length_bytes = length_bytes, .entry_count = entry_count};
    key_file_hash_some(hasher, payload, length_bytes);
    const struct wire_hash hash =
        wire_hash_blake2b_pair(&hasher->hash, sizeof hasher->hash, payload + hasher->hashed_bytes,
                               length_bytes - hasher->hashed_bytes);
    memcpy(name.hash, hash.bytes, sizeof name.hash);
    return name;
}

static bool has_name(const uint8_t *payload, const struct key_file_name *name) {
    const struct key_file_name found = key_file_hash_end(&(struct key_file_hasher){0}, payload,
                                                         name->length_bytes, name->entry_count);
    return key_file_name_equals(&found, name) || MUTANT(key_file_unverified);
}

bool key_file_name_is_valid(const struct key_file_name *name) {
    return name->length_bytes >= sizeof(struct key_file_header) &&
           name->length_bytes <= KEY_FILE_MAX_BYTES &&
           name->entry_count <= name->length_bytes / (sizeof(struct key_record_header) / 2);
}

void key_file_name_text(const struct key_file_name *name, char ret_text[KEY_FILE_TEXT_BYTES]) {
    sodium_bin2hex(ret_text, KEY_FILE_TEXT_BYTES, (const uint8_t *)name, sizeof *name);
}

bool key_file_name_parse(const char *text, struct key_file_name *ret_name) {
    const size_t digits = KEY_FILE_TEXT_BYTES - 1;
    return strspn(text, "0123456789abcdef") == digits && !text[digits] &&
           !sodium_hex2bin((uint8_t *)ret_name, sizeof *ret_name, text, digits, NULL, NULL, NULL) &&
           key_file_name_is_valid(ret_name);
}

void key_file_path(const char *directory, const struct key_file_name *name,
                   char ret_path[KEY_FILE_PATH_BYTES]) {
    char text[KEY_FILE_TEXT_BYTES];
    key_file_name_text(name, text);
    snprintf(ret_path, KEY_FILE_PATH_BYTES, "%.570s/%s", directory, text);
}

/* ---- blocks ---- */

static uint32_t directory_blocks(const struct key_file_name *name) {
    return (name->entry_count + BLOCK_ENTRIES - 1) / BLOCK_ENTRIES;
}

static uint32_t all_blocks(const struct key_file_name *name) {
    return directory_blocks(name) + (name->length_bytes + BLOCK_ROOM - 1) / BLOCK_ROOM;
}

size_t key_file_directory_bytes(const struct key_file_name *name) {
    return (size_t)directory_blocks(name) * BLOCK_BYTES;
}

size_t key_file_image_bytes(const struct key_file_name *name) {
    return (size_t)all_blocks(name) * BLOCK_BYTES;
}

static uint32_t entries_in(const struct key_file_name *name, uint32_t number) {
    return min_of(name->entry_count - number * BLOCK_ENTRIES, BLOCK_ENTRIES);
}

/* A block of another file, or from another position, has another seed. */
static uint64_t checksum_of(const struct key_file_name *name, uint32_t number,
                            const struct block *block) {
    uint64_t seed;
    memcpy(&seed, name->hash, sizeof seed);
    return wire_hash_packet(seed + number, block->bytes, BLOCK_ROOM);
}

/* Of errno. A lack of descriptors, memory or permission says nothing about the file. */
static int read_error(void) {
    const bool is_damage = errno == ENOENT || errno == EIO || errno == EBADMSG || errno == EUCLEAN;
    return is_damage || MUTANT(key_file_unopened_is_damaged) ? MRN_ERR_CORRUPT : MRN_ERR_IO;
}

static bool is_intact(const struct key_file_name *name, uint32_t number,
                      const struct block *block) {
    return block->checksum == checksum_of(name, number, block);
}

/* Returns a descriptor or an error. */
static int open_file(const char *directory, const struct key_file_name *name) {
    char path[KEY_FILE_PATH_BYTES];
    key_file_path(directory, name, path);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    return fd >= 0 ? fd : read_error();
}

static void close_file(int fd) {
    if (fd >= 0)
        io_close_quietly(fd);
}

/* `fd` may be an error of open_file. */
static int read_blocks(int fd, const struct key_file_name *name, uint32_t first, uint32_t count,
                       struct block *ret_blocks) {
    const size_t length_bytes = (size_t)count * BLOCK_BYTES;
    if (length_bytes == 0)
        return 0;
    if (fd < 0)
        return fd;
    for (size_t done = 0; done < length_bytes;) {
        const ssize_t got = pread(fd, (uint8_t *)ret_blocks + done, length_bytes - done,
                                  (off_t)((size_t)first * BLOCK_BYTES + done));
        if (got == 0)
            return MRN_ERR_CORRUPT;
        if (got < 0 && errno != EINTR)
            return read_error();
        done += got > 0 ? (size_t)got : 0;
    }

    for (uint32_t i = 0; i < count; i++)
        if (!is_intact(name, first + i, &ret_blocks[i]))
            return MRN_ERR_CORRUPT;
    return 0;
}

static int read_payload(int fd, const struct key_file_name *name, uint32_t offset_bytes,
                        uint8_t *ret_bytes, uint32_t length_bytes) {
    struct block blocks[16];
    if ((uint64_t)offset_bytes + length_bytes > name->length_bytes)
        return MRN_ERR_CORRUPT;
    for (const uint32_t end = offset_bytes + length_bytes; offset_bytes < end;) {
        const uint32_t first = offset_bytes / BLOCK_ROOM;
        const uint32_t count =
            min_of((end - 1) / BLOCK_ROOM - first + 1, (uint32_t)(sizeof blocks / sizeof *blocks));
        const int error = read_blocks(fd, name, directory_blocks(name) + first, count, blocks);
        if (error)
            return error;

        for (uint32_t i = 0; i < count; i++) {
            const uint32_t from = offset_bytes % BLOCK_ROOM;
            const uint32_t part = min_of(BLOCK_ROOM - from, end - offset_bytes);
            memcpy(ret_bytes, blocks[i].bytes + from, part);
            ret_bytes += part;
            offset_bytes += part;
        }
    }
    return 0;
}

/* ---- records ---- */

struct key_file_header key_file_header(const struct wire_digest_key *seed) {
    return (struct key_file_header){{'m', 'r', 'n', 'k', 'e', 'y', 's', '\n'}, *seed};
}

/* `head` is the start of the record at this offset. Returns false if the record exceeds the payload. */
static bool parse_record(const struct key_file_name *name, uint32_t offset_bytes,
                         const uint8_t *head, struct stored_key *ret_key) {
    struct key_record_header header;
    if ((uint64_t)offset_bytes + sizeof header > name->length_bytes)
        return false;
    memcpy(&header, head, sizeof header);
    key_record_unpack(&header, ret_key);
    const uint32_t record_bytes = key_record_bytes(ret_key);
    if (record_bytes > name->length_bytes - offset_bytes)
        return false;

    const uint8_t *next = head + sizeof header;
    ret_key->position = offset_bytes + key_record_head_bytes(ret_key);
    if (ret_key->caller != 0) {
        memcpy(&ret_key->caller, next, sizeof ret_key->caller);
        next += sizeof ret_key->caller;
    }
    if (ret_key->call.id != 0)
        memcpy(&ret_key->call, next, sizeof ret_key->call);
    return key_record_bytes(ret_key) == record_bytes;
}

static int read_record(int fd, const struct key_file_name *name, uint32_t offset_bytes,
                       struct stored_key *ret_key) {
    uint8_t head[KEY_RECORD_HEAD_MAX_BYTES] = {0};
    if (offset_bytes >= name->length_bytes)
        return MRN_ERR_CORRUPT;
    const int error =
        read_payload(fd, name, offset_bytes, head,
                     min_of((uint32_t)sizeof head, name->length_bytes - offset_bytes));
    if (error)
        return error;
    return parse_record(name, offset_bytes, head, ret_key) ? 0 : MRN_ERR_CORRUPT;
}

bool key_file_next(const struct key_file_name *name, const uint8_t *payload, uint32_t *offset,
                   struct stored_key *ret_key) {
    if (!parse_record(name, *offset, payload + *offset, ret_key))
        return false;
    *offset += key_record_bytes(ret_key);
    return true;
}

/* Lists the entries in the order of their records. */
static int list_entries(const struct key_file_name *name, const uint8_t *payload,
                        struct entry **ret_entries) {
    struct key_file_header header;
    struct stored_key key;
    struct entry *entries = malloc((name->entry_count + (size_t)2) * sizeof *entries);
    if (entries == NULL)
        return MRN_ERR_NO_MEMORY;
    memcpy(&header, payload, sizeof header);

    uint32_t count = 0, offset = sizeof header;
    for (uint32_t start = offset;
         count <= name->entry_count && key_file_next(name, payload, &offset, &key);
         start = offset) {
        uint64_t hash = key_record_hash(&header.seed, key.key, sizeof key.key);
        if (key.code == KEY_CODE_LOST)
            memcpy(&hash, key.key, sizeof hash);
        entries[count++] = (struct entry){hash, start};
        if (key.call.id != 0)
            entries[count++] = (struct entry){
                key_record_hash(&header.seed, &key.call.id, sizeof key.call.id), start};
    }
    if (count != name->entry_count || offset != name->length_bytes) {
        free(entries);
        return MRN_ERR_CORRUPT;
    }
    *ret_entries = entries;
    return 0;
}

int key_file_payload_hashes(const struct key_file_name *name, const uint8_t *payload,
                            key_file_visit *visit, void *user) {
    struct entry *entries = NULL;
    int error = list_entries(name, payload, &entries);
    for (uint32_t i = 0; !error && i < name->entry_count; i++)
        error = visit(user, entries[i].hash) ? 0 : MRN_ERR_NO_MEMORY;
    free(entries);
    return error;
}

/* ---- images ---- */

static int compare_offsets(const void *left, const void *right) {
    const struct entry *a = left, *b = right;
    return (a->offset_bytes > b->offset_bytes) - (a->offset_bytes < b->offset_bytes);
}

static int compare_hashes(const void *left, const void *right) {
    const struct entry *a = left, *b = right;
    return a->hash != b->hash ? (a->hash > b->hash ? 1 : -1) : compare_offsets(a, b);
}

int key_file_encode(const struct key_file_name *name, const uint8_t *payload, uint8_t **ret_image) {
    struct entry *entries = NULL;
    const int error =
        has_name(payload, name) ? list_entries(name, payload, &entries) : MRN_ERR_CORRUPT;
    const uint32_t block_count = all_blocks(name);
    assert(error || block_count > 0);
    struct block *blocks = error ? NULL : calloc(block_count, sizeof *blocks);
    if (blocks == NULL) {
        free(entries);
        return error ? error : MRN_ERR_NO_MEMORY;
    }

    qsort(entries, name->entry_count, sizeof *entries, compare_hashes);
    for (uint32_t i = 0, offset = 0; i < block_count; i++) {
        if (i < directory_blocks(name)) {
            memcpy(blocks[i].entries, entries + (size_t)i * BLOCK_ENTRIES,
                   entries_in(name, i) * sizeof *entries);
        } else {
            memcpy(blocks[i].bytes, payload + offset,
                   min_of(BLOCK_ROOM, name->length_bytes - offset));
            offset += BLOCK_ROOM;
        }
        blocks[i].checksum = checksum_of(name, i, &blocks[i]);
    }
    free(entries);
    *ret_image = (uint8_t *)blocks;
    return 0;
}

static int return_verified(const struct key_file_name *name, uint8_t *payload,
                           uint8_t **ret_payload) {
    if (!has_name(payload, name)) {
        free(payload);
        return MRN_ERR_CORRUPT;
    }
    *ret_payload = payload;
    return 0;
}

int key_file_decode(const struct key_file_name *name, const uint8_t *image, uint8_t **ret_payload) {
    uint8_t *payload = malloc(name->length_bytes);
    if (payload == NULL)
        return MRN_ERR_NO_MEMORY;
    image += key_file_directory_bytes(name);
    for (uint32_t offset = 0; offset < name->length_bytes; offset += BLOCK_ROOM) {
        memcpy(payload + offset, image, min_of(BLOCK_ROOM, name->length_bytes - offset));
        image += BLOCK_BYTES;
    }
    return return_verified(name, payload, ret_payload);
}

/* ---- writing ---- */

static int write_error(void) {
    return errno == ENOSPC || errno == EDQUOT ? MRN_ERR_NO_SPACE : MRN_ERR_IO;
}

static bool sync_path(const char *directory, const char *suffix) {
    char path[KEY_FILE_PATH_BYTES];
    snprintf(path, sizeof path, "%.570s%s", directory, suffix);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    const bool is_synced = fd >= 0 && fsync(fd) == 0;
    if (fd >= 0)
        io_close_quietly(fd);
    return is_synced;
}

/* The parent is synced every time, because a killed process may have created the directory. */
static bool sync_names(const char *directory) {
    return sync_path(directory, "") && sync_path(directory, "/..");
}

int key_file_write_image(const char *directory, const struct key_file_name *name,
                         const uint8_t *image, size_t count, bool is_durable) {
    char path[KEY_FILE_PATH_BYTES], partial[KEY_FILE_PATH_BYTES];
    key_file_path(directory, name, path);
    snprintf(partial, sizeof partial, "%.570s/new-XXXXXX", directory);
    const int fd = mkdir(directory, 0700) && errno != EEXIST ? -1 : mkostemp(partial, O_CLOEXEC);
    if (fd < 0)
        return write_error();

    bool is_written = true;
    for (size_t done = 0; is_written && done < count; done += SYNC_STEP_BYTES)
        is_written = io_write_all(fd, image + done, min_of(SYNC_STEP_BYTES, count - done)) &&
                     (!is_durable || fdatasync(fd) == 0);
    io_close_quietly(fd);
    if (is_written && rename(partial, path) == 0 && (!is_durable || sync_names(directory)))
        return 0;

    const int error = write_error(), number = errno;
    (void)unlink(partial);
    errno = number;
    return error;
}

int key_file_write(const char *directory, const struct key_file_name *name, const uint8_t *payload,
                   bool is_durable) {
    uint8_t *image = NULL;
    int error = key_file_encode(name, payload, &image);
    if (!error)
        error =
            key_file_write_image(directory, name, image, key_file_image_bytes(name), is_durable);
    free(image);
    return error;
}

int key_file_copy(const char *directory, const struct key_file_name *name,
                  const char *to_directory) {
    char from[KEY_FILE_PATH_BYTES], to[KEY_FILE_PATH_BYTES];
    key_file_path(directory, name, from);
    key_file_path(to_directory, name, to);
    (void)mkdir(to_directory, 0700);
    if (!key_file_verify(directory, name) && link(from, to) == 0)
        return sync_path(from, "") && sync_names(to_directory) ? 0 : write_error();

    uint8_t *payload = NULL;
    int error = key_file_load(directory, name, &payload);
    if (!error)
        error = key_file_write(to_directory, name, payload, true);
    free(payload);
    return error;
}

/* ---- reading ---- */

bool key_file_exists(const char *directory, const struct key_file_name *name) {
    char path[KEY_FILE_PATH_BYTES];
    struct stat status;
    key_file_path(directory, name, path);
    return stat(path, &status) == 0 && (size_t)status.st_size == key_file_image_bytes(name);
}

int key_file_verify(const char *directory, const struct key_file_name *name) {
    struct block blocks[16];
    const uint32_t step = sizeof blocks / sizeof *blocks;
    const int fd = open_file(directory, name);
    int error = 0;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    for (uint32_t first = 0; !error && first < all_blocks(name); first += step)
        error = read_blocks(fd, name, first, min_of(step, all_blocks(name) - first), blocks);
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    close_file(fd);
    return error;
}

int key_file_read(const char *directory, const struct key_file_name *name, uint32_t offset_bytes,
                  void *ret_bytes, uint32_t length_bytes) {
    const int fd = open_file(directory, name);
    const int error = read_payload(fd, name, offset_bytes, ret_bytes, length_bytes);
    close_file(fd);
    return error;
}

int key_file_load(const char *directory, const struct key_file_name *name, uint8_t **ret_payload) {
    uint8_t *payload = malloc(name->length_bytes);
    const int error = payload ? key_file_read(directory, name, 0, payload, name->length_bytes)
                              : MRN_ERR_NO_MEMORY;
    if (!error)
        return return_verified(name, payload, ret_payload);
    free(payload);
    return error;
}

int key_file_hashes(const char *directory, const struct key_file_name *name, key_file_visit *visit,
                    void *user) {
    struct block *blocks = malloc(key_file_directory_bytes(name) + 1);
    const int fd = open_file(directory, name);
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
    int error =
        blocks ? read_blocks(fd, name, 0, directory_blocks(name), blocks) : MRN_ERR_NO_MEMORY;
    close_file(fd);

    for (uint32_t i = 0; !error && i < name->entry_count; i++)
        if (!visit(user, blocks[i / BLOCK_ENTRIES].entries[i % BLOCK_ENTRIES].hash))
            error = MRN_ERR_NO_MEMORY;
    free(blocks);
    return error;
}

/* Hashes are uniform, so the entry is in this block or near it. */
static uint32_t likely_block(const struct key_file_name *name, uint64_t hash) {
    return (uint32_t)((hash >> 32) * name->entry_count >> 32) / BLOCK_ENTRIES;
}

static void request_blocks(int fd, uint32_t first, uint32_t count) {
    (void)posix_fadvise(fd, (off_t)first * BLOCK_BYTES, (off_t)count * BLOCK_BYTES,
                        POSIX_FADV_WILLNEED);
}

/* Without ret_key, it only requests the records, with the next block for those that cross into it. */
static int find(int fd, const struct key_file_name *name, const struct key_query *query,
                struct stored_key *ret_key) {
    struct block block;
    uint32_t number = likely_block(name, query->hash);
    int error = read_blocks(fd, name, number, 1, &block);
    while (!error && number > 0 && block.entries[0].hash >= query->hash)
        error = read_blocks(fd, name, --number, 1, &block);

    while (!error) {
        for (uint32_t i = 0; i < entries_in(name, number); i++) {
            const struct entry entry = block.entries[i];
            if (entry.hash > query->hash)
                return 0;
            if (entry.hash < query->hash)
                continue;
            if (ret_key == NULL) {
                request_blocks(fd, directory_blocks(name) + entry.offset_bytes / BLOCK_ROOM, 2);
                continue;
            }
            error = read_record(fd, name, entry.offset_bytes, ret_key);
            if (error)
                return error;
            if (key_record_matches(ret_key, query))
                return 1;
        }
        if (++number == directory_blocks(name))
            return 0;
        error = read_blocks(fd, name, number, 1, &block);
    }
    return error;
}

int key_file_find(const char *directory, const struct key_file_name *name,
                  const struct key_query *query, struct stored_key *ret_key) {
    if (name->entry_count == 0)
        return 0;
    const int fd = open_file(directory, name);
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_RANDOM);
    const int result = find(fd, name, query, ret_key);
    close_file(fd);
    return result;
}

void key_file_read_ahead(const char *directory, const struct key_file_name *name, uint64_t hash,
                         enum key_read_ahead part) {
    if (part == KEY_READ_AHEAD_RECORD) {
        (void)key_file_find(directory, name, &(struct key_query){.hash = hash}, NULL);
        return;
    }
    const int fd = open_file(directory, name);
    const uint32_t number = likely_block(name, hash);
    request_blocks(fd, number - min_of(number, NEAR_BLOCKS), 2 * NEAR_BLOCKS + 1);
    close_file(fd);
}

bool key_file_read_unchecked(int fd, size_t offset_bytes, void *ret_bytes, size_t length_bytes) {
    bool is_readable = true;
    uint8_t *bytes = ret_bytes;
    for (size_t done = 0; done < length_bytes;) {
        const size_t left = length_bytes - done;
        const size_t in_block = min_of(left, BLOCK_BYTES - (offset_bytes + done) % BLOCK_BYTES);
        const ssize_t got =
            pread(fd, bytes + done, is_readable ? left : in_block, (off_t)(offset_bytes + done));
        if (got > 0) {
            done += (size_t)got;
        } else if (got < 0 && errno == EINTR) {
            continue;
        } else if (got < 0 && is_readable) { /* find the bad blocks one by one */
            is_readable = false;
        } else {
            const size_t lost = got == 0 ? left : in_block;
            memset(bytes + done, 0, lost);
            done += lost;
        }
    }
    return is_readable;
}

/* ---- repair ---- */

int key_file_probe(const char *directory, const struct key_file_name *name) {
    struct block blocks[16];
    const int fd = open_file(directory, name);
    bool is_readable = fd >= 0 || errno == ENOENT;
    for (size_t at = 0; fd >= 0 && is_readable && at < key_file_image_bytes(name);
         at += sizeof blocks)
        is_readable = key_file_read_unchecked(fd, at, blocks, sizeof blocks);
    close_file(fd);
    return is_readable ? 0 : MRN_ERR_IO;
}

int key_file_repair_begin(const char *directory, const struct key_file_name *name,
                          struct key_file_repair *ret_repair) {
    uint8_t *image = calloc(all_blocks(name), BLOCK_BYTES);
    if (image == NULL)
        return MRN_ERR_NO_MEMORY;
    const int fd = open_file(directory, name);
    if (fd >= 0)
        (void)key_file_read_unchecked(fd, 0, image, key_file_image_bytes(name));
    close_file(fd);
    if (fd == MRN_ERR_IO) { /* writing other blocks could destroy the only copy of some */
        free(image);
        return fd;
    }
    *ret_repair = (struct key_file_repair){.name = *name, .directory = directory, .image = image};
    return 0;
}

int key_file_repair_add(struct key_file_repair *repair, const uint8_t *image, size_t count) {
    const struct key_file_name *name = &repair->name;
    struct block *ours = (struct block *)repair->image;
    const struct block *theirs = (const struct block *)image;
    bool has_records = true;
    assert(repair->payload == NULL);
    if (MUTANT(key_file_blocks_unmerged))
        memset(ours, 0, key_file_image_bytes(name));

    /* Their blocks replace ours, so one right copy is enough even if a wrong block passed its check. */
    for (uint32_t i = 0; i < all_blocks(name); i++) {
        const bool was_intact = is_intact(name, i, &ours[i]);
        if (i < count / BLOCK_BYTES && is_intact(name, i, &theirs[i])) {
            ours[i] = theirs[i];
            repair->has_gained |= !was_intact;
        } else if (!was_intact && i >= directory_blocks(name)) {
            has_records = false;
        }
    }

    const int error = has_records ? key_file_decode(name, repair->image, &repair->payload) : 0;
    if (error == MRN_ERR_CORRUPT) /* some block is wrong, so none may be kept */
        repair->has_gained = false;
    return error == MRN_ERR_CORRUPT ? 0 : error;
}

int key_file_repair_end(struct key_file_repair *repair, bool keeps_blocks) {
    const struct key_file_name *name = &repair->name;
    int error = 0;
    if (repair->payload != NULL)
        error = key_file_write(repair->directory, name, repair->payload, true);
    else if (keeps_blocks && repair->has_gained && !key_file_probe(repair->directory, name))
        error = key_file_write_image(repair->directory, name, repair->image,
                                     key_file_image_bytes(name), true);
    if (!error && repair->payload == NULL)
        error = MRN_ERR_CORRUPT;
    free(repair->payload);
    free(repair->image);
    return error;
}

/* ---- salvage ---- */

/* Returns the number of readable entries, which it sorts by offset. */
static uint32_t salvage_entries(int fd, const struct key_file_name *name,
                                struct entry *ret_entries) {
    struct block block;
    uint32_t count = 0;
    for (uint32_t i = 0; i < directory_blocks(name); i++)
        if (!read_blocks(fd, name, i, 1, &block)) {
            memcpy(ret_entries + count, block.entries, entries_in(name, i) * sizeof *ret_entries);
            count += entries_in(name, i);
        }
    qsort(ret_entries, count, sizeof *ret_entries, compare_offsets);
    return count;
}

static void salvage_records(int fd, const struct key_file_name *name, struct entry *entries,
                            uint64_t time_us, struct key_file_salvage *salvage) {
    const uint32_t count = salvage_entries(fd, name, entries);
    struct key_file_name *made = &salvage->name;
    for (uint32_t offset = made->length_bytes, next = 0; offset < name->length_bytes;) {
        struct stored_key key;
        const bool has_head = !read_record(fd, name, offset, &key);
        const bool is_whole =
            has_head && !read_payload(fd, name, offset, salvage->payload + made->length_bytes,
                                      key_record_bytes(&key));
        if (is_whole) {
            made->length_bytes += key_record_bytes(&key);
            made->entry_count += key.call.id != 0 ? 2 : 1;
        }
        salvage->lost_count += !is_whole;
        salvage->has_unknown_keys |= !is_whole && count < name->entry_count;

        for (; next < count && entries[next].offset_bytes <= offset; next++) {
            struct key_record_header lost = {.time_us = time_us,
                                             .packed = KEY_CODE_LOST << KEY_CODE_SHIFT};
            if (is_whole)
                continue;
            memcpy(lost.key, &entries[next], sizeof entries[next].hash);
            memcpy(salvage->payload + made->length_bytes, &lost, sizeof lost);
            made->length_bytes += (uint32_t)sizeof lost;
            made->entry_count++;
        }
        offset = has_head       ? offset + key_record_bytes(&key)
                 : next < count ? entries[next].offset_bytes
                                : name->length_bytes;
    }
}

int key_file_salvage(const char *directory, const struct key_file_name *name,
                     const struct wire_digest_key *seed, uint64_t time_us,
                     struct key_file_salvage *ret_salvage) {
    const struct key_file_header header = key_file_header(seed);
    struct entry *entries = malloc((name->entry_count + (size_t)1) * sizeof *entries);
    struct key_file_salvage salvage = {
        .name.length_bytes = sizeof header,
        .payload =
            malloc(name->length_bytes + name->entry_count * sizeof(struct key_record_header))};
    const int fd = open_file(directory, name);
    if (entries == NULL || salvage.payload == NULL || fd == MRN_ERR_IO) {
        close_file(fd);
        free(entries);
        free(salvage.payload);
        return fd == MRN_ERR_IO ? fd : MRN_ERR_NO_MEMORY;
    }

    memcpy(salvage.payload, &header, sizeof header);
    salvage_records(fd, name, entries, time_us, &salvage);
    close_file(fd);
    free(entries);
    salvage.name = key_file_hash_end(&(struct key_file_hasher){0}, salvage.payload,
                                     salvage.name.length_bytes, salvage.name.entry_count);
    *ret_salvage = salvage;
    return 0;
}
