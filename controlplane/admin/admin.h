/* admin: a node's HTTP server for people, Prometheus and peers.
 *
 *   GET   /healthz  /readyz  /metrics  /v1/status
 *         /v1/snapshot?newer_than=S            a snapshot of a later epoch than S
 *         /v1/snapshot?kept=1                  the one on disk from which this node would start
 *         /v1/log-range?after=S                the log range after S, out of the journal or the
 *                                              trail: records as in proto/wire_record.h. 404: what
 *                                              is kept begins later
 *         /v1/reader                           registers a reader: admin_readers.h
 *         /v1/epochs?from=S&limit=N&wait_ms=M  published epochs; waits for one when there is none
 *         /v1/members                          the membership: admin_members.h
 *         /v1/settings                         of the cluster
 *         /v1/settings?name=N&value=V          can it have that one? 200, or 409 and why not
 *         /v1/applications                     what is deployed: admin_deploy.h
 *         /v1/logs                             the applications' log lines: admin_calls.h
 *         /v1/tasks                            durable calls: admin_tasks.h
 *   POST  /v1/handover  /v1/upgrade  /v1/dump  /v1/term-base?to=T
 *         /v1/members  /v1/leader-zone         admin_members_change.h
 *         /v1/loss                             admin_loss.h
 *         /v1/clock/confirm  /v1/clock/rewind  admin_clock.h
 *         /v1/set?name=N&value=V               the leader only: orders a setting
 *
 * libmicrohttpd with its external event loop: everything runs on the loop's thread and reads the
 * mailbox's status page only, or asks the state (admin_reads.h).
 * Limits: 256 connections, 30 s of silence, 16 KiB of request; one application's file at a time. Who may do what: admin_guard.h. */
#ifndef MAROON_ADMIN_H
#define MAROON_ADMIN_H

#include <jansson.h>
#include <stdio.h>

#include "common/alarms.h"
#include "common/loop.h"
#include "common/mailbox.h"
#include "controlplane/arbiter/arbiter.h"
#include "controlplane/catchup/snapshot.h"
#include "controlplane/catchup/stretches.h"
#include "controlplane/dump/dump_turns.h"

#define ADMIN_ETCD_AWAY_FAILURES 6
#define ADMIN_ETCD_DENIED 3
#define ADMIN_SILENT_US 1000000 /* a peer that sent nothing for this long is shown as silent */

struct admin;
struct admin_audit;
struct admin_readers;
struct dump_retention;
struct membership;
struct rollback;

struct admin_setup {
    const struct control_config *config;
    struct arbiter *arbiter;
    const struct control_identity *identity;
    struct mailbox *mailbox;
    struct snapshot *snapshot;
    struct stretches *stretches;            /* NULL: no log ranges are served */
    struct dump_turns *dumps;               /* NULL: no store is configured */
    const struct dump_retention *retention; /* started if `dumps` is set */
    struct upload *upload;                  /* of applications */
    struct revoker *revoker;                /* NULL: security is off, and no name is revoked */
    const struct membership *membership;    /* NULL: no alarm depends on its timers */
    const struct rollback *rollback;        /* may be NULL */
    const struct creation *creation;        /* only before admin_start */
    struct admin_audit *audit;     /* admin_start sets it in its copy; NULL: security is off */
    struct admin_readers *readers; /* admin_start sets it in its copy */
    void (*send_down)(void *context, const struct mailbox_down *message);
    void *context;
};

/* Takes the port `address` ("A:P", "[A]:P"), before the cluster is told of us; connections are
 * refused. Says in the log why not. Returns 0, MRN_ERR_INVALID (address), MRN_ERR_IO (cannot bind),
 * MRN_ERR_NO_MEMORY. */
int admin_open(struct loop *loop, const char *address, struct admin **ret_admin);
/* Serves the pages of a node that waits for a cluster (admin_standby.h), until admin_start. Only the config, the arbiter,
 * the identity and `creation` are set. Repeating it has no effect. Returns 0 or MRN_ERR_IO. */
int admin_listen(struct admin *admin, const struct admin_setup *setup);

/* Answers from now on, from what `setup` names, until admin_stop. Returns 0 or MRN_ERR_IO. */
int admin_start(struct admin *admin, const struct admin_setup *setup);
/* Who asks from now on is answered 503. Nothing of the setup is used any more. */
void admin_stop(struct admin *admin);
/* After snapshot_destroy and stretches_destroy, so that no request waits any more. NULL is allowed.
 */
void admin_close(struct admin *admin);

/* An epoch was published: answers who waits for it. */
void admin_published(struct admin *admin);

/* The bodies, for admin itself and for tests. The caller frees the text; NULL without memory. */
char *admin_status_json(const struct admin_setup *setup);
char *admin_epochs_json(const struct admin_setup *setup, uint64_t from, uint32_t limit);
json_t *admin_dumps_json(const struct admin_setup *setup);
char *admin_settings_json(const struct admin_setup *setup);
/* The setting `partitions`. */
uint32_t admin_partitions(const struct admin_setup *setup);
/* Whether the cluster cannot have this value now, or this machine not; then why. `ret_soon` NULL: it
 * is only a question. Else gateways are asked to do with it, and *ret_soon says that they may in a
 * second. */
bool admin_setting_refused(const struct admin_setup *setup, const char *name, uint64_t value,
                           char ret_why[CONTROL_WHY_BYTES], bool *ret_soon);
/* Asks the gateways to leave at most `results_kept` transactions unanswered. Returns whether one that this node hears
 * still leaves more. */
bool admin_gateways_exceed(const struct admin_setup *setup, uint64_t results_kept,
                           char ret_why[CONTROL_WHY_BYTES]);
/* The address and the owner token of each gateway that this node hears. */
json_t *admin_gateways_json(const struct admin_setup *setup);
json_t *admin_bootstrap_json(const struct admin_setup *setup);
#define ADMIN_ALARM_BYTES 512
void admin_alarms(const struct admin_setup *setup, const struct mailbox_facts *facts,
                  struct alarms *alarms);
/* A collection that appends each alarm's text to `array`, which remains the caller's. */
struct alarms admin_alarms_into(json_t *array);
void admin_dumps_alarms(const struct admin_setup *setup, struct alarms *alarms);
void admin_dumps_metrics(const struct admin_setup *setup, FILE *out);
void admin_bootstrap_metrics(const struct admin_setup *setup, FILE *out);
/* A member that is a number, as a string: it may be above 2^53. */
void admin_number(json_t *object, const char *name, uint64_t number);
/* A string from outside: one that is no UTF-8, or was cut within a character, would be none in
 * JSON. */
json_t *admin_text(const char *text);
char *admin_metrics_text(const struct admin_setup *setup);
/* Whether others than this machine may reach the admin port, and it takes changes from everybody.
 */
bool admin_is_open(const struct control_config *config);
const char *admin_role_name(enum mailbox_node_role role);
/* Returns NULL when ready, otherwise why not. */
const char *admin_not_ready(const struct mailbox_facts *facts);
/* Raises the alarms about stopped commits and a stalled journal. */
void admin_health_alarms(const struct admin_setup *setup, const struct mailbox_facts *facts,
                         struct alarms *alarms);

#endif
