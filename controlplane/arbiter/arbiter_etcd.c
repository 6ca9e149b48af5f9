#include "controlplane/arbiter/arbiter_etcd.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "controlplane/arbiter/budget.h"
#include "controlplane/creation.h"
#include "maroon/error.h"

/* Opening, each step begun anew from `read` when its outcome is not clear:
 *
 *   read genesis, registrations --> is this store ours? --> no genesis, but a registration that
 *     names a cluster? refused --> is our index held by a live node?
 *     --> an empty directory where a store was: does the cluster live? --> write our registration
 *     --> read --> genesis there? ready
 *                  k registered, and some patience for the others? --> write genesis --> read
 *                  else wait --> read                                                            */
#define POLL_MS 200
#define GENESIS_PATIENCE_NS \
    UINT64_C(1500000000)                        /* for nodes beyond k: who is in genesis has \
                            nothing to recover */
#define SILENT_PATIENCE_NS UINT64_C(5000000000) /* for registered ones that nobody hears */

static void enter_read(void *context);

void arbiter_etcd_key(const struct arbiter_etcd *arbiter, const char *name, char *ret_key) {
    int length = snprintf(ret_key, ETCD_KEY_MAX + 1, "%s%s", arbiter->prefix, name);
    assert(length > 0 && length <= ETCD_KEY_MAX);
    (void)length;
}

void arbiter_etcd_key_number(const struct arbiter_etcd *arbiter, const char *name, uint64_t number,
                             char *ret_key) {
    int length = snprintf(ret_key, ETCD_KEY_MAX + 1, "%s%s%" PRIu64, arbiter->prefix, name, number);
    assert(length > 0 && length <= ETCD_KEY_MAX);
    (void)length;
}

void arbiter_etcd_enter_again(struct arbiter_etcd *arbiter, uint64_t delay_ms) {
    loop_timer_set(arbiter->base.setup.loop, &arbiter->enter_timer, delay_ms, enter_read, arbiter);
}

void arbiter_etcd_enter_end(struct arbiter_etcd *arbiter, int error) {
    const struct arbiter_sink *sink = arbiter->base.setup.sink;
    arbiter->ready = error == 0;
    if (!error) {
        arbiter_etcd_leader_start(arbiter);
        arbiter_etcd_follow_start(arbiter);
        arbiter_etcd_publish_start(arbiter);
        arbiter_etcd_dump_start(arbiter);
        arbiter_etcd_watchful_start(arbiter);
    }
    if (error) /* otherwise once the publications are read, which an election must know */
        sink->ready(sink->context, error);
}

void arbiter_etcd_enter_failed(struct arbiter_etcd *arbiter, const char *what,
                               const struct etcd_answer *answer) {
    if (answer->error != arbiter->enter_error || ++arbiter->enter_failures % 100 == 0)
        mrn_log_warning("etcd_unavailable", "doing=%s error=%s message=%s", what,
                        mrn_error_name(answer->error), mrn_log_quote(answer->message));
    arbiter->enter_error = answer->error;
    uint32_t delay_ms = etcd_retry_delay_ms(arbiter->etcd);
    arbiter_etcd_enter_again(arbiter, delay_ms > POLL_MS ? delay_ms : POLL_MS);
}

/* ---- genesis ---- */

static void genesis_written(void *context, const struct etcd_answer *answer) {
    struct arbiter_etcd *arbiter = context;
    if (!answer->error && answer->succeeded)
        mrn_log_info("genesis_written", "nodes=%u revision=%" PRIu64, arbiter->registered_count,
                     answer->revision);
    /* Ours, another's or unknown: what is there now decides. */
    if (answer->error)
        arbiter_etcd_enter_failed(arbiter, "write_genesis", answer);
    else
        enter_read(arbiter);
}

/* The newest level that all registered nodes support. A node that starts late must not leave the
 * cluster at the first level. If it is too old, it reads this level in `config` and refuses to run. */
static uint32_t founders_level(const struct arbiter_etcd *arbiter, uint8_t node_count) {
    uint32_t level = wire_level_newest;
    for (uint8_t i = 0; i < node_count; i++) {
        const struct arbiter_member *member = &arbiter->base.members[i];
        if (member->incarnation && member->level < level)
            level = member->level;
    }
    return level;
}

static void genesis_write(struct arbiter_etcd *arbiter) {
    struct arbiter_genesis genesis;
    char keys[3][ETCD_KEY_MAX + 1], node_keys[WIRE_NODES_MAX][ETCD_KEY_MAX + 1];
    struct etcd_compare compares[2 + WIRE_NODES_MAX];
    uint32_t count = 0;
    arbiter_make_genesis(&arbiter->base.setup, &genesis);
    genesis.protocol_version = founders_level(arbiter, genesis.node_count);
    budget_plan_cluster(arbiter->base.setup.config, arbiter->base.members, &genesis);
    arbiter_etcd_key(arbiter, "genesis", keys[0]);
    arbiter_etcd_key(arbiter, "config", keys[1]);
    arbiter_etcd_key(arbiter, "term_base", keys[2]);
    compares[count++] = (struct etcd_compare){ETCD_CREATE, keys[0], 0};
    compares[count++] = (struct etcd_compare){ETCD_MOD, keys[2], arbiter->term_base_revision};
    for (uint8_t i = 0; i < genesis.node_count; i++) {
        const struct arbiter_member *member = &arbiter->base.members[i];
        if (!member->incarnation)
            continue;
        genesis.incarnations[i] = member->incarnation;
        arbiter_etcd_key_number(arbiter, "nodes/", i, node_keys[i]);
        compares[count++] = (struct etcd_compare){ETCD_MOD, node_keys[i], member->mod_revision};
    }
    char *texts[3] = {arbiter_encode_genesis(&genesis), arbiter_encode_config(&genesis),
                      arbiter_encode_number("termBase", arbiter->term_base)};
    struct etcd_operation puts[3];
    for (int i = 0; i < 3; i++)
        puts[i] = (struct etcd_operation){.kind = ETCD_OP_PUT, .key = keys[i], .value = texts[i]};
    struct etcd_txn txn = {.compares = compares,
                           .compare_count = count,
                           .success = puts,
                           .success_count = arbiter->term_base_revision ? 2 : 3};
    if (!texts[0] || !texts[1] || !texts[2] ||
        etcd_transaction(arbiter->etcd, &txn, genesis_written, arbiter))
        arbiter_etcd_enter_again(arbiter, POLL_MS);
    for (int i = 0; i < 3; i++)
        free(texts[i]);
}

/* Registrations outlive their process. While another one is there under its address, it may be of a
 * cluster that this etcd does not know: arbiter_etcd_may_found asks it. */
static bool all_heard(const struct arbiter_etcd *arbiter) {
    const struct control_config *config = arbiter->base.setup.config;
    const struct control_probe *probe = config->probe;
    for (uint8_t i = 0; probe && probe->heard && i < config->node_count; i++) {
        const struct arbiter_member *member = &arbiter->base.members[i];
        if (member->incarnation && i != config->node_index &&
            !probe->heard(probe->context, member->process_token))
            return false;
    }
    return true;
}

static void genesis_wait(struct arbiter_etcd *arbiter) {
    const struct control_config *config = arbiter->base.setup.config;
    uint64_t now_ns = loop_now_ns(arbiter->base.setup.loop);
    if (arbiter->registered_count < config->quorum) {
        arbiter->enough_since_ns = 0;
        if (arbiter->waiting_logged++ % 50 == 0)
            mrn_log_info("waiting_for_nodes", "registered=%u needed=%u cluster=%s",
                         arbiter->registered_count, config->quorum, config->cluster);
        arbiter_etcd_enter_again(arbiter, POLL_MS);
        return;
    }
    if (!arbiter->enough_since_ns)
        arbiter->enough_since_ns = now_ns;
    uint64_t waited_ns = now_ns - arbiter->enough_since_ns;
    if ((arbiter->registered_count < config->node_count && waited_ns < GENESIS_PATIENCE_NS) ||
        (waited_ns < SILENT_PATIENCE_NS && !all_heard(arbiter))) {
        arbiter_etcd_enter_again(arbiter, POLL_MS);
        return;
    }
    genesis_write(arbiter);
}

/* ---- reading what is there ---- */

static int check_members(struct arbiter_etcd *arbiter) {
    const struct control_config *config = arbiter->base.setup.config;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        const struct arbiter_member *member = &arbiter->base.members[i];
        if (!member->incarnation || i == config->node_index)
            continue;
        struct arbiter_genesis theirs = {
            .node_count = member->node_count,
            .quorum = member->quorum,
            .durable = member->durable,
            .protocol_version = member->protocol_version,
            .limits = member->limits,
        };
        memcpy(theirs.member_keys, config->member_keys, sizeof theirs.member_keys);
        if (theirs.node_count > WIRE_NODES_MAX ||
            arbiter_check_founder(&arbiter->base.setup, &theirs)) {
            mrn_log_error("node_differs", "node=%u address=%s", i, mrn_log_quote(member->address));
            return MRN_ERR_MISMATCH;
        }
    }
    return 0;
}

static int take_genesis(struct arbiter_etcd *arbiter, const struct etcd_answer *answer) {
    const struct etcd_kv *genesis = arbiter_etcd_only_kv(&answer->responses[0]);
    const struct etcd_kv *config = arbiter_etcd_only_kv(&answer->responses[1]);
    arbiter->genesis_known = false;
    if (!genesis)
        return check_members(arbiter);
    int error = config
                    ? arbiter_decode_genesis(genesis->value, config->value, &arbiter->base.genesis)
                    : MRN_ERR_CORRUPT;
    if (error) {
        mrn_log_error("genesis_unreadable", "prefix=%s error=%s", arbiter->prefix,
                      mrn_error_name(error));
        return MRN_ERR_CORRUPT;
    }
    arbiter->genesis_known = true;
    arbiter->genesis_revision = genesis->mod_revision;
    return arbiter_check_genesis(&arbiter->base.setup, &arbiter->base.genesis);
}

/* A node that may not create the cluster does not register, so that it does not count toward its creation. */
static bool may_create(struct arbiter_etcd *arbiter) {
    const int error = arbiter_may_create(&arbiter->base);
    if (error == MRN_ERR_AGAIN)
        arbiter_etcd_enter_again(arbiter,
                                 arbiter->base.health.is_empty ? POLL_MS : CREATION_POLL_MS);
    else if (error)
        arbiter_etcd_enter_end(arbiter, error);
    return !error;
}

static void entered_read(void *context, const struct etcd_answer *answer) {
    struct arbiter_etcd *arbiter = context;
    const struct control_config *config = arbiter->base.setup.config;
    if (arbiter_is_stopped(&arbiter->base))
        return;
    if (answer->error || answer->response_count != 5) {
        arbiter_etcd_enter_failed(arbiter, "read_cluster", answer);
        return;
    }
    arbiter->read_revision = answer->revision;
    arbiter->base.health.contacted = true;
    arbiter_etcd_term_base_seen(arbiter, arbiter_etcd_only_kv(&answer->responses[3]));
    memset(arbiter->base.members, 0, sizeof arbiter->base.members);
    for (uint32_t i = 0; i < answer->responses[2].kv_count; i++)
        arbiter_etcd_member_seen(arbiter, &answer->responses[2].kvs[i]);
    arbiter->registered_count = 0;
    for (uint8_t i = 0; i < config->node_count; i++)
        arbiter->registered_count += arbiter->base.members[i].incarnation != 0;
    arbiter->own_mod_revision = arbiter->base.members[config->node_index].mod_revision;
    const struct etcd_kv *genesis = arbiter_etcd_only_kv(&answer->responses[0]);
    const struct etcd_kv *settings = arbiter_etcd_only_kv(&answer->responses[1]);
    if (!genesis && config->joins) {
        arbiter_etcd_await_cluster(arbiter);
        return;
    }
    if (genesis && settings)
        arbiter_etcd_follow_durability(arbiter, genesis->value, settings->value);
    if (!arbiter_etcd_store_look(arbiter) || (!genesis && !arbiter_etcd_may_found(arbiter)))
        return;
    int error = take_genesis(arbiter, answer);
    if (error) {
        arbiter_etcd_enter_end(arbiter, error);
        return;
    }
    (void)arbiter_etcd_listing_seen(arbiter, arbiter_etcd_only_kv(&answer->responses[4]));
    if (!arbiter_etcd_store_fits(arbiter) || !arbiter_etcd_may_join(arbiter) ||
        !arbiter_etcd_older_have_stopped(arbiter) ||
        (!arbiter->genesis_known && !may_create(arbiter)) || !arbiter_etcd_enter_index(arbiter))
        return;
    if (arbiter->genesis_known)
        arbiter_etcd_enter_end(arbiter, 0);
    else
        genesis_wait(arbiter);
}

static void enter_read(void *context) {
    struct arbiter_etcd *arbiter = context;
    char keys[5][ETCD_KEY_MAX + 1], nodes_end[ETCD_KEY_MAX + 1];
    arbiter_etcd_key(arbiter, "genesis", keys[0]);
    arbiter_etcd_key(arbiter, "config", keys[1]);
    arbiter_etcd_key(arbiter, "nodes/", keys[2]);
    arbiter_etcd_key(arbiter, "term_base", keys[3]);
    arbiter_etcd_key(arbiter, "members", keys[4]);
    etcd_prefix_end(keys[2], nodes_end);
    struct etcd_operation reads[5];
    for (int i = 0; i < 5; i++)
        reads[i] = (struct etcd_operation){.kind = ETCD_OP_RANGE, .key = keys[i]};
    reads[2].range_end = nodes_end;
    reads[2].limit = 64;
    struct etcd_txn txn = {.success = reads, .success_count = 5};
    if (etcd_transaction(arbiter->etcd, &txn, entered_read, arbiter))
        arbiter_etcd_enter_again(arbiter, POLL_MS);
}

/* ---- the implementation's table ---- */

static const struct etcd_metrics *metrics(const struct arbiter *arbiter) {
    return etcd_metrics(((const struct arbiter_etcd *)arbiter)->etcd);
}

static bool campaigns(const struct arbiter *arbiter) {
    return ((const struct arbiter_etcd *)arbiter)->campaign_running;
}

static void destroy(struct arbiter *base) {
    struct arbiter_etcd *arbiter = etcd_arbiter(base);
    loop_timer_clear(base->setup.loop, &arbiter->enter_timer);
    loop_timer_clear(base->setup.loop, &arbiter->probe_timer);
    arbiter_etcd_follow_stop(arbiter);
    arbiter_etcd_leader_stop(arbiter);
    arbiter_etcd_ranges_stop(arbiter);
    arbiter_etcd_publish_stop(arbiter);
    arbiter_etcd_dump_stop(arbiter);
    arbiter_etcd_watchful_stop(arbiter);
    etcd_destroy(arbiter->etcd);
    free(arbiter);
}

static const struct arbiter_operations operations = {
    .publish = arbiter_etcd_publish,
    .raise_term_base = arbiter_etcd_raise_term_base,
    .campaign = arbiter_etcd_campaign,
    .campaigns = campaigns,
    .resign = arbiter_etcd_resign,
    .fence = arbiter_etcd_fence,
    .range_request = arbiter_etcd_range_request,
    .range_renew = arbiter_etcd_range_renew,
    .range_close = arbiter_etcd_range_close,
    .range_check = arbiter_etcd_range_check,
    .range_sealed = arbiter_etcd_range_sealed,
    .dump_look = arbiter_etcd_dump_look,
    .dump_tell = arbiter_etcd_dump_tell,
    .turn_take = arbiter_etcd_turn_take,
    .turn_keep = arbiter_etcd_turn_keep,
    .turn_end = arbiter_etcd_turn_end,
    .etcd_metrics = metrics,
    .destroy = destroy,
};

struct etcd *arbiter_etcd_client(struct arbiter *arbiter) {
    return arbiter->operations == &operations ? etcd_arbiter(arbiter)->etcd : NULL;
}

struct arbiter *arbiter_etcd_open(const struct arbiter_setup *setup) {
    const struct control_config *config = setup->config;
    struct arbiter_etcd *arbiter = calloc(1, sizeof *arbiter);
    if (!arbiter)
        return NULL;
    arbiter->base.operations = &operations;
    arbiter->base.setup = *setup;
    arbiter->base.leader.node = MAILBOX_NODE_NONE;
    arbiter->lease_ttl_s = config->lease_ttl_s ? config->lease_ttl_s : 5;
    arbiter->range_ttl_s = config->range_ttl_s ? config->range_ttl_s : 10;
    arbiter->next_range = 1;
    snprintf(arbiter->prefix, sizeof arbiter->prefix, "/maroon/%s/", config->cluster);
    struct etcd_config etcd_config = config->etcd;
    /* Below a third of the lease, and low enough that a cluster that lost its leader while etcd was
     * away has one within 2 s of its return. */
    etcd_config.backoff_max_ms = arbiter->lease_ttl_s < 2 ? arbiter->lease_ttl_s * 250 : 500;
    arbiter->etcd = etcd_create(setup->loop, setup->http, &etcd_config);
    if (!arbiter->etcd) {
        free(arbiter);
        return NULL;
    }
    arbiter_etcd_enter_again(arbiter, 0);
    return &arbiter->base;
}
