"""Prints the operations on the mount `mnt` that work for each user in the arguments.

Runs as root. The first user comes first, and so fills the kernel's caches. That user also opens a
bucket and a key, which all users inherit: those paths do not lead through the mount point.
"""

import mmap, os, socket, sys


def become(user):
    os.setgroups([])
    os.setresgid(user, user, user)
    os.setresuid(user, user, user)


def map_key():
    with open("mnt/b/k", "rb") as file:
        mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ).read()


def create():
    open("mnt/b/new", "w").close()
    os.unlink("mnt/b/new")


def works(attempt):
    try:
        attempt()
    except PermissionError:
        return False
    return True


def in_child(user, act):
    """Runs `act` as `user` in a new process."""
    if os.fork() == 0:
        become(user)
        act()
        sys.exit()
    assert os.wait()[1] == 0


def send_descriptors():
    paths = ["mnt/b", "mnt/b/k"]
    socket.send_fds(sender, [b"."], [os.open(path, os.O_PATH) for path in paths])


users = [int(user) for user in sys.argv[1:]]
sender, receiver = socket.socketpair()
in_child(users[0], send_descriptors)
bucket, key = socket.recv_fds(receiver, 1, 2)[1]

attempts = {
    "stat": lambda: os.stat("mnt/b/k"),
    "list": lambda: os.listdir("mnt/b"),
    "read": lambda: open("mnt/b/k").read(),
    "mmap": map_key,
    "getxattr": lambda: os.getxattr("mnt/b/k", "user.bbolt.key"),
    "listxattr": lambda: os.listxattr("mnt/b/k"),
    "control": lambda: open("mnt/.boltfs/pending").read(),
    "base": lambda: open("mnt/.boltfs/base/b/k").read(),
    "relative": lambda: os.read(os.open("k", os.O_RDONLY, dir_fd=bucket), 9),
    "reopen": lambda: open(f"/proc/self/fd/{key}").read(),
    "write": lambda: os.write(os.open("mnt/b/k", os.O_WRONLY), b"V"),
    "create": create,
}
for user in users:
    in_child(user, lambda: print(*[name for name in attempts if works(attempts[name])]))
