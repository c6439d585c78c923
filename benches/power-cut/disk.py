"""The content of a recorded disk after a power failure."""

import bisect
import contextlib
import mmap
import os
from collections import namedtuple

from host import BLOCK, CommandError, attempt, copy, mounted
from recorder import LOG_HEADER

MODELS = ["honest", "prefix", "subset", "delay"]

# A write of one block. `position` is the place of its data in writes.log.
Write = namedtuple("Write", "time offset position")


class Disk:
    """The files that `recorder.recording` has left in a directory."""

    def __init__(self, directory, file_system):
        self.base = directory / "base.img"
        self.file_system = file_system
        with open(directory / "writes.log", "rb") as file:
            self.log = mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)
        self.writes = []
        self.flush_times = [0]
        position = 0
        while position < len(self.log):
            time, offset, length = LOG_HEADER.unpack_from(self.log, position)
            position += LOG_HEADER.size
            if length == 0:
                self.flush_times.append(time)
            self.writes += [Write(time, offset + i, position + i) for i in range(0, length, BLOCK)]
            position += length

    def count_before(self, time):
        return bisect.bisect(self.writes, (time,))

    def survivors(self, model, cut, window, rng):
        """Returns the writes that are on the medium if the power fails at the time `cut`."""
        if model == "honest":
            safe_until = max(time for time in self.flush_times if time < cut)
        else:
            safe_until = cut - window
        safe = self.writes[: self.count_before(safe_until)]
        at_risk = self.writes[len(safe) : self.count_before(cut)]
        if model == "prefix":
            return safe + at_risk[: rng.randint(0, len(at_risk))]
        if model == "delay":
            return safe + [write for write in at_risk if write.time + rng.uniform(0, window) < cut]
        kept = rng.choice([0.5, 0.9, 0.99])
        return safe + [write for write in at_risk if rng.random() < kept]

    def boot(self, writes, work):
        """Recovers the file system that `writes` make, and returns a copy of the data directory.

        Returns None if even fsck cannot make the directory readable.
        """
        image = work / "cut.img"
        copy(self.base, image)
        latest = {write.offset: write.position for write in writes}
        with open(image, "r+b", buffering=0) as file:
            for offset, position in latest.items():
                os.pwrite(file.fileno(), self.log[position : position + BLOCK], offset)

        # A boot runs `e2fsck -p`, which exits with 4 or more if it needs an operator. xfs replays
        # its journal when it is mounted.
        if self.file_system == "xfs" or attempt("e2fsck", "-p", image).returncode < 4:
            if directory := self.copy_data(image, work):
                return directory
        if self.file_system == "xfs":
            attempt("xfs_repair", "-Lf", image)
        else:
            attempt("e2fsck", "-fy", image)
        return self.copy_data(image, work)

    def copy_data(self, image, work):
        with contextlib.suppress(CommandError):
            with mounted(image, self.file_system, work / "mnt", "ro") as point:
                copy(point / "data", work / "data")
            return work / "data"
        return None
