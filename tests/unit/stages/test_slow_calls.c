/* On default settings, a call that lasts many election timeouts causes no election, handover or
 * repeated read, and is not resent once it is acknowledged. Three nodes and a gateway run on one thread
 * in virtual time, so every count is exact.
 *
 * A slow call runs the cluster's passes from inside itself. Meanwhile its own node runs only the stages
 * that the standby thread would take. test_standby.c and slow_calls.py test that thread. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/files.h"
#include "dataplane/stages/internal.h"
#include "gateway/core/gateway_reads.h"
#include "perf/clock.h"
#include "perf/cluster.h"
#include "runtime/exec/read.h"
#include "runtime/reclaim.h"

#define MS UINT64_C(1000000)
#define STEP_NS 100000
/* The gateway resends a transaction until the nodes' next progress vectors acknowledge it. Those follow
 * within vector-interval-idle-us. */
#define ACKNOWLEDGED_NS (20 * MS + STANDBY_CALL_LONG_NS)
#define TEST_MAX_NS (20000 * MS)

enum { NODES = 3, READS_MAX = 300, READ_SERVICE = 4711 };

static struct perf_cluster *cluster;
static struct perf_client *client;
static struct gateway_reads reads;
static struct stage *polled;
static bool is_in_call[NODES];

static struct test {
    uint64_t began_ns, term, resent;
    uint32_t write_ms, reads_behind_write;
    uint32_t reclaim_ms; /* of the leader's next step */
    uint32_t writes, writes_done, reads, reads_done, read_runs;
    uint32_t written_beside_leader; /* results that arrived during a slow call of the leader */
    bool keeps_writing, holds_snapshot;
    uint32_t snapshot_pages; /* the most that one step was allowed to write */
    struct gateway_read slots[READS_MAX];
} test;

/* ---- the gateway ---- */

static uint64_t now_us(void) {
    return perf_clock_ns() / 1000;
}

static uint32_t name_id(const char *name) {
    return wire_name_id(name, strlen(name));
}

static uint64_t resent(void) {
    struct gateway_core_facts facts;
    perf_client_facts(client, now_us(), &facts);
    return facts.resent;
}

static void start_write(void) {
    test.writes++;
    assert_int_equal(
        perf_client_submit(client, now_us(), name_id("echo.v1.Echo"), name_id("Echo"), "", 0, NULL),
        0);
}

static void start_read(uint32_t duration_ms, uint8_t avoided_nodes) {
    struct gateway_read *read = &test.slots[test.reads++];
    *read = (struct gateway_read){.service = READ_SERVICE,
                                  .method = duration_ms,
                                  .bytes = "",
                                  .avoided_nodes = avoided_nodes};
    gateway_reads_begin(&reads, now_us(), perf_cluster_leader(cluster), read);
}

static void write_done(void *context, void *user, const struct gateway_core_done *done) {
    (void)context, (void)user;
    assert_int_equal(done->code, MRN_CODE_OK);
    gateway_reads_saw(&reads, done->epoch_seq);
    test.writes_done++;
    test.written_beside_leader += is_in_call[perf_cluster_leader(cluster)];
}

static void read_done(void *context, struct gateway_read *read,
                      const struct gateway_reads_done *done) {
    (void)context, (void)read;
    assert_false(done->ordered);
    assert_int_equal(done->code, MRN_CODE_OK);
    test.reads_done++;
}

static bool take_frame(void *context, uint64_t at_us, uint8_t node,
                       const struct wire_frame *frame) {
    (void)context;
    if (frame->kind == WIRE_VECTOR)
        gateway_reads_node_has(&reads, node,
                               ((const struct wire_vector *)frame->payload)->exec_seq);
    if (frame->kind != WIRE_READ_RESULT && frame->kind != WIRE_READ_PENDING)
        return false;
    (void)gateway_reads_frame(&reads, at_us, node, perf_cluster_leader(cluster), frame);
    return true;
}

/* ---- time ---- */

static void pass(void) {
    assert_true(perf_clock_ns() < test.began_ns + TEST_MAX_NS);
    if (perf_clock_ns() < test.began_ns + ACKNOWLEDGED_NS)
        test.resent = resent();
    if (test.keeps_writing && test.writes == test.writes_done && test.reads_done < test.reads)
        start_write();
    gateway_reads_tick(&reads, now_us(), perf_cluster_leader(cluster));
    perf_cluster_send(cluster, now_us());
    perf_cluster_nodes(cluster, now_us());
    perf_clock_advance(STEP_NS);
}

static void run_for(uint32_t duration_ms) {
    for (const uint64_t until_ns = perf_clock_ns() + duration_ms * MS; perf_clock_ns() < until_ns;)
        pass();
}

static void spend(uint32_t duration_ms) {
    struct stage *stage = polled;
    is_in_call[stage->setup.identity->node_index] = true;
    run_for(duration_ms);
    is_in_call[stage->setup.identity->node_index] = false;
    polled = stage;
}

__typeof__(stage_poll) __real_stage_poll, __wrap_stage_poll;
bool __wrap_stage_poll(struct stage *stage) {
    polled = stage;
    if (!is_in_call[stage->setup.identity->node_index])
        return __real_stage_poll(stage);
    if (stage->standby.state != STANDBY_LENT ||
        !standby_long_call_ns(&stage->standby, perf_clock_ns()))
        return false;

    stage->execute.worker->stages &= ~(1U << STAGE_EXECUTE);
    const bool worked = __real_stage_poll(stage);
    stage->execute.worker->stages |= 1U << STAGE_EXECUTE;
    return worked;
}

/* A slow call has let time pass since its caller read the clock. */
__typeof__(perf_client_poll) __real_perf_client_poll, __wrap_perf_client_poll;
uint32_t __wrap_perf_client_poll(struct perf_client *polling, uint64_t stale_us) {
    (void)stale_us;
    return __real_perf_client_poll(polling, now_us());
}

__typeof__(mrn_respond) __real_mrn_respond, __wrap_mrn_respond;
enum mrn_code __wrap_mrn_respond(struct mrn_context *context, const ProtobufCMessage *message) {
    const uint32_t others_in_call = (uint32_t)(is_in_call[0] + is_in_call[1] + is_in_call[2]);
    for (; others_in_call == NODES - 1 && test.reads_behind_write > 0; test.reads_behind_write--)
        start_read(0, 0);
    spend(test.write_ms);
    return __real_mrn_respond(context, message);
}

/* The method of a read is its duration. No built-in application has reads, so Tasks responds. */
__typeof__(runtime_read_as) __real_runtime_read_as, __wrap_runtime_read_as;
int __wrap_runtime_read_as(struct runtime *runtime, uint64_t nonce, const char *caller,
                           uint32_t caller_bytes, uint32_t service, uint32_t method,
                           const void *request, size_t request_bytes,
                           struct runtime_result *ret_result) {
    if (service == READ_SERVICE) {
        test.read_runs++;
        spend(method);
        service = name_id("maroon.v1.Tasks");
        method = name_id("Waiting");
    }
    return __real_runtime_read_as(runtime, nonce, caller, caller_bytes, service, method, request,
                                  request_bytes, ret_result);
}

__typeof__(runtime_reclaim) __real_runtime_reclaim, __wrap_runtime_reclaim;
bool __wrap_runtime_reclaim(struct runtime *runtime) {
    if (test.reclaim_ms && polled->setup.identity->node_index == perf_cluster_leader(cluster)) {
        spend(test.reclaim_ms);
        test.reclaim_ms = 0;
    }
    return __real_runtime_reclaim(runtime);
}

/* The state is small, so a snapshot would end in its first step. */
__typeof__(runtime_snapshot_step_since) __real_runtime_snapshot_step_since,
    __wrap_runtime_snapshot_step_since;
int __wrap_runtime_snapshot_step_since(struct runtime *runtime,
                                       const struct snapshot_hashes *parent,
                                       struct snapshot_hashes *hashes, uint32_t pages_max,
                                       runtime_write_callback output, void *user,
                                       struct runtime_snapshot_info *ret_info) {
    if (pages_max > test.snapshot_pages)
        test.snapshot_pages = pages_max;
    return test.holds_snapshot ? 1
                               : __real_runtime_snapshot_step_since(
                                     runtime, parent, hashes, pages_max, output, user, ret_info);
}

/* ---- tests ---- */

static uint64_t term(void) {
    struct perf_cluster_facts facts;
    perf_cluster_facts(cluster, 0, &facts);
    return facts.term;
}

static int begin(void **state) {
    (void)state;
    test = (struct test){.began_ns = perf_clock_ns(), .term = term()};
    return 0;
}

static void finish(uint32_t read_count) {
    while (test.reads_done < read_count || test.writes_done < test.writes)
        pass();
    run_for(500); /* a repeated read or an election could still follow */

    assert_int_equal(test.read_runs, read_count);
    assert_int_equal(term(), test.term);
    if (!test.keeps_writing)
        assert_int_equal(resent(), test.resent);
    for (uint32_t node = 0; node < NODES; node++) {
        struct mailbox_facts facts;
        mailbox_facts_read(mailbox_status(perf_cluster_mailbox(cluster, node)), &facts);
        for (uint32_t reason = 0; reason < HANDOVER_REASONS; reason++)
            assert_int_equal(facts.handovers[reason], 0);
    }
}

static void test_slow_reads_queue_on_each_node(void **state) {
    (void)state;
    for (uint32_t i = 0; i < 2 * NODES; i++)
        start_read(100, 0);
    finish(2 * NODES);
}

static void read_behind_write(uint32_t write_ms, uint32_t read_count) {
    test.write_ms = write_ms;
    test.reads_behind_write = read_count;
    start_write();
    finish(read_count);
}

static void test_many_reads_wait_for_a_transaction(void **state) {
    (void)state;
    read_behind_write(200, READS_MAX);
}

/* After a second, the nodes must confirm again that their state is fresh. */
static void test_reads_wait_for_seconds(void **state) {
    (void)state;
    read_behind_write(2500, NODES);
}

static void test_followers_send_results_while_the_leader_reads(void **state) {
    (void)state;
    test.keeps_writing = true;
    start_read(3000, (uint8_t)~(1U << perf_cluster_leader(cluster)));
    finish(1);
    assert_true(test.written_beside_leader > 64);
}

static void test_slow_housekeeping_on_the_leader(void **state) {
    (void)state;
    test.reclaim_ms = 300;
    while (test.reclaim_ms)
        pass();
    finish(0);
}

/* A starved snapshot would throttle the leader until it transfers leadership. */
static void test_a_snapshot_gets_its_share_of_a_long_pass(void **state) {
    (void)state;
    struct stage *stage = polled;
    struct execute *execute = &stage->execute;
    char directory[] = "/tmp/maroon-slow-calls-XXXXXX";
    assert_non_null(mkdtemp(directory));
    assert_int_equal(chdir(directory) || mkdir(".maroon", 0700) || mkdir(".maroon/tmp", 0700), 0);
    execute->snapshot.ordered = test.holds_snapshot = true;
    run_for(10);
    assert_int_equal(test.snapshot_pages, 16);

    read_behind_write(20, 0);
    assert_in_range(test.snapshot_pages, 900, SNAPSHOTS_RING_BYTES / RUNTIME_PAGE_BYTES);

    test.holds_snapshot = false;
    while (execute->snapshot_on || !snapshots_idle(execute->snapshots)) {
        (void)usleep(1000); /* the writer runs in real time */
        (void)stage_state_poll(stage);
    }
    files_remove_tree(directory);
}

static int open_cluster(void **state) {
    char error[NET_TEXT_BYTES];
    const struct perf_cluster_config config = {.node_count = NODES,
                                               .gateway_count = 1,
                                               .parts_max = 4096,
                                               .transaction_max_bytes = 65536,
                                               .done = write_done};
    perf_clock_make_virtual();
    cluster = perf_cluster_open(&config, error);
    if (cluster == NULL)
        fail_msg("%s", error);
    client = perf_cluster_client(cluster, 0);
    perf_client_intercept(client, take_frame, NULL);
    gateway_reads_init(
        &reads, &(struct gateway_reads_shell){client, perf_client_send, read_done, NULL}, NODES);

    (void)begin(state);
    while (!perf_cluster_ready(cluster, now_us()))
        pass();
    reads.wanted = true; /* probes which nodes serve reads */
    run_for(500);
    return 0;
}

static int close_cluster(void **state) {
    (void)state;
    perf_cluster_close(cluster);
    return 0;
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_slow_reads_queue_on_each_node, begin),
        cmocka_unit_test_setup(test_many_reads_wait_for_a_transaction, begin),
        cmocka_unit_test_setup(test_reads_wait_for_seconds, begin),
        cmocka_unit_test_setup(test_slow_housekeeping_on_the_leader, begin),
        cmocka_unit_test_setup(test_followers_send_results_while_the_leader_reads, begin),
        cmocka_unit_test_setup(test_a_snapshot_gets_its_share_of_a_long_pass, begin)};
    return cmocka_run_group_tests(tests, open_cluster, close_cluster);
}
