/* The native half of spec_suite.py.
 *
 *   wasm_spec check              for each path on standard input, prints "valid" or the error. The
 *                                file is validated by the rules of ABI 2, but need not be an application
 *   wasm_spec COMPILER DIRECTORY executes the commands on standard input, and prints a line for each:
 *     open PATH                  prints "open" or the error
 *     call METHOD GLOBAL BITS... stores the arguments in the globals from GLOBAL on, and prints that
 *                                global after the call, or the trap
 *
 * Unlike on a node, memory and globals keep their values between calls, as the suite expects. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/io.h"
#include "node.h"
#include "wasm/machine.h"
#include "wasm/translate.h"

#define LINE_BYTES 4096

static void *load(const char *path, size_t *ret_bytes) {
    void *file = io_load_file(path, ret_bytes);
    if (file != NULL)
        return file;
    *ret_bytes = 0; /* the suite has empty files */
    return calloc(1, 1);
}

static void check(const char *path) {
    struct module module;
    size_t file_bytes;
    void *file = load(path, &file_bytes);
    bool valid = module_open_abi(&module, file, file_bytes, 2) && translate(&module, NULL);
    for (char *at = module.error; *at != '\0'; at++)
        *at = *at >= ' ' && *at <= '~' ? *at : '?';
    puts(valid ? "valid" : module.error);
    module_close(&module);
    free(file);
}

static struct wasm_machine *instantiate(const char *path, const struct compiler *compilers,
                                        const char *directory) {
    char error[WASM_ERROR_BYTES];
    size_t file_bytes;
    void *file = load(path, &file_bytes);
    struct wasm_machine *machine = machine_open(file, file_bytes, compilers, directory, error);
    free(file);
    puts(machine != NULL ? "open" : error);
    if (machine == NULL)
        return NULL;
    memcpy(machine->run->globals, machine->globals,
           machine->global_count * sizeof *machine->globals);
    return machine;
}

static void call(struct wasm_machine *machine, uint32_t method, unsigned long long *result) {
    machine->run->fuel = machine->fuel;
    if (setjmp(node_out) != 0) {
        puts(node_message);
        return;
    }
    (void)stack_run(&machine->stack, machine->call, machine->run, method, 0, 0);
    printf("%llu\n", *result);
}

static void parse_call(struct wasm_machine *machine, char *words) {
    uint32_t method = (uint32_t)strtoul(words, &words, 10);
    unsigned long long *first = machine->run->globals + strtoul(words, &words, 10);
    for (unsigned long long *next = first; *words == ' '; next++)
        *next = strtoull(words, &words, 10);
    call(machine, method, first);
}

int main(int argc, char **argv) {
    struct compiler compilers[COMPILERS_COUNT + 1];
    struct wasm_machine *machine = NULL;
    char line[LINE_BYTES], error[WASM_ERROR_BYTES];
    bool checks = argc == 2 && strcmp(argv[1], "check") == 0;
    if (!checks && (argc != 3 || !compile_parse_names(argv[1], compilers, error)))
        return 2;
    while (fgets(line, sizeof line, stdin) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        if (checks) {
            check(line);
        } else if (strncmp(line, "open ", 5) == 0) {
            wasm_close(machine);
            machine = instantiate(line + 5, compilers, argv[2]);
        } else if (machine != NULL) {
            parse_call(machine, line + strlen("call "));
        } else {
            puts("no module is open");
        }
    }
    wasm_close(machine);
    return 0;
}
