#!/bin/bash
# Records files.tar.xz with boltfs 1.3.0, whose path is the argument: the journal of a killed mount,
# and an edited export. The WAL of the member ends with a put of /late, which that release skips.
set -euo pipefail
boltfs=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
tar --no-same-owner -xSf "$here/../../../fixtures/etcd/never-started.tar.xz" timed-out
mv timed-out d

edit() {
    printf edited >"$1/late"
    printf edited >"$1/added"
}

"$boltfs" export --etcd d out
edit out
sed -i "s,$work/,/srv/," out/.boltfs/origin

mkdir mnt
"$boltfs" -f d mnt &
until [[ -e mnt/members ]]; do sleep 0.1; done
edit mnt/.etcd
sync mnt/members
kill -KILL $!
wait || true
fusermount3 -u mnt
mv d/member/snap/db.boltfs-journal journal

tar -cJf "$here/files.tar.xz" journal out
