//! Typed field names, with which `on_failure_of` fills a compensation's request from a response.

use std::borrow::Cow;
use std::marker::PhantomData;

/// A field of type `T` in the message `M`, such as `Receipt::FIELD_REFERENCE`.
pub struct Field<M, T> {
    path: Cow<'static, str>,
    types: PhantomData<fn(M) -> T>,
}

/// A field that the node copies from the response `R` into the request `Q`.
pub struct FieldCopy<Q, R> {
    pub(super) text: String,
    types: PhantomData<fn(R) -> Q>,
}

impl<M, T> Field<M, T> {
    #[doc(hidden)]
    pub const fn new(name: &'static str) -> Self {
        Field { path: Cow::Borrowed(name), types: PhantomData }
    }

    /// Names a nested field of a response: `Receipt::FIELD_CHARGE.then(Charge::FIELD_ID)`.
    pub fn then<U>(self, inner: Field<T, U>) -> Field<M, U> {
        Field { path: [self.path, inner.path].join(".").into(), types: PhantomData }
    }

    /// Fills this top-level field of a request from a field of the response.
    pub fn copy_of<R>(self, source: Field<R, T>) -> FieldCopy<M, R> {
        FieldCopy { text: [self.path, source.path].join("="), types: PhantomData }
    }
}
