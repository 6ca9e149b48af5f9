#include "node/node.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "applications/applications.h"
#include "common/clock.h"
#include "common/io.h"
#include "common/log.h"
#include "common/log_relay.h"
#include "common/parts.h"
#include "config/version.h"
#include "controlplane/arbiter/arbiter_store.h"
#include "controlplane/arbiter/budget.h"
#include "controlplane/catchup/key_sources.h"
#include "controlplane/control.h"
#include "controlplane/dump/dump_cluster_file.h"
#include "controlplane/from_config.h"
#include "dataplane/net/from_config.h"
#include "dataplane/net/name_log.h"
#include "dataplane/net/telemetry.h"
#include "dataplane/stages/stage.h"
#include "dataplane/stages/telemetry.h"
#include "hugepages/preflight/preflight.h"
#include "node/key_process.h"
#include "node/loss_steps.h"
#include "node/notify.h"
#include "node/own_address.h"
#include "node/prober.h"
#include "node/restart.h"
#include "node/start_timeout.h"
#include "security/describe.h"
#include <maroon/error.h>
#include <sodium.h>

#define MAILBOX_DEPTH 1024
#define OWN_NAME_LOOK_MS 100
#define OWN_NAME_SAY_LOOKS 300
#define STOPPED_BEAT_MS 250
#define ENTER_TIMEOUT_US 90000000 /* systemd's default for a start */
#define HANDOVER_US 200000        /* how long the others may take to follow another leader */

/* Why a node ends: a byte in the wake pipe. */
enum end {
    END_SIGNAL = 's',
    END_FAILED = 'f',
    END_DATAPLANE = 'e',
    END_REMOVED = 'r',
    END_RESTART = 'n',
    END_NOT_YET = 'l' /* a step of a restore is requested */
};

static volatile bool interrupted;
static int wake_pipe[2] = {-1, -1};

struct node {
    struct config *config;
    const struct net_config *net_config;
    struct security *security; /* NULL: security is off */
    struct net_names *names;   /* NULL: all nodes are given by address */
    struct net *net;
    struct own_address own_address;
    struct prober prober;
    struct mailbox *mailbox;
    struct control_config control_config;
    struct control *control;
    bool has_started_control;
    int control_error; /* of that start */
    struct control_identity identity;
    struct stage *stage;
    pthread_t stage_thread;
    struct notify notify;
    struct start_timeout start_timeout;
    struct loss loss;
    struct loss_steps loss_steps;
    uint64_t empty_beat_ns;
    _Atomic bool is_entering; /* the main thread is in control_prepare, and serves the admin port */
    enum end end;
};

static struct node this_node;

static void wake(enum end end) {
    char byte = (char)end;
    (void)!write(wake_pipe[1], &byte, 1);
}

/* ---- signals ---- */

static void on_signal(int number) {
    (void)number;
    interrupted = true;
    wake(END_SIGNAL);
}

/* The pipe stays: a signal may come until the process ends. */
static int start_signals(void *context) {
    (void)context;
    if (sodium_init() < 0 || pipe2(wake_pipe, O_CLOEXEC | O_NONBLOCK)) {
        fprintf(stderr, "maroon-node: no random numbers or no pipe\n");
        return MRN_ERR_IO;
    }
    struct sigaction action = {.sa_handler = on_signal};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    signal(SIGPIPE, SIG_IGN);
    return 0;
}

/* ---- names and addresses ---- */

static int start_names(void *context) {
    struct node *node = context;
    int error = net_names_from_config(node->config, name_log, &node->names);
    if (error)
        mrn_log_error("names_refused", "why=\"no memory or no thread\"");
    return error;
}

static void stop_names(void *context) {
    net_names_close(((struct node *)context)->names);
}

/* The others are told our address: a node waits until its own name is known, unless `address` says
 * it. */
static int find_own_address(void *context) {
    struct node *node = context;
    const struct config *g = node->config;
    struct config_url *own = &node->config->node[g->index];
    if (net_names_number(own->ipv4) == WIRE_NODES_MAX)
        return 0;
    own->ipv4 = g->address[0] ? g->own_ipv4 : net_names_found(node->names, g->index);
    for (uint32_t looks = 1; !own->ipv4; looks++) {
        struct pollfd signalled = {.fd = wake_pipe[0], .events = POLLIN};
        if (looks % OWN_NAME_SAY_LOOKS == 2)
            mrn_log_warning("waiting_for_name",
                            "node=%u name=%s do=\"this node's own name does not resolve: add it to "
                            "DNS, or set address\"",
                            g->index, mrn_log_quote(own->host));
        if (poll(&signalled, 1, OWN_NAME_LOOK_MS) > 0)
            return MRN_ERR_CLOSED;
        own->ipv4 = net_names_found(node->names, g->index);
    }
    if (!g->address[0])
        node->own_address = (struct own_address){
            .names = node->names, .index = g->index, .ipv4 = own->ipv4, .port = own->port};
    return 0;
}

/* ---- network ---- */

static int start_net(void *context) {
    struct node *node = context;
    char text[NET_TEXT_BYTES];
    int error = net_start(node->net_config, &node->net, text);
    if (error) {
        mrn_log_error("network_refused", "error=%s why=%s", mrn_error_name(error),
                      mrn_log_quote(text));
        net_eal_stop();
        return error;
    }
    net_use_names(node->net, node->names);
    net_use_security(node->net, node->security);
    prober_open(&node->prober, node->config, node->net, node->names);
    return 0;
}

static void stop_net(void *context) {
    net_stop(((struct node *)context)->net);
    net_eal_stop();
}

/* ---- between the planes ---- */

static int refuse_dataplane(int error, const char *why) {
    mrn_log_error("dataplane_refused", "error=%s why=%s", mrn_error_name(error),
                  mrn_log_quote(why));
    return error;
}

static int start_mailbox(void *context) {
    struct node *node = context;
    node->mailbox = mailbox_create(MAILBOX_DEPTH);
    return node->mailbox ? 0 : MRN_ERR_NO_MEMORY;
}

static void stop_mailbox(void *context) {
    mailbox_destroy(((struct node *)context)->mailbox);
}

/* ---- membership ---- */

static void on_failed(void *context, int error, const char *reason) {
    (void)context;
    mrn_log_error("fail_stop", "error=%s reason=%s", mrn_error_name(error), mrn_log_quote(reason));
    wake(END_FAILED);
}

static void on_removed(void *context) {
    (void)context;
    wake(END_REMOVED);
}

static void on_loss_step(enum loss_step step) {
    struct node *node = &this_node;
    if (!node->is_entering)
        wake(step == LOSS_RESTART ? END_RESTART : END_NOT_YET);
    else if (step == LOSS_RESTART)
        restart_now();
    else
        loss_steps_run(&node->loss_steps);
}

/* The wait has no limit, and must not block whoever has started the service. */
static void wait_empty(void *context) {
    struct node *node = context;
    const uint64_t now_ns = clock_read_ns(CLOCK_MONOTONIC);
    if (now_ns - node->empty_beat_ns < STOPPED_BEAT_MS * UINT64_C(1000000))
        return;
    node->empty_beat_ns = now_ns;
    notify_open(&node->notify);
    (void)notify_beat(&node->notify, now_ns, now_ns, "waiting without data; see maroonctl status");
    notify_extend_timeout(ENTER_TIMEOUT_US);
}

static bool has_moved(void *context, char ret_address[CONTROL_ADDRESS_MAX]) {
    return own_address_moved(&((struct node *)context)->own_address, ret_address);
}

static void configure_setting(struct config *config, enum wire_setting setting, uint64_t value) {
    switch (setting) {
    case WIRE_SETTING_state_bytes: config->state_bytes = value; break;
    case WIRE_SETTING_idempotency_keys: config->idempotency_keys = (uint32_t)value; break;
    case WIRE_SETTING_idempotency_bytes: config->idempotency_bytes = value; break;
    case WIRE_SETTING_ranges_max: config->ranges_max = (uint32_t)value; break;
    case WIRE_SETTING_ranges_retired_max: config->ranges_retired_max = (uint32_t)value; break;
    case WIRE_SETTING_max_transaction_bytes: config->max_transaction_bytes = (uint32_t)value; break;
    case WIRE_SETTING_results_kept:
    case WIRE_SETTING_idempotency_span_s: break; /* they take no memory */
    }
}

/* Whether the sizes that this process runs with allow what the cluster would then. */
static bool sizes_fit(const struct config *config, struct config *next,
                      char ret_why[CONTROL_WHY_BYTES]) {
    char text[CONFIG_ERROR_BYTES];
    if (config_sizes_check(next, text)) {
        snprintf(ret_why, CONTROL_WHY_BYTES, "%s", text);
        return false;
    }
    if (next->epoch_cap == config->epoch_cap && next->body_slots == config->body_slots)
        return true;
    snprintf(ret_why, CONTROL_WHY_BYTES,
             "max-transaction-bytes = %" PRIu32 " needs epoch-cap = %" PRIu32
             " and body-slots = %" PRIu32 ": start this node with them first",
             next->max_transaction_bytes, next->epoch_cap, next->body_slots);
    return false;
}

/* Returns the cluster's level. */
static uint32_t configure_current(const struct node *node, struct config *ret_config) {
    const struct mailbox_status *status = mailbox_status(node->mailbox);
    *ret_config = *node->config;
    for (uint32_t i = 0; i < WIRE_SETTINGS_COUNT; i++)
        configure_setting(ret_config, wire_setting_at(i)->setting,
                          atomic_load(&status->settings[i].value));
    return atomic_load(&status->level);
}

static uint64_t data_memory_bytes(uint32_t level, const struct config *config) {
    const struct budget_limits limits = {config->state_bytes, config->idempotency_bytes,
                                         config->idempotency_keys};
    return budget_memory_needed(level, limits) - BUDGET_PROCESS_BYTES;
}

/* The preflight check doubles all data, so it gets the state that would then take as much memory. */
static bool memory_fits(uint32_t level, const struct config *config,
                        char ret_why[CONTROL_WHY_BYTES]) {
    static_assert(CONTROL_WHY_BYTES >= PREFLIGHT_WHY_BYTES, "it says no more");
    static struct config equivalent;
    equivalent = *config;
    equivalent.state_bytes = data_memory_bytes(level, config) / 2;
    equivalent.idempotency_bytes = wire_setting_of_number(WIRE_SETTING_idempotency_bytes)->least;
    equivalent.idempotency_keys =
        (uint32_t)wire_setting_of_number(WIRE_SETTING_idempotency_keys)->least;
    return preflight_memory_fits(&equivalent, &(struct system){""}, ret_why);
}

/* The automatic sizes promise most of the machine's memory. Other processes may use a part of it for a while, and
 * that must not block a setting that asks for no more. */
static bool setting_fits(void *context, enum wire_setting setting, uint64_t value,
                         char ret_why[CONTROL_WHY_BYTES]) {
    static struct config next;
    const uint32_t level = configure_current(context, &next);
    const uint64_t current_bytes = data_memory_bytes(level, &next);
    configure_setting(&next, setting, value);
    return sizes_fit(((const struct node *)context)->config, &next, ret_why) &&
           (data_memory_bytes(level, &next) <= current_bytes || memory_fits(level, &next, ret_why));
}

static int join_cluster(void *context) {
    struct node *node = context;
    struct control_config *c = &node->control_config;
    control_from_config(node->config, c);
    c->applications = applications_list(&c->application_count);
    c->security = node->security;
    c->admin_plain_metrics = node->config->admin_plain == CONFIG_PLAIN_METRICS;
    c->failed = on_failed;
    c->removed = on_removed;
    c->loss = &node->loss;
    c->loss->wake = on_loss_step;
    c->waits_empty = wait_empty;
    c->moved = has_moved;
    c->setting_fits = setting_fits;
    c->setting_context = node;
    c->interrupted = &interrupted;
    c->probe = &node->prober.control;
    if (*c->data_dir && mkdir(c->data_dir, 0700) && errno != EEXIST) {
        mrn_log_error("data_dir", "dir=%s why=%s do=\"create this directory, or change data-dir\"",
                      mrn_log_quote(c->data_dir), mrn_log_quote(strerror(errno)));
        return MRN_ERR_IO;
    }
    int error = restore_in_place_switch(c, node->config->segment_bytes);
    node->loss_steps.restore = (struct restore_in_place){.config = c, .loss = &node->loss};
    node->is_entering = true;
    if (!error)
        error = control_prepare(c, &node->control, &node->identity);
    node->is_entering = false;
    if (!error)
        restore_in_place_discard(c);
    return error;
}

/* Clients and proxies would take this node for a part of the configured partition. */
static int check_partition(void *context) {
    const struct node *node = context;
    const uint32_t partition = control_partition(node->control);
    if (node->config->partition == partition ||
        config_source_of(node->config, "partition") == CONFIG_SOURCE_DEFAULT)
        return 0;
    mrn_log_error(
        "partition_mismatch", "ours=%" PRIu32 " cluster=%" PRIu32 " do=\"%s\"",
        node->config->partition, partition,
        "a cluster keeps its number: correct `partition`, or use another `cluster` and `data-dir`");
    return MRN_ERR_MISMATCH;
}

/* Whatever this node was started with, it works with the values of its cluster. */
static int follow_cluster(void *context) {
    struct node *node = context;
    const struct control_limits *limits = control_limits(node->control);
    char text[CONFIG_ERROR_BYTES], why[PREFLIGHT_WHY_BYTES];
    node->control_config.durable = control_is_durable(node->control);
    node->config->durability =
        node->control_config.durable ? CONFIG_DURABILITY_DISK : CONFIG_DURABILITY_MEMORY;
    if (memcmp(&node->control_config.limits, limits, sizeof *limits) == 0)
        return 0;
    int error = control_limits_to_config(limits, node->config, text);
    if (error)
        mrn_log_error("cluster_value_rules", "why=%s", mrn_log_quote(text));
    else if (preflight_memory_is_short(node->config, &(struct system){""}, why))
        mrn_log_warning("memory_short", "why=%s", mrn_log_quote(why));
    return error;
}

static void leave_cluster(void *context) {
    control_destroy(((struct node *)context)->control);
}

/* ---- dataplane ---- */

static void tell_started(const struct node *node) {
    const struct config *g = node->config;
    char text[NET_TEXT_BYTES] = "", secured[SECURITY_DESCRIPTION_BYTES];
    struct wire_members members = control_members(node->control);
    net_describe(node->net, text, sizeof text);
    mrn_log_info(
        "started", "version=%s node=%u of=%u quorum=%u port=%u durability=%s config=%016llx %s %s",
        config_version(), g->index, wire_nodes_count(members.members), members.quorum,
        g->node[g->index].port, g->durability == CONFIG_DURABILITY_DISK ? "disk" : "memory",
        (unsigned long long)g->digest, text, security_describe(node->security, secured));
    mrn_log_info("storage", "%s", stage_describe(node->stage));
}

static int start_control(void *context) {
    struct node *node = context;
    if (!node->has_started_control)
        node->control_error = control_start(node->control, node->mailbox);
    node->has_started_control = true;
    return node->control_error;
}

/* A start that waits for a key file must serve the node's other files, because its peers may be waiting
 * too. The admin port also shows the alarm. */
static void serve_early(void *context) {
    struct node *node = context;
    node->start_timeout.is_unlimited = true;
    (void)start_control(node);
}

static int prepare_key_sources(void *context) {
    const struct node *node = context;
    struct key_sources *sources = control_key_sources(node->control);
    sources->status = mailbox_status(node->mailbox);
    sources->recreate = key_process_run;
    if (*node->control_config.data_dir)
        key_process_clean(node->control_config.data_dir);
    return 0;
}

/* Takes the memory, starts from the disk. */
static int open_dataplane(void *context) {
    struct node *node = context;
    char text[NET_TEXT_BYTES] = "";
    struct stage_setup setup = {.config = node->config,
                                .identity = &node->identity,
                                .net = node->net,
                                .mailbox = node->mailbox,
                                .names = node->names,
                                .schema_of = applications_schema_of,
                                .interrupted = &interrupted,
                                .fetch_key_file = key_sources_fetch,
                                .fetch_context = control_key_sources(node->control),
                                .on_start_waits = serve_early,
                                .context = node};
    setup.applications = applications_list(&setup.application_count);
    start_timeout_begin(&node->start_timeout);
    int error = stage_open(&setup, &node->stage, text);
    start_timeout_end(&node->start_timeout);
    if (error == MRN_ERR_CLOSED)
        return error;
    if (error)
        return refuse_dataplane(error, text);
    if (node->control_config.durable) /* before it promises anything */
        error = arbiter_store_sign(&node->control_config);
    if (error) {
        snprintf(text, sizeof text, "%.300s cannot be marked as this node's: %s",
                 node->control_config.data_dir, mrn_error_text(error));
        stage_close(node->stage);
        return refuse_dataplane(error, text);
    }
    if (node->control_config.durable)
        dump_cluster_file_save(node->config, &node->identity);
    tell_started(node);
    return 0;
}

/* What was set while the cluster ran lies in the state, and that is there by now. */
static int look_at_memory(void *context) {
    const struct node *node = context;
    static struct config rules;
    char why[CONTROL_WHY_BYTES];
    const uint32_t level = configure_current(node, &rules);
    bool same = rules.state_bytes == node->config->state_bytes &&
                rules.idempotency_keys == node->config->idempotency_keys &&
                rules.idempotency_bytes == node->config->idempotency_bytes;
    if (!same && !memory_fits(level, &rules, why))
        mrn_log_warning("memory_short", "why=%s", mrn_log_quote(why));
    if (!sizes_fit(node->config, &rules, why))
        mrn_log_warning("sizes_short", "why=%s", mrn_log_quote(why));
    return 0;
}

static void close_dataplane(void *context) {
    struct node *node = context;
    if (!node->loss_steps.stage)
        stage_close(node->stage);
}

static int start_telemetry(void *context) {
    int error = telemetry_start(((struct node *)context)->mailbox);
    if (error) /* a node without it is a node */
        mrn_log_warning("telemetry", "error=%s", mrn_error_name(error));
    return 0;
}

static void stop_telemetry(void *context) {
    (void)context;
    net_telemetry_stop();
}

/* ---- threads ---- */

static void stop_control(void *context) {
    control_stop(((struct node *)context)->control);
}

static void *run_stages(void *context) {
    (void)stage_run(((struct node *)context)->stage);
    wake(END_DATAPLANE);
    return NULL;
}

static int start_stages(void *context) {
    struct node *node = context;
    return pthread_create(&node->stage_thread, NULL, run_stages, node) ? MRN_ERR_NO_MEMORY : 0;
}

static void stop_stages(void *context) {
    struct node *node = context;
    if (node->loss_steps.stage)
        return;
    if (node->end == END_SIGNAL) { /* give the leadership away first */
        struct mailbox_facts facts;
        mailbox_facts_read(mailbox_status(node->mailbox), &facts);
        control_announce_stop(node->control);
        usleep(facts.peers ? HANDOVER_US : 1000);
    }
    control_key_sources(node->control)->stop = true; /* execution may be waiting for a repair */
    stage_stop(node->stage, node->end == END_SIGNAL);
    pthread_join(node->stage_thread, NULL);
}

static int start_notify(void *context) {
    notify_open(&((struct node *)context)->notify);
    return 0;
}

static void stop_notify(void *context) {
    struct node *node = context;
    if (node->end != END_RESTART)
        notify_stopping();
}

/* ---- all of it ---- */

static const struct part parts[] = {
    {"signals", start_signals, NULL},
    {"names of nodes", start_names, stop_names},
    {"own address", find_own_address, NULL},
    {"network", start_net, stop_net},
    {"mailbox", start_mailbox, stop_mailbox},
    {"membership", join_cluster, leave_cluster}, /* its own parts: control.c */
    {"partition", check_partition, NULL},
    {"the cluster's settings", follow_cluster, NULL},
    {"sources of key files", prepare_key_sources, NULL},
    {"dataplane", open_dataplane, close_dataplane}, /* its own parts: open.c */
    {"memory for the settings", look_at_memory, NULL},
    {"telemetry", start_telemetry, stop_telemetry},
    {"control thread", start_control, stop_control},
    {"dataplane's threads", start_stages, stop_stages},
    {"service manager", start_notify, stop_notify},
};

/* From the first step of a restore on, the node has no dataplane, but it is alive. */
static enum end take_part_in_loss(struct node *node) {
    struct pollfd woken = {.fd = wake_pipe[0], .events = POLLIN};
    char why = END_NOT_YET;
    control_key_sources(node->control)->stop = true; /* as in stop_stages */
    node->loss_steps = (struct loss_steps){.restore = {.config = &node->control_config,
                                                       .loss = &node->loss,
                                                       .cluster_id = node->identity.cluster_id},
                                           .mailbox = node->mailbox,
                                           .stage = node->stage,
                                           .stage_thread = node->stage_thread};
    while (why == END_NOT_YET || why == END_DATAPLANE) {
        if (why == END_NOT_YET)
            loss_steps_run(&node->loss_steps);
        const uint64_t now_ns = clock_read_ns(CLOCK_MONOTONIC);
        atomic_store(&mailbox_status(node->mailbox)->heartbeat_ns, now_ns);
        (void)notify_beat(&node->notify, now_ns, now_ns, "stopped by a restore");
        if (poll(&woken, 1, STOPPED_BEAT_MS) <= 0 || read(wake_pipe[0], &why, 1) != 1)
            why = END_DATAPLANE;
    }
    return (enum end)why;
}

/* Meanwhile the service manager is told how it goes. */
static enum end wait_for_end(struct node *node) {
    struct pollfd woken = {.fd = wake_pipe[0], .events = POLLIN};
    struct mailbox_facts facts;
    char why, status[NOTIFY_STATUS_BYTES];
    for (;;) {
        mailbox_facts_read(mailbox_status(node->mailbox), &facts);
        snprintf(status, sizeof status, "%s, node %u, term %llu",
                 facts.role == MAILBOX_ROLE_STARTING ? "starting"
                 : facts.role == MAILBOX_ROLE_LEADER ? "leader"
                                                     : "not the leader",
                 facts.node_index, (unsigned long long)facts.term);
        uint32_t wait_ms = notify_beat(&node->notify, clock_read_ns(CLOCK_MONOTONIC),
                                       stage_pass_ns(node->stage), status);
        if (poll(&woken, 1, (int)wait_ms) > 0 && read(wake_pipe[0], &why, 1) == 1)
            return (enum end)why;
    }
}

/* The node reserves far more addresses than it uses, so a start can fail on a machine with free memory. */
static const char *explain_no_memory(void) {
    static char text[200];
    char mode = '0';
    struct rlimit limit;
    if (getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY) {
        snprintf(text, sizeof text,
                 "cannot reserve addresses: the process may have only %" PRIu64
                 " MiB of them; raise `ulimit -v`, or LimitAS in the unit",
                 (uint64_t)limit.rlim_cur >> 20);
        return text;
    }
    (void)io_read_file("/proc/sys/vm/overcommit_memory", &mode, 1);
    return mode == '2'
               ? "cannot reserve addresses: with vm.overcommit_memory = 2, unused ones count "
                 "as memory; set it to 0, or lower state-bytes"
               : "cannot reserve addresses or memory: lower state-bytes, or use a machine or "
                 "an emulator with more of them";
}

int node_run(struct config *config, const struct net_config *net_config,
             struct security *security) {
    struct node *node = &this_node;
    *node = (struct node){
        .config = config, .net_config = net_config, .security = security, .end = END_SIGNAL};
    struct parts all = {.table = parts,
                        .count = sizeof parts / sizeof parts[0],
                        .context = node,
                        .interrupted = &interrupted};
    const char *failed;
    int error = parts_start(&all, &failed);
    if (error && error != MRN_ERR_CLOSED) {
        mrn_log_error("not_started", "part=%s error=%s why=%s", mrn_log_quote(failed),
                      mrn_error_name(error),
                      mrn_log_quote(error == MRN_ERR_NO_MEMORY ? explain_no_memory()
                                                               : mrn_error_text(error)));
        return 1;
    }
    if (!error)
        node->end = wait_for_end(node);
    if (node->end == END_NOT_YET)
        node->end = take_part_in_loss(node);
    const bool is_busy = loss_steps_are_running(&node->loss_steps);
    if (!is_busy)
        parts_stop(&all);
    if (node->end == END_RESTART && !interrupted)
        restart_now();

    const bool is_signal = node->end == END_SIGNAL || node->end == END_RESTART;
    mrn_log_info("stopped", "why=%s",
                 is_signal                  ? "signal"
                 : node->end == END_REMOVED ? "removed"
                                            : "fail_stop");
    const int status = is_signal || node->end == END_REMOVED ? 0 : 1;
    if (is_busy) {
        log_relay_stop();
        _exit(status);
    }
    return status;
}
