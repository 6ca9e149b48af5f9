#include "gateway/schedule/fair_queue.h"

#include <assert.h>
#include <stdlib.h>

void fair_queue_init(struct fair_queue *queue) {
    TAILQ_INIT(&queue->root.children);
    TAILQ_INIT(&queue->root.items);
}

/* Returns NULL if the flow is new and there is no memory. */
static struct fair_flow *open_flow(struct fair_queue *queue, struct fair_flow *parent,
                                   uint64_t key) {
    size_t bucket = (parent->key + key) % FAIR_BUCKETS;
    struct fair_flow *flow;
    LIST_FOREACH(flow, &queue->buckets[bucket], bucket) {
        if (flow->parent == parent && flow->key == key)
            return flow;
    }
    flow = malloc(sizeof *flow);
    if (!flow)
        return NULL;
    *flow = (struct fair_flow){.parent = parent, .key = key, .deficit_ns = FAIR_QUANTUM_NS};
    TAILQ_INIT(&flow->children);
    TAILQ_INIT(&flow->items);
    TAILQ_INSERT_TAIL(&parent->children, flow, turn);
    LIST_INSERT_HEAD(&queue->buckets[bucket], flow, bucket);
    return flow;
}

static void close_if_empty(struct fair_flow *flow) {
    while (flow->parent && TAILQ_EMPTY(&flow->items) && TAILQ_EMPTY(&flow->children)) {
        struct fair_flow *parent = flow->parent;
        TAILQ_REMOVE(&parent->children, flow, turn);
        LIST_REMOVE(flow, bucket);
        free(flow);
        flow = parent;
    }
}

static void append(struct fair_flow *flow, struct fair_item *item) {
    assert(!item->flow);
    item->flow = flow;
    TAILQ_INSERT_TAIL(&flow->items, item, link);
}

bool fair_queue_add(struct fair_queue *queue, struct fair_item *item, uint64_t caller,
                    uint32_t method) {
    struct fair_flow *of_caller = open_flow(queue, &queue->root, caller);
    struct fair_flow *of_method = of_caller ? open_flow(queue, of_caller, method) : NULL;
    if (of_method)
        append(of_method, item);
    else if (of_caller)
        close_if_empty(of_caller);
    return of_method != NULL;
}

void fair_queue_add_urgent(struct fair_queue *queue, struct fair_item *item) {
    append(&queue->root, item);
}

static uint64_t cost_of(const struct fair_item *item) {
    return (uint64_t)*item->cost_ns + item->extra_ns;
}

/* Returns whether the flow can pay for the item. Otherwise its turn ends. */
static bool keeps_turn(struct fair_flow *flow, const struct fair_item *item) {
    if (flow->deficit_ns >= cost_of(item))
        return true;
    flow->deficit_ns += FAIR_QUANTUM_NS;
    TAILQ_REMOVE(&flow->parent->children, flow, turn);
    TAILQ_INSERT_TAIL(&flow->parent->children, flow, turn);
    return false;
}

struct fair_item *fair_queue_next(struct fair_queue *queue) {
    struct fair_flow *root = &queue->root;
    if (!TAILQ_EMPTY(&root->items) || TAILQ_EMPTY(&root->children))
        return TAILQ_FIRST(&root->items);
    for (;;) {
        struct fair_flow *of_caller = TAILQ_FIRST(&root->children);
        struct fair_flow *of_method = TAILQ_FIRST(&of_caller->children);
        struct fair_item *item = TAILQ_FIRST(&of_method->items);
        if (keeps_turn(of_method, item) && keeps_turn(of_caller, item))
            return item;
    }
}

void fair_queue_charge(const struct fair_item *item) {
    for (struct fair_flow *flow = item->flow; flow->parent; flow = flow->parent) {
        assert(flow->deficit_ns >= cost_of(item));
        flow->deficit_ns -= cost_of(item);
    }
}

void fair_queue_remove(struct fair_item *item) {
    TAILQ_REMOVE(&item->flow->items, item, link);
    close_if_empty(item->flow);
    item->flow = NULL;
}
