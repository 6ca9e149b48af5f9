/* app_c: C as a language of applications. The project's Makefile does the work (app_make.h). */
#include <stddef.h>

#include "ctl/app/app_language.h"

static bool build(const char *directory, char ret_module[APP_PATH_BYTES]) {
    return app_build(directory, ".wasm", ret_module);
}

static int test(const char *directory, const char *pattern) {
    return app_test(directory, pattern, APP_TEST_DEFAULT);
}

const struct app_language app_language_c = {
    .name = "c",
    .title = "C",
    .manifest = "Makefile",
    .reserved_names = "number mrn",
    .watched =
        (const char *const[]){"*.c", "*.h", "*.proto", "*.inc", "*.def", "*.mk", "*Makefile", NULL},
    .ignored = (const char *const[]){"*_test.c", NULL},
    .build = build,
    .test = test,
};
