// A key-value service with optimistic concurrency on Netlify Blobs.
const { getStore } = require("@netlify/blobs");
const { serve } = require("../common/server");

const store = getStore({ name: "values", siteID: "site", token: "token", edgeURL: "http://origin:8000" });

serve(async (method, key, body) => {
  const old = await store.getWithMetadata(key);
  if (method === "GET") return old?.data;
  const { modified } = await store.set(key, body, old ? { onlyIfMatch: old.etag } : { onlyIfNew: true });
  if (!modified) throw new Error("the value has changed");
  return "";
});
