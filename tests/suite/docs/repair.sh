# shellcheck shell=bash disable=SC2154
# The hidden steps of docs/etcd/repair.md.

# Both files define etcd_serves. This page uses the one of the runbooks.
. "$repository/tests/suite/docs/judges.sh"
. "$repository/tests/suite/docs/runbooks.sh"

# a.db is the sample with a hash. b.db is from a real etcd, and has a key with a lease and a key that
# a.db has too.
make_two_snapshots() {
    { cat examples/cluster.db; openssl dgst -sha256 -binary examples/cluster.db; } >"$scratch/a.db"
    printf old | boltfs put "$scratch/a.db" .etcd/app/config --output a.db
    with_etcd "$(mktemp -d -p "$scratch")/data" save_application_snapshot
}

save_application_snapshot() {
    etcdctl put /app/config '{"a":1}'
    etcdctl put /app/events/1 started
    etcdctl put /app/events/2 stopped
    etcdctl put /app/leader one --lease "$(etcdctl lease grant 3600 | cut -d ' ' -f 2)"
    etcdctl snapshot save b.db
}

# These restore without --skip-hash-check, so etcd verifies the hashes too.
etcd_serves_both() { # MERGED A B
    etcd_records "$2" | grep -vP '^/app/config\t' >"$scratch/expected"
    etcd_records "$3" >>"$scratch/expected"
    etcd_records "$1" | sort >"$scratch/merged"
    sort "$scratch/expected" | diff - "$scratch/merged"
}

the_snapshot_is_split() {
    etcd_records events.db | sort | diff - <(grep ^/app/events/ "$scratch/merged")
    etcd_records rest.db | sort | diff - <(grep -v ^/app/events/ "$scratch/merged")
    not grep -q stopped rest.db
    not grep -qF 10.0.0.99 events.db
}
