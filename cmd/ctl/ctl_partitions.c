#include "ctl/ctl_partitions.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/decimal.h"
#include "controlplane/admin/admin_access.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_discovery.h"
#include "ctl/ctl_http.h"

static const struct supported {
    const char *command;
    bool runs_once;
} SUPPORTED[] = {{"app deploy", true},  {"app activate", true}, {"app versions", false},
                 {"app config", false}, {"app prune", false},   {"set", false}};

struct partition {
    struct config config;
    struct ctl_options options;
    char token[ADMIN_TOKEN_BYTES];
    uint64_t known_count, span_s; /* its settings `partitions` and `idempotency-span-s` */
};

static struct partition listed[CTL_PARTITIONS_MAX]; /* in the order of the flag */
static struct partition *by_number[CTL_PARTITIONS_MAX];
static uint32_t partition_count;

static bool read_token(const struct config *config, char ret_token[ADMIN_TOKEN_BYTES]) {
    char error[CONFIG_ERROR_BYTES];
    if (!config->admin_token_file[0] ||
        !admin_token_read(config->admin_token_file, ret_token, error))
        return true;
    fprintf(stderr, "maroonctl: %s\n", error);
    return false;
}

static void use_credentials(const struct config *config, const char *token) {
    ctl_http_close();
    ctl_http_authorize(token);
    ctl_tls_use(config->identity_file);
}

/* ---- the files ---- */

/* The environment is not read, because $MAROON_ADMIN would override every file. Only credentials are
 * inherited, by a file that has none. */
static bool load(struct partition *partition, const struct ctl_options *common, char *file) {
    char error[CONFIG_ERROR_BYTES], program[] = "maroonctl", flag[] = "--config";
    char *const arguments[] = {program, flag, file, NULL};
    struct config *config = &partition->config;
    if (config_load(config, CONFIG_CTL, 3, arguments, NULL, error)) {
        fprintf(stderr, "maroonctl: %s\n", error);
        return false;
    }
    fputs(config->notes, stderr);
    if (!config->identity_file[0] && !config->admin_token_file[0]) {
        strcpy(config->identity_file, common->config->identity_file);
        strcpy(config->admin_token_file, common->config->admin_token_file);
    }
    struct ctl_options own;
    if (!ctl_options_read(&own, config, error) || !own.given_nodes) {
        fprintf(stderr, "maroonctl: %s must set `admin` to the addresses of a partition's nodes\n",
                file);
        return false;
    }
    partition->options = *common;
    partition->options.config = config;
    partition->options.given_nodes = true;
    partition->options.node_count = own.node_count;
    memcpy(partition->options.nodes, own.nodes, sizeof own.nodes);
    return read_token(config, partition->token);
}

static bool load_all(const struct ctl_options *options) {
    char *files = ctl_must(strdup(options->partitions)), *rest = files;
    bool loaded = true;
    while (loaded && rest && partition_count < CTL_PARTITIONS_MAX)
        loaded = load(&listed[partition_count++], options, strsep(&rest, ","));
    if (loaded && rest)
        fprintf(stderr, "maroonctl: --partitions takes at most %d files\n", CTL_PARTITIONS_MAX);
    free(files);
    return loaded && !rest;
}

/* ---- which partitions they are ---- */

static bool identify(struct partition *partition) {
    struct ctl_options *options = &partition->options;
    const char *file = partition->config.config_file;
    use_credentials(&partition->config, partition->token);
    if (!ctl_discovery_follow_members(options))
        return false;
    partition->known_count = ctl_setting(options, "partitions");
    partition->span_s = ctl_setting(options, "idempotency-span-s");
    const uint64_t number = ctl_setting(options, "partition");
    if (partition->known_count == 0 || number >= CTL_PARTITIONS_MAX) {
        fprintf(stderr, "maroonctl: %s: %s\n", file,
                partition->span_s ? "this cluster does not support partitions; upgrade it first"
                                  : ctl_http_no_node("no node responds"));
        return false;
    }
    if (by_number[number]) {
        fprintf(stderr, "maroonctl: %s and %s are both partition %" PRIu64 "\n",
                by_number[number]->config.config_file, file, number);
        return false;
    }
    by_number[number] = partition;
    return true;
}

static bool sets(const struct ctl_options *options, const char *setting) {
    return !strcmp(options->command->name, "set") && !strcmp(options->words[1], setting);
}

/* The setting `partitions` cannot be lowered again, so a new value needs as many partitions. */
static bool are_complete(const struct ctl_options *options) {
    uint64_t expected = 0;
    if (sets(options, "partitions"))
        (void)decimal_read(options->words[2], &expected);
    for (uint32_t i = 0; i < partition_count; i++)
        expected = listed[i].known_count > expected ? listed[i].known_count : expected;
    uint32_t missing = 0;
    while (missing < partition_count && by_number[missing])
        missing++;
    if (missing == partition_count && missing >= expected)
        return true;
    fprintf(stderr,
            "maroonctl: partition %" PRIu32 " is missing; add its file to --partitions, or use "
            "--config for a single partition\n",
            missing);
    return false;
}

static void warn_about_settings(const struct ctl_options *options) {
    for (uint32_t i = 0; i < partition_count; i++) {
        if (by_number[i]->known_count < partition_count && !sets(options, "partitions"))
            fprintf(stderr,
                    "maroonctl: warning: partition %" PRIu32 " cannot call partition %" PRIu64
                    " until you run `maroonctl set partitions %" PRIu32 "`\n",
                    i, by_number[i]->known_count, partition_count);
        if (by_number[i]->span_s != by_number[0]->span_s && !sets(options, "idempotency-span-s"))
            fprintf(stderr,
                    "maroonctl: warning: idempotency-span-s is %" PRIu64 " in partition 0 but "
                    "%" PRIu64 " in partition %" PRIu32
                    ", so a call between them could run twice; set the same value in all\n",
                    by_number[0]->span_s, by_number[i]->span_s, i);
    }
}

/* ---- commands ---- */

uint32_t ctl_partitions_count(const struct ctl_options *options) {
    return options->partitions ? partition_count : 1;
}

const struct ctl_options *ctl_partitions_select(const struct ctl_options *options,
                                                uint32_t number) {
    if (!options->partitions)
        return options;
    use_credentials(&by_number[number]->config, by_number[number]->token);
    return &by_number[number]->options;
}

const struct ctl_options *ctl_partitions_announce(const struct ctl_options *options,
                                                  uint32_t number) {
    if (options->partitions) {
        (void)fflush(stdout);
        fprintf(options->json ? stderr : stdout, "== partition %" PRIu32 " (%s)\n", number,
                by_number[number]->config.config_file);
        (void)fflush(stdout); /* errors follow their heading */
    }
    return ctl_partitions_select(options, number);
}

static int run_in_each(const struct ctl_options *options) {
    for (uint32_t i = 0; i < partition_count; i++) {
        const int status = options->command->run(ctl_partitions_announce(options, i));
        (void)fflush(stdout);
        if (status == 1)
            fprintf(stderr,
                    "maroonctl: stopped at partition %" PRIu32 ", with %" PRIu32 " of %" PRIu32
                    " done; fix the cause, and run the command again\n",
                    i, i, partition_count);
        if (status)
            return status;
    }
    return 0;
}

static bool only_reads(const struct ctl_options *options) {
    const char *name = options->command->name;
    return !strcmp(name, "app versions") ||
           (!strcmp(name, "app config") && !strcmp(options->words[2], "show"));
}

/* Skips the partitions that were not identified, and continues after a failure. */
static int read_from_each(const struct ctl_options *options) {
    int status = 0;
    for (uint32_t i = 0; i < CTL_PARTITIONS_MAX; i++) {
        const int own =
            by_number[i] ? options->command->run(ctl_partitions_announce(options, i)) : 0;
        status = status ? status : own;
    }
    return status;
}

static int run_in_all(const struct ctl_options *options) {
    const struct supported *supported = NULL;
    for (size_t i = 0; i < sizeof SUPPORTED / sizeof *SUPPORTED; i++)
        if (!strcmp(SUPPORTED[i].command, options->command->name))
            supported = &SUPPORTED[i];
    if (!supported)
        return ctl_command_misused(options->command,
                                   "--partitions is not supported; select one with --config");
    if (config_source_of(options->config, "admin") == CONFIG_SOURCE_FLAG)
        return ctl_command_misused(options->command, "give --partitions or --admin, not both");
    if (!load_all(options))
        return 2;
    bool found = true;
    for (uint32_t i = 0; i < partition_count; i++)
        found &= identify(&listed[i]);
    found = found && are_complete(options);
    if (found)
        warn_about_settings(options);
    if (only_reads(options)) {
        const int status = read_from_each(options);
        return found ? status : 1;
    }
    if (!found) {
        fputs("maroonctl: no partition was changed\n", stderr);
        return 1;
    }
    return supported->runs_once ? options->command->run(options) : run_in_each(options);
}

int ctl_partitions_run(struct ctl_options *options) {
    char token[ADMIN_TOKEN_BYTES] = "";
    if (options->partitions)
        return run_in_all(options);
    if (!read_token(options->config, token))
        return 2;
    use_credentials(options->config, token);
    return ctl_discovery_follow_members(options) ? options->command->run(options) : 1;
}
