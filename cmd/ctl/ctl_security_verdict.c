/* Judges the nodes' responses to /v1/security: plaintext, CA rotation, and the next step. */
#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

#include "common/text.h"
#include "ctl/ctl_http.h"
#include "ctl/ctl_member_plan.h"
#include "ctl/ctl_security.h"
#include "security/identity.h"

#define SENTENCE_BYTES 768

enum step { STEP_NONE, STEP_TRUST, STEP_SWITCH, STEP_DROP };
static const char *const step_names[] = {"none", "trust", "switch", "drop"};

static const struct {
    const char *cause, *next;
} obstacles[CTL_OBSTACLE_COUNT] = {
    [CTL_OBSTACLE_NONE] = {"no answer",
                           "get a response from every node, and run this command again"},
    [CTL_OBSTACLE_NEEDS_IDENTITY] =
        {"requires an identity", "run this command with --identity-file, such as certs/admin.pem"},
    [CTL_OBSTACLE_NEEDS_TOKEN] =
        {"requires a token", "run this command with --identity-file or a valid --admin-token-file"},
    [CTL_OBSTACLE_IDENTITY_REFUSED] = {"refuses your identity",
                                       "use a valid identity of this cluster; if only some nodes "
                                       "refuse yours, give them the current identity-file"},
    [CTL_OBSTACLE_FORBIDDEN] = {"denies access",
                                "use an identity that has the role read and is not revoked"},
    [CTL_OBSTACLE_NO_TLS] =
        {"no TLS", "set identity-file and `security = permissive` on the nodes without TLS, and "
                   "restart them one at a time; until then, ask them without --identity-file"},
    [CTL_OBSTACLE_WRONG_CLUSTER] = {"certificate of another cluster",
                                    "check --admin, and compare your identity with that node's "
                                    "identity-file, using `maroonctl cert show`"},
    [CTL_OBSTACLE_NODE_EXPIRED] = {"certificate expired or not yet valid",
                                   "check this machine's clock, or give that node a new "
                                   "certificate from `maroonctl cert issue`"},
    [CTL_OBSTACLE_WRONG_CA] = {"certificate from another CA",
                               "compare the CAs of your identity and of that node's identity-file "
                               "with `maroonctl cert show`, and replace the wrong file"},
};

/* Each list is a JSON object from a subject, such as an address, to a sentence about it. Several nodes
 * report the same gateway, and it is listed once. */
struct verdict {
    json_t **pages;
    json_t *unknown; /* nodes that cannot be judged */
    json_t *off, *permissive_nodes, *permissive_gateways, *plaintext, *unaware, *alarms;
    int answered;
    enum ctl_obstacle obstacle; /* of the first node that has one */
    json_t *caller;             /* the holder for maroonctl's own identity, or NULL */

    const char *old_ca, *new_ca; /* NULL: no process trusts two CAs */
    const char *only_ca;         /* then the first issuer that was found */
    enum step step;              /* the furthest that any process or the caller has reached */
    json_t *behind;
};

__attribute__((format(printf, 3, 4))) static void list(json_t *sentences, const char *subject,
                                                       const char *format, ...) {
    char text[SENTENCE_BYTES];
    va_list arguments;
    if (json_object_get(sentences, subject) != NULL)
        return;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    if (json_object_set_new_nocheck(sentences, subject, json_string(text_clean_string(text))) != 0)
        (void)ctl_must(NULL);
}

static void append(json_t *array, json_t *value) {
    if (json_array_append_new(array, value) != 0)
        (void)ctl_must(NULL);
}

static void append_all(json_t *array, json_t *sentences) {
    const char *subject;
    json_t *sentence;
    json_object_foreach(sentences, subject, sentence) append(array, json_incref(sentence));
}

static bool is(const json_t *object, const char *name, const char *value) {
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL && value != NULL && strcmp(text, value) == 0;
}

static bool is_true(const json_t *object, const char *name) {
    return json_is_true(json_object_get(object, name));
}

/* ---- modes and plaintext ---- */

const char *ctl_security_cause(const char *address) {
    return obstacles[ctl_http_obstacle(address)].cause;
}

static void find_unknown(struct verdict *verdict, const struct ctl_options *options) {
    uint64_t members = 0, seen = 0;
    for (int i = 0; i < options->node_count; i++) {
        const json_t *page = verdict->pages[i];
        if (page == NULL) {
            list(verdict->unknown, options->nodes[i], "%s cannot be asked: %s", options->nodes[i],
                 ctl_security_cause(options->nodes[i]));
            if (verdict->obstacle == CTL_OBSTACLE_NONE)
                verdict->obstacle = ctl_http_obstacle(options->nodes[i]);
            continue;
        }
        verdict->answered++;
        seen |= UINT64_C(1) << ctl_number(page, "node") % CTL_NODES_MAX;
        members |= ctl_membership_of_status(page);
        if (!is(page, "mode", "off") && !is_true(page, "reporting"))
            list(verdict->unknown, options->nodes[i],
                 "node %s has no recent report of its peers: it is starting or stalled",
                 ctl_text(page, "node"));
    }
    if (verdict->answered < options->node_count)
        return; /* the missing nodes may be those */
    for (uint32_t node = 0; node < CTL_NODES_MAX; node++) {
        char subject[16];
        snprintf(subject, sizeof subject, "node %" PRIu32, node);
        if ((members & ~seen) >> node & 1)
            list(verdict->unknown, subject,
                 "%s was not asked: start it, or add its address to --admin", subject);
    }
}

/* A peer that is still connected in plaintext counts however short the window is. */
static void find_plaintext(struct verdict *verdict, const json_t *page, uint64_t window_s) {
    size_t place;
    const json_t *entry;
    json_array_foreach(json_object_get(page, "plaintext"), place, entry) {
        uint64_t age_s = ctl_number(entry, "ageMs") / 1000;
        const char *address = ctl_text(entry, "address"), *source = ctl_text(entry, "source");
        if (age_s >= window_s && !is_true(entry, "connected"))
            continue;
        if (is(entry, "protocol", "http"))
            list(verdict->plaintext, address,
                 "%s sent plain HTTP (%s) to node %s, %" PRIu64 " s ago", address, source,
                 ctl_text(page, "node"), age_s);
        else
            list(verdict->plaintext, is(entry, "source", "gateway") ? address : source,
                 "%s at %s sent plaintext UDP to node %s, %" PRIu64 " s ago", source, address,
                 ctl_text(page, "node"), age_s);
    }
}

static void judge_node(struct verdict *verdict, const json_t *page, uint64_t window_s) {
    char node[32];
    size_t place;
    const json_t *item;
    snprintf(node, sizeof node, "node %" PRIu64, ctl_number(page, "node"));
    if (is(page, "mode", "permissive"))
        list(verdict->permissive_nodes, node,
             "%s is permissive: it still accepts plaintext from anyone", node);
    else if (!is(page, "mode", "required"))
        list(verdict->off, node, "%s has security off: it accepts plaintext from anyone", node);
    find_plaintext(verdict, page, window_s);
    json_array_foreach(json_object_get(page, "gateways"), place, item) {
        const char *address = ctl_text(item, "address");
        if (ctl_number(item, "silentMs") >= CTL_SECURITY_SILENT_MS)
            continue; /* it has probably stopped */
        if (is(item, "mode", "permissive"))
            list(verdict->permissive_gateways, address,
                 "gateway at %s is permissive: it still accepts plaintext from anyone", address);
        if (is_true(item, "encrypted") && ctl_number(item, "revoked") < ctl_number(page, "revoked"))
            list(verdict->unaware, address, "gateway at %s has not received all revoked names yet",
                 address);
    }
    for (int i = 0; i < CTL_NODES_MAX && !is(page, "mode", "off"); i++)
        if (ctl_number(page, "revoked") < ctl_number(verdict->pages[i], "revoked"))
            list(verdict->unaware, node, "%s has not received all revoked names yet", node);
    json_array_foreach(json_object_get(page, "alarms"), place, item) {
        char subject[64];
        snprintf(subject, sizeof subject, "%s %zu", node, place);
        list(verdict->alarms, subject, "%s: %s", node,
             json_is_string(item) ? json_string_value(item) : "?");
    }
}

/* ---- CA rotation ---- */

/* A `holder` is a node's identity or a gateway: an object with `issuer` and `trustedCas`. */
typedef void holder_visitor(struct verdict *verdict, const char *who, const json_t *holder);

static void visit_holders(struct verdict *verdict, holder_visitor *visit) {
    for (int i = 0; i < CTL_NODES_MAX; i++) {
        char who[160];
        size_t place;
        const json_t *gateway, *page = verdict->pages[i];
        if (page == NULL)
            continue;
        snprintf(who, sizeof who, "node %s", ctl_text(page, "node"));
        visit(verdict, who, json_object_get(page, "identity"));
        json_array_foreach(json_object_get(page, "gateways"), place, gateway) {
            snprintf(who, sizeof who, "gateway at %s", ctl_text(gateway, "address"));
            visit(verdict, who, gateway);
        }
    }
}

/* The caller's file comes from the certificate directory, so it shows the step of a rotation even before any process has its file. */
static json_t *caller_holder(void) {
    const struct identity_facts *facts = ctl_tls_identity();
    if (facts == NULL)
        return NULL;
    json_t *cas = ctl_must(json_array());
    for (size_t i = 0; i < WIRE_TRUSTED_CAS_MAX && facts->ca_ids[i] != 0; i++)
        append(cas, json_sprintf("%016" PRIx64, facts->ca_ids[i]));
    return ctl_must(json_pack("{so so}", "issuer", json_sprintf("%016" PRIx64, facts->own.ca_id),
                              "trustedCas", cas));
}

static bool trusts(const json_t *holder, const char *ca) {
    size_t place;
    const json_t *trusted;
    json_array_foreach(json_object_get(holder, "trustedCas"), place, trusted) {
        if (json_is_string(trusted) && strcmp(json_string_value(trusted), ca) == 0)
            return true;
    }
    return false;
}

/* During a rotation, a file lists the old CA first and the new one last. */
static void find_cas(struct verdict *verdict, const char *who, const json_t *holder) {
    (void)who;
    const json_t *cas = json_object_get(holder, "trustedCas");
    const char *first = json_string_value(json_array_get(cas, 0));
    const char *last = json_string_value(json_array_get(cas, json_array_size(cas) - 1));
    if (verdict->only_ca == NULL)
        verdict->only_ca = json_string_value(json_object_get(holder, "issuer"));
    if (verdict->old_ca == NULL && first != NULL && last != NULL && strcmp(first, last) != 0) {
        verdict->old_ca = first;
        verdict->new_ca = last;
    }
}

static enum step step_of(const struct verdict *verdict, const json_t *holder) {
    if (verdict->new_ca == NULL || !trusts(holder, verdict->new_ca))
        return STEP_NONE;
    if (!is(holder, "issuer", verdict->new_ca))
        return STEP_TRUST;
    return trusts(holder, verdict->old_ca) ? STEP_SWITCH : STEP_DROP;
}

static void find_step(struct verdict *verdict, const char *who, const json_t *holder) {
    (void)who;
    if (step_of(verdict, holder) > verdict->step)
        verdict->step = step_of(verdict, holder);
}

static void find_behind(struct verdict *verdict, const char *who, const json_t *holder) {
    enum step step = step_of(verdict, holder);
    if (json_object_get(holder, "name") == NULL)
        list(verdict->behind, who, "%s does not use an identity", who);
    else if (json_object_get(holder, "trustedCas") == NULL)
        list(verdict->behind, who, "%s has not reported its CAs yet", who);
    else if (verdict->new_ca == NULL && !is(holder, "issuer", verdict->only_ca))
        list(verdict->behind, who, "%s has a certificate from another CA", who);
    else if (verdict->new_ca == NULL && verdict->caller != NULL &&
             !json_equal(json_object_get(holder, "trustedCas"),
                         json_object_get(verdict->caller, "trustedCas")))
        list(verdict->behind, who, "%s does not trust the same CA as your identity file", who);
    else if (step < verdict->step)
        list(verdict->behind, who, "%s still has the files %s%s", who,
             step == STEP_NONE ? "from before the rotation" : "of step ",
             step == STEP_NONE ? "" : step_names[step]);
}

/* A channel keeps the certificates of its handshake, and dropping their CA would close it. */
static void find_old_channels(struct verdict *verdict, const json_t *page) {
    char who[160];
    size_t place;
    const json_t *peer;
    bool switched = verdict->step >= STEP_SWITCH;
    json_array_foreach(json_object_get(page, "nodes"), place, peer) {
        snprintf(who, sizeof who, "node %s", ctl_text(peer, "node"));
        if (json_is_string(json_object_get(peer, "refusal")))
            list(verdict->behind, who, "%s fails its handshakes with node %s (%s)", who,
                 ctl_text(page, "node"), ctl_text(peer, "refusal"));
        else if (switched && is(peer, "issuer", verdict->old_ca))
            list(verdict->behind, who, "%s still has a channel with its old certificate", who);
    }
    snprintf(who, sizeof who, "node %s", ctl_text(page, "node"));
    json_array_foreach(json_object_get(page, "gateways"), place, peer) {
        if (switched && is(peer, "nodeIssuer", verdict->old_ca))
            list(verdict->behind, who, "%s still has a channel with its old certificate", who);
    }
}

static const char *unknown_next_step(const struct verdict *verdict) {
    if (verdict->obstacle == CTL_OBSTACLE_WRONG_CA && verdict->answered != 0)
        return "other nodes accept your identity, so copy the current identity-file to the node "
               "that has a certificate from another CA";
    return obstacles[verdict->obstacle].next;
}

static const char *rotation_next_step(const struct verdict *verdict) {
    if (json_object_size(verdict->unknown) != 0)
        return unknown_next_step(verdict);
    if (json_object_size(verdict->behind) != 0)
        return verdict->step == STEP_TRUST || verdict->step == STEP_SWITCH
                   ? "copy the current files to the processes that are behind; the next step of "
                     "the rotation is not safe yet"
                   : "copy the current files to those that are behind";
    if (verdict->step == STEP_TRUST)
        return "it is safe to run `maroonctl cert rotate DIR --step switch` and distribute the "
               "files";
    if (verdict->step == STEP_SWITCH)
        return "once operators and other admin clients have their new files, it is safe to run "
               "`maroonctl cert rotate DIR --step drop` and distribute the files";
    return "to start a rotation, run `maroonctl cert rotate DIR --step trust`, and copy the files "
           "to all nodes and gateways";
}

static json_t *rotation_json(struct verdict *verdict) {
    static const char you[] = "your identity file";
    visit_holders(verdict, find_cas);
    find_cas(verdict, you, verdict->caller);
    visit_holders(verdict, find_step);
    find_step(verdict, you, verdict->caller);
    if (verdict->caller != NULL && verdict->step == STEP_DROP &&
        step_of(verdict, verdict->caller) != STEP_DROP)
        list(verdict->behind, you, "%s still trusts the old CA", you);
    visit_holders(verdict, find_behind);
    for (int i = 0; i < CTL_NODES_MAX; i++)
        find_old_channels(verdict, verdict->pages[i]);
    json_t *behind = ctl_must(json_array());
    append_all(behind, verdict->unknown);
    append_all(behind, verdict->behind);
    return ctl_must(json_pack("{ss sb ss? ss? ss? so ss}", "step", step_names[verdict->step],
                              "complete", json_array_size(behind) == 0, "oldCa", verdict->old_ca,
                              "newCa", verdict->new_ca, "onlyCa",
                              verdict->new_ca == NULL ? verdict->only_ca : NULL, "behind", behind,
                              "next", rotation_next_step(verdict)));
}

/* ---- the verdict ---- */

static const char *first_step(const json_t *page, char ret_text[SENTENCE_BYTES]) {
    const char *cluster = ctl_text(page, "cluster");
    snprintf(ret_text, SENTENCE_BYTES,
             "run `maroonctl cert init certs --cluster %s`, set identity-file and `security = "
             "permissive`, and restart the nodes one at a time, then the gateways",
             *cluster != '\0' ? cluster : "NAME");
    return text_clean_string(ret_text);
}

/* The result may be in `buffer`. */
static const char *next_step(const struct verdict *verdict, char buffer[SENTENCE_BYTES]) {
    if (json_object_size(verdict->unknown) != 0)
        return unknown_next_step(verdict);
    if (json_object_size(verdict->off) == (size_t)verdict->answered)
        return first_step(verdict->pages[0], buffer);
    if (json_object_size(verdict->off) != 0)
        return "set identity-file and `security = permissive` on the nodes that have security "
               "off, and restart them one at a time";
    if (json_object_size(verdict->plaintext) != 0)
        return "give each sender of plaintext a valid identity, and wait until `maroonctl security "
               "--check` passes";
    if (verdict->step != STEP_NONE)
        return rotation_next_step(verdict);
    if (json_object_size(verdict->alarms) != 0)
        return "resolve the alarms";
    if (json_object_size(verdict->permissive_nodes) != 0)
        return "remove `security = permissive`, and restart the nodes one at a time, then the "
               "gateways";
    if (json_object_size(verdict->permissive_gateways) != 0)
        return "remove `security = permissive` from the gateways, and restart them";
    if (json_object_size(verdict->unaware) != 0)
        return "wait a second; if a node still lacks revoked names, check its connection to etcd";
    return "none";
}

json_t *ctl_security_verdict(const struct ctl_options *options, json_t *pages[CTL_NODES_MAX],
                             uint64_t window_s) {
    struct verdict verdict = {.pages = pages};
    char next[SENTENCE_BYTES];
    /* In the order of "open"; `behind` is listed under "rotation" instead. */
    json_t **lists[] = {&verdict.unknown, &verdict.off,       &verdict.permissive_nodes,
                        &verdict.alarms,  &verdict.plaintext, &verdict.permissive_gateways,
                        &verdict.unaware};
    json_t *nodes = ctl_must(json_array()), *open = ctl_must(json_array());
    json_t *problems = ctl_must(json_array());
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        *lists[i] = ctl_must(json_object());
    verdict.behind = ctl_must(json_object());

    find_unknown(&verdict, options);
    verdict.caller = verdict.answered != 0 ? caller_holder() : NULL;
    for (int i = 0; i < options->node_count; i++)
        if (pages[i] != NULL) {
            append(nodes, json_incref(pages[i]));
            judge_node(&verdict, pages[i], window_s);
        }
    json_t *rotation = rotation_json(&verdict);
    append_all(problems, verdict.unknown);
    append_all(problems, verdict.off);
    append_all(problems, verdict.plaintext);
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        append_all(open, *lists[i]);
    json_t *result = json_pack("{sb so ss s{sb sI so} so so}", "secure", json_array_size(open) == 0,
                               "open", open, "next", next_step(&verdict, next), "check", "passed",
                               json_array_size(problems) == 0, "windowS", (json_int_t)window_s,
                               "problems", problems, "rotation", rotation, "nodes", nodes);

    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        json_decref(*lists[i]);
    json_decref(verdict.behind);
    json_decref(verdict.caller);
    return ctl_must(result);
}
