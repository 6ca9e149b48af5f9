//! The identity on whose behalf a call runs.

use std::fmt;
use std::mem::MaybeUninit;

use super::sys;

/// An id, roles and claims, as the gateway authenticated them.
#[derive(Clone, PartialEq, Eq)]
pub struct Caller {
    /// As `maroon/module.h` describes it.
    encoded: String,
}

/// The caller. A durable call keeps its caller, and the calls that it starts inherit it.
#[inline(never)] // keeps the buffer out of the frames that a waiting call saves
pub fn caller() -> Caller {
    let mut buffer = MaybeUninit::<[u8; sys::CALLER_MAX_BYTES]>::uninit();
    let start = buffer.as_mut_ptr().cast::<u8>();
    // The node initializes the bytes that it counts, and has checked that they are UTF-8.
    let encoded = unsafe {
        let length = sys::mrn_call_caller(start, sys::CALLER_MAX_BYTES as u32);
        std::str::from_utf8_unchecked(std::slice::from_raw_parts(start, length as usize))
    };
    Caller { encoded: encoded.to_owned() }
}

impl Caller {
    fn strings(&self) -> impl Iterator<Item = &str> {
        self.encoded.split_terminator('\0')
    }

    /// Such as `acme:1234` or `key:billing`. It is empty for an anonymous or scheduled call.
    pub fn id(&self) -> &str {
        self.strings().next().unwrap_or_default()
    }

    pub fn roles(&self) -> impl Iterator<Item = &str> {
        self.strings().skip(1).take_while(|role| !role.is_empty())
    }

    pub fn has(&self, role: &str) -> bool {
        self.roles().any(|own| own == role)
    }

    pub fn claim(&self, name: &str) -> Option<&str> {
        let mut strings = self.strings().skip_while(|text| !text.is_empty()).skip(1);
        loop {
            let (own, value) = (strings.next()?, strings.next()?);
            if own == name {
                return Some(value);
            }
        }
    }
}

impl fmt::Debug for Caller {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let roles: Vec<_> = self.roles().collect();
        let mut fields = formatter.debug_struct("Caller");
        fields.field("id", &self.id()).field("roles", &roles).finish_non_exhaustive()
    }
}
