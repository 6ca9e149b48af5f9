//! The maroon SDK: what a method may use besides the code that is generated from its schema.
//!
//! A call is one transaction. If the method returns an error or panics, the call changes nothing.
//! Every call starts from the module's initial memory, so statics do not last between calls.

mod call;
mod caller;
pub mod cookie;
pub mod ext;
mod field;
#[doc(hidden)]
pub mod flat;
mod heap;
mod moves;
mod status;
mod sys;
mod table;
mod task;
#[cfg(test)]
pub mod test;
#[cfg(test)]
mod test_image;
#[cfg(test)]
mod test_line;
mod time;
mod value;

pub(crate) use call::log;
pub use call::{id, now, random, secure_random, write_log, Level, Method};
pub use caller::{caller, Caller};
pub use field::{Field, FieldCopy};
pub use flat::Message;
pub use status::{Code, Result, Status};
pub use table::{Change, Check, Scan};
pub use task::{cancel, Event, Pending, Task, WriteOutcome, FOREVER};
pub use time::Timestamp;
pub use value::Value;

/// The application. It implements the trait of each service: `impl Shop for App { ... }`.
pub struct App;

/// What only generated code calls.
#[doc(hidden)]
pub mod internal {
    pub use super::call::{enter, serve, serve_durable};
    pub use super::ext::{Shape, TextPart};
    pub use super::moves::Index;
    pub(crate) use super::sys::for_linker;
    pub use super::sys::mrn_abi;
    pub use super::table::{
        count, delete, enforce_check, get, insert, overwrite, save, Bound, Row,
    };
    pub use super::task::{
        ask, attach, begin, call, changed, continue_with, enqueue, inherited, on_end, on_failure,
        watch,
    };

    /// The response of an external method, or of one that is not durable.
    pub trait NotFromDurableChild {}
}
