// The HTTP server of the services in Node.js.
const http = require("http");

// Calls `handle(method, name, body)` for each complete request to port 8000.
// The status is 404 if it resolves to `null` or `undefined`, and 500 if it rejects.
exports.serve = (handle) => {
  const server = http.createServer((request, response) => {
    let body = "";
    request.on("data", (chunk) => (body += chunk));
    request.on("end", async () => {
      try {
        const result = await handle(request.method, request.url.slice(1), body);
        response.statusCode = result == null ? 404 : 200;
        response.end(result);
      } catch (error) {
        response.statusCode = 500;
        response.end(String(error));
      }
    });
  });
  server.listen(8000);
};
