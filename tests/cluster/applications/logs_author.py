"""Log lines where an author looks for them: in `app test`, in `app dev`, and from a shared object on a node. snprintf in WebAssembly
is compared with the C library's."""
from lib import cluster as c
from lib import apps, diary, http, local, maroonctl, scenario
from lib.process import Process, wait_until

PROTO = """syntax = "proto3";
package probe.v1;
import "maroon/options.proto";
message Value { int64 number = 1; uint32 room = 2; }
message Text { string text = 1 [(maroon.max_bytes) = 400]; int32 length = 2; }
service Probe {
  rpc Format(Value) returns (Text);
  rpc Divide(Value) returns (Text);
}
"""

# On wasm32, long and size_t have 32 bits, so those arguments are small.
FORMAT = r"""#include <stdio.h>
#define FORMAT(buffer, room, n) snprintf(buffer, room, \
    "%d|%+8.3i|%-12u|%#x|%#o|%020lld|%llX|%hhd|%hu|%ld|%zu|%jd|%*s|%-6.2s|%c|%%", (int)(n), (int)(n), (unsigned)(n), (unsigned)(n), \
    (unsigned)(n), (long long)(n), (unsigned long long)(n), (signed char)(n), (unsigned short)(n), (long)(short)(n), \
    (size_t)(unsigned char)(n), (intmax_t)(n), (int)((n) % 9), "abc", "defg", 'a' + (int)((n) & 15))
"""

SOURCE = '#include "probe.h"\n' + FORMAT + r"""
enum mrn_code probe_format(const struct probe_value *request, struct probe_text *response) {
    response->length = FORMAT(response->text, request->room, request->number);
    return MRN_CODE_OK;
}

enum mrn_code probe_divide(const struct probe_value *request, struct probe_text *response) {
    mrn_log(MRN_LOG_WARNING, "dividing by %d\033[0m\n", (int)request->number);
    response->length = 100 / (int32_t)request->number;
    return MRN_CODE_OK;
}
"""

TESTS = '#include "probe.h"\n#include <maroon/test.h>\n' + FORMAT + r"""
static struct probe_text response;

MRN_TEST(formats_as_the_c_library_does) {
    for (uint32_t i = 0; i < 64 * 4; i++) {
        uint64_t power = UINT64_C(1) << i / 4;
        uint64_t values[] = {power, power - 1, 0 - power, ~power};
        struct probe_value request = {(int64_t)values[i % 4], i % 3 == 0 ? i / 3 : 400};
        char expected[400] = "";
        int length = FORMAT(expected, request.room, request.number);
        mrn_call_ok(probe_format, &request, &response);
        mrn_check_equal(response.text, expected);
        mrn_check_equal(response.length, length);
    }
}

MRN_TEST(passes) {
    mrn_call(probe_divide, &(struct probe_value){.number = 4}, &response);
}

MRN_TEST(fails) {
    mrn_call(probe_divide, &(struct probe_value){.number = 5}, &response);
    mrn_call_ok(probe_divide, &(struct probe_value){.number = 0}, &response);
}
"""


def app_test(folder):
    for flags in [], ["--wasm"]:
        done = maroonctl.run("app", "test", folder, *flags, status=None)
        assert done.returncode == 1 and "2 of 3 tests passed" in done.stdout and "FAILED  fails" in done.stdout, done
        assert "dividing by 5\\x1b[0m\n" in done.stdout and "dividing by 0" in done.stdout and "by 4" not in done.stdout, done
    assert "trap in " in done.stdout, done
    done = maroonctl.run("app", "test", folder, "passes", status=None)
    assert done.returncode == 0 and "dividing by 4" in done.stdout, done


def divide(address, number):
    return http.call(address, "probe.v1.Probe", "Divide", {"number": str(number)})


def app_dev(cluster, folder):
    dev = Process("dev", [c.absolute(c.CTL), "app", "dev", folder], cluster.workdir, environment={"TMPDIR": str(cluster.workdir)})
    cluster.others.append(dev.start())
    wait_until(lambda: "is served" in dev.tail(), 300, "it is served", alive=[dev])
    assert divide("127.0.0.1:5000", 7).status == 200 and divide("127.0.0.1:5000", 0).json()["code"] == "internal"
    wait_until(lambda: "trap in " in dev.tail(), 60, "app dev prints the trap", alive=[dev])
    assert dev.tail().count("dividing by 7\\x1b[0m\n") == 1, dev.tail()
    assert dev.stop() == 0


def shared_object(cluster, folder):
    maroonctl.run("app", "build", apps.drop_semantics(folder))
    port = local.free_port()
    admin = "127.0.0.1:9100"
    node = Process("node", [c.absolute(c.NODE), "--applications", folder / "probe.so", "--port", port, "--admin", admin], cluster.workdir)
    gateway = Process("gateway", [c.absolute(c.GATEWAY), "--applications", folder / "probe.so", "--key-range", "1", "--http-port", port,
                                  "--node-urls", f"/ip4/127.0.0.1/udp/{port}"], cluster.workdir)
    cluster.others += [node.start(), gateway.start()]
    wait_until(lambda: http.request(f"127.0.0.1:{port}", "/readyz").status == 200, 60, "it is ready", alive=[node, gateway])
    assert divide(f"127.0.0.1:{port}", 9).status == 200
    assert "warning probe.v1.Probe/Divide" in maroonctl.run("app", "logs", "probe", admin=admin).stdout
    assert diary.calls(admin, "probe.v1.Probe/Divide", "ok") == 1


def no_printf(folder):
    (folder / "probe.c").write_text(SOURCE.replace("mrn_log(MRN_LOG_WARNING, ", "printf("))
    done = maroonctl.run("app", "build", folder, status=None)
    assert done.returncode == 1 and "use mrn_log" in done.stderr, done


def run(cluster):
    folder = cluster.workdir / "probe"
    folder.mkdir()
    makefile = apps.makefile("probe")
    for name, text in {"Makefile": makefile, "probe.proto": PROTO, "probe.c": SOURCE, "probe_test.c": TESTS}.items():
        (folder / name).write_text(text)
    built = maroonctl.run("app", "build", folder, status=None)
    assert built.returncode == 0 and built.stderr == "", built
    app_test(folder)
    app_dev(cluster, folder)
    shared_object(cluster, folder)
    no_printf(folder)


if __name__ == "__main__":
    scenario.main(run, programs=(c.NODE, c.GATEWAY, c.CTL), root=False)
