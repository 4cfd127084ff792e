"""The extension of the row `pages`. Its member imports nothing else of the benchmark."""

from actcd.extension import ExtensionActor, Request, Write, guard, page


class Sample(ExtensionActor):
    @page("/read", method="POST")
    def read(self, request: Request) -> object:
        item = request.client.get("guarded/k")
        return {"value": item and item.text}

    @page("/list", method="POST")
    def count(self, request: Request) -> object:
        return {"count": len([item.value for item in request.client.range(prefix="/registry/pods/")])}

    @guard("guarded/")
    def check(self, write: Write) -> None:
        """Accept *write*."""
