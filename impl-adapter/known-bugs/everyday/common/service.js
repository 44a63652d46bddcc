// JSON over HTTP, and an append-only journal, for the systems in Node.js.
const fs = require("node:fs");
const http = require("node:http");
const { promisify } = require("node:util");

const BUG = process.env.BUG === "1";

// Calls `handle(method, path, body)`, which returns `[status, result]`, for each complete request.
function serve(host, port, handle) {
  const server = http.createServer((request, response) => {
    let body = "";
    request.on("data", (chunk) => (body += chunk));
    request.on("end", async () => {
      const [status, result] = await handle(request.method, request.url, JSON.parse(body || "null"));
      response.statusCode = status;
      response.setHeader("Connection", "close");
      response.end(JSON.stringify(result));
    });
  });
  server.listen(Number(port), host);
}

// Resolves to the body of a response with status 200. A rejected request may still take effect.
function post(address, path, body, timeoutMs) {
  return new Promise((resolve, reject) => {
    const options = { method: "POST", agent: false, signal: AbortSignal.timeout(timeoutMs) };
    const request = http.request(`http://${address}${path}`, options, (response) => {
      let text = "";
      response.on("data", (chunk) => (text += chunk));
      response.on("error", reject);
      response.on("end", () => {
        if (response.statusCode === 200) resolve(JSON.parse(text));
        else reject(new Error(`status ${response.statusCode}`));
      });
    });
    request.on("error", reject);
    request.end(JSON.stringify(body));
  });
}

// A file with one JSON record per line.
class Journal {
  // Passes each complete record to `replay`, removes a torn record, and makes the rest durable.
  constructor(name, replay) {
    this.fd = fs.openSync(name, "a");
    const data = fs.readFileSync(name);
    const length = data.lastIndexOf("\n") + 1;
    for (const line of data.toString("utf8", 0, length).split("\n").slice(0, -1)) {
      replay(JSON.parse(line));
    }
    fs.ftruncateSync(this.fd, length);
    this.syncNow();
    const directory = fs.openSync(".", "r");
    fs.fsyncSync(directory);
    fs.closeSync(directory);
  }

  append(record) {
    fs.appendFileSync(this.fd, JSON.stringify(record) + "\n");
  }

  // Resolves once all records that were appended before the call are durable.
  sync() {
    return promisify(fs.fsync)(this.fd);
  }

  // Like `sync`, but blocks the event loop.
  syncNow() {
    fs.fsyncSync(this.fd);
  }
}

module.exports = { BUG, Journal, post, serve };
