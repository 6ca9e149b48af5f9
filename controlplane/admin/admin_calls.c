#include "controlplane/admin/admin_calls.h"

#include <inttypes.h>
#include <microhttpd.h>
#include <stdlib.h>
#include <string.h>

#include "common/call_stats.h"
#include "common/decimal.h"
#include "common/metrics.h"
#include "common/text.h"
#include "proto/utf8.h"

/* ---- GET /v1/logs ---- */

/* The JSON is written directly: a full buffer has over 10,000 lines, and building a tree of them would
 * hold up the control plane. */
struct page {
    FILE *out;
    const char *application; /* NULL: all */
    bool only_reads;
    uint64_t line_count;
};

static void put_string(FILE *out, const char *name, const char *bytes, size_t length_bytes) {
    char escaped[TEXT_ESCAPED_MAX(MRN_LOG_MAX_BYTES)];
    (void)text_escape(escaped, bytes, length_bytes);
    fprintf(out, ",\"%s\":\"%s\"", name, escaped);
}

/* A JSON string cannot hold invalid UTF-8, so such text is also given byte by byte. */
static void put_hex(FILE *out, const char *bytes, size_t length_bytes) {
    static const char DIGITS[] = "0123456789abcdef";
    char hex[2 * MRN_LOG_MAX_BYTES];
    for (size_t i = 0; i < length_bytes; i++) {
        hex[2 * i] = DIGITS[(uint8_t)bytes[i] >> 4];
        hex[2 * i + 1] = DIGITS[(uint8_t)bytes[i] & 15];
    }
    fprintf(out, ",\"textHex\":\"%.*s\"", (int)(2 * length_bytes), hex);
}

static void put_line(void *user, const struct app_log_line *line) {
    struct page *page = user;
    if ((page->only_reads && !line->read) ||
        (page->application != NULL && strcmp(page->application, line->application) != 0))
        return;
    fprintf(page->out,
            "%s\n{\"sequence\":\"%" PRIu64 "\",\"epoch\":\"%" PRIu64 "\",\"timeUs\":\"%" PRIu64
            "\",\"level\":\"%s\",\"kind\":\"%s\"",
            page->line_count++ > 0 ? "," : "", line->sequence, line->epoch, line->time_us,
            app_log_level_name(line->level), app_log_kind_name(line->kind));
    put_string(page->out, "application", line->application, strlen(line->application));
    put_string(page->out, "method", line->method, strlen(line->method));
    if (line->read)
        fputs(",\"read\":true", page->out);
    else
        fprintf(page->out, ",\"call\":\"%" PRIu64 "\"", line->call_id);
    if (line->code != MRN_CODE_OK)
        fprintf(page->out, ",\"code\":\"%s\"", mrn_code_text(line->code));
    put_string(page->out, "text", line->text, line->text_bytes);
    if (!utf8_is_valid(line->text, line->text_bytes))
        put_hex(page->out, line->text, line->text_bytes);
    fputs(line->truncated ? ",\"truncated\":true}" : "}", page->out);
}

unsigned admin_calls_logs(const struct admin_setup *setup, admin_argument argument, void *context,
                          char **ret_body) {
    const char *after = argument(context, "after"), *reads = argument(context, "reads");
    struct app_log_cursor cursor = {0};
    size_t body_bytes;
    if (after != NULL && !decimal_read(after, &cursor.sequence))
        return admin_say(MHD_HTTP_BAD_REQUEST,
                         "after is not a number; pass the value of last from the previous response",
                         ret_body);
    if (reads != NULL && strcmp(reads, "1") != 0)
        return admin_say(MHD_HTTP_BAD_REQUEST, "reads must be 1, or be omitted", ret_body);
    *ret_body = NULL;
    struct page page = {.out = open_memstream(ret_body, &body_bytes),
                        .application = argument(context, "application"),
                        .only_reads = reads != NULL};
    if (page.out == NULL)
        return MHD_HTTP_INTERNAL_SERVER_ERROR;
    fprintf(page.out, "{\"node\":%u,\"processToken\":\"%" PRIu64 "\",\"lines\":[",
            setup->config->node_index, setup->identity->process_token);
    int error = app_log_read(mailbox_app_log(setup->mailbox), &cursor, put_line, &page);
    fprintf(page.out, "],\n\"lost\":\"%" PRIu64 "\",\"last\":\"%" PRIu64 "\"}\n", cursor.lost,
            cursor.sequence);
    bool written = !ferror(page.out);
    if (fclose(page.out) == 0 && written && error == 0)
        return MHD_HTTP_OK;
    free(*ret_body);
    *ret_body = NULL;
    return MHD_HTTP_INTERNAL_SERVER_ERROR;
}

/* ---- metrics ---- */

static void reads(struct metric metric, const struct call_stats *stats) {
    for (uint32_t i = 0; i < call_stats_count(stats); i++) {
        uint64_t count = atomic_load(&call_stats_at(stats, i)->reads);
        if (count == 0)
            continue;
        call_stats_begin_series(metric, call_stats_at(stats, i));
        fprintf(metric.out, "} %" PRIu64 "\n", count);
    }
}

/* Every method has a series, so that `increase` sees its first such call. */
static void near_work_limit(struct metric metric, const struct call_stats *stats) {
    for (uint32_t i = CALL_STATS_OTHER; i < call_stats_count(stats); i++) {
        call_stats_begin_series(metric, call_stats_at(stats, i));
        fprintf(metric.out, "} %" PRIu64 "\n",
                atomic_load(&call_stats_at(stats, i)->near_work_limit));
    }
}

static void failures_by_kind(struct metric metric, const struct call_stats *stats) {
    for (uint32_t kind = APP_LOG_SCHEDULED; kind <= APP_LOG_BLOCKED; kind++)
        metric_series(metric, "kind", app_log_kind_name((enum app_log_kind)kind),
                      stats->by_kind[kind]);
}

static void schedule_failures(struct metric metric, const struct call_stats *stats) {
    for (uint32_t i = 0; i < call_stats_count(stats); i++) {
        const struct method_stats *method = call_stats_at(stats, i);
        if (atomic_load(&method->schedule.call_id) == 0) /* no run has ever failed */
            continue;
        call_stats_begin_series(metric, method);
        fprintf(metric.out, "} %" PRIu64 "\n", atomic_load(&method->schedule.failures));
    }
}

void admin_calls_metrics(const struct admin_setup *setup, FILE *out) {
    const struct call_stats *stats = mailbox_call_stats(setup->mailbox);
#define METRICS_CALLS
#include "common/metrics.def"
}

/* ---- scheduled methods ---- */

void admin_calls_alarms(const struct admin_setup *setup, struct alarms *alarms) {
    const struct call_stats *stats = mailbox_call_stats(setup->mailbox);
    const struct method_stats *worst = NULL;
    uint64_t most_failures = 0;
    uint32_t failing_count = 0;
    for (uint32_t i = 0; i < call_stats_count(stats); i++) {
        uint64_t failures = atomic_load(&call_stats_at(stats, i)->schedule.failures);
        failing_count += failures > 0;
        if (failures > most_failures) {
            most_failures = failures;
            worst = call_stats_at(stats, i);
        }
    }
    if (worst == NULL)
        return;
    char times[48] = "", others[48] = "";
    if (most_failures > 1)
        snprintf(times, sizeof times, ", %" PRIu64 " times in a row", most_failures);
    if (failing_count > 1)
        snprintf(others, sizeof others, ", and %" PRIu32 " more", failing_count - 1);
    ALARM_RAISE(alarms, scheduled_method_failed, worst->name,
                mrn_code_text(atomic_load(&worst->schedule.code)), times, others);
}

static void add_failures(const struct call_stats *stats, const char *name, json_t *object) {
    const struct method_stats *method = NULL;
    for (uint32_t i = CALL_STATS_FIRST_METHOD; i < call_stats_count(stats) && method == NULL; i++)
        if (strcmp(call_stats_at(stats, i)->name, name) == 0)
            method = call_stats_at(stats, i);
    uint64_t failures = method != NULL ? atomic_load(&method->schedule.failures) : 0;
    admin_number(object, "failures", failures);
    if (failures == 0)
        return;
    (void)json_object_set_new(object, "failedCode",
                              json_string(mrn_code_text(atomic_load(&method->schedule.code))));
    admin_number(object, "failedCall", atomic_load(&method->schedule.call_id));
}

void admin_calls_schedules(const struct call_stats *stats, json_t *methods) {
    size_t index;
    json_t *object;
    json_array_foreach(methods, index, object) {
        const char *name = json_string_value(json_object_get(object, "method"));
        add_failures(stats, name != NULL ? name : "", object);
    }
}
