/* restart: replaces the process with a new start of the same program, so that no supervisor is needed.
 *
 * Threads: the main thread. Errors: logged, and the process then exits with status 1. */
#ifndef MAROON_RESTART_H
#define MAROON_RESTART_H

/* Call before the main thread is pinned. `argv` must stay unchanged. */
void restart_prepare(char **argv);

/* Other threads end as in a crash. */
_Noreturn void restart_now(void);

#endif
