/* Keys that have no effect because of other keys. They are accepted, so that one file can serve
 * several setups, but --check-config and the log point them out. */
#include "config/config_internal.h"

#include <string.h>

static bool is_udp(const struct config *c) {
    return c->fabric == CONFIG_FABRIC_UDP;
}

/* A node that `nodes` lists by name still registers `address` as its own. */
static bool binds_all(const struct config *c) {
    if (c->program == CONFIG_NODE && c->arbiter == CONFIG_ARBITER_ETCD && !c->nodes[0] &&
        !c->advertise[0])
        return false; /* a single node on etcd registers it too */
    return is_udp(c) && !c->loopback_ipv4 && (c->program != CONFIG_NODE || c->node[c->index].ipv4);
}

static bool has_links(const struct config *c) {
    return c->link_count > 0;
}

static bool is_in_memory(const struct config *c) {
    return c->program == CONFIG_NODE && c->durability == CONFIG_DURABILITY_MEMORY;
}

static bool has_no_etcd(const struct config *c) {
    return c->arbiter != CONFIG_ARBITER_ETCD;
}

static bool has_plain_etcd(const struct config *c) {
    return strstr(c->etcd_endpoints, "https://") == NULL;
}

static bool has_no_etcd_user(const struct config *c) {
    return c->etcd_user[0] == '\0';
}

static bool has_no_store(const struct config *c) {
    return c->store_url[0] == '\0';
}

static bool has_directory_store(const struct config *c) {
    return strncmp(c->store_url, "dir:", 4) == 0;
}

static bool has_no_admin(const struct config *c) {
    return c->program == CONFIG_NODE && c->admin[0] == '\0';
}

static bool has_security_off(const struct config *c) {
    return c->program != CONFIG_CTL && !config_is_secured(c);
}

static bool joins(const struct config *c) {
    return c->joins;
}

static bool is_ctl(const struct config *c) {
    return c->program == CONFIG_CTL;
}

#define S3_FIELDS                                                                         \
    " store_endpoint store_region store_path_style store_credentials_file store_profile " \
    "store_metadata_url store_ca_file store_transfers store_part_bytes store_tries "

/* The first rule that applies to a key gives the reason. */
static const struct rule {
    bool (*applies)(const struct config *config);
    const char *fields; /* each between spaces */
    const char *reason;
} rules[] = {
    {is_udp, " interface links next_hop ", "fabric is udp"},
    {binds_all, " address ", "fabric udp binds all addresses unless everything is on loopback"},
    {has_links, " interface ", "links is set"},
    {is_in_memory, " snapshot_bytes segment_bytes body_sync_delay_us ", "durability is memory"},
    {has_no_etcd,
     " etcd_endpoints etcd_ca_file etcd_certificate_file etcd_key_file etcd_user etcd_password "
     "lease_ttl_s ",
     "arbiter is embedded"},
    {has_plain_etcd, " etcd_ca_file etcd_certificate_file etcd_key_file ",
     "no etcd endpoint uses https"},
    {has_no_etcd_user, " etcd_password ", "etcd-user is empty"},
    {has_no_store, S3_FIELDS "store_upload_bytes_per_s dump_interval_s dump_key_file ",
     "store-url is empty"},
    {has_directory_store, S3_FIELDS, "store-url is a directory"},
    {has_no_admin, " admin_advertise admin_token_for ", "admin is off"},
    {has_security_off, " identity_file admin_plain ", "security is off"},
    {joins, " consensus_nodes ", "this node joins an existing cluster"},
    {is_ctl, " node_urls ", "maroonctl reaches nodes at their admin addresses"},
};

const char *config_unused_reason(const struct config *config, uint32_t index) {
    const struct config_key *key = &config_keys[index];
    char word[72], value[CONFIG_VALUE_TEXT_BYTES];
    if (key->field == NULL || (key->programs & config->program) == 0 ||
        config->source[index] == CONFIG_SOURCE_DEFAULT ||
        *config_value_text(config, key, value) == '\0')
        return NULL;
    snprintf(word, sizeof word, " %s ", key->field);
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++)
        if (strstr(rules[i].fields, word) != NULL && rules[i].applies(config))
            return rules[i].reason;
    return NULL;
}

/* Threads that `cpus` can pin: a node has one for each lcore in use and each further queue. */
static uint32_t thread_count(const struct config *c) {
    uint32_t lcores = 1u << c->lcore_ingress | 1u << c->lcore_gossip | 1u << c->lcore_fetch |
                      1u << c->lcore_execute;
    return c->program == CONFIG_NODE ? (uint32_t)__builtin_popcount(lcores) + c->ingress_queues - 1
                                     : 1;
}

void config_note_unused(struct config *config) {
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        char keys[200] = "", flag[64];
        for (uint32_t index = 0; index < config_key_count; index++) {
            size_t used = strlen(keys);
            if (config_unused_reason(config, index) == rules[i].reason)
                snprintf(keys + used, sizeof keys - used, "%s%s", used ? ", " : "",
                         config_key_flag(&config_keys[index], flag));
        }
        if (keys[0] != '\0')
            config_note(config, "not used because %s: %s", rules[i].reason, keys);
    }
    if (config->cpu_count > thread_count(config))
        config_note(config,
                    "cpus lists %u CPUs, but only the first %u are used: one for each thread",
                    config->cpu_count, thread_count(config));
}
