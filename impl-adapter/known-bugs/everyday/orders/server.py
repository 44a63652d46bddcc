"""An order service that sends each order to a billing service through a durable outbox."""

import sys
import threading
import time
from typing import Any

from service import BUG, Response, call, load, save, serve

BILLING = "billing:8000"
BATCH_SIZE = 10


class Orders:
    def __init__(self) -> None:
        self.lock = threading.Lock()
        # The cursor is the number of orders that billing has confirmed.
        self.state = load({"orders": [], "cursor": 0})
        threading.Thread(target=self.relay, daemon=True).start()

    def relay(self) -> None:
        while True:
            with self.lock:
                batch = self.state["orders"][self.state["cursor"] :][:BATCH_SIZE]
            for order in batch:
                try:
                    call(BILLING, "POST", "/invoices", order)
                except ConnectionError as error:
                    print(f"cannot send order {order['id']}: {error}", flush=True)
                    if BUG:
                        continue  # The bug: the next success moves the cursor past this order.
                    break
                with self.lock:
                    self.state["cursor"] = order["id"]
                    save(self.state)
            time.sleep(0.2)

    def handle(self, method: str, path: str, body: Any) -> Response:
        with self.lock:
            orders = self.state["orders"]
            if method == "GET":
                return 200, [order["id"] for order in orders]
            orders.append({"id": len(orders) + 1, "amount": body["amount"]})
            save(self.state)
            return 200, len(orders)


class Billing:
    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.invoices: dict[str, int] = load({})

    def handle(self, method: str, path: str, body: Any) -> Response:
        with self.lock:
            if method == "GET":
                return 200, [int(order) for order in self.invoices]
            # Receiving an order again changes nothing.
            self.invoices[str(body["id"])] = body["amount"]
            save(self.invoices)
            return 200, None


role, host, port = sys.argv[1:]
serve(host, port, Orders().handle if role == "orders" else Billing().handle)
