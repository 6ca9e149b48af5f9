#include "controlplane/dump/dump_verify.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "controlplane/dump/dump_history.h"
#include "controlplane/dump/dump_keys.h"
#include "maroon/error.h"

static int verify_base(struct dump_verify *verify, const struct dump_manifest *base, char *text) {
    verify->base_seq = base->head.seq;
    verify->base_pages = base->tail.page_count;
    verify->state_hash = base->tail.state_hash;
    verify->first_seq = base->head.seq + 1;
    const int error = dump_read(verify->store, verify->key, base->path, "", verify->tell,
                                verify->context, NULL, text);
    return error ? error : dump_keys_fetch_all(verify->store, verify->key, base, NULL, NULL, text);
}

static int verify_generation(struct dump_verify *verify, const struct dump_manifest *manifest,
                             char *text) {
    const uint64_t seq = manifest->head.seq;
    struct dump_history history;
    uint64_t reached;
    int error = dump_history_open_until(&history, verify->store, verify->key, manifest->cluster_id,
                                        seq, seq, text);
    const struct dump_manifest *base = error ? NULL : dump_history_base(&history, seq);
    if (!error && !base) {
        snprintf(text, DUMP_TEXT_BYTES, "the store has no base at or before epoch %" PRIu64, seq);
        error = MRN_ERR_NOT_FOUND;
    }

    if (!error)
        error = verify_base(verify, base, text);
    if (!error)
        error = dump_history_read(&history, base->head.seq, &base->head.epoch_hash, seq, NULL, NULL,
                                  &reached, text);
    dump_history_close(&history);
    return error;
}

/* Whether the dump continues the one that was verified last. */
static bool continues(const struct dump_verify *verify, const struct dump_manifest *manifest) {
    const struct wire_hash *previous = manifest->stretch_count
                                           ? &manifest->stretches[0].previous_hash
                                           : &manifest->head.epoch_hash;
    return verify->cluster_id == manifest->cluster_id &&
           memcmp(previous, &verify->epoch_hash, sizeof *previous) == 0;
}

int dump_verify(struct dump_verify *verify, const struct dump_manifest *manifest, char *text) {
    int error = 0;
    if (!manifest->is_log_only || !continues(verify, manifest))
        verify->damaged_seq = 0;

    if (verify->damaged_seq) {
        snprintf(text, DUMP_TEXT_BYTES, "it needs the damaged dump of epoch %" PRIu64,
                 verify->damaged_seq);
        error = MRN_ERR_CORRUPT;
    } else if (manifest->is_log_only && !continues(verify, manifest)) {
        error = verify_generation(verify, manifest, text);
    } else {
        if (!manifest->is_log_only)
            error = verify_base(verify, manifest, text);
        if (!manifest->is_log_only && manifest->stretch_count)
            verify->first_seq = manifest->stretches[0].first_seq;
        if (!error)
            error = dump_history_verify(verify->store, verify->key, manifest, text);
    }

    /* Otherwise each later dump of the generation would download its base again. */
    if (manifest->is_log_only && !verify->damaged_seq &&
        (error == MRN_ERR_CORRUPT || error == MRN_ERR_NOT_FOUND || error == MRN_ERR_DENIED))
        verify->damaged_seq = manifest->head.seq;
    verify->cluster_id = error && !verify->damaged_seq ? 0 : manifest->cluster_id;
    verify->seq = manifest->head.seq;
    verify->epoch_hash = manifest->head.epoch_hash;
    return error;
}
