//! The client that its own thread drives. It takes no lock, and reuses the memory of its calls.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::marker::PhantomData;
use std::os::unix::io::BorrowedFd;
use std::rc::{Rc, Weak};
use std::time::Duration;

use crate::result::Mailbox;
use crate::sys::{Polled, Receiver, Status, Watching};
use crate::{CallResult, Failure, Message, Method, Read, Response};

/// A connection that belongs to the thread that opened it. It makes progress only while that
/// thread is in `call`, `poll` or `wait`.
///
/// The connection closes when the client and all of its [`Pending`]s and [`Watch`]es are dropped.
pub struct Client {
    shared: Rc<Shared>,
}

struct Shared {
    connection: Rc<Polled>,
    free_slots: RefCell<Vec<Rc<Slot>>>,
    ready_tokens: RefCell<VecDeque<u64>>,
}

/// Receives the results of one call or watch.
struct Slot {
    mailbox: RefCell<Mailbox>,
    token: Cell<Option<u64>>,
    /// Its `Pending` is gone, so it becomes free when its result arrives.
    is_abandoned: Cell<bool>,
    this: Weak<Slot>,
    shared: Weak<Shared>,
}

impl Slot {
    fn announce(&self) {
        if let (Some(token), Some(shared)) = (self.token.get(), self.shared.upgrade()) {
            shared.ready_tokens.borrow_mut().push_back(token);
        }
    }

    fn free(&self) {
        self.mailbox.borrow_mut().clear();
        self.token.set(None);
        self.is_abandoned.set(false);
        if let (Some(this), Some(shared)) = (self.this.upgrade(), self.shared.upgrade()) {
            shared.free_slots.borrow_mut().push(this);
        }
    }
}

impl Receiver for Slot {
    fn receive(&self, status: Status, bytes: &[u8]) {
        if self.is_abandoned.get() {
            return self.free();
        }
        if !self.mailbox.borrow().is_full() {
            self.announce();
        }
        self.mailbox.borrow_mut().put(status, bytes);
    }
}

/// The use of a slot by a `Pending` or a `Watch`.
struct Lease {
    slot: Rc<Slot>,
    shared: Rc<Shared>,
}

impl Lease {
    fn new(shared: &Rc<Shared>) -> Lease {
        let slot = shared.free_slots.borrow_mut().pop().unwrap_or_else(|| {
            Rc::new_cyclic(|this| Slot {
                mailbox: RefCell::default(),
                token: Cell::new(None),
                is_abandoned: Cell::new(false),
                this: this.clone(),
                shared: Rc::downgrade(shared),
            })
        });
        Lease { slot, shared: shared.clone() }
    }

    fn set_token(&self, token: u64) {
        self.slot.token.set(Some(token));
        if self.slot.mailbox.borrow().is_full() {
            self.slot.announce();
        }
    }

    fn take<R: Response>(&self) -> Option<CallResult<R>> {
        let result = self.slot.mailbox.borrow_mut().take();
        result.or_else(|| self.shared.connection.inherited())
    }

    fn wait<R: Response>(&self) -> CallResult<R> {
        loop {
            if let Some(result) = self.take() {
                return result;
            }
            self.shared.connection.poll(Duration::MAX);
        }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        let is_held_by_library = Rc::strong_count(&self.slot) > 1;
        if is_held_by_library {
            self.slot.is_abandoned.set(true);
        } else {
            self.slot.free();
        }
    }
}

impl Client {
    /// Each setting is `key=value`, such as `node-urls=/ip4/10.0.0.1/udp/3000`. It does not wait for
    /// the nodes; calls do.
    pub fn open(settings: impl IntoIterator<Item = impl AsRef<str>>) -> io::Result<Client> {
        let connection = Rc::new(Polled::open(settings)?);
        let (free_slots, ready_tokens) = Default::default();
        Ok(Client { shared: Rc::new(Shared { connection, free_slots, ready_tokens }) })
    }

    /// Makes a call, and waits for its result.
    pub fn call<Q: Message, R: Response, K>(
        &self,
        method: Method<'_, Q, R, K>,
        request: &Q,
    ) -> CallResult<R> {
        let lease = Lease::new(&self.shared);
        method.send(request, |request| self.shared.connection.call(request, &*lease.slot));
        lease.wait()
    }

    /// Queues a call, which the next poll sends. After an error, nothing has been queued: see
    /// [`CallResult::refused`]. If it is retryable, poll, and submit again.
    pub fn submit<Q: Message, R: Response, K>(
        &self,
        method: Method<'_, Q, R, K>,
        request: &Q,
    ) -> Result<Pending<R>, Failure> {
        let lease = Lease::new(&self.shared);
        method
            .send(request, |request| self.shared.connection.submit(request, lease.slot.clone()))
            .map_err(|failure| method.refused(failure))?;
        Ok(Pending { lease: Some(lease), response: PhantomData })
    }

    /// Repeats a read whenever its response changes.
    pub fn watch<Q: Message, R: Response>(
        &self,
        method: Method<'_, Q, R, Read>,
        request: &Q,
    ) -> Result<Watch<R>, Failure> {
        let (lease, connection) = (Lease::new(&self.shared), &self.shared.connection);
        let watching =
            method.send(request, |request| connection.watch(request, lease.slot.clone()))?;
        Ok(Watch { _watching: watching, lease, has_ended: false, response: PhantomData })
    }

    /// Sends queued calls, and receives results. It waits up to `timeout` for the first result, and
    /// returns the number of results. A signal handler ends the wait. In a child of `fork`, it
    /// returns 0 at once.
    pub fn poll(&self, timeout: Duration) -> usize {
        self.shared.connection.poll(timeout)
    }

    /// Returns the token of the next [`Pending`] or [`Watch`] that has received a result, in the
    /// order of arrival.
    pub fn next_ready(&self) -> Option<u64> {
        self.shared.ready_tokens.borrow_mut().pop_front()
    }

    /// For an event loop: poll when this descriptor is readable, or after [`Client::deadline`].
    /// Some fabrics have no descriptor, and their deadline asks for frequent polls.
    pub fn fd(&self) -> Option<BorrowedFd<'_>> {
        self.shared.connection.fd()
    }

    /// The time until the next poll is due. It is zero after a submission.
    pub fn deadline(&self) -> Duration {
        self.shared.connection.deadline()
    }
}

/// A call in flight. Dropping it discards the result, and does not cancel the call.
#[must_use = "the call may fail, or its effect may be unknown"]
pub struct Pending<R> {
    /// `None` once the result has been taken.
    lease: Option<Lease>,
    response: PhantomData<fn() -> R>,
}

impl<R: Response> Pending<R> {
    /// Makes [`Client::next_ready`] return `token` when the result has arrived.
    pub fn with_token(self, token: u64) -> Self {
        self.lease.iter().for_each(|lease| lease.set_token(token));
        self
    }

    /// Returns the result once, if it has arrived. It does not poll.
    pub fn try_take(&mut self) -> Option<CallResult<R>> {
        let result = self.lease.as_ref()?.take()?;
        self.lease = None;
        Some(result)
    }

    /// Polls the connection until the result has arrived. It panics if `try_take` has returned it.
    pub fn wait(self) -> CallResult<R> {
        self.lease.expect("the result of this call has already been taken").wait()
    }
}

/// The changing result of a read. It keeps only the latest result. Dropping it ends the watch.
#[must_use = "dropping a watch ends it"]
pub struct Watch<R> {
    /// It is dropped first, which frees the slot for reuse.
    _watching: Watching<Rc<Polled>>,
    lease: Lease,
    has_ended: bool,
    response: PhantomData<fn() -> R>,
}

impl<R: Response> Watch<R> {
    /// Makes [`Client::next_ready`] return `token` whenever there is a result to take again.
    pub fn with_token(self, token: u64) -> Self {
        self.lease.set_token(token);
        self
    }

    /// Returns the latest result, unless it has been taken. It does not poll.
    pub fn try_take(&mut self) -> Option<CallResult<R>> {
        let result = self.lease.take()?;
        self.has_ended = result.ends_watch();
        Some(result)
    }

    /// Polls the connection until there is a new result. Returns `None` after a failure that has
    /// ended the watch.
    pub fn wait(&mut self) -> Option<CallResult<R>> {
        let result = (!self.has_ended).then(|| self.lease.wait())?;
        self.has_ended = result.ends_watch();
        Some(result)
    }
}
