// Serves the workflow with DBOS on PORT. DATABASE is the URL of PostgreSQL.
import { DBOS } from "@dbos-inc/dbos-sdk";
import { readJson, tls, transport, workflow } from "./shared.mjs";

const run = DBOS.registerWorkflow(
  (order) => workflow(order, DBOS.workflowID, (name, action) => DBOS.runStep(action, { name }), (ms) => DBOS.sleep(ms)),
  { name: "run" },
);

DBOS.setConfig({ name: "workflow", systemDatabaseUrl: process.env.DATABASE, logLevel: "error", enableOTLP: false });
await DBOS.launch();

transport
  .createServer(tls || {}, async (request, response) => {
    const [status, body] = await readJson(request)
      .then((order) => DBOS.withNextWorkflowID(request.headers["idempotency-key"], () => run(order)))
      .then((summary) => [200, JSON.stringify(summary)], (error) => [500, String(error)]);
    response.writeHead(status, { "content-type": "application/json", "content-length": Buffer.byteLength(body) }).end(body);
  })
  .listen(Number(process.env.PORT));
