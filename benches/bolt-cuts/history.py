"""The transactions that the real bbolt has committed, and the files that a power failure leaves."""

import hashlib
import json
import shutil
import subprocess
from dataclasses import dataclass

PAGE = 4096
# The share of the failures after which the file has an earlier length.
STALE_LENGTH = 0.2
# `salvage` adds this bucket, which is no part of any state.
LOST_AND_FOUND = "/" + b"lost+found".hex()


@dataclass
class Cut:
    """A database file after an accident."""

    data: bytes
    # The IDs of the last transaction that is safe, and of the later ones.
    txids: range
    # True if the file has every page of the B+tree of some transaction.
    has_complete_tree: bool


@dataclass
class Verdict:
    """The result of the real bbolt for a file."""

    # True if bbolt reads a state that the database once had.
    reads_true_state: bool = False
    # True if bbolt also writes to the file, and its own check passes afterwards.
    is_good: bool = False


class History:
    """The recorded transactions of one workload. See `record` in workload.go."""

    def __init__(self, workload, shape, transactions, seed, directory, page_size=PAGE):
        self.page_size = page_size
        self.workload = workload
        prefix = f"{directory}/history"
        numbers = map(str, [transactions, seed, page_size])
        subprocess.run([workload, "record", shape, *numbers, prefix], check=True)
        with open(f"{prefix}.jsonl") as lines:
            self.transactions = [json.loads(line) for line in lines]
        disk = {}
        with open(f"{prefix}.pages", "rb") as pages:
            for tx in self.transactions:
                tx["written"] = [(page, pages.read(page_size)) for page in tx["written"]]
                disk.update(tx["written"])
                tx["tree"] = [(page, disk[page]) for page in tx["tree"]]
        # The first state is the empty database, which is no recovery.
        self.digests = {tx["digest"] for tx in self.transactions[1:]}

    def cut(self, rng, window, kept):
        """Simulates a failure that keeps `kept` % of the writes of the last `window` commits."""
        end = rng.randrange(len(self.transactions) // 3, len(self.transactions)) + 1
        committed = self.transactions[:end]
        disk = {}
        for index, tx in enumerate(committed):
            for page, data in tx["written"]:
                if index < end - window or rng.random() * 100 < kept:
                    disk[page] = data

        length = committed[-1]["length"]
        if rng.random() < STALE_LENGTH:
            length = committed[rng.randrange(end - window - 1, end - 1)]["length"]
        pages = [disk.get(page, bytes(PAGE)) for page in range(length)]

        def is_complete(tx):
            return all(page < length and pages[page] == data for page, data in tx["tree"])

        last = committed[-1]["txid"]
        return Cut(
            data=b"".join(pages),
            txids=range(last - window - 1, last + 1),
            has_complete_tree=any(map(is_complete, reversed(committed[1:]))),
        )

    def backup(self, cut):
        """Returns the file as it was before the last tenth of the commits that precede `cut`."""
        safe = [tx for tx in self.transactions if tx["txid"] <= cut.txids[0]]
        kept = safe[: len(safe) - len(safe) // 10]
        disk = {page: data for tx in kept for page, data in tx["written"]}
        return b"".join(disk.get(page, bytes(self.page_size)) for page in range(kept[-1]["length"]))

    def read(self, path):
        """Lets the real bbolt read, write and check a copy of the file at `path`.

        Returns the entries outside lost+found, and all lines of the output.
        """
        if not path.exists():
            return [], []
        copy = shutil.copy(path, path.with_name("judged"))
        judged = subprocess.run([self.workload, "judge", copy], capture_output=True, timeout=120)
        lines = judged.stdout.decode().splitlines()
        entries = [
            line for line in lines if line.startswith("/") and not line.startswith(LOST_AND_FOUND)
        ]
        return entries, lines

    def judge(self, entries, lines):
        """Compares the result of `read` with the true states."""
        if "@ read" not in lines:
            return Verdict()
        if hashlib.sha256("\n".join(entries).encode()).hexdigest() in self.digests:
            return Verdict(reads_true_state=True, is_good="@ checked" in lines)
        return Verdict()
