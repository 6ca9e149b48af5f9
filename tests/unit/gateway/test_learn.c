/* A gateway never takes the silence of nodes for an answer. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdatomic.h>
#include <time.h>

#include "applications/applications.h"
#include "gateway/server/learn.h"
#include "maroon/error.h"
#include "proto/wire_served.h"

static _Atomic uint32_t read_count;
static _Atomic bool responds;

/* Nodes that have no applications. */
int mrn_gateway_read(struct mrn_gateway *gateway, const struct mrn_gateway_read *read,
                     mrn_gateway_callback callback, void *user) {
    (void)gateway;
    (void)read;
    const struct wire_served_head head = {.count = 0};
    read_count++;
    callback(user, &(struct mrn_gateway_answer){.error = responds ? 0 : MRN_ERR_UNAVAILABLE,
                                                .bytes = (const uint8_t *)&head,
                                                .length_bytes = sizeof head});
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

/* A slow node would have its services answered with 404. */
static void test_only_a_response_settles_the_services(void **state) {
    (void)state;
    char text[CATALOG_TEXT_BYTES];
    assert_true(learn_begin("", text));
    assert_true(learn_start(NULL, resume));
    while (read_count < 10)
        pause_ms(10);
    assert_false(learn_settled());
    responds = true;
    while (!learn_settled())
        pause_ms(10);
    learn_stop();
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_a_response_settles_the_services),
    };
    return cmocka_run_group_tests_name("gateway_learn", tests, NULL, NULL);
}
