//! Bugs, checkpoints and inherited calls. The schema is that of the test in TypeScript.
mod generated;
#[cfg(test)]
mod tests;

use std::time::Duration;

use generated::maroon::{App, Result, Status, Task};
use generated::*;

fn job(name: &str) -> Job {
    Job { name: name.into(), ..Default::default() }
}

impl Jobs for App {
    fn daily(request: Nothing) -> Result<Nothing> {
        Ok(request)
    }

    fn run(task: &mut Task, request: Job) -> Result<Job> {
        bank::refund::on_failure(task, &request);
        task.sleep(Duration::from_secs(1));
        match request.name.as_str() {
            "declined" => bank::pay(task, &request),
            "crash" => bank::look(task, &request),
            "limit" => bank::look::ask(task, &request).with_timeout(task, Duration::from_secs(100)),
            "attached" => {
                let charge = bank::charge::ask(task, &request);
                let name = Receipt::FIELD_PAID_JOB.then(Job::FIELD_NAME);
                let fields = [Receipt::FIELD_PAYMENT_ID.copy_of(name)];
                bank::reverse::on_failure_of(task, &charge, &Receipt::default(), &fields);
                charge.answer(task)?;
                Err(Status::aborted("as planned"))
            }
            "many" => {
                for number in 0..1100 {
                    let _ = bank::pay::ask(task, &Job { count: number, ..Default::default() });
                    task.sleep(Duration::from_secs(1));
                }
                Ok(request)
            }
            _ => Self::child(request),
        }
    }

    fn scatter(task: &mut Task, request: Job) -> Result<Job> {
        let _ = bank::pay::ask(task, &job("first"));
        let _ = jobs::child::ask(task, &job("child"));
        let _ = bank::pay::ask(task, &job("second"));
        jobs::gather::continue_with(task, &request)
    }

    fn gather(task: &mut Task, request: Job) -> Result<Job> {
        let mut calls = jobs::child::inherited(task);
        calls.extend(bank::pay::inherited(task));
        let names: Vec<String> = task.join(calls)?.into_iter().map(|job| job.name).collect();
        Ok(Job { name: names.join(","), count: request.count })
    }

    fn repeat(task: &mut Task, request: Job) -> Result<Job> {
        match request.count {
            0 => Ok(job("done")),
            count => jobs::repeat::continue_with(task, &Job { count: count - 1, ..request }),
        }
    }

    fn child(request: Job) -> Result<Job> {
        assert!(request.name != "bug", "a typo");
        match request.name.as_str() {
            "fail" => Err(Status::internal("as planned")),
            _ => Ok(request),
        }
    }
}
