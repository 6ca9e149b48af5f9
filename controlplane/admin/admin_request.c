#include "controlplane/admin/admin_request.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/decimal.h"
#include "controlplane/admin/admin_reason.h"

#define TLS_RECORD_BYTES 16384

const char *admin_request_argument(void *context, const char *name) {
    const struct admin_request *request = context;
    return MHD_lookup_connection_value(request->connection, MHD_GET_ARGUMENT_KIND, name);
}

bool admin_request_number(struct admin_request *request, const char *name, uint64_t *ret_number) {
    const char *text = admin_request_argument(request, name);
    return text && decimal_read(text, ret_number);
}

enum MHD_Result admin_queue(struct MHD_Connection *connection, unsigned status,
                            struct MHD_Response *response) {
    struct admin_connection *ours = admin_callers_connection(connection);
    if (ours)
        ours->status = status;
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

struct download {
    struct admin *admin;
    int fd;
};

static ssize_t read_download(void *context, uint64_t offset, char *buffer, size_t max_bytes) {
    const struct download *download = context;
    ssize_t count = pread(download->fd, buffer, max_bytes, (off_t)offset);
    download->admin->idle_runs = 0;
    return count > 0 ? count : MHD_CONTENT_READER_END_WITH_ERROR;
}

static void free_download(void *context) {
    close(((struct download *)context)->fd);
    free(context);
}

/* Over TLS there is no sendfile, and libmicrohttpd's own reader would send records of 4 KiB. */
struct MHD_Response *admin_response_from_file(struct admin_request *request, int fd,
                                              uint64_t bytes) {
    if (!request->admin->listener || !admin_callers_connection(request->connection)->tls.session)
        return MHD_create_response_from_fd64(bytes, fd);
    struct download *download = malloc(sizeof *download);
    if (!download)
        return NULL;
    *download = (struct download){request->admin, fd};
    struct MHD_Response *response = MHD_create_response_from_callback(
        bytes, TLS_RECORD_BYTES, read_download, download, free_download);
    if (!response)
        free(download);
    return response;
}

static char *json_line(const json_t *object) {
    char *text = json_dumps(object, JSON_COMPACT), *line = NULL;
    if (text && asprintf(&line, "%s\n", text) < 0)
        line = NULL;
    free(text);
    return line;
}

/* Takes the body of a refusal, and returns it with a `reason` unless its handler has chosen one. */
static char *with_reason(unsigned status, char *body) {
    json_t *refusal = json_loads(body, 0, NULL);
    const char *message = json_string_value(json_object_get(refusal, "message"));
    if (message && !json_object_get(refusal, "reason")) {
        const char *name = admin_reason_name(admin_reason_of(status, NULL, message));
        (void)json_object_set_new(refusal, "reason", json_string(name));
        free(body);
        body = json_line(refusal);
    }
    json_decref(refusal);
    return body;
}

enum MHD_Result admin_reply_with(struct MHD_Connection *connection, unsigned status,
                                 const char *type, char *body, const char *header,
                                 const char *value) {
    static const char no_memory[] = "out of memory\n";
    const struct admin_connection *ours = admin_callers_connection(connection);
    if (body && status >= MHD_HTTP_BAD_REQUEST && !(ours && ours->omits_reason))
        body = with_reason(status, body);

    struct MHD_Response *response =
        body ? MHD_create_response_from_buffer(strlen(body), body, MHD_RESPMEM_MUST_FREE)
             : MHD_create_response_from_buffer(sizeof no_memory - 1, (void *)(uintptr_t)no_memory,
                                               MHD_RESPMEM_PERSISTENT);
    if (!response) {
        free(body);
        return MHD_NO;
    }
    MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
    if (header)
        MHD_add_response_header(response, header, value);
    return admin_queue(connection, body ? status : MHD_HTTP_INTERNAL_SERVER_ERROR, response);
}

enum MHD_Result admin_reply(struct MHD_Connection *connection, unsigned status, const char *type,
                            char *body) {
    return admin_reply_with(connection, status, type, body, NULL, NULL);
}

json_t *admin_request_json(const struct admin_request *request) {
    if (!request->takes_json || !request->file || request->file_bytes > ADMIN_JSON_MAX_BYTES)
        return NULL;
    return json_loadb((const char *)request->file, request->file_bytes, JSON_REJECT_DUPLICATES,
                      NULL);
}

char *admin_message_json(const char *message) {
    json_t *object = json_pack("{so}", "message", admin_text(message));
    char *body = json_line(object);
    json_decref(object);
    return body;
}

enum MHD_Result admin_reply_message(struct MHD_Connection *connection, unsigned status,
                                    const char *message) {
    return admin_reply(connection, status, "application/json", admin_message_json(message));
}

void admin_request_free(struct admin_request *request) {
    if (request->fd >= 0)
        close(request->fd);
    snapshot_chain_release(request->chain);
    free(request->body);
    free(request->file);
    free(request);
}

void admin_request_suspend(struct admin_request *request) {
    admin_callers_suspend(request->connection, request, request->http_1_1);
    MHD_suspend_connection(request->connection);
}

void admin_request_resume(struct admin_request *request) {
    request->suspended = false;
    MHD_resume_connection(request->connection);
    admin_run_soon(request->admin);
}

void admin_request_wake(struct admin_request *request) {
    request->answered = true;
    if (!request->connection)
        admin_request_free(request);
    else if (request->suspended)
        admin_request_resume(request);
}

void admin_request_done(void *context, unsigned code, char *body) {
    struct admin_request *request = context;
    request->status = code;
    request->body = body;
    admin_request_wake(request);
}

enum MHD_Result admin_reply_later(struct admin_request *request) {
    if (!request->answered) {
        request->suspended = true;
        admin_request_suspend(request);
        return MHD_YES; /* called again when resumed */
    }
    char *body = request->body;
    request->body = NULL;
    return admin_reply(request->connection, request->status, "application/json", body);
}
