// The checkout, and who may see an order.
import type { CheckoutRequest, ListOrdersRequest, ListOrdersResponse, Order, OrderKey } from "../gen";
import { caller, Code, Failure, id, orders, sleep, State, store } from "../gen";
import { reserve } from "./catalog";
import { close } from "./payments";

const PAGE_ROWS = 20;
const TIMEOUT_MAX_SECONDS = 15 * 60;

export async function checkout({ lines, paymentMethod, timeoutSeconds }: CheckoutRequest): Promise<Order> {
  if (lines.length === 0 || !paymentMethod) throw new Failure(Code.InvalidArgument, "an order needs a line and a payment method");
  const timeoutMs = 1000 * Math.min(timeoutSeconds || TIMEOUT_MAX_SECONDS, TIMEOUT_MAX_SECONDS);

  const key = { id: id() };
  orders.insert({ ...key, customer: caller().id, lines, cents: reserve(lines), state: State.Pending, created: new Date() });
  store.abandon.onFailure(key);

  // The charge is a call of its own, so the timeout works while Stripe is down, and a late response is still handled.
  store.charge.begin({ order: key.id, paymentMethod });

  if (!(await orders.until(key.id, ({ state }) => state !== State.Pending, timeoutMs))) {
    close(key.id, State.TimedOut, "the payment was not confirmed in time");
    await sleep(0); // Commits. Throwing in this step would roll it back, and a webhook could then pay the order.
  }

  const order = orders.get(key.id)!;
  if (order.state === State.Paid) return order;
  if (order.state === State.TimedOut) throw new Failure(Code.Aborted, `PAYMENT_TIMED_OUT: ${order.failure}`);
  throw new Failure(Code.FailedPrecondition, `PAYMENT_FAILED: ${order.failure}`);
}

/** Runs whenever a checkout fails. The order is still pending only if the call ended early, as when an operator cancels it. */
export function abandon({ id }: OrderKey): void {
  close(id, State.Canceled, "the checkout was canceled");
}

export function getOrder({ id }: OrderKey): Order {
  const order = orders.get(id);
  // Another customer's order gets the same error as a missing one, so that the error does not reveal which ids exist.
  if (!order || (order.customer !== caller().id && !caller().has("staff"))) throw new Failure(Code.NotFound, `no order ${id}`);
  return order;
}

export function listOrders({ pageToken }: ListOrdersRequest): ListOrdersResponse {
  const newestFirst = { reverse: true };
  const scan = caller().has("staff") ? orders.byCreated({}, newestFirst) : orders.byCustomer({ customer: caller().id }, newestFirst);
  const { rows, nextPageToken } = scan.page(PAGE_ROWS, pageToken);
  return { orders: rows, nextPageToken };
}
