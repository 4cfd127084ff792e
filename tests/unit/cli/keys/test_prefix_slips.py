"""Prefixes that do not fit the keys of a file are found, and their healthy look-alikes are not."""

import pytest

from actcd.cli.keys.prefix_slips import move_slip, prune_slip


@pytest.mark.parametrize(
    ("keys", "prefix", "there", "slip"),
    [
        ("/c/ /c/a", "/c/", "/d", "/c/a would become /da: use --dest-prefix /d/"),
        ("/c/.a", "/c/", "/é", "use --dest-prefix /é/"),
        ("user:a", "user:", "old", "use --dest-prefix old:"),
        ("/a b", "", "/d", "b would become /db: use --dest-prefix /d/"),
        ("/c/a", "", "/d/", "/c/a would become /d//c/a: remove the last slash of --dest-prefix, or use --prefix /"),
        ("/c/a", "/c", "/d/", "or use --prefix /c/"),
        ("/c /c/a /c2", "/c", "/d", ""),
        ("/c/a /c//b", "/c/", "/d/", ""),
        ("/c/a", "/c/", "", ""),
        ("/c/a", "/c", "", ""),
        ("/c/a", "", "/staging", ""),
        ("/c/a b", "", "", ""),
        ("a", "", "/d/", ""),
        ("/c/a", "/c/", "app-", ""),
        ("/c/a", "/c/", "/é/", ""),
        ("user:a", "user:", "/users/", ""),
    ],
)
def test_a_move_joins_no_names_and_doubles_no_slash(keys, prefix, there, slip):
    wanted = [(there + key.removeprefix(prefix)).encode() for key in keys.split()]
    found = move_slip(wanted, prefix.encode(), there.encode())
    assert found.endswith(slip) if slip else not found


@pytest.mark.parametrize(
    ("wanted", "deleted", "prefix", "there", "slip"),
    [
        ("/c/a", "/c/b /c2/k", "/c", "/c", "delete /c2/k, though the file is only for /c/: use --prefix /c/"),
        ("/c/a", "/c", "/c", "/c", "use --prefix /c/"),
        ("/c /c/a", "/c-old", "/c", "/c", "use --prefix /c/ for a file without the key /c"),
        ("/c", "/c2", "/c", "/c", "without the key /c"),
        ("/d/a", "/d2", "/c", "/d", "use --prefix /c/ --dest-prefix /d/"),
        ("/d/a", "/d2", "", "/d", "use --prefix / --dest-prefix /d/"),
        ("user:a", "users:a", "user", "user", "use --prefix user:"),
        ("/c/a", "/c/b", "/c", "/c", ""),
        ("/c/a /c2/k", "/c2/x /c3", "/c", "/c", ""),
        ("/c/a /c-b", "/c3", "/c", "/c", ""),
        ("/c1", "/c2", "/c", "/c", ""),
        ("/c/.a", "/c/b", "/c/", "/c/", ""),
        ("app-a", "app-b", "app-", "app-", ""),
    ],
)
def test_pruning_stays_in_the_folder_that_has_all_keys_of_the_file(wanted, deleted, prefix, there, slip):
    found = prune_slip(wanted.encode().split(), deleted.encode().split(), prefix.encode(), there.encode())
    assert found.endswith(slip) if slip else not found
