//! The declarations of `maroon/client.h` and `maroon/caller.h`.

use std::os::raw::{c_char, c_int, c_uint, c_void};

pub const ERROR_BYTES: usize = 512;
pub const CALLER_MAX_BYTES: usize = 512;
pub const EFFECT_NONE: c_uint = 1;
pub const EFFECT_APPLIED: c_uint = 2;

#[repr(C)]
pub struct Client([u8; 0]);

#[repr(C)]
pub struct Watch([u8; 0]);

#[derive(Clone)]
#[repr(C)]
pub struct Caller {
    pub length_bytes: u16,
    pub bytes: [c_char; CALLER_MAX_BYTES],
}

#[repr(C)]
pub struct Method {
    pub service: u32,
    pub name: u32,
}

/// Identifies a call, also for other connections and processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[repr(C)]
pub struct CallId {
    pub number: u64,
    pub owner: u32,
    /// Other clusters use the same numbers. In `result_of`, 0 matches any cluster.
    pub cluster: u32,
}

#[derive(Clone, Copy)]
#[repr(C)]
pub enum Kind {
    Call,
    Read,
    Start,
    Await,
}

#[repr(C)]
pub struct Options {
    pub kind: Kind,
    pub timeout_us: u64,
    pub key: *const u8,
    pub key_bytes: usize,
    pub caller: *const Caller,
    pub after_epoch: u64,
    pub id: CallId,
}

#[repr(C)]
pub struct Request {
    pub method: Method,
    pub bytes: *const u8,
    pub length_bytes: usize,
    pub options: Options,
}

/// Its enums are integers here, because a newer library may have more values.
#[repr(C)]
pub struct Result {
    pub code: c_uint,
    pub effect: c_uint,
    pub is_retryable: bool,
    pub is_running: bool,
    pub message: *const c_char,
    pub bytes: *const u8,
    pub length_bytes: usize,
    pub id: CallId,
    pub epoch: u64,
}

pub type Callback = unsafe extern "C" fn(user: *mut c_void, result: &Result);

extern "C" {
    pub fn mrn_client_open(
        settings: *const *const c_char,
        ret_client: &mut *mut Client,
        ret_error: &mut [c_char; ERROR_BYTES],
    ) -> c_int;
    pub fn mrn_client_close(client: *mut Client);
    pub fn mrn_client_is_inherited(client: *const Client) -> bool;
    pub fn mrn_client_submit(
        client: *mut Client,
        request: &Request,
        callback: Callback,
        user: *mut c_void,
    ) -> c_int;
    pub fn mrn_client_refusal(
        client: *const Client,
        options: *const Options,
        error: c_int,
    ) -> Result;
    pub fn mrn_client_call(client: *mut Client, request: &Request) -> Result;
    pub fn mrn_client_watch(
        client: *mut Client,
        request: &Request,
        callback: Callback,
        user: *mut c_void,
        ret_watch: &mut *mut Watch,
    ) -> c_int;
    pub fn mrn_client_unwatch(client: *mut Client, watch: *mut Watch);
    pub fn mrn_client_poll(client: *mut Client, timeout_us: u64) -> c_int;
    pub fn mrn_client_fd(client: *const Client) -> c_int;
    pub fn mrn_client_deadline_us(client: *mut Client) -> u64;
    pub fn mrn_client_start_thread(client: *mut Client) -> c_int;

    pub fn mrn_gateway_caller_init(caller: &mut Caller, id: *const c_char) -> c_int;
    pub fn mrn_gateway_caller_add_role(caller: &mut Caller, role: *const c_char) -> c_int;
    pub fn mrn_gateway_caller_add_claim(
        caller: &mut Caller,
        name: *const c_char,
        value: *const c_char,
    ) -> c_int;

    pub fn mrn_error_text(error: c_int) -> *const c_char;
}
