//! Runs the programs in $PLANS, and writes what happened to $REPORT. agreement.py describes both.
use std::{env, fs};

use super::maroon::test::Sandbox;
use super::*;

fn parse(op: &str) -> Op {
    let words: Vec<u32> = op.split(',').map(|word| word.parse().unwrap()).collect();
    Op { kind: (words[0] as i32).into(), a: words[1], b: words[2] }
}

#[test]
fn report() -> Result<()> {
    let mut app = Sandbox::new();
    let mut report = Vec::new();
    for method in [provider::PAY, provider::REFUND, provider::MISROUTE] {
        app.mock(method, Ok(Nothing {}));
    }
    app.mock(provider::DECLINE, Err(Status::failed_precondition("declined")));
    for (program, line) in
        (0..).zip(fs::read_to_string(env::var("PLANS").unwrap()).unwrap().lines())
    {
        let ops = line.split(' ').map(parse).collect();
        report.push(match app.call(plays::RUN, &Plan { program, start: 0, ops }) {
            Ok(_) => format!("result {program} 0"),
            Err(status) => format!(
                "result {program} {} {}",
                status.code() as u32,
                status.message().lines().next().unwrap()
            ),
        });
    }
    app.skip(Duration::from_secs(60));
    for number in (0..).step_by(100) {
        let page = app.call(plays::TRACE, &Event { number, ..Default::default() })?.events;
        if page.is_empty() {
            break;
        }
        for Event { program, op, phase, value, .. } in page {
            report.push(format!("event {program} {op} {} {value}", i32::from(phase)));
        }
    }
    for (name, method) in
        [("pay", provider::PAY), ("decline", provider::DECLINE), ("refund", provider::REFUND)]
    {
        for Effect { program, op, .. } in app.requests(method) {
            report.push(format!("{name} {program} {op}"));
        }
    }
    fs::write(env::var("REPORT").unwrap(), report.join("\n")).unwrap();
    Ok(())
}
