/* When a gateway takes the silence of nodes for an answer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdatomic.h>
#include <time.h>

#include "applications/applications.h"
#include "gateway/client_system.h"
#include "gateway/server/learn.h"
#include "maroon/error.h"

static _Atomic bool newer;

/* Nodes that lead and execute, and answer no question. */
bool gateway_heard_newer(struct mrn_gateway *gateway) {
    (void)gateway;
    return newer;
}

void mrn_gateway_facts(struct mrn_gateway *gateway, struct mrn_gateway_facts *ret_facts) {
    (void)gateway;
    *ret_facts = (struct mrn_gateway_facts){.ready = true};
}

int mrn_gateway_read(struct mrn_gateway *gateway, const struct mrn_gateway_read *read,
                     mrn_gateway_callback callback, void *user) {
    (void)gateway;
    (void)read;
    callback(user, &(struct mrn_gateway_answer){.error = MRN_ERR_UNAVAILABLE});
    return 0;
}

const struct mrn_application *const *applications_list(uint32_t *ret_count) {
    *ret_count = 0;
    return NULL;
}

const struct mrn_application *const *applications_built_in(uint32_t *ret_count) {
    return applications_list(ret_count);
}

const void *applications_schema_of(const struct mrn_application *application, size_t *ret_bytes) {
    (void)application;
    *ret_bytes = 0;
    return NULL;
}

static void resume(struct request *request) {
    (void)request;
}

static void pause_ms(long ms) {
    struct timespec left = {ms / 1000, ms % 1000 * 1000000};
    while (nanosleep(&left, &left) && errno == EINTR)
        ;
}

/* A node that knows the question and is slow would have its services answered with 404. */
static void test_silence_is_an_answer_of_old_nodes_alone(void **state) {
    (void)state;
    char text[CATALOG_TEXT_BYTES];
    newer = true;
    assert_true(learn_begin("", text));
    assert_true(learn_start(NULL, resume));
    pause_ms(3000);
    assert_false(learn_settled());
    newer = false;
    while (!learn_settled())
        pause_ms(10);
    learn_stop();
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_silence_is_an_answer_of_old_nodes_alone),
    };
    return cmocka_run_group_tests_name("gateway_learn", tests, NULL, NULL);
}
