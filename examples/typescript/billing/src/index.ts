import { Decimal } from "decimal.js";
import {
  billing,
  type ChangePlanRequest,
  Code,
  Failure,
  id,
  type Invoice,
  invoices,
  type ListInvoicesRequest,
  type ListInvoicesResponse,
  payments,
  sleep,
  sleepUntil,
  Status,
  type SubscribeRequest,
  type Subscription,
  type SubscriptionKey,
  subscriptions,
} from "../gen";

const DAY_MS = 24 * 3600_000;
const TRIAL_MS = 14 * DAY_MS;
const ATTEMPT_DELAYS_MS = [0, DAY_MS, 3 * DAY_MS, 5 * DAY_MS];
const PRICES = new Map([
  ["basic", new Decimal("9.99")],
  ["pro", new Decimal("29.99")],
]);

export function subscribe({ customer, plan }: SubscribeRequest): Subscription {
  if (!PRICES.has(plan)) throw unknownPlan(plan);
  billing.renew.begin({ id: id() });
  return subscriptions.insert({
    id: id(),
    customer,
    plan,
    status: Status.Trial,
    periodStart: new Date(),
    periodEnd: new Date(Date.now() + TRIAL_MS),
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

export function listInvoices({ customer, before }: ListInvoicesRequest): ListInvoicesResponse {
  return { invoices: invoices.byCustomer({ customer }, { reverse: true, before, limit: 100 }).toArray() };
}

export async function renew(key: SubscriptionKey): Promise<void> {
  const trialEnd = getSubscription(key).periodEnd!;
  for (let month = 0; ; month++) {
    const periodStart = addMonths(trialEnd, month);
    await sleepUntil(periodStart);

    // The customer may have changed the plan or canceled during the wait.
    const subscription = getSubscription(key);
    if (subscription.status === Status.Canceled) return;
    const due = priceOf(subscription.plan).plus(subscription.balance);
    subscriptions.save({
      ...subscription,
      status: Status.Active,
      periodStart,
      periodEnd: addMonths(trialEnd, month + 1),
      balance: Decimal.min(due, 0).toFixed(2),
    });
    if (due.lte(0)) continue;

    const invoice = invoices.insert({
      subscription: key.id,
      number: month + 1,
      customer: subscription.customer,
      issued: new Date(),
      amount: due.toFixed(2),
    });
    if (!(await collect(invoice))) {
      cancel(key);
      return;
    }
  }
}

/** Charges the card, with retries over several days. Returns whether the invoice was paid. */
async function collect(invoice: Invoice): Promise<boolean> {
  for (const delay of ATTEMPT_DELAYS_MS) {
    await sleep(delay);
    if (getSubscription({ id: invoice.subscription }).status === Status.Canceled) break;
    try {
      const { reference } = await payments.charge({ customer: invoice.customer, amount: invoice.amount });
      invoices.save({ ...invoice, receipt: reference, declineReason: undefined });
      return true;
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      invoice = invoices.save({ ...invoice, declineReason: error.message });
    }
  }
  return false;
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
