/* Machine code is made beside who asks for it, once for each code, at the node's priority; what nobody
 * lists any more is closed. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cmocka.h>

#include "dataplane/stages/compiler.h"

static _Atomic uint32_t made, closed, cleaned, priority, checked;

/* '?' is no application, and for '!' there is no memory. */
static enum compiler_verdict check(const void *file, size_t file_bytes, char *ret_error) {
    char first = *(const char *)file;
    (void)file_bytes;
    atomic_fetch_add(&checked, 1);
    if (first == '?' || first == '!')
        (void)snprintf(ret_error, COMPILER_ERROR_BYTES, "as it was told");
    return first == '?' ? COMPILER_REFUSED : first == '!' ? COMPILER_LATER : COMPILER_RIGHT;
}

/* A file that begins with '-' cannot be translated. */
static void *make(const void *file, size_t file_bytes, const char *directory, char *ret_error) {
    errno = 0;
    atomic_store(&priority, (uint32_t)getpriority(PRIO_PROCESS, (id_t)syscall(SYS_gettid)));
    assert_string_equal(directory, "/here");
    atomic_fetch_add(&made, 1);
    if (strchr("-?!", *(const char *)file)) {
        (void)snprintf(ret_error, COMPILER_ERROR_BYTES, "no compiler");
        return NULL;
    }
    char *machine = malloc(file_bytes);
    assert_non_null(machine);
    return memcpy(machine, file, file_bytes);
}

static void end(void *machine) {
    atomic_fetch_add(&closed, 1);
    free(machine);
}

static void clean(const char *directory, uint64_t extra_s) {
    assert_int_equal(extra_s, 7);
    assert_string_equal(directory, "/here");
    atomic_fetch_add(&cleaned, 1);
}

static void wait_for(const _Atomic uint32_t *count, uint32_t value) {
    while (atomic_load(count) != value)
        (void)usleep(100);
}

static void test_made_once_and_closed(void **state) {
    (void)state;
    const struct compiler_maker maker = {check, make, end, clean};
    const struct wire_hash a = {{1}}, b = {{2}};
    struct compiler_thread *compiler;
    assert_int_equal(compiler_open(&maker, "/here", &compiler), 0);
    assert_null(compiler_find(compiler, &a));
    char file[] = "code";
    compiler_want(compiler, &a, file, sizeof file);
    file[0] = '-'; /* it was copied */
    compiler_want(compiler, &a, file, sizeof file);
    while (!compiler_find(compiler, &a))
        (void)usleep(100);
    assert_string_equal(compiler_find(compiler, &a), "code");
    assert_int_equal(atomic_load(&checked), 0); /* opening has validated it */
    assert_int_equal((int)atomic_load(&priority), getpriority(PRIO_PROCESS, 0));

    compiler_want(compiler, &b, "-", 2);
    while (compiler_news(compiler) != 2)
        (void)usleep(100);
    assert_null(compiler_find(compiler, &b));
    assert_string_equal(compiler_error(compiler, &b), "no compiler");
    compiler_want(compiler, &b, "-", 2); /* again only after a while */
    assert_int_equal(atomic_load(&made), 2);

    compiler_keep_only(compiler, &b, 1);
    assert_non_null(compiler_find(compiler, &a)); /* it was looked up before */
    compiler_keep_only(compiler, &b, 1);
    compiler_keep_only(compiler, &b, 1);
    assert_null(compiler_find(compiler, &a));
    wait_for(&closed, 1);
    compiler_want(compiler, &a, "code", 5); /* it can come back */
    while (!compiler_find(compiler, &a))
        (void)usleep(100);
    compiler_keep_files(compiler, 7);
    compiler_clean(compiler);
    wait_for(&cleaned, 1);
    compiler_clean(compiler); /* again only after a while */
    compiler_close(compiler);
    assert_int_equal(atomic_load(&cleaned), 1);
    assert_int_equal(atomic_load(&closed), 2);
}

/* A file that is wrong is told from one that nobody could look at. */
static void test_what_is_refused_stays_so(void **state) {
    (void)state;
    const struct compiler_maker maker = {check, make, end, clean};
    const struct wire_hash a = {{1}}, b = {{2}};
    struct compiler_thread *compiler;
    assert_int_equal(compiler_open(&maker, "/here", &compiler), 0);
    compiler_want(compiler, &a, "?", 2);
    assert_false(compiler_refused(compiler, &b));
    compiler_want(compiler, &b, "!", 2);
    while (compiler_news(compiler) != 2)
        (void)usleep(100);
    assert_true(compiler_refused(compiler, &a));
    assert_false(compiler_refused(compiler, &b));
    assert_null(compiler_find(compiler, &a));
    assert_null(compiler_find(compiler, &b));
    assert_string_equal(compiler_error(compiler, &a), "as it was told");
    compiler_close(compiler);
}

int main(void) {
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_made_once_and_closed),
                                       cmocka_unit_test(test_what_is_refused_stays_so)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
