# Continues ../0.4.0/json-keys.sh with the JSON that is new in 0.5.0. json-keys.txt is the output of
# 0.5.0.

source "$root/tests/released/0.4.0/json-keys.sh"

boltfs ls --json -R --values all app.db | keys "ls, all values as JSON"

boltfs export --values all app.db all-files
names "files of an export with all values" all-files
boltfs --values all app.db mnt
sed -i s/failed/pending/ mnt/jobs/0x0000000000000002
keys "info, all values" <mnt/.boltfs/info
boltfs status --json mnt | keys "status, all values"
boltfs umount --discard mnt

# Two members of one cluster have other values at the same revision.
for name in a b; do
    cp db $name.db
    echo $name | boltfs put $name.db /registry/side
    boltfs etcd restore $name.db side-$name --name $name --initial-cluster $cluster --keep-revisions
done
allow_1 boltfs check --json side-a side-b | keys "check, diverged members"
