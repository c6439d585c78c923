"""One thread discards continuously. Two threads read, and append numbered lines through a
descriptor that they keep until it is stale. Every read must return the committed content,
followed by consecutive lines of each writer. ESTALE is allowed.

Discards race with both reads and writes. A read never overlaps a write: the kernel's page cache
can then return zeros without any discard (docs/reference/mounts.md, "Files and directories").
"""

import errno, os, sys, threading, time

path = sys.argv[1] + '/b/k'
done = False
reads = [0, 0]
faults = []
# An exception in a thread does not change the exit status by itself.
threading.excepthook = faults.append
one_at_a_time = threading.Lock()


def discard():
    while not done:
        with open(sys.argv[1] + '/.boltfs/control', 'w') as file:
            file.write('discard')
        time.sleep(0.001)


def is_whole(content):
    first, *lines = content.split(b'\n')
    last = {}
    for line in lines:
        writer, _, number = line.partition(b' ')
        if writer not in (b'0', b'1') or not number.isdigit():
            return False
        if int(number) != last.get(writer, int(number) - 1) + 1:
            return False
        last[writer] = int(number)
    return first == b'value'


def work(writer):
    file, number = None, 0
    while reads[writer] < 200 and not faults:
        try:
            if file is None:
                file = os.open(path, os.O_RDWR | os.O_APPEND)
            number += 1
            with one_at_a_time:
                os.write(file, b'\n%d %d' % (writer, number))
            with open(path, 'rb') as other, one_at_a_time:
                content = other.read()
            if not is_whole(content):
                faults.append((writer, number, content))
            reads[writer] += 1
        except OSError as e:
            if e.errno != errno.ESTALE:
                faults.append((writer, number, e))
            if file is not None:
                os.close(file)
            file = None


discarder = threading.Thread(target=discard)
writers = [threading.Thread(target=work, args=(writer,)) for writer in range(2)]
for thread in [discarder] + writers:
    thread.start()
for thread in writers:
    thread.join()
done = True
discarder.join()
assert not faults, faults
