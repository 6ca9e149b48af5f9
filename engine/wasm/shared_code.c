#include "wasm/shared_code.h"

#include <dlfcn.h>
#include <link.h>
#include <pthread.h>
#include <string.h>

#include "wasm/application.h"
#include "wasm/imports.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct shared_code *listed;

static void add(struct wire_hash *key, const void *bytes, size_t length_bytes) {
    *key = wire_hash_blake2b_pair(key, sizeof *key, bytes, length_bytes);
}

/* Data, the initial values of globals, exports and custom sections are not translated. */
struct wire_hash shared_code_key(const struct application *application,
                                 const struct compiler *compilers, const char *directory,
                                 enum wasm_start start) {
    const struct module *module = &application->module;
    const uint32_t shape[] = {start,
                              application->call,
                              module->abi,
                              module->pages,
                              module->has_memory,
                              module->has_table,
                              module->type_count,
                              module->import_count,
                              module->function_count,
                              module->global_count,
                              module->table_size};
    struct wire_hash key = wire_hash_blake2b(shape, sizeof shape);
    add(&key, directory, strlen(directory));
    for (; compilers->name != NULL; compilers++)
        add(&key, compilers->name, strlen(compilers->name));
    for (const struct module_type *type = module->types; type < module->types + module->type_count;
         type++) {
        add(&key, type->parameters, type->parameter_count);
        add(&key, &type->result, sizeof type->result);
    }
    for (uint32_t i = 0; i < module->global_count; i++)
        add(&key, (const uint8_t[]){module->globals[i].type, module->globals[i].changes}, 2);
    if (module->table_size > 0)
        add(&key, module->table, module->table_size * sizeof *module->table);
    for (uint32_t i = 0; i < module->function_count; i++) {
        const struct module_function *function = &module->functions[i];
        const bool waits = i < module->import_count && function->import == IMPORT_mrn_task_wait;
        add(&key, (const uint32_t[]){function->type, waits}, 2 * sizeof(uint32_t));
        if (i >= module->import_count)
            add(&key, function->body.at, (size_t)(function->body.end - function->body.at));
    }
    return key;
}

/* Returns another reference to a loaded object, or NULL. */
static void *reopen(void *object) {
    struct link_map *map;
    return dlinfo(object, RTLD_DI_LINKMAP, (void *)&map) == 0
               ? dlopen(map->l_name, RTLD_NOW | RTLD_LOCAL | RTLD_NOLOAD)
               : NULL;
}

bool shared_code_take(const struct wire_hash *key, struct shared_code *code,
                      struct optimizer_subscriber *optimized) {
    pthread_mutex_lock(&lock);
    const struct shared_code *other = listed;
    while (other != NULL && memcmp(&other->key, key, sizeof *key) != 0)
        other = other->next;
    code->object = other != NULL ? reopen(other->object) : NULL;
    if (code->object != NULL) {
        code->frames_bytes = other->frames_bytes;
        optimizer_join(optimized, other->optimized);
    }
    pthread_mutex_unlock(&lock);
    return code->object != NULL;
}

void shared_code_offer(const struct wire_hash *key, struct shared_code *code,
                       const struct optimizer_subscriber *optimized) {
    pthread_mutex_lock(&lock);
    code->key = *key;
    code->optimized = optimized;
    code->next = listed;
    listed = code;
    pthread_mutex_unlock(&lock);
}

void shared_code_withdraw(struct shared_code *code) {
    if (code->optimized == NULL)
        return;
    pthread_mutex_lock(&lock);
    struct shared_code **link = &listed;
    while (*link != code)
        link = &(*link)->next;
    *link = code->next;
    pthread_mutex_unlock(&lock);
}
