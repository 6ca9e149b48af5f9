#include "reader/console/method_history.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/buffer.h"
#include "common/clock.h"
#include "config/config.h"
#include "reader/nodes.h"
#include "reader/reader_private.h"

#define INTERVAL_MS 5000
#define TIMEOUT_MS 4000
#define REFUSED_MS 3600000 /* between requests to a gateway whose metrics need a credential */
#define SAMPLES_MAX 180
#define HISTORY_MAX_BYTES (8 << 20)
#define METRICS_MAX_BYTES (16 << 20)
#define URL_BYTES 1024

/* The series that a sample keeps, and the names that it gives them. */
static const struct field {
    const char *prefix, *name;
    bool cumulative;
} fields[] = {
    {"maroon_calls_total{method=\"", "calls", false},
    {"maroon_call_reads_total{method=\"", "reads", false},
    {"maroon_call_execution_seconds_sum{method=\"", "seconds", false},
    {"maroon_call_execution_seconds_bucket{method=\"", "execution", true},
    {"maroon_requests_total{method=\"", "requests", false},
    {"maroon_request_latency_seconds_bucket{method=\"", "latency", true},
};

struct source {
    char address[CONFIG_ENTRY_BYTES]; /* of a node */
    struct peer_request request;
    struct buffer body;
    json_t *counters; /* by series, without those that are 0; NULL: the last round had none */
};

struct sample {
    uint64_t taken_ms;
    char *json;
};

static struct {
    struct reader *reader;
    struct loop *loop;
    struct http_client *http;
    struct loop_timer timer;
    struct source nodes[NODES_SLOTS_MAX], gateway;
    uint64_t gateway_due_ms;
    uint64_t started_ms, interval_ms; /* of the current round */
    uint32_t pending_count, node_count;
    bool has_gateway;
    json_t *methods; /* the round's growth, by method, field and label */

    pthread_mutex_t mutex; /* for the members below */
    struct sample samples[SAMPLES_MAX];
    uint64_t first, end;
    size_t stored_bytes;
} history = {.mutex = PTHREAD_MUTEX_INITIALIZER};

/* ---- samples ---- */

static void drop_oldest(void) {
    char *json = history.samples[history.first++ % SAMPLES_MAX].json;
    history.stored_bytes -= strlen(json);
    free(json);
}

static void store_sample(void) {
    json_t *sample = json_pack("{s:I, s:I, s:i, s:b, s:O}", "timeMs",
                               (json_int_t)(clock_read_us(CLOCK_REALTIME) / 1000), "intervalMs",
                               (json_int_t)history.interval_ms, "nodes", (int)history.node_count,
                               "gateway", history.has_gateway, "methods", history.methods);
    char *json = json_dumps(sample, JSON_COMPACT | JSON_REAL_PRECISION(9));
    json_decref(sample);
    if (!json)
        return;
    pthread_mutex_lock(&history.mutex);
    history.stored_bytes += strlen(json);
    while (history.end - history.first == SAMPLES_MAX ||
           (history.stored_bytes > HISTORY_MAX_BYTES && history.first < history.end))
        drop_oldest();
    history.samples[history.end++ % SAMPLES_MAX] = (struct sample){clock_now_ms(), json};
    pthread_mutex_unlock(&history.mutex);
}

void method_history_get(struct reader *reader, struct request *request) {
    const char *seconds = request_argument(request, "seconds"), *separator = "";
    const uint64_t wanted_s = seconds ? strtoull(seconds, NULL, 10) : UINT64_MAX;
    struct buffer body = {0};
    (void)reader;
    buffer_add_text(&body, "{\"samples\":[");
    pthread_mutex_lock(&history.mutex);
    for (uint64_t i = history.first; i < history.end; i++) {
        const struct sample *sample = &history.samples[i % SAMPLES_MAX];
        if ((clock_now_ms() - sample->taken_ms) / 1000 >= wanted_s)
            continue;
        buffer_add_text(&body, separator);
        buffer_add_text(&body, sample->json);
        separator = ",";
    }
    pthread_mutex_unlock(&history.mutex);
    buffer_add_text(&body, "]}");
    if (body.failed)
        request_reply_error(request, 503, "the reader has no memory for the response");
    else
        request_reply(request, 200, "application/json", body.bytes, body.length_bytes);
    buffer_free(&body);
}

/* ---- parsing ---- */

/* Creates the member if necessary. Like jansson, it accepts and may return NULL. */
static json_t *member_of(json_t *object, const char *name) {
    if (!json_object_get(object, name))
        (void)json_object_set_new(object, name, json_object());
    return json_object_get(object, name);
}

/* `labels` is the rest of a series after the field's prefix: METHOD"} or METHOD",NAME="LABEL"}. */
static void add_growth(const struct field *field, char *labels, double growth) {
    const char *method = strsep(&labels, "\"");
    (void)strsep(&labels, "\"");
    const char *label = labels ? strsep(&labels, "\"") : "";
    json_t *values = member_of(member_of(history.methods, method), field->name);
    growth += json_number_value(json_object_get(values, label));
    (void)json_object_set_new(values, label, json_real(growth));
}

static const struct field *field_of(const char *line) {
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++)
        if (!strncmp(line, fields[i].prefix, strlen(fields[i].prefix)))
            return &fields[i];
    return NULL;
}

/* Returns the counters in `text`, which it overwrites, and adds their growth since `before`, if any. */
static json_t *read_metrics(char *text, const json_t *before) {
    json_t *counters = json_object();
    double below = 0; /* the histogram's previous bucket */
    for (char *line; (line = strsep(&text, "\n")) != NULL;) {
        const struct field *field = field_of(line);
        char *space = field ? strrchr(line, ' ') : NULL;
        const double total = space ? strtod(space, NULL) : 0;
        const double value = field && field->cumulative ? total - below : total;
        below = field && field->cumulative ? total : 0;
        if (!space || value <= 0)
            continue;
        *space = '\0';
        (void)json_object_set_new(counters, line, json_real(value));
        const double growth = value - json_number_value(json_object_get(before, line));
        if (before && growth > 0) /* a restart resets counters */
            add_growth(field, line + strlen(field->prefix), growth);
    }
    return counters;
}

/* ---- rounds ---- */

static void start_round(void *context);

static void end_request(void) {
    if (--history.pending_count > 0)
        return;
    if (history.node_count > 0)
        store_sample();
    const uint64_t took_ms = clock_now_ms() - history.started_ms;
    loop_timer_set(history.loop, &history.timer, took_ms < INTERVAL_MS ? INTERVAL_MS - took_ms : 0,
                   start_round, NULL);
}

static void set_counters(struct source *source, json_t *counters) {
    json_decref(source->counters);
    source->counters = counters;
    buffer_free(&source->body);
}

static bool on_data(void *context, const char *bytes, size_t count) {
    struct source *source = context;
    buffer_add(&source->body, bytes, count);
    return !source->body.failed && source->body.length_bytes <= METRICS_MAX_BYTES;
}

static void on_done(void *context, const struct http_answer *answer) {
    struct source *source = context;
    buffer_add(&source->body, "", 1);
    const bool ok = !answer->error && answer->status == 200 && !source->body.failed;
    if (source != &history.gateway) {
        history.node_count += ok && source->counters;
    } else {
        history.has_gateway = ok && source->counters;
        if (answer->status == 401 || answer->status == 403)
            history.gateway_due_ms = clock_now_ms() + REFUSED_MS;
    }
    set_counters(source, ok ? read_metrics(source->body.text, source->counters) : NULL);
    end_request();
}

static struct http_options options_for(struct source *source) {
    return (struct http_options){
        .timeout_ms = TIMEOUT_MS, .data = on_data, .done = on_done, .context = source};
}

/* `address` is NULL if no node has this place. */
static void ask_node(struct source *source, const char *address) {
    const struct http_options options = options_for(source);
    if (!address || strcmp(address, source->address) != 0)
        set_counters(source, NULL);
    snprintf(source->address, sizeof source->address, "%s", address ? address : "");
    if (address && !peer_request_start(&source->request, history.http,
                                       nodes_credentials(history.reader->nodes), address,
                                       "/metrics", &options))
        history.pending_count++;
    else
        set_counters(source, NULL);
}

static void ask_gateway(const char *gateway) {
    char url[URL_BYTES];
    struct http_options options = options_for(&history.gateway);
    const int length = (int)strlen(gateway);
    if (length == 0 || clock_now_ms() < history.gateway_due_ms)
        return;
    snprintf(url, sizeof url, "%s%.*s/metrics", strstr(gateway, "://") ? "" : "http://",
             gateway[length - 1] == '/' ? length - 1 : length, gateway);
    options.url = url;
    options.cache_authorities = true;
    if (!http_client_call(history.http, &options, NULL))
        history.pending_count++;
    else
        set_counters(&history.gateway, NULL);
}

static void start_round(void *context) {
    struct nodes_view view;
    const uint64_t now_ms = clock_now_ms();
    (void)context;
    nodes_view(history.reader->nodes, &view);
    history.interval_ms = now_ms - history.started_ms;
    history.started_ms = now_ms;
    history.pending_count = 1; /* until all requests have started */
    history.node_count = 0;
    history.has_gateway = false;
    (void)json_object_clear(history.methods);
    for (uint32_t place = 0; place < NODES_SLOTS_MAX; place++)
        ask_node(&history.nodes[place], nodes_view_address(&view, place));
    ask_gateway(reader_config(history.reader)->gateway);
    end_request();
}

bool method_history_open(struct reader *reader, struct loop *loop) {
    history.reader = reader;
    history.loop = loop;
    history.http = http_client_create(loop);
    history.methods = json_object();
    if (!history.http || !history.methods)
        return false;
    loop_timer_set(loop, &history.timer, 0, start_round, NULL);
    return true;
}

void method_history_close(void) {
    if (!history.loop)
        return;
    loop_timer_clear(history.loop, &history.timer);
    for (uint32_t place = 0; place < NODES_SLOTS_MAX; place++) {
        peer_request_cancel(&history.nodes[place].request);
        set_counters(&history.nodes[place], NULL);
    }
    if (history.http)
        http_client_destroy(history.http);
    set_counters(&history.gateway, NULL);
    json_decref(history.methods);
    while (history.first < history.end)
        drop_oldest();
}
