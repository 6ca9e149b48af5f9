#include "ctl/ctl_history.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "capture/capture.h"
#include "capture/decoder.h"
#include "common/text.h"
#include "controlplane/restore/restore_code.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_events.h"
#include "ctl/ctl_state.h"
#include "ctl/ctl_task.h"
#include "maroon/error.h"
#include "proto/tasks.pb-c.h"
#include "proto/wire_record.h"
#include "runtime/exec/read.h"
#include "runtime/snapshot/restore_file.h"
#include "runtime/snapshot/snapshot_format.h"

#define PAGE_TIMEOUT_MS 30000

struct history {
    const char *node;
    char folder[512], file[600], text[DUMP_TEXT_BYTES];
    uint64_t id, seq;
    struct restore_code code;
    struct runtime *runtime;
    struct runtime_body *bodies;
    struct capture *capture;
    struct decoder *decoder;
    struct ctl_events events;
};

/* ---- the call's frames ---- */

static void on_frame(void *user, const struct capture_frame *frame) {
    struct history *h = user;
    struct buffer text = {0};
    if (frame->kind == CAPTURE_SCHEMA) {
        decoder_close(h->decoder);
        h->decoder = ctl_must(decoder_open(frame, NULL));
    } else if (frame->call == h->id && decoder_write_event(h->decoder, frame, &text)) {
        json_t *event = ctl_must(json_loadb(text.text, text.length_bytes, JSON_ALLOW_NUL, NULL));
        ctl_events_print(&h->events, event);
        json_decref(event);
    }
    free(text.text);
}

/* ---- the state ---- */

static bool say(struct history *h, const char *what) {
    fprintf(stderr, "maroonctl: no history: %s%s%s\n", what, h->text[0] ? ": " : "", h->text);
    return false;
}

static int read_call(const struct history *h, struct runtime_result *ret_result) {
    Maroon__V1__TaskKey key = MAROON__V1__TASK_KEY__INIT;
    uint8_t bytes[16];
    key.id = h->id;
    return runtime_read(h->runtime, wire_name_id("maroon.v1.Tasks", 15), wire_name_id("Show", 4),
                        bytes, maroon__v1__task_key__pack(&key, bytes), ret_result);
}

/* Of a call that had begun by then. */
static void tell_cut(struct history *h) {
    char at[CTL_SPAN_BYTES];
    struct runtime_result result = {.code = MRN_CODE_UNIMPLEMENTED};
    int error = read_call(h, &result);
    if (error == MRN_ERR_AGAIN && !restore_code_make(&h->code, h->runtime, h->text))
        error = read_call(h, &result);
    if (!error && result.code == MRN_CODE_OK)
        printf("%s  the node's last snapshot; earlier steps are not kept\n",
               ctl_task_time(result.logical_time_us, at));
}

/* The newest snapshot that the node has on its disk; none: the state before the first epoch, whose sizes
 * a fresh one names. A node that has neither a snapshot nor its first epochs keeps none. */
static bool open_state(struct history *h) {
    struct snapshot_head head;
    struct runtime_snapshot_info info;
    bool kept = ctl_http_file(h->node, "/v1/snapshot?kept=1", h->file) == 200;
    if (!kept && ctl_http_file(h->node, "/v1/log-range?after=0", h->file) == 404)
        return say(h, "it is read from a node's journal, which exists with `durability = disk` "
                      "only, and not in `maroonctl app dev`; use --reader instead");
    if (!kept && ctl_state_download(h->node, h->file) != 200)
        return say(h,
                   "the node did not send a snapshot; check --identity-file or --admin-token-file");
    int fd = open(h->file, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || read(fd, &head, sizeof head) != sizeof head) {
        if (fd >= 0)
            close(fd);
        return say(h, "the snapshot cannot be read");
    }
    int error = restore_code_runtime(&h->code, &head, &h->runtime, h->text);
    if (!error && kept)
        error = runtime_restore_file(h->runtime, fd, &info);
    close(fd);
    if (error)
        return say(h, mrn_error_text(error));
    h->seq = kept ? info.seq : 0;
    if (kept)
        tell_cut(h);
    h->capture = ctl_must(capture_open(h->runtime, on_frame, h));
    const struct capture_frame schema = capture_schema(h->capture);
    on_frame(h, &schema);
    return true;
}

/* ---- the epochs ---- */

static bool execute(struct history *h, const struct wire_record *record) {
    struct runtime_epoch epoch = runtime_epoch_of(record->epoch, record->hash);
    const uint8_t *at = record->bodies;
    for (uint32_t i = 0; i < record->body_count; i++) {
        struct wire_record_body body;
        const uint8_t *bytes = wire_record_body_next(&at, &body);
        h->bodies[i] = (struct runtime_body){body.id, bytes, body.length_bytes};
    }
    epoch.bodies = h->bodies;
    epoch.body_count = record->body_count;
    capture_begin_epoch(h->capture, &epoch);
    int error = runtime_execute_epoch(h->runtime, &epoch, capture_on_result, h->capture);
    while (error == MRN_ERR_AGAIN) {
        if (restore_code_make(&h->code, h->runtime, h->text))
            return say(h, "cannot compile the application");
        error = runtime_execute_epoch(h->runtime, &epoch, capture_on_result, h->capture);
    }
    if (!error)
        error = capture_end_epoch(h->capture);
    h->seq = record->seq;
    return !error || say(h, mrn_error_text(error));
}

static bool execute_all(struct history *h) {
    struct stat facts;
    struct wire_record record;
    int fd = open(h->file, O_RDONLY | O_CLOEXEC);
    size_t count = fd < 0 || fstat(fd, &facts) ? 0 : (size_t)facts.st_size;
    uint8_t *bytes = count ? mmap(NULL, count, PROT_READ, MAP_PRIVATE, fd, 0) : MAP_FAILED;
    bool good = bytes != MAP_FAILED;
    if (fd >= 0)
        close(fd);
    for (size_t at = 0; good && at < count;) {
        int64_t length = wire_record_next(bytes + at, count - at, &record);
        good = length > 0 ? execute(h, &record) : say(h, "the log range is damaged");
        at += length > 0 ? (size_t)length : 0;
    }
    if (bytes != MAP_FAILED)
        munmap(bytes, count);
    return good;
}

static bool run(struct history *h) {
    char path[64];
    uint64_t first = h->seq;
    for (;;) {
        snprintf(path, sizeof path, "/v1/log-range?after=%" PRIu64, h->seq);
        long status = ctl_http_file(h->node, path, h->file);
        if (status == 404 && h->seq > first)
            return true;
        if (status != 200) {
            if (status != 404)
                snprintf(h->text, sizeof h->text, "HTTP status %ld", status);
            return say(h, status == 404 ? "the node has no epochs since its last snapshot"
                                        : "the node did not send its epochs");
        }
        if (!execute_all(h))
            return false;
    }
}

/* ---- from a reader ---- */

/* Returns the page after `cursor`, or NULL with the reason in h->text. */
static json_t *fetch_page(struct history *h, const char *reader, const char *cursor) {
    char path[160], *body = NULL;
    snprintf(path, sizeof path, "/v1/calls/%" PRIu64 "/history%s%s", h->id,
             *cursor ? "?after=" : "", cursor);
    long status = ctl_http_wait(reader, "GET", path, PAGE_TIMEOUT_MS, &body);
    json_t *page = body ? json_loads(body, JSON_ALLOW_NUL, NULL) : NULL;
    free(body);
    if (status == 200 && json_is_array(json_object_get(page, "events")))
        return page;
    if (status <= 0)
        snprintf(h->text, sizeof h->text, "no response from %.200s; check --reader", reader);
    else
        snprintf(h->text, sizeof h->text, "HTTP status %ld: %.250s", status,
                 ctl_said(page, "message"));
    (void)text_clean_string(h->text);
    json_decref(page);
    return NULL;
}

static bool ask_reader(struct history *h, const char *reader) {
    char cursor[64] = "";
    for (bool more = true; more;) {
        json_t *page = fetch_page(h, reader, cursor);
        if (!page)
            return say(h, "the reader did not send it");
        const json_t *events = json_object_get(page, "events");
        if (h->events.count == 0 && !ctl_events_is_start(json_array_get(events, 0)))
            printf("the reader has no events before epoch %" PRIu64 "\n",
                   ctl_number(page, "oldestEpoch"));
        for (size_t i = 0; i < json_array_size(events); i++)
            ctl_events_print(&h->events, json_array_get(events, i));
        snprintf(cursor, sizeof cursor, "%s", ctl_said(page, "cursor"));
        more = json_is_true(json_object_get(page, "more"));
        json_decref(page);
    }
    ctl_events_end(&h->events);
    return true;
}

bool ctl_history(const struct ctl_options *options, uint64_t id) {
    static struct history h;
    const char *temporary = getenv("TMPDIR");
    h = (struct history){.id = id, .node = options->nodes[0]};
    if (options->reader)
        return ask_reader(&h, options->reader);
    snprintf(h.folder, sizeof h.folder, "%.400s/maroonctl-XXXXXX",
             temporary && *temporary ? temporary : "/tmp");
    h.bodies = calloc(WIRE_EPOCH_BODIES_MAX, sizeof *h.bodies);
    if (!h.bodies || !mkdtemp(h.folder)) {
        snprintf(h.text, sizeof h.text, "%.200s: %s", h.folder, strerror(errno));
        return say(&h, "cannot create a temporary directory");
    }
    snprintf(h.file, sizeof h.file, "%s/state", h.folder);
    restore_code_open(&h.code, h.file);
    bool good = open_state(&h) && run(&h);
    ctl_events_end(&h.events);
    if (good && h.events.count == 0)
        printf("the call has done nothing since the node's last snapshot\n");
    decoder_close(h.decoder);
    capture_close(h.capture);
    runtime_close(h.runtime);
    restore_code_close(&h.code);
    free(h.bodies);
    (void)unlink(h.file);
    (void)rmdir(h.folder);
    return good;
}
