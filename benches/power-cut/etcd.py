"""A real etcd, and a client of its JSON gateway."""

import base64
import contextlib
import hashlib
import http.client
import json
import subprocess
import time

# The ports are free, because each process has its own network: see `host.isolate_network`.
HOST, CLIENT_PORT, PEER_PORT = "127.0.0.1", 23790, 23800
ALL_KEYS = {"key": "AA==", "range_end": "AA=="}
REQUEST_ERRORS = (OSError, http.client.HTTPException)
START_SECONDS = 20


def encode(text):
    return base64.b64encode(text.encode()).decode()


def digest(value):
    return hashlib.sha256(value).hexdigest()[:16]


def entry(kv):
    """Returns the key of a KeyValue, and a list of its value's digest and its MVCC fields."""
    fields = [kv.get(name, "0") for name in ("mod_revision", "create_revision", "version", "lease")]
    key = base64.b64decode(kv["key"]).decode(errors="replace")
    return key, [digest(base64.b64decode(kv.get("value", ""))), *fields]


class Etcd:
    """A cluster of one member. Leaving the `with` block kills it."""

    def __init__(self, program, directory, log, *flags):
        client, peer = f"http://{HOST}:{CLIENT_PORT}", f"http://{HOST}:{PEER_PORT}"
        command = [
            program,
            "--name=a",
            f"--data-dir={directory}",
            f"--initial-cluster=a={peer}",
            f"--listen-client-urls={client}",
            f"--advertise-client-urls={client}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            "--heartbeat-interval=20",
            "--election-timeout=100",
            *flags,
        ]
        with open(log, "w") as file:
            self.process = subprocess.Popen(command, stdout=file, stderr=subprocess.STDOUT)
        self.connection = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def await_start(self):
        """Waits until etcd serves a read. Raises OSError if it ends or hangs."""
        deadline = time.monotonic() + START_SECONDS
        while time.monotonic() < deadline and self.process.poll() is None:
            self.connection = http.client.HTTPConnection(HOST, CLIENT_PORT, timeout=12)
            try:
                self.call("kv/range", key=encode("x"))
                return
            except REQUEST_ERRORS:
                time.sleep(0.1)
        raise OSError("etcd does not start")

    def call(self, path, **request):
        self.connection.request("POST", f"/v3/{path}", json.dumps(request))
        response = self.connection.getresponse()
        body = response.read()
        if response.status != 200:
            raise OSError(body[:200])
        return json.loads(body)

    def state(self):
        """Returns the revision, and all keys in the form of `entry`."""
        response = self.call("kv/range", **ALL_KEYS)
        return int(response["header"]["revision"]), dict(map(entry, response.get("kvs", [])))

    def watch(self, revision):
        """Yields each event from `revision` on, until etcd is killed."""
        connection = http.client.HTTPConnection(HOST, CLIENT_PORT)
        request = {"create_request": {**ALL_KEYS, "start_revision": revision}}
        connection.request("POST", "/v3/watch", json.dumps(request))
        with contextlib.suppress(*REQUEST_ERRORS):
            for line in connection.getresponse():
                yield from json.loads(line).get("result", {}).get("events", [])
