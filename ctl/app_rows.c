/* app rows: what an application's tables have, out of the state that a node gives. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "controlplane/restore/restore_code.h"
#include "ctl/ctl_app.h"
#include "ctl/ctl_dump.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_rows.h"
#include "ctl/ctl_terminal.h"
#include "maroon/error.h"
#include "runtime/snapshot/restore_file.h"
#include "runtime/snapshot/snapshot_format.h"

#define TRIES 3 /* a node may be writing an older state for a peer */

struct state {
    struct restore_code code;
    struct runtime *runtime;
    char text[DUMP_TEXT_BYTES]; /* what is wrong */
};

/* All that the node has executed by now. Without the number it may give what it gave some seconds ago. Returns
 * the HTTP status; 0: no answer. */
static long fetch(const char *node, const char *file) {
    char path[64], *body = NULL;
    long status = ctl_http(node, "GET", "/v1/status", &body);
    json_t *said = status == 200 && body ? json_loads(body, 0, NULL) : NULL;
    uint64_t seq = ctl_number(said, "executingSeq");
    seq = seq ? seq : ctl_number(said, "execSeq"); /* from a node of an earlier release */
    snprintf(path, sizeof path, "/v1/snapshot?newer_than=%" PRIu64, seq ? seq - 1 : 0);
    json_decref(said);
    free(body);
    for (int i = 0; i < TRIES && status && (i == 0 || status != 200); i++)
        status = ctl_http_file(node, path, file);
    return status;
}

static int prepare(struct state *state, const struct snapshot_head *head) {
    runtime_close(state->runtime);
    state->runtime = NULL;
    return restore_code_runtime(&state->code, head, &state->runtime, state->text);
}

static int read_state(struct state *state, const struct config *config, const char *file) {
    struct snapshot_head head;
    struct runtime_snapshot_info info;
    char why[APPLICATIONS_ERROR_BYTES];
    int fd = open(file, O_RDONLY | O_CLOEXEC), error = MRN_ERR_IO;
    if (fd >= 0 && read(fd, &head, sizeof head) == sizeof head)
        error = prepare(state, &head);
    if (error == MRN_ERR_UNSUPPORTED && !*config->applications && applications_choose("echo", why))
        error = prepare(state, &head); /* that is all that a node of `app dev` has built in */
    if (!error)
        error = runtime_restore_file(state->runtime, fd, &info);
    if (fd >= 0)
        close(fd);
    return error;
}

/* Prints "counter/Number {...}", and counts the row. */
static void print_row(void *count, const struct ctl_row *row) {
    const struct schema *schema = row->application->schema;
    if (schema && row->table == &row->application->tables[schema->table_count])
        return; /* the application's change counter */
    ++*(size_t *)count;
    printf("%s/%s ", row->application->name, row->table->name);
    if (!row->is_json) {
        ctl_terminal_inline(row->key);
        putchar(' ');
    }
    puts(row->value);
}

static int show(const struct ctl_options *options, const char *file, const char *name,
                const char *table) {
    struct state state = {.text = ""};
    long status = fetch(options->nodes[0], file);
    if (status != 200) {
        fprintf(
            stderr, "maroonctl: %s: %s\n", options->nodes[0],
            ctl_http_no_node(
                status
                    ? "the node did not send its state; check --identity-file or --admin-token-file"
                    : "no node answers; check --admin (the node of `app dev` is at "
                      "127.0.0.1:3001)"));
        return 1;
    }
    restore_code_open(&state.code, file);
    int error = read_state(&state, options->config, file);
    size_t count = 0;
    if (!error)
        ctl_rows_visit(state.runtime, name, table, print_row, &count);
    if (error)
        fprintf(stderr, "maroonctl: %s\n", *state.text ? state.text : mrn_error_text(error));
    else if (!count)
        fprintf(stderr, "maroonctl: there are no such rows\n");
    runtime_close(state.runtime);
    restore_code_close(&state.code);
    return count ? 0 : 1;
}

int app_rows(const struct ctl_options *options, const char *name, const char *table) {
    const char *room = getenv("TMPDIR");
    char file[APP_PATH_BYTES];
    snprintf(file, sizeof file, "%.900s/maroonctl-XXXXXX", room && *room ? room : "/tmp");
    int fd = mkstemp(file);
    if (fd < 0) {
        fprintf(stderr, "maroonctl: %s: %s\n", file, strerror(errno));
        return 1;
    }
    close(fd);
    int status = show(options, file, name, table);
    (void)unlink(file);
    return status;
}
