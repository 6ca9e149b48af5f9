#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "common/timestamp.h"
#include "controlplane/dump/dump_keys.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_state.h"
#include "ctl/ctl_task.h"
#include "ctl/history/history_private.h"
#include "hugepages/preflight/groups.h"
#include "runtime/snapshot/restore_file.h"

#define CLOCK_SKEW_S 60
#define MICROSECOND_DIGITS 16               /* of a time from 2001 to 2286 */
#define PROGRAM_BYTES (UINT64_C(128) << 20) /* compilers, buffers and a range of the log */

/* ---- the start ---- */

bool history_read_time(const char *text, uint64_t *ret_time_us) {
    const int64_t now_s = time(NULL);
    const size_t digits = strspn(text, "0123456789");
    const bool is_number = text[digits] == '\0';
    uint64_t ago_s;
    /* Without its unit, "1" would let a version pass on one second of traffic. */
    if (!is_number && ctl_task_read_span(text, &ago_s)) {
        *ret_time_us = (ago_s < (uint64_t)now_s ? (uint64_t)now_s - ago_s : 1) * 1000000;
        return true;
    }

    /* JSON has times in microseconds. In no other unit is such a number a time of a cluster. */
    const bool is_microseconds = is_number && digits == MICROSECOND_DIGITS;
    const struct timestamp_rules rules = {.form =
                                              is_microseconds ? TIMESTAMP_UNIX_US : TIMESTAMP_ANY,
                                          .zone.kind = TIMESTAMP_ZONE_OFFSET};
    struct timestamp at;
    const enum timestamp_result result = timestamp_read(text, &rules, &at);
    if (result != TIMESTAMP_OK || at.seconds <= 0)
        return ctl_fail("\"%.100s\" is not a time that can be used: it %s; give a duration such as "
                        "90s, 10m, 2h or 3d, or a time such as \"2026-01-31 14:05\" (UTC) or "
                        "2026-01-31T15:05:00.25+01:00",
                        text,
                        result == TIMESTAMP_OK ? "is not after 1970" : timestamp_problem(result));
    if (at.seconds > now_s + CLOCK_SKEW_S)
        return ctl_fail("\"%.100s\" is in the future; times are in UTC unless they have an offset",
                        text);
    *ret_time_us = (uint64_t)at.seconds * 1000000 + (uint64_t)at.nanos / 1000;
    return true;
}

bool history_read_start(const struct ctl_options *options, const char *since,
                        struct history_request *request) {
    if (since && options->epoch != UINT64_MAX)
        return ctl_fail("give either a time or --epoch");
    if (options->epoch == 0)
        return ctl_fail("--epoch 0: the first epoch is 1");
    request->time_us = 0;
    request->epoch = options->epoch != UINT64_MAX ? options->epoch : 0;
    return !since || history_read_time(since, &request->time_us);
}

bool history_precedes(const struct history_request *request, uint64_t epoch, uint64_t time_us) {
    return request->epoch ? epoch < request->epoch : time_us < request->time_us;
}

bool history_refuse_start(const char *where, uint64_t epoch, uint64_t time_us, const char *advice) {
    char time[CTL_SPAN_BYTES];
    return ctl_fail("history is missing: the oldest usable start in %s is --since \"%s\" (UTC) "
                    "or --epoch %" PRIu64 "; %s",
                    where, ctl_task_time(time_us + 1000000, time), epoch + 1, advice);
}

/* ---- room ---- */

static uint64_t mib(uint64_t bytes) {
    return (bytes + (1 << 20) - 1) >> 20;
}

bool history_fits(const struct history *history) {
    const struct system system = {""};
    const uint32_t count = history->request.runtime_count;
    /* Indexes and page hashes are not in a snapshot. */
    const uint64_t needed =
        count * (history->state_bytes + history->state_bytes / 4) + PROGRAM_BYTES;
    uint64_t available_kb = UINT64_MAX >> 10;
    struct groups groups;
    struct statvfs disk;
    char text[8192];
    if (!system_read(&system, text, sizeof text, "proc/meminfo"))
        (void)system_field(text, "MemAvailable:", &available_kb);
    groups_read(&system, &groups);
    const bool of_group = groups.memory_bytes < available_kb << 10;
    const uint64_t available = of_group ? groups.memory_bytes : available_kb << 10;
    if (needed > available)
        return ctl_fail("not enough memory: %" PRIu32 " %s of the state (%" PRIu64
                        " MiB) would take about %" PRIu64 " MiB, and %" PRIu64
                        " MiB are available%s%s; run this on a machine with more memory",
                        count, count == 1 ? "copy" : "copies", mib(history->state_bytes),
                        mib(needed), available >> 20, of_group ? " to the control group " : "",
                        of_group ? groups.memory_path : "");
    if (!statvfs(history->directory, &disk) &&
        (uint64_t)disk.f_bavail * disk.f_frsize < history->state_bytes)
        return ctl_fail("not enough space in %s for the state (%" PRIu64
                        " MiB); set TMPDIR to a larger file system",
                        history->directory, mib(history->state_bytes));
    return true;
}

/* ---- opening ---- */

static int fetch_key_file(void *context, const struct key_file_name *name, bool needs_records,
                          const char *directory) {
    struct history *history = context;
    struct dump_command *store = &history->store;
    return history->has_store ? dump_keys_fetch(&store->store, &store->key, history->dumps.base,
                                                name, needs_records, directory, store->text)
                              : ctl_state_fetch_key_file((void *)(uintptr_t)history->node.address,
                                                         name, needs_records, directory);
}

static bool make_directory(struct history *history) {
    const char *temporary = getenv("TMPDIR");
    snprintf(history->directory, sizeof history->directory, "%.400s/maroonctl-XXXXXX",
             temporary && *temporary ? temporary : "/tmp");
    if (!mkdtemp(history->directory))
        return ctl_fail("cannot create %s: %s", history->directory, strerror(errno));
    snprintf(history->file, sizeof history->file, "%s/state", history->directory);
    restore_code_open(&history->code, history->file);
    history->code.fetch_key_file = fetch_key_file;
    history->code.fetch_context = history;
    return true;
}

bool history_uses_store(const struct ctl_options *options) {
    return *options->config->store_url && (options->command->sets & CTL_SET_STORE);
}

struct history *history_open(const struct ctl_options *options,
                             const struct history_request *request) {
    struct history *history = ctl_must(calloc(1, sizeof *history));
    history->request = *request;
    history->base_fd = -1;
    history->first_wanted = UINT64_MAX;
    history->may_be_dev = !*options->config->applications;
    history->bodies = ctl_must(calloc(WIRE_EPOCH_BODIES_MAX, sizeof *history->bodies));
    bool good = make_directory(history) &&
                (history_uses_store(options) ? history_store_open(history, options)
                                             : history_node_open(history, options));
    if (good && request->epoch > history->span.last_epoch)
        good = ctl_fail("there is no epoch %" PRIu64 ": the last one in %s is %" PRIu64,
                        request->epoch, history->span.source, history->span.last_epoch);
    if (good)
        return history;
    history_close(history);
    return NULL;
}

void history_close(struct history *history) {
    if (!history)
        return;
    history_node_close(&history->node);
    restore_state_close(&history->dumps);
    if (history->has_store)
        dump_store_close(&history->store.store);
    restore_code_close(&history->code);
    if (history->base_fd >= 0)
        close(history->base_fd);
    if (*history->file) {
        (void)unlink(history->file);
        (void)rmdir(history->directory);
    }
    free(history->bodies);
    free(history);
}

const struct history_span *history_span(const struct history *history) {
    return &history->span;
}

/* ---- runtimes ---- */

/* `fd` is a snapshot, or -1 for the empty state. */
static struct runtime *load(struct history *history, int fd) {
    char text[DUMP_TEXT_BYTES], why[APPLICATIONS_ERROR_BYTES];
    struct runtime_snapshot_info info;
    struct runtime *runtime = NULL;
    int error = restore_code_runtime(&history->code, &history->head, &runtime, text);
    if (error == MRN_ERR_UNSUPPORTED && history->may_be_dev && applications_choose("echo", why)) {
        runtime_close(runtime); /* that is the only built-in application of `app dev` */
        runtime = NULL;
        error = restore_code_runtime(&history->code, &history->head, &runtime, text);
    }
    history->may_be_dev = false;
    if (!error && fd >= 0 && (error = runtime_restore_file(runtime, fd, &info)))
        snprintf(text, sizeof text, "cannot load the state: %s", mrn_error_text(error));
    if (!error)
        return runtime;
    runtime_close(runtime);
    (void)ctl_fail("%s", text);
    return NULL;
}

/* The file is unlinked at once, so that no copy of the data remains if the process is killed. */
static bool download(struct history *history) {
    struct snapshot_head head;
    if (!(history->has_store ? history_store_download(history) : history_node_download(history)))
        return false;
    history->base_fd = open(history->file, O_RDONLY | O_CLOEXEC);
    (void)unlink(history->file);
    if (history->base_fd < 0 || read(history->base_fd, &head, sizeof head) != sizeof head)
        return ctl_fail("cannot read the snapshot from %s", history->span.source);
    return head.seq == history->span.base_epoch ||
           ctl_fail("%s has just replaced its snapshot; try again", history->span.source);
}

struct runtime *history_runtime(struct history *history) {
    if (history->span.base_epoch > 0 && history->base_fd < 0 && !download(history))
        return NULL;
    return load(history, history->base_fd);
}

static int write_file(void *file, const void *bytes, size_t length_bytes) {
    return fwrite(bytes, 1, length_bytes, file) == length_bytes ? 0 : MRN_ERR_IO;
}

struct runtime *history_copy(struct history *history, struct runtime *runtime) {
    struct runtime_snapshot_info info;
    struct runtime *copy = NULL;
    FILE *file = fopen(history->file, "w+e");
    (void)unlink(history->file);
    if (file && !runtime_snapshot_write(runtime, write_file, file, &info) && !fflush(file))
        copy = load(history, fileno(file));
    else
        (void)ctl_fail("cannot copy the state to %s: %s", history->directory, strerror(errno));
    if (file)
        (void)fclose(file);
    return copy;
}

/* ---- epochs ---- */

int history_deliver(struct history *history, const struct wire_record *record,
                    const struct wire_hash *result_hash, const struct wire_hash *state_hash) {
    if (record->seq <= history->after_epoch)
        return 0;
    struct history_epoch epoch = {.epoch = restore_epoch_of(record, history->bodies),
                                  .result_hash = result_hash,
                                  .state_hash = state_hash};
    /* Time can be rewound, and the wanted epochs must still be consecutive. */
    if (record->seq < history->first_wanted &&
        !history_precedes(&history->request, record->seq, epoch.epoch.logical_time_us))
        history->first_wanted = record->seq;
    epoch.is_wanted = record->seq >= history->first_wanted;
    ctl_progress_logged(history->label, record->seq - history->after_epoch,
                        history->span.last_epoch - history->after_epoch, "epochs");
    return history->visit(history->user, &epoch);
}

bool history_each(struct history *history, uint64_t after_epoch, const char *label,
                  history_visit *visit, void *user) {
    history->visit = visit;
    history->user = user;
    history->label = label;
    history->after_epoch = after_epoch;
    int result = history->has_store ? history_store_each(history) : 0;
    if (result == 0)
        result = history_node_each(history);
    ctl_progress_end();
    return result >= 0;
}

bool history_execute(struct history *history, struct runtime *runtime,
                     const struct runtime_epoch *epoch, runtime_result_callback callback,
                     void *user) {
    char text[DUMP_TEXT_BYTES];
    int result;
    do
        result = restore_code_execute(&history->code, runtime, epoch, callback, user, text);
    while (result > 0); /* a callback has paused it */
    return result == 0 || ctl_fail("%s", text);
}

bool history_verify(struct runtime *runtime, const struct history_epoch *epoch) {
    const char *differs = NULL;
    if (epoch->result_hash) {
        const struct wire_hash hash = runtime_result_hash(runtime);
        differs = memcmp(&hash, epoch->result_hash, sizeof hash) ? "result" : NULL;
    }
    if (!differs && epoch->state_hash) {
        const struct wire_hash hash = runtime_state_hash(runtime);
        differs = memcmp(&hash, epoch->state_hash, sizeof hash) ? "state" : NULL;
    }
    return !differs || ctl_fail("the replay is not exact: its %s hash at epoch %" PRIu64
                                " differs from the cluster's; use the maroonctl of the nodes' "
                                "release, and report a bug if that fails too",
                                differs, epoch->epoch.seq);
}
