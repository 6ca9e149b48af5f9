/* A program with several connections of libmaroon, for network/connections.py. It reads one command
 * from each line of standard input, and prints one line in response:
 *
 *   connect SLOT SETTING...                 prints ok, or the error
 *   open SLOT SETTING...                    the same, and starts the library's thread
 *   connect-in-child SLOT SETTING...        connects in a child of fork, which then exits
 *   start-thread SLOT, descriptor SLOT      after connect
 *   deposit SLOT                            ok if it executed. A new thread polls, unless the library's does
 *   close SLOT
 *   cycle THREADS COUNT CALLS SETTING...    each thread opens, deposits and closes COUNT times,
 *                                           with and without the library's thread in turn
 *   own-eal                                 starts an EAL of the program's own, or checks it
 *   state                                   what a library must not change, and the bytes in the heap
 */
#include <malloc.h>
#include <poll.h>
#include <pthread.h>
#include <rte_eal.h>
#include <rte_lcore.h>
#include <rte_malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <maroon/client.h>

#define SLOTS_MAX 64
#define WORDS_MAX 32
#define OK "ok"
#define TIMEOUT_US 100000000
#define DEPOSIT "\x08\x01\x10\x01" /* 1 into account 1 */

struct connection {
    struct mrn_client *client;
    bool has_thread;
    const char *result;
    char error[MRN_CLIENT_ERROR_BYTES];
};

struct cycles {
    pthread_t thread;
    unsigned long count, calls;
    const char *const *settings;
    struct connection connection;
};

static const char *connect_client(struct connection *connection, const char *const settings[]) {
    connection->has_thread = false;
    return mrn_client_open(settings, &connection->client, connection->error) ? connection->error
                                                                             : OK;
}

static const char *start_thread(struct connection *connection) {
    connection->has_thread = mrn_client_start_thread(connection->client) == 0;
    return connection->has_thread ? OK : "no thread";
}

static const char *open_connection(struct connection *connection, const char *const settings[]) {
    const char *result = connect_client(connection, settings);
    return strcmp(result, OK) == 0 ? start_thread(connection) : result;
}

static const char *connect_in_child(struct connection *connection, const char *const settings[]) {
    char *shared = mmap(NULL, sizeof connection->error, PROT_READ | PROT_WRITE,
                        MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    const pid_t child = shared == MAP_FAILED ? -1 : fork();
    if (child == 0) {
        snprintf(shared, sizeof connection->error, "%s", connect_client(connection, settings));
        _exit(0);
    }
    if (child < 0 || waitpid(child, NULL, 0) != child)
        abort();
    memcpy(connection->error, shared, sizeof connection->error);
    munmap(shared, sizeof connection->error);
    return connection->error;
}

static const char *close_connection(struct connection *connection) {
    mrn_client_close(connection->client);
    connection->client = NULL;
    return OK;
}

static struct mrn_client_request deposit_request(void) {
    return (struct mrn_client_request){
        mrn_client_method_of("bank.v1.Bank", "Deposit"), DEPOSIT, 4, {.timeout_us = TIMEOUT_US}};
}

static void take_result(void *user, const struct mrn_client_result *result) {
    struct connection *connection = user;
    connection->result = result->effect == MRN_EFFECT_APPLIED ? OK : "failed";
}

static void *deposit_in_event_loop(void *argument) {
    struct connection *connection = argument;
    struct mrn_client *client = connection->client;
    const struct mrn_client_request request = deposit_request();
    connection->result =
        mrn_client_submit(client, &request, take_result, connection) ? "not submitted" : NULL;
    while (!connection->result) {
        struct pollfd fd = {.fd = mrn_client_fd(client), .events = POLLIN};
        (void)poll(&fd, 1, (int)((mrn_client_deadline_us(client) + 999) / 1000));
        if (mrn_client_poll(client, 0) < 0)
            connection->result = "the port failed";
    }
    return NULL;
}

static const char *deposit(struct connection *connection) {
    if (!connection->has_thread) {
        pthread_t thread;
        if (pthread_create(&thread, NULL, deposit_in_event_loop, connection))
            abort();
        pthread_join(thread, NULL);
        return connection->result;
    }

    struct mrn_client_request request = deposit_request();
    const struct mrn_client_result result = mrn_client_call(connection->client, &request);
    if (result.effect != MRN_EFFECT_APPLIED)
        return "failed";
    request.options.kind = MRN_CLIENT_AWAIT;
    request.options.id = result.id;
    return mrn_client_call(connection->client, &request).effect == MRN_EFFECT_APPLIED
               ? OK
               : "not executed";
}

static void *run_cycles(void *argument) {
    struct cycles *cycles = argument;
    const char *result = OK;
    for (unsigned long i = 0; i < cycles->count && strcmp(result, OK) == 0; i++) {
        result = i % 2 ? connect_client(&cycles->connection, cycles->settings)
                       : open_connection(&cycles->connection, cycles->settings);
        if (strcmp(result, OK) != 0)
            break;
        for (unsigned long call = 0; call < cycles->calls && strcmp(result, OK) == 0; call++)
            result = deposit(&cycles->connection);
        close_connection(&cycles->connection);
    }
    return (void *)result;
}

static const char *cycle(unsigned long thread_count, const char *const words[]) {
    static struct cycles all[SLOTS_MAX];
    const char *first_error = OK;
    for (unsigned long i = 0; i < thread_count; i++) {
        all[i] = (struct cycles){.count = strtoul(words[0], NULL, 10),
                                 .calls = strtoul(words[1], NULL, 10),
                                 .settings = words + 2};
        if (pthread_create(&all[i].thread, NULL, run_cycles, &all[i]))
            abort();
    }
    for (unsigned long i = 0; i < thread_count; i++) {
        void *result;
        pthread_join(all[i].thread, &result);
        if (strcmp(first_error, OK) == 0)
            first_error = result;
    }
    return first_error;
}

static const char *own_eal(void) {
    static const char *arguments[] = {"program", "--no-huge",   "--no-pci",
                                      "-m128",   "--no-shconf", "--no-telemetry"};
    static char *block;
    if (!block) {
        if (rte_eal_init(sizeof arguments / sizeof arguments[0], (char **)arguments) < 0)
            return "EAL does not start";
        block = rte_malloc(NULL, sizeof OK, 0);
        memcpy(block, OK, sizeof OK);
    }
    return rte_malloc_validate(block, NULL) == 0 && rte_lcore_id() == rte_get_main_lcore()
               ? block
               : "EAL is damaged";
}

static const char *state(void) {
    static char text[256];
    const struct mallinfo2 heap = mallinfo2();
    const char *runtime_dir = getenv("XDG_RUNTIME_DIR");
    snprintf(text, sizeof text, "heap_bytes=%zu lcores=%u lcore=%d slack_ns=%d runtime_dir=%s",
             heap.uordblks + heap.hblkhd, rte_lcore_count(), (int)rte_lcore_id(),
             prctl(PR_GET_TIMERSLACK), runtime_dir ? runtime_dir : "none");
    return text;
}

static const char *execute(const char *const words[]) {
    static struct connection connections[SLOTS_MAX];
    if (strcmp(words[0], "state") == 0)
        return state();
    if (strcmp(words[0], "own-eal") == 0)
        return own_eal();
    if (!words[1])
        return "no number";
    const unsigned long number = strtoul(words[1], NULL, 10) % SLOTS_MAX;
    if (strcmp(words[0], "cycle") == 0)
        return words[2] && words[3] ? cycle(number, words + 2) : "no counts";
    if (strcmp(words[0], "open") == 0)
        return open_connection(&connections[number], words + 2);
    if (strcmp(words[0], "connect") == 0)
        return connect_client(&connections[number], words + 2);
    if (strcmp(words[0], "connect-in-child") == 0)
        return connect_in_child(&connections[number], words + 2);
    if (strcmp(words[0], "start-thread") == 0)
        return start_thread(&connections[number]);
    if (strcmp(words[0], "descriptor") == 0)
        return mrn_client_fd(connections[number].client) >= 0 ? OK : "none";
    if (strcmp(words[0], "deposit") == 0)
        return deposit(&connections[number]);
    if (strcmp(words[0], "close") == 0)
        return close_connection(&connections[number]);
    return "unknown command";
}

int main(void) {
    char line[4096];
    while (fgets(line, sizeof line, stdin)) {
        const char *words[WORDS_MAX] = {NULL};
        char *rest = line;
        line[strcspn(line, "\n")] = '\0';
        for (size_t i = 0; i < WORDS_MAX - 1 && rest; i++)
            words[i] = strsep(&rest, " ");
        puts(execute(words));
        fflush(stdout);
    }
    return 0;
}
