"""Queues in `maroonctl app test`: limits, a full backlog as code sees it, and a schedule. usage: queue_languages.py c|rust|ts"""
import sys

from lib import cluster as c
from lib import maroonctl, rust, scenario, typescript

PROTO = """syntax = "proto3";
package mail.v1;
import "maroon/options.proto";
option (maroon.semantics) = 2;
message Letter { uint32 tenant = 1; uint32 count = 2; }
message Nothing {}
message Start { option (maroon.table) = {key: "number"}; uint64 number = 1; }
service Mail {
  // Takes a second.
  rpc Send(Letter) returns (Letter) { option (maroon.durable) = true; option (maroon.queue) = {key: "tenant" concurrency: 2 backlog: 3}; }
  rpc Digest(Nothing) returns (Nothing) {
    option (maroon.durable) = true; option (maroon.every) = "* * * * *"; option (maroon.queue) = {rate: "1/h"};
  }
  // Both start `count` letters, and return how many were accepted.
  rpc Post(Letter) returns (Letter);
  rpc Gather(Letter) returns (Letter) { option (maroon.durable) = true; }
  rpc Started(Nothing) returns (Letter) { option idempotency_level = NO_SIDE_EFFECTS; }
}
"""

FILES = {"ts": {"src/index.ts": """import { Code, Failure, mail, sleep, starts } from "../gen";
import type { Letter } from "../gen";

const isFull = (error: unknown) =>
  error instanceof Failure && error.code === Code.ResourceExhausted && error.message.includes("its backlog is 3");

export function digest() {
  starts.insert({ number: BigInt(starts.count()) });
  return {};
}
export async function send() {
  digest();
  await sleep(1000);
  return {};
}
export function post(letter: Letter) {
  let count = 0;
  try {
    for (; count < letter.count; count++) mail.send.begin(letter);
  } catch (error) {
    if (!isFull(error)) throw error;
  }
  return { count };
}
export async function gather(letter: Letter) {
  const outcomes = await Promise.allSettled(Array.from({ length: letter.count }, () => mail.send(letter)));
  return { count: outcomes.filter((outcome) => outcome.status === "fulfilled" || !isFull(outcome.reason)).length };
}
export const started = () => ({ count: Number(starts.count()) });
""", "test/mail.test.ts": """import assert from "node:assert/strict";
import { test } from "node:test";
import { Code, start } from "../gen/testing";

test("queues", async (t) => {
  const { mail, sandbox } = await start(t, { crash: true });
  const started = async () => (await mail.started({})).count;
  assert.equal((await mail.post({ tenant: 1, count: 9 })).count, 5);
  await assert.rejects(mail.send({ tenant: 1 }), { code: Code.ResourceExhausted });
  assert.equal(await started(), 2);
  await sandbox.skip(1500);
  assert.equal(await started(), 4);
  assert.equal((await mail.gather({ tenant: 2, count: 9 })).count, 5);
  await sandbox.skip(90 * 60_000);
  assert.equal(await started(), 12);
});
"""}, "rust": {"src/lib.rs": """mod generated;
#[cfg(test)]
mod tests;

use generated::maroon::{App, Code, Result, Task};
use generated::*;

fn is_accepted<T>(outcome: Result<T>) -> bool {
    !matches!(outcome, Err(error) if error.code() == Code::ResourceExhausted && error.message().contains("its backlog is 3"))
}

impl Mail for App {
    fn digest(_: &mut Task, _: Nothing) -> Result<Nothing> {
        Start { number: Start::count() as u64, ..Default::default() }.insert();
        Ok(Nothing {})
    }
    fn send(task: &mut Task, letter: Letter) -> Result<Letter> {
        Self::digest(task, Nothing {})?;
        task.sleep(std::time::Duration::from_secs(1));
        Ok(letter)
    }
    fn post(letter: Letter) -> Result<Letter> {
        let count = (0..letter.count).filter(|_| is_accepted(mail::send::begin(&letter))).count();
        Ok(Letter { count: count as u32, ..letter })
    }
    fn gather(task: &mut Task, letter: Letter) -> Result<Letter> {
        let calls: Vec<_> = (0..letter.count).map(|_| mail::send::ask(task, &letter)).collect();
        let count = calls.into_iter().map(|call| is_accepted(call.answer(task)) as u32).sum();
        Ok(Letter { count, ..letter })
    }
    fn started(_: Nothing) -> Result<Letter> {
        Ok(Letter { tenant: 0, count: Start::count() as u32 })
    }
}
""", "src/tests.rs": """use std::time::Duration;

use super::maroon::test::Sandbox;
use super::*;

#[test]
fn queues() -> Result<()> {
    let mut app = Sandbox::new();
    assert_eq!(app.call(mail::POST, &Letter { tenant: 1, count: 9 })?.count, 5);
    assert!(!is_accepted(app.call(mail::SEND, &Letter { tenant: 1, count: 0 })));
    assert_eq!(app.call(mail::STARTED, &Nothing {})?.count, 2);
    app.skip(Duration::from_millis(1500));
    assert_eq!(app.call(mail::STARTED, &Nothing {})?.count, 4);
    assert_eq!(app.call(mail::GATHER, &Letter { tenant: 2, count: 9 })?.count, 5);
    app.skip(Duration::from_secs(90 * 60));
    assert_eq!(app.call(mail::STARTED, &Nothing {})?.count, 12);
    Ok(())
}
"""}, "c": {"mail.c": """#include "mail.h"

enum mrn_code mail_digest(struct mrn_task *task, const struct mail_nothing *request, struct mail_nothing *response) {
    mail_start_insert(&(struct mail_start){.number = mail_start_count()});
    return MRN_CODE_OK;
}
enum mrn_code mail_send(struct mrn_task *task, const struct mail_letter *request, struct mail_letter *response) {
    mail_digest(task, NULL, NULL);
    mrn_sleep(task, MRN_SECOND);
    return MRN_CODE_OK;
}
enum mrn_code mail_post(const struct mail_letter *request, struct mail_letter *response) {
    for (uint32_t i = 0; i < request->count; i++)
        response->count += mail_send_begin(request) != 0;
    return MRN_CODE_OK;
}
enum mrn_code mail_gather(struct mrn_task *task, const struct mail_letter *request, struct mail_letter *response) {
    uint32_t places[9];
    struct mail_letter sent;
    for (uint32_t i = 0; i < request->count; i++)
        places[i] = mail_send_ask(task, request);
    for (uint32_t i = 0; i < request->count; i++)
        response->count += mail_send_answer(task, places[i], &sent) != MRN_CODE_RESOURCE_EXHAUSTED;
    return MRN_CODE_OK;
}
enum mrn_code mail_started(const struct mail_nothing *request, struct mail_letter *response) {
    response->count = (uint32_t)mail_start_count();
    return MRN_CODE_OK;
}
""", "mail_test.c": """#include "mail.h"

#include <maroon/test.h>

static uint32_t started(void) {
    struct mail_letter letter;
    mrn_call(mail_started, &(struct mail_nothing){0}, &letter);
    return letter.count;
}

MRN_TEST(queues) {
    struct mail_letter letter, first = {.tenant = 1, .count = 9}, second = {.tenant = 2, .count = 9};
    mrn_check(mrn_call(mail_post, &first, &letter) == MRN_CODE_OK && letter.count == 5);
    mrn_check_code(mrn_await(mail_send, mrn_begin(mail_send, &first), &letter), MRN_CODE_RESOURCE_EXHAUSTED);
    mrn_check(started() == 2);
    mrn_time_skip(3 * MRN_SECOND / 2);
    mrn_check(started() == 4);
    mrn_check(mrn_await(mail_gather, mrn_begin(mail_gather, &second), &letter) == MRN_CODE_OK && letter.count == 5);
    mrn_time_skip(90 * 60 * MRN_SECOND);
    mrn_check(started() == 12);
}
"""}}


def run(cluster):
    if LANGUAGE == "ts":
        (cluster.workdir / "node_modules").symlink_to(PACKAGES)
    maroonctl.run("app", "new", "mail", "--lang", LANGUAGE, cwd=cluster.workdir)
    for name, text in {"mail.proto": PROTO, **FILES[LANGUAGE]}.items():
        (cluster.workdir / "mail" / name).write_text(text)
    print(maroonctl.run("app", "test", "mail", cwd=cluster.workdir).stdout)


if __name__ == "__main__":
    LANGUAGE = sys.argv[1]
    if LANGUAGE == "ts":
        PACKAGES = typescript.download(c.BUILD)
    if LANGUAGE == "rust":
        rust.need_toolchain()
    scenario.main(run, programs=(c.CTL,), root=False)
