# shellcheck shell=bash disable=SC2154
. "$repository/tests/suite/docs/runbooks.sh"

# Asserts that etcd's own restore refuses the file $1 with the message $2.
restore_fails() {
    not etcdctl snapshot restore "$1" --data-dir "$scratch/refused-$1" 2>"$scratch/refusal"
    grep "$2" "$scratch/refusal"
}

# Makes db, which has no hash; snapshot.db, which has passed through a terminal; and changed.db, in
# which a value has changed.
altered_snapshots() {
    cp examples/cluster.db db
    { cat db; openssl dgst -sha256 -binary db; } >"$scratch/original"
    perl -pe 's/\n/\r\n/' "$scratch/original" >snapshot.db
    perl -pe 's/10\.0\.0\.99/10.0.0.98/' "$scratch/original" >changed.db
    restore_fails db 'snapshot missing hash'
    restore_fails snapshot.db 'snapshot missing hash'
    restore_fails changed.db 'expected sha256'
}

# Asserts that etcd's own restore accepts the hash of the file $1, and that etcd serves the result.
etcd_restores() {
    etcdctl snapshot restore "$1" --data-dir "$1.restored"
    etcd_serves "$1.restored" /registry/namespaces/shop 62
}
