//! The client that a library thread drives. It needs nothing from an executor but wakers.

use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::{io, mem, thread};

use crate::result::Mailbox;
use crate::sys::{self, Receiver, Status, Threaded, Watching};
use crate::{CallResult, Failure, Message, Method, Read, Response};

/// A connection for any number of threads and tasks. Its clones share the connection.
///
/// The connection closes when the last clone, [`AsyncCall`] and [`AsyncWatch`] is dropped.
#[derive(Clone)]
pub struct AsyncClient {
    connection: Arc<Threaded>,
}

/// Receives the results of one call or watch. Wakers and decoders may run any code, so they never
/// run under its lock.
#[derive(Default)]
struct Slot(Mutex<(Mailbox, Option<Waker>)>);

impl Slot {
    fn lock(&self) -> MutexGuard<'_, (Mailbox, Option<Waker>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn poll<R: Response>(
        &self,
        connection: &Threaded,
        context: &Context<'_>,
    ) -> Poll<CallResult<R>> {
        // The parent's library thread may have held the lock at the fork.
        if let Some(result) = connection.inherited() {
            return Poll::Ready(result);
        }
        let mut waker = Some(context.waker().clone());
        let mut state = self.lock();
        let mut mailbox = mem::take(&mut state.0);
        if !mailbox.is_full() {
            mem::swap(&mut state.1, &mut waker);
        }
        drop(state);
        mailbox.take().map_or(Poll::Pending, Poll::Ready)
    }
}

impl Receiver for Slot {
    fn receive(&self, status: Status, bytes: &[u8]) {
        let mut state = self.lock();
        state.0.put(status, bytes);
        let waker = state.1.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

impl AsyncClient {
    /// Like [`Client::open`](crate::Client::open). The setting `cpus` pins the library thread.
    pub fn open(settings: impl IntoIterator<Item = impl AsRef<str>>) -> io::Result<AsyncClient> {
        Ok(AsyncClient { connection: Arc::new(Threaded::open(settings)?) })
    }

    /// Submits a call at once, whether or not the future is polled. If the connection is full, the
    /// result is a retryable failure, as [`CallResult::refused`] describes.
    pub fn call<Q: Message, R: Response, K>(
        &self,
        method: Method<'_, Q, R, K>,
        request: &Q,
    ) -> AsyncCall<R> {
        let slot = Arc::<Slot>::default();
        let submitted =
            method.send(request, |request| self.connection.submit(request, slot.clone()));
        let state = Some(submitted.map(|()| slot).map_err(|failure| method.refused(failure)));
        AsyncCall { state, connection: self.connection.clone(), response: PhantomData }
    }

    /// Repeats a read whenever its response changes.
    pub fn watch<Q: Message, R: Response>(
        &self,
        method: Method<'_, Q, R, Read>,
        request: &Q,
    ) -> Result<AsyncWatch<R>, Failure> {
        let slot = Arc::<Slot>::default();
        let watching =
            method.send(request, |request| self.connection.watch(request, slot.clone()))?;
        Ok(AsyncWatch { watching, slot, has_ended: false, response: PhantomData })
    }
}

/// The future of a call in flight. Dropping it discards the result, and does not cancel the call.
#[must_use = "the call may fail, or its effect may be unknown"]
pub struct AsyncCall<R> {
    /// `None` once the result has been returned.
    state: Option<Result<Arc<Slot>, Failure>>,
    connection: Arc<Threaded>,
    response: PhantomData<fn() -> R>,
}

impl<R: Response> AsyncCall<R> {
    /// Blocks the thread until the result has arrived.
    pub fn wait(self) -> CallResult<R> {
        block_on(self)
    }
}

impl<R: Response> Future for AsyncCall<R> {
    type Output = CallResult<R>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<CallResult<R>> {
        let slot = match self.state.take().expect("a finished call was polled again") {
            Ok(slot) => slot,
            Err(failure) => return Poll::Ready(CallResult::refused(failure)),
        };
        let result = slot.poll(&self.connection, context);
        if result.is_pending() {
            self.state = Some(Ok(slot));
        }
        result
    }
}

/// The changing result of a read. It keeps only the latest result. Dropping it ends the watch.
#[must_use = "dropping a watch ends it"]
pub struct AsyncWatch<R> {
    watching: Watching<Arc<Threaded>>,
    slot: Arc<Slot>,
    has_ended: bool,
    response: PhantomData<fn() -> R>,
}

impl<R: Response> AsyncWatch<R> {
    /// Waits for a new result, or returns `None` after a failure that has ended the watch. Dropping
    /// the future loses no result.
    pub fn changed(&mut self) -> impl Future<Output = Option<CallResult<R>>> + Send + Unpin + '_ {
        Changed(self)
    }

    /// Like `changed`, for implementing a stream.
    pub fn poll_changed(&mut self, context: &mut Context<'_>) -> Poll<Option<CallResult<R>>> {
        if self.has_ended {
            return Poll::Ready(None);
        }
        self.slot.poll(self.watching.connection(), context).map(|result| {
            self.has_ended = result.ends_watch();
            Some(result)
        })
    }

    /// Like `changed`, but blocks the thread.
    pub fn wait(&mut self) -> Option<CallResult<R>> {
        block_on(self.changed())
    }
}

struct Changed<'a, R>(&'a mut AsyncWatch<R>);

impl<R: Response> Future for Changed<'_, R> {
    type Output = Option<CallResult<R>>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.0.poll_changed(context)
    }
}

struct Unparker(thread::Thread);

impl Wake for Unparker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Runs a future on this thread, for programs that have no executor.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    assert!(
        !sys::is_in_callback(),
        "a waker must not block, because it runs on the library thread"
    );
    let waker = Waker::from(Arc::new(Unparker(thread::current())));
    let mut future = Box::pin(future);
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => thread::park(),
        }
    }
}
