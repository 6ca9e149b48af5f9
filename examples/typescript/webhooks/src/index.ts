import {
  actions,
  Code,
  deliveries,
  type Delivery,
  type DeliveryKey,
  type Endpoint,
  endpoints,
  type Event,
  Failure,
  id,
  sleep,
  State,
  webhooks,
} from "../gen";

const MINUTE_MS = 60_000;
/** The pause before each attempt. */
const PAUSES_MS = [0, 1, 5, 30, 120, 600].map((minutes) => minutes * MINUTE_MS);
const RETENTION_MS = 7 * 24 * 60 * MINUTE_MS;

export function setEndpoint(endpoint: Endpoint): Endpoint {
  if (!/^https?:\/\/[^/\s]\S*$/.test(endpoint.url)) throw new Failure(Code.InvalidArgument, "the URL must be http or https");
  return endpoints.save({ ...endpoints.get(endpoint.customer), ...endpoint });
}

export function publish({ customer, body }: Event): DeliveryKey {
  if (!endpoints.get(customer)) throw new Failure(Code.NotFound, `${customer} has no endpoint`);
  return { id: webhooks.deliver.begin({ customer, body }) };
}

export function getDelivery({ id }: DeliveryKey): Delivery {
  const delivery = deliveries.get(id);
  if (!delivery) throw new Failure(Code.NotFound, `no delivery ${id}`);
  return delivery;
}

export async function deliver({ customer, body }: Event): Promise<void> {
  const key = { id: id() };
  deliveries.insert({ ...key, state: State.Pending });
  webhooks.close.onEnd(key);
  for (const [attempt, pauseMs] of PAUSES_MS.entries()) {
    if (pauseMs > 0) await sleep(pauseMs);
    // Each attempt reads the endpoint again, so that a customer can correct its URL.
    const { error } = await actions.post({ ...key, endpoint: endpoints.get(customer), body });
    deliveries.save({ ...getDelivery(key), attempts: attempt + 1, error, state: error ? State.Pending : State.Delivered });
    if (!error) return;
  }
}

export function close(key: DeliveryKey): void {
  const delivery = getDelivery(key);
  const state = delivery.state === State.Pending ? State.Failed : delivery.state;
  deliveries.save({ ...delivery, state, deleteAt: new Date(Date.now() + RETENTION_MS) });
}
