//! Errors.

use std::borrow::Cow;
use std::fmt;

/// The result of a method.
pub type Result<T, E = Status> = std::result::Result<T, E>;

/// Why a call failed: a code and a message, both of which reach the caller.
#[derive(Clone, Debug, Eq)]
pub struct Status {
    code: Code,
    message: Cow<'static, str>,
    /// Tells the gateway what clients get (maroon/module.h). Usually empty.
    mark: Cow<'static, str>,
    /// `?` has made it from another error, so it is nobody's decision.
    pub(super) is_converted: bool,
}

const MARK_DETAIL: &str = "[maroon:0 DETAIL] ";
const MARK_HTTP: &str = "[maroon:0 HTTP] ";

impl PartialEq for Status {
    fn eq(&self, other: &Status) -> bool {
        (self.code, &self.message, self.http()) == (other.code, &other.message, other.http())
    }
}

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

            pub(super) fn from_number(number: u32) -> Code {
                match number {
                    $($number => Code::$variant,)*
                    _ => Code::Unknown,
                }
            }
        }

        impl Status {
            $(
                #[doc = concat!("An error with the code `", stringify!($name), "`.")]
                pub fn $name(message: impl Into<Cow<'static, str>>) -> Status {
                    Status::new(Code::$variant, message)
                }
            )*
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

impl Status {
    /// The caller gets the first 1,024 bytes of the message.
    pub fn new(code: Code, message: impl Into<Cow<'static, str>>) -> Status {
        Status { code, message: message.into(), mark: Cow::Borrowed(""), is_converted: false }
    }

    /// Sets the status (400 to 599, or 0) and the JSON body (or "") for REST routes. The body may have 56 KiB.
    /// The node logs a longer one as an error, and leaves it out.
    pub fn with_http(self, status: u16, body: &str) -> Status {
        self.with_http_mark(status, body)
    }

    pub(super) fn with_http_mark(self, status: u16, body: &str) -> Status {
        self.with_mark(format!("{MARK_HTTP}{status} {}\n", body.replace('\n', " ")))
    }

    /// The status and the body of `with_http`.
    pub fn http(&self) -> Option<(u16, &str)> {
        let (status, body) = self.mark.strip_prefix(MARK_HTTP)?.split_once(' ')?;
        Some((status.parse().ok()?, body.strip_suffix('\n')?))
    }

    pub(super) fn with_mark(self, mark: impl Into<Cow<'static, str>>) -> Status {
        Status { mark: mark.into(), is_converted: false, ..self }
    }

    pub(super) fn mark(&self) -> &str {
        &self.mark
    }

    /// An error whose message is not the author's.
    fn converted(code: Code, message: String) -> Status {
        Status { is_converted: true, ..Status::new(code, message).with_mark(MARK_DETAIL) }
    }

    pub fn code(&self) -> Code {
        self.code
    }

    pub fn message(&self) -> &str {
        &self.message
    }
}

impl fmt::Display for Status {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.code.name(), self.message)
    }
}

impl std::error::Error for Status {}

macro_rules! conversions {
    ($($error:ty => $code:ident,)*) => {
        $(impl From<$error> for Status {
            fn from(error: $error) -> Status {
                Status::converted(Code::$code, error.to_string())
            }
        })*
    };
}

conversions! {
    std::array::TryFromSliceError => InvalidArgument,
    std::char::CharTryFromError => InvalidArgument,
    std::char::ParseCharError => InvalidArgument,
    std::net::AddrParseError => InvalidArgument,
    std::num::ParseFloatError => InvalidArgument,
    std::num::ParseIntError => InvalidArgument,
    std::str::ParseBoolError => InvalidArgument,
    std::str::Utf8Error => InvalidArgument,
    std::string::FromUtf16Error => InvalidArgument,
    std::string::FromUtf8Error => InvalidArgument,
    std::num::TryFromIntError => OutOfRange,
    std::convert::Infallible => Internal,
    std::fmt::Error => Internal,
    std::io::Error => Internal,
}

impl From<Box<dyn std::error::Error>> for Status {
    fn from(error: Box<dyn std::error::Error>) -> Status {
        match error.downcast::<Status>() {
            Ok(status) => *status,
            Err(other) => Status::converted(Code::Internal, other.to_string()),
        }
    }
}
