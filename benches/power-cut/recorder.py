"""A disk that logs each write and flush: a loop device on a FUSE file system of one file."""

import contextlib
import errno
import os
import struct
import time

from host import BLOCK, call_libc, copy, mounted, remove, run

SIZE = 512 << 20
# The time, offset and length of a write in writes.log. The data follows. A flush has length 0.
LOG_HEADER = struct.Struct("dQI")
MKFS_OPTIONS = {
    "ext4": ["-b4096", "-Elazy_itable_init=0,lazy_journal_init=0"],
    "xfs": ["-ssize=4096"],
}

# From linux/fuse.h.
FORGET, GETATTR, OPEN, READ, WRITE, RELEASE, FSYNC = 2, 3, 14, 15, 16, 18, 20
FLUSH, INIT, INTERRUPT, BATCH_FORGET = 25, 26, 36, 42
IN_HEADER_SIZE = WRITE_IN_SIZE = 40
OUT_HEADER = struct.Struct("IiQ")
BIG_WRITES = 32
DIRECT_IO = 1
MAX_WRITE = 1 << 17


def answer(opcode, body, image, log):
    """Returns the reply to a FUSE request, or None if the request is not supported."""
    if opcode == INIT:
        return struct.pack("IIIIHHI40x", 7, 31, 0, BIG_WRITES, 16, 12, MAX_WRITE)
    if opcode == GETATTR:
        return struct.pack("Q8xQQQ36xII12xI4x", 3600, 1, SIZE, SIZE // 512, 0o100600, 1, BLOCK)
    if opcode == OPEN:
        return struct.pack("QI4x", 0, DIRECT_IO)
    if opcode == READ:
        offset, length = struct.unpack_from("8xQI", body)
        return os.pread(image, length, offset)
    if opcode == WRITE:
        offset, length = struct.unpack_from("8xQI", body)
        data = body[WRITE_IN_SIZE:]
        os.write(log, LOG_HEADER.pack(time.monotonic(), offset, length) + data)
        return struct.pack("I4x", os.pwrite(image, data, offset))
    if opcode == FSYNC:  # The loop device passes a flush on as fsync.
        os.write(log, LOG_HEADER.pack(time.monotonic(), 0, 0))
        return b""
    if opcode in (RELEASE, FLUSH):
        return b""
    return None


def serve(fuse, image, log):
    while True:
        try:
            request = os.read(fuse, 2 * MAX_WRITE)
        except OSError:  # The file system is unmounted.
            return
        _, opcode, unique = struct.unpack_from("IIQ", request)
        if opcode in (FORGET, INTERRUPT, BATCH_FORGET):  # These take no reply.
            continue
        reply = answer(opcode, request[IN_HEADER_SIZE:], image, log)
        if reply is None:
            os.write(fuse, OUT_HEADER.pack(OUT_HEADER.size, -errno.ENOSYS, unique))
        else:
            os.write(fuse, OUT_HEADER.pack(OUT_HEADER.size + len(reply), 0, unique) + reply)


@contextlib.contextmanager
def logging_file(path, image, log):
    """Mounts a file at `path` that has the content of `image`, and logs all writes to it."""
    path.touch()
    fuse = os.open("/dev/fuse", os.O_RDWR)
    options = b"fd=%d,rootmode=100000,user_id=0,group_id=0" % fuse
    call_libc("mount", b"power-cut", bytes(path), b"fuse", 0, options)
    server = os.fork()
    if server == 0:
        try:
            os.setsid()  # The server must outlive a Ctrl-C, so that the unmounts can finish.
            serve(fuse, os.open(image, os.O_RDWR), os.open(log, os.O_WRONLY | os.O_CREAT, 0o644))
        finally:
            os._exit(0)
    os.close(fuse)
    try:
        yield
    finally:
        run("umount", "--lazy", path)
        os.waitpid(server, 0)


@contextlib.contextmanager
def recording(directory, file_system, content):
    """Yields a copy of the directory `content` on a new file system.

    Leaves the first image of that file system in base.img, and all later writes in writes.log.
    """
    base, live, disk = directory / "base.img", directory / "live.img", directory / "disk"
    run("truncate", "-s", str(SIZE), base)
    run(f"mkfs.{file_system}", "-q", *MKFS_OPTIONS[file_system], base)
    with mounted(base, file_system, directory / "mnt", "rw") as point:
        copy(content, point / "data")
    run("fallocate", "--dig-holes", base)
    copy(base, live)
    with logging_file(disk, live, directory / "writes.log"):
        with mounted(disk, file_system, directory / "mnt", "rw") as point:
            yield point / "data"
    remove(live, disk)
