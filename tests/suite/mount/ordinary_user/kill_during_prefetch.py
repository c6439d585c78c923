"""Kills a mount daemon while its prefetch thread waits for a page that a READ has locked.

usage: kill_during_prefetch.py MOUNTPOINT [RUNNER...]

The mount has the files d/k1 and d/k10. RUNNER runs a command as the mount's owner. ptrace pauses
single threads, so that the order of events is fixed.
"""

import ctypes
import json
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

PTRACE_DETACH, PTRACE_SYSCALL, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 24, 0x4206, 0x4207
WAIT_ALL = 0x40000000

point, *runner = sys.argv[1:]


def run(*words):
    return subprocess.check_output([*runner, *words])


def ptrace(request, thread):
    assert ctypes.CDLL(None).ptrace(request, thread, None, None) == 0


def pause(thread):
    wait_until(lambda: "State:\tS" in read(thread, "status"))
    ptrace(PTRACE_SEIZE, thread)
    ptrace(PTRACE_INTERRUPT, thread)
    os.waitpid(thread, WAIT_ALL)


def read(thread, name):
    return Path(f"/proc/{thread}/{name}").read_text()


def wait_until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.01)


def wait_until_blocked(thread):
    """Waits until the thread sleeps on the lock of a page.

    `wchan` names the kernel function that waits, as `folio_wait_bit_common`. If the kernel's
    compiler has inlined that function, `wchan` names a caller, as `__filemap_get_folio`.
    """
    wait_until(lambda: re.search("folio|page|filemap", read(thread, "wchan")))


def threads(prefix):
    # Other threads may end meanwhile.
    found = subprocess.getoutput(f"grep -ls ^{prefix} /proc/{daemon}/task/*/comm")
    return [int(Path(path).parent.name) for path in found.split()]


daemon = json.loads(run("cat", f"{point}/.boltfs/info"))["pid"]
[prefetch] = threads("prefetch")
event_loops = threads("fuser-")

# The first READ queues a job for its neighbours, which runs until it has written its memory file.
pause(prefetch)
run("ls", "-l", f"{point}/d")
first = subprocess.Popen([*runner, "cat", f"{point}/d/k1"])
while "wchar: 0\n" in read(daemon, f"task/{prefetch}/io"):
    ptrace(PTRACE_SYSCALL, prefetch)
    os.waitpid(prefetch, WAIT_ALL)
first.wait()

# The READ of a neighbour locks its page, and gets no answer.
script = 'exec 3<"$0"; echo; read -r go; read -r value <&3'
reader = subprocess.Popen(
    [*runner, "sh", "-c", script, f"{point}/d/k10"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
)
reader.stdout.readline()
for event_loop in event_loops:
    pause(event_loop)
reader.stdin.close()
wait_until_blocked(reader.pid)

ptrace(PTRACE_DETACH, prefetch)
wait_until_blocked(prefetch)
os.kill(daemon, signal.SIGKILL)
