#include "gateway/server/results.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "gateway/server/limits.h"
#include "proto/caller.h"
#include "proto/wire.h"

#define PLACES 65536  /* power of two */
#define HEAP_BYTES 16 /* that malloc adds */

struct result {
    struct result *next; /* in its place */
    struct result *younger;
    uint64_t since_ms;
    struct mrn_gateway_answer answer; /* its bytes follow, and then the id of its caller */
    uint8_t bytes[];
};

static struct {
    pthread_mutex_t mutex;
    struct result *places[PLACES], *oldest, *youngest;
    uint64_t max_bytes, bytes, count, keep_ms, cluster;
} all = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static struct result **place_of(uint64_t id) { /* ids count up */
    return &all.places[id & (PLACES - 1)];
}

static const char *owner_of(const struct result *r) {
    return (const char *)r->bytes + r->answer.length_bytes;
}

static uint64_t size_of(const struct result *r) {
    return sizeof *r + r->answer.length_bytes + strlen(owner_of(r)) + HEAP_BYTES;
}

void results_start(uint64_t max_bytes, uint32_t keep_s) {
    all.max_bytes = max_bytes;
    all.keep_ms = (uint64_t)keep_s * 1000;
}

static void forget_oldest(void) {
    struct result *r = all.oldest;
    assert(r);
    struct result **at = place_of(r->answer.id);
    while (*at != r) {
        assert(*at);
        at = &(*at)->next;
    }
    *at = r->next;
    all.oldest = r->younger;
    if (!all.oldest)
        all.youngest = NULL;
    all.count--;
    all.bytes -= size_of(r);
    free(r);
}

static void expire(uint64_t now) {
    while (all.oldest && now - all.oldest->since_ms >= all.keep_ms)
        forget_oldest();
}

static void follow(uint64_t cluster) {
    while (all.oldest && cluster != all.cluster)
        forget_oldest();
    all.cluster = cluster;
}

void results_expire(void) {
    pthread_mutex_lock(&all.mutex);
    expire(clock_now_ms());
    pthread_mutex_unlock(&all.mutex);
}

void results_put(uint64_t cluster, const struct mrn_gateway_answer *result, const char *owner) {
    size_t owner_bytes = strlen(owner) + 1;
    struct result *r = malloc(sizeof *r + result->length_bytes + owner_bytes);
    if (!r)
        return;
    *r = (struct result){.since_ms = clock_now_ms(), .answer = *result};
    r->answer.bytes = r->bytes;
    if (result->length_bytes)
        memcpy(r->bytes, result->bytes, result->length_bytes);
    memcpy(r->bytes + result->length_bytes, owner, owner_bytes);
    r->answer.has_caller = *owner != '\0';
    bool full = false;
    pthread_mutex_lock(&all.mutex);
    follow(cluster);
    expire(r->since_ms);
    r->next = *place_of(result->id);
    *place_of(result->id) = r;
    *(all.youngest ? &all.youngest->younger : &all.oldest) = r;
    all.youngest = r;
    all.count++;
    all.bytes += size_of(r);
    for (; all.bytes > all.max_bytes; full = true)
        forget_oldest();
    pthread_mutex_unlock(&all.mutex);
    if (full)
        limits_reached(LIMITS_RESULTS, all.max_bytes);
}

static bool is_visible(const struct result *r, const struct mrn_gateway_caller *caller) {
    return !r->answer.has_caller ||
           (caller && (!strcmp(caller_id(caller->bytes, caller->length_bytes), owner_of(r)) ||
                       caller_has_role(caller->bytes, caller->length_bytes, CALLER_ROLE_OPERATOR)));
}

bool results_get(uint64_t cluster, uint64_t id, uint32_t owner_mark,
                 const struct mrn_gateway_caller *caller, struct mrn_gateway_answer *ret_answer) {
    uint8_t *copy = NULL;
    pthread_mutex_lock(&all.mutex);
    follow(cluster);
    const struct result *r = *place_of(id);
    while (r && (r->answer.id != id || (owner_mark && r->answer.owner_mark != owner_mark)))
        r = r->next;
    if (r && clock_now_ms() - r->since_ms < all.keep_ms)
        copy = malloc(r->answer.length_bytes + 1);
    if (copy && !is_visible(r, caller))
        *ret_answer = (struct mrn_gateway_answer){
            .id = id, .outcome = WIRE_TX_EXPIRED, .withheld = true, .bytes = copy};
    else if (copy) {
        memcpy(copy, r->bytes, r->answer.length_bytes);
        *ret_answer = r->answer;
        ret_answer->bytes = copy;
    }
    pthread_mutex_unlock(&all.mutex);
    return copy != NULL;
}

void results_facts(struct results_facts *ret_facts) {
    pthread_mutex_lock(&all.mutex);
    *ret_facts = (struct results_facts){all.count, all.bytes};
    pthread_mutex_unlock(&all.mutex);
}
