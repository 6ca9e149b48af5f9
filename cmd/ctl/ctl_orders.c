/* What nodes say of deployed applications, and orders to whoever leads. */
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/buffer.h"
#include "common/clock.h"
#include "common/codes.h"
#include "ctl/ctl_admin.h"
#include "ctl/ctl_deploy.h"
#include "ctl/ctl_http.h"

static void list_node(struct ctl_listed *listed, const char *address) {
    const int index = listed->count++;
    json_t *node = ctl_http_json(address, "/v1/applications");
    listed->addresses[index] = address;
    listed->nodes[index] = node;
    if (node && listed->answered++ == 0)
        listed->best = index;
    if (json_is_true(json_object_get(node, "leads")))
        listed->best = listed->leader = index;
}

/* The leader may have been down or stalled when the command started. */
static void list_leader(const struct ctl_options *options, struct ctl_listed *listed) {
    const char *leader = ctl_discovery_leader_address(options);
    for (int i = 0; leader && i < options->node_count; i++)
        if (!strcmp(leader, options->nodes[i]))
            return;
    if (leader)
        list_node(listed, leader);
}

static void drop_cut_off_nodes(struct ctl_listed *listed) {
    const uint64_t leader_seq = ctl_number(listed->nodes[listed->leader], "execSeq");
    json_t *status = NULL;
    for (int i = 0; i < listed->count; i++) {
        if (!listed->nodes[i] || ctl_number(listed->nodes[i], "execSeq") >= leader_seq)
            continue;
        status = status ? status : ctl_http_json(listed->addresses[listed->leader], "/v1/status");
        if (ctl_discovery_is_cut_off(status, listed->nodes[i])) {
            json_decref(listed->nodes[i]);
            listed->nodes[i] = NULL;
            listed->answered--;
        }
    }
    json_decref(status);
}

void ctl_list(const struct ctl_options *options, struct ctl_listed *ret_listed) {
    *ret_listed = (struct ctl_listed){.leader = -1};
    for (int i = 0; i < options->node_count; i++)
        list_node(ret_listed, options->nodes[i]);
    if (ret_listed->leader < 0 && ret_listed->answered && ret_listed->count < CTL_NODES_MAX)
        list_leader(options, ret_listed);
    if (ret_listed->leader >= 0)
        drop_cut_off_nodes(ret_listed);
}

void ctl_list_free(struct ctl_listed *listed) {
    for (int i = 0; i < listed->count; i++)
        json_decref(listed->nodes[i]);
}

const json_t *ctl_list_code(const json_t *node, const char *code) {
    size_t place;
    const json_t *version;
    json_array_foreach(json_object_get(node, "applications"), place, version) {
        if (!strcmp(ctl_text(version, "code"), code))
            return version;
    }
    return NULL;
}

const json_t *ctl_list_active(const json_t *node, const char *name) {
    size_t place;
    const json_t *version;
    json_array_foreach(json_object_get(node, "applications"), place, version) {
        if (!strcmp(ctl_text(version, "status"), "active") &&
            !strcmp(ctl_text(version, "name"), name))
            return version;
    }
    return NULL;
}

const char *ctl_said(const json_t *object, const char *name) {
    const char *text = json_string_value(json_object_get(object, name));
    return text ? text : "";
}

bool ctl_list_complete(const json_t *version) {
    return version && strcmp(ctl_text(version, "status"), "coming") != 0;
}

uint64_t ctl_list_progress(const struct ctl_listed *listed) {
    uint64_t progress = 0;
    for (int i = 0; i < listed->count; i++) {
        size_t place;
        const json_t *version;
        json_array_foreach(json_object_get(listed->nodes[i], "applications"), place, version)
            progress += ctl_number(version, "progress") + ctl_number(version, "receivedBytes");
    }
    return progress;
}

uint64_t ctl_stalled_s(struct ctl_stall *stall, const struct ctl_listed *listed) {
    const uint64_t progress = ctl_list_progress(listed);
    if (!stall->since_ms || progress != stall->progress)
        *stall = (struct ctl_stall){clock_now_ms(), progress};
    return (clock_now_ms() - stall->since_ms) / 1000;
}

uint64_t ctl_nonce(void) {
    uint64_t nonce;
    randombytes_buf(&nonce, sizeof nonce);
    return nonce | 1;
}

/* What any node says became of it; the caller frees. */
static json_t *outcome_of(const struct ctl_listed *listed, uint64_t nonce) {
    for (int i = 0; i < listed->count; i++) {
        size_t place;
        json_t *order;
        json_array_foreach(json_object_get(listed->nodes[i], "orders"), place, order) {
            if (ctl_number(order, "nonce") == nonce)
                return json_incref(order);
        }
    }
    return NULL;
}

struct order {
    uint64_t nonce;
    uint64_t sent_seq; /* the command can only run after this epoch */
    struct buffer retry_path;
    json_t *outcome;
};

/* The cluster recognizes only its last nonces. If all are newer than the command, it may have run and been
 * forgotten, and a retry would run it again. */
static bool may_be_forgotten(const struct order *order, const json_t *node) {
    const json_t *outcomes = json_object_get(node, "orders");
    size_t newer = 0;
    for (size_t i = 0; i < json_array_size(outcomes); i++)
        newer += ctl_number(json_array_get(outcomes, i), "epoch") > order->sent_seq;
    return newer >= CODES_OUTCOMES_MAX;
}

/* That list may be stale by the time a retry executes, so the state repeats the check. */
static bool mark_as_retry(struct order *order, struct ctl_admin_attempt *attempt) {
    if (order->retry_path.length_bytes > 0)
        return true;
    buffer_printf(&order->retry_path, "%s&retry_after=%" PRIu64, attempt->path, order->sent_seq);
    attempt->path = buffer_text(&order->retry_path);
    return !order->retry_path.failed;
}

static enum ctl_admin_state check_order(void *context, struct ctl_admin_attempt *attempt) {
    struct order *order = context;
    struct ctl_listed listed;
    ctl_list(attempt->options, &listed);
    const json_t *node = listed.nodes[listed.best];
    enum ctl_admin_state state = listed.leader >= 0 ? CTL_ADMIN_SEND : CTL_ADMIN_WAIT;

    attempt->progress = ctl_list_progress(&listed);
    order->outcome = outcome_of(&listed, order->nonce);
    if (order->outcome) {
        state = CTL_ADMIN_DONE;
    } else if (!attempt->may_have_arrived) {
        order->sent_seq = ctl_number(node ? node : attempt->status, "execSeq");
        state = CTL_ADMIN_SEND;
    } else if (may_be_forgotten(order, node)) {
        fputs("maroonctl: the outcome is unknown, because too many other commands ran meanwhile; "
              "check whether the command took effect before you repeat it\n",
              stderr);
        state = CTL_ADMIN_FAILED;
    } else if (!mark_as_retry(order, attempt)) {
        fputs("maroonctl: out of memory; the command may still take effect\n", stderr);
        state = CTL_ADMIN_FAILED;
    }
    ctl_list_free(&listed);
    return state;
}

enum ctl_ordered ctl_order(const struct ctl_options *options, const char *path, uint64_t nonce) {
    return ctl_order_told(options, path, nonce, NULL);
}

enum ctl_ordered ctl_order_told(const struct ctl_options *options, const char *path, uint64_t nonce,
                                char **ret_message) {
    struct order order = {.nonce = nonce};
    const struct ctl_admin_command command = {
        .path = path, .check = check_order, .context = &order, .wait_s = CTL_STALL_S};
    const bool has_outcome = ctl_admin_run(options, &command);
    buffer_free(&order.retry_path);
    if (!has_outcome)
        return CTL_REFUSED;

    json_t *outcome = order.outcome;
    const bool done = !strcmp(ctl_said(outcome, "code"), "ok");
    const bool later = !strcmp(ctl_said(outcome, "code"), "unavailable");
    const bool unknown = !strcmp(ctl_said(outcome, "code"), "unknown");
    if (done) /* the operator's next request to that node should see the effect */
        (void)ctl_discovery_wait_executed(options->nodes[0], ctl_number(outcome, "epoch"));
    else if (!later)
        fprintf(stderr, "maroonctl: %s%s\n",
                unknown ? "" : "refused: ", ctl_said(outcome, "message"));
    if (done && ret_message)
        *ret_message = strdup(ctl_said(outcome, "message"));
    json_decref(outcome);
    return done ? CTL_DONE : later ? CTL_NOT_YET : CTL_REFUSED;
}

bool ctl_agreed(const struct ctl_options *options, const char *question) {
    char answer[16] = "";
    if (options->yes)
        return true;
    if (!isatty(STDIN_FILENO)) {
        fprintf(stderr,
                "maroonctl: nothing was changed: this command needs confirmation; run it in a "
                "terminal, or pass --yes\n");
        return false;
    }
    printf("%s [y/N] ", question);
    fflush(stdout);
    if (!fgets(answer, sizeof answer, stdin) || (answer[0] != 'y' && answer[0] != 'Y')) {
        printf("nothing was changed\n");
        return false;
    }
    return true;
}
