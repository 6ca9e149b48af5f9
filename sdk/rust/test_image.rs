//! Images: a struct and its spans in one byte string, in which addresses are offsets. In tests, the
//! spans of `flat` are in the image that this thread is converting.

use std::cell::RefCell;

use super::flat::Message;

/// The pieces of the image, and the offset of each. They do not move while the image grows.
type Pieces = Vec<(usize, Vec<u8>)>;

thread_local! {
    static IMAGE: RefCell<Pieces> = RefCell::default();
}

pub unsafe fn alloc(length_bytes: usize) -> (*mut u8, u64) {
    IMAGE.with(|image| {
        let mut pieces = image.borrow_mut();
        let offset = pieces.last().map_or(0, |(offset, piece)| offset + piece.len());
        let mut piece = vec![0; (length_bytes + 7) & !7];
        let room = piece.as_mut_ptr();
        pieces.push((offset, piece));
        (room, offset as u64)
    })
}

pub unsafe fn share(bytes: &[u8]) -> u64 {
    let (room, address) = alloc(bytes.len());
    room.copy_from_nonoverlapping(bytes.as_ptr(), bytes.len());
    address
}

pub unsafe fn resolve(address: u64, length_bytes: usize) -> *const u8 {
    IMAGE.with(|image| image.borrow()[0].1[address as usize..][..length_bytes].as_ptr())
}

/// Returns the image in hexadecimal.
pub fn encode<M: Message>(value: &M) -> String {
    const DIGITS: &[u8] = b"0123456789abcdef";
    IMAGE.with(RefCell::take);
    unsafe { value.store(alloc(M::BYTES).0) };
    let mut text = String::new();
    for byte in IMAGE.with(RefCell::take).into_iter().flat_map(|(_, piece)| piece) {
        text.push(DIGITS[usize::from(byte >> 4)].into());
        text.push(DIGITS[usize::from(byte & 15)].into());
    }
    text
}

pub fn decode<M: Message>(text: &str) -> M {
    let byte_at = |at| u8::from_str_radix(&text[at..at + 2], 16).expect("an image is hexadecimal");
    let mut bytes: Vec<u8> = (0..text.len()).step_by(2).map(byte_at).collect();
    bytes.resize(bytes.len().max(M::BYTES), 0);
    IMAGE.with(|image| image.replace(vec![(0, bytes)]));
    unsafe { M::load(resolve(0, M::BYTES)) }
}

pub unsafe fn allocate_text(capacity_bytes: usize) -> *mut u8 {
    std::mem::ManuallyDrop::new(Vec::with_capacity(capacity_bytes)).as_mut_ptr()
}
