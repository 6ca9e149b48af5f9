#include "ctl/app/app_process.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

pid_t app_fork(void) {
    sigset_t none;
    sigemptyset(&none);
    fflush(stdout);
    pid_t pid = fork();
    if (pid == 0)
        sigprocmask(SIG_SETMASK, &none, NULL);
    return pid;
}

static _Noreturn void fail(const char *name) {
    fprintf(stderr, "maroonctl: %s: %s\n", name, strerror(errno));
    _exit(127);
}

void app_exec(char *const arguments[]) {
    execvp(arguments[0], arguments);
    fail(arguments[0]);
}

int app_wait(pid_t pid) {
    int status;
    return pid > 0 && waitpid(pid, &status, 0) == pid ? status : -1;
}

static bool run(const char *directory, char *const arguments[], int output_fd) {
    pid_t pid = app_fork();
    if (pid != 0)
        return app_wait(pid) == 0;
    if (directory && (dup2(output_fd, STDOUT_FILENO) < 0 || chdir(directory)))
        fail(directory);
    app_exec(arguments);
}

bool app_run(char *const arguments[]) {
    return run(NULL, arguments, STDOUT_FILENO);
}

bool app_run_in(const char *directory, char *const arguments[]) {
    return run(directory, arguments, STDOUT_FILENO);
}

bool app_build_step(const char *directory, char *const arguments[]) {
    return run(directory, arguments, STDERR_FILENO);
}
