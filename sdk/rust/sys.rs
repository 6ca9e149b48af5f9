//! The node's functions, as `maroon/module.h` declares them. In a native build they panic.

// Edition 2024 requires `unsafe` in places where Rust before 1.82 rejects it. Callers pass `_` to
// these two macros, and that matches an `expr` only from edition 2024 on.

/// Gives an item an attribute for the linker, in the module only.
macro_rules! for_linker {
    ($edition_2024:expr, #[$($attribute:tt)*] $item:item) => {
        #[cfg_attr(target_arch = "wasm32", unsafe($($attribute)*))]
        $item
    };
    (_, #[$($attribute:tt)*] $item:item) => {
        #[cfg_attr(target_arch = "wasm32", $($attribute)*)]
        $item
    };
}
pub(crate) use for_linker;

macro_rules! extern_block {
    ($edition_2024:expr, $module:literal, $($functions:tt)*) => {
        #[link(wasm_import_module = $module)]
        unsafe extern "C" { $($functions)* }
    };
    (_, $module:literal, $($functions:tt)*) => {
        #[link(wasm_import_module = $module)]
        extern "C" { $($functions)* }
    };
}

macro_rules! imports {
    ($module:literal: $(fn $name:ident($($parameter:ident: $type:ty),*) $(-> $result:ty)?;)*) => {
        #[cfg(target_arch = "wasm32")]
        extern_block! {
            _, $module,
            $(pub fn $name($($parameter: $type),*) $(-> $result)?;)*
        }
        $(
            #[cfg(not(target_arch = "wasm32"))]
            pub unsafe fn $name($(_: $type),*) $(-> $result)? {
                panic!("tables, tasks and the clock work only in a method; call it through a Sandbox")
            }
        )*
    };
}

imports! {
    "maroon":
    fn mrn_call_id() -> u64;
    fn mrn_call_time_us() -> u64;
    fn mrn_call_random() -> u64;
    fn mrn_call_alloc(length_bytes: u64) -> *mut u8;
    fn mrn_call_release(from: *const u8);
    fn mrn_call_fail(code: u32, message: *const u8);
    fn mrn_call_stop(code: u32, message: *const u8) -> !;
    fn mrn_call_error(text: *mut u8, room_bytes: u32) -> u32;
    fn mrn_call_caller(bytes: *mut u8, room_bytes: u32) -> u32;
    fn mrn_call_log(level: u32, text: *const u8, text_bytes: u32);
    fn mrn_row_get(table: u32, key: *const u8, row: *mut u8) -> u32;
    fn mrn_row_save(table: u32, row: *mut u8);
    fn mrn_row_insert(table: u32, row: *mut u8);
    fn mrn_row_delete(table: u32, key: *const u8) -> u32;
    fn mrn_row_count(table: u32) -> u64;
    fn mrn_scan_begin(
        table: u32, index: u32, given: u32, fixed: u32, flags: u32, row: *const u8, scan: *mut u8
    );
    fn mrn_scan_next(scan: *mut u8, row: *mut u8) -> u32;
    fn mrn_task_watch(table: u32, row: *const u8) -> u32;
    fn mrn_task_ask(method: u32, request: *const u8) -> u32;
    fn mrn_task_call(method: u32, request: *const u8) -> u32;
    fn mrn_task_wait(limit_us: u64, flags: u32) -> u32;
    fn mrn_task_answer(place: u32, response: *mut u8) -> u32;
    fn mrn_task_begin(method: u32, request: *const u8, delay_us: u64) -> u64;
    fn mrn_task_on_failure(method: u32, request: *const u8);
}

imports! {
    "maroon_v3":
    fn mrn_abi() -> u64;
    fn mrn_call_secure_random(bytes: *mut u8, length_bytes: u32);
    fn mrn_task_on_end(method: u32, request: *const u8);
    fn mrn_task_cancel(id: u64) -> u32;
    fn mrn_task_expire(place: u32);
    fn mrn_task_continue(method: u32, request: *const u8) -> !;
    fn mrn_task_inherited(method: u32, place: u32) -> u32;
}

imports! {
    "maroon_v4":
    fn mrn_task_attach(place: u32, fields: *const u8, fields_bytes: u32);
}

imports! {
    "maroon_v5":
    fn mrn_task_name(place: u32, name: *const u8, name_bytes: u32);
    fn mrn_task_take_over(place: u32, attempts: u32) -> u32;
    fn mrn_task_settle(place: u32, is_done: u32, response: *const u8);
    fn mrn_row_check(table: u32, verdict: u32) -> u32;
}

pub const CALLER_MAX_BYTES: usize = 512;
pub const MESSAGE_MAX_BYTES: usize = 1024;
pub const OUTSIDE: u32 = 0x10000;
pub const MARKED: u32 = 0x200;
pub const WITH_MARK: u32 = u32::MAX;
pub const WITH_BODY: u32 = u32::MAX - 1;
pub const FAILURE_MAX_BYTES: usize = 57 << 10;
pub const MARK_LONG: &str = "[maroon:0 HTTP] 0000";
pub const MARK_HTTP_ROOM_BYTES: usize = 1000;
pub const SCAN_DOWN: u32 = 1;
pub const SCAN_BEHIND: u32 = 2;
pub const SCAN_SKIP: u32 = 4;
pub const END_INCLUDED: u64 = 1;
pub const END_EXCLUDED: u64 = 2;
pub const WAIT_OVER: u32 = u32::MAX;
pub const WAIT_SLEEP: u32 = 1;
pub const WAIT_DEADLINE: u32 = 8;
pub const OUTCOME_PENDING: u32 = 0;
pub const OUTCOME_UNKNOWN: u32 = 2;
pub const CHECK_BEGIN: u32 = u32::MAX;

pub const fn wait_for(place: u32) -> u32 {
    2 | (place << 8)
}
