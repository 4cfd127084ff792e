"""A member saves its key index, and serves the same data whatever happens to that file."""

import pytest

from actcd import Client
from tests.e2e.harness import wait_for
from tests.e2e.layouts import SAVING_EARLY

pytestmark = pytest.mark.e2e

PATIENCE_S = 60.0
WARNING = "derived the key index again from all records"


def saved_indexes(server):
    return {path for path in server.data_dir.glob("member/db/*.keys") if "unfinished" not in path.name}


def test_a_start_after_a_kill_uses_the_saved_index_or_warns_and_derives_it(make_server):
    def replace_saved_index():
        older = saved_indexes(server)
        with Client(server.endpoint, timeout=PATIENCE_S) as client:
            for number in range(60):
                client.put(f"key{number % 20}", str(number))
            wait_for(lambda: saved_indexes(server) and not saved_indexes(server) & older, PATIENCE_S, "it is replaced")

    def served():
        with Client(server.endpoint, timeout=PATIENCE_S) as client:
            return [list(client.range(prefix="", revision=revision)) for revision in (30, 0)]

    server = make_server(SAVING_EARLY)
    for _ in range(2):
        replace_saved_index()
    expected = served()
    for warnings_count in (0, 1):
        server.kill()
        for path in saved_indexes(server) if warnings_count else ():
            path.write_bytes(path.read_bytes()[:-1])
        server.start()
        assert (served(), server.log_path.read_text().count(WARNING)) == (expected, warnings_count)
