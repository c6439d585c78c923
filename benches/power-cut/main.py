"""Measures `boltfs check` and `repair` on etcd data directories after simulated power failures.

Exits with 1 if boltfs exits with 0 although etcd does not start or serves a wrong state.
"""

import argparse
import itertools
import json
import multiprocessing
import os
import random
import re
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Optional

from disk import MODELS, Disk
from etcd import REQUEST_ERRORS, Etcd, encode
from host import attempt, copy, isolate_network, remove
from recorder import MKFS_OPTIONS
from workload import record

# The seconds before the failure whose writes are at risk.
WINDOWS = [0.1, 0.3, 1, 3, 10, 30]


@dataclass
class Served:
    """The result of starting etcd on a data directory."""

    # The reason if etcd does not serve a read and a write.
    failure: Optional[str] = None
    # The nearest true state, and the keys that differ from it.
    revision: Optional[int] = None
    wrong_keys: Optional[list] = None

    @property
    def is_true_state(self):
        return self.wrong_keys == []


@dataclass
class Run:
    """One run of boltfs."""

    status: int
    output: str


@dataclass
class Result:
    """The outcome of one power failure. `before` is None if the data directory is lost."""

    name: str
    model: str
    window: float
    acknowledged: int
    is_recoverable: bool = False
    before: Optional[Served] = None
    check: Optional[Run] = None
    repair: Optional[Run] = None
    after: Optional[Served] = None


def run_boltfs(args, *words):
    done = attempt(args.boltfs, *words)
    return Run(done.returncode, done.stdout)


def start_etcd(args, history, directory):
    """Starts etcd on a copy of `directory`, and compares its keys with the history."""
    data, log = directory.with_name("started"), directory.with_name("etcd.log")
    copy(directory, data)
    with Etcd(args.etcd, data, log, "--unsafe-no-fsync") as etcd:
        try:
            etcd.await_start()
            _, keys = etcd.state()
            etcd.call("kv/put", key=encode("probe"))
        except REQUEST_ERRORS as error:
            fatal = r'^panic: .*|^fatal error: .*|"level":"(?:fatal|panic)".*'
            found = re.search(fatal, log.read_text(errors="replace"), re.MULTILINE)
            return Served(failure=found[0][:400] if found else str(error))
    revision, wrong_keys = history.nearest(keys)
    return Served(revision=revision, wrong_keys=wrong_keys)


def repair(args, directory):
    """Runs `repair`. If boltfs refuses and offers --force, runs it again with that option."""
    run = run_boltfs(args, "repair", directory)
    is_repaired = any(directory.glob("member.old*"))
    if not is_repaired and re.search(r"--force(?![-\w])", run.output):
        return run_boltfs(args, "repair", "--force", directory)
    return run


def choose_time(rng, history, disk, window, number):
    """Returns the time of a failure: in turn any time, right after a write, and in a compaction."""
    earliest = history.start + max(WINDOWS)
    if number % 3 == 0:
        return rng.uniform(earliest, history.end)
    if number % 3 == 1:
        times = [write.time for write in disk.writes if earliest < write.time < history.end]
        return rng.choice(times) + 1e-6
    return min(history.end, rng.choice(history.compactions) + rng.uniform(0.1, window + 0.1))


def measure(args, file_system, history, model, number):
    name = f"{file_system}-{model}-{number}"
    rng = random.Random(f"{args.seed} {name}")
    disk = Disk(args.work / file_system, file_system)
    window = rng.choice(WINDOWS)
    cut = choose_time(rng, history, disk, window, number)
    result = Result(name, model, window, history.acknowledged(cut))
    with tempfile.TemporaryDirectory(dir=args.work) as work:
        directory = disk.boot(disk.survivors(model, cut, window, rng), Path(work))
        if directory is None:
            return result
        # The write after the last acknowledged one may be on the disk too.
        result.is_recoverable = history.is_recoverable(directory, result.acknowledged + 1)
        result.before = start_etcd(args, history, directory)
        result.check = run_boltfs(args, "check", directory)
        if result.check.status != 0 or not result.before.is_true_state:
            if args.keep:
                copy(directory, args.work / name)
            result.repair = repair(args, directory)
            result.after = start_etcd(args, history, directory)
    return result


def measure_file_system(args, file_system):
    print(f"== {file_system}: recording for {args.seconds} s", file=sys.stderr)
    directory = args.work / file_system
    directory.mkdir()
    history = record(args.etcd, directory, file_system, args.seed, args.seconds)
    cuts = list(itertools.product(MODELS, range(args.cuts)))
    print(f"== {file_system}: {len(cuts)} power failures", file=sys.stderr)
    context = multiprocessing.get_context("fork")
    pool = ProcessPoolExecutor(args.jobs, context, initializer=isolate_network)
    try:
        for job in [pool.submit(measure, args, file_system, history, *cut) for cut in cuts]:
            yield job.result()
    finally:
        pool.shutdown(cancel_futures=True)


def is_missed(result):
    return not result.before.is_true_state and result.check.status == 0


def is_misleading(result):
    return bool(result.repair) and result.repair.status == 0 and not result.after.is_true_state


def print_table(results):
    readable = [r for r in results if r.before]
    damaged = [r for r in readable if not r.before.is_true_state]
    intact = [r for r in readable if r.before.is_true_state]
    rows = {
        "etcd did not start, or served wrong keys": len(damaged),
        "`check` found the damage, and etcd started after `repair`": sum(
            r.check.status == 1 and not r.after.failure for r in damaged
        ),
        "the files still contained every value of a true state": sum(
            r.is_recoverable for r in damaged
        ),
        "`repair` recovered a true state without a backup": sum(
            r.after.is_true_state for r in damaged
        ),
        "`repair` produced a wrong state and exited with 0": sum(map(is_misleading, readable)),
        "`check` missed the damage": sum(map(is_missed, readable)),
        "`check` reported damage, but etcd served a true state": sum(
            r.check.status != 0 for r in intact
        ),
        "a disk that honours flushes lost acknowledged writes": sum(
            r.model == "honest" and r.before.revision < r.acknowledged for r in intact
        ),
        "the file system lost the data directory": len(results) - len(readable),
    }
    print(f"{len(results)} power failures were simulated.\n")
    print("| | directories |\n| --- | ---: |")
    for label, count in rows.items():
        print(f"| {label} | {count} |")


def parse_arguments():
    parser = argparse.ArgumentParser(prog="scripts/bench-recovery etcd", description=__doc__)
    file_systems = list(MKFS_OPTIONS)
    parser.add_argument(
        "--fs", nargs="+", choices=file_systems, default=file_systems, help="default: both"
    )
    for name, default, meaning in [
        ("--cuts", 130, f"failures for each file system and each of the {len(MODELS)} disk models"),
        ("--seconds", 150, "the length of a recording, at least 40"),
        ("--seed", 1, "the seed of the workload and of the failures"),
        ("--jobs", os.cpu_count(), "the number of failures that are examined at once"),
    ]:
        help_text = f"{meaning}; default: {default}"
        parser.add_argument(name, type=int, default=default, metavar="N", help=help_text)
    parser.add_argument("--keep", action="store_true", help="keep the damaged directories")
    # scripts/bench-recovery passes these.
    for name in ["--boltfs", "--etcd", "--work"]:
        parser.add_argument(name, type=Path, required=True, help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.seconds < 40:
        parser.error("--seconds must be at least 40")
    return args


def main():
    args = parse_arguments()
    isolate_network()
    remove(args.work)
    args.work.mkdir()
    results = []
    with open(args.work / "results.jsonl", "w") as log:
        for file_system in args.fs:
            for result in measure_file_system(args, file_system):
                results.append(result)
                print(json.dumps(asdict(result)), file=log, flush=True)
    print_table(results)
    print(f"\nThe result of each failure is in {log.name}", file=sys.stderr)
    return 1 if any(is_missed(r) or is_misleading(r) for r in results if r.before) else 0


if __name__ == "__main__":
    sys.exit(main())
