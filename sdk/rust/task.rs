//! Durable calls: waits, external calls, child calls and compensations.

use std::cell::RefCell;
use std::marker::PhantomData;
use std::mem::{take, ManuallyDrop, MaybeUninit};
use std::time::Duration;

use super::flat::{self, Message};
use super::table::Row;
use super::{sys, App, Code, FieldCopy, Method, Result, Status, Timestamp};

/// As a timeout: none.
pub const FOREVER: Duration = Duration::MAX;

/// The node's limit on uncollected external calls, and on uncollected children.
const OPEN_MAX: usize = 1000;

/// Collects the outcome at a place, and drops it.
type Discard = fn(u32);

thread_local! {
    /// The calls whose `Pending` was dropped.
    static ABANDONED: RefCell<Vec<(u32, Discard)>> = RefCell::default();
}

/// The permission to wait, which only durable methods get. Each wait commits the current step, and
/// other calls run before it ends: read rows again afterwards.
pub struct Task {
    /// The calls from `ask` that are not answered yet, in the order of their places. The node ends
    /// only one wait for any event per call, so the task must remember which have finished.
    open: Vec<(u32, State)>,
    /// Rows are watched for the next wait.
    watching: bool,
    /// Another wait than `wait_any` has ended a watch.
    has_lost_watch: bool,
    /// The method has started an external call or a child that writes. The next commit sends it.
    has_started_write: bool,
    pub(super) has_sent_write: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    Finished,
    /// It has finished, and `wait_any` or `ready` has said so.
    Reported,
}

/// Identifies a watched row or a pending call in the result of [`Task::wait_any`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Event(u32);

/// An external call or a child call whose response has not been collected.
#[must_use = "collect the response with `answer` or `Task::join`"]
pub struct Pending<R> {
    place: u32,
    discard: Discard,
    response: PhantomData<R>,
}

impl<R> Drop for Pending<R> {
    fn drop(&mut self) {
        ABANDONED.with(|calls| calls.borrow_mut().push((self.place, self.discard)));
    }
}

/// Rounds up, so that a wait never ends early.
fn micros(span: Duration) -> u64 {
    let fraction = u64::from(span.subsec_nanos()) + 999;
    span.as_secs().saturating_mul(1_000_000).saturating_add(fraction / 1000)
}

impl Task {
    pub(super) fn new() -> Task {
        Task {
            open: Vec::new(),
            watching: false,
            has_lost_watch: false,
            has_started_write: false,
            has_sent_write: false,
        }
    }

    fn wait(&mut self, limit: Duration, flags: u32) -> Option<u32> {
        super::heap::prepare_wait();
        self.has_lost_watch |= take(&mut self.watching);
        let may_commit = !limit.is_zero() || flags & sys::WAIT_SLEEP != 0;
        self.has_sent_write |= self.has_started_write && may_commit;
        Some(unsafe { sys::mrn_task_wait(micros(limit), flags) }).filter(|&p| p != sys::WAIT_OVER)
    }

    fn find(&self, place: u32) -> Option<usize> {
        self.open.binary_search_by_key(&place, |call| call.0).ok()
    }

    /// The node commits the first wait that gets an outcome. If that was a `join` of other calls,
    /// the method's own wait must still commit.
    fn commit_if_finished(&mut self, places: &[u32], timeout: Duration) {
        let is_finished = |&place: &u32| matches!(self.find(place), Some(at) if self.open[at].1 == State::Finished);
        if !timeout.is_zero() && places.iter().any(is_finished) {
            self.sleep(Duration::ZERO);
        }
    }

    /// Ends the watches for `wait_any`, which would never report one that is lost. A method that
    /// has watched again may have replaced the lost one.
    fn take_watches(&mut self) {
        const LOST: &str =
            "another wait has ended a watch; call `watch` after that wait, just before `wait_any`";
        let is_watching = take(&mut self.watching);
        if !take(&mut self.has_lost_watch) {
            return;
        }
        super::log!(Warning, "{LOST}");
        if !is_watching {
            super::call::stop(Code::Internal, format_args!("{LOST}"));
        }
    }

    fn mark(&mut self, place: u32, state: State) {
        if let Some(position) = self.find(place) {
            self.open[position].1 = state;
        }
    }

    /// At the limit, discards an abandoned call that has finished, such as the loser of a race.
    /// Until then, `wait_any` can still report it.
    fn make_room(&mut self) {
        if self.open.len() < OPEN_MAX {
            return;
        }
        let mut abandoned = ABANDONED.with(RefCell::take);
        let finished = abandoned.iter().position(|&(place, _)| {
            // Asking the node would end the watches.
            matches!(self.find(place), Some(at) if self.open[at].1 != State::Running)
                || (!self.watching
                    && unsafe { sys::mrn_task_wait(0, sys::wait_for(place)) } == place)
        });
        if let Some((place, discard)) = finished.map(|at| abandoned.remove(at)) {
            self.open.retain(|call| call.0 != place);
            discard(place);
        }
        ABANDONED.with(|calls| calls.replace(abandoned));
    }

    /// Sleeps. Time passes even while the cluster is down. A sleep of zero only ends the step.
    pub fn sleep(&mut self, span: Duration) {
        self.wait(span, sys::WAIT_SLEEP | sys::wait_for(sys::WAIT_OVER));
    }

    /// Sleeps until `now()` reaches this time. A time in the past is a sleep of zero.
    pub fn sleep_until(&mut self, time: Timestamp) {
        // A sleep keeps its length when the clock is rewound.
        loop {
            self.sleep(time.duration_since(super::now()));
            if super::now() >= time {
                break;
            }
        }
    }

    /// Waits for the first watched row to change or pending call to finish; `None` is a timeout.
    /// All watches then end, while calls continue. Each call is reported once. Another wait between
    /// `watch` and this one is a bug.
    pub fn wait_any(&mut self, timeout: Duration) -> Option<Event> {
        self.take_watches();
        let place = match self.open.iter().find(|call| call.1 == State::Finished) {
            Some(&(place, _)) => {
                self.commit_if_finished(&[place], timeout);
                self.wait(FOREVER, sys::wait_for(place))?
            }
            None => self.wait(timeout, 0)?,
        };
        self.mark(place, State::Reported);
        Some(Event(place))
    }

    /// Waits for all calls, and returns their responses in the given order. It returns the first
    /// error as soon as that arrives; the other calls continue.
    pub fn join<R: Message>(
        &mut self,
        calls: impl IntoIterator<Item = Pending<R>>,
    ) -> Result<Vec<R>> {
        let places: Vec<u32> = calls.into_iter().map(Pending::into_place).collect();
        let responses = self.join_places(&places);
        for place in places.into_iter().filter(|&place| self.find(place).is_some()) {
            drop(Pending::<R>::new(place));
        }
        responses
    }

    fn join_places<R: Message>(&mut self, places: &[u32]) -> Result<Vec<R>> {
        let mut responses: Vec<Option<R>> = places.iter().map(|_| None).collect();
        let mut running = places.len();
        self.commit_if_finished(places, FOREVER);
        for (&place, response) in places.iter().zip(&mut responses) {
            if !matches!(self.find(place), Some(at) if self.open[at].1 == State::Running) {
                *response = Some(self.collect(place)?);
                running -= 1;
            }
        }
        while running > 0 {
            let place = self.wait(FOREVER, 0).unwrap_or(sys::WAIT_OVER);
            let sorted = places.binary_search(&place).ok();
            match sorted.or_else(|| places.iter().position(|&other| other == place)) {
                Some(position) => {
                    responses[position] = Some(self.collect(place)?);
                    running -= 1;
                }
                None => self.mark(place, State::Finished),
            }
        }
        Ok(responses.into_iter().flatten().collect())
    }

    /// The call must have finished.
    fn collect<R: Message>(&mut self, place: u32) -> Result<R> {
        if let Some(position) = self.find(place) {
            self.open.remove(position);
        }
        read_answer(place)
    }
}

impl<R: Message> Pending<R> {
    fn new(place: u32) -> Self {
        Pending { place, discard: discard::<R>, response: PhantomData }
    }

    fn into_place(self) -> u32 {
        ManuallyDrop::new(self).place
    }

    /// What [`Task::wait_any`] returns when this call finishes.
    pub fn event(&self) -> Event {
        Event(self.place)
    }

    /// Names an external call that this step has started, by a reference from the client. An
    /// identical request with the same name then has the same idempotency key, even in another
    /// call or after a restore. An empty name means none.
    pub fn with_name(self, name: &str) -> Self {
        unsafe { sys::mrn_task_name(self.place, name.as_ptr(), name.len() as u32) };
        self
    }

    /// Waits for the call to finish, and returns false on timeout. The call then continues.
    pub fn ready(&self, task: &mut Task, timeout: Duration) -> bool {
        task.commit_if_finished(&[self.place], timeout);
        let finished = task.wait(timeout, sys::wait_for(self.place)).is_some();
        if finished {
            task.mark(self.place, State::Reported);
        }
        finished
    }

    /// Returns the call's outcome, after waiting for it if necessary.
    pub fn answer(self, task: &mut Task) -> Result<R> {
        let place = self.into_place();
        task.commit_if_finished(&[place], FOREVER);
        task.wait(FOREVER, sys::wait_for(place));
        task.collect(place)
    }

    /// Like `answer`, but stops the call after the timeout and returns `deadline_exceeded`. That
    /// never happens while a write is in flight: a request that may have been sent is awaited, and
    /// a child is canceled and awaited.
    pub fn with_timeout(self, task: &mut Task, timeout: Duration) -> Result<R> {
        self.limit(task, timeout);
        self.answer(task)
    }

    fn limit(&self, task: &mut Task, timeout: Duration) {
        let deadline_us = unsafe { sys::mrn_call_time_us() }.saturating_add(micros(timeout));
        if self.ready(task, timeout) {
            let flags = sys::WAIT_DEADLINE | sys::wait_for(self.place);
            task.wait(Duration::from_micros(deadline_us), flags);
        } else {
            task.sleep(Duration::ZERO); // a result in the deadline's epoch wins
            unsafe { sys::mrn_task_expire(self.place) };
        }
    }

    /// Like `answer`, for an external call. If it is a write whose outcome is still unknown after
    /// `attempts` attempts or after the timeout, no further attempt is made, and `look_up` is
    /// repeated until it settles the write. Its errors are only logged, because the caller could
    /// take them for refusals.
    pub fn take_over(
        self,
        task: &mut Task,
        attempts: u32,
        timeout: Duration,
        mut look_up: impl FnMut(&mut Task) -> Result<WriteOutcome<R>>,
    ) -> Result<R> {
        assert!(attempts > 0, "take_over needs at least one attempt");
        if unsafe { sys::mrn_task_take_over(self.place, attempts) } == sys::OUTCOME_PENDING {
            self.limit(task, timeout);
        }
        let mut pause = FIRST_LOOKUP_PAUSE;
        while self.is_unknown(task) && !self.settle(look_up(task)) {
            task.sleep(pause);
            pause = LONGEST_LOOKUP_PAUSE.min(2 * pause);
        }
        self.answer(task)
    }

    /// Waits until the call has an outcome or is taken over.
    fn is_unknown(&self, task: &mut Task) -> bool {
        let state = || unsafe { sys::mrn_task_take_over(self.place, 0) };
        while state() == sys::OUTCOME_PENDING {
            self.ready(task, FOREVER);
        }
        let is_unknown = state() == sys::OUTCOME_UNKNOWN;
        if is_unknown {
            task.mark(self.place, State::Running);
        }
        is_unknown
    }

    /// Returns false if the lookup has found no outcome.
    fn settle(&self, found: Result<WriteOutcome<R>>) -> bool {
        match &found {
            Ok(WriteOutcome::Done(response)) => unsafe {
                flat::lend(response, |at| sys::mrn_task_settle(self.place, 1, at));
            },
            Ok(WriteOutcome::NotDone) => unsafe {
                sys::mrn_task_settle(self.place, 0, std::ptr::null());
            },
            Ok(WriteOutcome::Unknown) => {}
            Err(error) => {
                super::log!(Warning, "the lookup has failed, and will be repeated: {error}")
            }
        }
        matches!(found, Ok(WriteOutcome::Done(_) | WriteOutcome::NotDone))
    }
}

const FIRST_LOOKUP_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_LOOKUP_PAUSE: Duration = Duration::from_secs(60);

/// What the lookup of [`Pending::take_over`] has found.
pub enum WriteOutcome<R> {
    /// The write gets this response.
    Done(R),
    /// The service has not done the write, and never will. The write fails with `unavailable`.
    NotDone,
    /// The lookup is repeated after a pause.
    Unknown,
}

/// The node logs only the errors that are never collected.
fn discard<R: Message>(place: u32) {
    if let Err(error) = read_answer::<R>(place) {
        super::log!(Warning, "an error was never received: {error}");
    }
}

#[inline(never)]
fn read_answer<R: Message>(place: u32) -> Result<R> {
    let mut response = MaybeUninit::<R::Flat>::uninit();
    match unsafe { sys::mrn_task_answer(place, response.as_mut_ptr().cast()) } {
        0 => Ok(unsafe { flat::take(response.as_ptr().cast()) }),
        code => Err(read_error(code)),
    }
}

#[inline(never)]
fn read_error(code: u32) -> Status {
    let mut text = [0; sys::MESSAGE_MAX_BYTES];
    let length = unsafe { sys::mrn_call_error(text.as_mut_ptr(), sys::WITH_MARK) };
    let status = parse_error(code, &text[..length as usize]);
    if !status.mark().starts_with(sys::MARK_LONG) {
        return status;
    }

    let mut whole = vec![0; sys::FAILURE_MAX_BYTES];
    match unsafe { sys::mrn_call_error(whole.as_mut_ptr(), sys::WITH_BODY) } {
        whole_length if whole_length > length => parse_error(code, &whole[..whole_length as usize]),
        _ => status,
    }
}

fn parse_error(code: u32, text: &[u8]) -> Status {
    let text = String::from_utf8_lossy(text);
    let (message, mark) = text.split_once('\0').unwrap_or((&text, ""));
    Status::new(Code::from_number(code), message.to_owned()).with_mark(mark.to_owned())
}

/// Starts an external call or a child call, and returns its place.
#[inline(never)]
fn start<Q: Message, R>(task: &mut Task, method: Method<Q, R>, request: &Q) -> u32 {
    let number = method.number;
    task.make_room();
    task.has_started_write |= method.writes;
    unsafe {
        flat::lend(request, |at| match number & sys::OUTSIDE {
            0 => sys::mrn_task_call(number, at),
            _ => sys::mrn_task_ask(number & !sys::OUTSIDE, at),
        })
    }
}

pub fn ask<Q: Message, R: Message>(
    task: &mut Task,
    method: Method<Q, R>,
    request: &Q,
) -> Pending<R> {
    let place = start(task, method, request);
    task.open.push((place, State::Running));
    Pending::new(place)
}

pub fn continue_with<Q: Message, R>(_: &mut Task, method: Method<Q, R>, request: &Q) -> ! {
    unsafe { flat::lend(request, |at| sys::mrn_task_continue(method.number, at)) }
}

pub fn inherited<Q, R: Message>(task: &mut Task, method: Method<Q, R>) -> Vec<Pending<R>> {
    let mut calls = Vec::new();
    for place in 0.. {
        match unsafe { sys::mrn_task_inherited(method.number, place) } {
            sys::WAIT_OVER => break,
            0 => continue,
            _ => calls.push(Pending::new(place)),
        }
        task.has_sent_write |= method.writes;
        ABANDONED.with(|abandoned| abandoned.borrow_mut().retain(|call| call.0 != place));
        match task.open.binary_search_by_key(&place, |call| call.0) {
            Ok(position) => task.open[position].1 = State::Running,
            Err(position) => task.open.insert(position, (place, State::Running)),
        }
    }
    calls
}

pub fn call<Q: Message, R: Message>(
    task: &mut Task,
    method: Method<Q, R>,
    request: &Q,
) -> Result<R> {
    let place = start(task, method, request);
    task.wait(FOREVER, sys::wait_for(place));
    read_answer(place)
}

#[inline(never)]
pub fn begin<Q: Message, R>(method: Method<Q, R>, delay: Duration, request: &Q) -> u64 {
    unsafe { flat::lend(request, |at| sys::mrn_task_begin(method.number, at, micros(delay))) }
}

/// `begin` for a method whose queue may be full.
pub fn enqueue<Q: Message, R>(method: Method<Q, R>, delay: Duration, request: &Q) -> Result<u64> {
    match begin(method, delay, request) {
        0 => Err(read_error(Code::ResourceExhausted as u32)),
        id => Ok(id),
    }
}

#[inline(never)]
pub fn on_failure<Q: Message, R>(_: &mut Task, method: Method<Q, R>, request: &Q) {
    unsafe { flat::lend(request, |at| sys::mrn_task_on_failure(method.number, at)) }
}

/// Attaches the compensation that was just registered.
#[inline(never)]
pub fn attach<Q, R>(call: &Pending<R>, fields: &[FieldCopy<Q, R>]) {
    let text = fields.iter().map(|field| &*field.text).collect::<Vec<_>>().join(",");
    unsafe { sys::mrn_task_attach(call.place, text.as_ptr(), text.len() as u32) }
}

#[inline(never)]
pub fn on_end<Q: Message, R>(_: &mut Task, method: Method<Q, R>, request: &Q) {
    unsafe { flat::lend(request, |at| sys::mrn_task_on_end(method.number, at)) }
}

/// Cancels another call of this application when the transaction commits. Returns false for the
/// current call, and for one that is ending, unknown or another application's.
pub fn cancel(id: u64) -> bool {
    unsafe { sys::mrn_task_cancel(id) != 0 }
}

#[inline(never)]
fn start_watch<R: Row>(row: &R) -> u32 {
    unsafe { flat::lend(row, |at| sys::mrn_task_watch(R::TABLE, at)) }
}

pub fn watch<R: Row>(task: &mut Task, row: &R) -> Event {
    task.watching = true;
    Event(start_watch(row))
}

#[inline(never)]
fn reload<R: Row>(row: &mut R) {
    *row = unsafe {
        flat::lend(row, |at| {
            sys::mrn_row_get(R::TABLE, at, at);
            R::load(at)
        })
    };
}

pub fn changed<R: Row>(task: &mut Task, row: &mut R, timeout: Duration) -> bool {
    let place = start_watch(row);
    let changed = task.wait(timeout, sys::wait_for(place)).is_some();
    let existed = row.change().is_stored();
    reload(row);
    if App::MAROON_STRICT && existed && !row.change().is_stored() {
        const GONE: &str = "the row expired or was deleted during a wait; to handle that, call \
                            `watch` and `wait_any`, and then `get`";
        super::call::stop(Code::Aborted, format_args!("{GONE}"));
    }
    changed
}
