#include "controlplane/revocation/revocation_file.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "common/mirrored_file.h"
#include "maroon/error.h"
#include "proto/wire_hash.h"

#define HEADER "maroon revoked 1\n"
#define HEADER_BYTES (sizeof HEADER - 1)
#define TRAILER_START "checksum "
#define TRAILER_BYTES (sizeof TRAILER_START - 1 + 2 * sizeof(struct wire_hash) + 1)

static void make_trailer(const char *text, size_t bytes, char ret_trailer[TRAILER_BYTES + 1]) {
    struct wire_hash hash = wire_hash_blake2b_pair("", 0, text, bytes);
    sodium_bin2hex(stpcpy(ret_trailer, TRAILER_START), 2 * sizeof hash + 1, hash.bytes,
                   sizeof hash);
    memcpy(ret_trailer + TRAILER_BYTES - 1, "\n", 2);
}

static int compare_names(const void *left, const void *right) {
    return strcmp(*(const char *const *)left, *(const char *const *)right);
}

char *revocation_text_encode(const struct revocations *names, uint32_t count) {
    const char **sorted = calloc(count + 1, sizeof *sorted);
    char *text =
        sorted ? malloc(HEADER_BYTES + (size_t)count * IDENTITY_NAME_BYTES + TRAILER_BYTES + 1)
               : NULL;
    if (text) {
        for (uint32_t i = 0; i < count; i++)
            sorted[i] = revocations_name(names, i);
        qsort(sorted, count, sizeof *sorted, compare_names);
        char *end = stpcpy(text, HEADER);
        for (uint32_t i = 0; i < count; i++)
            end = stpcpy(stpcpy(end, sorted[i]), "\n");
        make_trailer(text, (size_t)(end - text), end);
    }
    free(sorted);
    return text;
}

static bool has_checksum(const char *text, size_t bytes) {
    char trailer[TRAILER_BYTES + 1];
    if (bytes < HEADER_BYTES + TRAILER_BYTES || memcmp(text, HEADER, HEADER_BYTES) != 0)
        return false;
    make_trailer(text, bytes - TRAILER_BYTES, trailer);
    return memcmp(text + bytes - TRAILER_BYTES, trailer, TRAILER_BYTES) == 0;
}

static bool is_intact(const char *text) {
    return has_checksum(text, strlen(text));
}

int revocation_text_decode(const char *text, size_t bytes, struct revocations *names) {
    if (!has_checksum(text, bytes))
        return MRN_ERR_CORRUPT;
    const char *end = text + bytes - TRAILER_BYTES;
    for (const char *line = text + HEADER_BYTES; line < end;) {
        char name[IDENTITY_NAME_BYTES] = "";
        const char *newline = memchr(line, '\n', (size_t)(end - line));
        if (!newline || newline - line >= IDENTITY_NAME_BYTES)
            return MRN_ERR_CORRUPT;
        memcpy(name, line, (size_t)(newline - line));
        int error = revocations_add(names, name);
        if (error && error != MRN_ERR_EXISTS)
            return error == MRN_ERR_FULL ? error : MRN_ERR_CORRUPT;
        line = newline + 1;
    }
    return 0;
}

int revocation_file_load(const char *data_dir, struct revocations *names) {
    char *text;
    int error =
        mirrored_file_read(data_dir, REVOCATION_FILE, REVOCATION_TEXT_MAX_BYTES, is_intact, &text);
    if (error)
        return error;
    error = revocation_text_decode(text, strlen(text), names);
    free(text);
    return error;
}

int revocation_file_save(const char *data_dir, const struct revocations *names) {
    char *text = revocation_text_encode(names, revocations_count(names));
    int error = text ? mirrored_file_write(data_dir, REVOCATION_FILE, text) : MRN_ERR_NO_MEMORY;
    free(text);
    return error;
}
