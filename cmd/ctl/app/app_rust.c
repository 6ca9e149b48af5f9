/* Applications in Rust: Cargo projects (docs/reference/rust-api.md). */
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/io.h"
#include "ctl/app/app_language.h"
#include "ctl/app/app_process.h"
#include "ctl/ctl.h"

#define TARGET "wasm32-unknown-unknown"
#define GENERATED "src/generated"
#define OUTPUT "target/maroon-output" /* what a step printed for this program */
#define INPUTS "target/maroon-inputs"

/* Puts first on $PATH a toolchain that has the target. The first cargo on $PATH is often rustup's, while
 * the target came with the distribution's. deploy/rust.sh searches in the same way. Scripts run in the
 * project, because rustup chooses a toolchain by directory. */
#define DEFINE_CHOOSE                                                                           \
    "choose() {\n"                                                                              \
    "  local IFS=:\n"                                                                           \
    "  for bin in $PATH ${CARGO_HOME:-$HOME/.cargo}/bin /usr/bin; do\n"                         \
    "    [ -x \"$bin/cargo\" ] || continue\n"                                                   \
    "    libs=$(\"$bin/rustc\" --print target-libdir --target " TARGET " 2>/dev/null)\n"        \
    "    [ -d \"$libs\" ] && export PATH=\"$bin:$PATH\" RUSTC=\"$bin/rustc\" && return\n"       \
    "  done\n"                                                                                  \
    "  echo 'maroonctl: cannot find a Rust toolchain with the target " TARGET "; run `rustup "  \
    "target add " TARGET "`, or `sudo apt install cargo libstd-rust-dev-wasm32 lld`, or `make " \
    "rust` in a checkout of maroon' >&2\n"                                                      \
    "  exit 1\n"                                                                                \
    "}\n"
#define CHOOSE_TOOLCHAIN DEFINE_CHOOSE "usual=$(command -v cargo); choose; mkdir -p target\n"

/* Follows a command that compiles. Its errors are confusing if the user's own cargo has none. */
#define OR_NAME_TOOLCHAIN                                                                       \
    " && exit\n"                                                                                \
    "[ -z \"$usual\" ] || [ \"$usual\" -ef \"$bin/cargo\" ] || "                                \
    "echo \"maroonctl: this build used $(\"$RUSTC\" --version) in $bin, because the toolchain " \
    "of $usual lacks the target " TARGET                                                        \
    "; to build with that one, run \\`rustup target add " TARGET "\\`\" >&2\n"                  \
    "exit 1"

/* Distributions may ship rustc without its own linker. sdk/rust/heap.rs divides up the 64 MiB. */
#define BUILD_MODULE                                                                           \
    "linker=wasm-ld\n"                                                                         \
    "for own in \"$libs\"/../../*/bin/rust-lld; do [ -x \"$own\" ] && linker=rust-lld; done\n" \
    "cargo rustc --quiet --lib --release --target " TARGET " "                                 \
    "--message-format=json-render-diagnostics -- -Clinker=$linker "                            \
    "-Ctarget-feature=+bulk-memory,+mutable-globals,+nontrapping-fptoint "                     \
    "-Clink-arg=--initial-memory=67108864 -Clink-arg=--export=__stack_pointer "                \
    "-Clink-arg=--export=__heap_base >" OUTPUT OR_NAME_TOOLCHAIN

/* Lists the sources that cargo has recorded, and the manifests above them. A build that fails records
 * none, so the list then has all sources of the local packages. */
#define LIST_INPUTS_AT_EXIT                                                               \
    "sources() {\n"                                                                       \
    "  sed 's/\\\\ /\\t/g; s/^[^ ]* //' \"$CARGO_TARGET_DIR\"/" TARGET                    \
    "/release/*.d | tr ' \\t' '\\n '\n"                                                   \
    "  [ \"$1\" = 0 ] || cargo tree --offline --prefix none --target " TARGET " |\n"      \
    "    sed -n 's|^[^/]*(\\(/[^)]*\\)).*|\\1|p' | sort -u | while read -r package; do\n" \
    "      find \"$package\" -name target -prune -o -name '*.rs' -print\n"                \
    "    done\n"                                                                          \
    "}\n"                                                                                 \
    "list_inputs() {\n"                                                                   \
    "  sources $? 2>/dev/null |\n"                                                        \
    "    grep -vF -e \"$(pwd -P)/" GENERATED "/\" -e \"$CARGO_TARGET_DIR/\" |\n"          \
    "    awk '{ print; while (sub(\"/[^/]*$\", \"\")) print $0 \"/Cargo.toml\" }' |\n"    \
    "    sort -u >" INPUTS "\n"                                                           \
    "}\n"                                                                                 \
    "trap list_inputs EXIT\n"

static const char BUILD[] = CHOOSE_TOOLCHAIN BUILD_MODULE;
/* For `app dev` and tests: an incremental build, whatever the project's release profile says. */
static const char BUILD_QUICKLY[] =
    CHOOSE_TOOLCHAIN "export CARGO_TARGET_DIR=\"${CARGO_TARGET_DIR:-target}/maroon-dev\" "
                     "CARGO_PROFILE_RELEASE_LTO=off "
                     "CARGO_PROFILE_RELEASE_INCREMENTAL=true "
                     "CARGO_PROFILE_RELEASE_CODEGEN_UNITS=256\n" LIST_INPUTS_AT_EXIT BUILD_MODULE;
static const char LIST_TESTS[] =
    CHOOSE_TOOLCHAIN "cargo test --quiet -- --list --format=terse >" OUTPUT OR_NAME_TOOLCHAIN;
static const char RUN_TESTS[] = CHOOSE_TOOLCHAIN "exec cargo test -- \"$@\"";
/* The examples have the edition of the oldest supported Rust. Without a toolchain they keep it, and
 * the first build reports what is missing. */
static const char USE_NEWEST_EDITION[] = DEFINE_CHOOSE
    "(choose; [ \"$(\"$RUSTC\" --version | cut -d. -f2)\" -ge 85 ]) 2>/dev/null || exit 0\n"
    "find . -name Cargo.toml -exec sed -i 's/^edition = .*/edition = \"2024\"/; "
    "s/^rust-version = .*/rust-version = \"1.85\"/' {} +";

static void adapt(const char *directory) {
    const char *arguments[] = {"sh", "-c", USE_NEWEST_EDITION, NULL};
    (void)app_run_in(directory, (char *const *)(uintptr_t)arguments);
}

/* Returns what the script wrote to OUTPUT, which the caller frees; NULL if it failed. Needs the lock of
 * app_lock_builds. */
static char *capture(const char *directory, const char *script) {
    const char *arguments[] = {"sh", "-c", script, NULL};
    char path[2 * APP_PATH_BYTES];
    size_t length_bytes = 0;
    if (!app_build_step(directory, (char *const *)(uintptr_t)arguments))
        return NULL;
    snprintf(path, sizeof path, "%s/" OUTPUT, directory);
    char *bytes = io_load_file(path, &length_bytes);
    char *text = ctl_must(strndup(bytes ? bytes : "", bytes ? length_bytes : 0));
    free(bytes);
    return text;
}

/* Finds the module's path among cargo's JSON messages, and unescapes it in place. */
static const char *find_artifact(char *messages) {
    char *end = NULL;
    for (char *at = messages; (at = strstr(at, ".wasm\"")); at++)
        end = at + strlen(".wasm");
    if (!end)
        return NULL;
    char *start = end - 1;
    while (start > messages && (*start != '"' || start[-1] == '\\'))
        start--;
    char *to = start;
    for (const char *from = start + 1; from < end; from++)
        *to++ = *from == '\\' ? *++from : *from;
    *to = '\0';
    return start;
}

/* Installs the module in `destination`. */
static bool build_with(const char *script, const char *directory, const char *destination,
                       char ret_module[APP_PATH_BYTES]) {
    char name[APP_TARGET_BYTES];
    if (!app_find_schema(directory, name) ||
        !app_generate(&app_language_rust, directory, name, GENERATED))
        return false;
    const int lock_fd = app_lock_builds(&app_language_rust, directory);
    char *messages = capture(directory, script);
    const char *built = messages ? find_artifact(messages) : NULL;
    if (messages && !built)
        fprintf(stderr, "maroonctl: cargo built no module; add `crate-type = [\"cdylib\"]` to the "
                        "section [lib] of Cargo.toml\n");
    bool installed = built && app_install_module(built, destination, name, ret_module);
    app_unlock_builds(lock_fd);
    free(messages);
    return installed;
}

/* Tests leave NAME.wasm alone, so that nobody deploys their slower module by accident. */
static bool build_for_tests(const char *directory, char ret_module[APP_PATH_BYTES]) {
    char destination[APP_PATH_BYTES];
    snprintf(destination, sizeof destination, "%.790s/target", directory);
    return build_with(BUILD_QUICKLY, directory, destination, ret_module);
}

static bool build(const char *directory, char ret_module[APP_PATH_BYTES]) {
    if (getenv("APP_BUILD_FOR_TESTS")) /* set by sdk/rust/test.rs under `cargo test` */
        return build_for_tests(directory, ret_module);
    return build_with(BUILD, directory, directory, ret_module);
}

static bool build_quickly(const char *directory, char ret_module[APP_PATH_BYTES]) {
    return build_with(BUILD_QUICKLY, directory, directory, ret_module);
}

/* A pattern may match a test's path, such as tests::numbers_grow, or only its last component. */
static bool matches(const char *pattern, const char *test) {
    const char *colon = strrchr(test, ':');
    return !fnmatch(pattern, test, 0) || (colon && !fnmatch(pattern, colon + 1, 0));
}

static int test(const char *directory, const char *pattern) {
    char module[APP_PATH_BYTES];
    if (!build_for_tests(directory, module))
        return 1;
    const int lock_fd = app_lock_builds(&app_language_rust, directory);
    char *list = capture(directory, LIST_TESTS);
    app_unlock_builds(lock_fd);
    if (!list)
        return 1;
    app_export_module(module);
    const char *const command[] = {"sh", "-c", RUN_TESTS, "sh", "--exact"};
    const size_t fixed = sizeof command / sizeof command[0];
    const char **arguments = ctl_must(calloc(fixed + strlen(list) + 1, sizeof *arguments));
    size_t count = fixed;
    memcpy(arguments, command, sizeof command);
    for (char *next = list, *line; (line = strsep(&next, "\n"));) {
        char *kind = strstr(line, ": test");
        if (kind)
            *kind = '\0';
        if (kind && matches(pattern, line))
            arguments[count++] = line;
    }
    if (count == fixed)
        fprintf(stderr, "maroonctl: no test matches `%s`; `cargo test -- --list` lists them\n",
                pattern);
    bool passed = count > fixed && app_run_in(directory, (char *const *)(uintptr_t)arguments);
    free(arguments);
    free(list);
    return passed ? 0 : 1;
}

const struct app_language app_language_rust = {
    .name = "rust",
    .title = "Rust",
    .manifest = "Cargo.toml",
    .reserved_names =
        "abstract alloc app as async await become box break code const continue core crate default "
        "do dyn else enum extern false final flat fn for from gen generated if impl in internal "
        "let "
        "loop macro maroon match mod move mut number option override priv pub ref result return "
        "sandbox self static status std string struct super test tests trait true try type typeof "
        "unsafe unsized use vec virtual where while yield",
    .watched = (const char *const[]){"*.rs", "*.proto", "*.toml", NULL},
    .ignored = (const char *const[]){"target", "*/target", GENERATED, NULL},
    .input_lists = (const char *const[]){INPUTS, NULL},
    .generated = GENERATED,
    .adapt = adapt,
    .build = build,
    .build_quickly = build_quickly,
    .test = test,
};
