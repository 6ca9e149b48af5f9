#include "controlplane/admin/admin_reads.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "proto/wire.h"

#define SERVICE "maroon.v1.Tasks"
#define LOOK_MS 1
#define WAIT_NS UINT64_C(5000000000)

struct read {
    struct read *next;
    uint64_t until_ns;
    admin_reads_done done;
    void *context;
    uint32_t method;
    size_t request_bytes;
    uint8_t request[QUESTION_REQUEST_BYTES];
};

struct admin_reads {
    struct loop *loop;
    struct question *question;
    struct loop_timer timer;
    struct read *first; /* its question is under way, if `asked` */
    bool asked;
    bool given_up; /* the answer that comes next is nobody's */
};

struct admin_reads *admin_reads_open(struct loop *loop, struct question *question) {
    struct admin_reads *reads = calloc(1, sizeof *reads);
    if (reads)
        *reads = (struct admin_reads){.loop = loop, .question = question};
    return reads;
}

static void end_first(struct admin_reads *reads, const struct question *answer) {
    struct read *read = reads->first;
    reads->first = read->next;
    reads->asked = false;
    read->done(read->context, answer);
    free(read);
}

static void ask_next(struct admin_reads *reads) {
    const struct read *read = reads->first;
    struct question *question = reads->question;
    if (!read || reads->asked || reads->given_up)
        return;
    question->service = read->method ? wire_name_id(SERVICE, strlen(SERVICE)) : 0;
    question->method = read->method;
    question->request_bytes = (uint32_t)read->request_bytes;
    memcpy(question->request, read->request, read->request_bytes);
    question_put(question);
    reads->asked = true;
}

static void look(void *context) {
    struct admin_reads *reads = context;
    if ((reads->asked || reads->given_up) && question_answered(reads->question)) {
        reads->given_up = true; /* a query that the callback adds must wait for question_take */
        if (reads->asked)
            end_first(reads, reads->question);
        reads->given_up = false;
        question_take(reads->question);
    }
    while (reads->first && loop_now_ns(reads->loop) >= reads->first->until_ns) {
        reads->given_up |= reads->asked;
        end_first(reads, NULL);
    }
    ask_next(reads);
    if (reads->first)
        loop_timer_set(reads->loop, &reads->timer, LOOK_MS, look, reads);
}

void admin_reads_ask(struct admin_reads *reads, const char *method, const void *request,
                     size_t request_bytes, admin_reads_done done, void *context) {
    struct read *read = calloc(1, sizeof *read), **last = &reads->first;
    assert(request_bytes <= sizeof read->request);
    if (!read) {
        done(context, NULL);
        return;
    }
    read->until_ns = loop_now_ns(reads->loop) + WAIT_NS;
    read->done = done;
    read->context = context;
    read->method = method ? wire_name_id(method, strlen(method)) : 0;
    read->request_bytes = request_bytes;
    if (request_bytes)
        memcpy(read->request, request, request_bytes);
    while (*last)
        last = &(*last)->next;
    *last = read;
    ask_next(reads);
    loop_timer_set(reads->loop, &reads->timer, LOOK_MS, look, reads);
}

bool admin_reads_pending(const struct admin_reads *reads, const char *method) {
    const struct read *read = reads->first;
    while (read && read->method != wire_name_id(method, strlen(method)))
        read = read->next;
    return read != NULL;
}

void admin_reads_close(struct admin_reads *reads) {
    if (!reads)
        return;
    loop_timer_clear(reads->loop, &reads->timer);
    while (reads->first)
        end_first(reads, NULL);
    free(reads);
}
