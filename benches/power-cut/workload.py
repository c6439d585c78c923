"""Writes to etcd as kube-apiserver does, and records the disk meanwhile."""

import ctypes
import random
import threading
import time

from etcd import Etcd, encode
from history import VALUE_MARK, History
from host import call_libc, remove
from recorder import recording

FLAGS = ["--snapshot-count=400", "--max-wals=1"]
WRITES_PER_SECOND = 15
# The default of vm.dirty_expire_centisecs.
WRITEBACK_SECONDS = 30
SYNC_FILE_RANGE_WRITE = 2


class Workload:
    """Heartbeats, pods, events with leases, and objects that rarely change."""

    def __init__(self, seed):
        self.rng = random.Random(seed)
        self.mod_revisions = {}
        self.steps = 0
        self.lease = 0
        self.revision = 0
        self.next_compaction = 0

    def write(self, etcd, key, size, lease=0):
        """Writes a key by compare-and-swap. A size of 0 deletes it."""
        if size:
            filler = "abcdefgh"[self.steps % 8]
            value = VALUE_MARK + self.rng.randbytes(6).hex().ljust(size, filler)
            change = {"request_put": {"key": encode(key), "value": encode(value), "lease": lease}}
        else:
            change = {"request_delete_range": {"key": encode(key)}}
        expected = self.mod_revisions.get(key, 0)
        response = etcd.call(
            "kv/txn",
            compare=[{"key": encode(key), "target": "MOD", "mod_revision": expected}],
            success=[change],
            failure=[{"request_range": {"key": encode(key)}}],
        )
        self.revision = int(response["header"]["revision"])
        self.mod_revisions[key] = self.revision if size else 0

    def write_object(self, etcd, number):
        size = min(30000, 100 + int(self.rng.lognormvariate(6.8, 1)))
        self.write(etcd, f"/app/objects/{number}", size)

    def write_event(self, etcd):
        if not self.lease or self.rng.random() < 0.05:
            if self.lease and self.rng.random() < 0.7:
                etcd.call("lease/revoke", ID=self.lease)
            self.lease = etcd.call("lease/grant", TTL=360000, ID=self.steps)["ID"]
        self.write(etcd, f"/app/events/{self.steps}", 600, self.lease)

    def step(self, etcd):
        self.steps += 1
        chance = self.rng.random()
        if chance < 0.80:
            self.write(etcd, f"/app/leases/{self.rng.randrange(12)}", 450)
        elif chance < 0.90:
            key = f"/app/pods/{self.rng.randrange(40)}"
            self.write(etcd, key, self.rng.choice([0, 2500, 3500, 6000]))
        elif chance < 0.99:
            self.write_event(etcd)
        else:
            self.write_object(etcd, self.rng.randrange(1000))

    def compact(self, etcd):
        """Compacts up to the revision of the previous call."""
        if self.next_compaction:
            etcd.call("kv/compaction", revision=self.next_compaction)
        self.next_compaction = self.revision

    def age(self, etcd):
        """Creates the objects, and moves on to a WAL segment that does not contain them."""
        for number in range(1000):
            self.write_object(etcd, number)
            self.step(etcd)
            if number % 250 == 0:
                self.compact(etcd)
        # A transaction whose comparison fails grows the WAL, but not the database.
        never = {"key": encode("x"), "result": "GREATER", "version": 9}
        put = {"request_put": {"key": encode("x"), "value": encode("p" * 10**6)}}
        for _ in range(65):
            etcd.call("kv/txn", compare=[never], success=[put])
        for number in range(1500):
            self.step(etcd)
            if number % 500 == 0:
                self.compact(etcd)

    def run(self, etcd, data, history, seconds):
        """Writes at a steady rate, and compacts twice."""
        compacted = written_back = history.start
        while (now := time.monotonic()) < history.start + seconds:
            self.step(etcd)
            time.sleep(max(0, now + self.rng.expovariate(WRITES_PER_SECOND) - time.monotonic()))
            if now > compacted + 0.4 * seconds:
                self.compact(etcd)
                compacted = now
                history.compactions.append(now)
            if now > written_back + WRITEBACK_SECONDS:
                write_back(data)
                written_back = now
        history.end = now


def write_back(data):
    """Starts the writes of dirty pages without a flush, as the kernel does periodically."""
    whole_file = ctypes.c_int64(0), ctypes.c_int64(0)
    for path in [data / "member/snap/db", *data.glob("member/wal/*.wal")]:
        with open(path, "rb") as file:
            call_libc("sync_file_range", file.fileno(), *whole_file, SYNC_FILE_RANGE_WRITE)


def record(program, directory, file_system, seed, seconds):
    """Records the disk of a running etcd in `directory`, and returns the history of its keys."""
    workload, aged, log = Workload(seed), directory / "aged", directory / "etcd.log"
    with Etcd(program, aged, log, *FLAGS, "--unsafe-no-fsync") as etcd:
        etcd.await_start()
        workload.age(etcd)
        time.sleep(1)  # etcd commits to its database in batches.
    # etcd would purge the old segments only after 30 seconds.
    remove(*sorted(aged.glob("member/wal/*.wal"))[:-1])

    with recording(directory, file_system, aged) as data, Etcd(program, data, log, *FLAGS) as etcd:
        etcd.await_start()
        history = History(*etcd.state())
        watch = etcd.watch(history.first_revision + 1)
        watcher = threading.Thread(target=history.follow, args=[watch], daemon=True)
        watcher.start()
        workload.run(etcd, data, history, seconds)
        time.sleep(1)  # The watch delivers its last events.
    watcher.join()
    remove(aged)
    return history
