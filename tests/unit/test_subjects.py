"""The tests that `make check` selects for a changed file."""
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))

import subjects  # noqa: E402


class Subjects(unittest.TestCase):
    def test_files_select_their_subjects(self):
        definitions = [{"name": name, "cmd": ["python3", f"/x/tests/{path}"]} for name, path in (
            ("sink", "cluster/reader/sink.py"), ("archive", "cluster/reader/archive.py"), ("first_workflow", "cluster/tutorials/w.py"),
            ("runtime_btree", "unit/runtime/test_runtime_btree"), ("runtime_tasks", "unit/runtime/test_runtime_tasks"))]
        for name, tests in (("tests/cluster/reader/sink.py", {"sink"}), ("cmd/sink/main.c", {"sink"}),
                            ("cmd/reader/x.c", {"sink", "archive"}), ("engine/runtime/tasks/archive.c", {"archive", "runtime_tasks"}),
                            ("engine/runtime/state/region.c", {"runtime_btree", "runtime_tasks"}),
                            ("docs/tutorial/first-workflow.md", {"first_workflow"}), ("cmd/sink/README.md", set())):
            self.assertEqual(subjects.of_file(definitions, name), tests, name)


if __name__ == "__main__":
    unittest.main()
