/* Tests of messenger.v1.Messenger: maroonctl app test */
#include "messenger.h"

#include <maroon/test.h>

static uint64_t wait_for_next(uint64_t after) {
    return mrn_begin(messenger_next,
                     &(struct messenger_next_request){.room = "tea", .after = after});
}

static void say(const char *text) {
    struct messenger_message message = {.room = "tea", .from = "ann"};
    mrn_copy(message.text, text);
    mrn_call_ok(messenger_send, &message, &message);
}

MRN_TEST(recent_messages_come_last_first_and_in_pages) {
    struct messenger_recent_request request = {.room = "tea"};
    struct messenger_messages got;
    mrn_call_ok(messenger_recent, &request, &got);
    mrn_check_equal(got.messages_count, 0);
    for (uint32_t i = 0; i < 25; i++)
        say("hello");
    mrn_call_ok(messenger_recent, &request, &got);
    mrn_check_equal(got.messages_count, 20);
    mrn_check_equal(got.messages[0].number, 25);
    strcpy(request.page_token, got.next_page_token);
    mrn_call_ok(messenger_recent, &request, &got);
    mrn_check_equal(got.messages_count, 5);
    mrn_check_equal(got.messages[0].number, 5);
}

MRN_TEST(all_members_get_the_next_message) {
    uint64_t members[100];
    struct messenger_messages got;
    for (uint32_t i = 0; i < MRN_COUNT(members); i++)
        members[i] = wait_for_next(0);
    mrn_time_skip(30 * MRN_SECOND);
    for (uint32_t i = 0; i < MRN_COUNT(members); i++)
        mrn_check(mrn_waits(members[i]));
    say("is anybody there?");
    for (uint32_t i = 0; i < MRN_COUNT(members); i++) {
        mrn_check(!mrn_waits(members[i]));
        mrn_check_code(mrn_await(messenger_next, members[i], &got), MRN_CODE_OK);
        mrn_check_equal(got.messages_count, 1);
        mrn_check_equal(got.messages[0].text, "is anybody there?");
    }
}

MRN_TEST(nobody_waits_for_what_is_there) {
    struct messenger_messages got;
    say("one");
    say("two");
    uint64_t member = wait_for_next(1);
    mrn_check(!mrn_waits(member));
    mrn_check_code(mrn_await(messenger_next, member, &got), MRN_CODE_OK);
    mrn_check_equal(got.messages_count, 1);
    mrn_check_equal(got.messages[0].number, 2);
}

MRN_TEST(a_quiet_room_has_an_empty_list) {
    struct messenger_messages got;
    uint64_t member = wait_for_next(0);
    mrn_time_skip(59 * MRN_SECOND);
    mrn_check(mrn_waits(member));
    mrn_time_skip(2 * MRN_SECOND);
    mrn_check_code(mrn_await(messenger_next, member, &got), MRN_CODE_OK);
    mrn_check_equal(got.messages_count, 0);
}
