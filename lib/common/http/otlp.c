#include "common/http/otlp.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "common/clock.h"
#include "common/config_lines.h"
#include "common/http/http_handle.h"
#include "common/http/otlp_resource.h"
#include "common/log.h"
#include "common/metrics.h"
#include "common/text.h"
#include <maroon/code.h>

#define QUEUE_SPANS ((UINT64_C(8) << 20) / sizeof(struct otlp_span))
#define BATCH_SPANS 512
#define BATCH_WAIT_US 250000
#define PAUSE_MAX_US 8000000
#define RETRY_AFTER_MAX_S 300
#define TIMEOUT_MS 10000L
#define STOP_MS 1000
#define HEADERS_MAX 16
#define RESPONSE_MAX_BYTES 65536

static struct {
    char url[512], headers_text[CONFIG_LINES_TOKEN_MAX_BYTES + 1];
    struct buffer resource; /* its attributes, as JSON */
    const char *headers[HEADERS_MAX + 1];
    otlp_progress_callback progress;
    void *user;
    pthread_t thread;
    _Atomic bool running;
    _Atomic uint64_t stop_ms; /* when the thread gives up; 0: it is not stopping */
    _Atomic uint64_t exported_count, dropped_count;

    pthread_mutex_t mutex; /* guards the rest */
    pthread_cond_t wake;
    struct otlp_span *queue;
    uint64_t first, end;
} exporter = {.mutex = PTHREAD_MUTEX_INITIALIZER, .wake = PTHREAD_COND_INITIALIZER};

/* ---- contexts ---- */

static const char DIGITS[] = "0123456789abcdef";

static bool is_zero(const uint8_t *bytes, size_t count) {
    static const uint8_t zeros[16];
    return memcmp(bytes, zeros, count) == 0;
}

/* Returns `ret_text`. */
static const char *write_hex(const uint8_t *bytes, size_t count, char *ret_text) {
    for (size_t i = 0; i < count; i++) {
        ret_text[2 * i] = DIGITS[bytes[i] >> 4];
        ret_text[2 * i + 1] = DIGITS[bytes[i] & 15];
    }
    ret_text[2 * count] = '\0';
    return ret_text;
}

static bool read_hex(const char *text, size_t count, uint8_t *ret_bytes) {
    if (strspn(text, DIGITS) != 2 * count)
        return false;
    for (size_t i = 0; i < count; i++)
        ret_bytes[i] = (uint8_t)((strchr(DIGITS, text[2 * i]) - DIGITS) << 4 |
                                 (strchr(DIGITS, text[2 * i + 1]) - DIGITS));
    return true;
}

/* Later versions may append fields. */
bool otlp_read_traceparent(const char *value, struct wire_trace_context *ret_context) {
    struct wire_trace context;
    uint8_t version, flags;
    if (!read_hex(value, 1, &version) || version == 0xff || value[2] != '-' ||
        !read_hex(value + 3, sizeof context.trace_id, context.trace_id) || value[35] != '-' ||
        !read_hex(value + 36, sizeof context.span_id, context.span_id) || value[52] != '-' ||
        !read_hex(value + 53, 1, &flags) || (value[55] && (version == 0 || value[55] != '-')) ||
        is_zero(context.trace_id, sizeof context.trace_id) ||
        is_zero(context.span_id, sizeof context.span_id))
        return false;
    *ret_context = (struct wire_trace_context){context, {.unsampled = !(flags & 1)}};
    return true;
}

static bool is_state_member(const char *text, size_t length_bytes) {
    const size_t key_bytes = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789_-*/@");
    for (size_t i = key_bytes + 1; i < length_bytes; i++)
        if (text[i] < ' ' || text[i] > '~' || text[i] == '=')
            return false;
    return key_bytes > 0 && key_bytes + 1 < length_bytes && text[key_bytes] == '=';
}

void otlp_add_tracestate(struct wire_trace_state *state, const char *value) {
    for (; *(value += strspn(value, ", \t")); value += strcspn(value, ",")) {
        size_t length_bytes = strcspn(value, ",");
        while (value[length_bytes - 1] == ' ' || value[length_bytes - 1] == '\t')
            length_bytes--;
        const size_t at = state->text_bytes ? (size_t)state->text_bytes + 1 : 0;
        if (at + length_bytes > sizeof state->text || !is_state_member(value, length_bytes))
            continue;

        if (at)
            state->text[at - 1] = ',';
        memcpy(state->text + at, value, length_bytes);
        state->text_bytes = (uint16_t)(at + length_bytes);
    }
}

void otlp_write_headers(const struct wire_trace_context *context,
                        struct otlp_headers *ret_headers) {
    const struct wire_trace_state *state = &context->state;
    char trace[33], span[17];
    snprintf(ret_headers->parent, sizeof ret_headers->parent, "traceparent: 00-%s-%s-0%d",
             write_hex(context->ids.trace_id, sizeof context->ids.trace_id, trace),
             write_hex(context->ids.span_id, sizeof context->ids.span_id, span), !state->unsampled);
    snprintf(ret_headers->state, sizeof ret_headers->state, "%s%.*s",
             state->text_bytes ? "tracestate: " : "", (int)state->text_bytes, state->text);
}

/* ---- spans ---- */

struct otlp_span *otlp_span_begin(const struct wire_trace_context *parent, enum otlp_kind kind,
                                  const char *service, const char *method) {
    struct otlp_span *span = exporter.running ? calloc(1, sizeof *span) : NULL;
    if (!span || getrandom(&span->context.ids, sizeof span->context.ids, GRND_NONBLOCK) < 0) {
        exporter.dropped_count += exporter.running;
        free(span);
        return NULL;
    }
    if (parent) {
        memcpy(span->context.ids.trace_id, parent->ids.trace_id, sizeof parent->ids.trace_id);
        memcpy(span->parent_id, parent->ids.span_id, sizeof parent->ids.span_id);
        span->context.state = parent->state;
    }
    span->kind = kind;
    span->start_us = clock_read_us(CLOCK_REALTIME);
    snprintf(span->method, sizeof span->method, "%.120s/%.70s", service, method);
    return span;
}

void otlp_span_set_server(struct otlp_span *span, const char *url) {
    char *host = NULL, *port = NULL;
    CURLU *parts = curl_url();
    if (parts && !curl_url_set(parts, CURLUPART_URL, url, 0) &&
        !curl_url_get(parts, CURLUPART_HOST, &host, 0) &&
        !curl_url_get(parts, CURLUPART_PORT, &port, CURLU_DEFAULT_PORT)) {
        snprintf(span->host, sizeof span->host, "%s", host);
        span->port = (uint16_t)strtoul(port, NULL, 10);
    }
    curl_free(host);
    curl_free(port);
    curl_url_cleanup(parts);
}

void otlp_span_end(struct otlp_span *span, uint32_t code, uint32_t http_status) {
    span->end_us = clock_read_us(CLOCK_REALTIME);
    span->code = code;
    span->http_status = http_status;
    if (!span->context.state.unsampled)
        otlp_export(span);
    free(span);
}

void otlp_export(const struct otlp_span *span) {
    if (!exporter.running)
        return;
    pthread_mutex_lock(&exporter.mutex);
    if (exporter.end - exporter.first == QUEUE_SPANS) {
        exporter.first++;
        exporter.dropped_count++;
    }
    exporter.queue[exporter.end++ % QUEUE_SPANS] = *span;
    pthread_mutex_unlock(&exporter.mutex);
}

/* ---- JSON ---- */

static void add_number(struct buffer *out, const char *key, uint64_t value) {
    if (value)
        buffer_printf(out, ",{\"key\":\"%s\",\"value\":{\"intValue\":\"%" PRIu64 "\"}}", key,
                      value);
}

static void add_escaped(struct buffer *out, const char *text, size_t length_bytes) {
    char *to = buffer_reserve(out, TEXT_ESCAPED_MAX(length_bytes));
    if (to)
        out->length_bytes += text_escape(to, text, length_bytes);
}

static void add_text(struct buffer *out, const char *key, const char *value) {
    if (!*value)
        return;
    buffer_printf(out, ",{\"key\":\"%s\",\"value\":{\"stringValue\":\"", key);
    add_escaped(out, value, strlen(value));
    buffer_add_text(out, "\"}}");
}

/* The attributes of OpenTelemetry's semantic conventions. */
static void add_conventions(struct buffer *out, const struct otlp_span *span) {
    add_text(out, "error.type", span->failed ? mrn_code_text(span->code) : "");
    add_text(out, "http.request.method", span->verb);
    add_text(out, "http.route", span->route);
    add_number(out, "http.response.status_code", span->http_status);
    add_text(out, "url.scheme", span->scheme);
    add_text(out, "network.protocol.version", span->http_version);
    add_text(out, "server.address", span->host);
    add_number(out, "server.port", span->port);
    if (span->rpc == OTLP_NO_RPC)
        return;

    char service[sizeof span->method];
    const size_t slash = strcspn(span->method, "/");
    snprintf(service, sizeof service, "%.*s", (int)slash, span->method);
    add_text(out, "rpc.system", span->rpc == OTLP_GRPC ? "grpc" : "connect_rpc");
    add_text(out, "rpc.service", service);
    add_text(out, "rpc.method", span->method + slash + 1);
    if (span->rpc == OTLP_GRPC) /* also if it is 0 */
        buffer_printf(
            out, ",{\"key\":\"rpc.grpc.status_code\",\"value\":{\"intValue\":\"%" PRIu32 "\"}}",
            span->code);
    else if (span->code)
        add_text(out, "rpc.connect_rpc.error_code", mrn_code_text(span->code));
}

static void add_span(struct buffer *out, const struct otlp_span *span) {
    char trace[33], id[17], parent[17] = "", method[TEXT_ESCAPED_MAX(sizeof span->method)];
    const uint64_t start_us =
        span->start_us < span->end_us ? span->start_us : span->end_us; /* clocks can be set back */
    if (!is_zero(span->parent_id, sizeof span->parent_id))
        (void)write_hex(span->parent_id, sizeof span->parent_id, parent);
    (void)text_escape(method, span->method, strlen(span->method));
    buffer_printf(out,
                  "{\"traceId\":\"%s\",\"spanId\":\"%s\",\"parentSpanId\":\"%s\",\"name\":\"%s%s\","
                  "\"kind\":%d,"
                  "\"startTimeUnixNano\":\"%" PRIu64 "\",\"endTimeUnixNano\":\"%" PRIu64
                  "\",\"status\":{\"code\":%d},"
                  "\"attributes\":[{\"key\":\"maroon.method\",\"value\":{\"stringValue\":\"%s\"}},"
                  "{\"key\":\"maroon.code\",\"value\":{\"stringValue\":\"%s\"}}",
                  write_hex(span->context.ids.trace_id, sizeof span->context.ids.trace_id, trace),
                  write_hex(span->context.ids.span_id, sizeof span->context.ids.span_id, id),
                  parent, span->prefix, method, (int)span->kind, start_us * 1000,
                  span->end_us * 1000, span->failed ? 2 : 0, method, mrn_code_text(span->code));
    if (span->has_call) /* as text, because viewers round large numbers */
        buffer_printf(out, ",{\"key\":\"maroon.call\",\"value\":{\"stringValue\":\"%" PRIu64 "\"}}",
                      span->call);
    if (span->continues)
        buffer_add_text(out, ",{\"key\":\"maroon.continues\",\"value\":{\"boolValue\":true}}");
    add_number(out, "maroon.epoch", span->epoch);
    add_number(out, "maroon.version", span->version);
    add_number(out, "maroon.attempt", span->attempt);
    add_conventions(out, span);
    buffer_add_text(out, "],\"traceState\":\"");
    add_escaped(out, span->context.state.text, span->context.state.text_bytes);
    buffer_add_text(out, "\"}");
}

static void add_request(struct buffer *out, const struct otlp_span *spans, uint32_t count) {
    buffer_printf(out,
                  "{\"resourceSpans\":[{\"resource\":{\"attributes\":[%s]},"
                  "\"scopeSpans\":[{\"scope\":{\"name\":\"maroon\"},\"spans\":[",
                  buffer_text(&exporter.resource));
    for (uint32_t i = 0; i < count; i++) {
        buffer_add_text(out, i ? "," : "");
        add_span(out, &spans[i]);
    }
    buffer_add_text(out, "]}]}]}");
}

/* Reads ExportTracePartialSuccess.rejected_spans, which may be quoted. */
static uint32_t count_rejected(const char *response, uint32_t sent_count) {
    const char *at = strstr(response, "\"rejectedSpans\"");
    if (!at)
        return 0;
    at += strlen("\"rejectedSpans\"");
    uint64_t count = strtoull(at + strspn(at, ": \t\r\n\""), NULL, 10);
    return count < sent_count ? (uint32_t)count : sent_count;
}

/* ---- the thread ---- */

static bool is_out_of_time(void) {
    return exporter.stop_ms && clock_now_ms() >= exporter.stop_ms;
}

static int on_transfer(void *user, curl_off_t to_get, curl_off_t got, curl_off_t to_send,
                       curl_off_t sent) {
    (void)user, (void)to_get, (void)got, (void)to_send, (void)sent;
    return is_out_of_time();
}

static CURLcode post(struct http_handle *handle, const struct buffer *body) {
    CURLcode code =
        body->failed ? CURLE_OUT_OF_MEMORY : http_handle_open(handle, RESPONSE_MAX_BYTES);
    code = code ? code : http_handle_add_header(handle, "Content-Type: application/json");
    code = code ? code : http_handle_add_header(handle, "Expect:");
    for (size_t i = 0; !code && exporter.headers[i]; i++)
        code = http_handle_add_header(handle, exporter.headers[i]);
    if (code)
        return code;
    CURL *easy = handle->easy;
    if (curl_easy_setopt(easy, CURLOPT_URL, exporter.url) ||
        curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L) ||
        curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, TIMEOUT_MS) ||
        curl_easy_setopt(easy, CURLOPT_NOPROGRESS, 0L) ||
        curl_easy_setopt(easy, CURLOPT_XFERINFOFUNCTION, on_transfer) ||
        curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE, (long)body->length_bytes) ||
        curl_easy_setopt(easy, CURLOPT_POSTFIELDS, body->text))
        return CURLE_OUT_OF_MEMORY;
    return curl_easy_perform(easy);
}

static void log_outcome(const struct http_handle *handle, CURLcode code, long status) {
    static bool was_failing;
    const bool fails = status / 100 != 2;
    if (fails && !was_failing)
        mrn_log_warning(
            "otlp_failing",
            "status=%ld why=%s do=\"check the collector, otlp-endpoint and otlp-headers-file\"",
            status,
            mrn_log_quote(status ? "the collector refuses spans"
                                 : http_handle_error(handle, code)));
    if (!fails && was_failing)
        mrn_log_info("otlp_back", "dropped=%" PRIu64, (uint64_t)exporter.dropped_count);
    was_failing = fails;
}

/* Returns false if OTLP allows another attempt. */
static bool send_batch(struct http_handle *handle, const struct otlp_span *spans, uint32_t count) {
    struct buffer body = {0};
    add_request(&body, spans, count);
    const CURLcode code = post(handle, &body);
    const long status = !code || handle->too_large ? http_handle_status(handle) : 0;
    buffer_free(&body);
    log_outcome(handle, code, status);
    if (!status || status == 429 || (status >= 502 && status <= 504))
        return false;
    const uint32_t rejected =
        status / 100 == 2 ? count_rejected(buffer_text(&handle->body), count) : count;
    exporter.exported_count += count - rejected;
    exporter.dropped_count += rejected;
    return true;
}

/* Returns how long the last response asks to wait, or 0. */
static uint64_t retry_after_us(const struct http_handle *handle) {
    curl_off_t seconds = 0;
    if (!handle->easy || curl_easy_getinfo(handle->easy, CURLINFO_RETRY_AFTER, &seconds) ||
        seconds < 0)
        return 0;
    return (uint64_t)(seconds < RETRY_AFTER_MAX_S ? seconds : RETRY_AFTER_MAX_S) * 1000000;
}

/* Only otlp_stop ends the wait early, so queueing a span needs no system call. */
static void pause_for(uint64_t duration_us) {
    const struct timespec until = clock_deadline(duration_us);
    pthread_mutex_lock(&exporter.mutex);
    while (!exporter.stop_ms &&
           !pthread_cond_clockwait(&exporter.wake, &exporter.mutex, CLOCK_MONOTONIC, &until))
        continue;
    pthread_mutex_unlock(&exporter.mutex);
}

static uint32_t take_batch(struct otlp_span *ret_spans) {
    uint32_t count = 0;
    pthread_mutex_lock(&exporter.mutex);
    while (count < BATCH_SPANS && exporter.first < exporter.end)
        ret_spans[count++] = exporter.queue[exporter.first++ % QUEUE_SPANS];
    pthread_mutex_unlock(&exporter.mutex);
    return count;
}

static void *run(void *user) {
    static struct otlp_span batch[BATCH_SPANS];
    struct http_handle handle = {0};
    (void)user;
    for (bool last = false; !last && !is_out_of_time();) {
        last = exporter.stop_ms != 0;
        const uint32_t count = take_batch(batch);
        bool sent = !count || send_batch(&handle, batch, count);
        for (uint64_t pause_us = BATCH_WAIT_US; !sent && !exporter.stop_ms;
             pause_us *= pause_us < PAUSE_MAX_US ? 2 : 1) {
            const uint64_t asked_us = retry_after_us(&handle);
            pause_for(asked_us > pause_us ? asked_us : pause_us);
            sent = send_batch(&handle, batch, count);
        }
        if (!sent)
            break;
        if (count && exporter.progress) /* a full batch may end within an epoch */
            exporter.progress(exporter.user, batch[count - 1].epoch - (count == BATCH_SPANS));
        if (count < BATCH_SPANS)
            pause_for(BATCH_WAIT_US);
        else
            last = false;
    }
    http_handle_close(&handle);
    return NULL;
}

/* ---- starting and stopping ---- */

static bool read_headers(const char *path, char *ret_error, size_t error_bytes) {
    char why[CONFIG_LINES_WHY_BYTES], *rest = exporter.headers_text, *line;
    unsigned number = 0, count = 0;
    if (config_lines_load(path, exporter.headers_text, sizeof exporter.headers_text - 1, why)) {
        snprintf(ret_error, error_bytes, "otlp-headers-file = %s: %s", path, why);
        return false;
    }
    while ((line = config_lines_next(&rest, &number)) != NULL) {
        const size_t name_bytes = strcspn(line, ":= \t");
        if (!name_bytes || line[name_bytes] != ':' || count == HEADERS_MAX) {
            snprintf(ret_error, error_bytes,
                     "otlp-headers-file = %s, line %u: write at most %d lines `Name: value`", path,
                     number, HEADERS_MAX);
            return false;
        }
        exporter.headers[count++] = line;
    }
    return true;
}

bool otlp_configure(const char *endpoint, const char *headers_file, const char *service_name,
                    char *ret_error, size_t error_bytes) {
    static const char PATH[] = "/v1/traces";
    const char *inherited = getenv("OTEL_EXPORTER_OTLP_ENDPOINT");
    size_t length = strlen(endpoint);
    if (!length)
        return true;
    if (strncmp(endpoint, "http://", 7) != 0 && strncmp(endpoint, "https://", 8) != 0) {
        snprintf(ret_error, error_bytes,
                 "otlp-endpoint must be an http:// or https:// URL, such as http://collector:4318");
        if (!inherited || strcmp(inherited, endpoint) != 0)
            return false;
        /* A platform may set the variable for all its programs, which must not stop this one. */
        mrn_log_warning("otlp_off", "why=%s", mrn_log_quote(ret_error));
        return true;
    }
    while (endpoint[length - 1] == '/')
        length--;
    const bool has_path =
        length > strlen(PATH) && !strncmp(endpoint + length - strlen(PATH), PATH, strlen(PATH));
    snprintf(exporter.url, sizeof exporter.url, "%.*s%s", (int)length, endpoint,
             has_path ? "" : PATH);
    otlp_resource_write(&exporter.resource, service_name);
    return !*headers_file || read_headers(headers_file, ret_error, error_bytes);
}

bool otlp_is_configured(void) {
    return *exporter.url;
}

void otlp_start(otlp_progress_callback progress, void *user) {
    if (!otlp_is_configured())
        return;
    exporter.progress = progress;
    exporter.user = user;
    exporter.queue = malloc(QUEUE_SPANS * sizeof *exporter.queue);
    exporter.running = exporter.queue && curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK &&
                       !pthread_create(&exporter.thread, NULL, run, NULL);
    if (!exporter.running)
        mrn_log_warning("otlp_off", "why=\"no memory or thread for it\"");
}

/* The queue stays, because other threads may be about to add a span. */
void otlp_stop(void) {
    if (!atomic_exchange(&exporter.running, false))
        return;
    pthread_mutex_lock(&exporter.mutex);
    exporter.stop_ms = clock_now_ms() + STOP_MS;
    pthread_cond_signal(&exporter.wake);
    pthread_mutex_unlock(&exporter.mutex);
    pthread_join(exporter.thread, NULL);
    curl_global_cleanup();
}

void otlp_write_metrics(FILE *out) {
    const uint64_t exported_count = exporter.exported_count, dropped_count = exporter.dropped_count;
#define METRICS_TRACING
#include "common/metrics.def"
}
