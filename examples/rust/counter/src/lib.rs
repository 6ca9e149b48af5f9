//! counter.v1.Counter: numbers that only grow.

mod generated;
#[cfg(test)]
mod tests;

use generated::maroon::{App, Result, Status};
use generated::*;

impl Counter for App {
    fn add(request: Number) -> Result<Number> {
        let mut number = Number::get_or_default(&request.name);
        let sum = number.value.checked_add(request.value);
        number.value = sum.ok_or(Status::out_of_range("the number would overflow"))?;
        number.save();
        Ok(number)
    }
}
