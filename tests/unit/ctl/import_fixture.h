/* The tables of import.proto, for the readers of `maroonctl import`. Include it in one file. */
#ifndef MAROON_TESTS_IMPORT_FIXTURE_H
#define MAROON_TESTS_IMPORT_FIXTURE_H

#include <stdlib.h>
#include <string.h>

#include "ctl/ctl.h"
#include "ctl/import/import_file.h"
#include "schema/descriptors.h"
#include "transcode/plan.h"

extern const unsigned char import_set[];
extern const size_t import_set_bytes;

void *ctl_must(void *memory) {
    if (!memory)
        abort();
    return memory;
}

static inline struct import_table import_fixture_table(uint32_t position) {
    static struct plan_owner plans = {.raw_known = true};
    static struct descriptors *descriptors;
    static struct schema *schema;
    if (!schema) {
        struct schema_error error;
        schema = ctl_must(schema_open_abi(import_set, import_set_bytes, 2, &error));
        plans.declared = descriptors =
            ctl_must(descriptors_open(import_set, import_set_bytes, &plans));
    }
    const ProtobufCMessageDescriptor *type = descriptors->messages;
    while (strcmp(type->name, schema->tables[position].message->name) != 0)
        type++;
    return (struct import_table){&schema->tables[position], type, 2000};
}

#endif
