/* app_calls: calls an application's methods for tests, with encoded messages. Each call is an epoch of
 * its own (app_epochs.h), and external services are mocks (app_outside.h). The same calls always have the
 * same results. Methods, tables and messages are those of the project's schema, whichever version is
 * active. A method or table is identified by its position there.
 *
 * Threads: one. A forked process continues with its own copy of the state.
 * Ownership: the project's version must outlive it.
 * Errors: functions return NULL, or a message that is valid until the next call. */
#ifndef MAROON_CTL_APP_CALLS_H
#define MAROON_CTL_APP_CALLS_H

#include <stdbool.h>
#include <stdint.h>

#include "ctl/app/app_repair.h"
#include "ctl/app/app_versions.h"
#include "schema/spans.h"

struct app_calls;

/* Starts the version `first` with empty tables, at the newest level. Returns NULL with a message. */
struct app_calls *app_calls_open(const struct app_version *project, const struct app_version *first,
                                 char ret_error[APPLICATIONS_ERROR_BYTES]);
void app_calls_close(struct app_calls *calls);

const struct schema *app_calls_schema(const struct app_calls *calls);
struct app_outside *app_calls_outside(struct app_calls *calls);

/* From now on all nodes are killed after each step, and started again. */
void app_calls_crash(struct app_calls *calls);

/* Replaces *calls with a new start in the named version (app_versions.h). It still crashes if it did. */
const char *app_calls_restart(struct app_calls **calls, const char *version);

/* Deploys the named version, and migrates the rows. `allow` is as for --allow. *ret_plan is the plan,
 * followed by the reason if the deployment was refused, and is valid until the next call. */
const char *app_calls_deploy(struct app_calls *calls, const char *version, const char *allow,
                             bool *ret_deployed, const char **ret_plan);

/* Stores a row, or replaces the one with its key, and runs the calls that wait for it. */
const char *app_calls_seed(struct app_calls *calls, uint32_t table, struct app_bytes row);

/* Makes calls fail once this process has used `limit_s` more seconds of CPU time. */
void app_calls_limit_cpu(struct app_calls *calls, uint32_t limit_s);

/* Finds a method, or an external one, by its name in C or as "package.Service/Method". */
const char *app_calls_find(const struct app_calls *calls, bool external, const char *name,
                           uint32_t *ret_method);

/* Encodes a struct whose spans are in `memory`. The bytes are valid until the next encoding. */
const char *app_calls_encode(struct app_calls *calls, const struct schema_message *type,
                             const void *from, const struct schema_memory *memory,
                             struct app_bytes *ret_bytes);

/* Advances the time, and runs what becomes due. With 0, it only lets the mocks respond. */
const char *app_calls_skip(struct app_calls *calls, uint64_t time_us);
uint64_t app_calls_now_us(const struct app_calls *calls);

/* Sets the caller of the following calls, without claims. `roles` is a comma-separated list. An empty `id`
 * is anonymous, as all calls are at first. After an error of either function the caller is anonymous. */
const char *app_calls_as(struct app_calls *calls, const char *id, const char *roles);
const char *app_calls_add_claim(struct app_calls *calls, const char *name, const char *value);

/* Runs a call until it waits or ends. */
const char *app_calls_begin(struct app_calls *calls, uint32_t method, struct app_bytes request,
                            uint64_t *ret_id);

/* The method of a call from app_calls_begin; SCHEMA_NOWHERE for any other id. */
uint32_t app_calls_method_of(const struct app_calls *calls, uint64_t id);

bool app_calls_ended(const struct app_calls *calls, uint64_t id);

/* Advances the time until the call has ended. It is an error if the call or a child pauses. The outcome's message is valid until the next call. */
const char *app_calls_await(struct app_calls *calls, uint64_t id, struct app_outcome *ret_outcome);

/* Describes the first paused call that `id` selects (app_repair.h). Returns NULL if there is none. */
const char *app_calls_paused(struct app_calls *calls, uint64_t id);

/* Returns the lines of `task repair --all --dry-run`, without its total. */
const char *app_calls_dry_run(struct app_calls *calls);

/* Repairs calls, and runs them as far as they get without time passing. */
const char *app_calls_repair(struct app_calls *calls, const struct app_repair *repair);

/* Cancels any waiting call, and runs its compensations as far as they get without time passing. */
const char *app_calls_cancel(struct app_calls *calls, uint64_t id);

#endif
