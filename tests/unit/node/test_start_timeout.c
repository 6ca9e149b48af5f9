/* A start that keeps working asks the service manager for more time. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "node/start_timeout.h"

static void test_only_work_extends_the_timeout(void **state) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct start_timeout timeout;
    char name[64], message[64] = "";
    (void)state;
    const int length = snprintf(name, sizeof name, "@maroon-test-%d", (int)getpid());
    memcpy(address.sun_path + 1, name + 1, (size_t)length - 1);
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    assert(fd >= 0);
    assert_int_equal(bind(fd, (const struct sockaddr *)&address,
                          (socklen_t)(offsetof(struct sockaddr_un, sun_path) + (size_t)length)),
                     0);
    assert_int_equal(setenv("NOTIFY_SOCKET", name, 1), 0);
    start_timeout_begin(&timeout);
    while (recv(fd, message, sizeof message - 1, 0) < 0)
        continue;
    assert_string_equal(message, "EXTEND_TIMEOUT_USEC=60000000");
    do /* it stops asking when the work stops */
        (void)usleep(1500000);
    while (recv(fd, message, sizeof message - 1, 0) > 0);
    start_timeout_end(&timeout);
    close(fd);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_only_work_extends_the_timeout)};
    return cmocka_run_group_tests_name("start_timeout", tests, NULL, NULL);
}
