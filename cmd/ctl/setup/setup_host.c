#include <arpa/inet.h>
#include <netdb.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/http/http_handle.h"
#include "ctl/ctl_progress.h"
#include "ctl/setup/setup.h"

#define ETCD_DATA "/var/lib/maroon-etcd/member/wal"
#define TIMEOUT_S 3
#define CHANGE_TIMEOUT_MS 60000
#define RESPONSE_MAX_BYTES 65536

/* ---- addresses ---- */

/* Binds or connects a socket. Returns its local address, or NULL. */
static const char *try_socket(const char *host, const char *port, int type, bool binds) {
    const struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = type};
    const struct timeval timeout = {.tv_sec = TIMEOUT_S};
    struct addrinfo *found;
    const char *address = NULL;
    if (getaddrinfo(host, port, &hints, &found) != 0)
        return NULL;
    for (const struct addrinfo *each = found; each && !address; each = each->ai_next) {
        char text[INET_ADDRSTRLEN];
        struct sockaddr_in local = {0};
        socklen_t local_bytes = sizeof local;
        const int fd = socket(AF_INET, type | SOCK_CLOEXEC, 0);
        if (fd < 0)
            break;
        (void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
        if ((binds ? bind : connect)(fd, each->ai_addr, each->ai_addrlen) == 0 &&
            getsockname(fd, (struct sockaddr *)&local, &local_bytes) == 0)
            address = setup_format("%s", inet_ntop(AF_INET, &local.sin_addr, text, sizeof text));
        close(fd);
    }
    freeaddrinfo(found);
    return address;
}

const char *setup_own_address(const char *host) {
    return try_socket(host, "0", SOCK_DGRAM, true);
}

const char *setup_address_toward(const char *host) {
    return try_socket(host, SETUP_ETCD_PEER_PORT, SOCK_DGRAM, false);
}

bool setup_accepts_connections(const char *host, const char *port) {
    return try_socket(host, port, SOCK_STREAM, false) != NULL;
}

/* ---- requests ---- */

/* With a body, this is a request to etcd. Returns the status, or 0, and the response or the error. */
static long request(const char *url, const char *body, const char **ret_text) {
    struct http_handle handle = {0};
    CURLcode code = CURLE_FAILED_INIT;
    if (!http_handle_open(&handle, RESPONSE_MAX_BYTES) &&
        !http_handle_trust_only(&handle, body ? SETUP_ETC "/etcd-ca.crt" : SETUP_ETC "/ca.crt") &&
        !curl_easy_setopt(handle.easy, CURLOPT_URL, url) &&
        !curl_easy_setopt(handle.easy, CURLOPT_TIMEOUT, (long)TIMEOUT_S) &&
        (!body || (!curl_easy_setopt(handle.easy, CURLOPT_SSLCERT, SETUP_ETC "/etcd-client.pem") &&
                   !curl_easy_setopt(handle.easy, CURLOPT_POSTFIELDS, body))))
        code = curl_easy_perform(handle.easy);

    const long status = code == CURLE_OK ? http_handle_status(&handle) : 0;
    *ret_text =
        setup_format("%s", status ? buffer_text(&handle.body) : http_handle_error(&handle, code));
    http_handle_close(&handle);
    return status;
}

bool setup_responds(const char *url) {
    const char *text;
    return request(url, NULL, &text) == 200;
}

/* ---- etcd ---- */

struct joiner {
    const json_t *hosts;
    size_t index;
    const char *name, *peer_url;
    const char *api; /* of the member that has responded */
};

static const char *peer_url_of(const char *host) {
    return setup_format("https://%s:" SETUP_ETCD_PEER_PORT, host);
}

/* Returns NULL if no other member serves. */
static json_t *list_members(struct joiner *joiner) {
    for (size_t i = 0; i < json_array_size(joiner->hosts); i++) {
        const char *text;
        joiner->api = setup_format("https://%s:" SETUP_ETCD_CLIENT_PORT "/v3/cluster/member",
                                   setup_item(joiner->hosts, i));
        if (i == joiner->index || request(setup_format("%s/list", joiner->api), "{}", &text) != 200)
            continue;
        json_t *response = json_loads(text, 0, NULL);
        json_t *members = json_incref(json_object_get(response, "members"));
        json_decref(response);
        if (members)
            return members;
    }
    return NULL;
}

static bool has_own_url(const struct joiner *joiner, const json_t *member) {
    return strcmp(setup_item(json_object_get(member, "peerURLs"), 0), joiner->peer_url) == 0;
}

static const char *client_url_of(const json_t *member) {
    return setup_item(json_object_get(member, "clientURLs"), 0);
}

static bool write_members(const char *state, const char *members) {
    return setup_write(SETUP_ETC "/etcd-members.env",
                       setup_format("# For the first start; later, etcd ignores these values.\n"
                                    "ETCD_INITIAL_CLUSTER_STATE=%s\nETCD_INITIAL_CLUSTER=%s\n",
                                    state, members + 1),
                       0644, (gid_t)-1);
}

static bool found_cluster(const struct joiner *joiner, size_t founder_count) {
    const char *members = "";
    if (joiner->index >= founder_count)
        return ctl_fail("no other host's etcd responds on port " SETUP_ETCD_CLIENT_PORT
                        "; install their bundles first, and check the firewall");
    for (size_t i = 0; i < founder_count; i++)
        members =
            setup_format("%s,host-%zu=%s", members, i, peer_url_of(setup_item(joiner->hosts, i)));
    return write_members("new", members);
}

enum step { STEP_DONE, STEP_AGAIN, STEP_FAILED };

/* A member that has run cannot return without its data, so etcd must forget it first. */
static enum step take_step(const struct joiner *joiner, const json_t *members,
                           const char **ret_response) {
    const char *list = "";
    bool is_listed = false;
    size_t i;
    const json_t *member;
    json_array_foreach(members, i, member) {
        const bool is_own = has_own_url(joiner, member), has_run = *client_url_of(member) != '\0';
        const char *id = ctl_said(member, "ID");
        if (is_own ? has_run : strcmp(ctl_said(member, "name"), joiner->name) == 0) {
            if (has_run && request(setup_format("%s/v3/maintenance/status", client_url_of(member)),
                                   "{}", ret_response) == 200) {
                ctl_fail("the host that this one replaces still serves %s; stop it first",
                         client_url_of(member));
                return STEP_FAILED;
            }
            (void)request(setup_format("%s/remove", joiner->api),
                          setup_format("{\"ID\":\"%s\"}", id), ret_response);
            return STEP_AGAIN;
        }
        is_listed |= is_own;
        list = setup_format("%s,%s=%s", list, is_own ? joiner->name : id,
                            setup_item(json_object_get(member, "peerURLs"), 0));
    }
    if (is_listed)
        return write_members("existing", list) ? STEP_DONE : STEP_FAILED;
    (void)request(setup_format("%s/add", joiner->api),
                  setup_format("{\"peerURLs\":[\"%s\"]}", joiner->peer_url), ret_response);
    return STEP_AGAIN;
}

bool setup_join_etcd(const json_t *bundle) {
    struct joiner joiner = {.hosts = json_object_get(bundle, "hosts"),
                            .index = ctl_number(bundle, "index")};
    joiner.name = setup_format("host-%zu", joiner.index);
    joiner.peer_url = peer_url_of(setup_item(joiner.hosts, joiner.index));
    if (setup_exists(ETCD_DATA))
        return setup_exists(SETUP_ETC "/etcd-members.env") ||
               write_members("existing", setup_format(",%s=%s", joiner.name, joiner.peer_url));

    json_t *members = list_members(&joiner);
    if (!members)
        return found_cluster(&joiner, ctl_number(bundle, "founderCount"));

    /* etcd refuses changes for some seconds after a member has connected. */
    const char *response = "";
    const uint64_t until_ms = clock_now_ms() + CHANGE_TIMEOUT_MS;
    for (;; members = list_members(&joiner)) {
        const enum step step = members ? take_step(&joiner, members, &response) : STEP_AGAIN;
        json_decref(members);
        if (step != STEP_AGAIN)
            return step == STEP_DONE;
        if (clock_now_ms() > until_ms)
            return ctl_fail("etcd does not admit this host; all its other members must be "
                            "running: %s",
                            response);
        usleep(500000);
    }
}
