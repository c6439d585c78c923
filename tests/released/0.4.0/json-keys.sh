# Continues ../0.3.0/json-keys.sh with the JSON that is new in 0.4.0, and with the names in
# `.boltfs/`. json-keys.txt is the output of 0.4.0.

source "$root/tests/released/0.3.0/json-keys.sh"

boltfs ls --json -R --values json app.db | keys "ls, values as JSON"

names() { find "$2/.boltfs" -mindepth 1 -maxdepth 1 -printf "$1\t%f\t%y\n" | sort; }
names "files of an export" files
boltfs -r db mnt
names "files of a mount" mnt
boltfs umount mnt
