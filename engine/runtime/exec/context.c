/* What a handler sees: the functions of include/maroon/application.h. */
#include <assert.h>
#include <string.h>

#include "runtime/exec/flat.h"
#include "runtime/internal.h"
#include "runtime/watch/hooks.h"

static void *arena_alloc(void *user, size_t length_bytes) {
    return runtime_context_alloc(user, length_bytes);
}

static void arena_free(void *user, void *pointer) {
    (void)user;
    (void)pointer; /* all at once, when the next transaction begins */
}

/* ---- buffers ---- */

/* A message of many tiny parts grows when it is decoded. */
static uint64_t arena_bytes_of(uint32_t transaction_bytes) {
    return UINT64_C(8) * transaction_bytes + (1 << 16);
}

static uint64_t response_room(const struct mrn_context *context) {
    return sizeof(uint32_t) + (uint64_t)context->response_max_bytes;
}

/* Results are as much longer than transactions as they were when the cluster was made. */
static uint32_t result_max_bytes(const struct runtime_config *config, uint32_t transaction_bytes) {
    uint32_t more = transaction_bytes > config->max_transaction_bytes
                        ? transaction_bytes - config->max_transaction_bytes
                        : 0;
    return config->max_result_bytes + more;
}

uint64_t runtime_context_transaction_most(const struct runtime *runtime) {
    const struct runtime_config *config = &runtime->config;
    uint64_t result_most = (config->result_bytes - 4 * RESULT_CHUNK_BYTES) / 2;
    return config->max_transaction_bytes + (result_most - config->max_result_bytes);
}

int runtime_context_fit(struct runtime *runtime) {
    uint32_t bytes = (uint32_t)runtime->rules.max_transaction_bytes;
    if (runtime->context.transaction_max_bytes == bytes)
        return 0;
    struct runtime fresh = {0};
    struct mrn_context *context = &fresh.context;
    context->transaction_max_bytes = bytes;
    context->response_max_bytes = result_max_bytes(&runtime->config, bytes);
    context->arena_bytes = arena_bytes_of(bytes);
    context->arena = runtime_state_reserve(context->arena_bytes);
    context->response = runtime_state_reserve(response_room(context));
    fresh.parts = runtime_state_reserve(bytes);
    if (context->arena == NULL || context->response == NULL || fresh.parts == NULL) {
        runtime_context_close(&fresh);
        return MRN_ERR_NO_MEMORY;
    }
    runtime_context_close(runtime);
    context->runtime = runtime;
    context->allocator = (ProtobufCAllocator){
        .alloc = arena_alloc, .free = arena_free, .allocator_data = &runtime->context};
    runtime->context = *context;
    runtime->parts = fresh.parts;
    return 0;
}

void runtime_context_close(struct runtime *runtime) {
    struct mrn_context *context = &runtime->context;
    runtime_state_release(context->arena, context->arena_bytes);
    runtime_state_release(context->scratch, CONTEXT_SCRATCH_BYTES);
    runtime_state_release(context->response, response_room(context));
    runtime_state_release(runtime->parts, context->transaction_max_bytes);
}

void runtime_context_begin(struct mrn_context *context, const struct method_entry *method,
                           uint64_t id, uint64_t logical_time_us, uint64_t seed) {
    context->method = method;
    context->tables = method->tables;
    context->table_count = method->table_count;
    context->exhausted = false;
    context->waits = false;
    context->counts_work = false;
    context->step = NULL;
    context->id = id;
    context->logical_time_us = logical_time_us;
    context->random = seed + id * UINT64_C(0x9e3779b97f4a7c15);
    runtime_arena_release(context, 0);
    runtime_scratch_release(context, 0);
    context->response_bytes = 0;
}

uint64_t mrn_transaction_id(const struct mrn_context *context) {
    return context->id;
}

static inline void track_volatile(const struct mrn_context *context) {
    if (WATCH_ACTIVE(context->runtime->rows.read_set))
        read_set_add_volatile(context->runtime->rows.read_set);
}

uint64_t mrn_logical_time_us(const struct mrn_context *context) {
    track_volatile(context);
    return context->logical_time_us;
}

/* splitmix64 (Steele, Lea and Flood, 2014) */
static uint64_t mix(uint64_t z) {
    z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
    return z ^ z >> 31;
}

/* The counters of calls with nearby ids overlap, so the id also keys the output. */
uint64_t mrn_random(struct mrn_context *context) {
    track_volatile(context);
    uint64_t number = mix(context->random += UINT64_C(0x9e3779b97f4a7c15));
    if (!runtime_has(context->runtime, FEATURE_INDEPENDENT_RANDOM))
        return number;
    return mix(number ^ mix(context->id));
}

void *mrn_alloc(struct mrn_context *context, size_t length_bytes) {
    return arena_alloc(context, length_bytes);
}

static bool is_flat(const ProtobufCMessageDescriptor *descriptor,
                    const ProtobufCMessageDescriptor **last_flat) {
    if (descriptor != *last_flat && runtime_flat_descriptor(descriptor))
        *last_flat = descriptor;
    return descriptor == *last_flat;
}

void *mrn_decode(struct mrn_context *context, const ProtobufCMessageDescriptor *descriptor,
                 const void *bytes, size_t length_bytes) {
    if (is_flat(descriptor, &context->flat_request)) {
        void *message = arena_alloc(context, descriptor->sizeof_message);
        if (message == NULL)
            return NULL;
        descriptor->message_init(message);
        if (runtime_flat_decode(descriptor, message, bytes, length_bytes))
            return message;
    }
    return protobuf_c_message_unpack(descriptor, &context->allocator, length_bytes, bytes);
}

enum mrn_code mrn_fail_decode(struct mrn_context *context) {
    if (context->exhausted)
        return runtime_fail_memory(context, "the request takes too much memory when decoded");
    return mrn_fail(context, MRN_CODE_INVALID_ARGUMENT,
                    "the request is not a message of the method's type");
}

static enum mrn_code response_too_large(struct mrn_context *context) {
    context->exhausted = true;
    return runtime_fail_reason(context, REASON_RESPONSE_LIMIT, "the response is too large", "%u",
                               context->response_max_bytes);
}

enum mrn_code mrn_respond(struct mrn_context *context, const ProtobufCMessage *message) {
    const ProtobufCMessageDescriptor *descriptor = message->descriptor;
    if (is_flat(descriptor, &context->flat_response) &&
        message->n_unknown_fields == 0) { /* at most 165 bytes */
        context->response_bytes =
            (uint32_t)runtime_flat_encode(message, context->response + sizeof(uint32_t));
        return MRN_CODE_OK;
    }
    size_t length_bytes = protobuf_c_message_get_packed_size(message);
    if (length_bytes > context->response_max_bytes)
        return response_too_large(context);
    protobuf_c_message_pack(message, context->response + sizeof(uint32_t));
    context->response_bytes = (uint32_t)length_bytes;
    return MRN_CODE_OK;
}

enum mrn_code mrn_respond_bytes(struct mrn_context *context, const void *bytes,
                                size_t length_bytes) {
    if (length_bytes > context->response_max_bytes)
        return response_too_large(context);
    if (length_bytes > 0)
        memcpy(context->response + sizeof(uint32_t), bytes, length_bytes);
    context->response_bytes = (uint32_t)length_bytes;
    return MRN_CODE_OK;
}

/* ---- tables ---- */

static struct table *table_of(struct mrn_context *context, uint32_t table) {
    assert(table < context->table_count);
    return &context->tables[table];
}

/* True, and the transaction is lost, when it may not write more. */
static bool writes_exhausted(struct mrn_context *context) {
    if (runtime_state_undo_full(&context->runtime->state))
        context->exhausted = true;
    return context->exhausted;
}

static uint32_t table_number(struct mrn_context *context, uint32_t table) {
    return (uint32_t)(table_of(context, table) - context->runtime->tables);
}

/* Records a write. Returns false, and the call is lost, if it is a tracked read. */
__attribute__((noinline)) static bool track_write(struct mrn_context *context, uint32_t table,
                                                  const void *key) {
    const struct rows *rows = &context->runtime->rows;
    if (rows->read_set != NULL) {
        read_set_refuse_write(rows->read_set);
        context->exhausted = true;
        return false;
    }
    change_ring_add_key(rows->change_ring, table_number(context, table), key,
                        table_of(context, table)->coding.key_bytes);
    return true;
}

/* Changes are always recorded during a tracked read, so one test covers both. */
static inline bool write_refused(struct mrn_context *context, uint32_t table, const void *key) {
    return WATCH_ACTIVE(context->runtime->rows.change_ring) && !track_write(context, table, key);
}

static inline void track_table(struct mrn_context *context, uint32_t table) {
    if (WATCH_ACTIVE(context->runtime->rows.read_set))
        read_set_add_table(context->runtime->rows.read_set, table_number(context, table));
}

const void *mrn_table_find(struct mrn_context *context, uint32_t table, const void *key) {
    if (WATCH_ACTIVE(context->runtime->rows.read_set))
        read_set_add_key(context->runtime->rows.read_set, table_number(context, table), key,
                         table_of(context, table)->coding.key_bytes);
    uint64_t place = runtime_table_find(table_of(context, table), key);
    return place == 0 ? NULL : runtime_state_at(&context->runtime->state, place);
}

void *mrn_table_write(struct mrn_context *context, uint32_t table, const void *key) {
    struct table *t = table_of(context, table);
    if (write_refused(context, table, key))
        return NULL;
    uint64_t place = runtime_table_find(t, key);
    if (place == 0 || writes_exhausted(context))
        return NULL;
    return runtime_state_write(&context->runtime->state, place, t->value_bytes);
}

void *mrn_table_insert(struct mrn_context *context, uint32_t table, const void *key) {
    struct table *t = table_of(context, table);
    if (write_refused(context, table, key) || writes_exhausted(context))
        return NULL;
    uint64_t place = runtime_table_insert(t, key);
    if (place == 0) {
        context->exhausted = true;
        context->runtime->full_count++;
        return NULL;
    }
    return runtime_state_write(&context->runtime->state, place, t->value_bytes);
}

int mrn_table_erase(struct mrn_context *context, uint32_t table, const void *key) {
    struct table *t = table_of(context, table);
    if (write_refused(context, table, key) || writes_exhausted(context))
        return 0;
    return runtime_table_erase(t, key);
}

uint32_t mrn_table_count(struct mrn_context *context, uint32_t table) {
    track_table(context, table);
    return runtime_table_count(table_of(context, table));
}

const void *mrn_table_at(struct mrn_context *context, uint32_t table, uint32_t place,
                         const void **ret_key) {
    struct table *t = table_of(context, table);
    track_table(context, table);
    if (place >= runtime_table_count(t))
        return NULL;
    const uint8_t *entry = runtime_table_at(t, place);
    *ret_key = entry;
    return entry + t->value_at;
}

const struct mrn_service *mrn_service_find(const struct mrn_application *const *applications,
                                           uint32_t application_count, const char *name) {
    for (uint32_t a = 0; a < application_count; a++)
        for (uint32_t i = 0; i < applications[a]->service_count; i++)
            if (strcmp(applications[a]->services[i].descriptor->name, name) == 0)
                return &applications[a]->services[i];
    return NULL;
}
