#include "schema/queue.h"

#include "schema/build/build.h"
#include "schema/codec/bytes.h"
#include "schema/codec/pb_reader.h"

#define RATE_MAX 1000000

enum { FIELD_KEY = 1, FIELD_CONCURRENCY, FIELD_RATE, FIELD_BACKLOG, FIELD_TOTAL, FIELD_END };

static bool read_key(struct bytes name, const struct schema_message *request,
                     struct schema_queue *queue, char ret_error[SCHEMA_ERROR_BYTES]) {
    const size_t length = pb_length(name);
    if (length == 0)
        return true;
    for (uint32_t i = 0; i < request->field_count; i++)
        if (strlen(request->fields[i].name) == length &&
            memcmp(request->fields[i].name, name.at, length) == 0)
            queue->key = &request->fields[i];
    const struct schema_field *field = queue->key;
    if (field == NULL)
        return bytes_say(ret_error, "the key \"%.*s\" is not a field of %s", (int)length, name.at,
                         request->name);
    if (field->max_count > 0 || field->element != NULL || field->choice != 0 ||
        field->kind == SCHEMA_MESSAGE || field->kind == SCHEMA_FLOAT ||
        field->kind == SCHEMA_DOUBLE)
        return bytes_say(ret_error,
                         "the key \"%s\" must be a single string, bytes, integer, enum or bool, "
                         "outside any oneof",
                         field->name);
    return true;
}

static uint64_t unit_us(uint8_t letter) {
    return UINT64_C(1000000) * (letter == 's' ? 1 : letter == 'm' ? 60 : letter == 'h' ? 3600 : 0);
}

static bool read_rate(struct bytes text, struct schema_queue *queue,
                      char ret_error[SCHEMA_ERROR_BYTES]) {
    const size_t length = pb_length(text);
    const uint8_t *at = text.at;
    uint64_t count = 0;
    if (length == 0)
        return true;
    for (; at < text.end && *at >= '0' && *at <= '9' && count <= RATE_MAX; at++)
        count = count * 10 + (*at - '0');
    if (count == 0 || count > RATE_MAX || length >= sizeof queue->rate || text.end - at != 2 ||
        at[0] != '/' || unit_us(at[1]) == 0)
        return bytes_say(
            ret_error,
            "the rate \"%.*s\" must be a number from 1 to %d and a unit, as in \"10/s\", "
            "\"30/m\" or \"100/h\"",
            length < 40 ? (int)length : 40, text.at, RATE_MAX);
    queue->interval_us = (unit_us(at[1]) + count - 1) / count;
    memcpy(queue->rate, text.at, length);
    return true;
}

bool schema_queue_read(const void *options, const struct schema_method *method,
                       struct schema_queue *ret_queue, char ret_error[SCHEMA_ERROR_BYTES]) {
    struct pb_value values[FIELD_END] = {{0}};
    build_option_fields(options, SCHEMA_QUEUE_OPTION, values, FIELD_END);
    struct schema_queue queue = {.concurrency = (uint32_t)values[FIELD_CONCURRENCY].bits,
                                 .backlog = (uint32_t)values[FIELD_BACKLOG].bits,
                                 .total_backlog = (uint32_t)values[FIELD_TOTAL].bits};
    queue.has_default_total = queue.total_backlog == 0;
    queue.has_default_backlog = queue.has_default_total && queue.backlog == 0;
    if (queue.total_backlog == 0)
        queue.total_backlog = SCHEMA_QUEUE_BACKLOG;
    if (queue.backlog == 0)
        queue.backlog = queue.total_backlog;
    if (!method->durable)
        return bytes_say(ret_error,
                         "only durable methods have queues; add `option (maroon.durable) "
                         "= true`");
    if (!read_key(pb_bytes(values[FIELD_KEY]), method->request, &queue, ret_error) ||
        !read_rate(pb_bytes(values[FIELD_RATE]), &queue, ret_error))
        return false;
    if (queue.concurrency == 0 && queue.interval_us == 0)
        return bytes_say(ret_error, "it limits nothing; set `concurrency`, `rate` or both");
    if (queue.backlog > queue.total_backlog && queue.has_default_total)
        return bytes_say(ret_error, "a backlog above %u needs a total; set total_backlog too",
                         queue.total_backlog);
    if (queue.backlog > queue.total_backlog)
        return bytes_say(ret_error,
                         "backlog is %u, but total_backlog is only %u; raise total_backlog",
                         queue.backlog, queue.total_backlog);
    *ret_queue = queue;
    return true;
}

void build_queue(struct build *build, const Schema__Method *declared,
                 struct schema_method *method) {
    struct schema_queue queue;
    char error[SCHEMA_ERROR_BYTES];
    if (build->schema->semantics >= 2 && method->request != NULL &&
        build_option(declared->options, SCHEMA_QUEUE_OPTION,
                     PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED) != NULL &&
        schema_queue_read(declared->options, method, &queue, error))
        method->queue = memcpy(build_keep(build, 1, sizeof queue), &queue, sizeof queue);
}

bool schema_has_queues(const struct schema *schema) {
    for (uint32_t i = 0; i < schema->method_count; i++)
        if (schema->methods[i].queue != NULL)
            return true;
    return false;
}
