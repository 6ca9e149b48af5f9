#include "ctl/ctl_history.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/text.h"
#include "controlplane/restore/restore_code.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_task.h"
#include "maroon/error.h"
#include "proto/reasons.h"
#include "proto/tasks.pb-c.h"
#include "proto/wire_record.h"
#include "runtime/exec/read.h"
#include "runtime/snapshot/restore_file.h"
#include "runtime/snapshot/snapshot_format.h"
#include "sql/row_json.h"

#define ROWS_MAX 50 /* of a step */
#define LINE_BYTES 400
#define SYSTEM "maroon.v1" /* the runtime's own application */

struct rows { /* lines */
    char *lines[ROWS_MAX];
    uint32_t count; /* there may be more than lines */
};

struct history {
    const char *node;
    char folder[512], file[600], text[DUMP_TEXT_BYTES];
    uint64_t id, seq, time_us;
    struct restore_code code;
    struct runtime *runtime;
    struct runtime_body *bodies;
    struct rows rows; /* written since the last call or step ended */
    struct {          /* the call's last step: whether it failed is known by what comes next */
        bool there, undoes;
        uint64_t time_us, waited_us;
        struct rows rows;
    } step;
    bool told, ended;
    uint32_t code_ended;
    char message[REASON_TEXT_BYTES];
};

/* ---- what is told ---- */

static void rows_free(struct rows *rows) {
    for (uint32_t i = 0; i < rows->count && i < ROWS_MAX; i++)
        free(rows->lines[i]);
    rows->count = 0;
}

static void rows_add(struct rows *rows, char *line) {
    if (rows->count < ROWS_MAX)
        rows->lines[rows->count] = strdup(text_clean_string(line));
    rows->count++;
}

static void rows_print(const struct rows *rows) {
    for (uint32_t i = 0; i < rows->count && i < ROWS_MAX; i++)
        printf("%21s  %s\n", "", rows->lines[i]);
    if (rows->count > ROWS_MAX)
        printf("%21s  and %u more rows\n", "", rows->count - ROWS_MAX);
}

static void tell(struct history *h, uint64_t time_us, const char *what) {
    char at[CTL_SPAN_BYTES];
    printf("%s  %s\n", ctl_task_time(time_us, at), what);
    h->told = true;
}

static void tell_step(struct history *h, bool failed) {
    char what[LINE_BYTES], span[CTL_SPAN_BYTES];
    if (!h->step.there)
        return;
    h->step.there = false;
    snprintf(what, sizeof what, "%s after %s%s", h->step.undoes ? "compensates" : "resumes",
             ctl_task_span(h->step.waited_us, span),
             failed ? ", and fails; the step's writes are rolled back" : "");
    tell(h, h->step.time_us, what);
    if (!failed)
        rows_print(&h->step.rows);
    rows_free(&h->step.rows);
}

static void tell_end(struct history *h) {
    char what[LINE_BYTES + REASON_TEXT_BYTES];
    if (!h->ended)
        return;
    h->ended = false;
    snprintf(what, sizeof what, "ends: %s%s%s", mrn_code_text(h->code_ended),
             h->message[0] ? ": " : "", h->message);
    tell(h, h->time_us, what);
}

/* Outside calls are rows of the runtime, which others than the call's steps write, too. */
static void tell_outside(struct history *h, const json_t *row) {
    char what[2 * LINE_BYTES], name[RUNTIME_OUTSIDE_NAME_BYTES];
    struct reason_message reason;
    uint64_t taken = ctl_number(row, "taken");
    if (ctl_number(row, "task") != h->id || ctl_number(row, "answered") == 2)
        return;
    runtime_outside_name(h->runtime, ctl_number(row, "text"),
                         (uint32_t)ctl_number(row, "namesBytes"), name);
    if (!taken && !ctl_number(row, "answered")) { /* the step that asks writes it */
        snprintf(what, sizeof what, "calls %s", name);
        rows_add(&h->rows, what);
        return;
    }
    tell_step(h, false);
    if (ctl_number(row, "answered"))
        snprintf(what, sizeof what, "%s responded: %s", name,
                 mrn_code_text((uint32_t)ctl_number(row, "code")));
    else if (ctl_number(row, "gateway"))
        snprintf(what, sizeof what, "%s, attempt %" PRIu64, name, taken);
    else if (ctl_number(row, "freeUs") == UINT64_MAX)
        snprintf(what, sizeof what, "%s is held: %.400s", name,
                 reason_text(MRN_CODE_UNKNOWN, ctl_said(row, "message"), &reason));
    else if (!*ctl_said(row, "message"))
        snprintf(what, sizeof what, "%s is due again", name);
    else
        snprintf(what, sizeof what, "%s: outcome unknown: %s", name, ctl_said(row, "message"));
    tell(h, h->time_us, text_clean_string(what));
}

static void on_row(void *user, const struct runtime_row *row) {
    struct history *h = user;
    const char *table = schema_table_name(row->schema, row->table);
    char key[151], line[LINE_BYTES];
    bool system = !strcmp(row->schema->package, SYSTEM);
    if (system && (row->deleted || strcmp(table, "Outside") != 0))
        return;
    char *text = row->deleted ? NULL : row_json_struct(row->schema, row->table, row->row);
    if (system) {
        json_t *json = text ? json_loads(text, 0, NULL) : NULL;
        tell_outside(h, json);
        json_decref(json);
    } else {
        schema_key_text(row->table, row->row, key, sizeof key);
        snprintf(line, sizeof line, "%.60s %.150s %s", table, key,
                 row->deleted ? "is deleted"
                 : text       ? text
                              : "");
        if (strlen(line) == sizeof line - 1)
            memcpy(line + sizeof line - sizeof " ...", " ...", sizeof " ...");
        rows_add(&h->rows, line);
    }
    free(text);
}

static void on_result(void *user, const struct runtime_result *result) {
    struct history *h = user;
    bool mine = result->id == h->id;
    if (mine && result->ended) { /* with a step, which is told first */
        h->ended = true;
        h->code_ended = result->code;
        snprintf(h->message, sizeof h->message, "%.*s",
                 result->code ? (int)result->length_bytes : 0, (const char *)result->bytes);
        struct reason_message reason;
        if (reason_format(result->code, result->bytes, result->length_bytes, &reason))
            memcpy(h->message, reason.text, reason.length_bytes + 1);
        (void)text_clean_string(h->message);
        return;
    }
    if (mine) {
        tell(h, h->time_us,
             result->code == WIRE_CODE_BEGUN ? "starts and waits" : "starts and ends");
        rows_print(&h->rows);
    }
    rows_free(&h->rows);
}

static void on_step(void *user, const struct runtime_step *step) {
    struct history *h = user;
    if (step->id != h->id) {
        rows_free(&h->rows);
        return;
    }
    tell_step(h, step->undoes && !h->step.undoes);
    h->step.there = true;
    h->step.undoes = step->undoes;
    h->step.time_us = h->time_us;
    h->step.waited_us = step->waited_us;
    h->step.rows = h->rows;
    h->rows.count = 0;
    if (h->ended)
        tell_step(h, h->code_ended && !step->undoes);
    tell_end(h);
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
    struct runtime_result result = {.code = MRN_CODE_UNIMPLEMENTED};
    int error = read_call(h, &result);
    if (error == MRN_ERR_AGAIN && !restore_code_make(&h->code, h->runtime, h->text))
        error = read_call(h, &result);
    if (!error && result.code == MRN_CODE_OK)
        tell(h, result.logical_time_us, "the node's last snapshot; earlier steps are not kept");
    h->told = false;
}

/* The newest snapshot that the node has on its disk; none: the state before the first epoch, whose sizes
 * a fresh one names. A node that has neither a snapshot nor its first epochs keeps none. */
static bool open_state(struct history *h) {
    struct snapshot_head head;
    struct runtime_snapshot_info info;
    bool kept = ctl_http_file(h->node, "/v1/snapshot?kept=1", h->file) == 200;
    if (!kept && ctl_http_file(h->node, "/v1/log-range?after=0", h->file) == 404)
        return say(h, "it is read from a node's journal, which exists with `durability = disk` "
                      "only, and not in `maroonctl app dev`");
    if (!kept && ctl_http_file(h->node, "/v1/snapshot", h->file) != 200)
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
    runtime_on_row(h->runtime, on_row, h);
    runtime_on_step(h->runtime, on_step, h);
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
    h->time_us = epoch.logical_time_us;
    int error = runtime_execute_epoch(h->runtime, &epoch, on_result, h);
    while (error == MRN_ERR_AGAIN) {
        if (restore_code_make(&h->code, h->runtime, h->text))
            return say(h, "cannot compile the application");
        error = runtime_execute_epoch(h->runtime, &epoch, on_result, h);
    }
    rows_free(&h->rows);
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

bool ctl_history(const struct ctl_options *options, uint64_t id) {
    static struct history h;
    const char *temporary = getenv("TMPDIR");
    h = (struct history){.id = id, .node = options->nodes[0]};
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
    tell_step(&h, false);
    if (good && !h.told)
        printf("the call has done nothing since the node's last snapshot\n");
    runtime_close(h.runtime);
    restore_code_close(&h.code);
    free(h.bodies);
    (void)unlink(h.file);
    (void)rmdir(h.folder);
    return good;
}
