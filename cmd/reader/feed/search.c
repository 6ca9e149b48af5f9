#include "reader/feed/search.h"

#include <stdlib.h>
#include <string.h>

#include "capture/decoder.h"
#include "maroon/error.h"

#define READ_AHEAD_BYTES 4096
#define PAGE_MAX_BYTES (4 << 20)
#define EXAMINED_MAX 200000 /* frames for one page */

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

static int enter_segment(struct visit *v, uint64_t epoch) {
    const struct search *s = v->search;
    int error =
        store_segment_open(s->store, s->view.generation, epoch - 1, READ_AHEAD_BYTES, &v->segment);
    if (!error)
        error = store_segment_find(s->store, &v->segment, s->call != 0 ? s->call : STORE_KEY_LOGS,
                                   &v->runs);
    if (!error && v->runs.count > 0 && !s->logs_only)
        error = store_segment_find(s->store, &v->segment, STORE_KEY_SCHEMAS, &v->schemas);
    return error;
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
