// A key-value service with one file for each key.
const { readFile } = require("node:fs/promises");
const { writeFile } = require("atomically");
const { serve } = require("../common/server");

serve(async (method, key, body) => {
  if (method === "PUT") return writeFile(key, body).then(() => "");
  return readFile(key).catch((error) => {
    if (error.code !== "ENOENT") throw error;
  });
});
