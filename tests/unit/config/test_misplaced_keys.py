"""A private key in the place of any setting appears in no text about the settings."""

import io
import json
from base64 import b64encode

import pytest

from actcd.cli.serve.arguments import RefuseCommandLine, RunServer, parse
from actcd.cli.tools.programs import TOOLS, run
from actcd.config.effective import effective_config
from actcd.config.schema import DECLARED, Logging
from actcd.daemon.logging.logger import make_logger, write_notes
from tests.unit.config.refusals import checked

MARKER = "q7marker7q"
PEM = f"-----BEGIN PRIVATE KEY-----\n{MARKER}//{MARKER}\n{MARKER * 9}==\n-----END PRIVATE KEY-----\n"
KEYS = {"pem": PEM, "list": [PEM], "base64": f"{b64encode(PEM[:30].encode()).decode()}{MARKER}/{MARKER}=="}


def write_settings(path, keys=(), value=None):
    files = {"cert-file": "certs/127.0.0.1/member.pem", "key-file": "certs/127.0.0.1/member.key"}
    place = settings = {"name": "a", "members": "a=https://127.0.0.1:1", "listen-client-urls": "https://127.0.0.1:2"}
    settings |= {f"{side}-transport-security": dict(files) for side in ("client", "peer")}
    for key in keys[:-1]:
        place = place.setdefault(key, {})
    place.update(dict.fromkeys(keys[-1:], value))
    path.write_text(json.dumps(settings))


@pytest.mark.long
@pytest.mark.parametrize("form", KEYS)
def test_no_setting_shows_it(form, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    write_settings(path := tmp_path / "actcd.yaml")
    assert run(TOOLS["cert"], [f"--config-file={path}"]) == checked(path).exit_code == 0
    leaks = []
    for setting, *_ in DECLARED:
        write_settings(path, setting.file_path, KEYS[form])
        log, texts = io.BytesIO(), [*checked(path).lines]  # also for the seat's report, and for systemd
        if isinstance(started := parse([f"--config-file={path}"], {}), RunServer):
            logger = make_logger(Logging(), lambda *_, log=log: log)
            logger.info("effective configuration", settings=effective_config(started.config))
            write_notes(logger, started.notes)
            run(TOOLS["cert"], [f"--config-file={path}"])
        if isinstance(command := parse([f"--{setting.name}={KEYS[form]}"], {}), RefuseCommandLine):
            texts += command.lines
        texts += [*capsys.readouterr(), log.getvalue().decode()]
        leaks += [f"{setting.name}: {text!r}" for text in texts if MARKER in text.lower()]
    assert not leaks, "\n".join(leaks)
