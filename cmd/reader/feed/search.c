#include "reader/feed/search.h"

#include <stdlib.h>
#include <string.h>

#include "capture/decoder.h"
#include "maroon/error.h"

#define READ_AHEAD_BYTES 4096
#define PAGE_MAX_BYTES (4 << 20)
#define EXAMINED_MAX 200000 /* frames for one page */
#define HITS_EXAMINED_MAX 20000
#define SEGMENTS_MAX 256 /* for one page of calls, and for the end of one call */
#define END_RUNS_MAX 4   /* late responses may follow a call's end */

/* A search within one segment. A run is the frames that an offset of the index stands for. */
struct visit {
    struct search *search;
    struct store_segment segment;
    struct store_offsets runs, schemas;
    struct decoder *decoder;
    uint64_t decoder_offset_bytes;
    uint32_t examined;
};

static int read_frame(struct visit *v, uint64_t *offset_bytes, struct capture_frame *ret_frame) {
    int error = frame_read(&v->segment.frames, offset_bytes, ret_frame);
    return error == MRN_ERR_NOT_FOUND ? MRN_ERR_CORRUPT : error;
}

static void leave_segment(struct visit *v) {
    store_segment_close(&v->segment);
    decoder_close(v->decoder);
    free(v->runs.items);
    free(v->schemas.items);
    v->decoder = NULL;
    v->runs = v->schemas = (struct store_offsets){0};
}

static int enter_segment_for(struct visit *v, uint64_t epoch, uint64_t key) {
    const struct search *s = v->search;
    int error =
        store_segment_open(s->store, s->view.generation, epoch - 1, READ_AHEAD_BYTES, &v->segment);
    if (!error)
        error = store_segment_find(s->store, &v->segment, key, &v->runs);
    if (!error && v->runs.count > 0 && !s->logs_only)
        error = store_segment_find(s->store, &v->segment, STORE_KEY_SCHEMAS, &v->schemas);
    return error;
}

static int enter_segment(struct visit *v, uint64_t epoch) {
    return enter_segment_for(v, epoch, v->search->call != 0 ? v->search->call : STORE_KEY_LOGS);
}

/* Loads the schema that holds at an offset. This invalidates the last frame. */
static int load_schema(struct visit *v, uint64_t offset_bytes) {
    struct capture_frame frame;
    size_t count = v->schemas.count;
    while (count > 0 && v->schemas.items[count - 1] > offset_bytes)
        count--;
    if (count == 0)
        return MRN_ERR_CORRUPT;
    offset_bytes = v->schemas.items[count - 1];
    if (v->decoder && v->decoder_offset_bytes == offset_bytes)
        return 0;
    v->decoder_offset_bytes = offset_bytes;
    int error = read_frame(v, &offset_bytes, &frame);
    decoder_close(v->decoder);
    v->decoder = error ? NULL : decoder_open(&frame, NULL);
    return error || v->decoder ? error : MRN_ERR_NO_MEMORY;
}

/* "shop.v1.Shop/Buy" is selected by itself, "shop.v1.Shop", "shop.v1" and "shop". */
static bool selects(const char *selector, const char *method) {
    size_t length = strlen(selector);
    return strncmp(selector, method, length) == 0 && strchr("./", method[length]) != NULL;
}

static bool matches(const struct search *s, const struct capture_frame *frame) {
    size_t at = 0;
    if (!s->logs_only)
        return true;
    if (frame->kind != CAPTURE_LOG || frame->state < s->level)
        return false;
    const char *application = capture_frame_string(frame, &at);
    const char *method = capture_frame_string(frame, &at);
    return (!s->application || strcmp(s->application, application) == 0) &&
           (!s->method || selects(s->method, method));
}

static bool is_before(const struct capture_frame *frame, struct search_cursor cursor) {
    return frame->epoch < cursor.epoch ||
           (frame->epoch == cursor.epoch && frame->sequence < cursor.sequence);
}

/* Reads the next visible frame of a run. Returns 1 at the run's end. */
static int next_in_run(struct visit *v, size_t run, uint64_t *offset_bytes,
                       struct capture_frame *ret_frame) {
    const struct search *s = v->search;
    if (*offset_bytes >= v->segment.frames.end_bytes ||
        (s->call == 0 && *offset_bytes != v->runs.items[run]))
        return 1;
    int error = read_frame(v, offset_bytes, ret_frame);
    if (error)
        return error;
    return ret_frame->epoch > s->view.epoch || (s->call != 0 && ret_frame->call != s->call);
}

/* ---- forward ---- */

/* Finds the last run that starts before the cursor, or else the first. */
static int find_first_run(struct visit *v, size_t *ret_run) {
    size_t low = 0, high = v->runs.count;
    while (high - low > 1) {
        struct capture_frame frame;
        size_t middle = low + (high - low) / 2;
        uint64_t offset_bytes = v->runs.items[middle];
        int error = read_frame(v, &offset_bytes, &frame);
        if (error)
            return error;
        if (is_before(&frame, v->search->cursor))
            low = middle;
        else
            high = middle;
    }
    *ret_run = low;
    return 0;
}

static int write_run(struct visit *v, size_t run) {
    struct search *s = v->search;
    struct capture_frame frame;
    uint64_t offset_bytes = v->runs.items[run];
    int result = s->logs_only ? 0 : load_schema(v, offset_bytes);
    while (result == 0 && (result = next_in_run(v, run, &offset_bytes, &frame)) == 0) {
        if (is_before(&frame, s->cursor))
            continue;
        bool wanted = matches(s, &frame);
        s->more = v->examined++ >= EXAMINED_MAX ||
                  (wanted && (s->count >= s->limit || s->out.length_bytes >= PAGE_MAX_BYTES));
        if (s->more)
            break;
        s->cursor = (struct search_cursor){frame.epoch, frame.sequence + 1};
        if (wanted && s->count++ > 0)
            buffer_add_text(&s->out, ",");
        if (wanted && !decoder_write_event(v->decoder, &frame, &s->out))
            result = MRN_ERR_CORRUPT;
    }
    return result < 0 ? result : 0;
}

static int write_segment(struct visit *v) {
    struct search *s = v->search;
    size_t run = 0;
    int error = enter_segment(v, s->cursor.epoch);
    if (!error)
        error = find_first_run(v, &run);
    for (; !error && !s->more && run < v->runs.count; run++)
        error = write_run(v, run);
    uint64_t last_epoch =
        v->segment.last_epoch < s->view.epoch ? v->segment.last_epoch : s->view.epoch;
    if (!error && !s->more)
        s->cursor = (struct search_cursor){last_epoch + 1, 0};
    leave_segment(v);
    return error;
}

int search_run(struct search *s) {
    struct visit v = {.search = s};
    int error = 0;
    s->more = false;
    while (!error && !s->more) {
        if (s->cursor.epoch <= s->view.oldest_cursor)
            s->cursor = (struct search_cursor){s->view.oldest_cursor + 1, 0};
        if (s->cursor.epoch > s->view.epoch)
            break;
        error = write_segment(&v);
        if (error == MRN_ERR_NOT_FOUND) {
            struct store_view now;
            store_view(s->store, &now);
            s->view.oldest_cursor = now.oldest_cursor;
            error = 0;
        }
    }
    return error ? error : s->out.failed ? MRN_ERR_NO_MEMORY : 0;
}

/* ---- backward ---- */

/* Counts the matches of a run, and moves the cursor to the one that follows the first `skipped`. */
static int count_run(struct visit *v, size_t run, uint64_t skipped, uint64_t *ret_count) {
    struct capture_frame frame;
    uint64_t offset_bytes = v->runs.items[run];
    int result;
    for (*ret_count = 0; (result = next_in_run(v, run, &offset_bytes, &frame)) == 0; v->examined++)
        if (matches(v->search, &frame) && (*ret_count)++ == skipped)
            v->search->cursor = (struct search_cursor){frame.epoch, frame.sequence};
    return result < 0 ? result : 0;
}

int search_seek_newest(struct search *s) {
    struct visit v = {.search = s};
    uint64_t wanted = s->limit, count = 0;
    int error = 0;
    s->cursor = (struct search_cursor){s->view.epoch + 1, 0};
    for (uint64_t epoch = s->view.epoch;
         !error && epoch > s->view.oldest_cursor && wanted > 0 && v.examined < EXAMINED_MAX;
         epoch = v.segment.after_epoch) {
        error = enter_segment(&v, epoch);
        for (size_t run = v.runs.count;
             !error && run > 0 && wanted > 0 && v.examined < EXAMINED_MAX; run--) {
            error = count_run(&v, run - 1, 0, &count);
            if (!error && count > wanted)
                error = count_run(&v, run - 1, count - wanted, &count);
            wanted -= count < wanted ? count : wanted;
        }
        leave_segment(&v);
    }
    return error == MRN_ERR_NOT_FOUND ? 0 : error;
}

/* ---- calls by term ---- */

/* If an older release wrote the start of the segment, the view then starts where its notes do. */
static int limit_to_notes(struct visit *v) {
    struct store_view *view = &v->search->view;
    struct capture_frame frame;
    uint64_t offset_bytes = 0;
    int error = read_frame(v, &offset_bytes, &frame);
    if (error || frame.state == STORE_SEGMENT_NOTES)
        return error;
    if (v->schemas.count == 0)
        error = store_segment_find(v->search->store, &v->segment, STORE_KEY_SCHEMAS, &v->schemas);
    for (size_t i = 0; !error && i < v->schemas.count; i++) {
        offset_bytes = v->schemas.items[i];
        error = read_frame(v, &offset_bytes, &frame);
        if (!error && frame.code == CAPTURE_SCHEMA_NOTES) {
            view->oldest_cursor = frame.epoch;
            view->oldest_time_us = frame.time_us;
            break;
        }
    }
    return error;
}

static bool has_hit(const struct search *s, const struct search_hit *hits, uint64_t call) {
    for (uint32_t i = 0; i < s->count; i++)
        if (hits[i].call == call)
            return true;
    return false;
}

static int add_hit(struct visit *v, uint64_t offset_bytes, uint64_t term, struct search_hit *hits) {
    struct search *s = v->search;
    struct capture_frame frame;
    int error = load_schema(v, offset_bytes);
    if (!error)
        error = read_frame(v, &offset_bytes, &frame);
    if (error || !is_before(&frame, s->cursor))
        return error;
    struct capture_frame copy = frame;
    bool wanted = !has_hit(s, hits, frame.call) && note_has_term(note_take(&copy).terms, term);
    s->more = v->examined >= HITS_EXAMINED_MAX || (wanted && s->count == s->limit);
    if (s->more)
        return 0;
    v->examined += 1 + (uint32_t)(frame.payload_bytes / READ_AHEAD_BYTES);
    s->cursor = (struct search_cursor){frame.epoch, frame.sequence};
    if (!wanted)
        return 0;
    size_t at_bytes = s->out.length_bytes;
    if (!decoder_write_event(v->decoder, &frame, &s->out))
        return MRN_ERR_CORRUPT;
    hits[s->count++] =
        (struct search_hit){frame.call, frame.epoch, at_bytes, s->out.length_bytes - at_bytes};
    return 0;
}

static int add_segment_hits(struct visit *v, uint64_t epoch, uint64_t term,
                            struct search_hit *hits) {
    struct search *s = v->search;
    size_t last = 0;
    int error = enter_segment_for(v, epoch, store_term_key(term));
    if (!error)
        error = limit_to_notes(v);
    if (!error)
        error = find_first_run(v, &last);
    for (size_t run = v->runs.count > 0 ? last + 1 : 0; !error && !s->more && run > 0; run--)
        error = add_hit(v, v->runs.items[run - 1], term, hits);
    if (!error && !s->more)
        s->cursor = (struct search_cursor){v->segment.after_epoch + 1, 0};
    leave_segment(v);
    return error;
}

int search_calls(struct search *s, uint64_t term, struct search_hit *ret_hits) {
    struct visit v = {.search = s};
    int error = 0;
    if (s->cursor.epoch == 0 || s->cursor.epoch > s->view.epoch)
        s->cursor = (struct search_cursor){s->view.epoch + 1, 0};
    for (uint32_t segments = 0; !error && !s->more; segments++) {
        uint64_t epoch = s->cursor.epoch - (s->cursor.sequence == 0);
        if (epoch <= s->view.oldest_cursor)
            break;
        s->more = segments == SEGMENTS_MAX;
        if (!s->more)
            error = add_segment_hits(&v, epoch, term, ret_hits);
    }
    if (error == MRN_ERR_NOT_FOUND) {
        store_view(s->store, &s->view);
        error = 0;
    }
    return error ? error : s->out.failed ? MRN_ERR_NO_MEMORY : 0;
}

static int write_end_of_run(struct visit *v, size_t run) {
    struct search *s = v->search;
    struct capture_frame frame;
    uint64_t offset_bytes = v->runs.items[run];
    int result = load_schema(v, offset_bytes);
    while (result == 0 && s->count == 0 && v->examined++ < HITS_EXAMINED_MAX &&
           (result = next_in_run(v, run, &offset_bytes, &frame)) == 0)
        if (frame.kind == CAPTURE_END || frame.kind == CAPTURE_JOINED)
            s->count = decoder_write_event(v->decoder, &frame, &s->out);
    return result < 0 ? result : 0;
}

int search_end(struct search *s) {
    struct visit v = {.search = s};
    uint64_t epoch = s->cursor.epoch;
    int error = 0;
    for (uint32_t segments = 0; !error && s->count == 0 && segments < SEGMENTS_MAX; segments++) {
        error = enter_segment(&v, epoch);
        for (size_t i = 1; !error && s->count == 0 && i <= v.runs.count && i <= END_RUNS_MAX; i++)
            error = write_end_of_run(&v, v.runs.count - i);
        leave_segment(&v);
        if (v.segment.last_epoch >= s->view.epoch)
            break;
        epoch = v.segment.last_epoch + 1;
    }
    return error == MRN_ERR_NOT_FOUND ? 0 : error;
}
