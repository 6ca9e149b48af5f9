/* Opens, drives and closes a connection. */
#include "gateway/connection/connection.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/fork_guard.h"
#include "common/signals.h"
#include "config/config.h"
#include "gateway/net_open.h"
#include "proto/minmax.h"

#define TICK_BUSY_US 1000 /* while calls wait for their turn */
#define TICK_CONNECTING_US NET_HELLO_MIN_US
#define TICK_IDLE_US 100000 /* for the timers of sessions and channels */
#define TICK_BLIND_US 50    /* with calls in flight, and no descriptor to wait for */
#define SPIN_US 200         /* a result that takes longer is worth the cost of a wake-up */
#define SPIN_CALLS_MAX 16 /* with more in flight, the nodes have work while this thread wakes up */
#define SIGNALS_US 1000   /* how long a signal may wait for a thread that does not sleep */
#define CLOSE_CONNECT_US 1000000

/* ---- child processes ---- */

static uint32_t fork_depth; /* changes only in a new child, which has one thread */
static bool counts_forks;

static void count_fork(void) {
    fork_depth++;
}

static void start_counting_forks(void) {
    counts_forks = pthread_atfork(NULL, NULL, count_fork) == 0;
}

/* A child would use the parent's ids and socket, and the parent would get its results. */
bool mrn_client_is_inherited(const struct mrn_client *client) {
    return client->fork_depth != fork_depth;
}

/* ---- opening ---- */

static int open_gateway(struct mrn_client *client, const char *const settings[],
                        struct config *parsed, char *ret_error) {
    struct mrn_gateway_config config;
    int error = gateway_net_open(settings, parsed, &config, &client->net, ret_error);
    if (error)
        return error;
    error = gateway_open_polled(&config, client->net, true, &client->gateway);
    if (error) {
        snprintf(ret_error, MRN_CLIENT_ERROR_BYTES, "cannot open the connection: %s",
                 mrn_error_text(error));
        gateway_net_close(client->net);
        return error;
    }

    struct mrn_gateway *g = client->gateway;
    mrn_gateway_follow(g);
    gateway_watch_limits(g, parsed->watch_interval_ms, parsed->watch_reads_per_s);
    g->reads.wanted = true; /* the first read need not wait for a probe */
    return 0;
}

int mrn_client_open(const char *const settings[], struct mrn_client **ret_client,
                    char ret_error[MRN_CLIENT_ERROR_BYTES]) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, start_counting_forks);

    char ignored[MRN_CLIENT_ERROR_BYTES];
    char *text = ret_error ? ret_error : ignored;
    struct mrn_client *client = calloc(1, sizeof *client);
    struct config *parsed = malloc(sizeof *parsed);
    int error = MRN_ERR_NO_MEMORY;
    *ret_client = NULL;
    text[0] = '\0';
    fork_guard_enter();
    if (client && parsed && counts_forks)
        error = open_gateway(client, settings, parsed, text);
    else
        snprintf(text, MRN_CLIENT_ERROR_BYTES, "cannot open the connection: out of memory");
    fork_guard_leave();
    free(parsed);
    if (error) {
        free(client);
        return error;
    }

    client->fork_depth = fork_depth;
    STAILQ_INIT(&client->results);
    pthread_cond_init(&client->watch_returned, NULL);
    *ret_client = client;
    return 0;
}

int mrn_client_start_thread(struct mrn_client *client) {
    struct mrn_gateway *g = client->gateway;
    if (mrn_client_is_inherited(client))
        return MRN_ERR_CLOSED;
    if (!g->is_polled || connection_is_driver(client) || !STAILQ_EMPTY(&client->results))
        return MRN_ERR_INVALID;
    client->pool.mutex = &g->mutex;
    const int error = gateway_start_thread(g);
    if (error)
        client->pool.mutex = NULL;
    return error;
}

/* ---- callbacks ---- */

struct queued_result {
    STAILQ_ENTRY(queued_result) link;
    struct client_closure closure;
    const bool *is_unwanted;
    struct mrn_client_result result;
    uint8_t bytes[]; /* the response, and then the message */
};

static bool is_library_thread(const struct mrn_client *client) {
    const struct mrn_gateway *g = client->gateway;
    return !g->is_polled && pthread_equal(pthread_self(), g->thread);
}

static void free_running_result(struct mrn_client *client) {
    if (client->running_result)
        call_pool_give(&client->pool, client->running_result);
    client->running_result = NULL;
}

bool connection_is_driver(struct mrn_client *client) {
    if (is_library_thread(client))
        return true;
    if (stack_mark_is_set(&client->callbacks) && !stack_mark_is_running(&client->callbacks)) {
        free_running_result(client);
        client->is_polling = false;
    }
    return client->is_polling;
}

static void run_queue(struct mrn_client *client) {
    struct queued_result *next;
    while (!mrn_client_is_inherited(client) && (next = STAILQ_FIRST(&client->results)) != NULL) {
        STAILQ_REMOVE_HEAD(&client->results, link);
        client->running_result = next;
        if (!next->is_unwanted || !*next->is_unwanted) {
            client->callback_count++;
            next->closure.deliver(&next->closure, &next->result);
        }
        free_running_result(client);
    }
}

/* Between passes, where a callback may leave without returning. */
[[gnu::noinline]] static void run_callbacks(struct mrn_client *client) {
    client->callbacks = STACK_MARK_HERE;
    run_queue(client);
    stack_mark_clear(&client->callbacks);
}

static bool enqueue(struct mrn_client *client, const struct client_closure *closure,
                    const struct mrn_client_result *result, const bool *is_unwanted) {
    const size_t message_bytes = strlen(result->message) + 1;
    struct queued_result *queued =
        call_pool_take(&client->pool, sizeof *queued + result->length_bytes + message_bytes);
    if (!queued)
        return false;

    *queued =
        (struct queued_result){.closure = *closure, .is_unwanted = is_unwanted, .result = *result};
    queued->result.bytes = memcpy(queued->bytes, result->bytes, result->length_bytes);
    queued->result.message =
        memcpy(queued->bytes + result->length_bytes, result->message, message_bytes);
    STAILQ_INSERT_TAIL(&client->results, queued, link);
    return true;
}

/* Without memory for the copy, the callback runs inside the pass. If it does not return then, the
 * connection stays busy, and so refuses all further use. */
void connection_deliver(struct mrn_client *client, const struct client_closure *closure,
                        const struct mrn_client_result *result, const bool *is_unwanted) {
    const bool is_on_thread = is_library_thread(client);
    if (!is_on_thread && enqueue(client, closure, result, is_unwanted))
        return;

    run_queue(client);
    if (is_on_thread || !is_unwanted || !*is_unwanted) {
        client->callback_count++;
        closure->deliver(closure, result);
    }
    /* The callback has forked. The child's copy of this thread must not take the parent's packets. */
    if (is_on_thread && mrn_client_is_inherited(client))
        pthread_exit(NULL);
}

/* ---- waiting ---- */

/* When the next pass is due if no packet arrives. */
static uint64_t next_pass_us(const struct mrn_gateway *g) {
    if (g->incoming.first || g->has_backlog || port_has_work(&g->port))
        return 0;
    uint64_t tick_us = TICK_IDLE_US;
    if (g->waiting.count || g->queries.count)
        tick_us = TICK_BUSY_US;
    else if (!g->facts.ready)
        tick_us = TICK_CONNECTING_US;

    uint64_t due_us = min_of(g->now_us + tick_us, g->expires_us);
    due_us = min_of(due_us, gateway_core_deadline_us(g->core));
    due_us = min_of(due_us, gateway_reads_deadline_us(&g->reads));
    due_us = min_of(due_us, gateway_tasks_deadline_us(&g->tasks));
    return min_of(due_us, gateway_watches_deadline_us(&g->watches));
}

static bool should_spin(struct mrn_gateway *g, uint64_t since_us, uint64_t now_us) {
    if (g->config.busy || gateway_must_poll(g, now_us))
        return true;
    const uint32_t in_flight = g->outstanding.count + g->reading.count;
    return g->expects && in_flight <= SPIN_CALLS_MAX && now_us - since_us < SPIN_US &&
           !contention_is_high(&g->contention, g->now_us * 1000);
}

struct wait {
    uint64_t since_us, until_us;
    const sigset_t *user_mask; /* NULL: a signal does not end the wait */
    uint64_t signals_due_us;
    bool is_interrupted;
};

/* The only place where a handler can run during the wait. Returns whether a descriptor is readable. */
static bool poll_with_signals(struct wait *wait, struct pollfd *fds, nfds_t count,
                              uint64_t timeout_us) {
    const struct timespec timeout = {(time_t)(timeout_us / 1000000),
                                     (long)(timeout_us % 1000000) * 1000};
    const int ready = ppoll(fds, count, &timeout, wait->user_mask);
    wait->is_interrupted |= ready < 0 && errno == EINTR;
    return ready > 0;
}

static bool is_interrupted(struct wait *wait, uint64_t now_us) {
    if (wait->user_mask && now_us >= wait->signals_due_us) {
        wait->signals_due_us = now_us + SIGNALS_US;
        (void)poll_with_signals(wait, NULL, 0, 0);
    }
    return wait->is_interrupted;
}

/* On a fabric without a descriptor, net_wait sleeps for a millisecond at most. */
static bool sleep_for_packets(struct mrn_gateway *g, struct wait *wait, uint32_t timeout_us) {
    struct pollfd fds[] = {{.fd = net_endpoint_fd(g->port.endpoint), .events = POLLIN},
                           {.fd = g->sleeper.fd, .events = POLLIN}};
    if (!wait->user_mask || fds[0].fd < 0 || net_endpoint_has_work(g->port.endpoint))
        return net_wait(g->net, 0, timeout_us, &g->sleeper.fd, 1);
    const bool woken = poll_with_signals(wait, fds, 2, timeout_us);
    (void)net_look(g->net, 0); /* the next receive trusts the last look */
    return woken;
}

/* Returns when a packet may have arrived, a pass is due, or a signal handler has run. */
static void wait_for_packets(struct mrn_gateway *g, struct wait *wait) {
    const uint64_t due_us = min_of(next_pass_us(g), wait->until_us);
    uint64_t now_us = gateway_clock_us();
    while (now_us < due_us && should_spin(g, wait->since_us, now_us)) {
        if (g->config.busy)
            now_us = gateway_clock_us();
        else /* a node may share this core */
            now_us = contention_yield(&g->contention, now_us * 1000) / 1000;
        if (is_interrupted(wait, now_us) || net_look(g->net, 0) || port_has_work(&g->port))
            return;
    }
    if (now_us >= due_us)
        return;

    bool woken = false;
    sleeper_begin(&g->sleeper);
    if (!port_has_work(&g->port))
        woken = sleep_for_packets(g, wait, (uint32_t)(due_us - now_us));
    sleeper_end(&g->sleeper, woken);
}

static bool has_result(const struct mrn_client *client) {
    return client->callback_count || !STAILQ_EMPTY(&client->results);
}

/* A handler that ran during a pass or a spin would go unnoticed, so signals are blocked there. */
static void wait_for_result(struct mrn_client *client, uint64_t timeout_us, bool heeds_signals) {
    struct mrn_gateway *g = client->gateway;
    struct wait wait = {.since_us = g->now_us,
                        .until_us = g->now_us + min_of(timeout_us, UINT64_MAX - g->now_us),
                        .signals_due_us = g->now_us + SIGNALS_US};
    sigset_t blocked, user_mask;
    if (heeds_signals) {
        signals_asynchronous(&blocked);
        pthread_sigmask(SIG_BLOCK, &blocked, &user_mask);
        wait.user_mask = &user_mask;
    }

    while (!has_result(client) && g->now_us < wait.until_us && !is_interrupted(&wait, g->now_us)) {
        wait_for_packets(g, &wait);
        gateway_pass(g);
    }
    if (heeds_signals)
        pthread_sigmask(SIG_SETMASK, &user_mask, NULL);
}

/* ---- closing ---- */

static bool has_calls_but_no_range(struct mrn_client *client) {
    struct mrn_gateway *g = client->gateway;
    gateway_lock(g);
    const bool waits = client->open_calls > 0 && !g->facts.ready && !g->closing;
    gateway_unlock(g);
    return waits;
}

/* A new connection cannot send its queued calls until it has a key range. */
static void wait_until_connected(struct mrn_client *client) {
    struct mrn_gateway *g = client->gateway;
    struct wait wait = {.until_us = gateway_clock_us() + CLOSE_CONNECT_US};
    while (has_calls_but_no_range(client) && gateway_clock_us() < wait.until_us) {
        if (g->is_polled) {
            wait_for_packets(g, &wait);
            gateway_pass(g);
        } else {
            usleep(TICK_BUSY_US);
        }
    }
}

/* It can be repeated if one of the last callbacks does not return. */
static void stop(struct mrn_client *client) {
    if (client->gateway->is_polled)
        run_callbacks(client);
    if (mrn_client_is_inherited(client))
        return;
    wait_until_connected(client);
    mrn_gateway_stop(client->gateway);
    client->pool.mutex = NULL;
    connection_watches_end(client);
    run_callbacks(client);
}

void connection_leave(struct mrn_client *client) {
    client->is_polling = false;
    if (!client->is_closing || mrn_client_is_inherited(client))
        return;
    connection_watches_free(client);
    mrn_gateway_close(client->gateway);
    gateway_net_close(client->net);
    call_pool_close(&client->pool);
    pthread_cond_destroy(&client->watch_returned);
    free(client->waiter.buffer);
    free(client);
}

static void *close_now(void *argument) {
    struct mrn_client *client = argument;
    client->is_polling = true;
    stop(client);
    connection_leave(client);
    return NULL;
}

void mrn_client_close(struct mrn_client *client) {
    if (!client || mrn_client_is_inherited(client))
        return;
    const bool was_closing = atomic_exchange(&client->is_closing, true);
    if (!connection_is_driver(client)) {
        (void)close_now(client);
        return;
    }

    /* A poll closes the connection before it returns. The library thread cannot join itself. */
    pthread_t closer;
    if (!was_closing && is_library_thread(client) &&
        net_thread_create(client->net, &closer, close_now, client) == 0)
        pthread_detach(closer);
}

/* ---- polling ---- */

/* Returns false in a child that a callback has forked, and once a callback has closed the connection. */
static bool drive(struct mrn_client *client, uint64_t timeout_us, bool heeds_signals) {
    struct mrn_gateway *g = client->gateway;
    client->is_polling = true;
    client->callback_count = 0;
    if (!STAILQ_EMPTY(&client->results)) /* a callback of the previous poll has not returned */
        run_callbacks(client);

    if (!client->is_closing && !mrn_client_is_inherited(client)) {
        gateway_pass(g);
        if (timeout_us && !has_result(client))
            wait_for_result(client, timeout_us, heeds_signals);
        if (port_arm(&g->port))
            g->has_backlog = true;
        run_callbacks(client);
    }
    if (client->is_closing)
        stop(client);
    return !client->is_closing && !mrn_client_is_inherited(client);
}

void connection_drive_waiter(struct mrn_client *client) {
    while (drive(client, UINT64_MAX, false) && !client->waiter.is_done)
        continue;
}

int mrn_client_poll(struct mrn_client *client, uint64_t timeout_us) {
    if (mrn_client_is_inherited(client))
        return MRN_ERR_CLOSED;
    if (!client->gateway->is_polled || connection_is_driver(client))
        return MRN_ERR_INVALID;

    const bool is_open = drive(client, timeout_us, true);
    const int count = client->callback_count < INT_MAX ? (int)client->callback_count : INT_MAX;
    connection_leave(client);
    return is_open ? count : MRN_ERR_CLOSED;
}

int mrn_client_fd(const struct mrn_client *client) {
    return mrn_client_is_inherited(client) ? -1 : port_fd(&client->gateway->port);
}

uint64_t mrn_client_deadline_us(struct mrn_client *client) {
    struct mrn_gateway *g = client->gateway;
    if (!g->is_polled)
        return UINT64_MAX;
    if (mrn_client_is_inherited(client) || !STAILQ_EMPTY(&client->results))
        return 0;
    const uint64_t due_us = next_pass_us(g), now_us = gateway_clock_us();
    const uint64_t left_us = due_us > now_us ? due_us - now_us : 0;
    if (port_fd(&g->port) >= 0)
        return left_us;
    const uint64_t blind_us = g->expects ? TICK_BLIND_US : TICK_BUSY_US;
    return min_of(left_us, blind_us);
}
