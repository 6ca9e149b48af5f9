// Payments through Stripe.
//
// The store learns of a payment from the charge's response and from webhooks. These arrive in any order, possibly
// more than once, and possibly after the order was closed. So each handler acts on the order's current row, and
// keeps one rule: a payment either pays its order, or is canceled or refunded.
import type { ChargeRequest, Event, Order, PaymentIntent, PaymentKey } from "../gen";
import { Code, Failure, orders, Payment, sleep, State, store, stripe } from "../gen";
import { release } from "./catalog";

/** Marks this store's payments. Deployments that share a Stripe account need different names. */
const STORE_NAME = "orders-example";
const CURRENCY = "usd";
const PAUSE_MAX_MS = 3600_000;
const GENERIC_FAILURE = "the payment could not be processed";

export async function charge({ order, paymentMethod }: ChargeRequest): Promise<void> {
  const { state, cents } = orders.get(order)!;
  if (state !== State.Pending) return;
  try {
    // The gateway retries with one Idempotency-Key until it knows the outcome, so the card is charged at most once.
    const intent = await stripe.createPaymentIntent({
      amount: cents,
      currency: CURRENCY,
      paymentMethod,
      paymentMethodTypes: ["card"],
      confirm: true,
      metadata: new Map(Object.entries({ store: STORE_NAME, order_id: String(order) })),
    });
    track(order, intent.id);
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    // A Failure means that nothing was charged. Only the message of a card error (402) is meant for customers.
    const declined = error.code === Code.FailedPrecondition;
    if (!declined) console.error(`order ${order}: Stripe refused the charge: ${error.message}`);
    close(order, State.Failed, declined ? error.message : GENERIC_FAILURE);
  }
}

/** Succeeds for events that do not concern the store too, because Stripe would send them again for days. */
export function receiveEvent({ id, type, data }: Event): void {
  const succeeded = type === "payment_intent.succeeded";
  const intent = data?.object;
  if (!intent || !(succeeded || type === "payment_intent.payment_failed")) return;

  const order = orderOf(intent);
  if (!order) return console.warn(`event ${id}: payment ${intent.id} belongs to no order of this store`);

  // Only an open payment can change anything. That makes duplicates harmless without a table of event ids.
  if ((order.payments.get(intent.id) ?? Payment.Open) !== Payment.Open) return;

  if (!succeeded) {
    track(order.id, intent.id);
    close(order.id, State.Failed, intent.lastPaymentError?.message || GENERIC_FAILURE);
  } else if (order.state === State.Pending && intent.amountReceived === order.cents && intent.currency === CURRENCY) {
    order.payments.set(intent.id, Payment.Accepted);
    saveFinal({ ...order, state: State.Paid });
  } else {
    console.warn(`event ${id}: refunding ${intent.amountReceived} ${intent.currency}, which does not pay order ${order.id}`);
    startReversal(order, intent.id);
    orders.save(order);
  }
}

function orderOf({ metadata }: PaymentIntent): Order | undefined {
  const id = metadata.get("order_id") ?? "";
  return metadata.get("store") === STORE_NAME && /^\d{1,19}$/.test(id) ? orders.get(BigInt(id)) : undefined;
}

/** Ends a pending order unpaid, and returns its stock. Does nothing if the order has already ended. */
export function close(id: bigint, state: State, failure: string): void {
  const order = orders.get(id);
  if (order?.state !== State.Pending) return;
  release(order.lines);
  saveFinal({ ...order, state, failure });
}

/** Records a payment, unless it is known already. An order that has ended has no use for a new one. */
function track(id: bigint, payment: string): void {
  const order = orders.get(id)!;
  if (order.payments.has(payment)) return;
  if (order.state === State.Pending) order.payments.set(payment, Payment.Open);
  else startReversal(order, payment);
  orders.save(order);
}

/** Saves an order that has just ended, and reverses its open payments. */
function saveFinal(order: Order): void {
  for (const [payment, state] of order.payments) {
    if (state === Payment.Open) startReversal(order, payment);
  }
  orders.save(order);
}

/** The caller saves the order. The reversal starts when that transaction commits. */
function startReversal(order: Order, payment: string): void {
  order.payments.set(payment, Payment.Reversing);
  store.reverse.begin({ order: order.id, id: payment });
}

/** Never gives up. A refusal is normal: the payment may succeed just before the request to cancel it arrives. */
export async function reverse(key: PaymentKey): Promise<void> {
  for (let pauseMs = 1000; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MAX_MS)) {
    try {
      const outcome = await cancelOrRefund(key.id);
      const order = orders.get(key.order)!;
      order.payments.set(key.id, outcome);
      orders.save(order);
      return;
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      console.warn(`order ${key.order}: cannot reverse payment ${key.id} yet: ${error.message}`);
    }
    await sleep(pauseMs);
  }
}

/** Asks Stripe for the payment's status, because a webhook may be out of date or lost. */
async function cancelOrRefund(id: string): Promise<Payment> {
  const { status } = await stripe.getPaymentIntent({ id });
  if (status !== "succeeded") {
    if (status !== "canceled") await stripe.cancelPaymentIntent({ id });
    return Payment.Canceled;
  }
  try {
    await stripe.createRefund({ paymentIntent: id });
  } catch (error) {
    // Someone may have refunded it in Stripe's dashboard. For this method, outside.conf makes the message Stripe's error code.
    if (!(error instanceof Failure) || error.message !== "charge_already_refunded") throw error;
  }
  return Payment.Refunded;
}
