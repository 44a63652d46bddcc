"""bank.py [grpc]: a list of orders behind HTTP/1.1 or gRPC. It appends each order that it gets, also a repeated one."""

import os
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def add(order: bytes) -> bytes:
    with open("orders", "ab") as file:
        file.write(order + b"\n")
    return b"added"


def read(_: bytes) -> bytes:
    with open("orders", "rb") as file:
        return file.read()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_PUT(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        while "Transfer-Encoding" in self.headers:
            chunk = self.rfile.read(int(self.rfile.readline(), 16) + 2)[:-2]
            body += chunk
            if not chunk:
                break
        self.answer(add(body))

    def do_GET(self) -> None:
        self.answer(read(b""))

    def do_HEAD(self) -> None:
        self.answer(read(b""))

    def answer(self, body: bytes) -> None:
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body)


def serve_grpc() -> None:
    from concurrent.futures import ThreadPoolExecutor

    import grpc

    def fail(status: bytes, context: grpc.ServicerContext) -> None:
        context.abort(grpc.StatusCode[status.decode()], "the server fails")

    methods = {"Add": lambda order, _: add(order), "Read": lambda request, _: read(request), "Fail": fail}
    handlers = {name: grpc.unary_unary_rpc_method_handler(method) for name, method in methods.items()}
    server = grpc.server(ThreadPoolExecutor(2), [grpc.method_handlers_generic_handler("Bank", handlers)])
    server.add_insecure_port("0.0.0.0:80")
    server.start()
    server.wait_for_termination()


os.close(os.open("orders", os.O_CREAT))
if sys.argv[1:]:
    serve_grpc()
else:
    ThreadingHTTPServer(("", 80), Handler).serve_forever()
