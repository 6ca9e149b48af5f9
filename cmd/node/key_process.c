#include "node/key_process.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <sched.h>
#include <signal.h>
#include <sodium.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "applications/applications.h"
#include "common/decimal.h"
#include "common/files.h"
#include "common/log.h"
#include "controlplane/dump/dump_object.h"
#include "controlplane/from_config.h"
#include "controlplane/restore/restore_key_file.h"
#include <maroon/error.h>

#define COMMAND "recreate-key-file"
#define SCRATCH_FOLDER "recreate"
#define POLL_US 20000

/* The child's own arguments, which precede the node's. */
enum argument {
    ARGUMENT_COMMAND = 1,
    ARGUMENT_NAME,
    ARGUMENT_CLUSTER_ID,
    ARGUMENT_DURABILITY,
    ARGUMENT_DIRECTORY,
    ARGUMENT_COUNT
};

enum { EXIT_UNAVAILABLE = 1, EXIT_NO_COPY = 3, EXIT_NO_SPACE };

static char *own_arguments[ARGUMENT_COUNT];
static char **node_arguments;
static int node_argument_count;
static cpu_set_t cpus; /* from before any thread was pinned */
static pthread_mutex_t one_child = PTHREAD_MUTEX_INITIALIZER;

bool key_process_prepare(int *argc, char ***argv) {
    node_arguments = *argv;
    node_argument_count = *argc;
    (void)sched_getaffinity(0, sizeof cpus, &cpus);
    if (*argc < ARGUMENT_COUNT || strcmp((*argv)[ARGUMENT_COMMAND], COMMAND) != 0)
        return false;

    memcpy(own_arguments, *argv, sizeof own_arguments);
    *argc -= ARGUMENT_COUNT - 1;
    *argv += ARGUMENT_COUNT - 1;
    (*argv)[0] = own_arguments[0];
    return true;
}

static void make_scratch_path(const char *data_dir, char ret_path[PATH_MAX]) {
    snprintf(ret_path, PATH_MAX, "%s/" SCRATCH_FOLDER, data_dir);
}

void key_process_clean(const char *data_dir) {
    char scratch[PATH_MAX];
    make_scratch_path(data_dir, scratch);
    files_remove_tree(scratch);
}

/* ---- the child ---- */

static void yield_to_node(void) {
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    (void)prctl(PR_SET_NAME, "key-recreate");
    (void)close_range(STDERR_FILENO + 1, UINT_MAX, 0); /* DPDK's are inherited */
    const int fd = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
    if (fd >= 0) {
        (void)!write(fd, "1000", 4);
        close(fd);
    }
}

int key_process_main(const struct config *config) {
    static struct control_config control;
    char scratch[PATH_MAX], code[PATH_MAX], why[APPLICATIONS_ERROR_BYTES], text[DUMP_TEXT_BYTES];
    struct key_file_name name;
    uint64_t cluster_id;
    if (sodium_init() < 0 || !key_file_name_parse(own_arguments[ARGUMENT_NAME], &name) ||
        !decimal_read(own_arguments[ARGUMENT_CLUSTER_ID], &cluster_id))
        return EXIT_UNAVAILABLE;
    yield_to_node();
    control_from_config(config, &control);
    control.durable = strcmp(own_arguments[ARGUMENT_DURABILITY], "disk") == 0;
    snprintf(code, sizeof code, "%s/code", config->data_dir);
    (void)applications_prepare(code, why); /* a replay would report the failure */
    make_scratch_path(config->data_dir, scratch);
    (void)mkdir(scratch, 0700);

    const int error = restore_key_file(&control, cluster_id, &name,
                                       own_arguments[ARGUMENT_DIRECTORY], scratch, text);
    if (!error)
        return 0;
    mrn_log_warning("key_file_not_recreated", "name=%s error=%s why=%s",
                    own_arguments[ARGUMENT_NAME], mrn_error_name(error), mrn_log_quote(text));
    if (error == MRN_ERR_CORRUPT)
        return EXIT_NO_COPY;
    return error == MRN_ERR_NO_SPACE ? EXIT_NO_SPACE : EXIT_UNAVAILABLE;
}

/* ---- the node ---- */

/* Returns the child's id, or -1 with errno. */
static pid_t start_child(const struct key_sources *sources, const struct key_file_name *name,
                         const char *directory) {
    char digits[KEY_FILE_TEXT_BYTES], cluster_id[24];
    const char **arguments =
        calloc((size_t)node_argument_count + ARGUMENT_COUNT, sizeof *arguments);
    if (arguments == NULL)
        return -1;
    key_file_name_text(name, digits);
    snprintf(cluster_id, sizeof cluster_id, "%" PRIu64, sources->cluster_id);
    arguments[0] = node_arguments[0];
    arguments[ARGUMENT_COMMAND] = COMMAND;
    arguments[ARGUMENT_NAME] = digits;
    arguments[ARGUMENT_CLUSTER_ID] = cluster_id;
    arguments[ARGUMENT_DURABILITY] = sources->config->durable ? "disk" : "memory";
    arguments[ARGUMENT_DIRECTORY] = directory;
    for (int i = 1; i < node_argument_count; i++)
        arguments[ARGUMENT_COUNT + i - 1] = node_arguments[i];

    /* This path stays the running program, even after a package has replaced its file. */
    pid_t child;
    const int number =
        posix_spawn(&child, "/proc/self/exe", NULL, NULL, (char *const *)arguments, environ);
    free(arguments);
    errno = number;
    if (number)
        return -1;
    (void)sched_setaffinity(child, sizeof cpus, &cpus);
    return child;
}

static int wait_for_child(const struct key_sources *sources, pid_t child) {
    int status = 0;
    pid_t ended;
    while ((ended = waitpid(child, &status, WNOHANG)) == 0) {
        if (key_sources_are_stopped(sources))
            (void)kill(child, SIGKILL);
        (void)usleep(POLL_US);
    }

    if (ended != child || !WIFEXITED(status))
        return key_sources_are_stopped(sources) ? MRN_ERR_CLOSED : MRN_ERR_UNAVAILABLE;
    switch (WEXITSTATUS(status)) {
    case 0: return 0;
    case EXIT_NO_COPY: return MRN_ERR_CORRUPT;
    case EXIT_NO_SPACE: return MRN_ERR_NO_SPACE;
    default: return MRN_ERR_UNAVAILABLE; /* any exit status is possible */
    }
}

int key_process_run(const struct key_sources *sources, const struct key_file_name *name,
                    const char *directory) {
    const struct control_config *config = sources->config;
    const bool has_store = config->store.url != NULL && *config->store.url;
    if (!has_store && !config->durable)
        return MRN_ERR_CORRUPT;
    if (key_sources_are_stopped(sources))
        return MRN_ERR_CLOSED;

    int error = 0;
    pthread_mutex_lock(&one_child);
    if (key_file_verify(directory, name)) { /* another thread's child may have written it */
        const pid_t child = start_child(sources, name, directory);
        error = child < 0 ? MRN_ERR_UNAVAILABLE : wait_for_child(sources, child);
        key_process_clean(config->data_dir);
    }
    pthread_mutex_unlock(&one_child);
    return error;
}
