"""The file of `initial-root-password-file`, as people save it."""

import pytest

from actcd.config.load import SystemInfo, load_file
from actcd.daemon.bootstrap.errors import BootstrapError
from actcd.daemon.bootstrap.root_password import read_root_password

PASSWORD = "sésame ouvre"


def read(path):
    text = f"initial-root-password-file: {path}\nauth-password-characters-min: 4"
    return read_root_password(
        load_file("actcd.yaml", SystemInfo(lambda _: text.encode(), lambda: None)).config
    ).reveal()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize("end", ["", "\n", "\r\n", " \r\n", "\n\n"])
def test_line_ends_and_byte_order_marks_are_not_part_of_the_password(tmp_path, encoding, end):
    (tmp_path / "file").write_bytes((PASSWORD + end).encode(encoding))
    assert read(tmp_path / "file") == PASSWORD


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (None, "cannot be read: No such file"),
        (b"", "is empty"),
        (b"\xef\xbb\xbf\r\n", "is empty"),
        (b"# root\nsesame\n", "several lines"),
        (b"sesame" * 13, "more than 72 bytes"),
        (b"ses", "fewer than 4 characters"),
        (PASSWORD.encode("latin-1"), "not UTF-8"),
        ("sesame".encode("utf-16-le"), "not UTF-8"),
    ],
)
def test_an_unusable_file_is_named_with_the_cause(tmp_path, content, cause):
    if content is not None:
        (tmp_path / "file").write_bytes(content)
    with pytest.raises(BootstrapError, match=f"initial-root-password-file: {tmp_path}/file .*{cause}") as refusal:
        read(tmp_path / "file")
    assert "sesame" not in str(refusal.value)
