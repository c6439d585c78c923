# Continues ../1.0.0/json-keys.sh. 1.1.0 has added no key, but the earlier scripts leave two lists
# empty. json-keys.txt is the output of 1.1.0.

source "$root/tests/released/1.0.0/json-keys.sh"

allow_1 boltfs check --json 3-whole/last/m2 | keys "check, voting peers"

tar -xf "$root/tests/fixtures/etcd/releases/upgrades.tar.xz" --no-same-owner ./v2-keys
boltfs check --json v2-keys | keys "check, upgrade blocker"
