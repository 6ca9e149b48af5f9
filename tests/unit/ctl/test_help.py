"""maroonctl's help, suggestions, warnings and completion scripts. No command in this test contacts a node.
test_help.py MAROONCTL"""
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import tempfile

CTL = str(pathlib.Path(sys.argv[1]).resolve())
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("MAROON_")}


def ctl(*words, status=0, **variables):
    done = subprocess.run([CTL, *words], capture_output=True, text=True, timeout=120, env={**ENVIRONMENT, **variables}, check=False)
    assert done.returncode == status, done
    return done


def complaints(*words, **variables):
    """Checks a command line without running the command."""
    return ctl(*words, "--check-config", **variables).stderr


def listed_commands(*words):
    overview = ctl(*words).stdout.partition("\nConnection flags:")[0]
    return re.findall(r"^  ([a-z][a-z-]*(?: [a-z]+)?) +[A-Z]", overview, re.M)


def test_only_help_all_lists_advanced_commands():
    advanced = set(listed_commands("help", "--all")) - set(listed_commands("help"))
    assert advanced == {"app generate", "app wasm", "app sandbox", "bootstrap", "term-base", "epochs", "ranges", "verify",
                        "etcd compact", "etcd forget",
                        "task move"}, advanced
    assert "maroonctl help --all" in ctl("help").stdout


def test_every_command_has_help_and_valid_examples():
    commands = listed_commands("help", "--all")
    assert {"status", "term-base", "app deploy", "task resolve", "dump prune", "completion"} <= set(commands), commands
    everything = ctl("help", "--all").stdout
    for command in commands:
        text = ctl(*command.split(), "--help").stdout
        assert text.startswith(f"Usage: maroonctl {command}") and text in everything and "(null)" not in text, text
        examples = re.findall(r"^  maroonctl (.*?)(?: > .*)?$", text, re.M)
        assert examples, command
        for example in examples:
            assert example.startswith(command) and not complaints(*shlex.split(example)), (example, complaints(*shlex.split(example)))


def test_ways_to_get_help():
    deploy = ctl("app", "deploy", "--help").stdout
    assert "--allow" in deploy and "--admin" in deploy and "--etcd-endpoints" not in deploy, deploy
    assert ctl("help", "app", "deploy").stdout == ctl("--admin", "status", "-h", "app", "--quorum", "x", "deploy", "shop").stdout == deploy
    family = ctl("dump", "--help").stdout
    assert "dump prune" in family and "task" not in family, family
    assert family in ctl("dump", status=2).stderr
    assert ctl(status=2).stderr == ctl("help").stdout == ctl("nonsense", "--help").stdout
    assert "nonsense" in ctl("help", "nonsense", status=2).stderr


def test_mistakes_get_short_hints():
    for words, hint in (("stauts", 'did you mean "status"?'), ("deploy shop", 'did you mean "app deploy"?'),
                        ("task cancle 1", 'did you mean "task cancel"?'), ("tsak list", 'did you mean "task list"?'),
                        ("dumps", 'did you mean "dump"?'), ("xylophone", 'unknown command "xylophone"\n'),
                        ("x" * 300, "unknown command"), ("status --jsno", "did you mean --json?"),
                        ("set x", "missing argument\nUsage: maroonctl set KEY VALUE"), ("status now", "too many arguments"),
                        ("task cancel", "name the calls"), ("completion csh", "unsupported shell"),
                        ("app deploy --to 127.0.0.1:1", "with --admin"), ("status --to 1", "with --admin"),
                        ("dump prune --keep 1 --check", "dump prune does not take --check"),
                        ("task cancel --all --count 3", "task cancel does not take --count")):
        done = ctl(*words.split(), status=2)
        assert hint in done.stderr and len(done.stderr.splitlines()) <= 3 and not done.stdout, done


def test_flags_that_do_not_apply():
    for flag in ("--keep 3", "--json", "--store-url dir:/tmp", "--log-level=debug", "--admin 127.0.0.1:1"):
        done = ctl("app", "example", *flag.split())
        name = re.split("[ =]", flag)[0]
        assert done.stderr == f'maroonctl: warning: {name} does not apply to "app example" and is ignored\n', done
        assert done.stdout == ctl("app", "example").stdout
    assert "--keep does not apply" in complaints("status", "--keep", "3")
    assert not complaints("status", MAROON_STORE_URL="dir:/tmp"), "keys from the environment are shared by all commands"


def bash_offers(script, line):
    program = ('source "$0"; compopt() { echo FILES; }; COMP_LINE=$1; COMP_POINT=${#1}; '
               '$(complete -p maroonctl | cut -d" " -f3); echo "${COMPREPLY[@]}"')
    return subprocess.check_output(["bash", "--norc", "-c", program, script, line], text=True).split()


def zsh_offers(script, line):
    """Runs the function in zsh, with stand-ins for the builtins that work only inside the line editor."""
    program = """compdef() { : }; _files() { echo FILES }
        compset() { [[ $PREFIX == --*=* ]] && IPREFIX=${PREFIX%%=*}= PREFIX=${PREFIX#*=} }
        _describe() { print -l -- ${(M)${${(P)2}%%:*}:#$PREFIX*} }
        source $0; words=("${(@s: :)1}"); CURRENT=$#words; PREFIX=$words[-1]; _maroonctl"""
    return subprocess.check_output(["zsh", "-f", "-c", program, script, line], text=True).split()


def fish_offers(script, line):
    home = str(script.parent)
    shown = subprocess.check_output(["fish", "--no-config", "-c", "source $argv[1]; complete -C $argv[2]", script, line], text=True,
                                    cwd=home, env={**ENVIRONMENT, "HOME": home, "PATH": f"{os.path.dirname(CTL)}:{os.environ['PATH']}"})
    words = [offer.split("\t")[0].split("=")[-1] for offer in shown.splitlines()]
    return ["FILES"] if script.name in words else words


def test_completion():
    examples = " ".join(line.split()[0] for line in ctl("app", "example").stdout.splitlines())
    cases = {"sta": "status", "ap": "app", "app de": "deploy dev", "--admin 127.0.0.1:9100 task re": "release repair resolve resume retry",
             "help dump ve": "verify", "--admin app task li": "list", "dump prune --ke": "--keep", "status --kee": "",
             "app deploy shop --all": "--allow", "task list --stage ": "waiting undoing paused ended", "task list --stage=pa": "paused",
             "completion ": "bash zsh fish", "app example ": examples, "app deploy ": "FILES", "status --config ": "FILES", "status ": ""}
    for shell, offers in (("bash", bash_offers), ("zsh", zsh_offers), ("fish", fish_offers)):
        if shell != "bash" and not shutil.which(shell):
            print(f"skipped: {shell} is not installed")
            continue
        with tempfile.TemporaryDirectory() as directory:
            script = pathlib.Path(directory, "script")
            script.write_text(ctl("completion", shell).stdout)
            for line, expected in cases.items():
                found = offers(script, "maroonctl " + line)
                assert sorted(found) == sorted(expected.split()), (shell, line, found)


if __name__ == "__main__":
    for test in [value for name, value in globals().items() if name.startswith("test_")]:
        test()
