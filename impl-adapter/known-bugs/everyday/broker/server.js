// A message broker with group commit. A poll returns all messages that no consumer has acknowledged.
const { setTimeout: sleep } = require("node:timers/promises");
const { BUG, Journal, serve } = require("../common/service.js");

const COMMIT_DELAY_MS = 50;
const streams = new Map();

// `durable` is the number of messages that are synced. `delivered` is the number that polls have reached.
function getStream(key) {
  if (!streams.has(key)) streams.set(key, { messages: [], acked: new Set(), durable: 0, delivered: 0 });
  return streams.get(key);
}

function apply({ key, value, offsets }) {
  const stream = getStream(key);
  if (offsets) offsets.forEach((offset) => stream.acked.add(offset));
  else stream.messages.push({ offset: stream.messages.length, value });
}

const journal = new Journal("broker.log", apply);
for (const stream of streams.values()) stream.durable = stream.messages.length;

// All records that arrive during the commit delay share one sync.
let nextSync = null;
function commit(record) {
  journal.append(record);
  apply(record);
  nextSync ??= sleep(COMMIT_DELAY_MS).then(() => {
    nextSync = null;
    return journal.sync();
  });
  return nextSync;
}

async function handle(method, path, { key, value, offsets }) {
  const stream = getStream(key);
  if (path === "/send") {
    const offset = stream.messages.length;
    await commit({ key, value });
    stream.durable = Math.max(stream.durable, offset + 1);
    return [200, offset];
  }
  if (path === "/poll") {
    // The bug: consumers also see the messages that still wait for their sync.
    stream.delivered = BUG ? stream.messages.length : stream.durable;
    const visible = stream.messages.slice(0, stream.delivered);
    return [200, visible.filter(({ offset }) => !stream.acked.has(offset))];
  }
  if (path === "/ack") {
    await commit({ key, offsets: offsets.filter((offset) => offset < stream.delivered) });
    return [200, null];
  }
  return [400, "unknown operation"];
}

serve(process.argv[2], process.argv[3], handle);
