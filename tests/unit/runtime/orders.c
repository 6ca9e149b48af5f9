#include "orders.h"

#include <stdio.h>

struct file {
    uint8_t *bytes;
    size_t length_bytes, room_bytes;
};

static int file_write(void *user, const void *bytes, size_t length_bytes) {
    struct file *file = user;
    while (file->length_bytes + length_bytes > file->room_bytes) {
        file->room_bytes = 2 * file->room_bytes + (1 << 20);
        file->bytes = realloc(file->bytes, file->room_bytes);
        assert_non_null(file->bytes);
    }
    memcpy(file->bytes + file->length_bytes, bytes, length_bytes);
    file->length_bytes += length_bytes;
    return 0;
}

static int64_t file_read(void *user, uint64_t at_bytes, void *bytes, size_t room_bytes) {
    const struct file *file = user;
    size_t left = at_bytes < file->length_bytes ? file->length_bytes - at_bytes : 0;
    size_t count = left < room_bytes ? left : room_bytes;
    if (count > 0)
        memcpy(bytes, file->bytes + at_bytes, count);
    return (int64_t)count;
}

/* `to` goes on where `from` is. */
bool orders_try_copy(struct feed *from, struct feed *to) {
    struct file file = {0};
    struct runtime_snapshot_info info;
    assert_int_equal(runtime_snapshot_write(from->runtime, file_write, &file, &info), 0);
    struct runtime_source source = {file_read, &file, file.length_bytes};
    int error = runtime_restore(to->runtime, &source, NULL, &info);
    assert_true(error == 0 || error == MRN_ERR_CORRUPT);
    free(file.bytes);
    return error == 0;
}

void orders_copy(struct feed *from, struct feed *to) {
    assert_true(orders_try_copy(from, to));
    to->seq = from->seq;
    to->time_us = from->time_us;
    to->next_id = from->next_id;
}

/* ---- orders ---- */

uint64_t orders_nonce;

int orders_try(struct feed *feed, const void *order, uint32_t length_bytes) {
    feed->controls[feed->control_count++] =
        (struct wire_control){WIRE_CONTROL_ORDER, WIRE_RANGE_NONE, length_bytes};
    feed->order = order;
    feed->order_bytes = length_bytes;
    int error = feed_try(feed);
    feed->order = NULL;
    return error;
}

static struct runtime_order_outcome outcome_of(const struct feed *feed, uint64_t asked) {
    struct runtime_order_outcome outcome;
    const char *broken = runtime_check(feed->runtime);
    if (broken != NULL)
        fail_msg("%s", broken);
    assert_true(runtime_order_outcome(feed->runtime, asked, &outcome));
    assert_int_equal(outcome.seq, feed->seq);
    return outcome;
}

struct runtime_order_outcome orders_run(struct feed *feed, const void *order,
                                        uint32_t length_bytes) {
    struct wire_order_head head;
    memcpy(&head, order, sizeof head);
    int error = orders_try(feed, order, length_bytes);
    for (; error == MRN_ERR_AGAIN; error = orders_try(feed, order, length_bytes)) {
        feed->seq--;
        feed->time_us--;
    }
    assert_int_equal(error, 0);
    return outcome_of(feed, head.nonce);
}

struct runtime_order_outcome orders_offer(struct feed *feed, const struct version *version) {
    const struct wire_order_offer order = {
        {WIRE_ORDER_OFFER, ++orders_nonce}, version->code, version->file_bytes};
    return orders_run(feed, &order, sizeof order);
}

struct runtime_order_outcome orders_piece(struct feed *feed, const struct version *version,
                                          uint32_t from, uint32_t length_bytes) {
    uint8_t bytes[1 << 14];
    struct wire_order_piece order = {{WIRE_ORDER_PIECE, ++orders_nonce}, version->code, from};
    memcpy(bytes, &order, sizeof order);
    memcpy(bytes + sizeof order, version->file + from, length_bytes);
    return orders_run(feed, bytes, (uint32_t)sizeof order + length_bytes);
}

void orders_upload(struct feed *feed, const struct version *version) {
    assert_int_equal(orders_offer(feed, version).code, MRN_CODE_OK);
    for (uint32_t at = 0; at < version->file_bytes; at += 900) {
        uint32_t left = version->file_bytes - at;
        assert_int_equal(orders_piece(feed, version, at, left < 900 ? left : 900).code,
                         MRN_CODE_OK);
    }
}

struct wire_order_activate orders_activation(const struct version *version,
                                             const struct version *replaces) {
    struct wire_order_activate order = {
        {WIRE_ORDER_ACTIVATE, ++orders_nonce}, version->code, {{0}}};
    if (replaces != NULL)
        order.replaces = replaces->code;
    return order;
}

struct runtime_order_outcome orders_activate(struct feed *feed, const struct version *version,
                                             const struct version *replaces) {
    const struct wire_order_activate order = orders_activation(version, replaces);
    return orders_run(feed, &order, sizeof order);
}

struct runtime_order_outcome orders_prune(struct feed *feed, const char *name) {
    struct wire_order_prune order = {{WIRE_ORDER_PRUNE, ++orders_nonce}, {0}};
    snprintf(order.name, sizeof order.name, "%s", name);
    return orders_run(feed, &order, sizeof order);
}

struct runtime_order_outcome orders_remove(struct feed *feed, const char *name) {
    struct wire_order_prune order = {{WIRE_ORDER_REMOVE, ++orders_nonce}, {0}};
    snprintf(order.name, sizeof order.name, "%s", name);
    return orders_run(feed, &order, sizeof order);
}

/* ---- calls ---- */

uint64_t orders_call(struct feed *feed, const char *name, struct version_request request) {
    uint8_t bytes[64];
    char service[32];
    size_t count = feed_put_number(bytes, 1, request.call);
    count += feed_put_number(bytes + count, 2, request.id);
    count += feed_put_number(bytes + count, 3, request.group);
    count += feed_put_number(bytes + count, 4, request.rank);
    snprintf(service, sizeof service, "%s.v1.Things", name);
    return feed_call(feed, service, "Do", bytes, count);
}

uint32_t orders_answer(struct feed *feed, const char *name, struct version_request request) {
    uint64_t id = orders_call(feed, name, request);
    feed_run(feed);
    return feed_result(feed, id)->code;
}

/* Rows of the table; a response of zeros has no bytes. */
uint64_t orders_count(struct feed *feed, const char *name) {
    uint64_t id = orders_call(feed, name, (struct version_request){.call = VERSION_COUNT});
    feed_run(feed);
    const struct kept *result = feed_result(feed, id);
    assert_int_equal(result->code, MRN_CODE_OK);
    return result->length_bytes == 0 ? 0 : result->bytes[1];
}

/* ---- a cluster of one ---- */

struct feed *orders_feed(struct version **versions) {
    struct runtime_config config = small_config();
    config.machine = versions_machine(versions);
    return orders_feed_of(&config);
}

void orders_raise_level(struct feed *feed, uint32_t last) {
    for (uint64_t level = runtime_level(feed->runtime) + 1; level <= last; level++) {
        feed->controls[feed->control_count++] =
            (struct wire_control){WIRE_CONTROL_LEVEL, WIRE_RANGE_NONE, level};
        feed_run(feed);
    }
}

struct feed *orders_feed_of(const struct runtime_config *config) {
    struct feed *feed = feed_new(config);
    orders_raise_level(feed, level_of(FEATURE_DEPLOYMENTS));
    feed_open(feed, 1, 7);
    feed_run(feed);
    feed->next_id = wire_tx_id(1, 0);
    return feed;
}

void orders_end(struct feed *feed, struct version **versions) {
    feed_free(feed);
    for (; *versions != NULL; versions++)
        version_free(*versions);
}
