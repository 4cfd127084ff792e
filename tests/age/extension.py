"""An extension with each kind of route, whose handlers make calls and open streams of their own."""

import gc

from actcd.extension import ExtensionActor, Refused, guard, page, rpc, stream


class Busy(ExtensionActor):
    @page("/busy")
    def read(self, request):
        self.node.close(self.node.watch(b"k"))
        self.node.keep_alive(7)
        with request.client.watch("k"):
            return {"count": len(list(request.client.range(prefix="k")))}

    @rpc("/age.Busy/Refuse")
    def refuse(self, _request):
        raise Refused("always")

    @stream("/age.Busy/Greet")
    def greet(self, opened, message):
        if message is opened:
            self.node.send_to_client(opened, b"")

    @guard("t")
    def allow(self, write):
        pass

    @page("/litter")
    def litter(self, _request):
        """Leave an old cycle of 200 MB."""
        cycle = [b"x" * 200_000_000]
        cycle.append(cycle)
        gc.collect(1)

    def handle(self, message):
        pass
