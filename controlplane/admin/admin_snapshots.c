#include "controlplane/admin/admin_snapshots.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/decimal.h"
#include "common/log.h"
#include "controlplane/loss.h"
#include "maroon/error.h"
#include "runtime/snapshot/cursor.h"
#include "runtime/state/key_file.h"

#define POLL_MS 20000 /* well below the time for which any client accepts silence */
#define BLOCK_BYTES (128u << 10)
#define TLS_RECORD_BYTES 16384

struct download {
    struct admin *admin;
    struct snapshot_chain *chain; /* the cursor retains it */
    struct snapshot_cursor *cursor;
};

static ssize_t read_download(void *context, uint64_t offset, char *buffer, size_t max_bytes) {
    const struct download *download = context;
    (void)offset; /* a response is read once, in order */
    const int64_t count = snapshot_cursor_read(download->cursor, buffer, max_bytes);
    download->admin->idle_runs = 0;
    if (count == MRN_ERR_CORRUPT)
        mrn_log_warning("snapshot_damaged", "path=%s do=\"check the disk of data-dir\"",
                        mrn_log_quote(download->chain->damaged->path));
    return count > 0 ? (ssize_t)count : MHD_CONTENT_READER_END_WITH_ERROR;
}

static void free_download(void *context) {
    snapshot_cursor_close(((struct download *)context)->cursor);
    free(context);
}

static struct MHD_Response *merged_response(const struct admin_request *request) {
    struct snapshot_chain *chain = request->chain;
    const bool is_tls =
        request->admin->listener && admin_callers_connection(request->connection)->tls.session;
    struct MHD_Response *response = NULL;
    struct download *download = malloc(sizeof *download);
    if (!download)
        return NULL;
    *download = (struct download){.admin = request->admin, .chain = chain};
    if (!snapshot_cursor_open(chain, chain->file_count, &download->cursor))
        response = MHD_create_response_from_callback(
            snapshot_stream_bytes(snapshot_chain_tip(chain)->tail.page_count),
            is_tls ? TLS_RECORD_BYTES : BLOCK_BYTES, read_download, download, free_download);
    if (!response)
        free_download(download);
    return response;
}

static struct MHD_Response *plain_response(struct admin_request *request) {
    const struct snapshot_file *file = &request->chain->files[0];
    const int fd = fcntl(file->fd, F_DUPFD_CLOEXEC, 0);
    struct MHD_Response *response =
        fd < 0 ? NULL : admin_response_from_file(request, fd, file->bytes);
    if (fd >= 0 && !response)
        close(fd);
    return response;
}

static enum MHD_Result reply(struct admin_request *request) {
    char seq[24];
    if (request->error == MRN_ERR_AGAIN)
        return admin_reply_message(request->connection, MHD_HTTP_ACCEPTED,
                                   "the snapshot is being written; repeat the request");
    struct MHD_Response *response = request->error               ? NULL
                                    : request->chain->is_indexed ? merged_response(request)
                                                                 : plain_response(request);
    if (!response)
        return admin_reply_message(request->connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                                   request->error == MRN_ERR_NOT_FOUND ? "nothing newer here"
                                                                       : "no snapshot now");
    snprintf(seq, sizeof seq, "%" PRIu64, request->seq);
    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, "application/octet-stream");
    MHD_add_response_header(response, "Maroon-Epoch", seq);
    return admin_queue(request->connection, MHD_HTTP_OK, response);
}

static void on_snapshot(void *context, int error, struct snapshot_chain *chain, uint64_t seq) {
    struct admin_request *request = context;
    request->error = error;
    request->seq = seq;
    request->chain = error ? NULL : snapshot_chain_retain(chain);
    admin_request_wake(request);
}

static enum MHD_Result get_kept(const struct admin *admin, struct admin_request *request) {
    request->error = snapshot_open_kept(admin->setup.snapshot, &request->chain);
    if (request->error == MRN_ERR_NOT_FOUND)
        return admin_reply_message(request->connection, MHD_HTTP_NOT_FOUND,
                                   "no snapshot is kept here");
    if (!request->error)
        request->seq = snapshot_chain_tip(request->chain)->head.seq;
    return reply(request);
}

enum MHD_Result admin_snapshots_get(struct admin *admin, struct admin_request *request) {
    uint64_t newer_than = 0;
    const char *text = admin_request_argument(request, "newer_than");
    if (request->answered)
        return reply(request);
    if (admin_request_argument(request, "kept"))
        return get_kept(admin, request);
    if (text && !decimal_read(text, &newer_than))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "newer_than is not a number");
    snapshot_want(admin->setup.snapshot, newer_than,
                  admin_request_argument(request, "poll") ? POLL_MS : 0, on_snapshot, request);
    return request->answered ? reply(request) : admin_reply_later(request);
}

/* The receiver verifies the file. During accept-loss, the new state's files are served too. */
enum MHD_Result admin_snapshots_key_file(struct admin *admin, struct admin_request *request) {
    const struct control_config *config = admin->setup.config;
    const char *const folders[] = {config->durable ? "snapshots" : "tmp",
                                   LOSS_DIRECTORY "/snapshots"};
    const char *text = admin_request_argument(request, "name");
    char directory[KEY_FILE_PATH_BYTES], path[KEY_FILE_PATH_BYTES];
    struct key_file_name name;
    if (!text || !key_file_name_parse(text, &name))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "name is not that of a key file");

    int fd = -1;
    for (size_t i = sizeof folders / sizeof *folders; fd < 0 && i-- > 0;) {
        snprintf(directory, sizeof directory, "%s/%s/" KEY_FILE_FOLDER, config->data_dir,
                 folders[i]);
        key_file_path(directory, &name, path);
        fd = key_file_exists(directory, &name) ? open(path, O_RDONLY | O_CLOEXEC) : -1;
    }
    if (fd < 0)
        return admin_reply_message(request->connection, MHD_HTTP_NOT_FOUND, "no such key file");

    struct MHD_Response *response = admin_response_from_file(
        request, fd,
        admin_request_argument(request, "directory") ? key_file_directory_bytes(&name)
                                                     : key_file_image_bytes(&name));
    if (!response) {
        close(fd);
        return admin_reply_message(request->connection, MHD_HTTP_SERVICE_UNAVAILABLE, "no memory");
    }
    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, "application/octet-stream");
    return admin_queue(request->connection, MHD_HTTP_OK, response);
}
