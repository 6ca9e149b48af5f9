/* Manages the host's etcd member for `maroonctl install`. */
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/ctl_progress.h"
#include "ctl/setup/setup.h"

#define UNIT "maroon-etcd.service"
#define MEMBER_DATA SETUP_ETCD_DATA "/member"
#define REBUILT_DATA SETUP_ETCD_DATA "/rebuild"
#define MEMBERS_FILE SETUP_ETC "/etcd-members.env"
#define CHANGE_TIMEOUT_MS 60000
#define START_TIMEOUT_MS 20000
#define POLL_US 500000

struct joiner {
    const json_t *hosts;
    size_t index;
    const char *name, *peer_url;
    const char *api; /* of the member that has responded */
};

static const char *peer_url_of(const char *host) {
    return setup_format("https://%s:" SETUP_ETCD_PEER_PORT, host);
}

/* Whether the host's member is part of a quorum. A full etcd fails /health, so this reads a key. */
static bool is_healthy(const struct joiner *joiner, size_t index) {
    const char *text;
    return setup_request(setup_format("https://%s:" SETUP_ETCD_CLIENT_PORT "/v3/kv/range",
                                      setup_item(joiner->hosts, index)),
                         "{\"key\":\"AA==\"}", &text) == 200;
}

static const char *members_api_of(const struct joiner *joiner, size_t index) {
    return setup_format("https://%s:" SETUP_ETCD_CLIENT_PORT "/v3/cluster/member",
                        setup_item(joiner->hosts, index));
}

/* Returns the host's response with its members and its cluster's id, or NULL. It needs no quorum. */
static json_t *request_members(const struct joiner *joiner, size_t index) {
    const char *text;
    return setup_request(setup_format("%s/list", members_api_of(joiner, index)), "{}", &text) == 200
               ? json_loads(text, 0, NULL)
               : NULL;
}

static const char *cluster_id_of(const json_t *response) {
    return ctl_said(json_object_get(response, "header"), "cluster_id");
}

static bool has_peer_url(const json_t *member, const char *url) {
    return strcmp(setup_item(json_object_get(member, "peerURLs"), 0), url) == 0;
}

static bool lists_host(const json_t *response, const char *host) {
    size_t i;
    const json_t *member;
    json_array_foreach(json_object_get(response, "members"), i, member) {
        if (has_peer_url(member, peer_url_of(host)))
            return true;
    }
    return false;
}

/* The members that a rebuild has left behind can regain a quorum among themselves. They still list the host that
 * has started the new etcd, whereas the new etcd lists only hosts that have joined it. */
static bool is_superseded(const struct joiner *joiner, size_t index) {
    json_t *own = request_members(joiner, index);
    bool has_successor = false;
    for (size_t i = 0; !has_successor && i < json_array_size(joiner->hosts); i++) {
        if (i == index || !lists_host(own, setup_item(joiner->hosts, i)))
            continue;
        json_t *other = request_members(joiner, i);
        has_successor = other && strcmp(cluster_id_of(other), cluster_id_of(own)) != 0 &&
                        !lists_host(other, setup_item(joiner->hosts, index)) &&
                        is_healthy(joiner, i);
        json_decref(other);
    }
    json_decref(own);
    return has_successor;
}

/* Returns the first other host that serves the cluster's etcd, or the number of hosts. */
static size_t find_serving(const struct joiner *joiner) {
    size_t i = 0;
    while (i < json_array_size(joiner->hosts) &&
           (i == joiner->index || !is_healthy(joiner, i) || is_superseded(joiner, i)))
        i++;
    return i;
}

/* Returns NULL if no other member responds. */
static json_t *list_members(struct joiner *joiner) {
    const size_t count = json_array_size(joiner->hosts), first = find_serving(joiner);
    for (size_t i = first < count ? first : 0; i < count; i++) {
        json_t *response = i != joiner->index ? request_members(joiner, i) : NULL;
        json_t *members = json_incref(json_object_get(response, "members"));
        json_decref(response);
        joiner->api = members_api_of(joiner, i);
        if (members)
            return members;
    }
    return NULL;
}

static const char *client_url_of(const json_t *member) {
    return setup_item(json_object_get(member, "clientURLs"), 0);
}

static bool write_members(const char *state, const char *members) {
    return setup_write(MEMBERS_FILE,
                       setup_format("# For the first start; later, etcd ignores these values.\n"
                                    "ETCD_INITIAL_CLUSTER_STATE=%s\nETCD_INITIAL_CLUSTER=%s\n",
                                    state, members + 1),
                       0644, (gid_t)-1);
}

/* With these values, a member that has lost its data does not start. Under its old id, it could vote for a history
 * that lacks committed writes, or revive an etcd that a rebuild has replaced. */
static bool require_data(const struct joiner *joiner) {
    return write_members("existing", setup_format(",%s=%s", joiner->name, joiner->peer_url));
}

static bool has_data(void) {
    return setup_exists(MEMBER_DATA "/wal");
}

static bool restart_unit(void) {
    return SETUP_RUN("systemctl", "daemon-reload") && SETUP_RUN("systemctl", "restart", UNIT);
}

static bool found_cluster(const struct joiner *joiner, size_t founder_count) {
    const char *members = "";
    if (joiner->index >= founder_count)
        return ctl_fail("no other host's etcd responds on port " SETUP_ETCD_CLIENT_PORT
                        "; install their bundles first, and check the firewall");
    for (size_t i = 0; i < founder_count; i++)
        members =
            setup_format("%s,host-%zu=%s", members, i, peer_url_of(setup_item(joiner->hosts, i)));
    if (!write_members("new", members) || !restart_unit())
        return false;

    /* It has no quorum before the other founders start, but it writes its log at once. */
    const uint64_t until_ms = clock_now_ms() + START_TIMEOUT_MS;
    while (!has_data() && clock_now_ms() < until_ms)
        (void)usleep(POLL_US);
    return true;
}

/* ---- changing the members ---- */

static bool has_run(const json_t *member) {
    return *client_url_of(member) != '\0';
}

static bool is_learner(const json_t *member) {
    return json_is_true(json_object_get(member, "isLearner"));
}

static bool is_serving(const json_t *member) {
    const char *text;
    return has_run(member) &&
           setup_request(setup_format("%s/v3/maintenance/status", client_url_of(member)), "{}",
                         &text) == 200;
}

static bool has_running_node(const json_t *member) {
    const char *url = setup_item(json_object_get(member, "peerURLs"), 0),
               *host = url + strcspn(url, "/") + 2;
    return strchr(url, '/') &&
           setup_responds(setup_format("http://%.*s:9100/healthz", (int)strcspn(host, ":"), host));
}

/* Whether the member's host has left the cluster. An outdated bundle must not remove a host that was added since. */
static bool has_left(const struct joiner *joiner, const json_t *member) {
    const size_t count = json_array_size(joiner->hosts);
    for (size_t i = 0; i < count; i++)
        if (has_peer_url(member, peer_url_of(setup_item(joiner->hosts, i))))
            return false;
    if (!has_run(member))
        return true;

    /* `maroonctl member remove` stops only the node. */
    const char *name = ctl_said(member, "name");
    const bool is_surplus = strncmp(name, "host-", 5) == 0 && strtoul(name + 5, NULL, 10) >= count;
    return !has_running_node(member) && (is_surplus || !is_serving(member));
}

/* `verb` is "remove" or "promote". */
static bool change_member(const struct joiner *joiner, const char *verb, const json_t *member,
                          const char **ret_response) {
    return setup_request(setup_format("%s/%s", joiner->api, verb),
                         setup_format("{\"ID\":\"%s\"}", ctl_said(member, "ID")),
                         ret_response) == 200;
}

enum step { STEP_DONE, STEP_AGAIN, STEP_FAILED };

/* A member that has run cannot return without its data, so etcd must forget it first. The host joins as a learner, which
 * does not count toward the quorum if it never starts. etcd admits one learner at a time, so `is_overdue` evicts another. */
static enum step take_step(const struct joiner *joiner, const json_t *members, bool is_overdue,
                           const char **ret_response) {
    const char *list = "";
    bool is_listed = false;
    size_t i;
    const json_t *member;
    json_array_foreach(members, i, member) {
        const bool is_own = has_peer_url(member, joiner->peer_url),
                   is_replaced = is_own ? has_run(member)
                                        : strcmp(ctl_said(member, "name"), joiner->name) == 0;
        if (is_replaced && is_serving(member)) {
            ctl_fail("the host that this one replaces still serves %s; stop it first",
                     client_url_of(member));
            return STEP_FAILED;
        }
        if (is_replaced || has_left(joiner, member) ||
            (is_overdue && !is_own && is_learner(member))) {
            (void)change_member(joiner, "remove", member, ret_response);
            return STEP_AGAIN;
        }
        is_listed |= is_own;
        list = setup_format("%s,%s=%s", list, is_own ? joiner->name : ctl_said(member, "ID"),
                            setup_item(json_object_get(member, "peerURLs"), 0));
    }
    if (is_listed)
        return write_members("existing", list) ? STEP_DONE : STEP_FAILED;
    (void)setup_request(
        setup_format("%s/add", joiner->api),
        setup_format("{\"peerURLs\":[\"%s\"],\"isLearner\":true}", joiner->peer_url), ret_response);
    return STEP_AGAIN;
}

static bool join(struct joiner *joiner) {
    /* etcd refuses changes for some seconds after a member has connected. */
    const char *response = "";
    for (const uint64_t start_ms = clock_now_ms();; (void)usleep(POLL_US)) {
        json_t *members = list_members(joiner);
        const bool is_overdue = clock_now_ms() - start_ms > START_TIMEOUT_MS;
        const enum step step =
            members ? take_step(joiner, members, is_overdue, &response) : STEP_AGAIN;
        json_decref(members);
        if (step != STEP_AGAIN)
            return step == STEP_DONE;
        if (clock_now_ms() - start_ms > CHANGE_TIMEOUT_MS)
            return ctl_fail("etcd does not admit this host (%s); start its other members, or if "
                            "their data is lost, see "
                            "docs/how-to/runbooks.md#etcd-has-lost-its-quorum",
                            response);
    }
}

/* etcd refuses until the learner has caught up. */
static void try_promotion(struct joiner *joiner) {
    json_t *members = list_members(joiner), *member;
    const char *response;
    size_t place;
    json_array_foreach(members, place, member) {
        if (has_peer_url(member, joiner->peer_url) && is_learner(member) && has_run(member))
            (void)change_member(joiner, "promote", member, &response);
    }
    json_decref(members);
}

/* The members of hosts that have left the cluster count against the quorum. */
static void remove_former_members(struct joiner *joiner) {
    json_t *members = list_members(joiner), *member;
    const char *response;
    size_t place;
    json_array_foreach(members, place, member) {
        if (has_left(joiner, member) && !change_member(joiner, "remove", member, &response))
            fprintf(stderr,
                    "maroonctl: warning: cannot remove the etcd member %s, so install again later: "
                    "%s\n",
                    setup_item(json_object_get(member, "peerURLs"), 0), response);
    }
    json_decref(members);
}

/* ---- repair ---- */

/* Returns whether the member has become a voter in a quorum. */
static bool restart_member(struct joiner *joiner, uint64_t timeout_ms) {
    if (!restart_unit())
        return false;
    for (const uint64_t until_ms = clock_now_ms() + timeout_ms; !is_healthy(joiner, joiner->index);
         (void)usleep(POLL_US)) {
        if (clock_now_ms() > until_ms)
            return false;
        try_promotion(joiner);
    }
    return true;
}

static bool set_data_aside(void) {
    static const char ASIDE[] = MEMBER_DATA ".abandoned";
    if (!SETUP_RUN("systemctl", "stop", UNIT))
        return false;
    if (!setup_exists(MEMBER_DATA))
        return true;
    printf("The old data of this host's etcd member stays in %s.\n", ASIDE);
    return SETUP_RUN("rm", "-rf", ASIDE) && SETUP_RUN("mv", MEMBER_DATA, ASIDE);
}

/* A node that still waits to enter the cluster does not count. */
static bool is_any_node_running(const struct joiner *joiner) {
    const char *text;
    for (size_t i = 0; i < json_array_size(joiner->hosts); i++)
        if (setup_request(setup_format("http://%s:9100/healthz", setup_item(joiner->hosts, i)),
                          NULL, &text) == 200 &&
            !strstr(text, "\"waiting\""))
            return true;
    return false;
}

/* The old data stays in place until the copy is complete, so an interrupted rebuild can be repeated. */
static bool replace_data_with_copy(const struct joiner *joiner) {
    const bool is_replaced = require_data(joiner) && SETUP_RUN("systemctl", "stop", UNIT) &&
                             setup_copy_etcd(joiner->name, joiner->peer_url, REBUILT_DATA) &&
                             set_data_aside() &&
                             SETUP_RUN("mv", REBUILT_DATA "/member", MEMBER_DATA);
    (void)SETUP_RUN("rm", "-rf", REBUILT_DATA);
    if (!is_replaced)
        (void)restart_unit(); /* the other members may yet return */
    return is_replaced;
}

/* Running nodes can write the cluster into an empty etcd. Without one, only a member's data lets a node start. */
static bool rebuild(struct joiner *joiner) {
    for (size_t i = 0; i < json_array_size(joiner->hosts); i++)
        if (is_healthy(joiner, i))
            return ctl_fail("etcd has a quorum, and serves on %s; install without --rebuild-etcd",
                            setup_item(joiner->hosts, i));

    if (is_any_node_running(joiner)) {
        /* A new token keeps the old members out. */
        if (!set_data_aside() ||
            !write_members(
                setup_format("new\nETCD_INITIAL_CLUSTER_TOKEN=%08" PRIx32, randombytes_random()),
                setup_format(",%s=%s", joiner->name, joiner->peer_url)))
            return false;
    } else if (!has_data()) {
        return ctl_fail("no node is running, so use --rebuild-etcd on a host whose etcd member has "
                        "its data; if there is none, see "
                        "docs/how-to/runbooks.md#etcd-has-lost-its-quorum");
    } else if (!replace_data_with_copy(joiner)) {
        return false;
    }
    if (!restart_member(joiner, CHANGE_TIMEOUT_MS))
        return ctl_fail("the new etcd does not start; see `journalctl -u maroon-etcd`");
    printf("etcd runs on this host alone. Install the other hosts' bundles, and then run "
           "`maroonctl term-base --raise`.\n");
    return true;
}

static bool replace_member(struct joiner *joiner) {
    return set_data_aside() && join(joiner) &&
           (restart_member(joiner, CHANGE_TIMEOUT_MS) ||
            ctl_fail("this host's etcd member does not catch up with the others; check that the "
                     "hosts reach each other on TCP port " SETUP_ETCD_PEER_PORT
                     ", see `journalctl -u maroon-etcd`, and install again"));
}

static bool join_or_repair(struct joiner *joiner, size_t founder_count) {
    if (!has_data()) {
        json_t *members = list_members(joiner);
        const bool others_respond = members != NULL;
        json_decref(members);
        return others_respond ? replace_member(joiner) : found_cluster(joiner, founder_count);
    }
    if (!require_data(joiner))
        return false;
    if (find_serving(joiner) == json_array_size(joiner->hosts))
        return true;

    /* The others have a quorum without this member, so its data is not needed. */
    if (is_superseded(joiner, joiner->index))
        return replace_member(joiner);
    const bool was_down = !is_healthy(joiner, joiner->index);
    if (was_down &&
        (!restart_member(joiner, START_TIMEOUT_MS) || is_superseded(joiner, joiner->index)))
        return replace_member(joiner);
    remove_former_members(joiner);
    return true;
}

bool setup_join_etcd(const json_t *bundle, bool rebuilds) {
    struct joiner joiner = {.hosts = json_object_get(bundle, "hosts"),
                            .index = ctl_number(bundle, "index")};
    joiner.name = setup_format("host-%zu", joiner.index);
    joiner.peer_url = peer_url_of(setup_item(joiner.hosts, joiner.index));
    const bool has_joined =
        rebuilds ? rebuild(&joiner) : join_or_repair(&joiner, ctl_number(bundle, "founderCount"));
    return has_joined && (!has_data() || require_data(&joiner));
}

bool setup_check_etcd(const json_t *bundle) {
    const json_t *hosts = json_object_get(bundle, "hosts");
    const size_t index = ctl_number(bundle, "index");
    for (size_t i = 0; i < json_array_size(hosts); i++)
        if (i != index && setup_etcd_differs(setup_item(hosts, index), setup_item(hosts, i)))
            return ctl_fail(
                "the etcd members on %s and %s hold different data; run `systemctl stop "
                "maroon-etcd` on all hosts, and follow "
                "docs/how-to/production.md#rebuild-etcds-quorum",
                setup_item(hosts, index), setup_item(hosts, i));
    return true;
}

void setup_disable_debian_etcd(void) {
    const char *text;
    if (!SETUP_RUN("systemctl", "is-active", "--quiet", "etcd.service") ||
        setup_request("http://127.0.0.1:2379/v3/maintenance/status", "{}", &text) != 200)
        return;
    json_t *status = json_loads(text, 0, NULL);
    if (ctl_number(json_object_get(status, "header"), "revision") ==
        1) /* nothing has ever been written to it */
        (void)SETUP_RUN("systemctl", "disable", "--quiet", "--now", "etcd.service");
    json_decref(status);
}
