#include "runtime/exec/app_config_legacy.h"

#include "runtime/exec/module.h"

/* Like an address from mmap, which the release used: a value can overwrite just the low bytes. */
#define BASE_ADDRESS UINT64_C(0x7f9a9a800000)

static void *allocate(void *user, uint64_t length_bytes, uint64_t *ret_address) {
    struct legacy_config_memory *legacy = user;
    const uint64_t offset_bytes = module_scratch_mark();
    void *bytes = module_scratch_memory.alloc(NULL, length_bytes, ret_address);
    *ret_address = BASE_ADDRESS + offset_bytes;
    if (!legacy->is_decoded)
        legacy->decoded_bytes = module_scratch_mark();
    return bytes;
}

/* What lies beyond the decoded bytes is left from earlier calls and reads, and differs among nodes. */
static void *resolve(void *user, uint64_t address, uint64_t length_bytes) {
    const struct legacy_config_memory *legacy = user;
    const uint64_t offset_bytes = address - BASE_ADDRESS;
    if (offset_bytes > legacy->decoded_bytes || length_bytes > legacy->decoded_bytes - offset_bytes)
        return NULL;
    return module_current->context->scratch + offset_bytes;
}

void legacy_config_memory_init(struct legacy_config_memory *legacy) {
    *legacy = (struct legacy_config_memory){.memory = {allocate, resolve, NULL, legacy}};
}
