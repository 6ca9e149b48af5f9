//! The lines that `maroonctl app sandbox` reads and writes: flat JSON objects.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

/// An object's members. Numbers and booleans are kept as their text.
pub struct Line(BTreeMap<String, String>);

impl Line {
    /// `None`: the text is not such an object.
    pub fn parse(text: &str) -> Option<Line> {
        let mut input = text.trim_end().strip_prefix('{')?.chars().peekable();
        let mut members = BTreeMap::new();
        while input.next_if_eq(&'}').is_none() {
            input.next_if_eq(&',');
            let name = read_string(&mut input)?;
            input.next_if_eq(&':')?;
            let value = match input.peek()? {
                '"' => read_string(&mut input)?,
                _ => std::iter::from_fn(|| input.next_if(char::is_ascii_alphanumeric)).collect(),
            };
            members.insert(name, value);
        }
        Some(Line(members))
    }

    /// A missing member is empty.
    pub fn text(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or_else(|_| panic!("the sandbox sent no number `{name}`"))
    }
}

fn read_string(input: &mut Peekable<Chars<'_>>) -> Option<String> {
    let mut text = String::new();
    input.next_if_eq(&'"')?;
    loop {
        text.push(match input.next()? {
            '"' => return Some(text),
            '\\' => match input.next()? {
                'b' => '\u{8}',
                'f' => '\u{c}',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'u' => u8::from_str_radix(&input.take(4).collect::<String>(), 16).ok()?.into(),
                other => other,
            },
            other => other,
        });
    }
}

pub fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for character in text.chars() {
        match character {
            '"' | '\\' | '\0'..='\u{1f}' => {
                quoted += format!("\\u{:04x}", character as u32).as_str()
            }
            _ => quoted.push(character),
        }
    }
    quoted + "\""
}
