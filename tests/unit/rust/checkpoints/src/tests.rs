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
