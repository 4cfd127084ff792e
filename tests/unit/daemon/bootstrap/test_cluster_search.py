"""Whether a member without the list `members` may start empty."""

from contextlib import closing
from types import SimpleNamespace

import pytest
import structlog

from actcd.config.flags import read_flags
from actcd.config.load import SystemInfo, load
from actcd.daemon.bootstrap.cluster_search import ClusterSearch
from actcd.daemon.bootstrap.datadir import take
from actcd.daemon.bootstrap.errors import BootstrapError

NEVER = "found-cluster: never"


def restore(_options, founding):
    for folder in (founding.new_wal_dir, founding.new_data_dir / "member/snap", founding.new_data_dir / "member/db"):
        folder.mkdir(parents=True)
    (founding.new_wal_dir / f"{0:016x}-{0:016x}.wal").touch()


def search(folder, text, *extensions):
    """*text* is a file, a flag or an empty variable."""
    flags = [text] if text.startswith("--") else [] if text.startswith("ETCD_") else ["--config-file=f"]
    environ = {text: ""} if text.startswith("ETCD_") else {}
    config = load(read_flags(flags), environ, SystemInfo(lambda _path: text.encode(), lambda: None)).config
    log = structlog.get_logger()
    with closing(take(folder, folder / "wal", log, durable=False)) as directory:
        ClusterSearch(config, directory, lambda: False, log).ask_services(extensions)


@pytest.mark.parametrize(
    "text",
    [
        NEVER,
        f"{NEVER}\ninitial-cluster: default=http://localhost:2380",
        *("members:", "members: []", "members: ''", "members:\nfound-cluster: when-all-empty"),
        *("members:\ninitial-cluster:", "members: ''\ndiscovery-srv: ''"),
        *("--members=", "ETCD_MEMBERS"),
    ],
)
def test_never_and_an_empty_list_prevent_an_empty_start_but_no_restore_and_no_restart(tmp_path, text):
    with pytest.raises(BootstrapError, match="does not start empty"):
        search(tmp_path, text)
    search(tmp_path, text, SimpleNamespace(make=SimpleNamespace(before_founding=restore), options=None))
    search(tmp_path, text)


@pytest.mark.parametrize(
    "text",
    [
        "name: default",
        f"{NEVER}\ninitial-cluster-state: existing",
        "members: []\ninitial-cluster: default=http://localhost:2380",
        "members: []\ninitial-cluster: ''\nfound-cluster: when-all-empty",  # the sample file with every key
    ],
)
def test_a_first_start_a_join_and_an_empty_list_beside_another_source_continue(tmp_path, text):
    search(tmp_path, text)
