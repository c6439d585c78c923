"""Sets the ACL of the file in the first argument to the other arguments, which are written as
for setfacl(1). The owner has read and write access.
"""

import os, struct, sys

# The tags of linux/posix_acl.h. The kernel requires the entries in this order.
NAMED = {"user": 2, "group": 8}
UNNAMED = {"user": 1, "group": 4, "mask": 16, "other": 32}
VERSION = 2


def entry(text):
    kind, name, access = text.split(":")
    bits = 4 * ("r" in access) + 2 * ("w" in access)
    return (NAMED[kind], bits, int(name)) if name else (UNNAMED[kind], bits, 0)


entries = sorted(map(entry, ["user::rw", *sys.argv[2:]]))
acl = struct.pack("<I", VERSION) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
os.setxattr(sys.argv[1], "system.posix_acl_access", acl)
