/* maroon-gateway: start and end. What it serves: server.h. */
#include "common/thread_stacks.h"
#include "gateway/server/server.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "applications/applications.h"
#include "common/call_stats.h"
#include "common/clock.h"
#include "common/log.h"
#include "common/log_relay.h"
#include "config/version.h"
#include "dataplane/net/from_config.h"
#include "dataplane/net/link_log.h"
#include "dataplane/net/name_log.h"
#include "dataplane/net/telemetry.h"
#include "gateway/client_system.h"
#include "gateway/outside/outside.h"
#include "gateway/outside/route_calls.h"
#include "gateway/server/learn.h"
#include "gateway/server/loop.h"
#include "gateway/server/members.h"
#include "gateway/server/results.h"
#include "gateway/server/tls.h"
#include "gateway/server/tracing.h"
#include "gateway/server/waits.h"
#include "hugepages/preflight/preflight.h"
#include "proto/wire.h"
#include "security/describe.h"
#include "security/handshaker.h"
#include "security/security.h"
#include "transcode/names.h"
#include <maroon/error.h>
#include <rte_log.h>

/* At the end, after the external calls: how long requests may wait for their results, and then for a
 * client to read its answer. Less than the 10 s after which Docker kills. */
#define STOP_MS 5000
#define STOP_ANSWERS_MS 1000
#define STOP_STEP_MS 5
#define OWN_DESCRIPTORS 128 /* beside those of clients and external calls */

static struct server server;
static int local_listener = -1; /* http-socket */
static int wake_pipe[2];

static void on_signal(int number) {
    (void)number;
    (void)!write(wake_pipe[1], "s", 1);
}

static void net_configure(const struct config *g, struct net_config *c) {
    net_from_config(g, c);
    c->eal.telemetry = true;
    c->link_told = link_log;
    c->port_told = link_log_port;
    c->endpoint_count = 1;
    c->endpoints[0] = (struct net_endpoint_config){.stage = WIRE_STAGE_INGRESS,
                                                   .udp_port = (uint16_t)g->udp_port};
    if (c->fabric != NET_FABRIC_UDP && !g->udp_port)
        c->endpoints[0].udp_port = 30000;
}

/* A node of another cluster among those that we were told to use: said once for each. While none of
 * ours is heard it may be a successor, which is decided once the gateway has no configuration id. */
static void tell_refused(const struct mrn_gateway_facts *f) {
    static uint64_t told[WIRE_NODES_MAX];
    char address[NET_ADDRESS_TEXT_BYTES];
    uint32_t i = 0;
    if (!f->nodes_heard && f->configuration_id)
        return;
    while (i < WIRE_NODES_MAX && told[i] && told[i] != f->refused_configuration_id)
        i++;
    if (!f->refused_configuration_id || i == WIRE_NODES_MAX || told[i])
        return;
    told[i] = f->refused_configuration_id;
    mrn_log_warning(
        "node_refused",
        "reason=configuration from=%s theirs=%016" PRIx64 " ours=%016" PRIx64
        " do=\"this node belongs to another cluster: remove it from node-urls, or restart the "
        "gateway to serve that cluster\"",
        net_address_format((struct net_address){.ipv4 = f->refused_ipv4, .port = f->refused_port},
                           address),
        f->refused_configuration_id, f->configuration_id);
}

static void tell_conflict(void) {
    static bool was_conflict;
    char text[GATEWAY_CAUSE_BYTES];
    const bool is_conflict = gateway_seeds_conflict(server.gateway, text);
    if (is_conflict && !was_conflict)
        mrn_log_error("seeds_refused", "why=%s", mrn_log_quote(text));
    was_conflict = is_conflict;
}

#define PLAINTEXT_REPEAT_MS 60000

static void tell_plaintext(void) {
    static uint64_t logged_count, quiet_until_ms;
    char text[NET_ADDRESS_TEXT_BYTES];
    struct gateway_plaintext_refusal refusal = gateway_plaintext_refusal(server.gateway);
    bool is_new = refusal.count != logged_count;
    logged_count = refusal.count;
    if (!is_new || clock_now_ms() < quiet_until_ms)
        return;
    quiet_until_ms = clock_now_ms() + PLAINTEXT_REPEAT_MS;
    mrn_log_warning(
        "node_refused", "reason=plaintext from=%s do=\"%s\"",
        net_address_format((struct net_address){.ipv4 = refusal.ipv4, .port = refusal.port}, text),
        net_security(server.net)
            ? "this gateway requires security, and the node has it off: set the node's "
              "identity-file"
            : "the node requires security, and this gateway has it off: set identity-file");
}

/* A range that turned out to be another gateway's: said once for each. */
static void tell_lost(const struct mrn_gateway_facts *f) {
    static uint64_t told;
    if (f->lost == told)
        return;
    told = f->lost;
    mrn_log_warning("range_lost",
                    "lost=%" PRIu64 " in_doubt=%" PRIu64
                    " do=\"this gateway was not heard for longer than range-ttl-s, or etcd was "
                    "restored; it goes on with another range\"",
                    f->lost, f->doubt);
}

/* The first one tells it; a path that stays so is not told for each request. */
static void tell_undelivered(void) {
    static bool told;
    struct mrn_gateway_undelivered u;
    mrn_gateway_undelivered(server.gateway, &u);
    if (told || !u.count)
        return;
    told = true;
    mrn_log_warning("request_undelivered",
                    "packet_bytes=%u do=\"packets of this size reach no node, and shorter ones do: "
                    "look for a link between here and the nodes whose MTU is below 1280\"",
                    u.packet_bytes);
}

/* Once for each node, and again after it was whole. */
static void tell_paths(const struct mrn_gateway_members *m) {
    static bool told[WIRE_NODES_MAX];
    for (uint32_t place = 0; place < m->count; place++) {
        uint32_t i = m->members[place].index, bytes = m->members[place].path_bytes;
        if (!bytes || (bytes < WIRE_IP_SENT_BYTES) == told[i])
            continue;
        told[i] = !told[i];
        if (told[i])
            mrn_log_warning("path_too_narrow",
                            "node=%u packet_bytes=%d do=\"packets of this size do not reach the "
                            "node, and short ones do: look for a link or tunnel on the way whose "
                            "MTU is below 1280\"",
                            i, WIRE_IP_SENT_BYTES);
        else
            mrn_log_info("path_whole", "node=%u packet_bytes=%u", i, bytes);
    }
}

#define LEADERLESS_US 3000000
#define LEADERLESS_REPEAT_US 60000000

/* Only the leader sends results, so every call times out while it is not heard. */
static void tell_leaderless(const struct mrn_gateway_facts *f,
                            const struct mrn_gateway_members *m) {
    static uint64_t next_us = LEADERLESS_US;
    uint64_t leaderless_us = gateway_leaderless_us(server.gateway);
    const uint32_t outcome = f->range == MRN_GATEWAY_RANGE_NONE ? f->range_outcome : 0;
    if (outcome == WIRE_RANGE_TAKEN) /* The leader speaks only to gateways that have a range. */
        return;
    if (leaderless_us >= next_us && outcome == WIRE_RANGE_EXHAUSTED) {
        next_us = leaderless_us + LEADERLESS_REPEAT_US;
        mrn_log_warning("range_exhausted",
                        "do=\"the cluster has no free key range; stop unused gateways, or raise "
                        "ranges-max or ranges-retired-max\"");
    } else if (leaderless_us >= next_us) {
        next_us = leaderless_us + LEADERLESS_REPEAT_US;
        mrn_log_warning("leader_not_heard",
                        "seconds=%" PRIu64 " nodes_heard=%u node_urls=%s do=\"none of the nodes "
                        "that respond is the leader: %s, and check that "
                        "the cluster has a leader (maroonctl status)\"",
                        leaderless_us / 1000000, f->nodes_heard,
                        mrn_log_quote(server.config.node_urls),
                        m->from_cluster ? "make every member's address reachable from here"
                                        : "list every node in node-urls");
    } else if (next_us > LEADERLESS_US && !leaderless_us && f->ready) {
        next_us = LEADERLESS_US;
        mrn_log_info("leader_heard", "node=%u", m->members[f->leader].index);
    }
}

/* A gateway that was killed holds its range until its lease is over, 10 s by default. Whoever holds
 * it for longer lives. */
#define TAKEN_PATIENCE_MS 20000

/* Says at once that the pinned range is another's, and who has it, and waits for it. True when he
 * goes on holding it. */
static bool taken_for_good(const struct mrn_gateway_facts *f, uint32_t step_ms) {
    static uint32_t waited_ms;
    static uint64_t told;
    if (f->range != MRN_GATEWAY_RANGE_NONE || f->range_outcome != WIRE_RANGE_TAKEN) {
        if (told && f->range != MRN_GATEWAY_RANGE_NONE) {
            mrn_log_info("range_free", "range=%" PRIu64 " after=waiting", f->range);
            told = 0;
        }
        waited_ms = 0;
        return false;
    }
    if (told != f->range_held_by) {
        told = f->range_held_by;
        waited_ms = 0;
        mrn_log_warning("range_awaited",
                        "range=%" PRIu64 " held_by=%016" PRIx64
                        " do=\"wait: a gateway that was killed holds its range until its lease is "
                        "over (range-ttl-s). If another one runs with this key-range, stop it or "
                        "give another\"",
                        server.config.key_range, f->range_held_by);
    }
    waited_ms += step_ms;
    return waited_ms >= TAKEN_PATIENCE_MS;
}

/* Returns NULL after a signal, or else why the gateway cannot go on. */
static const char *wait_for_end(void) {
    const uint32_t step_ms = 200;
    for (;;) {
        struct mrn_gateway_facts f;
        struct mrn_gateway_members members;
        if (poll(&(struct pollfd){.fd = wake_pipe[0], .events = POLLIN}, 1, (int)step_ms) > 0)
            return NULL;
        struct net_link link;
        net_link(server.net, &link);
        if (link.port_state == NET_PORT_FAILED)
            return "port_failed";
        waits_run(false);
        results_expire();
        tls_reload();
        mrn_gateway_facts(server.gateway, &f);
        limits_tell_cluster(&server.config, server.gateway);
        tell_refused(&f);
        tell_conflict();
        tell_plaintext();
        tell_lost(&f);
        tell_undelivered();
        mrn_gateway_members(server.gateway, &members);
        members_log(&members, server.config.node_urls);
        tell_paths(&members);
        tell_leaderless(&f, &members);
        if (!taken_for_good(&f, step_ms))
            continue;
        mrn_log_error("range_taken",
                      "range=%" PRIu64 " held_by=%016" PRIx64
                      " do=\"another gateway runs with this key-range: stop it, or give another\"",
                      server.config.key_range, f.range_held_by);
        return "range_taken";
    }
}

static bool has_no_route_calls(void) {
    return !route_calls_count();
}

/* Returns false after a second signal. */
static bool wait_drained(bool (*is_drained)(void), uint64_t until_ms) {
    struct pollfd fd = {.fd = wake_pipe[0], .events = POLLIN};
    while (!is_drained() && clock_now_ms() < until_ms)
        if (poll(&fd, 1, STOP_STEP_MS) > 0)
            return false;
    return true;
}

/* Until every request that was taken has its answer, but no longer than this, nor than until
 * another signal. stopped: the gateway has, so this thread sends the answers. */
static void wait_answered(uint32_t most_ms, bool stopped) {
    struct pollfd fd = {.fd = wake_pipe[0], .events = POLLIN};
    char signals[8];
    (void)!read(wake_pipe[0], signals, sizeof signals);
    for (uint32_t ms = 0; !loop_drain() && ms < most_ms; ms += STOP_STEP_MS) {
        if (stopped)
            loop_run();
        if (poll(&fd, 1, STOP_STEP_MS) > 0)
            return;
    }
}

/* `results_kept` bounds transactions; a body is at least as many. */
static uint32_t outstanding_max(const struct config *g) {
    uint32_t power = 1u << 20;
    while (power > g->results_kept)
        power /= 2;
    return power;
}

/* The thread that has the packets inherits its CPU: `cpus` names it first. */
static int open_pinned(const struct mrn_gateway_config *c, struct net *net) {
    const struct config *g = &server.config;
    cpu_set_t before, one;
    CPU_ZERO(&one);
    if (g->cpu_count)
        CPU_SET(g->cpu[0], &one);
    bool pinned = g->cpu_count && !sched_getaffinity(0, sizeof before, &before) &&
                  !sched_setaffinity(0, sizeof one, &one);
    if (g->cpu_count && !pinned)
        mrn_log_warning("not_pinned",
                        "cpu=%" PRIu32 " why=\"this machine, or the container's cpuset, has no "
                        "such CPU; maroon-gateway --preflight says which it has\"",
                        g->cpu[0]);
    int error = mrn_gateway_open(c, net, &server.gateway);
    if (pinned)
        (void)sched_setaffinity(0, sizeof before, &before);
    return error;
}

static int serve(struct net *net, int listener, unsigned port) {
    const struct config *g = &server.config;
    struct mrn_gateway_config c = {.node_count = g->node_count,
                                   .pinned_range = g->key_range,
                                   .outstanding_max = outstanding_max(g),
                                   .transaction_max_bytes = g->max_transaction_bytes,
                                   .request_timeout_us = (uint64_t)g->request_timeout_ms * 1000,
                                   .busy = g->poll == CONFIG_POLL_BUSY};
    for (uint32_t i = 0; i < g->node_count; i++) {
        c.nodes[i].ipv4 = g->node[i].ipv4;
        c.nodes[i].port = g->node[i].port;
    }
    server.net = net;
    server.calls = call_stats_create();
    if (server.calls)
        call_stats_set_clock(server.calls, 1000000000);
    server.monitor = monitor_start();
    c.observer = monitor_event;
    c.observer_user = server.monitor;
    results_start(g->http_results_bytes, g->http_results_s);
    int error = server.calls && server.monitor ? open_pinned(&c, net) : MRN_ERR_NO_MEMORY;
    if (error) {
        mrn_log_error("gateway_refused", "error=%s why=%s", mrn_error_name(error),
                      mrn_log_quote(mrn_error_text(error)));
        return 1;
    }
    gateway_keep_marks(server.gateway);
    mrn_gateway_on_late_as(server.gateway, server_on_late, server.gateway);
    mrn_gateway_follow(server.gateway);
    mrn_gateway_shed(server.gateway, (uint64_t)g->shed_after_ms * 1000);
    if (!learn_start(server.gateway, server_resume))
        mrn_log_warning("services_not_learned", "why=\"no thread for it\"");
    if (!outside_start(server.gateway, g->outside_file,
                       (uint64_t)g->http_connections_max + g->watches_max + OWN_DESCRIPTORS))
        mrn_log_warning("outside_not_started", "why=\"no memory or thread for it\"");
    if (!loop_start(&server, listener, local_listener)) {
        mrn_log_error("http_refused", "why=\"no memory, thread or descriptor for it\"");
        learn_stop();
        outside_stop();
        mrn_gateway_close(server.gateway);
        outside_free();
        monitor_stop(server.monitor);
        monitor_free(server.monitor);
        return 1;
    }
    char text[NET_TEXT_BYTES], secured[SECURITY_DESCRIPTION_BYTES];
    net_describe(net, text, sizeof text);
    bool ipv6 = strchr(g->http_address, ':') != NULL;
    mrn_log_info("started", "version=%s http=%s%s%s:%u nodes=%u %s %s", config_version(),
                 ipv6 ? "[" : "", g->http_address, ipv6 ? "]" : "", port, g->node_count, text,
                 security_describe(net_security(net), secured));
    error = server_telemetry_start(&server);
    if (error) /* a gateway without it is a gateway */
        mrn_log_warning("telemetry", "error=%s", mrn_error_name(error));
    const char *failure = wait_for_end();
    atomic_store(&server.stopping, true);
    outside_drain();
    waits_run(true);
    uint64_t until_ms = clock_now_ms() + UINT64_C(1000) * g->drain_s;
    char first_signal;
    (void)!read(wake_pipe[0], &first_signal, 1);
    /* After a failure, nothing of ours is executed any more. Route actions may still call this gateway. */
    bool waits = !failure && wait_drained(has_no_route_calls, until_ms);
    auth_stop();
    learn_stop();
    (void)loop_drain();
    shutdown(listener, SHUT_RDWR); /* the next gateway may have the port */
    server_close_local(&server.config, local_listener);
    waits = waits && wait_drained(outside_is_drained, until_ms);
    outside_stop();
    if (waits)
        wait_answered(STOP_MS, false);
    net_telemetry_stop();
    mrn_gateway_stop(server.gateway); /* calls every waiting request back */
    loop_run();
    wait_answered(STOP_ANSWERS_MS, true);
    monitor_stop(server.monitor);
    loop_stop();
    tls_stop();
    mrn_gateway_close(server.gateway); /* asked until here */
    outside_free();
    monitor_free(server.monitor);
    free(server.calls);
    mrn_log_info("stopped", "why=%s", failure ? failure : "signal");
    return failure ? 1 : 0;
}

int main(int argc, char **argv) {
    char text[NET_TEXT_BYTES > CONFIG_ERROR_BYTES ? NET_TEXT_BYTES : CONFIG_ERROR_BYTES];
    struct config *g = &server.config;
    thread_stacks_init(main, argc, argv);
    if (config_load(g, CONFIG_GATEWAY, argc, argv, environ, text)) {
        fprintf(stderr, "maroon-gateway: %s\n", text);
        return 2;
    }
    if (g->action == CONFIG_HELP || g->action == CONFIG_VERSION) {
        g->action == CONFIG_HELP ? config_print_help(CONFIG_GATEWAY, stdout)
                                 : config_print_version(CONFIG_GATEWAY, stdout);
        return 0;
    }
    struct net_config n;
    net_configure(g, &n);
    if (!applications_choose_served(g->applications, text) || net_config_check(&n, text)) {
        fprintf(stderr, "maroon-gateway: %s\n", text);
        return 2;
    }
    char entry[128];
    const char *why = origins_check(g->http_allowed_origins, entry, sizeof entry);
    if (why) {
        fprintf(stderr, "maroon-gateway: http-allowed-origins: %s: %s\n", entry, why);
        return 2;
    }
    if (transcode_names_read_all(applications_schema)) {
        fprintf(stderr, "maroon-gateway: a json_name has a quote, a backslash or a control "
                        "character, or there is no memory\n");
        return 2;
    }
    if (!learn_begin(g->applications, text)) {
        fprintf(stderr, "maroon-gateway: %s\n", text);
        return 2;
    }
    if (!outside_check(g->outside_file, text)) {
        fprintf(stderr, "maroon-gateway: outside-file: %s\n", text);
        return 2;
    }
    if (!tls_start(g, text)) {
        fprintf(stderr, "maroon-gateway: %s\n", text);
        return 2;
    }
    char auth_error[AUTH_ERROR_BYTES];
    if (!auth_open(g, auth_error)) {
        fprintf(stderr, "maroon-gateway: %s\n", auth_error);
        return 2;
    }
    if (!tracing_configure(g, text)) {
        fprintf(stderr, "maroon-gateway: %s\n", text);
        return 2;
    }
    if (g->action == CONFIG_CHECK) {
        char cause[IDENTITY_ERROR_BYTES];
        if (security_check_config(g, NULL, cause)) {
            fprintf(stderr, "maroon-gateway: %s\n", cause);
            return 2;
        }
        config_print(g, stdout);
        return 0;
    }
    if (g->action == CONFIG_PREFLIGHT)
        return preflight(g, &(struct system){g->preflight_root}, NULL, stdout).fail ? 1 : 0;
    (void)log_relay_start();          /* without it the log may hold us up */
    (void)rte_openlog_stream(stderr); /* DPDK's words: not to syslog, which may do so, too */
    mrn_log_set_level((enum mrn_log_level)(MRN_LOG_ERROR - (int)g->log_level));
    log_from_config(g);
    struct security *security;
    char identity_error[IDENTITY_ERROR_BYTES];
    if (security_open_from_config(g, IDENTITY_ROLE_GATEWAY, &security, identity_error)) {
        mrn_log_error("identity_refused", "why=%s", mrn_log_quote(identity_error));
        return 2;
    }
    if (security && handshaker_start()) { /* here, or it would inherit the CPU of open_pinned */
        mrn_log_error("gateway_refused", "why=\"no thread or descriptor for handshakes\"");
        return 1;
    }
    preflight_warn(g);
    if (pipe2(wake_pipe, O_CLOEXEC | O_NONBLOCK))
        return 1;
    struct sigaction action = {.sa_handler = on_signal};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    signal(SIGPIPE, SIG_IGN);
    unsigned port;
    int listener = server_listen(g, &port); /* first: a second gateway joins no cluster */
    if (listener < 0 || (*g->http_socket && (local_listener = server_listen_local(g)) < 0))
        return 1;
    struct net *net = NULL;
    struct net_names *names;
    if (net_names_from_config(g, name_log, &names)) {
        mrn_log_error("names_refused", "why=\"no memory or no thread\"");
        return 1;
    }
    if (net_start(&n, &net, text)) {
        mrn_log_error("network_refused", "why=%s", mrn_log_quote(text));
        net_eal_stop();
        return 1;
    }
    net_use_names(net, names);
    net_use_security(net, security);
    otlp_start(NULL, NULL);
    int status_code = 1;
    if (auth_start())
        status_code = serve(net, listener, port);
    else
        mrn_log_error("auth_not_started", "why=\"no memory or thread for it\"");
    otlp_stop();
    auth_stop();
    net_stop(net);
    if (security)
        handshaker_stop();
    security_close(security);
    net_names_close(names);
    net_eal_stop();
    return status_code;
}
