"""`maroonctl app test`, as an author meets it: tests that pass, tests that fail or crash and name their line, a mistake that does not
compile.
test_app_test.py MAROONCTL SOURCE_ROOT"""
import fnmatch
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

CTL, ROOT = (pathlib.Path(word).resolve() for word in sys.argv[1:])
PLACES = {"APP_CFLAGS": f"-isystem '{ROOT}/include'",
          "APP_PROTOC": f"-I'{ROOT}/include' --plugin='{CTL.parent}/protoc-gen-maroon'"}

PROTO = """syntax = "proto3";
package probe.v1;
import "maroon/options.proto";
message Row { option (maroon.table) = {key: "id"}; uint64 id = 1; string text = 2 [(maroon.max_bytes) = 2000]; }
message Number { uint64 number = 1; }
service Probe {
  rpc Time(Number) returns (Number);
  rpc Fill(Number) returns (Number);
  rpc Crash(Number) returns (Number);
}
"""

SOURCE = """#include "probe.h"

enum mrn_code probe_time(const struct probe_number *request, struct probe_number *response) {
    (void)request;
    response->number = mrn_time_us();
    return MRN_CODE_OK;
}

enum mrn_code probe_fill(const struct probe_number *request, struct probe_number *response) {
    response->number = probe_row_count();
    for (uint64_t i = 0; i < request->number; i++)
        probe_row_insert(&(struct probe_row){.id = i});
    return MRN_CODE_OK;
}

enum mrn_code probe_crash(const struct probe_number *request, struct probe_number *response) {
    response->number = *(volatile uint64_t *)(uintptr_t)request->number;
    return MRN_CODE_OK;
}
"""

TESTS = """#include "probe.h"

#include <maroon/test.h>
#include <stdlib.h>

static struct probe_number request, response;

MRN_TEST(time_moves_as_told) {
    mrn_call(probe_time, &request, &response);
    uint64_t first = response.number;
    mrn_time_skip(3600 * MRN_SECOND);
    mrn_call(probe_time, &request, &response);
    mrn_check_equal(response.number - first, 3600 * MRN_SECOND);
}

MRN_TEST(what_is_too_much_is_undone) {
    request.number = 10000;
    mrn_check_code(mrn_call(probe_fill, &request, &response), MRN_CODE_RESOURCE_EXHAUSTED);
    mrn_check(strncmp(mrn_message(), "the call changes too much at once: the limit is 16777216 ", 57) == 0);
    request.number = 1;
    mrn_check_code(mrn_call(probe_fill, &request, &response), MRN_CODE_OK);
    mrn_check_equal(response.number, 0);
}

MRN_TEST(tables_are_empty_again) {
    mrn_call(probe_fill, &request, &response);
    mrn_check_equal(response.number, 0);
    mrn_check_equal(request.number, 0);
}
"""

# Each ends at its last line.
WRONG = """
MRN_TEST(number) {
    mrn_check_equal(response.number, -1); }
MRN_TEST(text) {
    mrn_check_equal("a\\n", "b"); }
MRN_TEST(condition) {
    mrn_check(request.number > response.number); }
MRN_TEST(code) {
    mrn_call(probe_fill, &(struct probe_number){.number = 1}, &response);
    mrn_check_code(mrn_call(probe_fill, &(struct probe_number){.number = 1}, &response), MRN_CODE_OK); }
MRN_TEST(method_crashes) {
    mrn_call(probe_crash, &request, &response); }
MRN_TEST(test_crashes) {
    mrn_check(1); mrn_check(*(volatile char *)(uintptr_t)request.number); }
MRN_TEST(leaves) { exit(0); }
MRN_TEST(passes) { mrn_check(1); }
MRN_TEST(call) { mrn_call_ok(probe_fill, &(struct probe_number){.number = 0}, &response);
    mrn_call_ok(probe_fill, &(struct probe_number){.number = 10000}, &response); }
"""

CALL = "mrn_call(probe_fill, &(struct probe_number){.number = 1}, &response)"
FAILURES = f"""probe_wrong_test.c:9: response.number is 0, expected -1
FAILED  number
probe_wrong_test.c:11: "a\\n" is "a?", expected "b"
FAILED  text
probe_wrong_test.c:13: request.number > response.number does not hold
FAILED  condition
probe_wrong_test.c:16: {CALL} is already_exists "Row id 0 exists already", expected ok
FAILED  code
probe_wrong_test.c:18: probe_crash: Segmentation fault
FAILED  method_crashes
probe_wrong_test.c:20: after this line: Segmentation fault (only methods may use tables and the functions of maroon/app.h)
FAILED  test_crashes
probe_wrong_test.c:21: the test called exit()
FAILED  leaves
ok      passes
probe_wrong_test.c:24: {CALL.replace("1}", "10000}")} is resource_exhausted "the call changes too much at once: \
the limit is 16777216 bytes of written rows per call or step (a write counts its table's bytes per row plus 256, and the last one \
counted 2292); split the work into several calls or steps", expected ok
FAILED  call
4 of 12 tests passed
"""

# Durable calls: what comes first, calls that begin later, one by the clock.
WAITS_PROTO = """syntax = "proto3";
package errand.v1;
import "maroon/options.proto";
message Bell { option (maroon.table) = {key: "id"}; uint64 id = 1; uint64 rung = 2; }
message Number { uint64 number = 1; }
message Nothing {}
service Errand {
  rpc Ring(Number) returns (Bell);
  rpc Delay(Number) returns (Nothing);
  rpc Tick(Nothing) returns (Nothing) { option (maroon.internal) = true; option (maroon.every) = "*/10 * * * *"; }
  rpc Race(Number) returns (Number) { option (maroon.durable) = true; }
  rpc Forever(Nothing) returns (Nothing) { option (maroon.durable) = true; }
  rpc Peal(Number) returns (Nothing) { option (maroon.durable) = true; }
  rpc Beg(Number) returns (Number) { option (maroon.durable) = true; }
  rpc Regret(Nothing) returns (Nothing) { option (maroon.durable) = true; }
  rpc Mend(Nothing) returns (Nothing) { option (maroon.internal) = true; }
}
service Outside { option (maroon.external) = true; rpc Slow(Number) returns (Number); rpc Fast(Number) returns (Number); }
"""

WAITS_SOURCE = """#include "errand.h"

enum mrn_code errand_ring(const struct errand_number *request, struct errand_bell *response) {
    errand_bell_get(request->number, response);
    response->rung++;
    errand_bell_save(response);
    return MRN_CODE_OK;
}

enum mrn_code errand_delay(const struct errand_number *request, struct errand_nothing *response) {
    errand_ring_later(60 * MRN_SECOND, request);
    return MRN_CODE_OK;
}

enum mrn_code errand_tick(const struct errand_nothing *request, struct errand_nothing *response) {
    struct errand_bell bell;
    return errand_ring(&(struct errand_number){10}, &bell);
}

/* Each time is a step, and the last one fails. */
enum mrn_code errand_peal(struct mrn_task *task, const struct errand_number *request, struct errand_nothing *response) {
    struct errand_bell bell;
    for (uint64_t i = 0; i < request->number; i++) {
        errand_ring(&(struct errand_number){20}, &bell);
        mrn_sleep(task, 0);
    }
    errand_ring(&(struct errand_number){20}, &bell);
    return mrn_fail(MRN_CODE_ABORTED, "the rope broke");
}

/* The digits are what ended each wait: 1 slow, 2 fast, 3 the bell, 4 the time. */
enum mrn_code errand_race(struct mrn_task *task, const struct errand_number *request, struct errand_number *response) {
    uint32_t *places = mrn_alloc(3 * sizeof *places); /* lasts over the waits */
    struct errand_number answer = {0};
    places[0] = outside_slow_ask(task, request);
    places[1] = outside_fast_ask(task, request);
    for (uint32_t i = 0; i < 4; i++) {
        struct errand_bell bell;
        errand_bell_get(1, &bell);
        places[2] = errand_bell_watch(task, &bell);
        uint32_t place = mrn_wait_any(task, 3600 * MRN_SECOND), which = 0;
        while (which < 3 && places[which] != place)
            which++;
        if (which == 0 && outside_slow_answer(task, place, &answer) != MRN_CODE_UNAVAILABLE)
            return MRN_CODE_INTERNAL;
        if (which == 1 && (outside_fast_answer(task, place, &answer) != MRN_CODE_OK || answer.number != 17))
            return MRN_CODE_INTERNAL;
        response->number = 10 * response->number + which + 1;
    }
    return MRN_CODE_OK;
}

enum mrn_code errand_forever(struct mrn_task *task, const struct errand_nothing *request, struct errand_nothing *response) {
    struct errand_bell bell;
    errand_bell_get(99, &bell);
    errand_bell_wait(task, &bell, MRN_FOREVER);
    return MRN_CODE_OK;
}

enum mrn_code errand_beg(struct mrn_task *task, const struct errand_number *request, struct errand_number *response) {
    return outside_slow(task, request, response);
}

enum mrn_code errand_regret(struct mrn_task *task, const struct errand_nothing *request, struct errand_nothing *response) {
    errand_mend_on_failure(task, request);
    mrn_sleep(task, 0);
    return mrn_fail(MRN_CODE_ABORTED, "on second thoughts");
}

enum mrn_code errand_mend(const struct errand_nothing *request, struct errand_nothing *response) {
    return mrn_fail(MRN_CODE_NOT_FOUND, "nothing is broken");
}
"""

WAITS_TESTS = """#include "errand.h"

#include <maroon/test.h>

static struct errand_number number;
static struct errand_bell bell;

static uint64_t rung(uint64_t id) {
    mrn_call_ok(errand_ring, &(struct errand_number){id}, &bell);
    return bell.rung - 1;
}

MRN_TEST(what_comes_first) {
    uint64_t task = mrn_begin(errand_race, &(struct errand_number){5});
    mrn_answer(outside_fast, &(struct errand_number){17});
    rung(1);
    mrn_time_skip(3601 * MRN_SECOND);
    mrn_check(mrn_waits(task));
    mrn_refuse(outside_slow, MRN_CODE_UNAVAILABLE, "closed");
    mrn_check_code(mrn_await(errand_race, task, &number), MRN_CODE_OK);
    mrn_check_equal(number.number, 2341);
    mrn_request(outside_slow, 0, &number);
    mrn_check_equal(number.number, 5);
}

MRN_TEST(a_call_begins_later) {
    struct errand_nothing nothing;
    mrn_call_ok(errand_delay, &(struct errand_number){7}, &nothing);
    mrn_time_skip(59 * MRN_SECOND);
    mrn_check_equal(rung(7), 0);
    mrn_time_skip(2 * MRN_SECOND);
    mrn_check_equal(rung(7), 2);
}

MRN_TEST(what_a_step_did_stays) {
    struct errand_nothing nothing;
    uint64_t task = mrn_begin(errand_peal, &(struct errand_number){600});
    mrn_check(!mrn_waits(task));
    mrn_check_code(mrn_await(errand_peal, task, &nothing), MRN_CODE_ABORTED);
    mrn_check_equal(rung(20), 600);
}

MRN_TEST(the_clock_calls) {
    mrn_time_skip(3600 * MRN_SECOND);
    mrn_check_equal(rung(10), 6);
}
"""

# Each ends at its last line.
WAITS_WRONG = """#include "errand.h"
#include <maroon/test.h>
static struct errand_nothing nothing;
MRN_TEST(never) {
    uint64_t task = mrn_begin(errand_forever, &nothing);
    mrn_await(errand_forever, task, &nothing); }
MRN_TEST(silent) {
    struct errand_number number = {1};
    uint64_t task = mrn_begin(errand_beg, &number);
    mrn_await(errand_beg, task, &number); }
MRN_TEST(not_undone) {
    uint64_t task = mrn_begin(errand_regret, &nothing);
    mrn_await(errand_regret, task, &nothing); }
MRN_TEST(not_asked) {
    struct errand_number number;
    mrn_request(outside_slow, 0, &number); }
"""

SILENT = "errand.v1.Outside/Slow, which has no mock response: set one with mrn_answer(outside_slow, ...)"
NOT_UNDONE = "its compensation errand.v1.Errand/Mend, which fails: nothing is broken"
WAITS_FAILURES = f"""errand_wrong_test.c:6: errand_forever: the call does not finish: it waits for Bell id 99
FAILED  never
errand_wrong_test.c:10: errand_beg: the call does not finish: it waits for {SILENT}
FAILED  silent
errand_wrong_test.c:13: errand_regret: the call does not finish: it waits for {NOT_UNDONE}
FAILED  not_undone
errand_wrong_test.c:16: outside_slow: it was not called that many times
FAILED  not_asked
"""


def app_test(folder, status, *tests):
    """What it prints, and what it complains of."""
    done = subprocess.run([CTL, "app", "test", folder.name, *tests], cwd=folder.parent, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          text=True, env={**os.environ, **PLACES, "TMPDIR": str(folder.parent)}, check=False)
    assert done.returncode == status, done
    assert not list(folder.parent.glob("maroon-test.*")), "nothing is left"
    errors = [line for line in done.stderr.splitlines(True) if "makecontext/swapcontext" not in line]  # ASan says so each time
    return done.stdout, "".join(errors)


def first_test(work):
    """`app new` writes tests that pass."""
    subprocess.run([CTL, "app", "new", "tally"], cwd=work, stdout=subprocess.DEVNULL, check=True)
    assert app_test(work / "tally", 0) == ("ok      numbers_grow\nok      an_overflow_changes_nothing\n2 of 2 tests passed\n", "")
    some_tests(work / "tally")
    (work / "tally/tally_test.c").unlink()
    assert "tally has no tests" in app_test(work / "tally", 1)[1]


def probe(work):
    """Time, limits, an empty state for each test; then tests that fail, each at its line."""
    subprocess.run([CTL, "app", "new", "probe"], cwd=work, stdout=subprocess.DEVNULL, check=True)
    folder = work / "probe"
    (folder / "probe.proto").write_text(PROTO)
    (folder / "probe.c").write_text(SOURCE)
    (folder / "probe_test.c").write_text(TESTS)
    right = "ok      time_moves_as_told\nok      what_is_too_much_is_undone\nok      tables_are_empty_again\n"
    assert app_test(folder, 0) == (right + "3 of 3 tests passed\n", "")
    assert app_test(folder, 0, "--native") == (right + "3 of 3 tests passed\n", "")
    wrong = folder / "probe_wrong_test.c"
    wrong.write_text("\n".join(TESTS.splitlines()[:6]) + "\n" + WRONG)
    shown = app_test(folder, 1, "--native")[0]
    assert "".join(line for line in shown.splitlines(True) if not line.startswith("  ")) == right + FAILURES, shown  # without the log
    wrong.write_text('#include "probe.h"\n#include <maroon/test.h>\nMRN_TEST(types) {\n    struct probe_row row;\n'
                     "    mrn_call(probe_time, &row, &row);\n}\n")
    shown, errors = app_test(folder, 1)
    assert not shown and "probe_wrong_test.c:5:" in errors and "incompatible pointer type" in errors, (shown, errors)
    (folder / "probe.c").write_text(SOURCE.replace("probe_row_count()", "probe_rows()"))
    shown, errors = app_test(folder, 1)
    assert not shown and "probe.c:10:" in errors and "probe_rows" in errors, (shown, errors)


def waits(work):
    """Durable methods, called natively and as nodes do it."""
    subprocess.run([CTL, "app", "new", "errand"], cwd=work, stdout=subprocess.DEVNULL, check=True)
    folder = work / "errand"
    (folder / "errand.proto").write_text(WAITS_PROTO)
    (folder / "errand.c").write_text(WAITS_SOURCE)
    (folder / "errand_test.c").write_text(WAITS_TESTS)
    names = ("what_comes_first", "a_call_begins_later", "what_a_step_did_stays", "the_clock_calls")
    right = ("".join(f"ok      {name}\n" for name in names) + "4 of 4 tests passed\n", "")
    assert app_test(folder, 0) == right
    assert app_test(folder, 0, "--native") == right
    (folder / "errand_wrong_test.c").write_text(WAITS_WRONG)
    shown = app_test(folder, 1)[0]
    assert "compensation errand.v1.Errand/Mend failed" in shown, shown
    assert WAITS_FAILURES in "".join(line for line in shown.splitlines(True) if not line.startswith("  ")), shown  # without the log
    (folder / "errand_wrong_test.c").write_text('#include "errand.h"\n#include <maroon/test.h>\n'
                                                "MRN_TEST(an_hour) { mrn_time_skip(3600 * MRN_SECOND); }\n")
    (folder / "errand_test.c").unlink()
    (folder / "errand.c").write_text(WAITS_SOURCE.replace("{10}, &bell);", "{10}, &bell) ?: MRN_CODE_ABORTED;"))
    shown = app_test(folder, 0)[0]
    assert shown.startswith("ok      an_hour\n") and shown.count("note: a scheduled or background call failed") == 1, shown


def some_tests(folder):
    """By a name, by a pattern, by one that none has."""
    assert app_test(folder, 0, "numbers_grow")[0] == "ok      numbers_grow\n1 of 1 tests passed\n"
    assert app_test(folder, 0, "an_*")[0] == "ok      an_overflow_changes_nothing\n1 of 1 tests passed\n"
    assert "no test matches grow" in app_test(folder, 1, "grow")[1]
    assert "app test . NAME" in app_test(folder.parent / "numbers_grow", 1)[1]


def sources(work):
    """A second source file: who forgets it in the Makefile is told so, and need do no more than name it there."""
    subprocess.run([CTL, "app", "new", "parts"], cwd=work, stdout=subprocess.DEVNULL, check=True)
    folder = work / "parts"
    (folder / "parts.c").rename(folder / "add.c")
    (folder / "parts.c").write_text('#include "parts.h"\n')
    shown, errors = app_test(folder, 1)
    assert not shown and "no source file defines the function parts_add" in errors, (shown, errors)
    assert "parts/add.c:4: possibly defined here, but parts/Makefile does not list this file" in errors, errors
    makefile = folder / "Makefile"
    makefile.write_text(makefile.read_text().replace("SOURCES = parts.c", "SOURCES = parts.c add.c"))
    assert app_test(folder, 0, "--wasm")[0].endswith("2 of 2 tests passed\n")


def not_there(work):
    """What a method has in `app test`, which is C of this machine, and a node does not give it: the build says what to do instead."""
    subprocess.run([CTL, "app", "new", "bare"], cwd=work, stdout=subprocess.DEVNULL, check=True)
    source = work / "bare/bare.c"
    first = source.read_text()

    def build(text):
        source.write_text(text)
        return subprocess.run([CTL, "app", "build", "bare"], cwd=work, stderr=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True,
                              env={**os.environ, **PLACES}, check=False).stderr
    assert "mrn_time_us" in build(f"#include <time.h>\n{first}")
    head, body = first.split("{\n", 1)
    real = "#include <math.h>\n" + head + "{\n    if (%s((double)request->value) > 9.5)\n        return MRN_CODE_ABORTED;\n" + body
    assert not build(real % "sqrt")
    assert "has no libm" in build(real % "exp")
    assert "use mrn_log" in build(f"#include <stdio.h>\n{head}{{\n    puts(request->name);\n{body}")
    assert not build(f"#ifndef __wasm__\n#include <stdio.h>\n#endif\n{head}{{\n#ifndef __wasm__\n    puts(request->name);\n#endif\n{body}")
    assert app_test(work / "bare", 0, "numbers_grow", "--native")[0] == "a\na\nok      numbers_grow\n1 of 1 tests passed\n"


def examples(work):
    """`app example` writes each of them as it is in the sources; their tests pass."""
    def example(*words):
        return subprocess.run([CTL, "app", "example", *words], cwd=work, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                              check=False)
    names = [line.split()[0] for line in example("--lang", "c").stdout.splitlines()]
    assert set(names) == {path.parent.name for path in (ROOT / "examples").glob("*/Makefile")}, names
    for name in names:
        assert example(name).returncode == 0
        shutil.rmtree(work / name / ".maroon-dev")
        shutil.rmtree(work / name / "client", ignore_errors=True)  # a program with its own tests
        written = {path.name: path.read_text() for path in (work / name).iterdir()}
        assert written.pop("AGENTS.md").startswith(f"# {name}: a maroon application")
        ignored = written.pop(".gitignore").split()
        page = {"messenger": ("README.md", "index.html"), "ledger": ("README.md",)}.get(name, ())
        assert written == {file: (ROOT / "examples" / name / file).read_text()
                           for file in (f"{name}.proto", f"{name}.c", f"{name}_test.c", "Makefile", *page)}, name
        shown = app_test(work / name, 0)[0]
        made = [path.name for path in (work / name).iterdir() if path.name not in (*written, "AGENTS.md", ".gitignore")]
        assert all(any(fnmatch.fnmatch(file, line.strip("/")) for line in ignored) for file in made), (made, ignored)
        assert shown.splitlines()[-1].endswith("tests passed"), shown
        assert app_test(work / name, 0, "--native")[0] == shown, "the same answers from the native build"
    again, missing = example("shop"), example("shops")
    assert again.returncode == 1 and "shop already exists" in again.stderr, again
    assert missing.returncode == 2 and "orderbook" in missing.stderr, missing


def attached(work):
    """In the shop that `examples` has written: mistakes in mrn_on_failure_of, ignored calls, and a read that crashes."""
    folder = work / "shop"
    source = (folder / "shop.c").read_text()
    for right, wrong, error in (("payment_id, reference", "order, reference", "order and reference have different types"),
                                ("payment_id, reference", "payment_id, referenc", "no member named"),
                                ("task, payments_pay,", "task, shop_checkout,", "mrn_attachable_shop_checkout")):
        (folder / "shop.c").write_text(source.replace(right, wrong))
        assert error in app_test(folder, 1)[1], wrong

    schema = folder / "shop.proto"
    look = "rpc Look(Charge) returns (Receipt) { option idempotency_level = NO_SIDE_EFFECTS; }"
    schema.write_text(schema.read_text().replace("rpc Pay(", f"{look} rpc Pay("))
    (folder / "shop.c").write_text(source.replace(", payment_id, reference", "").replace("    uint32_t payment =", """
    for (int i = 0; i < 1010; i++) {
        mrn_ignore(task, i == 0 ? shop_cancel_ask(task, &key) : shop_stock_ask(task, &(struct shop_item){0}));
        if (i % 100 == 99)
            mrn_sleep(task, MRN_SECOND);
    }
    if ((code = payments_look(task, &charge, &receipt)) != MRN_CODE_OK)
        return code;
    uint32_t payment ="""))
    with (folder / "shop_test.c").open("a") as tests:
        tests.write("""MRN_TEST(heals) {
    uint64_t task = check_out();
    mrn_refuse(payments_look, MRN_CODE_INTERNAL, "crashed");
    mrn_time_skip(30 * MRN_SECOND);
    mrn_check(mrn_paused(task) != NULL);
    mrn_answer(payments_look, &(struct shop_receipt){0});
    mrn_answer(payments_pay, &(struct shop_receipt){0});
    mrn_check_code(mrn_await(shop_checkout, task, &(struct shop_order){0}), MRN_CODE_OK);
}""")
    shown = app_test(folder, 0, "heal*")[0]
    assert "never received" in shown, shown


def deletes(work):
    """Two calls read a row, wait and delete it. The second is warned, unless it reads the row again or never saw it."""
    folder = work / "cards" / "probe"
    folder.parent.mkdir()
    subprocess.run([CTL, "app", "new", folder.name], cwd=folder.parent, check=True)
    (folder / "probe.proto").write_text(PROTO[:PROTO.index("service")] + """option (maroon.semantics) = 2;
service Probe { rpc Cash(Number) returns (Number) { option (maroon.durable) = true; } }""")
    (folder / "probe.c").write_text("""#include "probe.h"
enum mrn_code probe_cash(struct mrn_task *task, const struct probe_number *reads, struct probe_number *response) {
    struct probe_row row;
    probe_row_get(2, &row);
    if (reads->number > 0)
        probe_row_get(1, &row);
    mrn_sleep(task, MRN_SECOND);
    if (reads->number > 1)
        probe_row_get(1, &row);
    response->number = probe_row_delete(1) + probe_row_delete(2);
    return MRN_CODE_OK;
}""")
    (folder / "probe_test.c").write_text("""#include "probe.h"
#include <maroon/test.h>
MRN_TEST(twice) {
    for (struct probe_number reads = {0}, deleted; reads.number < 3; reads.number++) {
        mrn_seed(probe_row, &(struct probe_row){.id = 1});
        mrn_begin(probe_cash, &reads);
        mrn_check_code(mrn_await(probe_cash, mrn_begin(probe_cash, &reads), &deleted), MRN_CODE_OK);
        mrn_check_equal(deleted.number, 0);
    }
}""")
    shown = app_test(folder, 0)[0]
    assert shown.count("deletes a row of probe.v1.Row that was changed or deleted") == 1, shown


def strict_deletes(work):
    """A write during the wait pauses the delete, unless the call has deleted the row before or reads it again, or its own row is gone."""
    folder = work / "wallets" / "probe"
    folder.parent.mkdir()
    subprocess.run([CTL, "app", "new", folder.name], cwd=folder.parent, check=True)
    header = (folder / "probe.proto").read_text().partition("message")[0]
    (folder / "probe.proto").write_text(header + """
enum Way { READ = 0; SAVE = 1; MISS = 2; COUNT = 3; BULK = 4; CREATE = 5; DELETE = 6; REREAD = 7; GONE = 8; KEPT = 9; }
message Row { option (maroon.table) = {key: "id" ordered: true}; uint32 id = 1; Way way = 2; }
service Probe { rpc Close(Row) returns (Row) { option (maroon.durable) = true; } rpc Touch(Row) returns (Row); }""")
    (folder / "probe.c").write_text("""#include "probe.h"
enum mrn_code probe_close(struct mrn_task *task, const struct probe_row *request, struct probe_row *row) {
    probe_row_get(request->id, row);
    if (request->way == PROBE_SAVE || request->way == PROBE_CREATE || request->way >= PROBE_GONE)
        probe_row_save(row);
    if (request->way == PROBE_DELETE)
        probe_row_delete(request->id);
    mrn_sleep(task, MRN_SECOND);
    struct probe_row_scan scan = probe_row_all();
    if (request->way == PROBE_COUNT)
        probe_row_scan_skip(&scan, 100);
    for (uint32_t id = 100; request->way == PROBE_BULK && id < 400; id++)
        probe_row_delete(id);
    if (request->way == PROBE_REREAD)
        probe_row_get(request->id, row);
    probe_row_delete(request->id);
    return MRN_CODE_OK;
}
enum mrn_code probe_touch(const struct probe_row *request, struct probe_row *row) {
    probe_row_get(request->id, row);
    if (request->way == PROBE_GONE)
        probe_row_delete(request->id);
    else if (request->way != PROBE_KEPT)
        probe_row_save(row);
    return MRN_CODE_OK;
}""")
    (folder / "probe_test.c").write_text("""#include "probe.h"
#include <maroon/test.h>
MRN_TEST(ways) {
    for (struct probe_row request = {0}, row; request.way <= PROBE_KEPT; request.id++, request.way++) {
        if (request.way != PROBE_MISS && request.way != PROBE_CREATE)
            mrn_check_code(mrn_call(probe_touch, &request, &row), MRN_CODE_OK);
        uint64_t call = mrn_begin(probe_close, &request);
        mrn_check_code(mrn_call(probe_touch, &request, &row), MRN_CODE_OK);
        mrn_time_skip(2 * MRN_SECOND);
        mrn_check_equal(mrn_paused(call) != NULL, request.way < PROBE_DELETE);
    }
}""")
    app_test(folder, 0)


def vanished_rows(work):
    """In a new project, a wait pauses its call if the row has vanished, but not if it has yet to be created."""
    folder = work / "holds" / "probe"
    folder.parent.mkdir()
    subprocess.run([CTL, "app", "new", folder.name], cwd=folder.parent, check=True)
    options = "".join(line for line in (folder / "probe.proto").read_text().splitlines(True) if line.startswith("option"))
    schema = PROTO[:PROTO.index("service")] + options + """service Probe {
  rpc Hold(Number) returns (Number) { option (maroon.durable) = true; option (maroon.queue) = {key: "number" concurrency: 1}; }
  rpc Drop(Number) returns (Number);
}"""
    (folder / "probe.c").write_text("""#include "probe.h"
enum mrn_code probe_hold(struct mrn_task *task, const struct probe_number *id, struct probe_number *response) {
    struct probe_row row;
    probe_row_get(id->number, &row);
    response->number = probe_row_wait(task, &row, 60 * MRN_SECOND);
    return MRN_CODE_OK;
}
enum mrn_code probe_drop(const struct probe_number *id, struct probe_number *response) {
    response->number = probe_row_delete(id->number);
    return MRN_CODE_OK;
}""")
    (folder / "probe_test.c").write_text("""#include "probe.h"
#include <maroon/test.h>
MRN_TEST(vanishes) {
    struct probe_number one = {1}, two = {2}, response;
    mrn_check_code(mrn_await(probe_hold, mrn_begin(probe_hold, &two), &response), MRN_CODE_OK);
    mrn_seed(probe_row, &(struct probe_row){.id = 1});
    uint64_t call = mrn_begin(probe_hold, &one);
    mrn_check_code(mrn_call(probe_drop, &one, &response), MRN_CODE_OK);
    mrn_check(mrn_paused(call) != NULL);
}""")
    option = "option (maroon.strict) = true;"
    for replacement, status, warns in (option, 0, False), (option.replace("true", "false"), 1, False), ("", 1, True):
        (folder / "probe.proto").write_text(schema.replace(option, replacement))
        shown = str(app_test(folder, status))
        assert ("later calls overtake" in shown) == warns and (status == 0 or "mrn_paused" in shown), shown


def names(work):
    """What `app new` takes as a name, and why not."""
    for name in ("Tally", "my_app", "1st", "", "a" * 33, "../up"):
        refused = subprocess.run([CTL, "app", "new", name], cwd=work, stderr=subprocess.PIPE, text=True, check=False)
        assert refused.returncode == 2 and "lowercase letters and digits" in refused.stderr, refused
    for words in (["new", "my-app"], ["test", "my-app"]):
        subprocess.run([CTL, "app", *words], cwd=work, check=True)
    assert "package myapp.v1;" in (work / "my-app/myapp.proto").read_text()


def nowhere(work):
    """`app dev` where there is nothing to serve leaves nothing behind."""
    refused = subprocess.run([CTL, "app", "dev", "nowhere"], cwd=work, stderr=subprocess.PIPE, text=True, timeout=60,
                             env={**os.environ, "TMPDIR": str(work)}, check=False)
    assert refused.returncode == 1 and "nowhere is not an application directory" in refused.stderr, refused
    assert not list(work.glob("maroon-dev.*"))


def main():
    """All of it, in a directory of its own."""
    with tempfile.TemporaryDirectory() as name:
        work = pathlib.Path(name)
        names(work)
        nowhere(work)
        first_test(work)
        probe(work)
        waits(work)
        sources(work)
        not_there(work)
        examples(work)
        attached(work)
        deletes(work)
        strict_deletes(work)
        vanished_rows(work)


main()
