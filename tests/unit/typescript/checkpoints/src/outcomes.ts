// Ways to receive an outcome, or not to. The mocks decline the payment "bad", and the read "bad" crashes.
import { bank, Code, Failure, jobs, sleep, withTimeout } from "../gen";

const BAD = { name: "bad" };
const pay = () => bank.pay({});
const declined = () => bank.pay(BAD);
const crashing = () => bank.look(BAD);
const never = () => sleep(1e9);
const helper = async <T>(call: Promise<T>) => await call;
const rethrow = (error: unknown) => Promise.reject(error);

async function withFinally(call: Promise<unknown>) {
  try {
    await call;
  } finally {
    console.debug("finally");
  }
}

async function late<T>(call: Promise<T>) {
  await sleep(10);
  return await call;
}

async function caught(call: Promise<unknown>) {
  try {
    await call;
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
  }
}

const refuse = () => Promise.reject(new Failure(Code.Aborted, "as planned"));

/** Each compensation gets the name in the call's response. */
async function copyName(call: Promise<{ name: string }>, count: number, ownBytes: number) {
  for (let i = 0; i < count; i++) bank.reverse.onFailureOf(call, { paidJob: { name: "x".repeat(ownBytes) } }, { paymentId: "name" });
  await call;
}

const PROGRAMS: Record<string, () => unknown> = {
  unawaited: () => void declined(),
  chained: () => void declined().then(console.log).finally(Date.now),
  inHelper: () => void helper(helper(declined())),
  inFinally: () => void withFinally(declined()),
  lostRace: () => Promise.race([helper(declined()), Promise.resolve()]),
  lostAny: () => void Promise.any([declined()]),
  rethrown() {
    const call = declined();
    void [call.catch(rethrow), call.catch(rethrow)];
  },
  silenced: () => void declined().catch(() => undefined),
  caughtLate: () => caught(late(declined())),
  awaitedLate: () => late(pay()),
  wonRace: () => Promise.race([pay(), pay()]),
  pendingAll: () => Promise.race([Promise.all([pay(), pay(), bank.count({}), never()]), sleep(10)]),
  failedAll: () => caught(Promise.all([pay(), late(declined())])),
  nestedAll: () => Promise.all([1, bank.count({}), Promise.allSettled([pay(), declined(), bank.count({})])]),
  unawaitedCrash: () => void helper(crashing()),
  caughtCrash: () => caught(late(crashing())),
  settledCrash: () => Promise.allSettled([crashing(), crashing(), sleep(10)]),

  crash: crashing,
  lateCrash: () => late(crashing()),
  helperCrash: () => late(helper(crashing().then(({ name }) => name))),
  allCrash: () => late(Promise.all([pay(), crashing(), crashing()])),
  anyCrash: () => Promise.any([crashing(), crashing(), late(declined())]),
  rethrownCrash: () => withFinally(crashing().catch(rethrow)),
  limitedCrash: () => withTimeout(crashing(), 100_000),
  lateLimitedCrash: () => late(helper(withTimeout(crashing(), 100_000))),

  translatedLate: () => late(declined().catch(refuse)),
  allDeclined: () => Promise.any([declined().catch(refuse), declined()]),

  longCopy: () => copyName(pay(), 1, 600_000),
  manyCopies: () => copyName(jobs.child({ name: "x".repeat(500_000) }), 9, 0),

  async many() {
    const kept = pay();
    for (let i = 0; i < 1100; i++) await Promise.race([pay(), pay()]);
    await kept;
  },
  wide: () => Promise.all(Array.from({ length: 1000 }, () => bank.pay({ name: "x".repeat(200) }))),
  async attached() {
    const charge = bank.charge({});
    bank.reverse.onFailureOf(charge, { paidJob: { count: 3 } }, { paymentId: "paidJob.name" });
    bank.release.onFailureOf(jobs.child({ name: "child", count: 2 }), {}, { name: "name", count: "count" });
    bank.release.onFailureOf(declined(), {});
    await late(charge);
    throw new Failure(Code.Aborted, "as planned");
  },
  attachedToHelper: () => bank.release.onFailureOf(helper(pay()), {}),
  mistyped() {
    // @ts-expect-error: a misspelled source
    bank.release.onFailureOf(bank.charge({}), {}, { name: "paidJob.nam" });
    // @ts-expect-error: another type
    bank.release.onFailureOf(pay(), {}, { name: "count" });
    // @ts-expect-error: a durable child
    bank.release.onFailureOf(jobs.repeat({}), {});
  },
};

/** Each program either returns, or sets a checkpoint and counts the inherited calls. */
export const OUTCOMES: Record<string, () => unknown> = {};
for (const [name, program] of Object.entries(PROGRAMS)) {
  OUTCOMES[name] = async () => [await program(), await sleep(1000)];
  OUTCOMES[`${name} checkpoint`] = async () => [await OUTCOMES[name](), jobs.gather.continueWith({ name: "count" })];
}
