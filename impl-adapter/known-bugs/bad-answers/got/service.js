// A configuration service that writes to an HTTP store, and reads from a copy that it refreshes each second.
const library = require("got");
const { serve } = require("../common/server");

const got = (library.default || library).extend({ prefixUrl: "http://origin:8000", timeout: { request: 2000 } });
let settings = {};

async function refresh() {
  try {
    settings = await got("").json();
  } catch (error) {
    console.log(`keeping the old settings after ${error}`);
  }
  setTimeout(refresh, 1000);
}

refresh();
serve(async (method, key, body) => {
  if (method === "GET") return settings[key];
  await got.put(key, { body, retry: { limit: 0 } });
  return "";
});
