"""Sockets, and the engines that serve them."""
