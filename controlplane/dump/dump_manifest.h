/* dump_manifest: what a dump consists of, signed by the node that wrote it.
 *
 * A manifest has the stretches of the journal that lead to its epoch. That of a *base* (dump_archive.h) also has
 * the snapshot's tail and the list of its chunks. In format 1, which is only read, every dump has a state, and
 * the objects have other paths.
 *
 * Pure; any thread.
 * Ownership: chunks belong to the manifest, dump_manifest_free.
 * Errors: CORRUPT, UNSUPPORTED, MISMATCH, DENIED (signature) with words in text (DUMP_TEXT_BYTES);
 * NO_MEMORY. */
#ifndef MAROON_DUMP_MANIFEST_H
#define MAROON_DUMP_MANIFEST_H

#include <sodium.h>

#include "controlplane/dump/dump_object.h"
#include "runtime/snapshot/snapshot_format.h"
#include "runtime/state/key_file.h"

#define DUMP_CLUSTER_MAX 64
#define DUMP_NAME_MAX 192
#define DUMP_ARCHIVE_FORMAT 2

struct dump_chunk {
    struct wire_hash name, index;
    uint32_t pages, zeros;
    uint64_t chunk_bytes, index_bytes;
};

struct dump_stretch { /* of the journal: dump_stretch.h */
    struct wire_hash name, previous_hash, last_hash;
    uint64_t first_seq, last_seq, stretch_bytes;
};

struct dump_key_file { /* dump_keys.h */
    struct key_file_name name;
    struct wire_hash records, directory; /* the names of its objects */
    uint64_t records_bytes, directory_bytes;
};

/* The folder of the key files of a base with this wall clock. */
static inline uint64_t dump_day_of(uint64_t wall_us) {
    return wall_us / (UINT64_C(86400) * 1000000);
}

#define DUMP_APPLICATIONS_MAX 16
struct dump_application {
    char name[64];
    uint32_t version;
};

struct dump_manifest {
    char path[DUMP_NAME_MAX]; /* where it is stored; "": nowhere yet */
    char cluster[DUMP_CLUSTER_MAX];
    uint64_t cluster_id;
    struct wire_hash genesis_hash; /* all zero: unknown */
    struct snapshot_head head;
    struct snapshot_tail tail;
    struct dump_chunk *chunks;
    uint32_t chunk_count, chunk_room;
    struct dump_stretch *stretches; /* in order, none missing between them */
    uint32_t stretch_count, stretch_room;
    struct dump_key_file *key_files;
    uint32_t key_file_count;
    struct wire_digest_key digest_key;
    struct dump_application applications[DUMP_APPLICATIONS_MAX];
    uint32_t application_count;
    struct wire_hash previous; /* all zero: none */
    uint64_t previous_seq;
    uint32_t node;
    uint64_t incarnation, wall_us;
    uint8_t public_key[crypto_sign_PUBLICKEYBYTES];
    uint64_t number;  /* counts the store's dumps of format 2; 0: format 1 */
    bool is_log_only; /* it has no chunks or tail, and its head is its base's at a later epoch */
    char previous_path[DUMP_NAME_MAX]; /* format 2; "": none */
};

/* All that a manifest's path says about it. A path of format 1 has only `seq` and `name`. */
struct dump_listed {
    char path[DUMP_NAME_MAX];
    uint64_t seq, modified_ms;
    uint64_t cluster_id, number, time_us; /* time_us: the logical time of epoch `seq` */
    uint64_t base_id;                     /* in the paths of its chunks; 0: it has none */
    struct wire_hash name;
};

static inline bool dump_listed_has_state(const struct dump_listed *listed) {
    return listed->number == 0 || listed->base_id != 0;
}

struct dump_signer {
    uint8_t public_key[crypto_sign_PUBLICKEYBYTES], secret_key[crypto_sign_SECRETKEYBYTES];
};

/* Reads the key pair at `path`, or draws one and keeps it there. 0, IO, CORRUPT. */
int dump_signer_load(const char *path, struct dump_signer *ret_signer);
/* 32 bytes in hex, alone in a file: what seals objects. 0; else IO or MALFORMED, with a sentence in
 * `text` (DUMP_TEXT_BYTES). If `path` is NULL or empty, the key is not set. */
int dump_key_load(const char *path, struct dump_key *ret_key, char *text);

bool dump_chunk_add(struct dump_manifest *manifest, const struct dump_chunk *chunk);
bool dump_stretch_add(struct dump_manifest *manifest, const struct dump_stretch *stretch);
bool dump_key_file_add(struct dump_manifest *manifest, const struct dump_key_file *file);
void dump_manifest_free(struct dump_manifest *manifest);
/* Whether a head or tail is one, whole, of this format version. */
int dump_snapshot_head_check(const struct snapshot_head *head, char *text);
int dump_snapshot_tail_check(const struct snapshot_head *head, const struct snapshot_tail *tail,
                             char *text);

int dump_manifest_encode(const struct dump_manifest *manifest, const struct dump_signer *signer,
                         struct dump_bytes *ret_payload);
int dump_manifest_decode(const struct dump_bytes *payload, struct dump_manifest *ret_manifest,
                         char *text);

void dump_manifest_path(uint64_t seq, const struct wire_hash *name, char ret_path[DUMP_NAME_MAX]);
/* False when `path` is not a manifest's. */
bool dump_manifest_path_read(const char *path, uint64_t *ret_seq, struct wire_hash *ret_name);
bool dump_listed_read(const char *path, struct dump_listed *ret_listed);
/* Reads 16 hexadecimal digits that `end` follows, and moves past both. */
bool dump_path_field(const char **at, char end, uint64_t *ret_value);
/* The path of the manifest itself, or of one of its objects, in the manifest's format. */
void dump_path_in(const struct dump_manifest *manifest, enum dump_kind kind,
                  const struct wire_hash *name, char ret_path[DUMP_NAME_MAX]);

/* Takes the manifest's path and epoch from a pointer of either format. */
int dump_pointer_read(const char *text, size_t count, char ret_path[DUMP_NAME_MAX],
                      uint64_t *ret_seq, char *ret_text);

/* The state hash over `count` leaves (docs/internals/snapshot-format.md), which are overwritten. */
struct wire_hash dump_state_hash(struct wire_hash *leaves, uint64_t count);

#endif
