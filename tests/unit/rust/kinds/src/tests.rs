use std::collections::{BTreeMap, BTreeSet};

use super::maroon::test::Sandbox;
use super::maroon::{Code, Timestamp, Value};
use super::*;

fn text(text: &str) -> Everything {
    Everything { text: text.into(), ..Default::default() }
}

fn everything() -> Everything {
    let scalars = Scalars {
        flag: true,
        int32: i32::MIN,
        sint64: i64::MIN,
        fixed32: u32::MAX,
        uint64: u64::MAX,
        float: -1.5,
        double: f64::INFINITY,
        color: Color::Unrecognized(77),
        maybe: Some(0),
    };
    let list = vec![Value::Null, 1.5.into(), "x".into(), true.into(), Value::List(vec![])];
    let object = BTreeMap::from([("list".to_owned(), list.into())]);
    Everything {
        scalars: Some(scalars.clone()),
        bounded: Some(Bounded {
            text: "é".repeat(10),
            data: vec![0, 255, 0],
            words: vec!["1234".into(), String::new()],
            colors: vec![Color::Maroon, Color::Self_],
            chunks: vec![vec![], vec![1, 2]],
            flags: BTreeMap::from([(0, false)]),
            maybe: Some(vec![]),
        }),
        known: Some(Known {
            time: Some(Timestamp::from_unix(-86_400, 1)),
            span: Some(Duration::from_millis(1500)),
            spans: vec![Duration::ZERO, Duration::new(315_576_000_000, 1)],
            text: Some(String::new()),
            data: Some(vec![7]),
            numbers: vec![0, -1],
            object: Some(object.clone()),
            value: Some(object.into()),
            any: Some(Any { type_url: "example.org/x".into(), value: vec![8, 1] }),
            nothing: Some(()),
        }),
        option: Some(KindsV1Option {
            r#type: "t".into(),
            self_: 1,
            r#match: Some(OptionSelf_ { camel_case: 2 }),
            money: Some(Money { cents: -3 }),
            imported: Some(CommonV1Scalars { note: "n".into() }),
        }),
        text: "a\0b".into(),
        data: (0..=255).collect(),
        texts: vec![String::new(), "ü".repeat(100)],
        doubles: vec![0.0, -2.25],
        by_name: BTreeMap::from([("z".into(), scalars), (String::new(), Scalars::default())]),
        by_number: BTreeMap::from([(-1, "minus".into()), (1, String::new())]),
        next: Some(Box::new(Everything::default())),
        children: [EverythingChoice::Word(String::new()), EverythingChoice::Color(Color::DarkRed)]
            .map(|choice| Everything { choice: Some(choice), ..Default::default() })
            .into(),
        choice: Some(EverythingChoice::Nested(Box::new(text("nested")))),
    }
}

fn run(app: &mut Sandbox, name: &str, number: u32) -> Result<String> {
    app.call(values::TYPE, &check(name, number))
}

fn put(app: &mut Sandbox, name: &str, content: Everything) -> Result<()> {
    app.call(values::PUT, &Document { content: Some(content), ..document(name) })
}

fn exists(app: &mut Sandbox, name: &str) -> bool {
    app.call(values::GET, &name.into()).is_ok()
}

#[test]
fn values_survive_calls_and_rows() -> Result<()> {
    let app = &mut Sandbox::new();
    for value in [Everything::default(), everything(), text(&"x".repeat(1_000_000))] {
        assert!(app.call(values::ECHO, &value)? == value);
        put(app, "row", value.clone())?;
        assert!(app.call(values::GET, &"row".into())?.content == Some(value));
    }
    for length in 0..=20 {
        let name = "x".repeat(length);
        assert_eq!(app.call(values::OVERFLOW, &check(&name, 0))?.text, name);
    }
    let description = app.call(values::DESCRIBE, &everything())?;
    assert_eq!(description, "a\0b 1969-12-31T00:00:00.000000001Z 1500 ,z");
    Ok(())
}

#[test]
fn enums_are_open() {
    assert_eq!([0, 1, -2, 3, 9].map(|n| i32::from(Color::from(n))), [0, 1, -2, 3, 9]);
    assert_eq!((Color::default(), Color::from(3)), (Color::Unspecified, Color::Unrecognized_));
}

#[test]
fn timestamps_calculate_and_display() {
    let leap_day = Timestamp::from_unix(951_782_400, 0);
    assert_eq!(leap_day.to_string(), "2000-02-29T00:00:00Z");
    assert_eq!((leap_day - Duration::from_millis(1)).to_string(), "2000-02-28T23:59:59.999Z");
    assert_eq!(Timestamp::from_unix(-62_135_596_800, 0).date(), (1, 1, 1));
    assert_eq!(Timestamp::from_unix(253_402_300_799, 0).date(), (9999, 12, 31));
    assert_eq!(Timestamp::from_unix_micros(-1).unix_micros(), -1);
    let span = Duration::new(3, 999_999_999);
    assert_eq!(leap_day.duration_since(leap_day - span), span);
    assert_eq!(leap_day.duration_since(leap_day + span), Duration::ZERO);
    assert_eq!((leap_day.checked_add(FOREVER), leap_day.checked_sub(FOREVER)), (None, None));
    assert_eq!(Timestamp::from_unix(i64::MAX, 1).checked_add(Duration::new(0, 999_999_999)), None);
}

#[test]
fn a_timestamp_beyond_its_years_names_the_field() {
    let app = &mut Sandbox::new();
    for (name, message) in [
        ("last second", "Entry.time is in the year 10000, but"),
        ("first second", "Known.time is in the year 0, but"),
    ] {
        assert_eq!(run(app, name, 0), Ok(String::new()));
        let error = run(app, name, 1).unwrap_err();
        assert!(error.code() == Code::InvalidArgument && error.message().starts_with(message));
    }
}

#[test]
fn a_bounded_text_may_have_every_length() {
    let app = &mut Sandbox::new();
    for length in 0..=20 {
        let text = "abcdefghijklmnopqrst"[..length].into();
        let bounded = Some(Bounded { text, ..Default::default() });
        let request = Everything { bounded, ..Default::default() };
        assert_eq!(app.call(values::ECHO, &request), Ok(request));
    }
}

#[test]
fn a_value_beyond_its_bound_names_the_field() {
    let app = &mut Sandbox::new();
    for (name, message) in [
        ("text", "Bounded.text has 21 bytes, but its (maroon.max_bytes) is 20"),
        ("data", "Bounded.data has 4 bytes"),
        ("word", "Bounded.words has 5 bytes"),
        ("words", "Bounded.words has 3 elements, but its (maroon.max_count) is 2"),
        ("chunk", "Bounded.chunks has 3 bytes"),
        ("chunks", "Bounded.chunks has 3 elements"),
        ("flags", "Bounded.flags has 2 elements"),
        ("a\0", "Bounded.text contains U+0000"),
        ("123456789\0", "Bounded.text contains U+0000"),
    ] {
        let error = app.call(values::OVERFLOW, &check(name, 0)).unwrap_err();
        assert_eq!(error.code(), Code::InvalidArgument);
        assert!(error.message().starts_with(message), "{error}");
    }
    assert_eq!(app.call(values::DOUBLE, &Duration::from_millis(1500)), Ok(seconds(3)));
    let too_long = app.call(values::DOUBLE, &Duration::from_secs(315_576_000_000));
    assert_eq!(too_long, Err(Status::invalid_argument("a Duration is longer than 10,000 years")));
    assert!(run(app, "long key", 0).unwrap_err().message().starts_with("Entry.type has 9 bytes"));
    let error = run(app, "default bound", 0).unwrap_err();
    assert!(error.message().ends_with("is 64, which is the default for keys and indexed fields"));
}

#[test]
fn errors_and_panics_reach_the_caller() {
    let app = &mut Sandbox::new();
    let panic = run(app, "panic", 7).unwrap_err();
    let line = panic.message().split(' ').nth(4).unwrap();
    let expected = format!("panicked at src/inside.rs:{line}: line {line} of 7");
    assert_eq!(panic, Status::internal(expected));
    assert!(!exists(app, "lost"));
    let log = app.log();
    assert!(log.contains("error") && log.contains(panic.message()), "{log}");
    for (name, number, code, message) in [
        ("subtract", 0, Code::Internal, "attempt to subtract with overflow"),
        ("clock", 0, Code::Internal, "on this platform; use `maroon::now()`"),
        ("sleep", 0, Code::Internal, "Values/Type: can't sleep; use `task.sleep`"),
        ("slice", 1, Code::Internal, "char boundary"),
        ("forever", 0, Code::Internal, "overflow when adding a Duration"),
        ("narrow", 256, Code::OutOfRange, "out of range"),
        ("no number", 0, Code::InvalidArgument, "invalid digit"),
        ("stale", 0, Code::Aborted, "cannot be saved: the row"),
        ("exhaust", 50 << 20, Code::ResourceExhausted, "memory: it requested 52428800 bytes"),
        ("fill", 0, Code::ResourceExhausted, "memory: it requested 1048576 bytes"),
    ] {
        let error = run(app, name, number).unwrap_err();
        assert!(error.code() == code && error.message().contains(message), "{name}: {error}");
        let is_located = ["at src/inside.rs:", ", called by kinds.v1.Values/Type: "]
            .iter()
            .any(|text| error.message().contains(text));
        assert_eq!(is_located, code == Code::Internal, "{name}: {error}");
    }
    assert_eq!(run(app, "long error", 0), Err(Status::data_loss(format!(" {}", "é".repeat(511)))));
}

#[test]
fn tables_and_the_heap_work() {
    for name in ["rows", "scans", "prefixes", "heap"] {
        assert_eq!(run(&mut Sandbox::new(), name, 0), Ok(String::new()));
    }
}

#[test]
fn hash_maps_and_the_log_work() -> Result<()> {
    let app = &mut Sandbox::new();
    assert_eq!(run(app, "hash", 0)?, run(&mut Sandbox::new(), "hash", 0)?);
    assert_eq!(run(app, "log", 5)?, "true");
    let log = app.log();
    assert!(log.contains("number 5") && log.contains(&"w".repeat(1000)) && log.len() < 2000);
    Ok(())
}

#[test]
fn calls_start_later_and_sleep() -> Result<()> {
    let app = &mut Sandbox::new();
    assert_eq!(app.now().date(), (2026, 1, 1));
    run(app, "later", 10)?;
    app.skip(seconds(9));
    assert!(exists(app, "now") && !exists(app, "later"));
    assert_eq!(app.call(waits::LOOP, &check("sleep", 86_400))?, "172800");
    assert!(exists(app, "later"));

    let sleeper = app.begin(waits::CHILD, &check("", 100));
    app.cancel(&sleeper);
    assert_eq!(app.finish(sleeper).unwrap_err().code(), Code::Canceled);
    Ok(())
}

#[test]
fn calls_wait_for_rows() -> Result<()> {
    let app = &mut Sandbox::with_crashes();
    assert_eq!(app.call(waits::LOOP, &check("changed", 5))?, "false ");
    let [single, either] = ["changed", "watch"].map(|name| app.begin(waits::LOOP, &check(name, 5)));
    put(app, "watched", text("news"))?;
    assert_eq!(app.finish(single)?, "true news");
    assert!(app.is_waiting(&either));
    put(app, "b", text(""))?;
    assert_eq!(app.finish(either)?, "true");
    Ok(())
}

#[test]
fn children_are_joined_in_order_and_fail_early() -> Result<()> {
    let app = &mut Sandbox::new();
    assert_eq!(app.call(waits::LOOP, &check("child", 0))?, "child  0 ");
    assert_eq!(app.call(waits::LOOP, &check("join", 3))?, "3 2 1");
    assert_eq!(app.call(waits::LOOP, &check("join", 1000))?.split(' ').count(), 1000);

    app.mock_with(remote::ASK, Ok);
    let start = app.now();
    assert_eq!(app.call(waits::LOOP, &check("fail", 0)), Err(Status::aborted("no luck")));
    assert!(app.now() < start + seconds(100) && exists(app, "compensated"));
    assert_eq!(app.requests(remote::ASK), [check("undo", 0)]);
    Ok(())
}

#[test]
fn external_calls_race_and_fail() -> Result<()> {
    let app = &mut Sandbox::new();
    let race = app.begin(waits::LOOP, &check("race", 0));
    for (delay, number) in [(10, 2), (100, 0), (1, 1)] {
        app.skip(seconds(delay));
        app.respond(remote::ASK, number, Ok(check("", number as u32)));
    }
    assert_eq!(app.finish(race)?, "60 2 0 1");

    app.mock_with(remote::ASK, |request| match request.number {
        0 => Err(Status::permission_denied("a \"quoted\"\n\\ é")),
        count => Ok(check(&request.name.repeat(count as usize), 0)),
    });
    let refused = app.call(waits::LOOP, &check("ab", 0));
    assert_eq!(refused, Err(Status::permission_denied("a \"quoted\"\n\\ é")));
    assert!(app.call(waits::LOOP, &check("ab", 400_000))? == "ab".repeat(400_000));
    Ok(())
}

/// 60 rounds allocate more than the heap has, and freed memory that was not zeroed would exceed the
/// limit of a waiting call.
#[test]
fn a_long_call_reuses_its_memory() -> Result<()> {
    let app = &mut Sandbox::new();
    assert_eq!(app.call(waits::LOOP, &check("churn", 60))?, "x".repeat(60));
    let log = app.log();
    let addresses: BTreeSet<_> = log.lines().filter_map(|line| line.rsplit("0x").next()).collect();
    let address = |text| u32::from_str_radix(text, 16).unwrap();
    assert!(!addresses.is_empty() && addresses.into_iter().all(|text| address(text) < 8 << 20));
    Ok(())
}

#[test]
#[should_panic(expected = "kinds.v1.Values/Echo is not external")]
fn an_own_method_cannot_be_mocked() {
    Sandbox::new().mock(values::ECHO, Ok(text("")));
}

#[test]
fn callers_are_checked_kept_and_inherited() -> Result<()> {
    let app = &mut Sandbox::with_crashes();
    let about = |name: &str| Caller { name: name.into(), ..Default::default() };
    assert_eq!(app.call(values::CALLER, &about("")).unwrap_err().code(), Code::Unauthenticated);
    assert_eq!(app.call(waits::LOOP, &check("caller", 1))?, " [] false None");
    app.act_as("acme:é", &["staff", "b"], &[("a", ""), ("b", "c"), ("c", "\"")]);
    assert_eq!(app.call(values::CALLER, &about("a"))?, r#"acme:é [staff+b] false Some("")"#);
    assert_eq!(app.call(values::CALLER, &about("c"))?, r#"acme:é [staff+b] false Some("\"")"#);
    assert_eq!(app.call(values::CALLER, &about("staff"))?, "acme:é [staff+b] true None");
    let call = app.begin(waits::LOOP, &check("caller", 1));
    app.act_as("key:billing", &[], &[]);
    assert_eq!(app.call(values::CALLER, &about("")).unwrap_err().code(), Code::PermissionDenied);
    assert_eq!(app.finish(call)?, r#"acme:é [staff+b] true Some("c")"#);
    Ok(())
}

#[test]
fn a_cookie_value_adds_no_attributes() {
    use super::maroon::cookie::{decode, format, Options};
    let options = Options { max_age: Some(std::time::Duration::ZERO), ..Default::default() };
    let expected =
        "a=%C3%A9%3B%20Domain=x%25%0A; Max-Age=0; Path=/; SameSite=Lax; Secure; HttpOnly";
    assert_eq!(format("a", "é; Domain=x%\n", options), expected);
    assert_eq!(["%C3%a9%3B%25", "%4", "%ff"].map(decode), [Some("é;%".into()), None, None]);
    assert!(std::panic::catch_unwind(|| format("a=b", "", options)).is_err());
    assert!(
        std::panic::catch_unwind(|| format("a", "", Options { path: "/;", ..options })).is_err()
    );
}
