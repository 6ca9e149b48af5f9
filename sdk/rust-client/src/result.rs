//! The results of calls.

use std::fmt;

use crate::sys::Status;
use crate::{CallId, DecodeError, Message};

/// How a call ended. Each kind of failure is a variant of its own, because each needs another
/// reaction.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "the call may have failed, or its effect may be unknown"]
pub enum CallResult<R> {
    /// The method succeeded. Unless it is a read, it took effect.
    Success(Reply<R>),
    /// The call changed nothing, and never will. That says nothing about an earlier attempt.
    NoEffect(Failure),
    /// The call took effect, but there is no response: a durable call failed after its first step,
    /// or the response cannot be decoded.
    AppliedWithError(Failure),
    /// The call may have taken effect, or may still. Get its result with
    /// [`Method::result_of`](crate::Method::result_of), or retry it with its idempotency key.
    Unknown(Failure),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply<R> {
    pub response: R,
    pub id: Option<CallId>,
    /// The epoch in which the call executed, or which the read saw. It is 0 if that is not known.
    pub epoch: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub code: Code,
    pub message: String,
    /// The failure is temporary, and not the method's own answer. This does not mean that a retry
    /// without an idempotency key is safe; only `NoEffect` does.
    pub is_retryable: bool,
    /// More is to come: a durable call or a watch has not ended.
    pub is_running: bool,
    /// Reads have no id, and neither do calls that were never sent.
    pub id: Option<CallId>,
}

/// The response of [`Method::start`](crate::Method::start).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Started<R> {
    Running(CallId),
    Finished(R),
}

/// The effect of a call that failed. The variants correspond to those of [`CallResult`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    None,
    Applied,
    Unknown,
}

/// The error of [`CallResult::into_result`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallError {
    pub effect: Effect,
    pub failure: Failure,
}

impl<R> CallResult<R> {
    /// The result for an `Err` of [`Client::submit`](crate::Client::submit). That is `NoEffect`, but
    /// a refused `result_of` leaves the effect of its call `Unknown`.
    pub fn refused(failure: Failure) -> Self {
        match failure.id {
            Some(_) => CallResult::Unknown(failure),
            None => CallResult::NoEffect(failure),
        }
    }

    /// For `?`. An `Err` does not mean that the call had no effect: see [`CallError::effect`].
    pub fn into_result(self) -> Result<R, CallError> {
        let (effect, failure) = match self {
            CallResult::Success(reply) => return Ok(reply.response),
            CallResult::NoEffect(failure) => (Effect::None, failure),
            CallResult::AppliedWithError(failure) => (Effect::Applied, failure),
            CallResult::Unknown(failure) => (Effect::Unknown, failure),
        };
        Err(CallError { effect, failure })
    }

    /// A watch ends with a failure that is not its method's own.
    pub(crate) fn ends_watch(&self) -> bool {
        match self {
            CallResult::Success(_) => false,
            CallResult::NoEffect(failure)
            | CallResult::AppliedWithError(failure)
            | CallResult::Unknown(failure) => !failure.is_running,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.code.name(), self.message)
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let effect = match self.effect {
            Effect::None => "had no effect",
            Effect::Applied => "took effect",
            Effect::Unknown => "may have taken effect",
        };
        write!(out, "{} (the call {effect})", self.failure)
    }
}

impl std::error::Error for Failure {}
impl std::error::Error for CallError {}

macro_rules! codes {
    ($($variant:ident $name:ident $number:literal,)*) => {
        /// The error codes of the Connect protocol.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Code {
            $($variant = $number,)*
        }

        impl Code {
            /// The name in the protocol, such as `not_found`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Code::$variant => stringify!($name),)*
                }
            }

            pub(crate) fn from_number(number: u32) -> Code {
                match number {
                    $($number => Code::$variant,)*
                    _ => Code::Unknown,
                }
            }
        }
    };
}

codes! {
    Canceled canceled 1,
    Unknown unknown 2,
    InvalidArgument invalid_argument 3,
    DeadlineExceeded deadline_exceeded 4,
    NotFound not_found 5,
    AlreadyExists already_exists 6,
    PermissionDenied permission_denied 7,
    ResourceExhausted resource_exhausted 8,
    FailedPrecondition failed_precondition 9,
    Aborted aborted 10,
    OutOfRange out_of_range 11,
    Unimplemented unimplemented 12,
    Internal internal 13,
    Unavailable unavailable 14,
    DataLoss data_loss 15,
    Unauthenticated unauthenticated 16,
}

/// A [`Message`], or [`Started`] with one.
pub trait Response: Sized {
    /// `running` is the id of a durable call that has not ended.
    #[doc(hidden)]
    fn from_bytes(bytes: &[u8], running: Option<CallId>) -> Result<Self, DecodeError>;
}

impl<M: Message> Response for M {
    fn from_bytes(bytes: &[u8], running: Option<CallId>) -> Result<M, DecodeError> {
        match running {
            Some(_) => Err(DecodeError("the call is still running")),
            None => M::decode(bytes),
        }
    }
}

impl<M: Message> Response for Started<M> {
    fn from_bytes(bytes: &[u8], running: Option<CallId>) -> Result<Self, DecodeError> {
        match running {
            Some(id) => Ok(Started::Running(id)),
            None => M::decode(bytes).map(Started::Finished),
        }
    }
}

/// Keeps a copy of the latest result. Decoding happens later, in the thread that takes the result,
/// so it never runs inside the library.
#[derive(Default)]
pub(crate) struct Mailbox {
    status: Option<Status>,
    /// The response, or the message of a failure.
    bytes: Vec<u8>,
}

impl Mailbox {
    pub fn is_full(&self) -> bool {
        self.status.is_some()
    }

    pub fn put(&mut self, status: Status, bytes: &[u8]) {
        self.status = Some(status);
        self.bytes.clear();
        self.bytes.extend_from_slice(bytes);
    }

    /// Prepares it for another call. Thousands of idle mailboxes must not all keep large buffers.
    pub fn clear(&mut self) {
        const KEPT_BYTES: usize = 16 << 10;
        self.status = None;
        if self.bytes.capacity() > KEPT_BYTES {
            self.bytes = Vec::new();
        }
    }

    pub fn take<R: Response>(&mut self) -> Option<CallResult<R>> {
        let Status { code, effect, is_retryable, is_running, id, epoch } = self.status.take()?;
        // A watch is running too, but has no effect.
        let running = id.filter(|_| is_running && effect != Effect::None);
        let (code, message) = match code {
            Some(code) => (code, String::from_utf8_lossy(&self.bytes).into_owned()),
            None => match R::from_bytes(&self.bytes, running) {
                Ok(response) => return Some(CallResult::Success(Reply { response, id, epoch })),
                Err(error) => (Code::Internal, format!("cannot decode the response: {error}")),
            },
        };
        let failure = Failure { code, message, is_retryable, is_running, id };
        Some(match effect {
            Effect::None => CallResult::NoEffect(failure),
            Effect::Applied => CallResult::AppliedWithError(failure),
            Effect::Unknown => CallResult::Unknown(failure),
        })
    }
}
