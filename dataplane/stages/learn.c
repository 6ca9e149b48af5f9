/* Epochs of a peer's journal (control plane: snapshot.h), out of a file: learn_take.h says what of
 * them is taken. */
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/files.h"
#include "dataplane/stages/internal.h"
#include "dataplane/stages/learn_take.h"
#include "proto/wire_record.h"

#define BODIES_PER_PASS 512
#define STALL_NS UINT64_C(5000000000)

static void tell(struct stage *s, int error, uint64_t seq) {
    struct mailbox_up up = {.kind = MAILBOX_UP_LEARNED, .error = error, .seq = seq};
    mailbox_send_up(s->setup.mailbox, &up);
}

void stage_learn_close(struct stage *s) {
    struct learn *l = &s->gossip.learn;
    if (l->bytes)
        munmap((void *)(uintptr_t)l->bytes, l->count);
    l->bytes = NULL;
}

static void tell_salvaged(struct stage *s, bool has_failed) {
    struct replica_event event = {.kind = REPLICA_EVENT_SALVAGED};
    event.salvaged.has_failed = has_failed;
    stage_step(s, &event);
}

static void finish(struct stage *s, int error) {
    struct replica_facts facts;
    replica_facts(s->gossip.replica, &facts);
    stage_learn_close(s);
    if (s->gossip.learn.is_salvage)
        tell_salvaged(s, error == MRN_ERR_CLOSED || error == MRN_ERR_CORRUPT);
    else
        tell(s, error, facts.commit_seq);
}

static bool map_file(struct stage *s, uint8_t peer, const char *path) {
    struct stat status;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    bool there = fd >= 0 && fstat(fd, &status) == 0 && status.st_size > 0;
    void *map =
        there ? mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_PRIVATE, fd, 0) : MAP_FAILED;
    if (fd < 0 || (there && map == MAP_FAILED))
        (void)files_failed(path, "read");
    if (fd >= 0)
        close(fd);
    if (map != MAP_FAILED)
        s->gossip.learn = (struct learn){.bytes = map,
                                         .count = (size_t)status.st_size,
                                         .moved_ns = s->gossip.worker->now_ns,
                                         .peer = peer};
    return map != MAP_FAILED;
}

void stage_learn_begin(struct stage *s, uint8_t peer, const char *path) {
    if (s->gossip.learn.bytes && s->gossip.learn.is_salvage)
        finish(s, MRN_ERR_CLOSED);
    stage_learn_close(s);
    if (!map_file(s, peer, path))
        tell(s, MRN_ERR_IO, 0);
}

void stage_salvage_begin(struct stage *s, const struct mailbox_down *down) {
    struct learn *l = &s->gossip.learn;
    if (!*down->text || l->bytes || !map_file(s, down->node, down->text)) {
        tell_salvaged(s, *down->text || !down->checked);
        return;
    }
    l->is_salvage = true;
    if (l->count < sizeof l->salvage) {
        finish(s, MRN_ERR_CORRUPT);
        return;
    }
    memcpy(&l->salvage, l->bytes, sizeof l->salvage);
    l->at =
        l->salvage.loose_bytes < l->count ? sizeof l->salvage + l->salvage.loose_bytes : l->count;
}

static void shell_step(void *context, struct replica_event *event) {
    stage_step(context, event);
}

static bool shell_store(void *context, uint64_t id, const uint8_t *bytes, uint32_t length_bytes,
                        struct replica_event_body *ret_body) {
    struct stage *s = context;
    struct wire_body_header header;
    uint32_t slot = stage_bodies_take(&s->bodies, id, bytes, length_bytes);
    if (slot == BODIES_SLOT_NONE)
        return false;
    memcpy(&header, bytes, sizeof header);
    *ret_body = (struct replica_event_body){
        .id = id,
        .digest = wire_digest_body(&s->body_key, id, bytes, length_bytes),
        .slot = slot,
        .parts_following = header.parts_following};
    return true;
}

static bool shell_room(void *context, uint32_t bodies) {
    const struct stage *s = context;
    return s->bodies.free_count > bodies + s->bodies.count / 4 &&
           !atomic_load_explicit(&s->pressed, memory_order_relaxed);
}

/* 1: taken or passed over; 0: no room now; or an error. */
static int take_record(struct stage *s, const struct wire_record *record) {
    struct learn *l = &s->gossip.learn;
    const struct learn_shell shell = {.context = s,
                                      .replica = s->gossip.replica,
                                      .log_epochs = s->setup.config->log_epochs,
                                      .peer = l->peer,
                                      .salvage = l->is_salvage ? &l->salvage : NULL,
                                      .step = shell_step,
                                      .store = shell_store,
                                      .room = shell_room};
    int taken = learn_take(&shell, record);
    uint64_t now_ns = s->gossip.worker->now_ns;
    if (taken)
        l->moved_ns = now_ns;
    return taken || now_ns - l->moved_ns <= STALL_NS ? taken : MRN_ERR_TIMEOUT;
}

uint32_t stage_learn_poll(struct stage *s) {
    struct learn *l = &s->gossip.learn;
    uint32_t work = 0;
    while (l->bytes && work < BODIES_PER_PASS) {
        struct wire_record record;
        int64_t length =
            l->at < l->count ? wire_record_next(l->bytes + l->at, l->count - l->at, &record) : 0;
        int taken = length > 0 ? take_record(s, &record) : (int)length;
        if (taken == 0 && length > 0)
            break;
        if (taken <= 0) {
            finish(s, taken);
            break;
        }
        l->at += (size_t)length;
        work += 1 + record.body_count;
    }
    return work;
}
