"""Moves, repairs and checkpoints across a deployment or a restore, with the application in changes/.

usage: changes.py DRIVER MODULE MODULE"""
import sys
import tempfile
import unittest

from offers import TASKS
from repairs import MOVE, REPAIR, name_id
from runtime import Runtime, decode, items
from world import OK, PAUSE, PLAYS, RESUME, RETRY, SECOND

HOUR = 3600 * SECOND
BLOCKED = 10  # the field of TaskLine
ANSWERED = 1  # enum Outcome
READS, DELETES, INSERTS, IN_CHILD = 1, 2, 4, 8  # the flags of Clear


class Changes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cache = tempfile.TemporaryDirectory()
        cls.addClassCleanup(cache.cleanup)
        cls.runtime = Runtime(sys.argv[1], cache.name, *sys.argv[2:])
        cls.addClassCleanup(cls.runtime.close)

    def setUp(self):
        self.runtime.command("create")
        self.now_us = SECOND

    def epoch(self, after_us=SECOND):
        self.now_us += after_us
        return {call: data for call, _, data in self.runtime.command("epoch", self.now_us)}

    def begin(self, method, counter, value=0):
        call = self.runtime.submit(PLAYS, method, {1: counter, 2: value})
        self.response = self.epoch(1000)[call]
        return call

    def change(self, what, call):
        """Returns the number of changed calls."""
        sent = self.runtime.submit(TASKS, "Change", {1: what, 2: call})
        return decode(self.epoch()[sent])[1]

    def count(self, counter):
        return decode(self.runtime.read(PLAYS, "Look", {1: counter}))[2]

    def calls(self):
        return items(self.runtime.read(TASKS, "List", {}))

    def deploy(self):
        self.runtime.command("deploy", 2)

    def answer(self):
        """Answers the only open request."""
        claim = self.runtime.submit(TASKS, "Claim", {1: 7, 2: 100, 4: [name_id("plays.v1.Mailer")], 5: 1})
        request, = items(self.epoch(1000)[claim])
        self.runtime.submit(TASKS, "Answer", {1: request[1], 2: 7, 3: ANSWERED})
        self.epoch(1000)

    def prunes(self):
        return self.runtime.command("prune")[0][1] == OK

    def test_move_keeps_delay(self):
        self.begin("Schedule", 1)
        call = decode(self.response)[2]
        self.deploy()
        self.assertEqual(self.change(MOVE, call), 1)
        self.epoch(HOUR // 2)
        self.assertEqual(self.count(1), 0)
        self.assertTrue(self.prunes())
        self.epoch(HOUR // 2)
        self.assertEqual(self.count(1), 1)

    def test_move_keeps_pause(self):
        call = self.begin("Hold", 1)
        self.assertEqual([self.change(PAUSE, call), self.change(MOVE, call)], [1, 1])
        self.epoch()
        self.assertEqual(self.count(1), 1)
        self.change(RESUME, call)
        self.assertEqual(self.count(1), 2)

    def test_bug_pauses_moved_scheduled_run(self):
        self.epoch(12 * HOUR)
        run, = self.calls()
        self.assertEqual([self.change(PAUSE, run[1]), self.change(MOVE, run[1])], [1, 1])
        self.begin("Count", 1)
        self.change(RESUME, run[1])
        self.assertEqual([call[BLOCKED] for call in self.calls()], [1])

    def test_move_by_filter_skips_active_version(self):
        self.begin("Hold", 1)
        self.deploy()
        running, paused = self.begin("Hold", 2), self.begin("Hold", 3)
        self.assertEqual([self.change(PAUSE, paused), self.change(MOVE, 0), self.change(RESUME, paused)], [1, 2, 1])
        self.assertEqual([self.count(counter) for counter in (1, 2, 3)], [2, 1, 2])
        self.assertEqual([self.change(MOVE, 0), self.change(MOVE, running), self.count(2)], [0, 1, 2])

    def test_move_skips_call_that_cannot_restart(self):
        kept, _, late, _ = (self.begin("Order", 1 + flags, flags) for flags in range(4))
        self.deploy()
        self.assertEqual(self.change(MOVE, 0), 2)
        self.assertEqual([self.count(counter) for counter in range(1, 5)], [1, 3, 1, 3])
        self.assertEqual([call[BLOCKED] for call in self.calls()], [0] * 4)
        for call, reason in ((kept, b"its restart would fail with already_exists"), (late, b"no compensation deletes it")):
            sent = self.runtime.submit(TASKS, "Change", {1: MOVE, 2: call})
            self.assertIn(reason, self.epoch()[sent])
        self.epoch(HOUR)
        self.assertEqual(([self.count(counter) for counter in range(1, 5)], self.calls()), ([1, 3, 1, 3], []))

    def backfill(self, sleep_s=0):
        """Sets a newer field of the counter for which an older call waits."""
        self.begin("Count", 1)
        call = self.begin("Await", 1, sleep_s)
        self.deploy()
        self.begin("Touch", 1, 7)
        return call

    def check_timeout(self):
        for _ in range(2):
            self.epoch(20 * SECOND)
            self.assertEqual(self.count(1), 1)
        self.epoch(25 * SECOND)
        self.epoch(25 * SECOND)
        self.assertEqual(decode(self.runtime.read(PLAYS, "Look", {1: 1})), {1: 1, 2: 11, 3: 7})

    def test_backfill_ends_no_wait(self):
        self.backfill()
        self.runtime.command("crash")
        self.check_timeout()

    def test_backfill_before_wait(self):
        self.backfill(sleep_s=5)
        self.check_timeout()

    def test_change_after_backfill_ends_wait(self):
        self.backfill()
        self.begin("Count", 1)
        self.assertEqual(self.count(1), 102)

    def test_backfill_hides_no_other_row(self):
        self.backfill()
        self.runtime.submit(PLAYS, "Touch", {1: 1, 2: 8})
        self.begin("Count", 2)
        self.assertEqual((self.count(1), self.count(2)), (1, 101))

    def test_repair_reveals_backfill(self):
        call = self.backfill()
        self.assertEqual((self.count(1), self.change(REPAIR, call), self.count(1)), (1, 1, 101))

    def test_write_without_change_ends_wait(self):
        self.begin("Count", 1)
        self.begin("Await", 1)
        self.deploy()
        self.begin("Touch", 1)
        self.assertEqual(self.count(1), 101)

    def test_repair_skips_new_field_of_child(self):
        parent, other = self.begin("Buy", 1), self.begin("Hold", 2)
        self.deploy()
        self.assertEqual([self.change(REPAIR, parent), self.change(REPAIR, other)], [0, 1])

    def test_restore_resends_write_of_ended_call(self):
        self.begin("Notify", 1)
        self.epoch()
        self.runtime.command("dump")
        self.runtime.command("restore", 100)
        self.change(RESUME, 0)
        claim = self.runtime.submit(TASKS, "Claim", {1: 7, 2: 100, 4: [name_id("plays.v1.Mailer")], 5: 1})
        self.assertEqual(len(items(self.epoch(1000)[claim])), 1, "no reconciliation would release it")

    def check_late_waits(self, counts):
        for event in range(3):
            self.begin("Late", 10 * event, event)
        self.answer()
        for after_us in (HOUR, SECOND):
            self.epoch(after_us)
        self.assertEqual(([self.count(10 * event) for event in range(3)], self.calls()), (counts, []))

    def test_first_wait_for_past_event_commits(self):
        self.check_late_waits([1, 1, 2])

    def test_wait_for_past_event_at_level_9(self):
        self.runtime.command("create", 9)
        self.check_late_waits([0, 0, 0])

    def check_cleanup(self, is_removed):
        self.begin("Lock", 1, is_removed)
        self.deploy()
        self.epoch(2 * SECOND)
        self.assertEqual(self.count(1), 1, "it has passed its checkpoint")
        self.assertEqual(self.prunes(), not is_removed)
        self.runtime.command("crash")
        self.epoch(HOUR)
        self.assertEqual((self.count(1), self.calls()), (2, []))
        self.assertTrue(self.prunes())

    def check_cleanup_follows_write(self, level):
        """Version 2 has a read at the position of the write."""
        self.runtime.command("create", level)
        self.begin("Start", 1)
        call = decode(self.response)[2]
        self.deploy()
        for following in range(level + 1, 12):
            self.runtime.command("raise", following)
            self.epoch()
        self.change(RETRY, call)
        self.assertEqual(self.count(1), 0, "the cleanup waits for the write")
        self.answer()
        self.epoch()
        self.assertEqual((self.count(1), self.calls()), (1, []))

    def test_cleanup_follows_write_across_deployment(self):
        self.check_cleanup_follows_write(11)

    def test_cleanup_follows_write_of_level_10(self):
        self.check_cleanup_follows_write(10)

    def test_retry_frees_cleanup_that_level_10_has_stranded(self):
        self.runtime.command("create", 10)
        self.begin("Start", 1)
        call = decode(self.response)[2]
        self.deploy()
        self.answer()
        self.epoch(HOUR)
        self.assertEqual(self.count(1), 0)
        self.change(RETRY, call)
        self.assertEqual((self.count(1), self.calls()), (1, []))

    def is_delete_paused(self, flags):
        """Another transaction writes the row while the call sleeps."""
        self.setUp()
        self.begin("Clear", 1, flags)
        self.begin("Count", 1)
        self.epoch(HOUR)
        self.epoch()
        self.assertEqual(bool(self.calls()), self.count(1) == 1)
        return any(call[BLOCKED] for call in self.calls())

    def test_delete_of_unread_row_passes(self):
        for flags in (0, DELETES, INSERTS, DELETES | INSERTS, READS | DELETES, READS | DELETES | INSERTS):
            self.assertEqual([self.is_delete_paused(flags | child) for child in (0, IN_CHILD)], [False, False], flags)

    def test_delete_of_stale_row_pauses(self):
        for flags in (READS, READS | INSERTS):
            self.assertEqual([self.is_delete_paused(flags | child) for child in (0, IN_CHILD)], [True, True], flags)

    def test_removed_cleanup_keeps_version(self):
        self.check_cleanup(True)

    def test_kept_cleanup_frees_version(self):
        self.check_cleanup(False)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
