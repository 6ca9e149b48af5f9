//! The current call: its entry and exit, panics, the log, and the cluster's clock.

use std::fmt::{self, Write};
use std::marker::PhantomData;

use super::flat::Message;
use super::{heap, sys, App, Code, Result, Status, Task, Timestamp};

/// Names a method with the request `Q` and the response `R`, such as `shop::BUY`.
pub struct Method<Q, R> {
    pub(super) name: &'static str,
    /// The position in the schema, plus `sys::OUTSIDE` for a method of an external service.
    pub(super) number: u32,
    /// It has neither the option `NO_SIDE_EFFECTS` nor an external `get` route.
    pub(super) writes: bool,
    types: PhantomData<fn(Q) -> R>,
}

impl<Q, R> Method<Q, R> {
    #[doc(hidden)]
    pub const unsafe fn new(
        name: &'static str,
        position: u32,
        external: bool,
        writes: bool,
    ) -> Self {
        let number = if external { position | sys::OUTSIDE } else { position };
        Method { name, number, writes, types: PhantomData }
    }
}

impl<Q, R> Clone for Method<Q, R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Q, R> Copy for Method<Q, R> {}

/// The call's id. It is unique, stays the same across waits, and does not increase with time.
pub fn id() -> u64 {
    unsafe { sys::mrn_call_id() }
}

/// The cluster's time, which is the same on all nodes. `SystemTime::now()` panics in a module.
pub fn now() -> Timestamp {
    Timestamp::from_unix_micros(unsafe { sys::mrn_call_time_us() } as i64)
}

/// A number that is the same on all nodes. It is predictable: see [`secure_random`].
pub fn random() -> u64 {
    unsafe { sys::mrn_call_random() }
}

/// Bytes that clients cannot predict, for ids and tokens. A read-only method that calls it fails.
pub fn secure_random<const LENGTH: usize>() -> [u8; LENGTH] {
    let mut bytes = [0; LENGTH];
    unsafe { sys::mrn_call_secure_random(bytes.as_mut_ptr(), LENGTH as u32) };
    bytes
}

/// A message for the node. It needs no heap, and drops what exceeds `ROOM` bytes.
struct Text<const ROOM: usize> {
    bytes: [u8; sys::MESSAGE_MAX_BYTES + 8],
    length: usize,
}

impl<const ROOM: usize> Text<ROOM> {
    fn format(arguments: fmt::Arguments<'_>) -> Self {
        let mut text = Text { bytes: [0; sys::MESSAGE_MAX_BYTES + 8], length: 0 };
        let _ = text.write_fmt(arguments); // an error means that the text is full
        text
    }
}

impl<const ROOM: usize> Write for Text<ROOM> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let mut end = text.len().min(ROOM - self.length);
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        for (to, &from) in self.bytes.iter_mut().skip(self.length).zip(text.as_bytes()).take(end) {
            *to = if from == 0 { b' ' } else { from };
        }
        self.length += end;
        if end == text.len() {
            Ok(())
        } else {
            Err(fmt::Error)
        }
    }
}

type ErrorText = Text<{ sys::MESSAGE_MAX_BYTES }>;

/// The severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    Debug,
    Info,
    Warning,
    Error,
}

/// Adds a line to the log that `maroonctl app logs` shows, even if the call then fails:
/// `log!("order {id} is paid")`, or with a [`Level`], `log!(Warning, "order {id} is late")`.
macro_rules! write_line {
    ($level:ident, $($format:tt)+) => {
        $crate::generated::maroon::write_log(
            $crate::generated::maroon::Level::$level,
            format_args!($($format)+),
        )
    };
    ($($format:tt)+) => {
        $crate::generated::maroon::log!(Info, $($format)+)
    };
}
pub(crate) use write_line as log;

/// The function behind `log!`. In a native build it prints to standard error.
#[inline(never)]
pub fn write_log(level: Level, arguments: fmt::Arguments<'_>) {
    if cfg!(not(target_arch = "wasm32")) {
        return eprintln!("{level:?}: {arguments}");
    }
    // The extra character tells the node that the line was too long.
    let text = Text::<{ sys::MESSAGE_MAX_BYTES + 4 }>::format(arguments);
    unsafe { sys::mrn_call_log(level as u32, text.bytes.as_ptr(), text.length as u32) }
}

/// Fails the call at once. In a native build it panics.
#[cold]
#[inline(never)]
pub(super) fn stop(code: Code, arguments: fmt::Arguments<'_>) -> ! {
    if cfg!(not(target_arch = "wasm32")) {
        panic!("{arguments}");
    }
    unsafe { sys::mrn_call_stop(code as u32, ErrorText::format(arguments).bytes.as_ptr()) }
}

/// What to use instead of a function of `std` that panics with this message.
fn advice(message: &str) -> &'static str {
    const ADVICE: [(&str, &str); 3] = [
        ("time not implemented", "; use `maroon::now()`"),
        ("can't sleep", "; use `task.sleep` in a durable method"),
        ("failed to spawn thread", "; use child calls in a durable method"),
    ];
    ADVICE.iter().find(|entry| message.starts_with(entry.0)).map_or("", |entry| entry.1)
}

/// Logs a panic and fails the call. A location in `std` or a dependency does not tell which of the
/// application's code is at fault, so the text then names the method.
fn report_panic(method: &str, file: &str, line: u32, message: &str) -> ! {
    let (link, method, advice) = if file.starts_with("src/") {
        ("", "", "")
    } else {
        (", called by ", method, advice(message))
    };
    let report = |text: fmt::Arguments<'_>| -> ! {
        write_log(Level::Error, text);
        stop(Code::Internal, text)
    };
    report(format_args!("panicked at {file}:{line}{link}{method}: {message}{advice}"))
}

/// Sets up the heap and the panic hook. Every call must, because the node resets the memory.
#[inline]
pub unsafe fn enter(method: u32, names: &[&'static str]) {
    // A hook that captured the name would cost every call an allocation.
    static mut METHOD: &str = "";
    METHOD = names.get(method as usize).copied().unwrap_or_default();
    heap::open();
    std::panic::set_hook(Box::new(|info| {
        let payload = info.payload();
        let message = match payload.downcast_ref::<String>() {
            Some(text) => text.as_str(),
            None => payload.downcast_ref::<&str>().copied().unwrap_or("no message"),
        };
        let (file, line) = info.location().map_or(("?", 0), |at| (at.file(), at.line()));
        report_panic(METHOD, file, line, message)
    }));
}

#[inline(never)]
pub(super) fn fail(status: &Status) -> u32 {
    let (code, mark, message) = (status.code() as u32, status.mark(), status.message());
    let room_bytes = sys::MARK_HTTP_ROOM_BYTES.saturating_sub(message.len());
    if let Some((number, body)) = status.http().filter(|http| http.1.len() > room_bytes) {
        let head = ErrorText::format(format_args!("{}{number} \n{message}", sys::MARK_LONG));
        let text = [&head.bytes[..=head.length], body.as_bytes(), &[0]].concat();
        unsafe { sys::mrn_call_fail(code | sys::MARKED, text.as_ptr()) };
        return code;
    }

    let text = ErrorText::format(format_args!("{mark}{message}"));
    let flag = if mark.is_empty() { 0 } else { sys::MARKED };
    unsafe { sys::mrn_call_fail(code | flag, text.bytes.as_ptr()) };
    code
}

#[inline(always)]
unsafe fn respond<R: Message>(result: Result<R>, response: *mut u8) -> u32 {
    let code = match &result {
        Ok(value) => {
            value.store(response);
            0
        }
        Err(status) => fail(status),
    };
    std::mem::forget(result); // the node reads the response's spans after the call
    code
}

/// Runs a method on the node's structs, and returns its code.
#[inline(never)]
pub unsafe fn serve<Q: Message, R: Message>(
    request: *mut u8,
    response: *mut u8,
    method: impl FnOnce(Q) -> Result<R>,
) -> u32 {
    respond(method(Q::load(request)), response)
}

#[inline(never)]
pub unsafe fn serve_durable<Q: Message, R: Message>(
    request: *mut u8,
    response: *mut u8,
    method: impl FnOnce(&mut Task, Q) -> Result<R>,
) -> u32 {
    heap::keep_zeroed();
    super::moves::enable();
    let value = Q::load(request);
    heap::clear_request(request);
    let mut task = Task::new();
    match method(&mut task, value) {
        // After a write, a failure would abandon work that nobody has decided to give up. A stop
        // pauses an accepted call. The client of any other call gets the same private error.
        Err(status) if status.is_converted && (App::MAROON_STRICT || task.has_sent_write) => {
            stop(status.code(), format_args!("{}", status.message()))
        }
        result => respond(result, response),
    }
}
