#include "reader/room.h"

#include <inttypes.h>
#include <sys/statvfs.h>

#include "config/config.h"
#include "hugepages/preflight/groups.h"
#include "proto/minmax.h"
#include "reader/reader_private.h"

static uint64_t proc_bytes(const char *file, const char *field, uint64_t otherwise_kib) {
    const struct system system = {""};
    char text[8192];
    uint64_t kib = otherwise_kib;
    if (!system_read(&system, text, sizeof text, "%s", file))
        (void)system_field(text, field, &kib);
    return kib << 10;
}

/* As for a cluster's limits, 80 % is low. */
static bool raise_if_low(struct alarms *alarms, const char *what, uint64_t used_bytes,
                         uint64_t free_bytes) {
    if (free_bytes >= used_bytes / 4)
        return false;
    ALARM_RAISE(alarms, reader_space_low, what, used_bytes >> 20, free_bytes >> 20);
    return true;
}

void room_alarms(const struct reader *reader, struct alarms *alarms) {
    const uint64_t resident_bytes = proc_bytes("proc/self/status", "RssAnon:", 0);
    const uint64_t available_bytes = proc_bytes("proc/meminfo", "MemAvailable:", UINT64_MAX >> 10);
    struct groups groups;
    struct statvfs disk;
    groups_read(&(struct system){""}, &groups);
    if (raise_if_low(alarms, "memory", resident_bytes,
                     min_of(available_bytes, groups.memory_bytes)) ||
        statvfs(reader->config->data_dir, &disk) != 0)
        return;

    /* The next checkpoint may take as much as the process has. */
    const uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    const uint64_t keys_bytes = atomic_load(&reader->key_files_bytes);
    (void)raise_if_low(alarms, "disk space", keys_bytes + 2 * resident_bytes, free_bytes);
}
