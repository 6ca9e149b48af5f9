#include "wasm/frames.h"

#include <assert.h>
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "wasm/stack.h"

/* Per frame: the return address and alignment, which not every report includes. */
#define LINKAGE_BYTES 64
/* Per unit of the callee's room: its arguments, which the caller may push outside of its own frame. */
#define ARGUMENT_BYTES 16
/* Holds any single frame of tcc: no instruction takes more than a few slots. */
#define PROBE_STACK_BYTES(module) ((size_t)128 * (module)->limits.function_bytes)

/* frame_bytes has an entry for each function, and a last one for all code that belongs to none.
 *
 * A function takes its room before it calls anything, so the frames of all callers are paid for. The
 * innermost frame is allocated before its room is checked, and may call one helper or import. A callee
 * that was inlined takes room without a frame, which only lowers the use. */
static size_t bound(const struct module *module, const size_t *frame_bytes) {
    size_t unit_bytes = 0, largest_bytes = 0, unpaid_bytes = frame_bytes[module->function_count];
    for (uint32_t i = 0; i < module->import_count; i++)
        unpaid_bytes += frame_bytes[i];
    for (uint32_t i = module->import_count; i < module->function_count; i++) {
        uint32_t room = module->functions[i].room;
        assert(room >= WASM_FUNCTION_ROOM);
        size_t per_unit_bytes = (frame_bytes[i] + room - 1) / room;
        unit_bytes = per_unit_bytes > unit_bytes ? per_unit_bytes : unit_bytes;
        largest_bytes = frame_bytes[i] > largest_bytes ? frame_bytes[i] : largest_bytes;
    }
    return (unit_bytes + ARGUMENT_BYTES) * module->limits.room + largest_bytes + unpaid_bytes;
}

/* ---- gcc and clang ---- */

/* "f12", or a clone such as "f12.part.0", whose frame can lie on top of the original's. */
static uint32_t function_of(const struct module *module, const char *name) {
    if (name[0] != 'f' || name[1] < '0' || name[1] > '9')
        return module->function_count;
    unsigned long index = strtoul(name + 1, NULL, 10);
    return index < module->function_count ? (uint32_t)index : module->function_count;
}

/* Splits "FILE:LINE:NAME\tBYTES\tKIND\n" from its end, since FILE may contain anything. */
static bool parse_line(char *line, const char **ret_name, size_t *ret_bytes) {
    char *kind = strrchr(line, '\t'), *end;
    if (kind == NULL ||
        (strcmp(kind, "\tstatic\n") != 0 && strcmp(kind, "\tdynamic,bounded\n") != 0))
        return false;
    *kind = '\0';
    char *bytes = strrchr(line, '\t');
    if (bytes == NULL)
        return false;
    *bytes++ = '\0';
    *ret_bytes = strtoul(bytes, &end, 10);
    const char *colon = strrchr(line, ':');
    *ret_name = colon != NULL ? colon + 1 : line;
    return end != bytes && *end == '\0' && *ret_bytes <= UINT32_MAX;
}

static bool read_report(const struct module *module, FILE *report, size_t *frame_bytes) {
    char *line = NULL;
    size_t capacity_bytes = 0, bytes = 0;
    const char *name = "";
    bool valid = true, has_entry = false;
    while (valid && getline(&line, &capacity_bytes, report) > 0) {
        if (strchr(line, '\t') == NULL && strchr(line, '\n') != NULL)
            continue; /* the file's path contains a newline */
        valid = parse_line(line, &name, &bytes);
        if (!valid)
            break;
        frame_bytes[function_of(module, name)] += bytes + LINKAGE_BYTES;
        has_entry |= strcmp(name, "maroon_call") == 0;
    }
    free(line);
    return valid && has_entry && feof(report);
}

size_t frames_from_report(const struct module *module, const char *path) {
    FILE *report = fopen(path, "re");
    if (report == NULL)
        return 0;
    size_t *frame_bytes = calloc(module->function_count + 1, sizeof *frame_bytes);
    bool valid = frame_bytes != NULL && read_report(module, report, frame_bytes);
    size_t bytes = valid ? bound(module, frame_bytes) : 0;
    free(frame_bytes);
    (void)fclose(report);
    return bytes;
}

/* ---- tcc ---- */

struct probe {
    struct code_run run; /* first: callbacks get its address */
    void (*function)(struct code_run *run, int32_t room);
    const uint8_t *deepest;
    void *out[5]; /* for __builtin_setjmp */
};

STACK_UNSANITIZED static void probe_stop(struct code_run *run, unsigned why) {
    struct probe *probe = (struct probe *)run;
    (void)why;
    probe->deepest = __builtin_frame_address(0);
    __builtin_longjmp(probe->out, 1);
}

/* A function traps before it looks at its parameters, so none are passed. */
STACK_UNSANITIZED static uint32_t probe_enter(struct code_run *run, uint32_t a, uint32_t b,
                                              uint32_t c) {
    (void)a, (void)b, (void)c;
    ((struct probe *)run)->function(run, 0);
    return 0;
}

__attribute__((noinline)) STACK_UNSANITIZED static void probe_call(struct probe *probe,
                                                                   uint8_t *top) {
    probe->run.fuel = 0;
    probe->deepest = NULL;
    if (__builtin_setjmp(probe->out) == 0) /* NOLINT(cert-err52-cpp) */
        (void)stack_switch(&probe->run, 0, 0, 0, probe_enter, top);
    assert(probe->deepest != NULL);
}

size_t frames_by_probing(const struct module *module, void *object) {
    void (*const *functions)(struct code_run *, int32_t) = dlsym(object, FRAMES_FUNCTION_LIST);
    struct probe probe = {.run.stop = probe_stop};
    struct stack stack = {0};
    size_t *frame_bytes = calloc(module->function_count + 1, sizeof *frame_bytes), bytes = 0;
    if (functions != NULL && frame_bytes != NULL && stack_open(&stack, PROBE_STACK_BYTES(module))) {
        uint8_t *top = stack.top - WASM_PARAMETERS_MAX * ARGUMENT_BYTES; /* of absent arguments */
        for (uint32_t i = module->import_count; i < module->function_count; i++) {
            probe.function = functions[i];
            probe_call(&probe, top);
            frame_bytes[i] = (size_t)(top - probe.deepest);
        }
        bytes = bound(module, frame_bytes);
    }
    stack_close(&stack);
    free(frame_bytes);
    return bytes;
}
