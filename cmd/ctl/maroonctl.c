/* maroonctl: the operator's tool. Asks nodes over their admin HTTP. */
#include <curl/curl.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "applications/applications.h"
#include "common/buffer.h"
#include "common/thread_stacks.h"
#include "ctl/ctl.h"
#include "ctl/ctl_help.h"
#include "ctl/ctl_partitions.h"
#include "ctl/ctl_progress.h"
#include "ctl/ctl_terminal.h"
#include "runtime/crash.h"
#include "transcode/names.h"

/* Returns false after reporting an invalid command line. */
static bool read_command(struct ctl_options *ret_options, struct config *config) {
    char text[CONFIG_ERROR_BYTES];
    if (!ctl_options_read(ret_options, config, text)) {
        fprintf(stderr, "maroonctl: %s\nRun `maroonctl --help` for usage.\n", text);
        return false;
    }
    if (ret_options->word_count == 0) {
        ctl_help_overview(stderr);
        return false;
    }
    ret_options->command = ctl_command_check(ret_options);
    return ret_options->command != NULL;
}

static void *reallocate_or_exit(void *memory, size_t size_bytes) {
    return ctl_must(realloc(memory, size_bytes));
}

int main(int argc, char **argv) {
    static struct config config;
    struct ctl_options options;
    char text[CONFIG_ERROR_BYTES];
    thread_stacks_init(main, argc, argv);
    crash_handler_install(NULL);
    buffer_set_allocator(reallocate_or_exit);
    if (config_load(&config, CONFIG_CTL, argc, argv, environ, text)) {
        fprintf(stderr, "maroonctl: %s\n", text);
        return 2;
    }
    if (config.action == CONFIG_HELP || config.action == CONFIG_VERSION) {
        config.action == CONFIG_HELP ? ctl_help_for(argc, argv)
                                     : config_print_version(CONFIG_CTL, stdout);
        return 0;
    }
    if (config.action == CONFIG_CHECK) {
        config_print(&config, stdout);
        if (config.argument_count > 0)
            (void)read_command(&options, &config);
        return 0;
    }
    fputs(config.notes, stderr);
    if (!applications_choose(config.applications, text) ||
        transcode_names_read_all(applications_schema)) {
        fprintf(stderr, "maroonctl: %s\n", text);
        return 2;
    }
    if (!read_command(&options, &config))
        return 2;
    if (!options.command->raw_streams) {
        ctl_terminal_protect();
        ctl_progress_enable(true);
    }
    curl_global_init(CURL_GLOBAL_DEFAULT);
    int status = ctl_partitions_run(&options);
    ctl_progress_end();
    ctl_http_close();
    curl_global_cleanup();
    if (fflush(stdout) || ferror(stdout)) {
        fprintf(stderr, "maroonctl: cannot write to standard output: %s\n", strerror(errno));
        return status ? status : 1;
    }
    return status;
}
