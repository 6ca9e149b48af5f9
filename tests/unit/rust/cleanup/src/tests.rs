use super::maroon::test::Sandbox;
use super::maroon::Code;
use super::*;

fn sandbox() -> Sandbox {
    let mut app = Sandbox::with_crashes();
    app.mock(bank::RELEASE, Ok(Job::default()));
    app
}

fn notes(app: &mut Sandbox) -> String {
    app.call(jobs::LIST_NOTES, &Job::default()).unwrap().name
}

#[test]
fn cleanups_run_on_success() {
    for name in ["atOnce", "wait"] {
        let mut app = sandbox();
        assert_eq!(app.call(jobs::RUN, &job(name)), Ok(job(name)));
        assert_eq!(notes(&mut app), "cleanup");
        assert_eq!(app.requests(bank::RELEASE).len(), 1);
    }
}

#[test]
fn a_call_is_canceled_once() -> Result<()> {
    let mut app = sandbox();
    let call = app.begin(jobs::RUN, &job("wait"));
    let stop = Job { call: call.id(), ..Default::default() };
    assert_eq!([app.call(jobs::STOP, &stop)?.count, app.call(jobs::STOP, &stop)?.count], [1, 0]);
    assert_eq!(app.finish(call).unwrap_err().code(), Code::Canceled);
    assert_eq!(notes(&mut app), "undo,cleanup");
    Ok(())
}

#[test]
fn a_timeout_stops_reads_and_children_but_no_payment() {
    let mut app = sandbox();
    for name in ["timeQuote", "timeChild"] {
        assert_eq!(app.call(jobs::RUN, &job(name)).unwrap_err().code(), Code::DeadlineExceeded);
    }
    assert_eq!(notes(&mut app), "undo,cleanup");
    let call = app.begin(jobs::RUN, &job("timePay"));
    app.skip(5 * SECOND);
    app.respond(bank::PAY, 0, Ok(job("paid")));
    assert_eq!(app.finish(call), Ok(job("paid")));
}

#[test]
fn a_loop_outlives_the_limit_on_uncollected_calls() {
    for name in ["loseToTimer", "loseToRow", "failToJoin"] {
        let mut app = Sandbox::new();
        let request = Job { count: 2500, ..job(name) };
        assert_eq!(app.call(jobs::RUN, &request), Ok(request));
        app.log();
    }
}

#[test]
fn a_wait_commits_even_if_its_outcome_has_arrived() {
    for name in ["lateAnswer", "lateJoin", "lateTimeout", "lateAny"] {
        for count in [0, 1] {
            let mut app = sandbox();
            let error = app.call(jobs::RUN, &Job { count, ..job(name) }).unwrap_err();
            assert_eq!(
                (error.code(), &*notes(&mut app)),
                (Code::Aborted, "undo"),
                "{name} {count}"
            );
        }
    }
}

#[test]
fn a_converted_error_pauses_an_accepted_call() {
    let mut app = sandbox();
    let refusal = app.call(jobs::RUN, &job("parse")).unwrap_err();
    assert_eq!(refusal, Status::invalid_argument("invalid digit found in string"));

    let call = app.begin(jobs::RUN, &Job { count: 1, ..job("parse") });
    app.skip(5 * SECOND);
    assert!(format!("{:?}", app.paused(&call)).contains("invalid digit"));
    app.log();
}

/// test_rust.py also runs this without the strict checks.
#[test]
fn a_converted_error_fails_a_call_that_has_sent_no_write() {
    let is_strict = include_str!("../cleanup.proto").contains("(maroon.strict)");
    let harmless = ["Nothing", "Read", "ReadingChild", "UnsentWrite"];
    for before in harmless.iter().chain(&["Write", "OpenWrite", "Checkpoint"]) {
        let mut app = sandbox();
        app.mock(bank::QUOTE, Ok(Job::default()));
        app.mock(bank::PAY, Ok(Job::default()));
        let call = app.begin(jobs::RUN_IN_TURN, &job(&format!("parseAfter{before}")));
        app.skip(5 * SECOND);
        if is_strict || !harmless.contains(before) {
            assert!(format!("{:?}", app.paused(&call)).contains("invalid digit"), "{before}");
            app.log();
        } else {
            assert_eq!(app.paused(&call), None, "{before}");
            assert_eq!(app.finish(call).unwrap_err().code(), Code::InvalidArgument);
        }
    }
}

#[test]
fn a_lost_watch_pauses_the_call_unless_it_watches_again() {
    let mut app = sandbox();
    let request = Job { count: 1, ..job("loseWatch") };
    assert_eq!(app.call(jobs::RUN, &request), Ok(request));

    let call = app.begin(jobs::RUN, &job("loseWatch"));
    app.skip(5 * SECOND);
    assert!(format!("{:?}", app.paused(&call)).contains("another wait has ended a watch"));
    app.log();
}

#[test]
fn a_wait_pauses_the_call_only_if_its_row_has_vanished() -> Result<()> {
    let mut app = sandbox();
    app.call(jobs::RUN, &job("loseRow"))?;

    app.seed(&Note::default());
    let call = app.begin(jobs::RUN, &job("loseRow"));
    app.skip(5 * SECOND);
    assert!(format!("{:?}", app.paused(&call)).contains("deleted during a wait"));
    app.log();
    Ok(())
}

#[test]
fn secure_random_values_differ() -> Result<()> {
    let mut app = sandbox();
    assert_ne!(app.call(jobs::RUN, &job("draw"))?, app.call(jobs::RUN, &job("draw"))?);
    Ok(())
}
