#include "ctl/ctl_events.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <maroon/log.h>

#include "common/text.h"
#include "ctl/ctl.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_task.h"

#define ROWS_MAX 50 /* of a step */
#define ROW_BYTES 400
#define LINE_BYTES 2048
#define TIME_WIDTH 21

static bool is(const json_t *event, const char *key, const char *value) {
    return strcmp(ctl_said(event, key), value) == 0;
}

static bool has(const json_t *event, const char *flag) {
    return json_is_true(json_object_get(event, flag));
}

/* Prints a line with the event's message. Only a line that is not part of a step shows the time. */
__attribute__((format(printf, 3, 4))) static void print_line(const json_t *event, bool in_step,
                                                             const char *format, ...) {
    char line[LINE_BYTES], time[CTL_SPAN_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    if (*ctl_said(event, "message"))
        snprintf(line + strlen(line), sizeof line - strlen(line), ": %s",
                 ctl_said(event, "message"));
    printf("%*s  %s\n", in_step ? TIME_WIDTH : 0,
           in_step ? "" : ctl_task_time(ctl_number(event, "timeUs"), time),
           text_clean_string(line));
}

static void print_step(const json_t *event) {
    char what[2 * CTL_SPAN_BYTES + 32] = "starts", span[CTL_SPAN_BYTES];
    if (!has(event, "first"))
        snprintf(what, sizeof what, "%s after %s",
                 has(event, "compensating") ? "compensates" : "resumes",
                 ctl_task_span(ctl_number(event, "waitedUs"), span));
    if (has(event, "failed"))
        print_line(event, false, "%s, and fails; the step's writes are rolled back: %s", what,
                   ctl_said(event, "code"));
    else
        print_line(event, false, "%s", what);
}

static void print_row(const json_t *event) {
    const json_t *row = json_object_get(event, "row");
    char *text = ctl_must(json_dumps(row ? row : json_object_get(event, "key"), JSON_COMPACT));
    print_line(event, true, "%s %.*s%s%s", ctl_said(event, "table"), ROW_BYTES, text,
               strlen(text) > ROW_BYTES ? " ..." : "",
               is(event, "op", "delete") ? " is deleted"
               : row                     ? ""
                                         : " is written");
    free(text);
}

static void print_external(const json_t *event) {
    const char *name = ctl_said(event, "name");
    if (is(event, "state", "requested"))
        print_line(event, true, "calls %s", name);
    else if (is(event, "state", "attempt"))
        print_line(event, false, "%s, attempt %" PRIu64, name, ctl_number(event, "attempt"));
    else if (is(event, "state", "responded"))
        print_line(event, false, "%s responded: %s", name, ctl_said(event, "code"));
    else if (is(event, "state", "unknown"))
        print_line(event, false, "%s: outcome unknown", name);
    else
        print_line(event, false, "%s is %s", name,
                   is(event, "state", "held") ? "held" : "due again");
}

/* Escapes control characters as `app logs` does. */
static void print_log(const json_t *event) {
    char shown[TEXT_VISIBLE_MAX(MRN_LOG_MAX_BYTES)];
    const size_t length_bytes = json_string_length(json_object_get(event, "text"));
    (void)text_visible(shown, ctl_said(event, "text"),
                       length_bytes < MRN_LOG_MAX_BYTES ? length_bytes : MRN_LOG_MAX_BYTES);
    print_line(event, true, "logs %s: %s", ctl_said(event, "level"), shown);
}

static void print_other(const json_t *event) {
    if (is(event, "type", "created") && json_object_get(event, "parent"))
        print_line(event, false, "is created by call %s", ctl_said(event, "parent"));
    else if (is(event, "type", "created"))
        print_line(event, false, "is created by its schedule");
    else if (is(event, "type", "log") && is(event, "kind", "message"))
        print_log(event);
    else if (is(event, "type", "wait"))
        print_line(event, true, "waits%s%s",
                   !*ctl_said(event, "for")                            ? ""
                   : strncmp(ctl_said(event, "for"), "until ", 6) == 0 ? " "
                                                                       : " for ",
                   ctl_said(event, "for"));
    else if (is(event, "type", "child") && is(event, "state", "started"))
        print_line(event, true, "starts call %s %s", ctl_said(event, "id"),
                   ctl_said(event, "method"));
    else if (is(event, "type", "child"))
        print_line(event, false, "child call %s ends: %s", ctl_said(event, "id"),
                   ctl_said(event, "code"));
    else if (is(event, "type", "compensation"))
        print_line(event, true, "compensation %s %s", ctl_said(event, "name"),
                   ctl_said(event, "state"));
    else if (is(event, "type", "operator"))
        print_line(event, false, "an operator runs `task %s`", ctl_said(event, "action"));
    else if (is(event, "type", "joined"))
        print_line(event, true, "joins call %s", ctl_said(event, "id"));
    else if (is(event, "type", "end"))
        print_line(event, false, "ends: %s", ctl_said(event, "code"));
}

void ctl_events_end(struct ctl_events *events) {
    if (events->step_rows > ROWS_MAX)
        printf("%*s  and %u more rows\n", TIME_WIDTH, "", events->step_rows - ROWS_MAX);
    events->step_rows = 0;
}

void ctl_events_print(struct ctl_events *events, const json_t *event) {
    events->count++;
    if (is(event, "type", "row")) {
        if (events->step_rows++ < ROWS_MAX)
            print_row(event);
        return;
    }
    ctl_events_end(events);
    if (is(event, "type", "step"))
        print_step(event);
    else if (is(event, "type", "external"))
        print_external(event);
    else
        print_other(event);
}

bool ctl_events_is_start(const json_t *event) {
    return is(event, "type", "created") || has(event, "first");
}
