//! Builds the value of a `Set-Cookie` field, and decodes the cookie when it comes back.

use std::time::Duration;

/// Which requests from other sites carry the cookie: none, links, or all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SameSite {
    Strict,
    Lax,
    None,
}

/// A cookie's attributes. The default is `Path=/; SameSite=Lax; Secure; HttpOnly`.
#[derive(Clone, Copy, Debug)]
pub struct Options<'a> {
    /// Without one, the cookie lasts until the browser closes. Zero deletes it.
    pub max_age: Option<Duration>,
    pub path: &'a str,
    /// Without one, only the host that sets the cookie gets it.
    pub domain: Option<&'a str>,
    pub same_site: SameSite,
    pub secure: bool,
    pub http_only: bool,
}

impl Default for Options<'_> {
    fn default() -> Self {
        Options {
            max_age: None,
            path: "/",
            domain: None,
            same_site: SameSite::Lax,
            secure: true,
            http_only: true,
        }
    }
}

fn attribute(name: &str, value: Option<impl ToString>) -> String {
    value.map_or_else(String::new, |value| {
        let text = value.to_string();
        let is_valid = text.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b';');
        assert!(is_valid, "a cookie's {name} must be printable ASCII without \";\"");
        format!("; {name}={text}")
    })
}

/// Returns the value for a `Set-Cookie` field. It percent-encodes what a cookie's value cannot hold.
///
/// # Panics
///
/// If the name, the path or the domain is invalid.
pub fn format(name: &str, value: &str, options: Options) -> String {
    let fits_name = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    assert!(
        !name.is_empty() && name.bytes().all(fits_name),
        "{name:?} is not a valid name for a cookie"
    );

    let mut text = format!("{name}=");
    for byte in value.bytes() {
        if byte.is_ascii_graphic() && !b"\"%,;\\".contains(&byte) {
            text.push(byte.into());
        } else {
            text.push('%');
            text.extend(
                [byte >> 4, byte & 15]
                    .map(|digit| char::from(b"0123456789ABCDEF"[usize::from(digit)])),
            );
        }
    }

    text += &attribute("Max-Age", options.max_age.map(|age| age.as_secs()));
    text += &attribute("Domain", options.domain);
    text += &attribute("Path", Some(options.path));
    text += &attribute("SameSite", Some(format!("{:?}", options.same_site)));
    text += if options.secure { "; Secure" } else { "" };
    text += if options.http_only { "; HttpOnly" } else { "" };
    text
}

/// Reverses the encoding of a value. Returns `None` for a malformed escape, or if the result is not UTF-8.
pub fn decode(value: &str) -> Option<String> {
    let mut rest = value.bytes();
    let mut decoded = Vec::with_capacity(value.len());
    while let Some(byte) = rest.next() {
        let mut digit = || char::from(rest.next()?).to_digit(16);
        decoded.push(if byte == b'%' { (digit()? * 16 + digit()?) as u8 } else { byte });
    }
    String::from_utf8(decoded).ok()
}
