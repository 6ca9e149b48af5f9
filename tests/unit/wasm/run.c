/* Runs modules with the schema of tricks.proto for the Python tests in this directory (modules.py).
 *
 *   wasm_run check FILE...                        one line per file: "valid", or the error
 *   wasm_run COMPILER DIRECTORY FILE [CPU_LIMIT_S] one call for each number on standard input
 *
 * COMPILER is a name from COMPILERS, "all" for that whole list, or "quick" or "background" to open the
 * module as `app test` or a node does; the module that the variable BESIDE names is open meanwhile. Calls are made from a thread with a
 * tiny stack. Each wait suspends its call, which is saved and resumed. A call prints, between tabs: its
 * value or error, the fuel of its last step, the function that trapped, the number of waits, the stack
 * that calls have touched so far, the stack's size without the room for imports, and the fuel that was
 * reported as close to the work limit, or 0. The variable WORK_LIMIT gives that limit, as level 9 does. */
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "node.h"
#include "wasm/limits.h"
#include "wasm/machine.h"

#define THREAD_STACK_BYTES (128 << 10) /* the least on aarch64 */
#define COMPILERS_MAX 16

static uint8_t file[WASM_FILE_MAX_BYTES + 1];

static size_t read_file(const char *path) {
    FILE *in = fopen(path, "re");
    if (in == NULL)
        exit(2);
    size_t length_bytes = fread(file, 1, sizeof file, in);
    (void)fclose(in);
    return length_bytes;
}

static size_t touched_bytes(const struct stack *stack) {
    size_t page_bytes = (size_t)getpagesize(), untouched = 0;
    uint8_t *bottom = stack->bottom + STACK_IMPORTS_BYTES / 2; /* above the guard */
    size_t pages = (size_t)(stack->top - bottom) / page_bytes;
    unsigned char *resident = calloc(pages, 1);
    if (resident == NULL || mincore(bottom, pages * page_bytes, resident) != 0)
        exit(2);
    while (untouched < pages && !(resident[untouched] & 1))
        untouched++;
    free(resident);
    return (pages - untouched) * page_bytes;
}

/* False: the call was stopped. */
static bool call(struct wasm_machine *machine, uint64_t value, struct tricks_answer *answer) {
    static struct tricks_request request;
    static uint8_t saved[WASM_V2_SAVED_MAX_BYTES];
    request.value = value;
    node_near_limit = node_waits = 0;
    if (setjmp(node_out) != 0)
        return false;
    for (uint32_t code = wasm_call(machine, 0, &request, answer); code == WASM_CALL_WAITS;) {
        uint32_t saved_bytes = wasm_save(machine, saved, sizeof saved);
        code = wasm_resume(machine, 0, saved, saved_bytes, node_woken, answer);
    }
    return true;
}

static void *call_all(void *opened) {
    static struct tricks_answer answer;
    struct wasm_machine *machine = opened;
    const struct stack *stack = &machine->stack;
    const char *limit = getenv("WORK_LIMIT");
    node_work_limit = limit != NULL ? (uint32_t)strtoul(limit, NULL, 10) : 0;
    node_suspends = true;
    for (char line[32]; fgets(line, sizeof line, stdin) != NULL;) {
        memset(&answer, 0, sizeof answer);
        if (call(machine, strtoull(line, NULL, 10), &answer))
            printf("%" PRIu64, answer.value);
        else
            printf("%s", node_message);
        const char *location = wasm_trap_location(machine);
        printf("\t%" PRIu64 "\t%s\t%u\t%zu\t%zu\t%" PRIu64 "\n", wasm_spent(machine),
               location ? location : "", node_waits, touched_bytes(stack),
               (size_t)(stack->top - stack->bottom) - STACK_IMPORTS_BYTES, node_near_limit);
        (void)fflush(stdout);
    }
    return NULL;
}

static int check(char **paths) {
    for (; *paths != NULL; paths++) {
        char error[WASM_ERROR_BYTES];
        puts(wasm_check(file, read_file(*paths), error) == WASM_RIGHT ? "valid" : error);
    }
    return 0;
}

int main(int argc, char **argv) {
    struct compiler chosen[COMPILERS_MAX] = {0}, *next = chosen;
    char error[WASM_ERROR_BYTES];
    if (argc > 1 && strcmp(argv[1], "check") == 0)
        return check(argv + 2);
    if (argc < 4)
        return 2;
    for (const struct compiler *compiler = COMPILERS; compiler->name != NULL; compiler++) {
        if (strcmp(argv[1], "all") != 0 && strcmp(argv[1], compiler->name) != 0)
            continue;
        *next = *compiler;
        if (argc > 4)
            next->cpu_limit_s = (uint32_t)strtoul(argv[4], NULL, 10);
        next++;
    }
    enum wasm_start start =
        strcmp(argv[1], "quick") == 0 ? WASM_START_QUICK : WASM_START_QUICK_THEN_OPTIMIZE;
    struct wasm_machine *other =
        getenv("BESIDE") ? wasm_open_as(file, read_file(getenv("BESIDE")), argv[2], start, error)
                         : NULL;
    size_t file_bytes = read_file(argv[3]);
    struct wasm_machine *machine = next > chosen
                                       ? machine_open(file, file_bytes, chosen, argv[2], error)
                                       : wasm_open_as(file, file_bytes, argv[2], start, error);
    wasm_close(other);
    if (machine == NULL) {
        fprintf(stderr, "%s\n", error);
        return 1;
    }
    pthread_t thread;
    pthread_attr_t attributes;
    if (pthread_attr_init(&attributes) ||
        pthread_attr_setstacksize(&attributes, THREAD_STACK_BYTES) ||
        pthread_create(&thread, &attributes, call_all, machine) || pthread_join(thread, NULL))
        return 2;
    wasm_close(machine);
    return 0;
}
