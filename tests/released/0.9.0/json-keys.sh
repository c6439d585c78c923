# Continues ../0.8.0/json-keys.sh with the JSON that is new in 0.9.0. json-keys.txt is the output of
# 0.9.0.

source "$root/tests/released/0.8.0/json-keys.sh"

# One member has run with --force-new-cluster.
tar -xf "$root/tests/fixtures/etcd/accidents/attempts-3.5.tar.xz" --no-same-owner \
    3-whole/forced-written/m1 3-whole/last/m2
forced=3-whole/forced-written/m1
allow_1 boltfs check --json $forced 3-whole/last/m2 | keys "check, forced member"
allow_1 boltfs repair --json --dry-run $forced | keys "repair, forced member"
