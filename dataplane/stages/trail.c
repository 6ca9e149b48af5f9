#include "dataplane/stages/trail.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "dataplane/stages/snapshots.h"
#include "runtime/runtime.h"
#include <maroon/error.h>

#define RING_BYTES (UINT32_C(16) << 20) /* two of the largest epochs, and more */

struct trail {
    struct snapshots *file; /* its writer does for any file that grows */
    char path[SNAPSHOTS_PATH_MAX];
    bool on;
    uint64_t bytes_max, bytes, needed_ns, losses;
    int error; /* of the last loss */
    uint8_t *record;
    size_t record_room;
};

int trail_open(const char *path, uint64_t bytes_max, struct trail **ret_trail) {
    struct trail *trail = calloc(1, sizeof *trail);
    if (!trail)
        return MRN_ERR_NO_MEMORY;
    trail->bytes_max = bytes_max;
    snprintf(trail->path, sizeof trail->path, "%s", path);
    int error = snapshots_open(&(struct snapshots_config){.ring_bytes = RING_BYTES}, &trail->file);
    if (error)
        free(trail);
    else
        *ret_trail = trail;
    return error;
}

void trail_close(struct trail *trail) {
    if (!trail)
        return;
    snapshots_close(trail->file); /* and its file goes */
    free(trail->record);
    free(trail);
}

bool trail_begin(struct trail *trail, uint64_t now_ns) {
    if (!trail->on && !snapshots_idle(trail->file))
        return false;
    trail->needed_ns = now_ns;
    if (trail->on)
        return true;
    trail->bytes = 0;
    /* Without it the peer gets the snapshot all the same. */
    int error = snapshots_begin(trail->file, trail->path);
    trail->on = !error;
    trail->losses += error != 0;
    trail->error = error ? error : trail->error;
    return true;
}

bool trail_goes_on(const struct trail *trail) {
    return trail->on;
}

static void end(struct trail *trail) {
    trail->on = false;
    snapshots_abandon(trail->file, MRN_ERR_CLOSED);
}

static void lose(struct trail *trail, int error) {
    trail->losses++;
    trail->error = error;
    end(trail);
}

uint64_t trail_losses(const struct trail *trail, int *ret_error) {
    *ret_error = trail->error;
    return trail->losses;
}

void trail_add(struct trail *trail, const void *epoch, const struct runtime_body *bodies,
               uint32_t body_count) {
    size_t count = trail_record(NULL, epoch, bodies, body_count);
    if (count > trail->record_room) {
        uint8_t *grown = realloc(trail->record, 2 * count);
        if (!grown) {
            lose(trail, MRN_ERR_NO_MEMORY);
            return;
        }
        trail->record = grown;
        trail->record_room = 2 * count;
    }
    (void)trail_record(trail->record, epoch, bodies, body_count);
    trail->bytes += count;
    int error = trail->bytes > trail->bytes_max
                    ? MRN_ERR_TOO_LARGE
                    : snapshots_write(trail->file, trail->record, count);
    if (error)
        lose(trail, error);
}

bool trail_poll(struct trail *trail, uint64_t now_ns, bool behind) {
    struct snapshots_done unused;
    if (behind)
        trail->needed_ns = now_ns;
    if (trail->on && now_ns - trail->needed_ns > TRAIL_NEEDED_NS)
        end(trail);
    if (!trail->on)
        (void)snapshots_poll(trail->file, &unused);
    return trail->on || !snapshots_idle(trail->file);
}
