//! The module's allocator. Rust's own needs `memory.grow`, which nodes do not offer.
//!
//! Each call reserves an arena in the node's heap, above the spans of its request. (A static of this
//! size would add seconds to every build.) A node stores a waiting call as its difference from the
//! initial memory, so a durable call keeps free memory zeroed, except for one header per free block.
//! Before a wait, adjacent free blocks are merged, which removes most headers.
//!
//! Small blocks have one free list per size. Larger ones share a list, which is searched first-fit.
//! Everything from `top` on is free. A module has one thread.

use std::alloc::{GlobalAlloc, Layout};
use std::ptr::{self, addr_of_mut};

const MODULE_BYTES: usize = 64 << 20;
/// The rest of the module is for the stack, the data and the node's spans.
const ARENA_BYTES: usize = 40 << 20;
const GRANULE_BYTES: usize = 16;
const SMALL_MAX_BYTES: usize = 512;
const LARGE_LIST: usize = 0;
const LIST_COUNT: usize = SMALL_MAX_BYTES / GRANULE_BYTES + 1;
/// After the arena, for `merge`: a bit for each granule at which a run of free blocks starts or ends.
const EDGE_BYTES: usize = ARENA_BYTES / GRANULE_BYTES / 8 + GRANULE_BYTES;

struct Header {
    next: *mut Header,
    /// Set only in the list of large blocks.
    bytes: usize,
}

/// It fits in one of the 256-byte lines by which the node restores memory.
#[repr(C, align(256))]
struct Heap {
    arena: *mut u8,
    /// An offset in the arena.
    top: usize,
    /// Whether a block was listed since the last merge.
    unmerged: bool,
    /// Whether a block was ever listed.
    has_lists: bool,
    /// Whether free memory is kept zeroed. Only durable calls need that.
    zeroed: bool,
    lists: [*mut Header; LIST_COUNT],
}

static mut HEAP: Heap = Heap {
    arena: ptr::null_mut(),
    top: 0,
    unmerged: false,
    has_lists: false,
    zeroed: false,
    lists: [ptr::null_mut(); LIST_COUNT],
};

/// Must precede the call's first allocation.
#[inline(always)]
pub unsafe fn open() {
    HEAP.arena = super::sys::mrn_call_alloc((ARENA_BYTES + EDGE_BYTES) as u64);
}

/// Must precede the first deallocation of a durable call.
pub unsafe fn keep_zeroed() {
    HEAP.zeroed = true;
}

/// Zeroes the request and its spans, so that a waiting call does not store them.
pub unsafe fn clear_request(request: *mut u8) {
    request.write_bytes(0, HEAP.arena as usize - request as usize);
}

/// Frees all that the node has allocated above the arena.
#[inline(always)]
pub unsafe fn release_spans() {
    super::sys::mrn_call_release(address(ARENA_BYTES + EDGE_BYTES));
}

// Sizes are at most isize::MAX and offsets at most ARENA_BYTES, so the wrapping operations here never
// wrap. They only avoid the cost of overflow checks.

#[inline(always)]
fn round_up(bytes: usize) -> usize {
    bytes.wrapping_add(GRANULE_BYTES - 1) & !(GRANULE_BYTES - 1)
}

#[inline(always)]
unsafe fn address(offset: usize) -> *mut u8 {
    HEAP.arena.add(offset)
}

#[inline(always)]
unsafe fn offset_of(block: *mut u8) -> usize {
    (block as usize).wrapping_sub(address(0) as usize)
}

#[inline(always)]
unsafe fn list(number: usize) -> *mut *mut Header {
    addr_of_mut!(HEAP.lists).cast::<*mut Header>().add(number)
}

/// Takes the block that `link` points to out of its list.
#[inline(always)]
unsafe fn unlink(link: *mut *mut Header) -> *mut u8 {
    let block = *link;
    *link = (*block).next;
    block.write(Header { next: ptr::null_mut(), bytes: 0 });
    block.cast()
}

/// Makes a block available.
#[inline(always)]
unsafe fn give_back(block: *mut u8, bytes: usize) {
    if offset_of(block).wrapping_add(bytes) == HEAP.top {
        HEAP.top = offset_of(block);
        return;
    }
    HEAP.unmerged = true;
    HEAP.has_lists = true;
    let header = block.cast::<Header>();
    let link = if bytes <= SMALL_MAX_BYTES {
        list(bytes / GRANULE_BYTES)
    } else {
        (*header).bytes = bytes;
        list(LARGE_LIST)
    };
    (*header).next = *link;
    *link = header;
}

/// Never inlined, or the compiler may drop it as a store to memory that is about to be freed.
#[inline(never)]
unsafe fn clear(mut at: *mut u8, bytes: usize) {
    if bytes > 64 {
        return at.write_bytes(0, bytes);
    }
    // Volatile, or the compiler turns the loop into `memory.fill`, which is a call into the node.
    let end = at.add(bytes);
    while at != end {
        at.cast::<u64>().write_volatile(0);
        at = at.add(8);
    }
}

/// Frees a part of a block, which may be empty.
#[inline(never)]
unsafe fn trim(block: *mut u8, bytes: usize) {
    if bytes > 0 {
        free(block, bytes);
    }
}

#[inline(always)]
unsafe fn free(block: *mut u8, bytes: usize) {
    if HEAP.zeroed {
        clear(block, bytes);
    }
    give_back(block, bytes);
}

/// Rebuilds the free lists from maximal runs of free blocks, in linear time.
#[inline(never)]
unsafe fn merge() {
    let edges = address(ARENA_BYTES).cast::<u64>();
    for number in 0..LIST_COUNT {
        while !(*list(number)).is_null() {
            let bytes = match number {
                LARGE_LIST => (**list(number)).bytes,
                _ => number * GRANULE_BYTES,
            };
            let start = offset_of(unlink(list(number)));
            // Where two blocks meet, their bits cancel.
            for granule in [start / GRANULE_BYTES, start.wrapping_add(bytes) / GRANULE_BYTES] {
                *edges.add(granule / 64) ^= 1 << (granule % 64);
            }
        }
    }
    let mut start = None;
    for word in 0..HEAP.top / GRANULE_BYTES / 64 + 1 {
        while *edges.add(word) != 0 {
            let bit = (*edges.add(word)).trailing_zeros() as usize;
            *edges.add(word) ^= 1 << bit;
            let edge = (word * 64 + bit) * GRANULE_BYTES;
            match start.take() {
                None => start = Some(edge),
                Some(start) => give_back(address(start), edge - start),
            }
        }
    }
    HEAP.unmerged = false;
}

/// Keeps the stored form of the waiting call small.
pub fn prepare_wait() {
    unsafe {
        if HEAP.unmerged {
            merge();
        }
    }
}

/// Returns null if nothing fits.
#[inline(always)]
unsafe fn take(bytes: usize) -> *mut u8 {
    if bytes <= SMALL_MAX_BYTES && !(*list(bytes / GRANULE_BYTES)).is_null() {
        return unlink(list(bytes / GRANULE_BYTES));
    }
    let mut link = list(LARGE_LIST);
    while !(*link).is_null() {
        if let Some(rest) = (**link).bytes.checked_sub(bytes) {
            let block = unlink(link);
            if rest > 0 {
                give_back(block.add(bytes), rest);
            }
            return block;
        }
        link = addr_of_mut!((**link).next);
    }
    let start = HEAP.top;
    if bytes > ARENA_BYTES.wrapping_sub(start) {
        return ptr::null_mut();
    }
    HEAP.top = start.wrapping_add(bytes);
    address(start)
}

/// Has the node end the call with its own memory limit, which clients do not retry. The node's heap is
/// first cut down to what the arena has left, so that the request cannot fit there either.
unsafe fn exhausted(bytes: usize) -> ! {
    use super::sys::mrn_call_alloc;
    let node_free_bytes = MODULE_BYTES.saturating_sub(mrn_call_alloc(0) as usize);
    mrn_call_alloc(node_free_bytes.saturating_sub(ARENA_BYTES - HEAP.top) as u64);
    mrn_call_alloc(bytes as u64);
    std::process::abort()
}

#[cold]
#[inline(never)]
unsafe fn merge_and_take(bytes: usize) -> *mut u8 {
    merge();
    let block = take(bytes);
    if block.is_null() {
        exhausted(bytes);
    }
    block
}

/// Allocates the buffer of a `String`, without the calls that lead to the global allocator.
#[inline(always)]
pub unsafe fn allocate_text(capacity_bytes: usize) -> *mut u8 {
    let (bytes, start) = (round_up(capacity_bytes), HEAP.top);
    if HEAP.has_lists || start > ARENA_BYTES - bytes {
        return allocate_from_lists(bytes);
    }
    HEAP.top = start.wrapping_add(bytes);
    address(start)
}

#[inline(never)]
unsafe fn allocate_from_lists(bytes: usize) -> *mut u8 {
    allocate(bytes)
}

#[inline(always)]
unsafe fn allocate(bytes: usize) -> *mut u8 {
    let block = take(bytes);
    if block.is_null() {
        merge_and_take(bytes)
    } else {
        block
    }
}

#[inline(never)]
unsafe fn allocate_aligned(bytes: usize, align: usize) -> *mut u8 {
    let block = allocate(bytes.saturating_add(align));
    let before = (block as usize).wrapping_neg() & (align - 1);
    trim(block, before);
    trim(block.add(before + bytes), align - before);
    block.add(before)
}

pub struct Allocator;

unsafe impl GlobalAlloc for Allocator {
    #[inline(always)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.align() <= GRANULE_BYTES {
            allocate(round_up(layout.size()))
        } else {
            allocate_aligned(round_up(layout.size()), layout.align())
        }
    }

    #[inline(always)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        free(block, round_up(layout.size()));
    }

    #[inline(never)]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        let (old, new, start) = (round_up(layout.size()), round_up(new_size), offset_of(block));
        if new <= old {
            trim(block.add(new), old - new);
            return block;
        }
        if start + old == HEAP.top && new <= ARENA_BYTES - start {
            HEAP.top = start + new;
            return block;
        }
        let moved = self.alloc(Layout::from_size_align_unchecked(new_size, layout.align()));
        moved.copy_from_nonoverlapping(block, layout.size());
        trim(block, old);
        moved
    }
}

#[cfg_attr(target_arch = "wasm32", global_allocator)]
static ALLOCATOR: Allocator = Allocator;
