/* config: precedence, refusals and what is derived. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "config/config.h"
#include <maroon/error.h>

#define ARGS_MAX 32

static struct config config;
static char error_text[CONFIG_ERROR_BYTES];
static char path[] = "/tmp/maroon-test-config-XXXXXX";

/* Loads with the words of `line` (split at spaces) and the given environment. */
static int load_with(enum config_program program, const char *line, char *const environment[]) {
    static char words[1024];
    static char *argv[ARGS_MAX]; /* eal_args points into it */
    int argc = 1;
    memset(argv, 0, sizeof argv);
    argv[0] = words;
    snprintf(words, sizeof words, "%s", line);
    for (char *word = strtok(words, " "); word != NULL; word = strtok(NULL, " "))
        argv[argc++] = word;
    return config_load(&config, program, argc, argv, environment, error_text);
}

static int load(enum config_program program, const char *line) {
    return load_with(program, line, NULL);
}

static void write_file(const char *text) {
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static void assert_mentions(const char *part) {
    if (strstr(error_text, part) == NULL)
        fail_msg("\"%s\" does not mention \"%s\"", error_text, part);
}

/* A refusal is one line that names what it is about. */
static void assert_refused(enum config_program program, const char *line, int code,
                           const char *part) {
    int got = load(program, line);
    if (got != code)
        fail_msg("%s: returned %d", line, got);
    assert_mentions(part);
    assert_null(strchr(error_text, '\n'));
}

static void test_defaults_are_a_single_node(void **state) {
    (void)state;
    assert_int_equal(load(CONFIG_NODE, ""), 0);
    assert_int_equal(config.action, CONFIG_RUN);
    assert_int_equal(config.node_count, 1);
    assert_int_equal(config.quorum, 1);
    assert_int_equal(config.port, 3000);
    assert_int_equal(config.arbiter, CONFIG_ARBITER_EMBEDDED);
    assert_int_equal(config.durability, CONFIG_DURABILITY_MEMORY);
    assert_int_equal(config.fabric, CONFIG_FABRIC_UDP);
    assert_int_equal(config.epochs_in_flight, 8);
    assert_int_equal(config.epoch_cap, 4096);
    assert_int_equal(config.window, 65536);
    assert_int_equal(config.election_timeout_floor_us, 5 * config.heartbeat_interval_us);
    assert_true(config.retain_bytes == UINT64_C(1) << 30);
    assert_string_equal(config.admin, "127.0.0.1:9100");
    assert_string_equal(config.data_dir, "./.maroon");
    assert_int_equal(config.eal_arg_count, 0);
    assert_null(config.eal_args[0]);
}

static void test_a_cluster_keeps_what_it_acknowledges_on_disk(void **state) {
    (void)state;
    const char *cluster = "--nodes /ip4/10.0.0.1/udp/3000,/ip4/10.0.0.2/udp/3000,/ip4/10.0.0.3/udp/"
                          "3000 --etcd-endpoints http://10.0.0.9:2379";
    char line[256];
    assert_int_equal(load(CONFIG_NODE, cluster), 0);
    assert_int_equal(config.durability, CONFIG_DURABILITY_DISK);
    snprintf(line, sizeof line, "%s --durability memory", cluster);
    assert_int_equal(load(CONFIG_NODE, line), 0);
    assert_int_equal(config.durability, CONFIG_DURABILITY_MEMORY);
}

static void test_flag_over_environment_over_file(void **state) {
    (void)state;
    write_file("# a comment\nwindow = 1000   # of offsets\nepoch_cap = 2000\nport=3100\n"
               "epochs-in-flight = 2\n\n");
    char *environment[] = {"MAROON_EPOCH_CAP=3000", "PORT=3200",
                           "MAROON_WINDOW=", "MAROON_EPOCHS_IN_FLIGHT=3", NULL};
    char line[128];
    snprintf(line, sizeof line, "--config %s --epochs-in-flight=4 --poll busy", path);
    assert_int_equal(load_with(CONFIG_NODE, line, environment), 0);
    assert_int_equal(config.window, 1000); /* an empty variable is none */
    assert_int_equal(config.epoch_cap, 3000);
    assert_int_equal(config.port, 3200);
    assert_int_equal(config.epochs_in_flight, 4);
    assert_int_equal(config.poll, CONFIG_POLL_BUSY);
    assert_int_equal(config_source_of(&config, "window"), CONFIG_SOURCE_FILE);
    assert_int_equal(config_source_of(&config, "epoch-cap"), CONFIG_SOURCE_ENVIRONMENT);
    assert_int_equal(config_source_of(&config, "epochs_in_flight"), CONFIG_SOURCE_FLAG);
    assert_int_equal(config_source_of(&config, "retain_bytes"), CONFIG_SOURCE_DEFAULT);
    assert_string_equal(config.config_file, path);
}

static void test_full_name_goes_over_the_short_one(void **state) {
    (void)state;
    char *environment[] = {"PORT=3200", "MAROON_PORT=3300", "GATEWAY_PORT=1", NULL};
    assert_int_equal(load_with(CONFIG_NODE, "", environment), 0);
    assert_int_equal(config.port, 3300);
}

static void test_short_names_of_the_gateway(void **state) {
    (void)state;
    char *environment[] = {"KEY_RANGE=7", "NODE_URLS=/ip4/10.0.0.1/tcp/3000,/dns4/n2/udp/3001",
                           "GATEWAY_PORT=5001", "PORT=9", NULL};
    assert_int_equal(load_with(CONFIG_GATEWAY, "", environment), 0);
    assert_true(config.key_range == 7);
    assert_int_equal(config.http_port, 5001);
    assert_int_equal(config.node_count, 2);
    assert_int_equal(config.node[0].ipv4, 0x0a000001);
    assert_int_equal(config.node[0].port, 3000);
    assert_int_equal(config.node[1].ipv4, 0);
    assert_string_equal(config.node[1].host, "n2");
    assert_int_equal(load(CONFIG_GATEWAY, ""), 0);
    assert_true(config.key_range == CONFIG_RANGE_NONE);
    assert_int_equal(load(CONFIG_GATEWAY, "--key-range none"), 0);
    assert_true(config.key_range == CONFIG_RANGE_NONE);
}

static void test_refusals_name_source_key_and_allowed(void **state) {
    (void)state;
    assert_refused(CONFIG_NODE, "--epoch-cap 0", MRN_ERR_INVALID,
                   "flag: epoch-cap = \"0\" is not allowed; allowed: 1 to 4096 bodies");
    assert_refused(CONFIG_NODE, "--epoch-cap 4097", MRN_ERR_INVALID, "1 to 4096");
    assert_refused(CONFIG_NODE, "--epoch-cap 12x", MRN_ERR_INVALID, "12x");
    assert_refused(CONFIG_NODE, "--epoch-cap -1", MRN_ERR_INVALID, "-1");
    assert_refused(CONFIG_NODE, "--retain-bytes 99999999999999999999999", MRN_ERR_INVALID,
                   "retain-bytes");
    assert_refused(CONFIG_NODE, "--fabric ethernet", MRN_ERR_INVALID, "udp|af_packet|");
    assert_refused(CONFIG_NODE, "--cluster A/b", MRN_ERR_INVALID, "letters a-z");
    assert_refused(CONFIG_NODE, "--epoch-cop 5", MRN_ERR_NOT_FOUND, "unknown key \"--epoch-cop\"");
    assert_refused(CONFIG_NODE, "--http-port 5", MRN_ERR_NOT_FOUND, "another program's key");
    assert_refused(CONFIG_NODE, "--port", MRN_ERR_INVALID, "needs a value");
    assert_refused(CONFIG_GATEWAY, "--node-urls /ip4/127.0.0.1/udp/3000 --results-kept 15",
                   MRN_ERR_INVALID, "results-kept = 15: a gateway needs 16");
    assert_refused(CONFIG_NODE, "status", MRN_ERR_INVALID, "--key value");
    assert_refused(CONFIG_NODE, "--config /nonexistent/file", MRN_ERR_IO, "/nonexistent/file");
    char *typo[] = {"MAROON_EPOCH_COP=5", NULL};
    assert_int_equal(load_with(CONFIG_NODE, "", typo), MRN_ERR_NOT_FOUND);
    assert_mentions("MAROON_EPOCH_COP");
    char *bad[] = {"PORT=http", NULL};
    assert_int_equal(load_with(CONFIG_NODE, "", bad), MRN_ERR_INVALID);
    assert_mentions("environment: PORT = \"http\"");
    char secret[] = "--etcd-password 0123456789012345678901234567890123456789012345678901234567890"
                    "1234567890123456789012345678901234567890123456789012345678901234567890";
    assert_int_equal(load(CONFIG_NODE, secret), MRN_ERR_INVALID);
    assert_null(strstr(error_text, "0123456789"));
}

static void test_file_refusals_name_the_line(void **state) {
    (void)state;
    char line[128];
    snprintf(line, sizeof line, "--config=%s", path);
    write_file("window = 100\n\nnonsense\n");
    assert_int_equal(load(CONFIG_NODE, line), MRN_ERR_INVALID);
    assert_mentions(":3: \"nonsense\"");
    write_file("windom = 100\n");
    assert_int_equal(load(CONFIG_NODE, line), MRN_ERR_NOT_FOUND);
    assert_mentions(":1: unknown key \"windom\"");
    write_file("window = 5\n"); /* wrong, even where a flag would go over it */
    char with_flag[160];
    snprintf(with_flag, sizeof with_flag, "%s --window 100", line);
    assert_int_equal(load(CONFIG_NODE, with_flag), MRN_ERR_INVALID);
    write_file("http-port = 5001\nwindow = 100"); /* other programs' keys; no newline at the end */
    assert_int_equal(load(CONFIG_NODE, line), 0);
    assert_int_equal(config.window, 100);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    for (int i = 0; i < 40000; i++)
        fputc('#', file);
    fclose(file);
    assert_int_equal(load(CONFIG_NODE, line), MRN_ERR_INVALID);
    assert_mentions("longer than");
}

/* Loads a file of this text. */
static int load_text(const char *text) {
    char line[128];
    write_file(text);
    snprintf(line, sizeof line, "--config=%s", path);
    return load(CONFIG_NODE, line);
}

static void test_a_removed_key_names_its_replacement(void **state) {
    (void)state;
    char *environment[] = {"MAROON_SLICE_FLOOR_US=30000", NULL};
    assert_int_equal(load_with(CONFIG_NODE, "", environment), MRN_ERR_NOT_FOUND);
    assert_non_null(strstr(error_text, "MAROON_ELECTION_TIMEOUT_FLOOR_US"));
    assert_int_equal(load(CONFIG_NODE, "--slice-max-us 200000"), MRN_ERR_NOT_FOUND);
    assert_non_null(strstr(error_text, "--election-timeout-max-us"));
    assert_int_equal(load_text("slice-floor-us = 30000\n"), MRN_ERR_NOT_FOUND);
    assert_non_null(strstr(error_text, "election-timeout-floor-us"));
}

static void assert_notes(const char *part) {
    if (strstr(config.notes, part) == NULL)
        fail_msg("the notes \"%s\" do not mention \"%s\"", config.notes, part);
}

static void test_files_as_people_save_them(void **state) {
    (void)state;
    static const char *const same[] = {
        "port = 3111\nstate-bytes = 128M\ndata-dir = /srv/a b\nlog-level = debug\n",
        "\xef\xbb\xbfport=3111\r\nstate_bytes: 128 MiB\r\n\r\ndata-dir: /srv/a "
        "b\r\nlog-level:DEBUG",
        "port = 3111\rstate-bytes = 134217728\rdata-dir = /srv/a b\rlog-level = debug\r",
        "; comment\n\tport\t=\t'3111'\t# and why\nstate-bytes = \"0G\" \nstate-bytes = 128mib\n"
        "data-dir = \"/srv/a b\" # here\n log-level\xc2\xa0= Debug\xc2\xa0\n",
    };
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(load_text(same[i]), 0);
        assert_int_equal(config.port, 3111);
        assert_true(config.state_bytes == UINT64_C(128) << 20);
        assert_string_equal(config.data_dir, "/srv/a b");
        assert_int_equal(config.log_level, CONFIG_LOG_DEBUG);
        assert_string_equal(config.notes, "");
    }
    assert_int_equal(load_text(same[3]), MRN_ERR_INVALID); /* 0G is too little */
    assert_mentions(":3: state-bytes = \"0G\"");
    assert_int_equal(load_text("admin: 127.0.0.1:9111\nstore-path-style: yes\nport = 1\nport = 2"),
                     0);
    assert_string_equal(config.admin, "127.0.0.1:9111");
    assert_int_equal(config.store_path_style, CONFIG_ON);
    assert_int_equal(config.port, 2);
    assert_notes(":4: port stands in line 3, too");
    assert_int_equal(load_text(" \n# port = 1\n"), 0);
    assert_notes("sets nothing");
}

static void test_what_is_no_config_file_is_named(void **state) {
    (void)state;
    static const char wide[] = "\xff\xfep\0o\0r\0t\0=\0001\0\n";
    char line[128];
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fwrite(wide, 1, sizeof wide, file);
    fclose(file);
    snprintf(line, sizeof line, "--config=%s", path);
    assert_refused(CONFIG_NODE, line, MRN_ERR_INVALID, "UTF-16");
    assert_refused(CONFIG_NODE, "--config /tmp", MRN_ERR_IO, "/tmp: Is a directory");
    assert_int_equal(load_text("a = 1\n"), MRN_ERR_NOT_FOUND);
    assert_null(strstr(error_text, "did you mean"));
    assert_int_equal(load_text("\nprot = 1\n"), MRN_ERR_NOT_FOUND);
    assert_mentions(":2: unknown key \"prot\"; did you mean port?");
    assert_int_equal(load_text("MAROON_ADMIN = 1\n"), MRN_ERR_NOT_FOUND);
    assert_mentions("did you mean admin?");
    assert_int_equal(load_text("port = 1\nranges-max = 1000\n"), MRN_ERR_INVALID);
    assert_mentions("ranges-max = 1000 is not a power of two (/tmp/maroon-test-config-");
    assert_mentions(":2)");
    assert_int_equal(load_text("[node]\n"), MRN_ERR_INVALID);
    assert_mentions("no sections");
    assert_int_equal(load_text("data-dir = ${env:HOME}/data\n"), MRN_ERR_INVALID);
    assert_mentions("does not expand");
    assert_int_equal(load_text("etcd-password geheim\n"), MRN_ERR_INVALID);
    assert_null(strstr(error_text, "geheim"));
    assert_int_equal(load_text("data-dir = \"/srv\n"), MRN_ERR_INVALID);
    assert_mentions("quotes");
    assert_int_equal(load_text("data-dir = /a\x1b[2Jb\n"), MRN_ERR_INVALID);
    assert_mentions("\"/a?[2Jb\"");
    assert_refused(CONFIG_NODE, "--prot 1", MRN_ERR_NOT_FOUND, "did you mean --port?");
}

static void test_units(void **state) {
    (void)state;
    assert_int_equal(load_text("idle-epoch-ms = 30 s\nlease-ttl-s = 1min\nmemory-mb = 1G\n"
                               "heartbeat-interval-us = 2ms\nqueue-packets = 1024 packets\n"),
                     0);
    assert_int_equal(config.idle_epoch_ms, 30000);
    assert_int_equal(config.lease_ttl_s, 60);
    assert_int_equal(config.memory_mb, 1024);
    assert_int_equal(config.heartbeat_interval_us, 2000);
    assert_int_equal(config.queue_packets, 1024);
    static const char *const unclear[][2] = {
        {"state-bytes = 64MB", "write KiB, MiB"}, {"idle-epoch-ms = 5m", "write ms or min"},
        {"lease-ttl-s = 2500ms", "2500ms"},       {"state-bytes = 1.5G", "1.5G"},
        {"state-bytes = 67,108,864", "67,108"},   {"port = 3000 ms", "3000 ms"}};
    for (size_t i = 0; i < sizeof unclear / sizeof *unclear; i++) {
        assert_int_equal(load_text(unclear[i][0]), MRN_ERR_INVALID);
        assert_mentions(unclear[i][1]);
    }
}

static void test_passwords_are_not_guessed_at(void **state) {
    (void)state;
    assert_int_equal(load_text("etcd-password = \"a #b\"\n"), 0);
    assert_string_equal(config.etcd_password, "a #b");
    assert_notes("quotes around it");
    assert_int_equal(load_text("etcd-password = a #b\n"), 0);
    assert_string_equal(config.etcd_password, "a");
    assert_notes("ends before the #");
    assert_int_equal(load_text("etcd-password = \"a#b # why\n"), 0);
    assert_string_equal(config.etcd_password, "\"a#b");
    assert_null(strstr(config.notes, "a#b"));
}

/* docker run --env-file, and secrets made by echo, hand over what a shell would have taken off. */
static void test_values_that_no_shell_has_read(void **state) {
    (void)state;
    char *raw[] = {"MAROON_PORT=\"3111\"\r", "MAROON_DATA_DIR='/srv/a b'",
                   "MAROON_ETCD_PASSWORD=pw\n", NULL};
    assert_int_equal(
        load_with(CONFIG_NODE, "--etcd-endpoints http://127.0.0.1:2379 --etcd-user u", raw), 0);
    assert_int_equal(config.port, 3111);
    assert_string_equal(config.data_dir, "/srv/a b");
    assert_string_equal(config.etcd_password, "pw");
    assert_string_equal(config.notes, "");
    char *secret[] = {"MAROON_ETCD_PASSWORD=\"pw\"", NULL};
    assert_int_equal(load_with(CONFIG_NODE, "", secret), 0);
    assert_string_equal(config.etcd_password, "\"pw\"");
    assert_notes("MAROON_ETCD_PASSWORD: the quotes");
}

static void test_lists_and_urls_as_people_write_them(void **state) {
    (void)state;
    assert_int_equal(load_text("nodes = /ip4/10.0.0.1/udp/3000, /ip4/10.0.0.2/udp/3000/ ,\t"
                               "/dns4/n2/udp/3000\n"
                               "etcd-endpoints = http://10.0.0.1:2379/, https://e1:2379\n"
                               "store-endpoint = http://s3:9000/\n"
                               "cpus = 2, 3\n"
                               "admin = http://10.0.0.1:9100/\n"),
                     0);
    assert_string_equal(config.nodes,
                        "/ip4/10.0.0.1/udp/3000,/ip4/10.0.0.2/udp/3000,/dns4/n2/udp/3000");
    assert_string_equal(config.etcd_endpoints, "http://10.0.0.1:2379,https://e1:2379");
    assert_string_equal(config.store_endpoint, "http://s3:9000");
    assert_string_equal(config.cpus, "2,3");
    assert_string_equal(config.admin, "10.0.0.1:9100");
    char *environment[] = {"MAROON_ADMIN=http://n0:9100/, n1:9100", NULL};
    assert_int_equal(load_with(CONFIG_CTL, "status", environment), 0);
    assert_string_equal(config.admin, "n0:9100,n1:9100");
    static const char *const wrong[] = {"--etcd-endpoints http://e0:2379/v3",
                                        "--etcd-endpoints http://",
                                        "--etcd-endpoints /",
                                        "--admin https://n0:9100",
                                        "--admin http://",
                                        "--cpus 2/"};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        assert_refused(CONFIG_NODE, wrong[i], MRN_ERR_INVALID, "is not allowed");
}

/* Of the scripts beside the programs, in the environment of who works with them. */
static void test_variables_of_our_scripts_are_no_keys(void **state) {
    (void)state;
    char *ours[] = {"MAROON_CACHE=/srv/cache", "MAROON_IMAGE=maroon:local", NULL};
    assert_int_equal(load_with(CONFIG_NODE, "", ours), 0);
    assert_int_equal(load_with(CONFIG_GATEWAY, "", ours), 0);
    assert_string_equal(config.notes, "");
}

/* What Kubernetes gives every container where there are Services `maroon`, `maroon-http`. */
static void test_links_to_a_service_are_no_keys(void **state) {
    (void)state;
    char *links[] = {"MAROON_SERVICE_HOST=10.43.0.7",
                     "MAROON_SERVICE_PORT=3000",
                     "MAROON_SERVICE_PORT_INGRESS=3000",
                     "MAROON_PORT=tcp://10.43.0.7:3000",
                     "MAROON_PORT_3000_UDP=udp://10.43.0.7:3000",
                     "MAROON_PORT_3000_UDP_PROTO=udp",
                     "MAROON_PORT_3000_UDP_PORT=3000",
                     "MAROON_PORT_3000_UDP_ADDR=10.43.0.7",
                     "MAROON_HTTP_PORT=tcp://10.43.0.8:80",
                     "GATEWAY_PORT=tcp://10.43.0.8:80",
                     "PORT=3222",
                     NULL};
    assert_int_equal(load_with(CONFIG_NODE, "", links), 0);
    assert_int_equal(config.port, 3222);
    assert_notes("Kubernetes");
    assert_int_equal(load_with(CONFIG_GATEWAY, "", links), 0);
    assert_int_equal(config.http_port, 5000);
    char *typo[] = {"MAROON_PROT=3000", NULL};
    assert_int_equal(load_with(CONFIG_NODE, "", typo), MRN_ERR_NOT_FOUND);
    assert_mentions("did you mean MAROON_PORT?");
    assert_int_equal(load_with(CONFIG_CTL, "status", typo), 0); /* the node's environment */
    char *file[] = {"MAROON_CONFIG=/nonexistent", "MAROON_ADMIN=off", NULL};
    assert_int_equal(load_with(CONFIG_CTL, "status", file), 0);
    assert_string_equal(config.admin, "127.0.0.1:9100");
    assert_notes("/nonexistent");
}

#define THREE "--nodes /ip4/10.0.0.1/udp/3000,/ip4/10.0.0.2/udp/3000,/ip4/10.0.0.3/tcp/3005 "
#define ETCD "--etcd-endpoints http://127.0.0.1:2379 "

static void test_cluster_rules(void **state) {
    (void)state;
    assert_int_equal(load(CONFIG_NODE, THREE ETCD "--index 2"), 0);
    assert_int_equal(config.node_count, 3);
    assert_int_equal(config.quorum, 2);
    assert_int_equal(config.port, 3005); /* of its URL */
    assert_int_equal(config.own_ipv4, 0x0a000003);
    assert_int_equal(config.arbiter, CONFIG_ARBITER_ETCD);
    assert_string_equal(config.admin, "127.0.0.1:9102");
    assert_int_equal(load(CONFIG_NODE, THREE ETCD "--index 2 --port 4000 --address 10.9.0.1/16"),
                     0);
    assert_int_equal(config.port, 3005); /* the one that it listens on */
    assert_notes("port = 4000 is not used");
    assert_int_equal(config.own_ipv4, 0x0a090001);
    assert_int_equal(config.prefix_bits, 16);
    assert_int_equal(load(CONFIG_NODE, THREE ETCD "--consensus-nodes 3"), 0);
    assert_int_equal(config.quorum, 3);
    assert_refused(CONFIG_NODE, THREE ETCD "--consensus-nodes 1", MRN_ERR_INVALID,
                   "allowed are 2 to 3");
    assert_refused(CONFIG_NODE, THREE ETCD "--consensus-nodes 4", MRN_ERR_INVALID,
                   "allowed are 2 to 3");
    assert_refused(CONFIG_NODE,
                   "--nodes /ip4/10.0.0.1/udp/1,/ip4/10.0.0.2/udp/1 --consensus-nodes 1 " ETCD,
                   MRN_ERR_INVALID, "allowed are 2 to 2"); /* 2k = n */
    assert_refused(CONFIG_NODE, THREE ETCD "--index 3", MRN_ERR_INVALID, "greatest index is 2");
    assert_refused(CONFIG_NODE, THREE, MRN_ERR_INVALID, "need etcd");
    assert_refused(CONFIG_NODE, THREE ETCD "--arbiter embedded", MRN_ERR_INVALID, "need etcd");
    assert_refused(CONFIG_NODE, "--arbiter etcd", MRN_ERR_INVALID, "etcd-endpoints");
    assert_refused(CONFIG_NODE, "--nodes /ip4/10.0.0.1/udp/1,/ip4/10.0.0.1/udp/1 " ETCD,
                   MRN_ERR_INVALID, "same URL");
    assert_refused(CONFIG_NODE, "--nodes /ip4/10.0.0.1/udp/50000", MRN_ERR_INVALID, "45535");
}

static void test_size_and_time_rules(void **state) {
    (void)state;
    assert_refused(CONFIG_NODE, "--ranges-max 1000", MRN_ERR_INVALID, "power of two");
    assert_refused(CONFIG_NODE, "--epochs-in-flight 64 --epoch-cap 16 --log-epochs 128",
                   MRN_ERR_INVALID, "log-epochs");
    assert_refused(CONFIG_NODE, "--body-slots 2048", MRN_ERR_INVALID, "body-slots");
    assert_refused(CONFIG_NODE, "--epoch-cap 100", MRN_ERR_INVALID, "parts"); /* of 1 MiB */
    assert_int_equal(load(CONFIG_NODE, "--epoch-cap 100 --max-transaction-bytes 64K"), 0);
    assert_int_equal(config.max_transaction_bytes, 65536);
    assert_int_equal(load(CONFIG_NODE, "--epoch-cap 800"), 0); /* of 1,408 bytes that was enough */
    assert_int_equal(config.epoch_cap, 892);                   /* of 1,192 bytes */
    assert_int_equal(load(CONFIG_NODE, "--state-bytes 2GiB"), 0);
    assert_true(config.state_bytes == UINT64_C(2) << 30);
    assert_refused(CONFIG_NODE, "--lease-ttl-s 1K", MRN_ERR_INVALID, "lease-ttl-s"); /* not bytes */
    assert_refused(CONFIG_NODE, "--election-timeout-max-us 1000", MRN_ERR_INVALID,
                   "election-timeout-max-us");
    assert_refused(CONFIG_NODE, "--election-timeout-floor-us 100", MRN_ERR_INVALID,
                   "election-timeout-floor-us");
    assert_refused(CONFIG_NODE, "--vector-interval-idle-us 50", MRN_ERR_INVALID,
                   "vector-interval-idle-us");
}

static void test_fabric_rules(void **state) {
    (void)state;
    assert_refused(CONFIG_NODE, "--fabric af_packet", MRN_ERR_INVALID, "needs interface");
    assert_refused(CONFIG_NODE, "--fabric memif --address 10.0.0.1", MRN_ERR_INVALID,
                   "needs links");
    assert_refused(CONFIG_NODE, "--fabric pci --interface 0000:00:05.0", MRN_ERR_INVALID,
                   "address");
    assert_refused(CONFIG_GATEWAY, "--fabric memif --links 10.0.0.1=/run/a.sock", MRN_ERR_INVALID,
                   "address");
    assert_int_equal(load(CONFIG_GATEWAY, "--fabric memif --address 10.0.0.9 --links "
                                          "10.0.0.1=/run/a.sock,10.0.0.2=/run/b.sock:server"),
                     0);
    assert_int_equal(config.link_count, 2);
    assert_int_equal(config.link[1].peer_ipv4, 0x0a000002);
    assert_true(config.link[1].server);
    assert_false(config.link[0].server);
    assert_string_equal(config.link[1].device, "/run/b.sock");
    assert_true(config.udp_port != 0);
    assert_refused(CONFIG_GATEWAY, "--links 10.0.0.1", MRN_ERR_INVALID, "SOCKET");
    assert_refused(CONFIG_NODE, "--cpus 0,1,2,3,4,5,6,7", MRN_ERR_INVALID, "CPU");
    assert_int_equal(load(CONFIG_NODE, "--cpus 0,1"), 0);
    assert_int_equal(config.cpu_count, 2);
    assert_int_equal(config.cpu[1], 1);
}

static void test_urls(void **state) {
    (void)state;
    struct config_url url;
    const char *bad[] = {"",
                         "/ip4/1.2.3.4/udp/",
                         "/ip4/1.2.3.4/udp/0",
                         "/ip4/1.2.3.4/udp/65536",
                         "/ip4/1.2.3.4/quic/3000",
                         "/ip4/1.2.3/udp/3000",
                         "/ip4/0.0.0.0/udp/3000",
                         "/ip4//udp/3000",
                         "/dns4/-x/udp/3000",
                         "/dns4/a b/udp/3000",
                         "/ip6/::1/udp/3000",
                         "http://a:1",
                         "/ip4/1.2.3.4/udp/3000/x",
                         "/ip4/1.2.3.4"};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
        if (config_url_parse(bad[i], &url) != MRN_ERR_INVALID)
            fail_msg("\"%s\" was taken", bad[i]);
    assert_int_equal(config_url_parse("/dns4/localhost/tcp/3000", &url), 0);
    assert_int_equal(url.ipv4, 0); /* who needs it asks */
    assert_refused(CONFIG_GATEWAY, "--node-urls /ip4/1.2.3.4/udp/3000,", MRN_ERR_INVALID,
                   "node-urls");
    assert_refused(CONFIG_GATEWAY, "--node-urls /dns4/a/udp/3000,/dns4/A/tcp/3000", MRN_ERR_INVALID,
                   "node-urls: entries 0 and 1 are the same URL");
}

static void test_nodes_that_differ(void **state) {
    (void)state;
#define A "/ip4/10.0.0.1/udp/3000"
#define B "/ip4/10.0.0.2/udp/3000"
#define C "/ip4/10.0.0.2/udp/3001"
    const struct {
        const char *ours, *theirs;
        int entry; /* -1: they may be the same */
        const char *ours_there, *theirs_there;
    } cases[] = {
        {A "," B, A "," B, -1, NULL, NULL},
        {A "," B, B "," A, 0, A, B},
        {A "," B, A "," C, 1, B, C},
        {A, A "," B, 1, "none", B},
        {A "," B, A, 1, B, "none"},
        {A "," B, "/ip4/10.0.0.1/tcp/3000," B, -1, NULL, NULL},
        {A "," B, "/dns4/a/udp/3000,/dns4/b/udp/3000", -1, NULL, NULL},
        {A "," B, "/dns4/a/udp/3000,/dns4/b/udp/3001", 1, B, "/dns4/b/udp/3001"},
        {A "," B, "/dns4/a/udp/3000," A, 0, A, "/dns4/a/udp/3000"},
        {"/dns4/a/udp/3000,/dns4/b/udp/3000", "/dns4/A/udp/3000,/dns4/b.example.com/udp/3000", -1,
         NULL, NULL},
        {"/dns4/a/udp/3000,/dns4/b/udp/3000", "/dns4/b/udp/3000,/dns4/a/udp/3000", 0,
         "/dns4/a/udp/3000", "/dns4/b/udp/3000"},
        {A, "/quic/of/a/later/version", -1, NULL, NULL},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct config_difference d = {.entry = UINT32_MAX};
        bool differ = config_nodes_differ(cases[i].ours, cases[i].theirs, &d);
        if (differ != (cases[i].entry >= 0) || (differ && d.entry != (uint32_t)cases[i].entry))
            fail_msg("case %zu: %d at %u", i, differ, d.entry);
        if (differ) {
            assert_string_equal(d.ours, cases[i].ours_there);
            assert_string_equal(d.theirs, cases[i].theirs_there);
        }
    }
}

static void test_help_version_and_check(void **state) {
    (void)state;
    assert_int_equal(load(CONFIG_NODE, "--nonsense --help"), 0);
    assert_int_equal(config.action, CONFIG_HELP);
    assert_int_equal(load(CONFIG_NODE, "--version"), 0);
    assert_int_equal(config.action, CONFIG_VERSION);
    assert_int_equal(load(CONFIG_NODE, "--check-config --port 3001"), 0);
    assert_int_equal(config.action, CONFIG_CHECK);
    assert_int_equal(config.port, 3001);
    assert_refused(CONFIG_NODE, "--check-config --port 0", MRN_ERR_INVALID, "port");
}

static void test_eal_arguments_follow(void **state) {
    (void)state;
    assert_int_equal(load(CONFIG_NODE, "--port 3001 -- --help --log-level=8"), 0);
    assert_int_equal(config.action, CONFIG_RUN);
    assert_int_equal(config.eal_arg_count, 2);
    assert_string_equal(config.eal_args[1], "--log-level=8");
    assert_int_equal(config.log_level, CONFIG_LOG_INFO);
}

static void test_words_of_maroonctl(void **state) {
    (void)state;
    assert_int_equal(load(CONFIG_CTL, "--json --admin 10.0.0.1:9100,10.0.0.2:9100 leader "
                                      "--handover --cluster x"),
                     0);
    assert_int_equal(config.json, CONFIG_ON);
    assert_int_equal(config.argument_count, 2);
    assert_string_equal(config.arguments[0], "leader");
    assert_string_equal(config.arguments[1], "--handover");
    assert_string_equal(config.cluster, "x");
    assert_int_equal(load(CONFIG_CTL, "--handover --admin 10.0.0.1:9100 leader"), 0);
    assert_string_equal(config.arguments[0], "--handover"); /* flags stand anywhere */
    assert_string_equal(config.arguments[1], "leader");
    assert_string_equal(config.admin, "10.0.0.1:9100");
}

static void test_store(void **state) {
    (void)state;
    assert_int_equal(load(CONFIG_NODE, "--store-url s3://b/p --store-endpoint https://h:1"), 0);
    assert_int_equal(load(CONFIG_NODE, "--store-url dir:/var/dumps"), 0);
    assert_refused(CONFIG_NODE, "--store-url dir:dumps", MRN_ERR_INVALID, "store-url");
    assert_refused(CONFIG_CTL, "--store-url http://b", MRN_ERR_INVALID, "store-url");
    assert_refused(CONFIG_NODE, "--store-endpoint http://a,http://b", MRN_ERR_INVALID, "one URL");
}

/* What --check-config prints is a config file that gives the same config. */
static void test_print_reads_back(void **state) {
    (void)state;
    char line[160];
    assert_int_equal(load(CONFIG_NODE, THREE ETCD "--index 1 --window 777 --etcd-password pass"),
                     0);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    config_print(&config, file);
    fclose(file);
    char text[16384] = {0};
    file = fopen(path, "r");
    assert_non_null(file);
    assert_true(fread(text, 1, sizeof text - 1, file) > 0);
    fclose(file);
    assert_non_null(strstr(text, "window = 777  # offsets  # flag\n"));
    assert_non_null(strstr(text, "etcd-password = (set)"));
    assert_null(strstr(text, "= pass"));
    uint64_t digest = config.digest;
    snprintf(line, sizeof line, "--config %s", path);
    assert_int_equal(load(CONFIG_NODE, line), 0);
    assert_int_equal(config.window, 777);
    assert_true(config.digest == digest);
    snprintf(line, sizeof line, "--config %s --window 778", path);
    assert_int_equal(load(CONFIG_NODE, line), 0);
    assert_true(config.digest != digest);
}

/* What a cluster says goes over what was configured, within the bounds and rules of the keys. */
static void test_numbers_from_a_cluster(void **state) {
    (void)state;
    uint64_t number = 0;
    assert_int_equal(load(CONFIG_NODE, "--ranges-max 64 --ranges-retired-max 2048"), 0);
    assert_true(config_number_take(&config, "state-bytes", UINT64_C(5) << 30));
    assert_true(config.state_bytes == UINT64_C(5) << 30);
    assert_false(config_number_take(&config, "state-bytes", 1));
    assert_false(config_number_take(&config, "cluster", 1));
    assert_true(config.state_bytes == UINT64_C(5) << 30);
    assert_int_equal(config_sizes_check(&config, error_text), 0);
    assert_true(config_number_take(&config, "ranges-max", 4096));
    assert_int_equal(config_sizes_check(&config, error_text), MRN_ERR_INVALID);
    assert_mentions("ranges-retired-max = 2048: at least ranges-max = 4096");

    assert_int_equal(config_number_read("state-bytes", "3 GiB", &number, error_text), 0);
    assert_true(number == UINT64_C(3) << 30);
    assert_int_equal(config_number_read("state-bytes", "3GB", &number, error_text),
                     MRN_ERR_INVALID);
    assert_mentions("allowed: 1048576 to");
    assert_int_equal(config_number_read("no-such-key", "3", &number, error_text), MRN_ERR_INVALID);
    assert_mentions("no-such-key");
}

static int make_file(void **state) {
    (void)state;
    int file = mkstemp(path);
    return file < 0 ? -1 : close(file);
}

static int remove_file(void **state) {
    (void)state;
    return unlink(path);
}

#define JOINER "--etcd-endpoints http://e:2379 --advertise /ip4/10.0.0.9/udp/3100 "

#define TWO_HOSTS \
    "--etcd-endpoints http://e:2379 --nodes /ip4/10.0.0.1/udp/3000,/ip4/10.0.0.2/udp/3000 "

static void test_a_node_that_peers_cannot_fetch_from_warns(void **state) {
    (void)state;
    assert_int_equal(load(CONFIG_NODE, TWO_HOSTS), 0);
    assert_non_null(strstr(config.notes, "admin defaults to 127.0.0.1:9100"));
    assert_int_equal(load(CONFIG_NODE, TWO_HOSTS "--admin off"), 0);
    assert_non_null(strstr(config.notes, "cannot catch up"));
    assert_int_equal(load(CONFIG_NODE, TWO_HOSTS "--admin 0.0.0.0:9100"), 0);
    assert_null(strstr(config.notes, "cannot catch up"));
    assert_int_equal(
        load(CONFIG_NODE, TWO_HOSTS "--nodes /ip4/127.0.0.1/udp/3000,/ip4/127.0.0.1/udp/3001"), 0);
    assert_null(strstr(config.notes, "cannot catch up"));
}

static void test_advertise(void **state) {
    (void)state;
    assert_int_equal(load(CONFIG_NODE, JOINER "--index 6 --zone EU_west-1.a"), 0);
    assert_true(config.joins && config.durability_auto);
    assert_int_equal(config.node[6].ipv4, 0x0a000009);
    assert_int_equal(config.own_ipv4, 0x0a000009);
    assert_int_equal(config.port, 3100);
    assert_int_equal(config.node[0].port, 0);
    assert_non_null(strstr(config.notes, "admin defaults to 127.0.0.1:9106"));
    assert_int_equal(load(CONFIG_NODE, JOINER "--index 2 --nodes /dns4/a/udp/3000"), 0);
    assert_true(config.joins);
    assert_string_equal(config.node[0].host, "a");
    assert_int_equal(load(CONFIG_NODE, JOINER "--nodes /dns4/a/udp/3000"), 0);
    assert_false(config.joins);
    assert_string_equal(config.node[0].host, "10.0.0.9");
    assert_int_equal(load(CONFIG_NODE, JOINER "--address 127.0.0.1"), 0);
    assert_true(config_udp_is_open(&config));
    assert_int_equal(load(CONFIG_NODE, "--etcd-endpoints http://e:2379 --index 3 --address "
                                       "127.0.0.1 --advertise /ip4/127.0.0.1/udp/3003"),
                     0);
    assert_false(config_udp_is_open(&config));
    assert_int_equal(load(CONFIG_NODE, "--etcd-endpoints http://e:2379 --address 10.0.0.9/8"), 0);
    assert_string_equal(config.node[0].host, "10.0.0.9");

    assert_refused(CONFIG_NODE, "--advertise /ip4/10.0.0.9/udp/3000", MRN_ERR_INVALID,
                   "etcd-endpoints");
    assert_refused(CONFIG_NODE, "--advertise /dns4/a/udp/1,/dns4/b/udp/1", MRN_ERR_INVALID,
                   "one URL");
    assert_refused(CONFIG_NODE, "--advertise /dns4/a/udp/45536", MRN_ERR_INVALID, "45535");
    assert_refused(CONFIG_NODE, "--index 3", MRN_ERR_INVALID, "set advertise");
    assert_refused(CONFIG_NODE, JOINER "--zone a/b", MRN_ERR_INVALID, "zone");
    assert_refused(CONFIG_NODE, "--arbiter-import on", MRN_ERR_INVALID, "etcd-endpoints");
    assert_refused(CONFIG_NODE, JOINER "--arbiter-import on --durability memory", MRN_ERR_INVALID,
                   "durability = disk");
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_advertise),
        cmocka_unit_test(test_a_node_that_peers_cannot_fetch_from_warns),
        cmocka_unit_test(test_defaults_are_a_single_node),
        cmocka_unit_test(test_a_cluster_keeps_what_it_acknowledges_on_disk),
        cmocka_unit_test(test_a_removed_key_names_its_replacement),
        cmocka_unit_test(test_flag_over_environment_over_file),
        cmocka_unit_test(test_full_name_goes_over_the_short_one),
        cmocka_unit_test(test_short_names_of_the_gateway),
        cmocka_unit_test(test_refusals_name_source_key_and_allowed),
        cmocka_unit_test(test_file_refusals_name_the_line),
        cmocka_unit_test(test_files_as_people_save_them),
        cmocka_unit_test(test_what_is_no_config_file_is_named),
        cmocka_unit_test(test_units),
        cmocka_unit_test(test_passwords_are_not_guessed_at),
        cmocka_unit_test(test_links_to_a_service_are_no_keys),
        cmocka_unit_test(test_values_that_no_shell_has_read),
        cmocka_unit_test(test_lists_and_urls_as_people_write_them),
        cmocka_unit_test(test_variables_of_our_scripts_are_no_keys),
        cmocka_unit_test(test_cluster_rules),
        cmocka_unit_test(test_size_and_time_rules),
        cmocka_unit_test(test_fabric_rules),
        cmocka_unit_test(test_urls),
        cmocka_unit_test(test_nodes_that_differ),
        cmocka_unit_test(test_help_version_and_check),
        cmocka_unit_test(test_eal_arguments_follow),
        cmocka_unit_test(test_words_of_maroonctl),
        cmocka_unit_test(test_store),
        cmocka_unit_test(test_numbers_from_a_cluster),
        cmocka_unit_test(test_print_reads_back),
    };
    return cmocka_run_group_tests(tests, make_file, remove_file);
}
