// Serves the workflow to a Restate server on PORT.
// Node before 22 lacks it, and the SDK needs it.
Promise.withResolvers ??= function () {
  let resolve, reject;
  const promise = new this((yes, no) => ([resolve, reject] = [yes, no]));
  return { promise, resolve, reject };
};

import http2 from "node:http2";
import * as restate from "@restatedev/restate-sdk";
import { tls, workflow } from "./shared.mjs";

const service = restate.service({
  name: "Workflow",
  handlers: {
    run: (context, order) =>
      workflow(order, context.request().id, (name, action) => context.run(name, action), (ms) => context.sleep(ms)),
  },
});

const handler = restate.createEndpointHandler({ services: [service] });
(tls ? http2.createSecureServer(tls, handler) : http2.createServer(handler)).listen(Number(process.env.PORT));
