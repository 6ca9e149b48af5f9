"""An application in C whose first version has a bug after every wait, for scenarios that repair durable calls."""
import pathlib

from . import maroonctl

SERVICE = "buggy.v1.Jobs"

PROTO = """syntax = "proto3";
package buggy.v1;
import "google/api/annotations.proto";
import "maroon/options.proto";
option (maroon.semantics) = 2;

message Job { uint32 id = 1; uint32 count = 2; }
message Done { option (maroon.table) = {key: "id"}; uint32 id = 1; }
service Jobs {
  // Starts `count` calls of Work.
  rpc Start(Job) returns (Job);
  rpc Work(Job) returns (Job) { option (maroon.durable) = true; }
  rpc Queued(Job) returns (Job) { option (maroon.durable) = true; option (maroon.queue) = {concurrency: 1}; }
  // Pays, and continues with Finish. With a count, it waits for the payment first, and so is not restartable.
  // It cannot move either, because version 2 pays another count.
  rpc Order(Job) returns (Job) { option (maroon.durable) = true; }
  rpc Finish(Job) returns (Job) { option (maroon.durable) = true; }
  rpc Other(Job) returns (Done) { option (maroon.durable) = true; }
  rpc Count(Job) returns (Job) { option idempotency_level = NO_SIDE_EFFECTS; }
}
service Bank {
  option (maroon.external) = true;
  rpc Pay(Job) returns (Job) { option (google.api.http) = {post: "/vVERSION/pay" body: "*"}; }
  rpc Refund(Job) returns (Job) { option (google.api.http) = {post: "/vVERSION/refund" body: "*"}; }
}
"""

SOURCE = """#include "buggy.h"

static void finish(const struct buggy_job *job) {
    buggy_done_insert(&(struct buggy_done){.id = job->id});
    if (VERSION == 1)
        __builtin_trap();
}

enum mrn_code jobs_start(const struct buggy_job *job, struct buggy_job *response) {
    for (response->id = job->id; response->id < job->id + job->count; response->id++)
        jobs_work_begin(response);
    return MRN_CODE_OK;
}

enum mrn_code jobs_work(struct mrn_task *task, const struct buggy_job *job, struct buggy_job *response) {
    mrn_sleep(task, 1000);
    finish(job);
    *response = *job;
    return MRN_CODE_OK;
}

enum mrn_code jobs_queued(struct mrn_task *task, const struct buggy_job *job, struct buggy_job *response) {
    (void)response;
    return jobs_work_continue_with(task, job);
}

enum mrn_code jobs_order(struct mrn_task *task, const struct buggy_job *job, struct buggy_job *response) {
    bank_refund_on_failure(task, job);
    uint32_t payment = bank_pay_ask(task, &(struct buggy_job){job->id, job->count * VERSION});
    if (job->count == 0)
        return jobs_finish_continue_with(task, job);
    enum mrn_code code = bank_pay_answer(task, payment, response);
    finish(job);
    return code;
}

enum mrn_code jobs_finish(struct mrn_task *task, const struct buggy_job *job, struct buggy_job *response) {
    uint32_t payment;
    if (bank_pay_inherited(task, &payment, 1) != 1)
        return mrn_fail(MRN_CODE_DATA_LOSS, "the payment is lost");
    enum mrn_code code = bank_pay_answer(task, payment, response);
    finish(job);
    response->count = job->count;
    return code;
}

enum mrn_code jobs_other(struct mrn_task *task, const struct buggy_job *job, struct buggy_done *response) {
    (void)response;
    return jobs_work_continue_with(task, job);
}

enum mrn_code jobs_count(const struct buggy_job *job, struct buggy_job *response) {
    (void)job;
    response->count = (uint32_t)buggy_done_count();
    return MRN_CODE_OK;
}
"""


def write(parent: pathlib.Path, version: int) -> pathlib.Path:
    """Returns the project's folder."""
    folder = parent / "buggy"
    if not folder.exists():
        maroonctl.run("app", "new", "buggy", cwd=parent)
        (folder / "buggy_test.c").unlink()
    for name, text in (("buggy.proto", PROTO), ("buggy.c", SOURCE)):
        (folder / name).write_text(text.replace("VERSION", str(version)))
    return folder
