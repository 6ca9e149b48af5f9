//! Converts between Rust values and the node's structs (maroon's `docs/internals/abi.md`).
//!
//! Safety: `at` points to a field of the kind that the function names, at the offset that the
//! generator took from the schema. Absent fields and empty spans rely on zeroed memory. The spans
//! that the `put_` functions write borrow from the value, so it must outlive the node's use of
//! the struct.

use std::collections::BTreeMap;
use std::mem::MaybeUninit;
use std::time::Duration;

use super::call::stop;
use super::{Code, Timestamp};

/// A type that stands for a message of the schema. Only generated code implements it.
pub trait Message: Sized {
    /// An array of `u64` that has room for the struct.
    #[doc(hidden)]
    type Flat;
    #[doc(hidden)]
    const BYTES: usize;
    #[doc(hidden)]
    const SPANS: bool;
    /// Whether `store` writes every field, so that it needs no zeroed memory.
    #[doc(hidden)]
    const PLAIN: bool;
    #[doc(hidden)]
    unsafe fn load(at: *const u8) -> Self;
    #[doc(hidden)]
    unsafe fn store(&self, at: *mut u8);
}

/// In a module, a span's address is a pointer, and lists are built in the node's heap.
#[cfg(not(test))]
mod spans {
    use super::super::sys;

    pub unsafe fn alloc(length_bytes: usize) -> (*mut u8, u64) {
        let at = sys::mrn_call_alloc(length_bytes as u64);
        (at, at as usize as u64)
    }

    pub use super::super::heap::allocate_text;

    pub unsafe fn share(bytes: &[u8]) -> u64 {
        bytes.as_ptr() as usize as u64
    }

    pub unsafe fn resolve(address: u64, _length_bytes: usize) -> *const u8 {
        address as usize as *const u8
    }
}
#[cfg(test)]
use super::test_image as spans;

/// Frees the spans in the node's heap, after a struct of this type was copied.
#[inline(always)]
pub(super) unsafe fn release<M: Message>() {
    if M::SPANS {
        super::heap::release_spans();
    }
}

/// Loads a struct that the node wrote, and frees its spans.
#[inline(always)]
pub(super) unsafe fn take<M: Message>(at: *const u8) -> M {
    let value = M::load(at);
    release::<M>();
    value
}

/// Passes `value` to the node as a struct.
#[inline(always)]
pub(super) unsafe fn lend<M: Message, R>(value: &M, import: impl FnOnce(*mut u8) -> R) -> R {
    let mut flat = if M::PLAIN { MaybeUninit::<M::Flat>::uninit() } else { MaybeUninit::zeroed() };
    value.store(flat.as_mut_ptr().cast());
    let result = import(flat.as_mut_ptr().cast());
    release::<M>();
    result
}

#[cold]
#[inline(never)]
fn exceeded(field: &str, count: usize, unit: &str, limit: usize, option: &str) -> ! {
    let note = match (option, limit) {
        ("max_bytes", 64) => ", which is the default for keys and indexed fields",
        _ => "",
    };
    stop(
        Code::InvalidArgument,
        format_args!("{field} has {count} {unit}, but its (maroon.{option}) is {limit}{note}"),
    )
}

#[cold]
#[inline(never)]
fn contains_zero(field: &str) -> ! {
    stop(
        Code::InvalidArgument,
        format_args!("{field} contains U+0000, which a string with a size limit cannot hold"),
    )
}

/// A limit of 0 means none.
#[inline(always)]
fn check_bytes(field: &str, length: usize, limit: usize) {
    if limit != 0 && length > limit {
        exceeded(field, length, "bytes", limit, "max_bytes");
    }
}

#[inline(always)]
fn check_count(field: &str, count: usize, limit: usize) {
    if limit != 0 && count > limit {
        exceeded(field, count, "elements", limit, "max_count");
    }
}

// ---- fixed-size values ----

#[inline(always)]
pub unsafe fn number<T: Copy>(at: *const u8) -> T {
    at.cast::<T>().read_unaligned()
}

#[inline(always)]
pub unsafe fn put_number<T: Copy>(at: *mut u8, value: &T) {
    at.cast::<T>().write_unaligned(*value);
}

#[inline(always)]
pub unsafe fn put_enum<T: Copy + Into<i32>>(at: *mut u8, value: &T) {
    put_number::<i32>(at, &(*value).into());
}

#[inline(always)]
pub unsafe fn flag(at: *const u8) -> bool {
    *at != 0
}

#[inline(always)]
pub unsafe fn put_flag(at: *mut u8) {
    *at = 1;
}

#[inline(always)]
pub unsafe fn timestamp(seconds: *const u8, nanos: *const u8) -> Timestamp {
    Timestamp::from_unix(number(seconds), number::<i32>(nanos).into())
}

#[cold]
#[inline(never)]
fn outside_years(field: &str, value: &Timestamp) -> ! {
    let year = value.date().0;
    stop(
        Code::InvalidArgument,
        format_args!("{field} is in the year {year}, but only the years 1 to 9999 are allowed"),
    )
}

#[inline(always)]
pub unsafe fn put_timestamp(seconds: *mut u8, nanos: *mut u8, value: &Timestamp, field: &str) {
    // These are protobuf's limits.
    if !(-62_135_596_800..=253_402_300_799).contains(&value.unix_seconds()) {
        outside_years(field, value);
    }
    put_number(seconds, &value.unix_seconds());
    put_number(nanos, &value.subsec_nanos());
}

pub unsafe fn duration(seconds: *const u8, nanos: *const u8, field: &str) -> Duration {
    match (u64::try_from(number::<i64>(seconds)), u32::try_from(number::<i32>(nanos))) {
        (Ok(seconds), Ok(nanos)) => Duration::new(seconds, nanos),
        _ => stop(
            Code::InvalidArgument,
            format_args!("{field} is negative, which a Duration in Rust cannot be"),
        ),
    }
}

pub unsafe fn put_duration(seconds: *mut u8, nanos: *mut u8, value: &Duration, field: &str) {
    const MAX_SECONDS: u64 = 315_576_000_000; // protobuf's limit
    if value.as_secs() > MAX_SECONDS {
        stop(Code::InvalidArgument, format_args!("{field} is longer than 10,000 years"));
    }
    put_number(seconds, &value.as_secs());
    put_number(nanos, &value.subsec_nanos());
}

// ---- bounded strings, bytes and lists ----

/// A string with a bound up to this size, as keys have, gets its bound as its capacity.
const SHORT_TEXT_BYTES: usize = 64;

/// The lowest bit set is in the word's first zero byte.
#[inline(always)]
fn zero_bytes(word: u64) -> u64 {
    word.wrapping_sub(0x0101_0101_0101_0101) & !word & 0x8080_8080_8080_8080
}

#[inline(always)]
unsafe fn copy_of(at: *const u8, length: usize) -> Vec<u8> {
    std::slice::from_raw_parts(at, length).to_vec()
}

/// Returns the word's `zero_bytes`.
#[inline(always)]
unsafe fn copy_word(to: *mut u8, from: *const u8, offset: usize) -> u64 {
    let word: u64 = number(from.add(offset));
    put_number(to.add(offset), &word);
    zero_bytes(word)
}

/// Copies a short text by words, which is faster than `memory.copy`, a call into the node. The result
/// is not 0 if the text contains a zero.
#[inline(always)]
unsafe fn copy_text(to: *mut u8, from: *const u8, length: usize) -> u64 {
    let mut zeros = 0;
    if let Some(last) = length.checked_sub(8) {
        let mut offset = 0;
        while offset < last {
            zeros |= copy_word(to, from, offset);
            offset = offset.wrapping_add(8);
        }
        zeros |= copy_word(to, from, last);
    } else {
        for offset in 0..length {
            zeros |= u64::from(*from.add(offset) == 0);
            to.add(offset).write_volatile(*from.add(offset));
        }
    }
    zeros
}

/// The node has checked that the text is UTF-8 and ends with a zero.
#[inline]
pub unsafe fn text<const MAX_BYTES: usize>(at: *const u8) -> String {
    if !(8..=SHORT_TEXT_BYTES).contains(&MAX_BYTES) {
        return measured_text(at, MAX_BYTES);
    }
    let to = spans::allocate_text(MAX_BYTES);
    String::from_raw_parts(to, copy_until_zero::<MAX_BYTES>(to, at), MAX_BYTES)
}

/// Copies and measures a text in one pass. Both sides have MAX_BYTES, which is at least 8.
#[inline(always)]
unsafe fn copy_until_zero<const MAX_BYTES: usize>(to: *mut u8, from: *const u8) -> usize {
    for index in 0..(MAX_BYTES + 7) / 8 {
        let offset = (index * 8).min(MAX_BYTES.wrapping_sub(8));
        let zeros = copy_word(to, from, offset);
        if zeros != 0 {
            return offset.wrapping_add(zeros.trailing_zeros() as usize / 8);
        }
    }
    MAX_BYTES
}

#[inline(never)]
unsafe fn measured_text(at: *const u8, max_bytes: usize) -> String {
    let mut length = 0usize;
    while length.wrapping_add(8) <= max_bytes && zero_bytes(number(at.add(length))) == 0 {
        length = length.wrapping_add(8);
    }
    while *at.add(length) != 0 {
        length = length.wrapping_add(1);
    }
    let mut text = String::with_capacity(length);
    copy_text(text.as_mut_vec().as_mut_ptr(), at, length);
    text.as_mut_vec().set_len(length);
    text
}

/// Copies and terminates a text. The result is as for `copy_text`.
#[inline(never)]
unsafe fn store_text(to: *mut u8, from: *const u8, length: usize) -> u64 {
    *to.add(length) = 0;
    copy_text(to, from, length)
}

/// The same without a loop, for 8 to SHORT_TEXT_BYTES.
#[inline(always)]
unsafe fn store_short_text(to: *mut u8, from: *const u8, length: usize) -> u64 {
    *to.add(length) = 0;
    let last = length.wrapping_sub(8);
    let mut zeros = copy_word(to, from, last);
    for index in 0..SHORT_TEXT_BYTES / 8 - 1 {
        if index * 8 >= last {
            break;
        }
        zeros |= copy_word(to, from, index * 8);
    }
    zeros
}

#[inline]
pub unsafe fn put_text(at: *mut u8, value: &str, max_bytes: usize, field: &str) {
    let zeros = if (8..=max_bytes.min(SHORT_TEXT_BYTES)).contains(&value.len()) {
        store_short_text(at, value.as_ptr(), value.len())
    } else {
        check_bytes(field, value.len(), max_bytes);
        store_text(at, value.as_ptr(), value.len())
    };
    if zeros != 0 {
        contains_zero(field);
    }
}

pub unsafe fn bytes(at: *const u8, length: *const u8) -> Vec<u8> {
    copy_of(at, number::<u32>(length) as usize)
}

pub unsafe fn put_bytes(at: *mut u8, length: *mut u8, value: &[u8], max_bytes: usize, field: &str) {
    check_bytes(field, value.len(), max_bytes);
    put_number(length, &(value.len() as u32));
    at.copy_from_nonoverlapping(value.as_ptr(), value.len());
}

#[inline(always)]
unsafe fn elements(at: *const u8, count: usize, stride: usize) -> impl Iterator<Item = *const u8> {
    (0..count).map(move |position| at.add(position.wrapping_mul(stride)))
}

#[inline(always)]
unsafe fn put_elements<T>(
    mut at: *mut u8,
    values: impl IntoIterator<Item = T>,
    stride: usize,
    put: impl Fn(*mut u8, T),
) {
    for value in values {
        put(at, value);
        at = at.add(stride);
    }
}

pub unsafe fn array<T>(
    at: *const u8,
    count: *const u8,
    stride: usize,
    load: impl Fn(*const u8) -> T,
) -> Vec<T> {
    elements(at, number::<u32>(count) as usize, stride).map(load).collect()
}

pub unsafe fn put_array<T>(
    at: *mut u8,
    count: *mut u8,
    values: &[T],
    stride: usize,
    max_count: usize,
    field: &str,
    put: impl Fn(*mut u8, &T),
) {
    check_count(field, values.len(), max_count);
    put_number(count, &(values.len() as u32));
    put_elements(at, values, stride, put);
}

// ---- spans ----

/// Returns the first element and the count.
#[inline(always)]
unsafe fn span(at: *const u8, stride: usize) -> (*const u8, usize) {
    match number::<u32>(at.add(8)) as usize {
        0 => (at, 0),
        count => (spans::resolve(number(at), count.wrapping_mul(stride)), count),
    }
}

/// Returns zeroed room for the elements.
unsafe fn new_span(at: *mut u8, count: usize, stride: usize) -> *mut u8 {
    if count == 0 {
        return at;
    }
    let (room, address) = spans::alloc(count.saturating_mul(stride));
    put_number(at, &[address, count as u64]);
    room
}

pub unsafe fn byte_span(at: *const u8) -> Vec<u8> {
    let (first, length) = span(at, 1);
    copy_of(first, length)
}

pub unsafe fn put_byte_span(at: *mut u8, value: &[u8], limit: usize, field: &str) {
    check_bytes(field, value.len(), limit);
    if !value.is_empty() {
        put_number(at, &[spans::share(value), value.len() as u64]);
    }
}

pub unsafe fn text_span(at: *const u8) -> String {
    String::from_utf8_unchecked(byte_span(at))
}

pub unsafe fn put_text_span(at: *mut u8, value: &str, limit: usize, field: &str) {
    put_byte_span(at, value.as_bytes(), limit, field);
}

pub unsafe fn list<T>(at: *const u8, stride: usize, load: impl Fn(*const u8) -> T) -> Vec<T> {
    let (first, count) = span(at, stride);
    elements(first, count, stride).map(load).collect()
}

pub unsafe fn put_list<T>(
    at: *mut u8,
    values: &[T],
    stride: usize,
    limit: usize,
    field: &str,
    put: impl Fn(*mut u8, &T),
) {
    check_count(field, values.len(), limit);
    put_elements(new_span(at, values.len(), stride), values, stride, put);
}

pub unsafe fn map<K: Ord, V>(
    at: *const u8,
    stride: usize,
    load: impl Fn(*const u8) -> (K, V),
) -> BTreeMap<K, V> {
    let (first, count) = span(at, stride);
    let mut entries = BTreeMap::new();
    entries.extend(elements(first, count, stride).map(load)); // `collect` would link a sort
    entries
}

pub unsafe fn put_map<K, V>(
    at: *mut u8,
    entries: &BTreeMap<K, V>,
    stride: usize,
    limit: usize,
    field: &str,
    put: impl Fn(*mut u8, (&K, &V)),
) {
    check_count(field, entries.len(), limit);
    put_elements(new_span(at, entries.len(), stride), entries, stride, put);
}

pub unsafe fn boxed<M: Message>(at: *const u8) -> Box<M> {
    Box::new(M::load(spans::resolve(number(at), M::BYTES)))
}

pub unsafe fn put_boxed<M: Message>(at: *mut u8, value: &M) {
    value.store(new_span(at, 1, M::BYTES));
}
