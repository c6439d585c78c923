# Continues ../0.9.0/json-keys.sh with the JSON that is new in 1.0.0. json-keys.txt is the output of
# 1.0.0.

source "$root/tests/released/0.9.0/json-keys.sh"

tar -xf "$root/tests/fixtures/etcd/never-started.tar.xz" --no-same-owner idle
allow_1 boltfs check --json idle | keys "check, unstarted member"

# The key is the protobuf message of a NOSPACE alarm.
boltfs put --output alarm.db db alarm/0x08c8c395e2daf9a28886011001 /dev/null
allow_1 boltfs check --json alarm.db | keys "check, alarm"
