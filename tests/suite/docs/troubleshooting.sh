# The hidden steps of docs/troubleshooting.md.

killed_mount() {
    cp examples/app.db DB
    mkdir mnt
    boltfs DB mnt
    mkdir mnt/new
    kill -KILL "$(jq .pid mnt/.boltfs/info)"
    flock DB true
}
