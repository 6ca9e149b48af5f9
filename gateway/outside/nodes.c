#include "gateway/outside/nodes.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "gateway/client_system.h"
#include "proto/caller.h"
#include "proto/parts.h"
#include <maroon/error.h>

#define READ_US 1000000
/* A transaction still executes after its timeout. The calls of a Claim whose response is ignored
 * would be in doubt, although nothing was sent. */
#define CALL_US 60000000
#define SERVICE "maroon.v1.Tasks"
#define BESIDE_BYTES 100 /* what else an Answer has, when it has a response */

struct nodes_question {
    struct nodes *nodes;
    struct nodes_question *next;
    nodes_callback callback; /* NULL: forgotten */
    void *context;
    struct mrn_gateway_answer answer;
    uint8_t *bytes;
    bool is_lease; /* nobody asked */
    uint64_t leased_ns;
    uint64_t cluster; /* that the gateway followed when the answer arrived */
};

struct nodes {
    struct mrn_gateway *gateway;
    struct nodes_listener listener;
    uint64_t cluster; /* of the last answer that the loop has handled */
    int wake_fd;
    _Atomic bool begun;
    pthread_mutex_t mutex; /* of what follows */
    struct nodes_question *first, **last;
};

/* ---- the library's thread ---- */

void nodes_wake(struct nodes *n) {
    const uint64_t one = 1;
    ssize_t written;
    do
        written = write(n->wake_fd, &one, sizeof one);
    while (written < 0 && errno == EINTR);
}

static void on_answer(void *user, const struct mrn_gateway_answer *answer) {
    struct nodes_question *q = user;
    struct nodes *n = q->nodes;
    q->answer = *answer;
    q->cluster = mrn_gateway_cluster(n->gateway);
    q->bytes = malloc(answer->length_bytes + 1);
    if (q->bytes && answer->length_bytes)
        memcpy(q->bytes, answer->bytes, answer->length_bytes);
    else if (!q->bytes)
        q->answer.error = MRN_ERR_NO_MEMORY;
    q->answer.bytes = q->bytes;
    pthread_mutex_lock(&n->mutex);
    bool was_empty = !n->first;
    *n->last = q;
    n->last = &q->next;
    pthread_mutex_unlock(&n->mutex);
    if (was_empty)
        nodes_wake(n);
}

static void on_lease(void *user, const struct mrn_gateway_answer *answer, uint64_t since_us) {
    struct nodes_question *q = malloc(sizeof *q);
    if (!q) /* like a lost packet */
        return;
    *q = (struct nodes_question){.nodes = user, .is_lease = true, .leased_ns = since_us * 1000};
    on_answer(q, answer);
}

static void on_begun(void *user) {
    struct nodes *n = user;
    if (!atomic_exchange(&n->begun, true))
        nodes_wake(n);
}

/* ---- the loop's ---- */

static struct nodes_question *take(struct nodes *n) {
    pthread_mutex_lock(&n->mutex);
    struct nodes_question *first = n->first;
    n->first = NULL;
    n->last = &n->first;
    pthread_mutex_unlock(&n->mutex);
    return first;
}

static void on_wake(void *context, int fd, uint32_t events) {
    struct nodes *n = context;
    uint64_t count;
    (void)events;
    (void)!read(fd, &count, sizeof count);
    for (struct nodes_question *q = take(n), *next; q; q = next) {
        next = q->next;
        if (n->cluster && n->cluster != q->cluster)
            n->listener.moved(n->listener.context);
        n->cluster = q->cluster;
        if (q->is_lease)
            n->listener.leased(n->listener.context, &q->answer, q->leased_ns);
        else if (q->callback)
            q->callback(q->context, &q->answer);
        free(q->bytes);
        free(q);
    }
    if (atomic_exchange(&n->begun, false))
        n->listener.woken(n->listener.context);
}

struct nodes *nodes_open(struct loop *loop, struct mrn_gateway *gateway,
                         const struct nodes_listener *listener) {
    struct nodes *n = calloc(1, sizeof *n);
    if (!n)
        return NULL;
    n->gateway = gateway;
    n->listener = *listener;
    n->last = &n->first;
    pthread_mutex_init(&n->mutex, NULL);
    n->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (n->wake_fd < 0 || loop_fd_set(loop, n->wake_fd, EPOLLIN, on_wake, n)) {
        nodes_free(n);
        return NULL;
    }
    gateway_on_begun(gateway, on_begun, n);
    gateway_on_lease(gateway, on_lease, n);
    return n;
}

void nodes_free(struct nodes *n) {
    if (!n)
        return;
    for (struct nodes_question *q = take(n), *next; q; q = next) {
        next = q->next;
        free(q->bytes);
        free(q);
    }
    if (n->wake_fd >= 0)
        close(n->wake_fd);
    pthread_mutex_destroy(&n->mutex);
    free(n);
}

struct messages_limits nodes_limits(struct nodes *n) {
    struct mrn_gateway_limits limits;
    mrn_gateway_limits(n->gateway, &limits);
    uint32_t most =
        limits.transaction_bytes > BESIDE_BYTES ? limits.transaction_bytes - BESIDE_BYTES : 0;
    uint32_t part_bytes = most < PARTS_PART_BYTES ? most : PARTS_PART_BYTES;
    return (struct messages_limits){.response_bytes = part_bytes ? PARTS_MESSAGE_BYTES : 0,
                                    .part_bytes = part_bytes,
                                    .transaction_bytes = limits.transaction_bytes};
}

/* Show and Asked hide a durable call that has a caller from anonymous reads. */
static int read_as_operator(struct nodes *n, const struct mrn_gateway_read *read,
                            struct nodes_question *q) {
    struct mrn_gateway_caller caller;
    if (strcmp(read->method, "Show") != 0 && strcmp(read->method, "Asked") != 0)
        return mrn_gateway_read(n->gateway, read, on_answer, q);
    (void)mrn_gateway_caller_init(&caller, "gateway");
    (void)mrn_gateway_caller_add_role(&caller, CALLER_ROLE_OPERATOR);
    return mrn_gateway_read_as(n->gateway, &caller, read, on_answer, q);
}

static struct nodes_question *ask(struct nodes *n, bool reads, const char *method,
                                  const ProtobufCMessage *request, nodes_callback callback,
                                  void *context) {
    size_t length = protobuf_c_message_get_packed_size(request);
    struct nodes_question *q = calloc(1, sizeof *q);
    uint8_t *bytes = malloc(length + 1);
    int error = q && bytes ? 0 : MRN_ERR_NO_MEMORY;
    if (!error) {
        *q = (struct nodes_question){.nodes = n, .callback = callback, .context = context};
        protobuf_c_message_pack(request, bytes);
        const struct mrn_gateway_read read = {.service = SERVICE,
                                              .method = method,
                                              .bytes = bytes,
                                              .length_bytes = length,
                                              .timeout_us = READ_US,
                                              .never_ordered = true};
        const struct mrn_gateway_request call = {.service = SERVICE,
                                                 .method = method,
                                                 .bytes = bytes,
                                                 .length_bytes = length,
                                                 .timeout_us = CALL_US};
        error = reads ? read_as_operator(n, &read, q)
                      : gateway_submit_system(n->gateway, n->cluster, &call, on_answer, q);
    }
    free(bytes);
    if (!error)
        return q;
    free(q);
    return NULL;
}

struct nodes_question *nodes_read(struct nodes *n, const char *method, const void *request,
                                  nodes_callback callback, void *context) {
    return ask(n, true, method, request, callback, context);
}

struct nodes_question *nodes_call(struct nodes *n, const char *method, const void *request,
                                  nodes_callback callback, void *context) {
    return ask(n, false, method, request, callback, context);
}

void nodes_forget(struct nodes_question *q) {
    if (q)
        q->callback = NULL;
}
