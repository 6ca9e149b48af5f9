/* A file comes whole into a state that takes pieces in their order only, though some get lost, and
 * goes on where the state is. The data plane's side is played here. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/loop.h"
#include "controlplane/deploy/upload.h"
#include "maroon/application.h"
#include "maroon/error.h"

enum { FILE_BYTES = 100000 };

struct state {
    struct loop *loop;
    struct mailbox *mailbox;
    struct upload *upload;
    struct codes_page page;
    struct codes_entry entry;
    uint8_t bytes[FILE_BYTES];
    uint32_t taken, lose_every; /* orders; 0: none gets lost */
};

/* The node's other work goes on while a file is checked. */
static _Atomic bool checks, may_end, is_right;

static bool check(const void *file, size_t file_bytes, char ret_error[UPLOAD_ERROR_BYTES]) {
    assert_non_null(file);
    (void)file_bytes;
    atomic_store(&checks, true);
    while (!atomic_load(&may_end))
        (void)usleep(100);
    (void)snprintf(ret_error, UPLOAD_ERROR_BYTES, "as it was told");
    return atomic_load(&is_right);
}

static void lead(struct state *s, bool leads) {
    struct mailbox_facts facts = {.role = leads ? MAILBOX_ROLE_LEADER : MAILBOX_ROLE_FOLLOWER};
    mailbox_facts_write(mailbox_status(s->mailbox), &facts);
}

static int start(void **state) {
    static struct state s;
    s = (struct state){.loop = loop_create(), .mailbox = mailbox_create(16)};
    s.page.entries = &s.entry;
    s.upload = upload_create(s.loop, s.mailbox, check);
    atomic_store(&may_end, true);
    atomic_store(&is_right, true);
    lead(&s, true);
    *state = &s;
    return s.upload ? 0 : -1;
}

static int stop(void **state) {
    struct state *s = *state;
    upload_destroy(s->upload);
    mailbox_destroy(s->mailbox);
    loop_destroy(s->loop);
    return 0;
}

static void say(struct state *s, uint64_t nonce, uint32_t code, const char *text) {
    s->page.outcomes[0] = (struct codes_outcome){.nonce = nonce, .code = code};
    (void)snprintf(s->page.outcomes[0].text, sizeof s->page.outcomes[0].text, "%s", text);
    s->page.outcome_count = 1;
}

static void take_piece(struct state *s, const struct mailbox_order *order) {
    struct codes_entry *entry = &s->page.entries[0];
    struct wire_order_piece piece;
    memcpy(&piece, order->bytes, sizeof piece);
    uint32_t bytes = order->length_bytes - (uint32_t)sizeof piece;
    assert_true(piece.offset_bytes + bytes <= FILE_BYTES);
    if (piece.offset_bytes > entry->received_bytes) {
        say(s, piece.head.nonce, MRN_CODE_OUT_OF_RANGE, "pieces before it are missing");
        return;
    }
    memcpy(s->bytes + piece.offset_bytes, order->bytes + sizeof piece, bytes);
    if (piece.offset_bytes + bytes > entry->received_bytes)
        entry->received_bytes = piece.offset_bytes + bytes;
    if (entry->received_bytes == FILE_BYTES)
        entry->status = CODES_STORED;
    say(s, piece.head.nonce, MRN_CODE_OK, "");
}

static void execute(struct state *s) {
    struct mailbox_order order;
    while (mailbox_receive_order(s->mailbox, &order)) {
        struct wire_order_offer offer;
        assert_true(wire_order_allowed(order.bytes, order.length_bytes));
        if (s->lose_every && s->taken++ % s->lose_every == 0)
            continue;
        memcpy(&offer, order.bytes, sizeof offer);
        if (offer.head.kind == WIRE_ORDER_PIECE)
            take_piece(s, &order);
        else if (s->page.count == 0)
            s->page.entries[s->page.count++] =
                (struct codes_entry){.hash = offer.code, .length_bytes = offer.length_bytes};
    }
    struct codes *codes = mailbox_codes(s->mailbox);
    struct codes_page *page = codes_write_begin(codes, 1);
    assert_non_null(page);
    if (s->page.count > 0)
        codes_write_entry(codes, &s->entry);
    page->outcome_count = s->page.outcome_count;
    page->outcomes[0] = s->page.outcomes[0];
    codes_write_end(codes);
}

static uint8_t *file_make(struct wire_hash *ret_code) {
    uint8_t *file = malloc(FILE_BYTES);
    assert_non_null(file);
    for (uint32_t i = 0; i < FILE_BYTES; i++)
        file[i] = (uint8_t)(i * 2654435761u >> 24);
    *ret_code = wire_hash_blake2b(file, FILE_BYTES);
    return file;
}

static void run_to_the_end(struct state *s) {
    struct wire_hash code;
    while (upload_runs(s->upload, &code)) {
        execute(s);
        loop_run_once(s->loop, 10);
    }
}

static void test_lost_pieces_come_again(void **state) {
    struct state *s = *state;
    struct wire_hash code;
    s->lose_every = 40;
    assert_int_equal(upload_begin(s->upload, file_make(&code), FILE_BYTES, &code), 0);
    assert_int_equal(upload_begin(s->upload, file_make(&code), FILE_BYTES, &code),
                     0); /* the same */
    struct wire_hash other = {{7}};
    assert_int_equal(upload_begin(s->upload, malloc(1), 1, &other), MRN_ERR_EXISTS);
    run_to_the_end(s);
    assert_string_equal(upload_error(s->upload), "");
    struct wire_hash whole = wire_hash_blake2b(s->bytes, FILE_BYTES);
    assert_memory_equal(&whole, &code, sizeof code);
}

static void test_the_next_leader_goes_on(void **state) {
    struct state *s = *state;
    struct wire_hash code;
    assert_int_equal(upload_begin(s->upload, file_make(&code), FILE_BYTES, &code), 0);
    while (s->page.entries[0].received_bytes < FILE_BYTES / 2) {
        execute(s);
        loop_run_once(s->loop, 10);
    }
    lead(s, false);
    run_to_the_end(s);
    assert_string_equal(upload_error(s->upload), "another node leads now: upload it there");
    lead(s, true); /* as another one: it finds what is there, and sends the rest */
    memset(s->bytes, 0, FILE_BYTES / 4);
    assert_int_equal(upload_begin(s->upload, file_make(&code), FILE_BYTES, &code), 0);
    run_to_the_end(s);
    assert_string_equal(upload_error(s->upload), "");
    assert_int_equal(s->bytes[100], 0); /* the beginning was not sent again */
}

static void test_a_refusal_ends_it(void **state) {
    struct state *s = *state;
    struct wire_hash code;
    struct mailbox_order order;
    struct wire_order_head head;
    assert_int_equal(upload_begin(s->upload, file_make(&code), FILE_BYTES, &code), 0);
    while (!mailbox_receive_order(s->mailbox, &order))
        loop_run_once(s->loop, 10);
    memcpy(&head, order.bytes, sizeof head);
    say(s, head.nonce, MRN_CODE_RESOURCE_EXHAUSTED, "no room");
    run_to_the_end(s);
    assert_string_equal(upload_error(s->upload), "no room");
}

static void test_a_wrong_file_is_not_sent(void **state) {
    struct state *s = *state;
    struct wire_hash code;
    struct mailbox_order order;
    atomic_store(&checks, false);
    atomic_store(&may_end, false);
    atomic_store(&is_right, false);
    assert_int_equal(upload_begin(s->upload, file_make(&code), FILE_BYTES, &code), 0);
    while (!atomic_load(&checks))
        loop_run_once(s->loop, 10);
    loop_run_once(s->loop, 10);
    assert_true(upload_runs(s->upload, &code));
    atomic_store(&may_end, true);
    run_to_the_end(s);
    assert_string_equal(upload_error(s->upload), "as it was told");
    assert_false(mailbox_receive_order(s->mailbox, &order));
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_lost_pieces_come_again, start, stop),
        cmocka_unit_test_setup_teardown(test_the_next_leader_goes_on, start, stop),
        cmocka_unit_test_setup_teardown(test_a_refusal_ends_it, start, stop),
        cmocka_unit_test_setup_teardown(test_a_wrong_file_is_not_sent, start, stop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
