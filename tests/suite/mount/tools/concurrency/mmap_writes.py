"""Writes and reads keys of the sample through shared mappings."""

import mmap

# The last write is not flushed.
with open('large/blob', 'r+b') as file:
    mapping = mmap.mmap(file.fileno(), 0)
mapping[0:4] = b'MMAP'
mapping[200000:200004] = b'PAMM'
mapping.flush()
mapping[-1:] = b'.'
mapping.close()

with open('config/lines', 'r+b') as file:
    mapping = mmap.mmap(file.fileno(), 0)
mapping[0:3] = b'ONE'
del mapping

# A new file grows while it is mapped.
with open('config/new', 'w+b') as file:
    file.truncate(10000)
    mapping = mmap.mmap(file.fileno(), 0)
    mapping[9000:9003] = b'abc'
    mapping.resize(20000)
    mapping[19997:] = b'end'
    mapping.close()

with open('rows/row-001', 'rb') as file:
    mapping = mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)
assert mapping[:11] == b'this is row'
