"""Reads the history that an archive has."""

import json
from base64 import b64encode
from contextlib import closing
from http.client import HTTPConnection

WAIT_S = 40.0


def history(server, token, key):
    """Return the HTTP status and the body of the console's response."""
    headers = {"content-type": "application/json", "authorization": token}
    with closing(HTTPConnection(server.endpoint, timeout=WAIT_S)) as connection:
        connection.request("POST", "/console/api/archived", json.dumps({"key": b64encode(key).decode()}), headers)
        response = connection.getresponse()
        return response.status, response.read()
