#include "ctl/ctl_state.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "controlplane/catchup/key_sources.h"
#include "controlplane/restore/restore_state.h"
#include "ctl/ctl_discovery.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_progress.h"
#include "maroon/error.h"
#include "runtime/snapshot/restore_file.h"
#include "runtime/snapshot/snapshot_format.h"

#define TRIES 3 /* a node may be writing an older state for a peer */

static bool make_temporary_file(char ret_path[PATH_MAX]) {
    const char *directory = getenv("TMPDIR");
    snprintf(ret_path, PATH_MAX, "%.450s/maroonctl-XXXXXX",
             directory && *directory ? directory : "/tmp");
    int fd = mkstemp(ret_path);
    if (fd < 0)
        fprintf(stderr, "maroonctl: %s: %s\n", ret_path, strerror(errno));
    else
        close(fd);
    return fd >= 0;
}

/* ---- from a node ---- */

struct node_state {
    struct restore_code code;
    struct runtime *runtime;
    char error[DUMP_TEXT_BYTES];
};

/* Without `newer_than`, the node may send a snapshot that is some seconds old. */
long ctl_state_download(const char *node, const char *file) {
    char path[64], *body = NULL;
    long status = ctl_http(node, "GET", "/v1/status", &body);
    json_t *said = status == 200 && body ? json_loads(body, 0, NULL) : NULL;
    uint64_t seq = ctl_number(said, "executingSeq");
    snprintf(path, sizeof path, "/v1/snapshot?poll=1&newer_than=%" PRIu64, seq ? seq - 1 : 0);
    json_decref(said);
    free(body);
    for (int i = 0; i < TRIES && status && (i == 0 || status != 200); i++)
        do /* 202: the node is still writing it */
            status = ctl_http_file(node, path, file);
        while (status == 202);
    return status;
}

int ctl_state_fetch_key_file(void *context, const struct key_file_name *name, bool needs_records,
                             const char *directory) {
    char route[160], digits[KEY_FILE_TEXT_BYTES], file[KEY_FILE_PATH_BYTES];
    key_file_name_text(name, digits);
    key_file_path(directory, name, file);
    snprintf(route, sizeof route, KEY_FILE_ROUTE "?name=%s%s", digits,
             needs_records ? "" : "&directory=1");
    (void)mkdir(directory, 0700);
    return ctl_http_file(context, route, file) == 200 ? 0 : MRN_ERR_UNAVAILABLE;
}

void ctl_state_show_key_files(uint64_t done_bytes, uint64_t total_bytes) {
    ctl_progress_logged("Downloading idempotency keys", done_bytes, total_bytes, "bytes");
}

static bool download_from_any(const struct ctl_options *options, const char *file) {
    long status = 0;
    int tried = 0;
    while (status == 0 && tried < options->node_count)
        status = ctl_state_download(options->nodes[tried++], file);
    if (status == 200)
        return true;
    const char *reason =
        status ? "the node did not send its state; check --identity-file or --admin-token-file"
               : "no node answers; check --admin (the node of `app dev` is at 127.0.0.1:3001)";
    fprintf(stderr, "maroonctl: %s: %s\n", options->nodes[tried - 1], ctl_http_no_node(reason));
    return false;
}

static int open_runtime(struct node_state *state, const struct snapshot_head *head) {
    runtime_close(state->runtime);
    state->runtime = NULL;
    state->error[0] = '\0';
    return restore_code_runtime(&state->code, head, &state->runtime, state->error);
}

static int load(struct node_state *state, const struct config *config, const char *file) {
    struct snapshot_head head;
    struct runtime_snapshot_info info;
    char why[APPLICATIONS_ERROR_BYTES];
    int fd = open(file, O_RDONLY | O_CLOEXEC), error = MRN_ERR_IO;
    if (fd >= 0 && read(fd, &head, sizeof head) == sizeof head)
        error = open_runtime(state, &head);
    if (error == MRN_ERR_UNSUPPORTED && !*config->applications && applications_choose("echo", why))
        error = open_runtime(state, &head); /* the only application of a node of `app dev` */
    if (!error)
        error = runtime_restore_file(state->runtime, fd, &info);
    if (fd >= 0)
        close(fd);
    if (error)
        fprintf(stderr, "maroonctl: %s\n", *state->error ? state->error : mrn_error_text(error));
    return error;
}

int ctl_state_from_node(const struct ctl_options *options, ctl_state_user *use, void *context) {
    struct node_state state = {.error = ""};
    char file[PATH_MAX];
    if (!make_temporary_file(file))
        return 1;
    restore_code_open(&state.code, file);
    struct ctl_options current = *options;
    ctl_discovery_prefer_current(&current);
    const bool is_loaded =
        download_from_any(&current, file) && !load(&state, options->config, file);
    (void)unlink(file); /* now, because a closed pipe or Ctrl-C may end the command */
    const int status = is_loaded ? use(state.runtime, context) : 1;
    runtime_close(state.runtime);
    restore_code_close(&state.code);
    return status;
}

/* ---- from the object store ---- */

static void show_download(void *context, const struct dump_progress *done) {
    struct dump_show *show = context;
    if (show->terminal)
        ctl_tell(show, done);
}

static int restore(struct dump_command *command, struct restore_state *state, const char *file) {
    const struct ctl_options *options = command->options;
    struct dump_show show = {.terminal = isatty(STDERR_FILENO), .since_ns = ctl_now_ns()};
    const struct restore_hooks hooks = {.progress = show_download, .context = &show};
    uint64_t end;
    int error = restore_state_open_until(state, &command->store, &command->key,
                                         ctl_dump_cluster_id(command), options->epoch,
                                         options->epoch, &end, command->text);
    if (error)
        return error;
    const uint64_t epoch = options->epoch == RESTORE_NEWEST ? end : options->epoch;
    if (epoch >= 1 && epoch <= end)
        return restore_state_run(state, epoch, file, &hooks, command->text);
    snprintf(command->text, sizeof command->text,
             "cannot restore epoch %" PRIu64 ": the store reaches only epoch %" PRIu64, epoch, end);
    return MRN_ERR_NOT_FOUND;
}

int ctl_state_from_store(const struct ctl_options *options, ctl_state_user *use, void *context) {
    static struct dump_command command;
    struct restore_state state = {0};
    char file[PATH_MAX];
    int status = ctl_dump_open(&command, options);
    if (status != 0)
        return status;
    status = 1;
    if (make_temporary_file(file)) {
        const int error = restore(&command, &state, file);
        (void)unlink(file);
        ctl_progress_end();
        status = error ? ctl_dump_failed(&command, options->words[0], error)
                       : use(state.runtime, context);
        restore_state_close(&state);
    }
    dump_store_close(&command.store);
    return status;
}
