"""Certificates and keys of a member: loads, checks and generates them."""
