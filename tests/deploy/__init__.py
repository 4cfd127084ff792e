"""Tests of deploy/, which `make test-deploy` runs in a network of their own."""
