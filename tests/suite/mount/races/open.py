"""Edits and unlinks each open file of a bucket, and reads it back past the page cache."""

import os, sys

for number in range(3000):
    path = '%s/key%04d' % (sys.argv[1], number)
    with open(path, 'r+b', buffering=0) as file:
        content = b'edited %d' % number
        file.write(content)
        os.unlink(path)
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        file.seek(0)
        read = file.read()
        assert read == content, (path, read)
