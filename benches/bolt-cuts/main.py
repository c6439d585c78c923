"""Measures `boltfs check` and its advice on bbolt files after simulated accidents.

Exits with 1 if an advised command produces a wrong state and exits with 0, or if the advice for a
file does not end.
"""

import argparse
import itertools
import json
import random
import re
import shutil
import subprocess
import sys
import tempfile
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Optional, Union

import blocks
import copies
import fates
from history import PAGE, Cut, History, Verdict

# The workloads of workload.go.
SHAPES = ["nested", "nested-nofl", "raft", "queue-nofl", "wallet", "tenants", "tenants-nofl"]
# The number of transactions whose writes are at risk, and the percentage of those that is kept.
WINDOWS = [1, 2, 3, 10, 50]
KEPT = [50, 90, 99]
TRANSACTIONS = 400
ACCIDENTS = ["power", *copies.SIZES, "block"]
# The number of advised commands after which the advice for a file must have ended.
MAX_ROUNDS = 6


@dataclass
class Run:
    """One run of boltfs."""

    words: list
    status: int
    output: str


@dataclass
class Result:
    """The outcome of one power failure."""

    name: str
    shape: str
    has_complete_tree: bool
    check: Run
    advised: Optional[Run]
    before: Verdict
    after: Verdict
    keys: fates.Fates
    advice_ends: bool


@dataclass
class CopyResult:
    """The outcome for one truncated file, torn copy or bad block."""

    name: str
    check: Run
    advised: Optional[Run]
    score: Union[copies.Score, blocks.Score]
    keys: fates.Fates
    advice_ends: bool


def run_boltfs(program, directory, words):
    done = subprocess.run(
        [program, *words],
        cwd=directory,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        timeout=120,
    )
    return Run(words, done.returncode, done.stdout)


def advice(check):
    """Returns the arguments of the `repair` or `salvage` that ends the output of `check`.

    For a damaged value, returns those of the `rm`, because the right value is not at hand.
    """
    found = re.search(r": boltfs ((?:repair|salvage) .*)\n\Z", check.output)
    found = found or re.search(r": boltfs (rm .*)\n", check.output)
    return found[1].split() if found else None


def follow_advice(args, db):
    """Returns the run of `check`, that of the command which it advises, and the resulting file."""
    check = run_boltfs(args.boltfs, db.parent, ["check", db.name])
    words = advice(check)
    if not words:
        return check, None, db
    result = db.with_name("OUT") if "OUT" in words else db
    return check, run_boltfs(args.boltfs, db.parent, words), result


def advice_ends(args, result):
    """Returns true if `check` stops advising commands for `result`, once all of them are run."""
    for _ in range(MAX_ROUNDS - 1):
        if not result.exists():
            return False
        directory = Path(tempfile.mkdtemp(dir=result.parent))
        _, advised, result = follow_advice(args, Path(shutil.copy(result, directory / "db")))
        if not advised:
            return True
    return False


def count_keys(
    program: Path, history: History, cut: Cut, db: Path, advised: Optional[Run], lines: list[str]
) -> fates.Fates:
    """Counts the keys in the `lines` of the advised result, and repeats a salvage with a backup."""
    keys = fates.count(history, cut, lines)
    keys.at_path_with_backup = keys.at_path
    if advised and advised.words[0] == "salvage":
        db.with_name("backup").write_bytes(history.backup(cut))
        words = ["FILLED" if word == "OUT" else word for word in advised.words]
        # After a refusal, the user still has the salvage without the backup.
        if run_boltfs(program, db.parent, [*words, "--from", "backup"]).status != 2:
            _, filled = history.read(db.with_name("FILLED"))
            keys.at_path_with_backup = fates.count(history, cut, filled).at_path
    return keys


def measure(args, history, shape, name, cut):
    with tempfile.TemporaryDirectory(dir=args.work) as directory:
        db = Path(directory, "db")
        db.write_bytes(cut.data)
        entries, lines = history.read(db)
        before = history.judge(entries, lines)
        check, advised, result = follow_advice(args, db)
        if advised:
            entries, lines = history.read(result)
        after = history.judge(entries, lines)
        keys = count_keys(args.boltfs, history, cut, db, advised, lines)
        ends = not advised or advice_ends(args, result)
    return Result(name, shape, cut.has_complete_tree, check, advised, before, after, keys, ends)


def measure_copy(args, history, name, cut, score):
    if args.keep:
        (args.work / f"{name}.db").write_bytes(cut.data)
    with tempfile.TemporaryDirectory(dir=args.work) as directory:
        db = Path(directory, "db")
        db.write_bytes(cut.data)
        check, advised, result = follow_advice(args, db)
        entries, lines = history.read(result)
        keys = count_keys(args.boltfs, history, cut, db, advised, lines)
        ends = not advised or advice_ends(args, result)
    return CopyResult(name, check, advised, score(history, cut, entries), keys, ends)


def measure_copies(args, history, shape, seed, kind):
    for size, number in itertools.product(copies.SIZES[kind], range(args.repeat)):
        name = f"{shape}_s{seed}_{kind}{size}_{number}"
        cut = copies.make(history, random.Random(name), kind, size)
        yield measure_copy(args, history, name, cut, copies.score)


def record(args, shape, seed, page_size):
    with tempfile.TemporaryDirectory(dir=args.work) as directory:
        return History(args.workload, shape, TRANSACTIONS, seed, directory, page_size)


def measure_bad_blocks(args, history, shape, seed):
    for page_size in blocks.PAGE_SIZES:
        if page_size != history.page_size:
            history = record(args, shape, seed, page_size)
        models = itertools.product(blocks.FILLS, blocks.EXTENTS, range(args.repeat))
        for fill, extent, number in models:
            name = f"{shape}_s{seed}_{fill}_{extent}_{page_size}_{number}"
            cut = blocks.make(history, random.Random(name), fill, extent)
            yield measure_copy(args, history, name, cut, blocks.score)


def measure_power_failures(args, history, shape, seed):
    for window, kept, number in itertools.product(WINDOWS, KEPT, range(args.repeat)):
        name = f"{shape}_s{seed}_k{window}_p{kept}_{number}"
        cut = history.cut(random.Random(name), window, kept)
        result = measure(args, history, shape, name, cut)
        if args.keep and not result.before.is_good:
            (args.work / f"{name}.db").write_bytes(cut.data)
        yield result


def is_misleading(result):
    return result.advised is not None and result.advised.status == 0 and not result.after.is_good


def warns(check):
    return check.status == 0 and "warning:" in check.output


def share(count, total):
    return f"{count} of {total} ({100 * count / total:.1f} %)" if total else "0"


def print_tables(results):
    damaged = [r for r in results if not r.before.is_good]
    intact = [r for r in results if r.before.is_good]
    recoverable = [r for r in damaged if r.has_complete_tree or r.after.reads_true_state]
    found = sum(r.check.status == 1 for r in damaged)
    warned = sum(warns(r.check) for r in damaged)
    passed = sum(r.check.status == 0 for r in damaged)
    recovered = sum(r.after.is_good for r in recoverable)
    print(f"{len(results)} power failures damaged {len(damaged)} files.")
    print(f"Of those, {len(recoverable)} still contained a true state.")
    print(f"`check` exits with 1 for {sum(r.check.status == 1 for r in intact)} of the others,")
    print(f"and only warns of {sum(warns(r.check) for r in intact)}.\n")
    print("| result | damaged files |\n| --- | ---: |")
    for row in [
        ("`check` exits with 1", share(found, len(damaged))),
        ("`check` only warns", warned),
        ('`check` says "sound"', share(passed - warned, len(damaged))),
        ("`check` fails with another exit status", len(damaged) - found - passed),
        (
            "the command that `check` recommends recovers a true state",
            share(recovered, len(recoverable)),
        ),
        ("that command produces a wrong state and exits with 0", sum(map(is_misleading, results))),
    ]:
        print("| {} | {} |".format(*row))

    salvaged = [r for r in damaged if r.advised and r.advised.words[0] == "salvage"]
    print_fates("salvaged after a power failure", salvaged, SHAPES)


def print_fates(title, results, labels):
    """Prints a row for each label, with the files that have this label in their name."""
    rows = {it: [r.keys for r in results if str(it) in r.name.split("_")] for it in labels}
    fates.print_table(title, {**rows, "all": [r.keys for r in results]})


def parse_arguments():
    parser = argparse.ArgumentParser(prog="scripts/bench-recovery bbolt", description=__doc__)
    parser.add_argument(
        "--seeds", type=int, nargs="+", default=[1, 2, 3], metavar="N", help="default: 1 2 3"
    )
    parser.add_argument(
        "--shapes", nargs="+", choices=SHAPES, default=SHAPES, help="the workloads; default: all"
    )
    parser.add_argument(
        "--accidents", nargs="+", choices=ACCIDENTS, default=ACCIDENTS, help="default: all"
    )
    parser.add_argument(
        "--repeat",
        type=int,
        default=6,
        metavar="N",
        help="files for each seed, workload and model of an accident; default: 6",
    )
    parser.add_argument("--keep", action="store_true", help="keep the damaged files")
    # scripts/bench-recovery passes these.
    for name in ["--boltfs", "--workload", "--work"]:
        parser.add_argument(name, type=Path, required=True, help=argparse.SUPPRESS)
    return parser.parse_args()


def main():
    args = parse_arguments()
    shutil.rmtree(args.work, ignore_errors=True)
    args.work.mkdir()
    results = {kind: [] for kind in args.accidents}
    with open(args.work / "results.jsonl", "w") as log:
        for seed, shape in itertools.product(args.seeds, args.shapes):
            print(f"== {shape}, seed {seed}", file=sys.stderr)
            history = record(args, shape, seed, PAGE)
            for kind, files in results.items():
                if kind == "power":
                    measured = measure_power_failures(args, history, shape, seed)
                elif kind == "block":
                    measured = measure_bad_blocks(args, history, shape, seed)
                else:
                    measured = measure_copies(args, history, shape, seed, kind)
                for result in measured:
                    files.append(result)
                    print(json.dumps(asdict(result)), file=log, flush=True)
    endless = [r.name for files in results.values() for r in files if not r.advice_ends]
    power_failures, bad_blocks = results.pop("power", []), results.pop("block", [])
    if power_failures:
        print_tables(power_failures)
    if results:
        copies.print_table(results)
        fates.print_table("copy", {it: [r.keys for r in files] for it, files in results.items()})
    if bad_blocks:
        labels = [*blocks.FILLS, *blocks.EXTENTS, *blocks.PAGE_SIZES, *SHAPES]
        print_fates("one bad block", bad_blocks, labels)
        print(f"\nWrong entries: {sum(r.score.wrong_entries for r in bad_blocks)}")
    print(f"\nFiles for which the advice of `check` does not end: {len(endless)}", *endless[:10])
    print(f"\nThe result for each file is in {log.name}", file=sys.stderr)
    return 1 if endless or any(map(is_misleading, power_failures)) else 0


if __name__ == "__main__":
    sys.exit(main())
