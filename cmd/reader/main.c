/* maroon-reader: reads the configuration, starts the parts in order, and stops them on a signal. */
#include <curl/curl.h>
#include <errno.h>
#include <jansson.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "applications/applications.h"
#include "common/clock.h"
#include "common/files.h"
#include "common/http/otlp.h"
#include "common/log.h"
#include "common/log_relay.h"
#include "common/thread_stacks.h"
#include "config/config.h"
#include "controlplane/admin/admin_access.h"
#include "maroon/error.h"
#include "reader/console/method_history.h"
#include "reader/follower.h"
#include "reader/nodes.h"
#include "reader/reader_private.h"
#include "reader/recorder.h"
#include "reader/server.h"
#include "reader/tracing.h"
#include "runtime/crash.h"
#include "security/security.h"

#define TICK_MS 100
#define PATH_BYTES 512

static _Atomic bool signaled;

static void on_signal(int number) {
    (void)number;
    atomic_store(&signaled, true);
}

static void handle_signals(void) {
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    (void)sigaction(SIGTERM, &action, NULL);
    (void)sigaction(SIGINT, &action, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
}

/* The lock has the name of a node's, so that the two cannot share a directory. */
static bool lock_directory(const char *directory) {
    char path[PATH_BYTES];
    int fd;
    for (size_t end = 1; directory[end - 1]; end++) {
        if (directory[end] && directory[end] != '/')
            continue;
        snprintf(path, sizeof path, "%.*s", (int)end, directory);
        if (mkdir(path, 0700) && errno != EEXIST && !directory[end])
            return !files_failed(path, "create");
    }
    int error = files_lock(directory, "control.lock", &fd);
    if (error)
        mrn_log_error(
            "data_dir_unusable", "path=%s why=%s", mrn_log_quote(directory),
            mrn_log_quote(error == MRN_ERR_EXISTS
                              ? "another reader or a node uses it: choose another data-dir"
                              : strerror(errno)));
    return !error;
}

static bool open_files(struct reader *reader) {
    const struct config *config = reader->config;
    char path[PATH_BYTES], why[READER_ERROR_BYTES];
    if (!lock_directory(config->data_dir))
        return false;
    snprintf(path, sizeof path, "%s/code", config->data_dir);
    if (!applications_prepare(path, why)) {
        mrn_log_error("no_machine_code", "why=%s", mrn_log_quote(why));
        return false;
    }
    snprintf(path, sizeof path, "%s/changes", config->data_dir);
    if (recorder_open(path, config->changes_bytes, &reader->recorder, why)) {
        mrn_log_error("data_dir_unusable", "path=%s why=%s", mrn_log_quote(path),
                      mrn_log_quote(why));
        return false;
    }
    return true;
}

/* The lag is the time since the reader last had every epoch that the nodes had reported. */
static void measure_lag(struct reader *reader, uint64_t *current_ms) {
    struct nodes_view view;
    uint64_t now_ms = clock_now_ms();
    nodes_view(reader->nodes, &view);
    struct reader_status *status = reader_status_begin(reader);
    if (status->phase == READER_FOLLOWING && view.cluster_id &&
        status->position.epoch >= view.newest_epoch) {
        *current_ms = now_ms;
        status->was_current = true;
    }
    status->lag_ms = now_ms - *current_ms;
    reader_status_end(reader);
}

static int run(struct reader *reader, struct loop *loop) {
    struct server *server = NULL;
    struct follower *follower = NULL;
    uint64_t current_ms = clock_now_ms();
    if (open_files(reader) && !nodes_open(reader, loop, &reader->nodes) &&
        method_history_open(reader, loop) && !server_open(reader, loop, &server)) {
        tracing_start(reader->config->data_dir);
        follower = follower_start(reader);
    }
    reader->server = server;
    if (!follower)
        mrn_log_error("reader_not_started", "do=\"see the errors above\"");
    while (follower && !atomic_load(&signaled)) {
        loop_run_once(loop, TICK_MS);
        measure_lag(reader, &current_ms);
    }
    reader_stop(reader);
    server_close(server);
    follower_join(follower);
    method_history_close();
    otlp_stop();
    nodes_close(reader->nodes);
    recorder_close(reader->recorder);
    return follower ? 0 : 1;
}

static bool check_files(const struct config *config, char ret_error[CONFIG_ERROR_BYTES]) {
    char token[ADMIN_TOKEN_BYTES];
    return applications_choose_served(config->applications, ret_error) &&
           !security_check_config(config, NULL, ret_error) &&
           otlp_configure(config->otlp_endpoint, config->otlp_headers_file,
                          config->otlp_service_name, ret_error, CONFIG_ERROR_BYTES) &&
           (!config->admin_token_file[0] ||
            !admin_token_read(config->admin_token_file, token, ret_error));
}

static void warn_about_hosts(struct security *security) {
    struct identity *identity = security_identity(security);
    if (identity && !identity_facts(identity)->hosts[0] && !identity_facts(identity)->has_node_name)
        mrn_log_warning(
            "identity_without_host",
            "do=\"issue the reader's certificate with --host, or clients cannot verify it\"");
    identity_release(identity);
}

int main(int argc, char **argv) {
    static struct config config;
    static struct reader reader;
    char why[CONFIG_ERROR_BYTES];
    thread_stacks_init(main, argc, argv);
    int error = config_load(&config, CONFIG_READER, argc, argv, environ, why);
    if (!error && config.action == CONFIG_HELP) {
        config_print_help(CONFIG_READER, stdout);
        return 0;
    }
    if (!error && config.action == CONFIG_VERSION) {
        config_print_version(CONFIG_READER, stdout);
        return 0;
    }
    if (error || !check_files(&config, why)) {
        fprintf(stderr, "maroon-reader: %s\n", why);
        return 2;
    }
    if (config.action == CONFIG_CHECK) {
        config_print(&config, stdout);
        return 0;
    }
    (void)log_relay_start();
    crash_handler_install(NULL);
    mrn_log_set_level((enum mrn_log_level)(MRN_LOG_ERROR - (int)config.log_level));
    log_from_config(&config);
    handle_signals();
    reader_init(&reader, &config);
    if (security_open_from_config(&config, IDENTITY_ROLE_DATA, &reader.security, why)) {
        mrn_log_error("identity_refused", "why=%s", mrn_log_quote(why));
        return 2;
    }
    warn_about_hosts(reader.security);
    struct loop *loop = loop_create();
    if (!loop || sodium_init() < 0 || curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) {
        mrn_log_error("reader_not_started", "why=\"out of memory or file descriptors\"");
        return 1;
    }
    json_object_seed(0);
    int status = run(&reader, loop);
    loop_destroy(loop);
    security_close(reader.security);
    curl_global_cleanup();
    return status;
}
