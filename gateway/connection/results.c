/* Turns the gateway's answers into results, and decides whether a call took effect. NONE needs
 * proof: the call never left this process, its id was sealed, or a node rolled it back. */
#include "gateway/connection/connection.h"

#include <stdio.h>
#include <string.h>

#include "proto/refusals.h"
#include "security/summary.h"

#define LEADER_SILENT_US 1500000 /* an idle node responds once a second */

static struct mrn_client_result failure(enum mrn_code code, enum mrn_client_effect effect,
                                        bool is_retryable, const char *message) {
    return (struct mrn_client_result){.code = code,
                                      .effect = effect,
                                      .is_retryable = is_retryable,
                                      .message = message,
                                      .bytes = (const uint8_t *)""};
}

struct mrn_client_result connection_refusal(int error) {
    const enum mrn_client_effect none = MRN_EFFECT_NONE;
    switch (error) {
    case MRN_ERR_FULL:
        return failure(MRN_CODE_RESOURCE_EXHAUSTED, none, true,
                       "the connection has too many open calls");
    case MRN_ERR_TOO_LARGE:
        return failure(MRN_CODE_RESOURCE_EXHAUSTED, none, false,
                       "the request is longer than the cluster's max-transaction-bytes, or too "
                       "long for a watch");
    case MRN_ERR_INVALID:
        return failure(MRN_CODE_INVALID_ARGUMENT, none, false,
                       "the call's kind, idempotency key, caller or id is invalid");
    case MRN_ERR_NO_MEMORY:
        return failure(MRN_CODE_RESOURCE_EXHAUSTED, none, true, "this process is out of memory");
    case MRN_ERR_CLOSED: return failure(MRN_CODE_CANCELED, none, true, "the connection was closed");
    case MRN_ERR_UNAVAILABLE:
        return failure(MRN_CODE_UNAVAILABLE, none, true,
                       "the network port is dead, and resets do not revive it");
    case MRN_ERR_DENIED:
        return failure(MRN_CODE_FAILED_PRECONDITION, none, false,
                       "a callback cannot wait for a call; use mrn_client_submit");
    default: /* an enum mrn_error */
        return failure(MRN_CODE_FAILED_PRECONDITION, none, false, mrn_error_text(error));
    }
}

struct mrn_client_result mrn_client_refusal(const struct mrn_client *client,
                                            const struct mrn_client_options *options, int error) {
    struct mrn_client_result result = connection_refusal(error);
    if (error == MRN_ERR_CLOSED && mrn_client_is_inherited(client))
        result = failure(MRN_CODE_FAILED_PRECONDITION, MRN_EFFECT_NONE, false,
                         "the connection belongs to the parent process; open one after fork");
    /* An AWAIT reports on another call, about which its own failure says nothing. */
    if (options && options->kind == MRN_CLIENT_AWAIT) {
        result.effect = MRN_EFFECT_UNKNOWN;
        result.id = options->id;
    }
    return result;
}

struct mrn_client_result connection_other_epoch(void) {
    return failure(
        MRN_CODE_FAILED_PRECONDITION, MRN_EFFECT_NONE, false,
        "the cluster has not reached after_epoch: that epoch is from another cluster, or "
        "from before this one was restored or replaced");
}

struct mrn_client_result connection_other_cluster(void) {
    return failure(MRN_CODE_UNKNOWN, MRN_EFFECT_UNKNOWN, false,
                   "the call was sent to another cluster, or before this one was restored or "
                   "replaced");
}

/* ---- calls without an answer from the nodes ---- */

/* Why the cluster takes no calls from this connection, or NULL if it does. */
static const char *find_obstacle(struct mrn_gateway *g, bool needs_range) {
    struct gateway_core_facts facts;
    gateway_core_facts(g->core, g->now_us, &facts);
    struct net_link link;
    net_link(g->net, &link);
    if (net_link_is_down(&link))
        return "the network port is down";
    if (facts.nodes_heard == 0)
        return gateway_cluster_silence(g);
    /* Only a client with a range is told who leads. */
    const bool lacks_range = needs_range && facts.range == WIRE_RANGE_NONE;
    if (lacks_range &&
        (facts.range_outcome == WIRE_RANGE_TAKEN || facts.range_outcome == WIRE_RANGE_SEALING))
        return "another client holds the pinned key-range";
    if (lacks_range && facts.range_outcome == WIRE_RANGE_EXHAUSTED)
        return "no key range is free; the cluster has too many clients";
    if (facts.leader == 255 || g->leader_resigned ||
        g->now_us - g->peers[facts.leader]->heard_us >= LEADER_SILENT_US)
        return "the cluster has no leader";
    if (gateway_commits_stopped(g))
        return "the cluster's leader cannot commit";
    return lacks_range ? "the cluster has not granted a key range yet" : NULL;
}

static struct mrn_client_result time_out(struct mrn_gateway *g, struct connection_progress progress,
                                         bool has_id, char *ret_message) {
    const bool is_unsent = !progress.is_read && !has_id;
    const char *what = is_unsent ? "the call timed out before it was sent" : "the call timed out";
    const char *obstacle = find_obstacle(g, is_unsent);
    const uint32_t refusal = gateway_refusal(g);
    if (refusal != IDENTITY_ACCEPTED)
        snprintf(ret_message, CONNECTION_MESSAGE_BYTES,
                 "%s: no node accepts this client: %s; check identity-file", what,
                 security_refusal_text(refusal));
    else if (obstacle)
        snprintf(ret_message, CONNECTION_MESSAGE_BYTES, "%s: %s", what, obstacle);
    else if (progress.is_durable)
        snprintf(ret_message, CONNECTION_MESSAGE_BYTES, "%s: the durable call is still running",
                 what);
    else if (is_unsent)
        snprintf(ret_message, CONNECTION_MESSAGE_BYTES, "%s: earlier calls have no result yet",
                 what);
    else
        snprintf(ret_message, CONNECTION_MESSAGE_BYTES, "%s: no result has arrived", what);

    const bool is_unreachable = obstacle && (is_unsent || progress.is_read);
    return failure(is_unreachable ? MRN_CODE_UNAVAILABLE : MRN_CODE_DEADLINE_EXCEEDED,
                   MRN_EFFECT_NONE, true, ret_message);
}

static struct mrn_client_result without_answer(struct mrn_gateway *g,
                                               const struct mrn_gateway_answer *answer,
                                               struct connection_progress progress,
                                               char *ret_message) {
    const int error = answer->error;
    const bool has_id = answer->id != MRN_GATEWAY_ID_NONE; /* only a call that was sent has one */
    /* A call that times out in the queue has the error that held it there. */
    const bool timed_out =
        error == MRN_ERR_TIMEOUT || error == MRN_ERR_UNAVAILABLE || error == MRN_ERR_FULL;
    struct mrn_client_result result =
        timed_out ? time_out(g, progress, has_id, ret_message) : connection_refusal(error);
    if (has_id)
        result.effect = MRN_EFFECT_UNKNOWN;
    result.is_running = progress.is_durable;
    return result;
}

/* ---- answers ---- */

static bool has_message(const struct mrn_gateway_answer *answer, const char *text) {
    return answer->length_bytes == strlen(text) &&
           memcmp(answer->bytes, text, answer->length_bytes) == 0;
}

static bool has_lost_result(const struct mrn_gateway_answer *answer) {
    return answer->code == MRN_CODE_DATA_LOSS && (has_message(answer, REFUSAL_RESULT_LOST) ||
                                                  has_message(answer, REFUSAL_RESULT_TOO_LONG));
}

static const char *copy_message(const struct mrn_gateway_answer *answer, char *ret_message) {
    if (answer->length_bytes == 0)
        return mrn_code_text(answer->code);
    const size_t length_bytes = answer->length_bytes < CONNECTION_MESSAGE_BYTES
                                    ? answer->length_bytes
                                    : CONNECTION_MESSAGE_BYTES - 1;
    memcpy(ret_message, answer->bytes, length_bytes);
    ret_message[length_bytes] = '\0';
    return ret_message;
}

static struct mrn_client_result from_failure(struct mrn_gateway *g,
                                             const struct mrn_gateway_answer *answer,
                                             struct connection_progress progress,
                                             char *ret_message) {
    if (answer->withheld)
        return failure(MRN_CODE_PERMISSION_DENIED, MRN_EFFECT_UNKNOWN, false,
                       "the call belongs to another caller");
    if (answer->code == GATEWAY_CORE_EXPIRED || answer->outcome == WIRE_TX_EXPIRED)
        return failure(MRN_CODE_UNKNOWN, MRN_EFFECT_UNKNOWN, false,
                       "the cluster no longer keeps the result of this call");

    const enum mrn_code code = (enum mrn_code)answer->code;
    const bool is_from_node = answer->epoch_seq != 0 || progress.is_read;
    const bool is_sealed =
        answer->outcome == WIRE_TX_SEALED || (!is_from_node && code == MRN_CODE_ABORTED);
    if (is_sealed && answer->length_bytes == 0)
        return failure(MRN_CODE_ABORTED, MRN_EFFECT_NONE, true,
                       "the call was not executed: its key range ended before the call arrived");
    const char *message = copy_message(answer, ret_message);
    if (!is_from_node)
        return failure(gateway_core_is_released(g->core) ? MRN_CODE_CANCELED : code,
                       is_sealed ? MRN_EFFECT_NONE : MRN_EFFECT_UNKNOWN, true, message);
    if (has_lost_result(answer) && !progress.is_read)
        return failure(code, MRN_EFFECT_UNKNOWN, false, message);
    if (code == MRN_CODE_UNKNOWN && has_message(answer, REFUSAL_RETRY_HELD) && !progress.is_read)
        return failure(code, MRN_EFFECT_UNKNOWN, true, message);
    if (progress.is_durable)
        return failure(code, MRN_EFFECT_APPLIED, false, message);
    return failure(code, MRN_EFFECT_NONE, answer->no_room, message);
}

struct mrn_client_result connection_result(struct mrn_gateway *g,
                                           const struct mrn_gateway_answer *answer,
                                           struct connection_progress progress,
                                           char ret_message[CONNECTION_MESSAGE_BYTES]) {
    const bool is_accepted = answer->outcome == WIRE_TX_PENDING;
    const bool has_succeeded =
        answer->code == MRN_CODE_OK && (answer->outcome == WIRE_TX_EXECUTED || is_accepted);
    struct mrn_client_result result;
    if (answer->error)
        result = without_answer(g, answer, progress, ret_message);
    else if (!has_succeeded)
        result = from_failure(g, answer, progress, ret_message);
    else
        result = (struct mrn_client_result){
            .effect = progress.is_read ? MRN_EFFECT_NONE : MRN_EFFECT_APPLIED,
            .is_running = is_accepted,
            .message = "",
            .bytes = answer->length_bytes ? answer->bytes : (const uint8_t *)"",
            .length_bytes = answer->length_bytes};

    result.epoch = answer->epoch_seq;
    if (answer->id != MRN_GATEWAY_ID_NONE)
        result.id = (struct mrn_client_id){.number = answer->id, .owner = answer->owner_mark};
    return result;
}
