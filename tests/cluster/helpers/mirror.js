// An external service on Node's own HTTP server, for outside_sizes.py. It returns each request body. Like most services written
// this way, it sends chunks, compresses when it may, and closes idle connections. It prints its port.
const http = require("node:http");
const zlib = require("node:zlib");

let count = 0;
const server = http.createServer(async (request, response) => {
  const chunks = [];
  for await (const chunk of request) chunks.push(chunk);
  let body = Buffer.concat(chunks);
  if (body.length === 0) return response.writeHead(204).end();
  if (++count % 3 === 0) response.writeEarlyHints({ link: "</style.css>; rel=preload" });
  if (request.headers["accept-encoding"] !== "identity") {
    response.setHeader("Content-Encoding", "gzip");
    body = zlib.gzipSync(body);
  }
  response.writeHead(count % 2 ? 200 : 201, { "Content-Type": request.headers["content-type"], Trailer: "Server-Timing" });
  for (let at = 0; at < body.length; at += 1000) response.write(body.subarray(at, at + 1000));
  response.addTrailers({ "Server-Timing": "total;dur=1" });
  response.end();
});
server.keepAliveTimeout = 10;
server.maxRequestsPerSocket = 5;
server.listen(0, "127.0.0.1", () => console.log(server.address().port));
