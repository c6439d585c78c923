#!/bin/sh
# The commands with which boltfs 0.6.0 wrote this directory. before-N.db is the database before
# transaction N, and records/ was its state directory.
set -e
printf '{"path":"%s","text":"%s"}\n' users/alice admin users/bob guest users/empty '' \
    orders/open/a paid orders/done/b sent cache/k v other/k v | boltfs load db
commit() {
    cp db "before-$1.db"
    shift
    boltfs "$@"
}
commit 2 sequence db orders/open 7
commit 3 rm -r db orders/open users/empty
mkdir mnt
commit 4 --force db mnt -- sh -ec 'cd mnt
    mv users x; mv orders users; mv x users/done/x; printf owner >users/done/x/alice
    mv users/done/x/bob users/bob; rm cache/k; mkdir cache/k new; printf 1 >new/k'
rmdir mnt
