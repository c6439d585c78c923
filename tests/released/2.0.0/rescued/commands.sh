#!/bin/sh
# boltfs 2.0.0 wrote this directory with the commands of 1.2.0. The reads of the same two pages failed.
. ../../1.2.0/rescued/commands.sh
