"""Ctrl-C while a command asks the seats."""

import signal

import pytest

from actcd.cli.cluster.asking import ask_cluster
from actcd.cli.signals import interruptible
from actcd.config.schema import Config


def test_an_interrupt_just_after_asyncio_installs_its_handler_is_a_keyboard_interrupt(monkeypatch):
    install = signal.signal

    def install_and_interrupt(number, handler):
        monkeypatch.setattr(signal, "signal", install)
        before = install(number, handler)
        signal.raise_signal(signal.SIGINT)
        return before

    with interruptible():
        monkeypatch.setattr(signal, "signal", install_and_interrupt)
        with pytest.raises(KeyboardInterrupt):
            ask_cluster(Config())
