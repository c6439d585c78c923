"""Creates, renames and deletes its own files in shared buckets.

Usage: worker.py NAME MOUNTPOINT SECONDS SEED

Prints the files that must exist at the end, and the number of operations to standard error.
"""

import os
import random
import sys
import time

me, root, seconds, seed = sys.argv[1:]
random.seed(int(seed))
buckets = ["b0", "b1", "b2", "b3"]
mine = {}
serial = 0
operations = 0

end = time.monotonic() + float(seconds)
while time.monotonic() < end:
    operations += 1
    choice = random.randrange(10)
    if choice < 4 or not mine:
        serial += 1
        path = "%s/%s-%d" % (random.choice(buckets), me, serial)
        value = "%s %d\n" % (me, random.randrange(1 << 60))
        with open(root + "/" + path, "x") as file:
            file.write(value)
        mine[path] = value
    elif choice < 6:
        path = random.choice(list(mine))
        os.unlink(root + "/" + path)
        del mine[path]
    elif choice < 9:
        path = random.choice(list(mine))
        serial += 1
        target = "%s/%s-%d" % (random.choice(buckets), me, serial)
        if random.randrange(3) == 0 and len(mine) > 1:
            target = random.choice(list(mine))
        if target == path:
            continue
        os.rename(root + "/" + path, root + "/" + target)
        mine[target] = mine.pop(path)
    else:
        os.listdir(root + "/" + random.choice(buckets))
        path = random.choice(list(mine))
        with open(root + "/" + path) as file:
            assert file.read() == mine[path], path
for path, value in sorted(mine.items()):
    print("%s\t%s" % (path, value.strip()))
print(operations, file=sys.stderr)
