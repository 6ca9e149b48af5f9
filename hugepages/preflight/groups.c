#include "hugepages/preflight/groups.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define TEXT_BYTES 65536
#define PATH_BYTES 256

/* One hierarchy: where it is mounted, and which of its groups that is. */
struct mounted {
    char root[PATH_BYTES], point[PATH_BYTES];
};

static bool has_word(const char *list, const char *word) {
    size_t length = strlen(word);
    for (const char *at = list; (at = strstr(at, word)) != NULL; at += length)
        if ((at == list || at[-1] == ',') && (at[length] == ',' || at[length] == '\0'))
            return true;
    return false;
}

/* `controller` "": version 2. Lines: ID PARENT DEVICE ROOT POINT OPTIONS... - TYPE SOURCE OPTIONS
 */
static bool find_mount(const struct system *system, const char *controller, struct mounted *ret) {
    static char text[TEXT_BYTES];
    char type[32], options[256];
    if (system_read(system, text, sizeof text, "proc/self/mountinfo"))
        return false;
    for (char *line = text, *next; line; line = next) {
        next = strchr(line, '\n');
        if (next)
            *next++ = '\0';
        const char *rest = strstr(line, " - ");
        if (rest && sscanf(line, "%*s %*s %*s %255s %255s", ret->root, ret->point) == 2 &&
            sscanf(rest, " - %31s %*s %255s", type, options) == 2 &&
            (*controller ? strcmp(type, "cgroup") == 0 && has_word(options, controller)
                         : strcmp(type, "cgroup2") == 0))
            return true;
    }
    return false;
}

/* Our group in it: "9:memory:/a/b", or "0::/a/b" of version 2. */
static bool find_group(const struct system *system, const char *controller, char path[PATH_BYTES]) {
    static char text[TEXT_BYTES];
    if (system_read(system, text, sizeof text, "proc/self/cgroup"))
        return false;
    for (char *line = text, *next; line; line = next) {
        next = strchr(line, '\n');
        if (next)
            *next++ = '\0';
        char *list = strchr(line, ':'), *group = list ? strchr(list + 1, ':') : NULL;
        if (!group)
            continue;
        *group++ = '\0';
        if (*controller ? has_word(list + 1, controller) : list[1] == '\0') {
            snprintf(path, PATH_BYTES, "%s", group);
            return true;
        }
    }
    return false;
}

static uint64_t number(const struct system *system, const char *dir, const char *file) {
    char text[64];
    if (system_read(system, text, sizeof text, "%s/%s", dir, file) || text[0] < '0' ||
        text[0] > '9')
        return GROUPS_NO_LIMIT; /* "max" and -1, too */
    return strtoull(text, NULL, 10);
}

static uint64_t inode_of(const struct system *system, const char *dir) {
    char path[SYSTEM_PATH_BYTES];
    struct stat facts;
    return stat(system_path(system, path, "%s", dir), &facts) ? 0 : facts.st_ino;
}

static void look_memory(const struct system *system, const char *dir, bool two,
                        struct groups *ret) {
    static char text[8192];
    uint64_t most = number(system, dir, two ? "memory.max" : "memory.limit_in_bytes"), used = 0;
    /* Version 2 throttles a group above memory.high. Version 1 reports the lowest limit of all
     * ancestors, including those that a container cannot see. */
    uint64_t other_limit = two ? number(system, dir, "memory.high") : GROUPS_NO_LIMIT;
    if (!system_read(system, text, sizeof text, "%s/memory.stat", dir)) {
        (void)system_field(text, two ? "anon " : "total_rss ", &used);
        (void)system_field(text, "hierarchical_memory_limit ", &other_limit);
    }
    most = other_limit < most ? other_limit : most;

    if (most >= UINT64_C(1) << 60) /* version 1 writes no limit as a very large one */
        return;
    if (most <= ret->limit_bytes) { /* of equal limits, the outer one is shared by more processes */
        ret->limit_bytes = most;
        ret->limit_inode = inode_of(system, dir);
    }
    uint64_t left = most > used ? most - used : 0;
    if (left >= ret->memory_bytes)
        return;
    ret->memory_bytes = left;
    snprintf(ret->memory_path, sizeof ret->memory_path, "/%.250s", dir);
}

static void look_cpu(const struct system *system, const char *dir, bool two, struct groups *ret) {
    char text[64];
    uint64_t quota, period;
    if (!two) {
        quota = number(system, dir, "cpu.cfs_quota_us");
        period = number(system, dir, "cpu.cfs_period_us");
    } else if (system_read(system, text, sizeof text, "%s/cpu.max", dir) ||
               sscanf(text, "%" SCNu64 " %" SCNu64, &quota, &period) != 2) {
        return;
    }
    if (quota == GROUPS_NO_LIMIT || period == GROUPS_NO_LIMIT || period == 0)
        return;
    uint64_t thousandths = quota * 1000 / period;
    if (thousandths < ret->cpu_thousandths)
        ret->cpu_thousandths = thousandths;
}

/* From our group up to the one that is mounted. */
static void climb(const struct system *system, const char *controller,
                  void (*look)(const struct system *, const char *, bool, struct groups *),
                  struct groups *ret) {
    struct mounted mounted;
    char group[PATH_BYTES], dir[2 * PATH_BYTES];
    if (!find_mount(system, controller, &mounted) || !find_group(system, controller, group))
        return;
    size_t root = strcmp(mounted.root, "/") == 0 ? 0 : strlen(mounted.root);
    size_t top = strlen(mounted.point) - 1; /* paths are without their first slash */
    /* A container may see its group as the root of all, under a name from outside. */
    bool within = strncmp(group, mounted.root, root) == 0 && !strstr(group, "/..");
    snprintf(dir, sizeof dir, "%s%s", mounted.point + 1, within ? group + root : "");
    if (!system_exists(system, "%s", dir))
        dir[top] = '\0';
    for (;;) {
        size_t length = strlen(dir);
        while (length > top && dir[length - 1] == '/')
            dir[--length] = '\0';
        look(system, dir, !*controller, ret);
        if (length <= top)
            return;
        *strrchr(dir, '/') = '\0';
    }
}

void groups_read(const struct system *system, struct groups *ret_groups) {
    *ret_groups = (struct groups){.memory_bytes = GROUPS_NO_LIMIT,
                                  .cpu_thousandths = GROUPS_NO_LIMIT,
                                  .limit_bytes = GROUPS_NO_LIMIT};
    climb(system, "", look_memory, ret_groups);
    climb(system, "memory", look_memory, ret_groups);
    climb(system, "", look_cpu, ret_groups);
    climb(system, "cpu", look_cpu, ret_groups);
}

/* Containers on one kernel see the same boot id, which is a random UUID. */
static uint64_t host_id(const struct system *system) {
    char text[64];
    uint64_t id = 0;
    if (!system_read(system, text, sizeof text, "proc/sys/kernel/random/boot_id"))
        for (const char *at = text; *at; at++)
            id = id * 131 + (uint8_t)*at;
    return id;
}

void groups_read_memory(const struct system *system, struct groups_memory *ret_memory) {
    char text[8192];
    uint64_t total_kb = 0, huge_kb = 0;
    struct groups groups;
    if (!system_read(system, text, sizeof text, "proc/meminfo")) {
        (void)system_field(text, "MemTotal:", &total_kb);
        (void)system_field(text, "Hugetlb:", &huge_kb);
    }
    *ret_memory =
        (struct groups_memory){.host_id = host_id(system),
                               .host_bytes = total_kb > huge_kb ? (total_kb - huge_kb) << 10 : 0};
    groups_read(system, &groups);
    if (groups.limit_bytes == GROUPS_NO_LIMIT)
        return;
    ret_memory->group_bytes = groups.limit_bytes;
    if (ret_memory->host_id)
        ret_memory->group_id = ret_memory->host_id + groups.limit_inode;
}
