# Continues ../0.7.0/json-keys.sh with the JSON that is new in 0.8.0. json-keys.txt is the output of
# 0.8.0.

source "$root/tests/released/0.7.0/json-keys.sh"

boltfs ls --json -R --int app.db | keys "ls, numbers"
boltfs --int app.db mnt
echo 8 >mnt/settings/schema
keys "info, numbers" <mnt/.boltfs/info
boltfs status --json mnt | keys "status, numbers"
boltfs umount --discard mnt

allow_1 boltfs check --json member-a leases/recent | keys "check, different clusters"
