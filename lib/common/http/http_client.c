#include "common/http/http_client.h"

#include <assert.h>
#include <curl/curl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "common/http/http_handle.h"
#include "maroon/error.h"

#define NS_PER_MS UINT64_C(1000000)
#define CONNECTIONS_KEPT 128
#define AUTHORITIES_KEPT_S 600
#define CONTINUE_TIMEOUT_MS 86400000L /* libcurl would then send the body unasked */
#define BULK_READ_BYTES 262144
/* A machine that lost its power is noticed within 5 + 3 x 2 s, also where nothing is sent. */
#define KEEPALIVE_IDLE_S 5
#define KEEPALIVE_INTERVAL_S 2
#define KEEPALIVE_PROBES 3
#define NAMES_KEPT_NS UINT64_C(60000000000) /* by libcurl, unless told otherwise */

struct http_call {
    struct http_client *client;
    struct http_call *next, *previous;
    struct http_handle http;
    char *request_body;
    const char *unsent_body; /* with await_continue: what libcurl has yet to read */
    size_t unsent_bytes;
    bool awaits_continue; /* and it has not asked for any of it */
    bool cancelled, send_once;
    bool cached_authorities;
    bool finished;         /* `done` is running */
    bool headers_complete; /* of the final response */
    uint32_t sends;        /* times that libcurl was about to send the request */
    uint32_t redirects_left;
    bool has_body;
    uint64_t deadline_ns; /* 0: none */
    bool (*check_server)(void *context, const char *certificate_pem);
    bool (*data)(void *context, const char *bytes, size_t count);
    void (*done)(void *context, const struct http_answer *answer);
    void *context;
};

struct http_client {
    struct loop *loop;
    CURLM *multi;
    struct http_call *calls;
    struct loop_timer timer;
    struct loop_timer reap_timer;
    uint64_t names_doubted_ns; /* until then: a host was not reached, it may have moved */
    int inside; /* > 0 while libcurl is on the stack: its handles must not be removed then */
};

static void collect_finished(struct http_client *client);

static void on_socket_ready(void *context, int fd, uint32_t events) {
    struct http_client *client = context;
    int mask = (events & EPOLLIN ? CURL_CSELECT_IN : 0) |
               (events & EPOLLOUT ? CURL_CSELECT_OUT : 0) |
               (events & (EPOLLERR | EPOLLHUP) ? CURL_CSELECT_ERR : 0);
    int running;
    client->inside++;
    CURLMcode code = curl_multi_socket_action(client->multi, fd, mask, &running);
    client->inside--;
    assert(code == CURLM_OK);
    (void)code;
    collect_finished(client);
}

static void on_timer(void *context) {
    struct http_client *client = context;
    int running;
    client->inside++;
    CURLMcode code = curl_multi_socket_action(client->multi, CURL_SOCKET_TIMEOUT, 0, &running);
    client->inside--;
    assert(code == CURLM_OK);
    (void)code;
    collect_finished(client);
}

static int socket_wanted(CURL *easy, curl_socket_t fd, int what, void *context, void *socket) {
    (void)easy;
    (void)socket;
    struct http_client *client = context;
    if (what == CURL_POLL_REMOVE) {
        loop_fd_clear(client->loop, fd);
        return 0;
    }
    uint32_t events = (what & CURL_POLL_IN ? (uint32_t)EPOLLIN : 0) |
                      (what & CURL_POLL_OUT ? (uint32_t)EPOLLOUT : 0);
    return loop_fd_set(client->loop, fd, events, on_socket_ready, client) ? -1 : 0;
}

static int timer_wanted(CURLM *multi, long timeout_ms, void *context) {
    (void)multi;
    struct http_client *client = context;
    if (timeout_ms < 0)
        loop_timer_clear(client->loop, &client->timer);
    else
        loop_timer_set(client->loop, &client->timer, (uint64_t)timeout_ms, on_timer, client);
    return 0;
}

struct http_client *http_client_create(struct loop *loop) {
    struct http_client *client = calloc(1, sizeof *client);
    if (!client)
        return NULL;
    client->loop = loop;
    client->multi = curl_multi_init();
    if (!client->multi ||
        curl_multi_setopt(client->multi, CURLMOPT_SOCKETFUNCTION, socket_wanted) ||
        curl_multi_setopt(client->multi, CURLMOPT_SOCKETDATA, client) ||
        curl_multi_setopt(client->multi, CURLMOPT_TIMERFUNCTION, timer_wanted) ||
        curl_multi_setopt(client->multi, CURLMOPT_TIMERDATA, client) ||
        curl_multi_setopt(client->multi, CURLMOPT_MAXCONNECTS, (long)CONNECTIONS_KEPT) ||
        curl_multi_setopt(client->multi, CURLMOPT_PIPELINING, CURLPIPE_NOTHING)) {
        http_client_destroy(client);
        return NULL;
    }
    return client;
}

void http_client_keep_connections(struct http_client *client, uint32_t count) {
    (void)curl_multi_setopt(client->multi, CURLMOPT_MAXCONNECTS,
                            (long)(count > CONNECTIONS_KEPT ? count : CONNECTIONS_KEPT));
}

static void call_free(struct http_call *call) {
    if (call->http.easy)
        curl_multi_remove_handle(call->client->multi, call->http.easy);
    http_handle_close(&call->http);
    free(call->request_body);
    free(call);
}

static void call_unlink(struct http_call *call) {
    if (call->next)
        call->next->previous = call->previous;
    if (call->previous)
        call->previous->next = call->next;
    else
        call->client->calls = call->next;
}

void http_client_destroy(struct http_client *client) {
    if (!client)
        return;
    assert(client->inside == 0);
    while (client->calls) {
        struct http_call *call = client->calls;
        assert(!call->previous);
        call_unlink(call);
        call_free(call);
    }
    if (client->multi)
        curl_multi_cleanup(client->multi);
    loop_timer_clear(client->loop, &client->timer);
    loop_timer_clear(client->loop, &client->reap_timer);
    free(client);
}

static size_t on_body(char *bytes, size_t size, size_t count, void *context) {
    struct http_call *call = context;
    size_t total = size * count;
    if (call->cancelled)
        return total ? 0 : 1;
    if (!call->data || http_handle_status(&call->http) != 200)
        return http_handle_collect(bytes, size, count, &call->http);
    bool more = call->data(call->context, bytes, total);
    return more ? total : (total ? 0 : 1); /* anything but total ends the transfer */
}

/* libcurl reports success for a response whose connection closes in the middle of the headers. */
static size_t on_header(char *line, size_t size, size_t count, void *context) {
    struct http_call *call = context;
    size_t total = size * count;
    if (total && (line[0] == '\r' || line[0] == '\n') && line[total - 1] == '\n' &&
        http_handle_status(&call->http) >= 200)
        call->headers_complete = true;
    return total;
}

static const char *server_certificate(CURL *easy) {
    struct curl_certinfo *chain = NULL;
    if (curl_easy_getinfo(easy, CURLINFO_CERTINFO, &chain) || !chain || chain->num_of_certs < 1)
        return NULL;
    for (const struct curl_slist *field = chain->certinfo[0]; field; field = field->next)
        if (strncmp(field->data, "Cert:", 5) == 0)
            return field->data + 5;
    return NULL;
}

static int on_send(void *context, char *remote, char *local, int remote_port, int local_port) {
    (void)remote;
    (void)local;
    (void)remote_port;
    (void)local_port;
    struct http_call *call = context;
    if (call->check_server &&
        (call->cancelled ||
         !call->check_server(call->context, server_certificate(call->http.easy))))
        return CURL_PREREQFUNC_ABORT;
    if (call->awaits_continue)
        return CURL_PREREQFUNC_OK;
    return call->sends++ && call->send_once ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
}

static size_t on_body_wanted(char *buffer, size_t size, size_t count, void *context) {
    struct http_call *call = context;
    size_t length = size * count < call->unsent_bytes ? size * count : call->unsent_bytes;
    call->sends += call->awaits_continue;
    call->awaits_continue = false;
    memcpy(buffer, call->unsent_body, length);
    call->unsent_body += length;
    call->unsent_bytes -= length;
    return length;
}

/* An empty body is sent in chunks, so that there is something to withhold. */
static CURLcode withhold_body(struct http_call *call, const char *body, size_t body_bytes) {
    CURL *easy = call->http.easy;
    call->unsent_body = body;
    call->unsent_bytes = body_bytes;
    call->awaits_continue = true;
    CURLcode bad = curl_easy_setopt(easy, CURLOPT_READFUNCTION, on_body_wanted);
    bad |= curl_easy_setopt(easy, CURLOPT_READDATA, call);
    bad |= curl_easy_setopt(easy, CURLOPT_EXPECT_100_TIMEOUT_MS, CONTINUE_TIMEOUT_MS);
    bad |= curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE,
                            body_bytes ? (curl_off_t)body_bytes : (curl_off_t)-1);
    return bad;
}

static CURLcode configure_request(struct http_call *call, const struct http_options *options) {
    CURL *easy = call->http.easy;
    CURLcode bad = CURLE_OK;
    if (options->body) {
        const char *body = options->body;
        if (!options->body_borrowed) {
            call->request_body = malloc(options->body_bytes + 1);
            if (!call->request_body)
                return CURLE_OUT_OF_MEMORY;
            memcpy(call->request_body, options->body, options->body_bytes);
            body = call->request_body;
        }
        bad |= curl_easy_setopt(easy, CURLOPT_POST, 1L);
        if (options->await_continue) {
            bad |= withhold_body(call, body, options->body_bytes);
        } else {
            bad |= curl_easy_setopt(easy, CURLOPT_POSTFIELDS, body);
            bad |= curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE,
                                    (curl_off_t)options->body_bytes);
        }
    }
    if (options->method && strcmp(options->method, "HEAD") == 0)
        bad |= curl_easy_setopt(easy, CURLOPT_NOBODY, 1L);
    else if (options->method)
        bad |= curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, options->method);
    if (options->send_max_bytes_per_s)
        bad |= curl_easy_setopt(easy, CURLOPT_MAX_SEND_SPEED_LARGE,
                                (curl_off_t)options->send_max_bytes_per_s);
    return bad;
}

/* libcurl has no option for this one, and nine probes are the system's usual number. */
static int on_socket_made(void *context, curl_socket_t fd, curlsocktype purpose) {
    (void)context;
    (void)purpose;
    int probes = KEEPALIVE_PROBES;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof probes);
    return CURL_SOCKOPT_OK;
}

/* libcurl caches the system's bundle only if it has no directory of authorities as well. The second
 * option fails only with TLS libraries that have no cache. */
static void use_cached_authorities(struct http_call *call, bool cached) {
    char *directory = NULL;
    if (!cached)
        (void)curl_easy_getinfo(call->http.easy, CURLINFO_CAPATH, &directory);
    (void)curl_easy_setopt(call->http.easy, CURLOPT_CAPATH, directory);
    (void)curl_easy_setopt(call->http.easy, CURLOPT_CA_CACHE_TIMEOUT,
                           cached ? (long)AUTHORITIES_KEPT_S : 0L);
    call->cached_authorities = cached;
}

static CURLcode use_proxy(CURL *easy, const char *proxy) {
    CURLcode bad = curl_easy_setopt(easy, CURLOPT_PROXY, proxy);
    bad |= curl_easy_setopt(easy, CURLOPT_NOPROXY, ""); /* ignores $no_proxy */
    bad |= curl_easy_setopt(easy, CURLOPT_HTTPPROXYTUNNEL, 1L);
    bad |= curl_easy_setopt(easy, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
    return bad;
}

/* libcurl 7.88 would sign an "Expect:" that only suppresses the header, and the server would refuse that. So a
 * large body is announced with "Expect: 100-continue", but does not wait for the response. */
static CURLcode sign_for_aws(struct http_handle *http, const struct http_aws_keys *keys) {
    char scope[160], *token_header;
    snprintf(scope, sizeof scope, "aws:amz:%s:%s", keys->region, keys->service);
    CURLcode bad = curl_easy_setopt(http->easy, CURLOPT_AWS_SIGV4, scope);
    bad |= curl_easy_setopt(http->easy, CURLOPT_USERNAME, keys->access_key);
    bad |= curl_easy_setopt(http->easy, CURLOPT_PASSWORD, keys->secret_key);
    bad |= curl_easy_setopt(http->easy, CURLOPT_EXPECT_100_TIMEOUT_MS, 0L);
    if (!*keys->session_token)
        return bad;

    if (asprintf(&token_header, "x-amz-security-token: %s", keys->session_token) < 0)
        return CURLE_OUT_OF_MEMORY;
    bad |= http_handle_add_header(http, token_header);
    free(token_header);
    return bad;
}

static int call_configure(struct http_call *call, const struct http_options *options) {
    if (http_handle_open(&call->http,
                         options->answer_max_bytes ? options->answer_max_bytes : 65536))
        return MRN_ERR_NO_MEMORY;
    for (int i = 0; i < HTTP_HEADERS_MAX && options->headers[i]; i++)
        if (http_handle_add_header(&call->http, options->headers[i]))
            return MRN_ERR_NO_MEMORY;
    for (const char *at = options->more_headers; at && *at; at += strlen(at) + 1)
        if (http_handle_add_header(&call->http, at))
            return MRN_ERR_NO_MEMORY;
    const char *expect = options->await_continue ? "Expect: 100-continue" : "Expect:";
    if (options->aws_keys ? sign_for_aws(&call->http, options->aws_keys)
                          : http_handle_add_header(&call->http, expect))
        return MRN_ERR_NO_MEMORY;
    CURL *easy = call->http.easy;
    long connect_ms = options->connect_timeout_ms ? (long)options->connect_timeout_ms : 1000;
    CURLcode bad = curl_easy_setopt(easy, CURLOPT_URL, options->url);
    bad |= curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    bad |= curl_easy_setopt(easy, CURLOPT_TCP_KEEPALIVE, 1L);
    bad |= curl_easy_setopt(easy, CURLOPT_TCP_KEEPIDLE, (long)KEEPALIVE_IDLE_S);
    bad |= curl_easy_setopt(easy, CURLOPT_TCP_KEEPINTVL, (long)KEEPALIVE_INTERVAL_S);
    bad |= curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, on_socket_made);
    bad |= curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, connect_ms);
    bad |= curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long)options->timeout_ms);
    if (loop_now_ns(call->client->loop) < call->client->names_doubted_ns)
        bad |= curl_easy_setopt(easy, CURLOPT_DNS_CACHE_TIMEOUT, 1L);
    bad |= curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_body);
    bad |= curl_easy_setopt(easy, CURLOPT_WRITEDATA, call);
    bad |= curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, on_header);
    bad |= curl_easy_setopt(easy, CURLOPT_HEADERDATA, call);
    bad |= curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, on_send);
    bad |= curl_easy_setopt(easy, CURLOPT_PREREQDATA, call);
    bad |= curl_easy_setopt(easy, CURLOPT_FRESH_CONNECT, (long)options->fresh_connection);
    bad |= curl_easy_setopt(easy, CURLOPT_FORBID_REUSE, (long)options->fresh_connection);
    bad |= curl_easy_setopt(easy, CURLOPT_PRIVATE, call);
    if (options->proxy)
        bad |= use_proxy(easy, options->proxy);
    if (options->bulk)
        bad |= curl_easy_setopt(easy, CURLOPT_BUFFERSIZE, (long)BULK_READ_BYTES);
    if (options->stall_timeout_s) {
        bad |= curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L);
        bad |= curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, (long)options->stall_timeout_s);
    }
    bad |= curl_easy_setopt(easy, CURLOPT_PATH_AS_IS, 1L);
    CURLcode refused = configure_request(call, options);
    if (refused == CURLE_OUT_OF_MEMORY)
        return MRN_ERR_NO_MEMORY;
    bad |= refused;
    const struct http_tls *tls = options->tls;
    if (tls && tls->ca_file && *tls->ca_file)
        bad |= http_handle_trust_only(&call->http, tls->ca_file);
    else if (options->cache_authorities)
        use_cached_authorities(call, true);
    if (tls && tls->certificate_file && *tls->certificate_file)
        bad |= curl_easy_setopt(easy, CURLOPT_SSLCERT, tls->certificate_file);
    if (tls && tls->key_file && *tls->key_file)
        bad |= curl_easy_setopt(easy, CURLOPT_SSLKEY, tls->key_file);
    if (options->identity)
        bad |= http_handle_use_identity(&call->http, options->identity);
    if (options->check_server)
        bad |= curl_easy_setopt(easy, CURLOPT_CERTINFO, 1L);
    return bad ? MRN_ERR_INVALID : 0;
}

int http_client_call(struct http_client *client, const struct http_options *options,
                     struct http_call **ret_call) {
    struct http_call *call = calloc(1, sizeof *call);
    if (!call)
        return MRN_ERR_NO_MEMORY;
    call->client = client;
    call->send_once = options->send_once;
    call->redirects_left = options->follow_redirects ? HTTP_REDIRECTS_MAX : 0;
    call->has_body = options->body != NULL;
    if (options->timeout_ms)
        call->deadline_ns = loop_now_ns(client->loop) + options->timeout_ms * NS_PER_MS;
    call->check_server = options->check_server;
    call->data = options->data;
    call->done = options->done;
    call->context = options->context;
    int error = call_configure(call, options);
    if (!error && curl_multi_add_handle(client->multi, call->http.easy) != CURLM_OK)
        error = MRN_ERR_NO_MEMORY;
    if (error) {
        call_free(call);
        return error;
    }
    call->next = client->calls;
    if (call->next)
        call->next->previous = call;
    client->calls = call;
    if (ret_call)
        *ret_call = call;
    return 0;
}

static void reap_cancelled(void *context) {
    struct http_client *client = context;
    for (struct http_call *call = client->calls, *next; call; call = next) {
        next = call->next;
        if (call->cancelled) {
            call_unlink(call);
            call_free(call);
        }
    }
}

void http_client_cancel(struct http_client *client, struct http_call *call) {
    call->cancelled = true;
    call->done = NULL;
    if (client->inside)
        loop_timer_set(client->loop, &client->reap_timer, 0, reap_cancelled, client);
    else if (!call->finished) {
        call_unlink(call);
        call_free(call);
    }
}

/* The count covers libcurl's own repeats: a request that went out on a kept connection that died, and then found nobody listening,
 * was sent. */
bool http_call_was_sent(const struct http_call *call) {
    return call->sends > 0;
}

static bool ended_by_close(const struct http_answer *answer) {
    curl_off_t length = -1;
    curl_easy_getinfo(answer->call->http.easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length);
    const char *coding = http_answer_header(answer, "Transfer-Encoding");
    return length < 0 && answer->status != 204 && answer->status != 304 &&
           !(coding && strcasestr(coding, "chunked"));
}

static int call_error(const struct http_call *call, CURLcode code) {
    if (code == CURLE_OK)
        return 0;
    if (call->http.too_large)
        return MRN_ERR_TOO_LARGE;
    if (!http_call_was_sent(call))
        return MRN_ERR_UNAVAILABLE;
    return code == CURLE_OPERATION_TIMEDOUT ? MRN_ERR_TIMEOUT : MRN_ERR_UNKNOWN_OUTCOME;
}

static void call_finish(struct http_call *call, CURLcode code) {
    curl_off_t total_us = 0;
    curl_easy_getinfo(call->http.easy, CURLINFO_TOTAL_TIME_T, &total_us);
    if (code == CURLE_OK && !call->headers_complete) {
        code = CURLE_PARTIAL_FILE;
        snprintf(call->http.error, sizeof call->http.error,
                 "the connection closed before the end of the headers");
    } else if (call->send_once && call->sends > 1)
        snprintf(call->http.error, sizeof call->http.error,
                 "the connection closed without a response");
    struct http_answer answer = {
        .error = call_error(call, code),
        .status = http_handle_status(&call->http),
        .body = call->http.body.text ? call->http.body.text : "",
        .body_bytes = call->http.body.length_bytes,
        .handshake_failed =
            code == CURLE_SSL_CONNECT_ERROR || code == CURLE_PEER_FAILED_VERIFICATION,
        .latency_us = (uint64_t)total_us,
        .text = code == CURLE_OK ? "" : http_handle_error(&call->http, code),
        .call = call,
    };
    answer.ended_by_close = !answer.error && ended_by_close(&answer);
    call_unlink(call);
    call->finished = true;
    if (call->done)
        call->done(call->context, &answer);
    call_free(call);
}

const char *http_answer_header(const struct http_answer *answer, const char *name) {
    return http_handle_header(&answer->call->http, name);
}

const char *http_answer_header_at(const struct http_answer *answer, const char *name,
                                  size_t index) {
    struct curl_header *header;
    return curl_easy_header(answer->call->http.easy, name, index, CURLH_HEADER, -1, &header)
               ? NULL
               : header->value;
}

char *http_answer_take_body(const struct http_answer *answer) {
    char *body = answer->call->http.body.text;
    answer->call->http.body = (struct buffer){0};
    return body;
}

/* The server's authority may be new, or only in the directory. Returns whether the call has restarted. */
static bool retry_uncached(struct http_call *call, CURLcode code) {
    CURLM *multi = call->client->multi;
    if (code != CURLE_PEER_FAILED_VERIFICATION || !call->cached_authorities ||
        !!http_call_was_sent(call) || call->cancelled)
        return false;
    curl_multi_remove_handle(multi, call->http.easy);
    use_cached_authorities(call, false);
    return curl_multi_add_handle(multi, call->http.easy) == CURLM_OK;
}

/* Credentials in the URL count as part of the origin. */
static bool has_same_origin(const char *url, const char *other) {
    static const CURLUPart PARTS[] = {CURLUPART_SCHEME, CURLUPART_HOST, CURLUPART_PORT,
                                      CURLUPART_USER, CURLUPART_PASSWORD};
    CURLU *a = curl_url(), *b = curl_url();
    bool same = a && b && !curl_url_set(a, CURLUPART_URL, url, 0) &&
                !curl_url_set(b, CURLUPART_URL, other, 0);
    for (size_t i = 0; same && i < sizeof PARTS / sizeof *PARTS; i++) {
        char *left = NULL, *right = NULL;
        same = curl_url_get(a, PARTS[i], &left, CURLU_DEFAULT_PORT) ==
                   curl_url_get(b, PARTS[i], &right, CURLU_DEFAULT_PORT) &&
               (!left || !strcasecmp(left, right));
        curl_free(left);
        curl_free(right);
    }
    curl_url_cleanup(a);
    curl_url_cleanup(b);
    return same;
}

/* libcurl itself would send custom headers, and so credentials, to any host. Returns whether the call has
 * restarted. */
static bool follow_redirect(struct http_call *call, CURLcode code) {
    CURL *easy = call->http.easy;
    const long status = call->redirects_left ? http_handle_status(&call->http) : 0;
    const uint64_t now_ns = loop_now_ns(call->client->loop);
    char *from = NULL, *to = NULL;
    if (code != CURLE_OK || !call->headers_complete || call->cancelled ||
        !(status == 307 || status == 308 || (status >= 301 && status <= 303 && !call->has_body)) ||
        curl_easy_getinfo(easy, CURLINFO_EFFECTIVE_URL, &from) ||
        curl_easy_getinfo(easy, CURLINFO_REDIRECT_URL, &to) || !to || !has_same_origin(from, to))
        return false;
    curl_multi_remove_handle(call->client->multi, easy);
    if (curl_easy_setopt(easy, CURLOPT_URL, to))
        return false;
    const uint64_t left_ns = call->deadline_ns > now_ns ? call->deadline_ns - now_ns : 0;
    if (call->deadline_ns)
        (void)curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long)(left_ns / NS_PER_MS + 1));
    if (curl_multi_add_handle(call->client->multi, easy) != CURLM_OK)
        return false;
    buffer_free(&call->http.body);
    call->redirects_left--;
    call->sends = 0;
    call->headers_complete = false;
    return true;
}

static void collect_finished(struct http_client *client) {
    int left;
    CURLMsg *message;
    while ((message = curl_multi_info_read(client->multi, &left))) {
        if (message->msg != CURLMSG_DONE)
            continue;
        struct http_call *call = NULL;
        CURLcode code = message->data.result;
        curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, (char **)&call);
        if (retry_uncached(call, code) || follow_redirect(call, code))
            continue;
        if (code != CURLE_OK && !http_call_was_sent(call))
            client->names_doubted_ns = loop_now_ns(client->loop) + NAMES_KEPT_NS;
        call_finish(call, code);
    }
}
