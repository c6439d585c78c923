# shellcheck shell=bash disable=SC2154
. "$repository/tests/suite/docs/runbooks.sh"

# `boltfs tree` draws the buckets only on a terminal, so script(1) provides one.
tree_draws_as_on_a_terminal() {
    boltfs() {
        if [[ $1 == tree ]]; then
            NO_COLOR=1 LC_ALL=C.UTF-8 script -qec "boltfs $*" /dev/null </dev/null | tr -d '\r'
        else
            command boltfs "$@"
        fi
    }
}
