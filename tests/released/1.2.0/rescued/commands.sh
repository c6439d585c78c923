#!/bin/sh
# The commands with which boltfs 1.2.0 wrote this directory. disk/db was original.db on a disk with two
# bad sectors: one in the middle of files/photo, and one at the start of the leaf with users/u100.
set -e
{
    printf '{"path":"files/%s","text":"%s"}\n' a first photo "START$(printf %020480d 0)" z last
    for n in $(seq -w 200); do printf '{"path":"users/u%s","text":"user %s %040d"}\n' "$n" "$n" 0; done
} | boltfs load original.db
boltfs snapshot --rescue disk/db copy.db
