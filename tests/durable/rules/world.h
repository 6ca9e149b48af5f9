/* Plays the scenario, heals everything, waits for all calls to end, and completes the history. */
#ifndef MAROON_TESTS_RULES_WORLD_H
#define MAROON_TESTS_RULES_WORLD_H

/* Once in a process, after node_create and gateways_prepare. */
void world_run(void);

#endif
