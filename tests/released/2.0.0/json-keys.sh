# Prints the path and the type of each key in the JSON that boltfs prints or writes. Runs in an
# empty directory, with the root of the repository in $root. json-keys.txt is the output of 2.0.0.

keys() {
    jq -r --arg name "$1" '
        paths as $path
        | ($path | map(if type == "number" then "[]" else ".\(.)" end) | add) as $key
        | "\($name)\t\($key)\t\(getpath($path) | type)"' | sort -u
}

# The exit status 1 is an answer, such as "damage found".
allow_1() { "$@" || [[ $? == 1 ]]; }

cp "$root/examples/cluster.db" db
cp "$root/tests/fixtures/page-zeroed.db" damaged.db
chmod u+w db damaged.db
tar -xf "$root/tests/fixtures/etcd/load-3.5.tar.xz" --no-same-owner recent

boltfs check --json db | keys check
allow_1 boltfs check --json damaged.db | keys "check, damaged"
boltfs stats --json db | keys stats
boltfs ls --json -R db | keys ls
allow_1 boltfs salvage damaged.db saved.db --report report.json >/dev/null
keys salvage <report.json
boltfs etcd status --json db | keys "etcd status"
boltfs etcd log --json -p db | keys "etcd log"
boltfs etcd du --json db | keys "etcd du"

boltfs check --json recent | keys "check, data directory"
boltfs etcd status --json recent | keys "etcd status, data directory"
boltfs etcd log --json recent | keys "etcd log, data directory"
cp -r recent other
: >other/member/snap/db
allow_1 boltfs check --json other | keys "check, damaged data directory"
allow_1 boltfs salvage other saved-2.db --report report-2.json >/dev/null
keys "salvage, data directory" <report-2.json

boltfs export db files members
rm files/members/dd212e7b59732e04
boltfs status --json files | keys "status, export"

mkdir -p mnt
boltfs db mnt
rm mnt/members/dd212e7b59732e04
sed -i s/10.0.0.99/10.0.0.11/ mnt/.etcd/registry/configmaps/shop/app
mkdir mnt/new
echo text >mnt/new/key~
keys info <mnt/.boltfs/info
boltfs status --json mnt | keys status
boltfs umount --discard mnt

cp "$root/examples/app.db" app.db
boltfs dump app.db | keys dump
allow_1 boltfs ls --json -R damaged.db | keys "ls, damaged"
allow_1 boltfs check --json db damaged.db | keys "check, several files"
cluster=a=http://127.0.0.1:2380,b=http://127.0.0.1:2381
boltfs etcd restore db member-a --name a --initial-cluster $cluster --bump-revision 1000000000
boltfs etcd restore db member-b --name b --initial-cluster $cluster --bump-revision 1000000000
allow_1 boltfs check --json member-a member-b | keys "check, members"
boltfs repair --json db | keys "repair, sound file"
cp "$root/tests/fixtures/freelist-zeroed.db" freelist.db
chmod u+w freelist.db
allow_1 boltfs repair --json freelist.db | keys "repair, freelist"
allow_1 boltfs repair --json --dry-run damaged.db | keys "repair, damaged file"
allow_1 boltfs repair --json --dry-run --force other | keys "repair, plan"
allow_1 boltfs repair --json --force --from recent other | keys "repair, data directory"

boltfs ls --json -R --values json app.db | keys "ls, values as JSON"

names() { find "$2/.boltfs" -mindepth 1 -maxdepth 1 -printf "$1\t%f\t%y\n" | sort; }
names "files of an export" files
boltfs -r db mnt
names "files of a mount" mnt
boltfs umount mnt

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

mkdir leases
tar -C leases -xf "$root/tests/fixtures/etcd/load-3.5.tar.xz" --no-same-owner recent
boltfs ls --json -R leases/recent .etcd | keys "ls, etcd keys with leases"

boltfs app.db mnt
sed -i 's/"admin": false/"admin": "no"/' mnt/users/bob
boltfs status --json mnt | keys "status, risky edit"
boltfs umount --discard mnt

boltfs tree --json app.db | keys tree
boltfs du --json app.db | keys du

boltfs ls --json -R --int app.db | keys "ls, numbers"
boltfs --int app.db mnt
echo 8 >mnt/settings/schema
keys "info, numbers" <mnt/.boltfs/info
boltfs status --json mnt | keys "status, numbers"
boltfs umount --discard mnt

allow_1 boltfs check --json member-a leases/recent | keys "check, different clusters"

# One member has run with --force-new-cluster.
tar -xf "$root/tests/fixtures/etcd/accidents/attempts-3.5.tar.xz" --no-same-owner \
    3-whole/forced-written/m1 3-whole/last/m2
forced=3-whole/forced-written/m1
allow_1 boltfs check --json $forced 3-whole/last/m2 | keys "check, forced member"
allow_1 boltfs repair --json --dry-run $forced | keys "repair, forced member"

tar -xf "$root/tests/fixtures/etcd/never-started.tar.xz" --no-same-owner idle
allow_1 boltfs check --json idle | keys "check, unstarted member"

# The key is the protobuf message of a NOSPACE alarm.
boltfs put --output alarm.db db alarm/0x08c8c395e2daf9a28886011001 /dev/null
allow_1 boltfs check --json alarm.db | keys "check, alarm"

allow_1 boltfs check --json 3-whole/last/m2 | keys "check, voting peers"

tar -xf "$root/tests/fixtures/etcd/releases/upgrades.tar.xz" --no-same-owner ./v2-keys
boltfs check --json v2-keys | keys "check, upgrade blocker"

rescued=$root/tests/released/1.2.0/rescued
cp "$rescued/copy.db" rescued.db
allow_1 boltfs check --json rescued.db | keys "check, rescue copy"
allow_1 boltfs salvage rescued.db saved-3.db --from "$rescued/original.db" --report report-3.json >/dev/null
keys "salvage, with a backup" <report-3.json

cp app.db edited.db
printf text | boltfs put -p edited.db new/key
boltfs sequence edited.db new 2
boltfs rm edited.db users/bob
boltfs cat --values all app.db jobs/0x0000000000000002 | sed s/failed/pending/ |
    boltfs put --values all edited.db jobs/0x0000000000000002
allow_1 boltfs diff --json app.db edited.db | keys diff
allow_1 boltfs diff --json --int --values all app.db edited.db | keys "diff, numbers and all values"
boltfs app.db mnt
mv mnt/users mnt/people
allow_1 boltfs diff --json mnt | keys "diff, moved bucket"
boltfs umount --discard mnt
