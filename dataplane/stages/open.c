/* What the dataplane is made of, and in which order that begins and ends. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "dataplane/stages/internal.h"
#include "proto/wire_lineage.h"
#include <sodium.h>

#define GATEWAYS_MAX 2048
/* A full table reuses the session of a gateway that has missed three renewals. Clients that open and
 * close connections fill it quickly, and one that was only paused starts a new session. */
#define GATEWAY_SILENT_US 3000000
static_assert(GATEWAYS_MAX + WIRE_NODES_MAX <= 1 << GATEWAY_BITS, "numbers of gateways");
#define WARM_BYTES ((size_t)16 << 20) /* of the replica: its log is first, tables follow */
#define WARM_DELIVERIES 16

static void replica_configure(const struct stage_setup *setup, struct replica_config *c) {
    const struct control_identity *identity = setup->identity;
    stage_replica_limits(setup->config, c);
    c->index = identity->node_index;
    c->node_count = identity->node_count;
    c->quorum = identity->quorum;
    c->amnesiac = !identity->in_genesis;
    c->grown = identity->grown;
    c->incarnation = identity->incarnation;
    c->cluster_id = identity->cluster_id;
    c->configuration_id = identity->configuration_id;
    c->genesis_hash = identity->genesis_hash;
    c->first_own_range = identity->first_own_range;
    memcpy(c->ring, identity->ring, sizeof c->ring);
}

static int open_deployed(void *context) {
    return stage_deployed_open(context);
}

static void close_deployed(void *context) {
    stage_deployed_close(context);
}

static int open_key_files(void *context) {
    struct stage *s = context;
    const bool is_durable = s->opening->replica.durable;
    char path[512];
    snprintf(path, sizeof path, "%s/%s/" KEY_FILE_FOLDER, s->setup.config->data_dir,
             is_durable ? "snapshots" : "tmp");
    const struct key_files_config config = {.directory = path,
                                            .is_durable = is_durable,
                                            .is_server = true,
                                            .fetch = s->setup.fetch_key_file,
                                            .context = s->setup.fetch_context,
                                            .waiter = stage_keys_waiter(s)};
    return key_files_open(&config, &s->execute.key_files);
}

static void close_key_files(void *context) {
    key_files_close(((struct stage *)context)->execute.key_files);
}

static int open_runtime(void *context) {
    struct stage *s = context;
    const struct config *g = s->setup.config;
    struct runtime_config c;
    stage_runtime_limits(g, &c);
    c.configuration_id = s->setup.identity->configuration_id;
    c.genesis_hash = s->setup.identity->genesis_hash;
    c.origin_hash = s->setup.identity->origin_hash;
    c.applications = s->setup.applications;
    c.application_count = s->setup.application_count;
    stage_deployed_machine(s, &c.machine);
    c.key_files = s->execute.key_files;
    int error = runtime_open(&c, &s->execute.runtime);
    if (!error) {
        stage_execute_begin(s);
        stage_settings_tell(s);
    }
    if (!error)
        served_open(&s->execute.served, s->execute.runtime, c.applications, c.application_count,
                    s->setup.schema_of);
    return error;
}

static void close_runtime(void *context) {
    runtime_close(((struct stage *)context)->execute.runtime);
}

/* A node's sessions are random and end with the process. Gateways know one for all queues: who is
 * spread anew, or lands in another queue once, has the same node before him. */
static uint32_t new_session(void) {
    return randombytes_random() | 1;
}

/* An entry that is empty, or has another one's address, leaves its node to the directory. */
static void add_peers(struct stage *s, enum wire_stage stage, struct port *port) {
    const struct config *g = s->setup.config;
    for (uint8_t i = 0; i < g->node_count; i++) {
        struct net_address address = {
            .ipv4 = g->node[i].ipv4,
            .port = (uint16_t)(g->node[i].port + (uint32_t)stage * WIRE_STAGE_PORT_STEP)};
        if (i != s->setup.identity->node_index && address.ipv4)
            (void)net_session_add_node(port->sessions, i, address);
    }
}

static int open_port(struct stage *s, enum wire_stage stage, uint32_t queue, uint32_t session,
                     struct worker *worker, struct port *port) {
    const struct control_identity *identity = s->setup.identity;
    const struct config *g = s->setup.config;
    struct wire_lineage lineage = wire_lineage_make(&identity->origin_hash, g->cluster,
                                                    strlen(g->cluster), identity->node_count);
    struct net_session_config c = {.role = WIRE_ROLE_NODE,
                                   .index = identity->node_index,
                                   .stage = (uint8_t)stage,
                                   .incarnation = identity->incarnation,
                                   .process_token = identity->process_token,
                                   .configuration_id = identity->configuration_id,
                                   .ranges = {lineage.origin, lineage.founding},
                                   .packet_number = (uint64_t)queue << 60,
                                   .session = session,
                                   .names = s->setup.names,
                                   .gateway_timeout_us = GATEWAY_SILENT_US,
                                   .capacity = stage == WIRE_STAGE_INGRESS ? GATEWAYS_MAX : 16};
    memcpy(c.cluster, g->cluster, strnlen(g->cluster, sizeof c.cluster));
    if (stage == WIRE_STAGE_INGRESS)
        c.has_leader = &s->directory.has_leader;
    int error = port_open(port, s->setup.net, queue, &c);
    port_wakes(port, &worker->sleeper);
    if (!error && stage != WIRE_STAGE_INGRESS)
        add_peers(s, stage, port);
    return error;
}

static void close_ports(void *context) {
    struct stage *s = context;
    for (uint32_t i = 0; i < s->ingress_count; i++)
        port_close(&s->ingress[i].port);
    port_close(&s->gossip.port);
    port_close(&s->fetch.port);
}

static int open_ports(void *context) {
    struct stage *s = context;
    int error = 0;
    uint32_t session = new_session();
    for (uint32_t i = 0; !error && i < s->ingress_count; i++)
        error =
            open_port(s, WIRE_STAGE_INGRESS, i, session, s->ingress[i].worker, &s->ingress[i].port);
    if (!error)
        error =
            open_port(s, WIRE_STAGE_GOSSIP, 0, new_session(), s->gossip.worker, &s->gossip.port);
    if (!error)
        error = open_port(s, WIRE_STAGE_FETCH, 0, new_session(), s->fetch.worker, &s->fetch.port);
    if (error)
        close_ports(s);
    return error;
}

static void close_workers(void *context) {
    struct stage *s = context;
    for (uint32_t i = 0; i < s->worker_count; i++)
        sleeper_close(&s->workers[i].sleeper);
}

/* Which ingress a thread runs: the first one where its key says, each further one on a thread above
 * those that keys can name. */
static struct ingress *ingress_of(struct stage *s, const struct worker *w) {
    if (w->number >= CONFIG_STAGE_THREADS)
        return &s->ingress[w->number - CONFIG_STAGE_THREADS + 1];
    return w->stages & 1u << WIRE_STAGE_INGRESS ? &s->ingress[0] : NULL;
}

/* The stages of equal thread numbers share a thread, in the order of the numbers. */
static int open_workers(void *context) {
    struct stage *s = context;
    const struct config *g = s->setup.config;
    const uint32_t thread_of[] = {
#define WIRING_STAGE(id, name, key, does) [id] = g->key,
#include "dataplane/stages/wiring.def"
    };
    struct worker **gossip = &s->gossip.worker, **fetch = &s->fetch.worker;
    struct worker **execute = &s->execute.worker, **ingress = &s->ingress[0].worker;
    struct worker **of[] = {
#define WIRING_STAGE(id, name, key, does) [id] = name,
#include "dataplane/stages/wiring.def"
    };
    uint32_t numbers = CONFIG_STAGE_THREADS + s->ingress_count - 1;
    for (uint32_t number = 0; number < numbers; number++) {
        struct worker *w = &s->workers[s->worker_count];
        *w = (struct worker){.stage = s, .number = number, .cpu = -1, .sleeper.fd = -1};
        for (uint32_t i = 0; i <= STAGE_EXECUTE; i++)
            if (thread_of[i] == number) {
                w->stages |= 1u << i;
                *of[i] = w;
            }
        w->ingress = ingress_of(s, w);
        if (w->ingress)
            w->ingress->worker = w;
        else if (!w->stages)
            continue;
        if (s->worker_count < g->cpu_count)
            w->cpu = (int)g->cpu[s->worker_count];
        s->worker_count++;
        int error = sleeper_open(&w->sleeper);
        if (error) {
            close_workers(s);
            return error;
        }
        stage_worker_begin(w);
    }
    return 0;
}

/* Room for every epoch on its way, and what goes with them. */
static uint32_t orders_room(uint32_t deliver_max) {
    uint32_t room = 64;
    while (room < 2 * deliver_max + 64)
        room *= 2;
    return room;
}

static void close_queues(void *context) {
    struct stage *s = context;
#define WIRING_RING(name, type, room, from, to, wakes, carries) queue_close(&s->name);
#include "dataplane/stages/wiring.def"
    for (uint32_t i = 0; i < s->ingress_count; i++) {
#define WIRING_QUEUE_RING(name, type, room, from, to, wakes, carries) \
    queue_close(&s->ingress[i].name);
#include "dataplane/stages/wiring.def"
    }
}

struct ring { /* a line of wiring.def */
    struct queue *queue;
    size_t room, message_bytes;
    struct worker *from, *to;
    enum { QUIET, WAKES } wakes;
};

static int open_rings(struct net *net, const struct ring *rings, size_t count) {
    int error = 0;
    for (size_t i = 0; !error && i < count; i++) {
        const struct ring *r = &rings[i];
        error = queue_open(r->queue, (uint32_t)r->room, (uint32_t)r->message_bytes);
        if (!error)
            net_lock_memory(net, r->queue->ring,
                            sizeof *r->queue->ring + r->room * r->message_bytes);
        r->queue->reader = r->wakes == WAKES && r->from != r->to ? &r->to->sleeper : NULL;
    }
    return error;
}

static int open_queues(void *context) {
    struct stage *s = context;
    uint32_t deliver_max = s->setup.config->deliver_max;
    struct worker *gossip = s->gossip.worker, *fetch = s->fetch.worker;
    struct worker *execute = s->execute.worker;
    const struct ring once[] = {
#define WIRING_RING(name, type, room, from, to, wakes, carries) \
    {&s->name, room, sizeof(type), from, to, wakes},
#include "dataplane/stages/wiring.def"
    };
    int error = open_rings(s->setup.net, once, sizeof once / sizeof once[0]);
    for (uint32_t i = 0; !error && i < s->ingress_count; i++) {
        struct worker *ingress = s->ingress[i].worker;
        const struct ring of_queue[] = {
#define WIRING_QUEUE_RING(name, type, room, from, to, wakes, carries) \
    {&s->ingress[i].name, room, sizeof(type), from, to, wakes},
#include "dataplane/stages/wiring.def"
        };
        error = open_rings(s->setup.net, of_queue, sizeof of_queue / sizeof of_queue[0]);
    }
    for (uint32_t i = 0; !error && i < PIECES_COUNT; i++) {
        uint8_t *piece = s->execute.pieces + (size_t)i * RESULT_PIECE_BYTES;
        if (!queue_put(&s->ingress[0].free_pieces, &piece))
            error = MRN_ERR_NO_MEMORY;
    }
    if (error)
        close_queues(s);
    return error;
}

static void close_memory(void *context) {
    struct stage *s = context;
    for (uint32_t i = 0; s->deliveries && i < s->setup.config->deliver_max; i++)
        free(s->deliveries[i].bodies);
    stage_bodies_close(&s->bodies);
    free(s->deliveries);
    free(s->gossip.replica_memory);
    for (uint32_t i = 0; i < s->gossip.room_count; i++)
        free(s->gossip.rooms[i]);
    free(s->gossip.actions);
    free(s->execute.bodies);
    free(s->execute.result_buffer);
    free(s->execute.pieces);
    for (uint32_t i = 0; i < s->ingress_count; i++)
        read_table_free(&s->ingress[i].read_table);
}

static int take_memory(struct stage *s, const struct replica_config *c, size_t replica_bytes) {
    struct gossip *g = &s->gossip;
    struct execute *x = &s->execute;
    g->replica_memory = aligned_alloc(64, (replica_bytes + 63) & ~(size_t)63);
    g->actions = malloc(sizeof *g->actions);
    x->bodies = calloc(WIRE_EPOCH_BODIES_MAX, sizeof *x->bodies);
    x->result_buffer = malloc(RESULT_AHEAD_BYTES);
    x->pieces = malloc((size_t)PIECES_COUNT * RESULT_PIECE_BYTES);
    s->deliveries = calloc(c->deliver_max, sizeof *s->deliveries);
    if (!g->replica_memory || !g->actions || !x->bodies || !x->result_buffer || !x->pieces ||
        !s->deliveries)
        return MRN_ERR_NO_MEMORY;
    for (uint32_t i = 0; i < s->ingress_count; i++)
        if (stage_ingress_open(&s->ingress[i]))
            return MRN_ERR_NO_MEMORY;
    stage_warm(g->replica_memory, replica_bytes < WARM_BYTES ? replica_bytes : WARM_BYTES);
    stage_warm(g->actions, sizeof *g->actions);
    for (uint32_t i = 0; i < c->deliver_max; i++) {
        s->deliveries[i].bodies =
            malloc(WIRE_EPOCH_BODIES_MAX * sizeof(struct replica_delivered_body));
        if (!s->deliveries[i].bodies)
            return MRN_ERR_NO_MEMORY;
        if (i < WARM_DELIVERIES)
            stage_warm(s->deliveries[i].bodies,
                       WIRE_EPOCH_BODIES_MAX * sizeof(struct replica_delivered_body));
    }
    const int error = stage_bodies_open(&s->bodies, stage_body_count(s->setup.config));
    if (!error)
        net_lock_memory(s->setup.net, s->bodies.slots, s->bodies.count * BODIES_SLOT_BYTES);
    return error;
}

static int open_memory(void *context) {
    struct stage *s = context;
    int error = take_memory(s, &s->opening->replica, s->opening->replica_bytes);
    if (error)
        close_memory(s);
    return error;
}

static void close_snapshots(void *context) {
    struct stage *s = context;
    atomic_store(&s->stop, true); /* a snapshot may be waiting for a key file */
    snapshots_close(s->execute.snapshots);
    snapshot_plan_clear(&s->execute.plan);
    trail_close(s->execute.trail);
}

static int open_snapshots(void *context) {
    struct stage *s = context;
    const struct config *g = s->setup.config;
    const struct replica_config *c = &s->opening->replica;
    char path[512];
    snprintf(path, sizeof path, "%s/%s", g->data_dir, c->durable ? "snapshots" : "tmp");
    const struct snapshots_config config = {.directory = path,
                                            .ring_bytes = SNAPSHOTS_RING_BYTES,
                                            .is_temporary = !c->durable,
                                            .verify_interval_ms =
                                                c->durable ? SNAPSHOTS_VERIFY_INTERVAL_MS : 0,
                                            .damaged = &s->status->snapshot_damaged,
                                            .under_repair = &s->status->storage.under_repair,
                                            .progress = &s->status->snapshot_progress,
                                            .key_files = s->execute.key_files};
    int error = snapshots_open(&config, &s->execute.snapshots);
    if (!error && !c->durable && (c->node_count > 1 || g->arbiter == CONFIG_ARBITER_ETCD)) {
        snprintf(path, sizeof path, "%s/tmp/" TRAIL_NAME, g->data_dir);
        error = trail_open(path, g->retain_bytes, &s->execute.trail);
    }
    if (error) {
        snprintf(s->opening->text, NET_TEXT_BYTES, "%.400s: %s", path, mrn_error_text(error));
        close_snapshots(s);
    }
    return error;
}

/* The first look at the journal also says whether this store's memory is whole. */
static int open_storage(void *context) {
    struct stage *s = context;
    const struct config *g = s->setup.config;
    const struct control_identity *identity = s->setup.identity;
    struct replica_config *c = &s->opening->replica;
    char text[JOURNAL_TEXT_BYTES];
    if (!c->durable)
        return 0;
    struct storage_config config = {
        .retain_bytes = g->retain_bytes,
        .snapshot_bytes = g->snapshot_bytes,
        .adapts = config_source_of(g, "snapshot_bytes") == CONFIG_SOURCE_DEFAULT,
        .data_dir = g->data_dir,
        .identity = {.incarnation = (uint64_t)randombytes_random() << 32 | randombytes_random() | 1,
                     .configuration_id = identity->configuration_id},
        .segment_bytes = g->segment_bytes,
        .caller_yields = g->poll != CONFIG_POLL_BUSY,
        .body_sync_delay_ns = (uint64_t)g->body_sync_delay_us * 1000,
        .log_epochs = c->log_epochs,
        .bodies = &s->bodies,
        .interrupted = s->setup.interrupted};
    memcpy(config.identity.cluster_id, &identity->cluster_id, sizeof identity->cluster_id);
    int error = storage_open(&config, &s->gossip.storage, text);
    if (error)
        snprintf(s->opening->text, NET_TEXT_BYTES, "%s", text);
    else
        c->amnesiac &= !storage_promised(s->gossip.storage);
    return error;
}

/* Once the threads have run, gossip's has closed it. */
static void close_storage(void *context) {
    storage_close(((struct stage *)context)->gossip.storage);
}

static int start_state(void *context) {
    struct stage *s = context;
    return stage_state_start(s, &s->opening->replica, s->opening->text);
}

static void stop_learning(void *context) {
    stage_learn_close(context);
}

static const struct part parts[] = {
    {"threads", open_workers, close_workers}, /* they run from stage_run on */
    {"memory", open_memory, close_memory},
    {"rings", open_queues, close_queues},
    {"ports", open_ports, close_ports},
    {"machine code", open_deployed, close_deployed},
    {"key files", open_key_files, close_key_files},
    {"runtime", open_runtime, close_runtime},
    {"snapshots", open_snapshots, close_snapshots},
    {"journal", open_storage, close_storage},
    {"state", start_state, stop_learning},
};

static int refuse_limits(char *ret_error) {
    snprintf(ret_error, NET_TEXT_BYTES,
             "the replica's limits do not fit together: body_slots >= 2 * epoch_cap, "
             "ranges_max and log_epochs powers of two, log_epochs >= 4 * epochs_in_flight");
    return MRN_ERR_INVALID;
}

static struct stage *make(const struct stage_setup *setup, const struct replica_config *c) {
    struct stage *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    s->setup = *setup;
    wire_body_key_make(&setup->identity->digest_key, &s->body_key);
    s->status = mailbox_status(setup->mailbox);
    s->rest_us = stage_rest_us(c->timeout_floor_ns);
    s->ingress_count = setup->config->ingress_queues;
    for (uint32_t i = 0; i < s->ingress_count; i++) {
        s->ingress[i].stage = s;
        s->ingress[i].first_gateway = i << GATEWAY_BITS;
    }
    for (uint32_t i = 0; i < RANGE_CACHE; i++)
        atomic_init(&s->range_gateways[i], UINT64_MAX);
    s->parts = (struct parts){.table = parts,
                              .count = sizeof parts / sizeof parts[0],
                              .context = s,
                              .interrupted = setup->interrupted};
    return s;
}

int stage_open(const struct stage_setup *setup, struct stage **ret_stage, char *ret_error) {
    struct opening opening = {.text = ret_error};
    ret_error[0] = '\0';
    replica_configure(setup, &opening.replica);
    opening.replica_bytes = replica_size(&opening.replica);
    if (!opening.replica_bytes)
        return refuse_limits(ret_error);
    struct stage *s = make(setup, &opening.replica);
    const char *failed = "state";
    int error = MRN_ERR_NO_MEMORY;
    if (s) {
        s->opening = &opening;
        atomic_store(&s->is_starting, true);
        error = parts_start(&s->parts, &failed);
        atomic_store(&s->is_starting, false);
        s->opening = NULL;
    }
    if (!error) {
        *ret_stage = s;
        return 0;
    }
    if (!ret_error[0])
        snprintf(ret_error, NET_TEXT_BYTES, "%s of the dataplane: %s", failed,
                 mrn_error_text(error));
    free(s);
    return error;
}

void stage_close(struct stage *s) {
    if (!s)
        return;
    parts_stop(&s->parts);
    free(s);
}
