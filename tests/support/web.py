# SPDX-License-Identifier: MIT
"""The HTTP side of replicas that run with --http."""

import http.client
import json

from support import env, ports


class Answer:
    def __init__(self, response):
        self.code = response.status
        self.headers = response.headers
        self.text = response.read().decode()

    @property
    def json(self):
        return json.loads(self.text)

    def __repr__(self):
        return f"{self.code} {self.text[:1000]}"


class Web:
    """Where the replicas of a mesh answer HTTP, by their names. They are started by start()."""

    def __init__(self, mesh):
        self._mesh = mesh
        self.host = "localhost"
        self.port = dict(zip(mesh.names, ports.take(len(mesh.names))))

    def start(self, *names, args=()):
        for name in names:
            self._mesh.start(name, args=("--http", f"localhost:{self.port[name]}", *args))

    def open(self, name, method, path, body=None, headers=None):
        """The response while it may still grow."""
        connection = http.client.HTTPConnection(
            self.host, self.port[name], timeout=20 * env.DEADLINE_SCALE
        )
        connection.request(method, path, body, headers or {})
        return connection.getresponse()

    def get(self, name, path, **headers):
        """headers: Sec_Fetch_Site="none" is written with '-'."""
        return Answer(self.open(name, "GET", path, headers=_dashed(headers)))

    def post(self, name, path, body, **headers):
        return Answer(self.open(name, "POST", path, body, _dashed(headers)))


def _dashed(headers):
    return {name.replace("_", "-"): value for name, value in headers.items()}
