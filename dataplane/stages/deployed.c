/* Applications that are deployed, as the stage that has the runtime sees them: their machine code is
 * made when the state has new code, epochs that need it wait until it is there, and the control plane
 * is told what there is (common/codes.h). */
#include "runtime/deployed.h"
#include <stdio.h>
#include <stdlib.h>

#include "common/clock.h"
#include "common/codes.h"
#include "dataplane/stages/compiler.h"
#include "dataplane/stages/internal.h"
#include "proto/reasons.h"
#include "runtime/deploy/usage.h"
#include "runtime/wasm_machine.h"
#include "wasm/wasm.h"

#define CENSUS_ROWS 2048 /* for each look */
#define LOOK_INTERVAL_NS UINT64_C(100000000)
#define PREPARED_ROWS 256 /* between two epochs: some 100 us */
#define HANDOVER_AFTER_NS UINT64_C(200000000)

static_assert(COMPILER_MODULES_MAX >= RUNTIME_VERSIONS_NEEDED_MAX + RUNTIME_VERSIONS_MAX,
              "and for those that close");
static_assert(CODES_TEXT_BYTES >= RUNTIME_OUTCOME_TEXT_BYTES, "told as it is");

struct deployed {
    struct compiler_thread *compiler;
    uint32_t compiler_news;
    bool has_modules;
    uint64_t look_at_ns, waits_since_ns;
    bool changed; /* since the control plane was told */
    bool prepares;
};

/* ---- machine code ---- */

static enum compiler_verdict machine_check(const void *file, size_t file_bytes,
                                           char ret_error[COMPILER_ERROR_BYTES]) {
    switch (wasm_check(file, file_bytes, ret_error)) {
    case WASM_RIGHT: return COMPILER_RIGHT;
    case WASM_WRONG: return COMPILER_REFUSED;
    case WASM_NO_MEMORY: break;
    }
    return COMPILER_LATER;
}

static void *machine_open(const void *file, size_t file_bytes, const char *directory,
                          char ret_error[COMPILER_ERROR_BYTES]) {
    static_assert(COMPILER_ERROR_BYTES >= WASM_ERROR_BYTES, "a sentence of wasm fits");
    return wasm_open_as(file, file_bytes, directory, WASM_START_QUICK_THEN_OPTIMIZE, ret_error);
}

static void machine_close(void *machine) {
    wasm_close(machine);
}

int stage_deployed_open(struct stage *s) {
    static const struct compiler_maker maker = {machine_check, machine_open, machine_close,
                                                wasm_clean};
    char directory[512];
    struct deployed *d = calloc(1, sizeof *d);
    if (!d)
        return MRN_ERR_NO_MEMORY;
    snprintf(directory, sizeof directory, "%s/code", s->setup.config->data_dir);
    int error = compiler_open(&maker, directory, &d->compiler);
    if (error)
        free(d);
    else
        s->execute.deployed = d;
    return error;
}

void stage_deployed_close(struct stage *s) {
    if (!s->execute.deployed)
        return;
    compiler_close(s->execute.deployed->compiler);
    free(s->execute.deployed);
    s->execute.deployed = NULL;
}

void stage_deployed_machine(struct stage *s, struct runtime_machine *ret_machine) {
    *ret_machine =
        runtime_wasm_machine(compiler_find, compiler_refused, s->execute.deployed->compiler);
}

static void want_machines(struct stage *s) {
    struct wire_hash code;
    const void *file;
    uint32_t file_bytes, count = 0;
    for (; runtime_code_wanted(s->execute.runtime, count, &code, &file, &file_bytes); count++)
        compiler_want(s->execute.deployed->compiler, &code, file, file_bytes);
    compiler_keep_only(s->execute.deployed->compiler, NULL, 0); /* all needed ones were looked up */
    if (!count)
        compiler_clean(s->execute.deployed->compiler);
}

/* ---- what the control plane is told ---- */

static enum codes_status status_of(const struct runtime_version *code) {
    switch (code->status) {
    case RUNTIME_VERSION_OFFERED: return CODES_COMING;
    case RUNTIME_VERSION_STORED: return CODES_STORED;
    case RUNTIME_VERSION_ACTIVE: return CODES_ACTIVE;
    case RUNTIME_VERSION_REPLACED: return CODES_REPLACED;
    }
    return CODES_COMING;
}

static void list_code(struct stage *s, uint32_t place, const struct runtime_version *code) {
    const struct compiler_thread *compiler = s->execute.deployed->compiler;
    struct codes_entry entry = {
        .hash = code->hash,
        .version = code->version,
        .changed_us = code->changed_us,
        .progress = code->progress,
        .schema = {.bytes = code->schema, .length_bytes = code->schema_bytes},
        .length_bytes = code->length_bytes,
        .received_bytes = code->received_bytes,
        .place = place,
        .calls = code->calls,
        .unstarted_calls = runtime_unstarted_calls(s->execute.runtime, place),
        .status = status_of(code),
        .child_calls = code->child_calls,
        .ready = code->ready};
    entry.schema.stored =
        runtime_stored_schema(s->execute.runtime, place, &entry.schema.stored_bytes);
    if (compiler_busy(compiler, &code->hash)) /* compilers have time limits of their own */
        entry.progress += s->execute.worker->now_ns / LOOK_INTERVAL_NS;
    snprintf(entry.application, sizeof entry.application, "%s", code->application);
    snprintf(entry.error, sizeof entry.error, "%s", compiler_error(compiler, &code->hash));
    codes_write_entry(mailbox_codes(s->setup.mailbox), &entry);
}

/* Machine code stays on disk for as long as a version that was loaded after it may be needed again. */
static void list_codes(struct stage *s) {
    const uint64_t now_s = (uint64_t)clock_read(CLOCK_REALTIME).tv_sec;
    uint64_t unloaded_s = now_s;
    struct runtime_version code;
    for (uint32_t place = 0; place < runtime_version_slots(s->execute.runtime); place++) {
        if (!runtime_version_at(s->execute.runtime, place, &code))
            continue;
        list_code(s, place, &code);
        if (code.calls && code.status == RUNTIME_VERSION_REPLACED && !code.loaded &&
            code.changed_us / 1000000 < unloaded_s)
            unloaded_s = code.changed_us / 1000000;
    }
    compiler_keep_files(s->execute.deployed->compiler, now_s - unloaded_s);
}

static void list_outcomes(struct stage *s, struct codes_page *page) {
    const struct runtime_order_outcome *slots;
    const uint32_t slot_count = runtime_order_outcomes(s->execute.runtime, &slots);
    assert(slot_count <= CODES_OUTCOMES_MAX);
    page->outcome_count = 0;
    for (uint32_t i = 0; i < slot_count; i++) {
        const struct runtime_order_outcome *outcome = &slots[i];
        if (outcome->seq == 0)
            continue;
        struct codes_outcome *to = &page->outcomes[page->outcome_count++];
        *to = (struct codes_outcome){
            .nonce = outcome->nonce, .seq = outcome->seq, .code = outcome->code};
        struct reason_message reason;
        snprintf(to->text, sizeof to->text, "%.*s", (int)sizeof to->text - 1,
                 reason_text(outcome->code, outcome->text, &reason));
    }
}

static void look(struct stage *s) {
    struct deployed *d = s->execute.deployed;
    struct codes *codes = mailbox_codes(s->setup.mailbox);
    struct codes_page *page = codes_write_begin(codes, runtime_version_slots(s->execute.runtime));
    d->changed = !page;
    if (!page && d->waits_since_ns) /* a slow reader must not hold up execution */
        want_machines(s);
    if (!page)
        return;
    d->look_at_ns = s->execute.worker->now_ns + LOOK_INTERVAL_NS;
    d->compiler_news = compiler_news(d->compiler);
    (void)runtime_census_advance(s->execute.runtime, CENSUS_ROWS, codes_census(codes));
    list_codes(s);
    want_machines(s);
    list_outcomes(s, page);
    runtime_usage(s->execute.runtime, &page->usage);
    d->has_modules = page->count > 0;
    codes_write_end(codes);
}

void stage_deployed_changed(struct stage *s) {
    s->execute.deployed->changed = s->execute.deployed->prepares = true;
}

uint32_t stage_deployed_poll(struct stage *s) {
    struct deployed *d = s->execute.deployed;
    if (s->execute.handed_over || !runtime_has(s->execute.runtime, FEATURE_DEPLOYMENTS))
        return 0;
    if (d->changed || d->compiler_news != compiler_news(d->compiler) ||
        (d->has_modules && s->execute.worker->now_ns >= d->look_at_ns))
        look(s);
    if (!d->prepares)
        return 0;
    standby_lend(&s->standby);
    d->prepares = runtime_prepare(s->execute.runtime, PREPARED_ROWS) > 0;
    standby_reclaim(&s->standby);
    d->changed |= !d->prepares; /* it is ready */
    return d->prepares;
}

/* ---- epochs that wait ---- */

void stage_deployed_waits(struct stage *s, bool waits) {
    struct deployed *d = s->execute.deployed;
    if (waits == (d->waits_since_ns != 0))
        return;
    d->waits_since_ns = waits ? s->execute.worker->now_ns : 0;
    d->changed = true;
    d->prepares |= waits;
    atomic_store_explicit(&s->status->code_waits_ns, d->waits_since_ns, memory_order_relaxed);
}

/* Who leads and cannot execute answers nobody: another node may have the machine code. Once for each
 * wait: perhaps none has it. */
void stage_deployed_lead(struct stage *s) {
    uint64_t since_ns = atomic_load_explicit(&s->status->code_waits_ns, memory_order_relaxed);
    struct replica_event event = {.kind = REPLICA_EVENT_HANDOVER};
    if (!since_ns || since_ns == s->gossip.handed_over_ns ||
        s->gossip.worker->now_ns < since_ns + HANDOVER_AFTER_NS ||
        !replica_leads(s->gossip.replica))
        return;
    s->gossip.handed_over_ns = since_ns;
    stage_step(s, &event);
}
