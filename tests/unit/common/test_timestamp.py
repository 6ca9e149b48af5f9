"""Compares lib/common/timestamp.c with Python's datetime on generated times.

    test_timestamp.py TIMESTAMP_LINES"""
import os
import random
import subprocess
import sys
import unittest
from datetime import datetime, timedelta, timezone
from zoneinfo import ZoneInfo

PROGRAM = sys.argv.pop(1)
SEED = int(os.environ.get("SEED", 1))
FORMS = ["any", "dmy", "mdy", "ymd", "s", "ms", "us", "ns", "1900", "1904"]
EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
INVALID = "is not a valid date and time"


def case(text, wanted, form="any", zone="", first_year=0):
    if isinstance(wanted, datetime):
        wanted = f"{(wanted - EPOCH) // timedelta(seconds=1)} {wanted.microsecond * 1000}"
    return f"{FORMS.index(form)}\t{zone}\t{first_year}\t{text}", wanted


def write(time, pattern):
    return time.strftime(pattern.replace("%Y", f"{time.year:04}"))


def matches(wanted, got):
    """`wanted` is a time, or a part of a problem."""
    return wanted in got if got[0].isalpha() else got == wanted


class Timestamps(unittest.TestCase):
    def setUp(self):
        self.random = random.Random(SEED)

    def times(self, first=2, last=9998, count=1500):
        start, end = (datetime(year, 1, 1, tzinfo=timezone.utc) for year in (first, last + 1))
        span_us = (end - start) // timedelta(microseconds=1)
        return [start + timedelta(microseconds=self.random.randrange(span_us)) for _ in range(count)]

    def check(self, cases):
        output = subprocess.run([PROGRAM], input="".join(line + "\n" for line, _ in cases), text=True, capture_output=True, check=True)
        results = output.stdout.splitlines()
        self.assertEqual(len(results), len(cases))
        wrong = [(line, wanted, got) for (line, wanted), got in zip(cases, results) if not matches(wanted, got)]
        self.assertEqual(wrong[:5], [], f"seed {SEED}")

    def test_what_maroon_prints(self):
        cases = []
        for time in self.times(1970):
            second, milli = time.replace(microsecond=0), time.replace(microsecond=time.microsecond // 1000 * 1000)
            cases += [case(write(time, "%Y-%m-%dT%T.%fZ"), time),  # logs
                      case(write(time, "%Y-%m-%dT%TZ"), second),  # versions, certificates
                      case(write(time, "%Y-%m-%d %T UTC"), second),  # dumps, calls, the console
                      case(write(time, "%Y-%m-%d %T.%f")[:-3] + " UTC", milli),  # traces
                      case(write(time, "%Y-%m-%d %T.%f").rstrip("0").rstrip("."), time, zone="UTC"),  # SQL
                      case(write(time, "%Y-%m-%d"), second.replace(hour=0, minute=0, second=0), zone="UTC"),
                      case(write(time, "%a, %d %b %Y %T GMT"), second),  # HTTP
                      case(f"{(time - EPOCH) // timedelta(microseconds=1)} us", time)]  # the sink
        self.check(cases)

    def test_offsets(self):
        cases = []
        for time in self.times():
            local = time.astimezone(timezone(timedelta(minutes=self.random.randrange(-1439, 1440))))
            hours = time.astimezone(timezone(timedelta(hours=self.random.randrange(-23, 24))))
            cases += [case(text, time, zone="+05:00") for text in (
                local.isoformat(), local.isoformat(" "), local.isoformat("t").replace(".", ","), write(local, "%Y/%m/%d %T.%f %z"),
                write(local, "%B %-d, %Y, %-I:%M:%S.%f %p GMT%z"), hours.isoformat(" ")[:-3], write(time, "%Y-%m-%dt%T.%f000z"))]
        self.check(cases)

    def test_orders_and_centuries(self):
        cases = []
        for time in self.times(1950, 2049):
            time = time.replace(second=0, microsecond=0)
            for form, patterns in {"dmy": ("%d.%m.%y ", "%-d/%-m/%Y ", "%d-%b-%y ", "%d%m%Y"), "mdy": ("%-m/%-d/%y ", "%m%d%y"),
                                   "ymd": ("%y-%m-%d ", "%Y%m%dT", "%Y%m%d")}.items():
                cases += [case(write(time, pattern + ("%H:%M" if pattern[-1] == " " else "%H%M")), time, form, "UTC", 1950)
                          for pattern in patterns if pattern != "%m%d%y"]
            cases += [case(write(time, "%m%d%y"), time.replace(hour=0, minute=0), "mdy", "UTC", 1950),
                      case(write(time, "%d/%m/%Y"), "first", zone="UTC"), case(write(time, "%d/%m/%y"), "no year", "dmy", "UTC"),
                      case(write(time, "%Y-%m-%d %R"), "no time zone"), case(write(time, "%Y%m%d"), "is a number", zone="UTC")]
        self.check(cases)

    def test_numbers(self):
        cases = []
        for time in self.times():
            us = (time - EPOCH) // timedelta(microseconds=1)
            sign, size = "-" * (us < 0), abs(us)
            cases += [case(f"{us}000", time, "ns"), case(us, time, "us"), case(f"{sign}{size // 1000}.{size % 1000:03}", time, "ms"),
                      case(f"{sign}{size // 10**6}.{size % 10**6:06}", time, "s"), case(f"{us}.0001", INVALID, "us")]
        for time in self.times(1905, 2200):
            time = time.replace(microsecond=0)
            for form, start in (("1900", datetime(1899, 12, 30)), ("1904", datetime(1904, 1, 1))):
                cases.append(case((time.replace(tzinfo=None) - start) / timedelta(days=1), time - timedelta(hours=1), form, "+01"))
        self.check(cases + [case("9" * digits, "outside", "s") for digits in range(12, 60)] + [case("60", "outside", "1900", "UTC")])

    def test_named_zones(self):
        cases = []
        for name in ("Europe/Oslo", "America/New_York", "Australia/Lord_Howe", "Asia/Kathmandu"):
            half_hours = [datetime(2024, 1, 1) + timedelta(minutes=30 * step) for step in range(48 * 366)]
            for time in half_hours + [time.replace(tzinfo=None) for time in self.times(1900, 2100)]:
                early, late = (time.replace(tzinfo=ZoneInfo(name), fold=fold).astimezone(timezone.utc) for fold in (0, 1))
                cases.append(case(time.isoformat(), early if early == late else "twice" if early < late else "does not exist", zone=name))
        self.check(cases)

    def test_impossible_dates(self):
        cases = []
        for _ in range(20000):
            parts = [self.random.choice((0, 1900, 2000, 2023, 2024, 9999)), *map(self.random.randrange, (14, 33, 26, 62, 62))]
            try:
                wanted = datetime(*parts, tzinfo=timezone.utc)
            except ValueError:
                wanted = INVALID
            cases.append(case("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}Z".format(*parts), wanted))
        self.check(cases + [case("0001-01-01T00:00:00+01", "outside"), case("9999-12-31T23:59:59-01", "outside"),
                            case("Tue, 04 Mar 2026 09:30:00 GMT", INVALID), case("2026-03-04 13:00 PM UTC", INVALID)])

    def test_trailing_text(self):
        times = ("2026-03-04", "2026-03-04 09:30", "2026-03-04 09:30:00", "2026-03-04T09:30:00.123456789", "2026-03-04T09:30:00Z",
                 "2026-03-04 09:30:00+01:00", "4 Mar 2026", "1772616600000000 us")
        self.check([case(time + junk, "", zone="UTC") for time in times
                    for junk in ("x", " x", "1", " 1", ".", ":", "T", " EST", "+", "+1", "+24:00", "+01:60", "Z+01", " UTC UTC")])

    def test_forms_of_strptime(self):
        time = datetime(2026, 1, 5, 4, 5, tzinfo=timezone.utc)
        self.check([case(text, time, zone="UTC") for text in (
            "2026-1-5 4:5", "2026-01-05T04:05Z", " 2026-01-05   4:05:0", "2026-01-0504:05", "2026- 1- 5T 4: 5", "2026-01-05\t04:05")])


if __name__ == "__main__":
    unittest.main()
