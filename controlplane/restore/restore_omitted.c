#include "controlplane/restore/restore_omitted.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/files.h"
#include "controlplane/restore/restore_omitted_job.h"
#include "maroon/error.h"

#define POLL_US 10000

const char *omitted_scratch(const char *list_path, const char *name,
                            char ret_path[OMITTED_SCRATCH_BYTES]) {
    snprintf(ret_path, OMITTED_SCRATCH_BYTES, "%.599s.replay/%.16s", list_path, name);
    return ret_path;
}

struct omitted_job *omitted_job_map(const char *path) {
    const int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return NULL;
    errno = posix_fallocate(fd, 0, sizeof(struct omitted_job));
    void *job =
        errno ? MAP_FAILED
              : mmap(NULL, sizeof(struct omitted_job), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    return job == MAP_FAILED ? NULL : job;
}

void omitted_note(struct loss_omissions *omissions, const char *format, ...) {
    char note[DUMP_TEXT_BYTES];
    const size_t length = strlen(omissions->problem);
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(note, sizeof note, format, arguments);
    va_end(arguments);
    (void)snprintf(omissions->problem + length, sizeof omissions->problem - length, "%s%s",
                   length ? "; " : "", note);
}

/* Returns NULL, or how the child has failed. */
static const char *run_child(const struct restore_omitted *omitted, struct omitted_job *job,
                             const char *job_path) {
    int status = 0;
    job->omissions = (struct loss_omissions){0};
    job->executing.seq = 0;
    const pid_t child = omitted->start_child(omitted->context, job_path);
    if (child < 0)
        return strerror(errno);
    while (waitpid(child, &status, WNOHANG) == 0) {
        omitted->progress(omitted->context, job->done_epochs, job->total_epochs);
        (void)usleep(POLL_US);
    }
    return WIFSIGNALED(status) ? strsignal(WTERMSIG(status)) : status ? "it has exited" : NULL;
}

void restore_omitted_list(struct restore_omitted *omitted) {
    char path[OMITTED_SCRATCH_BYTES];
    omitted->omissions = (struct loss_omissions){0};
    files_remove_tree(omitted_scratch(omitted->path, "", path));
    (void)mkdir(path, 0700);
    struct omitted_job *job = omitted_job_map(omitted_scratch(omitted->path, "job", path));
    if (!job) {
        omitted_note(&omitted->omissions, "cannot create %s: %s", path, strerror(errno));
        return;
    }
    job->restored = (struct omitted_epoch){omitted->cluster_id, omitted->seq};
    memcpy(job->path, omitted->path, sizeof job->path);
    memcpy(job->directory, omitted->directory, sizeof job->directory);

    /* The writes that were open at a crash are not listed yet, so a second child stops before that epoch. */
    const char *crash = run_child(omitted, job, path), *failure = crash;
    const bool has_crashed_in_epoch = crash && job->executing.seq;
    if (has_crashed_in_epoch) {
        job->crashed = job->executing;
        failure = run_child(omitted, job, path);
    }
    omitted->omissions = job->omissions;
    if (has_crashed_in_epoch)
        omitted_note(&omitted->omissions, "epoch %" PRIu64 " crashes the replay (%s)",
                     job->crashed.seq, crash);
    if (failure)
        omitted_note(&omitted->omissions, "the replay has failed (%s)", failure);
    (void)munmap(job, sizeof *job);
}

void restore_omitted_hold(struct restore_omitted *omitted, struct runtime *runtime) {
    char path[OMITTED_SCRATCH_BYTES];
    struct runtime_omitted_call call;
    int error = 0;
    FILE *calls = fopen(omitted_scratch(omitted->path, "calls", path), "re");
    if (!calls) {
        if (errno != ENOENT) /* a child that has not created it has been reported */
            omitted_note(&omitted->omissions, "cannot read %s: %s", path, strerror(errno));
        return;
    }
    while (fread(&call, sizeof call, 1, calls) == 1 &&
           !(error = runtime_hold_retries(runtime, &call)))
        omitted->omissions.held_count++;
    if (ferror(calls))
        omitted_note(&omitted->omissions, "cannot read %s", path);
    (void)fclose(calls);
    if (error)
        omitted_note(&omitted->omissions,
                     "clients' retries can repeat these writes, because the restored state %s",
                     error == MRN_ERR_FULL ? "has no room to hold them all"
                                           : "is below level 11, or has no deployed application");
}

void restore_omitted_clean(const struct restore_omitted *omitted) {
    char path[OMITTED_SCRATCH_BYTES];
    if (!*omitted->path)
        return;
    files_remove_tree(omitted_scratch(omitted->path, "", path));
    if (!omitted->omissions.write_count)
        (void)unlink(omitted->path);
}
