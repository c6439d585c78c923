# Continues ../0.2.0/json-keys.sh with the JSON that is new in 0.3.0. json-keys.txt is the output of
# 0.3.0.

source "$root/tests/released/0.2.0/json-keys.sh"

cp "$root/examples/app.db" app.db
boltfs dump app.db | keys dump
allow_1 boltfs ls --json -R damaged.db | keys "ls, damaged"
allow_1 boltfs check --json db damaged.db | keys "check, several files"
cluster=a=http://127.0.0.1:2380,b=http://127.0.0.1:2381
boltfs etcd restore db member-a --name a --initial-cluster $cluster
boltfs etcd restore db member-b --name b --initial-cluster $cluster
allow_1 boltfs check --json member-a member-b | keys "check, members"
boltfs repair --json db | keys "repair, sound file"
cp "$root/tests/fixtures/freelist-zeroed.db" freelist.db
chmod u+w freelist.db
allow_1 boltfs repair --json freelist.db | keys "repair, freelist"
allow_1 boltfs repair --json --dry-run damaged.db | keys "repair, damaged file"
allow_1 boltfs repair --json --dry-run --force other | keys "repair, plan"
allow_1 boltfs repair --json --force --from recent other | keys "repair, data directory"
