/* cert revoke NAME: checks on every node that the name is unused, revokes it through one node, and waits
 * until the others have it. It finds the nodes that --admin leaves out by their registered addresses.
 * cert revoked lists the names. */
#include "ctl/ctl_revoke.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/text.h"
#include "ctl/ctl_cert.h"
#include "ctl/ctl_commands.h"
#include "proto/peer_identity.h"
#include "proto/wire.h"

#define REVOKE_TIMEOUT_MS 30000
#define WAIT_NS UINT64_C(15000000000)
#define PAUSE_US 100000

struct node {
    char address[208];
    char problem[256]; /* why it did not answer the last time; "" if it did */
    bool is_member;
    bool reachable; /* it answered before the revocation */
    bool denied;    /* it refused our identity the last time */
    bool revoked;
};

struct revoking {
    const struct ctl_options *options;
    const char *name;
    struct node nodes[WIRE_NODES_MAX]; /* by index */
    size_t node_count;                 /* above the highest index of a member */
    char cluster_id[24];
    char used_by[128];
    bool in_use; /* by anyone, even if the name is already revoked */
    bool used_by_node, used_by_caller, enforced_everywhere, backed_up;
};

/* Returns what the node at `address` knows about the name, or NULL with the reason in probe->problem. */
static json_t *ask(const struct revoking *revoking, struct node *probe) {
    char path[32 + IDENTITY_NAME_BYTES], *body = NULL;
    snprintf(path, sizeof path, "/v1/revoked?name=%s", revoking->name);
    long status = ctl_http(probe->address, "GET", path, &body);
    json_t *answer = status == 200 && body ? json_loads(body, 0, NULL) : NULL;
    const char *problem = "";
    probe->denied = status == 401 || status == 403;
    if (!answer)
        problem = status ? ctl_message(body) : ctl_line(body);
    else if (revoking->cluster_id[0] &&
             strcmp(revoking->cluster_id, ctl_text(answer, "clusterId")) != 0)
        problem = "a node of another cluster answers there";
    else if (ctl_number(answer, "node") >= WIRE_NODES_MAX)
        problem = "its response is invalid";
    snprintf(probe->problem, sizeof probe->problem, "%s",
             !answer && !problem[0] ? "no response" : problem);
    free(body);
    if (!probe->problem[0])
        return answer;
    json_decref(answer);
    return NULL;
}

static void record(struct revoking *revoking, const char *address, const json_t *answer) {
    const json_t *admins = json_object_get(answer, "admins");
    const char *user = json_string_value(json_object_get(answer, "usedBy"));
    struct node *node = &revoking->nodes[ctl_number(answer, "node")];
    *node = (struct node){.is_member = true,
                          .reachable = true,
                          .revoked = json_is_true(json_object_get(answer, "revoked"))};
    snprintf(node->address, sizeof node->address, "%s", address);
    snprintf(revoking->cluster_id, sizeof revoking->cluster_id, "%s",
             ctl_text(answer, "clusterId"));
    if (user && !node->revoked && !revoking->used_by[0]) {
        snprintf(revoking->used_by, sizeof revoking->used_by, "%s", user);
        text_clean_string(revoking->used_by);
    }
    revoking->in_use |= user != NULL;
    revoking->used_by_node |= json_is_true(json_object_get(answer, "usedByNode"));
    revoking->used_by_caller |= json_is_true(json_object_get(answer, "usedByCaller"));
    revoking->enforced_everywhere &= strcmp(ctl_text(answer, "mode"), "required") == 0;
    for (size_t i = 0; i < json_array_size(admins) && i < WIRE_NODES_MAX; i++) {
        const char *admin = json_string_value(json_array_get(admins, i));
        struct node *other = &revoking->nodes[i];
        other->is_member |= admin != NULL;
        if (admin && !other->address[0]) {
            snprintf(other->address, sizeof other->address, "%s", admin);
            text_clean_string(other->address);
        }
        if (i >= revoking->node_count)
            revoking->node_count = i + 1;
    }
}

/* Returns false if no node answers. */
static bool survey(struct revoking *revoking) {
    for (int i = 0; i < revoking->options->node_count; i++) {
        struct node probe = {0};
        snprintf(probe.address, sizeof probe.address, "%s", revoking->options->nodes[i]);
        json_t *answer = ask(revoking, &probe);
        if (answer)
            record(revoking, probe.address, answer);
        else
            fprintf(stderr, "maroonctl: %s: %s\n", probe.address, probe.problem);
        json_decref(answer);
    }
    for (size_t i = 0; i < revoking->node_count; i++) {
        struct node probe = revoking->nodes[i];
        if (probe.reachable || !probe.is_member)
            continue;
        json_t *answer = probe.address[0] ? ask(revoking, &probe) : NULL;
        if (answer && ctl_number(answer, "node") == i)
            record(revoking, probe.address, answer);
        else
            snprintf(revoking->nodes[i].problem, sizeof probe.problem, "%s",
                     probe.problem[0] ? probe.problem
                                      : "its address is unknown; add it to --admin");
        json_decref(answer);
    }
    return revoking->node_count > 0;
}

/* Tries the nodes in turn, so that each of them refuses the name even if etcd is down. */
static bool revoke_name(struct revoking *revoking) {
    char path[32 + IDENTITY_NAME_BYTES];
    snprintf(path, sizeof path, "/v1/revoke?name=%s%s", revoking->name,
             revoking->options->force ? "&force=1" : "");
    for (size_t i = 0; i < revoking->node_count; i++) {
        struct node *node = &revoking->nodes[i];
        char *body = NULL;
        if (!node->reachable)
            continue;
        long status = ctl_http_wait(node->address, "POST", path, REVOKE_TIMEOUT_MS, &body);
        if (status != 200)
            fprintf(stderr, "maroonctl: node %zu at %s: %s\n", i, node->address,
                    status ? ctl_message(body) : ctl_line(body));
        free(body);
        node->revoked |= status == 200;
        if (status == 200 || status == 401 || status == 403)
            return status == 200;
    }
    return false;
}

/* Returns whether it is worth asking again. */
static bool poll_nodes(struct revoking *revoking) {
    bool missing = false, answered = false;
    for (size_t i = 0; i < revoking->node_count; i++) {
        struct node *node = &revoking->nodes[i];
        if (!node->reachable || (node->revoked && revoking->backed_up))
            continue;
        json_t *answer = ask(revoking, node);
        bool revoked = json_is_true(json_object_get(answer, "revoked"));
        bool off = strcmp(ctl_text(answer, "mode"), "off") == 0;
        if (off && !revoked)
            snprintf(node->problem, sizeof node->problem, "its security is off");
        /* An operator who revokes the own name learns the result from being refused. */
        node->revoked |= revoked || (revoking->used_by_caller && node->denied);
        revoking->backed_up |= revoked && json_is_true(json_object_get(answer, "backedUp"));
        missing |= !node->revoked && !node->problem[0];
        answered |= answer != NULL;
        json_decref(answer);
    }
    return missing || (answered && !revoking->backed_up);
}

/* Returns the exit status. */
static int report(const struct revoking *revoking) {
    size_t confirmed = 0, members = 0;
    bool lagging = false;
    for (size_t i = 0; i < revoking->node_count; i++) {
        const struct node *node = &revoking->nodes[i];
        if (!node->is_member)
            continue;
        members++;
        confirmed += node->revoked;
        lagging |= !node->revoked && !node->problem[0];
        if (!node->revoked)
            fprintf(stderr, "maroonctl: node %zu at %s has not confirmed the revocation: %s\n", i,
                    node->address[0] ? node->address : "?",
                    node->problem[0] ? node->problem
                                     : "it still accepts the name; check that it reaches etcd");
    }
    printf("revoked \"%s\"; %zu of %zu nodes have confirmed it\n", revoking->name, confirmed,
           members);
    if (!revoking->in_use)
        printf("Check the spelling: no node or connected gateway has this name, and maroon cannot "
               "know whether it was ever issued.\n");
    printf("The name can never be used again: delete %s.pem from the certificate directory, and "
           "issue its replacement under another name.\n",
           revoking->name);
    if (confirmed < members)
        printf("A node that is down reads the revoked names before it accepts a connection.\n");
    if (revoking->used_by_node)
        printf("WARNING: this is a node's name. Admin clients do not check revocation, so whoever "
               "has its key can still pose as a "
               "node to them: rotate the CA with `maroonctl cert rotate`.\n");
    else
        printf("If its certificate had the role node, also rotate the CA.\n");
    if (!revoking->enforced_everywhere)
        printf("WARNING: a node is not in `required` mode, and accepts plaintext from anyone.\n");
    if (!revoking->backed_up)
        printf("WARNING: no node has confirmed that the list is stored beside the dumps; check "
               "`maroonctl status` for an alarm.\n");
    return lagging;
}

int ctl_cert_revoke(const struct ctl_options *options) {
    struct revoking revoking = {
        .options = options, .name = options->words[2], .enforced_everywhere = true};
    if (!identity_name_is_valid(revoking.name))
        return ctl_command_misused(options->command,
                                   "NAME must be 1 to 63 characters of a-z, 0-9, '.', '_' and '-', "
                                   "and start with a letter or digit");
    if (!survey(&revoking))
        return 1;
    if (revoking.used_by[0] && !options->force) {
        fprintf(stderr,
                "maroonctl: \"%s\" is the name of %s, which would be locked out permanently; give "
                "it another identity first, or add --force\n",
                revoking.name, revoking.used_by);
        if (strstr(revoking.used_by, " at ") != NULL)
            fprintf(
                stderr,
                "If you do not know that address, it may be the thief's, and --force is right.\n");
        return 1;
    }
    if (!revoke_name(&revoking))
        return 1;
    uint64_t deadline_ns = clock_read_ns(CLOCK_MONOTONIC) + WAIT_NS;
    while (poll_nodes(&revoking) && clock_read_ns(CLOCK_MONOTONIC) < deadline_ns)
        (void)usleep(PAUSE_US);
    return report(&revoking);
}

/* ---- cert revoked ---- */

/* Adds the node's revoked names to the keys of `names`. Returns false after an error on stderr. */
static bool collect_names(const char *address, json_t *names) {
    char *body = NULL;
    long status = ctl_http(address, "GET", "/v1/revoked", &body);
    json_t *answer = status == 200 && body ? json_loads(body, 0, NULL) : NULL;
    const json_t *list = json_object_get(answer, "names");
    bool ok = json_is_array(list);
    for (size_t i = 0; ok && i < json_array_size(list); i++) {
        const char *name = json_string_value(json_array_get(list, i));
        ok = name && identity_name_is_valid(name);
        if (ok && json_object_set_new(names, name, json_null()) != 0)
            (void)ctl_must(NULL);
    }
    if (!ok)
        fprintf(stderr, "maroonctl: %s: %s\n", address,
                status == 200 ? "its response is invalid"
                : status      ? ctl_message(body)
                              : ctl_line(body));
    json_decref(answer);
    free(body);
    return ok;
}

static int by_name(const void *left, const void *right) {
    return strcmp(*(const char *const *)left, *(const char *const *)right);
}

int ctl_cert_revoked(const struct ctl_options *options) {
    json_t *names = ctl_must(json_object()), *array = ctl_must(json_array());
    int answered = 0;
    for (int i = 0; i < options->node_count; i++)
        answered += collect_names(options->nodes[i], names);
    const char **sorted = ctl_must(calloc(json_object_size(names) + 1, sizeof *sorted));
    size_t count = 0;
    for (void *at = json_object_iter(names); at; at = json_object_iter_next(names, at))
        sorted[count++] = json_object_iter_key(at);
    qsort((void *)sorted, count, sizeof *sorted, by_name);
    for (size_t i = 0; i < count; i++)
        if (!options->json)
            printf("%s\n", sorted[i]);
        else if (json_array_append_new(array, json_string(sorted[i])) != 0)
            (void)ctl_must(NULL);
    if (answered && options->json)
        ctl_cert_print_json(ctl_must(json_pack("{sO}", "names", array)));
    else if (answered && !count)
        fprintf(stderr, "no name is revoked\n");
    free((void *)sorted);
    json_decref(array);
    json_decref(names);
    return answered == options->node_count ? 0 : 1;
}
