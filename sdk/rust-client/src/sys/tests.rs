//! Has a C compiler check the declarations here against the header. It needs a checkout.

use std::io::Write;
use std::mem::{align_of, size_of, MaybeUninit};
use std::process::{Command, Stdio};
use std::ptr::addr_of;

use super::{ffi, Code, Kind, Refusal};

fn size_at<T>(_: *const T) -> usize {
    size_of::<T>()
}

/// The initializer without names makes the compiler report a member that is missing here.
macro_rules! layout {
    ($source:ident, $type:ident = $tag:literal: $($field:ident)*) => {
        let value = MaybeUninit::<ffi::$type>::uninit();
        let (base, mut members) = (value.as_ptr(), Vec::new());
        $source.push(equal(concat!("sizeof(struct ", $tag, ")"), size_of::<ffi::$type>()));
        $source.push(equal(concat!("_Alignof(struct ", $tag, ")"), align_of::<ffi::$type>()));
        $(
            // SAFETY: the address is inside `value`, and is not read.
            let (name, field) = (stringify!($field), unsafe { addr_of!((*base).$field) });
            let offset = field as usize - base as usize;
            $source.push(equal(&format!("offsetof(struct {}, {name})", $tag), offset));
            $source.push(equal(&format!("sizeof((struct {} *)0)->{name}", $tag), size_at(field)));
            members.push(if $tag.ends_with("caller") { "0".into() } else { format!("v.{name}") });
        )*
        let (tag, members) = ($tag, members.join(", "));
        $source.push(format!("void f_{tag}(struct {tag} v) {{ v = (struct {tag}){{{members}}}; }}\n"));
    };
}

fn equal(expression: &str, value: impl std::fmt::Display) -> String {
    format!("_Static_assert({expression} == {value}, \"{expression} is {value} in Rust\");\n")
}

#[test]
fn declarations_match_the_header() {
    let mut source = vec![String::from("#include <maroon/client.h>\n")];
    layout!(source, Caller = "mrn_gateway_caller": length_bytes bytes);
    layout!(source, Method = "mrn_client_method": service name);
    layout!(source, CallId = "mrn_client_id": number owner cluster);
    layout!(source, Options = "mrn_client_options": kind timeout_us key key_bytes caller after_epoch id);
    layout!(source, Request = "mrn_client_request": method bytes length_bytes options);
    layout!(source, Result = "mrn_client_result":
        code effect is_retryable is_running message bytes length_bytes id epoch);
    for (name, value) in [
        ("MRN_CLIENT_ERROR_BYTES", ffi::ERROR_BYTES as i32),
        ("MRN_CLIENT_CALL", Kind::Call as i32),
        ("MRN_CLIENT_READ", Kind::Read as i32),
        ("MRN_CLIENT_START", Kind::Start as i32),
        ("MRN_CLIENT_AWAIT", Kind::Await as i32),
        ("MRN_EFFECT_NONE", ffi::EFFECT_NONE as i32),
        ("MRN_EFFECT_APPLIED", ffi::EFFECT_APPLIED as i32),
        ("MRN_ERR_INVALID", Refusal::INVALID.0),
        ("MRN_ERR_CLOSED", Refusal::CLOSED.0),
        ("MRN_ERR_TOO_LARGE", Refusal::TOO_LARGE.0),
        ("MRN_CODE_COUNT", 17),
    ] {
        source.push(equal(name, value));
    }
    for number in 1..17 {
        let name = Code::from_number(number).name().to_uppercase();
        source.push(equal(&format!("MRN_CODE_{name}"), number));
    }

    let mut compiler = Command::new("cc")
        .args(["-fsyntax-only", "-Werror=missing-field-initializers", "-xc", "-", "-I"])
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../../include"))
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    compiler.stdin.take().unwrap().write_all(source.concat().as_bytes()).unwrap();
    assert!(compiler.wait().unwrap().success());
}
