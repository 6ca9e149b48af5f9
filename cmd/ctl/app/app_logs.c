/* Every node logs the same lines for transactions, but only the serving node logs a read. So `app logs`
 * takes all lines from one node, the primary, and only the lines of reads from the others.
 *
 * Sequence numbers are local to a process. When the primary changes or restarts, its lines are matched
 * with those already printed by their epoch. */
#include "ctl/app/app_logs.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "common/text.h"
#include "proto/wire_orders.h"

#define POLL_US 100000
#define TIMEOUT_MS 10000
#define RETRY_ROUNDS 10 /* polls between two attempts to reach a node that is down */
#define TEST_LINES_MAX 100

/* ---- one line ---- */

static void print_escaped(FILE *to, const char *bytes, size_t length_bytes) {
    char shown[TEXT_VISIBLE_MAX(MRN_LOG_MAX_BYTES)];
    (void)text_visible(shown, bytes,
                       length_bytes < MRN_LOG_MAX_BYTES ? length_bytes : MRN_LOG_MAX_BYTES);
    fputs(shown, to);
}

static void print_line(FILE *to, const struct app_log_line *line) {
    time_t seconds = (time_t)(line->time_us / 1000000);
    size_t text_bytes = line->text_bytes;
    char date[32] = "";
    struct tm parts;
    if (gmtime_r(&seconds, &parts) != NULL)
        (void)strftime(date, sizeof date, "%FT%T", &parts);
    fprintf(to, "%s.%06" PRIu64 "Z %-7s ", date, line->time_us % 1000000,
            app_log_level_name(line->level));
    print_escaped(to, line->method, strlen(line->method));
    if (line->read)
        fprintf(to, " epoch=%" PRIu64 " read: ", line->epoch);
    else
        fprintf(to, " epoch=%" PRIu64 " call=%" PRIu64 ": ", line->epoch, line->call_id);
    if (text_bytes > 0 && line->text[text_bytes - 1] == '\n' && !line->truncated)
        text_bytes--; /* a habit from printf */
    print_escaped(to, line->text, text_bytes);
    fputs(line->truncated ? " [truncated]\n" : "\n", to);
}

static bool is_read(const json_t *line) {
    return json_is_true(json_object_get(line, "read"));
}

static void print_json_as_text(const json_t *object) {
    const json_t *text = json_object_get(object, "text");
    const char *hex = json_string_value(json_object_get(object, "textHex"));
    char bytes[MRN_LOG_MAX_BYTES];
    struct app_log_line line = {.epoch = ctl_number(object, "epoch"),
                                .time_us = ctl_number(object, "timeUs"),
                                .call_id = ctl_number(object, "call"),
                                .read = is_read(object),
                                .truncated = json_is_true(json_object_get(object, "truncated")),
                                .text = json_string_value(text),
                                .text_bytes = json_string_length(text)};
    while (line.level < MRN_LOG_ERROR &&
           strcmp(app_log_level_name(line.level), ctl_text(object, "level")) != 0)
        line.level++;
    const char *method = json_string_value(json_object_get(object, "method"));
    line.method = method != NULL ? method : "";
    if (hex != NULL) {
        line.text = bytes;
        for (line.text_bytes = 0; line.text_bytes < sizeof bytes && hex[0] && hex[1]; hex += 2)
            bytes[line.text_bytes++] = (char)strtoul((char[]){hex[0], hex[1], '\0'}, NULL, 16);
    }
    print_line(stdout, &line);
}

/* ---- app logs ---- */

struct source {
    const char *address;
    uint64_t process_token;
    uint64_t after;       /* the cursor in that process's buffer */
    uint64_t reads_after; /* lines of reads up to this one have been taken */
    bool known;           /* it has responded before */
    uint32_t down_rounds; /* since its last request failed; 0: it did not */
};

struct reader {
    const struct ctl_options *options;
    const char *name;
    struct source sources[CTL_NODES_MAX];
    struct source *primary; /* NULL before the first response */
    /* The newest epoch of which lines were taken, and how many. */
    uint64_t epoch, epoch_line_count;
    uint64_t latest_us; /* of all lines; an earlier epoch with a later time is of a new cluster */
    uint64_t repeated_count; /* of these, how many a new primary has yet to repeat */
    bool refused;            /* by a node, for a reason that a retry will not change */
};

/* NULL if the node does not respond with a page of lines. An outage is reported once. */
static json_t *request(struct reader *reader, struct source *source, bool only_reads) {
    char path[200], *body = NULL;
    snprintf(path, sizeof path, "/v1/logs?after=%" PRIu64 "%s%s%s", source->after,
             only_reads ? "&reads=1" : "", reader->name != NULL ? "&application=" : "",
             reader->name != NULL ? reader->name : "");
    long status = ctl_http_wait(source->address, "GET", path, TIMEOUT_MS, &body);
    json_t *page = status == 200 && body != NULL ? json_loads(body, JSON_ALLOW_NUL, NULL) : NULL;
    if (!json_is_array(json_object_get(page, "lines"))) {
        json_decref(page);
        page = NULL;
        reader->refused |= status == 401 || status == 403;
        if (source->down_rounds == 0)
            fprintf(stderr, "maroonctl: %s: %s\n", source->address,
                    status == 200 ? "the response is not a list of log lines" : ctl_message(body));
    }
    source->down_rounds = page == NULL;
    free(body);
    return page;
}

/* The next page of a source. If its process has changed, that is the new process's whole buffer. */
static json_t *fetch(struct reader *reader, struct source *source, bool only_reads) {
    json_t *page = request(reader, source, only_reads);
    if (page != NULL && source->known &&
        ctl_number(page, "processToken") != source->process_token) {
        fprintf(stderr, "maroonctl: %s has restarted; some log lines may be lost\n",
                source->address);
        json_decref(page);
        *source = (struct source){.address = source->address};
        if (source == reader->primary)
            reader->repeated_count = reader->epoch_line_count;
        page = request(reader, source, only_reads);
    }
    if (page != NULL) {
        source->known = true;
        source->process_token = ctl_number(page, "processToken");
    }
    return page;
}

/* False if the line has been taken before, from this process or from an earlier primary. */
static bool is_new(struct reader *reader, const struct source *source, const json_t *line) {
    uint64_t time_us = ctl_number(line, "timeUs"), epoch = ctl_number(line, "epoch");
    if (is_read(line))
        return ctl_number(line, "sequence") > source->reads_after;
    bool is_later = time_us > reader->latest_us;
    if (epoch < reader->epoch && !is_later)
        return false;
    if (epoch > reader->epoch || is_later) {
        reader->epoch = epoch;
        reader->latest_us = is_later ? time_us : reader->latest_us;
        reader->epoch_line_count = reader->repeated_count = 0;
    }
    if (reader->repeated_count > 0) {
        reader->repeated_count--;
        return false;
    }
    reader->epoch_line_count++;
    return true;
}

/* Moves the new lines of `page` to `lines`, and releases the page. */
static void take(struct reader *reader, struct source *source, json_t *page, json_t *lines) {
    uint64_t lost = source == reader->primary ? ctl_number(page, "lost") : 0;
    size_t index;
    json_t *line;
    json_array_foreach(json_object_get(page, "lines"), index, line) {
        if (!is_new(reader, source, line)) {
            lost = is_read(line) ? lost : 0; /* the gap is in the part already printed */
            continue;
        }
        (void)json_object_set(line, "node", json_object_get(page, "node"));
        (void)json_array_append(lines, line);
    }
    if (lost > 0)
        fprintf(stderr,
                "maroonctl: %s: %" PRIu64 " log lines were lost; a node keeps the newest 1 MiB\n",
                source->address, lost);
    source->after = source->reads_after = ctl_number(page, "last");
    json_decref(page);
}

/* Polls one source. A node that responds while the primary is down replaces it. */
static void poll_source(struct reader *reader, struct source *source, json_t *lines) {
    if (source->down_rounds > 0 && source->down_rounds++ < RETRY_ROUNDS)
        return;
    bool replaces =
        source != reader->primary && (reader->primary == NULL || reader->primary->down_rounds > 0);
    if (replaces)
        source->after = 0;
    json_t *page = fetch(reader, source, source != reader->primary && !replaces);
    if (page == NULL)
        return;
    if (replaces) {
        reader->primary = source;
        reader->repeated_count = reader->epoch_line_count;
    }
    take(reader, source, page, lines);
}

struct ordered {
    uint64_t epoch;
    size_t index;
    bool read;
};

/* A read sees the state after its epoch. */
static int compare_lines(const void *a, const void *b) {
    const struct ordered *left = a, *right = b;
    if (left->epoch != right->epoch)
        return left->epoch < right->epoch ? -1 : 1;
    if (left->read != right->read)
        return left->read ? 1 : -1;
    return left->index < right->index ? -1 : left->index > right->index;
}

/* Prints the last `most` lines in order of epochs. Returns false if they cannot be written. */
static bool print_lines(const json_t *lines, uint64_t most, bool json) {
    size_t count = json_array_size(lines);
    struct ordered *order = calloc(count + 1, sizeof *order);
    if (order == NULL)
        return false;
    for (size_t i = 0; i < count; i++) {
        const json_t *line = json_array_get(lines, i);
        order[i] = (struct ordered){ctl_number(line, "epoch"), i, is_read(line)};
    }
    qsort(order, count, sizeof *order, compare_lines);
    for (size_t i = count > most ? count - most : 0; i < count; i++) {
        const json_t *line = json_array_get(lines, order[i].index);
        if (!json)
            print_json_as_text(line);
        else if (json_dumpf(line, stdout, JSON_COMPACT | JSON_ENSURE_ASCII) == 0)
            putchar('\n');
    }
    free(order);
    return fflush(stdout) == 0 && !ferror(stdout);
}

static bool is_application_name(const char *name) {
    static const char ALLOWED[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-";
    size_t length = strlen(name);
    return length > 0 && length <= WIRE_APPLICATION_NAME_BYTES && strspn(name, ALLOWED) == length;
}

/* One poll of all nodes. Returns the number of lines, or -1 if they cannot be written. */
static int64_t poll_all(struct reader *reader, uint64_t most) {
    json_t *lines = json_array();
    for (int i = 0; i < reader->options->node_count; i++)
        poll_source(reader, &reader->sources[i], lines);
    int64_t count = (int64_t)json_array_size(lines);
    bool printed = print_lines(lines, most, reader->options->json);
    json_decref(lines);
    if (!printed)
        fputs("maroonctl: cannot write the log lines to standard output\n", stderr);
    return printed ? count : -1;
}

int app_logs(const struct ctl_options *options, const char *name) {
    struct reader reader = {.options = options, .name = name};
    if (name != NULL && !is_application_name(name)) {
        fputs("maroonctl: app logs takes the name of an application; see maroonctl app versions\n",
              stderr);
        return 2;
    }
    for (int i = 0; i < options->node_count; i++)
        reader.sources[i].address = options->nodes[i];
    int64_t count = poll_all(&reader, options->count > 0 ? options->count : UINT64_MAX);
    if (reader.primary == NULL || count < 0)
        return 1;
    if (count == 0 && name != NULL)
        fprintf(stderr, "maroonctl: no log lines from an application named %s\n", name);
    while (options->follow && !reader.refused) {
        (void)usleep(POLL_US);
        if (poll_all(&reader, UINT64_MAX) < 0)
            return 1;
    }
    bool all_responded = true;
    for (int i = 0; i < options->node_count; i++)
        all_responded &= reader.sources[i].down_rounds == 0;
    return all_responded ? 0 : 1;
}

/* ---- app test ---- */

static uint64_t seen; /* the sequence number of the last line that was printed or discarded */

struct app_log *app_logs_of_tests(void) {
    static struct app_log *log;
    if (log == NULL)
        log = app_log_create(APP_LOG_BYTES);
    return log;
}

static void print_test_line(void *user, const struct app_log_line *line) {
    (void)user;
    fputs("  ", stdout);
    print_line(stdout, line);
}

static void find_failure(void *user, const struct app_log_line *line) {
    bool *failed = user;
    *failed |= line->kind == APP_LOG_SCHEDULED || line->kind == APP_LOG_BACKGROUND;
}

/* Whether the line reports an error that no code got, a conflict, or a dropped compensation or history. */
static bool reports_loss(const struct app_log_line *line) {
    return line->kind == APP_LOG_EXTERNAL || line->kind == APP_LOG_HISTORY ||
           strstr(line->text, "error was never received") != NULL ||
           (line->kind == APP_LOG_DURABLE && strstr(line->text, "deletes a row of") != NULL) ||
           (line->kind == APP_LOG_COMPENSATION && strstr(line->text, "does not run") != NULL);
}

static void print_warning(void *user, const struct app_log_line *line) {
    bool *printed = user;
    if (reports_loss(line) || (line->kind == APP_LOG_WORK && !*printed))
        print_test_line(NULL, line);
    *printed |= line->kind == APP_LOG_WORK;
}

bool app_logs_end_test(enum app_logs_shown shown) {
    const bool print = shown == APP_LOGS_ALL;
    bool failed = false;
    const struct app_log *log = app_logs_of_tests();
    uint64_t newest = log != NULL ? app_log_newest(log) : 0;
    struct app_log_cursor cursor = {.sequence = seen};
    if (shown == APP_LOGS_WARNING && newest > seen)
        (void)app_log_read(log, &(struct app_log_cursor){.sequence = seen}, print_warning,
                           &(bool){false});
    if (print && newest - seen > TEST_LINES_MAX) {
        cursor.sequence = newest - TEST_LINES_MAX;
        printf("  (%" PRIu64 " earlier log lines omitted)\n", cursor.sequence - seen);
    }
    if (newest > seen)
        (void)app_log_read(log, &cursor, print ? print_test_line : find_failure, &failed);
    seen = newest;
    return failed;
}

struct taking {
    FILE *to, *warnings;
    bool failed;
};

static void take_line(void *user, const struct app_log_line *line) {
    struct taking *taking = user;
    find_failure(&taking->failed, line);
    if (taking->to != NULL)
        print_line(taking->to, line);
    if (taking->warnings != NULL && (line->kind == APP_LOG_WORK || reports_loss(line)))
        print_line(taking->warnings, line);
}

bool app_logs_take(FILE *to, FILE *warnings) {
    struct taking taking = {to, warnings, false};
    struct app_log_cursor cursor = {.sequence = seen};
    const struct app_log *log = app_logs_of_tests();
    if (log != NULL && app_log_newest(log) > seen)
        (void)app_log_read(log, &cursor, take_line, &taking);
    seen = cursor.sequence;
    return taking.failed;
}
