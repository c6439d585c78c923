# The hidden steps of docs/recipes.md.

. "$repository/tests/suite/docs/guide.sh"

# Adds the bucket `events`. Each key is a time in nanoseconds, and its value is that time as text.
add_events() {
    local time
    for time in 2025-01-15T08:00:00Z 2025-03-01T09:30:00Z 2025-06-20T17:45:00Z 2025-07-01T00:10:00Z; do
        printf '{"path":"events/0x%016x","text":"%s "}\n' "$(date -ud "$time" +%s%N)" "$time"
    done | boltfs load db
}

is_smaller() { (($(stat -c %s "$1") < $(stat -c %s "$2"))); }

# Runs backup.sh as cron does, with boltfs where `cargo install` puts it. The arguments go to env.
run_as_cron() {
    mkdir -p "$scratch/home/.cargo/bin"
    ln -sf "$(command -v boltfs)" "$scratch/home/.cargo/bin/boltfs"
    (cd / && env -i HOME="$scratch/home" PATH=/usr/bin:/bin "$@" sh "$OLDPWD/backup.sh")
}

# Lets each command of boltfs in the script fail in turn. No old backup may be deleted.
a_failure_keeps_the_old_backups() {
    local command
    mkdir "$scratch/failing"
    touch -d '40 days ago' backups/db-old
    for command in snapshot check cat; do
        printf '#!/bin/sh\n[ "$1" != %s ] && exec "%s" "$@"\n' "$command" "$(command -v boltfs)" >"$scratch/failing/boltfs"
        chmod +x "$scratch/failing/boltfs"
        rm -f backups/db-2*
        not run_as_cron PATH="$scratch/failing:/usr/bin:/bin"
        [[ $(echo backups/db-*) == backups/db-old ]]
    done
    rm -f backups/db-2*
    run_as_cron
    [[ ! -e backups/db-old ]]
    mv backups/db-2* backups/db-2026-01-31-030000
}

stop_blog_and_lose_the_users() {
    kill "$blog"
    wait "$blog" || true
    boltfs rm -r db users
}

the_blog_runs_with_its_users() {
    run_blog
    boltfs snapshot db "$scratch/restored.db"
    bbolt_records "$scratch/restored.db" | grep ^users/ >"$scratch/users"
    bbolt_records examples/app.db | grep ^users/ | diff - "$scratch/users"
}

# The backup is taken while etcd runs. The key is deleted afterwards, which only the WAL may show.
back_up_etcd_and_lose_a_key() {
    etcdctl put /precious here
    boltfs snapshot DIR backups/etcd-2026-01-31-030000
    etcdctl del /precious
}

etcd_has_the_key() { [[ $(etcdctl get /precious --print-value-only) == here ]]; }

# A comment without a time must survive a deletion by age. $scratch/db keeps the state before it.
copy_with_an_undated_comment() {
    cp examples/app.db db
    echo '{"path":"comments/undated/1","json":{"user":"bob"}}' | boltfs load db
    cp db "$scratch/db"
}

# Each value of BUCKET must be the JSON that Go writes for the original job.
has_the_jobs_as_json() { # BUCKET
    local job
    bbolt_accepts db
    [[ $(boltfs sequence db "$1") == "$(boltfs sequence examples/app.db jobs)" ]]
    for job in $(boltfs ls examples/app.db jobs); do
        boltfs cat --raw examples/app.db "$job" | "$oracle" gob-job | jq -S . >"$scratch/job"
        boltfs cat --raw db "$1/${job#jobs/}" | jq -S . | diff - "$scratch/job"
    done
}

# A double cannot hold this number.
add_a_large_integer() { # FILE
    printf '{"id":9007199254740993,"text":"a \\u0026 \\"b\\""}' | boltfs put "$1" settings/large
}

sqlite_has_every_value() { # SQLITE BOLT
    sqlite3 -json "$1" 'select * from kv' | python3 -c '
import base64, json, sys, urllib.parse

for row in json.load(sys.stdin):
    value = base64.b64decode(row["base64"]) if row["base64"] else row["value"].encode()
    print(urllib.parse.unquote(row["path"]), value, sep="\t")' | sort >"$scratch/rows"
    bbolt_records "$2" | grep -vP '/\t' | diff - "$scratch/rows"
}

only_the_password_is_new() { # PASSWORD
    bbolt_finds db examples/app.db "/^users\/alice\t/s|(\"password\":\")[^\"]*|\1$hash|"
    bbolt_finds db.before examples/app.db
    perl -e 'exit(crypt($ARGV[0], $ARGV[1]) ne $ARGV[1])' "$1" "$hash"
}
