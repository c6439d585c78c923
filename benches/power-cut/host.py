"""Commands, mounts and network namespaces."""

import contextlib
import ctypes
import fcntl
import os
import socket
import struct
import subprocess

BLOCK = 4096
CLONE_NEWNET = 0x40000000
SIOCSIFFLAGS = 0x8914
IFF_UP = 1

libc = ctypes.CDLL(None, use_errno=True)


class CommandError(Exception):
    """A command has failed."""


def attempt(*words):
    """Runs a command. The result has both of its outputs in `stdout`."""
    return subprocess.run(
        words,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
    )


def run(*words):
    """Runs a command that must succeed, and returns its output."""
    done = attempt(*words)
    if done.returncode != 0:
        raise CommandError(f"{' '.join(map(str, words))}: {done.stdout}")
    return done.stdout


def call_libc(name, *arguments):
    if getattr(libc, name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def remove(*paths):
    run("rm", "-rf", "--one-file-system", *paths)


def copy(source, target):
    """Replaces `target` with a sparse copy of a file or a directory."""
    remove(target)
    run("cp", "-a", "--sparse=always", source, target)


@contextlib.contextmanager
def mounted(image, file_system, point, options):
    point.mkdir(exist_ok=True)
    if file_system == "xfs":
        options += ",nouuid"  # Copies of one image are mounted at the same time.
    device = run("losetup", "--find", "--show", f"--sector-size={BLOCK}", image).strip()
    try:
        run("mount", "-t", file_system, "-o", options, device, point)
        try:
            yield point
        finally:
            run("umount", point)
    finally:
        run("losetup", "--detach", device)


def isolate_network():
    """Gives this process its own loopback interface, so that it can reach no other etcd."""
    call_libc("unshare", CLONE_NEWNET)
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
