# Bash functions for one operation, whose name is in $n. Its objects are in the namespace $n, and the
# storage of its volume $n is the directory $STORAGE/$n.

set -euo pipefail

k() { kubectl -n $n "$@"; }
create() { k create -f - <<<"---"$'\n'"$1"; }

# The metadata of an object that stays after its deletion.
held='finalizers: [example.com/hold]'

# owners OBJECT...: prints the metadata of a dependent.
owners() {
    echo 'ownerReferences: ['
    for object; do
        k get $object -o json | jq -c '{apiVersion, kind} + (.metadata | {name, uid})'
        echo ,
    done
    echo ']'
}

# cm NAME [METADATA]
cm() { create "{apiVersion: v1, kind: ConfigMap, metadata: {name: $1, ${2-}}}"; }

# volume POLICY
volume() {
    mkdir "$STORAGE/$n"
    touch "$STORAGE/$n/data"
    create "{apiVersion: v1, kind: PersistentVolume, metadata: {name: $n},
        spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1}, storageClassName: $n,
        persistentVolumeReclaimPolicy: $1, hostPath: {path: '$STORAGE/$n'}}}"
}

claim_spec() {
    echo "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1}}, storageClassName: $n}"
}

# await OBJECT FIELD VALUE
await() {
    for _ in {1..600}; do
        [[ $(k get $1 -o "jsonpath={.$2}" 2>/dev/null) != "$3" ]] || return 0
        sleep 0.2
    done
    echo "$n: $2 of $1 is not $3" >&2
    return 1
}

# disk POLICY [METADATA]: creates the volume, and binds the claim `data` to it.
disk() {
    volume $1
    create "{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, ${2-}}, $(claim_spec)}"
    await pvc/data status.phase Bound
}

# stateful_set RETENTION_POLICY: creates the StatefulSet `db` with one Pod, which a finalizer holds.
stateful_set() {
    volume Delete
    create "{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db},
        spec: {selector: {matchLabels: {a: b}}, podManagementPolicy: Parallel,
        persistentVolumeClaimRetentionPolicy: {$1: Delete},
        volumeClaimTemplates: [{metadata: {name: data}, $(claim_spec)}],
        template: {metadata: {labels: {a: b}, $held}, spec: {containers: [{name: c, image: i}]}}}}"
    await pvc/data-db-0 status.phase Bound
    await pod/db-0 metadata.name db-0
}

# The edits run in .etcd/registry of a mount or an export.

# rename DIRECTORY OLD NEW
rename() {
    mv $1/$n/$2 $1/$n/$3
    sed -i "s/^  name: $2\$/  name: $3/" $1/$n/$3
}

remove_finalizers() { sed -Ezi 's/\n  finalizers:(\n  - [^\n]*)+//' "$1"; }
