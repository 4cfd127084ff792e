"""A member that asks a test's name server."""

WITH_DNS = """
import sys, dns.resolver
resolver = dns.resolver.Resolver(configure=False)
resolver.nameservers, resolver.port = ["127.0.0.1"], int(sys.argv.pop(1))
dns.resolver.default_resolver = resolver
from actcd.cli.__main__ import main
main()
"""
