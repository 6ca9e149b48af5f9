#include "controlplane/catchup/salvage.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <unistd.h>

#include "common/files.h"
#include "common/log.h"
#include "maroon/error.h"

#define STALL_TIMEOUT_S 180 /* the peer reads its journal twice before it responds */

void salvage_drop_file(struct salvage *salvage) {
    if (salvage->answer.checked && *salvage->answer.text)
        (void)unlink(salvage->answer.text);
}

void salvage_end(struct salvage *salvage) {
    peer_request_cancel(&salvage->request);
    if (*salvage->answer.text)
        (void)unlink(salvage->answer.text);
    *salvage->answer.text = '\0';
}

static void answer(struct salvage *salvage, int error) {
    if (error)
        salvage_end(salvage);
    salvage->answer.checked = !error || error == MRN_ERR_NOT_FOUND;
    if (!salvage->answer.checked && error != MRN_ERR_CLOSED)
        mrn_log_warning("salvage_failed",
                        "node=%u error=%s do=\"make sure that its admin port can be reached\"",
                        salvage->answer.node, mrn_error_name(error));
    salvage->send_down(salvage->context, &salvage->answer);
}

static void on_read(void *context, int error, const char *path, uint64_t seq) {
    struct salvage *salvage = context;
    (void)seq;
    if (!error && rename(path, salvage->answer.text))
        error = files_failed(path, "replace");
    answer(salvage, error);
}

static void on_joined(void *context, int error, const char *path, uint64_t seq) {
    if (error == MRN_ERR_NOT_FOUND)
        answer(context, 0); /* with the peer's file */
    else
        on_read(context, error, path, seq);
}

static void on_done(void *context, const struct http_answer *response) {
    struct salvage *salvage = context;
    if (!response->error && response->status == 200)
        stretches_salvage(salvage->stretches, salvage->after_seq, &salvage->after_hash,
                          salvage->answer.text, on_joined, salvage);
    else
        answer(salvage, response->error           ? response->error
                        : response->status == 404 ? MRN_ERR_NOT_FOUND
                                                  : MRN_ERR_UNAVAILABLE);
}

static int fetch(struct salvage *salvage, const struct mailbox_up *message) {
    char hash[2 * sizeof message->hash + 1], path[160];
    const struct http_options options = {
        .stall_timeout_s = STALL_TIMEOUT_S, .bulk = true, .done = on_done, .context = salvage};
    snprintf(path, sizeof path, "/v1/salvage?after=%" PRIu64 "&hash=%s", message->seq,
             sodium_bin2hex(hash, sizeof hash, message->hash.bytes, sizeof message->hash));
    const char *address = arbiter_members(salvage->arbiter)[message->peer].admin;
    if (!*address)
        return MRN_ERR_UNAVAILABLE;
    return peer_request_download(&salvage->request, salvage->http, salvage->config, address, path,
                                 &options, (struct peer_file){.path = salvage->answer.text});
}

void salvage_begin(struct salvage *salvage, const struct mailbox_up *message) {
    salvage_end(salvage);
    salvage->answer = (struct mailbox_down){.kind = MAILBOX_DOWN_SALVAGE, .node = message->peer};
    snprintf(salvage->answer.text, sizeof salvage->answer.text, "%.230s/tmp/restore-salvage",
             salvage->config->data_dir);
    if (message->peer == salvage->config->node_index) {
        stretches_salvage(salvage->stretches, message->seq, &message->hash, "", on_read, salvage);
        return;
    }
    salvage->after_seq = message->seq;
    salvage->after_hash = message->hash;
    const int error = fetch(salvage, message);
    if (error)
        answer(salvage, error);
}
