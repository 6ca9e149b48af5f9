#include "sink/status.h"

#include <errno.h>
#include <microhttpd.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/metrics.h"

#define CONNECTIONS_MAX 64
#define CONNECTION_TIMEOUT_S 10

struct sink_status sink_status;

static uint64_t lag_us(void) {
    uint64_t now_us = clock_read_us(CLOCK_REALTIME), current_us = sink_status.current_us;
    return now_us > current_us ? now_us - current_us : 0;
}

static void errors_by_source(struct metric metric) {
    metric_series(metric, "source", "feed", sink_status.feed_errors);
    metric_series(metric, "source", "postgres", sink_status.postgres_errors);
}

static void write_metrics(FILE *out) {
#define METRICS_SINK
#include "common/metrics.def"
}

static enum MHD_Result respond(void *context, struct MHD_Connection *connection, const char *path,
                               const char *method, const char *version, const char *body,
                               size_t *body_bytes, // NOLINT(readability-non-const-parameter)
                               void **state) {
    (void)context, (void)method, (void)version, (void)body, (void)body_bytes, (void)state;
    char *text = NULL;
    size_t length = 0;
    FILE *out = open_memstream(&text, &length);
    if (out == NULL)
        return MHD_NO;
    bool is_metrics = strcmp(path, "/metrics") == 0, is_health = strcmp(path, "/healthz") == 0;
    if (is_metrics)
        write_metrics(out);
    else
        fputs(is_health ? "ok\n" : "maroon-sink serves /metrics and /healthz\n", out);
    struct MHD_Response *response =
        fclose(out) == 0 ? MHD_create_response_from_buffer(length, text, MHD_RESPMEM_MUST_COPY)
                         : NULL;
    free(text);
    if (response == NULL)
        return MHD_NO;
    MHD_add_response_header(response, "Content-Type", "text/plain; version=0.0.4");
    enum MHD_Result result =
        MHD_queue_response(connection, is_metrics || is_health ? 200 : 404, response);
    MHD_destroy_response(response);
    return result;
}

static bool refuse(const char *address, const char *why) {
    mrn_log_error("metrics_address", "address=%s why=%s do=\"choose another with --metrics\"",
                  mrn_log_quote(address), mrn_log_quote(why));
    return false;
}

bool status_serve(const char *address) {
    const char *port = strrchr(address, ':');
    int bracket = address[0] == '[';
    char host[256];
    snprintf(host, sizeof host, "%.*s", (int)(port - address) - 2 * bracket, address + bracket);
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV}, *found;
    int error = getaddrinfo(host, port + 1, &hints, &found);
    if (error != 0)
        return refuse(address, gai_strerror(error));
    unsigned flags =
        MHD_USE_AUTO_INTERNAL_THREAD | (found->ai_family == AF_INET6 ? MHD_USE_IPv6 : 0);
    static struct MHD_Daemon *server;
    server = MHD_start_daemon(flags, 0, NULL, NULL, respond, NULL, MHD_OPTION_SOCK_ADDR,
                              found->ai_addr, MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX,
                              MHD_OPTION_CONNECTION_TIMEOUT, CONNECTION_TIMEOUT_S, MHD_OPTION_END);
    error = errno;
    freeaddrinfo(found);
    return server != NULL || refuse(address, strerror(error));
}
