# shellcheck shell=bash disable=SC2154,SC2034
# The data directories of the pages in docs/etcd/, and the real etcd that
# judges them. Each situation is made from recorded files, so that the output is always the same.

# A new cluster gets random IDs.
mask 'member ID [0-9a-f]+, cluster ID [0-9a-f]+' 'member ID …, cluster ID …'

export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=http://127.0.0.1:${ports[0]} ETCDCTL_COMMAND_TIMEOUT=60s
# A login must end within the dial timeout. On a busy machine, bcrypt takes more than the default 2 s.
export ETCDCTL_DIAL_TIMEOUT=60s ETCD_BCRYPT_COST=4

# usage: unpack ARCHIVE MEMBER NAME
unpack() {
    tar -C "$scratch" --no-same-owner -xSf "$fixtures/etcd/$1" "$2"
    mv "$scratch/$2" "$3"
}

# Starts etcd from the directory $1, whose member must have no peers, and waits until it serves.
start_etcd() {
    boltfs check --json "$1" | jq -e '.data_directory.voting_peers == []'
    local log=$scratch/etcd.log
    : >"$log"
    etcd --data-dir "$PWD/$1" --heartbeat-interval=10 --election-timeout=100 \
        --listen-client-urls "$ETCDCTL_ENDPOINTS" --advertise-client-urls "$ETCDCTL_ENDPOINTS" \
        --listen-peer-urls "http://127.0.0.1:${ports[1]}" >>"$log" 2>&1 &
    etcd_pid=$!
    disown
    local deadline=$((SECONDS + 120))
    until grep -q 'ready to serve client requests' "$log"; do
        if ! kill -0 "$etcd_pid" || ((SECONDS > deadline)); then
            tail "$log"
            return 1
        fi
        sleep 0.05
    done
}

await_etcd_exit() {
    timeout 120 tail --pid="$etcd_pid" -s 0.05 -f /dev/null
}

kill_etcd() {
    kill -KILL "$etcd_pid"
    await_etcd_exit
}

# Asserts that etcd starts from DIR as the only member, has KEY, has COUNT keys, and takes a write.
# The keys are counted at the revision of the start, since leases expire later.
# usage: etcd_serves DIR KEY COUNT
etcd_serves() {
    local revision
    revision=$(boltfs etcd status "$1" | sed -n 's/^revision  *//p')
    start_etcd "$1"
    etcdctl get "$2" --keys-only | grep -Fx "$2"
    etcdctl get '' --from-key --keys-only --rev "$revision" | grep -c . | tee -a /dev/stderr |
        grep -x "$3"
    test "$(etcdctl member list | wc -l)" = 1
    etcdctl put /new 1
    kill_etcd
}

# Makes cp1 to cp$1, the members of a cluster with the keys of examples/cluster.db.
members() {
    local n cluster=()
    for n in $(seq "$1"); do cluster+=("cp$n=https://10.0.0.1$n:2380"); done
    rm -rf cp?
    for n in 1 2; do
        boltfs etcd restore examples/cluster.db "cp$n" --name "cp$n" --keep-revisions \
            --token example --initial-cluster "$(IFS=,; echo "${cluster[*]}")"
    done
}

member_and_snapshot() {
    unpack load-3.4.tar.xz recent DIR
    unpack load-3.4.tar.xz recent.db-900 snapshot.db
}

member_with_old_database() {
    member_and_snapshot
    mv snapshot.db DIR/member/snap/db
}

member_after_power_failure() {
    unpack power-cuts/cuts.tar.xz cuts/1/dir DIR
}

member_with_v2_keys() {
    unpack releases/upgrades.tar.xz ./v2-keys DIR
}

three_killed_members() {
    unpack releases/3.6.tar.xz ./three three
    mv three/m? .
}

running_member_without_database() {
    mask '(-STOP |-KILL |/proc/)[0-9]+' '${1}PID'
    mask '/fd/[0-9]+' /fd/FD
    mask 'pid N' 'pid PID'
    boltfs etcd restore examples/cluster.db DIR
    start_etcd DIR
    PID=$etcd_pid
    rm DIR/member/snap/db
    etcdctl put /written-after-the-deletion 1
}

run_printed_rescue() {
    not 2 boltfs check DIR 2>"$scratch/advice"
    bash -ec "$(grep -o 'kill -STOP .*' "$scratch/advice")"
    await_etcd_exit
}

# Runs the shell line $2 in a mount of the database file of the directory $1, without the WAL.
edit_database() {
    cp "$1/member/snap/db" "$scratch/db"
    boltfs --force --raw "$scratch/db" -- bash -ec "cd \"\$BOLTFS_MOUNT\"; $2"
    cp "$scratch/db" "$1/member/snap/db"
}

# Asserts that etcd, on a copy of DIR, refuses a write with the message $1.
etcd_refuses() {
    cp -a DIR before
    start_etcd before
    not etcdctl put /new 1 2>"$scratch/refusal"
    grep "$1" "$scratch/refusal"
    kill_etcd
    rm -r before
}

full_member() {
    unpack load-3.4.tar.xz recent DIR
    # The key is the protobuf message of a NOSPACE alarm for member 86108bcdac4561c8.
    edit_database DIR ': >alarm/0x08c8c395e2daf9a28886011001'
    etcd_refuses 'database space exceeded'
}

locked_member() {
    mask "$(peer_url 1)" https://10.0.0.11:2380
    boltfs etcd restore examples/cluster.db DIR --name cp1 --peer-url "$(peer_url 1)"
    # The protobuf messages of the user root, with a password that nothing matches, and of its role.
    edit_database DIR 'printf "\n\4root\22\1x\32\4root" >authUsers/root
        printf "\n\4root" >authRoles/root
        printf "\1" >auth/authEnabled'
    etcd_refuses 'user name is empty'
}

# usage: needs_password PASSWORD KEY
needs_password() {
    not etcdctl get "$2"
    etcdctl --user "root:$1" get "$2" --keys-only | grep -Fx "$2"
}

member_with_temporary_files() {
    unpack load-3.4.tar.xz recent DIR
    head -c 1M DIR/member/snap/db | tee DIR/member/snap/db.tmp.1 >DIR/member/snap/db.tmp.2
}

# Makes DIR, whose member waits for the member $ID. The key /last is only in its WAL.
member_without_quorum() {
    unpack never-started.tar.xz idle DIR
    ID=$(boltfs etcd status DIR | awk '/never started/ { print $2 }')
    mask "$ID" ID
    mask http://127.0.0.1:23903 https://10.0.0.12:2380
}

member_with_lost_peer() {
    unpack promoted.tar.xz cp1 DIR
    ID=$(boltfs etcd status DIR | awk '/ cp2 / { print $2 }')
    mask "$ID" ID
    mask http://127.0.0.1:23903 https://10.0.0.12:2380
}

# Verifies and restores FILE with the two functions of etcd that Talos calls.
# usage: restore_with_etcd FILE DIR
restore_with_etcd() {
    etcdctl snapshot status "$1"
    etcdctl snapshot restore "$1" --data-dir "$2" --skip-hash-check
}

# A live cluster of cp1 to cp3. Member N has machineN/DIR and machineN/WAL if there is such a
# machine, and otherwise DIRN. Member 1 has the ports of start_etcd.

first_peer_port=1
member_pids=()

client_url() { echo "http://127.0.0.1:${ports[2 * ($1 - 1)]}"; }
peer_url() { echo "http://127.0.0.1:${ports[first_peer_port + 2 * ($1 - 1)]}"; }

URL=$(peer_url 2)

# Prints the --initial-cluster of the first $1 members.
initial_cluster() {
    local n
    for n in $(seq "$1"); do echo "cp$n=$(peer_url "$n")"; done | paste -sd,
}

# usage: etcdctl_of N ARGUMENT...
etcdctl_of() { ETCDCTL_ENDPOINTS=$(client_url "$1") etcdctl "${@:2}"; }

eventually() {
    local deadline=$((SECONDS + 120))
    until "$@"; do
        ((SECONDS < deadline)) || return
        sleep 0.5
    done
}

# usage: launch_member N [FLAG...]
launch_member() {
    local files=(--data-dir "$PWD/DIR$1")
    if [[ -d machine$1 ]]; then
        files=(--data-dir "$PWD/machine$1/DIR" --wal-dir "$PWD/machine$1/WAL")
    fi
    etcd --name "cp$1" "${files[@]}" "${@:2}" \
        --listen-client-urls "$(client_url "$1")" --advertise-client-urls "$(client_url "$1")" \
        --listen-peer-urls "$(peer_url "$1")" --initial-advertise-peer-urls "$(peer_url "$1")" \
        >>"$scratch/cp$1.log" 2>&1 &
    member_pids[$1]=$!
    disown
}

# usage: start_member N [FLAG...]
start_member() {
    local deadline=$((SECONDS + 120))
    launch_member "$@"
    until etcdctl_of "$1" endpoint health; do
        if ! kill -0 "${member_pids[$1]}" || ((SECONDS > deadline)); then
            tail -n 40 "$scratch/cp$1.log"
            return 1
        fi
        sleep 0.5
    done
}

# Waits until the log $1 shows the cluster version, without which no member can join.
await_cluster_version() { eventually grep -q 'enabled capabilities for version' "$scratch/$1"; }

join_member() {
    start_member "$1" --initial-cluster "$(initial_cluster "$1")" --initial-cluster-state existing
}

add_member() {
    eventually etcdctl member add "cp$1" --peer-urls="$(peer_url "$1")"
    join_member "$1"
}

# Adds member $1 again, after the `mv` commands of "Add the other members".
rejoin_as_documented() {
    sed -n '/^## Add the other members/,$s/^\$ mv /mv /p' "$repository/docs/etcd/runbooks.md" |
        (cd "machine$1" && bash -ex)
    add_member "$1"
}

# Asserts that the cluster has three healthy members, and that each has the key $1.
three_members_serve() {
    local n
    eventually etcdctl endpoint health --cluster
    test "$(etcdctl member list | grep -c ', started,')" = 3
    for n in 1 2 3; do
        eventually etcdctl_of "$n" get "$1" --keys-only | grep -Fx "$1"
    done
}

# Runs a new cluster, writes /last, and kills all members.
stopped_cluster() {
    local n
    for n in 1 2 3; do launch_member "$n" --initial-cluster "$(initial_cluster 3)"; done
    eventually etcdctl put /last 1
    three_members_serve /last
    for etcd_pid in "${member_pids[@]}"; do kill_etcd; done
}

stopped_cluster_with_wal_dirs() {
    mkdir machine{1,2,3}
    stopped_cluster
}

repaired_cluster_with_wal_dirs() {
    stopped_cluster_with_wal_dirs
    not boltfs repair machine1/DIR --wal-dir machine1/WAL --force-new-cluster
    : >"$scratch/cp1.log"
    start_member 1
    await_cluster_version cp1.log
}

cluster_with_new_addresses() {
    stopped_cluster
    first_peer_port=7
    CLUSTER=$(initial_cluster 3)
}
