"""Writes and reads keys in a cluster with the list `members`."""

from contextlib import closing, suppress
from http.client import HTTPException


def fill(seats, count=20):
    values = {f"k{number}": b"value %04d" % number for number in range(count)}
    with seats.client() as client:
        for key, value in values.items():
            client.put(key, value)
    return values


def get(connection, path):
    with closing(connection), suppress(OSError, HTTPException):
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()
    return 0, ""
