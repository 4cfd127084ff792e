"""Upgrades and downgrades, between releases of actcd and of etcd."""
