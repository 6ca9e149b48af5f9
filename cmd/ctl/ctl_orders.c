/* What nodes say of deployed applications, and orders to whoever leads. */
#include <inttypes.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/clock.h"
#include "ctl/ctl_deploy.h"

#define PAUSE_LEAST_US 2000
#define PAUSE_US 50000
#define NO_LEADER_S 30
#define ASK_US 1000000

void ctl_list(const struct ctl_options *options, struct ctl_listed *ret_listed) {
    *ret_listed = (struct ctl_listed){.count = options->node_count, .leader = -1};
    for (int i = 0; i < options->node_count; i++) {
        json_t *node = ctl_http_json(options->nodes[i], "/v1/applications");
        ret_listed->nodes[i] = node;
        ret_listed->answered += node != NULL;
        if (json_is_true(json_object_get(node, "leads")))
            ret_listed->leader = i;
    }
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

uint64_t ctl_stalled_s(struct ctl_stall *stall, const struct ctl_listed *listed) {
    uint64_t progress = 0;
    for (int i = 0; i < listed->count; i++) {
        size_t place;
        const json_t *version;
        json_array_foreach(json_object_get(listed->nodes[i], "applications"), place, version)
            progress += ctl_number(version, "progress") + ctl_number(version, "receivedBytes");
    }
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

/* False: it will never be taken. */
static bool ask(const struct ctl_options *options, int leader, const char *path) {
    char *body = NULL;
    long status = ctl_http(options->nodes[leader], "POST", path, &body);
    bool again = status == 202 || status == 0 || status == 503 ||
                 (status == 409 && strstr(ctl_message(body), "does not lead"));
    if (!again)
        fprintf(stderr, "maroonctl: %s: %s\n", options->nodes[leader], ctl_message(body));
    free(body);
    return again;
}

enum ctl_ordered ctl_order(const struct ctl_options *options, const char *path, uint64_t nonce) {
    return ctl_order_told(options, path, nonce, NULL);
}

enum ctl_ordered ctl_order_told(const struct ctl_options *options, const char *path, uint64_t nonce,
                                char **ret_message) {
    json_t *outcome = NULL;
    useconds_t pause_us = PAUSE_LEAST_US; /* most are done at once */
    uint64_t waited_us = 0, asked_us = 0;
    struct ctl_stall stall = {0};
    for (bool first = true, stalled = false; !stalled && !outcome; first = false) {
        struct ctl_listed listed;
        ctl_list(options, &listed);
        stalled =
            ctl_stalled_s(&stall, &listed) >= (listed.leader >= 0 ? CTL_STALL_S : NO_LEADER_S);
        outcome = outcome_of(&listed, nonce);
        bool asks = !outcome && listed.leader >= 0 && (first || waited_us >= asked_us + ASK_US);
        bool goes_on = !asks || ask(options, listed.leader, path);
        asked_us = asks ? waited_us : asked_us;
        ctl_list_free(&listed);
        if (!goes_on)
            return CTL_REFUSED;
        if (!outcome)
            (void)usleep(pause_us);
        waited_us += pause_us;
        pause_us = pause_us < PAUSE_US / 2 ? 2 * pause_us : PAUSE_US;
    }
    bool done = outcome && !strcmp(ctl_said(outcome, "code"), "ok");
    bool later = outcome && !strcmp(ctl_said(outcome, "code"), "unavailable");
    if (!outcome)
        fprintf(stderr,
                "maroonctl: the command has no result, and makes no progress; check that --admin "
                "includes the leader\n");
    else if (!done && !later)
        fprintf(stderr, "maroonctl: refused: %s\n", ctl_said(outcome, "message"));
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
