"""Generates the alert rules, the manual's tables and the console's remedies from lib/common/alarms.def."""
import argparse
import dataclasses
import json
import pathlib
import re
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parents[2]
RULES = "deploy/monitoring/alerts.yml"
PAGE = "docs/reference/alarms.md"
REMEDIES = "cmd/reader/console/web/screens/cluster/remedies.js"
STRING = r'"(?:[^"\\]|\\.)*"'


@dataclasses.dataclass
class Alarm:
    label: str
    text: str
    severity: str
    summary: str
    meaning: str
    action: str
    after: str = ""
    also: str = ""
    runbook: str = ""

    def title(self) -> str:
        """The first clause of the text, with dots for its arguments."""
        return re.sub(r"%[.\d]*[a-z]+( %s)*", "...", re.split("[:;]", self.text)[0])


@dataclasses.dataclass
class Group:
    title: str
    alarms: list[Alarm]
    intro: str = ""


def read_groups() -> list[Group]:
    source = re.sub(r"\bPRIu(32|64)\b", '"u"', (ROOT / "lib/common/alarms.def").read_text())
    groups: list[Group] = []
    for macro, body in re.findall(rf'^(ALARM|ALARM_GROUP)\(((?:{STRING}|[^")])*)\)', source, re.M):
        fields = {name: "".join(map(json.loads, re.findall(STRING, pieces)))
                  for name, pieces in re.findall(rf"(?:\.(\w+) =\s*)?((?:{STRING}\s*)+)", body)}
        text = fields.pop("")
        if macro == "ALARM":
            groups[-1].alarms.append(Alarm(body.split(",")[0], text, **fields))
        else:
            groups.append(Group(text, [], **fields))
    return groups


def rules(groups: list[Group]) -> Iterator[str]:
    for group in groups:
        section = f"{PAGE}#{group.title.lower().replace(' ', '-')}"
        for alarm in group.alarms:
            yield f"      - alert: Maroon{alarm.label.title().replace('_', '')}"
            yield f'        expr: maroon_alarm{{alarm="{alarm.label}"}} == 1' + (f" or {alarm.also}" if alarm.also else "")
            if alarm.after:
                yield f"        for: {alarm.after}"
            yield f"        labels: {{severity: {alarm.severity}}}"
            yield "        annotations:"
            yield f"          summary: {alarm.summary}"
            yield f"          runbook: {alarm.runbook or section}"


def tables(groups: list[Group]) -> Iterator[str]:
    for group in groups:
        yield f"\n### {group.title}\n"
        if group.intro:
            yield group.intro + "\n"
        yield "| text | label | meaning | action |\n|---|---|---|---|"
        for alarm in group.alarms:
            title = "Varies" if alarm.text == "%s" else f"`{alarm.title()}`"
            yield f"| {title} | `{alarm.label}` | {alarm.meaning} | {alarm.action} |"


def remedies(groups: list[Group]) -> Iterator[str]:
    """The console takes what follows a semicolon as the remedy, and needs one for the other alarms."""
    for group in groups:
        for alarm in group.alarms:
            start = alarm.title().split("...")[0]
            if start and "; " not in alarm.text:
                action = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", alarm.action).replace("`", "")
                yield f"  {json.dumps([start, action])},"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if a file is outdated")
    check = parser.parse_args().check
    groups = read_groups()

    for name, opening, lines, closing in ((RULES, "maroon-alarms\n    rules:\n", rules(groups), "\n\n  - name:"),
                                          (PAGE, "alarms.def. -->\n", tables(groups), "\n\n## "),
                                          (REMEDIES, "REMEDIES = [\n", remedies(groups), "\n];")):
        old = (ROOT / name).read_text()
        start = old.index(opening) + len(opening)
        new = old[:start] + "\n".join(lines) + old[old.index(closing, start):]
        if new == old:
            continue
        if check:
            sys.exit(f"{name} differs from lib/common/alarms.def: run `make docs`")
        (ROOT / name).write_text(new)


if __name__ == "__main__":
    main()
