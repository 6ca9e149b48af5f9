//! Methods, and the options of a call.

use std::cell::Cell;
use std::marker::PhantomData;
use std::time::Duration;

use crate::sys::{self, Kind, Options, Request};
use crate::{CallId, Caller, Failure, Message, Started};

/// Marks a method that is one transaction.
pub enum Transaction {}
/// Marks a method with `NO_SIDE_EFFECTS`.
pub enum Read {}
/// Marks a method with `(maroon.durable)`.
pub enum Durable {}

/// A method with the request `Q` and the response `R`, and the options for calling it.
///
/// Generated code has a constant for each method, and each function here returns a changed copy:
/// `ledger::POST.key("order 17").timeout(limit)`.
#[must_use]
pub struct Method<'a, Q, R, K = Transaction> {
    hashes: [u32; 2],
    options: Options<'a>,
    types: PhantomData<fn(Q, K) -> R>,
}

impl<Q, R, K> Copy for Method<'_, Q, R, K> {}

impl<Q, R, K> Clone for Method<'_, Q, R, K> {
    fn clone(&self) -> Self {
        *self
    }
}

/// FNV-1a, as in `mrn_client_method_of`.
const fn hash(name: &str) -> u32 {
    let (mut hash, mut i) = (0x811c_9dc5_u32, 0);
    while i < name.len() {
        hash = (hash ^ name.as_bytes()[i] as u32).wrapping_mul(0x0100_0193);
        i += 1;
    }
    hash
}

impl<'a, Q, R, K> Method<'a, Q, R, K> {
    const fn named(service: &str, name: &str, kind: Kind) -> Self {
        let options =
            Options { kind, timeout_us: 0, key: None, caller: None, after_epoch: 0, id: None };
        Method { hashes: [hash(service), hash(name)], options, types: PhantomData }
    }

    fn with_kind<Q2, R2, K2>(self, kind: Kind) -> Method<'a, Q2, R2, K2> {
        let options = Options { kind, ..self.options };
        Method { hashes: self.hashes, options, types: PhantomData }
    }

    /// Replaces the setting `request-timeout-ms`.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.options.timeout_us = sys::micros(timeout).max(1);
        self
    }

    /// Sets an idempotency key of 1 to 255 bytes. A retry with the same key gets the first result.
    /// A key of more than 64 bytes must not end in a zero byte.
    pub fn key(mut self, key: &'a (impl AsRef<[u8]> + ?Sized)) -> Self {
        self.options.key = Some(key.as_ref());
        self
    }

    /// Calls on behalf of `caller`, instead of anonymously.
    pub fn caller(mut self, caller: &'a Caller) -> Self {
        self.options.caller = Some(caller);
        self
    }

    /// Sends no request, and waits for the result of the earlier call `id` of this method. The
    /// request is `&()`.
    pub fn result_of(mut self, id: CallId) -> Method<'a, (), R> {
        self.options.id = Some(id);
        self.with_kind(Kind::Await)
    }

    /// The failure of a call that was not queued. It has an id only if it is about an earlier call.
    pub(crate) fn refused(self, failure: Failure) -> Failure {
        Failure { id: self.options.id, ..failure }
    }

    /// Encodes the request in this thread's buffer, and lends it to `send`.
    pub(crate) fn send<T>(self, request: &Q, send: impl FnOnce(Request<'_>) -> T) -> T
    where
        Q: Message,
    {
        thread_local!(static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) });
        // A destructor may make a call after the buffer is gone.
        let mut bytes = BUFFER.try_with(Cell::take).unwrap_or_default();
        bytes.clear();
        request.encode(&mut bytes);
        let sent = send(Request::new(self.hashes, &bytes, self.options));
        let _ = BUFFER.try_with(|buffer| buffer.set(bytes));
        sent
    }
}

impl<Q, R> Method<'_, Q, R, Transaction> {
    /// Names a method that has no generated constant, such as `("ledger.v1.Ledger", "Post")`.
    pub const fn transaction(service: &str, name: &str) -> Self {
        Self::named(service, name, Kind::Call)
    }
}

impl<'a, Q, R> Method<'a, Q, R, Read> {
    /// Like [`Method::transaction`].
    pub const fn read(service: &str, name: &str) -> Self {
        Self::named(service, name, Kind::Read)
    }

    /// Makes the read also see the [`Reply::epoch`](crate::Reply::epoch) of another connection.
    pub fn after_epoch(mut self, epoch: u64) -> Self {
        self.options.after_epoch = epoch;
        self
    }

    /// Runs the read as a transaction, in order with the connection's other transactions.
    pub fn linearizable(self) -> Method<'a, Q, R> {
        self.with_kind(Kind::Call)
    }
}

impl<'a, Q, R> Method<'a, Q, R, Durable> {
    /// Like [`Method::transaction`].
    pub const fn durable(service: &str, name: &str) -> Self {
        Self::named(service, name, Kind::Call)
    }

    /// Makes the result arrive as soon as the call has been accepted.
    pub fn start(self) -> Method<'a, Q, Started<R>> {
        self.with_kind(Kind::Start)
    }
}
