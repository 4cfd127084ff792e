"""The folder of `actcd cert`: a CA, and the certificates that it has signed. Keys are never overwritten."""

from __future__ import annotations

import datetime as dt
import os
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final, NamedTuple

from actcd.cli.cert.authority import Authority, browser_file, holder_of, is_pair, new_authority, new_key
from actcd.cli.data.errors import NotUsable
from actcd.config.certificates import CA_FILE
from actcd.daemon.tls.x509 import validity_of
from actcd.files.datasync import sync_folder_if_possible
from actcd.files.owners import as_owner, make_folder, model_for
from actcd.files.replace import rename_to_new, replacing
from actcd.files.status import exists, files_in
from actcd.files.streams import read_file
from actcd.files.unfinished import PART, Unfinished, tidy

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from actcd.cli.cert.authority import Holder

_PRIVATE: Final = 0o600
_PUBLIC: Final = 0o644


class Files(NamedTuple):
    """A certificate and its key."""

    certificate: Path
    key: Path
    state: str
    """What this run has done: "new", "renewed" or "unchanged"."""
    until: dt.datetime


class Folder:
    """The methods raise NotUsable and OSError."""

    def __init__(self, path: Path, *, renews: bool) -> None:
        """Read the CA in *path*, or create one if the folder has no certificates yet. A renewal needs the old CA."""
        self._renews = renews
        self.path = path
        certificate, key = path / CA_FILE, path / "ca.key"
        is_new = not any(exists(each, follows_link=False) for each in (key, certificate, *_of_members(path)))
        if is_new and renews:
            raise NotUsable(f"{path} has no CA. To renew, give the folder of the cluster's CA with --dir")
        for folder in (path, *path.glob("*/")):  # hides errors: the next run tidies again
            tidy(folder)  # a repetition may have nothing to write there
        pending = path / f"{CA_FILE}{PART}"  # marks a key whose certificate is not lost, but still to be made
        if is_new:
            make_folder(path, model_for(path))
            _write(pending, b"", _PUBLIC, path, replaces=True)
            _write(key, new_key(), _PRIVATE, None)  # no service needs it
        if exists(pending):
            with suppress(FileExistsError), _content_of(key):  # a killed or overlapping run may have made it
                _write(certificate, new_authority(read_file(key)), _PUBLIC, path)
            pending.unlink(missing_ok=True)
            sync_folder_if_possible(path)
        for missing in (each for each in (key, certificate) if not exists(each)):
            raise NotUsable(f"{missing} is missing. Put it back, or give another --dir for a new CA")
        with _content_of(certificate, key):
            self.authority = Authority(read_file(certificate), read_file(key))
        if self.authority.until <= dt.datetime.now(dt.UTC):
            raise NotUsable(f"{certificate} has expired. Give another --dir for a new CA")
        self.own = Files(certificate, key, "new" if is_new else "unchanged", self.authority.until)

    def shared_hosts(self) -> Iterator[str]:
        """Yield the hosts that members have besides their own, so that renewed and new certificates get them, too."""
        for certificate in _of_members(self.path):
            with _content_of(certificate):
                yield from holder_of(read_file(certificate)).hosts[1:]

    def users(self) -> list[str]:
        """Return the names of the users that have a certificate here."""
        return sorted(it.name.removesuffix(".pem") for it in files_in(self.path / "users", "*.pem"))

    def provide(self, stem: str, holder: Holder, days: int) -> Files:
        """Sign STEM.pem for *holder*, unless it is valid already.

        A renewal keeps the key, so that only one file has to be replaced.
        """
        certificate, key = self.path / f"{stem}.pem", self.path / f"{stem}.key"
        # A user's key gets the owner of the CA's key. That owner can issue any certificate anyway.
        model = model_for(key.parent) if holder.hosts else self.own.key
        if not exists(key):
            _write(key, new_key(), _PRIVATE, model)
        with _content_of(certificate, key):
            private, state = read_file(key), "new"
            if exists(certificate):
                old = read_file(certificate)
                if not self.authority.has_signed(old):
                    raise NotUsable(f"{certificate} is not signed by {self.own.certificate}. Move it away, and repeat")
                had, until = holder_of(old), validity_of(old)[1]
                if not holder.hosts and holder.common_name != had.common_name:  # on macOS, Ann.pem is ann.pem
                    raise NotUsable(f"{certificate} belongs to another user. Move it and its key away, and repeat")
                has_names = holder.common_name == had.common_name and set(holder.hosts) <= set(had.hosts)
                if not self._renews and has_names and is_pair(old, private) and dt.datetime.now(dt.UTC) < until:
                    return Files(certificate, key, "unchanged", until)
                state = "renewed"
            signed = self.authority.sign(holder, private, days)
        _write(certificate, signed, _PUBLIC, model, replaces=True)
        return Files(certificate, key, state, validity_of(signed)[1])

    def provide_for_browser(self, user: Files) -> Path:
        """Keep a file beside a user's certificate that browsers import, and return its path."""
        path = user.certificate.with_suffix(".p12")
        if user.state != "unchanged" or not exists(path):
            content = browser_file(read_file(user.certificate), read_file(user.key))
            _write(path, content, _PRIVATE, self.own.key, replaces=True)
        return path


def user_stem(name: str) -> str:
    """Return the path of a user's certificate and key within the folder, without .pem and .key."""
    return f"users/{name}"


@contextmanager
def _content_of(*files: Path) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise NotUsable(f"cannot use {' with '.join(map(str, files))}: {error}") from error


def _of_members(path: Path) -> list[Path]:
    """Return the members' certificates in *path*, except those in folders of other users, such as lost+found."""
    found = []
    for folder in files_in(path, "*"):
        with suppress(PermissionError):
            found += files_in(folder, "member.pem")
    return found


def _write(path: Path, content: bytes, mode: int, model: Path | None, *, replaces: bool = False) -> None:
    """Write a file atomically, because a member may be using it. Root acts as the owner of *model*."""
    make_folder(path.parent, model)
    try:
        with (
            as_owner(model, path.parent) as folder,
            Unfinished(folder) as part,
            replacing(folder / path.name, part=part, rename=None if replaces else rename_to_new) as file,
        ):
            os.fchmod(file.fileno(), mode)
            file.write(content)
    except OSError as error:
        raise OSError(error.errno, error.strerror, str(path)) from error  # not the temporary name
