mod generated;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use generated::maroon::{App, Result, Status, Task};
use generated::*;

fn now_us() -> u64 {
    maroon::now().unix_micros() as u64
}

fn record(program: u32, op: u32, phase: Phase, value: u32) {
    let (number, call, time_us) = (Event::count() as u32, maroon::id(), now_us());
    Event { number, program, op, phase, value, version: 1, call, time_us, ..Default::default() }
        .insert();
}

fn change(mut cell: Cell) {
    cell.touches += 1;
    cell.save();
    record(cell.program, cell.number, Phase::Touched, 0);
}

impl Plays for App {
    fn run(task: &mut Task, plan: Plan) -> Result<Nothing> {
        let program = plan.program;
        let mut calls = BTreeMap::new();
        for op in plan.start.. {
            let Op { kind, a, b } = plan.ops[op as usize];
            let time = Duration::from_millis(b.into());
            let effect = Effect { program, op, ..Default::default() };
            let other = || Plan { start: a, ..plan.clone() };
            let mut cell = Cell::get_or_default(program, a);
            let mut value = 0;
            record(program, op, Phase::Started, 0);
            match kind {
                Kind::Fail if a != 0 => panic!("a bug"),
                Kind::Fail => return Err(Status::out_of_range("as planned")),
                Kind::Sleep => task.sleep(time),
                Kind::Wait => value = cell.changed(task, time).into(),
                Kind::Until => {
                    while cell.touches < 2 && cell.changed(task, time) {}
                    value = (cell.touches >= 2).into();
                }
                Kind::Touch => change(cell),
                Kind::Update => {
                    task.sleep(time);
                    change(cell);
                }
                Kind::Pay => {
                    let asks =
                        [provider::pay::ask, provider::decline::ask, provider::misroute::ask];
                    calls.insert(op, asks[a as usize](task, &effect));
                }
                Kind::Child => {
                    calls.insert(op, plays::run::ask(task, &other()));
                }
                Kind::Begin => {
                    plays::run::later(time, &other());
                }
                Kind::Join => match calls.remove(&a).unwrap().answer(task) {
                    Err(status) if b != 0 => return Err(status),
                    Err(status) => value = status.code() as u32,
                    Ok(_) => {}
                },
                Kind::Race => {
                    let watch = cell.watch(task);
                    value = task.wait_any(time).map_or(0, |event| 1 + u32::from(event != watch));
                }
                Kind::Undo => {
                    let time_us = now_us() + u64::from(b) * 1000;
                    plays::undo::on_failure(task, &Effect { time_us, ..effect });
                }
                Kind::Refund => provider::refund::on_failure(task, &effect),
                _ => break,
            }
            record(program, op, Phase::Finished, value);
        }
        Ok(Nothing {})
    }

    fn undo(effect: Effect) -> Result<Nothing> {
        if now_us() < effect.time_us {
            return Err(Status::unavailable("not yet"));
        }
        record(effect.program, effect.op, Phase::Undone, 0);
        Ok(Nothing {})
    }

    fn touch(effect: Effect) -> Result<Nothing> {
        change(Cell::get_or_default(effect.program, effect.op));
        Ok(Nothing {})
    }

    fn trace(from: Event) -> Result<Events> {
        Ok(Events { events: (from.number..).take(100).map_while(Event::get).collect() })
    }
}
