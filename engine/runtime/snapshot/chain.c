#include "runtime/snapshot/chain.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <maroon/error.h>

#define FULL_PREFIX "snapshot-"
#define DELTA_PREFIX "delta-"
#define SEQ_DIGITS 16

/* ---- names ---- */

void snapshot_path_make(const char *directory, uint64_t seq, bool is_delta,
                        char ret_path[SNAPSHOT_PATH_BYTES]) {
    snprintf(ret_path, SNAPSHOT_PATH_BYTES, "%.480s/%s%016" PRIx64, directory,
             is_delta ? DELTA_PREFIX : FULL_PREFIX, seq);
}

bool snapshot_path_parse(const char *path, uint64_t *ret_seq, bool *ret_is_delta) {
    const char *slash = strrchr(path, '/'), *name = slash ? slash + 1 : path;
    const bool is_delta = strncmp(name, DELTA_PREFIX, strlen(DELTA_PREFIX)) == 0;
    if (!is_delta && strncmp(name, FULL_PREFIX, strlen(FULL_PREFIX)) != 0)
        return false;
    const char *digits = name + strlen(is_delta ? DELTA_PREFIX : FULL_PREFIX);
    if (strspn(digits, "0123456789abcdef") != SEQ_DIGITS || digits[SEQ_DIGITS])
        return false;
    *ret_seq = strtoull(digits, NULL, 16);
    *ret_is_delta = is_delta;
    return true;
}

int snapshot_path_newest(const char *directory, uint64_t below_seq,
                         char ret_path[SNAPSHOT_PATH_BYTES], uint64_t *ret_seq) {
    DIR *list = opendir(directory);
    if (!list)
        return errno == ENOENT ? MRN_ERR_NOT_FOUND : MRN_ERR_IO;
    bool found = false, is_delta;
    uint64_t seq;
    for (const struct dirent *entry; (entry = readdir(list));) {
        if (!snapshot_path_parse(entry->d_name, &seq, &is_delta) || seq >= below_seq ||
            (found && (seq < *ret_seq || (seq == *ret_seq && is_delta))))
            continue;
        found = true;
        *ret_seq = seq;
        snapshot_path_make(directory, seq, is_delta, ret_path);
    }
    (void)closedir(list);
    return found ? 0 : MRN_ERR_NOT_FOUND;
}

/* ---- files ---- */

static int read_exactly(int fd, uint64_t at_bytes, void *bytes, size_t count) {
    for (size_t done = 0; done < count;) {
        const ssize_t got = pread(fd, (char *)bytes + done, count - done, (off_t)(at_bytes + done));
        if (got == 0)
            return MRN_ERR_CORRUPT;
        if (got < 0 && errno != EINTR)
            return MRN_ERR_IO;
        done += got > 0 ? (size_t)got : 0;
    }
    return 0;
}

static bool is_equal(struct wire_hash a, struct wire_hash b) {
    return memcmp(&a, &b, sizeof a) == 0;
}

bool snapshot_file_is_framed(const struct snapshot_file *file, bool is_indexed) {
    const struct snapshot_head *head = &file->head;
    const struct snapshot_footer *footer = &file->footer;
    const uint64_t index_bytes =
        is_indexed ? footer->entry_count * sizeof(struct snapshot_entry) + sizeof *footer : 0;
    uint64_t end_mark = 0;
    return file->bytes == snapshot_stream_bytes(footer->record_count) + index_bytes &&
           !read_exactly(file->fd, snapshot_record_at(footer->record_count), &end_mark,
                         sizeof end_mark) &&
           end_mark == SNAPSHOT_PAGE_END && head->page_bytes == SNAPSHOT_PAGE_BYTES &&
           head->region_bytes / SNAPSHOT_PAGE_BYTES < UINT32_MAX &&
           is_equal(head->checksum,
                    wire_hash_blake2b(head, offsetof(struct snapshot_head, checksum))) &&
           is_equal(file->tail.checksum,
                    wire_hash_blake2b_pair(head, sizeof *head, &file->tail,
                                           offsetof(struct snapshot_tail, checksum))) &&
           (!is_indexed ||
            is_equal(footer->checksum, snapshot_footer_checksum(footer, &file->tail.state_hash)));
}

/* Whatever lacks a footer counts as plain, and is checked when it is read. */
static int read_frame(struct snapshot_file *file, bool *ret_is_indexed) {
    struct snapshot_footer *footer = &file->footer;
    *ret_is_indexed = false;
    if (file->bytes < snapshot_stream_bytes(0))
        return 0;
    int error = read_exactly(file->fd, 0, &file->head, sizeof file->head);
    if (!error)
        error =
            read_exactly(file->fd, file->bytes - sizeof file->tail, &file->tail, sizeof file->tail);
    if (!error)
        error = read_exactly(file->fd, file->bytes - sizeof *footer, footer, sizeof *footer);
    if (error)
        return error;
    /* The tail decides first, because a plain file has a user's data where a footer would start. */
    if (memcmp(file->tail.magic, SNAPSHOT_TAIL_MAGIC, sizeof file->tail.magic) == 0 ||
        memcmp(footer->magic, SNAPSHOT_FOOTER_MAGIC, sizeof footer->magic) != 0) {
        const uint64_t count = (file->bytes - snapshot_stream_bytes(0)) / SNAPSHOT_RECORD_BYTES;
        *footer = (struct snapshot_footer){.entry_count = count, .record_count = count};
        return 0;
    }
    *ret_is_indexed = true;
    if (is_equal(file->head.checksum,
                 wire_hash_blake2b(&file->head, offsetof(struct snapshot_head, checksum))) &&
        !snapshot_format_known(file->head.format_version))
        return MRN_ERR_UNSUPPORTED;
    if (footer->record_count > file->bytes / SNAPSHOT_RECORD_BYTES)
        return MRN_ERR_CORRUPT;
    error = read_exactly(file->fd, snapshot_stream_bytes(footer->record_count) - sizeof file->tail,
                         &file->tail, sizeof file->tail);
    return error ? error : snapshot_file_is_framed(file, true) ? 0 : MRN_ERR_CORRUPT;
}

/* Appends the file to the chain, which is still in reverse order. */
static int open_file(struct snapshot_chain *chain, const char *path) {
    struct stat status;
    struct snapshot_file *file = &chain->files[chain->file_count];
    file->fd = open(path, O_RDONLY | O_CLOEXEC);
    if (file->fd < 0)
        return errno == ENOENT ? MRN_ERR_NOT_FOUND : MRN_ERR_IO;
    chain->file_count++;
    snprintf(file->path, sizeof file->path, "%s", path);
    if (fstat(file->fd, &status))
        return MRN_ERR_IO;
    file->bytes = (uint64_t)status.st_size;
    return read_frame(file, &chain->is_indexed);
}

static int open_parent(struct snapshot_chain *chain, const char *directory,
                       char ret_path[SNAPSHOT_PATH_BYTES]) {
    const struct snapshot_file *child = snapshot_chain_tip(chain);
    if (chain->file_count > SNAPSHOT_DELTAS_MAX)
        return MRN_ERR_CORRUPT;
    int error = MRN_ERR_NOT_FOUND;
    for (int is_delta = 0; is_delta < 2 && error == MRN_ERR_NOT_FOUND; is_delta++) {
        snapshot_path_make(directory, child->footer.parent_seq, is_delta, ret_path);
        error = open_file(chain, ret_path);
    }
    if (error)
        return error == MRN_ERR_NOT_FOUND ? MRN_ERR_CORRUPT : error;
    return chain->is_indexed &&
                   is_equal(snapshot_chain_tip(chain)->tail.state_hash, child->footer.parent_hash)
               ? 0
               : MRN_ERR_CORRUPT;
}

int snapshot_chain_open(const char *path, struct snapshot_chain **ret_chain,
                        char ret_culprit[SNAPSHOT_PATH_BYTES]) {
    char directory[SNAPSHOT_PATH_BYTES];
    const char *slash = strrchr(path, '/');
    snprintf(directory, sizeof directory, "%.*s", slash ? (int)(slash - path) : 1,
             slash ? path : ".");
    snprintf(ret_culprit, SNAPSHOT_PATH_BYTES, "%s", path);
    struct snapshot_chain *chain = calloc(1, sizeof *chain);
    if (!chain)
        return MRN_ERR_NO_MEMORY;
    chain->references = 1;
    int error = open_file(chain, path);
    while (!error && snapshot_chain_tip(chain)->footer.parent_seq)
        error = open_parent(chain, directory, ret_culprit);
    if (error) {
        const int number = errno;
        snapshot_chain_release(chain);
        errno = number;
        return error;
    }
    for (uint32_t low = 0, high = chain->file_count - 1; low < high; low++, high--) {
        const struct snapshot_file file = chain->files[low];
        chain->files[low] = chain->files[high];
        chain->files[high] = file;
    }
    *ret_chain = chain;
    return 0;
}

struct snapshot_chain *snapshot_chain_retain(struct snapshot_chain *chain) {
    atomic_fetch_add(&chain->references, 1);
    return chain;
}

void snapshot_chain_release(struct snapshot_chain *chain) {
    if (!chain || atomic_fetch_sub(&chain->references, 1) > 1)
        return;
    for (uint32_t i = 0; i < chain->file_count; i++)
        close(chain->files[i].fd);
    free(chain);
}

int snapshot_chain_blame(struct snapshot_chain *chain, uint32_t file) {
    atomic_store(&chain->damaged, &chain->files[file]);
    if (chain->damage_flag)
        atomic_store(chain->damage_flag, true);
    return MRN_ERR_CORRUPT;
}

int snapshot_chain_read(struct snapshot_chain *chain, uint32_t file, uint64_t at_bytes, void *bytes,
                        size_t count) {
    return read_exactly(chain->files[file].fd, at_bytes, bytes, count)
               ? snapshot_chain_blame(chain, file)
               : 0;
}
