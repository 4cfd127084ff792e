"""Two actors: a secondary index of users by team, and a page that asks it."""

from actcd.extension import Code, ExtensionActor, Refused, page


class TeamIndex(ExtensionActor):
    """The value of each key below /users/ is the user's team."""

    def on_start(self):
        self.keys_by_team: dict[bytes, set[str]] = {}
        self.follower = self.node.follow("/users/", self.update, cursor=None)  # each start begins with a reload

    def update(self, changes):
        if changes.is_reload:
            self.keys_by_team.clear()
        for event in changes.events:
            if event.previous is not None:
                self.keys_by_team[event.previous.value].remove(event.key)
            if not event.is_delete:
                self.keys_by_team.setdefault(event.value, set()).add(event.key)

    def keys_of(self, team):
        if not self.follower.revision:
            raise Refused("the index is still loading", Code.UNAVAILABLE)  # raised in the caller
        return sorted(self.keys_by_team.get(team.encode(), ()))


class TeamPage(ExtensionActor):
    def on_start(self):
        self.index = self.node.extension("TeamIndex")  # a pykka.ActorRef, which outlives restarts

    @page("/team")
    def members(self, request):
        keys = self.index.proxy().keys_of(request.query["name"]).get(timeout=5)
        return [key for key in keys if request.client.get(key)]  # fails unless the caller may read them
