"""The listings that each kind of folder or bucket has to provide."""


def assert_lists_in_pages(objects):
    """*objects* must be empty."""
    assert objects.page() == []
    changes = [f"0001/changes/{number:02}" for number in range(8)]
    for path in ("archive.json", "0002/base/00", *reversed(changes)):
        objects.put(path, b"x")
    objects.page_count = 3
    assert objects.page("", "0001/~") == ["0002/base/00", "archive.json"]
    assert objects.page("0001/changes") == changes[:3]
    assert objects.page("0001/changes", changes[3]) == changes[4:7]
    assert objects.page("0001/changes", changes[5] + "0") == changes[6:]
    assert sorted(objects.list("0001/changes", changes[0])) == [(path, 1) for path in changes[1:]]
