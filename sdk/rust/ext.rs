//! Pages and prefixes of scans. They are in a trait, which an application imports, so that their
//! names never hide the application's own.
//!
//! The rules are those of `maroon/scan_positions.h`. A forged token is harmless: it has none of
//! the fields that the scan fixes, and it can only move a scan forward.

use super::call::stop;
use super::table::{Cursor, Row};
use super::{sys, Code, Result, Scan, Status};

/// In a cursor's flags: the number of parts that its position has.
const GIVEN_SHIFT: u32 = 8;
const GIVEN_MASK: u32 = 0x1ff << GIVEN_SHIFT;

const CHECK_BYTES: usize = 6;
const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// What tokens and prefixes need to know of an index.
#[doc(hidden)]
pub struct Shape {
    pub name: &'static str,
    /// Changes with the meaning of the index's positions.
    pub signature: u32,
    pub part_count: u32,
    pub texts: &'static [TextPart],
}

/// A string or bytes field of an index, which follows `number` other parts.
#[doc(hidden)]
pub struct TextPart {
    pub number: u32,
    pub offset: usize,
    pub max_bytes: usize,
    pub is_optional: bool,
    pub is_bytes: bool,
}

/// More methods of a [`Scan`].
pub trait ScanExt: Iterator + Sized {
    /// Keeps the rows in which the field that orders the scan starts with this string or bytes.
    #[must_use]
    fn with_prefix(self, prefix: impl AsRef<[u8]>) -> Self;

    /// Returns up to `size` rows, and the token of the next page, which is empty after the last
    /// row. The empty token is the first page. A token that is not from such a scan, or a size of
    /// 0, is an `invalid_argument` error.
    fn page(self, size: usize, token: &str) -> Result<(Vec<Self::Item>, String)>;

    /// Like `page`, in descending order.
    fn page_back(self, size: usize, token: &str) -> Result<(Vec<Self::Item>, String)>;
}

impl<R: Row, const WORDS: usize> ScanExt for Scan<R, WORDS> {
    fn with_prefix(mut self, prefix: impl AsRef<[u8]>) -> Self {
        apply_prefix(&mut self, prefix.as_ref());
        self
    }

    fn page(self, size: usize, token: &str) -> Result<(Vec<R>, String)> {
        read_page(self, false, size, token)
    }

    fn page_back(self, size: usize, token: &str) -> Result<(Vec<R>, String)> {
        read_page(self, true, size, token)
    }
}

// ---- positions ----

fn mix(hash: u64, value: u64) -> u64 {
    let hash = (hash ^ value).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    hash ^ (hash >> 32)
}

impl<const WORDS: usize> Cursor<WORDS> {
    fn shape<R: Row>(&self) -> &'static Shape {
        &R::SHAPES[self.head[1] as usize]
    }

    fn fixed_bytes(&self) -> usize {
        self.head[2] as usize
    }

    fn is_down(&self) -> bool {
        self.flags & sys::SCAN_DOWN != 0
    }

    /// The bits of a position's word that belong to the fields that the scan fixes.
    fn fixed_mask(&self, word: usize) -> u64 {
        match self.fixed_bytes().saturating_sub(8 * word) {
            left_bytes @ 0..=7 => !(u64::MAX >> (8 * left_bytes)),
            _ => u64::MAX,
        }
    }

    /// Returns `position` with the scan's values in its fixed fields.
    fn with_fixed(&self, mut position: [u64; WORDS]) -> [u64; WORDS] {
        for (i, word) in position.iter_mut().enumerate() {
            *word = (self.position[i] & self.fixed_mask(i)) | (*word & !self.fixed_mask(i));
        }
        position
    }

    /// Moves to a position that has `given` parts, unless the cursor is already further.
    fn move_forward(&mut self, position: [u64; WORDS], given: u32, is_excluded: bool) {
        let is_ahead = if position == self.position {
            is_excluded
        } else {
            (position < self.position) == self.is_down()
        };
        if is_ahead {
            let behind = if is_excluded { sys::SCAN_BEHIND } else { 0 };
            self.flags &= !(GIVEN_MASK | sys::SCAN_BEHIND);
            self.flags |= (given << GIVEN_SHIFT) | behind;
            self.position = position;
        }
    }
}

// ---- prefixes ----

fn put_bytes(position: &mut [u64], offset: usize, bytes: &[u8]) {
    for (at, &byte) in (offset..).zip(bytes) {
        let shift = 56 - 8 * (at % 8);
        position[at / 8] = (position[at / 8] & !(0xff << shift)) | (u64::from(byte) << shift);
    }
}

fn apply_prefix<R: Row, const WORDS: usize>(scan: &mut Scan<R, WORDS>, prefix: &[u8]) {
    let (shape, offset) = (scan.ends[0].shape::<R>(), scan.ends[0].fixed_bytes());
    let part = shape.texts.iter().find(|part| part.offset == offset).unwrap_or_else(|| {
        let advice = "a prefix needs a scan that is ordered by a string or bytes";
        stop(Code::Internal, format_args!("{}: {advice}", shape.name))
    });
    if prefix.len() > part.max_bytes || (!part.is_bytes && prefix.contains(&0)) {
        scan.finished = true;
        scan.prefix_hash = u32::MAX;
        return;
    }
    let seed = u64::from(scan.prefix_hash) + 1;
    scan.prefix_hash = prefix.iter().fold(seed, |hash, &byte| mix(hash, byte.into())) as u32;

    let start = offset + usize::from(part.is_optional);
    for (end, rest) in scan.ends.iter_mut().zip([0, u64::MAX]) {
        let mut position = end.with_fixed([rest; WORDS]);
        if part.is_optional {
            put_bytes(&mut position, offset, &[1]);
        }
        put_bytes(&mut position, start, prefix);

        // Only the length tells a zero in the prefix from the padding of a shorter value.
        if part.is_bytes && rest == 0 {
            put_bytes(&mut position, start + part.max_bytes, &(prefix.len() as u16).to_be_bytes());
        }
        end.move_forward(position, part.number + 1, false);
    }
}

// ---- tokens ----

/// Base64url without padding.
fn encode(bytes: &[u8]) -> String {
    let digit = |bit: usize| {
        let pair = [bytes[bit / 8], bytes.get(bit / 8 + 1).copied().unwrap_or(0)];
        char::from(DIGITS[usize::from((u16::from_be_bytes(pair) >> (10 - bit % 8)) & 63)])
    };
    (0..8 * bytes.len()).step_by(6).map(digit).collect()
}

/// Accepts any text, because its caller encodes the result again and compares.
fn decode(text: &str) -> impl Iterator<Item = u8> + '_ {
    let mut bits = 0_u32;
    text.bytes().enumerate().filter_map(move |(i, letter)| {
        let digit = match letter {
            b'A'..=b'Z' => letter - b'A',
            b'a'..=b'z' => letter - b'a' + 26,
            b'0'..=b'9' => letter - b'0' + 52,
            b'-' => 62,
            _ => 63,
        };
        bits = (bits << 6) | u32::from(digit);
        (i % 4 > 0).then_some((bits >> (6 - 2 * (i % 4))) as u8)
    })
}

/// The token with which such a cursor continues behind `position`, or with `None` at its start.
fn format_token<const WORDS: usize>(
    cursor: &Cursor<WORDS>,
    signature: u32,
    position: Option<[u64; WORDS]>,
) -> String {
    let scope = ((cursor.fixed_bytes() as u64) << 33) | (u64::from(cursor.is_down()) << 32);
    let words = cursor.with_fixed(position.unwrap_or([0; WORDS]));
    let check = words.into_iter().fold(mix(signature.into(), scope), mix);

    let mut bytes = Vec::new();
    for (i, word) in position.into_iter().flatten().enumerate() {
        let free = (word & !cursor.fixed_mask(i)).to_le_bytes();
        bytes
            .push(free.iter().rev().fold(0, |present, &byte| (present << 1) | u8::from(byte != 0)));
        bytes.extend(free.into_iter().filter(|&byte| byte != 0));
    }
    bytes.extend(&mix(check, bytes.len() as u64).to_le_bytes()[..CHECK_BYTES]);
    encode(&bytes)
}

/// Moves a cursor behind the position of a token. Returns false for an invalid token.
fn apply_token<const WORDS: usize>(
    cursor: &mut Cursor<WORDS>,
    signature: u32,
    part_count: u32,
    token: &str,
) -> bool {
    let mut bytes = decode(token);
    let mut next_byte = || bytes.next().unwrap_or(0);
    let words = [(); WORDS].map(|()| {
        let present = next_byte();
        let bits = (0..8).filter(|bit| (present >> bit) & 1 != 0);
        bits.fold(0, |word, bit| word | (u64::from(next_byte()) << (8 * bit)))
    });

    let position = (token.len() > CHECK_BYTES / 3 * 4).then(|| cursor.with_fixed(words));
    if format_token(cursor, signature, position) != token {
        return false;
    }
    if let Some(position) = position {
        cursor.move_forward(position, part_count, true);
    }
    true
}

fn read_page<R: Row, const WORDS: usize>(
    mut scan: Scan<R, WORDS>,
    down: bool,
    size: usize,
    token: &str,
) -> Result<(Vec<R>, String)> {
    if size == 0 {
        return Err(Status::invalid_argument("the page size must be at least 1"));
    }
    let cursor = &mut scan.ends[usize::from(down)];
    let shape = cursor.shape::<R>();
    let signature = shape.signature.wrapping_add(scan.prefix_hash);
    if !token.is_empty() && !apply_token(cursor, signature, shape.part_count, token) {
        return Err(Status::invalid_argument(
            "the page token is invalid, or belongs to another list",
        ));
    }

    let rows = std::iter::from_fn(|| scan.advance(down)).take(size).collect();
    let last = scan.ends[usize::from(down)].clone();
    let has_more = scan.pass(down, 1) > 0;
    let next = has_more.then(|| format_token(&last, signature, Some(last.position)));
    Ok((rows, next.unwrap_or_default()))
}
