#include "perf/deploy.h"

#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/io.h"
#include "common/mailbox.h"
#include "perf/clock.h"
#include "perf/probe.h"
#include "wasm/wasm.h"
#include <maroon/code.h>

#define PIECE_BYTES (WIRE_ORDER_MAX_BYTES - (uint32_t)sizeof(struct wire_order_piece))
#define STEP_NS 20000
#define RESEND_NS UINT64_C(100000000)
#define SENDS_MAX 100
#define LOAD_POLL_US 50000

enum { UPLOAD_NONCE = 1, ACTIVATION_NONCE };

static struct {
    uint8_t bytes[WIRE_CODE_MAX_BYTES + 1];
    uint32_t length_bytes;
    struct wire_hash hash;
    struct wasm_machine *machine;
} module;

const char *perf_deploy_prepare(const char *path) {
    const ssize_t length_bytes = io_read_file(path, module.bytes, sizeof module.bytes);
    if (length_bytes <= 0 || length_bytes > WIRE_CODE_MAX_BYTES)
        probe_die("%s is unreadable, empty or too large", path);
    module.length_bytes = (uint32_t)length_bytes;
    module.hash = wire_hash_blake2b(module.bytes, module.length_bytes);

    /* Otherwise a large module would start with tcc's code, and switch during the measurement. */
    setenv(WASM_COMPILERS_VARIABLE, "gcc", false);
    static char copy[500];
    char directory[512], error[WASM_ERROR_BYTES];
    snprintf(copy, sizeof copy, "%s", path);
    const char *data_dir = dirname(copy);
    snprintf(directory, sizeof directory, "%.500s/code", data_dir);
    module.machine = wasm_open(module.bytes, module.length_bytes, directory, error);
    if (!module.machine)
        probe_die("%s: %s", path, error);
    return data_dir;
}

/* Whether all nodes have reached the goal's status, received_bytes and readiness. */
static bool all_reached(struct perf_cluster *cluster, uint32_t node_count,
                        const struct codes_entry *goal) {
    bool reached = true;
    for (uint32_t node = 0; node < node_count; node++) {
        struct codes *codes = mailbox_codes(perf_cluster_mailbox(cluster, node));
        const struct codes_page *page = codes_lock(codes);
        const struct codes_entry *entry = codes_find(page, &module.hash);
        for (uint32_t i = 0; i < page->outcome_count; i++)
            if (page->outcomes[i].code != MRN_CODE_OK)
                probe_die("the deployment is refused: %s", page->outcomes[i].text);
        if (entry && entry->error[0])
            probe_die("node %u cannot load the module: %s", node, entry->error);

        reached &= entry && entry->status >= goal->status &&
                   entry->received_bytes >= goal->received_bytes && (entry->ready || !goal->ready);
        codes_unlock(codes);
    }
    return reached;
}

static void pass(struct perf_cluster *cluster, uint64_t step_ns) {
    const uint64_t now_us = perf_clock_ns() / 1000;
    perf_cluster_send(cluster, now_us);
    perf_cluster_nodes(cluster, now_us);
    perf_clock_advance(step_ns);
}

/* In real time, an election can lose a command. Commands are idempotent. */
static void execute(struct perf_cluster *cluster, uint32_t node_count,
                    const struct mailbox_order *command, const struct codes_entry *goal) {
    for (uint32_t sends = 0; sends < SENDS_MAX; sends++) {
        (void)mailbox_send_order(perf_cluster_mailbox(cluster, perf_cluster_leader(cluster)),
                                 command);
        for (const uint64_t until_ns = perf_clock_ns() + RESEND_NS; perf_clock_ns() < until_ns;) {
            pass(cluster, STEP_NS);
            if (all_reached(cluster, node_count, goal))
                return;
        }
    }
    probe_die("the nodes do not execute the admin command %u", wire_order_kind(command->bytes));
}

static void upload(struct perf_cluster *cluster, uint32_t node_count) {
    const struct wire_order_offer offer = {
        {WIRE_ORDER_OFFER, UPLOAD_NONCE}, module.hash, module.length_bytes};
    struct mailbox_order command = {.length_bytes = sizeof offer};
    struct codes_entry goal = {.status = CODES_COMING};
    memcpy(command.bytes, &offer, sizeof offer);
    execute(cluster, node_count, &command, &goal);

    while (goal.received_bytes < module.length_bytes) {
        const struct wire_order_piece piece = {
            {WIRE_ORDER_PIECE, UPLOAD_NONCE}, module.hash, goal.received_bytes};
        const uint32_t left_bytes = module.length_bytes - piece.offset_bytes;
        const uint32_t piece_bytes = left_bytes < PIECE_BYTES ? left_bytes : PIECE_BYTES;
        memcpy(command.bytes, &piece, sizeof piece);
        memcpy(command.bytes + sizeof piece, module.bytes + piece.offset_bytes, piece_bytes);
        command.length_bytes = (uint32_t)sizeof piece + piece_bytes;
        goal.received_bytes += piece_bytes;
        execute(cluster, node_count, &command, &goal);
    }
}

void perf_deploy(struct perf_cluster *cluster, uint32_t node_count) {
    upload(cluster, node_count);

    /* Other threads load the code. Whole rounds keep the arbiter's phase, however long they take. */
    do {
        usleep(LOAD_POLL_US);
        for (uint32_t i = 0; i < PERF_CLUSTER_ARBITER_PASSES; i++)
            pass(cluster, 0);
    } while (!all_reached(cluster, node_count, &(struct codes_entry){.ready = true}));

    const struct wire_order_activate activate = {.head = {WIRE_ORDER_ACTIVATE, ACTIVATION_NONCE},
                                                 .code = module.hash};
    struct mailbox_order command = {.length_bytes = sizeof activate};
    memcpy(command.bytes, &activate, sizeof activate);
    execute(cluster, node_count, &command, &(struct codes_entry){.status = CODES_ACTIVE});
}
