from actcd.extension import ExtensionActor, Refused, guard, page


class Counter(ExtensionActor):
    @page("/counters/", method="POST")  # needs a login while authentication is on
    def add_one(self, request):
        # request.client is an ordinary Client with the caller's permissions.
        count = request.client.update(request.path, lambda old: int(old or 0) + 1)
        return {"count": count}

    @guard("/counters/")  # checks writes of any etcd client, before they are proposed
    def only_numbers(self, write):
        if not write.is_delete and not write.value.isdigit():
            raise Refused("a counter is a whole number")
