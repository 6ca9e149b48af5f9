use std::alloc::{GlobalAlloc, Layout, System};
use std::os::unix::io::AsRawFd;
use std::sync::atomic::{AtomicUsize, Ordering};

use maroon_client::{Caller, Code, Effect, Method, Pending, Started};

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn get(client: &Client, name: &str) -> u64 {
    value(client.call(abacus::GET, &name.into()))
}

#[test]
fn calls_and_reads() {
    let client = open();
    let reply = variant!(Success, client.call(abacus::ADD, &count("plain", 7)));
    assert_eq!(reply.response, count("plain", 7));
    assert!(reply.id.is_some() && reply.epoch > 0);
    assert_eq!(get(&client, "plain"), 7);

    let other = open();
    assert_eq!(value(other.call(abacus::GET.after_epoch(reply.epoch), &"plain".into())), 7);
    assert_eq!(value(other.call(abacus::GET.linearizable(), &"plain".into())), 7);
    drop(client);
    assert_eq!(value(other.call(abacus::ADD.timeout(Duration::MAX), &count("plain", 1))), 8);
}

#[test]
fn a_node_agrees_on_every_number() {
    let client = open();
    for numbers in [codec::lowest_numbers(), codec::highest_numbers()] {
        assert_eq!(client.call(abacus::ECHO, &numbers).into_result(), Ok(numbers));
    }
}

#[test]
fn refusals_have_no_effect() {
    let client = open();
    value(client.call(abacus::ADD, &count("refused", 1)));
    let error = client.call(abacus::ADD, &count("refused", u64::MAX)).into_result().unwrap_err();
    assert_eq!((error.effect, error.failure.is_retryable), (Effect::None, false));
    assert_eq!(error.to_string(), "out_of_range: too much (the call had no effect)");

    let missing = Method::<(), ()>::transaction("abacus.v1.Abacus", "Missing");
    assert_eq!(variant!(NoEffect, client.call(missing, &())).code, Code::Unimplemented);
    for key in [String::new(), "k".repeat(256)] {
        let method = abacus::ADD.key(&key);
        assert!(!variant!(NoEffect, client.call(method, &count("refused", 1))).is_retryable);
        assert!(client.submit(method, &count("refused", 1)).is_err());
    }
    let failure = variant!(NoEffect, client.call(abacus::LENGTH, &vec![1; 64 << 20]));
    assert_eq!((failure.code, failure.is_retryable), (Code::ResourceExhausted, false));
    assert_eq!(client.call(abacus::LENGTH, &vec![1; 500_000]).into_result(), Ok(500_000));
    assert_eq!(get(&client, "refused"), 1);
}

#[test]
fn bad_settings_and_callers_are_named() {
    let error = Client::open(["node-urlz=x"]).err().unwrap();
    assert!(error.to_string().contains("node-urlz"), "{error}");
    assert!(Client::open(["node-urls=\0"]).is_err());
    assert!(Caller::new("").is_err() && Caller::new("a\0b").is_err());
    assert!(Caller::new("ann").unwrap().with_role(&"r".repeat(600)).is_err());
}

#[test]
fn callers_meet_access_rules() {
    let client = open();
    assert_eq!(variant!(NoEffect, client.call(abacus::WHO, &())).code, Code::Unauthenticated);
    let ann = Caller::new("ann").unwrap().with_claim("team", "blue").unwrap();
    let denied = variant!(NoEffect, client.call(abacus::WHO.caller(&ann), &()));
    assert_eq!(denied.code, Code::PermissionDenied);
    let ann = ann.with_role("staff").unwrap();
    assert_eq!(client.call(abacus::WHO.caller(&ann), &()).into_result().unwrap(), "ann of blue");
}

#[test]
fn a_key_executes_once() {
    for _ in 0..2 {
        assert_eq!(value(open().call(abacus::ADD.key(b"\0\xff"), &count("keyed", 5))), 5);
    }
    assert_eq!(value(open().call(abacus::ADD.key(b"\0\xfe"), &count("keyed", 5))), 10);
}

#[test]
fn an_undecodable_response_keeps_its_effect() {
    let client = open();
    let name = "undecodable \u{7f}";
    // As a `Struct`, the response's name is a truncated map entry.
    type Wrong = std::collections::BTreeMap<String, maroon_client::Value>;
    let add = Method::<Count, Wrong>::transaction("abacus.v1.Abacus", "Add");
    let failure = variant!(AppliedWithError, client.call(add, &count(name, 3)));
    assert!(failure.message.starts_with("cannot decode the response") && failure.id.is_some());
    assert_eq!(get(&client, name), 3);
    let read = Method::<String, Wrong, _>::read("abacus.v1.Abacus", "Get");
    assert_eq!(variant!(NoEffect, client.call(read, &name.into())).code, Code::Internal);
}

#[test]
fn an_unknown_effect_is_resolved_by_id_or_key() {
    let client = open();
    value(client.call(abacus::ADD, &count("unknown", 1)));
    let outage = Outage::begin();
    let (add, one) = (abacus::ADD.timeout(SECOND / 10), count("unknown", 1));
    let failure = variant!(Unknown, client.call(add, &one));
    assert_eq!(failure.code, Code::DeadlineExceeded);
    variant!(Unknown, client.call(add.key("unknown"), &one));
    drop(outage);

    let was_applied = match client.call(abacus::ADD.result_of(failure.id.unwrap()), &()) {
        CallResult::Success(_) => true,
        CallResult::NoEffect(_) => false,
        other => panic!("{other:?}"),
    };
    value(client.call(abacus::ADD.key("unknown"), &one));
    assert_eq!(get(&client, "unknown"), 2 + u64::from(was_applied));
}

#[test]
fn durable_calls_start_and_are_awaited() {
    let client = open();
    let start =
        |name| match client.call(abacus::ADD_AND_WAIT.start(), &count(name, 1)).into_result() {
            Ok(Started::Running(id)) => abacus::ADD_AND_WAIT.result_of(id),
            other => panic!("{other:?}"),
        };
    let (even, odd) = (start("even"), start("odd"));
    let early = client.call(even.timeout(SECOND / 5), &()).into_result().unwrap_err();
    assert_eq!(early.effect, Effect::Unknown);
    value(client.call(abacus::ADD, &count("even", 1)));
    value(client.call(abacus::ADD, &count("odd", 2)));
    assert_eq!(value(open().call(even, &())), 2);
    assert_eq!(variant!(AppliedWithError, client.call(odd, &())).message, "odd");

    let never_waits = Method::<Count, Count, _>::durable("abacus.v1.Abacus", "Add");
    let finished = client.call(never_waits.start(), &count("even", 1));
    assert_eq!(finished.into_result(), Ok(Started::Finished(count("even", 3))));
}

#[test]
fn a_pipeline_keeps_its_order_until_it_is_full() {
    let client = open();
    let one = count("pipeline", 1);
    value(client.call(abacus::ADD, &one));
    let mut calls = Vec::new();
    let full = loop {
        match client.submit(abacus::ADD, &one) {
            Ok(call) => calls.push(call),
            Err(failure) => break failure,
        }
    };
    assert_eq!((full.code, full.is_retryable), (Code::ResourceExhausted, true));
    assert_eq!(calls.len(), 65_536);
    let last = value(client.call(abacus::ADD, &one));
    assert!(calls.into_iter().map(Pending::wait).map(value).eq(2..last));
}

#[test]
fn an_event_loop_uses_the_descriptor_and_tokens() {
    #[repr(C)]
    struct PollFd(i32, i16, i16);
    extern "C" {
        fn poll(fds: &mut PollFd, count: usize, timeout_ms: i32) -> i32;
    }
    let client = open();
    let submit = |token| client.submit(abacus::ADD, &count("loop", 1)).unwrap().with_token(token);
    let mut calls: Vec<_> = (0..100).map(submit).collect();
    assert_eq!((client.deadline(), client.next_ready()), (Duration::ZERO, None));
    let mut open_calls = calls.len();
    while open_calls > 0 {
        let timeout_ms = client.deadline().as_millis().min(60_000) as i32;
        unsafe { poll(&mut PollFd(client.fd().unwrap().as_raw_fd(), 1, 0), 1, timeout_ms) };
        client.poll(Duration::ZERO);
        while let Some(token) = client.next_ready() {
            assert_eq!(calls[token as usize].try_take().map(value), Some(token + 1));
            assert!(calls[token as usize].try_take().is_none());
            open_calls -= 1;
        }
    }
}

#[test]
fn a_watch_follows_changes() {
    let client = open();
    let mut watch = client.watch(abacus::GET, &"watched".into()).unwrap().with_token(9);
    assert_eq!(value(watch.wait().unwrap()), 0);
    assert_eq!((client.next_ready(), client.next_ready()), (Some(9), None));
    assert!(watch.try_take().is_none());
    value(client.call(abacus::ADD, &count("watched", 4)));
    assert_eq!(value(watch.wait().unwrap()), 4);
}

#[test]
fn a_watch_of_a_missing_method_ends() {
    let missing = Method::<(), (), _>::read("abacus.v1.Abacus", "Missing");
    let mut watch = open().watch(missing, &()).unwrap();
    assert!(!variant!(NoEffect, watch.wait().unwrap()).is_running);
    assert_eq!(watch.wait(), None);
    let mut watch =
        maroon_client::AsyncClient::open(settings()).unwrap().watch(missing, &()).unwrap();
    assert!(!variant!(NoEffect, watch.wait().unwrap()).is_running);
    assert_eq!(watch.wait(), None);
}

#[test]
fn handles_are_dropped_or_forgotten_in_any_order() {
    drop(open());
    let descriptors = entries("/proc/self/fd");
    let client = open();
    let mut watch = client.watch(abacus::GET, &"dropped".into()).unwrap();
    drop(client.watch(abacus::GET, &"dropped".into()));
    drop(client.submit(abacus::ADD, &count("dropped", 1)));
    let kept = client.submit(abacus::ADD, &count("dropped", 1)).unwrap();
    let unanswered = client.submit(abacus::ADD_AND_WAIT, &count("dropped too", 1));
    drop(client);
    assert_eq!(value(kept.wait()), 2);
    while value(watch.wait().unwrap()) != 2 {}
    drop((watch, unanswered));
    assert_eq!(entries("/proc/self/fd"), descriptors);

    let client = open();
    std::mem::forget(client.watch(abacus::GET, &"dropped".into()));
    std::mem::forget(client.submit(abacus::ADD, &count("dropped", 1)));
    assert_eq!(value(client.call(abacus::ADD, &count("dropped", 1))), 4);
}

struct Counting;
static ALLOCATIONS: AtomicUsize = AtomicUsize::new(0);

#[global_allocator]
static ALLOCATOR: Counting = Counting;

unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.fetch_add(1, Ordering::Relaxed);
        System.alloc(layout)
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        System.dealloc(block, layout);
    }
}

#[test]
fn calls_do_not_allocate() {
    let client = open();
    let numbers = Numbers { uint64: u64::MAX, ..Default::default() };
    let round = || {
        drop(client.submit(abacus::ECHO, &numbers));
        let pending = client.submit(abacus::ECHO, &numbers).unwrap().with_token(1);
        assert_eq!(client.call(abacus::ECHO, &numbers).into_result().unwrap(), numbers);
        assert_eq!(pending.wait().into_result().unwrap(), numbers);
        assert_eq!(client.next_ready(), Some(1));
    };
    (0..10).for_each(|_| round());
    let before = ALLOCATIONS.load(Ordering::Relaxed);
    (0..200).for_each(|_| round());
    // A result that arrives late may need one more slot.
    assert!(ALLOCATIONS.load(Ordering::Relaxed) - before < 10);
}

#[test]
fn a_child_process_gets_failures_that_name_the_fork() {
    extern "C" {
        fn fork() -> i32;
        fn waitpid(child: i32, status: &mut i32, options: i32) -> i32;
        fn _exit(status: i32) -> !;
    }
    let (client, shared) = (open(), maroon_client::AsyncClient::open(settings()).unwrap());
    let pending = client.submit(abacus::ADD, &count("fork", 1)).unwrap();
    let mut watch = client.watch(abacus::GET, &"fork".into()).unwrap();
    let held = shared.call(abacus::ADD_AND_WAIT, &count("held at a fork", 1));

    let child = unsafe { fork() };
    if child == 0 {
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
            assert_eq!(client.poll(Duration::MAX), 0);
            let refused = variant!(NoEffect, client.call(abacus::ADD, &count("fork", 1)));
            assert!(refused.message.contains("fork") && !refused.is_retryable);
            assert_eq!(client.submit(abacus::ADD, &count("fork", 1)).err().unwrap(), refused);
            assert_eq!(variant!(Unknown, pending.wait()), refused);
            assert_eq!(variant!(Unknown, held.wait()), refused);
            assert_eq!(variant!(Unknown, watch.wait().unwrap()), refused);
            assert!(watch.wait().is_none());
            assert_eq!(value(open().call(abacus::ADD, &count("fork", 10))), 10);
        }));
        unsafe { _exit(outcome.is_err().into()) }
    }
    let mut status = -1;
    assert_eq!((unsafe { waitpid(child, &mut status, 0) }, status), (child, 0));
    assert_eq!(value(pending.wait()), 11);
}
