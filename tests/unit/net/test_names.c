/* Names of nodes: asked again until they are known, kept when DNS forgets them, never waited for.
 */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <setjmp.h>

#include <cmocka.h>
#include <pthread.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/fork_guard.h"
#include "dataplane/net/names.h"

/* A DNS of one name, and what was told of it. */
static struct {
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    uint32_t answers[2], count, asked;
    bool stuck;
    uint32_t found, moved, lost;
    struct net_names_news last;
} dns = {.mutex = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};

static uint32_t answer(const char *host, uint32_t *ret_ipv4, uint32_t max, const char **ret_why) {
    assert_string_equal(host, "n2");
    assert_true(max >= 2);
    pthread_mutex_lock(&dns.mutex);
    dns.asked++;
    pthread_cond_broadcast(&dns.changed);
    while (dns.stuck)
        pthread_cond_wait(&dns.changed, &dns.mutex);
    memcpy(ret_ipv4, dns.answers, sizeof dns.answers);
    uint32_t count = dns.count;
    pthread_mutex_unlock(&dns.mutex);
    *ret_why = "no such name";
    return count;
}

static void told(void *context, const struct net_names_news *news) {
    assert_ptr_equal(context, &dns);
    pthread_mutex_lock(&dns.mutex);
    dns.last = *news;
    *(news->why ? &dns.lost : news->was ? &dns.moved : &dns.found) += 1;
    pthread_cond_broadcast(&dns.changed);
    pthread_mutex_unlock(&dns.mutex);
}

static void set(uint32_t count, uint32_t first, uint32_t second) {
    pthread_mutex_lock(&dns.mutex);
    dns.count = count;
    dns.answers[0] = first;
    dns.answers[1] = second;
    pthread_mutex_unlock(&dns.mutex);
}

/* Until a number has grown to this much. */
static void wait_for(const uint32_t *number, uint32_t least) {
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += 60;
    pthread_mutex_lock(&dns.mutex);
    while (*number < least)
        assert_int_equal(pthread_cond_timedwait(&dns.changed, &dns.mutex, &until), 0);
    pthread_mutex_unlock(&dns.mutex);
}

static struct net_names *opened(void) {
    struct net_names_config c = {
        .count = 3, .hosts = {"", "", "n2"}, .told = told, .context = &dns, .resolve = answer};
    struct net_names *names = NULL;
    dns.asked = dns.found = dns.moved = dns.lost = 0;
    assert_int_equal(net_names_open(&c, &names), 0);
    return names;
}

static void asks_until_it_knows_and_then_keeps_it(void **state) {
    (void)state;
    set(0, 0, 0);
    struct net_names *names = opened();
    assert_false(net_names_wait(names, 60000)); /* all were asked, none is known */
    assert_int_equal(net_names_found(names, 2), 0);
    wait_for(&dns.lost, 1);
    assert_string_equal(dns.last.why, "no such name");
    set(1, 0x0a000002, 0);
    wait_for(&dns.found, 1);
    assert_int_equal(net_names_found(names, 2), 0x0a000002);
    assert_true(net_names_wait(names, 0));
    set(0, 0, 0); /* the node is down, and with it its name */
    net_names_want(names, 2);
    wait_for(&dns.lost, 2);
    assert_int_equal(net_names_found(names, 2), 0x0a000002);
    set(1, 0x0a000016, 0);
    wait_for(&dns.moved, 1);
    assert_int_equal(net_names_found(names, 2), 0x0a000016);
    assert_int_equal(dns.last.was, 0x0a000002);
    net_names_close(names);
}

static void keeps_one_of_several_while_it_is_heard(void **state) {
    (void)state;
    set(2, 0x0a000002, 0x0a000003);
    struct net_names *names = opened();
    assert_true(net_names_wait(names, 60000));
    assert_int_equal(net_names_found(names, 2), 0x0a000002);
    set(2, 0x0a000003, 0x0a000002); /* answers take turns */
    net_names_want(names, 2);       /* and now it is silent there */
    wait_for(&dns.asked, 2);
    net_names_want(names, 2); /* the next question begins when the last answer is in */
    wait_for(&dns.asked, 3);
    assert_true(dns.moved == 0); /* both were known to be its own */
    net_names_close(names);
}

static void a_stuck_resolver_is_waited_for_by_nobody(void **state) {
    (void)state;
    set(1, 0x0a000002, 0);
    dns.stuck = true;
    struct net_names *names = opened();
    wait_for(&dns.asked, 1);
    assert_false(net_names_wait(names, 1));
    net_names_want(names, 2);
    assert_int_equal(net_names_found(names, 2), 0);
    net_names_close(names);
    pthread_mutex_lock(&dns.mutex);
    dns.stuck = false;
    pthread_cond_broadcast(&dns.changed);
    pthread_mutex_unlock(&dns.mutex);
    assert_int_equal(dns.found, 0); /* nothing is told after the end */
}

static pthread_mutex_t resolver_lock = PTHREAD_MUTEX_INITIALIZER;

static uint32_t answer_under_lock(const char *host, uint32_t *ret_ipv4, uint32_t max,
                                  const char **ret_why) {
    pthread_mutex_lock(&resolver_lock);
    const uint32_t count = answer(host, ret_ipv4, max, ret_why);
    usleep(100000);
    pthread_mutex_unlock(&resolver_lock);
    return count;
}

/* Returns whether the child finds the resolver's lock free. */
static bool fork_and_lock(void) {
    int status = -1;
    const pid_t child = fork();
    if (child == 0)
        _exit(pthread_mutex_trylock(&resolver_lock) != 0);
    assert_int_equal(waitpid(child, &status, 0), child);
    return status == 0;
}

static void a_fork_waits_for_a_lookup_unless_it_is_stuck(void **state) {
    (void)state;
    const struct net_names_config c = {.count = 1, .hosts = {"n2"}, .resolve = answer_under_lock};
    struct net_names *names = NULL;
    set(1, 0x0a000002, 0);
    dns.asked = 0;
    dns.stuck = true;
    assert_int_equal(net_names_open(&c, &names), 0);
    wait_for(&dns.asked, 1);
    assert_false(fork_and_lock());

    pthread_mutex_lock(&dns.mutex);
    dns.stuck = false;
    pthread_cond_broadcast(&dns.changed);
    pthread_mutex_unlock(&dns.mutex);
    const uint64_t since_us = clock_read_us(CLOCK_MONOTONIC);
    assert_true(fork_and_lock() || clock_read_us(CLOCK_MONOTONIC) - since_us >= FORK_GUARD_WAIT_US);
    net_names_close(names);
}

static void asks_libc(void **state) {
    (void)state;
    struct net_names_config c = {.count = 1, .hosts = {"localhost"}};
    struct net_names *names = NULL;
    assert_int_equal(net_names_open(&c, &names), 0);
    assert_true(net_names_wait(names, 60000));
    assert_int_equal(net_names_found(names, 0), 0x7f000001);
    net_names_close(names);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(asks_until_it_knows_and_then_keeps_it),
        cmocka_unit_test(keeps_one_of_several_while_it_is_heard),
        cmocka_unit_test(a_stuck_resolver_is_waited_for_by_nobody),
        cmocka_unit_test(a_fork_waits_for_a_lookup_unless_it_is_stuck),
        cmocka_unit_test(asks_libc),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
