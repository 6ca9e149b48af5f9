#include "ctl/ctl_history.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "capture/capture.h"
#include "capture/decoder.h"
#include "common/text.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_events.h"
#include "ctl/ctl_task.h"
#include "ctl/ctl_tls.h"
#include "ctl/history/history.h"
#include "transcode/json_read.h"

#define PAGE_TIMEOUT_MS 30000

/* ---- from a node ---- */

struct listing {
    uint64_t id;
    struct history *history;
    struct runtime *runtime;
    struct capture *capture;
    struct decoder *decoder;
    struct ctl_events events;
};

static void on_frame(void *user, const struct capture_frame *frame) {
    struct listing *listing = user;
    struct buffer text = {0};
    char time[CTL_SPAN_BYTES];
    if (frame->kind == CAPTURE_SCHEMA) {
        decoder_close(listing->decoder);
        listing->decoder = ctl_must(decoder_open(frame, NULL));
    } else if (frame->call == listing->id && decoder_write_event(listing->decoder, frame, &text)) {
        json_t *event = ctl_must(json_read_plain(buffer_text(&text)));
        if (listing->events.count == 0 && !ctl_events_is_start(event))
            printf("%s  the node's last snapshot; earlier steps are not kept\n",
                   ctl_task_time(history_span(listing->history)->base_time_us, time));
        ctl_events_print(&listing->events, event);
        json_decref(event);
    }
    free(text.text);
}

static int list_epoch(void *user, const struct history_epoch *epoch) {
    const struct listing *listing = user;
    capture_begin_epoch(listing->capture, &epoch->epoch);
    if (!history_execute(listing->history, listing->runtime, &epoch->epoch, capture_on_result,
                         listing->capture))
        return -1;
    if (capture_end_epoch(listing->capture))
        (void)ctl_must(NULL);
    return 0;
}

static bool execute_again(const struct ctl_options *options, uint64_t id, uint64_t begun_us) {
    const struct history_request request = {
        .time_us = begun_us, .may_start_later = true, .runtime_count = 1};
    struct listing listing = {.id = id, .history = history_open(options, &request)};
    bool good = listing.history && (listing.runtime = history_runtime(listing.history));
    if (good) {
        listing.capture = ctl_must(capture_open(listing.runtime, on_frame, &listing));
        const struct capture_frame schema = capture_schema(listing.capture);
        on_frame(&listing, &schema);
        good = history_each(listing.history, history_span(listing.history)->base_epoch, "Replaying",
                            list_epoch, &listing);
    }
    ctl_events_end(&listing.events);
    if (good && listing.events.count == 0)
        printf("the call has done nothing since the node's last snapshot\n");
    decoder_close(listing.decoder);
    capture_close(listing.capture);
    runtime_close(listing.runtime);
    history_close(listing.history);
    return good;
}

/* ---- from a reader ---- */

/* Returns the page after `cursor`, or NULL after reporting why. */
static json_t *fetch_page(const char *reader, uint64_t id, const char *cursor) {
    char path[160], why[320], *body = NULL;
    snprintf(path, sizeof path, "/v1/calls/%" PRIu64 "/history%s%s", id, *cursor ? "?after=" : "",
             cursor);
    ctl_tls_expect_reader(true);
    long status = ctl_http_wait(reader, "GET", path, PAGE_TIMEOUT_MS, &body);
    ctl_tls_expect_reader(false);
    json_t *page = json_read_plain(body);
    free(body);
    if (status == 200 && json_is_array(json_object_get(page, "events")))
        return page;
    if (status <= 0)
        snprintf(why, sizeof why, "no response from %.200s; check --reader", reader);
    else
        snprintf(why, sizeof why, "HTTP status %ld: %.250s", status, ctl_said(page, "message"));
    fprintf(stderr, "maroonctl: no history: the reader did not send it: %s\n",
            text_clean_string(why));
    json_decref(page);
    return NULL;
}

static bool ask_reader(const char *reader, uint64_t id) {
    struct ctl_events printed = {0};
    char cursor[64] = "";
    for (bool more = true; more;) {
        json_t *page = fetch_page(reader, id, cursor);
        if (!page)
            return false;
        const json_t *events = json_object_get(page, "events");
        if (printed.count == 0 && !ctl_events_is_start(json_array_get(events, 0)))
            printf("the reader has no events before epoch %" PRIu64 "\n",
                   ctl_number(page, "oldestEpoch"));
        for (size_t i = 0; i < json_array_size(events); i++)
            ctl_events_print(&printed, json_array_get(events, i));
        snprintf(cursor, sizeof cursor, "%s", ctl_said(page, "cursor"));
        more = json_is_true(json_object_get(page, "more"));
        json_decref(page);
    }
    ctl_events_end(&printed);
    return true;
}

bool ctl_history_first_epoch(const char *reader, uint64_t id, uint64_t *ret_epoch) {
    json_t *page = fetch_page(reader, id, "");
    *ret_epoch = ctl_number(json_array_get(json_object_get(page, "events"), 0), "epoch");
    if (page && *ret_epoch == 0)
        fprintf(stderr,
                "maroonctl: the reader has no events of call %" PRIu64 " since epoch %" PRIu64
                "; check the id, or give --since instead of --reader\n",
                id, ctl_number(page, "oldestEpoch"));
    json_decref(page);
    return *ret_epoch != 0;
}

bool ctl_history(const struct ctl_options *options, uint64_t id, uint64_t begun_us) {
    return options->reader ? ask_reader(options->reader, id) : execute_again(options, id, begun_us);
}
