"""The layout that the top-level meson.build declares, and the check that includes follow it."""
import ast
import os
import re


def listed(root, name):
    """The value of a list in meson.build."""
    return ast.literal_eval(re.search(rf"^{name} = (\[.*?\])$", (root / "meson.build").read_text(), re.M | re.S).group(1))


def resolve(root, include_roots, source, header):
    """The path of an included header, relative to the root, or None for a system header. A generated header is found by its folder."""
    paths = [os.path.normpath(os.path.join(folder, header)) for folder in (os.path.dirname(source), *include_roots)]
    return (next((path for path in paths if (root / path).is_file()), None) or
            next((path for path in paths if "/" in header and (root / path).parent.is_dir()), None))


def check_includes(root, texts):
    """Yields a complaint for each include that `layers` or `components` forbids. `texts` maps paths to their contents."""
    rows = {folder: row for row, folders in enumerate(listed(root, "layers")) for folder in folders}
    uses, include_roots = dict(listed(root, "components")), listed(root, "include_roots")

    def component(path):
        return max((folder for folder in uses if path.startswith(folder + "/")), key=len, default=None)

    for source, text in texts.items():
        for header in re.findall(r'^\s*#\s*include ["<]([^">]+)', text, re.M) if source.endswith((".c", ".h", ".def")) else ():
            path = resolve(root, include_roots, source, header)
            if path is None:
                continue
            upper, lower = source.partition("/")[0], path.partition("/")[0]
            own, other = component(source), component(path)
            if upper != lower and rows.get(lower, len(rows)) >= rows[upper]:
                yield f"{source}: includes {path}, but `layers` in meson.build does not let {upper} use {lower}"
            elif own and other not in (None, own, *uses[own]) and lower not in uses[own]:
                yield f"{source}: includes {path}, but `components` in meson.build does not let {own} use {other}"
