/* GET /v1/calls/ID/history and GET /v1/logs (docs/reference/reader-api.md). */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "capture/values.h"
#include "common/app_log.h"
#include "common/clock.h"
#include "common/decimal.h"
#include "reader/feed/feed.h"
#include "reader/feed/page.h"
#include "reader/feed/routes.h"
#include "reader/feed/search.h"

#define CALLS_PREFIX "/v1/calls/"
#define LIMIT_MAX 10000
#define HISTORY_LIMIT 1000
#define LOGS_LIMIT 200
#define WAIT_MAX_S 60
#define CURRENT_TIMEOUT_MS 2000
#define POLL_PAUSE_US 20000 /* a busy cluster has thousands of epochs a second */
#define NUMBER_BYTES 24

/* Each of the read functions returns false after it has replied with an error. */

static bool read_number(struct request *request, const char *name, uint64_t least, uint64_t most,
                        uint64_t *value) {
    const char *text = request_argument(request, name);
    if (!text || (decimal_read(text, value) && *value >= least && *value <= most))
        return true;
    request_reply_error(request, 400, "%s is \"%.40s\", but must be from %" PRIu64 " to %" PRIu64,
                        name, text, least, most);
    return false;
}

/* Reads the number that ends at `separator`. Returns what follows the number, or NULL. */
static const char *parse_until(const char *text, char separator, uint64_t *ret_number) {
    char digits[NUMBER_BYTES];
    const char *end = strchrnul(text, separator);
    snprintf(digits, sizeof digits, "%.*s", (int)(end - text), text);
    return end - text < NUMBER_BYTES && decimal_read(digits, ret_number) ? end : NULL;
}

bool feed_read_page(struct request *request, uint64_t limit, uint64_t limit_max,
                    struct search *search) {
    const char *after = request_argument(request, "after");
    const char *rest = after ? parse_until(after, '.', &search->cursor.epoch) : "";
    uint64_t sequence = 0;
    if (!rest || (*rest && (!decimal_read(rest + 1, &sequence) || sequence > UINT32_MAX))) {
        request_reply_error(request, 400,
                            "after is \"%.40s\", but must be 0 or the cursor of a response", after);
        return false;
    }
    search->cursor.sequence = (uint32_t)sequence;
    bool good = read_number(request, "limit", 1, limit_max, &limit);
    search->limit = (uint32_t)limit;
    return good;
}

static bool read_level(struct request *request, struct search *search) {
    const char *name = request_argument(request, "level");
    for (uint8_t level = 0; name && level <= MRN_LOG_ERROR; level++)
        if (strcmp(name, app_log_level_name((enum mrn_log_level)level)) == 0) {
            search->level = level;
            return true;
        }
    if (name)
        request_reply_error(request, 400,
                            "level is \"%.40s\", but must be debug, info, warning or error", name);
    return !name;
}

bool feed_read_view(struct reader *reader, struct request *request, struct search *search) {
    char message[READER_ERROR_BYTES];
    struct reader_position position;
    bool serving = reader_position(reader, &position, message);
    if (serving)
        store_view(search->store, &search->view);
    else
        request_reply_error(request, 503, "%s", message);
    return serving;
}

void feed_write_page(const struct search *search, struct buffer *out) {
    value_write_number(out, "\"epoch\":", search->view.epoch, true);
    value_write_number(out, ",\"oldestEpoch\":", search->view.oldest_cursor + 1, true);
    value_write_number(out, ",\"oldestTimeUs\":", search->view.oldest_time_us, true);
    value_write_number(out, ",\"cursor\":\"", search->cursor.epoch, false);
    value_write_number(out, ".", search->cursor.sequence, false);
    buffer_add_text(out, search->more ? "\",\"more\":true" : "\",\"more\":false");
}

void feed_reply(struct request *request, const struct buffer *out, int error, const char *list) {
    if (error == MRN_ERR_CLOSED)
        request_reply_error(request, 503, "the reader is loading its state; retry");
    else if (error || out->failed)
        request_reply_error(request, 500, "cannot read the stored %s: %s", list,
                            mrn_error_text(error ? error : MRN_ERR_NO_MEMORY));
    else
        request_reply(request, 200, "application/json", out->text, out->length_bytes);
}

/* Frees the search's text. */
static void reply(struct request *request, struct search *search, int error, const char *list) {
    struct buffer out = {0};
    buffer_add_text(&out, "{");
    if (!search->logs_only) {
        value_write_number(&out, "\"call\":", search->call, true);
        buffer_add_text(&out, ",");
    }
    feed_write_page(search, &out);
    buffer_add_text(&out, ",\"");
    buffer_add_text(&out, list);
    buffer_add_text(&out, "\":[");
    if (search->out.length_bytes > 0)
        buffer_add(&out, search->out.text, search->out.length_bytes);
    buffer_add_text(&out, "]}\n");
    feed_reply(request, &out, error, list);
    free(out.text);
    free(search->out.text);
}

void feed_history(struct reader *reader, struct request *request) {
    struct search search = {.store = reader_recorder(reader)->store};
    const char *rest = parse_until(request_path(request) + strlen(CALLS_PREFIX), '/', &search.call);
    if (!rest || strcmp(rest, "/history") != 0 || search.call == 0 ||
        search.call >= STORE_KEY_SCHEMAS) {
        request_reply_error(request, 404,
                            "no such route; use /v1/calls/ID/history with the id of a call");
        return;
    }
    if (!feed_read_page(request, HISTORY_LIMIT, LIMIT_MAX, &search))
        return;
    if (!request_argument(request, "after")) /* the call may have returned a moment ago */
        (void)reader_wait_until_current(reader, CURRENT_TIMEOUT_MS);
    if (feed_read_view(reader, request, &search))
        reply(request, &search, search_run(&search), "events");
}

static const char *optional_text(const struct request *request, const char *name) {
    const char *text = request_argument(request, name);
    return text && *text ? text : NULL;
}

void feed_logs(struct reader *reader, struct request *request) {
    struct search search = {.store = reader_recorder(reader)->store,
                            .logs_only = true,
                            .application = optional_text(request, "application"),
                            .method = optional_text(request, "method")};
    uint64_t wait_s = 0;
    if (!feed_read_page(request, LOGS_LIMIT, LIMIT_MAX, &search) || !read_level(request, &search) ||
        !read_number(request, "call", 1, STORE_KEY_SCHEMAS - 1, &search.call) ||
        !read_number(request, "wait", 0, WAIT_MAX_S, &wait_s) ||
        !feed_read_view(reader, request, &search))
        return;
    uint64_t deadline_ms = clock_now_ms() + 1000 * wait_s, generation = search.view.generation;
    int error = request_argument(request, "after") ? 0 : search_seek_newest(&search);
    if (!error)
        error = search_run(&search);
    while (!error && search.count == 0 && !search.more && clock_now_ms() < deadline_ms &&
           !request_is_abandoned(request)) {
        usleep(POLL_PAUSE_US);
        store_wait(search.store, &search.view, 250);
        error = search.view.generation == generation ? search_run(&search) : MRN_ERR_CLOSED;
    }
    reply(request, &search, error, "lines");
}
