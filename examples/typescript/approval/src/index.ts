import { z } from "zod";
import {
  approvals,
  Code,
  type DecideRequest,
  Failure,
  id,
  mailer,
  type NextPendingRequest,
  type Proposal,
  type ProposalKey,
  proposals,
  State,
  type SubmitRequest,
} from "../gen";

const DAY_MS = 24 * 3600_000;
const REMINDER_MS = DAY_MS;
const DEADLINE_MS = 3 * DAY_MS;
const RETENTION_MS = 30 * DAY_MS;

const Submission = z.object({
  approver: z.email().max(64),
  title: z.string().trim().min(1).max(200),
  text: z.string().max(20_000),
  labels: z.map(z.string().regex(/^[a-z-]+$/), z.string().max(100)),
});

export async function submit(request: SubmitRequest): Promise<Proposal> {
  const { data, error } = Submission.safeParse(request);
  if (error) throw new Failure(Code.InvalidArgument, z.prettifyError(error));

  const key = { id: id() };
  proposals.insert({ ...key, ...data, state: State.Pending, submitted: new Date() });
  approvals.withdraw.onFailure(key);

  // Nothing awaits the mails, so a slow or failing mail service delays neither a decision nor the deadline.
  const mail = (prefix: string) =>
    mailer.send({ to: data.approver, subject: `${prefix}: ${data.title}`, body: data.text }).catch(console.warn);
  mail("Please decide");
  setTimeout(() => mail("Reminder"), REMINDER_MS);

  const decided = await proposals.until(key.id, ({ state }) => state !== State.Pending, DEADLINE_MS);
  return decided ?? close(getProposal(key), State.TimedOut);
}

export function decide({ id, approve, comment }: DecideRequest): Proposal {
  const proposal = getProposal({ id });
  if (proposal.state !== State.Pending) throw new Failure(Code.FailedPrecondition, `proposal ${id} is closed`);
  return close({ ...proposal, comment }, approve ? State.Approved : State.Rejected);
}

export function getProposal({ id }: ProposalKey): Proposal {
  const proposal = proposals.get(id);
  if (!proposal) throw new Failure(Code.NotFound, `no proposal ${id}`);
  return proposal;
}

export function nextPending({ approver }: NextPendingRequest): Proposal {
  const proposal = proposals.byApprover({ approver, state: State.Pending }).first();
  if (!proposal) throw new Failure(Code.NotFound, `nothing waits for ${approver}`);
  return proposal;
}

export function withdraw({ id }: ProposalKey): void {
  const proposal = proposals.get(id);
  if (proposal?.state === State.Pending) close(proposal, State.Withdrawn);
}

function close(proposal: Proposal, state: State): Proposal {
  return proposals.save({ ...proposal, state, deleteAt: new Date(Date.now() + RETENTION_MS) });
}
