#include "controlplane/admin/admin_snapshots.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/decimal.h"
#include "common/log.h"
#include "controlplane/loss.h"
#include "maroon/error.h"
#include "proto/minmax.h"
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

static size_t block_bytes(const struct admin_request *request) {
    const bool is_tls =
        request->admin->listener && admin_callers_connection(request->connection)->tls.session;
    return is_tls ? TLS_RECORD_BYTES : BLOCK_BYTES;
}

static struct MHD_Response *merged_response(const struct admin_request *request) {
    struct snapshot_chain *chain = request->chain;
    struct MHD_Response *response = NULL;
    struct download *download = malloc(sizeof *download);
    if (!download)
        return NULL;
    *download = (struct download){.admin = request->admin, .chain = chain};
    if (!snapshot_cursor_open(chain, chain->file_count, &download->cursor))
        response = MHD_create_response_from_callback(
            snapshot_stream_bytes(snapshot_chain_tip(chain)->tail.page_count), block_bytes(request),
            read_download, download, free_download);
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

/* ---- key files ---- */

struct key_download {
    struct admin *admin;
    int fd;
    size_t length_bytes;
};

/* The receiver checks each block, so a damaged or truncated file is still of use to it. */
static ssize_t read_key_file(void *context, uint64_t offset, char *buffer, size_t max_bytes) {
    const struct key_download *download = context;
    const size_t count = min_of(max_bytes, download->length_bytes - offset);
    (void)key_file_read_unchecked(download->fd, offset, buffer, count);
    download->admin->idle_runs = 0;
    return (ssize_t)count;
}

static void free_key_download(void *context) {
    close(((struct key_download *)context)->fd);
    free(context);
}

/* During accept-loss, the new state's files are served too. Returns -1 with errno. */
static int open_key_file(const struct control_config *config, const struct key_file_name *name) {
    const char *const folders[] = {LOSS_DIRECTORY "/snapshots",
                                   config->durable ? "snapshots" : "tmp"};
    char directory[KEY_FILE_PATH_BYTES], path[KEY_FILE_PATH_BYTES];
    for (size_t i = 0; i < sizeof folders / sizeof *folders; i++) {
        snprintf(directory, sizeof directory, "%s/%s/" KEY_FILE_FOLDER, config->data_dir,
                 folders[i]);
        key_file_path(directory, name, path);
        const int fd = open(path, O_RDONLY | O_CLOEXEC);
        if (fd >= 0 || errno != ENOENT)
            return fd;
    }
    return -1;
}

/* Status 404 can make the requester stop, so it is only for a file that this node will not write either. */
enum MHD_Result admin_snapshots_key_file(struct admin *admin, struct admin_request *request) {
    const struct mailbox_status *status =
        admin->setup.mailbox ? mailbox_status(admin->setup.mailbox) : NULL;
    const char *text = admin_request_argument(request, "name");
    const char *epoch = admin_request_argument(request, "epoch");
    struct key_file_name name;
    uint64_t seq = 0;
    if (!text || !key_file_name_parse(text, &name))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "name is not that of a key file");
    if (epoch && !decimal_read(epoch, &seq))
        return admin_reply_message(request->connection, MHD_HTTP_BAD_REQUEST,
                                   "epoch is not a number");

    const bool may_write_it =
        epoch && status &&
        (mailbox_executing_seq(status) < seq || atomic_load(&status->key_files.has_unwritten));
    const int fd = open_key_file(admin->setup.config, &name);
    if (fd < 0 && errno == ENOENT && !may_write_it)
        return admin_reply_message(request->connection, MHD_HTTP_NOT_FOUND, "no such key file");
    if (fd < 0)
        return admin_reply_message(request->connection, MHD_HTTP_SERVICE_UNAVAILABLE,
                                   "this node cannot send the key file now");

    const size_t length_bytes = admin_request_argument(request, "directory")
                                    ? key_file_directory_bytes(&name)
                                    : key_file_image_bytes(&name);
    struct key_download *download = malloc(sizeof *download);
    struct MHD_Response *response = NULL;
    if (download) {
        *download = (struct key_download){admin, fd, length_bytes};
        response = MHD_create_response_from_callback(length_bytes, block_bytes(request),
                                                     read_key_file, download, free_key_download);
    }
    if (!response) {
        free(download);
        close(fd);
        return admin_reply_message(request->connection, MHD_HTTP_SERVICE_UNAVAILABLE, "no memory");
    }
    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, "application/octet-stream");
    return admin_queue(request->connection, MHD_HTTP_OK, response);
}
