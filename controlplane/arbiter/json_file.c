#include "controlplane/arbiter/json_file.h"

#include <assert.h>
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/mirrored_file.h"
#include "maroon/error.h"
#include "proto/wire_hash.h"

#define HEAD_START "{\"checksum\": \""
#define HEAD_END "\","
#define CHECKSUM_BYTES 16
#define HEAD_BYTES (sizeof(HEAD_START HEAD_END) - 1 + (size_t)2 * CHECKSUM_BYTES)

static void make_head(const char *members, char ret_head[HEAD_BYTES + 1]) {
    char hex[2 * CHECKSUM_BYTES + 1];
    const struct wire_hash hash = wire_hash_blake2b_pair("", 0, members, strlen(members));
    sodium_bin2hex(hex, sizeof hex, hash.bytes, CHECKSUM_BYTES);
    snprintf(ret_head, HEAD_BYTES + 1, HEAD_START "%s" HEAD_END, hex);
}

static bool is_intact(const char *text) {
    if (strlen(text) > HEAD_BYTES && !strncmp(text, HEAD_START, strlen(HEAD_START))) {
        char head[HEAD_BYTES + 1];
        make_head(text + HEAD_BYTES, head);
        return !memcmp(text, head, HEAD_BYTES);
    }

    json_t *unchecked = json_loads(text, JSON_REJECT_DUPLICATES, NULL);
    const bool is_object = json_is_object(unchecked);
    json_decref(unchecked);
    return is_object;
}

int json_file_read(const char *dir, const char *name, size_t max_bytes, char **ret_text) {
    return mirrored_file_read(dir, name, max_bytes, is_intact, ret_text);
}

int json_file_write(const char *dir, const char *name, const char *object) {
    char head[HEAD_BYTES + 1], *text;
    assert(object[0] == '{');
    make_head(object + 1, head);
    if (asprintf(&text, "%s%s", head, object + 1) < 0)
        return MRN_ERR_NO_MEMORY;

    const int error = mirrored_file_write(dir, name, text);
    free(text);
    return error;
}
