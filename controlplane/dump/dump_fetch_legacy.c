#include "controlplane/dump/dump_fetch_legacy.h"

#include <stdio.h>
#include <string.h>

#include "maroon/error.h"

#define POINTER_MAX_BYTES 4096

/* Reads the object `latest`. */
static int read_pointer(struct dump_store *store, char ret_path[DUMP_NAME_MAX], uint64_t *ret_seq,
                        char *text) {
    struct dump_bytes bytes = {0};
    int error = dump_store_get(store, "latest", POINTER_MAX_BYTES, &bytes);
    if (error)
        snprintf(text, DUMP_TEXT_BYTES, "%s", store->text);
    else
        error = dump_pointer_read((const char *)bytes.at, bytes.count, ret_path, ret_seq, text);
    dump_bytes_free(&bytes);
    return error;
}

/* The manifest first: that a pointer names one that a prune has removed, or that is another
 * cluster's, is known before anything is written. */
static int choose(const struct dump_fetch *fetch, const char *path, uint64_t seq, char *text) {
    struct dump_manifest manifest;
    if (seq <= fetch->newer_than) {
        snprintf(text, DUMP_TEXT_BYTES, "the newest dump is not newer than what is here");
        return MRN_ERR_NOT_FOUND;
    }
    int error = dump_manifest_get(fetch->store, fetch->key, path, &manifest, text);
    if (error)
        return error;
    if (fetch->configuration_id && manifest.head.configuration_id != fetch->configuration_id) {
        snprintf(text, DUMP_TEXT_BYTES, "the store holds dumps of another cluster (%.63s)",
                 manifest.cluster);
        error = MRN_ERR_MISMATCH;
    }
    dump_manifest_free(&manifest);
    return error;
}

int dump_fetch_legacy_choose(const struct dump_fetch *fetch, char ret_path[DUMP_NAME_MAX],
                             char *text) {
    uint64_t seq;
    int error = MRN_ERR_NOT_FOUND;
    text[0] = '\0';
    if (*fetch->pointer &&
        !dump_pointer_read(fetch->pointer, strlen(fetch->pointer), ret_path, &seq, text))
        error = choose(fetch, ret_path, seq, text);
    if (error == MRN_ERR_NOT_FOUND) {
        error = read_pointer(fetch->store, ret_path, &seq, text);
        if (error == MRN_ERR_UNSUPPORTED) /* the dumps of the cluster that this one replaces */
            return MRN_ERR_NOT_FOUND;
        if (!error)
            error = choose(fetch, ret_path, seq, text);
    }
    return error;
}
