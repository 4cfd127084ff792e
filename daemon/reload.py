"""ReloadActor: reads the configuration file again while the member runs.

It compares the file's text, not its times or its inode, so the way in which the file was replaced does not matter: by a
rename, by another target of a link (Kubernetes' ConfigMap), or in place.  A text counts once two readings in a row
agree, because a writer may not have finished.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple, final

from actcd.actors.messages.common import ConfigUpdate
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.actors.runtime.address import Delivery
from actcd.config.errors import ConfigError
from actcd.config.load import load_file
from actcd.config.reload import reload
from actcd.daemon.logging.logger import write_notes
from actcd.daemon.wiring.extension_loader import ExtensionLoadError, find_extensions
from actcd.override import override

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    import structlog

    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.config.load import Loaded, SystemInfo

POLL_INTERVAL_S: Final = 0.5


class ConfigFile(NamedTuple):
    """The file of a member, and its content at the start."""

    path: str
    loaded: Loaded
    machine: SystemInfo


class PollFile(NamedTuple):
    """Read the file, and load it if it has changed."""


class ReloadNow(NamedTuple):
    """Load the file, and log the result even if nothing has changed."""


@final
class ReloadActor(NodeActor[PollFile | ReloadNow]):
    """Follows the configuration file, on a thread of its own.

    Owns: the configuration in effect. Tells: the actors that handle ConfigUpdate. Fails when: never for a file's
    content.
    """

    def __init__(
        self,
        dispatcher: Dispatcher,
        *,
        file: ConfigFile,
        observers: Sequence[Address[ConfigUpdate]],
        later: Callable[[float, AnyDelivery], None],
        logger: structlog.stdlib.BoundLogger,
    ) -> None:
        super().__init__(dispatcher)
        self._path, (self._config, self._notes), self._machine = file
        self._observers = observers
        self._later = later
        self._logger = logger
        self._seen: tuple[str, str] | None = None
        """The last reading: the text, or the reason why there is none."""
        self._handled: tuple[str, str] | None = None

    def setup(self) -> None:
        """Start to poll."""
        self._later(POLL_INTERVAL_S, Delivery(self.actor_ref, PollFile()))

    @override
    def handle(self, message: PollFile | ReloadNow) -> None:
        before, self._seen = self._seen, self._read()
        is_asked = isinstance(message, ReloadNow)
        if is_asked or before == self._seen != self._handled:
            self._handled = self._seen
            self._load(*self._seen, is_asked=is_asked)
        if not is_asked:
            self.setup()

    def _read(self) -> tuple[str, str]:
        try:
            text = self._machine.read_text(self._path)
        except OSError as error:
            return "", (error.strerror or str(error)).lower()
        except ValueError as error:
            return "", f"the file is not UTF-8 text: {error}"
        # An editor on a full disk leaves an empty file, which must not remove every limit.
        return text, "" if text.strip() else "the file is empty"

    def _load(self, text: str, fault: str, *, is_asked: bool) -> None:
        try:
            loaded = load_file(self._path, self._machine._replace(read_text=lambda _path: text))
            if loaded.config.own.extensions != self._config.own.extensions:
                find_extensions(loaded.config.own.extensions)
        except ExtensionLoadError as error:
            fault = str(error)
        except ConfigError as error:
            fault = "; ".join(map(str, error.faults))
        if fault:
            self._logger.error("the configuration file is refused; the old values stay", path=self._path, error=fault)
            return
        write_notes(self._logger, [note for note in loaded.notes if note not in self._notes])
        self._notes = loaded.notes
        self._config, changed, need_restart = reload(self._config, loaded.config)
        if need_restart:
            self._logger.warning("changed settings take effect at the next start", keys=list(need_restart))
        if changed:
            for observer in self._observers:
                observer.tell(ConfigUpdate(self._config))
        if changed or is_asked:
            self._logger.info("reloaded the configuration file", path=self._path, changed=list(changed))
