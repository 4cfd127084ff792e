"""AuthActor: archives users and roles when they change. Only snapshots contain the hashes of passwords."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, final, override

from actcd.archive.errors import ArchiveError
from actcd.archive.format.catalog import AUTH
from actcd.archive.format.layout import UNREADABLE_AUTH
from actcd.archive.writing.jobs.job import Job
from actcd.archive.writing.jobs.messages import AuthArchived, AuthSeen
from actcd.archive.writing.recognition import Landmarks, check_position
from actcd.archive.writing.source import auth_version
from actcd.client.errors import InvalidRequest, PermissionDenied, Unauthenticated

if TYPE_CHECKING:
    from collections.abc import Callable

    from actcd.actors.runtime.actor import Dispatcher
    from actcd.archive.format.layout import AuthVersion, Position
    from actcd.archive.writing.jobs.job import World
    from actcd.archive.writing.snapshots import SegmentFile, SegmentMaker

_REST_FACTOR: Final = 4
"""The pause after a snapshot is this multiple of its duration, which limits the load on the source."""
_REST_S_MAX: Final = 60.0


@final
class AuthActor(Job):
    """Polls their version. It begins with the first AuthArchived, because a first base contains them anyway."""

    name = AUTH
    retry_s_max = _REST_S_MAX

    def __init__(
        self,
        dispatcher: Dispatcher,
        world: World,
        tell: Callable[[object], None],
        maker: SegmentMaker,
        position: Position,
    ) -> None:
        super().__init__(dispatcher, world, tell)
        self._maker = maker
        self._position = position
        self._archived: AuthVersion | None = None
        self._made: SegmentFile | None = None
        self._rest_s = 0.0

    @override
    def setup(self) -> None:
        pass

    @override
    def take(self, message: AuthArchived) -> None:
        self._archived = message.version
        self.wake()

    @override
    def step(self) -> float:
        if self._made is None or self._made.file.closed:
            self._made = None
            try:
                self._poll()
            except (InvalidRequest, PermissionDenied, Unauthenticated) as error:
                self.tell(AuthSeen(UNREADABLE_AUTH, is_archived=False))
                raise ArchiveError(
                    f"users and roles cannot be archived: the writer needs a user with the role root: {error}"
                ) from error
        if self._made is None:
            return self.world.poll_s
        made = self._made
        made.upload(self.world.objects)
        self._archived, self._made = made.auth, None
        self.tell(AuthSeen(made.auth, is_archived=True, revision=made.entry.last_revision))
        self.world.logger.info("archived users and roles", revision=made.entry.last_revision)
        return max(self.world.poll_s, self._rest_s)

    def _poll(self) -> None:
        """Make a segment if the version has changed."""
        world = self.world
        version = auth_version(world.source)
        if version == self._archived:
            self.tell(AuthSeen(version, is_archived=True))
            return
        now, self._position = world.clocks(), check_position(world.source, Landmarks(0, self._position, {}))
        self.tell(AuthSeen(version, is_archived=False, revision=self._position.revision))
        made = self._maker.auth(Landmarks(self._position.revision, self._position, {}), now.wall_ms)
        self._rest_s = min(_REST_FACTOR * (world.now_s() - now.monotonic_ms / 1000), _REST_S_MAX)
        if made.auth == self._archived:  # the snapshot is from a member that lags
            made.file.close()
        else:
            self._made = made

    @override
    def teardown(self) -> None:
        if self._made is not None:
            self._made.file.close()
