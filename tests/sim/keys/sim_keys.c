/* Two runtimes execute the same random epochs of idempotency keys. The reference has a perfect disk, and
 * is compared with a plain map. The node has real key files with their threads, and crashes and replays.
 * Its disk is slow, fills, refuses to open files, and in odd seeds is damaged. Its two peers have the
 * reference's files, but may be away, lie, or have damaged blocks of their own. These faults end once the
 * node has waited for a while. It may stop only if it is told to, or if no copy exists.
 *
 * usage: sim-keys [--mutant NAME] [--seeds N] [--seed-base N] */
#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>

#include "common/io.h"
#include "common/mutant.h"
#include "read_cache.h"
#include "runtime/internal.h"
#include "runtime/snapshot/key_names.h"
#include "runtime/snapshot/restore_file.h"
#include "runtime/upcalls.h"
#include "tests/unit/runtime/orders.h"

#define SECOND UINT64_C(1000000)
#define SPAN_MAX_S 100
#define BLOCK_BYTES ((size_t)4096)
enum { EPOCHS = 300, KEYS = 1500, SPANS = 20, RESULT_MAX_BYTES = 200000 };
enum { FAULT_POLLS = 2, POLLS_MAX = 1000 };

#ifdef MAROON_MUTANTS
enum replica_mutant replica_mutant;
#endif

static struct world {
    uint64_t seed, random, epoch;
    char root[64], own[96], peer[96], snapshot[96];
    struct feed *reference, *node;
    struct key_files *reference_files, *node_files;
    uint64_t outcomes[EPOCHS + 1];
    struct wire_hash hashes[EPOCHS + 1];
    uint64_t saved_epoch, saved_time_us, node_epoch;
    struct known {
        uint64_t time_us; /* 0: never added, or seen absent since */
        uint32_t span_s, length_bytes;
        bool may_be_absent;
    } keys[KEYS];
} world;

enum peers {
    PEERS_INTACT,
    PEERS_AWAY,
    PEERS_FIRST_LIES,
    PEERS_DAMAGED, /* each has every second block */
    PEERS_EMPTY
};

static _Atomic enum peers peers;
static _Atomic bool disk_is_slow, disk_is_full, has_problem;
static bool is_told_to_stop, is_read_waiting;
static uint64_t poll_count, wait_count;
static uint64_t file_count, restart_count, repair_count, stop_count;
static uint8_t results[RESULT_MAX_BYTES + KEYS];

static void check(bool holds, const char *message) {
    if (holds)
        return;
    printf("FAILED seed %" PRIu64 " at %" PRIu64 " ms: keys\n  %s\n1 seeds, 1 failed;\n",
           world.seed, world.epoch, message);
    (void)fflush(stdout);
    char command[128];
    snprintf(command, sizeof command, "rm -rf %s", world.root);
    _exit(system(command) == 0 ? 1 : 2);
}

static uint64_t below(uint64_t *random, uint64_t bound) {
    *random = *random * UINT64_C(6364136223846793005) + 1442695040888963407;
    return (*random >> 33) % bound;
}

/* ---- the disk and the peer ---- */

int __wrap_fdatasync(int fd); /* NOLINT(bugprone-reserved-identifier) */
int __wrap_fsync(int fd);     /* NOLINT(bugprone-reserved-identifier) */

int __wrap_fdatasync(int fd) { /* NOLINT(bugprone-reserved-identifier) */
    (void)fd;
    if (disk_is_slow)
        (void)usleep(50000);
    errno = ENOSPC;
    return disk_is_full ? -1 : 0;
}

int __wrap_fsync(int fd) { /* NOLINT(bugprone-reserved-identifier) */
    (void)fd;
    return 0;
}

static void add_peer(struct key_file_repair *repair, enum peers state, size_t peer) {
    char path[KEY_FILE_PATH_BYTES];
    size_t length_bytes;
    key_file_path(world.peer, &repair->name, path);
    read_cache_invalidate(path);
    uint8_t *image = io_load_file(path, &length_bytes);
    if (image == NULL)
        return;

    for (size_t at = peer * BLOCK_BYTES; state == PEERS_DAMAGED && at < length_bytes;
         at += 2 * BLOCK_BYTES)
        image[at] ^= 1;
    if (state == PEERS_FIRST_LIES && peer == 0) { /* a wrong request hash under a right checksum */
        const size_t at = key_file_directory_bytes(&repair->name),
                     room = BLOCK_BYTES - sizeof(uint64_t);
        uint64_t checksum;
        memcpy(&checksum, repair->name.hash, sizeof checksum);
        image[at + sizeof(struct key_file_header) + 16] ^= 1;
        checksum = wire_hash_packet(checksum + at / BLOCK_BYTES, image + at, room);
        memcpy(image + at + room, &checksum, sizeof checksum);
    }
    check(!key_file_repair_add(repair, image, length_bytes), "no memory");
    check(repair->payload == NULL || repair->payload[sizeof(struct key_file_header) + 16] == 0,
          "a damaged copy was accepted");
    free(image);
}

static int fetch(void *context, const struct key_file_name *name, bool needs_records,
                 const char *directory) {
    const enum peers state = peers;
    struct key_file_repair repair;
    (void)context, (void)needs_records;
    if (state == PEERS_AWAY || state == PEERS_EMPTY)
        return state == PEERS_AWAY ? MRN_ERR_UNAVAILABLE : MRN_ERR_CORRUPT;
    const int error = key_file_repair_begin(directory, name, &repair);
    if (error)
        return error;
    for (size_t peer = 0; peer < 2 && repair.payload == NULL; peer++)
        add_peer(&repair, state, peer);
    return key_file_repair_end(&repair, false);
}

static void end_passing_faults(void) {
    disk_is_full = false;
    read_cache_refuse_opens(false);
    if (peers == PEERS_AWAY)
        peers = PEERS_DAMAGED;
}

static void on_wait(void *context, bool begins) {
    (void)context;
    check(is_read_waiting != begins, "the waits of reads overlap");
    is_read_waiting = begins;
}

static void on_problem(void *context, const char *text) {
    (void)context;
    has_problem = *text != '\0';
}

/* Only the main thread waits. */
static bool is_stopping(void *context) {
    (void)context;
    check(has_problem, "the node waits without an alarm");
    check(++poll_count < POLLS_MAX, "the node keeps waiting after the fault has ended");
    wait_count += poll_count == 1;
    if (poll_count >= FAULT_POLLS && !is_told_to_stop)
        end_passing_faults();
    return is_told_to_stop;
}

static void damage_a_file(void) {
    char path[KEY_FILE_PATH_BYTES];
    uint32_t number = (uint32_t)below(
        &world.random, 1 + region_growth(world.node->runtime)->sealed_keys.last_number);
    const struct key_descriptor *file = runtime_sealed_keys_next(world.node->runtime, &number);
    if (file == NULL)
        return;
    key_file_path(world.own, &file->name, path);
    const size_t ends[] = {key_file_directory_bytes(&file->name),
                           key_file_image_bytes(&file->name)};
    const off_t offset = (off_t)below(&world.random, ends[below(&world.random, 2)]);
    const uint64_t kind = below(&world.random, 8);
    const int fd = open(path, O_WRONLY);
    if (kind == 0)
        (void)unlink(path);
    else if (fd >= 0)
        check(kind == 1 ? ftruncate(fd, offset) == 0 : pwrite(fd, "damage", 6, offset) == 6,
              "no damage");
    if (fd >= 0)
        close(fd);
    read_cache_invalidate(path);
}

/* ---- epochs ---- */

static struct stored_key key_of(uint32_t index, uint64_t time_us, uint32_t length_bytes) {
    struct stored_key key = {.time_us = time_us,
                             .length_bytes = length_bytes,
                             .caller = index % 3 != 0 ? index % 40 : 0,
                             .call.id = index % 4 == 0 ? 1 + index : 0};
    memcpy(key.key + 8, &index, sizeof index);
    return key;
}

static void compare_with_map(uint32_t index, const struct stored_key *found, uint64_t now_us) {
    struct known *known = &world.keys[index];
    if (found == NULL) {
        check(known->time_us == 0 || known->may_be_absent, "a key is absent within its span");
        known->time_us = 0;
        return;
    }
    const struct stored_key expected = key_of(index, known->time_us, known->length_bytes);
    check(known->time_us != 0, "an expired key is back");
    check(now_us - known->time_us < 2 * SPAN_MAX_S * SECOND, "a key does not expire");
    check(found->time_us == expected.time_us && found->length_bytes == expected.length_bytes &&
              found->caller == expected.caller && found->call.id == expected.call.id,
          "a key has another record");
}

/* Returns a number that stands for what the lookup found. */
static uint64_t use_key(struct runtime *runtime, uint64_t *random) {
    static uint8_t read[RESULT_MAX_BYTES];
    const bool is_reference = runtime == world.reference->runtime;
    const uint32_t index = (uint32_t)below(random, KEYS);
    const uint64_t now_us = tasks_key_time_us(runtime);
    const uint64_t most_bytes = below(random, 300) == 0 ? RESULT_MAX_BYTES : 700;
    const struct stored_key key = key_of(index, now_us, (uint32_t)below(random, most_bytes));
    const uint32_t span_s =
        index % 5 == 0 ? 30 + 3 * (index / 5 % (1 + (uint32_t)world.seed % SPANS)) : 0;
    const bool by_call = key.call.id != 0 && below(random, 2), adds = below(random, 2);
    struct stored_key found;
    const bool has = by_call ? runtime_key_store_find_call(runtime, key.call.id, &found)
                             : runtime_key_store_find(runtime, key.key, &found);
    if (is_reference)
        compare_with_map(index, has ? &found : NULL, now_us);

    if (has && !runtime->state.failed) {
        const uint32_t from = found.length_bytes / 3, count = found.length_bytes - from;
        runtime_key_store_read(runtime, &found, from, read, count);
        check(runtime->state.failed || memcmp(read, results + index + from, count) == 0,
              "a key has another result");
    } else if (!has && adds &&
               runtime_key_store_room(runtime, key.caller, true, key.length_bytes) == KEY_FITS) {
        runtime_key_store_add(runtime, &key, results + index, span_s);
        if (is_reference)
            world.keys[index] = (struct known){now_us, span_s, key.length_bytes, false};
    }
    return has ? found.time_us + runtime_key_store_caller_bytes(runtime, key.caller) : 0;
}

/* An epoch depends only on the seed and its number. False: the runtime has stopped. */
static bool execute(struct feed *feed, uint64_t epoch, uint64_t *ret_outcome) {
    struct runtime *runtime = feed->runtime;
    uint64_t random = (world.seed << 20 | epoch) * UINT64_C(0x9e3779b97f4a7c15);
    *ret_outcome = 0;
    for (uint64_t i = below(&random, 4) == 0 ? 0 : below(&random, 160);
         i > 0 && !runtime->state.failed; i--)
        *ret_outcome = *ret_outcome * 31 + use_key(runtime, &random);
    if (runtime->state.failed)
        return false;

    if (below(&random, 15) == 0)
        (void)runtime_setting(runtime, WIRE_SETTING_idempotency_span_s,
                              30 + below(&random, SPAN_MAX_S - 30));
    if (below(&random, 40) == 0)
        (void)runtime_setting(runtime, WIRE_SETTING_idempotency_bytes,
                              (UINT64_C(1) << 19) << below(&random, 6));
    feed->time_us += below(&random, 2 * SECOND);
    return feed_try(feed) == 0;
}

static void advance_reference(void) {
    struct runtime *runtime = world.reference->runtime;
    check(execute(world.reference, world.epoch, &world.outcomes[world.epoch]),
          "the reference has stopped");
    world.hashes[world.epoch] = runtime_state_hash(runtime);
    for (struct known *known = world.keys; known < world.keys + KEYS; known++)
        known->may_be_absent |= tasks_key_time_us(runtime) - known->time_us >=
                                (known->span_s ? known->span_s * SECOND : runtime->span_us);
}

/* ---- the node ---- */

static struct feed *open_feed(struct key_files *files) {
    static const uint64_t ignored_bits[] = {0, 0, UINT64_MAX >> 12, UINT64_MAX >> 9};
    struct runtime_config config = small_config();
    config.max_result_bytes = RESULT_MAX_BYTES;
    config.idempotency_span_us = 60 * SECOND;
    config.key_files = files;
    config.ignored_key_hash_bits = ignored_bits[world.seed / 2 % 4];
    struct feed *feed = orders_feed_of(&config);
    orders_raise_level(feed, wire_level_newest);
    (void)runtime_setting(feed->runtime, WIRE_SETTING_idempotency_keys, WIRE_KEYS_UNCAPPED);
    (void)runtime_setting(feed->runtime, WIRE_SETTING_idempotency_bytes, 4 << 20);
    return feed;
}

static int append(void *file, const void *bytes, size_t length_bytes) {
    return fwrite(bytes, 1, length_bytes, file) == length_bytes ? 0 : MRN_ERR_IO;
}

static void save_node(void) {
    struct runtime_snapshot_info info;
    struct snapshot_chain *chain = NULL;
    struct key_file_name *names = NULL;
    uint32_t count = 0;
    char culprit[SNAPSHOT_PATH_BYTES];
    if (key_files_flush(world.node_files))
        return;
    FILE *file = fopen(world.snapshot, "w");
    check(file && !runtime_snapshot_write(world.node->runtime, append, file, &info) &&
              !fclose(file),
          "no snapshot");
    read_cache_invalidate(world.snapshot);
    world.saved_epoch = world.node_epoch;
    world.saved_time_us = world.node->time_us;
    key_files_collect(world.node_files, info.seq);

    check(!snapshot_chain_open(world.snapshot, &chain, culprit) &&
              !snapshot_key_names(chain, &names, &count) &&
              count == region_growth(world.node->runtime)->sealed_keys.file_count,
          "the snapshot lists other files");
    for (uint32_t i = 0; i < count; i++)
        check(key_file_exists(world.seed % 2 ? world.peer : world.own, &names[i]),
              "the snapshot names a file that is not on disk");
    free(names);
    snapshot_chain_release(chain);
}

static void open_node(void) {
    const struct key_files_config config = {.directory = world.own,
                                            .is_durable = true,
                                            .is_server = true,
                                            .scrub_interval_ms = world.seed % 3 == 0 ? 100 : 0,
                                            .grace_ms = world.seed % 5 == 0 ? 0 : 1,
                                            .spare_bytes = 1,
                                            .retry_ms = 1,
                                            .fetch = fetch,
                                            .waiter = {on_wait, on_problem, is_stopping, NULL}};
    has_problem = false;
    check(!key_files_open(&config, &world.node_files), "no key files");
    key_files_set_patient(world.node_files, true);
    world.node = open_feed(world.node_files);
}

static void close_node(void) {
    const struct key_files_stats stats = key_files_stats(world.node_files);
    check(world.seed % 2 == 1 || stats.damage_count == 0, "the node blames an intact disk");
    repair_count += stats.repair_count;
    feed_free(world.node);
    key_files_close(world.node_files);
}

/* It may fail, but then it must say so. */
static void check_lookup_after_failed_load(struct runtime *runtime) {
    struct stored_key found;
    check(runtime_key_store_find_call(runtime, UINT64_MAX, &found)
              ? runtime_sealed_keys_error(runtime) != 0 && runtime->state.failed
              : peers != PEERS_EMPTY,
          "a key is absent, although a file's directory is unreadable");
}

static bool restart_node(void) {
    struct runtime_snapshot_info info;
    close_node();
    open_node();
    restart_count++;
    const int fd = open(world.snapshot, O_RDONLY);
    check(!runtime_clear(world.node->runtime) &&
              !runtime_restore_file(world.node->runtime, fd, &info),
          "the snapshot cannot be loaded");
    close(fd);
    world.node->seq = info.seq;
    world.node->time_us = world.saved_time_us;
    world.node_epoch = world.saved_epoch;
    if (!runtime_sealed_keys_load(world.node->runtime))
        return true;
    if (!is_told_to_stop)
        check_lookup_after_failed_load(world.node->runtime);
    return false;
}

static bool catch_up(void) {
    for (uint64_t outcome; world.node_epoch < world.epoch;) {
        if (key_files_are_backlogged(world.node_files) && key_files_flush(world.node_files))
            return false;
        if (!execute(world.node, ++world.node_epoch, &outcome))
            return false;
        const struct wire_hash hash = runtime_state_hash(world.node->runtime);
        check(outcome == world.outcomes[world.node_epoch], "the node has found other keys");
        check(memcmp(&hash, &world.hashes[world.node_epoch], sizeof hash) == 0,
              "the states differ");
        if (world.node_epoch % (1 + world.seed % 7) == 0)
            (void)runtime_key_store_reclaim(world.node->runtime);
    }
    return true;
}

static void advance_node(void) {
    static const enum peers states[] = {PEERS_INTACT, PEERS_AWAY, PEERS_FIRST_LIES, PEERS_DAMAGED,
                                        PEERS_EMPTY};
    const bool damages = world.seed % 2 == 1;
    disk_is_slow = world.epoch / 50 % 3 == 1;
    disk_is_full = below(&world.random, disk_is_full ? 2 : 30) == 0;
    peers = damages ? states[below(&world.random, sizeof states / sizeof *states)] : PEERS_EMPTY;
    is_told_to_stop = below(&world.random, 5) == 0;
    poll_count = 0;
    const bool damages_now = damages && below(&world.random, 10) == 0;
    if (damages_now)
        damage_a_file();
    read_cache_refuse_opens(below(&world.random, 20) == 0);

    const bool restarts = below(&world.random, damages_now ? 2 : 25) == 0;
    bool runs = (!restarts || restart_node()) && catch_up();
    if (runs && below(&world.random, 12) == 0) {
        save_node();
        runs = below(&world.random, 3) != 0 || (restart_node() && catch_up());
    }
    read_cache_refuse_opens(false);
    check(!is_read_waiting, "a wait has not ended");
    if (runs)
        return;
    const bool has_no_copy = damages && peers == PEERS_EMPTY;
    check(has_no_copy || (is_told_to_stop && poll_count > 0),
          "the node has stopped although a copy exists");
    check(key_files_failure(world.node_files) != NULL, "the node does not say why it has stopped");
    stop_count++;
    is_told_to_stop = false;
    end_passing_faults();
    peers = damages ? PEERS_INTACT : PEERS_EMPTY;
    check(restart_node() && catch_up(), "the node does not recover");
}

static void run(uint64_t seed) {
    char command[128];
    const char *temporary = getenv("TMPDIR");
    world = (struct world){.seed = seed, .random = seed};
    snprintf(world.root, sizeof world.root, "%.40s/sim-keys-XXXXXX",
             temporary && strlen(temporary) <= 40 ? temporary : "/tmp");
    check(mkdtemp(world.root) != NULL, "no directory");
    snprintf(world.own, sizeof world.own, "%s/own", world.root);
    snprintf(world.peer, sizeof world.peer, "%s/peer", world.root);
    snprintf(world.snapshot, sizeof world.snapshot, "%s/snapshot", world.root);
    end_passing_faults();
    check(!key_files_open(&(struct key_files_config){.directory = world.peer},
                          &world.reference_files),
          "no key files");
    world.reference = open_feed(world.reference_files);
    open_node();
    save_node();

    for (world.epoch = 1; world.epoch <= EPOCHS; world.epoch++) {
        advance_reference();
        advance_node();
    }
    check(runtime_check(world.node->runtime) == NULL, "an invariant is broken");
    file_count += region_growth(world.reference->runtime)->sealed_keys.last_number;

    struct runtime *runtime = world.reference->runtime;
    for (uint32_t i = 0; i < 20; i++) {
        world.reference->time_us += 20 * SECOND;
        feed_run(world.reference);
    }
    check(runtime_key_store_count(runtime) == 0 && runtime_key_store_bytes(runtime) == 0 &&
              runtime_key_store_caller_bytes(runtime, 0) == 0,
          "something remains after the last key");
    close_node();
    feed_free(world.reference);
    key_files_close(world.reference_files);
    snprintf(command, sizeof command, "rm -rf %s", world.root);
    check(system(command) == 0, "the directory remains");
}

static bool choose_mutant(const char *name) {
#ifdef MAROON_MUTANTS
#    define MUTANT_DEF(mutant, sentence) \
        if (strcmp(name, #mutant) == 0)  \
            replica_mutant = REPLICA_MUTANT_##mutant;
#    include "common/mutants.def"
#    undef MUTANT_DEF
    if (replica_mutant != REPLICA_MUTANT_NONE)
        return true;
#endif
    return strcmp(name, "none") == 0;
}

int main(int argc, char **argv) {
    uint64_t seeds = 8, first = 1;
    for (int i = 1; i + 1 < argc; i += 2)
        if (strcmp(argv[i], "--seeds") == 0)
            seeds = strtoull(argv[i + 1], NULL, 10);
        else if (strcmp(argv[i], "--seed-base") == 0)
            first = strtoull(argv[i + 1], NULL, 10);
        else if (strcmp(argv[i], "--mutant") != 0 || !choose_mutant(argv[i + 1]))
            return 2;

    read_cache_enable();
    uint64_t random = 1;
    for (size_t i = 0; i < sizeof results; i++)
        results[i] = (uint8_t)below(&random, 256);
    for (uint64_t seed = first; seed < first + seeds; seed++)
        run(seed);
    printf("%" PRIu64 " seeds, 0 failed; %" PRIu64 " files, %" PRIu64 " restarts, %" PRIu64
           " repairs, %" PRIu64 " waits, %" PRIu64 " stops\n",
           seeds, file_count, restart_count, repair_count, wait_count, stop_count);
    return file_count > 0 ? 0 : 1;
}
