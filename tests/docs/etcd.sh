# shellcheck shell=bash disable=SC2154
. "$repository/tests/docs/etcd_recovery.sh"
