/* The real runtime, without consensus. Each epoch takes a millisecond, and its results and log lines go
 * to the history. Errors abort the process. */
#ifndef MAROON_TESTS_RULES_NODE_H
#define MAROON_TESTS_RULES_NODE_H

#include "gateway/gateway.h"
#include "scenario.h"

#define RUNNER "rules.v1.Runner"
#define TASKS "maroon.v1.Tasks"

/* The answer is valid until the callback returns. */
typedef void (*node_callback)(void *context, const struct mrn_gateway_answer *answer);

/* With twins, version 2 and its twin (twin.py) replace each other after every epoch in which a call has run and no
 * command. Operators cannot deploy. That takes no time. TWINS_AND_MOVES also repairs all calls then. */
enum node_twins { NO_TWINS, TWINS, TWINS_AND_MOVES };
extern enum node_twins node_twins;
extern uint64_t node_moved_count;

/* Creates the state from which all seeds of a dialect start, with version 1 active. */
void node_create(const char *directory, enum dialect dialect);
void node_destroy(void);

/* Returns a new key range. `leased` gets the leases of its offers. */
uint32_t node_connect(node_callback leased, void *context);
/* Adds a transaction to the next epoch, and returns its id. `request` is a protobuf-c message. */
uint64_t node_submit(uint32_t range, const char *service, const char *method, const void *request,
                     node_callback done, void *context);
/* The answer is valid until the next call of this module. */
struct mrn_gateway_answer node_read(const char *service, const char *method, const void *request);
/* The same, but returns the unpacked response, or NULL after an error. */
void *node_query(const char *service, const char *method, const void *request,
                 const ProtobufCMessageDescriptor *type);

/* These run an epoch at once. node_change returns whether Tasks/Change has changed a call. */
bool node_change(const void *request);
void node_deploy(uint32_t version);
void node_configure(bool flag);
void node_upgrade(void);
uint32_t node_level(void);
/* Lowers state-bytes to little more than is in use, or restores it. */
void node_limit_state(bool tight);

void node_dump(void);
/* Replaces the node with a new cluster that has the last dump's state. All key ranges are gone. */
void node_restore(void);

/* Restarts from a snapshot. Reads fail meanwhile, and transactions wait. */
void node_crash(uint32_t down_ms);
bool node_is_down(void);
/* Whether all calls and requests have ended. */
bool node_is_idle(void);
/* Lets time pass, and returns whether they have left no row behind. With `checks_state`, it removes
 * the application first. */
bool node_forgets_all(void);
void node_check_state(void);

#endif
