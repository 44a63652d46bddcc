// shop.js PROTOCOL: the shop of shop.py without its bugs, on the usual clients of Node.js.
const http = require("node:http");

const stores = {
  http() {
    const send = async (method, body) => {
      const response = await fetch("http://store/orders", { method, body, signal: AbortSignal.timeout(3000) });
      const text = await response.text();
      if (!response.ok) throw new Error(text);
      return text;
    };
    return { add: (order) => send("PUT", order), read: async () => (await send("GET")).split("\n") };
  },
  redis() {
    const client = require("redis").createClient({ url: "redis://store", socket: { keepAliveInitialDelay: 3000 } }).on("error", () => {});
    const connected = client.connect();
    return {
      add: (order) => connected.then(() => client.multi().rPush("orders", order).incr("count").exec()),
      read: () => connected.then(() => client.lRange("orders", 0, -1)),
    };
  },
  postgres() {
    const pool = new (require("pg").Pool)({ host: "store", user: "postgres", query_timeout: 3000 });
    pool.on("error", () => {}).on("connect", (client) => client.on("error", () => {}));
    return {
      async add(order) {
        const client = await pool.connect();
        try {
          await client.query("begin isolation level serializable");
          await client.query("insert into orders values ($1)", [order]);
          await client.query("commit");
          client.release();
        } catch (error) {
          client.release(await client.query("rollback").then(() => false, () => true));
          throw error;
        }
      },
      read: async () => (await pool.query("select id from orders")).rows.map((row) => row.id),
    };
  },
  mysql() {
    const options = { host: "store", user: "shop", database: "shop", keepAliveInitialDelay: 3000 };
    const pool = require("mysql2/promise").createPool(options);
    return {
      add: (order) => pool.execute("insert into orders values (?)", [order]),
      read: async () => (await pool.query("select id from orders"))[0].map((row) => row.id),
    };
  },
  grpc() {
    const grpc = require("@grpc/grpc-js");
    // This client has no timeout for its handshake, so a call that fails gives its connection up.
    const connect = () =>
      new grpc.Client("store:80", grpc.credentials.createInsecure(), { "grpc.use_local_subchannel_pool": 1 });
    let client = connect();
    const call = (method, request) => {
      const { promise, resolve, reject } = Promise.withResolvers();
      const end = (error, reply) => (error ? reject(error) : resolve(reply));
      client.makeUnaryRequest(`/Bank/${method}`, Buffer.from, String, request, { deadline: Date.now() + 3000 }, end);
      return promise.catch((error) => {
        client = connect();
        throw error;
      });
    };
    return { add: (order) => call("Add", order), read: async () => (await call("Read", "")).split("\n") };
  },
};

const store = stores[process.argv[2]]();
http.createServer(async (request, response) => {
  try {
    if (request.method === "POST") await store.add(request.url.slice(1));
    const body = request.method === "GET" ? `${(await store.read()).join("\n")}\n` : "";
    response.setHeader("Content-Length", body.length).end(body);
  } catch (error) {
    response.statusCode = 502;
    response.end(String(error));
  }
}).listen(80);
