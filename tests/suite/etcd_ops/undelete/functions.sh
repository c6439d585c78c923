# Bash functions that write to a running etcd as kube-apiserver does. A PATH is a key below
# /registry/. MORE_METADATA is YAML in flow style, and starts with a comma.

export ETCDCTL_API=3

# The MORE_METADATA of an object that is being deleted.
marked=', deletionTimestamp: "2026-01-01T00:00:00Z"'

# put KEY [VALUE]
put() {
    etcdctl put -- "$@" >/dev/null
}

# del PATH...: deletes each key in a request of its own.
del() {
    for key in "$@"; do
        etcdctl del "/registry/$key" >/dev/null
    done
}

# object PATH API_VERSION KIND METADATA [FIELDS]: stores an object, encrypted as enc.yaml says.
object() {
    local metadata="creationTimestamp: '2025-12-31T23:59:59Z', $4"
    printf 'apiVersion: %s\nkind: %s\nmetadata: {%s}\n%b\n' "$2" "$3" "$metadata" "${5-}" |
        boltfs etcd encode - --encryption-config enc.yaml --key "/registry/$1" |
        put "/registry/$1"
}

# ns NAME [MORE_METADATA [FIELDS]]
ns() {
    object namespaces/$1 v1 Namespace "name: $1, uid: ns-$1${2-}" "${3-}"
}

# cm NAMESPACE NAME VALUE [MORE_METADATA]
cm() {
    object configmaps/$1/$2 v1 ConfigMap "name: $2, namespace: $1, uid: $1-$2${4-}" "data: {v: $3}"
}

# secret NAMESPACE NAME BASE64_VALUE
secret() {
    object secrets/$1/$2 v1 Secret "name: $2, namespace: $1, uid: $1-$2" "data: {p: $3}"
}

# terminate NAMESPACE: marks the namespace as being deleted.
terminate() {
    ns $1 "$marked" 'status: {phase: Terminating}'
}

# Compacts the history. The writes to /tick put the compact revision past the last deletion.
compact() {
    put /tick 1
    put /tick 2
    etcdctl compact --physical $(etcdctl get /tick -w json | jq .header.revision) >/dev/null
}
