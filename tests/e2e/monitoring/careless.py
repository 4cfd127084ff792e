"""Extensions in ordinary Python, with ordinary mistakes. No text with "secret" may reach the log."""

import logging
import threading
import warnings

import structlog

from actcd.extension import ExtensionActor, guard, page

LOG = structlog.get_logger().bind(shop="tea")
LOG.info("imported")


class Unclosed:
    def __del__(self):
        raise OSError("not closed")


class Careless(ExtensionActor):
    @page("/chatter")
    def chatter(self, request):
        LOG.debug("a secret, because its level is off")
        LOG.info("connected", password="secret", order=request.headers.get("Idempotency-Key"))
        logging.getLogger("sync").warning("skipped an order", extra={"order": "b", "token": "secret"})
        warnings.warn_explicit("outdated", FutureWarning, "library.py", 1)
        threading.Thread(target=lambda: {}["price"], name="pricing").start()
        Unclosed()
        self.client.put("/chatter", "secret")

    @page("/prices", public=True)
    def prices(self, _request):
        raise KeyError("price")

    @page("/prices", method="POST")
    def set_prices(self, _request):
        return "set"

    @guard("/guarded/")
    def check(self, write):
        int(write.value.decode())


class Billing(ExtensionActor):
    leader_only = True

    def setup(self):
        self.node.follow("/orders/", self.bill)
        self.node.follow("/mail/", self.send)

    def bill(self, changes):
        for event in changes.events:
            self.client.put(f"/bills{event.key}", event.json()["price"])

    def send(self, changes):
        if changes.events:
            raise OSError("no such address")
