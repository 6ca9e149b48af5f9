//! The application for the tests of the SDK.

mod generated;
mod inside;
#[cfg(test)]
mod tests;

use std::time::Duration;

use generated::maroon::{App, Result, Status, Task, FOREVER};
use generated::*;

fn check(name: &str, number: u32) -> Check {
    Check { name: name.into(), number }
}

fn seconds(count: u32) -> Duration {
    Duration::from_secs(count.into())
}

fn document(name: &str) -> Document {
    Document { name: name.into(), ..Default::default() }
}

impl Values for App {
    fn echo(request: Everything) -> Result<Everything> {
        Ok(request)
    }

    fn describe(request: Everything) -> Result<String> {
        let known = request.known.unwrap_or_default();
        let time = known.time.map(|time| time.to_string()).unwrap_or_default();
        let keys: Vec<_> = request.by_name.into_keys().collect();
        let millis = known.span.unwrap_or_default().as_millis() as u64;
        Ok(format!("{} {time} {millis} {}", request.text, keys.join(",")))
    }

    fn put(mut request: Document) -> Result<()> {
        request.overwrite();
        Ok(())
    }

    fn get(name: String) -> Result<Document> {
        Document::get(&name).ok_or_else(|| Status::not_found(name))
    }

    fn double(span: Duration) -> Result<Duration> {
        Ok(span * 2)
    }

    fn overflow(request: Check) -> Result<Bounded> {
        let mut value = Bounded::default();
        match request.name.as_str() {
            "text" => value.text = "x".repeat(21),
            "data" => value.data = vec![0; 4],
            "word" => value.words = vec!["12345".into()],
            "words" => value.words = vec![String::new(); 3],
            "chunk" => value.chunks = vec![vec![0; 3]],
            "chunks" => value.chunks = vec![vec![]; 3],
            "flags" => value.flags.extend([(1, true), (2, false)]),
            _ => value.text = request.name,
        }
        Ok(value)
    }

    fn r#type(request: Check) -> Result<String> {
        inside::run(&request.name, request.number)
    }

    fn caller(Caller { name, .. }: Caller) -> Result<String> {
        let caller = maroon::caller();
        let roles = caller.roles().collect::<Vec<_>>().join("+");
        Ok(format!("{} [{roles}] {} {:?}", caller.id(), caller.has(&name), caller.claim(&name)))
    }
}

fn numbers(responses: Vec<Check>) -> String {
    responses.iter().map(|response| response.number.to_string()).collect::<Vec<_>>().join(" ")
}

/// Reports three external calls in the order in which they finish, while a `join` runs in between.
fn race(task: &mut Task) -> Result<String> {
    let mut calls: Vec<_> = (0..3).map(|n| remote::ask::ask(task, &check("race", n))).collect();
    assert!(!calls[0].ready(task, seconds(1)) && task.wait_any(Duration::ZERO).is_none());
    let child = waits::child::ask(task, &check("", 60));
    let mut responses = task.join([child])?;
    while !calls.is_empty() {
        let event = task.wait_any(FOREVER);
        let position = calls.iter().position(|call| Some(call.event()) == event).unwrap();
        responses.push(calls.remove(position).answer(task)?);
    }
    Ok(numbers(responses))
}

/// Each round leaves thousands of free blocks below a live one, and a large one.
fn churn(task: &mut Task, rounds: u32) -> String {
    let mut kept = String::new();
    for _ in 0..rounds {
        let garbage: Vec<_> = (0..2000).map(|n| vec![0xa5u8; 1 + n % 100]).collect();
        let large = vec![0xa5u8; 1 << 20];
        kept = format!("{kept}x");
        maroon::log!(Debug, "{:p} {:p}", garbage.as_ptr(), large.as_ptr());
        drop((garbage, large));
        task.sleep(seconds(1));
    }
    kept
}

impl Waits for App {
    fn r#loop(task: &mut Task, Check { name, number }: Check) -> Result<String> {
        let start = maroon::now();
        match name.as_str() {
            "sleep" => {
                task.sleep_until(start - seconds(5));
                task.sleep_until(start + seconds(number));
                task.sleep(seconds(number));
                Ok(maroon::now().duration_since(start).as_secs().to_string())
            }
            "changed" => {
                let mut row = document("watched");
                let changed = row.changed(task, seconds(number));
                Ok(format!("{changed} {}", row.content.unwrap_or_default().text))
            }
            "watch" => {
                let events = [document("a").watch(task), document("b").watch(task)];
                Ok((task.wait_any(FOREVER) == Some(events[1])).to_string())
            }
            "join" => {
                let ask = |n| waits::child::ask(task, &check("", number - n));
                let children: Vec<_> = (0..number).map(ask).collect();
                Ok(numbers(task.join(children)?))
            }
            "fail" => {
                waits::put::on_failure(task, &document("compensated"));
                remote::ask::on_failure(task, &check("undo", 0));
                let slow = waits::child::ask(task, &check("", 1_000_000));
                let failing = waits::child::ask(task, &check("no luck", 1));
                Ok(numbers(task.join([slow, failing])?))
            }
            "caller" => {
                let before = maroon::caller();
                task.sleep(seconds(number));
                assert_eq!(before, maroon::caller());
                values::caller(task, &Caller { name: "b".into(), ..Default::default() })
            }
            "race" => race(task),
            "churn" => Ok(churn(task, number)),
            "child" => values::describe(task, &Everything { text: name, ..Default::default() }),
            _ => Ok(remote::ask(task, &check(&name, number))?.name),
        }
    }

    fn child(task: &mut Task, request: Check) -> Result<Check> {
        task.sleep(seconds(request.number));
        if request.name.is_empty() {
            Ok(request)
        } else {
            Err(Status::aborted(request.name))
        }
    }

    fn put(request: Document) -> Result<()> {
        <App as Values>::put(request)
    }
}
