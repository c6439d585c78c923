"""Puts keys into the etcd at HOST:PORT as fast as it takes them, until this process is killed."""

import base64
import http.client
import itertools
import json
import sys
import threading


def encode(text):
    return base64.b64encode(text.encode()).decode()


def put_forever(client):
    connection = http.client.HTTPConnection(sys.argv[1])
    for n in itertools.count(1):
        key = f"{client}/{n % 500}"
        value = f"{n} " * (1 + n % 300)
        body = json.dumps({"key": encode(key), "value": encode(value)})
        connection.request("POST", "/v3/kv/put", body)
        connection.getresponse().read()


for client in range(2):
    threading.Thread(target=put_forever, args=(client,)).start()
