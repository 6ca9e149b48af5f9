/* salvage_read: which chain a journal adds to a log, alone and joined with another journal's offer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "controlplane/catchup/salvage_read.h"
#include "controlplane/dump/dump_bytes.h"
#include "dump_fixture.h"
#include "journal_log.h"
#include "maroon/error.h"
#include "proto/wire_record.h"

static struct dump_fixture fixture;
static struct journal_log own, peer;

static const char *directory(const struct journal_log *log) {
    static char path[128];
    snprintf(path, sizeof path, "%s/%s", fixture.dir, log == &own ? "own" : "peer");
    return path;
}

static int set_up(void **state) {
    (void)state;
    dump_fixture_make(&fixture);
    journal_log_new(&own, directory(&own), 0);
    journal_log_new(&peer, directory(&peer), 0);
    return 0;
}

static int tear_down(void **state) {
    (void)state;
    assert_int_equal(journal_close(own.journal), 0);
    assert_int_equal(journal_close(peer.journal), 0);
    dump_fixture_remove(&fixture);
    return 0;
}

static int collect(void *context, const void *bytes, size_t count) {
    return dump_bytes_add(context, bytes, count) ? 0 : MRN_ERR_NO_MEMORY;
}

static int salvage(struct journal_log *log, const struct dump_bytes *offer,
                   struct dump_bytes *ret_output) {
    journal_log_settle(log);
    *ret_output = (struct dump_bytes){0};
    return salvage_read(&(struct salvage_request){.directory = directory(log),
                                                  .after_hash = journal_log_genesis,
                                                  .digest_key = journal_log_digest_key,
                                                  .offer = offer ? offer->at : NULL,
                                                  .offer_bytes = offer ? offer->count : 0,
                                                  .bytes_max = 1 << 24,
                                                  .write = collect,
                                                  .context = ret_output});
}

/* The output must be one whole chain from the genesis, with the right bodies. */
static void assert_chain(const struct dump_bytes *output, uint64_t term, uint64_t last_seq) {
    const struct wire_salvage *head = (const void *)output->at;
    struct wire_hash previous = journal_log_genesis;
    size_t at = sizeof *head + head->loose_bytes;
    assert_int_equal(head->last_term, term);
    assert_int_equal(head->last_seq, last_seq);
    for (uint64_t seq = 1; seq <= last_seq; seq++) {
        struct wire_record record;
        char text[WIRE_RECORD_TEXT_BYTES];
        const int64_t length = wire_record_next(output->at + at, output->count - at, &record);
        assert_true(length > 0);
        if (wire_record_check(&record, seq, &previous, &journal_log_digest_key, text))
            fail_msg("%s", text);
        previous = record.hash;
        at += (size_t)length;
    }
    assert_int_equal(at, output->count);
}

static void leaves_out_replaced_branches(void **state) {
    struct dump_bytes output;
    (void)state;
    journal_log_fill(&own, 40);
    assert_int_equal(salvage(&own, NULL, &output), 0);
    assert_chain(&output, 51, 40);
    assert_int_equal(((const struct wire_salvage *)output.at)->commit_seq, 36);
    dump_bytes_free(&output);
    assert_int_equal(salvage(&peer, NULL, &output), MRN_ERR_NOT_FOUND);
}

/* The own journal has lost epoch 1 of term 1, which replaced that of term 2. */
static void an_offer_bridges_a_hole(void **state) {
    struct dump_bytes offer, output;
    (void)state;
    journal_log_epoch(&peer, 1, &journal_log_genesis, 1, false);
    journal_log_epoch(&own, 1, &journal_log_genesis, 2, false);
    journal_log_advance(&own);
    journal_log_epoch(&own, 2, &peer.hash, 3, false);
    assert_int_equal(salvage(&own, NULL, &output), 0);
    assert_chain(&output, 2, 1);
    dump_bytes_free(&output);

    assert_int_equal(salvage(&peer, NULL, &offer), 0);
    assert_int_equal(salvage(&own, &offer, &output), 0);
    assert_chain(&output, 3, 2);
    dump_bytes_free(&output);

    offer.count--;
    assert_int_equal(salvage(&own, &offer, &output), MRN_ERR_CORRUPT);
    dump_bytes_free(&offer);
}

static void a_greater_offer_stands(void **state) {
    struct dump_bytes offer, output;
    (void)state;
    journal_log_epoch(&own, 1, &journal_log_genesis, 1, false);
    journal_log_epoch(&peer, 1, &journal_log_genesis, 2, false);
    assert_int_equal(salvage(&peer, NULL, &offer), 0);
    assert_int_equal(salvage(&own, &offer, &output), MRN_ERR_NOT_FOUND);
    dump_bytes_free(&offer);
}

static void a_later_body_does_not_hide_the_right_one(void **state) {
    struct dump_bytes output;
    (void)state;
    journal_log_epoch(&own, 1, &journal_log_genesis, 1, false);
    journal_log_body(&own, own.next[0], 77);
    assert_int_equal(salvage(&own, NULL, &output), 0);
    assert_chain(&output, 1, 1);
    dump_bytes_free(&output);
}

static void a_body_without_its_epoch_is_offered(void **state) {
    struct dump_bytes offer, output;
    (void)state;
    journal_log_body(&peer, peer.next[0], 1);
    assert_int_equal(salvage(&peer, NULL, &offer), 0);
    const struct wire_salvage *head = (const void *)offer.at;
    assert_int_equal(head->last_seq, 0);
    assert_int_equal(offer.count, sizeof *head + head->loose_bytes);
    assert_int_equal(((const struct wire_record_body *)(head + 1))->id, peer.next[0]);

    journal_log_fill(&own, 1);
    offer.count--;
    assert_int_equal(salvage(&own, &offer, &output), MRN_ERR_CORRUPT);
    ((struct wire_salvage *)offer.at)->loose_bytes--;
    assert_int_equal(salvage(&own, &offer, &output), MRN_ERR_CORRUPT);
    dump_bytes_free(&offer);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(leaves_out_replaced_branches, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_offer_bridges_a_hole, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_later_body_does_not_hide_the_right_one, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_body_without_its_epoch_is_offered, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_greater_offer_stands, set_up, tear_down)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
