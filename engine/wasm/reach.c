#include "wasm/reach.h"

#include <stdlib.h>

#include "wasm/function.h"
#include "wasm/imports.h"

struct call {
    uint32_t caller, next; /* 0: the last one */
};

/* Who calls whom, as lists by who is called. A type stands for all functions of it in the table. */
struct reach {
    struct call *calls; /* from 1 on */
    uint32_t *last;     /* for each function and type */
    uint32_t count, room;
};

void reach_add(struct module *module, uint32_t caller, uint32_t called) {
    struct reach *reach = module->calls;
    uint32_t last = reach->last[called];
    if (last != 0 && reach->calls[last].caller == caller)
        return;
    if (reach->count + 1 >= reach->room) {
        uint32_t room = 2 * reach->room;
        struct call *calls = realloc(reach->calls, room * sizeof *calls);
        if (calls == NULL) {
            module_no_memory(module);
            return;
        }
        reach->calls = calls;
        reach->room = room;
    }
    reach->calls[++reach->count] = (struct call){caller, last};
    reach->last[called] = reach->count;
}

static void gather(struct module *module) {
    for (uint32_t i = 0; i < module->table_size; i++) {
        uint32_t place = module->table[i];
        if (place != 0)
            reach_add(module, reach_type(module, &module->types[module->functions[place - 1].type]),
                      place - 1);
    }
    for (uint32_t i = module->import_count; i < module->function_count; i++)
        if (module->error[0] == '\0')
            (void)function_write(module, i, NULL);
}

/* From the import back to all who call. `stack`: room for each function and type. */
static void spread(const struct module *module, uint32_t *stack) {
    const struct reach *reach = module->calls;
    uint32_t height = 0;
    for (uint32_t i = 0; i < module->import_count; i++) {
        module->waits[i] = module->functions[i].import == IMPORT_mrn_task_wait;
        if (module->waits[i])
            stack[height++] = i;
    }
    while (height > 0)
        for (uint32_t call = reach->last[stack[--height]]; call != 0;) {
            uint32_t caller = reach->calls[call].caller;
            call = reach->calls[call].next;
            if (!module->waits[caller])
                stack[height++] = caller;
            module->waits[caller] = true;
        }
}

bool reach_find(struct module *module) {
    struct reach reach = {.room = 1024};
    bool any = false;
    for (uint32_t i = 0; i < module->import_count; i++)
        any |= module->functions[i].import == IMPORT_mrn_task_wait;
    if (!any)
        return true;
    size_t count = module->function_count + module->type_count + 1;
    uint32_t *stack = calloc(count, sizeof *stack);
    reach.last = calloc(count, sizeof *reach.last);
    module->waits = calloc(count, sizeof *module->waits);
    reach.calls = calloc(reach.room, sizeof *reach.calls);
    module->calls = &reach;
    bool room = stack != NULL && reach.calls != NULL && reach.last != NULL && module->waits != NULL;
    if (room)
        gather(module);
    else
        module_no_memory(module);
    if (room && module->error[0] == '\0')
        spread(module, stack);
    module->calls = NULL;
    free(reach.calls);
    free(reach.last);
    free(stack);
    return module->error[0] == '\0';
}
