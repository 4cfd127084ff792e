"""ReloadActor: reads the configuration file, and the files that it names, again while the member runs.

It compares the file's text, not its times or its inode, so the way in which the file was replaced does not matter: by a
rename, by another target of a link (Kubernetes' ConfigMap), or in place.  A text counts once two readings in a row
agree, because a writer may not have finished.  The same holds for a certificate and its key.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple, final

from actcd.actors.messages.common import ConfigUpdate
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.actors.runtime.address import Delivery
from actcd.config.reload import reload
from actcd.core.metrics import Sample
from actcd.core.printable import shortened
from actcd.core.secret import without_secrets
from actcd.daemon.logging.logger import write_notes
from actcd.daemon.preflight import check_file, file_stamps
from actcd.daemon.wiring.extension_loader import are_same, notes_of
from actcd.override import override

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path

    import structlog

    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.config.load import Loaded, SystemInfo
    from actcd.daemon.wiring.extension_loader import Extension

POLL_INTERVAL_S: Final = 0.5
NOTICED_WITHIN_S: Final = 3 * POLL_INTERVAL_S
"""Time until a changed file shows in the seat's report: two readings, and the check."""
RETRY_POLLS: Final = 4
"""A faulty file is loaded again after this many readings, because a secret or a module may have arrived."""
REFUSAL_CHARACTERS_MAX: Final = 500
"""The longest cause of a refusal that a seat's report quotes. The log has all of it."""


class ConfigFile(NamedTuple):
    """The file of a member, and its content at the start."""

    path: str
    loaded: Loaded
    machine: SystemInfo
    extensions: Sequence[Extension] = ()


class _Reading(NamedTuple):
    text: str
    fault: str
    """Why there is no text."""
    named_files: Sequence[Mapping[Path, bytes | None]]
    """The files of each extension."""
    stamps: Sequence[object]
    """Stamps of the files that the other settings name."""


class RefusalGauge:
    """An observer that keeps the metric of a file with which a start would fail. For any thread."""

    def __init__(self) -> None:
        self._is_refused = False

    def tell(self, message: ConfigUpdate) -> None:
        self._is_refused = bool(message.refusal)

    def sample(self) -> Sample:
        return Sample("actcd_config_file_refused", int(self._is_refused))


class PollFile(NamedTuple):
    """Read the file, and load it if it has changed."""


class ReloadNow(NamedTuple):
    """Load the file, and log the result even if nothing has changed."""


@final
class ReloadActor(NodeActor[PollFile | ReloadNow]):
    """Follows the configuration file, on a thread of its own.

    Owns: the configuration in effect. Tells: the actors that handle ConfigUpdate. Fails when: never.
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
        self._path, (self._config, self._notes), self._machine, self._extensions = file
        self._observers = observers
        self._later = later
        self._logger = logger
        self._seen: _Reading | None = None
        self._handled: _Reading | None = None
        self._newest = self._config
        """The configuration of the next start, as far as it is known."""
        self._refusal = ""
        self._start_fault = ""
        self._polls_count = 0

    def setup(self) -> None:
        """Start to poll."""
        self._later(POLL_INTERVAL_S, Delivery(self.actor_ref, PollFile()))

    @override
    def handle(self, message: PollFile | ReloadNow) -> None:
        is_asked = isinstance(message, ReloadNow)
        try:
            self._poll(is_asked=is_asked)
        except Exception as error:  # noqa: BLE001 - the member needs no result of the check, and could not start again
            self._handled = self._seen
            reason = f"its check has failed: {type(error).__name__}: {error}"  # its repr may contain a whole file
            self._refuse(without_secrets(reason), is_asked=is_asked, exc_info=error)
        if not is_asked:
            self.setup()

    def _poll(self, *, is_asked: bool) -> None:
        named_files = [each.current_files() for each in self._extensions]
        before, self._seen = self._seen, _Reading(*self._read(), named_files, file_stamps(self._newest))
        self._polls_count += 1
        is_faulty = self._refusal or self._start_fault
        is_due = self._seen != self._handled or (is_faulty and self._polls_count % RETRY_POLLS == 0)
        if is_asked or (is_due and before == self._seen):
            self._load(self._seen.text, self._seen.fault, is_asked=is_asked)
            in_effect = self._seen._replace(named_files=[each.files for each in self._extensions])
            self._handled = self._seen if self._refusal else in_effect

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
        checked = check_file(self._path, self._machine._replace(read_text=lambda _path: text), self._extensions)
        fault = "; ".join(checked.refusals) or fault
        if fault or checked.loaded is None:
            self._refuse(fault, is_asked=is_asked)
            return
        is_news, self._refusal = is_asked or bool(self._refusal), ""
        start_fault = "; ".join(checked.start_faults)
        has_fault_changed, self._start_fault = start_fault != self._start_fault, start_fault
        changed = self._adopt(checked.loaded, checked.extensions, is_news=is_news)
        if changed or is_news or has_fault_changed:
            self._publish()
        if changed or is_news or (has_fault_changed and not start_fault):
            self._logger.info("reloaded the configuration file", path=self._path, changed=list(changed))
        if start_fault and (is_news or has_fault_changed):
            self._logger.warning("this member could not start again", path=self._path, error=start_fault)

    def _refuse(self, fault: str, *, is_asked: bool, **more: object) -> None:
        is_news, self._refusal, self._start_fault = is_asked or fault != self._refusal, fault, ""
        if is_news:
            self._logger.error(
                "the configuration file is refused; the old values stay", path=self._path, error=fault, **more
            )
            self._publish()

    def _adopt(self, loaded: Loaded, extensions: Sequence[Extension], *, is_news: bool) -> Sequence[str]:
        """Take over the settings that a running member can change. Return the keys of those that have changed."""
        known = (*self._notes, *notes_of(self._extensions))
        write_notes(self._logger, [note for note in (*loaded.notes, *notes_of(extensions)) if note not in known])
        self._config, changed, need_restart = reload(self._config, loaded.config, self._machine.working_dir())
        if "extensions" not in changed and not are_same(extensions, self._extensions):
            changed += ("extensions",)
        self._notes, self._extensions = loaded.notes, extensions
        if need_restart and (is_news or loaded.config != self._newest):
            self._logger.warning("changed settings take effect at the next start", keys=list(need_restart))
        self._newest = loaded.config
        return changed

    def _publish(self) -> None:
        fault = shortened(self._refusal or self._start_fault, REFUSAL_CHARACTERS_MAX)
        update = ConfigUpdate(self._config, self._extensions, fault)
        for observer in self._observers:
            observer.tell(update)
