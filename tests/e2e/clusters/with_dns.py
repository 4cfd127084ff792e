"""A member that asks a test's name server."""

WITH_DNS = """
import os, pathlib, sys, dns.resolver
port, reset = int(sys.argv.pop(1)), dns.resolver.Resolver.reset
dns.resolver.Resolver.reset = lambda resolver: reset(resolver) or setattr(resolver, "port", port)
from actcd.net import dns_query
dns_query.RESOLV_CONF = pathlib.Path(os.devnull)
from actcd.cli.__main__ import main
main()
"""
