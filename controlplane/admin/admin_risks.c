#include "controlplane/admin/admin_risks.h"

#include <stdarg.h>
#include <string.h>

#include "controlplane/membership.h"

#define LAG_MAX_NS UINT64_C(5000000000)

__attribute__((format(printf, 2, 3))) static void add(json_t *risks, const char *format, ...) {
    char text[ALARM_TEXT_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    (void)json_array_append_new(risks, admin_text(text));
}

static bool can_vote_now(const struct mailbox_facts *facts, uint32_t node) {
    return node == facts->node_index ||
           (facts->peer_silence_us[node] <= ADMIN_SILENT_US &&
            facts->peer_lag_ns[node] <= LAG_MAX_NS &&
            !wire_nodes_have(facts->differing | facts->amnesiacs, node));
}

static void check_voters(json_t *risks, const struct wire_members *members,
                         const struct mailbox_facts *facts) {
    char names[MEMBERSHIP_TEXT_BYTES];
    uint8_t fit = 0;
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++)
        fit |= wire_nodes_have(members->voters, i) && can_vote_now(facts, i) ? wire_node_bit(i) : 0;

    if (wire_members_joint(members))
        add(risks, "the voters are changing; wait for `maroonctl member`, or repeat that command");
    else if (wire_nodes_count(members->voters) <= members->quorum)
        add(risks, "every voter is needed for a commit; add servers with `maroonctl init --hosts`");
    else if (wire_nodes_count(fit) <= members->quorum)
        add(risks,
            "no voter can be spared, because these nodes are down or catching up: %s; wait, or run "
            "`sudo systemctl start "
            "maroon.target` on their servers",
            membership_text(members->voters & (uint8_t)~fit, names));
}

/* "10.0.0.1:3000" and "10.0.0.1:41234" are on one host. */
static bool is_on_host_of(const char *address, const char *other) {
    const size_t length = strcspn(other, ":");
    return strncmp(address, other, length) == 0 && address[length] == ':';
}

/* A gateway on a machine of its own does not depend on any node's server. */
static void check_gateways(json_t *risks, const struct admin_setup *setup, uint8_t voters) {
    const struct arbiter_member *nodes = arbiter_members(setup->arbiter);
    json_t *gateways = admin_gateways_json(setup), *gateway;
    const char *first = json_string_value(json_object_get(json_array_get(gateways, 0), "address"));
    bool are_nodes_spread = false, are_gateways_spread = false, shares_host = false;
    size_t place;
    json_array_foreach(gateways, place, gateway) {
        are_gateways_spread |=
            !is_on_host_of(json_string_value(json_object_get(gateway, "address")), first);
    }
    for (uint32_t i = 0; i < WIRE_NODES_MAX; i++) {
        if (!wire_nodes_have(voters, i) || !*nodes[i].address)
            continue;
        are_nodes_spread |= !is_on_host_of(nodes[i].address, setup->config->address);
        shares_host |= first && is_on_host_of(nodes[i].address, first);
    }

    if (are_nodes_spread && !first)
        add(risks,
            "no gateway is connected; run `sudo systemctl start maroon.target` on the servers");
    else if (are_nodes_spread && shares_host && !are_gateways_spread)
        add(risks,
            "only the server %.*s has a gateway; run `sudo systemctl start maroon.target` on the "
            "others",
            (int)strcspn(first, ":"), first);
    json_decref(gateways);
}

static void check_etcd(json_t *risks, const struct admin_setup *setup) {
    if (!arbiter_etcd_metrics(setup->arbiter) || arbiter_health(setup->arbiter)->no_space)
        return;
    const struct etcd_members members = etcd_members(arbiter_etcd_client(setup->arbiter));
    const uint32_t spare_count = members.count ? (members.count - 1) / 2 : 1;
    if (spare_count == 0)
        add(risks,
            "etcd needs all of its members, and has %" PRIu32
            "; run `maroonctl install` on three servers",
            members.count);
    else if (members.doubted_count > spare_count)
        add(risks, "etcd has no quorum; start its members' servers, or if their data is lost, run "
                   "`maroonctl install --rebuild-etcd`");
    else if (members.doubted_count == spare_count)
        add(risks,
            "no etcd member can be spared, because these are down: %s; start their servers, or run "
            "`maroonctl install` there",
            members.down);
}

/* These prevent a failover or a restart, or endanger the other copies of the data. */
static const bool IS_RISK[ALARM_COUNT] = {
    [ALARM_commits_stopped] = true,   [ALARM_journal_stalled] = true,
    [ALARM_etcd_unreachable] = true,  [ALARM_etcd_refuses_node] = true,
    [ALARM_etcd_full] = true,         [ALARM_etcd_lacks_cluster] = true,
    [ALARM_etcd_restored] = true,     [ALARM_term_refused] = true,
    [ALARM_dumps_fail] = true,        [ALARM_dumps_overdue] = true,
    [ALARM_disk_damaged] = true,      [ALARM_key_file_unavailable] = true,
    [ALARM_node_under_repair] = true, [ALARM_published_epoch_missing] = true,
    [ALARM_history_diverged] = true,  [ALARM_journal_full] = true,
    [ALARM_disk_too_small] = true,    [ALARM_zone_placement] = true,
    [ALARM_quorum_lost] = true,       [ALARM_disk_full] = true,
};

struct sieve {
    struct alarms alarms;
    json_t *risks;
};

static void add_if_risk(void *context, const char *text) {
    const struct sieve *sieve = context;
    if (IS_RISK[sieve->alarms.last])
        add(sieve->risks, "%s", text);
}

json_t *admin_risks_json(const struct admin_setup *setup, const struct mailbox_facts *facts) {
    const struct wire_members members = membership_newest(setup->arbiter, facts);
    struct sieve sieve = {.alarms = {.on_text = add_if_risk, .context = &sieve},
                          .risks = json_array()};
    if (facts->role == MAILBOX_ROLE_LEADER) {
        check_voters(sieve.risks, &members, facts);
        check_gateways(sieve.risks, setup, members.voters);
    } else if (facts->leader == MAILBOX_NODE_NONE &&
               wire_nodes_have(members.voters, facts->node_index)) {
        add(sieve.risks, "this node has no leader; start the other voters, and check the network");
    }
    check_etcd(sieve.risks, setup);
    admin_alarms(setup, facts, &sieve.alarms);
    return sieve.risks;
}

size_t admin_risks_count(const struct admin_setup *setup, const struct mailbox_facts *facts) {
    json_t *risks = admin_risks_json(setup, facts);
    const size_t count = json_array_size(risks);
    json_decref(risks);
    return count;
}
