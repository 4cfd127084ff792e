"""The flags of all client commands, each with an environment variable: --endpoints is ETCDCTL_ENDPOINTS."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from actcd.cli.client.connection import CommandClient, Settings, password_of
from actcd.cli.client.printing import FORMATS, PrintOptions
from actcd.cli.tools.commands import duration_option, switch, text_option, write_out

if TYPE_CHECKING:
    from collections.abc import Mapping

    from actcd.cli.tools.commands import Invocation, Option

DEFAULT_ENDPOINT: Final = "127.0.0.1:2379"

ENDPOINTS = text_option(
    "endpoints", "Addresses of members; the first one that responds is used", DEFAULT_ENDPOINT, "HOST:PORT,..."
)
WRITE_OUT = write_out(*FORMATS)
HEX = switch("hex", "Print keys and values as hexadecimal escapes, and ids in hexadecimal")
USER = text_option("user", "User name; asks for the password if it is missing", "", "NAME[:PASSWORD]")
PASSWORD = text_option("password", "The password of --user")
CACERT = text_option("cacert", "Certificate authority of the members, a PEM file; enables TLS", "", "FILE")
CERT = text_option("cert", "Client certificate, a PEM file", "", "FILE")
KEY = text_option("key", "Private key of the client certificate, a PEM file", "", "FILE")
INSECURE = switch("insecure-transport", "No TLS unless the scheme or another flag asks for it", default=True)
SKIP_VERIFY = switch("insecure-skip-tls-verify", "Do not verify the certificates of members; for tests only")
DIAL_TIMEOUT = duration_option("dial-timeout", "Timeout of a connection attempt", 2.0)
COMMAND_TIMEOUT = duration_option("command-timeout", "Timeout of a request", 5.0)
PROXY = switch("proxy-from-environment", "Follow HTTPS_PROXY and NO_PROXY, as etcdctl does")

GLOBAL: Final[tuple[Option[Any], ...]] = (
    ENDPOINTS,
    WRITE_OUT,
    HEX,
    USER,
    PASSWORD,
    CACERT,
    CERT,
    KEY,
    INSECURE,
    SKIP_VERIFY,
    DIAL_TIMEOUT,
    COMMAND_TIMEOUT,
    PROXY,
)


def settings_of(given: Invocation) -> Settings:
    """Return the addresses and credentials in the flags.  Ask for the password if it is missing."""
    return Settings(
        endpoints=tuple(each.strip() for each in given[ENDPOINTS].split(",") if each.strip()),
        cacert=given[CACERT],
        cert=given[CERT],
        key=given[KEY],
        insecure_transport=given[INSECURE],
        insecure_skip_tls_verify=given[SKIP_VERIFY],
        user=given[USER],
        password=password_of(given[USER], given[PASSWORD]),
        dial_timeout_s=given[DIAL_TIMEOUT],
        command_timeout_s=given[COMMAND_TIMEOUT],
        proxy_from_environment=given[PROXY],
    )


def client_of(given: Invocation) -> CommandClient:
    """Return a client according to the flags."""
    return CommandClient(settings_of(given))


def print_options(given: Invocation) -> PrintOptions:
    """Return the output options in the flags."""
    return PrintOptions(given[WRITE_OUT], given[HEX])


def from_variables(environ: Mapping[str, str]) -> list[str]:
    """Return the ETCDCTL_* variables as flags.  Flags on the command line take precedence."""
    names = {f"ETCDCTL_{option.name.upper().replace('-', '_')}": option.name for option in GLOBAL}
    return [f"--{names[name]}={value}" for name, value in environ.items() if name in names and value]
