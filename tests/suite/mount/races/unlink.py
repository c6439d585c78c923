"""Four processes unlink keys, with a discard at a random time. Every remaining key must have its
committed value.
"""

import os, random, sys, time

mnt, keys, rounds = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
names = ['%s/b/key%04d' % (mnt, number) for number in range(keys)]


def control(word):
    with open(mnt + '/.boltfs/control', 'w') as file:
        file.write(word)


def unlink(share):
    for name in share:
        try:
            os.unlink(name)
        except FileNotFoundError:
            pass


for name in names:
    with open(name, 'w') as file:
        file.write('committed')
control('commit')

# The duration of the previous round, so that the discard falls among the unlinks.
took = 0.05
for round in range(rounds):
    begun = time.monotonic()
    children = []
    for start in range(4):
        child = os.fork()
        if child == 0:
            unlink(names[start::4])
            os._exit(0)
        children.append(child)
    time.sleep(random.random() * took)
    control('discard')
    for child in children:
        _, status = os.waitpid(child, 0)
        assert status == 0, (round, status)
    took = time.monotonic() - begun
    for name in os.listdir(mnt + '/b'):
        with open(mnt + '/b/' + name) as file:
            content = file.read()
        assert content == 'committed', (round, name, content)
    control('discard')
    assert len(os.listdir(mnt + '/b')) == keys
