#include <inttypes.h>
#include <stdlib.h>

#include "common/log.h"
#include "controlplane/arbiter/arbiter_etcd.h"
#include "maroon/error.h"

/* Shutting out programs that do not know a level, before any log may hold the step to it.
 *
 *   read config and registrations --> does every node's program know it? --> write config, if neither
 *   it nor a registration has changed --> changed: read again
 *
 * It is tight: a node reads `config` after its own registration is written (arbiter_etcd.c). One that
 * registers before our write makes it fail, one that registers after it is refused. */
#define ATTEMPTS_MAX 5

static void fence_read(struct arbiter_etcd *arbiter);

static void fence_end(struct arbiter_etcd *arbiter, const char *why) {
    if (why)
        mrn_log_warning("level_fence", "level=%" PRIu32 " why=%s", arbiter->fence.level,
                        mrn_log_quote(why));
    arbiter->fence.running = false;
}

void arbiter_etcd_fence_seen(struct arbiter_etcd *arbiter, const struct etcd_kv *config) {
    const struct arbiter_sink *sink = arbiter->base.setup.sink;
    uint64_t level;
    if (!config || arbiter_decode_number(config->value, "protocolVersion", &level) ||
        level > UINT32_MAX) {
        mrn_log_error("value_unreadable", "key=config do=\"restore the key\"");
        return;
    }
    arbiter->base.genesis.protocol_version = (uint32_t)level;
    sink->fence(sink->context, (uint32_t)level);
}

static void fence_written(void *context, const struct etcd_answer *answer) {
    struct arbiter_etcd *arbiter = context;
    if (answer->error) {
        fence_end(arbiter, answer->message);
    } else if (!answer->succeeded) {
        fence_read(arbiter);
    } else {
        const struct arbiter_sink *sink = arbiter->base.setup.sink;
        mrn_log_info("level_fence", "level=%" PRIu32, arbiter->fence.level);
        arbiter->base.genesis.protocol_version = arbiter->fence.level;
        fence_end(arbiter, NULL);
        sink->fence(sink->context, arbiter->fence.level);
    }
}

static void fence_write(struct arbiter_etcd *arbiter, uint64_t config_revision) {
    struct arbiter_genesis genesis = arbiter->base.genesis;
    char config_key[ETCD_KEY_MAX + 1], node_keys[WIRE_NODES_MAX][ETCD_KEY_MAX + 1];
    arbiter_etcd_key(arbiter, "config", config_key);
    char listing_key[ETCD_KEY_MAX + 1];
    arbiter_etcd_key(arbiter, "members", listing_key);
    struct etcd_compare compares[2 + WIRE_NODES_MAX] = {
        {ETCD_MOD, config_key, config_revision},
        {ETCD_MOD, listing_key, arbiter->base.listing_revision}};
    uint32_t count = 2;
    for (uint8_t i = 0; i < WIRE_NODES_MAX; i++) {
        if (!wire_nodes_have(arbiter_listed(&arbiter->base).members, i))
            continue;
        arbiter_etcd_key_number(arbiter, "nodes/", i, node_keys[i]);
        compares[count++] =
            (struct etcd_compare){ETCD_MOD, node_keys[i], arbiter->base.members[i].mod_revision};
    }
    genesis.protocol_version = arbiter->fence.level;
    char *text = arbiter_encode_config(&genesis);
    struct etcd_operation put = {.kind = ETCD_OP_PUT, .key = config_key, .value = text};
    struct etcd_txn txn = {
        .compares = compares, .compare_count = count, .success = &put, .success_count = 1};
    if (!text || etcd_transaction(arbiter->etcd, &txn, fence_written, arbiter))
        fence_end(arbiter, "no memory");
    free(text);
}

static void fence_was_read(void *context, const struct etcd_answer *answer) {
    struct arbiter_etcd *arbiter = context;
    char why[ARBITER_WHY_BYTES];
    if (answer->error || answer->response_count != 2 || answer->responses[0].kv_count != 1) {
        fence_end(arbiter, answer->error ? answer->message : "no key `config`");
        return;
    }
    const struct etcd_kv *config = &answer->responses[0].kvs[0];
    arbiter_etcd_fence_seen(arbiter, config);
    for (uint32_t i = 0; i < answer->responses[1].kv_count; i++)
        arbiter_etcd_member_seen(arbiter, &answer->responses[1].kvs[i]);
    if (arbiter->base.genesis.protocol_version >= arbiter->fence.level)
        fence_end(arbiter, NULL);
    else if (!arbiter->fence.stands && !arbiter_all_know(&arbiter->base, arbiter->fence.level, why))
        fence_end(arbiter, why);
    else if (arbiter->fence.attempts++ == ATTEMPTS_MAX)
        fence_end(arbiter, "nodes start again and again");
    else
        fence_write(arbiter, config->mod_revision);
}

static void fence_read(struct arbiter_etcd *arbiter) {
    char keys[2][ETCD_KEY_MAX + 1], nodes_end[ETCD_KEY_MAX + 1];
    arbiter_etcd_key(arbiter, "config", keys[0]);
    arbiter_etcd_key(arbiter, "nodes/", keys[1]);
    etcd_prefix_end(keys[1], nodes_end);
    struct etcd_operation reads[] = {
        {.kind = ETCD_OP_RANGE, .key = keys[0]},
        {.kind = ETCD_OP_RANGE, .key = keys[1], .range_end = nodes_end, .limit = 64}};
    struct etcd_txn txn = {.success = reads, .success_count = 2};
    if (etcd_transaction(arbiter->etcd, &txn, fence_was_read, arbiter))
        fence_end(arbiter, "no memory");
}

void arbiter_etcd_fence(struct arbiter *base, uint32_t level, bool stands) {
    struct arbiter_etcd *arbiter = etcd_arbiter(base);
    if (!arbiter->ready || arbiter->fence.running)
        return;
    arbiter->fence.running = true;
    arbiter->fence.level = level;
    arbiter->fence.stands = stands;
    arbiter->fence.attempts = 0;
    fence_read(arbiter);
}
