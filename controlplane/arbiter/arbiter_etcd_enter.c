#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/log.h"
#include "controlplane/arbiter/arbiter_etcd.h"
#include "maroon/error.h"
#include "proto/levels.h"

/* Whose index and whose store it is, before anything is written under our name.
 *
 * A store that is registered can come back at any time: nothing was written over it. Once a newer
 * one is registered for its index it can't, for it does not know what that one has acknowledged. So
 * an empty directory takes the place of a store only while the others prove that they live: a
 * leader stands, and published an epoch of its own term, which k stores with a memory have
 * acknowledged. Until then its volume may just not be mounted, as those of the others, and all
 * would be lost for nothing: a new store cannot recover without them anyway (protocol.md §7). */
#define PROBE_STEP_MS 50 /* a question is repeated: packets get lost, addresses are resolved */
#define PROBE_QUESTIONS \
    20 /* none is answered: nobody is there. Time alone says nothing: we may have stood still */
#define AGAIN_MS 200
#define SAY_EVERY 50 /* reads: about 10 s */

/* ---- is the process of a registration alive? ---- */

/* A PING to the registered address, answered with the process token of the registration. (Another
 * token is that of a node which has the address now, under its own index.) */
static void probe_step(void *context) {
    struct arbiter_etcd *arbiter = context;
    const struct control_probe *probe = arbiter->base.setup.config->probe;
    uint64_t token;
    bool answered = probe->answer(probe->context, arbiter->probe_nonce, &token);
    if (answered || arbiter->probe_questions++ == PROBE_QUESTIONS ||
        !probe->ask(probe->context, arbiter->probed.address, arbiter->probe_nonce)) {
        arbiter->probe_done(arbiter, answered && token == arbiter->probed.process_token &&
                                         token != arbiter->base.setup.process_token);
        return;
    }
    loop_timer_set(arbiter->base.setup.loop, &arbiter->probe_timer, PROBE_STEP_MS, probe_step,
                   arbiter);
}

static void probe_begin(struct arbiter_etcd *arbiter, const struct arbiter_member *other,
                        void (*done)(struct arbiter_etcd *arbiter, bool alive)) {
    arbiter->probed = *other;
    arbiter->probe_done = done;
    arbiter->probe_nonce = arbiter_random();
    arbiter->probe_questions = 0;
    probe_step(arbiter);
}

/* ---- nodes of older releases ---- */

static void older_probed(struct arbiter_etcd *arbiter, bool alive) {
    arbiter->base.health.waits_for_older = alive;
    if (!alive)
        arbiter->older_index++;
    else if (arbiter->waiting_logged++ % SAY_EVERY == 0)
        mrn_log_warning("waiting_for_older_node",
                        "node=%u address=%s do=\"that node runs a release before 0.5.0: read "
                        "docs/how-to/open-old-data.md before you stop another node\"",
                        arbiter->older_index, mrn_log_quote(arbiter->probed.address));
    arbiter_etcd_enter_again(arbiter, alive ? AGAIN_MS : 0);
}

/* This node would serve no gateway, so as the leader it would stop a cluster that still works. Only
 * live processes count: a member that has lost its disk registers only once there is a leader. */
bool arbiter_etcd_older_have_stopped(struct arbiter_etcd *arbiter) {
    const struct control_config *config = arbiter->base.setup.config;
    if (!config->probe || level_is_served(arbiter->base.genesis.protocol_version))
        return true;
    for (; arbiter->older_index < WIRE_NODES_MAX; arbiter->older_index++) {
        const struct arbiter_member *member = &arbiter->base.members[arbiter->older_index];
        if (arbiter_is_registered(member) && !level_is_served(member->level) &&
            arbiter->older_index != config->node_index) {
            probe_begin(arbiter, member, older_probed);
            return false;
        }
    }
    return true;
}

/* ---- our registration ---- */

static void registered(void *context, const struct etcd_answer *answer) {
    struct arbiter_etcd *arbiter = context;
    if (answer->error)
        arbiter_etcd_enter_failed(arbiter, "register", answer);
    else
        arbiter_etcd_enter_again(arbiter, 0);
}

int arbiter_etcd_register(struct arbiter_etcd *arbiter, uint64_t mod_revision, etcd_done done) {
    const struct control_config *config = arbiter->base.setup.config;
    struct arbiter_member own;
    char key[ETCD_KEY_MAX + 1], listing[ETCD_KEY_MAX + 1];
    arbiter_own_member(&arbiter->base, &own);
    own.cluster_id = arbiter->genesis_known ? arbiter->base.genesis.cluster_id : 0;
    arbiter_etcd_key_number(arbiter, "nodes/", config->node_index, key);
    char *value = arbiter_encode_member(config->node_index, config->cluster,
                                        config->member_keys[config->node_index], &own);
    /* A starting node must not register after its removal. */
    arbiter_etcd_key(arbiter, "members", listing);
    struct etcd_compare compares[] = {{ETCD_MOD, key, mod_revision},
                                      {ETCD_MOD, listing, arbiter->base.listing_revision}};
    struct etcd_operation put = {.kind = ETCD_OP_PUT, .key = key, .value = value};
    struct etcd_txn txn = {.compares = compares,
                           .compare_count = arbiter->ready ? 1 : 2,
                           .success = &put,
                           .success_count = 1};
    int error = value ? etcd_transaction(arbiter->etcd, &txn, done, arbiter) : MRN_ERR_NO_MEMORY;
    free(value);
    return error;
}

static void register_write(struct arbiter_etcd *arbiter) {
    if (arbiter_etcd_register(arbiter, arbiter->own_mod_revision, registered))
        arbiter_etcd_enter_again(arbiter, AGAIN_MS);
}

/* A number greater than every earlier one of this index: term_base + revision never goes back (an
 * operator who restores an older etcd raises term_base), and every registration is at or below it.
 */
static int draw_incarnation(struct arbiter_etcd *arbiter) {
    const struct control_config *config = arbiter->base.setup.config;
    uint64_t newest = arbiter->base.members[config->node_index].incarnation;
    uint64_t next = arbiter->term_base + arbiter->read_revision;
    if (next < newest)
        next = newest;
    arbiter->base.incarnation = next + 1;
    arbiter->base.store_token = arbiter_random();
    arbiter->store_known = true;
    arbiter->store_loaded = false;
    if (!config->durable)
        return 0;
    int error = arbiter_store_draw(config, arbiter->base.incarnation, arbiter->base.store_token);
    if (error)
        mrn_log_error("incarnation_not_saved", "dir=%s error=%s", mrn_log_quote(config->data_dir),
                      mrn_error_name(error));
    return error;
}

static void claim_index(struct arbiter_etcd *arbiter) {
    if (arbiter_is_stopped(&arbiter->base))
        return;
    arbiter->base.health.is_empty = false;
    int error = arbiter->store_known ? 0 : draw_incarnation(arbiter);
    if (error)
        arbiter_etcd_enter_end(arbiter, error);
    else
        register_write(arbiter);
}

/* ---- may a new store take the place of one that was? ---- */

static void replace_wait(struct arbiter_etcd *arbiter) {
    const struct control_config *config = arbiter->base.setup.config;
    const struct arbiter_member *had = &arbiter->base.members[config->node_index];
    struct stat facts;
    arbiter->base.health.is_empty = true;
    if (arbiter->waiting_logged++ % SAY_EVERY == 0)
        mrn_log_warning(
            "store_missing",
            "dir=%s node=%u had_incarnation=%" PRIu64
            " do=\"this node had data, but its data-dir is empty: check that its volume is "
            "mounted, then restart it. If the disk is lost, wait: the node rejoins once the others "
            "have a leader. If too many disks are lost to elect one, run maroonctl restore\"",
            mrn_log_quote(config->data_dir), config->node_index,
            had->incarnation ? had->incarnation
                             : arbiter->base.genesis.incarnations[config->node_index]);
    if (!stat(config->data_dir, &facts) && (facts.st_ino ^ facts.st_dev) != arbiter->directory_id) {
        mrn_log_error("volume_mounted",
                      "dir=%s do=\"restart the node so that it uses the mounted volume\"",
                      mrn_log_quote(config->data_dir));
        arbiter_etcd_enter_end(arbiter, MRN_ERR_NOT_FOUND);
        return;
    }
    arbiter_etcd_enter_again(arbiter, AGAIN_MS);
}

static void leader_probed(struct arbiter_etcd *arbiter, bool alive) {
    if (alive)
        claim_index(arbiter);
    else
        replace_wait(arbiter);
}

static void cluster_was_read(void *context, const struct etcd_answer *answer) {
    struct arbiter_etcd *arbiter = context;
    const struct arbiter_member *members = arbiter->base.members;
    struct arbiter_leader_value leader;
    struct epochs_entry latest;
    if (answer->error || answer->response_count != 2) {
        arbiter_etcd_enter_failed(arbiter, "read_leader", answer);
        return;
    }
    const struct etcd_response *key = &answer->responses[0], *epoch = &answer->responses[1];
    if (!key->kv_count || !epoch->kv_count || arbiter_decode_leader(key->kvs[0].value, &leader) ||
        arbiter_decode_epoch(epoch->kvs[0].value, &latest) ||
        latest.term != leader.term_base + key->kvs[0].mod_revision ||
        leader.node == arbiter->base.setup.config->node_index) {
        replace_wait(arbiter);
        return;
    }
    /* The key outlives its holder by a lease: it must be that process, and alive. */
    const struct arbiter_member *holder = &members[leader.node];
    bool same = leader.process ? leader.process == holder->process_token
                               : holder->mod_revision < key->kvs[0].mod_revision;
    if (!same)
        replace_wait(arbiter);
    else if (!arbiter->base.setup.config->probe)
        claim_index(arbiter);
    else
        probe_begin(arbiter, holder, leader_probed);
}

/* Did this index have a store, which the one that is here (or is to be drawn) is not? */
static bool replaces_store(const struct arbiter_etcd *arbiter) {
    const struct control_config *config = arbiter->base.setup.config;
    uint64_t listed = arbiter->base.genesis.incarnations[config->node_index];
    return config->durable && arbiter->genesis_known && !arbiter->store.has_journal &&
           !arbiter->base.members[config->node_index].removed &&
           (arbiter->base.members[config->node_index].incarnation ||
            (listed && !(arbiter->store_known && listed == arbiter->base.incarnation)));
}

static void enter_free_index(struct arbiter_etcd *arbiter) {
    char keys[2][ETCD_KEY_MAX + 1];
    if (!replaces_store(arbiter)) {
        claim_index(arbiter);
        return;
    }
    arbiter_etcd_key(arbiter, "leader", keys[0]);
    arbiter_etcd_key(arbiter, "latest", keys[1]);
    struct etcd_operation reads[] = {{.kind = ETCD_OP_RANGE, .key = keys[0]},
                                     {.kind = ETCD_OP_RANGE, .key = keys[1]}};
    struct etcd_txn txn = {.success = reads, .success_count = 2};
    if (etcd_transaction(arbiter->etcd, &txn, cluster_was_read, arbiter))
        arbiter_etcd_enter_again(arbiter, AGAIN_MS);
}

/* ---- another process under our index ---- */

static bool same_store(const struct arbiter_etcd *arbiter, const struct arbiter_member *member) {
    return arbiter->store_known && member->incarnation == arbiter->base.incarnation &&
           member->store_token == arbiter->base.store_token;
}

static void holder_probed(struct arbiter_etcd *arbiter, bool alive) {
    const struct control_config *config = arbiter->base.setup.config;
    const struct arbiter_member *other = &arbiter->probed;
    arbiter->checked_process = other->process_token;
    if (!alive) {
        if (same_store(arbiter, other))
            register_write(arbiter);
        else
            enter_free_index(arbiter);
        return;
    }
    if (same_store(arbiter, other))
        mrn_log_error(
            "store_in_use",
            "dir=%s node=%u held_by=%s do=\"this data-dir is a copy of a running node's: give this "
            "machine an index of its own and an empty data-dir, or stop that node first\"",
            mrn_log_quote(config->data_dir), config->node_index, other->address);
    else
        mrn_log_error("index_taken",
                      "node=%u held_by=%s process=%016" PRIx64 " ours=%016" PRIx64
                      " do=\"stop that node, or give this one another index\"",
                      config->node_index, other->address, other->process_token,
                      arbiter->base.setup.process_token);
    arbiter_etcd_enter_end(arbiter, MRN_ERR_EXISTS);
}

/* ---- the store ---- */

static bool refuse(struct arbiter_etcd *arbiter, int error) {
    arbiter_etcd_enter_end(arbiter, error);
    return false;
}

bool arbiter_etcd_store_look(struct arbiter_etcd *arbiter) {
    const struct control_config *config = arbiter->base.setup.config;
    struct arbiter_store *store = &arbiter->store;
    struct stat facts;
    if (arbiter->store_looked)
        return true;
    int error = arbiter_store_look(config, store);
    if (error)
        return refuse(arbiter, error);
    arbiter->store_looked = true;
    if (!stat(config->data_dir, &facts))
        arbiter->directory_id = facts.st_ino ^ facts.st_dev;
    if (config->durable && store->token) {
        arbiter->base.incarnation = store->incarnation;
        arbiter->base.store_token = store->token;
        arbiter->store_known = true;
        arbiter->store_loaded = store->has_journal;
    }
    return true;
}

bool arbiter_etcd_store_fits(struct arbiter_etcd *arbiter) {
    const struct control_config *config = arbiter->base.setup.config;
    const struct arbiter_store *store = &arbiter->store;
    uint64_t cluster_id = arbiter->genesis_known ? arbiter->base.genesis.cluster_id : 0;
    if (!store->journal || store->journal_cluster == cluster_id)
        return true;
    if (cluster_id)
        mrn_log_error("store_of_other_cluster",
                      "dir=%s store=%016" PRIx64 " cluster=%s cluster_id=%016" PRIx64
                      " do=\"check that data-dir, cluster and etcd-endpoints refer to the same "
                      "cluster. If the running nodes raise an alarm about etcd, repair that first; "
                      "otherwise use another data-dir and keep this one\"",
                      mrn_log_quote(config->data_dir), store->journal_cluster, config->cluster,
                      cluster_id);
    else
        mrn_log_error("cluster_unknown",
                      "what=cluster ours=%s dir=%s store=%016" PRIx64
                      " do=\"etcd knows no cluster of this name, and this directory holds data of "
                      "one: correct cluster or etcd-endpoints; if etcd lost its data, see "
                      "docs/how-to/runbooks.md: etcd came back empty\"",
                      config->cluster, mrn_log_quote(config->data_dir), store->journal_cluster);
    return refuse(arbiter, MRN_ERR_MISMATCH);
}

/* A node registers before it runs. So one that said that it runs before the last read was sent, and is
 * not in it, is of a cluster that is not in this etcd. False when that is so, or may be. */
static bool peers_are_here(struct arbiter_etcd *arbiter) {
    const struct control_probe *probe = arbiter->base.setup.config->probe;
    uint64_t here[WIRE_NODES_MAX];
    char from[CONTROL_ADDRESS_MAX];
    if (!probe || !probe->runs)
        return true;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++)
        here[i] = arbiter->base.members[i].process_token;
    uint64_t before = arbiter->runs_elsewhere;
    arbiter->runs_elsewhere = probe->runs(probe->context, here, WIRE_NODES_MAX, from);
    if (!arbiter->runs_elsewhere)
        return true;
    if (arbiter->runs_elsewhere != before) {
        arbiter_etcd_enter_again(arbiter, 0);
        return false;
    }
    mrn_log_error("cluster_forgotten",
                  "cluster=%s runs_at=%s do=\"the node there runs in a cluster that this etcd does "
                  "not know: etcd has lost it, or etcd-endpoints leads to another etcd. Do not "
                  "stop any running node; see docs/how-to/runbooks.md: etcd came back empty\"",
                  arbiter->base.setup.config->cluster, from);
    return refuse(arbiter, MRN_ERR_MISMATCH);
}

/* Ours counts, too: an earlier process of this node wrote it. So nothing is registered before. */
bool arbiter_etcd_may_found(struct arbiter_etcd *arbiter) {
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        const struct arbiter_member *member = &arbiter->base.members[i];
        if (!member->cluster_id)
            continue;
        mrn_log_error("cluster_forgotten",
                      "cluster=%s cluster_id=%016" PRIx64
                      " named_by=node_%u address=%s do=\"etcd has lost this cluster, or its "
                      "address leads to another etcd. Do not stop any running node; see "
                      "docs/how-to/runbooks.md: etcd came back empty\"",
                      arbiter->base.setup.config->cluster, member->cluster_id, i,
                      mrn_log_quote(member->address));
        return refuse(arbiter, MRN_ERR_MISMATCH);
    }
    return peers_are_here(arbiter);
}

/* A directory that no build has signed is known by its number. */
static bool store_of_other(const struct arbiter_etcd *arbiter) {
    const struct control_config *config = arbiter->base.setup.config;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        const struct arbiter_member *member = &arbiter->base.members[i];
        if (i == config->node_index || !same_store(arbiter, member))
            continue;
        mrn_log_error("store_of_other_node",
                      "dir=%s store=node_%u ours=node_%u cluster=%s address=%s do=\"start each "
                      "node with its own data-dir, or with an empty one\"",
                      mrn_log_quote(config->data_dir), i, config->node_index, config->cluster,
                      mrn_log_quote(member->address));
        return true;
    }
    return false;
}

static void say_replaced(const struct arbiter_etcd *arbiter, const struct arbiter_member *found) {
    const struct control_config *config = arbiter->base.setup.config;
    mrn_log_error(
        "store_replaced",
        "dir=%s incarnation=%" PRIu64 " registered=%" PRIu64 " by=%s do=\"%s%u%s\"",
        mrn_log_quote(config->data_dir), arbiter->base.incarnation, found->incarnation,
        found->address,
        "this node has since run with a newer data-dir. Keep this directory, and start with an "
        "empty one: the state comes from the peers. This data is the newest only if no node has "
        "become ready since then (all started without their volumes). In that case, stop all "
        "nodes, run maroonctl etcd forget ",
        config->node_index, " for each node that logs this, and start them");
}

bool arbiter_etcd_enter_index(struct arbiter_etcd *arbiter) {
    struct arbiter *base = &arbiter->base;
    const struct control_config *config = base->setup.config;
    const struct arbiter_member *found = &base->members[config->node_index];
    if (store_of_other(arbiter))
        return refuse(arbiter, MRN_ERR_MISMATCH);
    bool same = same_store(arbiter, found);
    if (same && found->process_token == base->setup.process_token)
        return true;
    if (!same && arbiter->store_loaded && found->incarnation >= base->incarnation) {
        say_replaced(arbiter, found);
        return refuse(arbiter, MRN_ERR_EXISTS);
    }
    if (!same && found->incarnation >= base->incarnation)
        arbiter->store_known = false; /* somebody was faster: draw a greater number */
    if (arbiter_is_registered(found) && config->probe && found->address[0] &&
        found->process_token != arbiter->checked_process)
        probe_begin(arbiter, found, holder_probed);
    else if (same)
        register_write(arbiter); /* an earlier process of this directory, which is locked by us */
    else
        enter_free_index(arbiter);
    return false;
}
