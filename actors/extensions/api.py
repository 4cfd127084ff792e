"""The former place of these names, which released programs may import. Their public place is actcd.extension."""

from actcd.actors.extensions.actor import ExtensionActor
from actcd.actors.extensions.info import ExtensionInfo
from actcd.actors.extensions.node_api import CALLS_MAX, STREAMS_MAX, NodeApi

__all__ = ["CALLS_MAX", "STREAMS_MAX", "ExtensionActor", "ExtensionInfo", "NodeApi"]
