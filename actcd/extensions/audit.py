"""AuditActor: an audit log of all calls, one JSON object per line, in files that are rotated.

    extensions:
    - actor: "actcd.extensions.audit:AuditActor"
      options: {path: /var/log/actcd/audit.jsonl, max-size-mib: 100, max-files: 10, reads: true}

It contains every call over gRPC and the JSON gateway, including denied and failed ones, unknown methods, and messages
that are malformed or too large.  It never contains values, passwords or tokens.  Missing are calls that end before
their method is known: those with headers above the limit and, with ``engine: grpcio``, with messages far above theirs.

Calls are written after they have ended, so a crash of the process can lose the latest ones.
"""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, final

from actcd.extension import ExtensionActor, ObservedCalls
from actcd.extensions.audit_record import is_wanted, record
from actcd.extensions.rotating_file import AuditLogFile
from actcd.inputs.kinds import Input

MIB = 1 << 20


@dataclass(frozen=True)
class AuditOptions:
    """Where to write the audit log, and which calls it contains."""

    path: Annotated[str, Input.WRITTEN_PATH]
    max_size_mib: int = 100
    """Size at which a file is rotated."""
    max_files: int = 10
    """Number of files to keep, including the current one."""
    reads: bool = True
    """Whether calls that change nothing are recorded.  Denied calls always are."""

    def __post_init__(self) -> None:
        """Check the values.  Raises ValueError."""
        if not self.path:
            raise ValueError("the option path must not be empty")
        if self.max_size_mib < 1 or self.max_files < 1:
            raise ValueError("max-size-mib and max-files must be at least 1")


@final
class AuditActor(ExtensionActor):
    """Writes the audit log.

    Owns: its files.  Tells: no other actor.  Fails when: its files cannot be written, and /readyz then fails, too.
    """

    Options = AuditOptions
    observes_calls = True
    runs_on_learners = True

    @classmethod
    def required_log(cls, options: AuditOptions) -> str:
        return options.path

    def setup(self) -> None:
        options: AuditOptions = self.node.options
        self._file = AuditLogFile(Path(options.path), options.max_size_mib * MIB, options.max_files)
        self._reads = options.reads

    def handle(self, message: object) -> None:
        """Write the observed calls."""
        if not isinstance(message, ObservedCalls):
            return
        member = self.node.member_name
        lines = [record(seen, member) for seen in message.calls if is_wanted(seen, reads=self._reads)]
        if message.lost:
            self.node.logger.warning("calls are missing in the audit log", count=message.lost)
            lines.append({"member": member, "lost": message.lost})
        if lines:
            self._file.write(b"".join(json.dumps(line, separators=(",", ":")).encode() + b"\n" for line in lines))
            if self._file.rotation_error:
                self.node.logger.warning("the audit log cannot be rotated", error=self._file.rotation_error)

    def teardown(self) -> None:
        """Make the log durable, and close it."""
        self._file.close()
