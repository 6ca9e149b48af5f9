#include "tests/sim/storage/disk.h"
#include "proto/minmax.h"

#include <stdlib.h>
#include <string.h>

static void *grown(void *memory, size_t bytes) {
    memory = realloc(memory, bytes);
    if (!memory)
        abort();
    return memory;
}

/* ---- contents ---- */

static void mark_dirty(struct sim_file *file, size_t from, size_t to) {
    bool was_clean = file->dirty_from == file->dirty_to;
    file->dirty_from = was_clean ? from : min_of(from, file->dirty_from);
    file->dirty_to = was_clean || to > file->dirty_to ? to : file->dirty_to;
}

void sim_file_resize(struct sim_file *file, size_t size_bytes) {
    if (size_bytes > file->room_bytes) {
        size_t room = (size_bytes + SIM_BLOCK_BYTES - 1) / SIM_BLOCK_BYTES * SIM_BLOCK_BYTES;
        file->cached = grown(file->cached, room);
        file->stable = grown(file->stable, room);
        memset(file->cached + file->room_bytes, 0, room - file->room_bytes);
        memset(file->stable + file->room_bytes, 0, room - file->room_bytes);
        file->room_bytes = room;
    }
    if (size_bytes < file->size_bytes) {
        memset(file->cached + size_bytes, 0, file->size_bytes - size_bytes);
        mark_dirty(file, size_bytes, file->size_bytes);
    }
    file->size_bytes = size_bytes;
}

/* A bit for each block that the range touches. */
static uint64_t blocks_of(size_t at_bytes, size_t count) {
    size_t first = at_bytes / SIM_BLOCK_BYTES, last = (at_bytes + count - 1) / SIM_BLOCK_BYTES;
    return first > 63 ? 0 : UINT64_MAX << first & UINT64_MAX >> (63 - min_of(last, 63));
}

bool sim_file_is_readable(const struct sim_file *file, size_t at_bytes, size_t count) {
    return !(file->unreadable & blocks_of(at_bytes, count));
}

void sim_file_damage(struct sim_file *file, size_t at_bytes, const void *bytes, size_t count) {
    count = min_of(count, file->size_bytes - at_bytes);
    memcpy(file->cached + at_bytes, bytes, count);
    memcpy(file->stable + at_bytes, bytes, count);
}

void sim_file_write(struct sim_file *file, size_t at_bytes, const void *bytes, size_t count) {
    if (!count)
        return;
    if (at_bytes + count > file->size_bytes)
        sim_file_resize(file, at_bytes + count);
    memcpy(file->cached + at_bytes, bytes, count);
    mark_dirty(file, at_bytes, at_bytes + count);
    file->unreadable &= ~blocks_of(at_bytes, count);
}

void sim_file_sync_range(struct sim_file *file, size_t at_bytes, size_t count) {
    if (!count)
        return;
    memcpy(file->stable + at_bytes, file->cached + at_bytes, count);
    if (file->stable_bytes < at_bytes + count)
        file->stable_bytes = at_bytes + count;
    if (at_bytes <= file->dirty_from && at_bytes + count > file->dirty_from)
        file->dirty_from = min_of(at_bytes + count, file->dirty_to);
}

void sim_file_sync(struct sim_file *file) {
    sim_file_sync_range(file, file->dirty_from, file->dirty_to - file->dirty_from);
    file->stable_bytes = file->size_bytes;
}

/* Returns whether only a part of the unsynced data survives. */
static bool file_lose_power(struct sim_file *file, struct sim_random *random) {
    static const uint32_t shares_ppm[] = {0, 500000, 500000, 900000, 1000000};
    bool kept = false, lost = false;
    if (file->dirty_from == file->dirty_to && file->size_bytes == file->stable_bytes)
        return false;
    uint32_t share_ppm = shares_ppm[sim_random_below(random, 5)];
    size_t unit = sim_random_chance(random, 500000) ? SIM_SECTOR_BYTES : SIM_BLOCK_BYTES;
    for (size_t at = file->dirty_from / unit * unit; at < file->dirty_to; at += unit) {
        if (!memcmp(file->cached + at, file->stable + at, unit))
            continue;
        bool keeps = sim_random_chance(random, share_ppm);
        if (!keeps)
            memcpy(file->cached + at, file->stable + at, unit);
        kept |= keeps;
        lost |= !keeps;
    }
    size_t size_bytes = sim_random_chance(random, 500000) ? file->size_bytes : file->stable_bytes;
    file->size_bytes = file->room_bytes;
    sim_file_resize(file, size_bytes);
    sim_file_sync(file);
    return kept && lost;
}

/* ---- names ---- */

static struct sim_name *name_find(const struct sim_names *names, const char *path) {
    for (uint32_t i = 0; i < names->count; i++)
        if (!strcmp(names->at[i].path, path))
            return &names->at[i];
    return NULL;
}

static void names_apply(struct sim_names *names, const struct sim_rename *change) {
    struct sim_name *name = name_find(names, change->from);
    if (name && name->file == change->file)
        *name = names->at[--names->count];
    if (!change->to[0])
        return;
    name = name_find(names, change->to);
    if (!name) {
        names->at = grown(names->at, (names->count + 1) * sizeof *names->at);
        name = &names->at[names->count++];
    }
    memcpy(name->path, change->to, sizeof name->path);
    name->file = change->file;
}

static void change_name(struct sim_disk *disk, const char *from, const char *to,
                        struct sim_file *file) {
    struct sim_rename change = {.file = file};
    assert(strlen(from) < SIM_PATH_BYTES && strlen(to) < SIM_PATH_BYTES);
    strcpy(change.from, from);
    strcpy(change.to, to);
    file->seen_intact = 0;
    names_apply(&disk->cached, &change);
    if (file->is_directory) {
        names_apply(&disk->stable, &change);
        return;
    }
    disk->unsynced = grown(disk->unsynced, (disk->unsynced_count + 1) * sizeof change);
    disk->unsynced[disk->unsynced_count++] = change;
}

struct sim_file *sim_disk_find(const struct sim_disk *disk, const char *path) {
    const struct sim_name *name = name_find(&disk->cached, path);
    return name ? name->file : NULL;
}

struct sim_file *sim_disk_create(struct sim_disk *disk, const char *path, bool is_directory) {
    struct sim_file *file = grown(NULL, sizeof *file);
    *file = (struct sim_file){.is_directory = is_directory, .older = disk->newest};
    disk->newest = file;
    change_name(disk, "", path, file);
    return file;
}

bool sim_disk_rename(struct sim_disk *disk, const char *from, const char *to) {
    struct sim_file *file = sim_disk_find(disk, from);
    if (file)
        change_name(disk, from, to, file);
    return file != NULL;
}

void sim_disk_set_name(struct sim_disk *disk, const char *from, const char *to,
                       struct sim_file *file) {
    struct sim_rename change = {.file = file};
    strcpy(change.from, from);
    strcpy(change.to, to);
    names_apply(&disk->cached, &change);
    names_apply(&disk->stable, &change);
}

bool sim_disk_is_settled(const struct sim_disk *disk, const struct sim_file *file) {
    for (uint32_t i = 0; i < disk->unsynced_count; i++)
        if (disk->unsynced[i].file == file)
            return false;
    return file->size_bytes == file->stable_bytes &&
           !memcmp(file->cached, file->stable, file->size_bytes);
}

bool sim_disk_is_linked(const struct sim_disk *disk, const struct sim_file *file) {
    for (uint32_t i = 0; i < disk->cached.count; i++)
        if (disk->cached.at[i].file == file)
            return true;
    return false;
}

const char *sim_disk_name_in(const char *path, const char *directory) {
    size_t length = strlen(directory);
    if (!*path || strncmp(path, directory, length) || (length && path[length++] != '/'))
        return NULL;
    return strchr(path + length, '/') ? NULL : path + length;
}

/* Whether this or a later change of the same file concerns the directory. */
static bool is_synced_with(const struct sim_disk *disk, uint32_t index, const char *directory) {
    for (uint32_t i = index; i < disk->unsynced_count; i++) {
        const struct sim_rename *change = &disk->unsynced[i];
        if (change->file == disk->unsynced[index].file &&
            (sim_disk_name_in(change->from, directory) || sim_disk_name_in(change->to, directory)))
            return true;
    }
    return false;
}

void sim_disk_sync_names(struct sim_disk *disk, const char *directory) {
    uint32_t left = 0;
    for (uint32_t i = 0; i < disk->unsynced_count; i++) {
        if (is_synced_with(disk, i, directory))
            names_apply(&disk->stable, &disk->unsynced[i]);
        else
            disk->unsynced[left++] = disk->unsynced[i];
    }
    disk->unsynced_count = left;
}

/* ---- the whole disk ---- */

struct sim_disk_losses sim_disk_lose_power(struct sim_disk *disk, struct sim_random *random) {
    struct sim_disk_losses losses = {0, 0};
    for (uint32_t i = 0; i < disk->unsynced_count; i++) {
        const struct sim_rename *change = &disk->unsynced[i];
        const struct sim_name *source = name_find(&disk->stable, change->from);
        bool is_possible = !change->from[0] || (source && source->file == change->file);
        if (is_possible && sim_random_chance(random, 600000))
            names_apply(&disk->stable, change);
        else
            losses.lost_names++;
    }
    disk->unsynced_count = 0;
    disk->cached.count = disk->stable.count;
    disk->cached.at = grown(disk->cached.at, (disk->cached.count + 1) * sizeof *disk->cached.at);
    for (uint32_t i = 0; i < disk->stable.count; i++) {
        disk->cached.at[i] = disk->stable.at[i];
        losses.torn_files += file_lose_power(disk->stable.at[i].file, random);
    }
    return losses;
}

void sim_disk_copy(struct sim_disk *to, const struct sim_disk *from) {
    sim_disk_free(to);
    for (uint32_t i = 0; i < from->stable.count; i++) {
        const struct sim_file *file = from->stable.at[i].file;
        struct sim_file *copy = sim_disk_create(to, from->stable.at[i].path, file->is_directory);
        sim_file_write(copy, 0, file->stable, file->stable_bytes);
        sim_file_sync(copy);
        if (to->unsynced_count)
            names_apply(&to->stable, &to->unsynced[--to->unsynced_count]);
    }
}

void sim_disk_free(struct sim_disk *disk) {
    for (struct sim_file *file; (file = disk->newest);) {
        disk->newest = file->older;
        free(file->cached);
        free(file->stable);
        free(file);
    }
    free(disk->cached.at);
    free(disk->stable.at);
    free(disk->unsynced);
    memset(disk, 0, sizeof *disk);
}
