//! The rows that a durable call has moved from behind one of its scans to ahead of it.
//!
//! The node skips such rows only within a transaction, so the call keeps their keys in its own
//! memory. The rules are those of `maroon/scan_moves.h`. A key that does not fit is *lost*, which
//! matters only if the scan later meets a row that may be it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeSet, VecDeque};
use std::mem::MaybeUninit;
use std::rc::Rc;

use super::call::stop;
use super::table::Row;
use super::{flat, sys, Code};

/// For each scan. A row counts as its key and one more word.
const MAX_WORDS: usize = 20_000;
/// For the keys of the rows that left a scan's range.
const LEFT_MAX_WORDS: usize = MAX_WORDS / 10;
/// The words of a `struct mrn_scan`, and of a position in the widest index.
const HEAD_WORDS: usize = 2;
const POSITION_MAX_WORDS: usize = 64;

thread_local! {
    static IS_DURABLE: Cell<bool> = Cell::default();
    static RECORDS: RefCell<Vec<Rc<RefCell<Record>>>> = RefCell::default();
}

/// An index in which rows can move.
pub struct Index {
    pub name: &'static str,
    pub part_count: u32,
}

/// One end of what remains of a scan.
#[derive(Clone)]
struct End {
    position: Box<[u64]>,
    is_excluded: bool,
    has_advanced: bool,
}

#[derive(Clone)]
struct Lost {
    /// The change number of the first lost row, once it has been written.
    change: Option<u64>,
    lowest: Box<[u64]>,
    highest: Box<[u64]>,
}

/// The rows that the call has moved from behind the scan to outside its range.
#[derive(Clone, Default)]
struct Left {
    /// The words of the latest keys, oldest first.
    keys: VecDeque<u64>,
    has_dropped: bool,
    /// The change number of the first row, once it has been written.
    change: Option<u64>,
}

/// Where a row is, relative to a scan.
#[derive(Clone, Copy, PartialEq)]
enum Place {
    None,
    Behind,
    Ahead,
    Outside,
}

#[derive(Clone)]
struct Record {
    /// The table, the index and the number of fixed bytes.
    head: [u32; 3],
    index: &'static Index,
    ends: [End; 2],
    last_key: Box<[u64]>,
    /// Clones of a scan share the set until one of them changes it.
    keys: Rc<BTreeSet<Box<[u64]>>>,
    left: Option<Rc<Left>>,
    lost: Option<Lost>,
}

/// Runs before a durable method.
pub fn enable() {
    IS_DURABLE.with(|flag| flag.set(true));
}

#[inline(always)]
pub fn is_needed<R: Row>() -> bool {
    !R::INDEXES.is_empty() && IS_DURABLE.with(Cell::get)
}

/// The node must have written the row, so that its key is padded with zeros.
unsafe fn key_of<R: Row>(row: *const u8) -> Box<[u64]> {
    let mut key = vec![0_u64; (R::KEY_BYTES + 7) >> 3].into_boxed_slice();
    row.copy_to_nonoverlapping(key.as_mut_ptr().cast(), R::KEY_BYTES);
    key
}

impl Left {
    fn add(&mut self, key: &[u64]) {
        if self.keys.len() + key.len() > LEFT_MAX_WORDS {
            self.keys.drain(..key.len());
            self.has_dropped = true;
        }
        self.keys.extend(key);
    }

    fn has(&self, key: &[u64]) -> bool {
        let is_at = |start| key.iter().zip(start..).all(|(word, at)| *word == self.keys[at]);
        (0..self.keys.len()).step_by(key.len()).rev().any(is_at)
    }
}

impl Record {
    /// Has the node compute a row's position in the index.
    unsafe fn locate<T>(&mut self, row: *const u8, then: impl FnOnce(&mut Self, &[u64]) -> T) -> T {
        let mut room = MaybeUninit::<[u64; HEAD_WORDS + POSITION_MAX_WORDS]>::uninit();
        let (scan, words) = (room.as_mut_ptr().cast::<u64>(), self.ends[0].position.len());
        let [table, index, _] = self.head;
        sys::mrn_scan_begin(table, index, self.index.part_count, 0, 0, row, scan.cast());
        then(self, std::slice::from_raw_parts(scan.add(HEAD_WORDS), words))
    }

    fn is_beyond(&self, upper: bool, position: &[u64]) -> bool {
        let end = &self.ends[usize::from(upper)];
        match position.iter().zip(end.position.iter()).find(|(a, b)| a != b) {
            Some((a, b)) => (a > b) == upper,
            None => end.is_excluded,
        }
    }

    fn has_passed(&self, position: &[u64]) -> bool {
        let byte = |words: &[u64], at: usize| words[at / 8].to_be_bytes()[at % 8];
        let is_behind =
            |upper| self.ends[usize::from(upper)].has_advanced && self.is_beyond(upper, position);
        (is_behind(false) || is_behind(true))
            && (0..self.head[2] as usize)
                .all(|at| byte(position, at) == byte(&self.ends[0].position, at))
    }

    fn place(&self, position: &[u64]) -> Place {
        if !self.is_beyond(false, position) && !self.is_beyond(true, position) {
            Place::Ahead
        } else if self.has_passed(position) {
            Place::Behind
        } else {
            Place::Outside
        }
    }

    /// Whether the scan would stop at a row with this change number and position.
    fn may_be_lost(&self, down: bool, change: u64, position: &[u64]) -> bool {
        matches!(&self.lost, Some(lost) if Some(change) >= lost.change
            && if down { *position <= *lost.highest } else { *position >= *lost.lowest })
    }

    /// The row is about to get the position `to`, which is at `place`.
    #[inline(never)]
    unsafe fn note<R: Row>(&mut self, row: *const u8, to: &[u64], place: Place) {
        let mut room = MaybeUninit::<R::Flat>::uninit();
        let stored = room.as_mut_ptr().cast();
        let exists = sys::mrn_row_get(R::TABLE, row, stored) != 0;
        let key = key_of::<R>(stored);
        let was_moved = place != Place::Ahead && self.forget(&key);
        if !matches!(place, Place::Ahead | Place::Outside) {
            return;
        }

        let change = flat::number(stored.add(R::CHANGE_OFFSET));
        let mut from = (Place::None, false);
        if exists {
            from = self.locate(stored, |this, at| {
                let is_lost = |down| this.may_be_lost(down, change, at);
                (this.place(at), is_lost(false) && is_lost(true))
            });
        }

        if place == Place::Ahead {
            self.note_ahead(key, change, from, to);
        } else if was_moved || from.0 == Place::Behind {
            Rc::make_mut(self.left.get_or_insert_with(Rc::default)).add(&key);
        }
    }

    /// A row is about to move to `to`, which is ahead of the scan. `from` has its place, and
    /// whether a lost row may be there.
    fn note_ahead(&mut self, key: Box<[u64]>, change: u64, from: (Place, bool), to: &[u64]) {
        let is_outside = from.0 == Place::Outside;
        let left = self.left.as_ref().filter(|left| is_outside && Some(change) >= left.change);

        // The current row counts wherever it is: it may have been deleted, or moved by another
        // call.
        let was_passed = from.0 == Place::Behind
            || key == self.last_key
            || matches!(left, Some(left) if left.has(&key));
        let may_be_lost = from.1
            || matches!(left, Some(left) if left.has_dropped)
            || matches!(&self.lost, Some(lost) if is_outside && Some(change) >= lost.change);

        if was_passed && self.keys.len() < MAX_WORDS / (key.len() + 1) {
            Rc::make_mut(&mut self.keys).insert(key);
        } else if (was_passed || may_be_lost) && !self.keys.contains(&key) {
            self.lose(to);
        }
    }

    fn lose(&mut self, to: &[u64]) {
        let first = || Lost { change: None, lowest: to.into(), highest: to.into() };
        let lost = self.lost.get_or_insert_with(first);
        if *to < *lost.lowest {
            lost.lowest.copy_from_slice(to);
        } else if *to > *lost.highest {
            lost.highest.copy_from_slice(to);
        }
    }

    fn forget(&mut self, key: &[u64]) -> bool {
        self.keys.contains(key) && Rc::make_mut(&mut self.keys).remove(key)
    }
}

fn each_record<R: Row>(mut visit: impl FnMut(&mut Record)) {
    RECORDS.with(|records| {
        for record in records.borrow().iter() {
            let mut record = record.borrow_mut();
            if record.head[0] == R::TABLE {
                visit(&mut record);
            }
        }
    });
}

/// The caller releases the spans of the rows that this reads.
#[inline(never)]
pub unsafe fn before_write<R: Row>(row: *const u8) {
    each_record::<R>(|record| {
        record.locate(row, |record, to| {
            let place = record.place(to);
            if place != Place::Behind || !record.keys.is_empty() {
                record.note::<R>(row, to, place);
            }
        });
    });
}

#[inline(never)]
pub fn after_write<R: Row>(change: u64) {
    each_record::<R>(|record| {
        if let Some(lost) = &mut record.lost {
            lost.change.get_or_insert(change);
        }
        if let Some(left) = record.left.as_mut().filter(|left| left.change.is_none()) {
            Rc::make_mut(left).change = Some(change);
        }
    });
}

#[inline(never)]
pub unsafe fn before_delete<R: Row>(key: *const u8) {
    each_record::<R>(|record| {
        if !record.keys.is_empty() {
            record.note::<R>(key, &[], Place::None);
            flat::release::<R>();
        }
    });
}

/// A scan's handle on its record. The call's writes update the record until this is dropped.
pub struct Moves(Rc<RefCell<Record>>);

impl Moves {
    /// `ends` has the position of each end, and whether it is excluded.
    #[inline(never)]
    pub unsafe fn new<R: Row>(
        head: [u32; 3],
        index: &'static Index,
        ends: [(&[u64], bool); 2],
        row: *const u8,
    ) -> Moves {
        let ends = ends.map(|(position, is_excluded)| End {
            position: position.into(),
            is_excluded,
            has_advanced: false,
        });
        let last_key = key_of::<R>(row);
        let keys = Rc::default();
        Moves::register(Record { head, index, ends, last_key, keys, left: None, lost: None })
    }

    fn register(record: Record) -> Moves {
        let record = Rc::new(RefCell::new(record));
        RECORDS.with(|records| records.borrow_mut().push(record.clone()));
        Moves(record)
    }

    /// Whether the scan may return every row that is ahead of it.
    pub fn is_empty(&self) -> bool {
        let record = self.0.borrow();
        record.keys.is_empty() && record.lost.is_none()
    }

    /// One end of the scan has passed the row at this position.
    #[inline(always)]
    fn advance(&self, down: bool, position: &[u64]) {
        let end = &mut self.0.borrow_mut().ends[usize::from(down)];
        end.position.copy_from_slice(position);
        end.is_excluded = true;
        end.has_advanced = true;
    }

    /// Whether the scan may return the row that it has just read.
    #[inline(always)]
    pub unsafe fn admits<R: Row>(&self, down: bool, position: &[u64], row: *const u8) -> bool {
        self.advance(down, position);
        if !self.is_empty() && self.skips::<R>(down, position, row) {
            return false;
        }
        row.copy_to_nonoverlapping(self.0.borrow_mut().last_key.as_mut_ptr().cast(), R::KEY_BYTES);
        true
    }

    #[inline(never)]
    unsafe fn skips<R: Row>(&self, down: bool, position: &[u64], row: *const u8) -> bool {
        let mut record = self.0.borrow_mut();
        if record.forget(&key_of::<R>(row)) {
            return true;
        }

        if record.may_be_lost(down, flat::number(row.add(R::CHANGE_OFFSET)), position) {
            stop(
                Code::Internal,
                format_args!(
                    "{}: the call has moved too many rows ahead of this scan to skip them all; \
                     scan by the key, or by fields that the call does not change",
                    record.index.name
                ),
            );
        }
        false
    }
}

impl Clone for Moves {
    fn clone(&self) -> Moves {
        Moves::register(self.0.borrow().clone())
    }
}

impl Drop for Moves {
    #[inline(never)]
    fn drop(&mut self) {
        RECORDS.with(|records| records.borrow_mut().retain(|other| !Rc::ptr_eq(other, &self.0)));
    }
}

// A module has one thread, and scans do not work outside a module.
unsafe impl Send for Moves {}
unsafe impl Sync for Moves {}
