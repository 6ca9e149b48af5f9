import { Decimal } from "decimal.js";
import {
  billing,
  type ChangePlanRequest,
  Code,
  type Cycle,
  Failure,
  id,
  type Invoice,
  invoices,
  type ListInvoicesRequest,
  type ListInvoicesResponse,
  payments,
  sleepUntil,
  Status,
  type SubscribeRequest,
  type Subscription,
  type SubscriptionKey,
  subscriptions,
} from "../gen";

const DAY_MS = 24 * 3600_000;
const TRIAL_MS = 14 * DAY_MS;
const ATTEMPT_DAYS = [0, 1, 4, 9]; // after the invoice
const PRICES = new Map([
  ["basic", new Decimal("9.99")],
  ["pro", new Decimal("29.99")],
]);

export function subscribe({ customer, plan }: SubscribeRequest): Subscription {
  if (!PRICES.has(plan)) throw unknownPlan(plan);
  const trialEnd = new Date(Date.now() + TRIAL_MS);
  billing.renew.begin({ id: id(), trialEnd });
  return subscriptions.insert({
    id: id(),
    customer,
    plan,
    status: Status.Trial,
    periodStart: new Date(),
    periodEnd: trialEnd,
    balance: "0.00",
  });
}

export function changePlan({ id, plan }: ChangePlanRequest): Subscription {
  const subscription = getSubscription({ id });
  if (subscription.status === Status.Canceled) throw new Failure(Code.FailedPrecondition, "the subscription has ended");
  const difference = priceOf(plan).minus(priceOf(subscription.plan));
  const balance = difference.times(unusedShare(subscription)).plus(subscription.balance);
  return subscriptions.save({ ...subscription, plan, balance: balance.toFixed(2) });
}

export function cancel(key: SubscriptionKey): Subscription {
  return subscriptions.save({ ...getSubscription(key), status: Status.Canceled });
}

export function getSubscription({ id }: SubscriptionKey): Subscription {
  const subscription = subscriptions.get(id);
  if (!subscription) throw new Failure(Code.NotFound, `no subscription ${id}`);
  return subscription;
}

export function listInvoices({ customer, pageToken }: ListInvoicesRequest): ListInvoicesResponse {
  const { rows, nextPageToken } = invoices.byCustomer({ customer }, { reverse: true }).page(100, pageToken);
  return { invoices: rows, nextPageToken };
}

// Each of these three methods waits first, then acts, and ends with a checkpoint. So the call takes up new code
// every month, and if a bug pauses it, `maroonctl task repair` can always continue it.

export async function renew(cycle: Cycle): Promise<void> {
  const periodStart = addMonths(cycle.trialEnd!, cycle.month);
  await sleepUntil(periodStart);

  const subscription = getSubscription(cycle);
  if (subscription.status === Status.Canceled) return;
  const due = priceOf(subscription.plan).plus(subscription.balance);
  subscriptions.save({
    ...subscription,
    status: Status.Active,
    periodStart,
    periodEnd: addMonths(cycle.trialEnd!, cycle.month + 1),
    balance: Decimal.min(due, 0).toFixed(2),
  });
  if (due.lte(0)) return renewNextMonth(cycle);

  invoices.insert({
    subscription: cycle.id,
    number: cycle.month + 1,
    customer: subscription.customer,
    issued: new Date(),
    amount: due.toFixed(2),
  });
  return billing.collect.continueWith(cycle);
}

export async function collect(cycle: Cycle): Promise<void> {
  const { issued, customer, amount } = invoiceOf(cycle);
  await sleepUntil(issued!.getTime() + ATTEMPT_DAYS[cycle.attempt] * DAY_MS);

  if (getSubscription(cycle).status === Status.Canceled) return;
  void payments.charge({ customer, amount });
  return billing.settle.continueWith(cycle);
}

export async function settle(cycle: Cycle): Promise<void> {
  const [charge] = await Promise.allSettled(payments.charge.inherited());

  if (charge.status === "fulfilled") {
    invoices.save({ ...invoiceOf(cycle), receipt: charge.value.reference, declineReason: undefined });
    return renewNextMonth(cycle);
  }
  invoices.save({ ...invoiceOf(cycle), declineReason: (charge.reason as Failure).message });
  const attempt = cycle.attempt + 1;
  if (attempt < ATTEMPT_DAYS.length) return billing.collect.continueWith({ ...cycle, attempt });
  cancel(cycle);
}

function renewNextMonth(cycle: Cycle): Promise<void> {
  return billing.renew.continueWith({ ...cycle, month: cycle.month + 1, attempt: 0 });
}

function invoiceOf({ id, month }: Cycle): Invoice {
  return invoices.get(id, month + 1)!;
}

function priceOf(plan: string): Decimal {
  const price = PRICES.get(plan);
  if (!price) throw unknownPlan(plan);
  return price;
}

function unknownPlan(plan: string): Failure {
  return new Failure(Code.InvalidArgument, `no plan "${plan}"; choose ${[...PRICES.keys()].join(" or ")}`);
}

/** Returns the share of the paid period that is still to come. */
function unusedShare({ status, periodStart, periodEnd }: Subscription): Decimal {
  if (status === Status.Trial) return new Decimal(0);
  const end = periodEnd!.getTime();
  return Decimal.max(end - Date.now(), 0).div(end - periodStart!.getTime());
}

/** Adds calendar months. One month after 31 January is the last day of February. */
function addMonths(date: Date, months: number): Date {
  const result = new Date(date);
  result.setUTCMonth(date.getUTCMonth() + months);
  if (result.getUTCDate() !== date.getUTCDate()) result.setUTCDate(0);
  return result;
}
