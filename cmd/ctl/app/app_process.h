/* app_process: starts maroonctl's child processes.
 *
 * Threads: the main thread.
 * Errors: a child that cannot run its program prints the reason and exits with status 127. */
#ifndef MAROON_CTL_APP_PROCESS_H
#define MAROON_CTL_APP_PROCESS_H

#include <stdbool.h>
#include <sys/types.h>

/* As fork, but the child inherits no buffered output and no blocked signals. */
pid_t app_fork(void);

/* Replaces a child with the program. */
_Noreturn void app_exec(char *const arguments[]);

/* Returns the child's wait status, which is 0 for success, or -1 if app_fork or the wait failed. */
int app_wait(pid_t pid);

/* These run a program, and return whether it succeeded. A build step's output goes to stderr. */
bool app_run(char *const arguments[]);
bool app_run_in(const char *directory, char *const arguments[]);
bool app_build_step(const char *directory, char *const arguments[]);

#endif
