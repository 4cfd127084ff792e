"""How an entry's options become the arguments of an extension's constructor."""

import inspect
import threading
from dataclasses import dataclass, field

import pytest

from actcd.actors.extensions.constructors import read_constructor
from actcd.actors.extensions.options import OptionsError, copy_of
from actcd.extension import ExtensionActor


class Mailer(ExtensionActor):
    def __init__(self, host, port):
        super().__init__()


class SpecialMailer(Mailer):
    def __init__(self, host, port):
        super().__init__(host, port)


class PassesOn(ExtensionActor):
    def __init__(self, d, n):
        super().__init__(d, n)


class PassesOnWithComments(ExtensionActor):
    def __init__(self, d, n):
        super().__init__(
            d,  # of its thread
            n,
        )


class Courier(ExtensionActor):
    def __init__(self, dispatcher_host, port):
        super().__init__()


@pytest.mark.parametrize("make", [Mailer, SpecialMailer, Courier])
def test_two_missing_options_are_not_taken_for_the_dispatcher_and_the_node(make):
    with pytest.raises(OptionsError, match="host"):
        read_constructor(make, {})


@pytest.mark.parametrize("make", [PassesOn, PassesOnWithComments])
def test_the_dispatcher_and_the_node_may_have_any_names(make):
    assert read_constructor(make, {})[1] is make


def test_a_constructor_without_a_source_file_gets_the_dispatcher_and_the_node():
    """As at Python's prompt."""
    names = {"ExtensionActor": ExtensionActor}
    exec(compile(inspect.getsource(PassesOn), "<stdin>", "exec"), names)
    assert read_constructor(names["PassesOn"], {})[1] is names["PassesOn"]


def test_a_copy_of_options_shares_no_collection():
    @dataclass(frozen=True, slots=True)
    class Options:
        pools: dict
        lock: object = field(default_factory=threading.Lock)

    options = Options({"free": (["a"],)})
    assert copy_of(options) == options
    copy_of(options).pools["free"][0].pop()
    assert options.pools == {"free": (["a"],)}
