#include "reader/console/relay.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/clock.h"
#include "common/http/http_handle.h"
#include "security/identity.h"

#define POOL_MAX 8
#define CONNECTIONS_PER_POOL_ENTRY 8
#define CONNECT_TIMEOUT_MS 3000
#define POLL_MS 250
#define STREAM_FROM_BYTES (256 << 10)
#define BUFFER_MAX_BYTES (16 << 20) /* far more than libcurl reads in one step */

struct transfer {
    CURLM *multi; /* owns the connections */
    struct http_handle http;
    struct identity *identity;
    bool done;
    CURLcode result;
    size_t sent_bytes; /* of http.body */
};

static pthread_mutex_t pool_lock = PTHREAD_MUTEX_INITIALIZER;
static CURLM *pool[POOL_MAX];
static size_t pool_count;

static CURLM *take_connections(void) {
    pthread_mutex_lock(&pool_lock);
    CURLM *multi = pool_count ? pool[--pool_count] : curl_multi_init();
    pthread_mutex_unlock(&pool_lock);
    if (multi)
        (void)curl_multi_setopt(multi, CURLMOPT_MAXCONNECTS, (long)CONNECTIONS_PER_POOL_ENTRY);
    return multi;
}

static void return_connections(CURLM *multi) {
    pthread_mutex_lock(&pool_lock);
    bool kept = multi && pool_count < POOL_MAX;
    if (kept)
        pool[pool_count++] = multi;
    pthread_mutex_unlock(&pool_lock);
    if (!kept)
        (void)curl_multi_cleanup(multi);
}

static void close_transfer(void *context) {
    struct transfer *transfer = context;
    if (transfer->multi && transfer->http.easy)
        (void)curl_multi_remove_handle(transfer->multi, transfer->http.easy);
    http_handle_close(&transfer->http);
    return_connections(transfer->multi);
    identity_release(transfer->identity);
    free(transfer);
}

/* ---- the request ---- */

static bool set_tls(struct transfer *transfer, const struct relay_target *target) {
    transfer->identity = identity_retain(target->identity);
    const struct identity_facts *facts = identity_facts(transfer->identity);
    struct http_identity tls = {facts->key_pem, facts->chain_pem, facts->ca_pem, target->address};
    if (http_handle_use_identity(&transfer->http, &tls))
        return false;
    return target->shows_certificate ||
           (!curl_easy_setopt(transfer->http.easy, CURLOPT_SSLCERT_BLOB, NULL) &&
            !curl_easy_setopt(transfer->http.easy, CURLOPT_SSLKEY_BLOB, NULL));
}

/* libcurl still searches the system's directory of CAs. */
static bool trust_also(CURL *easy, const char *pem) {
    struct curl_blob blob = {(void *)(uintptr_t)pem, strlen(pem), CURL_BLOB_COPY};
    return !curl_easy_setopt(easy, CURLOPT_CAINFO_BLOB, &blob);
}

/* A POST gets a connection of its own. libcurl would repeat it if a kept connection closed, and a kept
 * one may have been authenticated with the reader's certificate. */
static bool set_body(CURL *easy, const struct relay_target *target) {
    return !curl_easy_setopt(easy, CURLOPT_FRESH_CONNECT, 1L) &&
           !curl_easy_setopt(easy, CURLOPT_FORBID_REUSE, 1L) &&
           !curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)target->body_bytes) &&
           !curl_easy_setopt(easy, CURLOPT_COPYPOSTFIELDS, target->body);
}

static bool start(struct transfer *transfer, const struct relay_target *target) {
    transfer->multi = take_connections();
    bool ready = transfer->multi && !http_handle_open(&transfer->http, BUFFER_MAX_BYTES) &&
                 !http_handle_add_header(&transfer->http, "Expect:");
    CURL *easy = transfer->http.easy;
    for (size_t i = 0; ready && i < RELAY_HEADERS_MAX; i++)
        ready = !target->headers[i] || !http_handle_add_header(&transfer->http, target->headers[i]);
    return ready && !curl_easy_setopt(easy, CURLOPT_URL, target->url) &&
           !curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L) &&
           !curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long)CONNECT_TIMEOUT_MS) &&
           (!target->identity || set_tls(transfer, target)) &&
           (!target->more_cas_pem || trust_also(easy, target->more_cas_pem)) &&
           (!target->body || set_body(easy, target)) &&
           !curl_multi_add_handle(transfer->multi, easy);
}

/* ---- the response ---- */

/* Waits briefly for data, and takes what has arrived. */
static void advance(struct transfer *transfer) {
    int running = 0, queued;
    bool failed = curl_multi_poll(transfer->multi, NULL, 0, POLL_MS, NULL) ||
                  curl_multi_perform(transfer->multi, &running);
    const CURLMsg *message = curl_multi_info_read(transfer->multi, &queued);
    transfer->done = failed || !running;
    transfer->result = message ? message->data.result : CURLE_RECV_ERROR;
}

static int64_t read_transfer(void *context, char *buffer, size_t capacity_bytes) {
    struct transfer *transfer = context;
    if (transfer->sent_bytes == transfer->http.body.length_bytes) {
        if (transfer->done)
            return transfer->result ? REQUEST_STREAM_FAILED : REQUEST_STREAM_END;
        transfer->sent_bytes = transfer->http.body.length_bytes = 0;
        advance(transfer);
    }
    size_t count = transfer->http.body.length_bytes - transfer->sent_bytes;
    count = count < capacity_bytes ? count : capacity_bytes;
    if (count)
        memcpy(buffer, transfer->http.body.bytes + transfer->sent_bytes, count);
    transfer->sent_bytes += count;
    return (int64_t)count;
}

static bool has_type(const struct transfer *transfer, const char *type) {
    const char *given = http_handle_header(&transfer->http, "Content-Type");
    return given && !strncasecmp(given, type, strlen(type));
}

static bool should_stream(const struct transfer *transfer) {
    return transfer->http.body.length_bytes >= STREAM_FROM_BYTES ||
           (transfer->http.body.length_bytes && has_type(transfer, "text/event-stream"));
}

/* Takes the transfer. Only harmless content types are passed on, because the body gets our origin. */
static void reply(struct request *request, struct transfer *transfer) {
    static const char *const passed[] = {"Maroon-Tx-Id", "Maroon-Epoch", "Maroon-Outcome"};
    long status = http_handle_status(&transfer->http);
    for (size_t i = 0; i < sizeof passed / sizeof *passed; i++)
        if (http_handle_header(&transfer->http, passed[i]))
            request_add_header(request, passed[i], http_handle_header(&transfer->http, passed[i]));
    request_add_header(request, "Maroon-Relayed", "1");
    const char *type = has_type(transfer, "application/json")    ? "application/json"
                       : has_type(transfer, "text/event-stream") ? "text/event-stream"
                                                                 : "text/plain; charset=utf-8";
    if (transfer->done && !transfer->result) {
        request_reply(request, (unsigned)status, type, buffer_text(&transfer->http.body),
                      transfer->http.body.length_bytes);
        close_transfer(transfer);
    } else {
        request_reply_stream(request, (unsigned)status, type,
                             &(struct request_stream){read_transfer, close_transfer, transfer});
    }
}

enum relay_outcome relay(struct request *request, const struct relay_target *target,
                         char ret_error[RELAY_ERROR_BYTES]) {
    struct transfer *transfer = calloc(1, sizeof *transfer);
    CURLcode result = transfer && start(transfer, target) ? CURLE_OK : CURLE_OUT_OF_MEMORY;
    uint64_t deadline_ms = clock_now_ms() + (uint64_t)target->timeout_s * 1000;
    while (!result && !transfer->done && !should_stream(transfer)) {
        advance(transfer);
        if (transfer->done)
            result = transfer->result;
        else if (clock_now_ms() > deadline_ms || request_is_abandoned(request))
            result = CURLE_OPERATION_TIMEDOUT;
    }
    if (!result) {
        reply(request, transfer);
        return RELAY_REPLIED;
    }
    if (transfer)
        close_transfer(transfer);
    snprintf(ret_error, RELAY_ERROR_BYTES, "%s",
             result == CURLE_COULDNT_CONNECT      ? "no connection"
             : result == CURLE_OPERATION_TIMEDOUT ? "timeout"
                                                  : curl_easy_strerror(result));
    return result == CURLE_SSL_CONNECT_ERROR ? RELAY_NO_TLS : RELAY_FAILED;
}
