# Continues ../0.5.0/json-keys.sh with the JSON that is new in 0.6.0. json-keys.txt is the output of
# 0.6.0.

source "$root/tests/released/0.5.0/json-keys.sh"

mkdir leases
tar -C leases -xf "$root/tests/fixtures/etcd/load-3.5.tar.xz" --no-same-owner recent
boltfs ls --json -R leases/recent .etcd | keys "ls, etcd keys with leases"

boltfs app.db mnt
sed -i 's/"admin": false/"admin": "no"/' mnt/users/bob
boltfs status --json mnt | keys "status, risky edit"
boltfs umount --discard mnt
