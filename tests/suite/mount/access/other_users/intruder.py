"""Tries every operation on a mount, and prints each result."""

import errno, os, socket, sys

mnt = sys.argv[1]
paths = ["", "SECRET-BUCKET", "SECRET-BUCKET/SECRET-KEY", "SECRET-BUCKET/SECRET-STAGED",
         ".boltfs", ".boltfs/pending", ".boltfs/info",
         ".boltfs/control", ".boltfs/base",
         ".boltfs/base/SECRET-BUCKET", ".boltfs/base/SECRET-BUCKET/SECRET-KEY"]


def attempt(what, act):
    try:
        result = act()
    except OSError as e:
        print(what, errno.errorcode[e.errno])
    else:
        print(what, "WORKS", repr(result))


def opened(path, flags):
    os.close(os.open(path, flags))


for number, path in enumerate(paths):
    path = os.path.join(mnt, path)
    for what, act in [
        ("stat", lambda: oct(os.stat(path).st_mode)),
        ("size", lambda: os.stat(path).st_size),
        ("list", lambda: os.listdir(path)),
        ("read", lambda: open(path, "rb").read()),
        ("write", lambda: opened(path, os.O_WRONLY)),
        ("path", lambda: opened(path, os.O_PATH)),
        ("enter", lambda: os.chdir(path)),
        ("xattrs", lambda: os.listxattr(path)),
        ("key", lambda: os.getxattr(path, "user.bbolt.key")),
        ("sequence", lambda: os.getxattr(path, "user.bbolt.sequence")),
        ("set", lambda: os.setxattr(path, "user.bbolt.sequence", b"7")),
        ("mkdir", lambda: os.mkdir(path + "/new")),
        ("create", lambda: opened(path + "/new", os.O_CREAT | os.O_WRONLY)),
        ("unlink", lambda: os.unlink(path)),
        ("rmdir", lambda: os.rmdir(path)),
        ("rename", lambda: os.rename(path, path + "-new")),
        ("chmod", lambda: os.chmod(path, 0o777)),
        ("chown", lambda: os.chown(path, 65534, 65534)),
        ("touch", lambda: os.utime(path)),
        ("cut", lambda: os.truncate(path, 0)),
        ("link", lambda: os.link(path, "/tmp/boltfs-link")),
    ]:
        attempt(f"{what} {number}", act)
attempt("secret 0", lambda: os.getxattr(mnt, "system.boltfs.secret"))

# The sockets of this mount's daemon, whose open files root has listed in the second argument.
sockets = [line.split() for line in open("/proc/net/unix") if "@boltfs/" in line]
names = [fields[-1] for fields in sockets if f"socket:[{fields[6]}]" in sys.argv[2].split()]
assert names
requests = [
    '{"request": "status", "most": 9}',
    '{"request": "changes"}',
    '{"request": "unmount", "discard": true}',
    '{"hello": "00"}',
]
for name in names:
    for request in requests:
        with socket.socket(socket.AF_UNIX) as connection:
            try:
                connection.connect("\0" + name[1:])
                connection.sendall(request.encode() + b"\n")
                reply = connection.recv(100000)
            except OSError:
                reply = b""
            print("asked", "WORKS " + repr(reply) if reply else "nothing")
