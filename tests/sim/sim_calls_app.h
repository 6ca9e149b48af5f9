/* sim_calls_app: durable methods of the simulator, whose calls are a small struct while they wait. Each
 * looks whether what it promises holds, and says so when it does not. By itself, as maroon/app.h does
 * not go with the headers of the node. One thread. */
#ifndef MAROON_SIM_CALLS_APP_H
#define MAROON_SIM_CALLS_APP_H

#include <stddef.h>
#include <stdint.h>

enum sim_call_kind {
    SIM_CALL_SLEEP, /* three times: goes on not before its time, and once */
    SIM_CALL_WATCH, /* a row: goes on when it has changed, or its time is over and it has not */
    SIM_CALL_FAIL,  /* is undone, the newest first */
    SIM_CALL_PAY,   /* asks twice, and takes each answer once */
    SIM_CALL_KINDS,
    SIM_CALL_PARENT = 100 /* from level 8 on: joins two children, or fails and so cancels them */
};

enum { SIM_CALLS_RUN, SIM_CALLS_CHANGE, SIM_CALLS_UNDO, SIM_CALLS_UNDONE }; /* methods */

extern char sim_calls_wrong[160];  /* "" while all is well */
extern uint64_t sim_calls_seq;     /* epoch that is executed */
extern uint64_t sim_calls_answers; /* taken in it */

/* The descriptor set of a version: the second one has indexes more. */
enum { SIM_CALLS_VERSIONS = 2 };
const void *sim_calls_schema(uint32_t version, size_t *ret_bytes);

uint32_t sim_calls_call(void *machine, uint32_t method, const void *request, void *response);
uint32_t sim_calls_save(void *machine, void *buffer, uint32_t room_bytes);
uint32_t sim_calls_resume(void *machine, uint32_t method, const void *saved, uint32_t saved_bytes,
                          uint32_t woken, void *response);

#endif
