/* Reads of a gateway against scripted nodes: which one is asked, what silence and refusals lead to,
 * that no answer is older than what was told before. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "gateway/core/gateway_reads.h"

#define LEADER 1
#define SENT_MAX 4096

struct sent {
    uint8_t node;
    uint64_t nonce, from_seq;
    uint32_t bytes;
};

struct world {
    struct gateway_reads reads;
    uint64_t now_us;
    struct sent sent[SENT_MAX];
    uint32_t sent_count, done_count, ordered_count;
    struct gateway_reads_done done; /* the last one */
    uint8_t bytes[70000], memory[70000];
};

static void on_send(void *context, uint8_t node, enum wire_kind kind, uint8_t flags,
                    const void *payload, uint32_t payload_bytes, const void *tail,
                    uint32_t tail_bytes) {
    struct world *w = context;
    struct wire_read head;
    (void)tail;
    if (kind == WIRE_READ_PULL)
        return;
    assert_int_equal(kind, WIRE_READ);
    assert_false(flags & WIRE_READ_TRACKED);
    assert_int_equal(payload_bytes, sizeof head);
    assert_true(w->sent_count < SENT_MAX && tail_bytes <= WIRE_READ_MAX_BYTES);
    memcpy(&head, payload, sizeof head);
    w->sent[w->sent_count++] = (struct sent){node, head.nonce, head.from_seq, tail_bytes};
}

static void on_done(void *context, struct gateway_read *read,
                    const struct gateway_reads_done *done) {
    struct world *w = context;
    assert_ptr_equal(read->user, w);
    w->done = *done;
    w->done_count++;
    w->ordered_count += done->ordered;
    if (done->length_bytes)
        memcpy(w->bytes, done->bytes, done->length_bytes);
}

static uint8_t *on_room(void *context, struct gateway_read *read, uint32_t length_bytes) {
    struct world *w = context;
    (void)read;
    return length_bytes <= sizeof w->memory ? w->memory : NULL;
}

/* A node says something; `piece` bytes of `total` from `offset` on, each its place modulo 251. */
static enum wire_drop say(struct world *w, uint8_t node, uint64_t nonce, uint64_t epoch_seq,
                          enum wire_read_outcome outcome, uint32_t total, uint32_t offset,
                          uint32_t piece) {
    uint8_t bytes[sizeof(struct wire_read_result) + 2000];
    struct wire_read_result result = {.nonce = nonce,
                                      .epoch_seq = epoch_seq,
                                      .outcome = (uint8_t)outcome,
                                      .total_bytes = total,
                                      .offset_bytes = offset};
    memcpy(bytes, &result, sizeof result);
    for (uint32_t i = 0; i < piece; i++)
        bytes[sizeof result + i] = (uint8_t)((offset + i) % 251);
    struct wire_frame frame = {WIRE_READ_RESULT, 0, (uint16_t)(sizeof result + piece), bytes};
    return gateway_reads_frame(&w->reads, w->now_us, node, LEADER, &frame);
}

static void pass_time(struct world *w, uint64_t us) {
    for (uint64_t end_us = w->now_us + us; w->now_us < end_us;) {
        w->now_us += 1000;
        gateway_reads_tick(&w->reads, w->now_us, LEADER);
    }
}

static void begin(struct world *w, struct gateway_read *read, uint64_t from_seq) {
    *read = (struct gateway_read){.bytes = "", .from_seq = from_seq, .user = w};
    gateway_reads_begin(&w->reads, w->now_us, LEADER, read);
}

/* Three nodes that answer, with epoch 10 executed. */
static struct world *world_new(void) {
    struct world *w = calloc(1, sizeof *w);
    const struct gateway_reads_shell shell = {w, on_send, on_done, on_room};
    struct gateway_read first;
    assert_non_null(w);
    w->now_us = 1000000;
    gateway_reads_init(&w->reads, &shell, 3);
    pass_time(w, 100000);
    assert_int_equal(w->sent_count, 0); /* who never reads asks nobody */
    begin(w, &first, 0);
    assert_true(w->done_count == 1 && w->done.ordered); /* no node has said that it knows reads */
    pass_time(w, 1000);
    assert_int_equal(w->sent_count, 3);
    for (uint8_t node = 0; node < 3; node++) {
        assert_true(w->sent[node].nonce == 0 && w->sent[node].bytes == 0);
        assert_int_equal(say(w, node, 0, 10, WIRE_READ_ORDERED, 0, 0, 0), WIRE_DROP_NONE);
    }
    w->sent_count = w->done_count = w->ordered_count = 0;
    return w;
}

static void test_spread_over_nodes_that_have_it(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read reads[6];
    uint32_t asked[3] = {0};
    for (uint32_t i = 0; i < 6; i++) {
        begin(w, &reads[i], 0);
        asked[w->sent[i].node]++;
    }
    assert_true(asked[0] == 2 && asked[1] == 2 && asked[2] == 2);
    for (uint32_t i = 0; i < 6; i++)
        assert_int_equal(say(w, w->sent[i].node, w->sent[i].nonce, 10, WIRE_READ_DONE, 5, 0, 5),
                         WIRE_DROP_NONE);
    assert_true(w->done_count == 6 && !w->done.ordered && w->done.length_bytes == 5);
    gateway_reads_saw(&w->reads, 11); /* a transaction's result: the leader has it, and node 2 */
    gateway_reads_node_has(&w->reads, LEADER, 11);
    begin(w, &reads[0], 0);
    begin(w, &reads[1], 0);
    assert_true(w->sent[6].node == LEADER && w->sent[7].node == LEADER);
    assert_int_equal(w->sent[6].from_seq, 11);
    gateway_reads_node_has(&w->reads, 2, 11);
    begin(w, &reads[2], 0);
    assert_int_equal(w->sent[8].node, 2);
    begin(w, &reads[3], 20); /* told by another gateway: nobody is known to have it */
    assert_true(w->sent[9].node == LEADER && w->sent[9].from_seq == 20);
    free(w);
}

static void test_time_never_goes_back(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read read;
    begin(w, &read, 12);
    struct sent *first = &w->sent[0];
    assert_int_equal(say(w, first->node, first->nonce, 11, WIRE_READ_DONE, 0, 0, 0),
                     WIRE_DROP_FRAME_VALUE);
    assert_int_equal(w->done_count, 0);
    assert_int_equal(say(w, first->node, first->nonce, 15, WIRE_READ_DONE, 0, 0, 0),
                     WIRE_DROP_NONE);
    assert_true(w->done_count == 1 && w->done.epoch_seq == 15);
    begin(w, &read, 0);
    assert_int_equal(w->sent[1].from_seq, 15);
    gateway_reads_forget(&w->reads); /* another cluster */
    gateway_reads_cancel(&w->reads, &read);
    assert_int_equal(w->reads.count, 0);
    assert_int_equal(say(w, 0, w->sent[1].nonce, 3, WIRE_READ_DONE, 0, 0, 0), WIRE_DROP_STALE);
    begin(w, &read, 0);
    assert_int_equal(w->sent[2].from_seq, 0);
    free(w);
}

/* The restored cluster is at epoch 3. */
static void answer_until_done(struct world *w) {
    for (const uint32_t before = w->done_count; w->done_count == before;) {
        const struct sent last = w->sent[w->sent_count - 1];
        say(w, last.node, last.nonce, 3, last.from_seq > 3 ? WIRE_READ_BEHIND : WIRE_READ_DONE, 0,
            0, 0);
    }
}

static void test_a_repeated_read_drops_the_epochs_of_the_previous_cluster(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read read;
    gateway_reads_saw(&w->reads, 300);
    begin(w, &read, 0);
    gateway_reads_forget(&w->reads);
    answer_until_done(w);
    assert_true(w->done.ordered);
    gateway_reads_begin(&w->reads, w->now_us, LEADER, &read);
    answer_until_done(w);
    assert_true(!w->done.ordered && w->done.epoch_seq == 3);

    /* The caller's own epoch holds until the caller waives it. */
    begin(w, &read, 300);
    answer_until_done(w);
    assert_true(w->done.ordered);
    read.waives_from_seq = true;
    gateway_reads_begin(&w->reads, w->now_us, LEADER, &read);
    assert_int_equal(w->sent[w->sent_count - 1].from_seq, 3);
    free(w);
}

static void test_refusals(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read read;
    begin(w, &read, 0);
    say(w, w->sent[0].node, w->sent[0].nonce, 10, WIRE_READ_BEHIND, 0, 0, 0);
    assert_true(w->sent_count == 2 && w->sent[1].node != w->sent[0].node);
    assert_int_equal(w->sent[1].nonce, w->sent[0].nonce);
    say(w, w->sent[0].node, w->sent[0].nonce, 10, WIRE_READ_BEHIND, 0, 0, 0); /* once more */
    assert_int_equal(w->sent_count, 2);
    say(w, w->sent[1].node, w->sent[1].nonce, 10, WIRE_READ_BEHIND, 0, 0, 0);
    assert_int_equal(w->sent_count, 3);
    say(w, w->sent[2].node, w->sent[2].nonce, 10, WIRE_READ_BEHIND, 0, 0, 0);
    assert_true(w->done_count == 1 && w->done.ordered && !w->done.refused);
    pass_time(w, 200000);
    begin(w, &read, 0);
    say(w, w->sent[3].node, w->sent[3].nonce, 10, WIRE_READ_ORDERED, 0, 0, 0);
    assert_true(w->done_count == 2 && w->done.ordered && w->sent_count == 4);
    assert_true(w->done.refused); /* it would be told the same again */
    free(w);
}

static void test_silence(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read read;
    begin(w, &read, 0);
    pass_time(w, 25000);
    assert_true(w->sent_count == 2 && w->sent[1].node != w->sent[0].node);
    pass_time(w, 100000);
    assert_true(w->done_count == 1 && w->done.ordered && !w->done.refused);
    for (int i = 0; i < 12; i++) { /* all of them have become nodes that know no reads */
        begin(w, &read, 0);
        pass_time(w, 100000);
    }
    assert_int_equal(w->done_count, 13);
    w->sent_count = 0;
    begin(w, &read, 0);
    assert_true(w->done_count == 14 && w->sent_count == 0); /* at once */
    pass_time(w, 20000000);
    assert_in_range(w->sent_count, 3, 30); /* they are asked seldom whether that is still so */
    say(w, 2, 0, 10, WIRE_READ_ORDERED, 0, 0, 0);
    w->sent_count = 0;
    begin(w, &read, 0);
    assert_true(w->sent_count == 1 && w->sent[0].node == 2);
    free(w);
}

static void test_long_answers(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read read;
    begin(w, &read, 0);
    uint64_t nonce = w->sent[0].nonce;
    uint8_t node = w->sent[0].node;
    say(w, node, nonce, 10, WIRE_READ_DONE, 3000, 0, 1000);
    say(w, node, nonce, 10, WIRE_READ_DONE, 3000, 2000, 1000); /* the second one is lost */
    assert_int_equal(w->done_count, 0);
    pass_time(w, 25000);
    assert_int_equal(w->sent_count, 2);
    node = w->sent[1].node; /* another one, further on: nothing of the first may be in its answer */
    for (uint32_t at = 0; at < 3500; at += 500)
        say(w, node, w->sent[1].nonce, 11, WIRE_READ_DONE, 3500, at, 500);
    assert_true(w->done_count == 1 && w->done.length_bytes == 3500 && w->done.epoch_seq == 11);
    for (uint32_t i = 0; i < 3500; i++)
        assert_int_equal(w->bytes[i], i % 251);
    begin(w, &read, 0);
    read.length_bytes = WIRE_READ_MAX_BYTES + 1;
    gateway_reads_cancel(&w->reads, &read);
    gateway_reads_begin(&w->reads, w->now_us, LEADER, &read);
    assert_true(w->done_count == 2 && w->done.ordered); /* more than a packet */
    free(w);
}

static void test_a_late_piece_does_not_delay_a_retry(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read read;
    begin(w, &read, 0);
    pass_time(w, 35000);
    assert_int_equal(w->sent_count, 2);
    say(w, w->sent[0].node, w->sent[0].nonce, 10, WIRE_READ_DONE, 2000, 1000, 1000);
    pass_time(w, 10000);
    assert_int_equal(w->sent_count, 3);
    free(w);
}

static void test_many_at_once(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read *reads = calloc(GATEWAY_READS_MAX + 1, sizeof *reads);
    assert_non_null(reads);
    for (uint32_t i = 0; i < GATEWAY_READS_MAX; i++)
        begin(w, &reads[i], 0);
    assert_int_equal(w->done_count, 0);
    begin(w, &reads[GATEWAY_READS_MAX], 0);
    assert_true(w->done_count == 0 && w->sent_count == GATEWAY_READS_MAX); /* it waits for a slot */
    for (uint32_t i = 0; i < GATEWAY_READS_MAX; i++) /* each once, whatever the order */
        say(w, w->sent[i * 7 % GATEWAY_READS_MAX].node, w->sent[i * 7 % GATEWAY_READS_MAX].nonce,
            10, WIRE_READ_DONE, 0, 0, 0);
    pass_time(w, 1000);
    say(w, w->sent[GATEWAY_READS_MAX].node, w->sent[GATEWAY_READS_MAX].nonce, 10, WIRE_READ_DONE, 0,
        0, 0);
    assert_int_equal(w->done_count, GATEWAY_READS_MAX + 1);
    assert_int_equal(w->ordered_count, 0);
    assert_int_equal(w->reads.count, 0);
    free(reads);
    free(w);
}

#define LONG_BYTES 48000
#define PIECE_BYTES 1000
#define SOCKET_PIECES 200
#define BURST_COUNT 1500

/* Each millisecond the nodes answer `per_ms` reads in order, and what exceeds the socket's buffer is lost. */
static void serve(struct world *w, uint32_t done_count, uint32_t per_ms, uint32_t bytes) {
    for (uint32_t next = 0; w->done_count < done_count; pass_time(w, 1000))
        for (uint32_t i = 0, pieces = 0; i < per_ms && next < w->sent_count; i++) {
            const struct sent *sent = &w->sent[next++];
            if (!sent->nonce)
                say(w, sent->node, 0, 10, WIRE_READ_ORDERED, 0, 0, 0);
            for (uint32_t at = 0; sent->nonce && at < bytes && pieces++ < SOCKET_PIECES;
                 at += PIECE_BYTES)
                say(w, sent->node, sent->nonce, 10, WIRE_READ_DONE, bytes, at, PIECE_BYTES);
        }
}

static void begin_burst(struct world *w, struct gateway_read *reads) {
    w->sent_count = w->done_count = 0;
    for (uint32_t i = 0; i < BURST_COUNT; i++)
        begin(w, &reads[i], 0);
}

static void test_bursts_of_long_responses(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read *reads = calloc(BURST_COUNT, sizeof *reads);
    assert_non_null(reads);
    begin_burst(w, reads); /* the size is not known yet, so the first attempts overflow */
    serve(w, BURST_COUNT, 50, LONG_BYTES);
    assert_int_equal(w->ordered_count, 0);
    assert_in_range(w->sent_count, BURST_COUNT, BURST_COUNT + GATEWAY_READS_MAX + 200);

    begin_burst(w, reads);
    assert_int_equal(w->sent_count, GATEWAY_READS_WINDOW_BYTES / LONG_BYTES);
    struct gateway_read other = {.method = 1, .bytes = "", .user = w};
    gateway_reads_begin(&w->reads, w->now_us, LEADER, &other);
    assert_int_equal(w->sent[w->sent_count - 1].nonce, other.own.nonce); /* it passes the queue */
    w->sent_count--;
    gateway_reads_cancel(&w->reads, &other);
    gateway_reads_cancel(&w->reads, &reads[BURST_COUNT / 2]);
    serve(w, BURST_COUNT - 1, 50, LONG_BYTES);
    assert_true(w->sent_count == BURST_COUNT - 1 && w->ordered_count == 0);

    begin_burst(w, reads); /* the nodes pause */
    pass_time(w, 500000);
    serve(w, BURST_COUNT, 50, LONG_BYTES);
    assert_in_range(w->ordered_count, 0, 8);
    assert_in_range(w->sent_count, BURST_COUNT, BURST_COUNT + 50);

    begin_burst(w, reads); /* the responses become short */
    serve(w, BURST_COUNT, 50, PIECE_BYTES);
    begin_burst(w, reads);
    assert_int_equal(w->sent_count, GATEWAY_READS_MAX);
    serve(w, BURST_COUNT, 4, LONG_BYTES);

    begin_burst(w, reads); /* the nodes no longer answer reads */
    w->ordered_count = 0;
    pass_time(w, 10000000);
    assert_int_equal(w->ordered_count, BURST_COUNT);
    assert_true(!w->reads.count && !w->reads.queued_count && !w->reads.window_bytes);
    free(reads);
    free(w);
}

static void test_a_slow_node_is_asked_once(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read *reads = calloc(BURST_COUNT, sizeof *reads);
    assert_non_null(reads);
    begin_burst(w, reads);
    serve(w, BURST_COUNT, 1, PIECE_BYTES);
    assert_true(w->sent_count == BURST_COUNT && w->ordered_count == 0);
    free(reads);
    free(w);
}

static void report(struct world *w, uint8_t node, uint64_t nonce, uint32_t total_bytes) {
    const struct wire_read_pending pending = {nonce, 10, total_bytes, 0};
    const struct wire_frame frame = {WIRE_READ_PENDING, 0, sizeof pending, (const void *)&pending};
    assert_int_equal(gateway_reads_frame(&w->reads, w->now_us, node, LEADER, &frame),
                     WIRE_DROP_NONE);
}

/* The read takes two seconds, which does not lengthen the timeout of later ones. */
static void test_a_busy_node_is_avoided(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read slow, read;
    begin(w, &slow, 0);
    const struct sent first = w->sent[0];
    for (uint32_t i = 0; i < 500; i++) {
        pass_time(w, WIRE_READ_REPORT_US);
        report(w, first.node, first.nonce, 0);
        begin(w, &read, 0);
        assert_int_not_equal(w->sent[w->sent_count - 1].node, first.node);
        gateway_reads_cancel(&w->reads, &read);
    }
    say(w, first.node, first.nonce, 10, WIRE_READ_DONE, 0, 0, 0);
    assert_true(w->sent_count == 501 && w->done_count == 1 && !w->done.ordered);
    begin(w, &read, 0);
    pass_time(w, 20000);
    assert_int_equal(w->sent_count, 503);
    free(w);
}

static void test_a_pause_of_the_gateway(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read read;
    begin(w, &read, 0);
    w->now_us += 50000;
    pass_time(w, WIRE_READ_REPORT_US);
    assert_int_equal(w->sent_count, 1);
    w->now_us += 50000;
    pass_time(w, 1000);
    assert_int_equal(w->sent_count, 2);
    free(w);
}

/* The path takes reports, but no packet of full size. */
static void test_a_response_that_never_arrives(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read read;
    begin(w, &read, 0);
    for (uint32_t i = 0; i < 1000 && !w->done_count; i++) {
        report(w, w->sent[w->sent_count - 1].node, w->sent[0].nonce, sizeof w->memory);
        pass_time(w, WIRE_READ_REPORT_US);
    }
    assert_true(w->sent_count == 3 && w->ordered_count == 1 && w->reads.pull_count == 0);
    free(w);
}

/* A gateway may start long before its nodes. */
static void test_a_node_that_begins_is_asked_at_once(void **state) {
    (void)state;
    struct world *w = world_new();
    gateway_reads_forget(&w->reads);
    pass_time(w, 60000000);
    gateway_reads_node_began(&w->reads, 2);
    w->sent_count = 0;
    pass_time(w, 1000);
    assert_true(w->sent_count == 1 && w->sent[0].node == 2 && w->sent[0].nonce == 0);
    pass_time(w, 1000000);
    assert_true(w->sent_count >= 4); /* and again soon: the first may be lost */
    free(w);
}

/* Starts and cancels some reads; returns the nodes that were asked. */
static uint8_t asked_nodes(struct world *w) {
    uint8_t nodes = 0;
    for (int i = 0; i < 8; i++) {
        struct gateway_read read;
        w->sent_count = 0;
        begin(w, &read, 0);
        assert_int_equal(w->sent_count, 1);
        nodes |= wire_node_bit(w->sent[0].node);
        gateway_reads_cancel(&w->reads, &read);
    }
    w->sent_count = 0;
    return nodes;
}

static void test_zones_and_non_voters(void **state) {
    (void)state;
    struct world *w = world_new();
    struct gateway_read read;
    /* Node 4 is a non-voter in another zone, and node 5 is one that joins in ours. */
    gateway_reads_set_members(&w->reads, &(struct gateway_reads_members){0x37, 0x07, 0x20, true});
    say(w, 4, 0, 10, WIRE_READ_ORDERED, 0, 0, 0);
    say(w, 5, 0, 10, WIRE_READ_BEHIND, 0, 0, 0);
    assert_int_equal(asked_nodes(w), 0x07);
    pass_time(w, 1000);
    assert_true(w->sent_count == 1 && w->sent[0].node == 5 && w->sent[0].nonce == 0);
    say(w, 5, 0, 10, WIRE_READ_ORDERED, 0, 0, 0);
    assert_int_equal(asked_nodes(w), 0x20);

    gateway_reads_saw(&w->reads, 11);
    gateway_reads_node_has(&w->reads, LEADER, 11);
    assert_int_equal(asked_nodes(w), 0x20);
    begin(w, &read, 0);
    pass_time(w, 30000); /* node 5 is silent */
    assert_int_equal(w->sent[1].node, LEADER);
    gateway_reads_cancel(&w->reads, &read);
    assert_int_equal(asked_nodes(w), wire_node_bit(LEADER));
    free(w);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_spread_over_nodes_that_have_it),
        cmocka_unit_test(test_time_never_goes_back),
        cmocka_unit_test(test_a_repeated_read_drops_the_epochs_of_the_previous_cluster),
        cmocka_unit_test(test_refusals),
        cmocka_unit_test(test_zones_and_non_voters),
        cmocka_unit_test(test_silence),
        cmocka_unit_test(test_long_answers),
        cmocka_unit_test(test_a_node_that_begins_is_asked_at_once),
        cmocka_unit_test(test_a_late_piece_does_not_delay_a_retry),
        cmocka_unit_test(test_many_at_once),
        cmocka_unit_test(test_bursts_of_long_responses),
        cmocka_unit_test(test_a_slow_node_is_asked_once),
        cmocka_unit_test(test_a_busy_node_is_avoided),
        cmocka_unit_test(test_a_pause_of_the_gateway),
        cmocka_unit_test(test_a_response_that_never_arrives),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
