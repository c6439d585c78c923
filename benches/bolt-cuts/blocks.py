"""A bad block: one page of the tree is zeroed, and the result is compared with the last state."""

from __future__ import annotations

import random
import re
import statistics
from collections.abc import Iterable
from dataclasses import dataclass

from history import PAGE, Cut, History

# The number of files for each one that `--repeat` asks for. The other accidents have four sizes.
FILES_PER_REPEAT = 4


@dataclass
class Score:
    """The content of a result outside lost+found."""

    # The keys of the last state, and those of them that the result has with their path and value.
    true_keys: int
    kept_keys: int
    # The keys and buckets of the result that neither of the last two states had.
    wrong_entries: int


def make(history: History, rng: random.Random) -> Cut:
    """Returns the file after a random commit, with one page of its tree zeroed."""
    log = history.transactions
    last = rng.randrange(len(log) // 3, len(log))
    disk = {page: data for tx in log[: last + 1] for page, data in tx["written"]}
    zeroed, _ = rng.choice(log[last]["tree"])
    del disk[zeroed]
    pages = [disk.get(page, bytes(PAGE)) for page in range(log[last]["length"])]
    txid = log[last]["txid"]
    return Cut(b"".join(pages), range(txid, txid + 1), has_complete_tree=False)


def without_sequences(entries: Iterable[str]) -> set[str]:
    return {re.sub(r" B\d+$", " B", entry) for entry in entries}


def state_at(history: History, txid: int) -> set[str]:
    """Returns the entries that the database had after transaction `txid`."""
    state: set[str] = set()
    for tx in history.transactions:
        if tx["txid"] <= txid:
            state.difference_update(tx["removed"])
            state.update(tx["added"])
    return without_sequences(state)


def score(history: History, cut: Cut, entries: list[str]) -> Score:
    """Compares the `entries` that bbolt reads in a result with the last two states."""
    last, previous = state_at(history, cut.txids[0]), state_at(history, cut.txids[0] - 1)
    keys = {entry for entry in last if " K" in entry}
    found = without_sequences(entries)
    return Score(len(keys), len(keys & found), len(found - last - previous))


def print_table(scores: dict[str, list[Score]]) -> None:
    """Prints a row for each workload. `scores` has the files of each."""
    print("\n| one zeroed page | files | keys at their path, mean | wrong entries |")
    print("| --- | ---: | ---: | ---: |")
    everything = [score for files in scores.values() for score in files]
    for shape, files in [*scores.items(), ("all", everything)]:
        in_place = statistics.mean(file.kept_keys / file.true_keys for file in files)
        wrong = sum(file.wrong_entries for file in files)
        print(f"| {shape} | {len(files)} | {100 * in_place:.1f} % | {wrong} |")
