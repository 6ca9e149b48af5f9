//! Tests that run the application's module in the real runtime, with simulated time and mocked
//! external services.
//!
//! Misuse, such as waiting for a call that can never finish, panics at the test's line.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{BufRead, BufReader, Write};
use std::marker::PhantomData;
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use super::table::Row;
use super::test_image::{decode, encode};
use super::test_line::{quote, Line};
use super::{sys, Code, Message, Method, Result, Status, Timestamp};

/// Takes a request's image, and returns the members of the answer.
type Mock = Box<dyn FnMut(&str) -> String>;

/// The application in a process of its own. It starts with empty tables on 1 January 2026, and ids,
/// random numbers and times are the same in every run. A failing test prints the application's log.
pub struct Sandbox {
    process: Child,
    replies: BufReader<ChildStdout>,
    mocks: BTreeMap<u64, Mock>,
    /// A command is unanswered, because a mock panicked or the process ended.
    interrupted: bool,
    crashes: bool,
}

/// A call that [`Sandbox::begin`] started.
pub struct Call<R> {
    id: u64,
    method: u32,
    response: PhantomData<R>,
}

impl<R> Call<R> {
    /// What `maroon::id()` returns in the call.
    pub fn id(&self) -> u64 {
        self.id
    }
}

fn maroonctl() -> Command {
    Command::new(std::env::var_os("MAROONCTL").unwrap_or_else(|| OsString::from("maroonctl")))
}

const NO_MAROONCTL: &str = "cannot run maroonctl; add it to $PATH, or set $MAROONCTL";

/// Returns the module's path, or the errors.
fn build() -> std::result::Result<PathBuf, String> {
    let mut command = maroonctl();
    command.args(["app", "build", env!("CARGO_MANIFEST_DIR")]).env("APP_BUILD_FOR_TESTS", "1");
    let output = command.output().map_err(|error| format!("{NO_MAROONCTL}: {error}"))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).trim_end().into())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

/// `maroonctl app test` has built the module. Under plain `cargo test`, the first test builds it.
#[track_caller]
fn module() -> PathBuf {
    static BUILT: Mutex<Option<std::result::Result<PathBuf, String>>> = Mutex::new(None);
    if let Some(path) = std::env::var_os("APP_MODULE") {
        return path.into();
    }
    let mut built = BUILT.lock().expect("no test panics while it holds the lock");
    let outcome = built.clone().unwrap_or_else(build);
    let thread = std::thread::current();
    let see_first = |_| format!("see the errors of {}", thread.name().unwrap_or("the first test"));
    built.get_or_insert_with(|| outcome.clone().map_err(see_first));
    drop(built);
    match outcome {
        Ok(path) => path,
        Err(errors) => panic!("the module did not build:\n{errors}"),
    }
}

#[track_caller]
fn position<Q, R>(method: Method<Q, R>, external: bool) -> u32 {
    match (method.number & sys::OUTSIDE != 0, external) {
        (true, false) => panic!("{} is external, so a test can only mock it", method.name),
        (false, true) => panic!("{} is not external, so a test cannot mock it", method.name),
        _ => method.number & !sys::OUTSIDE,
    }
}

fn answer_members<R: Message>(outcome: &Result<R>) -> String {
    match outcome {
        Ok(response) => format!(r#""response":"{}""#, encode(response)),
        Err(error) => {
            format!(r#""code":{},"message":{}"#, error.code() as u32, quote(error.message()))
        }
    }
}

fn outcome<R: Message>(reply: &Line) -> Result<R> {
    match reply.number("code") {
        0 => Ok(decode(reply.text("response"))),
        code => {
            let error =
                Status::new(Code::from_number(code as u32), reply.text("message").to_owned());
            Err(match reply.text("status").parse() {
                Ok(status) => error.with_http_mark(status, reply.text("body")),
                Err(_) => error,
            })
        }
    }
}

impl Default for Sandbox {
    fn default() -> Self {
        Sandbox::new()
    }
}

impl Sandbox {
    #[track_caller]
    pub fn new() -> Sandbox {
        let mut command = maroonctl();
        command.args(["app", "sandbox"]).arg(module()).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.spawn().expect(NO_MAROONCTL);
        let replies = BufReader::new(process.stdout.take().expect("the output is a pipe"));
        let mocks = BTreeMap::new();
        let mut sandbox = Sandbox { process, replies, mocks, interrupted: true, crashes: false };
        assert_eq!(sandbox.reply().number("protocol"), 1, "the SDK does not match maroonctl");
        sandbox
    }

    /// A sandbox whose nodes crash and restart after each step.
    #[track_caller]
    pub fn with_crashes() -> Sandbox {
        let mut sandbox = Sandbox::new();
        sandbox.crashes = true;
        sandbox.starting_with(".")
    }

    /// Starts again in another version. A version is a path relative to the project: a module, a
    /// folder with the files that differ from the project's, or "." for the project itself.
    #[track_caller]
    pub fn starting_with(mut self, version: &str) -> Sandbox {
        let (version, crash) = (quote(version), self.crashes);
        self.command(&format!(r#""op":"reset","version":{version},"crash":{crash}"#));
        self
    }

    /// Deploys a version as `maroonctl app deploy` does. Panics if that is refused.
    #[track_caller]
    pub fn deploy(&mut self, version: &str) {
        if let Err(refusal) = self.try_deploy(version, &[]) {
            panic!("cannot deploy {version}:\n{}", refusal.message());
        }
    }

    /// The same with the values of `--allow`. Returns the plan, or the refusal with the plan.
    #[track_caller]
    pub fn try_deploy(&mut self, version: &str, allow: &[&str]) -> Result<String> {
        let (version, allow) = (quote(version), quote(&allow.join(",")));
        let reply = self.command(&format!(r#""op":"deploy","version":{version},"allow":{allow}"#));
        let plan = reply.text("plan").to_owned();
        match reply.text("deployed") {
            "true" => Ok(plan),
            _ => Err(Status::failed_precondition(plan)),
        }
    }

    /// Stores a row, or replaces the one with its key, or the configuration.
    #[track_caller]
    pub fn seed<R: Row>(&mut self, row: &R) {
        self.command(&format!(r#""op":"seed","table":{},"row":"{}""#, R::TABLE, encode(row)));
    }

    fn send(&mut self, members: &str) {
        let input = self.process.stdin.as_mut().expect("the input is a pipe");
        // If the process has ended, reading the reply reports it.
        let _ = input.write_all(format!("{{{members}}}\n").as_bytes());
    }

    /// Reads up to the reply, and runs the mock functions that are called meanwhile.
    #[track_caller]
    fn reply(&mut self) -> Line {
        loop {
            let mut text = String::new();
            let length = self.replies.read_line(&mut text).expect("cannot read from the sandbox");
            assert!(length > 0, "the sandbox has ended: {:?}", self.process.wait());
            let line = Line::parse(&text).unwrap_or_else(|| panic!("the sandbox sent {text:?}"));
            if line.text("event").is_empty() {
                self.interrupted = false;
                assert!(line.text("error").is_empty(), "{}", line.text("error"));
                return line;
            }
            let answer = match self.mocks.get_mut(&line.number("method")) {
                Some(mock) => format!(r#""op":"return",{}"#, mock(line.text("request"))),
                None => r#""op":"hold""#.to_owned(),
            };
            self.send(&answer);
        }
    }

    #[track_caller]
    fn command(&mut self, members: &str) -> Line {
        self.interrupted = true;
        self.send(members);
        self.reply()
    }

    /// Makes the following calls as this caller. An empty id is anonymous, as a test is at first.
    #[track_caller]
    pub fn act_as(&mut self, id: &str, roles: &[&str], claims: &[(&str, &str)]) {
        let (id, roles) = (quote(id), quote(&roles.join(",")));
        let mut members = format!(r#""op":"as","id":{id},"roles":{roles}"#);
        for (name, value) in claims {
            members.extend([",", &quote(&format!("claim:{name}")), ":", &quote(value)]);
        }
        self.command(&members);
    }

    /// Calls a method, which may be internal. For a durable method, this is `begin` and `finish`.
    #[track_caller]
    pub fn call<Q: Message, R: Message>(&mut self, method: Method<Q, R>, request: &Q) -> Result<R> {
        let (method, request) = (position(method, false), encode(request));
        outcome(&self.command(&format!(r#""op":"call","method":{method},"request":"{request}""#)))
    }

    /// Runs a call until it waits or ends.
    #[track_caller]
    pub fn begin<Q: Message, R>(&mut self, method: Method<Q, R>, request: &Q) -> Call<R> {
        let (method, request) = (position(method, false), encode(request));
        let reply =
            self.command(&format!(r#""op":"begin","method":{method},"request":"{request}""#));
        Call { id: reply.number("call"), method, response: PhantomData }
    }

    /// Advances the time until the call ends, and returns its outcome. Panics if it pauses.
    #[track_caller]
    pub fn finish<R: Message>(&mut self, call: Call<R>) -> Result<R> {
        let Call { id, method, .. } = call;
        outcome(&self.command(&format!(r#""op":"await","method":{method},"call":"{id}""#)))
    }

    /// Whether the call is still waiting. It does not advance the time.
    #[track_caller]
    pub fn is_waiting<R>(&mut self, call: &Call<R>) -> bool {
        self.command(&format!(r#""op":"waits","call":"{}""#, call.id)).text("waits") == "true"
    }

    /// Cancels a waiting call, as `maroonctl task cancel` does.
    #[track_caller]
    pub fn cancel<R>(&mut self, call: &Call<R>) {
        self.command(&format!(r#""op":"cancel","call":"{}""#, call.id));
    }

    /// The error that has paused the call, or a child that it waits for.
    #[track_caller]
    pub fn paused<R>(&mut self, call: &Call<R>) -> Option<String> {
        let reply = self.command(&format!(r#""op":"paused","call":"{}""#, call.id));
        Some(reply.text("message").to_owned()).filter(|message| !message.is_empty())
    }

    /// Repairs those paused calls, or else the call itself, as `maroonctl task repair` does.
    /// Panics if one cannot be repaired.
    #[track_caller]
    pub fn repair<R>(&mut self, call: &Call<R>) {
        self.command(&format!(r#""op":"repair","call":"{}""#, call.id));
    }

    /// What a repair would do with all calls, as the lines of `maroonctl task repair --dry-run`.
    #[track_caller]
    pub fn repair_dry_run(&mut self) -> String {
        self.command(r#""op":"dry_run""#).text("message").to_owned()
    }

    /// The same as `repair` for all paused calls, or else for all calls of older versions.
    #[track_caller]
    pub fn repair_all(&mut self) {
        self.command(r#""op":"repair","call":0"#);
    }

    /// Like `repair`, but they continue in `method`. `None` keeps their stored request.
    #[track_caller]
    pub fn repair_at<Q: Message, R, S>(
        &mut self,
        call: &Call<R>,
        method: Method<Q, S>,
        request: Option<&Q>,
    ) {
        let (id, method) = (call.id, position(method, false));
        let request = request.map_or(String::new(), |it| format!(r#","request":"{}""#, encode(it)));
        self.command(&format!(r#""op":"repair","call":"{id}","method":{method}{request}"#));
    }

    /// Advances the time, and runs the timers and scheduled methods that become due, in order.
    #[track_caller]
    pub fn skip(&mut self, span: Duration) {
        self.command(&format!(r#""op":"skip","us":{}"#, span.as_micros()));
    }

    #[track_caller]
    pub fn now(&mut self) -> Timestamp {
        Timestamp::from_unix_micros(self.command(r#""op":"time""#).number("time_us") as i64)
    }

    /// Sets the outcome of an external method, also for requests that already wait. Without a mock,
    /// an external method does not respond.
    #[track_caller]
    pub fn mock<Q, R: Message>(&mut self, method: Method<Q, R>, outcome: Result<R>) {
        let (method, answer) = (position(method, true), answer_members(&outcome));
        self.command(&format!(r#""op":"mock","method":{method},{answer}"#));
    }

    /// Answers each request of an external method with a function.
    #[track_caller]
    pub fn mock_with<Q: Message, R: Message>(
        &mut self,
        method: Method<Q, R>,
        mut function: impl FnMut(Q) -> Result<R> + 'static,
    ) {
        let method = position(method, true);
        let mock = move |request: &str| answer_members(&function(decode(request)));
        self.mocks.insert(method.into(), Box::new(mock));
        self.command(&format!(r#""op":"intercept","method":{method}"#));
    }

    /// Answers one waiting request. `number` is its position in `requests`.
    #[track_caller]
    pub fn respond<Q, R: Message>(
        &mut self,
        method: Method<Q, R>,
        number: usize,
        outcome: Result<R>,
    ) {
        let (method, answer) = (position(method, true), answer_members(&outcome));
        self.command(&format!(r#""op":"respond","method":{method},"number":{number},{answer}"#));
    }

    /// All requests that an external method got. Retries count once.
    #[track_caller]
    pub fn requests<Q: Message, R>(&mut self, method: Method<Q, R>) -> Vec<Q> {
        let method = position(method, true);
        let count = self.command(&format!(r#""op":"asked","method":{method}"#)).number("count");
        let read = |number| {
            let command = format!(r#""op":"request","method":{method},"number":{number}"#);
            decode(self.command(&command).text("request"))
        };
        (0..count).map(read).collect()
    }

    /// The application's log since the last call of this function.
    #[track_caller]
    pub fn log(&mut self) -> String {
        self.command(r#""op":"log""#).text("text").to_owned()
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        if !self.interrupted {
            // The harness shows it if the test fails. This must not panic, so it avoids `command`.
            let mut text = String::new();
            self.send(r#""op":"log""#);
            let _ = self.replies.read_line(&mut text);
            if let Some(line) = Line::parse(&text) {
                eprint!("{}", line.text("text"));
                // The harness does not capture this, so a test that passes shows it too.
                let _ = std::io::stderr().write_all(line.text("warnings").as_bytes());
            }
        }
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
