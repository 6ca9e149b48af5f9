// Usage: retrying_load.mjs ADDRESS,ADDRESS FIRST_ACCOUNT
// Deposits 1 into a new account with each call, until standard input ends. grpc-js retries what it may, at either gateway.
// Prints how many calls ended in each way. A call that executed twice shows a balance of 2.
import grpc from "@grpc/grpc-js";

const retryPolicy = {
  maxAttempts: 5,
  initialBackoff: "0.01s",
  maxBackoff: "0.1s",
  backoffMultiplier: 2,
  retryableStatusCodes: ["UNAVAILABLE"],
};
const client = new grpc.Client(`ipv4:${process.argv[2]}`, grpc.credentials.createInsecure(), {
  "grpc.enable_retries": 1,
  "grpc.enable_http_proxy": 0,
  "grpc.service_config": JSON.stringify({
    loadBalancingConfig: [{ round_robin: {} }],
    methodConfig: [{ name: [{}], retryPolicy }],
  }),
});

function encode(account) {
  const bytes = [8];
  for (; account > 127; account >>= 7) bytes.push((account & 127) | 128);
  return Buffer.from([...bytes, account, 16, 1]);
}

function deposit(account) {
  return new Promise((resolve) => {
    client.makeUnaryRequest("/bank.v1.Bank/Deposit", encode, (bytes) => bytes[1], account, (error, balance) => {
      const id = error?.metadata.get("maroon-tx-id").length ? " with id" : "";
      resolve(error ? grpc.status[error.code] + id : `balance ${balance}`);
    });
  });
}

let next = Number(process.argv[3]);
let running = true;
process.stdin.on("end", () => (running = false)).resume();
const counts = {};
await Promise.all(
  Array.from({ length: 64 }, async () => {
    while (running) {
      const outcome = await deposit(next++);
      counts[outcome] = (counts[outcome] ?? 0) + 1;
    }
  }),
);
client.close();
console.log(JSON.stringify(counts));
