// A last-writer-wins store whose nodes regularly send all their entries to each other.
// A delete stores a tombstone, which is an entry with the value null.
const { BUG, Journal, post, serve } = require("../common/service.js");

const GOSSIP_INTERVAL_MS = 500;
const TOMBSTONE_LIFETIME_MS = 10_000;

const [id, host, port, members] = process.argv.slice(2);
const node = Number(id);
const peers = members.split(",").filter((_, index) => index + 1 !== node);
const entries = new Map();
const journal = new Journal("entries.log", (entry) => entries.set(entry.key, entry));

function isNewer(entry, other) {
  if (!other) return true;
  return entry.time === other.time ? entry.node > other.node : entry.time > other.time;
}

function merge(entry) {
  if (!isNewer(entry, entries.get(entry.key))) return;
  journal.append(entry);
  journal.syncNow();
  entries.set(entry.key, entry);
}

function purgeTombstones() {
  for (const { key, value, time } of entries.values()) {
    if (value === null && Date.now() - time > TOMBSTONE_LIFETIME_MS) entries.delete(key);
  }
}

function gossip() {
  // The bug: a tombstone expires even if a peer has not received it.
  if (BUG) purgeTombstones();
  for (const peer of peers) {
    // Ignore errors: the next round sends the same entries again.
    post(peer, "/gossip", [...entries.values()], GOSSIP_INTERVAL_MS).catch(() => {});
  }
}

function handle(method, path, body) {
  if (path === "/gossip") {
    body.forEach(merge);
    return [200, null];
  }
  const key = path.slice("/kv/".length);
  const current = entries.get(key);
  if (method === "GET") return [200, current?.value ?? null];
  const time = Math.max(Date.now(), (current?.time ?? 0) + 1);
  merge({ key, value: method === "DELETE" ? null : body, time, node });
  return [200, null];
}

setInterval(gossip, GOSSIP_INTERVAL_MS);
serve(host, port, handle);
