#include "tests/unit/schema/values_node.h"

#include <stdio.h>
#include <stdlib.h>

#include "schema/spans.h"

extern const struct mrn_module mrn_module;

uint32_t values_node_allocations;
static struct schema_heap heap;
static struct schema *schema;

static void require(bool holds, const char *error) {
    if (holds)
        return;
    fprintf(stderr, "%s\n", error);
    abort();
}

void values_node_open(void) {
    struct schema_error error;
    schema = schema_open(mrn_module.schema, mrn_module.schema_bytes, &error);
    require(schema != NULL, error.text);
    schema_heap_open(&heap, UINT64_C(1) << 24);
}

void values_node_close(void) {
    schema_heap_close(&heap);
    schema_close(schema);
}

void *mrn_call_alloc(uint64_t length_bytes) {
    uint64_t address;
    void *memory = heap.memory.alloc(heap.memory.user, length_bytes, &address);
    require(memory != NULL, "the heap is full");
    values_node_allocations++;
    return memory;
}

void values_node_recode(const void *from, void *ret_struct) {
    static uint8_t buffer[1 << 16];
    char error[SCHEMA_ERROR_BYTES] = "";
    const struct schema_message *type = schema->methods[0].request;
    size_t length_bytes =
        schema_encode_spans(type, from, &heap.memory, buffer, sizeof buffer, error);
    require(length_bytes != SIZE_MAX, error);
    require(schema_decode_spans(type, buffer + sizeof buffer - length_bytes, length_bytes,
                                ret_struct, &heap.memory, error),
            error);
}
