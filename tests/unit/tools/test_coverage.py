"""The report of `make coverage`."""

from tools.coverage.report import missed, places, table

SOURCE = """\
def used():
    try:
        work()
    except OSError:
        pass
    except KeyError:
        pass
def unused():
    "Its docstring."
    work()
def declared(): ...
"""


def test_a_handler_or_function_has_not_run_if_only_its_first_line_has():
    found = list(places("actcd/wal/a.py", SOURCE, {1, 2, 3, 4, 6, 7, 8, 11}))
    assert missed(found, "handlers") == "actcd/wal/a.py:4: except OSError:\n"
    assert missed(found, "functions") == "actcd/wal/a.py:8: def unused():\n"
    assert " ".join(table(found).splitlines()[1].split()) == "actcd/wal 2 of 8 1 of 2 1 of 2"
