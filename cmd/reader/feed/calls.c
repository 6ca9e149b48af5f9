/* GET /v1/calls (docs/reference/reader-api.md). Past calls come from the store's index. Calls in progress
 * come from the state, because they can be older than the store. */
#include <stdlib.h>

#include "capture/decoder.h"
#include "common/clock.h"
#include "common/decimal.h"
#include "proto/wire_hash.h"
#include "reader/feed/feed.h"
#include "reader/feed/page.h"
#include "reader/feed/routes.h"
#include "reader/feed/row_key.h"
#include "runtime/stored_calls.h"

#define LIMIT 50
#define LIMIT_MAX 100
#define CURRENT_TIMEOUT_MS 2000
#define LOCK_MS 1 /* the reader does not follow the cluster meanwhile */
#define CALLS_PER_CLOCK 16
#define SCAN_MS 2000

enum subject { BY_ROW, BY_VALUE, BY_CALLER, BY_KEY, BY_ID, BY_FAILING, SUBJECT_COUNT };

/* The first ones are in the order of enum subject. */
static const char *const ARGUMENTS[] = {"key",     "value", "caller", "idempotencyKey", "id",
                                        "failing", "table", "after",  "limit",          NULL};

struct query {
    struct reader *reader;
    struct request *request;
    enum subject subject;
    const char *text;
    uint64_t term;
    struct wire_hash key;
    struct search search;
    struct decoder *decoder; /* of the current schema */

    uint64_t running[LIMIT_MAX];
    uint32_t running_count;
    bool more_running;

    struct buffer out, copy, terms;
};

/* NULL: the reader no longer serves data. */
static const struct runtime *lock(const struct query *q) {
    struct reader_position position;
    char message[READER_ERROR_BYTES];
    return reader_lock(q->reader, &position, message);
}

/* ---- arguments: these functions return false after they have replied with an error ---- */

static bool read_ids(struct query *q) {
    char *list = strdup(q->text), *rest = list;
    bool good = list != NULL;
    while (good && rest)
        good = q->running_count < LIMIT_MAX &&
               decimal_read(strsep(&rest, ","), &q->running[q->running_count++]);
    free(list);
    if (!good)
        request_reply_error(q->request, 400,
                            "id is \"%.40s\", but must be up to %d ids with commas between them",
                            q->text, LIMIT_MAX);
    return good;
}

static bool read_subject(struct query *q) {
    const char *unknown = request_unknown_argument(q->request, ARGUMENTS);
    uint32_t count = 0;
    for (enum subject subject = 0; subject < SUBJECT_COUNT; subject++) {
        const char *text = request_argument(q->request, ARGUMENTS[subject]);
        if (text && count++ == 0) {
            q->subject = subject;
            q->text = text;
        }
    }
    if (unknown || count != 1 ||
        (q->subject == BY_ROW) != (request_argument(q->request, "table") != NULL) ||
        (q->subject == BY_FAILING && strcmp(q->text, "1") != 0)) {
        request_reply_error(q->request, 400,
                            "pass one of table with key, value, caller, idempotencyKey, id and "
                            "failing=1; the only other arguments are after and limit");
        return false;
    }
    q->key = wire_hash_blake2b(q->text, strlen(q->text));
    q->term = q->subject == BY_KEY
                  ? note_term(NOTE_TERM_KEY, q->key.bytes, NOTE_KEY_BYTES)
                  : note_term(q->subject == BY_CALLER ? NOTE_TERM_CALLER : NOTE_TERM_VALUE, q->text,
                              strlen(q->text));
    return q->subject != BY_ID || read_ids(q);
}

static bool read_schema(struct query *q) {
    struct reader_position position;
    char message[READER_ERROR_BYTES];
    if (!reader_lock(q->reader, &position, message)) {
        request_reply_error(q->request, 503, "%s", message);
        return false;
    }
    const struct capture *capture = reader_recorder(q->reader)->capture;
    bool good = q->subject != BY_ROW || row_key_hash(capture, request_argument(q->request, "table"),
                                                     q->text, &q->term, message);
    struct capture_frame schema = capture_schema(capture);
    buffer_add(&q->copy, schema.payload, schema.payload_bytes);
    reader_unlock(q->reader);
    schema.payload = q->copy.bytes;
    q->decoder = good && !q->copy.failed ? decoder_open(&schema, NULL) : NULL;
    if (!q->decoder)
        request_reply_error(q->request, good ? 500 : 400, "%s",
                            good ? mrn_error_text(MRN_ERR_NO_MEMORY) : message);
    return q->decoder != NULL;
}

/* ---- calls in progress ---- */

/* Puts the request into q->copy, and its terms into q->terms. */
static bool copy_request(struct query *q, const struct stored_call_scan *scan) {
    uint8_t bytes[NOTE_REQUEST_MAX_BYTES];
    uint32_t length_bytes;
    const struct schema_method *method =
        stored_call_request(scan, bytes, sizeof bytes, &length_bytes);
    q->copy.length_bytes = q->terms.length_bytes = 0;
    return method &&
           note_copy_request(method->request, bytes_of(bytes, length_bytes), &q->copy, &q->terms);
}

static bool matches(struct query *q, const struct stored_call_scan *scan,
                    const struct stored_call *call) {
    char text[STORED_CALL_TEXT_BYTES];
    if (call->ended && (q->subject != BY_FAILING || call->external_calls == 0))
        return false;
    switch (q->subject) {
    case BY_VALUE: return copy_request(q, scan) && note_has_term(buffer_bytes(&q->terms), q->term);
    case BY_CALLER:
        stored_call_text(scan, STORED_CALL_CALLER, text);
        return *text && strcmp(text, q->text) == 0;
    case BY_KEY: return stored_call_has_key(scan, q->key.bytes);
    case BY_FAILING: return stored_call_problem(scan, text) != NULL;
    case BY_ROW:
    case BY_ID:
    case SUBJECT_COUNT: break;
    }
    return true;
}

static void add_running(struct query *q, uint64_t id) {
    for (uint32_t i = 0; i < q->running_count; i++)
        if (q->running[i] == id)
            return;
    if (q->running_count < q->search.limit)
        q->running[q->running_count++] = id;
    else
        q->more_running = true;
}

/* Examines the calls from *next_id on, for about LOCK_MS. The calls that wait for a row are examined at
 * once, because the limit bounds them. Returns whether calls are left. */
static bool scan_running(struct query *q, const struct runtime *runtime, uint64_t *next_id) {
    uint64_t deadline_ms = clock_now_ms() + LOCK_MS;
    struct stored_call_scan scan;
    struct stored_call call;
    if (q->subject == BY_ROW)
        stored_calls_by_row(&scan, runtime, q->term);
    else
        stored_calls_by_id(&scan, runtime, *next_id, UINT64_MAX, false);
    for (uint32_t count = 1; !q->more_running && stored_calls_next(&scan, &call); count++) {
        if (matches(q, &scan, &call))
            add_running(q, call.id);
        *next_id = call.id + 1;
        if (q->subject != BY_ROW && count % CALLS_PER_CLOCK == 0 && clock_now_ms() >= deadline_ms)
            return true;
    }
    return false;
}

static int find_running(struct query *q) {
    uint64_t next_id = 0, deadline_ms = clock_now_ms() + SCAN_MS;
    for (bool left = true; left && !q->more_running;) {
        const struct runtime *runtime = lock(q);
        if (!runtime)
            return MRN_ERR_CLOSED;
        left = scan_running(q, runtime, &next_id);
        reader_unlock(q->reader);
        q->more_running |=
            left && (clock_now_ms() >= deadline_ms || request_is_abandoned(q->request));
    }
    return 0;
}

/* ---- the response ---- */

static void write_text(struct buffer *out, const char *before, const char *text) {
    buffer_add_text(out, before);
    value_write_string(out, text, strlen(text));
}

static void write_state(struct query *q, const struct stored_call_scan *scan,
                        const struct stored_call *call) {
    char method[STORED_CALL_TEXT_BYTES], text[STORED_CALL_TEXT_BYTES];
    stored_call_text(scan, STORED_CALL_METHOD, method);
    write_text(&q->out, ",\"state\":{\"method\":", method);
    write_text(&q->out, ",\"stage\":", call->stage);
    value_write_number(&q->out, ",\"startedUs\":", call->started_us, true);
    stored_call_text(scan, STORED_CALL_WAITS_FOR, text);
    write_text(&q->out, ",\"waitsFor\":", text);
    const char *problem = stored_call_problem(scan, text);
    if (problem) {
        write_text(&q->out, ",\"problem\":", problem);
        write_text(&q->out, ",\"reason\":", text);
    }
    stored_call_text(scan, STORED_CALL_CALLER, text);
    struct note note = {.caller = text, .has_request = copy_request(q, scan)};
    note.request = buffer_bytes(&q->copy);
    decoder_write_note(q->decoder, method, &note, &q->out);
    buffer_add_text(&q->out, "}");
}

/* Starts the call's object. An ended call has a state only while it has external calls. */
static int begin_call(struct query *q, uint64_t id, bool *ret_running) {
    struct stored_call_scan scan;
    struct stored_call call;
    const struct runtime *runtime = lock(q);
    if (!runtime)
        return MRN_ERR_CLOSED;
    value_write_number(&q->out, "{\"id\":", id, true);
    stored_calls_by_id(&scan, runtime, id, id, false);
    bool found = stored_calls_next(&scan, &call);
    if (found && (!call.ended || call.external_calls > 0))
        write_state(q, &scan, &call);
    reader_unlock(q->reader);
    *ret_running = found && !call.ended;
    return 0;
}

static int write_running(struct query *q) {
    int error = 0;
    buffer_add_text(&q->out, q->more_running ? ",\"moreRunning\":true" : ",\"moreRunning\":false");
    buffer_add_text(&q->out, ",\"running\":[");
    for (uint32_t i = 0; !error && i < q->running_count; i++) {
        bool running;
        buffer_add_text(&q->out, i > 0 ? "," : "");
        error = begin_call(q, q->running[i], &running);
        buffer_add_text(&q->out, "}");
    }
    buffer_add_text(&q->out, "]");
    return error;
}

static int write_hit(struct query *q, const struct search_hit *hit) {
    struct search end = {.store = q->search.store, .call = hit->call, .cursor = {hit->epoch, 0}};
    bool running = true;
    int error = begin_call(q, hit->call, &running);
    buffer_add_text(&q->out, ",\"step\":");
    buffer_add(&q->out, q->search.out.bytes + hit->at_bytes, hit->length_bytes);
    store_view(end.store, &end.view); /* the call may have ended since the search */
    if (!error && !running)
        error = search_end(&end);
    if (end.count > 0) {
        buffer_add_text(&q->out, ",\"end\":");
        buffer_add(&q->out, end.out.bytes, end.out.length_bytes);
    }
    buffer_add_text(&q->out, "}");
    q->out.failed |= end.out.failed;
    buffer_free(&end.out);
    return error;
}

static int write_response(struct query *q, bool first_page) {
    struct search_hit hits[LIMIT_MAX] = {0};
    int error = first_page && q->subject != BY_ID ? find_running(q) : 0;
    if (!error && q->subject != BY_ID && q->subject != BY_FAILING)
        error = search_calls(&q->search, q->term, hits);
    buffer_add_text(&q->out, "{");
    feed_write_page(&q->search, &q->out);
    if (!error)
        error = write_running(q);
    buffer_add_text(&q->out, ",\"calls\":[");
    for (uint32_t i = 0; !error && i < q->search.count; i++) {
        buffer_add_text(&q->out, i > 0 ? "," : "");
        error = write_hit(q, &hits[i]);
    }
    buffer_add_text(&q->out, "]}\n");
    q->out.failed |= q->copy.failed || q->terms.failed;
    return error;
}

void feed_calls(struct reader *reader, struct request *request) {
    struct query q = {
        .reader = reader, .request = request, .search = {.store = reader_recorder(reader)->store}};
    bool first_page = !request_argument(request, "after");
    if (!read_subject(&q) || !feed_read_page(request, LIMIT, LIMIT_MAX, &q.search))
        return;
    if (first_page && q.subject != BY_ID) /* the call may have returned a moment ago */
        (void)reader_wait_until_current(reader, CURRENT_TIMEOUT_MS);
    if (read_schema(&q) && feed_read_view(reader, request, &q.search))
        feed_reply(request, &q.out, write_response(&q, first_page), "calls");
    decoder_close(q.decoder);
    buffer_free(&q.search.out);
    buffer_free(&q.out);
    buffer_free(&q.copy);
    buffer_free(&q.terms);
}
