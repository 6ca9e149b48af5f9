//! A safe layer over `maroon/client.h`. It holds all of the crate's unsafe code.
//!
//! The header's rules are met as follows:
//!
//! - One thread uses a polled connection, because [`Polled`] is neither `Send` nor `Sync`. Its
//!   receivers only copy results, so no callback reenters the library.
//! - A receiver outlives its callbacks, because the library holds a counted reference to it until
//!   the call's only result, or until `mrn_client_unwatch`.
//! - A connection outlives its watches, because each [`Watching`] holds a counted reference to it.
//! - No callback unwinds, and none closes a connection: see [`deliver`] and [`Threaded::drop`].
//!
//! Forgetting any of these values leaks it, and does no other harm.

mod ffi;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::ffi::{CStr, CString};
use std::marker::PhantomData;
use std::ops::Deref;
use std::os::raw::{c_int, c_void};
use std::os::unix::io::BorrowedFd;
use std::panic::{catch_unwind, AssertUnwindSafe};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{io, mem, ptr, slice, thread};

use crate::{CallResult, Code, Effect, Failure};
pub use ffi::{CallId, Kind};

const NO_ID: CallId = CallId { number: 0, owner: 0, cluster: 0 };

/// Rounds up.
pub fn micros(span: Duration) -> u64 {
    let micros = u64::from((span.subsec_nanos() + 999) / 1000);
    span.as_secs().saturating_mul(1_000_000).saturating_add(micros)
}

// ---- Errors ----

/// An `enum mrn_error`.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Refusal(c_int);

impl Refusal {
    const INVALID: Refusal = Refusal(-1);
    const TOO_LARGE: Refusal = Refusal(-5);
    const CLOSED: Refusal = Refusal(-16);

    fn text(self) -> String {
        // SAFETY: the function returns a static string for every number.
        unsafe { CStr::from_ptr(ffi::mrn_error_text(self.0)) }.to_string_lossy().into_owned()
    }

    fn with_text(self, text: String) -> io::Error {
        let is_input = self == Refusal::INVALID || self == Refusal::TOO_LARGE;
        let kind = if is_input { io::ErrorKind::InvalidInput } else { io::ErrorKind::Other };
        io::Error::new(kind, text)
    }
}

fn check(status: c_int) -> Result<usize, Refusal> {
    usize::try_from(status).map_err(|_| Refusal(status))
}

fn check_io(status: c_int, failed: &str) -> io::Result<usize> {
    check(status).map_err(|refusal| refusal.with_text(format!("{failed}: {}", refusal.text())))
}

// ---- Requests ----

/// The identity on whose behalf a call is made. The nodes believe it, and check it against the
/// method's access rule. Its id, roles and claims may have 512 bytes together.
#[derive(Clone)]
pub struct Caller(ffi::Caller);

impl Caller {
    /// `id` has 1 to 63 bytes.
    pub fn new(id: &str) -> io::Result<Caller> {
        let mut caller = ffi::Caller { length_bytes: 0, bytes: [0; ffi::CALLER_MAX_BYTES] };
        let id = CString::new(id)?;
        // SAFETY: the string is terminated, and is copied.
        let status = unsafe { ffi::mrn_gateway_caller_init(&mut caller, id.as_ptr()) };
        check_io(status, "cannot set the caller's id").map(|_| Caller(caller))
    }

    pub fn with_role(mut self, role: &str) -> io::Result<Caller> {
        let role = CString::new(role)?;
        // SAFETY: as in `new`.
        let status = unsafe { ffi::mrn_gateway_caller_add_role(&mut self.0, role.as_ptr()) };
        check_io(status, "cannot add the role").map(|_| self)
    }

    pub fn with_claim(mut self, name: &str, value: &str) -> io::Result<Caller> {
        let (name, value) = (CString::new(name)?, CString::new(value)?);
        // SAFETY: as in `new`.
        let status = unsafe {
            ffi::mrn_gateway_caller_add_claim(&mut self.0, name.as_ptr(), value.as_ptr())
        };
        check_io(status, "cannot add the claim").map(|_| self)
    }
}

#[derive(Clone, Copy)]
pub struct Options<'a> {
    pub kind: Kind,
    pub timeout_us: u64,
    pub key: Option<&'a [u8]>,
    pub caller: Option<&'a Caller>,
    pub after_epoch: u64,
    pub id: Option<CallId>,
}

/// Its pointers are valid for `'a`. The library copies what they point to.
pub struct Request<'a>(ffi::Request, PhantomData<&'a ()>);

impl<'a> Request<'a> {
    #[inline]
    pub fn new([service, name]: [u32; 2], bytes: &'a [u8], options: Options<'a>) -> Self {
        let options = ffi::Options {
            kind: options.kind,
            timeout_us: options.timeout_us,
            key: options.key.map_or(ptr::null(), <[u8]>::as_ptr),
            key_bytes: options.key.map_or(0, <[u8]>::len),
            caller: options.caller.map_or(ptr::null(), |caller| &caller.0),
            after_epoch: options.after_epoch,
            id: options.id.unwrap_or(NO_ID),
        };
        let (method, length_bytes) = (ffi::Method { service, name }, bytes.len());
        Request(ffi::Request { method, bytes: bytes.as_ptr(), length_bytes, options }, PhantomData)
    }
}

// ---- Results ----

/// A result without its bytes. `code` is `None` after a success.
#[derive(Clone, Copy)]
pub struct Status {
    pub code: Option<Code>,
    pub effect: Effect,
    pub is_retryable: bool,
    pub is_running: bool,
    pub id: Option<CallId>,
    pub epoch: u64,
}

pub trait Receiver {
    /// `bytes` is the response, or the message of a failure.
    fn receive(&self, status: Status, bytes: &[u8]);
}

/// # Safety
/// The result's pointers must be valid.
unsafe fn pass_on(result: &ffi::Result, receiver: &impl Receiver) {
    let status = Status {
        code: (result.code != 0).then(|| Code::from_number(result.code)),
        effect: match result.effect {
            ffi::EFFECT_NONE => Effect::None,
            ffi::EFFECT_APPLIED => Effect::Applied,
            _ => Effect::Unknown,
        },
        is_retryable: result.is_retryable,
        is_running: result.is_running,
        id: Some(result.id).filter(|&id| id != NO_ID),
        epoch: result.epoch,
    };
    // SAFETY: `message` is always a string, and `bytes` is null only if it is empty.
    let bytes = match (status.code, result.length_bytes) {
        (Some(_), _) => unsafe { CStr::from_ptr(result.message) }.to_bytes(),
        (None, 0) => &[],
        (None, length) => unsafe { slice::from_raw_parts(result.bytes, length) },
    };
    receiver.receive(status, bytes);
}

/// An `Rc` or an `Arc`, as the `user` of a callback.
trait Counted: Clone + Deref {
    fn into_user(self) -> *mut c_void;
    /// # Safety
    /// Takes back the reference that `into_user` gave away.
    unsafe fn from_user(user: *mut c_void) -> Self;
}

macro_rules! counted {
    ($($pointer:ident)*) => {
        $(impl<T> Counted for $pointer<T> {
            fn into_user(self) -> *mut c_void {
                $pointer::into_raw(self) as *mut c_void
            }

            unsafe fn from_user(user: *mut c_void) -> Self {
                // SAFETY: the caller's promise.
                unsafe { $pointer::from_raw(user as *const T) }
            }
        })*
    };
}

counted!(Rc Arc);

thread_local!(static IS_IN_CALLBACK: Cell<bool> = const { Cell::new(false) });

/// A waker can run any code inside a callback, which must not block.
pub fn is_in_callback() -> bool {
    IS_IN_CALLBACK.with(Cell::get)
}

/// The callback. A call's only result takes the library's reference. A watch's result uses a new
/// one, because the receiver may end the watch.
unsafe extern "C" fn deliver<P, const IS_WATCH: bool>(user: *mut c_void, result: &ffi::Result)
where
    P: Counted,
    P::Target: Receiver + Sized,
{
    // SAFETY: `user` is from `into_user`, and the library still holds that reference.
    let receiver = unsafe { P::from_user(user) };
    if IS_WATCH {
        mem::forget(receiver.clone());
    }
    let was_in_callback = IS_IN_CALLBACK.with(|flag| flag.replace(true));
    // SAFETY: the result is valid until this function returns.
    let outcome = catch_unwind(AssertUnwindSafe(move || unsafe { pass_on(result, &*receiver) }));
    // The panic hook has reported a panic. Dropping its payload could panic again.
    mem::forget(outcome);
    IS_IN_CALLBACK.with(|flag| flag.set(was_in_callback));
}

// ---- Connections ----

/// An open connection. The types that wrap it decide which threads may use it.
struct Handle(*mut ffi::Client);

impl Handle {
    fn open(settings: impl IntoIterator<Item = impl AsRef<str>>) -> io::Result<Handle> {
        let texts = settings.into_iter().map(|setting| CString::new(setting.as_ref()));
        let texts = texts.collect::<Result<Vec<_>, _>>()?;
        let list: Vec<_> = texts.iter().map(|text| text.as_ptr()).chain([ptr::null()]).collect();
        let (mut client, mut error) = (ptr::null_mut(), [0; ffi::ERROR_BYTES]);
        // SAFETY: the list and its strings are terminated, and so is the error after a failure.
        unsafe {
            check(ffi::mrn_client_open(list.as_ptr(), &mut client, &mut error)).map_err(
                |refusal| {
                    refusal.with_text(CStr::from_ptr(error.as_ptr()).to_string_lossy().into_owned())
                },
            )?;
        }
        Ok(Handle(client))
    }

    /// The library decides what each of its errors means.
    fn failure(&self, refusal: Refusal) -> Failure {
        // SAFETY: the connection is open, and the message is a static string.
        let (result, message) = unsafe {
            let result = ffi::mrn_client_refusal(self.0, ptr::null(), refusal.0);
            let message = CStr::from_ptr(result.message).to_string_lossy().into_owned();
            (result, message)
        };
        let (code, is_retryable) = (Code::from_number(result.code), result.is_retryable);
        Failure { code, message, is_retryable, is_running: false, id: None }
    }

    /// In a child of `fork`, the outcome of whatever is in flight: only the parent gets results.
    fn inherited<R>(&self) -> Option<CallResult<R>> {
        // SAFETY: the connection is open.
        let is_inherited = unsafe { ffi::mrn_client_is_inherited(self.0) };
        is_inherited.then(|| CallResult::Unknown(self.failure(Refusal::CLOSED)))
    }

    /// # Safety
    /// The thread that drives the connection must be allowed to use and drop `receiver`.
    unsafe fn submit<P>(&self, request: Request<'_>, receiver: P) -> Result<(), Failure>
    where
        P: Counted + 'static,
        P::Target: Receiver + Sized,
    {
        let (request, user) = (&request.0, receiver.into_user());
        // SAFETY: after an error, the library has not kept `user`.
        unsafe {
            let status = ffi::mrn_client_submit(self.0, request, deliver::<P, false>, user);
            if status < 0 {
                drop(P::from_user(user));
            }
            check(status).map(drop).map_err(|refusal| self.failure(refusal))
        }
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        // SAFETY: nothing else refers to the connection, and this is not one of its callbacks: see
        // `Threaded::drop`.
        unsafe { ffi::mrn_client_close(self.0) }
    }
}

/// A watch. `C` keeps its connection open.
pub struct Watching<C> {
    client: *mut ffi::Client,
    watch: *mut ffi::Watch,
    user: *mut c_void,
    release: unsafe fn(*mut c_void),
    connection: C,
}

// SAFETY: a threaded connection, and the receivers that it accepts, may be used by any thread.
unsafe impl Send for Watching<Arc<Threaded>> {}
unsafe impl Sync for Watching<Arc<Threaded>> {}

impl<C> Watching<C> {
    pub fn connection(&self) -> &C {
        &self.connection
    }

    /// # Safety
    /// As for `Handle::submit`. `connection` must own `handle`.
    unsafe fn new<P>(
        handle: &Handle,
        connection: C,
        request: Request<'_>,
        receiver: P,
    ) -> Result<Self, Failure>
    where
        P: Counted + 'static,
        P::Target: Receiver + Sized,
    {
        let (request, user) = (&request.0, receiver.into_user());
        let (client, mut watch) = (handle.0, ptr::null_mut());
        // SAFETY: `release` runs once, when the library no longer has `user`.
        let release: unsafe fn(_) = |user| drop(unsafe { P::from_user(user) });
        unsafe {
            let status =
                ffi::mrn_client_watch(client, request, deliver::<P, true>, user, &mut watch);
            if status < 0 {
                release(user);
            }
            check(status).map_err(|refusal| handle.failure(refusal))?;
        }
        Ok(Watching { client, watch, user, release, connection })
    }
}

impl<C> Drop for Watching<C> {
    fn drop(&mut self) {
        // SAFETY: the connection is open, and no callback starts after the watch has ended.
        unsafe {
            ffi::mrn_client_unwatch(self.client, self.watch);
            (self.release)(self.user);
        }
    }
}

/// A connection that its own thread drives.
pub struct Polled(Handle);

// SAFETY, for all of these functions: the connection is open, and never leaves this thread.
impl Polled {
    pub fn open(settings: impl IntoIterator<Item = impl AsRef<str>>) -> io::Result<Polled> {
        Handle::open(settings).map(Polled)
    }

    pub fn submit(
        &self,
        request: Request<'_>,
        receiver: Rc<impl Receiver + 'static>,
    ) -> Result<(), Failure> {
        unsafe { self.0.submit(request, receiver) }
    }

    pub fn call(&self, request: Request<'_>, receiver: &impl Receiver) {
        unsafe { pass_on(&ffi::mrn_client_call(self.0 .0, &request.0), receiver) }
    }

    pub fn watch(
        self: &Rc<Self>,
        request: Request<'_>,
        receiver: Rc<impl Receiver + 'static>,
    ) -> Result<Watching<Rc<Self>>, Failure> {
        unsafe { Watching::new(&self.0, self.clone(), request, receiver) }
    }

    #[inline]
    pub fn poll(&self, timeout: Duration) -> usize {
        let status = unsafe { ffi::mrn_client_poll(self.0 .0, micros(timeout)) };
        // No callback polls or closes, so the only error is that of a child process.
        usize::try_from(status).unwrap_or(0)
    }

    pub fn inherited<R>(&self) -> Option<CallResult<R>> {
        self.0.inherited()
    }

    pub fn fd(&self) -> Option<BorrowedFd<'_>> {
        let fd = unsafe { ffi::mrn_client_fd(self.0 .0) };
        (fd >= 0).then(|| unsafe { BorrowedFd::borrow_raw(fd) })
    }

    pub fn deadline(&self) -> Duration {
        Duration::from_micros(unsafe { ffi::mrn_client_deadline_us(self.0 .0) })
    }
}

/// A connection that a library thread drives. The handle is present until it is dropped.
pub struct Threaded(Option<Handle>);

// SAFETY: after `mrn_client_start_thread`, any thread may use a connection.
unsafe impl Send for Threaded {}
unsafe impl Sync for Threaded {}

// SAFETY, for all of these functions: the connection is open, and receivers are `Send` and `Sync`.
impl Threaded {
    pub fn open(settings: impl IntoIterator<Item = impl AsRef<str>>) -> io::Result<Threaded> {
        let handle = Handle::open(settings)?;
        let status = unsafe { ffi::mrn_client_start_thread(handle.0) };
        check_io(status, "cannot start the library thread").map(|_| Threaded(Some(handle)))
    }

    fn handle(&self) -> &Handle {
        self.0.as_ref().expect("the connection is open")
    }

    pub fn inherited<R>(&self) -> Option<CallResult<R>> {
        self.handle().inherited()
    }

    pub fn submit(
        &self,
        request: Request<'_>,
        receiver: Arc<impl Receiver + Send + Sync + 'static>,
    ) -> Result<(), Failure> {
        unsafe { self.handle().submit(request, receiver) }
    }

    pub fn watch(
        self: &Arc<Self>,
        request: Request<'_>,
        receiver: Arc<impl Receiver + Send + Sync + 'static>,
    ) -> Result<Watching<Arc<Self>>, Failure> {
        unsafe { Watching::new(self.handle(), self.clone(), request, receiver) }
    }
}

impl Drop for Threaded {
    /// A waker may own the last reference to the connection, and drop it in a callback. Another
    /// thread then closes the connection. If no thread can start, it stays open.
    fn drop(&mut self) {
        if is_in_callback() {
            let moved = mem::ManuallyDrop::new(Threaded(self.0.take()));
            let _ =
                thread::Builder::new().spawn(move || drop(mem::ManuallyDrop::into_inner(moved)));
        }
    }
}
