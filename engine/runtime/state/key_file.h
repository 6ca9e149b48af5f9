/* key_file: the format of one file of idempotency keys (docs/internals/snapshot-format.md#key-files).
 *
 *   payload:  header | records                     what the name stands for, and what dumps store
 *   image:    directory blocks | payload blocks    what is on disk; every block has a checksum
 *
 * The name determines the image, so every copy of a file is identical.
 *
 * Threads: any. Functions with a `directory` block on the disk.
 * Ownership: the caller frees a returned payload or image.
 * Errors: CORRUPT (the file is missing or damaged, or has a bad sector), IO (it cannot be read or written
 * now, and errno says why), NO_SPACE, NO_MEMORY. */
#ifndef MAROON_RUNTIME_KEY_FILE_H
#define MAROON_RUNTIME_KEY_FILE_H

#include <stddef.h>

#include "runtime/state/key_record.h"

#define KEY_FILE_FOLDER "keys" /* in the directory of the snapshots that name the files */
#define KEY_FILE_MAX_BYTES (UINT32_C(192) << 20)
#define KEY_FILE_TEXT_BYTES 65
#define KEY_FILE_PATH_BYTES 640

struct key_file_name {
    uint8_t hash[24];      /* of the payload */
    uint32_t length_bytes; /* of the payload */
    uint32_t entry_count;  /* in the directory: one for each key, and one for each durable call */
};
static_assert(sizeof(struct key_file_name) == 32, "no padding");

struct key_file_header {
    uint8_t magic[8];
    struct wire_digest_key seed; /* of key_record_hash */
};

/* ---- names ---- */

struct key_file_hasher { /* starts zeroed */
    struct wire_hash hash;
    uint32_t hashed_bytes;
};

/* Hashes what it can of a payload that is still growing. */
void key_file_hash_some(struct key_file_hasher *hasher, const uint8_t *payload,
                        uint32_t length_bytes);
struct key_file_name key_file_hash_end(struct key_file_hasher *hasher, const uint8_t *payload,
                                       uint32_t length_bytes, uint32_t entry_count);

/* All other functions require a valid name. */
bool key_file_name_is_valid(const struct key_file_name *name);
static inline bool key_file_name_equals(const struct key_file_name *a,
                                        const struct key_file_name *b) {
    return memcmp(a, b, sizeof *a) == 0;
}
void key_file_name_text(const struct key_file_name *name, char ret_text[KEY_FILE_TEXT_BYTES]);
bool key_file_name_parse(const char *text, struct key_file_name *ret_name);
void key_file_path(const char *directory, const struct key_file_name *name,
                   char ret_path[KEY_FILE_PATH_BYTES]);

/* The image starts with the directory. */
size_t key_file_directory_bytes(const struct key_file_name *name);
size_t key_file_image_bytes(const struct key_file_name *name);

/* ---- in memory ---- */

struct key_file_header key_file_header(const struct wire_digest_key *seed);

/* Reads the record at *offset, and moves past it. Returns false at the end, or if it is malformed. */
bool key_file_next(const struct key_file_name *name, const uint8_t *payload, uint32_t *offset,
                   struct stored_key *ret_key);

typedef bool key_file_visit(void *user, uint64_t hash); /* false: no memory */
int key_file_payload_hashes(const struct key_file_name *name, const uint8_t *payload,
                            key_file_visit *visit, void *user);

/* Both verify the payload against the name. */
int key_file_encode(const struct key_file_name *name, const uint8_t *payload, uint8_t **ret_image);
int key_file_decode(const struct key_file_name *name, const uint8_t *image, uint8_t **ret_payload);

/* ---- on disk ---- */

/* Replaces the file with the first `count` bytes of its image. It creates the directory if necessary. */
int key_file_write_image(const char *directory, const struct key_file_name *name,
                         const uint8_t *image, size_t count, bool is_durable);
/* The same with the whole file, from a payload that it verifies. */
int key_file_write(const char *directory, const struct key_file_name *name, const uint8_t *payload,
                   bool is_durable);
/* Whether the file exists with its full size. */
bool key_file_exists(const char *directory, const struct key_file_name *name);
/* Checks every block, past the page cache. */
int key_file_verify(const char *directory, const struct key_file_name *name);
/* Needs no block of the file's directory. */
int key_file_load(const char *directory, const struct key_file_name *name, uint8_t **ret_payload);
/* Verifies the file, and links or copies it. The copy is durable. */
int key_file_copy(const char *directory, const struct key_file_name *name,
                  const char *to_directory);

/* Returns 1 with the record, 0 if the file has none, or an error. */
int key_file_find(const char *directory, const struct key_file_name *name,
                  const struct key_query *query, struct stored_key *ret_key);
int key_file_read(const char *directory, const struct key_file_name *name, uint32_t offset_bytes,
                  void *ret_bytes, uint32_t length_bytes);
/* Starts reading what key_file_find will need, without waiting for it: first the directory block, and
 * in a second call the record, for which it does wait for that block. Ignores errors. */
enum key_read_ahead { KEY_READ_AHEAD_DIRECTORY, KEY_READ_AHEAD_RECORD };
void key_file_read_ahead(const char *directory, const struct key_file_name *name, uint64_t hash,
                         enum key_read_ahead part);
/* Reads only the file's directory. It visits nothing unless that is intact. */
int key_file_hashes(const char *directory, const struct key_file_name *name, key_file_visit *visit,
                    void *user);

/* Reads a part of an image without checking it. What is missing or unreadable becomes zeros. Returns
 * false if a read has failed. */
bool key_file_read_unchecked(int fd, size_t offset_bytes, void *ret_bytes, size_t length_bytes);

/* ---- repair: assembles a file from the intact blocks of several copies ---- */

struct key_file_repair {
    struct key_file_name name;
    const char *directory;
    uint8_t *image;
    uint8_t *payload; /* NULL until it is complete and verified */
    bool has_gained;  /* a block that the directory's copy lacks */
};

/* Starts with the copy in `directory`, if there is one. After 0, call key_file_repair_end. */
int key_file_repair_begin(const char *directory, const struct key_file_name *name,
                          struct key_file_repair *ret_repair);
/* Adds the first `count` bytes of another, untrusted image. NO_MEMORY. */
int key_file_repair_add(struct key_file_repair *repair, const uint8_t *image, size_t count);
/* Writes the file durably, or returns CORRUPT if blocks are still missing. With `keeps_blocks`, it writes
 * the blocks that it has gained even then. */
int key_file_repair_end(struct key_file_repair *repair, bool keeps_blocks);

/* Returns 0 if the disk returns all bytes that the file has, intact or not, or if there is no file.
 * Otherwise IO. */
int key_file_probe(const char *directory, const struct key_file_name *name);

/* ---- salvage ---- */

struct key_file_salvage {
    struct key_file_name name;
    uint8_t *payload;
    uint32_t lost_count;   /* records that are now KEY_CODE_LOST */
    bool has_unknown_keys; /* some records may have left no trace */
};

/* Makes a new file from all that is readable in a damaged or missing one. Lost keys get `time_us`. */
int key_file_salvage(const char *directory, const struct key_file_name *name,
                     const struct wire_digest_key *seed, uint64_t time_us,
                     struct key_file_salvage *ret_salvage);

#endif
