// A gateway that retries requests to a ledger of counters.
// The ledger uses an idempotency key to apply each addition only once.
const { randomUUID } = require("node:crypto");
const { BUG, Journal, post, serve } = require("../common/service.js");

const LEDGER = "ledger:8000";
const ATTEMPTS = 3;
const ATTEMPT_TIMEOUT_MS = 250;

function createGateway() {
  return async (method, path, body) => {
    if (path !== "/add" && path !== "/count") return [400, "unknown operation"];
    const request = { id: randomUUID(), key: body.key, value: body.value };
    for (let attempt = 1; attempt <= ATTEMPTS; attempt++) {
      try {
        return [200, await post(LEDGER, path, request, ATTEMPT_TIMEOUT_MS)];
      } catch (error) {
        console.log(`attempt ${attempt} of ${path} failed: ${error.message}`);
      }
    }
    return [504, "the ledger does not respond"];
  };
}

function createLedger() {
  const totals = new Map();
  const applied = new Set();
  const inFlight = new Map();

  function apply({ id, key, value }) {
    totals.set(key, (totals.get(key) ?? 0) + value);
    applied.add(id);
  }

  const journal = new Journal("ledger.log", apply);

  async function commit(addition) {
    journal.append(addition);
    await journal.sync();
    apply(addition);
    inFlight.delete(addition.id);
  }

  return async (method, path, body) => {
    if (path === "/count") return [200, totals.get(body.key) ?? 0];
    if (applied.has(body.id)) return [200, null];
    // The bug: a retry is recognised only after the first attempt has finished.
    if (BUG || !inFlight.has(body.id)) inFlight.set(body.id, commit(body));
    await inFlight.get(body.id);
    return [200, null];
  };
}

const [role, host, port] = process.argv.slice(2);
serve(host, port, role === "gateway" ? createGateway() : createLedger());
