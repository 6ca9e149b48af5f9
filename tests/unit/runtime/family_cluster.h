/* family_cluster: a cluster of one that runs family.wasm. Every epoch is followed by the state check,
 * and fails the test if a call has ended with DATA_LOSS or INTERNAL. */
#ifndef MAROON_TESTS_RUNTIME_FAMILY_CLUSTER_H
#define MAROON_TESTS_RUNTIME_FAMILY_CLUSTER_H

#include "orders.h"
#include "runtime/tasks/tables.h"

struct mrn_task;
#define MAROON_APP_H
#include "family.h"
#undef MAROON_APP_H

#define SECOND UINT64_C(1000000)

/* Compiles the two modules, which differ in VERSION. */
void cluster_open(const char *path, const char *next_path);
void cluster_close(void);
const struct version *cluster_module(void);

/* Returns a cluster with version 1 active. */
struct feed *cluster_feed(uint64_t state_bytes);
/* Replaces the cluster by one that was restored from its snapshot. */
struct feed *cluster_restart(struct feed *feed);
/* Activates the other version. */
void cluster_switch(struct feed *feed);

/* Runs one epoch, so much later. */
void cluster_run(struct feed *feed, uint64_t later_us);
/* Runs epochs until nothing is due now. */
void cluster_settle(struct feed *feed);
/* Starts a durable call of this method, which must wait. Returns its id. */
uint64_t cluster_start(struct feed *feed, const char *method, struct family_plan plan);
/* Adds the same to the next epoch. */
uint64_t cluster_submit(struct feed *feed, const char *method, struct family_plan plan);
struct family_census cluster_census(struct feed *feed);
uint64_t cluster_living(const struct feed *feed);
/* Returns the response of a call that must have succeeded. */
struct family_outcome cluster_outcome(struct feed *feed, uint64_t id);

/* Methods of maroon.v1.Tasks: a read, which must succeed, and a transaction. */
void cluster_read(struct feed *feed, const char *method, const void *request, void *ret_response);
uint32_t cluster_call(struct feed *feed, const char *method, const void *request,
                      void *ret_response);
/* These two return static memory. */
const struct maroon_task_facts *cluster_show(struct feed *feed, uint64_t id);
const struct maroon_task_state *cluster_look(struct feed *feed, uint64_t id);
/* Returns the result code. */
uint32_t cluster_change(struct feed *feed, uint64_t id, enum maroon_change change);

#endif
