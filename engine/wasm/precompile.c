/* wasm-precompile MODULE CACHE_DIRECTORY: compiles a module's code with gcc, unless the cache has it,
 * and prints the path of the object. `make typescript` uses it for the engine (README.md). */
#include <dlfcn.h>
#include <link.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/io.h"
#include "wasm/application.h"
#include "wasm/compile.h"

#define CPU_LIMIT_S 3600
#define KEPT_S (UINT64_C(30) * 86400)

static _Noreturn void fail(const char *module, const char *cause) {
    fprintf(stderr, "wasm-precompile: %s: %s\n", module, cause);
    exit(1);
}

int main(int argc, char **argv) {
    static struct application application;
    struct compiler compilers[COMPILERS_COUNT + 1];
    char error[WASM_ERROR_BYTES], *text = NULL;
    size_t file_bytes, text_bytes = 0, frames_bytes;
    struct link_map *map;
    if (argc != 3)
        fail("usage", "wasm-precompile MODULE CACHE_DIRECTORY");
    void *file = io_load_file(argv[1], &file_bytes);
    if (file == NULL)
        fail(argv[1], "cannot read the file");
    if (!application_open_code(&application, file, file_bytes))
        fail(argv[1], application.module.error);
    FILE *out = open_memstream(&text, &text_bytes);
    if (out == NULL || !application_translate(&application, out) || ferror(out) || fclose(out) != 0)
        fail(argv[1], "out of memory");

    const struct compile_source source = compile_source_of(&application.module, text, text_bytes);
    void *object = compile_find_optimized(&source, argv[2], &frames_bytes);
    if (object == NULL && compile_parse_names("gcc", compilers, error)) {
        fprintf(stderr, "compiling %s to machine code, which can take minutes\n", argv[1]);
        compilers[0].cpu_limit_s = CPU_LIMIT_S;
        object = compile(&source, compilers, argv[2], &frames_bytes, error);
    }
    if (object == NULL)
        fail(argv[1], error);
    if (dlinfo(object, RTLD_DI_LINKMAP, (void *)&map) != 0)
        fail(argv[1], dlerror());
    puts(map->l_name);
    wasm_clean(argv[2], KEPT_S);
    application_close(&application);
    free(text);
    free(file);
    return 0;
}
