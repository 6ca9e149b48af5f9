/* Many external calls at once, and responses that arrive in parts.
 * usage: test_runtime_long_calls family.wasm family_next.wasm */
#include "family_cluster.h"
#include "runtime/exec/module.h"
#include "runtime/tasks/tasks.h"

#define GATEWAY 7
#define DATA_BYTES 200000
#define DOCUMENT_BYTES (DATA_BYTES + 4)

static uint8_t document[DOCUMENT_BYTES] = {1 << 3 | 2, DATA_BYTES % 128 + 128,
                                           DATA_BYTES / 128 % 128 + 128, DATA_BYTES / 16384};
static struct maroon_answer_request request;

static struct maroon_claim_response claim(struct feed *feed, uint64_t gateway) {
    const struct maroon_claim_request all = {.gateway = gateway,
                                             .max = 100,
                                             .services_count = 1,
                                             .services = {wire_name_id("family.v1.Store", 15)}};
    struct maroon_claim_response response;
    assert_int_equal(cluster_call(feed, "Claim", &all, &response), MRN_CODE_OK);
    return response;
}

static void prepare_part(uint64_t ask, uint32_t offset_bytes) {
    uint32_t left_bytes = DOCUMENT_BYTES - offset_bytes;
    request = (struct maroon_answer_request){
        .ask = ask,
        .gateway = GATEWAY,
        .outcome = MAROON_OUTCOME_ANSWERED,
        .total_bytes = DOCUMENT_BYTES,
        .offset_bytes = offset_bytes,
        .checksum = parts_checksum(document, sizeof document),
        .response_bytes = left_bytes < PARTS_PART_BYTES ? left_bytes : PARTS_PART_BYTES};
    memcpy(request.response, document + offset_bytes, request.response_bytes);
}

static struct maroon_answer_response send_prepared(struct feed *feed) {
    struct maroon_answer_response response;
    assert_int_equal(cluster_call(feed, "Answer", &request, &response), MRN_CODE_OK);
    return response;
}

/* Sends parts until the nodes have the response, or want an earlier part. */
static struct maroon_answer_response send_from(struct feed *feed, uint64_t ask,
                                               uint32_t offset_bytes) {
    for (;;) {
        prepare_part(ask, offset_bytes);
        struct maroon_answer_response response = send_prepared(feed);
        if (!response.incomplete || response.stored_bytes <= offset_bytes)
            return response;
        offset_bytes = response.stored_bytes;
    }
}

static void test_parts_out_of_order(void **state) {
    (void)state;
    struct maroon_answer_response response;
    struct feed *feed = cluster_feed(UINT64_C(16) << 20);
    uint64_t id = cluster_start(feed, "Fetch", (struct family_plan){.width = 1});
    uint64_t ask = claim(feed, GATEWAY).asks[0].id;
    prepare_part(ask, PARTS_PART_BYTES);
    assert_int_equal(send_prepared(feed).stored_bytes, 0); /* the first part is missing */
    prepare_part(ask, 0);
    request.gateway++;
    assert_true(send_prepared(feed).late); /* not the gateway that has the claim */
    request.total_bytes = PARTS_MESSAGE_BYTES + 1;
    assert_int_equal(cluster_call(feed, "Answer", &request, &response), MRN_CODE_INVALID_ARGUMENT);

    prepare_part(ask, 0);
    request.response[5000] ^= 1; /* as if from another attempt */
    assert_int_equal(send_prepared(feed).stored_bytes, PARTS_PART_BYTES);
    response = send_from(feed, ask, PARTS_PART_BYTES);
    assert_true(response.incomplete && response.stored_bytes == 0);

    prepare_part(ask, 0);
    (void)send_prepared(feed);
    prepare_part(ask, PARTS_PART_BYTES);
    for (uint32_t i = 0; i < 2; i++)
        assert_int_equal(send_prepared(feed).stored_bytes, 2 * PARTS_PART_BYTES);
    feed = cluster_restart(feed);
    assert_false(send_from(feed, ask, 2 * PARTS_PART_BYTES).incomplete);
    assert_int_equal(cluster_outcome(feed, id).count, DATA_BYTES);
    feed_free(feed);
}

static void test_no_room_for_a_response(void **state) {
    (void)state;
    static struct maroon_ask shown;
    struct feed *feed = cluster_feed(UINT64_C(2) << 20);
    uint64_t id = cluster_start(feed, "Fetch", (struct family_plan){.width = 1});
    uint64_t ask = claim(feed, GATEWAY).asks[0].id;
    assert_true(tasks_head(feed->runtime)->reserved_bytes < pieces_room(66 << 10));
    uint32_t width = (uint32_t)(feed->runtime->state.budget_left_bytes / pieces_room(66 << 10));
    uint64_t filler = cluster_start(feed, "Fetch", (struct family_plan){.width = width});
    assert_true(send_from(feed, ask, 0).no_room);
    cluster_read(feed, "Asked", &(struct maroon_ask_key){.id = ask}, &shown);
    assert_int_equal(reason_number(shown.message, strlen(shown.message)),
                     REASON_NO_ROOM_FOR_RESPONSE);
    assert_int_equal(cluster_change(feed, filler, MAROON_CHANGE_CANCEL), MRN_CODE_OK);
    assert_false(send_from(feed, ask, 0).incomplete);
    assert_int_equal(cluster_outcome(feed, id).count, DATA_BYTES);
    feed_free(feed);
}

/* Deleting them in one transaction would not be bounded. */
static void test_uncollected_responses_are_swept(void **state) {
    (void)state;
    struct feed *feed = cluster_feed(UINT64_C(16) << 20);
    uint64_t id =
        cluster_start(feed, "Fetch", (struct family_plan){.width = 8, .sleep_us = 100 * SECOND});
    struct maroon_claim_response claimed = claim(feed, GATEWAY);
    for (uint32_t i = 0; i < 8; i++)
        assert_false(send_from(feed, claimed.asks[i].id, 0).incomplete);
    assert_int_equal(cluster_change(feed, id, MAROON_CHANGE_CANCEL), MRN_CODE_OK);
    assert_true(tasks_externals_discarded(feed->runtime));
    assert_int_equal(cluster_show(feed, id)->asks_count, 0);
    cluster_settle(feed);
    assert_int_equal(
        runtime_generations_count(&tasks_table(feed->runtime, TASKS_TABLE_OUTSIDE)->rows), 0);
    feed_free(feed);
}

/* Answers a claim in one epoch, the last call first. */
static void answer_all(struct feed *feed, const struct maroon_claim_response *claimed) {
    for (uint32_t i = claimed->asks_count; i-- > 0;) {
        uint8_t bytes[32];
        size_t count = feed_put_number(bytes, 1, claimed->asks[i].id);
        count += feed_put_number(bytes + count, 3, MAROON_OUTCOME_ANSWERED);
        memcpy(bytes + count, (const uint8_t[]){6 << 3 | 2, 3, 1 << 3 | 2, 1, 0}, 5);
        feed->system = true;
        (void)feed_call(feed, "maroon.v1.Tasks", "Answer", bytes, count + 5);
    }
    cluster_run(feed, 0);
}

static void test_a_thousand_external_calls(void **state) {
    (void)state;
    struct feed *feed = cluster_feed(UINT64_C(128) << 20);
    for (enum family_join join = 0; join <= FAMILY_JOIN_AS_THEY_END; join++) {
        uint64_t id =
            cluster_start(feed, "Fetch", (struct family_plan){.width = 1000, .join = join});
        assert_true(cluster_show(feed, id)->more_asks);
        for (uint32_t i = 0; i < 10; i++) {
            struct maroon_claim_response claimed = claim(feed, GATEWAY);
            answer_all(feed, &claimed);
        }
        cluster_settle(feed);
        assert_int_equal(cluster_outcome(feed, id).count, 1000);
    }
    uint64_t id = cluster_submit(feed, "Fetch", (struct family_plan){.width = 1001});
    cluster_run(feed, 0);
    const struct kept *result = feed_result(feed, id);
    assert_int_equal(reason_number(result->bytes, result->length_bytes),
                     REASON_EXTERNAL_CALLS_LIMIT);
    feed_free(feed);
}

/* ---- a large saved call ---- */

#define OWNER 1
#define FROM_BYTES 100
#define SAVED_BYTES 100000

static void update_pieces(void *user) {
    static uint8_t before[SAVED_BYTES], after[SAVED_BYTES + 1000], stored[sizeof after];
    struct runtime *runtime = user;
    memcpy(before, document, sizeof before);
    pieces_write(OWNER, PIECE_TASK, FROM_BYTES, before, sizeof before);
    for (uint32_t length_bytes = SAVED_BYTES - 500; length_bytes < sizeof after;
         length_bytes += 31) {
        memcpy(after, document, sizeof after);
        after[length_bytes % 300] ^= 1;
        after[length_bytes * 7919 % (SAVED_BYTES - 500)] ^= 2;
        uint64_t logged_bytes = runtime->state.undo_used_bytes;
        pieces_update(OWNER, PIECE_TASK, FROM_BYTES, before, sizeof before, after, length_bytes);
        assert_true(runtime->state.undo_used_bytes - logged_bytes < SAVED_BYTES / 10);
        pieces_read(runtime, OWNER, PIECE_TASK, FROM_BYTES, stored, length_bytes);
        assert_memory_equal(stored, after, length_bytes);
        pieces_write(OWNER, PIECE_TASK, FROM_BYTES, before, sizeof before);
    }
}

static void test_only_changed_pieces_are_written(void **state) {
    (void)state;
    struct feed *feed = cluster_feed(UINT64_C(16) << 20);
    assert_true(tasks_try(feed->runtime, update_pieces, feed->runtime));
    feed_free(feed);
}

int main(int argc, char **argv) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_parts_out_of_order),
        cmocka_unit_test(test_no_room_for_a_response),
        cmocka_unit_test(test_uncollected_responses_are_swept),
        cmocka_unit_test(test_a_thousand_external_calls),
        cmocka_unit_test(test_only_changed_pieces_are_written),
    };
    if (argc < 3)
        return 2;
    for (uint32_t at = 0; at < DATA_BYTES; at++)
        document[DOCUMENT_BYTES - DATA_BYTES + at] = (uint8_t)(at % 251);
    cluster_open(argv[1], argv[2]);
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    cluster_close();
    return failed;
}
