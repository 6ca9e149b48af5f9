//! Cleanups, cancellations, timeouts and races. The schema is that of the test in TypeScript.
mod generated;
#[cfg(test)]
mod tests;

use std::time::Duration;

use generated::maroon::{App, Result, Status, Task};
use generated::*;

const SECOND: Duration = Duration::from_secs(1);

fn job(name: &str) -> Job {
    Job { name: name.into(), ..Default::default() }
}

/// Registers a compensation, and then waits for a child that has already failed.
fn receive_late(task: &mut Task, name: &str, is_joining: bool) -> Result<Job> {
    let failed = jobs::run::ask(task, &job("fail"));
    let slow = jobs::run::ask(task, &job("sleep"));
    if is_joining {
        task.join([slow])?;
    } else {
        slow.answer(task)?;
    }

    jobs::write::on_failure(task, &job("undo"));
    match name {
        "lateAnswer" => failed.answer(task),
        "lateJoin" => task.join([failed]).map(|_| Job::default()),
        "lateTimeout" => failed.with_timeout(task, SECOND),
        _ => task.wait_any(SECOND).map_or(Ok(Job::default()), |_| failed.answer(task)),
    }
}

/// Fails with a converted error, after the call that the job's name ends with.
fn parse_after(task: &mut Task, request: &Job) -> Result<Job> {
    match request.name.trim_start_matches("parseAfter") {
        "Read" => drop(bank::quote(task, request)?),
        "ReadingChild" => drop(jobs::list_notes(task, request)?),
        "UnsentWrite" => assert!(!bank::pay::ask(task, request).ready(task, Duration::ZERO)),
        "Write" => drop(bank::pay(task, request)?),
        "OpenWrite" => assert!(!jobs::run::ask(task, &job("sleep")).ready(task, SECOND / 2)),
        "Checkpoint" => {
            drop(bank::pay::ask(task, request));
            return jobs::run::continue_with(task, &job("parseAfterInheritedWrite"));
        }
        "InheritedWrite" => assert_eq!(bank::pay::inherited(task).len(), 1),
        _ => {}
    }
    Ok(Job { count: request.name.parse()?, ..Default::default() })
}

impl Jobs for App {
    fn run(task: &mut Task, request: Job) -> Result<Job> {
        match request.name.as_str() {
            "atOnce" | "wait" => {
                jobs::write::on_end(task, &job("cleanup"));
                jobs::write::on_failure(task, &job("undo"));
                bank::release::on_end(task, &request);
                if request.name == "wait" {
                    task.sleep(10 * SECOND);
                }
            }
            "timeQuote" => return bank::quote::ask(task, &request).with_timeout(task, SECOND),
            "timePay" => return bank::pay::ask(task, &request).with_timeout(task, SECOND),
            "timeChild" => return jobs::run::ask(task, &job("wait")).with_timeout(task, SECOND),
            "loseToTimer" => {
                for _ in 0..request.count {
                    assert!(!jobs::run::ask(task, &job("sleep")).ready(task, SECOND / 2));
                }
            }
            "loseToRow" => {
                for _ in 0..request.count {
                    let note = Note::get_or_default(Note::count() as u32);
                    let written = note.watch(task);
                    drop(jobs::write::ask(task, &request));
                    while task.wait_any(SECOND) != Some(written) {
                        if Note::get(note.id).is_some() {
                            break;
                        }
                    }
                }
            }
            "failToJoin" => {
                for _ in 0..request.count {
                    let calls = ["fail", "sleep"].map(|name| jobs::run::ask(task, &job(name)));
                    assert!(task.join(calls).is_err());
                    task.sleep(SECOND / 2);
                }
            }
            name if name.starts_with("late") => return receive_late(task, name, request.count > 0),
            "parse" => {
                for _ in 0..request.count {
                    task.sleep(SECOND);
                }
                request.name.parse::<u32>()?;
            }
            name if name.starts_with("parseAfter") => return parse_after(task, &request),
            "loseWatch" => {
                let note = Note::get_or_default(0);
                note.watch(task);
                jobs::write(task, &request)?;
                if request.count > 0 {
                    note.watch(task);
                }
                assert!(task.wait_any(SECOND).is_some());
            }
            "loseRow" => {
                let mut note = Note::get_or_default(request.count);
                Note::delete(note.id);
                note.changed(task, SECOND);
            }
            "draw" => return Ok(job(&format!("{:?}", maroon::secure_random::<16>()))),
            "sleep" => task.sleep(SECOND),
            _ => return Err(Status::aborted("as planned")),
        }
        Ok(request)
    }

    fn run_in_turn(task: &mut Task, request: Job) -> Result<Job> {
        Self::run(task, request)
    }

    fn run_by_count(task: &mut Task, request: Job) -> Result<Job> {
        Self::run(task, request)
    }

    fn write(request: Job) -> Result<Job> {
        Note { id: Note::count() as u32, text: request.name, ..Default::default() }.insert();
        Ok(Job::default())
    }

    fn stop(request: Job) -> Result<Job> {
        Ok(Job { count: maroon::cancel(request.call).into(), ..Default::default() })
    }

    fn list_notes(_: Job) -> Result<Job> {
        let texts: Vec<_> = (0..).map_while(Note::get).map(|note| note.text).collect();
        Ok(job(&texts.join(",")))
    }
}
