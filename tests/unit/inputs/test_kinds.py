"""One table tries every input with the forms of its kind. An input without a kind fails the first test."""

from pathlib import Path

import pytest

from actcd.inputs.kinds import Input
from tests.unit.inputs.listed import NEEDED_FILES, arguments, entries

OWN_READERS = {
    "data": "KEY RANGE_END VALUE PROPOSAL before-delete separator",
    "names": "NAME USER ROLE BUCKET name user safe-to-stop cursor initial-cluster-token discovery-token "
    "distributed-tracing-instance-id distributed-tracing-service-name",
    "prefixes whose mistakes show at once, or that may have data": "PREFIX dest-prefix experimental-leasing-prefix "
    "namespace prefix resolver-prefix",
    "addresses": "DESTINATION advertise-client-url advertise-client-urls discovery discovery-endpoints discovery-proxy "
    "discovery-srv discovery-srv-name discovery-config.client.secure.server-name distributed-tracing-address endpoints "
    "host hosts initial-advertise-peer-urls initial-cluster listen-addr listen-client-http-urls listen-client-urls "
    "listen-metrics-urls listen-peer-urls members metrics metrics-addr peer-urls url",
    "lists of what is allowed": "cipher-suites listen-cipher-suites client-cert-allowed-hostname cors host-whitelist "
    "client-transport-security.allowed-cn peer-cert-allowed-cn peer-cert-allowed-hostname",
    "choices": "TYPE VERSION auto-compaction-mode backend-bbolt-freelist-type entry-type format logger target-version "
    "tls-max-version tls-min-version",
    "hexadecimal ids": "LEASE_ID MEMBER_ID from-cluster lease",
    "moments": "at from to",
    "days, with fractions": "keep_days keep_hourly_days keep_daily_days keep_weekly_days",
    "several kinds": "PROGRAM... auto-compaction-retention encrypt-to encrypt_to extensions feature-gates limits "
    "log-rotation-config-json skip_revisions",
}
"""The inputs of the kind TEXT, which have tests of their own."""

PATHS = (Input.WRITTEN_PATH, Input.READ_PATH, Input.DATA_PATH)
HOME, AS_TYPED, HERE = "in the home folder", "as typed", "in the working directory"
FORMS = [
    # kinds, text, where a path leads, part of the refusal
    (PATHS, "~/x", HOME, ""),
    ((Input.DATA_PATH,), "~/old", HERE, ""),
    ((Input.WRITTEN_PATH, Input.READ_PATH), "~/old", HOME, "below a folder that is named ~"),
    (PATHS, "./~/old", HERE, ""),
    (PATHS, "~no-such-user/x", HERE, "home folder is not known"),
    (PATHS, "x", HERE, ""),
    (PATHS, "x-2027-01-04T10:15:00+01:00/a b/c$/100%", HERE, ""),
    (PATHS, "s3://bucket/etcd", HERE, "would become a local folder"),
    (PATHS, "file:///var/lib/x", HERE, "would become a local folder"),
    (PATHS, "joe@host:/etcd", HERE, "would become a local folder"),
    (PATHS, "root@nas:2027/etcd", HERE, "would become a local folder"),
    (PATHS, "backup-host:etcd", HERE, "would become a local folder"),
    (PATHS, "\\\\nas\\backups", HERE, "would become a local folder"),
    (PATHS, "./s3:/bucket", HERE, ""),
    (PATHS, "./${FOLDER}/$NAME", HERE, ""),
    (PATHS, "/srv/./$NAME/x", AS_TYPED, ""),
    (PATHS, "/$NAME/./x", AS_TYPED, "variable"),
    (PATHS, "../${FOLDER}", HERE, "variable"),
    (PATHS, "${FOLDER}", HERE, "variable"),
    (PATHS, "/srv/$NAME/x", AS_TYPED, "variable"),
    (PATHS, "~/$(NAME)", HOME, "variable"),
    (PATHS, "{{ .Values.path }}", HERE, "variable"),
    (PATHS, "\u201c/srv/x\u201d", HERE, "curly quotes"),
    (PATHS, "/srv/x\u200b", AS_TYPED, "invisible"),
    (PATHS, "/srv/at 9\u202fAM", AS_TYPED, ""),
    ((Input.PREFIX,), "/services/\u200b", None, "invisible"),
    ((Input.PREFIX,), "/services/\u202c", None, "invisible"),
    ((Input.PREFIX,), "/services/", None, ""),
    ((Input.PREFIX,), "/größe/a b/$/", None, ""),
    ((Input.PREFIX,), "$SYS/", None, ""),
    ((Input.PREFIX,), "[prod] ", None, ""),
    ((Input.PREFIX,), "\u00ab/services/", None, "curly quotes"),
    ((Input.PREFIX,), "/services/\u201d", None, "curly quotes"),
    ((Input.PREFIX,), "/services/*", None, "no wildcards"),
    ((Input.PREFIX,), "/services/*/config", None, "no wildcards"),
    ((Input.PREFIX,), "\u201c/services/\u201d", None, "curly quotes"),
    ((Input.PREFIX,), "/services/\u00a0", None, "space"),
    ((Input.PREFIX,), "/${TEAM}/", None, "variable"),
]


@pytest.fixture(autouse=True)
def folders(tmp_path, monkeypatch):
    for name in ("home", "work/~"):
        (tmp_path / name).mkdir(parents=True)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path / "work")
    for name, content in NEEDED_FILES.items():
        Path(name).write_text(content)
    Path("~/old").write_text("")


def test_no_input_lacks_a_kind():
    """Declare the kind of a new input, or else name it in OWN_READERS."""
    listed = {name for names in OWN_READERS.values() for name in names.split()}
    assert {each.name.replace(" ", "") for each in entries(Input.TEXT)} == listed


def reads_at_once(entry):
    """Whether the entry's file is read with its options. test_contents.py has those."""
    return entry.kind is Input.READ_PATH and entry.place in {"SchemaActor", "WebhookActor"}


@pytest.mark.parametrize(("kinds", "text", "place", "refusal"), FORMS, ids=[ascii(form[1]) for form in FORMS])
def test_paths_and_prefixes(tmp_path, kinds, text, place, refusal):
    meant = {HOME: tmp_path / "home" / text[2:], HERE: tmp_path / "work" / text, AS_TYPED: Path(text)}.get(place)
    for entry in (each for each in entries(*kinds) if not reads_at_once(each)):
        found = entry.give(text)
        if refusal:
            assert refusal in found.refusal, entry
            if place and entry.place in {path for _, path, _ in arguments()}:
                assert text in found.refusal, "no command has a file with a password"
            else:
                assert text not in found.refusal, "it may be a secret in place of its path"
        else:
            assert not found.refusal, entry
            assert Path(found.value).absolute() == meant if place else found.value == text, entry


@pytest.mark.parametrize("text", ["s3://bucket/etcd", "${DATA}", "~no-such-user/x"])
def test_only_data_and_files_to_read_stay_in_use_under_a_refused_name(tmp_path, text):
    """Backups that have gone to the folder `s3:` must not go on there."""
    Path(text).mkdir(parents=True)
    for entry in entries(Input.DATA_PATH) if text[0] != "~" else ():
        assert entry.give(text).refusal, "an empty folder has no data"
    Path(text, "member").mkdir()
    for entry in (each for each in entries(*PATHS) if not reads_at_once(each)):
        found = entry.give(text)
        if entry.kind is Input.WRITTEN_PATH and text[0] != "~":
            assert found.refusal, entry
        else:
            assert Path(found.value).absolute() == tmp_path / "work" / text, entry


def test_a_member_resolves_its_relative_paths_once(tmp_path):
    """An extension, or the program that embeds the member, may change the working directory later."""
    for entry in entries(*PATHS):
        if (entry.place in {"flag", "variable", "file"} or "Actor" in entry.place) and not reads_at_once(entry):
            assert entry.give("needed.json").value == str(tmp_path / "work/needed.json"), entry
    (archive,) = (each for each in entries(Input.PLACE) if each.place == "ArchiveActor")
    assert archive.give("archive").value == str(tmp_path / "work/archive")


def has_units(entry):
    """The options of extensions are numbers of seconds."""
    return "Actor" not in entry.place


@pytest.mark.parametrize("text", ["5", "1d", "1 s", "1,5s", "9" * 5000 + "s"], ids=lambda text: text[:9])
def test_a_wrong_duration_is_refused_with_the_units(text):
    for entry in filter(has_units, entries(Input.DURATION)):
        if (entry.place, text) != ("file", "5"):  # nanoseconds, as in etcd
            refusal = entry.give(f"'{text}'" if entry.place == "file" else text).refusal
            assert "parse error: expected a number with the unit ms, s, m or h, such as" in refusal, entry


@pytest.mark.parametrize("text", [".nan", ".inf", "'nan'", "'inf'"])
def test_a_period_must_be_finite(text):
    for entry in entries(Input.DURATION):
        assert entry.give(text).refusal, entry


def test_a_number_in_quotes_means_the_same():
    for entry in entries(Input.NUMBER, Input.DURATION):
        if entry.place == "file" or "Actor" in entry.place:
            plain, quoted = entry.give("2000"), entry.give("'2000'")
            assert (quoted.value, quoted.refusal) == (plain.value, plain.refusal), entry
            assert "'2000'" not in quoted.refusal, entry


@pytest.mark.parametrize("text", ["x", "1.5", "\u0663", "9" * 5000], ids=lambda text: ascii(text[:9]))
def test_a_wrong_number_is_refused_with_the_range(text):
    for entry in entries(Input.NUMBER):
        if entry.name not in {"TTL", "REVISION"}:  # their commands parse them; test_typed_inputs.py has those
            found = entry.give(text)
            is_yaml = entry.place == "file" or "Actor" in entry.place
            expected = "a whole number" if "Actor" in entry.place else "a whole number from"
            expected = "5000 digits" if is_yaml and len(text) > 9 else expected
            assert expected in found.refusal, (entry, found)


@pytest.mark.parametrize("text", [" hunter2\u00a0", "~/hunter2", "${hunter2}*"])
def test_a_password_in_a_flag_is_taken_as_it_is(text):
    for entry in entries(Input.PASSWORD):
        found = entry.give(text)
        assert (found.value if isinstance(found.value, str) else found.value.reveal()) == text, entry
