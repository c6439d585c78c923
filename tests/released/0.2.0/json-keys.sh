# Prints the path and the type of each key in the JSON that boltfs prints or writes. Runs in an
# empty directory, with the root of the repository in $root. json-keys.txt is the output of 0.2.0.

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
