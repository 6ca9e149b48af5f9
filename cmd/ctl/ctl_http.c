#include "ctl/ctl_http.h"

#include <curl/curl.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "ctl/ctl.h"
#include "ctl/ctl_progress.h"

#define ANSWER_MAX_BYTES (16u << 20)
#define TOKEN_MAX_BYTES 900
#define STATUS_PATH "/v1/status"
#define SMALL_BODY_BYTES 1024
#define SERVERS_MAX 128 /* the members of all partitions */
#define SEND_TIMEOUT_MS 60000
#define SKIP_AFTER_TIMEOUTS 2
#define SKIP_MS 10000

static char admin_token[TOKEN_MAX_BYTES + 1];

void ctl_http_authorize(const char *token) {
    snprintf(admin_token, sizeof admin_token, "%s", token ? token : "");
}

static struct server {
    char address[208];
    bool is_node, was_node, reported;
    uint32_t timeout_count; /* in a row */
    uint64_t tried_ms;      /* when the last request ended */
    enum ctl_obstacle obstacle;
    char failure[CTL_TLS_MESSAGE_BYTES]; /* the last one that was reported */
} servers[SERVERS_MAX];

static struct server *server_at(const char *address) {
    struct server *server = servers, *last = servers + sizeof servers / sizeof *servers - 1;
    while (server < last && *server->address && strcmp(server->address, address) != 0)
        server++;
    if (strcmp(server->address, address) != 0) {
        *server = (struct server){0};
        snprintf(server->address, sizeof server->address, "%s", address);
    }
    return server;
}

/* A command makes many requests to each node, so one that drops packets must not delay them all. */
static bool is_skipped(const struct server *server) {
    if (server->timeout_count < SKIP_AFTER_TIMEOUTS || clock_now_ms() - server->tried_ms >= SKIP_MS)
        return false;
    for (size_t i = 0; i < SERVERS_MAX; i++)
        if (servers[i].is_node && servers[i].timeout_count == 0)
            return true;
    return false;
}

long ctl_http(const char *address, const char *method, const char *path, char **ret_body) {
    if (is_skipped(server_at(address))) {
        *ret_body = strdup("requests have timed out");
        return 0;
    }

    /* Wait out a stall, but only once: commands poll, and the server may be gone. */
    const uint32_t timeout_ms =
        ctl_http_timed_out(address) ? CTL_PROBE_TIMEOUT_MS : CTL_STALL_TIMEOUT_MS;
    return ctl_http_wait(address, method, path, timeout_ms, ret_body);
}

json_t *ctl_http_json(const char *address, const char *path) {
    char *body = NULL;
    json_t *json = ctl_http(address, "GET", path, &body) == 200 ? json_loads(body, 0, NULL) : NULL;
    free(body);
    return json;
}

/* ---- transfers ---- */

static struct http_handle handle; /* with TLS it stays open, and so do its connections */
static bool denied;

bool ctl_http_was_denied(void) {
    return denied;
}

enum ctl_obstacle ctl_http_obstacle(const char *address) {
    return server_at(address)->obstacle;
}

bool ctl_http_timed_out(const char *address) {
    return server_at(address)->timeout_count > 0;
}

bool ctl_http_was_node(const char *address) {
    return server_at(address)->was_node;
}

const char *ctl_http_no_node(const char *otherwise) {
    for (size_t i = 0; i < sizeof servers / sizeof *servers; i++) {
        if (servers[i].obstacle == CTL_OBSTACLE_NEEDS_TOKEN)
            return "access was refused; check --identity-file or --admin-token-file";
        if (servers[i].obstacle >= CTL_OBSTACLE_NO_TLS)
            otherwise = "no TLS connection was made, for the reason above";
        else if (servers[i].obstacle != CTL_OBSTACLE_NONE)
            return "access was refused, for the reason above";
    }
    return otherwise;
}

static enum ctl_obstacle obstacle_of(long status) {
    if (status == 401)
        return ctl_tls_is_used() ? CTL_OBSTACLE_IDENTITY_REFUSED : CTL_OBSTACLE_NEEDS_TOKEN;
    if (status == 403 && ctl_tls_is_used())
        return CTL_OBSTACLE_FORBIDDEN;
    return status == 426 ? CTL_OBSTACLE_NEEDS_IDENTITY : CTL_OBSTACLE_NONE;
}

void ctl_http_close(void) {
    http_handle_close(&handle);
    ctl_tls_use(NULL);
}

/* Many callers try the next node or poll in silence, so failures of security are reported here, once. */
static void report_failure(const char *address, const char *message) {
    struct server *server = server_at(address);
    if (strcmp(server->failure, message) == 0)
        return;
    snprintf(server->failure, sizeof server->failure, "%s", message);
    ctl_progress_end();
    fprintf(stderr, "maroonctl: %s: %s\n", address, message);
}

/* `header` may be NULL. Returns NULL without memory. */
static CURL *begin_transfer(const char *path, const char *header) {
    /* The status shows whether the server is a node, and only then may it see the token. */
    const bool sends_token = *admin_token && !ctl_tls_is_used() && strcmp(path, STATUS_PATH) != 0;
    if (http_handle_open(&handle, ANSWER_MAX_BYTES) ||
        (header && http_handle_add_header(&handle, header)) ||
        (sends_token && http_handle_use_token(&handle, admin_token)))
        return NULL;
    curl_easy_setopt(handle.easy, CURLOPT_QUICK_EXIT, 1L); /* don't wait for the resolver */
    curl_easy_setopt(handle.easy, CURLOPT_MAXCONNECTS, (long)CTL_NODES_MAX + 1);
    return handle.easy;
}

/* Returns as ctl_http does. */
static long transfer(const char *address, const char *path, char **ret_body) {
    char message[CTL_TLS_MESSAGE_BYTES];
    CURLcode code = ctl_tls_direct(&handle, address, path);
    if (!code)
        code = curl_easy_perform(handle.easy);
    const long status = code ? 0 : http_handle_status(&handle);
    const char *why = http_handle_error(&handle, code);
    struct server *server = server_at(address);
    /* A node that has spoken TLS before is only restarting. */
    enum ctl_obstacle handshake = server->was_node && code == CURLE_SSL_CONNECT_ERROR
                                      ? CTL_OBSTACLE_NONE
                                      : ctl_tls_explain(code, why, message);
    server->obstacle = code ? handshake : obstacle_of(status);
    server->timeout_count = code == CURLE_OPERATION_TIMEDOUT ? server->timeout_count + 1 : 0;
    server->tried_ms = clock_now_ms();
    if (handshake != CTL_OBSTACLE_NONE) {
        report_failure(address, message);
        *ret_body = strdup("no TLS connection");
    } else if (code) {
        *ret_body = strdup(why);
    } else if (status == 426 || (ctl_tls_is_used() && (status == 401 || status == 403))) {
        denied = true;
        report_failure(address, ctl_message(handle.body.text));
        *ret_body = strdup("{\"message\":\"access denied\"}");
    } else {
        *ret_body = handle.body.text ? handle.body.text : strdup("");
        handle.body = (struct buffer){0};
    }
    if (!ctl_tls_is_used())
        ctl_http_close();
    return status;
}

/* `sent`: the body of a POST. */
static long exchange(const char *address, const char *method, const char *path, uint32_t timeout_ms,
                     const void *sent, size_t sent_bytes, char **ret_body) {
    /* With TLS, a refusal in the middle of an upload could get lost. */
    CURL *easy =
        begin_transfer(path, ctl_tls_is_used() && sent_bytes ? "Expect: 100-continue" : NULL);
    if (!easy) {
        *ret_body = NULL;
        return 0;
    }
    curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long)timeout_ms);
    if (strcmp(method, "POST") == 0) {
        /* libcurl would send the command again if a kept connection closed. */
        curl_easy_setopt(easy, CURLOPT_FRESH_CONNECT, 1L);
        curl_easy_setopt(easy, CURLOPT_POST, 1L);
        curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)sent_bytes);
        curl_easy_setopt(easy, CURLOPT_POSTFIELDS, sent);
    }
    return transfer(address, path, ret_body);
}

/* ---- is it a node? ---- */

/* Gets the status of the server. Returns as ctl_http does, but 0 if the server is not a node. */
static long identify(struct server *server, uint32_t timeout_ms, char **ret_body) {
    long status = exchange(server->address, "GET", STATUS_PATH, timeout_ms, "", 0, ret_body);
    json_t *answer = status && *ret_body ? json_loads(*ret_body, 0, NULL) : NULL;
    bool is_gateway = json_object_get(answer, "nodesHeard") != NULL ||
                      !strcmp(ctl_text(answer, "code"), "unauthenticated");
    bool is_refusal =
        (status == 403 || status == 426 || status == 503 || (status == 401 && ctl_tls_is_used())) &&
        json_object_get(answer, "message") &&
        json_object_size(answer) == (json_object_get(answer, "reason") ? 2 : 1);
    const bool is_waiting = status == 503 && !strcmp(ctl_text(answer, "status"), "waiting");
    server->is_node =
        (is_waiting && json_object_get(answer, "empty")) ||
        (status == 200 && (json_object_get(answer, "execSeq") ||
                           (json_object_get(answer, "node") && json_object_get(answer, "role"))));
    server->was_node |= server->is_node;
    json_decref(answer);
    if (!status || server->is_node || is_refusal || is_waiting)
        return status;
    if (!server->reported)
        fprintf(stderr,
                "maroonctl: %s is %s; --admin takes the admin addresses of nodes (by default port "
                "9100 + index)\n",
                server->address, is_gateway ? "a gateway" : "another HTTP server");
    server->reported = true;
    server->obstacle = CTL_OBSTACLE_NONE;
    free(*ret_body);
    *ret_body = strdup("no node answers there");
    return 0;
}

/* Returns 200 if the address is a node's. Otherwise as ctl_http does. */
static long require_node(const char *address, uint32_t timeout_ms, char **ret_body) {
    struct server *server = server_at(address);
    long status = server->is_node ? 200 : identify(server, timeout_ms, ret_body);
    if (!server->is_node)
        return status;
    free(*ret_body);
    *ret_body = NULL;
    return 200;
}

/* Only a node is sent a command or the token. Gateways and readers serve the paths that are
 * exempt. */
static long call(const char *address, const char *method, const char *path, uint32_t timeout_ms,
                 const void *sent, size_t sent_bytes, char **ret_body) {
    *ret_body = NULL;
    if (strcmp(path, STATUS_PATH) == 0)
        return identify(server_at(address), timeout_ms, ret_body);
    bool exempt = strncmp(path, "/v1/", 4) != 0 || strcmp(path, "/v1/services") == 0 ||
                  strncmp(path, "/v1/calls/", 10) == 0;
    long status = exempt ? 200 : require_node(address, timeout_ms, ret_body);
    return status == 200 ? exchange(address, method, path, timeout_ms, sent, sent_bytes, ret_body)
                         : status;
}

long ctl_http_wait(const char *address, const char *method, const char *path, uint32_t timeout_ms,
                   char **ret_body) {
    return call(address, method, path, timeout_ms, "", 0, ret_body);
}

long ctl_http_send(const char *address, const char *path, const void *bytes, size_t count,
                   char **ret_body) {
    const uint32_t timeout_ms = count > SMALL_BODY_BYTES ? SEND_TIMEOUT_MS : CTL_STALL_TIMEOUT_MS;
    return call(address, "POST", path, timeout_ms, bytes, count, ret_body);
}

struct sink {
    FILE *file;
    int number; /* errno of the first failure */
};

static size_t on_file(char *bytes, size_t size, size_t count, void *context) {
    struct sink *sink = context;
    if (http_handle_status(&handle) != 200)
        return http_handle_collect(bytes, size, count, &handle);
    size_t written = fwrite(bytes, size, count, sink->file);
    if (written < count)
        sink->number = errno;
    return written;
}

static int on_progress(void *context, curl_off_t total, curl_off_t done, curl_off_t upload_total,
                       curl_off_t uploaded) {
    (void)context, (void)upload_total, (void)uploaded;
    ctl_progress("Downloading", (uint64_t)done, (uint64_t)total, "bytes");
    return 0;
}

long ctl_http_file(const char *address, const char *path, const char *file) {
    char *body = NULL;
    long status = require_node(address, SEND_TIMEOUT_MS, &body);
    free(body);
    if (status != 200)
        return status;
    status = 0;
    FILE *out = fopen(file, "we");
    struct sink sink = {.file = out, .number = out ? 0 : errno};
    CURL *easy = out ? begin_transfer(path, NULL) : NULL;
    if (easy) {
        curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L);
        curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, SEND_TIMEOUT_MS / 1000L);
        curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_file);
        curl_easy_setopt(easy, CURLOPT_XFERINFOFUNCTION, on_progress);
        curl_easy_setopt(easy, CURLOPT_NOPROGRESS, 0L);
        curl_easy_setopt(easy, CURLOPT_WRITEDATA, &sink);
        status = transfer(address, path, &body);
        free(body);
    }
    ctl_progress_end();
    if (out && fclose(out) && !sink.number)
        sink.number = errno;
    if (sink.number)
        fprintf(stderr, "maroonctl: cannot write %s: %s\n", file, strerror(sink.number));
    return sink.number ? 0 : status;
}

struct peek {
    uint8_t *to;
    size_t left_bytes;
    curl_off_t total_bytes;
};

static size_t on_peek(char *bytes, size_t size, size_t count, void *context) {
    struct peek *peek = context;
    if (http_handle_status(&handle) != 200)
        return http_handle_collect(bytes, size, count, &handle);
    const size_t taken = size * count < peek->left_bytes ? size * count : peek->left_bytes;
    (void)curl_easy_getinfo(handle.easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &peek->total_bytes);
    peek->to = mempcpy(peek->to, bytes, taken);
    peek->left_bytes -= taken;
    return peek->left_bytes > 0 ? taken : 0; /* which ends the transfer */
}

long ctl_http_peek(const char *address, const char *path, void *ret_bytes, size_t count,
                   uint64_t *ret_total_bytes) {
    struct peek peek = {.to = ret_bytes, .left_bytes = count};
    char *body = NULL;
    long status = require_node(address, SEND_TIMEOUT_MS, &body);
    free(body);
    if (status != 200)
        return status;
    CURL *easy = ctl_must(begin_transfer(path, NULL));
    curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long)SEND_TIMEOUT_MS);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_peek);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, &peek);
    status = transfer(address, path, &body);
    free(body);
    *ret_total_bytes = peek.total_bytes > 0 ? (uint64_t)peek.total_bytes : 0;
    return peek.left_bytes == 0 ? 200 : status == 200 ? 0 : status;
}

static size_t on_stream_header(char *line, size_t size, size_t count, void *context) {
    static const char EPOCH[] = "Maroon-Epoch:", STALE[] = "Maroon-Stale: true";
    struct ctl_http_stream *stream = context;
    char text[64];
    snprintf(text, sizeof text, "%.*s", (int)(size * count), line);
    if (!strncasecmp(text, EPOCH, strlen(EPOCH)))
        stream->epoch = strtoull(text + strlen(EPOCH), NULL, 10);
    stream->is_stale |= !strncasecmp(text, STALE, strlen(STALE));
    return size * count;
}

static size_t on_stream(char *bytes, size_t size, size_t count, void *context) {
    struct ctl_http_stream *stream = context;
    if (http_handle_status(&handle) != 200 || stream->epoch == UINT64_MAX)
        return http_handle_collect(bytes, size, count, &handle);
    stream->has_output = true;
    return stream->write(stream->user, bytes, size * count) ? size * count : 0;
}

long ctl_http_post_stream(const char *address, const char *path, const char *json,
                          struct ctl_http_stream *stream, char **ret_body) {
    CURL *easy = ctl_must(begin_transfer(path, "Content-Type: application/json"));
    stream->epoch = UINT64_MAX;
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long)SEND_TIMEOUT_MS);
    curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, 2 * SEND_TIMEOUT_MS / 1000L);
    curl_easy_setopt(easy, CURLOPT_POSTFIELDS, json);
    curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, on_stream_header);
    curl_easy_setopt(easy, CURLOPT_HEADERDATA, stream);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_stream);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, stream);
    ctl_tls_expect_reader(true);
    long status = transfer(address, path, ret_body);
    ctl_tls_expect_reader(false);
    return status;
}

int ctl_statuses_or_waiting(const struct ctl_options *options, json_t *ret_statuses[],
                            json_t *ret_waiting[]) {
    int answered = 0;
    for (int i = 0; i < CTL_NODES_MAX; i++) {
        ret_statuses[i] = NULL;
        if (ret_waiting)
            ret_waiting[i] = NULL;
    }
    for (int i = 0; i < options->node_count; i++) {
        char *body = NULL;
        const long status = ctl_http(options->nodes[i], "GET", STATUS_PATH, &body);
        json_t *page = status && body ? json_loads(body, 0, NULL) : NULL;
        const bool is_waiting = status == 503 && strcmp(ctl_text(page, "status"), "waiting") == 0;
        if (status == 200 && json_is_object(page)) {
            ret_statuses[i] = json_incref(page);
            answered++;
        } else if (is_waiting && ret_waiting) {
            ret_waiting[i] = json_incref(page);
        } else if (is_waiting) {
            fprintf(stderr, "maroonctl: %s: %s\n", options->nodes[i], ctl_message(body));
        } else if (status) {
            fprintf(stderr, "maroonctl: %s: HTTP status %ld\n", options->nodes[i], status);
        } else {
            fprintf(stderr, "maroonctl: %s: %s\n", options->nodes[i],
                    body ? body : "out of memory");
        }
        json_decref(page);
        free(body);
    }
    return answered;
}

int ctl_statuses(const struct ctl_options *options, json_t *ret_statuses[CTL_NODES_MAX]) {
    return ctl_statuses_or_waiting(options, ret_statuses, NULL);
}

void ctl_statuses_free(json_t *statuses[CTL_NODES_MAX]) {
    for (int i = 0; i < CTL_NODES_MAX; i++)
        json_decref(statuses[i]);
}
