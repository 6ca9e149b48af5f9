#include "ctl/bench/bench_command.h"

#include <arpa/inet.h>
#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/buffer.h"
#include "ctl/ctl_app.h"
#include "ctl/ctl_commands.h"
#include "ctl/ctl_discovery.h"
#include "ctl/ctl_progress.h"

#define PROGRAM "maroon-bench"
#define DEFAULT_DURATION_S 10
#define DEFAULT_WARM_UP_S 1
#define RATE_MAX 10000000
#define SECONDS_MAX (365 * 86400)
#define FIRST_SETTING 2 /* among the words */

static bool is_given(const struct ctl_options *options, const char *flag) {
    return options->given[ctl_flag_index(ctl_flag_find(flag))];
}

static bool has_setting(const struct ctl_options *options, const char *prefix) {
    for (uint32_t i = FIRST_SETTING; i < options->word_count; i++)
        if (strncmp(options->words[i], prefix, strlen(prefix)) == 0)
            return true;
    return false;
}

/* Returns NULL if the command line is valid. */
static const char *find_problem(const struct ctl_options *options) {
    static char problem[256];
    const struct ctl_bench_flags *flags = &options->bench;
    const struct {
        const char *flag;
        uint64_t value, least, greatest;
    } numbers[] = {{"--rate", flags->rate, 1, RATE_MAX},
                   {"--in-flight", flags->in_flight, 1, BENCH_IN_FLIGHT_MAX},
                   {"--duration-s", flags->duration_s, 1, SECONDS_MAX},
                   {"--warm-up-s", flags->warm_up_s, 0, SECONDS_MAX},
                   {"--count", options->count, 1, INT64_MAX}};
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
        const bool fits =
            numbers[i].value >= numbers[i].least && numbers[i].value <= numbers[i].greatest;
        if (fits || !is_given(options, numbers[i].flag))
            continue;
        snprintf(problem, sizeof problem,
                 "%s must be from %" PRIu64 " to %" PRIu64 ", not %" PRIu64, numbers[i].flag,
                 numbers[i].least, numbers[i].greatest, numbers[i].value);
        return problem;
    }
    for (uint32_t i = FIRST_SETTING; i < options->word_count; i++) {
        if (strchr(options->words[i], '=') && options->words[i][0] != '{')
            continue;
        snprintf(
            problem, sizeof problem,
            "\"%.80s\" is not a setting of the form KEY=VALUE; give the template with --request",
            options->words[i]);
        return problem;
    }
    return NULL;
}

/* Returns NULL if a text is not UTF-8. */
static char *describe_job(const struct ctl_options *options) {
    const struct ctl_bench_flags *flags = &options->bench;
    uint64_t in_flight = flags->in_flight, seed = flags->seed;
    uint64_t warm_up_s = flags->warm_up_s, duration_s = flags->duration_s;
    if (in_flight == 0)
        in_flight = flags->rate ? BENCH_IN_FLIGHT_MAX : 1;
    if (duration_s == 0)
        duration_s = options->count ? SECONDS_MAX : DEFAULT_DURATION_S;
    /* With a count, the user expects exactly that many calls. */
    if (!is_given(options, "--warm-up-s"))
        warm_up_s = options->count ? 0 : DEFAULT_WARM_UP_S;
    if (!is_given(options, "--seed"))
        randombytes_buf(&seed, sizeof seed);

    json_t *job = json_pack(BENCH_JOB_FORMAT, options->words[1], flags->caller ? flags->caller : "",
                            options->roles, flags->claims, flags->plot ? flags->plot : "",
                            (json_int_t)flags->rate, (json_int_t)in_flight, (json_int_t)warm_up_s,
                            (json_int_t)duration_s, (json_int_t)options->count, (json_int_t)seed,
                            flags->ordered, options->json);
    char *text = job ? ctl_must(json_dumps(job, JSON_COMPACT)) : NULL;
    json_decref(job);
    return text;
}

/* `address` is the node's own HOST:PORT, and `admin` is where maroonctl has reached the cluster. */
static void add_node_url(struct buffer *urls, const char *address, const char *admin) {
    const char *port = strrchr(address, ':');
    if (!port)
        return; /* The member has never started. */

    /* A node that runs alone reports the loopback address, even if it listens on all addresses. */
    const bool is_remote = strncmp(admin, "127.", strlen("127.")) != 0;
    const bool is_loopback = strncmp(address, "127.0.0.1:", strlen("127.0.0.1:")) == 0;
    const char *reachable = is_loopback && is_remote ? admin : address;
    char host[CTL_ADDRESS_BYTES];
    struct in_addr ipv4;
    if (reachable[0] == '[') /* The fabrics have no IPv6. */
        reachable = address;
    snprintf(host, sizeof host, "%.*s", (int)strcspn(reachable, ":"), reachable);
    buffer_printf(urls, "/%s/%s/udp/%s,", inet_pton(AF_INET, host, &ipv4) ? "ip4" : "dns4", host,
                  port + 1);
}

static bool discover_nodes(const struct ctl_options *options, struct buffer *urls) {
    struct ctl_discovery discovery;
    ctl_discovery_open(&discovery, options);
    (void)ctl_discovery_find_leader(&discovery);
    const json_t *peers = json_object_get(discovery.status, "peers");
    const size_t empty_bytes = urls->length_bytes;
    for (size_t i = 0; i < json_array_size(peers); i++)
        add_node_url(urls, ctl_text(json_array_get(peers, i), "address"), discovery.address);

    const bool is_found = urls->length_bytes > empty_bytes;
    if (is_found)
        urls->length_bytes--; /* the last comma */
    else
        (void)ctl_fail("cannot find the nodes: %s; give --admin, or the setting node-urls",
                       discovery.status ? "the cluster reports no addresses" : discovery.problem);
    ctl_discovery_close(&discovery);
    return is_found;
}

/* In a build directory, the program is beside maroonctl. */
static void find_program(char ret_path[APP_PATH_BYTES]) {
    char directory[APP_PATH_BYTES - 64];
    app_own_directory(directory, sizeof directory);
    snprintf(ret_path, APP_PATH_BYTES, "%s/" PROGRAM, directory);
    if (access(ret_path, X_OK) != 0)
        snprintf(ret_path, APP_PATH_BYTES, "%s/../libexec/maroon/" PROGRAM, directory);
}

static void execute(const struct ctl_options *options, const char *job, struct buffer *urls) {
    char program[APP_PATH_BYTES];
    char identity[sizeof "identity-file=" + sizeof options->config->identity_file];
    const char *arguments[CTL_WORDS_MAX + 4] = {program, job,
                                                options->request ? options->request : "{}"};
    size_t count = 3;
    for (uint32_t i = FIRST_SETTING; i < options->word_count; i++)
        arguments[count++] = options->words[i];
    if (urls->length_bytes > 0)
        arguments[count++] = buffer_text(urls);
    snprintf(identity, sizeof identity, "identity-file=%s", options->config->identity_file);
    if (options->config->identity_file[0] && !has_setting(options, "identity-file="))
        arguments[count++] = identity;

    find_program(program);
    ctl_http_close();
    execv(program, (char *const *)(uintptr_t)arguments);
    (void)ctl_fail("cannot run %s: %s", program, strerror(errno));
}

int ctl_bench(const struct ctl_options *options) {
    const char *problem = find_problem(options);
    if (problem)
        return ctl_command_misused(options->command, problem);
    char *job = describe_job(options);
    if (!job)
        return ctl_command_misused(options->command, "an argument is not valid UTF-8");

    struct buffer urls = {0};
    bool has_nodes = has_setting(options, "node-urls=");
    if (!has_nodes) {
        /* A configuration file may have both keys. The flag --admin then decides. */
        const enum config_source source = config_source_of(options->config, "node-urls");
        const bool prefers_admin = config_source_of(options->config, "admin") > source;
        buffer_add_text(&urls, "node-urls=");
        has_nodes = source != CONFIG_SOURCE_DEFAULT && !prefers_admin;
        if (has_nodes)
            buffer_add_text(&urls, options->config->node_urls);
    }
    if (has_nodes || discover_nodes(options, &urls))
        execute(options, job, &urls);
    buffer_free(&urls);
    free(job);
    return 1;
}
