"""An extension with routes of its own."""

from google.protobuf.wrappers_pb2 import StringValue

from actcd.extension import Code, Refused, RequestMessage, Response, page, rpc, stream
from tests.e2e.extensions.helpers import Puppet


class Shop(Puppet):
    @page("/read")
    def read(self, request):
        item = request.client.get(request.query["key"])
        if item is None:
            raise Refused("no such key", Code.NOT_FOUND)
        return {"user": request.user, "text": item.text}

    @page("/open/", public=True)
    def look(self, request):
        return request.client.get("secret").text if request.query else request.path

    @page("/open/", method="PUT")
    def divide(self, request):
        return Response(1 / request.json(), 201)

    @rpc("/shop.Shop/Read", StringValue)
    def call(self, request):
        return StringValue(value=request.client.get(request.message.value).text)

    @stream("/shop.Shop/Echo")
    def echo(self, opened, message):
        if isinstance(message, RequestMessage):
            if not message.payload:
                raise Refused("nothing to echo")
            self.node.send_to_client(opened, message.payload)
            self.node.finish(opened)
