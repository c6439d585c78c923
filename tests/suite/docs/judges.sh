# Functions with which the real bbolt and etcd judge the results of transcripts.

# Prints each bucket and key that bbolt finds in a file: the path, a tab, and the sequence or value.
# A name that is not printable ASCII is in hex, and a value is a Python literal.
bbolt_records() { # FILE
    bbolt_accepts "$1" >&2 || return
    "$oracle" dump "$1" | python3 -c '
import json, sys

def name(digits):
    key = bytes.fromhex(digits)
    return key.decode() if all(32 <= byte < 127 for byte in key) else "0x" + digits

def show(path, bucket):
    for key, value in bucket["keys"].items():
        print(path + name(key), bytes.fromhex(value), sep="\t")
    for key, child in bucket["buckets"].items():
        print(path + name(key) + "/", child["seq"], sep="\t")
        show(path + name(key) + "/", child)

show("", json.load(sys.stdin))' | sort
}

# Runs a command while etcd serves a data directory. etcdctl reaches that server.
with_etcd() ( # DIRECTORY COMMAND...
    export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=http://127.0.0.1:${ports[0]}
    [[ $(uname -m) != aarch64 ]] || export ETCD_UNSUPPORTED_ARCH=arm64
    peer=http://127.0.0.1:${ports[1]}
    etcd --data-dir "$1" --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" \
        --initial-cluster "default=$peer" --listen-client-urls "$ETCDCTL_ENDPOINTS" \
        --advertise-client-urls "$ETCDCTL_ENDPOINTS" &>"$1.log" &
    server=$!
    trap 'kill $server; wait $server || true' EXIT
    until etcdctl get key &>/dev/null; do
        kill -0 $server || { cat "$1.log" >&2; exit 1; }
        sleep 0.05
    done
    "${@:2}"
)

# Prints each key that etcd serves after a restore from a file: the key, a tab, and the value in
# base64. The options are those of `etcdctl snapshot restore`.
etcd_records() { # FILE [OPTION...]
    local data peer=http://127.0.0.1:${ports[1]}
    data=$(mktemp -d -p "$scratch")/data
    ETCDCTL_API=3 etcdctl snapshot restore "$@" --data-dir "$data" \
        --initial-cluster "default=$peer" --initial-advertise-peer-urls "$peer" >&2
    with_etcd "$data" etcdctl get '' --from-key -w json |
        jq -r '.kvs[] | [(.key | @base64d), .value] | @tsv'
}

# Asserts that bbolt finds in NEW exactly the records of OLD, after a sed script has edited those.
# The script must change something, unless it is omitted.
bbolt_finds() { # NEW OLD [SCRIPT]
    bbolt_records "$1" >"$scratch/new"
    bbolt_records "$2" >"$scratch/old"
    is_edited_copy "${3-}"
}

# The same for the keys that etcd serves.
etcd_serves() { # NEW OLD [SCRIPT]
    etcd_records "$1" --skip-hash-check >"$scratch/new"
    etcd_records "$2" --skip-hash-check >"$scratch/old"
    is_edited_copy "${3-}"
}

is_edited_copy() { # SCRIPT
    test -s "$scratch/old"
    [[ ! $1 ]] || not cmp -s "$scratch/old" "$scratch/new"
    sed -E "$1" "$scratch/old" | sort | diff - <(sort "$scratch/new")
}

# Lets the real bbolt commit to a copy of examples/app.db, named db, until the section ends.
start_blog() {
    cp examples/app.db db
    cp "$oracle" "$scratch/blog"
    run_blog
    mask 'transaction [0-9]+' 'transaction 412'
    mask '\([0-9.]+ KiB\)' '(212 KiB)'
    mask 'no commit ended .*' 'its application kept committing meanwhile'
}

# Starts the application on db, and waits for its first commit. $blog is its PID.
run_blog() {
    rm -f "$scratch/ready"
    "$scratch/blog" churn db 8 20 >"$scratch/ready" 2>&1 </dev/null &
    blog=$!
    until [[ -s $scratch/ready ]]; do sleep 0.05; done
    grep -qx ready "$scratch/ready"
}
