// A configuration service that writes to an HTTP store, and reads from a copy that it refreshes each second.
const axios = require("axios").create({ baseURL: "http://origin:8000", timeout: 2000 });
const { serve } = require("../common/server");

let settings = {};

async function refresh() {
  try {
    settings = (await axios.get("/")).data;
  } catch (error) {
    console.log(`keeping the old settings after ${error}`);
  }
  setTimeout(refresh, 1000);
}

refresh();
serve(async (method, key, body) => {
  if (method === "GET") return settings[key];
  await axios.put(`/${key}`, body);
  return "";
});
