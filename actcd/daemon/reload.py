"""ReloadActor: reads the configuration file, and the files that it names, again while the member runs.

It compares the file's text, not its times or its inode, so the way in which the file was replaced does not matter: by a
rename, by another target of a link (Kubernetes' ConfigMap), or in place.  A text counts once two readings in a row
agree, because a writer may not have finished.  The same holds for a certificate and its key.

The actor applies what this process can load. Whether a start would succeed is decided only by `check-config`, in a new
process: this one has imported its modules long ago.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple, Protocol, final, override

from actcd.actors.messages.common import ConfigUpdate
from actcd.actors.runtime.actor import Dispatcher, NodeActor
from actcd.actors.runtime.address import Delivery
from actcd.config.config_warnings import NO_SETTING
from actcd.config.errors import ConfigError
from actcd.config.load import load_file
from actcd.config.reload import reload
from actcd.core.metrics import Sample
from actcd.core.printable import shortened
from actcd.core.secret import without_secrets
from actcd.daemon.fresh_check import FreshCheck, Launch
from actcd.daemon.log_faults import open_required_logs
from actcd.daemon.logging.logger import write_notes
from actcd.daemon.process.system import THIS_MACHINE
from actcd.daemon.stamps import module_files, named_files, stamps
from actcd.daemon.wiring.extension_loader import ExtensionLoadError, are_same, find_extensions, notes_of
from actcd.files.status import is_file
from actcd.inputs.files import is_stream

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    import structlog

    from actcd.actors.runtime.address import Address, AnyDelivery
    from actcd.config.load import Loaded, SystemInfo
    from actcd.daemon.wiring.extension_loader import Extension

POLL_INTERVAL_S: Final = 0.5
NOTICED_WITHIN_S: Final = 3 * POLL_INTERVAL_S
"""Time until a changed file shows in the seat's report, at least as being checked: two readings, and the load."""
RETRY_POLLS: Final = 4
"""A faulty file is loaded again after this many readings, because a secret or a module may have arrived."""
RECHECK_POLLS: Final = 60
"""The same for the check, which costs a process. It is also the time for a check, whose imports may hang."""
REFUSAL_CHARACTERS_MAX: Final = 500
"""The longest cause of a refusal that a seat's report quotes. The log has all of it."""
EMPTIED: Final = "the file has no setting any more: put its content back, or write at least one setting"
DATA_DIR_LOST: Final = "the file has no data-dir any more, so a start would not find the data: put that key back"
"""With either fault, a start would succeed, but with defaults. Only the running member knows the former settings."""


class Check(Protocol):
    """A run of the checker. See FreshCheck."""

    def result(self) -> str | None:
        """Return why a start would fail; empty if it would not, and None while the check runs."""

    def cancel(self) -> None:
        """End the run."""


class Reading(NamedTuple):
    """The state of the files that a start reads."""

    content: bytes | None
    """None if the file cannot be read."""
    option_files: Sequence[Mapping[Path, bytes | None]]
    """The files of each extension."""
    stamps: Sequence[object]


class ConfigFile(NamedTuple):
    """The files of a member, and their content at the start."""

    path: str
    """Empty for a member with flags and variables. Only the files that these name are followed."""
    loaded: Loaded
    machine: SystemInfo
    check: Callable[[], Check]
    extensions: Sequence[Extension] = ()
    modules: Sequence[str] = ()
    at_start: Reading | None = None
    """Needs no check, because the member has started with it."""

    def read(self) -> Reading:
        content = None
        with suppress(OSError, ValueError):
            content = self.machine.read_bytes(self.path) if self.path else b""
        files = [each.current_files() for each in self.extensions]
        logs = [each.required_log for each in self.extensions if each.required_log]
        return Reading(content, files, stamps(self.loaded.config, self.modules, logs))


def followed_file(path: str, loaded: Loaded, arguments: Sequence[str]) -> ConfigFile | None:
    """Import the extensions, and return the member's files; None if none can change. Raises ExtensionLoadError."""
    config = loaded.config
    if is_stream(path) or not (is_file(Path(path)) if path else config.seats.members or named_files(config)):
        return None  # a stream can be read only once, and not by the checker's process
    working_dir = THIS_MACHINE.working_dir()  # an extension may change it
    machine = THIS_MACHINE._replace(host_name=lambda: config.member.name, working_dir=lambda: working_dir)
    check = partial(FreshCheck, Launch.of_this_process(arguments, path, working_dir))
    file = ConfigFile(path, loaded, machine, check, find_extensions(config.own.extensions), module_files(config))
    return file._replace(at_start=file.read())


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

    Owns: the configuration in effect, and the checker's process. Tells: the actors that handle ConfigUpdate.
    Fails when: never.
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
        self._file = file
        """With the settings of the next start, as far as they are known, and the running extensions."""
        self._config = file.loaded.config
        self._observers = observers
        self._later = later
        self._logger = logger
        self._published = ConfigUpdate(self._config, file.extensions)
        self._seen: Reading | None = None
        self._handled: Reading | None = None
        self._load_fault = ""
        """Why this process cannot use the file."""
        self._start_fault = ""
        self._logged = ("", "")
        """The two faults at the end of the last check."""
        self._check: Check | None = None
        self._is_checking = False
        """Whether the last check is out of date. A repetition for the same files leaves it False."""
        self._polls_count = self._checked_at = 0

    def setup(self) -> None:
        """Start to poll."""
        self._later(POLL_INTERVAL_S, Delivery(self.actor_ref, PollFile()))

    def teardown(self) -> None:
        """End a running check."""
        if self._check is not None:
            self._check.cancel()
            self._check = None

    @override
    def handle(self, message: PollFile | ReloadNow) -> None:
        is_asked = isinstance(message, ReloadNow)
        try:
            self._poll(is_asked=is_asked)
        except Exception as error:  # noqa: BLE001 - the member needs no result of the check, and could not start again
            self._handled = self._seen
            self.teardown()
            self._conclude(f"its check has failed: {type(error).__name__}: {error}")  # its repr may contain a file
        self._publish()
        if not is_asked:
            self.setup()

    def _poll(self, *, is_asked: bool) -> None:
        before, self._seen = self._seen, self._file.read()
        self._polls_count += 1
        is_settled, config, load_fault = before == self._seen, self._file.loaded.config, self._load_fault
        if is_asked or (is_settled and self._seen != self._handled):
            is_known = self._handled is None and self._seen == self._file.at_start and not is_asked
            self._handled, self._logged = self._seen, ("", "") if is_asked else self._logged
            self._load(self._seen.content, is_asked=is_asked)
            if not is_known or self._load_fault or self._is_checking or self._file.loaded.config != config:
                self._check_changes(self._seen.content)
        elif is_settled and load_fault and self._polls_count % RETRY_POLLS == 0:
            self._load(self._seen.content, is_asked=False)
            if not self._load_fault:
                self._check_changes(self._seen.content)
        self._follow_check()

    def _check_changes(self, content: bytes | None) -> None:
        reading = self._file.read()._replace(content=content)  # the new settings may name other files
        if not self._load_fault:
            reading = reading._replace(option_files=[each.files for each in self._file.extensions])
        self._handled, self._seen, self._is_checking = reading, reading, True
        self._begin_check()

    def _follow_check(self) -> None:
        is_late = self._polls_count - self._checked_at >= RECHECK_POLLS
        if self._check is None:
            if is_late and (self._load_fault or self._start_fault):
                self._begin_check()
        elif (fault := self._check.result()) is not None:
            self._check = None
            self._conclude(fault)
        elif is_late:
            self.teardown()
            self._conclude(f"check-config has not ended within {RECHECK_POLLS * POLL_INTERVAL_S:.0f} s")

    def _load(self, content: bytes | None, *, is_asked: bool) -> None:
        file = self._file
        if not file.path:
            return
        try:
            loaded = load_file(
                file.path, file.machine if content is None else file.machine._replace(read_bytes=lambda _: content)
            )
            extensions = find_extensions(loaded.config.own.extensions, file.extensions)
            open_logs = {each.required_log for each in file.extensions}
            open_required_logs(each for each in extensions if each.required_log not in open_logs)
        except (ConfigError, ExtensionLoadError) as refused:
            self._load_fault = without_secrets(str(refused))
            return
        if loss := self._loss_in(loaded):
            self._load_fault = loss
            return
        is_news, self._load_fault = is_asked or bool(self._load_fault), ""
        known = (*file.loaded.notes, *notes_of(file.extensions))
        write_notes(self._logger, [note for note in (*loaded.notes, *notes_of(extensions)) if note not in known])
        self._config, changed, need_restart = reload(self._config, loaded.config, file.machine.working_dir())
        if "extensions" not in changed and not are_same(extensions, file.extensions):
            changed += ("extensions",)
        if need_restart and (is_news or loaded.config != file.loaded.config):
            self._logger.warning("changed settings take effect at the next start", keys=list(need_restart))
        modules = module_files(loaded.config) if "extensions" in changed else file.modules
        self._file = file._replace(loaded=loaded, extensions=extensions, modules=modules)
        if changed or is_news:
            self._is_checking = True
            self._publish()
            self._logger.info("reloaded the configuration file", path=file.path, changed=list(changed))

    def _loss_in(self, new: Loaded) -> str:
        """Return EMPTIED or DATA_DIR_LOST if one of them applies to the *new* file."""
        old, working_dir = self._file.loaded, self._file.machine.working_dir()
        if NO_SETTING in new.notes and NO_SETTING not in old.notes:
            return EMPTIED
        is_removed = new.data_dir_choice.is_default and not old.data_dir_choice.is_default
        is_moved = Path(working_dir, new.config.member.data_dir) != Path(working_dir, self._config.member.data_dir)
        return DATA_DIR_LOST if is_removed and is_moved else ""

    def _begin_check(self) -> None:
        self.teardown()
        self._checked_at = self._polls_count
        self._check = self._file.check()

    def _conclude(self, fault: str) -> None:
        """Take the result of a check, and log it unless it is known."""
        fault = self._load_fault if self._load_fault in {EMPTIED, DATA_DIR_LOST} else fault
        self._start_fault, self._is_checking, self._checked_at = without_secrets(fault), False, self._polls_count
        faults, path = (self._load_fault, self._start_fault), self._file.path
        if faults == self._logged:
            return
        if all(faults):
            self._logger.error("the configuration file is refused; the old values stay", path=path, error=faults[1])
        elif self._load_fault:  # the file is meant for modules that this process has not imported
            self._logger.warning("changed settings take effect at the next start", reason=self._load_fault)
        elif self._start_fault:
            self._logger.warning("this member could not start again", path=path, error=self._start_fault)
        elif self._logged[1]:
            self._logger.info("this member could start again", path=path)
        self._logged = faults

    def _publish(self) -> None:
        old, extensions = self._published, self._file.extensions
        new = ConfigUpdate(
            self._config, extensions, shortened(self._start_fault, REFUSAL_CHARACTERS_MAX), self._is_checking
        )
        if new._replace(extensions=()) != old._replace(extensions=()) or not are_same(extensions, old.extensions):
            self._published = new
            for observer in self._observers:
                observer.tell(new)
