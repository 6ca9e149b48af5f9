#include "wasm/compile.h"

#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/io.h"
#include "proto/wire_hash.h"
#include "wasm/elf_stack.h"
#include "wasm/frames.h"

#define PATH_BYTES 1024
#define NAME_BYTES 160 /* of a file there */
#define KEPT_S 86400   /* what nobody uses: a node that starts again may execute old epochs */

#define FAILURE_KEPT_S (90 * KEPT_S)

#define SHIPPED_DIRECTORY "/usr/lib/maroon"

/* Part of every key. Change it with the trailer or the way that frames.c computes its bound. */
static const char CACHE_FORMAT[] = "maroon machine code 3";

#define CPU_LIMIT_S 300
#define BACKGROUND_CPU_FACTOR 4 /* nothing waits for a background compilation */
#define BACKGROUND_NICE 19
/* A failure that took this fraction of the CPU limit is recorded, so that a restart does not repeat it. */
#define COSTLY_FRACTION 30
/* Ordinary modules need less than 1 MiB. Above this (64 MiB in ABI 1), the remaining compilers are tried
 * too. */
#define FRAMES_PREFERRED_BYTES(module) ((size_t)2048 * (module)->limits.room)

#define SAME                                                                                      \
    "-fwrapv", "-fno-strict-aliasing", "-ffreestanding", "-fno-stack-protector", "-fstack-usage", \
        "-ffp-contract=off", "-w", "-fPIC", "-shared", "-nostdlib", "-x", "c"
/* The cheap passes of -O2 that help translated code. Invariants stay in their loops, because those of an
 * interpreter's loop would take the registers and lengthen every call. */
#define GCC_PASSES                                                                          \
    "-free", "-fpeephole2", "-fcaller-saves", "-fipa-ra", "-freorder-blocks-algorithm=stc", \
        "-fno-move-loop-invariants", "-fno-tree-loop-im"
/* Collecting garbage early lowers the peak for the TypeScript engine from 1,200 to 860 MiB. */
static const char *const GCC[] = {"gcc",      "-O1", "--param=ggc-min-expand=30",
                                  GCC_PASSES, SAME,  NULL};
static const char *const CLANG[] = {"clang", "-O1", SAME, NULL};
static const char *const TCC[] = {"tcc", "-w", "-shared", "-nostdlib", NULL};
static const char *const GCC_PLAIN[] = {"gcc", "-O0", SAME, NULL};
static const char *const CLANG_PLAIN[] = {"clang", "-O0", SAME, NULL};
#define COMPILER(name, arguments) {name, arguments, CPU_LIMIT_S}
#define OPTIMIZING COMPILER("gcc", GCC), COMPILER("clang", CLANG)
const struct compiler COMPILERS[COMPILERS_COUNT + 1] = {OPTIMIZING, COMPILER("tcc", TCC),
                                                        COMPILER("gcc-O0", GCC_PLAIN),
                                                        COMPILER("clang-O0", CLANG_PLAIN)};
const struct compiler QUICK_COMPILERS[COMPILERS_COUNT + 1] = {
    COMPILER("tcc", TCC), COMPILER("clang-O0", CLANG_PLAIN), COMPILER("gcc-O0", GCC_PLAIN),
    OPTIMIZING};
static const struct compiler OPTIMIZING_COMPILERS[] = {OPTIMIZING, {NULL, NULL, 0}};

/* sh -c RUN DIRECTORY CPU_SECONDS COMPILER...: with 4 GiB of memory, and 64 MiB of stack whatever the
 * node's own limit is, as far as the hard limit allows. The compiler's temporary files go where ours do,
 * and when memory is short it is killed before the node, whose score it would inherit. */
#define SET_UP                                                                 \
    "{ ulimit -c 0; ulimit -t $1; ulimit -v 4194304;"                          \
    "  ulimit -S -s 65536 || ulimit -s 65536 || ulimit -S -s $(ulimit -H -s);" \
    "  echo 900 >/proc/self/oom_score_adj; } 2>/dev/null; "                    \
    "TMPDIR=$0; export TMPDIR; shift; "
static const char RUN[] = SET_UP "exec \"$@\"";

/* The same in a process group of its own, with the lifeline as descriptor 3. When the lifeline closes,
 * also because the node was killed, a subshell deletes the source (the last argument) and kills the
 * group. With -pipe the compiler leaves no other large file behind. The shell forks only after its input
 * has ended, which means that its priority is set: setpriority misses a child that is being forked. */
static const char RUN_IN_BACKGROUND[] =
    SET_UP "read -r line; for source; do :; done; "
           "(read -r line <&3; command -p rm -f -- \"$source\"; kill -s KILL 0) & "
           "\"$@\" -pipe; status=$?; kill -s KILL $!; wait 2>/dev/null; exit $status";

/* Ends a cached object. The hash covers the key, the object and frames_bytes. */
struct trailer {
    uint64_t frames_bytes; /* 0: the compiler reported no frame sizes */
    struct wire_hash sum;
};

struct job {
    const struct compile_source *input;
    const char *directory;
    const struct compiler *compiler;
    char object[PATH_BYTES];  /* what is to be there in the end */
    char failure[PATH_BYTES]; /* exists after a costly failure */
    char source[PATH_BYTES], made[PATH_BYTES], said[PATH_BYTES];
    struct wire_hash key;
    size_t frames_bytes; /* of `object` */
    char *error;
    int lifeline_fd;    /* -1: the job does not run in the background */
    bool failed_slowly; /* the chosen compiler did */
    bool told;          /* `error` has a compiler's message */
};

static bool fail(const struct job *job, const char *what) {
    snprintf(job->error, WASM_ERROR_BYTES, "%.150s: %.200s", job->directory, what);
    return false;
}

/* ---- files ---- */

static bool ends_with(const char *name, const char *suffix) {
    size_t length = strlen(name), suffix_length = strlen(suffix);
    return length > suffix_length && strcmp(name + length - suffix_length, suffix) == 0;
}

static bool make_directory(const char *directory) {
    char path[PATH_BYTES];
    snprintf(path, sizeof path, "%s", directory);
    for (char *slash = path; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        (void)mkdir(path, 0777);
    }
    return mkdir(path, 0700) == 0 || errno == EEXIST;
}

/* Whether the cached object is there and intact: a write may have been cut off. */
static bool is_whole(struct job *job) {
    int fd = open(job->object, O_RDONLY | O_CLOEXEC);
    struct stat file;
    struct trailer trailer;
    if (fd < 0)
        return false;
    bool whole = fstat(fd, &file) == 0 && file.st_size > (off_t)sizeof trailer;
    size_t file_bytes = whole ? (size_t)file.st_size : 0;
    uint8_t *bytes = whole ? mmap(NULL, file_bytes, PROT_READ, MAP_PRIVATE, fd, 0) : MAP_FAILED;
    close(fd);
    if (bytes == MAP_FAILED)
        return false;
    memcpy(&trailer, bytes + file_bytes - sizeof trailer, sizeof trailer);
    struct wire_hash sum =
        wire_hash_blake2b_pair(&job->key, sizeof job->key, bytes, file_bytes - sizeof sum);
    munmap(bytes, file_bytes);
    job->frames_bytes = trailer.frames_bytes;
    return memcmp(&sum, &trailer.sum, sizeof sum) == 0;
}

/* Looks for the object in the cache, and then in the read-only directories with shipped code: beside
 * the program in a build directory, and where packages put it. Leaves its path in job->object. */
static bool find_object(struct job *job) {
    char cached[PATH_BYTES], program[PATH_BYTES] = "";
    if (is_whole(job))
        return true;
    memcpy(cached, job->object, PATH_BYTES);
    const char *name = strrchr(cached, '/') + 1;
    if (readlink("/proc/self/exe", program, sizeof program - 1) > 0) {
        snprintf(job->object, PATH_BYTES, "%.800s/typescript/%.160s", dirname(program), name);
        if (is_whole(job))
            return true;
    }
    snprintf(job->object, PATH_BYTES, SHIPPED_DIRECTORY "/%.160s", name);
    if (is_whole(job))
        return true;
    memcpy(job->object, cached, PATH_BYTES);
    return false;
}

static bool append_trailer(const struct job *job, int fd) {
    const uint64_t frames_bytes = job->frames_bytes;
    struct stat file;
    if (!io_write_all(fd, &frames_bytes, sizeof frames_bytes) || fstat(fd, &file) != 0)
        return false;
    void *bytes = mmap(NULL, (size_t)file.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    if (bytes == MAP_FAILED)
        return false;
    struct wire_hash sum =
        wire_hash_blake2b_pair(&job->key, sizeof job->key, bytes, (size_t)file.st_size);
    munmap(bytes, (size_t)file.st_size);
    return io_write_all(fd, &sum, sizeof sum);
}

/* Adds the trailer, and gives the object its name when it is on disk. */
static bool keep(const struct job *job) {
    int fd = open(job->made, O_RDWR | O_APPEND | O_CLOEXEC);
    if (fd < 0 || lseek(fd, 0, SEEK_END) <= 0) {
        if (fd >= 0)
            close(fd);
        return fail(job, "the compiler made nothing");
    }
    bool kept = elf_stack_mark(job->made) && append_trailer(job, fd) && fsync(fd) == 0;
    kept &= close(fd) == 0;
    return (kept && rename(job->made, job->object) == 0) || fail(job, strerror(errno));
}

/* Reads and deletes the file of -fstack-usage. Its name differs between compilers, but always begins
 * like the source's. Returns the bound, or 0 without a valid report. */
static size_t take_stack_report(const struct job *job) {
    const char *stem = strrchr(job->source, '/') + 1;
    size_t frames_bytes = 0;
    DIR *all = opendir(job->directory);
    for (const struct dirent *entry; all != NULL && (entry = readdir(all)) != NULL;) {
        char path[PATH_BYTES + sizeof entry->d_name];
        if (strncmp(entry->d_name, stem, strlen(stem) - 1) != 0 || !ends_with(entry->d_name, ".su"))
            continue;
        snprintf(path, sizeof path, "%.900s/%s", job->directory, entry->d_name);
        frames_bytes = frames_from_report(job->input->module, path);
        (void)unlink(path);
    }
    if (all != NULL)
        closedir(all);
    return frames_bytes;
}

/* ---- the compiler ---- */

static bool wait_for_compiler(struct job *job, pid_t pid) {
    struct rusage usage = {0};
    int status = -1;
    while (wait4(pid, &status, 0, &usage) < 0 && errno == EINTR)
        ;
    int64_t cpu_ms = (usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) * 1000 +
                     (usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1000;
    int signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    bool interrupted =
        signal == SIGTERM || signal == SIGINT || signal == SIGHUP; /* with the node */
    job->failed_slowly = status != 0 && !interrupted &&
                         cpu_ms * COSTLY_FRACTION >= (int64_t)job->compiler->cpu_limit_s * 1000;
    return status == 0;
}

static bool run(struct job *job) {
    enum { ARGUMENTS_MAX = 40 };
    char cpu_limit_s[16];
    bool background = job->lifeline_fd >= 0;
    snprintf(cpu_limit_s, sizeof cpu_limit_s, "%u",
             job->compiler->cpu_limit_s * (background ? BACKGROUND_CPU_FACTOR : 1));
    const char *arguments[ARGUMENTS_MAX] = {"sh", "-c", background ? RUN_IN_BACKGROUND : RUN,
                                            job->directory, cpu_limit_s};
    size_t count = 5;
    for (const char *const *next = job->compiler->arguments; *next != NULL; next++)
        arguments[count++] = *next;
    arguments[count++] = "-o";
    arguments[count++] = job->made;
    arguments[count] = job->source;
    int input[2];
    if (pipe2(input, O_CLOEXEC) != 0)
        return false;
    posix_spawn_file_actions_t files;
    posix_spawnattr_t attributes;
    sigset_t none;
    sigemptyset(&none);
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, input[0], 0);
    posix_spawn_file_actions_addopen(&files, 1, job->said, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    posix_spawn_file_actions_adddup2(&files, 1, 2);
    if (background)
        posix_spawn_file_actions_adddup2(&files, job->lifeline_fd, 3);
    posix_spawn_file_actions_addclosefrom_np(&files, background ? 4 : 3);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setflags(&attributes,
                             POSIX_SPAWN_SETSIGMASK | (background ? POSIX_SPAWN_SETPGROUP : 0));
    pid_t pid;
    int failed = posix_spawn(&pid, "/bin/sh", &files, &attributes,
                             (char *const *)(uintptr_t)arguments, environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    if (!failed && background)
        (void)setpriority(PRIO_PGRP, (id_t)pid, BACKGROUND_NICE);
    close(input[0]);
    close(input[1]);
    return !failed && wait_for_compiler(job, pid);
}

/* Reports why the best compiler failed: the first line of its output. */
static void tell(struct job *job) {
    char line[200] = "";
    if (job->told)
        return;
    job->told = true;
    FILE *said = fopen(job->said, "re");
    if (said != NULL) {
        if (fgets(line, sizeof line, said) == NULL)
            line[0] = '\0';
        fclose(said);
    }
    line[strcspn(line, "\n")] = '\0';
    snprintf(job->error, WASM_ERROR_BYTES, "%s makes no machine code of it: %s",
             job->compiler->name, *line != '\0' ? line : "it took too much time or memory");
}

static bool make(struct job *job) {
    snprintf(job->source, PATH_BYTES, "%.900s/new-XXXXXX.c", job->directory);
    int fd = mkostemps(job->source, 2, O_CLOEXEC);
    if (fd < 0)
        return fail(job, strerror(errno));
    int base = (int)strlen(job->source) - 2;
    snprintf(job->made, PATH_BYTES, "%.*s.so", base, job->source);
    snprintf(job->said, PATH_BYTES, "%.*s.txt", base, job->source);
    bool written = io_write_all(fd, job->input->text, job->input->text_bytes);
    written &= close(fd) == 0;
    bool made = written && run(job);
    int write_error = errno;
    job->frames_bytes = take_stack_report(job);
    if (!written)
        fail(job, strerror(write_error));
    else if (!made)
        tell(job);
    else
        made = keep(job);
    (void)unlink(job->source);
    (void)unlink(job->made);
    (void)unlink(job->said);
    return made;
}

static bool is_installed(const char *name) {
    char path[PATH_BYTES];
#ifndef __x86_64__ /* there, Debian's tcc leaves the pointers in a shared object's data unrelocated */
    if (strcmp(name, "tcc") == 0)
        return false;
#endif
    const char *from = getenv("PATH");
    for (from = from != NULL ? from : "/usr/bin:/bin"; *from != '\0';) {
        size_t length = strcspn(from, ":");
        snprintf(path, sizeof path, "%.*s/%s", (int)length, from, name);
        if (access(path, X_OK) == 0)
            return true;
        from += length + (from[length] == ':');
    }
    return false;
}

static void choose(struct job *job, const struct compiler *compiler) {
    char hex[2 * sizeof job->key + 1];
    for (size_t i = 0; i < sizeof job->key; i++)
        snprintf(hex + 2 * i, 3, "%02x", job->key.bytes[i]);
    job->compiler = compiler;
    job->failed_slowly = false;
    snprintf(job->object, PATH_BYTES, "%.800s/%s-%s.so", job->directory, hex, compiler->name);
    snprintf(job->failure, PATH_BYTES, "%.800s/%s-%s.failed", job->directory, hex, compiler->name);
}

static void *load_object(struct job *job) {
    void *object = dlopen(job->object, RTLD_NOW | RTLD_LOCAL);
    if (object == NULL) {
        snprintf(job->error, WASM_ERROR_BYTES, "%s", dlerror());
        return NULL;
    }
    if (job->frames_bytes == 0)
        job->frames_bytes = frames_by_probing(job->input->module, object);
    if (job->frames_bytes != 0) {
        (void)unlink(job->failure);
        return object;
    }
    snprintf(job->error, WASM_ERROR_BYTES, "cannot determine the frame sizes of the code from %s",
             job->compiler->name);
    dlclose(object);
    (void)unlink(job->object);
    return NULL;
}

/* The chosen compiler's object, from the cache or compiled now, with job->frames_bytes. */
static void *load(struct job *job) {
    if (!find_object(job) && !(is_installed(job->compiler->arguments[0]) && make(job)))
        return NULL;
    return load_object(job);
}

static void record_failure(const struct job *job) {
    int fd = open(job->failure, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd >= 0)
        close(fd);
}

struct choice {
    void *object;
    size_t frames_bytes;
};

/* Loads the chosen compiler's object, and keeps it if it needs less stack than the best so far. */
static void consider(struct job *job, struct choice *best) {
    void *object = load(job);
    if (object == NULL)
        return;
    if (job->frames_bytes >= best->frames_bytes) {
        dlclose(object);
        return;
    }
    if (best->object != NULL)
        dlclose(best->object);
    *best = (struct choice){object, job->frames_bytes};
}

struct compile_source compile_source_of(const struct module *module, const char *text,
                                        size_t text_bytes) {
    return (struct compile_source){
        module, text, text_bytes,
        wire_hash_blake2b_pair(CACHE_FORMAT, sizeof CACHE_FORMAT, text, text_bytes)};
}

static struct job job_of(const struct compile_source *source, const char *directory, char *error) {
    return (struct job){.input = source,
                        .directory = directory,
                        .key = source->key,
                        .error = error,
                        .lifeline_fd = -1};
}

void *compile(const struct compile_source *source, const struct compiler *compilers,
              const char *directory, size_t *ret_frames_bytes, char ret_error[WASM_ERROR_BYTES]) {
    struct job job = job_of(source, directory, ret_error);
    struct choice best = {NULL, SIZE_MAX};
    uint64_t postponed = 0, failed_slowly = 0; /* a bit for each compiler */
    snprintf(ret_error, WASM_ERROR_BYTES,
             "there is no C compiler to make machine code with: install gcc or tcc");
    if (!make_directory(directory)) {
        fail(&job, strerror(errno));
        return NULL;
    }
    for (uint32_t i = 0;
         compilers[i].name && best.frames_bytes > FRAMES_PREFERRED_BYTES(source->module); i++) {
        choose(&job, &compilers[i]);
        if (access(job.failure, F_OK) == 0)
            postponed |= UINT64_C(1) << i;
        else
            consider(&job, &best);
        failed_slowly |= (uint64_t)job.failed_slowly << i;
    }
    /* If all of them failed, the cause is more likely this machine, such as a full disk. */
    for (; failed_slowly != 0 && best.object != NULL; failed_slowly &= failed_slowly - 1) {
        choose(&job, &compilers[__builtin_ctzll(failed_slowly)]);
        record_failure(&job);
    }
    for (; postponed != 0 && best.object == NULL; postponed &= postponed - 1) {
        choose(&job, &compilers[__builtin_ctzll(postponed)]);
        consider(&job, &best);
    }
    *ret_frames_bytes = best.frames_bytes;
    return best.object;
}

bool compile_parse_names(const char *names, struct compiler ret_compilers[COMPILERS_COUNT + 1],
                         char ret_error[WASM_ERROR_BYTES]) {
    const char *at = names;
    for (uint32_t count = 0; count < COMPILERS_COUNT; count++) {
        size_t length = strcspn(at, ",");
        const struct compiler *compiler = COMPILERS;
        while (compiler->name != NULL &&
               (strlen(compiler->name) != length || memcmp(compiler->name, at, length) != 0))
            compiler++;
        if (compiler->name == NULL)
            break;
        ret_compilers[count] = *compiler;
        ret_compilers[count + 1] = (struct compiler){0};
        if (at[length] == '\0')
            return true;
        at += length + 1;
    }
    snprintf(ret_error, WASM_ERROR_BYTES,
             WASM_COMPILERS_VARIABLE " is \"%.100s\": list one or more of gcc, clang, tcc, gcc-O0 "
                                     "and clang-O0, separated by commas",
             names);
    return false;
}

/* ---- optimized code for large modules ---- */

void *compile_find_optimized(const struct compile_source *source, const char *directory,
                             size_t *ret_frames_bytes) {
    char error[WASM_ERROR_BYTES];
    struct job job = job_of(source, directory, error);
    void *object = NULL;
    for (const struct compiler *next = OPTIMIZING_COMPILERS; next->name && !object; next++) {
        choose(&job, next);
        object = find_object(&job) ? load_object(&job) : NULL;
    }
    *ret_frames_bytes = job.frames_bytes;
    return object;
}

bool compile_can_optimize(void) {
    for (const struct compiler *next = OPTIMIZING_COMPILERS; next->name != NULL; next++)
        if (is_installed(next->arguments[0]))
            return true;
    return false;
}

static bool is_cancelled(const struct job *job) {
    struct pollfd lifeline = {.fd = job->lifeline_fd, .events = POLLIN};
    return poll(&lifeline, 1, 0) > 0;
}

void *compile_in_background(const struct compile_source *source, const char *directory,
                            int lifeline_fd, size_t *ret_frames_bytes,
                            char ret_error[WASM_ERROR_BYTES]) {
    struct job job = job_of(source, directory, ret_error);
    void *object = NULL;
    job.lifeline_fd = lifeline_fd;
    snprintf(ret_error, WASM_ERROR_BYTES,
             "the optimizing compilers failed on it before: to try again, delete the .failed files "
             "in %.200s",
             directory);
    for (const struct compiler *next = OPTIMIZING_COMPILERS;
         next->name && !object && !is_cancelled(&job); next++) {
        choose(&job, next);
        object = access(job.failure, F_OK) != 0 ? load(&job) : NULL;
        if (job.failed_slowly && !is_cancelled(&job))
            record_failure(&job);
    }
    *ret_frames_bytes = job.frames_bytes;
    return object;
}

/* ---- what is left over ---- */

static bool is_loaded(const char *object) {
    void *loaded = dlopen(object, RTLD_LAZY | RTLD_NOLOAD);
    if (loaded != NULL)
        dlclose(loaded);
    return loaded != NULL;
}

/* An object, a recorded failure, or what a compiler that was cut off left. */
static bool is_ours(const char *name) {
    return strncmp(name, "new-", 4) == 0 || strncmp(name, "cc", 2) == 0 || ends_with(name, ".so") ||
           ends_with(name, ".failed");
}

void wasm_clean(const char *directory, uint64_t extra_s) {
    char path[PATH_BYTES];
    time_t now = time(NULL);
    DIR *all = opendir(directory);
    if (all == NULL)
        return;
    for (const struct dirent *entry; (entry = readdir(all)) != NULL;) {
        struct stat file;
        const bool object = ends_with(entry->d_name, ".so");
        time_t before = now - (ends_with(entry->d_name, ".failed") ? FAILURE_KEPT_S : KEPT_S) -
                        (object ? (time_t)extra_s : 0);
        snprintf(path, sizeof path, "%.700s/%.255s", directory, entry->d_name);
        if (!is_ours(entry->d_name) || lstat(path, &file) != 0 || !S_ISREG(file.st_mode))
            continue;
        const bool stale = file.st_mtime < now - KEPT_S / 2; /* so it is not being written */
        if (object && stale && is_loaded(path))
            (void)utimensat(AT_FDCWD, path, NULL, 0);
        else if (file.st_mtime < before)
            (void)unlink(path);
    }
    closedir(all);
}
