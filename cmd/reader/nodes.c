#include "reader/nodes.h"

#include <inttypes.h>
#include <jansson.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/decimal.h"
#include "common/files.h"
#include "common/log.h"
#include "common/text.h"
#include "config/config.h"
#include "controlplane/dump/dump_bytes.h"
#include "controlplane/revocation/revocation_file.h"
#include "maroon/error.h"
#include "reader/reader_private.h"
#include "security/security.h"

#define COMMAND_TIMEOUT_MS 3000
#define INTERVAL_MS 1000
#define RETRY_MS 500
#define TLS_SPACING_MS 25 /* each request costs the node a handshake */
#define TIMEOUT_MS 3000
#define RESPONSE_MAX_BYTES (1 << 20)
#define ID_FILE "reader-id"
#define NAME_BYTES 64

enum probe_question { ASK_READER, ASK_REVOKED, ASK_MEMBERS };

struct probe {
    struct nodes *nodes;
    uint32_t slot;
    char address[CONFIG_ENTRY_BYTES]; /* "": idle */
    struct peer_request request;
    struct loop_timer timer;
    enum probe_question question;
    bool busy;
    uint64_t started_round, started_ms;
    uint64_t members_due_ms;
    uint64_t revoked_fetched; /* names that the node had when we last fetched its list */
};

struct nodes {
    struct reader *reader;
    struct loop *loop;
    struct http_client *http;
    struct control_config credentials;
    uint64_t id;
    char name[NAME_BYTES];
    int wake_fd;
    struct probe probes[NODES_SLOTS_MAX];

    pthread_mutex_t mutex; /* for the members below; the main loop, their only writer apart from
                              wanted_round, may read the view without it */
    pthread_cond_t responded;
    struct nodes_view view;
    uint64_t wanted_round, finished_round[NODES_SLOTS_MAX];
};

static void ask(struct probe *probe, enum probe_question question);
static void on_timer(void *context);

/* ---- the view ---- */

/* Updates the view, and points each probe at its slot's address. Needs the mutex. */
static void update_view(struct nodes *nodes) {
    nodes_view_update(&nodes->view);
    for (uint32_t i = 0; i < nodes->view.count; i++) {
        struct probe *probe = &nodes->probes[i];
        if (!strcmp(probe->address, nodes->view.slot[i].address))
            continue;
        peer_request_cancel(&probe->request);
        loop_timer_clear(nodes->loop, &probe->timer);
        memcpy(probe->address, nodes->view.slot[i].address, sizeof probe->address);
        probe->busy = false;
        probe->members_due_ms = probe->revoked_fetched = 0;
        if (probe->address[0])
            loop_timer_set(nodes->loop, &probe->timer, 0, on_timer, probe);
    }
    pthread_cond_broadcast(&nodes->responded);
}

static void publish(struct probe *probe, const struct node_state *state) {
    struct nodes *nodes = probe->nodes;
    const struct node_state *before = &nodes->view.node[probe->slot];
    if (state->error[0] && !before->error[0] && nodes->view.slot[probe->slot].listed)
        mrn_log_warning("node_unreachable", "address=%s why=%s", probe->address,
                        mrn_log_quote(state->error));
    if (state->cluster_id != before->cluster_id) /* another node may have this address now */
        probe->members_due_ms = 0;
    pthread_mutex_lock(&nodes->mutex);
    nodes->view.node[probe->slot] = *state;
    nodes->finished_round[probe->slot] = probe->started_round;
    update_view(nodes);
    pthread_mutex_unlock(&nodes->mutex);
}

void nodes_view(struct nodes *nodes, struct nodes_view *ret_view) {
    pthread_mutex_lock(&nodes->mutex);
    *ret_view = nodes->view;
    pthread_mutex_unlock(&nodes->mutex);
}

static bool round_is_over(const struct nodes *nodes, uint64_t round) {
    bool any = false;
    for (uint32_t i = 0; i < nodes->view.count; i++) {
        const struct node_state *node = &nodes->view.node[i];
        if (!nodes->view.slot[i].listed)
            continue;
        /* A non-voter may be far away. It matters only while it may lead. */
        bool matters =
            nodes->view.slot[i].voter || !nodes->view.has_leader || !strcmp(node->role, "leader");
        if (matters && nodes->finished_round[i] < round && !node->error[0])
            return false;
        any |= nodes->finished_round[i] >= round;
    }
    return any;
}

bool nodes_refresh(struct nodes *nodes, const struct timespec *deadline,
                   struct nodes_view *ret_view) {
    pthread_mutex_lock(&nodes->mutex);
    uint64_t round = ++nodes->wanted_round;
    int error = eventfd_write(nodes->wake_fd, 1);
    while (!error && !round_is_over(nodes, round) && !reader_is_stopping(nodes->reader))
        error = pthread_cond_clockwait(&nodes->responded, &nodes->mutex, CLOCK_MONOTONIC, deadline);
    bool over = round_is_over(nodes, round);
    *ret_view = nodes->view;
    pthread_mutex_unlock(&nodes->mutex);
    return over;
}

void nodes_wake(struct nodes *nodes) {
    pthread_mutex_lock(&nodes->mutex);
    pthread_cond_broadcast(&nodes->responded);
    pthread_mutex_unlock(&nodes->mutex);
}

/* ---- responses ---- */

static uint64_t number_of(const json_t *object, const char *name) {
    const json_t *value = json_object_get(object, name);
    uint64_t number = 0;
    if (json_is_string(value))
        return decimal_read(json_string_value(value), &number) ? number : 0;
    return (uint64_t)json_integer_value(value);
}

static bool parse_state(const json_t *json, struct node_state *ret_state) {
    const char *role = json_string_value(json_object_get(json, "role"));
    const char *hash = json_string_value(json_object_get(json, "resultHash"));
    uint64_t committed = number_of(json, "commitSeq"), executing = number_of(json, "executingSeq");
    if (!role || !hash ||
        sodium_hex2bin(ret_state->result_hash.bytes, sizeof ret_state->result_hash.bytes, hash,
                       strlen(hash), NULL, NULL, NULL))
        return false;
    snprintf(ret_state->role, sizeof ret_state->role, "%s", role);
    (void)text_clean_string(ret_state->role);
    ret_state->level = (uint32_t)number_of(json, "level");
    ret_state->cluster_id = number_of(json, "clusterId");
    ret_state->lineage = membership_parse_lineage(json);
    ret_state->genesis_hash = membership_parse_genesis(json);
    ret_state->executed_epoch = number_of(json, "execSeq");
    ret_state->newest_epoch = committed > executing ? committed : executing;
    return true;
}

void nodes_describe_failure(const struct http_answer *answer, char *ret_text, size_t text_bytes) {
    json_t *json = json_loadb(answer->body, answer->body_bytes, 0, NULL);
    const char *message = json_string_value(json_object_get(json, "message"));
    if (answer->error)
        snprintf(ret_text, text_bytes, "%s", answer->text);
    else
        snprintf(ret_text, text_bytes, "HTTP status %ld: %s", answer->status,
                 message ? message : "not the response of a node's admin port");
    (void)text_clean_string(ret_text);
    json_decref(json);
}

static void take_revoked(struct probe *probe, const json_t *names) {
    struct reader *reader = probe->nodes->reader;
    struct revocations *revocations = security_revocations(reader->security);
    uint32_t before = revocations_count(revocations);
    size_t index;
    const json_t *name;
    json_array_foreach(names, index, name) {
        if (json_is_string(name))
            (void)revocations_add(revocations, json_string_value(name));
    }
    probe->revoked_fetched = json_array_size(names);
    if (revocations_count(revocations) >
        before) /* it logs a failure; the nodes keep the list too */
        (void)revocation_file_save(reader->config->data_dir, revocations);
}

static void take_members(struct probe *probe, const json_t *json) {
    struct nodes *nodes = probe->nodes;
    struct nodes_view *view = &nodes->view;
    struct membership membership;
    const json_t *self = json_object_get(json, "self");
    json_int_t index = json_is_integer(self) ? json_integer_value(self) : -1;
    bool is_valid = index >= 0 && index < WIRE_NODES_MAX &&
                    membership_parse(json, view->node[probe->slot].cluster_id, &membership);
    membership.lineage = view->node[probe->slot].lineage;
    membership.genesis_hash = view->node[probe->slot].genesis_hash;
    pthread_mutex_lock(&nodes->mutex);
    if (is_valid)
        view->slot[probe->slot].index = (int)index;
    bool changed = is_valid && nodes_view_take_membership(view, probe->slot, &membership);
    update_view(nodes);
    pthread_mutex_unlock(&nodes->mutex);
    if (!changed)
        return;
    mrn_log_info("reader_members", "generation=%" PRIu64 " members=%d voters=%d",
                 membership.generation, __builtin_popcount(membership.members),
                 __builtin_popcount(membership.voters));
    (void)membership_save(nodes->reader->config, &membership); /* it logs a failure */
}

static void on_timer(void *context) {
    ask(context, ASK_READER);
}

/* How long a request that a query waits for must be delayed. */
static uint64_t spacing_ms(const struct probe *probe) {
    uint64_t passed_ms = clock_now_ms() - probe->started_ms;
    return probe->nodes->reader->security && passed_ms < TLS_SPACING_MS ? TLS_SPACING_MS - passed_ms
                                                                        : 0;
}

static void rest(struct probe *probe) {
    struct nodes *nodes = probe->nodes;
    pthread_mutex_lock(&nodes->mutex);
    uint64_t delay_ms = nodes->wanted_round > probe->started_round ? spacing_ms(probe)
                        : nodes->view.cluster_id                   ? INTERVAL_MS
                                                                   : RETRY_MS;
    pthread_mutex_unlock(&nodes->mutex);
    probe->busy = false;
    loop_timer_set(nodes->loop, &probe->timer, delay_ms, on_timer, probe);
}

/* Queries make the reader ask for the state much more often than it needs the members. */
static void ask_for_members_or_rest(struct probe *probe) {
    uint64_t now_ms = clock_now_ms();
    if (!probe->nodes->view.node[probe->slot].reachable || now_ms < probe->members_due_ms) {
        rest(probe);
        return;
    }
    probe->members_due_ms = now_ms + INTERVAL_MS;
    ask(probe, ASK_MEMBERS);
}

static void refuse_unrelated(const struct probe *probe, struct node_state *state) {
    *state = (struct node_state){
        .cluster_id = state->cluster_id,
        .error = "this node belongs to another cluster: remove it from admin, or restart the "
                 "reader with an empty data-dir to follow that cluster"};
    if (state->cluster_id != probe->nodes->view.node[probe->slot].cluster_id)
        mrn_log_warning("node_refused", "reason=configuration from=%s do=%s", probe->address,
                        mrn_log_quote(state->error));
}

/* Returns whether the node has revoked names that we have not fetched. */
static bool take_state(struct probe *probe, const struct http_answer *answer, const json_t *json) {
    struct node_state state = {0};
    state.reachable = parse_state(json, &state);
    if (!state.reachable)
        nodes_describe_failure(answer, state.error, sizeof state.error);
    else if (nodes_view_is_unrelated(&probe->nodes->view, probe->slot, &state))
        refuse_unrelated(probe, &state);
    publish(probe, &state);
    return state.reachable && probe->nodes->reader->security &&
           number_of(json, "revokedNames") != probe->revoked_fetched;
}

static void on_done(void *context, const struct http_answer *answer) {
    struct probe *probe = context;
    json_t *json = !answer->error && answer->status == 200
                       ? json_loadb(answer->body, answer->body_bytes, 0, NULL)
                       : NULL;
    if (probe->question == ASK_MEMBERS) {
        rest(probe);
        take_members(probe, json);
    } else if (probe->question == ASK_REVOKED) {
        take_revoked(probe, json_object_get(json, "names"));
        ask_for_members_or_rest(probe);
    } else if (take_state(probe, answer, json)) {
        ask(probe, ASK_REVOKED);
    } else {
        ask_for_members_or_rest(probe);
    }
    json_decref(json);
}

/* ---- requests ---- */

const struct control_config *nodes_credentials(const struct nodes *nodes) {
    return &nodes->credentials;
}

struct command {
    bool is_done, is_accepted;
    char *error;
};

static void on_command_done(void *context, const struct http_answer *answer) {
    struct command *command = context;
    command->is_done = true;
    command->is_accepted = !answer->error && answer->status == 202;
    if (!command->is_accepted)
        nodes_describe_failure(answer, command->error, READER_ERROR_BYTES);
}

bool nodes_command(struct reader *reader, const char *path, char ret_error[READER_ERROR_BYTES]) {
    struct command command = {.error = ret_error};
    const struct http_options options = {
        .body = "", .timeout_ms = COMMAND_TIMEOUT_MS, .done = on_command_done, .context = &command};
    struct peer_request request = {0};
    struct nodes_view view;
    uint32_t slot = 0;
    nodes_view(reader->nodes, &view);
    while (slot < view.count &&
           !(nodes_view_is_usable(&view, slot) && !strcmp(view.node[slot].role, "leader")))
        slot++;
    snprintf(ret_error, READER_ERROR_BYTES, "the reader cannot reach a leader");

    struct loop *loop = slot < view.count ? loop_create() : NULL;
    struct http_client *http = loop ? http_client_create(loop) : NULL;
    if (http && !peer_request_start(&request, http, &reader->nodes->credentials,
                                    view.slot[slot].address, path, &options))
        while (!command.is_done && !reader_is_stopping(reader))
            loop_run_once(loop, 100);
    peer_request_cancel(&request);
    http_client_destroy(http);
    if (loop)
        loop_destroy(loop);
    return command.is_accepted;
}

int nodes_fetch_key_file(void *context, const struct key_file_name *name, bool needs_records,
                         const char *directory) {
    struct reader *reader = context;
    struct nodes_view view;
    const char *addresses[sizeof view.slot / sizeof *view.slot];
    uint32_t count = 0;
    (void)needs_records;
    nodes_view(reader->nodes, &view);
    for (uint32_t i = 0; i < view.count; i++)
        if (nodes_view_is_usable(&view, i))
            addresses[count++] = view.slot[i].address;
    return key_sources_fetch_from(&reader->nodes->credentials, addresses, count, name, directory,
                                  &reader->stopping);
}

/* A reader that has stopped needs no epochs, so it names none. */
static void registration_path(struct nodes *nodes, char *ret_path, size_t path_bytes) {
    struct reader_status status;
    char after[32] = "";
    reader_status(nodes->reader, &status);
    if (status.phase != READER_STOPPED)
        snprintf(after, sizeof after, "&after=%" PRIu64, status.checkpoint_epoch);
    snprintf(ret_path, path_bytes,
             "/v1/reader?id=%" PRIu64 "&name=%s&level=%" PRIu32 "&lag_ms=%" PRIu64 "%s", nodes->id,
             nodes->name, wire_level_newest, status.lag_ms, after);
}

static void ask(struct probe *probe, enum probe_question question) {
    struct nodes *nodes = probe->nodes;
    struct http_options options = {.timeout_ms = TIMEOUT_MS,
                                   .answer_max_bytes = RESPONSE_MAX_BYTES,
                                   .done = on_done,
                                   .context = probe};
    char path[sizeof probe->request.path];
    snprintf(path, sizeof path, "%s", question == ASK_MEMBERS ? "/v1/members" : "/v1/revoked");
    if (!probe->address[0])
        return;
    if (question == ASK_READER) {
        pthread_mutex_lock(&nodes->mutex);
        probe->started_round = nodes->wanted_round;
        pthread_mutex_unlock(&nodes->mutex);
        probe->started_ms = clock_now_ms();
        registration_path(nodes, path, sizeof path);
    }
    loop_timer_clear(nodes->loop, &probe->timer);
    probe->question = question;
    probe->busy = true;
    if (peer_request_start(&probe->request, nodes->http, &nodes->credentials, probe->address, path,
                           &options)) {
        publish(probe, &(struct node_state){.error = "the request could not be made"});
        rest(probe);
    }
}

static void on_wake(void *context, int fd, uint32_t events) {
    (void)events;
    struct nodes *nodes = context;
    eventfd_t count;
    (void)eventfd_read(fd, &count);
    for (uint32_t i = 0; i < nodes->view.count; i++) {
        struct probe *probe = &nodes->probes[i];
        if (!probe->busy)
            loop_timer_set(nodes->loop, &probe->timer, spacing_ms(probe), on_timer, probe);
    }
}

/* ---- starting and stopping ---- */

/* The id survives a restart, so that nodes do not retain epochs for a reader that no longer exists. */
static int load_id(struct nodes *nodes) {
    const char *directory = nodes->reader->config->data_dir;
    char *stored = NULL, text[24];
    bool found =
        !files_read(directory, ID_FILE, sizeof text, &stored) && decimal_read(stored, &nodes->id);
    free(stored);
    if (found)
        return 0;
    randombytes_buf(&nodes->id, sizeof nodes->id);
    snprintf(text, sizeof text, "%" PRIu64, nodes->id);
    return files_replace(directory, ID_FILE, text, strlen(text));
}

/* "HOST:PORT", by which operators recognize this reader. */
static void make_name(struct nodes *nodes) {
    char host[256] = "";
    (void)gethostname(host, sizeof host - 1);
    host[strspn(host, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._")] = '\0';
    snprintf(nodes->name, sizeof nodes->name, "%.50s%.6s", host,
             strrchr(nodes->reader->config->listen, ':'));
}

static int start(struct nodes *nodes) {
    const struct config *config = nodes->reader->config;
    int error = load_id(nodes);
    if (!error && nodes->reader->security)
        error =
            revocation_file_load(config->data_dir, security_revocations(nodes->reader->security));
    if (error && error != MRN_ERR_NOT_FOUND) {
        mrn_log_error("data_dir_unusable",
                      "path=%s error=%s do=\"check the files " ID_FILE " and " REVOCATION_FILE "\"",
                      mrn_log_quote(config->data_dir), mrn_error_name(error));
        return error;
    }
    make_name(nodes);
    nodes_view_init(&nodes->view, config->admin);
    (void)membership_load(config, &nodes->view.membership);
    nodes_view_update(&nodes->view);
    for (uint32_t i = 0; i < nodes->view.count; i++) {
        struct probe *probe = &nodes->probes[i];
        *probe = (struct probe){.nodes = nodes, .slot = i};
        memcpy(probe->address, nodes->view.slot[i].address, sizeof probe->address);
    }
    if (!nodes->http || nodes->wake_fd < 0)
        return MRN_ERR_NO_MEMORY;
    return loop_fd_set(nodes->loop, nodes->wake_fd, EPOLLIN, on_wake, nodes);
}

int nodes_open(struct reader *reader, struct loop *loop, struct nodes **ret_nodes) {
    struct nodes *nodes = malloc(sizeof *nodes);
    if (!nodes)
        return MRN_ERR_NO_MEMORY;
    *nodes = (struct nodes){.reader = reader,
                            .loop = loop,
                            .http = http_client_create(loop),
                            .credentials = {.security = reader->security,
                                            .admin_token_file = reader->config->admin_token_file},
                            .wake_fd = eventfd(1, EFD_CLOEXEC | EFD_NONBLOCK),
                            .mutex = PTHREAD_MUTEX_INITIALIZER,
                            .responded = PTHREAD_COND_INITIALIZER};
    int error = start(nodes);
    if (error)
        nodes_close(nodes);
    else
        *ret_nodes = nodes;
    return error;
}

void nodes_close(struct nodes *nodes) {
    if (!nodes)
        return;
    for (uint32_t i = 0; i < nodes->view.count; i++) {
        peer_request_cancel(&nodes->probes[i].request);
        loop_timer_clear(nodes->loop, &nodes->probes[i].timer);
    }
    http_client_destroy(nodes->http);
    if (nodes->wake_fd >= 0) {
        loop_fd_clear(nodes->loop, nodes->wake_fd);
        close(nodes->wake_fd);
    }
    free(nodes);
}
