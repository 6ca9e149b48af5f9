#include "controlplane/control.h"

#include <assert.h>
#include <curl/curl.h>
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/log.h"
#include "controlplane/admin/admin_access.h"
#include "controlplane/arbiter/arbiter_import.h"
#include "controlplane/catchup/snapshot.h"
#include "controlplane/catchup/stretches.h"
#include "controlplane/control_config.h"
#include "controlplane/control_directory.h"
#include "controlplane/control_log.h"
#include "controlplane/control_relay.h"
#include "controlplane/deploy/upload.h"
#include "controlplane/dump/dump_manifest.h"
#include "controlplane/dump/dump_turns.h"
#include "controlplane/revocation/revoker.h"
#include "maroon/error.h"
#include "wasm/wasm.h"

#define PUBLISH_TICK_MS 63
#define PROBE_MS 10 /* who asks us while we start is answered within */
#define RESIGN_PATIENCE_NS UINT64_C(2000000000)

/* ---- preparing ---- */

/* "config mismatch between nodes (... cluster name ...) is refused with the two values". */
static bool peers_are_others(const struct control *control) {
    const struct control_probe *probe = control->config.probe;
    char theirs[WIRE_CLUSTER_BYTES + 1], from[CONTROL_ADDRESS_MAX];
    /* After a membership change, `nodes` may name a host that another cluster now uses. */
    if (!arbiter_health(control->arbiter)->contacted ||
        arbiter_listed(control->arbiter).generation || !probe->other(probe->context, theirs, from))
        return false;
    mrn_log_error("configuration_mismatch",
                  "what=cluster ours=%s cluster=%s from=%s do=\"give this node the other's cluster "
                  "name, or other nodes\"",
                  control->config.cluster, theirs, from);
    return true;
}

static int wait_a_moment(struct control *control) {
    const struct control_probe *probe = control->config.probe;
    loop_run_once(control->loop, probe ? PROBE_MS : 200);
    if (probe)
        probe->serve(probe->context, control->identity.process_token);
    if (probe && peers_are_others(control))
        return MRN_ERR_MISMATCH;
    return control->config.interrupted && *control->config.interrupted ? MRN_ERR_CLOSED : 0;
}

/* The admin port applies the revoked names, so it opens only once the node has them. */
static int serve_while_waiting(struct control *control) {
    const struct arbiter_health *health = arbiter_health(control->arbiter);
    if (!health->unlisted && !health->is_empty && !health->waits_for_older)
        return 0;
    if (health->is_empty && control->config.waits_empty)
        control->config.waits_empty(control->config.setting_context);
    const int error = revoker_start(control->revoker, arbiter_etcd_client(control->arbiter));
    if (error || !control->admin || !revoker_ready(control->revoker))
        return error;
    return admin_listen(control->admin, &(struct admin_setup){.config = &control->config,
                                                              .arbiter = control->arbiter,
                                                              .identity = &control->identity,
                                                              .creation = &control->creation});
}

static int wait_ready(struct control *control) {
    while (!control->ready) {
        int error = wait_a_moment(control);
        if (error)
            return error;
        membership_follow_name(&control->config);
        if ((error = serve_while_waiting(control)))
            return error;
    }
    if (control->ready_error == MRN_ERR_MISMATCH) /* how many there are is a matter of `nodes` */
        nodes_differ_look(&control->nodes_differ, &control->config,
                          arbiter_members(control->arbiter));
    return control->ready_error;
}

static int start_arbiter(void *context) {
    struct control *control = context;
    control->sink = control_relay_sink(control);
    struct arbiter_setup setup = {
        .config = &control->config,
        .process_token = control->identity.process_token,
        .loop = control->loop,
        .http = control->http,
        .sink = &control->sink,
        .creation = &control->creation,
    };
    control->creation.config = &control->config;
    int error = arbiter_import(&setup);
    if (error)
        return error;
    switch (control->config.arbiter) {
    case CONTROL_ARBITER_EMBEDDED: control->arbiter = arbiter_embedded_open(&setup); break;
    case CONTROL_ARBITER_ETCD: control->arbiter = arbiter_etcd_open(&setup); break;
    }
    if (!control->arbiter) {
        mrn_log_error("configuration_invalid",
                      "what=\"etcd_endpoints: http://host:port, several with commas\"");
        return MRN_ERR_INVALID;
    }
    error = wait_ready(control);
    creation_stop(&control->creation);
    if (error) {
        revoker_stop(control->revoker);
        arbiter_destroy(control->arbiter);
    }
    return error;
}

static void stop_arbiter(void *context) {
    struct control *control = context;
    arbiter_destroy(control->arbiter);
}

static void on_dumped(void *context, uint64_t seq) {
    struct mailbox_down message = {.kind = MAILBOX_DOWN_DUMPED, .revision = seq};
    control_relay_down(context, &message);
}

static uint64_t executed(void *context) {
    const struct control *control = context;
    return mailbox_executing_seq(mailbox_status(control->mailbox));
}

static int start_dumper(void *context) {
    struct control *control = context;
    struct control_config *config = &control->config;
    char text[DUMP_TEXT_BYTES] = "";
    struct dumper_setup setup = {
        .store = &config->store,
        .data_dir = config->data_dir,
        .key_file = config->dump_key_file,
        .cluster = config->cluster,
        .cluster_id = control->identity.cluster_id,
        .configuration_id = control->identity.configuration_id,
        .incarnation = control->identity.incarnation,
        .node = config->node_index,
        .durable = config->durable,
        .digest_key = control->identity.digest_key,
        .genesis_hash = control->identity.genesis_hash,
        .origin_hash = control->identity.origin_hash,
        .restored_seq = control->identity.restored_seq,
        .applications = config->applications,
        .application_count = config->application_count,
        .fetch_key_file = key_sources_fetch,
        .fetch_context = &control->key_sources,
    };
    if (!config->store.url || !config->store.url[0])
        return 0;
    control->dumps = (struct dump_turns){
        .loop = control->loop,
        .snapshot = control->snapshot,
        .arbiter = control->arbiter,
        .dumped = on_dumped,
        .executed = executed,
        .context = control,
        .node = config->node_index,
        .interval_s = config->dump_interval_s,
    };
    int error = dumper_start(&setup, &control->dumps.dumper, text);
    if (error)
        mrn_log_error("dumps_refused", "error=%s why=%s", mrn_error_name(error),
                      mrn_log_quote(text));
    else
        snapshot_use_store(control->snapshot, control->dumps.dumper);
    return error;
}

static void stop_dumper(void *context) {
    struct control *control = context;
    snapshot_use_store(control->snapshot, NULL);
    dumper_stop(control->dumps.dumper);
    control->dumps.dumper = NULL;
}

static int read_dump_key(void *context) {
    return control_directory_read_dump_key(&((struct control *)context)->config);
}

static int check(void *context) {
    struct control *control = context;
    int error = control_config_check(&control->config);
    if (!error)
        control_derive_keys(&control->config);
    return error;
}

static int lock_directory(void *context) {
    struct control *control = context;
    return control_directory_lock(&control->config, &control->lock_fd);
}

static void unlock_directory(void *context) {
    close(((struct control *)context)->lock_fd);
}

static int start_loop(void *context) {
    struct control *control = context;
    control->loop = loop_create();
    return control->loop ? 0 : MRN_ERR_NO_MEMORY;
}

/* And what it was to send down. */
static void stop_loop(void *context) {
    struct control *control = context;
    outbox_clear(&control->outbox);
    loop_destroy(control->loop);
}

static int open_admin(void *context) {
    struct control *control = context;
    const char *listen = control->config.admin_listen;
    return listen[0] ? admin_open(control->loop, listen, &control->admin) : 0;
}

static void close_admin(void *context) {
    admin_close(((struct control *)context)->admin);
}

static int start_http(void *context) {
    struct control *control = context;
    if (curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK)
        control->http = http_client_create(control->loop);
    return control->http ? 0 : MRN_ERR_NO_MEMORY;
}

static void stop_http(void *context) {
    http_client_destroy(((struct control *)context)->http);
}

static int draw_identity(void *context) {
    struct control *control = context;
    control_directory_check_journal(&control->config);
    control->identity.process_token = arbiter_random();
    return 0;
}

static uint64_t silence_us(void *context, uint8_t node) {
    struct mailbox_facts facts;
    mailbox_facts_read(mailbox_status(((struct control *)context)->mailbox), &facts);
    return facts.peer_silence_us[node];
}

static struct mailbox_status *status_page(void *context) {
    struct mailbox *mailbox = ((struct control *)context)->mailbox;
    return mailbox ? mailbox_status(mailbox) : NULL;
}

static int start_snapshot(void *context) {
    struct control *control = context;
    struct snapshot_setup setup = {
        .loop = control->loop,
        .http = control->http,
        .config = &control->config,
        .arbiter = control->arbiter,
        .send_down = control_relay_down,
        .silence_us = silence_us,
        .status = status_page,
        .context = control,
        .key_sources = &control->key_sources,
    };
    control->key_sources.cluster_id = control->identity.cluster_id;
    key_sources_set_peers(&control->key_sources, arbiter_members(control->arbiter));
    control->snapshot = snapshot_create(&setup);
    if (control->snapshot)
        return 0;
    const char *why = strerror(errno);
    mrn_log_error("data_dir", "dir=%s/tmp why=%s do=\"let this user make and empty it\"",
                  mrn_log_quote(control->config.data_dir), mrn_log_quote(why));
    return MRN_ERR_IO;
}

static void stop_snapshot(void *context) {
    snapshot_destroy(((struct control *)context)->snapshot);
}

static void on_hole(void *context) {
    struct mailbox_status *status = status_page(context);
    if (status)
        atomic_store(&status->storage.hole_met, true);
}

static int start_stretches(void *context) {
    struct control *control = context;
    const struct control_config *config = &control->config;
    control_config_identity(config, control->arbiter, &control->identity);
    struct stretches_setup setup = {.loop = control->loop,
                                    .data_dir = config->data_dir,
                                    .journal = config->durable,
                                    .digest_key = control->identity.digest_key,
                                    .met_hole = on_hole,
                                    .context = control};
    control->stretches = stretches_create(&setup);
    control->salvage = (struct salvage){.config = config,
                                        .http = control->http,
                                        .arbiter = control->arbiter,
                                        .stretches = control->stretches,
                                        .send_down = control_relay_down,
                                        .context = control};
    return control->stretches ? 0 : MRN_ERR_NO_MEMORY;
}

static void stop_stretches(void *context) {
    struct control *control = context;
    stretches_destroy(control->stretches);
    salvage_end(&control->salvage);
}

static int find_newest_dump(void *context) {
    struct control *control = context;
    control->rollback = (struct rollback){.config = &control->config,
                                          .cluster_id = control->identity.cluster_id,
                                          .loop = control->loop,
                                          .arbiter = control->arbiter,
                                          .snapshot = control->snapshot,
                                          .dumper = control->dumps.dumper,
                                          .send_down = control_relay_down,
                                          .context = control};
    const uint64_t until_ns = loop_now_ns(control->loop) + ROLLBACK_STARTUP_NS;
    int error = 0;
    rollback_open(&control->rollback);
    while (!error && !rollback_is_informed(&control->rollback) &&
           loop_now_ns(control->loop) < until_ns)
        error = wait_a_moment(control);
    return error;
}

static int open_revoker(void *context) {
    struct control *control = context;
    return revoker_open(&control->config, control->loop, &control->revoker);
}

static void close_revoker(void *context) {
    revoker_close(((struct control *)context)->revoker);
}

/* Waits for the names in etcd, so that the node knows them before its first handshake. */
static int start_revoker(void *context) {
    struct control *control = context;
    int error = revoker_start(control->revoker, arbiter_etcd_client(control->arbiter));
    while (!error && !revoker_ready(control->revoker))
        error = wait_a_moment(control);
    if (error)
        revoker_stop(control->revoker);
    return error;
}

static void stop_revoker(void *context) {
    revoker_stop(((struct control *)context)->revoker);
}

/* Before there is a dataplane. Whom the admin server lets wait is answered by the snapshots and the
 * stretches, so it stands above them; what its pages show begins with the second table. */
static const struct part prepared[] = {
    {"configuration", check, NULL},
    {"data directory", lock_directory, unlock_directory},
    {"event loop", start_loop, stop_loop},
    {"admin port", open_admin, close_admin},
    {"http client", start_http, stop_http},
    {"process token", draw_identity, NULL},
    {"dump key", read_dump_key, NULL},
    {"revoked names on disk", open_revoker, close_revoker},
    {"arbiter", start_arbiter, stop_arbiter},
    {"revoked names in etcd", start_revoker, stop_revoker},
    {"snapshots", start_snapshot, stop_snapshot},
    {"stretches", start_stretches, stop_stretches},
    {"dumper", start_dumper, stop_dumper},
    {"newest dump", find_newest_dump, NULL},
};

int control_prepare(const struct control_config *config, struct control **ret_control,
                    struct control_identity *ret_identity) {
    struct control *control = calloc(1, sizeof *control);
    if (!control)
        return MRN_ERR_NO_MEMORY;
    control->config = *config;
    key_sources_init(&control->key_sources, &control->config);
    control->prepared = (struct parts){.table = prepared,
                                       .count = sizeof prepared / sizeof prepared[0],
                                       .context = control,
                                       .interrupted = config->interrupted};
    int error = parts_start(&control->prepared, NULL);
    if (error) {
        free(control);
        return error;
    }
    const struct control_identity *identity = &control->identity;
    mrn_log_info("joined",
                 "cluster=%s cluster_id=%016" PRIx64 " configuration_id=%" PRIx64
                 " node=%u incarnation=%" PRIu64 " in_genesis=%d",
                 control->config.cluster, identity->cluster_id, identity->configuration_id,
                 identity->node_index, identity->incarnation, identity->in_genesis);
    *ret_control = control;
    *ret_identity = *identity;
    return 0;
}

struct key_sources *control_key_sources(struct control *control) {
    return &control->key_sources;
}

const struct control_limits *control_limits(const struct control *control) {
    return &arbiter_genesis(control->arbiter)->limits;
}

uint32_t control_partition(const struct control *control) {
    return arbiter_genesis_partition(arbiter_genesis(control->arbiter));
}

bool control_is_durable(const struct control *control) {
    return control->config.durable;
}

struct wire_members control_members(const struct control *control) {
    return arbiter_listed(control->arbiter);
}

/* ---- running ---- */

static void on_stop(void *context, int fd, uint32_t events) {
    (void)context;
    (void)events;
    uint64_t count;
    ssize_t got = read(fd, &count, sizeof count);
    (void)got; /* the flags say what is wanted */
}

/* Also of what a campaign that is on its way still wins: nobody else could lead before its lease
 * ends. */
static void resign_and_wait(struct control *control) {
    const struct arbiter_leader *leader = arbiter_leader(control->arbiter);
    uint64_t until_ns = loop_now_ns(control->loop) + RESIGN_PATIENCE_NS;
    for (uint64_t resigned = 0; leader->ours || arbiter_campaigns(control->arbiter);) {
        if (leader->ours && leader->revision != resigned)
            arbiter_resign(control->arbiter, resigned = leader->revision);
        if (loop_now_ns(control->loop) >= until_ns)
            return;
        loop_run_once(control->loop, 50);
    }
}

static void *run(void *context) {
    struct control *control = context;
    struct control_log_full full = {0};
    arbiter_resume(control->arbiter); /* the loop did not run while the dataplane opened */
    while (!atomic_load(&control->stop)) {
        loop_run_once(control->loop, MAILBOX_LOOK_MS);
        control_relay_wake(control, -1, 0);
        control_log_full(mailbox_status(control->mailbox), &full);
        if (atomic_exchange(&control->announce, false)) {
            struct mailbox_down message = {.kind = MAILBOX_DOWN_STOP};
            control_relay_down(control, &message);
        }
    }
    loop_fd_clear(control->loop, mailbox_wake_fd(control->mailbox)); /* no more campaigns */
    resign_and_wait(control);
    control_relay_finish(control);
    return NULL;
}

/* Facts that the arbiter told before there was a mailbox are told now. */
static int use_mailbox(void *context) {
    struct control *control = context;
    struct mailbox_down level = {.kind = MAILBOX_DOWN_LEVEL,
                                 .revision = arbiter_genesis(control->arbiter)->protocol_version};
    control->membership = (struct membership){.loop = control->loop,
                                              .config = &control->config,
                                              .arbiter = control->arbiter,
                                              .mailbox = control->mailbox,
                                              .send_down = control_relay_down,
                                              .context = control};
    membership_start(&control->membership);
    nodes_differ_look(&control->nodes_differ, &control->config, arbiter_members(control->arbiter));
    control_relay_down(control,
                       &level); /* first: a new cluster takes no transaction at a lower one */
    initial_settings_start(&control->initial, control->arbiter, control->mailbox);
    control_relay_start(control);
    return 0;
}

static void let_go_of_mailbox(void *context) {
    rollback_stop(&((struct control *)context)->rollback);
    initial_settings_stop(&((struct control *)context)->initial);
    membership_stop(&((struct control *)context)->membership);
    ((struct control *)context)->mailbox = NULL; /* its owner may destroy it from now on */
}

static int start_turns(void *context) {
    struct control *control = context;
    control->dumps.status = mailbox_status(control->mailbox);
    if (control->dumps.dumper)
        dump_turns_start(&control->dumps);
    dump_retention_start(&control->retention, control->arbiter, control->dumps.dumper,
                         control->mailbox);
    return 0;
}

static void stop_turns(void *context) {
    struct control *control = context;
    if (control->dumps.dumper)
        dump_turns_stop(&control->dumps);
    dump_retention_stop(&control->retention);
}

static int start_publisher(void *context) {
    struct control *control = context;
    control->publisher = (struct publisher){
        .loop = control->loop,
        .arbiter = control->arbiter,
        .mailbox = control->mailbox,
        .send_down = control_relay_down,
        .context = control,
        .tick_ms = control->config.publish_tick_us ? (control->config.publish_tick_us + 999) / 1000
                                                   : PUBLISH_TICK_MS,
    };
    publisher_start(&control->publisher);
    return 0;
}

static void stop_publisher(void *context) {
    publisher_stop(&((struct control *)context)->publisher);
}

static bool is_application(const void *file, size_t file_bytes,
                           char ret_error[UPLOAD_ERROR_BYTES]) {
    static_assert(UPLOAD_ERROR_BYTES >= WASM_ERROR_BYTES, "a sentence of wasm fits");
    return wasm_check(file, file_bytes, ret_error) == WASM_RIGHT;
}

static int start_upload(void *context) {
    struct control *control = context;
    control->upload = upload_create(control->loop, control->mailbox, is_application);
    return control->upload ? 0 : MRN_ERR_NO_MEMORY;
}

static void stop_upload(void *context) {
    struct control *control = context;
    upload_destroy(control->upload);
    control->upload = NULL;
}

static int start_failure_log(void *context) {
    struct control *control = context;
    failure_log_start(&control->failure_log, control->loop, mailbox_failure_log(control->mailbox));
    return 0;
}

static void stop_failure_log(void *context) {
    failure_log_stop(&((struct control *)context)->failure_log);
}

static int start_admin(void *context) {
    struct control *control = context;
    struct admin_setup setup = {
        .config = &control->config,
        .arbiter = control->arbiter,
        .identity = &control->identity,
        .mailbox = control->mailbox,
        .snapshot = control->snapshot,
        .stretches = control->stretches,
        .dumps = control->dumps.dumper ? &control->dumps : NULL,
        .retention = &control->retention,
        .upload = control->upload,
        .revoker = control->revoker,
        .membership = &control->membership,
        .rollback = &control->rollback,
        .send_down = control_relay_down,
        .context = control,
    };
    return control->admin ? admin_start(control->admin, &setup) : 0;
}

static void stop_admin(void *context) {
    struct control *control = context;
    if (control->admin)
        admin_stop(control->admin);
}

static int start_thread(void *context) {
    struct control *control = context;
    control->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (control->stop_fd < 0)
        return MRN_ERR_IO;
    int wake_fd = mailbox_wake_fd(control->mailbox);
    int error = loop_fd_set(control->loop, wake_fd, EPOLLIN, control_relay_wake, control);
    if (!error)
        error = loop_fd_set(control->loop, control->stop_fd, EPOLLIN, on_stop, control);
    if (!error && pthread_create(&control->thread, NULL, run, control) != 0)
        error = MRN_ERR_IO;
    if (error) {
        loop_fd_clear(control->loop, wake_fd);
        loop_fd_clear(control->loop, control->stop_fd);
        close(control->stop_fd);
        return error;
    }
    pthread_setname_np(control->thread, "control");
    return 0;
}

static void wake(struct control *control) {
    uint64_t one = 1;
    ssize_t put = write(control->stop_fd, &one, sizeof one);
    (void)put;
}

static void stop_thread(void *context) {
    struct control *control = context;
    atomic_store(&control->stop, true);
    wake(control);
    pthread_join(control->thread, NULL);
    loop_fd_clear(control->loop, control->stop_fd);
    close(control->stop_fd);
}

/* What uses the mailbox. */
static const struct part started[] = {
    {"mailbox", use_mailbox, let_go_of_mailbox}, /* the caller's */
    {"turns to dump", start_turns, stop_turns},
    {"publisher", start_publisher, stop_publisher},
    {"uploads", start_upload, stop_upload},
    {"admin pages", start_admin, stop_admin},
    {"failure log", start_failure_log, stop_failure_log},
    {"control thread", start_thread, stop_thread},
};

int control_start(struct control *control, struct mailbox *mailbox) {
    control->mailbox = mailbox;
    control->started = (struct parts){.table = started,
                                      .count = sizeof started / sizeof started[0],
                                      .context = control,
                                      .interrupted = control->config.interrupted};
    return parts_start(&control->started, NULL);
}

void control_announce_stop(struct control *control) {
    atomic_store(&control->announce, true);
    wake(control);
}

void control_stop(struct control *control) {
    parts_stop(&control->started);
}

void control_destroy(struct control *control) {
    if (!control)
        return;
    parts_stop(&control->started);
    parts_stop(&control->prepared);
    free(control);
}
