/* GET /v1/changes (docs/reference/change-feed.md). */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "capture/decoder.h"
#include "common/clock.h"
#include "common/decimal.h"
#include "reader/feed/routes.h"
#include "reader/feed/snapshot.h"

#define HEARTBEAT_MS 500
#define CHUNK_BYTES (64 << 10)
#define READ_AHEAD_BYTES (256 << 10)
#define FILTER_MAX_BYTES 16384
#define FRAMES_PER_TURN 4096 /* between two looks at the clock and at the store */
#define CLUSTER_DIGITS 16

struct stream {
    struct reader *reader;
    struct recorder *recorder;
    char *filter;
    uint64_t generation, cluster_id;
    uint64_t cursor, time_us; /* all epochs up to this one have been written to `out` */
    bool from_snapshot;       /* so time_us was exact from the start */
    uint64_t until_epoch;     /* UINT64_MAX: the stream does not end */

    struct feed_snapshot *snapshot; /* while it is being sent */
    struct store_segment segment;
    uint64_t offset_bytes;
    struct decoder *decoder;

    bool schema_sent, uncommitted, ended;
    uint64_t commit_ms; /* when the last commit was written */
    struct buffer out;
    size_t sent_bytes; /* of `out` */
};

/* ---- records ---- */

static void write_commit(struct stream *s, const struct store_view *heartbeat) {
    char text[64];
    snprintf(text, sizeof text, "{\"op\":\"commit\",\"cursor\":\"%016" PRIx64 "-", s->cluster_id);
    value_write_number(&s->out, text, s->cursor, false);
    value_write_number(&s->out, "\",\"epoch\":", s->cursor, true);
    value_write_number(&s->out, ",\"timeUs\":", s->time_us, true);
    if (heartbeat)
        value_write_number(
            &s->out, ",\"heartbeat\":true,\"behindUs\":",
            s->time_us > 0 && heartbeat->time_us > s->time_us ? heartbeat->time_us - s->time_us : 0,
            true);
    buffer_add_text(&s->out, "}\n");
    s->uncommitted = false;
    s->commit_ms = clock_now_ms();
}

/* `change` is NULL for the schema with which the stream starts. */
static void write_schema(struct stream *s, const struct capture_frame *change) {
    value_write_number(&s->out, "{\"op\":\"schema\",\"epoch\":", change ? change->epoch : s->cursor,
                       true);
    if (change)
        value_write_number(&s->out, ",\"n\":", change->number, false);
    buffer_add_text(&s->out, ",");
    decoder_write_schema(s->decoder, &s->out);
    buffer_add_text(&s->out, "}\n");
    s->schema_sent = true;
    s->uncommitted |= change != NULL;
}

static void end_with(struct stream *s, unsigned status, const char *message) {
    value_write_number(&s->out, "{\"op\":\"error\",\"status\":", status, false);
    buffer_add_text(&s->out, ",\"message\":");
    value_write_string(&s->out, message, strlen(message));
    buffer_add_text(&s->out, "}\n");
    s->ended = true;
}

/* Returns whether the store cannot serve the cursor, and if so writes the reason for a 410. */
static bool is_gone(const struct stream *s, const struct store_view *view,
                    char ret_error[READER_ERROR_BYTES]) {
    if (view->cluster_id != s->cluster_id)
        snprintf(ret_error, READER_ERROR_BYTES,
                 "the cursor belongs to cluster %016" PRIx64 ", but the reader follows %016" PRIx64
                 "; start again with after=snapshot. A watch's event id and Maroon-Cluster name "
                 "the cluster differently, and are not valid in a cursor of the feed",
                 s->cluster_id, view->cluster_id);
    else if (s->cursor < view->oldest_cursor)
        snprintf(ret_error, READER_ERROR_BYTES,
                 "the cursor is at epoch %" PRIu64 ", but the reader has only the changes after "
                 "epoch %" PRIu64 "; start again with after=snapshot, and consider raising "
                 "changes-bytes",
                 s->cursor, view->oldest_cursor);
    else
        return false;
    atomic_fetch_add(&s->recorder->gone_count, 1);
    return true;
}

static void end_with_error(struct stream *s, int error) {
    char message[READER_ERROR_BYTES];
    struct store_view view;
    store_view(s->recorder->store, &view);
    if (view.generation != s->generation || error == MRN_ERR_CLOSED) {
        end_with(s, 503, "the reader has reloaded its state; reconnect with the last cursor");
    } else if (error == MRN_ERR_NOT_FOUND && is_gone(s, &view, message)) {
        end_with(s, 410, message);
    } else {
        snprintf(message, sizeof message, "cannot read the changes after epoch %" PRIu64 ": %s",
                 s->cursor, mrn_error_text(error));
        end_with(s, 500, message);
    }
}

static int load_schema(struct stream *s, const struct capture_frame *frame) {
    struct decoder *old = s->decoder;
    s->decoder = decoder_open(frame, s->filter);
    if (old && s->decoder && !decoder_same_tables(old, s->decoder))
        s->schema_sent = false; /* even without a deployment, after an upgrade of the reader */
    decoder_close(old);
    return s->decoder ? 0 : MRN_ERR_NO_MEMORY;
}

static int write_change(struct stream *s, const struct capture_frame *frame) {
    assert(s->schema_sent); /* a row never precedes its schema */
    size_t before_bytes = s->out.length_bytes;
    if (!decoder_write_change(s->decoder, frame, s->snapshot != NULL, &s->out)) {
        s->out.length_bytes = before_bytes;
        return MRN_ERR_CORRUPT;
    }
    buffer_add(&s->out, "\n", 1);
    s->uncommitted = true;
    return 0;
}

/* ---- producing ---- */

static void produce_snapshot(struct stream *s) {
    char message[READER_ERROR_BYTES];
    struct capture_frame frame;
    while (s->snapshot && !s->ended && s->out.length_bytes < CHUNK_BYTES) {
        int error = feed_snapshot_next(s->snapshot, &frame, message);
        if (error) {
            if (error != MRN_ERR_AGAIN)
                end_with(s, 500, message);
            return;
        }
        if (frame.kind == CAPTURE_SCHEMA) {
            error = load_schema(s, &frame);
            if (!error)
                write_schema(s, NULL);
        } else if (frame.kind != CAPTURE_COMMIT) {
            error = write_change(s, &frame);
        } else {
            write_commit(s, NULL);
            feed_snapshot_close(s->snapshot);
            s->snapshot = NULL;
            s->ended = s->cursor >= s->until_epoch;
        }
        if (error)
            end_with_error(s, error);
    }
}

static int take_frame(struct stream *s, const struct capture_frame *frame) {
    bool is_new = frame->epoch > s->cursor;
    if (is_new && !s->decoder)
        return MRN_ERR_CORRUPT;
    if (is_new && !s->schema_sent)
        write_schema(s, NULL);
    if (frame->kind == CAPTURE_SCHEMA) {
        int error = load_schema(s, frame);
        if (!error && is_new && frame->state)
            write_schema(s, frame);
        return error;
    }
    if (!is_new && !s->from_snapshot &&
        frame->time_us != 0) /* the last that is known at the cursor */
        s->time_us = frame->time_us;
    if (is_new && frame->kind == CAPTURE_COMMIT) {
        s->cursor = frame->epoch;
        s->time_us = frame->time_us;
        if (s->uncommitted)
            write_commit(s, NULL);
    }
    bool is_row = frame->kind == CAPTURE_PUT || frame->kind == CAPTURE_DELETE ||
                  frame->kind == CAPTURE_ARCHIVE;
    return is_new && is_row && decoder_selects(s->decoder, frame->other) ? write_change(s, frame)
                                                                         : 0;
}

/* Takes frames up to `last_epoch`, which is visible. Returns 1 once it has taken them all, 0 if there are
 * more, or an error. */
static int take_frames(struct stream *s, uint64_t last_epoch) {
    struct store *store = s->recorder->store;
    struct capture_frame frame;
    int error;
    if (s->segment.frames.fd < 0) {
        s->offset_bytes = 0;
        error = store_segment_open(store, s->generation, s->cursor, READ_AHEAD_BYTES, &s->segment);
    } else if (s->cursor >= s->segment.last_epoch) {
        store_segment_close(&s->segment);
        return 0;
    } else {
        error = store_segment_refresh(store, &s->segment);
    }
    for (uint32_t i = 0; !error && i < FRAMES_PER_TURN && s->out.length_bytes < CHUNK_BYTES; i++) {
        uint64_t next_bytes = s->offset_bytes;
        if (next_bytes == s->segment.frames.end_bytes) {
            if (s->segment.last_epoch == UINT64_MAX)
                return s->decoder ? 1 : 0; /* a new segment is empty for a moment */
            return s->cursor >= s->segment.last_epoch ? 0 : MRN_ERR_CORRUPT;
        }
        error = frame_read(&s->segment.frames, &next_bytes, &frame);
        if (error)
            return error == MRN_ERR_NOT_FOUND ? MRN_ERR_CORRUPT : error;
        if (frame.epoch > last_epoch)
            return s->decoder ? 1 : MRN_ERR_CORRUPT;
        s->offset_bytes = next_bytes;
        error = take_frame(s, &frame);
    }
    return error;
}

/* Writes the next records, or waits for them until a heartbeat is due. */
static void produce_changes(struct stream *s) {
    struct store_view view;
    store_view(s->recorder->store, &view);
    uint64_t last_epoch = view.epoch < s->until_epoch ? view.epoch : s->until_epoch;
    bool behind = view.epoch < s->cursor;
    int result = view.generation != s->generation ? MRN_ERR_CLOSED
                 : behind                         ? 1
                                                  : take_frames(s, last_epoch);
    if (result < 0) {
        end_with_error(s, result);
        return;
    }
    if (result == 1 && !behind) {
        if (!s->schema_sent)
            write_schema(s, NULL);
        assert(last_epoch >= s->cursor); /* a cursor never moves back */
        s->cursor = last_epoch;          /* the epochs since the last frame were empty */
        if (last_epoch == view.epoch)
            s->time_us = view.time_us;
        s->ended = s->cursor >= s->until_epoch;
    }
    uint64_t quiet_ms = clock_now_ms() - s->commit_ms;
    if (!s->uncommitted && (s->schema_sent || behind) && (quiet_ms >= HEARTBEAT_MS || s->ended))
        write_commit(s, &view);
    if (result == 1 && s->out.length_bytes == 0)
        store_wait(s->recorder->store, &view, (uint32_t)(HEARTBEAT_MS - quiet_ms) + 5);
}

static int64_t stream_read(void *context, char *buffer, size_t capacity_bytes) {
    struct stream *s = context;
    char message[READER_ERROR_BYTES];
    struct reader_position position;
    if (s->sent_bytes == s->out.length_bytes) {
        s->sent_bytes = s->out.length_bytes = 0;
        if (s->ended)
            return REQUEST_STREAM_END;
        for (uint64_t start_ms = clock_now_ms(); s->out.length_bytes == 0 && !s->out.failed &&
                                                 clock_now_ms() - start_ms < HEARTBEAT_MS;)
            if (!reader_position(s->reader, &position, message))
                end_with(s, 503, message);
            else if (s->snapshot)
                produce_snapshot(s);
            else
                produce_changes(s);
    }
    if (s->out.failed)
        return REQUEST_STREAM_FAILED;
    size_t count = s->out.length_bytes - s->sent_bytes;
    if (count > capacity_bytes)
        count = capacity_bytes;
    if (count > 0)
        memcpy(buffer, s->out.text + s->sent_bytes, count);
    s->sent_bytes += count;
    atomic_fetch_add_explicit(&s->recorder->sent_bytes, count, memory_order_relaxed);
    return (int64_t)count;
}

static void stream_close(void *context) {
    struct stream *s = context;
    feed_snapshot_close(s->snapshot);
    store_segment_close(&s->segment);
    decoder_close(s->decoder);
    atomic_fetch_sub(&s->recorder->client_count, 1);
    free(s->out.text);
    free(s->filter);
    free(s);
}

/* ---- the request ---- */

bool feed_parse_cursor(const char *text, uint64_t *ret_cluster_id, uint64_t *ret_epoch) {
    if (strspn(text, "0123456789abcdef") != CLUSTER_DIGITS || text[CLUSTER_DIGITS] != '-')
        return false;
    *ret_cluster_id = strtoull(text, NULL, 16);
    return decimal_read(text + CLUSTER_DIGITS + 1, ret_epoch);
}

static unsigned begin_snapshot(struct stream *s, char ret_error[READER_ERROR_BYTES]) {
    struct reader_position position;
    unsigned status = feed_snapshot_open(s->reader, s->filter, &s->snapshot, &position, ret_error);
    if (status != 0)
        return status;
    s->cluster_id = position.cluster_id;
    s->cursor = position.epoch;
    s->time_us = position.time_us;
    s->from_snapshot = true;
    value_write_number(&s->out, "{\"op\":\"snapshot\",\"epoch\":", s->cursor, true);
    buffer_printf(&s->out, ",\"cluster\":\"%016" PRIx64 "\"}\n", s->cluster_id);
    return 0;
}

/* Returns 0, or an HTTP status and a message. */
static unsigned begin(struct stream *s, const struct request *request,
                      char ret_error[READER_ERROR_BYTES]) {
    const char *after = request_argument(request, "after"), *problem = NULL;
    const char *filter = request_argument(request, "tables");
    const char *follow = request_argument(request, "follow");
    bool from_now = !after || strcmp(after, "now") == 0;
    bool from_snapshot = after && strcmp(after, "snapshot") == 0;
    struct reader_position position;
    struct store_view view;
    if (!from_now && !from_snapshot && !feed_parse_cursor(after, &s->cluster_id, &s->cursor))
        problem = "after must be snapshot, now, or the cursor of a commit record";
    if (filter && (!*filter || strlen(filter) > FILTER_MAX_BYTES))
        problem = "tables must list tables or applications, such as shop.Item,bank, in at most "
                  "16384 bytes";
    if (follow && strcmp(follow, "0") != 0 && strcmp(follow, "1") != 0)
        problem = "follow must be 0 or 1";
    s->filter = filter && !problem ? strdup(filter) : NULL;
    if (problem || (filter && !s->filter)) {
        snprintf(ret_error, READER_ERROR_BYTES, "%s", problem ? problem : "out of memory");
        return problem ? 400 : 500;
    }
    store_view(s->recorder->store, &view); /* first, so that a reload in between ends the stream */
    if (!reader_position(s->reader, &position, ret_error))
        return 503;
    if (view.cluster_id != position.cluster_id) {
        snprintf(ret_error, READER_ERROR_BYTES, "the reader is loading its state; retry");
        return 503;
    }
    s->generation = view.generation;
    if (from_now) {
        s->cluster_id = position.cluster_id;
        s->cursor = position.epoch;
    }
    unsigned status =
        from_snapshot ? begin_snapshot(s, ret_error) : (is_gone(s, &view, ret_error) ? 410 : 0);
    if (follow && *follow == '0')
        s->until_epoch = position.epoch > s->cursor ? position.epoch : s->cursor;
    return status;
}

void feed_changes(struct reader *reader, struct request *request) {
    char message[READER_ERROR_BYTES];
    const char *unknown =
        request_unknown_argument(request, (const char *const[]){"after", "tables", "follow", NULL});
    if (unknown) {
        request_reply_error(
            request, 400,
            "the argument \"%.40s\" is unknown; the arguments are after, tables and follow",
            unknown);
        return;
    }
    struct stream *s = malloc(sizeof *s);
    if (!s) {
        request_reply_json(request, 500, NULL);
        return;
    }
    *s = (struct stream){.reader = reader,
                         .recorder = reader_recorder(reader),
                         .until_epoch = UINT64_MAX,
                         .segment.frames.fd = -1};
    atomic_fetch_add(&s->recorder->client_count, 1);
    unsigned status = begin(s, request, message);
    if (status != 0) {
        stream_close(s);
        request_reply_error(request, status, "%s", message);
        return;
    }
    request_reply_stream(request, 200, "application/x-ndjson",
                         &(struct request_stream){stream_read, stream_close, s});
}
