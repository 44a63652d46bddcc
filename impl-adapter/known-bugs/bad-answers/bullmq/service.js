// Accepts orders as flows of BullMQ, and lists the orders that wait in a queue.
const { FlowProducer, Queue } = require("bullmq");
const { serve } = require("../common/server");

const connection = { host: "redis" };
const flows = new FlowProducer({ connection }).on("error", console.log);
const queues = {};

serve(async (_method, operation, body) => {
  const { key, value } = JSON.parse(body);
  if (operation === "members") {
    queues[key] ??= new Queue(key, { connection }).on("error", console.log);
    return JSON.stringify((await queues[key].getWaiting()).map((job) => job.data.value));
  }
  await flows.add({ name: "order", queueName: key, data: { value }, opts: { jobId: `order-${value}` } });
  return "null";
});
