"""The fate of each true key in a result: at its path, misplaced, in lost+found, or gone."""

from __future__ import annotations

import statistics
from collections import Counter
from dataclasses import dataclass

from history import LOST_AND_FOUND, Cut, History


@dataclass
class Fates:
    """Numbers of true keys. Each key is counted in the first of four fields that applies."""

    at_path: int = 0
    misplaced: int = 0
    lost_and_found: int = 0
    gone: int = 0
    # The keys at their path if an advised `salvage` gets a backup with `--from`.
    at_path_with_backup: int = 0

    def shares(self) -> list[float]:
        """Returns each field as a share of the true keys."""
        fates = [self.at_path, self.misplaced, self.lost_and_found, self.gone]
        return [keys / sum(fates) for keys in [*fates, self.at_path_with_backup]]


def true_keys(history: History, cut: Cut) -> list[list[str]]:
    """Returns each key that existed during the whole accident, as its entries in that time."""
    versions: dict[str, list[str]] = {}
    for tx in history.transactions:
        if tx["txid"] > cut.txids[-1]:
            break
        added = {entry.split()[0]: entry for entry in tx["added"] if " K" in entry}
        for path in {entry.split()[0] for entry in tx["removed"]} - added.keys():
            versions.pop(path, None)
        for path, entry in added.items():
            if tx["txid"] <= cut.txids[0]:
                versions[path] = [entry]
            elif path in versions:
                versions[path].append(entry)
    return list(versions.values())


def name_and_value(entry: str) -> str:
    return entry.rpartition("/")[2]


def take(pool: Counter[str], versions: list[str]) -> bool:
    """Removes one of the `versions` of a key from `pool`. Returns false if there is none."""
    for version in map(name_and_value, versions):
        if pool[version] > 0:
            pool[version] -= 1
            return True
    return False


def count(history: History, cut: Cut, lines: list[str]) -> Fates:
    """Looks for each true key in the `lines` that bbolt prints for a result."""
    found = {line for line in lines if line.startswith("/")}
    orphans = {entry for entry in found if entry.startswith(LOST_AND_FOUND)}
    ever = {entry for tx in history.transactions for entry in tx["added"]}
    misplaced = Counter(map(name_and_value, found - orphans - ever))
    orphaned = Counter(map(name_and_value, orphans))
    fates = Fates()
    for versions in true_keys(history, cut):
        if found.intersection(versions):
            fates.at_path += 1
        elif take(misplaced, versions):
            fates.misplaced += 1
        elif take(orphaned, versions):
            fates.lost_and_found += 1
        else:
            fates.gone += 1
    return fates


def print_table(title: str, rows: dict[str, list[Fates]]) -> None:
    """Prints the mean shares of the true keys. `rows` has the files of each row."""
    columns = "at their path | misplaced | in `lost+found` | gone | at their path with `--from`"
    print(f"\n| {title} | files | {columns} |")
    print("| --- |" + " ---: |" * 6)
    for name, files in rows.items():
        shares = [file.shares() for file in files if file != Fates()]
        cells = [f"{100 * statistics.mean(column):.1f} %" for column in zip(*shares)]
        if cells:
            print(f"| {name} | {len(shares)} | {' | '.join(cells)} |")
