//! Points in time. `std::time::SystemTime` cannot represent times before 1970 in WebAssembly.

use std::fmt;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::time::Duration;

const NANOS_PER_SECOND: i64 = 1_000_000_000;
const SECONDS_PER_DAY: i64 = 86_400;

/// A `google.protobuf.Timestamp`. It displays as RFC 3339, in UTC.
/// A field can hold only the years 1 to 9999.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp {
    seconds: i64,
    nanos: u32,
}

impl Timestamp {
    pub const UNIX_EPOCH: Timestamp = Timestamp { seconds: 0, nanos: 0 };

    /// Seconds and nanoseconds since 1970. The nanoseconds may be negative or exceed a second.
    pub const fn from_unix(seconds: i64, nanos: i64) -> Timestamp {
        Timestamp {
            seconds: seconds.saturating_add(nanos.div_euclid(NANOS_PER_SECOND)),
            nanos: nanos.rem_euclid(NANOS_PER_SECOND) as u32,
        }
    }

    pub const fn from_unix_micros(micros: i64) -> Timestamp {
        Timestamp::from_unix(micros / 1_000_000, micros % 1_000_000 * 1000)
    }

    pub const fn unix_seconds(self) -> i64 {
        self.seconds
    }

    pub const fn unix_micros(self) -> i64 {
        self.seconds.saturating_mul(1_000_000).saturating_add(self.nanos as i64 / 1000)
    }

    pub const fn subsec_nanos(self) -> u32 {
        self.nanos
    }

    /// The time since `earlier`, or zero if that is later.
    pub fn duration_since(self, earlier: Timestamp) -> Duration {
        if self <= earlier {
            return Duration::ZERO;
        }
        Duration::new(self.seconds.abs_diff(earlier.seconds), self.nanos)
            - Duration::new(0, earlier.nanos)
    }

    /// The year, month and day in UTC.
    pub fn date(self) -> (i64, u32, u32) {
        // Years start in March here, which puts leap days last. 400 years have 146,097 days.
        let days = self.seconds.div_euclid(SECONDS_PER_DAY) + 719_468;
        let day = days.rem_euclid(146_097);
        let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
        let day = day - (365 * year + year / 4 - year / 100);
        let month = (5 * day + 2) / 153;
        (
            days.div_euclid(146_097) * 400 + year + i64::from(month >= 10),
            ((month + 2) % 12 + 1) as u32,
            (day - (153 * month + 2) / 5 + 1) as u32,
        )
    }

    /// `self + span`, or `None` if the seconds overflow.
    pub fn checked_add(self, span: Duration) -> Option<Timestamp> {
        self.shift(1, span)
    }

    /// `self - span`, or `None` if the seconds overflow.
    pub fn checked_sub(self, span: Duration) -> Option<Timestamp> {
        self.shift(-1, span)
    }

    fn shift(self, sign: i64, span: Duration) -> Option<Timestamp> {
        let nanos = i64::from(self.nanos) + sign * i64::from(span.subsec_nanos());
        let carried = Timestamp::from_unix(0, nanos);
        let seconds = (sign * i64::try_from(span.as_secs()).ok()?).checked_add(carried.seconds)?;
        Some(Timestamp { seconds: self.seconds.checked_add(seconds)?, ..carried })
    }
}

impl Add<Duration> for Timestamp {
    type Output = Timestamp;
    #[track_caller]
    fn add(self, span: Duration) -> Timestamp {
        self.checked_add(span).expect("overflow when adding a Duration to a Timestamp")
    }
}

impl Sub<Duration> for Timestamp {
    type Output = Timestamp;
    #[track_caller]
    fn sub(self, span: Duration) -> Timestamp {
        self.checked_sub(span).expect("overflow when subtracting a Duration from a Timestamp")
    }
}

impl AddAssign<Duration> for Timestamp {
    #[track_caller]
    fn add_assign(&mut self, span: Duration) {
        *self = *self + span;
    }
}

impl SubAssign<Duration> for Timestamp {
    #[track_caller]
    fn sub_assign(&mut self, span: Duration) {
        *self = *self - span;
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (year, month, day) = self.date();
        let time = self.seconds.rem_euclid(SECONDS_PER_DAY);
        let (hour, minute, second) = (time / 3600, time / 60 % 60, time % 60);
        write!(out, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}")?;
        match self.nanos {
            0 => write!(out, "Z"),
            nanos if nanos % 1_000_000 == 0 => write!(out, ".{:03}Z", nanos / 1_000_000),
            nanos if nanos % 1000 == 0 => write!(out, ".{:06}Z", nanos / 1000),
            nanos => write!(out, ".{nanos:09}Z"),
        }
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}
