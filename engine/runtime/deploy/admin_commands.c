/* Executes admin commands in epoch order, and answers queries about deployed applications. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "runtime/internal.h"
#include "runtime/upcalls.h"
#include "wasm/wasm.h"

#define ROWS_AT_ONCE 500 /* indexed per attempt, which takes less than 1 ms */

void runtime_order_refuse(struct runtime_order_outcome *outcome, enum mrn_code code,
                          const char *format, ...) {
    va_list arguments;
    outcome->code = code;
    memset(outcome->text, 0, sizeof outcome->text);
    va_start(arguments, format);
    vsnprintf(outcome->text, sizeof outcome->text, format, arguments);
    va_end(arguments);
}

static void *machine_of(const struct runtime *runtime, const struct wire_hash *code) {
    const struct runtime_machine *machine = &runtime->config.machine;
    return machine->find != NULL ? machine->find(machine->user, code) : NULL;
}

bool runtime_code_refused(const struct runtime *runtime, const struct wire_hash *code) {
    const struct runtime_machine *machine = &runtime->config.machine;
    uint32_t index = runtime_code_find(runtime, code);
    const struct code_record *record = &runtime_catalogue(runtime)->codes[index];
    /* Never cached, unlike the machine's verdict: the next level may accept the file. */
    if (index < RUNTIME_CODES_MAX && record->application != 0 &&
        wasm_needs_upgrade(runtime_blob_at(runtime, &record->file), record->file.length_bytes,
                           runtime_level(runtime)))
        return true;
    return machine->refused != NULL && machine->refused(machine->user, code);
}

static uint16_t kind_of(const struct runtime_epoch *epoch) {
    struct wire_order_head head;
    if (epoch->order == NULL || !wire_order_allowed(epoch->order, epoch->order_bytes))
        return 0;
    memcpy(&head, epoch->order, sizeof head);
    return head.kind;
}

/* A client retries a command until it sees the outcome, and other commands may run in between.
 * An activation, a prune, a removal or a change to durable calls must therefore run only once per
 * nonce. */
static bool ended_before(const struct runtime *runtime, const struct runtime_epoch *epoch,
                         struct runtime_order_outcome *ret_outcome) {
    struct wire_order_head head;
    uint16_t kind = kind_of(epoch);
    if (kind != WIRE_ORDER_ACTIVATE && kind != WIRE_ORDER_PRUNE && kind != WIRE_ORDER_CALL &&
        kind != WIRE_ORDER_REMOVE)
        return false;
    memcpy(&head, epoch->order, sizeof head);
    return runtime_order_outcome(runtime, head.nonce, ret_outcome) && ret_outcome->kind == kind;
}

int runtime_order_check(struct runtime *runtime, const struct runtime_epoch *epoch) {
    if (runtime->deployment == NULL)
        return 0;
    runtime->deployment->awaited = 0;
    bool calls = epoch->body_count > 0 || kind_of(epoch) == WIRE_ORDER_CALL ||
                 runtime_due_us(runtime) <= epoch->logical_time_us;
    if (calls && !runtime_deployment_ready(runtime))
        return MRN_ERR_AGAIN;
    struct wire_order_activate order;
    struct runtime_order_outcome outcome;
    if (kind_of(epoch) != WIRE_ORDER_ACTIVATE || ended_before(runtime, epoch, &outcome))
        return 0;
    memset(&outcome, 0, sizeof outcome);
    uint32_t code;
    memcpy(&order, epoch->order, sizeof order);
    int error = runtime_activation_check(runtime, &order, ROWS_AT_ONCE, &outcome, &code);
    if (error == 0 && code != RUNTIME_CODES_MAX && machine_of(runtime, &order.code) == NULL &&
        !runtime_code_refused(runtime, &order.code))
        error = MRN_ERR_AGAIN;
    if (error == MRN_ERR_AGAIN)
        runtime->deployment->awaited = runtime_code_find(runtime, &order.code) + 1;
    return error;
}

static int execute(struct runtime *runtime, const struct runtime_epoch *epoch, uint16_t kind,
                   struct runtime_order_outcome *outcome) {
    union {
        struct wire_order_offer offer;
        struct wire_order_activate activate;
        struct wire_order_prune prune;
    } order = {0};
    if (kind == WIRE_ORDER_PIECE)
        return runtime_code_piece(runtime, epoch, outcome);
    if (kind == WIRE_ORDER_CALL) {
        tasks_order(runtime, epoch, outcome);
        return runtime->state.failed ? MRN_ERR_NO_MEMORY : 0;
    }
    memcpy(&order, epoch->order, epoch->order_bytes);
    if (kind == WIRE_ORDER_ACTIVATE)
        return runtime_activate(runtime, &order.activate, epoch->logical_time_us, outcome);
    if (kind == WIRE_ORDER_PRUNE)
        return runtime_prune(runtime, &order.prune, outcome);
    if (kind == WIRE_ORDER_REMOVE)
        return runtime_remove(runtime, &order.prune, outcome);
    runtime_code_offer(runtime, &order.offer, outcome);
    return 0;
}

/* Replaces the outcome with the same nonce, or else the oldest one. */
static void outcome_keep(struct runtime_order_outcome *outcomes,
                         const struct runtime_order_outcome *outcome) {
    struct runtime_order_outcome *place = outcomes;
    for (uint32_t i = 0; i < CATALOGUE_OUTCOMES; i++) {
        if (outcomes[i].seq != 0 && outcomes[i].nonce == outcome->nonce) {
            place = &outcomes[i];
            break;
        }
        if (outcomes[i].seq < place->seq)
            place = &outcomes[i];
    }
    memcpy(place, outcome, sizeof *place);
}

int runtime_order(struct runtime *runtime, const struct runtime_epoch *epoch,
                  struct runtime_order_outcome *ret_outcome) {
    struct wire_order_head head;
    uint16_t kind = kind_of(epoch);
    if (runtime->deployment == NULL || kind == 0 ||
        (kind == WIRE_ORDER_REMOVE && !runtime_has(runtime, FEATURE_REMOVAL)))
        return MRN_ERR_INVALID;
    if (ended_before(runtime, epoch, ret_outcome))
        return 0;
    memcpy(&head, epoch->order, sizeof head);
    memset(ret_outcome, 0, sizeof *ret_outcome);
    ret_outcome->nonce = head.nonce;
    ret_outcome->seq = epoch->seq;
    ret_outcome->kind = kind;
    int error = execute(runtime, epoch, kind, ret_outcome);
    if (error == 0)
        error = runtime_system_upgrade(runtime); /* a prune may have made room */
    if (error != 0)
        return error;
    outcome_keep(runtime_catalogue_change(runtime)->outcomes, ret_outcome);
    return 0;
}

/* ---- reading ---- */

bool runtime_order_outcome(const struct runtime *runtime, uint64_t nonce,
                           struct runtime_order_outcome *ret_outcome) {
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    for (uint32_t i = 0; catalogue != NULL && i < CATALOGUE_OUTCOMES; i++) {
        if (catalogue->outcomes[i].seq == 0 || catalogue->outcomes[i].nonce != nonce)
            continue;
        *ret_outcome = catalogue->outcomes[i];
        return true;
    }
    return false;
}

/* Whether the module is compiled and its indexes are built. */
static bool is_ready(const struct runtime *runtime, uint32_t place,
                     const struct code_record *record) {
    const struct staged_version *staged =
        &runtime->deployment->applications[record->application - 1].staged;
    bool ready = record->status == RUNTIME_CODE_ACTIVE;
    if (staged->code == place + 1 && !staged->prune)
        ready = runtime_staged_complete(staged);
    return ready && machine_of(runtime, &record->hash) != NULL;
}

bool runtime_code_at(const struct runtime *runtime, uint32_t place, struct runtime_code *ret_code) {
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    if (catalogue == NULL || place >= RUNTIME_CODES_MAX || catalogue->codes[place].file.page == 0)
        return false;
    const struct code_record *record = &catalogue->codes[place];
    *ret_code = (struct runtime_code){.hash = record->hash,
                                      .status = (enum runtime_code_status)record->status,
                                      .application = "",
                                      .version = record->version,
                                      .changed_us = record->changed_us,
                                      .calls = catalogue->tasks.codes[place],
                                      .length_bytes = record->file.length_bytes,
                                      .received_bytes = record->received_bytes};
    if (record->application == 0)
        return true;
    char text[WASM_ERROR_BYTES];
    ret_code->application = catalogue->applications[record->application - 1].name;
    ret_code->bytes = runtime_blob_at(runtime, &record->file);
    ret_code->schema =
        wasm_schema(ret_code->bytes, ret_code->length_bytes, &ret_code->schema_bytes, text);
    ret_code->ready = is_ready(runtime, place, record);
    return true;
}

bool runtime_code_wanted(const struct runtime *runtime, uint32_t nth, struct wire_hash *ret_hash,
                         const void **ret_bytes, uint32_t *ret_length_bytes) {
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    for (uint32_t i = 0; catalogue != NULL && i < RUNTIME_CODES_MAX; i++) {
        const struct code_record *record = &catalogue->codes[i];
        if (record->file.page == 0 || record->application == 0 ||
            machine_of(runtime, &record->hash) != NULL ||
            runtime_code_refused(runtime, &record->hash) || nth-- > 0)
            continue;
        *ret_hash = record->hash;
        *ret_bytes = runtime_blob_at(runtime, &record->file);
        *ret_length_bytes = record->file.length_bytes;
        return true;
    }
    return false;
}

/* ---- between epochs ---- */

/* Returns the module to stage: the one that the next epoch activates, or else the one offered
 * most recently after the active one, or else RUNTIME_CODES_MAX. */
static uint32_t next_code(const struct runtime *runtime, uint32_t application) {
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    uint32_t awaited = runtime->deployment->awaited;
    if (awaited != 0 && catalogue->codes[awaited - 1].application == application + 1)
        return awaited - 1;
    uint32_t active = catalogue->applications[application].active, next = RUNTIME_CODES_MAX;
    uint64_t offered = active != 0 ? catalogue->codes[active - 1].offered : 0;
    for (uint32_t i = 0; i < RUNTIME_CODES_MAX; i++)
        if (catalogue->codes[i].application == application + 1 &&
            catalogue->codes[i].offered > offered) {
            offered = catalogue->codes[i].offered;
            next = i;
        }
    return next;
}

int runtime_prepare(struct runtime *runtime, uint32_t rows_max) {
    const struct catalogue *catalogue = runtime_catalogue(runtime);
    for (uint32_t i = 0; catalogue != NULL && i < RUNTIME_CODES_MAX; i++) {
        uint32_t code = RUNTIME_CODES_MAX;
        if (catalogue->applications[i].name[0] != '\0')
            code = next_code(runtime, i);
        if (code == RUNTIME_CODES_MAX)
            continue;
        int error = runtime_staged_open(runtime, code, false);
        if (error != 0)
            return error;
        if (runtime_staged_step(runtime, &runtime->deployment->applications[i], rows_max))
            return 1;
    }
    return catalogue != NULL && runtime_indexes_trim(&runtime->rows);
}
