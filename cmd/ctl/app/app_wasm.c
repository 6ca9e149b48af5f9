/* app wasm: the author's C files to one WebAssembly file. A Makefile calls it, so that what an
 * application is built with changes here, not there. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/io.h"
#include "ctl/app/app_process.h"
#include "ctl/ctl.h"
#include "ctl/ctl_app.h"
#include "wasm/wasm.h"

/* sh -c COMPILE HEADERS OUTPUT SOURCE... Compiled and linked apart, as clang otherwise calls what
 * else is installed; without what names places of this machine. -mcpu=mvp turns off the features that
 * newer versions of clang use by default. The stack lies below everything else, so that what overflows
 * it is outside of the memory. The support library is compiled only for a module that does not link
 * without it. A module gets 64 MiB, unless its entry point is that of ABI 1, as in tests. */
static char COMPILE[] =
    "set -e; output=$1; shift; objects=$(mktemp -d); trap 'rm -rf \"$objects\"' EXIT; "
    "number=10000\n"
    "compile() { # FLAGS SOURCE\n"
    "    number=$((number + 1)) source=$2\n"
    "    eval 'clang --target=wasm32 -mcpu=mvp -mbulk-memory -msign-ext -mmutable-globals \\\n"
    "        -ffreestanding -isystem \"$0/maroon/wasm\"' \"$1\" '-g0 -fno-stack-protector \\\n"
    "        -fvisibility=hidden -idirafter \"$0\" -c -o \"$objects/$number.o\" \"$source\"'\n"
    "}\n"
    "link() {\n"
    "    wasm-ld --no-entry --stack-first -z stack-size=1048576 --initial-memory=$memory \\\n"
    "        --export=__heap_base --export=__stack_pointer -o \"$output\" \"$objects\"/*.o\n"
    "}\n"
    "for source; do compile \"${CFLAGS:--O2 -Wall -Wextra}\" \"$source\"; done\n"
    "memory=8388608\n"
    "if grep -qF mrn_call_method_v2 \"$objects\"/*.o; then memory=67108864; fi\n"
    "if link 2>\"$objects/messages\"; then cat \"$objects/messages\" >&2; exit; fi\n"
    "for source in \"$0\"/maroon/wasm/lib/*.c; do compile -O2 \"$source\"; done\n"
    "link\n";

/* Before a node does. */
static bool check(const char *path, const char *name) {
    char error[WASM_ERROR_BYTES] = "it cannot be read";
    size_t length_bytes = 0;
    char *bytes = io_load_file(path, &length_bytes);
    bool right = bytes && wasm_check(bytes, length_bytes, error) == WASM_RIGHT;
    free(bytes);
    if (!right)
        fprintf(stderr, "maroonctl: %s: %s\n", name, error);
    return right;
}

bool app_wasm_compiles(void) {
    static char LOOK[] = "command -v clang >/dev/null && command -v wasm-ld >/dev/null";
    if (app_run((char *[]){"sh", "-c", LOOK, NULL}))
        return true;
    fputs("maroonctl: cannot build NAME.wasm: clang and wasm-ld are missing; run `apt install "
          "clang lld`\n",
          stderr);
    return false;
}

int app_wasm(const char *output, const char *const *sources, uint32_t source_count) {
    char headers[APP_PATH_BYTES], made[APP_PATH_BYTES];
    char *arguments[CTL_WORDS_MAX + 8] = {"sh", "-c", COMPILE, headers, made};
    app_headers(headers);
    snprintf(made, sizeof made, "%.*s.new", APP_PATH_BYTES - 8, output);
    for (uint32_t i = 0; i < source_count; i++)
        arguments[5 + i] = (char *)(uintptr_t)sources[i];
    if (!app_wasm_compiles())
        return 1;
    bool right = app_run(arguments) && check(made, output) && !rename(made, output);
    if (!right)
        (void)unlink(made);
    return right ? 0 : 1;
}
