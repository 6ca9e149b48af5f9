"""protoc-gen-maroon and REST routes: every error in one run, with its line, and nothing of Google's files in what it writes.
test_routes.py PLUGIN INCLUDE"""
import pathlib
import shutil
import subprocess
import sys
import tempfile

PLUGIN, INCLUDE = (pathlib.Path(word).resolve() for word in sys.argv[1:])
HEAD = """syntax = "proto3"; package shop.v1; import "maroon/options.proto"; import "google/api/annotations.proto";
import "google/protobuf/timestamp.proto";
message M { uint64 id = 1; string name = 2; M next = 3; repeated uint32 list = 4; google.protobuf.Timestamp at = 5; }
"""
READ, HOOK = "option idempotency_level = NO_SIDE_EFFECTS;", 'option (maroon.allow) = "webhook:pay";'

# The route, the method's other options, and part of the error; None if there is none.
SERVED = [
    ('get: "/a/{id}"', READ, None),
    ('post: "/a/{next.name=b/*/**}:go" body: "next" response_body: "list"', "", None),
    ('get: "/a/{name}/"', READ, "clashes with /a/{id} of S.M0"),
    ('put: "/b" additional_bindings {put: "/b"}', "", "clashes with /b"),
    ('get: "/writes"', "", "`get` is for reads"),
    ('post: "/hidden"', "option (maroon.internal) = true;", "internal method cannot have a route"),
    ('post: "/v1/tx/{id}"', "", "gateway answers this path itself"),
    ('post: "/healthz/"', "", "gateway answers this path itself"),
    ('post: "/shop.v1.S/{name}"', "", "Connect and gRPC"),
    ('post: "c"', "", "must start with `/`"),
    ('post: "/c//d"', "", "expected a segment at `/d`"),
    ('post: "/c/:id/d"', "", "write the variable `:id` as `{id}`"),
    ('post: "/c/.."', "", "cannot be `..`"),
    ('post: "/c?id={id}"', "", "cannot contain `?`"),
    ('post: "/c/{id"', "", "expected `}` at the end"),
    ('post: "/c/{id}.json"', "", "at `.json`"),
    ('post: "/c:"', "", "expected a custom verb"),
    ('post: "/c/**/d"', "", "must be the last segment"),
    ('post: "' + "/c" * 33 + '"', "", "more than 32 segments"),
    ('post: "/' + "c" * 512 + '"', "", "longer than 512 bytes"),
    ('post: "/c/{nope}"', "", "shop.v1.M has no field `nope`"),
    ('post: "/c/{list}"', "", "is repeated"),
    ('post: "/c/{next}"', "", "is a message"),
    ('post: "/c/{id.x}"', "", "is not a message"),
    ('post: "/c/{at.seconds}"', "", "field of google.protobuf.Timestamp"),
    ('post: "/c/{id=**}"', "", "must be a string"),
    ('post: "/c/{id}/{id}"', "", "in the path twice"),
    ('post: "/c/{id}" body: "id"', "", "both in the path and the body"),
    ('post: "/c" body: "next.id"', "", "no such top-level field"),
    ('post: "/c" response_body: "nope"', "", "response_body is `nope`"),
    ('get: "/c" body: "*"', READ, "has no body"),
    ('body: "*"', "", "needs one of"),
    ('custom {kind: "HEAD" path: "/c"}', "", "needs one of"),
    ('post: "/d" additional_bindings {post: "/e" additional_bindings {post: "/f"}}', "", "cannot be nested"),
    ('post: "/g" ' + " ".join(f'additional_bindings {{post: "/g{i}"}}' for i in range(16)), "", "at most 16 routes"),
]
WEBHOOKS = [
    ('post: "/hook/*" body: "*"', HOOK, None),
    (None, HOOK, "needs a POST route"),
    ('put: "/hook" body: "*"', HOOK, "needs a POST route"),
    ('post: "/hook/{id}/x" body: "*"', HOOK, "not signed"),
    ('post: "/hook"', HOOK, "only the body fills"),
    ('post: "/both" body: "*"', HOOK + 'option (maroon.allow) = "staff";', "only rule"),
]
EXTERNAL = [
    ('get: "/v1/status"', "", None),
    ('get: "/v1/status"', "", None),
    ('get: "/a/*"', "", "no value for `*`"),
]


def generate(text, language="c", includes=(INCLUDE,)):
    """Returns whether it succeeded, the diagnostics, and all that it wrote."""
    out = pathlib.Path(tempfile.mkdtemp(dir=WORK))
    (WORK / "in.proto").write_text(text)
    done = subprocess.run(["protoc", f"--plugin={PLUGIN}", *(f"-I{path}" for path in includes), "-I.", f"--maroon_opt=lang={language}",
                           f"--maroon_out={out}", "in.proto"], cwd=WORK, stderr=subprocess.PIPE, text=True, check=False)
    assert "Plugin" not in done.stderr, done.stderr  # it crashed
    written = {str(path.relative_to(out)): path.read_text() for path in out.rglob("*") if path.is_file()}
    return done.returncode == 0, [line for line in done.stderr.splitlines() if ".proto:" in line and "is unused" not in line], written


def service(name, cases, option=""):
    """Each method takes one line, after the line of the service."""
    methods = [f"rpc M{i}(M) returns (M) {{ {options} " + (f"option (google.api.http) = {{{route}}}; }}\n" if route else "}\n")
               for i, (route, options, _) in enumerate(cases)]
    return f"service {name} {{ {option}\n{''.join(methods)}}}\n"


def check_errors(cases, option=""):
    succeeded, errors, _ = generate(HEAD + service("S", cases, option) + ("service T { rpc Do(M) returns (M); }" if option else ""))
    wanted = [(line, text) for line, (_, _, text) in enumerate(cases, HEAD.count("\n") + 2) if text]
    assert not succeeded and len(errors) == len(wanted), "\n".join(errors)
    for error, (line, text) in zip(errors, wanted):
        assert error.startswith(f"in.proto:{line}:") and text in error, (error, line, text)


def check_google_files_are_left_out():
    """A project's own, longer copy of the two files changes nothing, whichever protoc finds first."""
    text = HEAD + service("S", SERVED[:2])
    shutil.copytree(INCLUDE / "google", WORK / "own/google")
    with open(WORK / "own/google/api/http.proto", "a") as own:
        own.write("message Extra { float x = 1; }\n")
    for language in ("c", "ts", "rust"):
        succeeded, errors, written = generate(text, language)
        assert succeeded and not errors, errors
        assert not any("HttpRule" in content or "http_rule" in content for content in written.values()), language
        assert generate(text, language, (WORK / "own", INCLUDE)) == (True, [], written), language


def check_unused_google_types():
    """An imported file may use the types of those files for another tool."""
    (WORK / "config.proto").write_text('syntax = "proto3"; import "google/api/http.proto"; message Config { google.api.Http http = 1; }')
    assert generate(HEAD + 'import "config.proto";' + service("S", SERVED[:2]), includes=(WORK / "own", INCLUDE))[:2] == (True, [])


with tempfile.TemporaryDirectory() as directory:
    WORK = pathlib.Path(directory)
    check_errors(SERVED)
    check_errors(WEBHOOKS)
    check_errors(EXTERNAL, "option (maroon.external) = true;")
    check_google_files_are_left_out()
    check_unused_google_types()
