use super::maroon::test::Sandbox;
use super::*;

fn sandbox() -> Sandbox {
    let mut app = Sandbox::with_crashes();
    app.mock(bank::REFUND, Ok(Job::default()));
    app
}

#[test]
fn errors_compensate() {
    for name in ["fail", "declined"] {
        let mut app = sandbox();
        app.mock(bank::PAY, Err(Status::failed_precondition("declined")));
        assert!(app.call(jobs::RUN, &job(name)).is_err());
        assert_eq!(app.requests(bank::REFUND).len(), 1);
    }
}

#[test]
fn a_panic_pauses_the_call() {
    let mut app = sandbox();
    let call = app.begin(jobs::RUN, &job("bug"));
    app.skip(Duration::from_secs(3600));
    assert!(app.log().contains("call paused"));
    assert!(app.is_waiting(&call) && app.requests(bank::REFUND).is_empty());
}

#[test]
fn calls_are_inherited() {
    let mut app = sandbox();
    app.mock_with(bank::PAY, Ok);
    let result = app.call(jobs::SCATTER, &Job { count: 7, ..Default::default() });
    assert_eq!(result, Ok(Job { name: "child,first,second".into(), count: 7 }));
    assert_eq!(app.call(jobs::REPEAT, &Job { count: 3, ..Default::default() }), Ok(job("done")));
}

#[test]
fn a_crashed_read_pauses_the_call_until_a_retry_succeeds() {
    let mut app = sandbox();
    app.mock(bank::LOOK, Err(Status::internal("crashed")));
    let call = app.begin(jobs::RUN, &job("crash"));
    app.skip(Duration::from_secs(10));
    assert!(app.paused(&call).unwrap().contains("crashed"));
    app.mock(bank::LOOK, Ok(job("healed")));
    assert_eq!(app.finish(call), Ok(job("healed")));
}

#[test]
fn a_timeout_ends_the_retries_of_a_crashed_read() {
    let mut app = sandbox();
    app.mock(bank::LOOK, Err(Status::internal("crashed")));
    let call = app.begin(jobs::RUN, &job("limit"));
    app.skip(Duration::from_secs(95));
    assert!(app.paused(&call).is_some());
    app.skip(Duration::from_secs(10));
    assert_eq!(app.requests(bank::REFUND).len(), 1);
}

#[test]
fn an_attached_compensation_gets_a_nested_field() {
    let mut app = sandbox();
    app.mock(bank::CHARGE, Ok(Receipt { paid_job: Some(job("p-1")), ..Default::default() }));
    app.mock(bank::REVERSE, Ok(Job::default()));
    assert_eq!(app.call(jobs::RUN, &job("attached")), Err(Status::aborted("as planned")));
    assert_eq!(app.requests(bank::REVERSE)[0].payment_id, "p-1");
}

#[test]
fn dropped_calls_make_room_and_their_errors_are_logged() {
    let mut app = Sandbox::new();
    app.mock_with(bank::PAY, |job| match job.count {
        0 | 1099 => Err(Status::not_found("declined")),
        _ => Ok(job),
    });
    assert_eq!(app.call(jobs::RUN, &job("many")), Ok(job("many")));
    assert_eq!(app.log().matches("never received").count(), 2);
}
